//! One write-ahead log for all groups of a node.
//!
//! It is a [`Log`] whose records each name their group, so one sync makes durable what all groups have written.
//! A group's snapshots are records too: a node with a thousand groups needs no thousand folders, and a snapshot
//! costs no sync of its own.
//!
//! **Which records a group needs:** its newest snapshot, and its log from the newest full image on. Everything
//! before that is superseded. The disk space of a superseded record is free again once its whole segment is
//! superseded, and segments are removed in order. So a quiet group would keep every later segment. If the log
//! is [long](SharedLog::stale), its host writes the groups that need the oldest segment anew, at the end of the log.
//!
//! A group that was removed has a last record that says so. It supersedes all others of the group.
//!
//! A record says from which segment on the log is needed, so that a lost segment is not taken for a removed one.

use super::asides::{self, Asides};
use super::store::{self, DiskFailed, Done, OpenError};
use crate::disk::log::{Log, Options, Place, Record};
use crate::disk::{Disk, origin};
use crate::sorted::{SortedMap, SortedSet};
use crate::wire::frame;
use quorate::id::{EntryId, GroupId};
use quorate::raft::{Receipt, Snapshot};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

/// The length of a segment. It is short, so that a node that starts for the first time fills little with zeros.
const SEGMENT: u64 = 16 << 20;
/// The segments that a log may always have. Below that, nothing is written anew.
const SEGMENTS: u64 = 4;
/// A longer log may be so many times as long as what the groups need of it. So each byte is written anew only
/// after several others were appended.
const SLACK: u64 = 3;
/// The most groups that are written anew at once, so that the writes of others do not wait for long.
const AT_ONCE: usize = 16;
/// The most bytes that they have together, unless one of them has more.
const BYTES_AT_ONCE: u64 = 4 << 20;
/// The room that stays after a longer record was put together.
const USUAL_RECORD: usize = 64 << 10;

/// The settings of a node's log.
#[must_use]
pub fn options() -> Options {
    Options { segment_bytes: SEGMENT, salt: crate::clock::random() }
}

/// Work for the disk.
#[derive(Debug)]
#[non_exhaustive]
pub enum Task {
    /// A write or a snapshot of one group. The addresses of members ([`store::Task::Members`]) are not kept here.
    Group(GroupId, store::Task),
    /// Everything that a group needs, anew: its snapshot, and a record with the full image of its log.
    Rewrite(GroupId, Option<(Snapshot, Vec<u8>)>, Vec<u8>),
    /// The group was removed.
    Remove(GroupId),
    /// What the node remembers of other nodes: see [`Known`](crate::group::cluster::known::Known).
    Known(Vec<u8>),
    /// What the node knows of its cluster, and the groups whose records count no longer from then on.
    #[doc(hidden)]
    View(Vec<u8>, Vec<GroupId>),
    /// Once the tasks before are durable, this data folder is no copy any more.
    #[doc(hidden)]
    AcceptCopy(PathBuf),
    /// A record beside the logs of the groups, and whether it replaces those before it with this key. An empty one is not kept.
    #[doc(hidden)]
    Aside(asides::Key, bool, Vec<u8>),
    /// A document with so many values that this group can no longer merge. A server stores it in a file.
    #[doc(hidden)]
    Keep(GroupId, usize, Vec<u8>),
    /// A server returns the records beside the logs that this group has once all tasks of the job are durable.
    #[doc(hidden)]
    Recall(GroupId),
}

/// Everything that a group needs to be recovered.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Image {
    /// The newest snapshot and its bytes.
    pub snapshot: Option<(Snapshot, Vec<u8>)>,
    /// The log, as one or more records of [`store::Task::Write`].
    pub records: Vec<Vec<u8>>,
    /// An entry that the replica has applied before.
    pub(crate) applied: EntryId,
}

/// What the log has when it is opened.
#[derive(Debug)]
#[non_exhaustive]
pub struct Contents {
    /// How often the log was opened, this time included.
    pub boot: u64,
    /// The number of its last record. It rises with each record, also across restarts.
    pub last: u64,
    /// How much log the node says that it has. Starts in which no group has written anything do not raise it, because they would make
    /// an older copy look newer.
    pub(crate) length: u64,
    /// What the node remembers of other nodes.
    pub known: Option<Vec<u8>>,
    /// What it knows of its cluster.
    pub(crate) view: Option<Vec<u8>>,
    pub(crate) asides: asides::Records,
    /// The groups that were not removed.
    pub groups: BTreeMap<GroupId, Image>,
}

/// What a record of the log says. Its bytes follow.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Head {
    /// Writes of a group.
    Write(GroupId),
    /// A full image of a group's log.
    Base(GroupId),
    /// A snapshot of a group.
    Snapshot(GroupId, Snapshot),
    /// The snapshot of a group, if it has one, and then a full image of its log.
    Rewrite(GroupId, Option<Snapshot>),
    /// The group was removed.
    Remove(GroupId),
    /// What the node remembers of other nodes.
    Known,
    /// A list of groups that are removed, and then what the node knows of its cluster.
    View,
    /// A list of [records beside the groups](asides), and whether it replaces those with this key.
    Aside(asides::Key, bool),
}

/// Where the records are that a group needs.
#[derive(Clone, Copy, Debug, Default)]
struct Needs {
    /// The segment in which its log begins, and the bytes of its log.
    log: (u64, u64),
    /// The segment that has its newest snapshot, the snapshot's bytes, and its index and term.
    snapshot: Option<(u64, u64, (u64, u64))>,
}

impl Needs {
    fn since(&self) -> u64 {
        self.snapshot.map_or(self.log.0, |(segment, ..)| segment.min(self.log.0))
    }

    fn bytes(&self) -> u64 {
        self.log.1.saturating_add(self.snapshot.map_or(0, |(_, bytes, _)| bytes))
    }

    /// Whether a snapshot is the newest of the group.
    fn is_newest(&self, snapshot: &Snapshot) -> bool {
        self.snapshot.is_none_or(|(_, _, known)| age(snapshot) >= known)
    }
}

/// Orders the snapshots of a group by their age.
fn age(snapshot: &Snapshot) -> (u64, u64) {
    (snapshot.boundary.index.number(), snapshot.boundary.term.number())
}

/// The log of all groups, open for appending.
pub struct SharedLog<D: Disk> {
    log: Log<D>,
    options: Options,
    needs: SortedMap<GroupId, Needs>,
    /// The bytes that all groups need.
    needed: u64,
    /// What the node remembers of others, and the segment that has it.
    known: (u64, Vec<u8>),
    /// The same for what it knows of its cluster.
    view: (u64, Vec<u8>),
    asides: Asides,
    /// The first segment.
    oldest: u64,
    /// The groups that the host was asked to write anew.
    asked: SortedSet<GroupId>,
    /// Where each record is put together.
    record: Vec<u8>,
}

impl<D: Disk> fmt::Debug for SharedLog<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SharedLog(segments {} to {})", self.oldest, self.log.segment())
    }
}

impl<D: Disk> SharedLog<D> {
    /// Opens the log in a folder, or creates one if the folder is empty.
    ///
    /// # Errors
    /// [`OpenError::Log`], or [`OpenError::Record`] if another program has written it.
    pub fn open(disk: D, options: Options) -> Result<(Self, Contents), OpenError> {
        let mut index = Index::default();
        let mut is_understood = true;
        let (log, length) = Log::open_measuring(disk, options, |place, record| {
            let (Record::Base(bytes) | Record::Batch(bytes)) = record;
            let is_of_group = index.take(place, bytes);
            is_understood &= is_of_group.is_some();
            is_of_group == Some(true)
        })
        .map_err(OpenError::Log)?;
        if !is_understood {
            return Err(OpenError::Record);
        }
        let Index { needs, groups, known, view, asides, lists, oldest } = index;
        let last = log.last();
        let contents = Contents {
            boot: log.boots(),
            last,
            length,
            known: known.clone().map(|it| it.1),
            view: view.clone().map(|it| it.1),
            asides: lists,
            groups,
        };
        let needed = needs.values().map(Needs::bytes).sum();
        let here = log.segment();
        let (known, oldest) = (known.unwrap_or((here, Vec::new())), oldest.unwrap_or(here));
        let view = view.unwrap_or((here, Vec::new()));
        Ok((
            Self {
                log,
                options,
                needs,
                needed,
                known,
                view,
                asides,
                oldest,
                asked: SortedSet::new(),
                record: Vec::new(),
            },
            contents,
        ))
    }

    /// Performs the tasks in order, and makes all of them durable with one sync. Returns what has become durable of
    /// each group.
    ///
    /// # Errors
    /// [`DiskFailed`]: the log accepts nothing more, and the process must end.
    pub fn perform(
        &mut self,
        tasks: impl Iterator<Item = Task>,
    ) -> Result<Vec<(GroupId, Done)>, DiskFailed> {
        let mut done = Vec::new();
        let mut persisted: SortedMap<GroupId, Receipt> = SortedMap::new();
        for task in tasks {
            match task {
                Task::Group(group, store::Task::Write { receipt, record, rebase }) => {
                    let head = if rebase { Head::Base(group) } else { Head::Write(group) };
                    self.append(head, &[&record])?;
                    persisted.insert(group, receipt);
                }
                Task::Group(group, store::Task::Snapshot { snapshot, bytes }) => {
                    self.append(Head::Snapshot(group, snapshot), &[&bytes])?;
                    done.push((group, Done::Stored(snapshot)));
                }
                Task::Group(_, store::Task::Members(_)) => {}
                Task::Rewrite(group, snapshot, record) => {
                    self.asked.remove(&group);
                    let (snapshot, bytes) = snapshot.unzip();
                    let bytes = bytes.unwrap_or_default();
                    self.append(Head::Rewrite(group, snapshot), &[&bytes, &record])?;
                }
                Task::Remove(group) => self.append(Head::Remove(group), &[])?,
                Task::Known(bytes) => {
                    self.append(Head::Known, &[&bytes])?;
                    self.known.1 = bytes;
                }
                Task::View(bytes, removed) => self.store_view(bytes, &removed)?,
                Task::AcceptCopy(data) => {
                    self.log.sync().map_err(failed)?;
                    origin::accept(&data);
                }
                Task::Aside(key, replaces, record) => {
                    self.store_aside(
                        key,
                        replaces,
                        Some(record).filter(|it| !it.is_empty()).as_slice(),
                    )?;
                }
                Task::Keep(..) | Task::Recall(_) => {}
            }
        }
        self.log.sync().map_err(failed)?;
        done.extend(persisted.into_iter().map(|(group, it)| (group, Done::Persisted(it))));
        Ok(done)
    }

    fn store_view(&mut self, bytes: Vec<u8>, removed: &[GroupId]) -> Result<(), DiskFailed> {
        self.append(Head::View, &[&postcard::to_stdvec(removed).map_err(failed)?, &bytes])?;
        removed.iter().for_each(|it| self.forget(*it));
        self.view.1 = bytes;
        Ok(())
    }

    fn store_aside(
        &mut self,
        key: asides::Key,
        replaces: bool,
        records: &[Vec<u8>],
    ) -> Result<(), DiskFailed> {
        let place = self.write(Head::Aside(key, replaces), |to| asides::encode(records, to))?;
        if replaces {
            self.asides.remove(key);
        }
        if !records.is_empty() {
            self.asides.push(key, place);
        }
        Ok(())
    }

    /// Reads the lists whose records are at these places. All of them must be durable.
    fn read_asides(&self, places: Vec<Place>) -> Result<asides::Records, DiskFailed> {
        let mut lists = asides::Records::new();
        let mut is_understood = true;
        let mut take = |batch: &[u8]| {
            let (Head::Aside(key, _), rest) = postcard::take_from_bytes(batch).ok()? else {
                return None;
            };
            lists.entry(key).or_default().extend(asides::decode(rest)?);
            Some(())
        };
        self.log.reread(places, |it| is_understood &= take(it).is_some()).map_err(failed)?;
        if is_understood { Ok(lists) } else { Err(failed(OpenError::Record)) }
    }

    fn forget(&mut self, group: GroupId) {
        self.asked.remove(&group);
        let gone = self.needs.remove(&group).unwrap_or_default();
        self.needed = self.needed.saturating_sub(gone.bytes());
    }

    /// See [`Task::Recall`].
    pub(crate) fn recall(&self, group: GroupId) -> Result<asides::Records, DiskFailed> {
        self.read_asides(self.asides.of(group))
    }

    /// The number of the last durable record.
    pub fn last(&self) -> u64 {
        self.log.last()
    }

    /// Marks in the log what is durable. Call this when no task waits: see [`Log::mark`].
    ///
    /// # Errors
    /// As [`perform`](Self::perform).
    pub fn idle(&mut self) -> Result<(), DiskFailed> {
        self.log.mark().map_err(failed)
    }

    /// Removes segments that no group needs, if the log is long. Returns groups that need the oldest segment: the
    /// host hands over a [`Task::Rewrite`] for each. Call this after [`perform`](Self::perform).
    ///
    /// # Errors
    /// As [`perform`](Self::perform).
    pub fn stale(&mut self) -> Result<Vec<GroupId>, DiskFailed> {
        while self.is_long() {
            if !self.asked.is_empty() {
                return Ok(Vec::new());
            }
            let oldest = self.oldest;
            let needing = self.needs.iter().filter(|(_, needs)| needs.since() <= oldest);
            let mut bytes = 0_u64;
            let fits = |(_, needs): &(&GroupId, &Needs)| {
                let is_first = bytes == 0;
                bytes = bytes.saturating_add(needs.bytes().max(1));
                is_first || bytes <= BYTES_AT_ONCE
            };
            let stale: Vec<GroupId> =
                needing.take_while(fits).map(|(group, _)| *group).take(AT_ONCE).collect();
            if !stale.is_empty() {
                self.asked.extend(&stale);
                return Ok(stale);
            }
            if self.known.0 <= oldest && !self.known.1.is_empty() {
                let bytes = self.known.1.clone();
                self.append(Head::Known, &[&bytes])?;
            }
            if self.view.0 <= oldest && !self.view.1.is_empty() {
                self.store_view(self.view.1.clone(), &[])?;
            }
            for (key, records) in self.read_asides(self.asides.up_to(oldest))? {
                self.store_aside(key, true, &records)?;
            }
            let needed = self.needs.values().map(Needs::since).fold(self.asides.since(), u64::min);
            let kept = [&self.known, &self.view].into_iter().filter(|it| !it.1.is_empty());
            let first = kept.map(|it| it.0).fold(needed, u64::min).min(self.log.segment());
            self.log.trim(first).map_err(failed)?;
            self.oldest = first;
        }
        Ok(Vec::new())
    }

    /// Whether it is worth while to remove the oldest segment.
    fn is_long(&self) -> bool {
        let segments = self.log.segment().saturating_sub(self.oldest).saturating_add(1);
        let bytes = segments.saturating_mul(self.options.segment_bytes);
        segments > SEGMENTS
            && bytes > self.needed.saturating_add(self.asides.bytes).saturating_mul(SLACK)
    }

    /// Appends a record whose bytes `fill` adds to its head.
    fn write(&mut self, head: Head, fill: impl FnOnce(&mut Vec<u8>)) -> Result<Place, DiskFailed> {
        frame::append(&head, &mut self.record).map_err(failed)?;
        fill(&mut self.record);
        let place = self.log.append_located(&self.record).map_err(failed);
        self.record.clear();
        self.record.shrink_to(USUAL_RECORD);
        place
    }

    fn append(&mut self, head: Head, parts: &[&[u8]]) -> Result<(), DiskFailed> {
        let place = self.write(head, |to| parts.iter().for_each(|it| to.extend_from_slice(it)))?;
        let segment = place.segment;
        let bytes = place.bytes();
        match head {
            Head::Known => self.known.0 = segment,
            Head::View => self.view.0 = segment,
            Head::Aside(..) => {}
            Head::Remove(group) => self.forget(group),
            Head::Write(group)
            | Head::Base(group)
            | Head::Snapshot(group, _)
            | Head::Rewrite(group, _) => {
                let needs =
                    self.needs.entry(group).or_insert(Needs { log: (segment, 0), snapshot: None });
                let before = needs.bytes();
                update(needs, head, segment, bytes);
                self.needed = self.needed.saturating_sub(before).saturating_add(needs.bytes());
            }
        }
        Ok(())
    }
}

fn failed(error: impl fmt::Display) -> DiskFailed {
    DiskFailed(error.to_string())
}

/// Takes into account what a record of the group supersedes.
fn update(needs: &mut Needs, head: Head, segment: u64, bytes: u64) {
    match head {
        Head::Write(_) => needs.log.1 = needs.log.1.saturating_add(bytes),
        Head::Base(_) => needs.log = (segment, bytes),
        Head::Snapshot(_, snapshot) if needs.is_newest(&snapshot) => {
            needs.snapshot = Some((segment, bytes, age(&snapshot)));
        }
        Head::Rewrite(_, snapshot) => {
            let size = |it: Snapshot| u64::from(it.size);
            needs.log = (segment, bytes.saturating_sub(snapshot.map_or(0, size)));
            needs.snapshot = snapshot.map(|it| (segment, size(it), age(&it)));
        }
        Head::Snapshot(..) | Head::Remove(_) | Head::Known | Head::View | Head::Aside(..) => {}
    }
}

/// What recovery has read so far.
#[derive(Default)]
struct Index {
    needs: SortedMap<GroupId, Needs>,
    groups: BTreeMap<GroupId, Image>,
    known: Option<(u64, Vec<u8>)>,
    view: Option<(u64, Vec<u8>)>,
    asides: Asides,
    lists: asides::Records,
    oldest: Option<u64>,
}

impl Index {
    /// Takes the next record, and returns whether it belongs to a group. `None` if it is not understood.
    fn take(&mut self, place: Place, record: &[u8]) -> Option<bool> {
        let segment = place.segment;
        self.oldest.get_or_insert(segment);
        let (head, rest) = postcard::take_from_bytes::<Head>(record).ok()?;
        let group = match head {
            Head::Known => {
                self.known = Some((segment, rest.to_vec()));
                return Some(false);
            }
            Head::View => {
                let (removed, rest) = postcard::take_from_bytes::<Vec<GroupId>>(rest).ok()?;
                for group in removed {
                    self.needs.remove(&group);
                    self.groups.remove(&group);
                }
                self.view = Some((segment, rest.to_vec()));
                return Some(false);
            }
            Head::Aside(key, replaces) => {
                let records = asides::decode(rest)?;
                if replaces {
                    self.asides.remove(key);
                    self.lists.remove(&key);
                }
                if !records.is_empty() {
                    self.asides.push(key, place);
                    self.lists.entry(key).or_default().extend(records);
                }
                return Some(false);
            }
            Head::Remove(group) => {
                self.needs.remove(&group);
                self.groups.remove(&group);
                return Some(true);
            }
            Head::Write(group)
            | Head::Base(group)
            | Head::Snapshot(group, _)
            | Head::Rewrite(group, _) => group,
        };
        let needs = self.needs.entry(group).or_insert(Needs { log: (segment, 0), snapshot: None });
        let image = self.groups.entry(group).or_default();
        match head {
            Head::Base(_) => image.records = vec![rest.to_vec()],
            Head::Snapshot(_, snapshot) if needs.is_newest(&snapshot) => {
                image.snapshot = Some((snapshot, rest.to_vec()));
            }
            Head::Snapshot(..) => {}
            Head::Rewrite(_, snapshot) => {
                let size = snapshot.map_or(0, |it| it.size as usize);
                let (bytes, log) = rest.split_at_checked(size)?;
                image.snapshot = snapshot.map(|it| (it, bytes.to_vec()));
                image.records = vec![log.to_vec()];
            }
            _ => image.records.push(rest.to_vec()),
        }
        update(needs, head, segment, record.len() as u64);
        Some(true)
    }
}
