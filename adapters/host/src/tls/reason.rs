//! Errors of TLS in words for an operator.

use rustls::{AlertDescription as Alert, CertificateError as Wrong, Error};
use std::{fmt, io};

/// Errors of TLS begin with this.
pub const MARK: &str = "TLS: ";

/// Says why a TLS connection has failed, and what the reason is likely to be. Other errors stay as they are.
#[must_use]
pub fn explain(error: io::Error) -> io::Error {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    let Some(tls) = tls else { return error };
    let why = match tls {
        Error::InvalidCertificate(Wrong::UnknownIssuer | Wrong::BadSignature) => {
            "its certificate is from another authority".to_owned()
        }
        Error::InvalidCertificate(
            Wrong::NotValidForName | Wrong::NotValidForNameContext { .. },
        ) => "its certificate is not for this node and group".to_owned(),
        Error::InvalidCertificate(Wrong::Expired | Wrong::ExpiredContext { .. }) => {
            "its certificate has expired, or the clock of this computer is wrong".to_owned()
        }
        Error::InvalidCertificate(Wrong::NotValidYet | Wrong::NotValidYetContext { .. }) => {
            "its certificate is not valid yet, or the clock of this computer is wrong".to_owned()
        }
        Error::NoCertificatesPresented => "it has shown no certificate".to_owned(),
        Error::AlertReceived(Alert::CertificateRequired) => "it demands a certificate".to_owned(),
        Error::AlertReceived(Alert::UnknownCA | Alert::DecryptError) => {
            "it does not accept certificates of this authority".to_owned()
        }
        Error::AlertReceived(Alert::CertificateExpired) => {
            "it says that this certificate has expired; one of the clocks may be wrong".to_owned()
        }
        Error::InvalidMessage(_) => "it does not speak TLS".to_owned(),
        other => other.to_string(),
    };
    io::Error::new(error.kind(), format!("{MARK}{why}"))
}

/// As [`explain`], for the handshake of a connection that this side has opened. A node without TLS hangs up during it.
#[must_use]
pub fn explain_handshake(error: io::Error) -> io::Error {
    use io::ErrorKind::{
        BrokenPipe, ConnectionAborted, ConnectionReset, TimedOut, UnexpectedEof, WouldBlock,
    };
    match error.kind() {
        UnexpectedEof | ConnectionReset | BrokenPipe => io::Error::new(ConnectionAborted, HungUp),
        // A socket reports its timeout as a lack of resources.
        WouldBlock | TimedOut => io::Error::new(TimedOut, "timed out in the handshake"),
        _ => explain(error),
    }
}

/// A node that ends or is full hangs up too, so this is not [`is_of_tls`].
#[derive(Debug)]
struct HungUp;

impl fmt::Display for HungUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("it hung up during the TLS handshake, as a node does that is full or has no [tls]: then leave out --identity")
    }
}

impl std::error::Error for HungUp {}

/// Whether an error shows or suggests that the two ends of a connection disagree about TLS.
#[must_use]
pub fn is_mismatch(error: &io::Error) -> bool {
    is_of_tls(error) || error.get_ref().is_some_and(|inner| inner.is::<HungUp>())
}

/// Whether a connection has failed because of TLS. Then the other end is there, and trying again helps little.
#[must_use]
pub fn is_of_tls(error: &io::Error) -> bool {
    error.raw_os_error().is_none() && error.kind() == io::ErrorKind::InvalidData
}

/// Whether this is said of a node that has taken too long.
pub(crate) fn is_timeout(why: &str) -> bool {
    ["did not answer", "timed out", "would block"].iter().any(|it| why.contains(it))
}
