//! What a replica of a hybrid group keeps in the one log of its cluster's node: the log of Raft, the log of PBFT, their states, and the
//! small values that a single node has in files.
//!
//! Each of these is a [list](super::asides) of records. The log has one order, so a crash leaves the first records of all lists.

use super::asides::{Key, Records};
use super::clock_file::HeldBack;
use super::records::Record;
use super::shared_log::Task;
use super::{council, divergence, store};
use crate::sorted::SortedMap;
use crate::wire::address_book::Page;
use quorate::id::{EntryId, GroupId, Index, Members, Slot};
use quorate::pbft::Checkpoint;
use quorate::raft::Snapshot;
use quorate::time::Span;
use serde::Serialize;

/// The kinds of list. Their numbers are on the disk.
mod part {
    pub(super) const LOG: u8 = 1;
    pub(super) const SNAPSHOT: u8 = 2;
    pub(super) const HINTS: u8 = 3;
    /// One for each generation.
    pub(super) const COUNCIL: u8 = 4;
    pub(super) const STATE: u8 = 5;
    pub(super) const GENERATION: u8 = 6;
    pub(super) const VOTERS: u8 = 7;
    pub(super) const JOINED: u8 = 8;
    pub(super) const HELD_BACK: u8 = 9;
    /// One for each other member.
    pub(super) const SEEN: u8 = 10;
    pub(super) const DIVERGENCE: u8 = 11;
    pub(super) const DIRECTORY: u8 = 12;
}

/// The node's copy of the directory.
pub(crate) const DIRECTORY: Key = key(GroupId::ZERO, (Slot::new(u8::MAX), 0), (part::DIRECTORY, 0));

/// A kind of list, and which of them.
type List = (u8, u64);

/// The slot of a replica, and how often its group was restored before. That has 12 bits.
pub(crate) type Place = (Slot, u32);

/// The place is in the key, so a replica that returns to a node finds nothing of an earlier one in another place.
const fn key(group: GroupId, (slot, life): Place, (part, number): List) -> Key {
    (group, (slot.number() as u64) << 56 | (part as u64) << 48 | (life as u64) << 36 | number)
}

/// Divides records by the replicas that have written them.
pub(crate) fn by_replica(records: Records) -> SortedMap<(GroupId, Place), Records> {
    let mut all = SortedMap::<_, Records>::new();
    for (key, list) in records.into_iter().filter(|it| it.0 != DIRECTORY) {
        let place = (Slot::new((key.1 >> 56) as u8), (key.1 >> 36) as u32 & 0xfff);
        all.entry((key.0, place)).or_default().insert(key, list);
    }
    all
}

/// The tasks for the log, which it counts.
#[derive(Default)]
pub(crate) struct Journal {
    pub(crate) tasks: Vec<Task>,
    /// How many records were given to the log in this run, and how many of them are durable.
    pub(crate) issued: u64,
    pub(crate) durable: u64,
}

impl Journal {
    pub(crate) fn write(&mut self, key: Key, replaces: bool, record: Vec<u8>) {
        self.issued += 1;
        self.tasks.push(Task::Aside(key, replaces, record));
    }
}

/// What a replica has stored.
#[derive(Default)]
pub(crate) struct Stored {
    pub(crate) generation: Option<Vec<u8>>,
    /// The voters with which its log began, and the entry since which it has its slot.
    pub(crate) voters: Option<(Members, Index)>,
    /// Whether the others have accepted it.
    pub(crate) has_joined: bool,
    pub(crate) held_back: HeldBack,
    pub(crate) seen: Vec<(Slot, Vec<u8>)>,
    pub(crate) applied: EntryId,
    pub(crate) log: Vec<Vec<u8>>,
    pub(crate) snapshots: Vec<(Snapshot, Vec<u8>)>,
    /// By generation.
    pub(crate) council: SortedMap<u32, Vec<Vec<u8>>>,
    pub(crate) states: Vec<(u32, Checkpoint, Vec<u8>)>,
    pub(crate) divergence: Vec<Vec<u8>>,
}

/// Turns the tasks of one replica into records.
pub(crate) struct Store {
    group: GroupId,
    pub(crate) place: Place,
    /// The lists that exist, each with its generation and its position if it has these.
    lists: SortedMap<List, (u32, u64)>,
    /// The one that was written last. Most records go there again, and then need no search.
    last: Option<(List, (u32, u64))>,
    /// Whether the records have changes that were taken without a quorum.
    pub(crate) has_unmerged: bool,
}

fn are_unmerged(record: &[u8]) -> bool {
    !record.is_empty() && divergence::merged_at(record).is_none()
}

fn with_head(head: &impl Serialize, bytes: &[u8]) -> Vec<u8> {
    // Encoding into memory cannot fail.
    [&postcard::to_stdvec(head).unwrap_or_default(), bytes].concat()
}

impl Store {
    /// Reads the records of the replica at this place. `None` if another program has written them.
    pub(crate) fn open(group: GroupId, place: Place, records: Records) -> Option<(Self, Stored)> {
        let (mut lists, mut it) = (SortedMap::new(), Stored::default());
        for ((_, number), mut records) in
            by_replica(records).remove(&(group, place)).unwrap_or_default()
        {
            let (list, mut place) = (((number >> 48) as u8, number & ((1 << 36) - 1)), (0, 0));
            match list.0 {
                part::LOG => it.log = records,
                part::DIVERGENCE => it.divergence = records,
                part::COUNCIL => {
                    place.0 = u32::try_from(list.1).ok()?;
                    it.council.insert(place.0, records);
                }
                part::SNAPSHOT => {
                    let (snapshot, bytes) =
                        postcard::take_from_bytes::<Snapshot>(records.last()?).ok()?;
                    place.1 = snapshot.boundary.index.number();
                    it.snapshots.push((snapshot, bytes.to_vec()));
                }
                part::STATE => {
                    let ((generation, at), bytes) =
                        postcard::take_from_bytes::<(u32, Checkpoint)>(records.last()?).ok()?;
                    place = (generation, at.index.number());
                    it.states.push((generation, at, bytes.to_vec()));
                }
                part::HINTS => {
                    it.applied = postcard::from_bytes::<(Page, _)>(records.last()?)
                        .map_or(EntryId::ZERO, |it| it.1)
                }
                part::GENERATION => it.generation = records.pop(),
                part::VOTERS => {
                    let (voters, since) = postcard::take_from_bytes(records.last()?).ok()?;
                    it.voters = Some((
                        voters,
                        if since.is_empty() {
                            Index::ZERO
                        } else {
                            postcard::from_bytes(since).ok()?
                        },
                    ));
                }
                part::JOINED => it.has_joined = true,
                part::HELD_BACK => {
                    let (by, rest) = postcard::take_from_bytes(records.last()?).ok()?;
                    // Earlier releases neither write nor read the rest.
                    let (steps, known_after) =
                        if rest.is_empty() { (0, 0) } else { postcard::from_bytes(rest).ok()? };
                    it.held_back = HeldBack { by: Span::micros(by), steps, known_after };
                }
                part::SEEN => it.seen.push((Slot::new(u8::try_from(list.1).ok()?), records.pop()?)),
                _ => return None,
            }
            lists.insert(list, place);
        }
        let has_unmerged = it.divergence.first().is_some_and(|it| are_unmerged(it));
        Some((Self { group, place, lists, last: None, has_unmerged }, it))
    }

    fn write(
        &mut self,
        journal: &mut Journal,
        (list, place): (List, (u32, u64)),
        replaces: bool,
        record: Vec<u8>,
    ) {
        if self.last.replace((list, place)) != Some((list, place)) {
            self.lists.insert(list, place);
        }
        journal.write(key(self.group, self.place, list), replaces, record);
    }

    fn set(&mut self, journal: &mut Journal, list: List, record: Vec<u8>) {
        self.write(journal, (list, (0, 0)), true, record);
    }

    /// Writes a further list of this kind.
    fn add(&mut self, journal: &mut Journal, (part, place): (u8, (u32, u64)), record: Vec<u8>) {
        let last =
            self.lists.range((part, 0)..=(part, u64::MAX)).next_back().map_or(0, |it| it.0.1);
        self.write(journal, ((part, last + 1), place), true, record);
    }

    fn remove(&mut self, journal: &mut Journal, is_meant: impl Fn(u8, (u32, u64)) -> bool) {
        let meant = self.lists.iter().filter(|(list, place)| is_meant(list.0, **place));
        for list in Vec::from_iter(meant.map(|it| *it.0)) {
            self.lists.remove(&list);
            self.last = None;
            journal.write(key(self.group, self.place, list), true, Vec::new());
        }
    }

    /// Begins a run in this generation, and removes what the councils before have left.
    pub(crate) fn begin(
        &mut self,
        journal: &mut Journal,
        generation: u32,
        (voters, since): (Members, Index),
    ) {
        if !self.lists.contains_key(&(part::VOTERS, 0)) {
            let record = if since == Index::ZERO {
                with_head(&voters, &[])
            } else {
                with_head(&(voters, since), &[])
            };
            self.set(journal, (part::VOTERS, 0), record);
        }
        self.remove(journal, |part, place| {
            [part::COUNCIL, part::STATE].contains(&part) && place.0 < generation
        });
    }

    /// Removes everything but changes that the group may lack.
    pub(crate) fn erase(mut self, journal: &mut Journal) {
        let keeps = self.has_unmerged;
        self.remove(journal, |part, _| !(keeps && part == part::DIVERGENCE));
    }

    /// Returns what to report once the records so far are durable. The next two functions do the same.
    pub(crate) fn log(&mut self, journal: &mut Journal, task: store::Task) -> Option<store::Done> {
        match task {
            store::Task::Write { receipt, record, rebase } => {
                let base = rebase.then(|| store::base_of(&record)).flatten();
                self.write(journal, ((part::LOG, 0), (0, 0)), rebase, record);
                if let Some(base) = base {
                    self.remove(journal, |part, place| {
                        part == part::SNAPSHOT && place.1 < base.boundary.index.number()
                    });
                }
                Some(store::Done::Persisted(receipt))
            }
            store::Task::Snapshot { snapshot, bytes } => {
                self.add(
                    journal,
                    (part::SNAPSHOT, (0, snapshot.boundary.index.number())),
                    with_head(&snapshot, &bytes),
                );
                Some(store::Done::Stored(snapshot))
            }
            store::Task::Members(bytes) => {
                self.set(journal, (part::HINTS, 0), bytes);
                None
            }
        }
    }

    pub(crate) fn council(
        &mut self,
        journal: &mut Journal,
        generation: u32,
        task: council::Task,
    ) -> Option<council::Done> {
        match task {
            council::Task::Write { receipt, record, rebase } => {
                self.write(
                    journal,
                    ((part::COUNCIL, generation.into()), (generation, 0)),
                    rebase,
                    record,
                );
                receipt.map(council::Done::Persisted)
            }
            council::Task::State { checkpoint, bytes, from } => {
                let place = (generation, checkpoint.index.number());
                self.add(
                    journal,
                    (part::STATE, place),
                    with_head(&(generation, checkpoint), &bytes),
                );
                self.remove(journal, |part, place| part == part::STATE && place.1 < from.number());
                Some(council::Done::Stored(checkpoint))
            }
        }
    }

    pub(crate) fn divergence(
        &mut self,
        journal: &mut Journal,
        task: divergence::Task,
    ) -> Option<divergence::Outcome> {
        let (number, replaces, record) = match task {
            divergence::Task::Replace(number, record) => (number, true, record),
            divergence::Task::Append(number, record) => (number, false, record),
            divergence::Task::Keep(values, document) => {
                journal.tasks.push(Task::Keep(self.group, values, document));
                return None;
            }
        };
        self.has_unmerged = !replaces || are_unmerged(&record);
        self.write(journal, ((part::DIVERGENCE, 0), (0, 0)), replaces, record);
        Some(divergence::Outcome::Durable(number))
    }

    pub(crate) fn record(&mut self, journal: &mut Journal, record: Record) {
        match record {
            Record::Joined => self.set(journal, (part::JOINED, 0), vec![1]),
            Record::Seen(from, bytes) => {
                self.set(journal, (part::SEEN, from.number().into()), bytes)
            }
            Record::HeldBack(it) => self.set(
                journal,
                (part::HELD_BACK, 0),
                with_head(&(it.by.as_micros(), it.steps, it.known_after), &[]),
            ),
            Record::Generation(_, bytes) => self.set(journal, (part::GENERATION, 0), bytes),
            // A member of a hybrid group makes none of these.
            Record::Group(_)
            | Record::Progress(_)
            | Record::Last(_)
            | Record::Clock(_)
            | Record::CopyAccepted
            | Record::Evidence(..)
            | Record::Shapes(_)
            | Record::Prepared
            | Record::Promised(_) => {}
        }
    }
}
