//! The files of an identity, and the TLS settings that follow from them. Replaced files are noticed.

use super::Guest;
use crate::console::tell;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig, version::TLS13};
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

/// How often the files are looked at, at most.
const LOOK: Duration = Duration::from_secs(1);
/// The largest file that is read, in bytes.
const LARGEST: u64 = 1 << 20;

/// Why an identity cannot be used, in one line: the file, what is wrong, and what to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Error(String);

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for Error {}

/// A certificate with its private key, and the authority whose certificates are accepted. Clones are the same identity.
///
/// If the files are replaced, new connections use the new ones. So certificates can be renewed while everything runs.
#[derive(Clone)]
pub struct Identity {
    files: Arc<Files>,
    allows_plain: bool,
}

struct Files {
    identity: PathBuf,
    authority: PathBuf,
    loaded: Mutex<Loaded>,
}

struct Loaded {
    settings: Settings,
    looked: Instant,
    stamps: [Stamp; 2],
}

/// By what a replaced file is noticed.
type Stamp = Option<(SystemTime, u64)>;

#[derive(Clone)]
struct Settings {
    server: Arc<ServerConfig>,
    /// Also accepts clients without a certificate.
    open_server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    shown: Arc<Guest>,
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.files.identity.display())
    }
}

impl PartialEq for Identity {
    fn eq(&self, other: &Self) -> bool {
        let paths = |it: &Self| [it.files.identity.clone(), it.files.authority.clone()];
        paths(self) == paths(other) && self.allows_plain == other.allows_plain
    }
}

impl Eq for Identity {}

impl Identity {
    /// Reads an identity from a PEM file with a certificate and its private key, in any order. The certificate of the authority
    /// is in another file; by default in `authority.pem` beside the first one.
    ///
    /// # Errors
    /// [`Error`].
    pub fn load(identity: &Path, authority: Option<&Path>) -> Result<Self, Error> {
        let beside = || identity.with_file_name("authority.pem");
        let authority = authority.map_or_else(beside, Path::to_owned);
        let stamps = [stamp(identity), stamp(&authority)];
        let settings = read(identity, &authority)?;
        let loaded = Mutex::new(Loaded { settings, looked: Instant::now(), stamps });
        let identity = identity.to_owned();
        let files = Arc::new(Files { identity, authority, loaded });
        Ok(Self { files, allows_plain: false })
    }

    /// The same, for a group whose members get TLS one after the other: connections without it are accepted too, and used to
    /// reach a member that has none yet.
    #[must_use]
    pub fn allowing_plain(self) -> Self {
        Self { allows_plain: true, ..self }
    }

    /// Whether others may connect without TLS, and be reached without it.
    #[must_use]
    pub const fn allows_plain(&self) -> bool {
        self.allows_plain
    }

    /// The settings for connections that this side accepts, for members and clients. Each must show a certificate.
    #[must_use]
    pub fn server(&self) -> Arc<ServerConfig> {
        self.settings().server
    }

    /// The settings for connections that also clients without a certificate may open.
    #[must_use]
    pub fn open_server(&self) -> Arc<ServerConfig> {
        self.settings().open_server
    }

    /// The settings for connections that this side opens.
    #[must_use]
    pub fn client(&self) -> Arc<ClientConfig> {
        self.settings().client
    }

    /// Who this side is for the other end of a connection.
    pub(crate) fn as_guest(&self) -> Arc<Guest> {
        self.settings().shown
    }

    /// Whether a connection begins with TLS, by its first three bytes. The first frame of a member or a client differs in the
    /// third: that would be a part of a length that no first frame has.
    #[must_use]
    pub fn is_tls(first: [u8; 3]) -> bool {
        first[0] == 0x16 && first[1] == 3 && first[2] != 0
    }

    /// The settings, read again if a file was replaced. If the new files are wrong, the former settings stay.
    fn settings(&self) -> Settings {
        let files = &self.files;
        let mut loaded = files.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if loaded.looked.elapsed() >= LOOK {
            loaded.looked = Instant::now();
            let stamps = [stamp(&files.identity), stamp(&files.authority)];
            if stamps != loaded.stamps {
                loaded.stamps = stamps;
                match read(&files.identity, &files.authority) {
                    Ok(settings) => {
                        loaded.settings = settings;
                        tell(format_args!(
                            "the certificate was replaced by the new one in {}",
                            files.identity.display()
                        ));
                    }
                    Err(error) => {
                        tell(format_args!("the former certificate stays in use: {error}"))
                    }
                }
            }
        }
        loaded.settings.clone()
    }
}

fn stamp(file: &Path) -> Stamp {
    let meta = fs::metadata(file).ok()?;
    Some((meta.modified().ok()?, meta.len()))
}

/// Reads a file that should be short.
fn text(file: &Path) -> Result<Vec<u8>, Error> {
    let wrong = |what: String| Error(format!("{}: {what}", file.display()));
    let length = fs::metadata(file).map(|meta| meta.len());
    let length = length.map_err(|error| {
        wrong(format!("cannot be read ({error}); `quorate keys` makes such files"))
    })?;
    if length > LARGEST {
        return Err(wrong("is too long for certificates; give a PEM file".to_owned()));
    }
    let bytes = fs::read(file).map_err(|error| wrong(format!("cannot be read ({error})")))?;
    // As any other text that people save.
    Ok(crate::text::plain(&bytes).into_owned())
}

fn certificates(file: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
    match all {
        Ok(all) if !all.is_empty() => Ok(all),
        _ => Err(Error(format!(
            "{}: has no certificate; give a PEM file with `BEGIN CERTIFICATE`",
            file.display()
        ))),
    }
}

fn read(identity: &Path, authority: &Path) -> Result<Settings, Error> {
    let wrong = |file: &Path, what: &dyn fmt::Display| {
        Error(format!("{}: {what}; make a new one with `quorate keys`", file.display()))
    };
    let text_of_identity = text(identity)?;
    let chain = certificates(identity, &text_of_identity)?;
    let key = PrivateKeyDer::from_pem_slice(&text_of_identity).map_err(|_| {
        Error(format!(
            "{}: has no private key that can be read; it belongs into the same file as the certificate, without a passphrase",
            identity.display()
        ))
    })?;
    let mut roots = RootCertStore::empty();
    for certificate in certificates(authority, &text(authority)?)? {
        roots.add(certificate).map_err(|error| wrong(authority, &error))?;
    }
    let (roots, provider) = (Arc::new(roots), Arc::new(provider()));
    let client =
        client(&provider, &roots, &chain, &key).map_err(|error| wrong(identity, &error))?;
    let server = |is_open| server(&provider, &roots, &chain, &key, is_open);
    Ok(Settings {
        server: server(false).map_err(|error| wrong(identity, &error))?,
        open_server: server(true).map_err(|error| wrong(identity, &error))?,
        client,
        shown: Arc::new(Guest::with(Some(&chain))),
    })
}

/// The cryptography. The other provider of `rustls`, which also resists quantum computers, takes longer to build than all of
/// Quorate.
#[expect(deprecated, reason = "the deprecation only recommends the other provider")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

fn client(
    provider: &Arc<CryptoProvider>,
    roots: &Arc<RootCertStore>,
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<Arc<ClientConfig>, rustls::Error> {
    let verifier =
        WebPkiServerVerifier::builder_with_provider(Arc::clone(roots), Arc::clone(provider))
            .build();
    let verifier = verifier.map_err(|error| rustls::Error::General(error.to_string()))?;
    let config = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13])?
        .with_webpki_verifier(verifier)
        .with_client_auth_cert(chain.to_vec(), key.clone_key())?;
    Ok(Arc::new(config))
}

fn server(
    provider: &Arc<CryptoProvider>,
    roots: &Arc<RootCertStore>,
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
    is_open: bool,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let verifier =
        WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), Arc::clone(provider));
    let verifier = if is_open { verifier.allow_unauthenticated() } else { verifier };
    let verifier = verifier.build().map_err(|error| rustls::Error::General(error.to_string()))?;
    let mut config = ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain.to_vec(), key.clone_key())?;
    // A member sends nothing on a connection that another one has opened, so that its end is noticed at once.
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}
