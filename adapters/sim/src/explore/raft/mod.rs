//! The model of a Raft group: the shipped machines, a network, and disks.
//!
//! **The network** is the set of all messages that members have ever sent, each in an [`Envelope`].
//! Each of them may be delivered at any moment, in any order, any number of times, or never. So
//! loss, duplication, delay and reordering need no steps of their own. The invariants also use this
//! set to see who has voted for whom.
//!
//! An answer that every later state of its receiver ignores is removed from the set
//! ([`Envelope::is_spent`]), because it would only multiply the states. After the search, each such
//! answer is delivered to every member state that occurred, to check that it would have changed
//! nothing.
//!
//! **A disk** is an image and the pending writes. Any number of the oldest writes become durable at
//! once, and the machine is informed at once. A write that is durable but not confirmed yet matters
//! only in a crash, and a crash may keep any number of the oldest writes.
//!
//! **A crash** restarts the member at once. A member that stays down is the same as one without
//! steps.
//!
//! **Time** is not part of a state: the search decides when an election timeout fires. The shipped
//! machine has timers, so each step runs it at a time that makes the step possible, and
//! [`Raft::without_time`](quorate::raft::Raft::without_time) then removes all that depends on time
//! or chance. Every step corresponds to a real run, because the clocks of members need not agree
//! and any time may pass between two steps: before a step, so much time has passed that the
//! member's promise to a live leader has expired, and its election timeout has fired only if the
//! step is a tick for that. This leaves out votes that are refused because of such a promise. A
//! refusal changes nothing in the member that refuses, and nothing in the candidate (its ballot of
//! that term is durable), so it is equivalent to a lost message. No step of the search can
//! distinguish two members that are equal without time: `tests/explore/time.rs` checks that with
//! random runs with a real clock.
//!
//! **Symmetry**: members are interchangeable until the first election timeout fires, so the first
//! one is always that of n0. A test checks that the choice makes no difference.
//!
//! **A configuration change** adds the last slot as a voter, which begins with an empty log, or removes
//! a founder. From every state of a change, the group must be able to elect a leader (`electable.rs`).
//! Every member uses the newest configuration in its own log. A leader may then have more messages
//! to send than it sends in one step, and any input makes it continue. So even an answer that is
//! otherwise ignored may have an effect; it is removed all the same, because an early tick, which
//! is always possible ([`Move::Nudge`]), has the same effect.
//!
//! The limits of a model are its [`Shape`]: the number of terms, proposals, configuration changes,
//! heartbeats and crashes.

mod electable;
mod event_log;
pub mod laws;
pub mod member;
mod shape;

pub use shape::{Remaining, Shape};

use super::index::{Cache, Numbered};
use super::{Broken, Model};
use laws::{Facts, MOST_ENTRIES};
use member::{Envelope, Member, Move};
use quorate::id::Slot;
use quorate::raft::{Message, Output};

/// The largest group that can be explored.
pub const MOST_NODES: usize = 4;

/// The messages in the outputs of a member.
pub fn envelopes(from: Slot, outputs: &[Output]) -> impl Iterator<Item = Envelope> {
    let sent = outputs.iter().filter_map(|output| match output {
        Output::Send { to, message } => Some((*to, *message)),
        _ => None,
    });
    sent.flat_map(move |(to, message)| to.iter().map(move |to| Envelope { from, to, message }))
}

/// The old name of [`envelopes`].
#[deprecated(note = "renamed to `envelopes`")]
pub fn letters(from: Slot, outputs: &[Output]) -> impl Iterator<Item = Envelope> {
    envelopes(from, outputs)
}

/// The old name of [`Remaining`].
#[deprecated(note = "renamed to `Remaining`")]
pub type Rest = Remaining;

/// A state: the numbers of each member, of the messages that each has sent, and of the rest.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct State {
    members: [u32; MOST_NODES],
    sent: [u32; MOST_NODES],
    rest: u32,
}

/// A step of a member: its slot and the number of a move.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Action {
    member: u8,
    happens: u16,
}

/// The result of a move.
#[derive(Clone, Copy, Debug)]
enum Outcome {
    /// The move is impossible.
    Impossible,
    /// The move violates an invariant.
    Breaks,
    /// The member after the move, and its outputs.
    Then { member: u32, outputs: u32 },
}

/// A group to explore, with caches of all results so far.
///
/// The result of a move depends only on the member and the move. So each result is computed once,
/// and found again by two numbers.
#[derive(Clone, Debug)]
pub struct Group {
    shape: Shape,
    /// The founder that the change removes. Without one, the change adds a voter.
    leaver: Option<Slot>,
    /// The members of the states from which an election was tried.
    electable: Numbered<[u32; MOST_NODES]>,
    members: Numbered<Member>,
    facts: Vec<Facts>,
    moves: Numbered<Move>,
    outputs: Numbered<Vec<u32>>,
    sent: Numbered<Vec<u32>>,
    /// The messages of each set, by receiver.
    sent_to: Vec<[Vec<u32>; MOST_NODES]>,
    rests: Numbered<Remaining>,
    outcomes: Cache<Outcome>,
    additions: Cache<u32>,
    removals: Cache<u32>,
}

const REMOVAL: Shape = Shape {
    nodes: 2,
    changes: 1,
    terms: 2,
    silences: 1,
    restarts: 1,
    reigned: true,
    ..Shape::STILL
};

impl Group {
    /// The models that remove a voter, with its slot. n0 is the first leader.
    #[doc(hidden)] // Only `quorate sim explore` lists them.
    pub const REMOVING: &[(&str, Shape, u8)] = &[
        ("raft-remove-leader", REMOVAL, 0),
        ("raft-remove-follower", REMOVAL, 1),
        ("raft-remove-leader-joint", Shape { jointly: true, ..REMOVAL }, 0),
        ("raft-3-remove-leader", Shape { nodes: 3, ..REMOVAL }, 0),
    ];

    /// The model with one of these names, or with one of [`Shape::NAMED`].
    pub fn named(name: &str) -> Option<Self> {
        let Some(&(_, shape, leaver)) = Self::REMOVING.iter().find(|it| it.0 == name) else {
            return Shape::named(name).map(Self::new);
        };
        Some(Self { leaver: Some(Slot::new(leaver)), ..Self::new(shape) })
    }

    fn founders(&self) -> u8 {
        if self.leaver.is_some() { self.shape.nodes } else { self.shape.founders() }
    }

    /// Creates the model of a group.
    ///
    /// # Panics
    /// If the shape is too large to be explored.
    pub fn new(shape: Shape) -> Self {
        assert!(usize::from(shape.nodes) <= MOST_NODES, "too many members to explore");
        assert!(usize::from(shape.terms + shape.proposals) < MOST_ENTRIES, "too many entries");
        Self {
            shape,
            leaver: None,
            electable: Numbered::new(),
            members: Numbered::new(),
            facts: Vec::new(),
            moves: Numbered::new(),
            outputs: Numbered::new(),
            sent: Numbered::new(),
            sent_to: Vec::new(),
            rests: Numbered::new(),
            outcomes: Cache::new(),
            additions: Cache::new(),
            removals: Cache::new(),
        }
    }

    /// Checks that every answer which was removed as spent would have changed nothing in any member
    /// state for which it is spent. Returns the number of such pairs.
    ///
    /// # Errors
    /// [`Broken`] if an answer would have changed its receiver.
    pub fn drops_only_what_is_spent(&self) -> Result<usize, Broken> {
        let mut pairs = 0;
        for (number, facts) in self.facts.iter().enumerate() {
            let envelopes = (0..self.moves.len()).filter_map(|number| self.envelope(number as u32));
            let is_ignored = |envelope: &&Envelope| {
                envelope.to.number() == facts.me && envelope.is_spent(facts.ballot.0)
            };
            for envelope in envelopes.filter(is_ignored) {
                let member = self.members.get(number as u32);
                let after = member.after(Move::Hear(*envelope))?;
                let has_no_effect = if self.shape.changes > 0 && facts.leads {
                    after == member.after(Move::Nudge)?
                } else {
                    after.is_some_and(|(next, outputs)| next == *member && outputs.is_empty())
                };
                if !has_no_effect {
                    let how = format!("{envelope:?} changes {facts:?}");
                    return Err(Broken { law: "spent answers", how });
                }
                pairs += 1;
            }
        }
        Ok(pairs)
    }

    fn slots(&self) -> std::ops::Range<usize> {
        0..usize::from(self.shape.nodes)
    }

    fn number_member(&mut self, member: Member) -> u32 {
        let facts = member.facts();
        let (number, is_new) = self.members.number(member);
        if is_new {
            self.facts.push(facts);
        }
        number
    }

    fn envelope(&self, number: u32) -> Option<&Envelope> {
        match self.moves.get(number) {
            Move::Hear(envelope) => Some(envelope),
            _ => None,
        }
    }

    fn number_sent(&mut self, envelopes: Vec<u32>) -> u32 {
        let (number, is_new) = self.sent.number(envelopes);
        if is_new {
            let mut to = <[Vec<u32>; MOST_NODES]>::default();
            for &envelope in self.sent.get(number) {
                if let Some(Envelope { to: receiver, .. }) = self.envelope(envelope) {
                    to[receiver.position()].push(envelope);
                }
            }
            self.sent_to.push(to);
        }
        number
    }

    fn outcome(&mut self, member: u32, happens: u32) -> Outcome {
        if let Some(outcome) = self.outcomes.get(member, happens) {
            return outcome;
        }
        let taken = self.members.get(member).after(*self.moves.get(happens));
        let outcome = match taken {
            Err(_) => Outcome::Breaks,
            Ok(None) => Outcome::Impossible,
            Ok(Some((next, outputs))) => {
                let from = next.machine().config().me;
                let heard = |envelope| self.moves.number(Move::Hear(envelope)).0;
                let outputs = envelopes(from, &outputs).map(heard).collect();
                let outputs = self.outputs.number(outputs).0;
                Outcome::Then { member: self.number_member(next), outputs }
            }
        };
        assert!(self.moves.len() <= usize::from(u16::MAX), "too many messages to explore");
        self.outcomes.put(member, happens, outcome);
        outcome
    }

    /// Adds new messages to the messages that a member has sent.
    fn add(&mut self, sent: u32, outputs: u32) -> u32 {
        if let Some(sum) = self.additions.get(sent, outputs) {
            return sum;
        }
        let mut envelopes = self.sent.get(sent).clone();
        envelopes.extend(self.outputs.get(outputs));
        envelopes.sort_unstable();
        envelopes.dedup();
        let sum = self.number_sent(envelopes);
        self.additions.put(sent, outputs, sum);
        sum
    }

    /// Removes the answers that are spent for a receiver from the messages that a member has sent.
    fn remove_spent(&mut self, sent: u32, receiver: usize, durable_term: u8) -> u32 {
        let to = (receiver as u32) << 8 | u32::from(durable_term);
        if let Some(rest) = self.removals.get(sent, to) {
            return rest;
        }
        let is_live = |envelope: &u32| {
            let is_spent = |envelope: &Envelope| {
                envelope.to.position() == receiver && envelope.is_spent(durable_term)
            };
            !self.envelope(*envelope).is_some_and(is_spent)
        };
        let envelopes = self.sent.get(sent).iter().copied().filter(is_live).collect();
        let rest = self.number_sent(envelopes);
        self.removals.put(sent, to, rest);
        rest
    }

    /// The state after n1 has elected n0 in the first term. The no-op entry of n0 is only on its
    /// own disk, and every message is still in flight.
    fn elect_first_leader(&mut self, mut state: State) -> State {
        let all = |_: &Message| true;
        self.take(&mut state, 0, Move::Ring);
        self.deliver(&mut state, 1, |message| matches!(message, Message::PreVote { .. }));
        self.deliver(&mut state, 0, all);
        self.take(&mut state, 0, Move::Persist(1));
        self.deliver(&mut state, 1, |message| matches!(message, Message::Vote { .. }));
        self.take(&mut state, 1, Move::Persist(1));
        self.deliver(&mut state, 0, |message| matches!(message, Message::VoteReply { .. }));
        self.take(&mut state, 0, Move::Persist(1));
        let (rest, _) =
            self.rests.number(Remaining { left: self.shape, ..*self.rests.get(state.rest) });
        State { rest, ..state }
    }

    /// The state after that, in which all founders have the entry on their disks and n0 knows that
    /// it is committed. All other messages are lost.
    fn commit_first_entry(&mut self, mut state: State) -> State {
        let is_entry = |message: &Message| matches!(message, Message::Append { count: 1, .. });
        let is_ack = |message: &Message| matches!(message, Message::Matched { .. });
        for slot in 1..self.founders() {
            self.deliver(&mut state, slot, is_entry);
            self.take(&mut state, slot, Move::Persist(2));
            self.deliver(&mut state, 0, is_ack);
            state.sent[usize::from(slot)] = self.number_sent(Vec::new());
        }
        state.sent[0] = self.number_sent(Vec::new());
        state
    }

    /// Takes a step of the common beginning of all paths.
    fn take(&mut self, state: &mut State, member: u8, happens: Move) {
        let action = Action { member, happens: self.moves.number(happens).0 as u16 };
        *state =
            self.apply(state, action).ok().flatten().expect("the first steps violate no invariant");
    }

    /// Delivers the one message of a kind that is in flight to a member.
    fn deliver(&mut self, state: &mut State, member: u8, is_it: impl Fn(&Message) -> bool) {
        let to = usize::from(member);
        let sent = state.sent.iter().flat_map(|sent| &self.sent_to[*sent as usize][to]);
        let heard = |envelope: &Envelope| is_it(&envelope.message);
        let envelope =
            sent.filter_map(|number| self.envelope(*number)).find(|envelope| heard(envelope));
        let envelope = *envelope.expect("it was sent");
        self.take(state, member, Move::Hear(envelope));
    }

    fn facts_of(&self, state: &State) -> [Facts; MOST_NODES] {
        let mut facts = [Facts::default(); MOST_NODES];
        self.slots().for_each(|slot| facts[slot] = self.facts[state.members[slot] as usize]);
        facts
    }
}

impl Model for Group {
    type State = State;
    type Action = Action;

    fn initial(&mut self) -> Vec<State> {
        let nothing = self.number_sent(Vec::new());
        self.outputs.number(Vec::new());
        let (rest, _) = self.rests.number(Remaining::of(self.shape));
        let mut state = State { members: [0; MOST_NODES], sent: [nothing; MOST_NODES], rest };
        for slot in self.slots() {
            let mut member = Member::new(Slot::new(slot as u8), self.founders());
            member.leaver = self.leaver;
            state.members[slot] = self.number_member(member);
        }
        if self.shape.reigned {
            state = self.elect_first_leader(state);
        }
        vec![if self.shape.changes > 0 { self.commit_first_entry(state) } else { state }]
    }

    fn actions(&mut self, state: &State, into: &mut Vec<Action>) {
        let rest = *self.rests.get(state.rest);
        for slot in self.slots() {
            let act = |happens| Action { member: slot as u8, happens };
            let envelope = |envelope: &u32| act(*envelope as u16);
            let number = state.members[slot];
            let own = rest.permits(self.members.get(number), &self.facts[number as usize]);
            for happens in own {
                into.push(act(self.moves.number(happens).0 as u16));
            }
            for from in self.slots() {
                let sent = &self.sent_to[state.sent[from] as usize];
                into.extend(sent[slot].iter().map(envelope));
            }
        }
    }

    fn apply(&mut self, state: &State, action: Action) -> Result<Option<State>, Broken> {
        let (slot, mut next) = (usize::from(action.member), *state);
        let before = state.members[slot];
        let (member, outputs) = match self.outcome(before, action.happens.into()) {
            Outcome::Impossible => return Ok(None),
            Outcome::Then { member, outputs } => (member, outputs),
            Outcome::Breaks => {
                let taken = self.members.get(before).after(*self.moves.get(action.happens.into()));
                return taken.map(|_| None);
            }
        };
        next.members[slot] = member;
        let (was, is) = (self.facts[before as usize], self.facts[member as usize]);
        if outputs != 0 {
            next.sent[slot] = self.add(state.sent[slot], outputs);
            for receiver in self.slots() {
                let term = self.facts[next.members[receiver] as usize].ballot.0;
                next.sent[slot] = self.remove_spent(next.sent[slot], receiver, term);
            }
            for &envelope in self.outputs.get(outputs) {
                if let Some(envelope) = self.envelope(envelope) {
                    let to = state.members[envelope.to.position()];
                    laws::acknowledges_what_is(&is, &self.facts[to as usize], envelope)?;
                }
            }
        }
        if is.ballot.0 != was.ballot.0 {
            for sender in self.slots() {
                next.sent[sender] = self.remove_spent(next.sent[sender], slot, is.ballot.0);
            }
        }
        let happens = *self.moves.get(action.happens.into());
        let is_counted = !matches!(happens, Move::Hear(_) | Move::Persist(_) | Move::Nudge);
        if is_counted || is.leads != was.leads || is.commit != was.commit {
            if (is.leads || was.leads && was.term == is.term) && is.commit > was.commit {
                laws::counts_by_its_configuration(&was, &is, &self.facts_of(&next)[self.slots()])?;
            }
            let rest = self.rests.get(state.rest).after(happens, &is)?;
            (next.rest, _) = self.rests.number(rest);
        }
        Ok(Some(next))
    }

    fn check(&mut self, state: &State) -> Result<(), Broken> {
        let facts = self.facts_of(state);
        laws::hold(&facts[self.slots()], &self.rests.get(state.rest).past)?;
        if self.shape.changes > 0 && self.electable.number(state.members).1 {
            let members = self.slots().map(|it| self.members.get(state.members[it]).clone());
            electable::check(members.collect())?;
        }
        Ok(())
    }

    fn conclude(&mut self) -> Result<(), Broken> {
        self.drops_only_what_is_spent().map(|_| ())
    }

    fn story(&mut self, from: &State, path: &[Action]) -> String {
        let (mut members, mut story) = (from.members, String::new());
        for (action, number) in path.iter().zip(1..) {
            let slot = usize::from(action.member);
            let (member, happens) =
                (self.members.get(members[slot]), *self.moves.get(action.happens.into()));
            event_log::describe(&mut story, number, Slot::new(action.member), happens, member);
            if let Outcome::Then { member, .. } = self.outcome(members[slot], action.happens.into())
            {
                members[slot] = member;
            }
        }
        story
    }

    fn bytes(&self) -> usize {
        let members = self.members.bytes() + self.facts.capacity() * size_of::<Facts>();
        let sent =
            self.sent.bytes() + self.sent_to.capacity() * size_of::<[Vec<u32>; MOST_NODES]>();
        members + sent + self.outcomes.bytes() + self.additions.bytes() + self.removals.bytes()
    }
}
