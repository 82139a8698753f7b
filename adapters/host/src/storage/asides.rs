//! Records in the [shared log](super::shared_log) that belong to no replica's log, such as changes that were taken without a quorum, and all that a
//! [hybrid replica](super::hybrid_replica) stores.
//!
//! The records under one key are a list that is appended to, or replaced as a whole. All of them stay in memory, and
//! the log writes them anew by itself.

use crate::sorted::SortedMap;
use quorate::id::GroupId;

/// A group, and the epoch in which this node got the replica. Records of the node itself have a number that is no group.
pub(crate) type Key = (GroupId, u64);

/// The records under each key.
pub(crate) type Records = SortedMap<Key, Vec<Vec<u8>>>;

#[derive(Debug, Default)]
pub(super) struct Asides {
    /// With the segment that has the first record.
    lists: SortedMap<Key, (u64, Vec<Vec<u8>>)>,
    pub(super) bytes: u64,
}

impl Asides {
    /// Takes records that are in this segment. A list that is replaced by no records is removed.
    pub(super) fn take(&mut self, segment: u64, key: Key, replaces: bool, records: Vec<Vec<u8>>) {
        let bytes = |records: &[Vec<u8>]| records.iter().map(|it| it.len() as u64).sum::<u64>();
        self.bytes += bytes(&records);
        if replaces && let Some((_, before)) = self.lists.remove(&key) {
            self.bytes -= bytes(&before);
        }
        if !records.is_empty() {
            self.lists.entry(key).or_insert((segment, Vec::new())).1.extend(records);
        }
    }

    /// The lists of one group.
    pub(super) fn of(&self, group: GroupId) -> Records {
        self.lists
            .range((group, 0)..=(group, u64::MAX))
            .map(|(key, it)| (*key, it.1.clone()))
            .collect()
    }

    /// The first segment that is needed.
    pub(super) fn since(&self) -> u64 {
        self.lists.values().map(|it| it.0).min().unwrap_or(u64::MAX)
    }

    /// The lists that begin in this segment or before.
    pub(super) fn up_to(&self, segment: u64) -> Records {
        self.lists
            .iter()
            .filter(|it| it.1.0 <= segment)
            .map(|(key, it)| (*key, it.1.clone()))
            .collect()
    }
}
