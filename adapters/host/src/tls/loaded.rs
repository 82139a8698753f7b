//! The content of an identity's files at one moment, and the TLS settings that follow from it.

use super::chain::{Chain, provider, roots};
use super::cluster::OrOfCluster;
use super::{Error, Expiry, Guest, read_file};
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig, version::TLS13};
use std::path::Path;
use std::sync::Arc;

/// The bytes of both files.
pub(super) struct Texts<'a> {
    identity: (&'a Path, Vec<u8>),
    authority: (&'a Path, Vec<u8>),
}

pub(super) struct Loaded {
    pub(super) server: Arc<ServerConfig>,
    /// Also accepts clients without a certificate.
    pub(super) open_server: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
    pub(super) shown: Arc<Guest>,
    pub(super) chain: Chain,
    pub(super) expiry: Option<Expiry>,
    /// By what a replaced file is noticed. Its time and its length may stay the same.
    pub(super) digests: [blake3::Hash; 2],
}

impl<'a> Texts<'a> {
    pub(super) fn read(identity: &'a Path, authority: &'a Path) -> Result<Self, Error> {
        let identity = (identity, read_file(identity)?);
        Ok(Self { identity, authority: (authority, read_file(authority)?) })
    }

    /// Texts that are in no file. Messages call them by these names.
    pub(super) fn given(names: (&'a Path, &'a Path), identity: &[u8], authority: &[u8]) -> Self {
        let plain = |text| crate::text::plain(text).into_owned();
        Self { identity: (names.0, plain(identity)), authority: (names.1, plain(authority)) }
    }

    pub(super) fn digests(&self) -> [blake3::Hash; 2] {
        [blake3::hash(&self.identity.1), blake3::hash(&self.authority.1)]
    }

    pub(super) fn load(&self) -> Result<Loaded, Error> {
        let ((identity, own), (authority, trusted)) = (&self.identity, &self.authority);
        let chain = Chain::new(certificates(identity, own)?, certificates(authority, trusted)?);
        let key = PrivateKeyDer::from_pem_slice(own).map_err(|_| {
            let what = "has no private key that can be read; it belongs into the same file as the certificate, without a passphrase";
            Error::of(identity, what)
        })?;
        let roots = Arc::new(roots(&chain.authorities).map_err(unusable(authority))?);
        let (provider, shown) = (Arc::new(provider()), &chain.shown);
        let server = |is_open| server(&provider, &roots, shown, &key, is_open);
        Ok(Loaded {
            client: client(&provider, &roots, shown, &key).map_err(unusable(identity))?,
            server: server(false).map_err(unusable(identity))?,
            open_server: server(true).map_err(unusable(identity))?,
            shown: Arc::new(Guest::with(Some(shown))),
            expiry: Expiry::of(&chain, identity, authority),
            digests: self.digests(),
            chain,
        })
    }
}

fn unusable(file: &Path) -> impl Fn(rustls::Error) -> Error {
    move |error| match error {
        rustls::Error::InconsistentKeys(_) => Error::of(
            file,
            "its private key does not belong to its first certificate; put the two that belong together into the file, and \
             intermediate certificates after them",
        ),
        error => Error::of(file, format_args!("{error}; make a new one with `quorate keys`")),
    }
}

fn certificates(file: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
    let all = all.ok().filter(|all| !all.is_empty());
    all.ok_or_else(|| {
        Error::of(file, "has no certificate; give a PEM file with `BEGIN CERTIFICATE`")
    })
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
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(OrOfCluster(verifier)))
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
