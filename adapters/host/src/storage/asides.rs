//! Records in the [shared log](super::shared_log) that belong to no replica's log, such as changes that were taken without a quorum, and all that a
//! [hybrid replica](super::hybrid_replica) stores.
//!
//! The records under one key are a list that is appended to, or replaced as a whole. All of them stay in memory, and
//! the log writes them anew by itself.

use crate::sorted::SortedMap;
use crate::wire::frame;
use quorate::id::GroupId;

/// A group, and the epoch in which this node got the replica. Records of the node itself have a number that is no group.
pub(crate) type Key = (GroupId, u64);

/// The records under each key.
pub(crate) type Records = SortedMap<Key, Vec<Vec<u8>>>;

#[derive(Debug, Default)]
pub(super) struct Asides {
    /// A group has a dozen lists, in the order of their numbers.
    groups: SortedMap<GroupId, Vec<List>>,
    pub(super) bytes: u64,
}

#[derive(Debug)]
struct List {
    number: u64,
    /// The segment that has the first record.
    segment: u64,
    /// Each record after its length. An allocation for each would take more memory than most records.
    records: Vec<u8>,
}

impl List {
    fn records(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.records[..];
        std::iter::from_fn(move || {
            let record;
            (record, rest) = postcard::take_from_bytes(rest).ok()?;
            Some(record)
        })
    }

    fn copy(&self, group: GroupId) -> (Key, Vec<Vec<u8>>) {
        ((group, self.number), self.records().map(<[u8]>::to_vec).collect())
    }
}

/// Records as the log has them: their count, and each after its length.
pub(super) fn encode(records: &[Vec<u8>]) -> Vec<u8> {
    let mut all = Vec::with_capacity(records.iter().map(|it| it.len() + 8).sum());
    // Encoding into memory cannot fail.
    let _ = frame::append(&records.len(), &mut all);
    for record in records {
        let _ = frame::append(&record.len(), &mut all);
        all.extend_from_slice(record);
    }
    all
}

impl Asides {
    /// Takes [encoded](encode) records that are in this segment. A list that is replaced by no records is removed. `None` if they are malformed.
    pub(super) fn take(
        &mut self,
        segment: u64,
        (group, number): Key,
        replaces: bool,
        encoded: &[u8],
    ) -> Option<()> {
        let (count, records) = postcard::take_from_bytes::<usize>(encoded).ok()?;
        let skip = |rest, _| Some(postcard::take_from_bytes::<&[u8]>(rest).ok()?.1);
        let records = &records[..records.len() - (0..count).try_fold(records, skip)?.len()];
        let lists = self.groups.entry(group).or_default();
        let at = lists.iter().take_while(|it| it.number < number).count();
        let new = || List { number, segment, records: records.to_vec() };
        self.bytes += records.len() as u64;
        match lists.get_mut(at).filter(|it| it.number == number) {
            Some(list) if replaces => {
                self.bytes -= std::mem::replace(list, new()).records.len() as u64
            }
            Some(list) => list.records.extend_from_slice(records),
            None => lists.insert(at, new()),
        }
        if lists[at].records.is_empty() {
            lists.remove(at);
        }
        if lists.is_empty() {
            self.groups.remove(&group);
        }
        Some(())
    }

    fn lists(&self) -> impl Iterator<Item = (GroupId, &List)> {
        self.groups.iter().flat_map(|(group, all)| all.iter().map(|it| (*group, it)))
    }

    /// The lists of one group.
    pub(super) fn of(&self, group: GroupId) -> Records {
        self.groups.get(&group).into_iter().flatten().map(|it| it.copy(group)).collect()
    }

    /// The first segment that is needed.
    pub(super) fn since(&self) -> u64 {
        self.lists().map(|it| it.1.segment).min().unwrap_or(u64::MAX)
    }

    /// The lists that begin in this segment or before.
    pub(super) fn up_to(&self, segment: u64) -> Records {
        self.lists()
            .filter(|it| it.1.segment <= segment)
            .map(|(group, it)| it.copy(group))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::rng::Rng;

    #[test]
    fn lists_are_appended_to_and_replaced_in_the_released_format() {
        let (mut rng, mut asides, mut model) = (Rng::new(1), Asides::default(), Records::new());
        for segment in 0..500 {
            let (key, replaces) = ((GroupId::new(rng.below(2)), rng.below(3)), rng.below(2) == 0);
            let records = Vec::from_iter(
                (0..rng.below(3)).map(|_| vec![segment as u8; rng.below(200) as usize]),
            );
            let encoded = encode(&records);
            assert_eq!(encoded, postcard::to_stdvec(&records).unwrap());
            assert_eq!(asides.take(segment, key, replaces, &encoded[..encoded.len() - 1]), None);
            asides.take(segment, key, replaces, &encoded).unwrap();
            let list =
                [model.remove(&key).filter(|_| !replaces).unwrap_or_default(), records].concat();
            model.extend((!list.is_empty()).then_some((key, list)));
            assert_eq!(asides.up_to(segment), model);
            assert_eq!(
                asides.bytes,
                asides.lists().map(|it| it.1.records.len() as u64).sum::<u64>()
            );
        }
    }
}
