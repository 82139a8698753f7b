//! The model of a group in which Raft orders normal commands and PBFT critical ones ([`quorate::group`]).
//!
//! Four members run the shipped machine. The search begins in epoch 0, with one leader or two. A critical
//! command ends that epoch, PBFT opens epoch 1, and its first leader is elected and commits its no-op
//! entry. No member lies. In the models of [`Group::APPOINTING`] the opening appoints that leader, clients send commands
//! in epoch 1 too, and another member may campaign there at any time.
//!
//! **PBFT** is replaced by its specification: one [`Charter`](quorate::group::Charter). It has the critical
//! command from the beginning. Each member learns of that at any time or never, and learns at any later
//! time how epoch 1 begins. A report is executed as soon as it is sent. A later execution would have the
//! same effect as a member that leaves the epoch later, because a member does nothing between its report
//! and the opening.
//!
//! **The network** is the set of all messages that members have sent. Each of them may be delivered at any
//! moment, in any order, any number of times, or never. A message that its receiver ignores from now on is
//! removed, and after the search each such message is delivered to check that it changes nothing. A member
//! that lacks entries gets them from any member that has them, at any time, instead of from one member
//! after another.
//!
//! **A disk** confirms the writes of a step at once. Or the member crashes during the step, when any number
//! of the first writes are durable, and restarts. It then learns again what its council has executed.
//!
//! **Time** stands still, except that the first leader of epoch 1 waits for a heartbeat interval. So none
//! of Raft's timers fires, and members are compared without them
//! ([`Raft::without_time`](quorate::raft::Raft::without_time)).
//!
//! **Left out**: elections by timeout after the search has begun, heartbeats and reads; members that wish
//! the epoch to end, or leave it before the critical command is ordered; a second opening; checkpoints and
//! compacted logs; a member that handles other inputs while a write is under way. Random runs have all of
//! these: see [`hybrid`](crate::hybrid).

mod event_log;
mod laws;
mod ledger;
mod member;
mod seen;
mod start;

pub use seen::Seen;

use super::index::{Cache, Numbered};
use super::{Broken, Model};
use laws::{Facts, Past};
use member::{Effects, Envelope, Happens, MEMBERS, Member, Rules, Taken};
use quorate::group::{Decree, client_of};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Slot, Term};
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine as _};

/// The limits of a model.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Shape {
    /// How many normal commands clients send to a leader of epoch 0.
    pub commands: u8,
    /// How many times members may crash and restart.
    pub restarts: u8,
    /// Whether the search begins after n3 has been elected too. The first leader, n0, does not know of
    /// that, and has a command in its log at the index at which n3 has its no-op entry.
    pub has_second_leader: bool,
    /// Whether members go on acknowledging entries of epoch 0 after they have reported their logs. That
    /// breaks a rule of the protocol, so the search must find a violation.
    pub breaks_silence: bool,
}

impl Shape {
    /// The base for other models: no commands, and no crashes.
    pub const STILL: Self =
        Self { commands: 0, restarts: 0, has_second_leader: false, breaks_silence: false };

    /// The models by name.
    pub const NAMED: [(&str, Self); 3] = [
        ("group", Self { commands: 1, restarts: 1, has_second_leader: true, ..Self::STILL }),
        ("group-commands", Self { commands: 2, ..Self::STILL }),
        ("group-tiny", Self { commands: 1, restarts: 1, ..Self::STILL }),
    ];

    /// The model with a name.
    pub fn named(name: &str) -> Option<Self> {
        Self::NAMED.iter().find(|(named, _)| *named == name).map(|(_, shape)| *shape)
    }
}

/// A state: the numbers of each member, of the messages that each has sent, of the charter, and of the rest.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct State {
    members: [u32; MEMBERS],
    sent: [u32; MEMBERS],
    charter: u32,
    past: u32,
}

/// A step of a member: its slot and the number of what happens. It may crash in the middle, when so many of
/// the writes are durable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Action {
    member: u8,
    kept: Option<u8>,
    happens: u32,
}

/// The result of a step.
#[derive(Clone, Copy, Debug)]
enum Outcome {
    Impossible,
    Breaks,
    Then { member: u32, effects: u32, writes: u8 },
}

/// The effects of a step: the numbers of the messages, and of the report.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct NumberedEffects {
    messages: Vec<u32>,
    report: Option<u32>,
}

/// A group to explore, with caches of all results so far.
#[derive(Debug)]
pub struct Group {
    shape: Shape,
    rules: RulesNumber,
    has_rival: bool,
    members: Numbered<Member>,
    facts: Vec<Facts>,
    entries: Numbered<laws::Entry>,
    happens: Numbered<Happens>,
    effects: Numbered<NumberedEffects>,
    sent: Numbered<Vec<u32>>,
    /// The messages of each set, by receiver.
    sent_to: Vec<[Vec<u32>; MEMBERS]>,
    charters: Numbered<Rules>,
    /// The step in which a member learns each charter.
    learns: Vec<u32>,
    reports: Numbered<(Slot, Decree<u64>)>,
    pasts: Numbered<Past>,
    outcomes: Cache<Outcome>,
    additions: Cache<u32>,
    removals: Cache<u32>,
    answers: Cache<Option<u32>>,
    executed: Cache<u32>,
    seen: Seen,
}

const SLOTS: std::ops::Range<usize> = 0..MEMBERS;

impl Group {
    /// The models whose opening appoints a leader: their names, their limits, and whether another member campaigns in epoch 1.
    pub const APPOINTING: &[(&str, Shape, bool)] = &[
        ("appointed-command", Shape { commands: 1, ..Shape::STILL }, false),
        ("appointed-rival", Shape::STILL, true),
        ("appointed-tiny", Shape { restarts: 1, ..Shape::STILL }, false),
    ];

    /// The model with one of these names, or with one of [`Shape::NAMED`].
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let Some(&(_, shape, has_rival)) = Self::APPOINTING.iter().find(|it| it.0 == name) else {
            return Shape::named(name).map(Self::new);
        };
        Some(Self { rules: RulesNumber::NEWEST, has_rival, ..Self::new(shape) })
    }

    /// Creates the model of a group.
    #[must_use]
    pub fn new(shape: Shape) -> Self {
        Self {
            shape,
            rules: RulesNumber::FIRST,
            has_rival: false,
            members: Numbered::new(),
            facts: Vec::new(),
            entries: Numbered::new(),
            happens: Numbered::new(),
            effects: Numbered::new(),
            sent: Numbered::new(),
            sent_to: Vec::new(),
            charters: Numbered::new(),
            learns: Vec::new(),
            reports: Numbered::new(),
            pasts: Numbered::new(),
            outcomes: Cache::new(),
            additions: Cache::new(),
            removals: Cache::new(),
            answers: Cache::new(),
            executed: Cache::new(),
            seen: Seen::default(),
        }
    }

    /// What has occurred so far.
    #[must_use]
    pub const fn seen(&self) -> Seen {
        self.seen
    }

    /// Checks that every message which was removed as ignored changes nothing in any member state that
    /// ignores it. Returns the number of such pairs.
    ///
    /// # Errors [`Broken`] if a message would have changed its receiver.
    pub fn ignored_messages_change_nothing(&self) -> Result<usize, Broken> {
        let mut pairs = 0;
        for member in (0..self.members.len()).map(|number| self.members.get(number as u32)) {
            for happens in (0..self.happens.len()).map(|number| self.happens.get(number as u32)) {
                let Happens::Receive(envelope) = happens else { continue };
                if envelope.to != member.me() || !member.ignores(envelope) {
                    continue;
                }
                let taken = member.after(happens, None)?;
                if taken.is_none_or(|it| it.member != *member || it.effects != Effects::default()) {
                    let how = format!("n{} is changed by {envelope:?}", member.me());
                    return Err(Broken { law: "ignored messages", how });
                }
                pairs += 1;
            }
        }
        Ok(pairs)
    }

    fn number_member(&mut self, member: Member) -> u32 {
        let facts = Facts::of(&member, &mut self.entries);
        let (number, is_new) = self.members.number(member);
        if is_new {
            self.facts.push(facts);
        }
        number
    }

    fn number_charter(&mut self, charter: Rules) -> u32 {
        let (number, is_new) = self.charters.number(charter);
        if is_new {
            let charter = Box::new(self.charters.get(number).clone());
            self.learns.push(self.happens.number(Happens::Learn(charter)).0);
        }
        number
    }

    fn number_sent(&mut self, messages: Vec<u32>) -> u32 {
        let (number, is_new) = self.sent.number(messages);
        if is_new {
            let mut to = <[Vec<u32>; MEMBERS]>::default();
            for &message in self.sent.get(number) {
                to[self.envelope(message).to.position()].push(message);
            }
            self.sent_to.push(to);
        }
        number
    }

    fn envelope(&self, message: u32) -> &Envelope {
        match self.happens.get(message) {
            Happens::Receive(envelope) => envelope,
            other => unreachable!("only messages are sent: {other:?}"),
        }
    }

    fn outcome(&mut self, member: u32, happens: u32, kept: Option<u8>) -> Outcome {
        let step = happens << 3 | kept.map_or(0, |kept| u32::from(kept) + 1);
        if let Some(outcome) = self.outcomes.get(member, step) {
            return outcome;
        }
        let (number, before) = (member, self.members.get(member));
        let happens = self.happens.get(happens);
        let is_fetched = matches!(happens, Happens::Fetched(..));
        let outcome = match before.after(happens, kept) {
            Err(_) => Outcome::Breaks,
            Ok(None) => Outcome::Impossible,
            Ok(Some(Taken { member, mut effects, writes })) => {
                if let Happens::Receive(envelope) = happens
                    && self.shape.breaks_silence
                {
                    effects.messages.extend(before.false_acknowledgement(envelope));
                }
                let effects = self.number_effects(member.me(), effects);
                let member = self.number_member(member);
                let [was, is] = [number, member].map(|it| &self.facts[it as usize]);
                self.seen.record(was, is, is_fetched);
                Outcome::Then { member, effects, writes }
            }
        };
        self.outcomes.put(number, step, outcome);
        outcome
    }

    fn number_effects(&mut self, me: Slot, effects: Effects) -> u32 {
        let messages = effects.messages.into_iter();
        let messages = messages.map(|it| self.happens.number(Happens::Receive(it)).0).collect();
        let report = effects.report.map(|it| self.reports.number((me, it)).0);
        self.effects.number(NumberedEffects { messages, report }).0
    }

    /// Adds new messages to the messages that a member has sent.
    fn add(&mut self, sent: u32, effects: u32) -> u32 {
        if let Some(sum) = self.additions.get(sent, effects) {
            return sum;
        }
        let mut messages = self.sent.get(sent).clone();
        messages.extend(&self.effects.get(effects).messages);
        messages.sort_unstable();
        messages.dedup();
        let sum = self.number_sent(messages);
        self.additions.put(sent, effects, sum);
        sum
    }

    /// Removes the messages that a member ignores from now on.
    fn remove_ignored(&mut self, sent: u32, receiver: u32) -> u32 {
        if self.shape.breaks_silence {
            return sent;
        }
        if let Some(rest) = self.removals.get(sent, receiver) {
            return rest;
        }
        let member = self.members.get(receiver);
        let is_live = |number: &u32| {
            let envelope = self.envelope(*number);
            envelope.to != member.me() || !member.ignores(envelope)
        };
        let messages = self.sent.get(sent).iter().copied().filter(is_live).collect();
        let rest = self.number_sent(messages);
        self.removals.put(sent, receiver, rest);
        rest
    }

    /// The charter after a report.
    fn execute(&mut self, charter: u32, report: u32) -> u32 {
        if let Some(next) = self.executed.get(charter, report) {
            return next;
        }
        let mut next = self.charters.get(charter).clone();
        let (member, decree) = self.reports.get(report);
        next.apply_for(client_of(*member), POSITION, decree);
        let next = self.number_charter(next);
        self.executed.put(charter, report, next);
        next
    }

    /// The answer of a member to another one that lacks entries.
    fn answer(&mut self, member: u32, to: u32) -> Option<u32> {
        if let Some(answer) = self.answers.get(member, to) {
            return answer;
        }
        let asking = self.members.get(to);
        let answer = asking
            .asks
            .and_then(|(_, request)| self.members.get(member).answer(asking.me(), request));
        let answer = answer.map(|it| self.happens.number(it).0);
        self.answers.put(member, to, answer);
        answer
    }

    /// The possible steps of a member, except deliveries of messages.
    fn own_steps(&mut self, state: &State, at: usize, into: &mut Vec<u32>) {
        let number = state.members[at];
        let (can, past) = (self.facts[number as usize].can, *self.pasts.get(state.past));
        if can.open && self.charters.get(state.charter).opening().epoch > 0 {
            into.push(self.learns[state.charter as usize]);
        }
        if can.close {
            into.push(self.learns[0]);
        }
        if can.submit && past.commands > 0 {
            let first = 1 + u8::from(self.shape.has_second_leader);
            let number = self.shape.commands - past.commands + first;
            into.push(self.happens.number(Happens::Submit(number.into())).0);
        }
        if self.has_rival
            && let Some(it) = self.members.get(number).challenge()
        {
            into.push(self.happens.number(Happens::Receive(it)).0);
        }
        if can.campaign {
            into.push(self.happens.number(Happens::Tick).0);
        }
        for other in SLOTS.filter(|other| can.fetch && *other != at) {
            let answer = self.answer(state.members[other], number);
            into.extend(answer.filter(|it| !into.contains(it)));
        }
    }
}

/// The position of decrees. It matters only for the critical command.
const POSITION: Position =
    Position { entry: EntryId::new(Term::ZERO, Index::new(1)), stamp: Stamp::ZERO };

impl Model for Group {
    type State = State;
    type Action = Action;

    fn initial(&mut self) -> Vec<State> {
        let mut charter = member::founded(self.rules);
        charter.apply_for(ClientId::new(7), POSITION, &Decree::Critical(ledger::CRITICAL));
        let charter = self.number_charter(charter);
        let nothing = self.number_sent(Vec::new());
        self.effects.number(NumberedEffects::default());
        let Shape { commands, restarts, .. } = self.shape;
        let mut past = Past::new(commands, restarts);
        let (members, in_flight) = start::begin(&self.shape, self.rules);
        let mut state = State { members: [0; MEMBERS], sent: [nothing; MEMBERS], charter, past: 0 };
        for member in members {
            let me = member.me();
            let messages = in_flight.iter().filter(|it| it.from == me).cloned().collect();
            let effects = self.number_effects(me, Effects { messages, report: None });
            state.sent[me.position()] = self.add(nothing, effects);
            state.members[me.position()] = self.number_member(member);
            let facts = &self.facts[state.members[me.position()] as usize];
            past.commit(facts).expect("the first steps violate no invariant");
        }
        (state.past, _) = self.pasts.number(past);
        vec![state]
    }

    fn actions(&mut self, state: &State, into: &mut Vec<Action>) {
        let may_crash = self.pasts.get(state.past).restarts > 0;
        let mut steps = Vec::new();
        for at in SLOTS {
            steps.clear();
            self.own_steps(state, at, &mut steps);
            let sent = state.sent.iter().flat_map(|sent| &self.sent_to[*sent as usize][at]);
            steps.extend(sent);
            let act = |happens, kept| Action { member: at as u8, kept, happens };
            for &happens in &steps {
                into.push(act(happens, None));
                if may_crash
                    && let Outcome::Then { writes, .. } =
                        self.outcome(state.members[at], happens, None)
                {
                    into.extend((0..writes).map(|kept| act(happens, Some(kept))));
                }
            }
            if may_crash {
                into.push(act(self.happens.number(Happens::Restart).0, None));
            }
        }
    }

    fn apply(&mut self, state: &State, action: Action) -> Result<Option<State>, Broken> {
        let Action { member: at, kept, happens } = action;
        let (at, mut next) = (usize::from(at), *state);
        let before = state.members[at];
        let (member, effects) = match self.outcome(before, happens, kept) {
            Outcome::Impossible => return Ok(None),
            Outcome::Then { member, effects, .. } => (member, effects),
            Outcome::Breaks => {
                let taken = self.members.get(before).after(self.happens.get(happens), kept);
                return taken.map(|_| None);
            }
        };
        if effects > 0 {
            next.sent[at] = self.add(state.sent[at], effects);
            for receiver in state.members {
                next.sent[at] = self.remove_ignored(next.sent[at], receiver);
            }
            if let Some(report) = self.effects.get(effects).report {
                next.charter = self.execute(state.charter, report);
            }
        }
        if member != before {
            next.members[at] = member;
            for sent in &mut next.sent {
                *sent = self.remove_ignored(*sent, member);
            }
        }
        let (mut past, happens) = (*self.pasts.get(state.past), self.happens.get(happens));
        past.commands -= u8::from(matches!(happens, Happens::Submit(_)));
        past.restarts -= u8::from(kept.is_some() || *happens == Happens::Restart);
        past.commit(&self.facts[member as usize])?;
        (next.past, _) = self.pasts.number(past);
        Ok(Some(next))
    }

    fn check(&mut self, state: &State) -> Result<(), Broken> {
        let facts = state.members.map(|it| self.facts[it as usize]);
        laws::hold(&facts, self.pasts.get(state.past))
    }

    fn story(&mut self, from: &State, path: &[Action]) -> String {
        let (mut members, mut story) = (from.members, String::new());
        for (&Action { member, kept, happens }, number) in path.iter().zip(1..) {
            let now = &mut members[usize::from(member)];
            let before = self.members.get(*now);
            event_log::describe(&mut story, number, before, self.happens.get(happens), kept);
            if let Outcome::Then { member, .. } = self.outcome(*now, happens, kept) {
                *now = member;
            }
        }
        story
    }

    fn conclude(&mut self) -> Result<(), Broken> {
        self.ignored_messages_change_nothing().map(|_| ())
    }

    fn bytes(&self) -> usize {
        self.members.bytes()
            + self.sent.bytes()
            + self.pasts.bytes()
            + self.outcomes.bytes()
            + self.additions.bytes()
            + self.removals.bytes()
    }
}
