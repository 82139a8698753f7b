//! Records in the [shared log](super::shared_log) that belong to no replica's log, such as changes that were taken without a quorum, and all that a
//! [hybrid replica](super::hybrid_replica) stores.
//!
//! The records under one key are a list that is appended to, or replaced as a whole. Only their places stay in memory. The log reads
//! them from the disk when it writes them anew, and when a replica is recovered while its node runs.

use crate::disk::log::Place;
use crate::sorted::SortedMap;
use crate::wire::frame;
use quorate::id::GroupId;

/// A group, and the epoch in which this node got the replica. Records of the node itself have a number that is no group.
pub(crate) type Key = (GroupId, u64);

/// The records under each key.
pub(crate) type Records = SortedMap<Key, Vec<Vec<u8>>>;

/// Where the lists are.
#[derive(Debug, Default)]
pub(super) struct Asides {
    /// A group has a dozen lists, in the order of their numbers.
    groups: SortedMap<GroupId, Vec<List>>,
    /// What they take in the log.
    pub(super) bytes: u64,
}

#[derive(Debug)]
struct List {
    number: u64,
    /// The batches with its records, in order. There is at least one.
    places: Vec<Place>,
}

impl List {
    /// The segment that has the first record.
    fn segment(&self) -> u64 {
        self.places.first().map_or(u64::MAX, |it| it.segment)
    }
}

/// Appends records as the log has them: their count, and each after its length.
pub(super) fn encode(records: &[Vec<u8>], to: &mut Vec<u8>) {
    // Encoding into memory cannot fail.
    let _ = frame::append(&records.len(), to);
    for record in records {
        let _ = frame::append(&record.len(), to);
        to.extend_from_slice(record);
    }
}

/// The records in [such bytes](encode). `None` if they are malformed.
pub(super) fn decode(encoded: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (count, mut rest) = postcard::take_from_bytes::<usize>(encoded).ok()?;
    let next = |_| {
        let record;
        (record, rest) = postcard::take_from_bytes::<&[u8]>(rest).ok()?;
        Some(record.to_vec())
    };
    (0..count).map(next).collect()
}

impl Asides {
    /// Removes a list.
    pub(super) fn remove(&mut self, (group, number): Key) {
        let Some(lists) = self.groups.get_mut(&group) else { return };
        if let Some(at) = lists.iter().position(|it| it.number == number) {
            self.bytes -= lists.remove(at).places.iter().map(|it| it.bytes()).sum::<u64>();
        }
        if lists.is_empty() {
            self.groups.remove(&group);
        }
    }

    /// Adds a batch with further records of a list.
    pub(super) fn push(&mut self, (group, number): Key, place: Place) {
        self.bytes += place.bytes();
        let lists = self.groups.entry(group).or_default();
        let at = lists.iter().take_while(|it| it.number < number).count();
        match lists.get_mut(at).filter(|it| it.number == number) {
            Some(list) => list.places.push(place),
            None => lists.insert(at, List { number, places: vec![place] }),
        }
    }

    fn lists(&self) -> impl Iterator<Item = &List> {
        self.groups.values().flatten()
    }

    /// The places of one group's lists.
    pub(super) fn of(&self, group: GroupId) -> Vec<Place> {
        self.groups.get(&group).into_iter().flatten().flat_map(|it| &it.places).copied().collect()
    }

    /// The first segment that is needed.
    pub(super) fn since(&self) -> u64 {
        self.lists().map(List::segment).min().unwrap_or(u64::MAX)
    }

    /// All places of the lists that begin in this segment or before.
    pub(super) fn up_to(&self, segment: u64) -> Vec<Place> {
        self.lists()
            .filter(|it| it.segment() <= segment)
            .flat_map(|it| &it.places)
            .copied()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;
    use crate::disk::log::Options;
    use crate::storage::shared_log::{SharedLog, Task};
    use quorate::rng::Rng;
    use std::path::Path;

    fn open(folder: &Path) -> (SharedLog<RealDisk>, Records) {
        let options = Options { segment_bytes: 4_096, salt: 1 };
        let (log, contents) = SharedLog::open(RealDisk::open(folder).unwrap(), options).unwrap();
        (log, contents.asides)
    }

    #[test]
    fn records_have_the_released_format() {
        let records = vec![vec![1; 200], Vec::new(), vec![2]];
        let mut encoded = Vec::new();
        encode(&records, &mut encoded);
        assert_eq!(encoded, postcard::to_stdvec(&records).unwrap());
        assert_eq!(decode(&encoded[..encoded.len() - 1]), None);
        assert_eq!(decode(&encoded), Some(records));
    }

    #[test]
    fn lists_outlast_their_segments_and_restarts() {
        let folder = tempfile::tempdir().unwrap();
        let mut rng = Rng::new(1);
        let mut model = Records::new();
        let lasting = (GroupId::ZERO, 9);
        for _ in 0..4 {
            let (mut log, found) = open(folder.path());
            assert_eq!(found, model);
            for _ in 0..15 {
                let mut tasks = Vec::new();
                for _ in 0..10 {
                    let key = (GroupId::ZERO, rng.below(3));
                    let key = if rng.below(30) == 0 { lasting } else { key };
                    let replaces = key != lasting && rng.below(2) == 0;
                    let record = vec![rng.draw() as u8; 300 * rng.below(3) as usize];
                    let mut list = model.remove(&key).filter(|_| !replaces).unwrap_or_default();
                    list.extend(Some(record.clone()).filter(|it| !it.is_empty()));
                    model.extend((!list.is_empty()).then_some((key, list)));
                    tasks.push(Task::Aside(key, replaces, record));
                }
                log.perform(tasks.into_iter()).unwrap();
                log.stale().unwrap();
                assert_eq!(log.recall(GroupId::ZERO).unwrap(), model);
            }
        }
        assert!(!folder.path().join("0000000000000009.segment").exists());
    }

    #[test]
    fn a_record_that_has_changed_on_the_disk_is_not_returned() {
        let folder = tempfile::tempdir().unwrap();
        let (mut log, _) = open(folder.path());
        log.perform([Task::Aside((GroupId::ZERO, 1), true, vec![7; 100])].into_iter()).unwrap();
        let file = folder.path().join("0000000000000001.segment");
        let mut bytes = std::fs::read(&file).unwrap();
        let at = bytes.windows(100).position(|it| it == [7; 100]).unwrap();
        bytes[at] = 8;
        std::fs::write(&file, bytes).unwrap();
        assert!(log.recall(GroupId::ZERO).is_err());
    }
}
