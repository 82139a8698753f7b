//! When a certificate ends, in words for an operator.

use super::chain::{Chain, date};
use rustls::pki_types::UnixTime;
use std::fmt;
use std::path::{Path, PathBuf};

/// A certificate is near its end for so many seconds: 30 days.
const NEAR: u64 = 30 * 24 * 3_600;

/// The end of a certificate, or that of its authority if this comes first. Its text is one line with the file and the date.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Expiry {
    at: UnixTime,
    file: PathBuf,
}

impl Expiry {
    pub(super) fn of(chain: &Chain, identity: &Path, authority: &Path) -> Option<Self> {
        let ends = [(chain.end(), identity), (chain.end_of_authority(), authority)];
        let ends = ends.into_iter().filter_map(|(at, file)| Some((at?, file)));
        ends.min_by_key(|it| it.0).map(|(at, file)| Self { at, file: file.to_owned() })
    }

    /// The last second in which the certificate is valid, counted from 1970.
    #[must_use]
    pub fn timestamp(&self) -> u64 {
        self.at.as_secs()
    }

    /// Whether less than 30 days are left.
    pub(super) fn is_near(&self) -> bool {
        self.timestamp() < UnixTime::now().as_secs().saturating_add(NEAR)
    }
}

impl fmt::Display for Expiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (file, at) = (self.file.display(), date(self.at));
        if self.at < UnixTime::now() {
            write!(f, "the certificate in {file} has expired at {at}; renew it")
        } else if self.is_near() {
            write!(f, "the certificate in {file} expires in less than 30 days, at {at}; renew it")
        } else {
            write!(f, "the certificate in {file} is valid until {at}")
        }
    }
}
