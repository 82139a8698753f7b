//! A member: its two machines, its disk, and what it must answer.

use super::ledger::Ledger;
use super::oracle::Moment;
use crate::replica::Record;
use crate::world::{Clocks, ReplicaDisk};
use quorate::council::{self, Council};
use quorate::group::{CertifiedState, Charter, Decree, Fetch, Group, Segment, council_interval};
use quorate::hlc;
use quorate::id::{ClientId, Digest, Index, Members, Slot, View};
use quorate::limits::SERVER;
use quorate::membership::roster;
use quorate::pbft::{self, Stable, ViewChange};
use quorate::raft::{self, Snapshot};
use quorate::replica::{self, Entry, Header, Replica};
use quorate::rules::RulesNumber;
use quorate_host::signing::LogHash;
use quorate_host::sorted::SortedMap;
use std::collections::VecDeque;
use std::rc::Rc;

pub(super) type Machine = Group<Ledger, LogHash>;
pub(super) type Rules = Charter<u64, LogHash>;
pub(super) type Request = council::Request<Decree<u64>>;

/// What travels between members.
#[derive(Clone, Debug)]
pub(super) enum Packet {
    Raft(Header, Vec<Entry<u64>>),
    Fetch(Fetch),
    Segment(Segment, Vec<Entry<u64>>),
    /// A request for the state of a checkpoint of the log, and the answer.
    StateWanted(quorate::group::Checkpoint),
    State(Vec<u8>),
    Vote(pbft::Message, Option<Vec<Request>>),
    ViewChange(ViewChange),
    NewView(View, Vec<(Slot, ViewChange)>),
    Stable(pbft::Stable),
    Request(Request),
    /// A payload that the member itself has fetched, and a state of the council.
    Payload(Digest),
    CouncilState(pbft::Checkpoint),
}

/// What a member knows of the present council.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Founding {
    pub(super) generation: u32,
    pub(super) members: Members,
    /// The last checkpoint of the council before.
    pub(super) floor: Option<Stable>,
}

/// A write that is under way. Those for the council name its generation.
#[derive(Clone, Debug)]
pub(super) enum Task {
    Log {
        receipt: raft::Receipt,
        record: Record<u64>,
        replaces: bool,
    },
    Snapshot(Snapshot, Vec<u8>),
    Council(u32, pbft::Receipt, pbft::Write),
    CouncilState(u32, pbft::Checkpoint),
    /// A council follows another. All that the disk has of the other one is dropped.
    Founding(Founding),
}

/// What is durable.
#[derive(Clone, Default, Debug)]
pub(super) struct Disk {
    /// How far the group's time was behind the wall clock. Only a group that began below rules 8 uses it.
    pub(super) held_back: quorate::time::Span,
    pub(super) replica: ReplicaDisk<u64>,
    pub(super) council: Vec<pbft::Write>,
    pub(super) council_state: Option<pbft::Checkpoint>,
    /// None before the member joins.
    pub(super) founding: Option<Founding>,
}

impl Disk {
    pub(super) fn store(&mut self, task: Task) {
        match task {
            Task::Log { record, replaces, .. } => self.replica.store(record, replaces),
            Task::Snapshot(snapshot, bytes) => self.replica.snapshots.push((snapshot, bytes)),
            Task::Council(_, _, write) => self.council.push(write),
            Task::CouncilState(_, checkpoint) => self.council_state = Some(checkpoint),
            Task::Founding(founding) => {
                self.council.clear();
                self.council_state = founding.floor.map(|it| it.checkpoint);
                self.founding = Some(founding);
            }
        }
    }
}

/// The limits are small, so that short runs compact their logs.
fn limits() -> quorate::limits::Limits {
    quorate::limits::Limits { entries: 256, runs: 32, batch: 8, ..SERVER }
}

/// A process that runs a member.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) founding: Founding,
    pub(super) group: Machine,
    pub(super) council: Council<Rules>,
    /// Normal requests whose entries are in the log but not applied yet.
    pub(super) submitted: VecDeque<(Index, usize, u64)>,
    /// Reads under way, each with what must be visible.
    pub(super) reads: VecDeque<(raft::Read, Moment)>,
    /// Critical commands that the council has accepted, until they have taken effect here.
    pub(super) accepted: SortedMap<ClientId, (u64, Index)>,
    /// The last snapshot that it has given to its disk.
    pub(super) stored: Option<Snapshot>,
    /// The state for signed reads.
    pub(super) certified: CertifiedState<Ledger>,
}

impl Process {
    /// Starts a member from its disk. `states` has the states of the council by their digests. The state of the log may
    /// have `largest_state` bytes.
    pub(super) fn start(
        me: Slot,
        founding: Founding,
        boot: u64,
        disk: &Disk,
        states: &SortedMap<Digest, Vec<u8>>,
        (largest_state, rules): (usize, RulesNumber),
    ) -> Self {
        let council = start_council(me, founding, boot, disk, (states, rules));
        let mut raft = raft::Config::lan(me, council.state().members(), boot);
        raft.seed = boot.wrapping_mul(64) + u64::from(me.number());
        raft.limits = quorate::limits::Limits { snapshot: largest_state, ..limits() };
        let config = replica::Config {
            raft,
            clock: hlc::Config::default(),
            roster: roster::Config::default(),
        };
        let base = disk.replica.base();
        let snapshot = disk.replica.snapshots.iter().find(|(it, _)| Some(it.boundary) == base);
        let snapshot = snapshot.map(|(snapshot, bytes)| (*snapshot, &**bytes));
        let mut replica =
            Replica::recover(config, Ledger::new(rules), snapshot).expect("the snapshot is whole");
        for (write, entries) in &disk.replica.log {
            replica.replay(write, entries).expect("the log is whole");
        }
        let mut group = Group::new(replica).expect("the configuration is valid");
        if let Some((_, bytes)) =
            disk.replica.snapshots.last().filter(|it| Some(it.0.boundary) != base)
        {
            group = group.with_snapshot(bytes);
        }
        Self {
            founding,
            group,
            council,
            submitted: VecDeque::new(),
            reads: VecDeque::new(),
            accepted: SortedMap::new(),
            stored: None,
            certified: CertifiedState::new(Ledger::new(rules)),
        }
    }
}

/// Starts a member of a council.
pub(super) fn start_council(
    me: Slot,
    founding: Founding,
    boot: u64,
    disk: &Disk,
    (states, rules): (&SortedMap<Digest, Vec<u8>>, RulesNumber),
) -> Council<Rules> {
    let Founding { generation, members, floor } = founding;
    let mut pbft = pbft::Config::lan(me, members, boot);
    (pbft.slots, pbft.interval) = (32, council_interval());
    if let Some(floor) = floor {
        pbft.floor = floor.checkpoint;
    }
    let clock = hlc::Config { max_offset: pbft.max_offset, reserve: None };
    let config = council::Config { pbft, clock, epoch: generation, depth: 8 };
    let charter = Charter::with_rules(members, &limits(), rules);
    let mut council = Council::new(config, charter).expect("the configuration is valid");
    disk.council.iter().for_each(|write| council.replay(write));
    if let Some(checkpoint) = disk.council_state {
        council.recover(checkpoint, &states[&checkpoint.state]).expect("the state is whole");
    }
    council
}

/// A member of the group, whether it runs or not.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) slot: Slot,
    pub(super) process: Option<Process>,
    pub(super) disk: Disk,
    /// The writes under way, with the time at which each is done.
    pub(super) pending: VecDeque<(u64, Task)>,
    pub(super) boot: u64,
    pub(super) clocks: Clocks,
    /// It crashes before this output of its next step.
    pub(super) crashes_before: Option<usize>,
    /// The last epoch for which it has sent a report. It may not speak in that epoch again.
    pub(super) reported: Option<u32>,
    pub(super) is_dead: bool,
}

/// What a step makes the member do.
#[derive(Clone, Debug)]
pub(super) enum Effect {
    Disk(Task),
    Send(Slot, Rc<Packet>),
    /// A normal command of this client has taken effect.
    Answer {
        client: usize,
        sequence: u64,
    },
    /// A critical command has taken effect here.
    AnswerCritical {
        client: ClientId,
        sequence: u64,
        response: (u64, bool),
    },
}
