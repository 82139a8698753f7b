//! One member with its disk: the steps that can happen to it, and their effects.
//!
//! The machine is the shipped one. [`super`] explains the times of the steps.

use super::ledger::Ledger;
use crate::explore::Broken;
use quorate::group::{Charter, Decree, Fetch, Group, Input, Mode, Output, Segment};
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::limits::{Limits, SERVER};
use quorate::membership::roster;
use quorate::raft::{Config, Message, Pace, Peer, Raft, Write};
use quorate::replica::{self, Entry, Header, Replica, Request};
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine as _, hlc};
use quorate_host::signing::LogHash;
use std::hash::{Hash, Hasher};

/// The number of members. Smaller groups tolerate no liar, and have no critical commands.
pub(super) const MEMBERS: usize = 4;
/// The member that may challenge an appointed leader.
const RIVAL: Slot = Slot::new(2);
/// The session of the normal commands.
pub(super) const CLIENT: quorate::id::ClientId = quorate::id::ClientId::new(1);

/// The clock of a process when it starts, and at all later steps. In between, all promises to earlier
/// leaders expire, but no member loses its patience with the epoch.
const START: Instant = Instant::from_micros(0);
const LATER: Instant = Instant::from_micros(1_000_000);
/// Far longer than a path lasts, so that no entry moves a steady clock, and timestamps follow the wall clock.
const MAX_OFFSET: Span = Span::secs(86_400);
/// Civil time in epoch 0.
const CIVIL: Wall = Wall::from_micros(1_000_000_000_000);
/// Civil time for members that have left epoch 0: a millisecond later, so that all members report the same
/// time.
const CIVIL_LATER: Wall = Wall::from_micros(1_000_000_001_000);

pub(super) type Machine = Group<Ledger, LogHash>;
pub(super) type Rules = Charter<u64, LogHash>;

/// A write with its entries.
type Record = (Write, Vec<Entry<u64>>);

fn everyone() -> Members {
    Members::first(MEMBERS)
}

const fn limits() -> Limits {
    Limits { members: MEMBERS, ..SERVER }
}

/// The charter of a new group.
pub(super) fn founded(rules: RulesNumber) -> Rules {
    Rules::with_rules(everyone(), &limits(), rules)
}

/// A message in flight.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Envelope {
    pub(super) from: Slot,
    pub(super) to: Slot,
    pub(super) header: Header,
    pub(super) entries: Vec<Entry<u64>>,
}

impl Envelope {
    pub(super) fn input(&self) -> Input<'_, u64, LogHash> {
        let (from, header, entries, chunk) = (self.from, self.header, &*self.entries, &[]);
        Input::Replica(replica::Input::Message { from, header, entries, chunk })
    }
}

/// What can happen to a member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Happens {
    /// A message is delivered.
    Receive(Envelope),
    /// Its council has executed decrees.
    Learn(Box<Rules>),
    /// A client sends a normal command with this number.
    Submit(u64),
    /// A heartbeat interval passes, after which the first leader of an epoch asks for votes.
    Tick,
    /// Another member sends entries that this one has asked for.
    Fetched(Segment, Vec<Entry<u64>>),
    /// It crashes and restarts.
    Restart,
}

/// What follows from a step for others.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Effects {
    pub(super) messages: Vec<Envelope>,
    /// The report for epoch 0.
    pub(super) report: Option<Decree<u64>>,
}

/// The result of a step.
pub(super) struct Taken {
    pub(super) member: Member,
    pub(super) effects: Effects,
    /// How many writes the member had to make durable before the rest of the step.
    pub(super) writes: u8,
}

/// A member.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) group: Machine,
    rules: RulesNumber,
    /// The entries that it has asked for.
    pub(super) asks: Option<(Slot, Fetch)>,
    /// It has had its [`Happens::Tick`].
    has_ticked: bool,
    /// It has sent a report for epoch 0.
    has_reported: bool,
    /// The whole state of the machine, except Raft's timers. Members are compared by it.
    content: Vec<u8>,
}

impl PartialEq for Member {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Member {}

impl Hash for Member {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key().hash(state);
    }
}

/// Records what a value hashes, which is its whole content.
#[derive(Default)]
struct Recorder(Vec<u8>);

impl Hasher for Recorder {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }
    fn finish(&self) -> u64 {
        0
    }
}

fn content_of<T: Hash>(value: &T) -> Vec<u8> {
    let mut recorder = Recorder::default();
    value.hash(&mut recorder);
    recorder.0
}

/// The content of a machine, with [`Raft::without_time`] in place of its Raft machine.
fn timeless(group: &Machine) -> Vec<u8> {
    let (whole, raft) = (content_of(group), content_of(group.replica().raft()));
    let at = whole.windows(raft.len()).position(|it| it == raft).expect("a group contains Raft");
    let mut content = content_of(&group.replica().raft().clone().without_time());
    content.extend_from_slice(&whole[..at]);
    content.extend_from_slice(&whole[at + raft.len()..]);
    content
}

const fn is_word(header: &Header) -> bool {
    matches!(header.message, Message::Conflict { term: Term::ZERO, .. })
}

/// The state of the log as a series of writes.
fn image(group: &Machine) -> Vec<Record> {
    group.replica().image().map(|write| record(group, write)).collect()
}

fn record(group: &Machine, write: Write) -> Record {
    let entries = write.entries().map(|(first, last)| group.replica().entries(first, last));
    (write, entries.into_iter().flatten().cloned().collect())
}

impl Member {
    /// A new member of a group.
    pub(super) fn new(me: Slot, rules: RulesNumber) -> Self {
        Self::boot((me, rules), &[], false, &mut Effects::default())
    }

    /// Restarts a member from its disk.
    fn restart(&mut self, disk: &[Record], effects: &mut Effects) {
        *self = Self::boot((self.me(), self.rules), disk, self.has_reported, effects);
        self.let_time_pass(effects);
    }

    /// Starts a member from its disk. Its council has executed nothing yet, or has to execute everything
    /// again.
    fn boot(
        (me, rules): (Slot, RulesNumber),
        disk: &[Record],
        has_reported: bool,
        effects: &mut Effects,
    ) -> Self {
        // The incarnation stays the same after a restart. Only acknowledgements of the disk depend on it,
        // and those are lost in the crash.
        let raft = Config::lan(me, everyone(), 1);
        let raft = Config { promotion_lag: None, limits: limits(), ..raft };
        let clock = hlc::Config { max_offset: MAX_OFFSET, ..hlc::Config::default() };
        let config = replica::Config { raft, clock, roster: roster::Config::default() };
        let mut replica =
            Replica::new(config, Ledger::default()).expect("the configuration is valid");
        for (write, entries) in disk {
            replica.replay(write, entries).expect("the log is whole");
        }
        let group = Group::new(replica).expect("the configuration is valid");
        let (asks, has_ticked, content) = (None, false, Vec::new());
        let mut member = Self { group, rules, asks, has_ticked, has_reported, content };
        let now = Now::both(START, member.now().wall.unwrap_or(CIVIL));
        member.perform(now, Input::Charter(&founded(rules)), None, effects);
        member.tell_time(now, member.raft().log().last(), effects);
        // The member keeps the last words. They must not tell which log it had at its start.
        member.tell_time(now, EntryId::ZERO, effects);
        member
    }

    /// Gives this member the words of all others, whose logs end with `last`. The search has no words in flight: they would multiply
    /// its states, and its laws are not about time.
    fn tell_time(&mut self, now: Now, last: EntryId, effects: &mut Effects) {
        let round = CIVIL.as_micros() + MAX_OFFSET.as_micros();
        let message =
            Message::Conflict { term: Term::ZERO, rejected: Index::ZERO, hint: last, round };
        let header = Header { message, early: false, bare: true };
        let to = self.me();
        for from in everyone().without(to).iter() {
            let word = Envelope { from, to, header, entries: Vec::new() };
            self.perform(now, word.input(), None, effects);
        }
    }

    /// Lets all earlier promises and timers expire. From now on, the clock stands still.
    pub(super) fn let_time_pass(&mut self, effects: &mut Effects) {
        self.perform(self.now(), Input::Charter(&founded(self.rules)), None, effects);
        // Raft's clock advances only in an input for Raft. This one has no other effect.
        let input = Input::Replica(replica::Input::Suspect(self.me()));
        self.perform(self.now(), input, None, effects);
        self.content = timeless(&self.group);
    }

    fn key(&self) -> (&[u8], Option<(Slot, Fetch)>, bool, bool) {
        (&self.content, self.asks, self.has_ticked, self.has_reported)
    }

    pub(super) fn me(&self) -> Slot {
        self.raft().config().me
    }

    pub(super) fn raft(&self) -> &Raft {
        self.group.replica().raft()
    }

    /// Whether it has left epoch 0.
    fn has_left(&self) -> bool {
        self.raft().term().epoch() > 0
    }

    fn now(&self) -> Now {
        let heartbeat = self.raft().config().heartbeat;
        let mono = if self.has_ticked { LATER.after(heartbeat) } else { LATER };
        Now::both(mono, if self.has_left() { CIVIL_LATER } else { CIVIL })
    }

    /// Whether the opening appoints a leader.
    pub(super) fn appoints(&self) -> bool {
        self.rules.number() >= 7
    }

    /// If this is the member that may challenge the appointed leader: the message that makes it campaign, in the place of a timeout.
    pub(super) fn challenge(&self) -> Option<Envelope> {
        let (term, last, to) = (self.raft().term(), self.raft().log().last(), self.me());
        let is_meant = to == RIVAL && Term::of_epoch(1).next() == Some(term);
        let from = self.raft().leader().filter(|it| is_meant && *it != to)?;
        let header =
            Header { message: Message::Campaign { term, last }, early: false, bare: false };
        Some(Envelope { from, to, header, entries: Vec::new() })
    }

    /// Whether a heartbeat interval makes this member ask for votes.
    pub(super) fn is_to_campaign(&self) -> bool {
        let soon = LATER.after(self.raft().config().heartbeat);
        self.group.opening().epoch > 0
            && !self.has_ticked
            && !self.raft().leads()
            && self.group.deadline().is_some_and(|it| it <= soon)
    }

    /// The result of a step, or `None` if the step is impossible. With `kept`, the member crashes before
    /// the writes of the step are durable, except so many of the first ones, and restarts.
    ///
    /// # Errors [`Broken`] if the step violates an invariant of a single member.
    pub(super) fn after(
        &self,
        happens: &Happens,
        kept: Option<u8>,
    ) -> Result<Option<Taken>, Broken> {
        let (mut member, mut effects) = (self.clone(), Effects::default());
        member.has_ticked |= *happens == Happens::Tick;
        let (now, requests);
        let input = match happens {
            Happens::Restart => {
                member.restart(&image(&self.group), &mut effects);
                member.check(&effects)?;
                return Ok(Some(Taken { member, effects, writes: 0 }));
            }
            Happens::Tick => Input::Tick,
            Happens::Receive(envelope) => envelope.input(),
            Happens::Learn(charter) => Input::Charter(charter),
            Happens::Submit(number) => {
                let (client, sequence, command) = (CLIENT, *number, *number);
                requests = [Request::Command { client, sequence, command }];
                Input::Replica(replica::Input::Submit { requests: &requests })
            }
            Happens::Fetched(segment, entries) => {
                // Any member may answer, because the one that was asked changes with the time.
                let Some((from, _)) = self.asks else { return Ok(None) };
                Input::Segment { from, segment: *segment, entries }
            }
        };
        now = member.now();
        let Some(writes) = member.perform(now, input, kept, &mut effects) else { return Ok(None) };
        member.check(&effects)?;
        member.content = timeless(&member.group);
        Ok(Some(Taken { member, effects, writes }))
    }

    /// Takes a step of the common beginning of all paths, at any time. Returns the messages.
    pub(super) fn begin(&mut self, at: Instant, input: Input<'_, u64, LogHash>) -> Vec<Envelope> {
        let mut effects = Effects::default();
        let writes = self.perform(Now::both(at, CIVIL), input, None, &mut effects);
        assert!(writes.is_some(), "the first steps are possible");
        self.content = timeless(&self.group);
        effects.messages
    }

    fn check(&self, effects: &Effects) -> Result<(), Broken> {
        let me = self.me();
        if let Some(why) = self.raft().stopped() {
            return Err(Broken { law: "no member stops", how: format!("n{me}: {why:?}") });
        }
        let is_of_epoch_0 = |it: &&Envelope| it.header.message.term().epoch() == 0;
        match effects.messages.iter().find(is_of_epoch_0).filter(|_| self.has_reported) {
            Some(it) => {
                let how = format!("n{me} has reported, and sends {:?}", it.header.message);
                Err(Broken { law: "silence after the report", how })
            }
            None => Ok(()),
        }
    }

    /// Steps the machine, and confirms its writes at once, unless it crashes after the first `kept` of
    /// them. Returns the number of writes that the input has caused, or `None` if the machine refuses the
    /// input or no write would be lost.
    fn perform(
        &mut self,
        now: Now,
        input: Input<'_, u64, LogHash>,
        kept: Option<u8>,
        effects: &mut Effects,
    ) -> Option<u8> {
        let mut disk = kept.map(|_| image(&self.group)).unwrap_or_default();
        let outputs = self.group.step_vec(now, input).ok()?;
        let (mut writes, mut count, base) =
            (self.receive_outputs(&outputs, effects), 0, disk.len());
        while let Some(&(receipt, _)) = writes.last() {
            // An appointment follows from receipts, so its writes count too.
            if count == 0 || self.appoints() {
                count += writes.len() as u8;
                disk.extend(writes.into_iter().map(|it| it.1));
            }
            if let Some(kept) = kept.filter(|it| *it < count) {
                self.restart(&disk[..base + usize::from(kept)], effects);
                return Some(count);
            }
            let now = Now { mono: now.mono, ..self.now() };
            let input = Input::Replica(replica::Input::Persisted(receipt));
            let outputs = self.group.step_vec(now, input).expect("it accepts receipts");
            writes = self.receive_outputs(&outputs, effects);
        }
        Some(count).filter(|_| kept.is_none())
    }

    /// Performs outputs, except the writes, which it returns.
    fn receive_outputs(
        &mut self,
        outputs: &[Output],
        effects: &mut Effects,
    ) -> Vec<(quorate::raft::Receipt, Record)> {
        let mut writes = Vec::new();
        for output in outputs {
            match *output {
                Output::Replica(replica::Output::Persist { receipt, write }) => {
                    writes.push((receipt, record(&self.group, write)));
                }
                Output::Replica(replica::Output::Send { to, header }) if !is_word(&header) => {
                    let entries: Vec<_> =
                        self.group.replica().entries_of(&header).cloned().collect();
                    let from = self.me();
                    let envelope = |to| Envelope { from, to, header, entries: entries.clone() };
                    effects.messages.extend(to.iter().map(envelope));
                }
                Output::Decree { sequence } => {
                    // Only a member that has left the epoch and restarted wishes. The epoch is closing then, so that changes nothing.
                    if let report @ (Decree::Report(_) | Decree::AnnotatedReport { .. }) =
                        self.group.decree(sequence)
                    {
                        (self.has_reported, effects.report) = (true, Some(report));
                    }
                }
                Output::Fetch { to, request } => self.asks = Some((to, request)),
                _ => {}
            }
        }
        if self.group.mode() != Mode::Behind {
            self.asks = None;
        }
        writes
    }

    /// The answer to another member that lacks entries.
    pub(super) fn answer(&self, from: Slot, request: Fetch) -> Option<Happens> {
        let mut group = self.group.clone();
        let outputs = group.step_vec(self.now(), Input::Fetch { from, request }).ok()?;
        outputs.iter().find_map(|output| match output {
            Output::Segment { segment, .. } => {
                let entries = group.entries_of(segment).cloned().collect();
                Some(Happens::Fetched(*segment, entries))
            }
            _ => None,
        })
    }

    /// Whether this member ignores a message now and for ever: one of an epoch that it has left, or an
    /// answer that tells it nothing new.
    pub(super) fn ignores(&self, Envelope { from, header, .. }: &Envelope) -> bool {
        let raft = self.raft();
        let (term, own) = (header.message.term(), raft.term());
        if term.epoch() < own.epoch() {
            return true;
        }
        match header.message {
            Message::VoteReply { .. } => term < own || (term == own && raft.role() != "candidate"),
            Message::Stale { .. } => term <= own,
            Message::Matched { matched, .. } => {
                let is_known =
                    |peer: &Peer| peer.matched >= matched && peer.pace == Pace::Replicate;
                term < own
                    || (term == own && !raft.leads())
                    || (term == own && raft.peers().any(|it| it.0 == *from && is_known(&it.1)))
            }
            _ => false,
        }
    }

    /// What a member would answer that acknowledges entries of epoch 0 although it has reported its log.
    pub(super) fn false_acknowledgement(&self, received: &Envelope) -> Option<Envelope> {
        let Envelope { from, to, header, .. } = *received;
        match header.message {
            Message::Append { term, prev, count, round, .. } if term.epoch() == 0 => {
                let matched = prev.index.plus(u64::from(count));
                let message = Message::Matched { term, matched, round };
                let header = Header { message, ..header };
                Some(Envelope { from: to, to: from, header, entries: Vec::new() })
            }
            _ => None,
        }
        .filter(|_| self.has_reported)
    }

    /// The log, with the term of each entry.
    pub(super) fn log(&self) -> impl Iterator<Item = (Term, Entry<u64>)> + '_ {
        let log = self.raft().log();
        let entries = self.group.replica().entries(Index::new(1), log.last().index);
        entries.zip(1..).map(|(entry, index)| {
            (log.term_at(Index::new(index)).unwrap_or_default(), entry.clone())
        })
    }
}
