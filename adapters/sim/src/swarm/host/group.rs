//! The simulated group: the members with their disks and clocks, the clients, and the effect of
//! each action on them.
//!
//! This module makes no random choices: every choice is part of the [`Action`]. The same list of
//! actions therefore gives the same run, and a list with some actions left out is a valid run too.

use super::clock::Clocks;
use super::event_log::{name, shown};
use super::hosted::{Answer, Hosted, Input, Said, Setup, Work};
use super::owners::SlotOwners;
use super::process::Process;
use super::store::{Found, Kept, Owner, Store, Task};
use crate::swarm::action::{Act, Action, PacketId};
use crate::swarm::counts::Counts;
use crate::swarm::coverage::{Mark, Marks};
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Change, RaftOracle, Reference, Verdict, Violation, ensure, founder_at};
use crate::swarm::states::{Mismatch, StateLog};
use crate::trace::{Trace, What as Shape};
use quorate::client::{Reply, What};
use quorate::id::{ClientId, Index, Slot, Term};
use quorate::lease::holder;
use quorate::lease::{Fence, Name, Token};
use quorate::raft::{Read, Write};
use quorate::replica::Header;
use quorate::rng::Rng;
use quorate::time::{Span, Wall};
use quorate_host::sorted::SortedMap;
use std::collections::VecDeque;
use std::rc::Rc;

/// Up to this speed of a member's monotonic clock, in millionths, the guard time covers the drift.
const FASTEST_RATE: u64 = 1_002_100;

/// A message in transit.
#[derive(Clone, Debug)]
pub struct Packet<E> {
    /// Its identity, which stays the same when a run is shortened.
    pub id: PacketId,
    /// The lane of the sender.
    pub from: u8,
    /// How often the sender had been started when it sent this.
    pub life: u64,
    /// How many earlier owners the sender's slot and the receiver's slot had, as far as the sender
    /// knew.
    pub sittings: (u32, u32),
    /// Whether all members knew that the sender was removed.
    pub is_out: bool,
    /// The message itself.
    pub content: Rc<Content<E>>,
}

/// The content of a message.
#[derive(Clone, Debug)]
pub enum Content<E> {
    /// Between members: the header, entries, and a chunk of a snapshot.
    Member(Header, Vec<E>, Vec<u8>),
    /// From a client: the number of the attempt, and the request.
    Request(u64, What, Option<Work>),
    /// To a client: the number of the attempt, and the reply.
    Reply(u64, Reply<Answer>),
}

/// A client that waits for a reply.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asked {
    pub(crate) client: u8,
    pub(crate) attempt: u64,
    pub(crate) session: Option<(ClientId, u64)>,
}

/// A member and its host.
#[derive(Debug)]
pub struct Member<H> {
    /// The machine. None while the member is down.
    pub machine: Option<H>,
    /// Its disk.
    pub store: Store,
    /// Its clocks.
    pub clocks: Clocks,
    /// How often it was started.
    pub lives: u64,
    /// The wall clock at the time of the last crash.
    pub(crate) showed: Option<Wall>,
    /// Whether its disk is destroyed or damaged, so that it cannot start again.
    pub is_lost: bool,
    pub(crate) waiting: VecDeque<(Index, Asked)>,
    pub(crate) reading: VecDeque<(Read, Asked, Option<Work>)>,
}

/// A task that a host performs for one output of a member.
#[derive(Debug)]
pub(crate) enum Effect<E> {
    Disk(Task),
    Send(Slot, Rc<Content<E>>),
    Reply(u8, Rc<Content<E>>),
}

/// A simulated group, with its clients and the oracles.
#[derive(Debug)]
pub struct SimulatedGroup<H: Hosted> {
    /// The setup of the members.
    pub setup: Setup,
    /// The members, by slot.
    pub members: Vec<Member<H>>,
    /// The clients; their lanes follow those of the members.
    pub processes: Vec<Process>,
    /// The size of a log segment file.
    pub(crate) segment_bytes: u64,
    /// The messages that the last action sent.
    pub sent: Vec<Packet<H::Entry>>,
    /// The oracle for the guarantees of Raft.
    pub books: RaftOracle<H::Entry>,
    pub(crate) reference: Reference,
    /// The states of a user's state machine, and what was found wrong with one of them.
    pub(crate) state_log: StateLog,
    pub(crate) mismatch: Option<Mismatch>,
    pub(crate) fences: SortedMap<Name, (Fence, Token)>,
    /// The owner of each slot.
    pub(crate) owners: SlotOwners,
    /// Which events happened, and how often.
    pub marks: Marks,
    /// Totals of the run.
    pub counts: Counts,
    /// A hash of all inputs and outputs of the machines.
    pub hash: u64,
    /// Whether the monotonic clock of a member has run faster than holders allow for. Leases may
    /// then overlap. No wall clock is such an excuse.
    pub is_wild: bool,
    /// How far any clock of a member can be ahead of the simulated time: the most that a wall clock
    /// has shown, and what monotonic clocks have gained since.
    pub(crate) lead: Span,
    /// The last member that started an election because its leader transferred leadership to it,
    /// and the term.
    pub(crate) successor: Option<(usize, Term)>,
    /// Whether a leader steps down in the current step because it is no longer a voter.
    pub(crate) has_retired: bool,
    /// The event log, if one is wanted.
    pub trace: Option<Trace>,
    pub(crate) now: u64,
    pub(crate) said: Said,
    pub(crate) changes: Vec<Change>,
    pub(crate) effects: Vec<Effect<H::Entry>>,
    /// The number of the current action, and how many messages it has sent.
    pub(crate) number: u64,
    pub(crate) place: u16,
    /// The number of the next proposal that no client makes.
    pub(crate) proposal: u64,
}

impl<H: Hosted> SimulatedGroup<H> {
    /// A new group with this number of clients. No member is started yet.
    pub fn new(setup: Setup, clients: u8, segment_bytes: u64, margin: holder::Config) -> Self {
        let is_seated = |slot: u8| setup.roster.is_none() || slot < setup.founders;
        let members = (0..setup.members)
            .map(|slot| Member {
                machine: None,
                store: Store::new(
                    segment_bytes,
                    setup.seed ^ u64::from(slot),
                    Owner {
                        slot: Slot::new(slot),
                        life: founder_at(Slot::new(slot)),
                        since: 0,
                        founders: setup.founders(),
                    },
                ),
                clocks: Clocks::starting_at(1_000_000),
                lives: 0,
                showed: None,
                is_lost: !is_seated(slot),
                waiting: VecDeque::new(),
                reading: VecDeque::new(),
            })
            .collect();
        let process = |number: u8| {
            let seed = fold(setup.seed, &number);
            let timeout = setup.election_timeout;
            Process::new(u32::from(number), setup.members, seed, margin, timeout)
        };
        Self {
            books: RaftOracle::new(
                setup.members,
                setup.founders(),
                setup.informed,
                setup.max_offset,
            ),
            reference: Reference::new(setup.limits),
            state_log: StateLog::default(),
            mismatch: None,
            processes: (0..clients).map(process).collect(),
            members,
            segment_bytes,
            sent: Vec::new(),
            fences: SortedMap::new(),
            owners: SlotOwners::new(setup.members, setup.founders()),
            marks: Marks::default(),
            counts: Counts::default(),
            hash: setup.seed,
            is_wild: false,
            lead: Span::ZERO,
            successor: None,
            has_retired: false,
            trace: None,
            now: 0,
            said: Said::default(),
            changes: Vec::new(),
            effects: Vec::new(),
            number: 0,
            place: 0,
            proposal: 1,
            setup,
        }
    }

    /// Starts all members for the first time. A start from an empty disk cannot fail.
    pub(crate) fn begin(&mut self) {
        for slot in 0..self.setup.members {
            let started = self.start(slot);
            debug_assert!(started.is_ok(), "{started:?}");
        }
    }

    /// The simulated time, in microseconds.
    pub const fn now(&self) -> u64 {
        self.now
    }

    /// The simulated time at which a member or client needs its next tick.
    pub fn deadline(&self, lane: u8) -> Option<u64> {
        let lane = usize::from(lane);
        if let Some(member) = self.members.get(lane) {
            let deadline = member.machine.as_ref()?.deadline()?;
            return member.clocks.when(deadline, self.now);
        }
        let process = self.processes.get(lane - self.members.len())?;
        process.clocks.when(process.deadline()?, self.now)
    }

    /// The leader with the highest term, if there is one.
    pub fn leader(&self) -> Option<usize> {
        let term = |slot: &usize| {
            let raft = self.members[*slot].machine.as_ref()?.raft();
            raft.leads().then(|| raft.term())
        };
        let leaders = (0..self.members.len()).filter(|slot| term(slot).is_some());
        leaders.max_by_key(term)
    }

    /// Performs one action. An action that delivers a message needs the message in `packet`.
    ///
    /// # Errors
    /// The first violated guarantee.
    pub fn act(&mut self, action: &Action, packet: Option<&Packet<H::Entry>>) -> Verdict {
        let passed = action.at.saturating_sub(self.now);
        let gained = self.members.iter().map(|it| it.clocks.gain_in(passed)).max();
        self.lead = self.lead.plus(Span::micros(gained.unwrap_or(0)));
        self.now += passed;
        (self.number, self.place) = (action.number, 0);
        match action.act {
            Act::Deliver(_) => match packet {
                Some(packet) => self.deliver(action, packet),
                None => Ok(()),
            },
            Act::Corrupt(_, seed) => match packet {
                Some(packet) => self.corrupt(packet, seed),
                None => Ok(()),
            },
            Act::Tick(lane) if usize::from(lane) < self.members.len() => {
                self.step(action, lane, Input::Tick, None).map(drop)
            }
            Act::Tick(lane) => self.with_process(lane, |process, at| process.tick(at)),
            Act::Disk(slot, count, trouble) => self.disk(action, slot, count, trouble),
            Act::Confirm(slot) => self.confirm(action, slot),
            Act::Propose(slot, count) => self.propose(action, slot, count),
            Act::Read(slot) => {
                if self.step(action, slot, Input::Read, None)?.is_ok() {
                    self.counts.asked += 1;
                }
                Ok(())
            }
            Act::StepDown(slot) => {
                self.marks.hit(Mark::StepDownAsked);
                self.step(action, slot, Input::StepDown, None).map(drop)
            }
            Act::Suspect(slot, of) => {
                let machine = self.members[usize::from(slot)].machine.as_ref();
                if machine.is_some_and(|machine| machine.raft().is_quiesced()) {
                    self.marks.hit(Mark::Doubted);
                }
                self.step(action, slot, Input::Suspect(Slot::new(of)), None).map(drop)
            }
            Act::Transfer(slot, to) => self.transfer(action, slot, to),
            Act::Change(slot, edit) => self.change(action, slot, edit),
            Act::Admit(slot, admission) => self.admit(action, slot, admission),
            Act::Dismiss(slot, life) => self.dismiss(action, slot, life),
            Act::Mark(slot) => {
                self.members[usize::from(slot)].store.mark();
                Ok(())
            }
            Act::Call(lane, call) => self.call(lane, call),
            Act::Unreachable(lane, node) => {
                self.with_process(lane, |process, at| process.unreachable(at, node))
            }
            Act::Crash(slot, kept) => {
                self.crash(slot, kept);
                Ok(())
            }
            Act::Start(slot) => self.start(slot),
            Act::Rot(slot, seed) => {
                let member = &mut self.members[usize::from(slot)];
                if member.machine.is_none() && member.store.rot(seed) {
                    self.marks.hit(Mark::Rotted);
                    self.fault(slot, "a bit of its disk is damaged");
                }
                Ok(())
            }
            Act::Lose(slot) => {
                self.crash(slot, Kept::None);
                self.give_up(slot, "loses its disk");
                Ok(())
            }
            Act::Forget(slot) => {
                self.crash(slot, Kept::None);
                self.members[usize::from(slot)].store.empty();
                self.books.forgot(usize::from(slot));
                self.fault(slot, "its disk is replaced by an empty one");
                Ok(())
            }
            Act::Step(lane, ahead) => {
                self.clocks(lane).ahead = ahead;
                self.marks.hit(Mark::ClockStepped);
                self.fault(lane, &format!("its wall clock is {ahead} µs ahead"));
                Ok(())
            }
            Act::Freeze(lane, frozen) => {
                let at = self.now;
                let clocks = self.clocks(lane);
                clocks.frozen = None;
                if frozen {
                    clocks.freeze(at);
                    self.marks.hit(Mark::ClockFrozen);
                    self.fault(lane, "its wall clock stops");
                }
                Ok(())
            }
            Act::Rate(lane, rate) => {
                let at = self.now;
                self.clocks(lane).run_at(at, rate);
                self.is_wild |= usize::from(lane) < self.members.len() && rate > FASTEST_RATE;
                match rate {
                    0 => self.marks.hit(Mark::ClockStalls),
                    1_000_000 => {}
                    _ => self.marks.hit(Mark::ClockDrifts),
                }
                self.fault(
                    lane,
                    &format!("its monotonic clock runs at {rate} millionths of the right speed"),
                );
                Ok(())
            }
        }
    }

    pub(crate) fn clocks(&mut self, lane: u8) -> &mut Clocks {
        let (lane, members) = (usize::from(lane), self.members.len());
        match self.members.get_mut(lane) {
            Some(member) => &mut member.clocks,
            None => &mut self.processes[lane - members].clocks,
        }
    }

    /// Starts a member from its disk, unless the disk is destroyed or damaged.
    pub(crate) fn start(&mut self, slot: u8) -> Verdict {
        let me = usize::from(slot);
        let member = &mut self.members[me];
        if member.machine.is_some() || member.is_lost {
            return Ok(());
        }
        member.lives += 1;
        let shows = member.clocks.show(self.now).wall;
        if member.showed.zip(shows).is_some_and(|(before, now)| now < before) {
            self.marks.hit(Mark::ClockBackAtStart);
        }
        member.clocks.reset(self.now, 1_000_000 + member.lives * 7_777_777);
        let found = match member.store.open::<H::Entry>() {
            Ok(found) => found,
            Err(why) => {
                ensure(member.store.is_rotten(), "D1", || {
                    format!("n{slot} does not start from a disk that is sound: {why}")
                })?;
                self.marks.hit(Mark::RotRefused);
                self.give_up(slot, &format!("cannot start: {why}"));
                return Ok(());
            }
        };
        let Found { boot, snapshot, writes, attempted } = found;
        let snapshot = snapshot.as_ref().map(|(snapshot, bytes)| (*snapshot, &bytes[..]));
        let name = snapshot.map(|(snapshot, _)| snapshot);
        let booted = H::boot(&self.setup, Slot::new(slot), boot, snapshot, &writes);
        let machine = match booted {
            Ok(machine) => machine,
            Err(why) => {
                let what = format!("n{slot} cannot go on from its disk: {why}");
                return Err(Violation { oracle: "D1", what });
            }
        };
        self.tell(slot, Shape::Started, || {
            format!("starts, {} to {}", machine.raft().log().start(), machine.raft().log().last())
        });
        let before = self.books.disk(me).trail.last();
        self.books.recovered(me, &machine, &attempted, name)?;
        self.books.goes_by_the_newest(me, &machine)?;
        if self.books.disk(me).trail.last() > before {
            self.marks.hit(Mark::MoreThanDurable);
        }
        if name.is_some_and(|name| {
            writes.iter().all(
                |(write, _)| !matches!(write, Write::Rebase { base, .. } if base.snapshot == name),
            )
        }) {
            self.marks.hit(Mark::SnapshotAhead);
        }
        self.members[me].machine = Some(machine);
        self.check_roster(slot)
    }

    /// Marks a member as lost, because its disk cannot be used any more.
    pub(crate) fn give_up(&mut self, slot: u8, why: &str) {
        self.members[usize::from(slot)].is_lost = true;
        self.fault(slot, why);
    }

    /// Crashes a member.
    pub(crate) fn crash(&mut self, slot: u8, kept: Kept) {
        let member = &mut self.members[usize::from(slot)];
        if member.machine.take().is_none() {
            return;
        }
        member.store.crash(kept);
        member.showed = member.clocks.show(self.now).wall;
        member.waiting.clear();
        member.reading.clear();
        self.books.crashed(usize::from(slot));
        self.counts.crashes += 1;
        self.marks.hit(if kept == Kept::All { Mark::CrashKill } else { Mark::CrashPower });
        self.tell(slot, Shape::Crashed, || {
            format!("crashes; of its unsynced writes, the disk keeps: {kept:?}")
        });
    }

    /// Which events happened, and how often, including those that the lease oracle counted.
    pub fn marks(&self) -> Marks {
        let mut marks = self.marks.clone();
        let leases = self.reference.leases();
        if leases.swept > 0 {
            marks.hit(Mark::LeaseSwept);
        }
        if leases.regranted > 0 {
            marks.hit(Mark::LeaseRegranted);
        }
        marks
    }

    /// The number of requests that members have accepted and not answered.
    pub fn open_questions(&self) -> usize {
        self.members.iter().map(|member| member.waiting.len() + member.reading.len()).sum()
    }

    pub(crate) fn send(&mut self, from: u8, to: u8, content: &Rc<Content<H::Entry>>) {
        let id = PacketId { origin: self.number, place: self.place, to };
        self.place += 1;
        let life = self.members.get(usize::from(from)).map_or(0, |member| member.lives);
        if self.trace.is_some() {
            let (words, of) = (shown(content), self.lane(to));
            let (message, to) = (name(id), usize::from(to));
            self.tell(from, Shape::Sent { message, to }, || format!("→ {of} {words}"));
        }
        let (sittings, is_out) = (self.owners.ends(from, to), self.is_removed(from));
        self.sent.push(Packet { id, from, life, sittings, is_out, content: Rc::clone(content) });
    }

    pub(crate) fn deliver(&mut self, action: &Action, packet: &Packet<H::Entry>) -> Verdict {
        let (lane, from) = (packet.id.to, packet.from);
        if self.trace.is_some() {
            let alive = self.members.get(usize::from(lane)).is_none_or(|m| m.machine.is_some());
            let message = name(packet.id);
            let shape = if alive { Shape::Heard { message } } else { Shape::Lost { message } };
            let (words, of) = (shown(&packet.content), self.lane(from));
            self.tell(lane, shape, || format!("← {of} {words}"));
        }
        match &*packet.content {
            Content::Member(header, entries, chunk) => {
                let sender = self.members[usize::from(from)].lives;
                if packet.life != sender {
                    self.marks.hit(Mark::OldLife);
                }
                if !self.owners.takes(packet) {
                    self.marks.hit(Mark::OtherLife);
                    return Ok(());
                }
                let before = self.term_and_role(lane);
                let (from, header) = (Slot::new(from), *header);
                let input = Input::Message { from, header, entries, chunk };
                self.step(action, lane, input, None)?.ok();
                self.check_disturbance(packet, before)
            }
            Content::Request(attempt, what, work) => {
                self.request(action, lane, from, (*attempt, *what), work.as_ref())
            }
            Content::Reply(attempt, reply) => self
                .with_process(lane, |process, at| process.hear(at, from, *attempt, reply.clone())),
        }
    }

    /// Delivers a copy of a frame to another group, and a damaged copy to this group. Both must be
    /// refused.
    pub(crate) fn corrupt(&mut self, packet: &Packet<H::Entry>, seed: u64) -> Verdict {
        use quorate_host::wire::frame::{self, Kind};
        let Content::Member(header, entries, chunk) = &*packet.content else { return Ok(()) };
        let group = quorate::id::GroupId::new(1);
        let Ok(mut frame) = frame::encode(Kind::Member, group, &(header, entries, chunk)) else {
            return Ok(());
        };
        type Message<E> = (Header, Vec<E>, Vec<u8>);
        let read = |mut bytes: &[u8], group| {
            let read: Result<Message<H::Entry>, _> =
                frame::read(&mut bytes, &mut Vec::new(), Kind::Member, group);
            read.is_ok()
        };
        self.marks.hit(Mark::OtherGroup);
        let is_told_apart = read(&frame, group) && !read(&frame, quorate::id::GroupId::new(2));
        ensure(is_told_apart, "Q4", || format!("a frame is not its group's alone: {header:?}"))?;
        let mut rng = Rng::new(seed);
        if rng.below(4) == 0 {
            frame.truncate(rng.below(frame.len() as u64) as usize);
        } else {
            let bit = rng.below(frame.len() as u64 * 8) as usize;
            frame[bit / 8] ^= 1 << (bit % 8);
        }
        self.marks.hit(Mark::Corrupted);
        ensure(!read(&frame, group), "Q4", || format!("a damaged frame is taken: {header:?}"))
    }
}

pub(crate) fn member_machine<H>(members: &[Member<H>], me: usize) -> &H {
    members[me].machine.as_ref().expect("a member that took a step lives")
}
