//! Three members that run real Raft, under a test host that can misreport what they do to the
//! oracle.

use super::super::{Change, Glance, RaftOracle, Verdict};
use crate::swarm::hash::fold;
use crate::swarm::hosted::{Answer, Hosted, Input as HostInput, Said, Setup, Work};
use crate::swarm::workload::{Command, Found, Query};
use quorate::client::{Reply, What};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Members, Slot, Term};
use quorate::limits::BOARD;
use quorate::raft::{Base, Config, Configuration, Input, Message, Output as Below};
use quorate::raft::{Raft, Receipt, Snapshot, Write};
use quorate::replica::{Entry, Header, Output};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, Refused};
use quorate_host::sorted::SortedMap;
use std::collections::VecDeque;

/// The content of an entry: a number, and its timestamp.
pub(super) type Item = (u64, Stamp);

/// The time on all wall clocks, in milliseconds.
pub(super) const CIVIL: u64 = 1_790_000_000_000;

/// A Raft member, and what its host reports about it.
#[derive(Clone, Debug)]
pub(super) struct TestMember {
    pub(super) raft: Raft,
    pub(super) applied: EntryId,
    pub(super) clock: Stamp,
    /// Whether it has stopped applying entries.
    pub(super) is_stuck: bool,
    /// Entries that differ from those of the other members, or are missing.
    pub(super) lies: SortedMap<u64, Option<Item>>,
}

impl TestMember {
    fn new(raft: Raft) -> Self {
        let (applied, clock) = (EntryId::ZERO, Stamp::at_millis(CIVIL));
        Self { raft, applied, clock, is_stuck: false, lies: SortedMap::new() }
    }

    fn item(&self, index: u64) -> Option<Item> {
        let term = self.raft.log().term_at(Index::new(index))?;
        let honest = (fold(term.number(), &index), Stamp::at_millis(CIVIL + index));
        self.lies.get(&index).copied().unwrap_or(Some(honest))
    }
}

/// The members, their disks, and the oracle.
pub(super) struct Stage {
    pub(super) books: RaftOracle<Item>,
    pub(super) members: Vec<TestMember>,
    /// A member that neither sends nor receives messages.
    pub(super) apart: Option<usize>,
    /// A member whose disk performs no writes.
    pub(super) slow: Option<usize>,
    /// The receipt of the last write, for made-up writes.
    pub(super) receipt: Option<Receipt>,
    pending: Vec<Vec<(Receipt, Change)>>,
    flights: VecDeque<(Slot, Slot, Message)>,
    now: Instant,
}

/// An entry's identity.
pub(super) const fn entry(term: u64, index: u64) -> EntryId {
    EntryId::new(Term::new(term), Index::new(index))
}

/// A snapshot up to an entry.
pub(super) const fn snapshot(boundary: EntryId) -> Snapshot {
    Snapshot { boundary, size: 10, digest: boundary.index.number() }
}

/// The start of the log after a snapshot, in a group whose configuration does not change.
pub(super) fn base(snapshot: Snapshot) -> Base {
    Base { snapshot, configuration: Configuration::of(Members::first(3)) }
}

/// An output that sends one message to one member.
pub(super) fn send(to: u8, message: Message) -> Output {
    let header = Header { message, early: false, bare: false };
    Output::Send { to: Members::only(Slot::new(to)), header }
}

/// A leader's message with entries of one term after `prev`.
pub(super) fn append(term: u64, prev: EntryId, (of, count): (u64, u32), commit: u64) -> Message {
    let (term, entries, commit) = (Term::new(term), Term::new(of), Index::new(commit));
    Message::Append { term, prev, entries, count, commit, round: 0 }
}

/// An acknowledgement.
pub(super) const fn matched(term: u64, matched: u64) -> Message {
    Message::Matched { term: Term::new(term), matched: Index::new(matched), round: 0 }
}

/// A write that appends entries to the log.
pub(super) const fn run(term: u64, first: u64, last: u64) -> Write {
    let (first, last) = (Index::new(first), Index::new(last));
    Write::Append { term: Term::new(term), first, last }
}

fn config(me: usize, voters: Members) -> Config {
    let (boot, seed) = (1, 1 + me as u64);
    let (election_timeout, heartbeat) = (Span::millis(150), Span::millis(30));
    let me = Slot::new(me as u8);
    Config {
        me,
        voters,
        since: quorate::id::Index::ZERO,
        boot,
        seed,
        election_timeout,
        heartbeat,
        clock_drift: None,
        promotion_lag: None,
        rests: false,
        limits: BOARD,
    }
}

impl Stage {
    /// Three new members.
    pub(super) fn new() -> Self {
        let member = |me| {
            TestMember::new(
                Raft::new(config(me, Members::first(3))).expect("the configuration is valid"),
            )
        };
        let mut stage = Self {
            books: RaftOracle::new(3, Members::first(3), false, Span::millis(250)),
            members: (0..3).map(member).collect(),
            apart: None,
            slow: None,
            receipt: None,
            pending: vec![Vec::new(); 3],
            flights: VecDeque::new(),
            now: Instant::from_micros(1_000_000),
        };
        (0..3).for_each(|slot| stage.tell(slot, Input::Tick).expect("a correct run"));
        stage
    }

    /// n0 is the leader of term 1. All members have applied its four entries and know that they are
    /// committed.
    pub(super) fn led() -> Self {
        let mut stage = Self::new();
        stage.elect(0);
        stage.propose(0, 3);
        stage
    }

    /// The same, but n2 has received nothing.
    pub(super) fn led_without_n2() -> Self {
        let mut stage = Self::new();
        stage.apart = Some(2);
        stage.elect(0);
        stage.propose(0, 3);
        stage
    }

    /// Gives the entry at an index this timestamp on all members.
    pub(super) fn stamped(&mut self, index: u64, stamp: Stamp) {
        for member in &mut self.members {
            member.lies.insert(index, Some((7, stamp)));
        }
    }

    pub(super) fn now(&self) -> Now {
        Now::both(self.now, Wall::from_micros(CIVIL * 1_000))
    }

    /// Gives a member an input without a check by the oracle. The messages that it sends are lost.
    pub(super) fn step(&mut self, slot: usize, input: Input) -> Vec<Output> {
        let now = self.now();
        let member = &mut self.members[slot];
        let (mut outputs, mut readable) = (Vec::new(), None);
        for output in member.raft.step_vec(now, input).expect("the input is valid") {
            match output {
                Below::Persist { receipt, write } => {
                    outputs.push(Output::Persist { receipt, write });
                }
                Below::Send { to, message } => {
                    outputs.push(Output::Send {
                        to,
                        header: Header { message, early: false, bare: false },
                    });
                }
                Below::Committed { index } if !member.is_stuck => {
                    let term = member.raft.log().term_at(index).expect("it is in the log");
                    member.applied = EntryId::new(term, index);
                    outputs.push(Output::Applied { index });
                }
                Below::Leading { .. } => outputs.push(Output::Leading),
                Below::NotTransferred { to } => outputs.push(Output::NotTransferred { to }),
                Below::Following { leader, .. } => outputs.push(Output::Following { leader }),
                Below::Unreadable { read } => outputs.push(Output::Unreadable { read }),
                Below::Reading { read } => outputs.push(Output::Reading { read }),
                Below::Readable { read, .. } => readable = Some(read),
                Below::Committed { .. } | Below::SnapshotReceived { .. } => {}
            }
        }
        outputs.extend(readable.map(|read| Output::Readable { read }));
        outputs
    }

    /// The oracle's verdict on a member that was in the state `before`, is in its current state
    /// now, and has these outputs.
    pub(super) fn judge(&mut self, slot: usize, before: Glance, outputs: &[Output]) -> Verdict {
        let (now, mut changes) = (self.now(), Vec::new());
        self.books.stepped(slot, before, &self.members[slot], now, outputs, &mut changes)?;
        let mut changes = changes.into_iter();
        for output in outputs {
            match *output {
                Output::Persist { receipt, .. } => {
                    let mut change = changes.next().expect("one for each write");
                    if let Change::Rebase(_, _, trail) = &mut change {
                        *trail = self.books.trail(slot).clone();
                    }
                    self.receipt = Some(receipt);
                    self.pending[slot].push((receipt, change));
                }
                Output::Send { to, header } => {
                    let from = Slot::new(slot as u8);
                    self.flights.extend(to.iter().map(|to| (from, to, header.message)));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The oracle's verdict on a member that has this output and does not change.
    pub(super) fn says(&mut self, slot: usize, output: Output) -> Verdict {
        self.judge(slot, Glance::at(&self.members[slot]), &[output])
    }

    /// Gives a member an input and returns the oracle's verdict. The disk performs the writes at
    /// once.
    pub(super) fn tell(&mut self, slot: usize, input: Input) -> Verdict {
        let before = Glance::at(&self.members[slot]);
        let outputs = self.step(slot, input);
        self.judge(slot, before, &outputs)?;
        if self.slow == Some(slot) { Ok(()) } else { self.persist(slot) }
    }

    /// Delivers a message to a member.
    pub(super) fn deliver(&mut self, slot: usize, from: u8, message: Message) -> Verdict {
        self.tell(slot, Input::Message { from: Slot::new(from), message })
    }

    /// Makes a member's writes durable.
    pub(super) fn persist(&mut self, slot: usize) -> Verdict {
        let mut newest = None;
        for (receipt, change) in std::mem::take(&mut self.pending[slot]) {
            self.books.durable(slot, &change);
            newest = Some(receipt);
        }
        newest.map_or(Ok(()), |receipt| self.tell(slot, Input::Persisted(receipt)))
    }

    /// The writes of a member that are not durable yet.
    pub(super) fn under_way(&self, slot: usize) -> Vec<Change> {
        self.pending[slot].iter().map(|(_, change)| change.clone()).collect()
    }

    /// Delivers all messages, and those that follow from them.
    pub(super) fn settle(&mut self) -> Verdict {
        while let Some((from, to, message)) = self.flights.pop_front() {
            if ![from, to].iter().any(|end| self.apart == Some(end.position())) {
                self.deliver(to.position(), from.number(), message)?;
            }
        }
        Ok(())
    }

    /// Advances the time to a member's deadline, and delivers all messages that follow.
    pub(super) fn run_to_deadline(&mut self, slot: usize) -> Verdict {
        let deadline = Machine::deadline(&self.members[slot].raft);
        self.now = self.now.max(deadline.unwrap_or(self.now));
        self.tell(slot, Input::Tick)?;
        self.settle()
    }

    /// Lets a member start an election and win.
    pub(super) fn elect(&mut self, slot: usize) {
        self.run_to_deadline(slot).expect("a correct run");
        assert!(self.members[slot].raft.leads());
    }

    /// Lets a leader append entries, and delivers them.
    pub(super) fn propose(&mut self, slot: usize, count: u32) {
        self.tell(slot, Input::Propose { count }).expect("a correct run");
        self.settle().expect("a correct run");
    }

    /// Restarts a member with a configuration that contains only the member itself. It reads
    /// earlier configuration changes as ordinary entries.
    pub(super) fn restart_alone(&mut self, slot: usize) {
        let only = Members::only(Slot::new(slot as u8));
        let writes: Vec<_> = self.members[slot].raft.image().collect();
        let mut raft = Raft::new(config(slot, only)).expect("the configuration is valid");
        for write in &writes {
            raft.replay(&match *write {
                Write::Configure { entry: EntryId { term, index }, .. } => {
                    Write::Append { term, first: index, last: index }
                }
                write => write,
            });
        }
        self.members[slot].raft = raft;
        self.tell(slot, Input::Tick).expect("a tick is always valid");
    }

    /// Lets a member vote in a term, as far as the oracle can tell: the vote is on its disk and is
    /// sent.
    pub(super) fn vote_for(&mut self, slot: usize, candidate: u8, term: u64) {
        let (term, vote) = (Term::new(term), Some(Slot::new(candidate)));
        self.books.durable(slot, &Change::Ballot(term, vote));
        let grants = send(candidate, Message::VoteReply { term, granted: true });
        self.says(slot, grants).expect("the member has not voted in this term");
    }

    /// Restarts a member with these contents of its disk instead of the real ones.
    pub(super) fn comes_back(
        &mut self,
        slot: usize,
        (snapshot, writes): (Option<Snapshot>, &[Write]),
        attempted: &[Change],
    ) -> Verdict {
        self.books.crashed(slot);
        self.pending[slot].clear();
        let config = Config { boot: 2, ..config(slot, Members::first(3)) };
        let mut raft =
            Raft::recover(config, snapshot.map(base)).expect("the configuration is valid");
        writes.iter().for_each(|write| raft.replay(write));
        let TestMember { clock, lies, .. } = self.members[slot].clone();
        let applied = raft.log().start();
        let clock = clock.max(Stamp::at_millis(CIVIL + 100));
        self.members[slot] = TestMember { applied, clock, lies, ..TestMember::new(raft) };
        self.books.recovered(slot, &self.members[slot], attempted, snapshot)
    }
}

impl Hosted for TestMember {
    type Entry = Item;
    type Request = u64;

    fn boot(
        _: &Setup,
        _: Slot,
        _: u64,
        _: Option<(Snapshot, &[u8])>,
        _: &[(Write, Vec<Item>)],
    ) -> Result<Self, String> {
        Err("the test starts this member itself".to_owned())
    }
    fn step(&mut self, _: Now, _: HostInput<'_, Self>, _: &mut Said) -> Result<(), Refused> {
        Err(Refused::Stopped)
    }
    fn max_outputs(&self) -> usize {
        0
    }
    fn deadline(&self) -> Option<Instant> {
        None
    }
    fn raft(&self) -> &Raft {
        &self.raft
    }
    fn applied(&self) -> EntryId {
        self.applied
    }
    fn entries(&self, first: Index, last: Index) -> Vec<Item> {
        (first.number()..=last.number()).filter_map(|index| self.item(index)).collect()
    }
    fn entries_of(&self, _: &Header) -> Vec<Item> {
        Vec::new()
    }
    fn chunk_of(&self, _: &Header) -> &[u8] {
        &[]
    }
    fn bytes_of(&self, _: &Snapshot) -> &[u8] {
        &[]
    }
    fn image(&self) -> Vec<Write> {
        self.raft.image().collect()
    }
    fn state(&self) -> Vec<u8> {
        Vec::new()
    }
    fn stamp(item: &Item) -> Option<Stamp> {
        Some(item.1)
    }
    fn clock(&self) -> Option<Stamp> {
        Some(self.clock)
    }
    fn body(_: &Item) -> Option<&Entry<Command>> {
        None
    }
    fn request(_: What, _: Option<&Work>) -> Option<u64> {
        None
    }
    fn reply(&self, _: ClientId, _: u64) -> Reply<Answer> {
        Reply::Unknown
    }
    fn find(&self, _: &Query) -> Found {
        Found::Register(0)
    }
    fn numbered(_: u64) -> Option<u64> {
        None
    }
}
