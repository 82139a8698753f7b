//! Mutual TLS 1.3 with rustls.

use crate::error::context;
use crate::tcp::{Security, Session};
use quorate::id::NodeId;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};
use std::fmt::{self, Display};
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

/// A certificate with its key, and the CAs that it trusts, for [`Tcp::with_tls`](crate::Tcp::with_tls).
///
/// A DNS name in a certificate says who has it. The *domain* is any name that you choose for the group, and no DNS server needs it.
///
/// | name | who has it |
/// |---|---|
/// | `node-2.DOMAIN` | node 2. Its certificate must be good for servers and for clients. |
/// | `administer.DOMAIN` | a client. It may send any normal command. |
///
/// `quorate keys` makes such certificates for the domain `group-1.quorate.internal`, and so can any other CA. A member uses a renewed
/// certificate from its next start on.
///
/// ```no_run
/// # use quorate_member::{Tcp, Tls, quorate::id::NodeId};
/// let tls = Tls::load("group-1.quorate.internal", "keys/node-1.pem", "keys/authority.pem")?;
/// let tcp = Tcp::new([(NodeId::new(1), "db-1.internal:7000")]).with_tls(&tls);
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Clone)]
pub struct Tls {
    domain: Arc<str>,
    chain: Arc<[CertificateDer<'static>]>,
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    of_servers: Arc<WebPkiServerVerifier>,
    of_clients: Arc<dyn rustls::server::danger::ClientCertVerifier>,
}

fn unfit(what: impl Display, why: impl Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{what}: {why}"))
}

/// Editors on Windows begin a file with a byte order mark, and an identity may be two such files in one.
fn text_of(what: &str, pem: &[u8]) -> io::Result<Vec<u8>> {
    match pem {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Err(unfit(what, "it is UTF-16; save it as UTF-8")),
        _ => Ok(String::from_utf8_lossy(pem).replace('\u{feff}', "").into_bytes()),
    }
}

fn certificates(what: &str, pem: &[u8]) -> io::Result<Vec<CertificateDer<'static>>> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text_of(what, pem)?).collect();
    let all = all.map_err(|why| unfit(what, why))?;
    if all.is_empty() {
        return Err(unfit(what, "it has no certificate; give PEM with `BEGIN CERTIFICATE`"));
    }
    Ok(all)
}

/// The name that this node, or a client, must have.
fn name_of(domain: &str, peer: Option<NodeId>) -> io::Result<ServerName<'static>> {
    let name = match peer {
        Some(node) => format!("node-{node}.{domain}"),
        None => format!("administer.{domain}"),
    };
    ServerName::try_from(name).map_err(|_| unfit(domain, "choose a DNS name as the domain"))
}

impl Tls {
    /// From PEM: `identity` has the certificate, any intermediate ones, and the private key. `authority` has the certificates of the CAs.
    ///
    /// # Errors
    /// If a part is missing or unreadable, or the key does not belong to the certificate.
    pub fn from_pem(domain: &str, identity: &[u8], authority: &[u8]) -> io::Result<Self> {
        const OWN: &str = "the identity";
        const CA: &str = "the CA";
        name_of(domain, None)?;
        let chain = certificates(OWN, identity)?;
        let key = PrivateKeyDer::from_pem_slice(&text_of(OWN, identity)?).map_err(|_| {
            unfit(OWN, "it has no private key; append the key in PEM, without a password")
        })?;
        let mut roots = RootCertStore::empty();
        for it in certificates(CA, authority)? {
            roots.add(it).map_err(|why| unfit(CA, why))?;
        }
        let roots = Arc::new(roots);
        #[allow(deprecated, reason = "the other providers need more than a C compiler")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let of_servers =
            WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone());
        let of_servers = of_servers.build().map_err(|why| unfit(CA, why))?;
        let of_clients = WebPkiClientVerifier::builder_with_provider(roots, provider.clone());
        let of_clients = of_clients.build().map_err(|why| unfit(CA, why))?;
        let versions = &[&rustls::version::TLS13];
        let mut client = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(versions)
            .map(|it| it.with_webpki_verifier(of_servers.clone()))
            .and_then(|it| it.with_client_auth_cert(chain.clone(), key.clone_key()))
            .map_err(|why| unfit("the key does not suit the certificate", why))?;
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)
            .map(|it| it.with_client_cert_verifier(of_clients.clone()))
            .and_then(|it| it.with_single_cert(chain.clone(), key))
            .map_err(|why| unfit(OWN, why))?;
        // A resumed session would outlast its certificate.
        client.resumption = Resumption::disabled();
        server.send_tls13_tickets = 0;
        Ok(Self {
            domain: domain.into(),
            chain: chain.into(),
            client: client.into(),
            server: server.into(),
            of_servers,
            of_clients,
        })
    }

    /// The same from two files.
    ///
    /// # Errors
    /// As [`from_pem`](Self::from_pem), or if a file cannot be read. The error names the files.
    pub fn load(
        domain: &str,
        identity: impl AsRef<Path>,
        authority: impl AsRef<Path>,
    ) -> io::Result<Self> {
        let identity = identity.as_ref();
        let authority = authority.as_ref();
        let read = |path: &Path| std::fs::read(path).map_err(|it| context(path.display(), &it));
        Self::from_pem(domain, &read(identity)?, &read(authority)?).map_err(|error| {
            context(format_args!("{} and {}", identity.display(), authority.display()), &error)
        })
    }

    fn session(&self, connection: impl Into<rustls::Connection>) -> Box<dyn Session> {
        let mut connection = connection.into();
        // The link of the connection bounds what waits.
        connection.set_buffer_limit(None);
        Box::new(Encrypted { connection, domain: Arc::clone(&self.domain) })
    }
}

impl Security for Tls {
    fn dial(&self, node: NodeId) -> io::Result<Box<dyn Session>> {
        let name = name_of(&self.domain, Some(node))?;
        Ok(self
            .session(ClientConnection::new(self.client.clone(), name).map_err(io::Error::other)?))
    }

    fn accept(&self) -> io::Result<Box<dyn Session>> {
        Ok(self.session(ServerConnection::new(self.server.clone()).map_err(io::Error::other)?))
    }

    fn check(&self, me: Option<NodeId>) -> io::Result<()> {
        let (own, rest) = self.chain.split_first().ok_or(io::ErrorKind::InvalidData)?;
        let name = name_of(&self.domain, me)?;
        let now = UnixTime::now();
        let verify = || {
            self.of_clients.verify_client_cert(own, rest, now)?;
            if me.is_some() {
                self.of_servers.verify_server_cert(own, rest, &name, &[], now)?;
            }
            verify_server_name(&ParsedCertificate::try_from(own)?, &name)
        };
        verify().map_err(|why| {
            let advice =
                format_args!("give this side a valid certificate of the CA for {}", name.to_str());
            unfit(format_args!("the others would refuse this certificate ({why})"), advice)
        })
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("domain", &self.domain).finish_non_exhaustive()
    }
}

struct Encrypted {
    connection: rustls::Connection,
    domain: Arc<str>,
}

impl Session for Encrypted {
    fn encrypt(&mut self, plain: &[u8], raw: &mut Vec<u8>) -> io::Result<()> {
        self.connection.writer().write_all(plain)?;
        while self.connection.wants_write() {
            self.connection.write_tls(raw)?;
        }
        Ok(())
    }

    fn decrypt(&mut self, mut raw: &[u8], plain: &mut Vec<u8>) -> io::Result<()> {
        while !raw.is_empty() {
            if self.connection.read_tls(&mut raw)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let state = self.connection.process_new_packets().map_err(|why| {
                unfit(
                    format_args!("TLS has failed ({why})"),
                    "give both ends TLS, with valid certificates of the same CA",
                )
            })?;
            let length = state.plaintext_bytes_to_read() as u64;
            self.connection.reader().take(length).read_to_end(plain)?;
        }
        Ok(())
    }

    fn check(&self, peer: Option<NodeId>) -> io::Result<()> {
        let name = name_of(&self.domain, peer)?;
        let certificate = self.connection.peer_certificates().and_then(<[_]>::first);
        let certificate = certificate.ok_or(rustls::Error::NoCertificatesPresented);
        certificate
            .and_then(|it| verify_server_name(&ParsedCertificate::try_from(it)?, &name))
            .map_err(|why| unfit("the other end is not who it says", why))
    }
}
