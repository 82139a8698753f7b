//! The directory: which groups exist. It is the state of a group of its own, with the number zero.
//!
//! From rules 6 on it also keeps the map of the cluster, and at most seven nodes replicate it. A number is used for one group only: requests and messages name nothing but the
//! number, so a client of a removed group could otherwise change another one that got its number.

pub use super::map::parts::Part;
pub use crate::config::cluster::REPLACEMENTS;

use super::map::Map;
use super::map::change::{Change, Master};
use super::refounding::{self, protocol::Origin};
use crate::config::cluster::NODES;
use crate::service::Service;
use crate::sorted::SortedSet;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::id::{GroupId, NodeId};
use quorate::limits::GROUPS;
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The group whose state is the directory.
pub const DIRECTORY: GroupId = GroupId::ZERO;
/// The most groups beside the directory.
pub const MOST: usize = GROUPS - 1;
/// The highest number of a group. The frames between nodes have a higher one.
pub const HIGHEST: u64 = u64::MAX - 1;
/// The most ranges of numbers of removed groups. Neighbours are one range.
pub const REMOVED: usize = 65_536;

/// The rules number from which on a new group is founded by the present nodes. Before, it was founded by those of the first start.
const PRESENT_FOUNDERS: u8 = 5;

/// A change of the directory.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Create the groups of these numbers. Those that exist stay as they are.
    Create {
        /// The first number.
        first: GroupId,
        /// The last number.
        last: GroupId,
    },
    /// Remove the groups of these numbers, with their data.
    Remove {
        /// The first number.
        first: GroupId,
        /// The last number.
        last: GroupId,
    },
    /// Replace a node that has lost its data: its data folder is never accepted again, and an empty one is.
    Replace(NodeId),
    /// Raise the [rules number](crate::service::rules). Only nodes submit it.
    RaiseRules(RulesNumber),
    /// Give each group so many replicas, from 1 to [`NODES`]. It needs rules 6.
    SetReplicationFactor(u8),
    /// A part of a change of the map. Only nodes submit it.
    #[doc(hidden)]
    Part(Part),
    /// As `Replace`, although a group would have no quorum that runs. The log has it as `Replace`.
    #[non_exhaustive]
    ForceReplace(NodeId),
}

/// The response to a [`Command`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Response {
    /// The change was made.
    Done {
        /// How many groups were created or removed.
        changed: u32,
    },
    /// Nothing was created, because this group was removed before.
    WasRemoved(GroupId),
    /// Nothing was created, because there would be more than [`MOST`].
    TooMany,
    /// Nothing was removed, because the removed numbers would have more than [`REMOVED`] ranges.
    TooScattered,
    /// The node was not replaced. Below rules 6, nodes were replaced [`REPLACEMENTS`] times before. Otherwise this node has had 255
    /// data folders.
    TooManyReplacements,
    /// The numbers are no groups, or the last one is below the first.
    Invalid,
}

/// A question about the directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Query {
    /// The groups after this number, as ranges: at most [`RANGES`] of them.
    After(GroupId),
}

/// The most ranges in one [`Answer`].
pub const RANGES: usize = 1_024;

/// The answer to a [`Query`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Answer {
    /// Groups, as ranges of numbers: the first and the last of each.
    Groups(Vec<(GroupId, GroupId)>),
}

/// The groups that exist, and the numbers of those that were removed.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Directory {
    groups: SortedSet<GroupId>,
    /// The numbers of removed groups: the last number of each range, by the first.
    removed: BTreeMap<u64, u64>,
    /// The nodes that were replaced, in order. A node can be among them several times.
    replaced: Vec<NodeId>,
    /// How many of these replacements count for the founders of a group, if any do.
    founded_after: BTreeMap<u64, u32>,
    rules: RulesNumber,
    /// `None` until the leader has made the first map, which it does once the directory has rules 6.
    master: Option<Box<Master>>,
    /// The bytes of the parts that wait for the last one.
    parts: Vec<u8>,
}

impl Directory {
    /// The groups, in order.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.groups.iter().copied()
    }

    /// The numbers of the groups that were removed, as ranges.
    pub(crate) fn removed(&self) -> impl Iterator<Item = (u64, u64)> {
        self.removed.iter().map(|(first, last)| (*first, *last))
    }

    /// That of a cluster which begins anew with this map. Those of the `groups` that the map lacks are founded later.
    pub(super) fn anew(
        master: Master,
        groups: impl Iterator<Item = GroupId>,
        removed: &[(u64, u64)],
    ) -> Self {
        Self {
            groups: master
                .map
                .groups
                .keys()
                .copied()
                .chain(groups)
                .filter(|it| *it != DIRECTORY)
                .collect(),
            removed: removed.iter().copied().take(REMOVED).collect(),
            rules: super::rules::OF_A_MAP,
            master: Some(Box::new(master)),
            ..Self::default()
        }
    }

    pub(super) fn count(&self) -> usize {
        self.groups.len()
    }

    pub(super) fn map(&self) -> Option<&Map> {
        self.master.as_ref().map(|it| &it.map)
    }

    pub(super) fn has_left(&self, node: NodeId) -> bool {
        self.master.as_ref().is_some_and(|it| it.has_left(node))
    }

    /// Whether its log may have a change that refounds a group.
    pub(super) const fn refounds(&self) -> bool {
        self.rules.number() >= refounding::RULES
    }

    pub(super) fn origin(&self, group: GroupId) -> Option<Origin> {
        self.master.as_ref()?.origins.get(&group).copied()
    }

    fn change(&mut self, mut changes: Vec<Change>) {
        if let Some(master) = &mut self.master {
            return master.apply(changes, &self.groups);
        }
        if let Some(Change::Begin { membership, replacements }) = changes.pop()
            && replacements as usize == self.replaced.len()
        {
            let founders = [DIRECTORY]
                .into_iter()
                .chain(self.groups())
                .map(|it| (it, self.replaced_before(it)));
            self.master = Some(Box::new(Master::begin(membership, &self.replaced, founders)));
            self.founded_after.clear();
        }
    }

    fn replace(&mut self, node: NodeId) -> Response {
        let is_done = match &mut self.master {
            Some(master) => master.replace(node),
            None => {
                (self.replaced.len() < REPLACEMENTS).then(|| self.replaced.push(node)).is_some()
            }
        };
        if is_done { Response::Done { changed: 1 } } else { Response::TooManyReplacements }
    }

    /// Whether a group exists.
    #[must_use]
    pub fn has(&self, group: GroupId) -> bool {
        self.groups.contains(&group)
    }

    /// The nodes that were replaced, in order.
    #[must_use]
    pub fn replaced(&self) -> &[NodeId] {
        &self.replaced
    }

    /// Whether a group that is created now is founded by the present nodes.
    pub(super) const fn has_present_founders(&self) -> bool {
        self.rules.number() >= PRESENT_FOUNDERS
    }

    /// The replacements from which the founders of a group follow.
    pub(super) fn replaced_before(&self, group: GroupId) -> &[NodeId] {
        let count = self.founded_after.get(&group.number());
        count.and_then(|it| self.replaced.get(..*it as usize)).unwrap_or_default()
    }

    /// Whether a group was removed.
    #[must_use]
    pub fn was_removed(&self, group: GroupId) -> bool {
        let number = group.number();
        self.removed.range(..=number).next_back().is_some_and(|(_, last)| *last >= number)
    }

    /// The groups after this number.
    fn after(&self, after: GroupId) -> Answer {
        let mut ranges: Vec<(GroupId, GroupId)> = Vec::new();
        for group in self.groups.range(GroupId::new(after.number().saturating_add(1))..) {
            let is_full = ranges.len() == RANGES;
            match ranges.last_mut() {
                Some((_, last)) if last.number().saturating_add(1) == group.number() => {
                    *last = *group;
                }
                _ if is_full => break,
                _ => ranges.push((*group, *group)),
            }
        }
        Answer::Groups(ranges)
    }

    fn create(&mut self, first: GroupId, last: GroupId) -> Response {
        let numbers = first.number()..=last.number();
        let count = last.number().saturating_sub(first.number()).saturating_add(1);
        let here = self.groups.range(first..=last).count();
        let all = (self.groups.len() as u64).saturating_add(count).saturating_sub(here as u64);
        if all > MOST as u64 {
            return Response::TooMany;
        }
        if let Some(removed) = numbers.clone().map(GroupId::new).find(|it| self.was_removed(*it)) {
            return Response::WasRemoved(removed);
        }
        let replaced = if self.has_present_founders() && self.master.is_none() {
            self.replaced.len() as u32
        } else {
            0
        };
        for number in numbers {
            if self.groups.insert(GroupId::new(number)) && replaced > 0 {
                self.founded_after.insert(number, replaced);
            }
        }
        Response::Done {
            changed: u32::try_from(count).unwrap_or(u32::MAX).saturating_sub(here as u32),
        }
    }

    fn remove(&mut self, first: GroupId, last: GroupId) -> Response {
        let gone: Vec<GroupId> = self.groups.range(first..=last).copied().collect();
        let mut removed = self.removed.clone();
        gone.iter().for_each(|group| add(&mut removed, group.number()));
        if removed.len() > REMOVED {
            return Response::TooScattered;
        }
        self.removed = removed;
        self.master.iter_mut().for_each(|it| it.remove(&gone));
        for group in &gone {
            self.groups.remove(group);
            self.founded_after.remove(&group.number());
        }
        Response::Done { changed: u32::try_from(gone.len()).unwrap_or(u32::MAX) }
    }
}

/// Adds a number to a set of ranges that does not have it yet.
fn add(ranges: &mut BTreeMap<u64, u64>, number: u64) {
    let below = ranges.range(..number).next_back().map(|(first, last)| (*first, *last));
    let first =
        below.filter(|(_, last)| last.saturating_add(1) == number).map_or(number, |it| it.0);
    let last = number.checked_add(1).and_then(|next| ranges.remove(&next)).unwrap_or(number);
    ranges.insert(first, last);
}

impl StateMachine for Directory {
    type Command = Command;
    type Response = Response;

    fn apply(&mut self, _: Position, command: &Command) -> Response {
        let (first, last) = match *command {
            Command::Create { first, last } | Command::Remove { first, last } => (first, last),
            Command::RaiseRules(to) => {
                self.rules = self.rules.max(to);
                return Response::Done { changed: 0 };
            }
            Command::Replace(node) | Command::ForceReplace(node) => return self.replace(node),
            Command::SetReplicationFactor(factor) => {
                let master = self.master.as_mut().filter(|_| (1..=NODES).contains(&factor.into()));
                let Some(master) = master else { return Response::Invalid };
                master.set_replication_factor(factor);
                return Response::Done { changed: self.groups.len() as u32 };
            }
            Command::Part(_) if self.rules.number() < super::map::RULES => {
                return Response::Invalid;
            }
            Command::Part(part) => {
                part.join(&mut self.parts).into_iter().for_each(|it| self.change(it));
                return Response::Done { changed: 0 };
            }
        };
        if first == DIRECTORY || last < first || last.number() > HIGHEST {
            return Response::Invalid;
        }
        match command {
            Command::Create { .. } => self.create(first, last),
            _ => self.remove(first, last),
        }
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        Some(self.rules)
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.rules = rules;
    }

    fn raise_rules(to: RulesNumber) -> Option<Command> {
        Some(Command::RaiseRules(to))
    }

    fn rules_raised_by(command: &Command) -> Option<RulesNumber> {
        if let Command::RaiseRules(to) = command { Some(*to) } else { None }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        let groups: Vec<u64> = self.groups.iter().map(|group| group.number()).collect();
        groups.encode(sink)?;
        self.removed.encode(sink)?;
        self.replaced.iter().map(|node| node.number()).collect::<Vec<_>>().encode(sink)?;
        self.rules.encode_at_end(sink)?;
        if self.rules.number() >= super::map::RULES {
            self.founded_after.encode(sink)?;
            sink.put(&postcard::to_stdvec(&(&self.master, &self.parts)).map_err(|_| NoRoom)?)?;
            let Some(master) = self.master.as_ref().filter(|_| self.refounds()) else {
                return Ok(());
            };
            return sink.put(&postcard::to_stdvec(&master.origins).map_err(|_| NoRoom)?);
        }
        // Empty below rules 5, so an older program reads the same bytes as before.
        if self.founded_after.is_empty() { Ok(()) } else { self.founded_after.encode(sink) }
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let (groups, removed, replaced): (Vec<u64>, BTreeMap<u64, u64>, Vec<u64>) =
            Codec::decode(&mut bytes)?;
        let (rules, mut rest) = bytes.split_at(bytes.len().min(1));
        let rules = RulesNumber::decode_at_end(rules)?;
        let has_founders = rules.number() >= PRESENT_FOUNDERS && !rest.is_empty();
        let founded_after: BTreeMap<u64, u32> =
            if has_founders { Codec::decode(&mut rest)? } else { BTreeMap::new() };
        let ((mut master, parts), mut rest): ((Option<Box<Master>>, _), _) =
            match rules.number() >= super::map::RULES {
                true => postcard::take_from_bytes(rest).map_err(|_| Malformed)?,
                false => (Default::default(), rest),
            };
        if let Some(it) = master.as_mut().filter(|_| rules.number() >= refounding::RULES) {
            (it.origins, rest) = postcard::take_from_bytes(rest).map_err(|_| Malformed)?;
        }
        let is_too_long = groups.len().max(founded_after.len()) > MOST
            || removed.len() > REMOVED
            || replaced.len() > REPLACEMENTS;
        if is_too_long || !rest.is_empty() {
            return Err(Malformed);
        }
        let groups = groups.into_iter().map(GroupId::new).collect();
        let replaced = replaced.into_iter().map(NodeId::new).collect();
        *self = Self { groups, removed, replaced, founded_after, rules, master, parts };
        Ok(())
    }
}

impl Service for Directory {
    type Query = Query;
    type Answer = Answer;

    const KIND: &'static str = "groups";

    fn answer(&self, query: &Query) -> Answer {
        let Query::After(after) = query;
        self.after(*after)
    }
}

impl Codec for Response {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        crate::service::codec::encode(self, sink)
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        crate::service::codec::Serde::decode(bytes).map(|it| it.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::hlc::Stamp;
    use quorate::id::EntryId;

    fn apply(directory: &mut Directory, command: Command) -> Response {
        directory.apply(Position { entry: EntryId::ZERO, stamp: Stamp::ZERO }, &command)
    }

    fn range(first: u64, last: u64) -> (GroupId, GroupId) {
        (GroupId::new(first), GroupId::new(last))
    }

    #[test]
    fn a_group_is_created_once_and_its_number_is_never_used_again() {
        let mut directory = Directory::default();
        let create = |(first, last)| Command::Create { first, last };
        let remove = |(first, last)| Command::Remove { first, last };
        let done = |changed| Response::Done { changed };
        assert_eq!(apply(&mut directory, create(range(1, 10))), done(10));
        assert_eq!(apply(&mut directory, create(range(5, 12))), done(2), "some exist");
        for (number, ranges) in [(4, 1), (6, 2), (5, 1), (9, 2)] {
            assert_eq!(apply(&mut directory, remove(range(number, number))), done(1));
            assert_eq!(directory.removed.len(), ranges, "after {number}");
        }
        assert_eq!(apply(&mut directory, remove(range(4, 6))), done(0));
        for number in [4, 5, 6, 9] {
            let group = GroupId::new(number);
            let refused = Response::WasRemoved(group);
            assert_eq!(apply(&mut directory, create(range(number, number))), refused);
            assert!(directory.was_removed(group) && !directory.has(group));
        }
        assert!([3, 7, 8, 10].into_iter().all(|it| !directory.was_removed(GroupId::new(it))));
        let listed = Answer::Groups(vec![range(1, 3), range(7, 8), range(10, 12)]);
        assert_eq!(directory.answer(&Query::After(DIRECTORY)), listed);
        assert_eq!(
            directory.answer(&Query::After(GroupId::new(11))),
            Answer::Groups(vec![range(12, 12)])
        );

        let mut bytes = Vec::new();
        directory.snapshot(&mut bytes).unwrap();
        let mut restored = Directory::default();
        restored.restore(&bytes).unwrap();
        assert_eq!(restored, directory);
    }

    #[test]
    fn only_with_rules_5_a_group_is_founded_by_the_present_nodes() {
        let (mut directory, node) = (Directory::default(), NodeId::new(2));
        let create = |(first, last)| Command::Create { first, last };
        apply(&mut directory, Command::Replace(node));
        apply(&mut directory, create(range(1, 1)));
        apply(&mut directory, Command::RaiseRules(RulesNumber::NEWEST));
        apply(&mut directory, create(range(1, 2)));
        apply(&mut directory, Command::Replace(node));
        apply(&mut directory, create(range(1, 3)));

        let (mut bytes, mut restored) = (Vec::new(), Directory::default());
        directory.snapshot(&mut bytes).unwrap();
        restored.restore(&bytes).unwrap();
        assert_eq!([1, 2, 3].map(|it| restored.replaced_before(GroupId::new(it)).len()), [0, 1, 2]);
        bytes.push(0);
        assert_eq!(restored.restore(&bytes), Err(Malformed));
    }

    #[test]
    fn numbers_that_are_no_groups_and_too_many_groups_are_refused() {
        let mut directory = Directory::default();
        let create = |(first, last)| Command::Create { first, last };
        for wrong in [range(0, 3), range(3, 2), range(1, u64::MAX)] {
            assert_eq!(apply(&mut directory, create(wrong)), Response::Invalid);
        }
        assert_eq!(apply(&mut directory, create(range(1, HIGHEST))), Response::TooMany);
        assert_eq!(apply(&mut directory, create(range(1, MOST as u64 + 1))), Response::TooMany);
        assert_eq!(
            apply(&mut directory, create(range(1, MOST as u64))),
            Response::Done { changed: MOST as u32 }
        );
        assert_eq!(directory.groups().count(), MOST);
    }
}
