//! Names the actions of `tests/spec/Raft.tla` that one step of a member stands for.
//!
//! This file judges nothing. It names an action for everything that the member promises to others
//! or to its host, and then shows the member's state. The specification rejects an action that is
//! not allowed, and a state that the actions do not lead to.
//!
//! What is durable follows from the receipts that the simulated disk returns, and from what a
//! restart finds on it. It is never taken from [`Raft::durable`].

use crate::tla;
use crate::trace::Trace;
use quorate::Event;
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::raft::{Configuration, Input, Message, Output, Raft, Read, Receipt, Snapshot, Write};
use std::collections::VecDeque;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    Follower,
    PreCandidate,
    Candidate,
    Leader,
}

impl Role {
    fn of(raft: &Raft) -> (Self, &'static str) {
        match raft.role() {
            "leader" => (Self::Leader, "leader"),
            "candidate" => (Self::Candidate, "candidate"),
            "canvasser" => (Self::PreCandidate, "pre-candidate"),
            _ => (Self::Follower, "follower"),
        }
    }
}

/// The ballot and the last entry: of a member, or of its disk after a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Image {
    term: Term,
    vote: Option<Slot>,
    last: EntryId,
}

impl Image {
    const BLANK: Self = Self { term: Term::ZERO, vote: None, last: EntryId::ZERO };

    fn of(raft: &Raft) -> Self {
        Self { term: raft.term(), vote: raft.vote(), last: raft.log().last() }
    }

    fn after(self, write: &Write) -> Self {
        match *write {
            Write::Ballot { term, vote } => Self { term, vote, ..self },
            Write::Append { term, last, .. } => Self { last: EntryId::new(term, last), ..self },
            Write::Configure { entry, .. } => Self { last: entry, ..self },
            Write::Rebase { term, vote, base } => Self { term, vote, last: base.snapshot.boundary },
        }
    }
}

/// What the trace has said about a member so far.
#[derive(Debug)]
pub(crate) struct Member {
    me: Slot,
    founders: Members,
    role: Role,
    image: Image,
    commit: Index,
    round: u64,
    /// The arguments of the last `Shows`.
    shown: String,
    /// The writes whose receipts have not returned, what is durable, and the durable snapshot.
    writes: VecDeque<(Receipt, Image)>,
    durable: Image,
    snapshot: Index,
    /// The reads that wait, each with its number in the trace.
    reads: Vec<(Read, u64)>,
}

impl Member {
    /// A member with an empty disk.
    pub(crate) fn new(me: Slot, founders: Members) -> Self {
        Self {
            me,
            founders,
            role: Role::Follower,
            image: Image::BLANK,
            commit: Index::ZERO,
            round: 0,
            shown: String::new(),
            writes: VecDeque::new(),
            durable: Image::BLANK,
            snapshot: Index::ZERO,
            reads: Vec::new(),
        }
    }

    /// The disk has returned a receipt.
    pub(crate) fn write_is_durable(&mut self, trace: &mut Trace, receipt: Receipt) {
        if let Some(place) = self.writes.iter().position(|(it, _)| *it == receipt) {
            self.sync(trace, self.writes[place].1);
            self.writes.drain(..=place);
        }
    }

    fn sync(&mut self, trace: &mut Trace, image: Image) {
        if std::mem::replace(&mut self.durable, image) != image {
            let (term, vote) = (image.term.number(), tla::vote(image.vote));
            trace.event("Sync", self.me, None, &[&term, &vote, &tla::id(image.last)]);
        }
    }

    /// The disk has a snapshot.
    pub(crate) fn snapshot_is_durable(&mut self, trace: &mut Trace, snapshot: Snapshot) {
        if snapshot.boundary.index > self.snapshot {
            self.snapshot = snapshot.boundary.index;
            trace.event("SaveSnapshot", self.me, None, &[&self.snapshot.number()]);
        }
    }

    /// The member has crashed, and started from a disk with these writes.
    pub(crate) fn restarted<'a>(
        &mut self,
        trace: &mut Trace,
        raft: &Raft,
        found: impl Iterator<Item = &'a Write>,
    ) {
        self.sync(trace, found.fold(Image::BLANK, Image::after));
        trace.event("Restart", self.me, None, &[]);
        let (durable, snapshot) = (self.durable, self.snapshot);
        *self = Self { durable, snapshot, ..Self::new(self.me, self.founders) };
        self.show(trace, raft);
    }

    /// Raft has taken a step. The actions follow in the order of `Raft::step_in_full`.
    pub(crate) fn stepped(
        &mut self,
        trace: &mut Trace,
        raft: &Raft,
        input: &Input,
        outputs: &[Output],
        events: &[Event],
    ) {
        let me = self.me;
        let mut last = self.image.last.index;
        match *input {
            Input::Message { from, message } => {
                self.adopted(trace, raft, &message, events);
                self.received(trace, raft, from, &message, outputs);
            }
            Input::Propose { count } => {
                last = last.plus(u64::from(count));
                trace.event("Propose", me, None, &[&count]);
            }
            Input::Reconfigure(new) => {
                last = last.next();
                trace.event("Reconfigure", me, None, &[&tla::configuration(&new)]);
            }
            _ => {}
        }
        events.iter().for_each(|event| self.reported(trace, input, event));
        if self.role == Role::Leader {
            if raft.commit() > self.commit {
                trace.event("Commit", me, None, &[&raft.commit().number()]);
            }
            // The leader has left a joint configuration by itself.
            if raft.log().configured().at > last.max(raft.log().start().index) {
                trace.event("Reconfigure", me, None, &[&tla::configuration(raft.configuration())]);
            }
        }
        outputs.iter().for_each(|output| self.output(trace, raft, input, output));
        if self.role != Role::Follower && Role::of(raft).0 == Role::Follower {
            trace.event("StepDown", me, None, &[]);
        }
        self.show(trace, raft);
    }

    /// Shows the state of the member, if it has changed.
    fn show(&mut self, trace: &mut Trace, raft: &Raft) {
        let (role, name) = Role::of(raft);
        (self.role, self.image, self.commit) = (role, Image::of(raft), raft.commit());
        // A member that joins may not know the founders. It is none of them, so it acts the same.
        let known = Some(*raft.configuration()).filter(|it| !it.voters().is_empty());
        let shown = format!(
            "{},{},\"{name}\",{},{},{}",
            raft.term().number(),
            tla::vote(raft.vote()),
            raft.commit().number(),
            tla::spans(raft.log()),
            tla::configuration(&known.unwrap_or(Configuration::of(self.founders))),
        );
        if shown != self.shown {
            trace.event("Shows", self.me, None, &[&shown]);
            self.shown = shown;
        }
    }

    /// The term of a message, if the member adopted one. No action adopts that of a pre-vote.
    fn adopted(&mut self, trace: &mut Trace, raft: &Raft, message: &Message, events: &[Event]) {
        let has_adopted = events.iter().any(|event| matches!(event, Event::TermAdopted { .. }));
        if has_adopted && !matches!(message, Message::PreVote { .. }) {
            trace.event("Adopt", self.me, None, &[&message.term().number()]);
            (self.role, self.image.term, self.image.vote) = (Role::Follower, raft.term(), None);
        }
    }

    /// The action for a message that has arrived. A message of another term has none.
    fn received(
        &mut self,
        trace: &mut Trace,
        raft: &Raft,
        from: Slot,
        message: &Message,
        outputs: &[Output],
    ) {
        let (me, m) = (self.me, tla::message(from, self.me, message));
        let term = message.term().number();
        match (*message, self.role) {
            (Message::PreVoteReply { proposed, granted: true, .. }, Role::PreCandidate)
                if self.image.term.next() == Some(proposed) =>
            {
                trace.event("CountPreVote", me, m, &[]);
            }
            _ if message.term() != self.image.term => {}
            (Message::Vote { .. }, _) if raft.vote() != self.image.vote => {
                trace.event("Vote", me, m, &[]);
            }
            (Message::VoteReply { granted: true, .. }, Role::Candidate) => {
                trace.event("CountVote", me, m, &[]);
            }
            (
                Message::Matched { .. } | Message::Conflict { .. } | Message::Received { .. },
                Role::Leader,
            ) => trace.event("CountAck", me, m, &[]),
            (Message::ReadIndex { life, number, .. }, Role::Leader) => {
                let read = trace.read(from, life, number);
                trace.event("AwaitRound", me, Some(tla::read_request(from, term, read)), &[]);
            }
            (Message::ReadIndexReply { life, number, index, .. }, Role::Follower)
                if raft.commit() > self.commit =>
            {
                let reply = tla::read_reply(from, term, me, trace.read(me, life, number), index);
                trace.event("LearnCommit", me, Some(reply), &[&raft.commit().number()]);
            }
            _ => self.followed(trace, raft, m, message, outputs),
        }
    }

    /// The action for a message that only a leader sends.
    fn followed(
        &mut self,
        trace: &mut Trace,
        raft: &Raft,
        m: Option<String>,
        message: &Message,
        outputs: &[Output],
    ) {
        let log = raft.log();
        let has = |entry: EntryId| entry.index < log.start().index || log.contains(entry);
        let taken = |prev: EntryId, term: Term, count: u32| {
            let entries = (1..=u64::from(count)).map(|k| EntryId::new(term, prev.index.plus(k)));
            has(prev).then(|| entries.take_while(|entry| has(*entry)).count())
        };
        let is_complete = outputs.iter().any(|it| matches!(it, Output::SnapshotReceived { .. }));
        let (otherwise, count) = match *message {
            Message::Append { prev, entries, count, .. } => ("Hear", taken(prev, entries, count)),
            Message::Configure { prev, of, .. } => ("Hear", taken(prev, of, 1)),
            Message::Rest { last, .. } => ("Hear", (raft.commit() >= last.index).then_some(0)),
            Message::Chunk { .. } if is_complete => ("ReceiveSnapshot", None),
            Message::Chunk { boundary, .. } if has(boundary) => ("SkipSnapshot", None),
            Message::Chunk { .. } => ("Hear", None),
            _ => return,
        };
        self.role = Role::Follower;
        match count {
            Some(count) => trace.event("Accept", self.me, m, &[&count]),
            None => trace.event(otherwise, self.me, m, &[]),
        }
    }

    /// The action for a change of the role or of the log start.
    fn reported(&mut self, trace: &mut Trace, input: &Input, event: &Event) {
        let me = self.me;
        match *event {
            Event::Canvassing { .. } => {
                self.role = Role::PreCandidate;
                trace.event("StartPreVote", me, None, &[]);
            }
            Event::Campaigning { .. } => {
                self.role = Role::Candidate;
                if let Input::Message { from, message: message @ Message::Campaign { .. } } = input
                {
                    trace.event("TakeOver", me, tla::message(*from, me, message), &[]);
                } else {
                    trace.event("Campaign", me, None, &[]);
                }
            }
            Event::Elected { .. } => {
                (self.role, self.round) = (Role::Leader, 0);
                trace.event("Lead", me, None, &[]);
            }
            Event::Compacted { boundary } => {
                self.commit = self.commit.max(boundary.index);
                trace.event("Compact", me, None, &[&boundary.index.number()]);
            }
            Event::Installed { boundary } => {
                trace.event("Install", me, None, &[&boundary.index.number()]);
            }
            _ => {}
        }
    }

    /// The actions for an output.
    fn output(&mut self, trace: &mut Trace, raft: &Raft, input: &Input, output: &Output) {
        let me = self.me;
        match *output {
            // The host writes the whole state for a rebase.
            Output::Persist { receipt, write: Write::Rebase { .. } } => {
                self.writes.push_back((receipt, Image::of(raft)));
            }
            Output::Persist { receipt, write } => {
                let before = self.writes.back().map_or(self.durable, |(_, image)| *image);
                self.writes.push_back((receipt, before.after(&write)));
            }
            Output::Send { to, message } => {
                // Only replies name their receiver, and they have one.
                if let Some(to) = to.iter().next() {
                    self.sent(trace, raft, input, to, &message);
                }
            }
            Output::Committed { index } => trace.event("Apply", me, None, &[&index.number()]),
            Output::Reading { read } => {
                let number = trace.begin_read(me, raft.config().boot, read.number);
                let request = tla::read_request(me, read.term.number(), number);
                self.reads.push((read, number));
                trace.event("BeginRead", me, Some(request.clone()), &[]);
                if read.number == 0 {
                    trace.event("AwaitRound", me, Some(request), &[]);
                }
            }
            Output::Readable { read, index } => self.served(trace, raft, read, index),
            Output::Unreadable { read } => self.reads.retain(|(it, _)| *it > read),
            Output::Following { .. } => self.reads.clear(),
            Output::Leading { .. }
            | Output::NotTransferred { .. }
            | Output::SnapshotReceived { .. } => {}
        }
    }

    /// The actions for a message that the member sends.
    fn sent(&mut self, trace: &mut Trace, raft: &Raft, input: &Input, to: Slot, message: &Message) {
        let me = self.me;
        let asked = match input {
            Input::Message { message, .. } => Some(message),
            _ => None,
        };
        if let Message::Append { round, .. } | Message::Chunk { round, .. } = *message {
            self.begin_round(trace, round);
        }
        if let Message::ReadIndexReply { term, life, number, index } = *message {
            let (term, read) = (term.number(), trace.read(to, life, number));
            let is_at_once = raft.has_lease()
                && asked == Some(&Message::ReadIndex { term: raft.term(), life, number });
            return self.confirmed(trace, is_at_once, (to, term, read), index);
        }
        let Some(m) = tla::message(me, to, message) else { return };
        let action = match message {
            Message::PreVote { .. } => "AskForPreVotes",
            Message::PreVoteReply { .. } => {
                trace.needs(m);
                let request = asked.and_then(|asked| tla::message(to, me, asked));
                return trace.event("GrantPreVote", me, request, &[]);
            }
            Message::Vote { .. } => "AskForVotes",
            Message::VoteReply { .. } => "GrantVote",
            Message::Campaign { .. } => "HandOver",
            Message::Chunk { .. } => "SendSnapshot",
            Message::Matched { .. } => "Acknowledge",
            Message::Conflict { .. } | Message::Received { .. } => "AnswerRound",
            _ => "Replicate",
        };
        trace.event(action, me, Some(m), &[]);
    }

    /// A round shows first in a message, or in the name of a read.
    fn begin_round(&mut self, trace: &mut Trace, round: u64) {
        if round > self.round {
            self.round = round;
            trace.event("BeginRound", self.me, None, &[&round]);
        }
    }

    /// The leader has found the read index for a member's read.
    fn confirmed(
        &self,
        trace: &mut Trace,
        by_lease: bool,
        (to, term, read): (Slot, u64, u64),
        index: Index,
    ) {
        if by_lease {
            trace.needs(tla::read_request(to, term, read));
        }
        let action = if by_lease { "ConfirmByLease" } else { "ConfirmRead" };
        trace.event(action, self.me, Some(tla::read_reply(self.me, term, to, read, index)), &[]);
    }

    /// The reads up to `read` may be served. The newest stands for all of them.
    fn served(&mut self, trace: &mut Trace, raft: &Raft, read: Read, index: Index) {
        let (me, term) = (self.me, read.term.number());
        let newest = self.reads.iter().filter(|(it, _)| *it <= read).map(|(_, it)| *it).max();
        self.reads.retain(|(it, _)| *it > read);
        let Some(number) = newest else { return };
        if raft.leads() {
            self.begin_round(trace, read.round);
            self.confirmed(trace, read.number > 0, (me, term, number), index);
        }
        let reply = tla::read_reply(raft.leader().unwrap_or(me), term, me, number, index);
        trace.event("ServeRead", me, Some(reply), &[]);
    }
}
