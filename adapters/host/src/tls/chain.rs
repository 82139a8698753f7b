//! Whether the other members would accept a certificate, and until when. The verifiers of connections decide that here too.

use super::{Guest, any_node, one_node};
use quorate::id::{GroupId, NodeId};
use rustls::client::verify_server_cert_signed_by_trust_anchor as verify_server;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError as Wrong, Error, RootCertStore};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// The last second that a certificate can name: the end of the year 9999.
const LAST: u64 = 253_402_300_799;

/// The cryptography. The other provider of `rustls`, which also resists quantum computers, takes longer to build than all of
/// Quorate.
#[expect(deprecated, reason = "the deprecation only recommends the other provider")]
pub(super) fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// A certificate, and the authorities that are trusted.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Chain {
    /// The certificate, followed by those of intermediate authorities.
    pub(super) shown: Vec<CertificateDer<'static>>,
    pub(super) authorities: Vec<CertificateDer<'static>>,
}

impl Chain {
    /// `shown` is a certificate, followed by those of intermediate authorities.
    #[must_use]
    pub const fn new(
        shown: Vec<CertificateDer<'static>>,
        authorities: Vec<CertificateDer<'static>>,
    ) -> Self {
        Self { shown, authorities }
    }

    /// Checks that a node would accept the certificate of a client now: its dates, its authority and its key usage.
    ///
    /// # Errors
    /// What is wrong, in words that follow the name of the certificate.
    pub fn check_as_client(&self) -> Result<(), String> {
        self.verify_client(&self.authorities).map_err(|error| words(&error, "clientAuth"))
    }

    /// Checks that members and clients would accept the certificate of a node now, also its names. A member of a council has no
    /// `node`.
    ///
    /// # Errors
    /// As [`check_as_client`](Self::check_as_client).
    pub fn check_as_node(&self, group: GroupId, node: Option<NodeId>) -> Result<(), String> {
        self.check_as_client()?;
        let verified = verify_as_server(&self.shown, &self.authorities, UnixTime::now());
        verified.map_err(|error| words(&error, "serverAuth"))?;
        let guest = Guest::with(Some(&self.shown));
        let mut names = node.map(|node| one_node(group, node)).into_iter().chain([any_node(group)]);
        let Some(name) = names.find(|name| !guest.is_called(name)) else { return Ok(()) };
        let whose = node.map_or_else(|| "a node".to_owned(), |node| format!("node {node}"));
        Err(format!("is not for {whose} of group {group}: it lacks the DNS name {}", name.to_str()))
    }

    /// When the first of the shown certificates ends.
    pub(super) fn end(&self) -> Option<UnixTime> {
        self.shown.iter().filter_map(end_of).min()
    }

    /// When the last authority ends by which the certificate is accepted now.
    pub(super) fn end_of_authority(&self) -> Option<UnixTime> {
        let accepts = |it: &&_| self.verify_client(std::slice::from_ref(*it)).is_ok();
        self.authorities.iter().filter(accepts).filter_map(end_of).max()
    }

    fn verify_client(&self, authorities: &[CertificateDer<'static>]) -> Result<(), Error> {
        let (own, others) = self.shown.split_first().ok_or(Error::NoCertificatesPresented)?;
        let roots = Arc::new(roots(authorities)?);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::new(provider()));
        let verifier = verifier.build().map_err(|error| Error::General(error.to_string()))?;
        verifier.verify_client_cert(own, others, UnixTime::now()).map(drop)
    }
}

pub(super) fn roots(authorities: &[CertificateDer<'static>]) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    authorities.iter().try_for_each(|it| roots.add(it.clone()))?;
    Ok(roots)
}

fn verify_as_server(
    shown: &[CertificateDer<'static>],
    authorities: &[CertificateDer<'static>],
    at: UnixTime,
) -> Result<(), Error> {
    let (own, others) = shown.split_first().ok_or(Error::NoCertificatesPresented)?;
    let algorithms = provider().signature_verification_algorithms.all;
    verify_server(&ParsedCertificate::try_from(own)?, &roots(authorities)?, others, at, algorithms)
}

/// The last second in which a certificate is valid. `rustls` checks the dates first, and names this one only in its error.
fn end_of(certificate: &CertificateDer<'static>) -> Option<UnixTime> {
    let after_all = UnixTime::since_unix_epoch(Duration::from_secs(LAST + 1));
    match verify_as_server(std::slice::from_ref(certificate), &[], after_all) {
        Err(Error::InvalidCertificate(Wrong::ExpiredContext { not_after, .. })) => Some(not_after),
        _ => None,
    }
}

/// A time as in the log, such as `2031-05-17T09:30:00Z`.
pub(super) fn date(time: UnixTime) -> impl fmt::Display {
    let since = Duration::from_secs(time.as_secs().min(LAST));
    humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + since)
}

fn words(error: &Error, usage: &str) -> String {
    const CLOCK: &str = "unless the clock of this computer is wrong";
    let Error::InvalidCertificate(wrong) = error else { return format!("is refused ({error})") };
    match wrong {
        Wrong::ExpiredContext { not_after, .. } => {
            format!("has expired at {}, {CLOCK}", date(*not_after))
        }
        Wrong::NotValidYetContext { not_before, .. } => {
            format!("is not valid before {}, {CLOCK}", date(*not_before))
        }
        Wrong::UnknownIssuer | Wrong::BadSignature => {
            "is from another authority, or its file lacks an intermediate certificate".to_owned()
        }
        Wrong::InvalidPurpose | Wrong::InvalidPurposeContext { .. } => {
            format!("lacks the extended key usage {usage}, or its authority does")
        }
        Wrong::Other(other) => format!("is refused ({other})"),
        other => format!("is refused ({other})"),
    }
}
