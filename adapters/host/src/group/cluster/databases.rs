//! The groups of a cluster whose states are in [databases](crate::group::raft::database). Each has jobs of its own, so a slow one delays
//! no other. The directory stays in memory.
//!
//! A database is removed only once the log no longer has its group. Otherwise a crash would leave a log without its state.

use super::Io;
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::fetching::Fetching;
use super::jobs::Done;
use super::report::Figure;
use super::state::{CommandOf, OneOf, State};
use super::wire::{NODES, Topic, encode_beside};
use crate::group::raft::database::{Attachment, Entries, Log};
use crate::group::raft::jobs::{Finished, Job};
use crate::group::raft_member::Caller;
use crate::group::{Stopped, earlier};
use crate::service::Service;
use crate::service::vitals::Vitals;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::asides;
use quorate::Refused;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId, Index, Members, NodeId};
use quorate::limits::SERVER;
use quorate::node::{Input, Node};
use quorate::replica::detached::{Backlog, Output, committed};
use quorate::replica::{self, Body, Replica, Request};
use quorate::time::Instant;
use std::collections::VecDeque;

/// An empty record, which is durable together with all earlier ones.
pub(super) const REMOVAL: asides::Key = (NODES, 3);

/// A replica: its group, and the epoch of the placement in which the node has got it.
pub(crate) type Key = (GroupId, u64);

/// Opens and removes the databases of a node.
pub(crate) trait Maker<S: Service>: Send {
    /// The database of a replica that has taken no step. Its first job opens it.
    fn open(&self, key: Key, replica: &Replica<State<S>>) -> Box<dyn Attachment<S>>;

    /// The job that removes its folders. It returns a `Result<(), disk::Error>`.
    fn remove(&self, key: Key) -> Job;
}

pub(super) struct Open<S: Service> {
    since: u64,
    pub(super) backlog: Backlog,
    pub(super) database: Box<dyn Attachment<S>>,
    jobs: usize,
    due: Option<Instant>,
}

/// What a node keeps for its databases.
pub(super) struct Databases<S: Service> {
    /// `None` if the states are in memory.
    maker: Option<Box<dyn Maker<S>>>,
    open: SortedMap<GroupId, Open<S>>,
    due: SortedSet<(Instant, GroupId)>,
    /// Those that were closed. Each waits for so many jobs and records.
    closed: SortedMap<Key, usize>,
    /// Those whose record is on its way to the disk, in order.
    removals: VecDeque<Key>,
    fetching: Fetching,
}

impl<S: Service> Default for Databases<S> {
    fn default() -> Self {
        let (open, due, closed, removals, fetching) = Default::default();
        Self { maker: None, open, due, closed, removals, fetching }
    }
}

impl<S: Service> Databases<S> {
    #[inline]
    pub(super) fn get_mut(&mut self, group: GroupId) -> Option<&mut Open<S>> {
        if S::IS_DETACHED { self.open.get_mut(&group) } else { None }
    }

    /// The last entry that the database of a group has applied.
    pub(super) fn applied(&self, group: GroupId) -> Option<Index> {
        self.open.get(&group).map(|it| it.backlog.applied())
    }

    pub(super) fn vitals(&self, group: GroupId) -> Option<&Vitals> {
        self.open.get(&group).map(|it| it.database.vitals())
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        earlier(self.due.first().map(|it| it.0), self.fetching.next().map(|it| it.1))
    }

    /// Lets a database settle at the end of this turn.
    pub(super) fn stir(&mut self, group: GroupId) {
        self.schedule(group, Some(Instant::ORIGIN));
    }

    fn schedule(&mut self, group: GroupId, at: Option<Instant>) {
        if let Some(it) = self.open.get_mut(&group).filter(|it| it.due != at) {
            std::mem::replace(&mut it.due, at)
                .inspect(|before| _ = self.due.remove(&(*before, group)));
            self.due.extend(at.map(|at| (at, group)));
        }
    }

    /// As [`Backlog::holds`].
    pub(super) fn holds(&mut self, now: Instant, group: GroupId, output: replica::Output) -> bool {
        S::IS_DETACHED && self.open.get_mut(&group).is_some_and(|it| it.backlog.holds(now, output))
    }

    /// As [`Backlog::admit`].
    pub(super) fn admit<'a>(
        &self,
        node: &Node<State<S>>,
        input: Input<'a, CommandOf<S>>,
    ) -> Result<Input<'a, CommandOf<S>>, Refused> {
        let admit = |group, input| match self.open.get(&group).zip(node.group(group)) {
            Some((it, replica)) => it.backlog.admit(replica, input, drop),
            None => Ok(input),
        };
        Ok(match input {
            Input::Group { group, input } => Input::Group { group, input: admit(group, input)? },
            Input::Message { from, incarnation, group, header, entries, chunk } => {
                // Only an event would name the slot.
                let message = replica::Input::Message {
                    from: quorate::id::Slot::new(0),
                    header,
                    entries,
                    chunk,
                };
                let replica::Input::Message { header, entries, .. } = admit(group, message)? else {
                    return Err(Refused::Meaningless);
                };
                Input::Message { from, incarnation, group, header, entries, chunk }
            }
            other => other,
        })
    }

    /// How many requests a group takes at present.
    pub(super) fn room(&self, node: &Node<State<S>>, group: GroupId) -> usize {
        let both = self
            .open
            .get(&group)
            .filter(|_| S::IS_DETACHED)
            .and_then(|it| Some((it, node.group(group)?)));
        both.map_or(usize::MAX, |(it, replica)| it.backlog.room_for_requests(replica))
    }

    pub(super) fn figures(&self, group: GroupId, replica: &Replica<State<S>>) -> Vec<Figure> {
        let of = |it: &Open<S>| it.database.figures(&Log::of(replica, &it.backlog));
        self.open.get(&group).map(of).unwrap_or_default()
    }
}

/// The log of a service's group, with the commands of that service.
impl<S: Service> Entries<S::Command> for Replica<State<S>> {
    fn copies(&self, first: Index, last: Index) -> Vec<(EntryId, Stamp, Body<S::Command>)> {
        let inner = |body: &Body<CommandOf<S>>| match *body {
            Body::Request(Request::Open { client }) => Body::Request(Request::Open { client }),
            Body::Request(Request::Command {
                client,
                sequence,
                command: OneOf::Service(ref it),
            }) => Body::Request(Request::Command { client, sequence, command: it.clone() }),
            // No other entry changes a database.
            _ => Body::Barrier,
        };
        committed(self, first, last).map(|(at, body)| (at.entry, at.stamp, inner(body))).collect()
    }
}

impl<S: Service> Driver<S> {
    /// The replicas that the node has, without that of the directory.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = Key> {
        self.groups.iter().filter(|it| *it.0 != DIRECTORY).map(|(group, it)| (*group, it.since))
    }

    /// Whether the log of one of them has an entry.
    pub(crate) fn has_entries(&self) -> bool {
        let logs = self.replicas().filter_map(|it| self.node.group(it.0));
        logs.into_iter().any(|it| it.raft().log().last().index > it.raft().config().since)
    }

    /// Gives each replica a database, from now on. Call this before the first turn.
    pub(crate) fn use_databases(&mut self, maker: Box<dyn Maker<S>>) {
        self.databases.maker = Some(maker);
        Vec::from_iter(self.replicas()).into_iter().for_each(|it| self.open_database(it.0));
    }

    /// Call this before the first step of a replica.
    pub(super) fn open_database(&mut self, group: GroupId) {
        if let Some(maker) = self.databases.maker.as_ref().filter(|_| group != DIRECTORY)
            && let Some((it, replica)) = self.groups.get(&group).zip(self.node.group(group))
            // The first job stops the node if the database does not reach the start of the log.
            && let Ok(backlog) = Backlog::new(replica, replica.raft().log().start().index)
        {
            let database = maker.open((group, it.since), replica);
            self.databases
                .open
                .insert(group, Open { since: it.since, backlog, database, jobs: 0, due: None });
            self.databases.stir(group);
        }
    }

    /// The node gives up a replica, whose removal from the log is in the same job as this turn's other records. Returns the clients that
    /// have waited for its database.
    pub(super) fn close_database(&mut self, group: GroupId, io: &mut impl Io) -> Vec<Caller> {
        self.databases.schedule(group, None);
        self.databases.fetching.remove(group);
        let Some(mut it) = self.databases.open.remove(&group) else { return Vec::new() };
        let (key, clients) = ((group, it.since), it.database.close());
        self.databases.closed.insert(key, it.jobs + 2);
        let last = it.database.next_job();
        self.jobs.add(move || {
            drop((last.map(|it| it()), it));
            Done::Released(key)
        });
        self.databases.removals.push_back(key);
        self.store_aside(REMOVAL, (true, 0), Vec::new(), io);
        clients
    }

    /// The log has lost the group of the next closed database.
    pub(super) fn stored_removal(&mut self) {
        self.databases.removals.pop_front().into_iter().for_each(|it| self.release_database(it));
    }

    /// One thing less keeps the folders of a closed database.
    pub(super) fn release_database(&mut self, key: Key) {
        let Some(left) = self.databases.closed.get_mut(&key) else { return };
        *left -= 1;
        if *left == 0 {
            self.databases.closed.remove(&key);
            let removal = self.databases.maker.as_ref().map(|it| it.remove(key));
            removal.into_iter().for_each(|it| self.jobs.add(move || Done::Removed(it())));
        }
    }

    /// The node ends. Returns the jobs that close its databases.
    pub(super) fn close_databases(&mut self) -> Vec<Job> {
        let close = |mut it: Open<S>| (it.database.close(), it.database.next_job()).1;
        self.databases.due.clear();
        std::mem::take(&mut self.databases.open).into_values().filter_map(close).collect()
    }

    pub(super) fn finish_on_database(
        &mut self,
        key @ (group, since): Key,
        result: Finished,
        io: &mut impl Io,
    ) -> Result<(), Stopped> {
        let Some(it) = self.databases.open.get_mut(&group).filter(|it| it.since == since) else {
            // The result may own the database, which must not be closed in the event loop.
            self.jobs.add(move || (drop(result), Done::Released(key)).1);
            return Ok(());
        };
        it.jobs -= 1;
        let was_well = it.database.vitals().panic.is_none();
        let progress = it
            .database
            .finish(self.now.mono, result)
            .map_err(|why| Stopped(format!("group {group}: {}", why.0)))?;
        if let Some((index, durable)) = progress {
            it.backlog.applied_up_to(self.now.mono, index, durable);
        }
        if was_well {
            self.stop_after_panic(group, io);
        }
        // At once, because the next job replaces the outcomes of this one.
        self.settle_database(group, io);
        Ok(())
    }

    pub(super) fn hear_database(&mut self, from: NodeId, bytes: &[u8]) -> Option<()> {
        let (group, bytes) = bytes.split_first_chunk()?;
        let group = GroupId::new(u64::from_le_bytes(*group));
        let slot = Members::first(SERVER.members)
            .iter()
            .find(|it| self.node.node_in(group, *it) == Some(from))?;
        let (it, replica) = self.databases.open.get_mut(&group).zip(self.node.group(group))?;
        it.database.hear(self.now.mono, slot, bytes, &Log::of(replica, &it.backlog));
        self.databases.stir(group);
        Some(())
    }

    /// Lets the databases settle that are due.
    pub(super) fn follow_databases(&mut self, io: &mut impl Io) {
        let due = self.databases.due.iter().take_while(|it| it.0 <= self.now.mono).map(|it| it.1);
        Vec::from_iter(due).into_iter().for_each(|it| _ = self.settle_database(it, io));
        if let Some((next, _)) = self.databases.fetching.next().filter(|it| it.1 <= self.now.mono) {
            self.settle_database(next, io);
        }
    }

    fn settle_database(&mut self, group: GroupId, io: &mut impl Io) -> Option<()> {
        let (now, mut outputs) = (self.now.mono, Vec::new());
        let (it, replica) = self.databases.open.get_mut(&group).zip(self.node.group(group))?;
        it.backlog.settle(now, replica, &mut outputs);
        for output in &outputs {
            it.database.obey(now, *output, &Log::of(replica, &it.backlog));
        }
        let (lacks, advanced_at) = (it.backlog.lacks(replica).is_some(), it.database.advanced_at());
        for output in outputs {
            if let Output::Replica(output) = output {
                self.perform(group, output, io);
            }
        }
        let may_fetch = !lacks || self.databases.fetching.admits(now, group, advanced_at);
        if !lacks {
            self.databases.fetching.remove(group);
        }
        let (it, replica) = self.databases.open.get_mut(&group).zip(self.node.group(group))?;
        let mut log = Log::of(replica, &it.backlog).at(replica.time(self.now));
        log.may_fetch = may_fetch;
        let (errands, key) = (it.database.errands(now, &log), (group, it.since));
        while let Some(work) = it.database.next_job() {
            it.jobs += 1;
            self.jobs.add(move || Done::Database(key, work()));
        }
        let deadline = it.database.deadline();
        self.databases.schedule(group, deadline);
        self.wake_requests(group);
        let wrap = |it: &[u8]| {
            encode_beside([Topic::Database.mark(), &group.number().to_le_bytes(), it].concat())
        };
        self.run_errands(group, errands, wrap, io);
        Some(())
    }
}
