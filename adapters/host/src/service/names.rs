//! Names of leases and holders that are longer than a [`Name`].

use quorate::lease::Name;
use std::fmt;

/// The most bytes of a text that [`fit`] takes.
pub const LONGEST: usize = 255;
/// The most bytes of its beginning that a long text keeps.
pub const KEPT: usize = 24;
/// Base 64 for URLs (RFC 4648, section 5).
const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// A text is empty, or has more than [`LONGEST`] bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct BadLength;

impl fmt::Display for BadLength {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a name has from 1 to {LONGEST} bytes")
    }
}

impl std::error::Error for BadLength {}

/// The name under which the program and the HTTP port store a text. A text of up to 47 bytes is its own name. A longer one
/// becomes its first [`KEPT`] bytes, a tilde, and 128 bits of its BLAKE3 hash.
///
/// ```
/// use quorate_host::service::names::fit;
///
/// assert_eq!(fit("db")?.as_str(), "db");
/// let pod = fit("scheduler-7d4b9c6f58-x2x9k_6f1c0d52-9a3e-4c7b-8e21-5b0f3d7a1c94")?;
/// assert!(pod.as_str().starts_with("scheduler-7d4b9c6f58-x2x~"));
/// # Ok::<(), quorate_host::service::names::BadLength>(())
/// ```
///
/// # Errors
/// [`BadLength`].
pub fn fit(text: &str) -> Result<Name, BadLength> {
    if text.len() <= Name::LONGEST || text.len() > LONGEST {
        return Name::new(text).map_err(|_| BadLength);
    }
    let beginning = (0..=KEPT).rev().find_map(|length| text.get(..length)).unwrap_or_default();
    let hash = blake3::hash(text.as_bytes());
    let bits = hash.as_bytes().iter().take(16).fold(0, |bits, byte| bits << 8 | u128::from(*byte));
    let digits = (0..128).step_by(6).filter_map(|at| DIGITS.get((bits >> at & 63) as usize));
    let digits: String = digits.map(|it| char::from(*it)).collect();
    Name::new(&format!("{beginning}~{digits}")).map_err(|_| BadLength)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_up_to_the_limit_have_names_of_their_own() {
        let names: Vec<_> = (1..=LONGEST).map(|it| fit(&"a".repeat(it)).unwrap()).collect();
        assert_eq!(names.iter().collect::<crate::sorted::SortedSet<_>>().len(), LONGEST);
        assert!(names.iter().all(|it| fit(it.as_str()) == Ok(*it)), "a listed name can be used");
        assert_eq!((fit(""), fit(&"a".repeat(LONGEST + 1))), (Err(BadLength), Err(BadLength)));
        assert!(fit(&format!("a{}", "€".repeat(80))).unwrap().as_str().starts_with("a€€€€€€€~"));
    }
}
