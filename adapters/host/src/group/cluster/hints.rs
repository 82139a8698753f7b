//! What is committed is not in a group's log. So a node saves from time to time which entry each group has applied, and applies the
//! log up to there when it starts. It can then answer without a quorum from the state that it had.

use super::Io;
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::wire::NODES;
use crate::service::Service;
use crate::sorted::SortedMap;
use crate::storage::asides::{Key, Records};
use crate::storage::divergence::merged_at;
use quorate::id::{EntryId, GroupId};
use quorate::time::Span;

const KEY: Key = (NODES, 1);
/// The pause between two records is one millisecond for each group, within these bounds.
const SHORTEST: u64 = 500;
const LONGEST: u64 = 5_000;

/// The newest entry of each group that these records name as applied.
pub(crate) fn applied_in(records: &Records) -> SortedMap<GroupId, EntryId> {
    let saved = records.get(&KEY).and_then(|it| postcard::from_bytes(it.first()?).ok());
    let mut all: SortedMap<GroupId, EntryId> = saved.unwrap_or_default();
    for (group, entry) in
        records.iter().filter_map(|(key, it)| Some((key.0, merged_at(it.first()?)?)))
    {
        all.entry(group).and_modify(|it| *it = entry.max(*it)).or_insert(entry);
    }
    all
}

impl<S: Service> Driver<S> {
    /// A group has applied an entry. Without a map the log must stay readable for older programs.
    pub(super) fn owe_hints(&mut self) {
        if self.alone.hints_at.is_none() && self.view.map().is_some() {
            let pause = Span::millis((self.groups.len() as u64).clamp(SHORTEST, LONGEST));
            self.alone.hints_at = Some(self.now.mono.after(pause));
        }
    }

    pub(super) fn save_hints(&mut self, io: &mut impl Io) {
        if self
            .alone
            .hints_at
            .take_if(|at| *at <= self.now.mono || self.leaving.is_some())
            .is_some()
        {
            let applied = |group| Some((group, self.node.group(group)?.applied().entry));
            let all = Vec::from_iter(
                self.node.groups().filter(|it| *it != DIRECTORY).filter_map(applied),
            );
            self.store_aside(KEY, (true, 0), postcard::to_stdvec(&all).unwrap_or_default(), io);
        }
    }
}
