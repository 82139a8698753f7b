//! Reads and writes the file `identity`, which binds a data folder to one node.

use super::error::Error;
use super::{FORMAT, FORMER_FORMAT, IDENTITY, TEMPORARY};
use crate::disk::checksum::crc32c;
use crate::disk::{self, Disk};
use quorate::limits::Limits;
use std::fmt::{self, Write as _};
#[cfg(feature = "node")]
use std::path::Path;

/// The node that a data folder belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The group's number.
    pub group: u64,
    /// The node's number in it.
    pub node: u64,
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} of group {}", self.node, self.group)
    }
}

/// A node's membership in its group. It stays the same for as long as the data folder exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Membership {
    /// The node's slot.
    pub slot: u8,
    /// The log entry that assigned the slot; zero for a founder.
    pub since: u64,
    /// The slots of the group's founders, as a set.
    pub founders: u32,
    /// How many voters the group should have, as the node was told when it joined.
    pub replication_factor: u32,
    /// The election timeout in milliseconds, as the node was told when it joined.
    pub heartbeat_timeout_ms: u64,
}

/// How much the state of a group may hold, if that is not [`Limits::default`]. All members must have the same limits from the
/// beginning of the group. Otherwise they would evict different sessions, or refuse different leases. A group with
/// microcontrollers needs the limits of these.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct StateLimits {
    /// [`Limits::sessions`].
    pub sessions: Option<u32>,
    /// [`Limits::leases`].
    pub leases: Option<u32>,
}

impl StateLimits {
    /// These limits, and the others from `limits`.
    #[must_use]
    pub fn and(self, limits: Limits) -> Limits {
        let or = |own: Option<u32>, other| own.map_or(other, |it| it as usize);
        let (sessions, leases) =
            (or(self.sessions, limits.sessions), or(self.leases, limits.leases));
        Limits { sessions, leases, ..limits }
    }
}

impl fmt::Display for StateLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = [("sessions", self.sessions), ("leases", self.leases)];
        let given = keys.into_iter().filter_map(|(key, value)| Some(format!("{key} = {}", value?)));
        match &*given.collect::<Vec<_>>() {
            [] => f.write_str("without `sessions` and `leases`"),
            given => write!(f, "with {}", given.join(" and ")),
        }
    }
}

/// The incarnation in a folder's identity, if it has a valid one.
#[cfg(feature = "node")]
pub(crate) fn incarnation_in(folder: &Path) -> Option<u64> {
    content_of(folder).map(|content| content.incarnation)
}

/// The limits of the group's state in a folder's identity, if it has a valid one.
#[cfg(feature = "node")]
pub(crate) fn limits_in(folder: &Path) -> Option<StateLimits> {
    content_of(folder).map(|content| content.limits)
}

#[cfg(feature = "node")]
fn content_of(folder: &Path) -> Option<Content> {
    parse(&std::fs::read_to_string(folder.join(IDENTITY)).ok()?)
}

/// The content of an identity file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Content {
    pub(super) format: u32,
    pub(super) identity: Identity,
    pub(super) incarnation: u64,
    pub(super) membership: Option<Membership>,
    /// Only in folders where they are not the default. Versions that do not know them refuse such a folder.
    pub(super) limits: StateLimits,
}

pub(super) fn write<D: Disk>(disk: &D, content: &Content) -> Result<(), disk::Error> {
    let file = disk.create(TEMPORARY, 0)?;
    disk.write_at(&file, 0, text(content).as_bytes())?;
    disk.sync(&file)?;
    disk.rename(TEMPORARY, IDENTITY)
}

pub(super) fn check<D: Disk>(disk: &D, folder: &str, wanted: Identity) -> Result<Content, Error> {
    let folder = folder.to_string();
    match read(disk)? {
        None => Err(Error::Damaged { folder }),
        Some(Content { format, .. }) if !is_known(format) => {
            Err(Error::OtherFormat { folder, found: format, wanted: FORMAT })
        }
        Some(Content { identity: found, .. }) if found != wanted => {
            Err(Error::OtherIdentity { folder, found, wanted })
        }
        Some(content) => Ok(content),
    }
}

/// The longest identity file, in bytes. A longer one is damaged.
const LONGEST: usize = 320;

fn is_known(format: u32) -> bool {
    [FORMER_FORMAT, FORMAT].contains(&format)
}

fn read<D: Disk>(disk: &D) -> Result<Option<Content>, disk::Error> {
    let file = disk.open(IDENTITY)?;
    let length = usize::try_from(disk.length(&file)?).unwrap_or(usize::MAX);
    if length > LONGEST {
        return Ok(None);
    }
    let mut bytes = vec![0; length];
    disk.read_at(&file, 0, &mut bytes)?;
    Ok(str::from_utf8(&bytes).ok().and_then(parse))
}

/// The text of an identity file.
fn text(Content { format, identity, incarnation, membership, limits }: &Content) -> String {
    let Identity { group, node } = identity;
    let mut lines =
        format!("quorate format {format}\ngroup {group}\nnode {node}\nlife {incarnation}\n");
    if let Some(Membership { slot, since, founders, replication_factor, heartbeat_timeout_ms }) =
        membership
    {
        let _ = write!(
            lines,
            "slot {slot}\nsince {since}\nfounders {founders}\n\
             replication_factor {replication_factor}\nheartbeat_timeout_ms {heartbeat_timeout_ms}\n"
        );
    }
    for (label, limit) in [("sessions", limits.sessions), ("leases", limits.leases)] {
        if let Some(limit) = limit {
            let _ = writeln!(lines, "{label} {limit}");
        }
    }
    let checksum = crc32c(lines.as_bytes());
    format!("{lines}checksum {checksum:08x}\n")
}

/// The content of an identity file, unless the file is damaged. Of another data format only the number is
/// read: the rest of such a file may look different.
fn parse(found: &str) -> Option<Content> {
    let mut lines = found.lines();
    let format = u32::try_from(number(lines.next()?, "quorate format ")?).ok()?;
    if !is_known(format) {
        let identity = Identity { group: 0, node: 0 };
        let limits = StateLimits::default();
        return Some(Content { format, identity, incarnation: 0, membership: None, limits });
    }
    let mut next = |label| number(lines.next()?, label);
    let identity = Identity { group: next("group ")?, node: next("node ")? };
    let incarnation = next("life ")?;
    let membership = match next("slot ") {
        None => None,
        Some(slot) => Some(Membership {
            slot: u8::try_from(slot).ok()?,
            since: next("since ")?,
            founders: u32::try_from(next("founders ")?).ok()?,
            replication_factor: u32::try_from(next("replication_factor ")?).ok()?,
            heartbeat_timeout_ms: next("heartbeat_timeout_ms ")?,
        }),
    };
    let find = |label| found.lines().find_map(|line| number(line, label)?.try_into().ok());
    let limits = StateLimits { sessions: find("sessions "), leases: find("leases ") };
    let content = Content { format, identity, incarnation, membership, limits };
    (text(&content) == found).then_some(content)
}

fn number(line: &str, label: &str) -> Option<u64> {
    line.strip_prefix(label)?.parse().ok()
}
