//! How far a watch has come, in a form that its reader can store.
//!
//! - If the cursor is one of another group, the watch reports `forgotten` and continues in this group. That happens after a group was
//!   restored, recovered or made anew. A cursor has a checksum of its change, so the watch also notices a group that has the same
//!   identity or none. The cursor of `forgotten` has no checksum: there the watch only checks that the same entry has changed a lease.
//!
//! An index is a cursor too, and means "after all changes of that log entry". It says less in two ways. One entry can end several
//! leases, so a reader that stopped between them misses the rest. And an index names no group, so the watch notices another group only
//! if that group's log is shorter, or begins later. With `--council` the watch does not learn the length of the log, so it reports `forgotten`
//! if neither that entry nor a later one has changed a lease.

use quorate::codec::digest;
use quorate::id::Index;
use quorate::lease::Event;
use std::fmt;
use std::str::FromStr;

/// The place after one change of a lease. A watch can resume there.
///
/// Its text is `INDEX[.COUNT][@IDENTITY][-CHECKSUM]`: the entry of the log, how many of its changes were seen unless that is all of
/// them, the identity of the group, and a checksum of the last change that was seen. The last two are hexadecimal.
///
/// ```
/// # use quorate_host::client::lease::Cursor;
/// let stored = "17".to_owned();
/// let cursor: Cursor = stored.parse()?;
/// assert_eq!(cursor.to_string(), stored);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Cursor {
    pub(crate) index: Index,
    /// How many changes of the entry were seen, if it has more.
    pub(crate) seen: Option<usize>,
    pub(crate) identity: Option<u64>,
    /// Tells groups apart that have no identity, or the same one because their members have the same keys.
    pub(crate) checksum: Option<u32>,
}

/// The checksum of a change. Readers store it, so it must stay the same in every version.
pub(crate) fn checksum(event: &Event) -> u32 {
    // Encoding into memory cannot fail.
    digest(&postcard::to_stdvec(event).unwrap_or_default()) as u32
}

impl Cursor {
    /// The place after all changes of this entry, in any group.
    #[must_use]
    pub const fn after(index: Index) -> Self {
        Self { index, seen: None, identity: None, checksum: None }
    }

    /// Whether more changes of the same entry follow.
    #[must_use]
    pub const fn is_inside_entry(&self) -> bool {
        self.seen.is_some()
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.index)?;
        self.seen.map_or(Ok(()), |seen| write!(f, ".{seen}"))?;
        self.identity.map_or(Ok(()), |identity| write!(f, "@{identity:016x}"))?;
        self.checksum.map_or(Ok(()), |checksum| write!(f, "-{checksum:08x}"))
    }
}

/// A text is no [`Cursor`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct NoCursor;

impl fmt::Display for NoCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("write a whole number, or the cursor of a change as a watch gave it")
    }
}

impl std::error::Error for NoCursor {}

impl FromStr for Cursor {
    type Err = NoCursor;

    fn from_str(text: &str) -> Result<Self, NoCursor> {
        fn split(text: &str, at: char) -> (&str, Option<&str>) {
            text.split_once(at).map_or((text, None), |(before, after)| (before, Some(after)))
        }
        let (place, checksum) = split(text, '-');
        let (place, identity) = split(place, '@');
        let (index, seen) = split(place, '.');
        let index = Index::new(index.parse().map_err(|_| NoCursor)?);
        let seen = seen.map(str::parse).transpose().map_err(|_| NoCursor)?;
        // A cursor that was cut off must not pass for one of another group.
        let whole = |it: &str| u64::from_str_radix(it, 16).ok().filter(|_| it.len() == 16);
        let identity = identity.map(|it| whole(it).ok_or(NoCursor)).transpose()?;
        let whole = |it: &str| u32::from_str_radix(it, 16).ok().filter(|_| it.len() == 8);
        let checksum = checksum.map(|it| whole(it).ok_or(NoCursor)).transpose()?;
        if seen.is_some() && index == Index::ZERO {
            return Err(NoCursor);
        }
        Ok(Self { index, seen, identity, checksum })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_read_as_it_is_written_and_nothing_else_is() {
        for text in [
            "0",
            "12",
            "12.3",
            "12@00000000000000ff",
            "12.3@ffffffffffffffff-0000000a",
            "1-ffffffff",
        ] {
            assert_eq!(text.parse::<Cursor>().unwrap().to_string(), text);
        }
        for text in
            ["", "-1", "12.", ".3", "0.1", "12@", "12@ff", "12-ff", "1.2.3", "18446744073709551616"]
        {
            assert_eq!(text.parse::<Cursor>(), Err(NoCursor), "{text}");
        }
    }
}
