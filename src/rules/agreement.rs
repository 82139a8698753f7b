//! How the members of a group agree to raise its [`Edition`]. `Member` and every kind of server use this machine.
//!
//! 1. While its program knows more than the state has, a member asks all others what they know. A member that does not answer holds
//!    the group back, except in a [new group of boards](founders).
//! 2. A member that has heard from all in two rounds in a row sends a *decree* with the most that all know.
//! 3. In a Raft group the leader appends the command that raises the edition, once it has a decree. Where members may lie, the
//!    command is a request that is valid only with the signed decrees of `f + 1` members. One of them is correct, so no
//!    liar can put anything into a log that a correct member cannot read.
//!
//! Until the raise, everything that travels in the log or is stored has the form that the older program reads.
//!
//! **Rejected designs**
//!
//! - *Decrees as separate requests to the council.* One liar could put its decree into the order while a correct member still runs a
//!   program that cannot read it.

mod founders;
#[cfg(test)]
mod tests;

pub use super::edition::{Edition, NO_CEILING, Numbers, ceiling_in};

use super::{Policy, RulesNumber};
use crate::bounded::{List, Map};
use crate::id::{Members, Slot};
use crate::limits::{IS_INLINE, MOST};
use crate::quorum;
use crate::time::{Instant, Span};
use founders::{Founders, RoundEnd};

/// For so many rounds without an answer of some member, a raise is still expected.
const PATIENCE: u32 = 3;
/// After so many rounds in which it was expected, it is overdue. A liar can keep it expected for ever.
const LONGEST_WAIT: u32 = 12;

/// How many times its usual length a round lasts at most, if answers are late.
const LONGEST_ROUND: u64 = 16;

/// A message between members. It may be lost. `P` is a signature, if members may lie.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Message<P> {
    /// Asks what the receiver knows.
    Question {
        /// The number of the sender's round.
        round: u64,
    },
    /// The answer to that.
    Answer {
        /// From the question.
        round: u64,
        /// The most to which the sender agrees.
        knows: Numbers,
    },
    /// The edition may be raised.
    Decree {
        /// To this.
        to: Numbers,
        /// The sender's signature.
        proof: P,
    },
}

crate::impl_codec!(enum Message<P> {
    0 => Question { round },
    1 => Answer { round, knows },
    2 => Decree { to, proof },
});

/// The group, as this member knows it at present.
#[derive(Clone, Copy, Debug)]
pub struct Group {
    /// What the state has.
    pub edition: Edition,
    /// All that receive the log.
    pub members: Members,
    /// The members that vote.
    pub voters: Members,
    /// How many of them the group needs to go on.
    pub quorum: usize,
    /// The usual length of a round.
    pub round: Span,
}

/// What [`Agreement::settle`] has found.
#[derive(Debug)]
pub struct Settled<P> {
    /// What to send to all other members.
    pub messages: List<Message<P>, 2>,
    /// The state's rules number, if that has risen.
    pub risen: Option<RulesNumber>,
}

/// An edition that enough members have decreed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Raise<P> {
    /// The edition.
    pub to: Edition,
    /// Those members, with their signatures.
    pub proofs: Map<Slot, P, { MOST.members }>,
}

/// How far a group has come, as one member sees it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Standing {
    /// What the state has.
    pub edition: Edition,
    /// The most to which this member agrees.
    pub known: Edition,
    /// The members that hold each part back.
    pub held_by: HeldBy,
}

/// For each part of an edition, the members that have not agreed to a higher one.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[expect(missing_docs, reason = "these are the parts")]
pub struct HeldBy {
    pub rules: Members,
    pub version: Members,
    pub state_limit: Members,
}

type Answers = Map<Slot, Edition, { MOST.members }>;

/// One question to all members, and what has come of it.
///
/// A member's answer counts only with its answer in the round before. All members then knew the rules when this round
/// began. With one answer each, a member could return to an older program before the last one was upgraded.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Round {
    number: u64,
    length: Span,
    ends: Instant,
    answers: Answers,
    /// The answers of the round before.
    before: Answers,
    /// The members that have answered an earlier question in this round.
    late: Members,
    /// The members whose decree was checked. A liar can cost one check of a signature in each round.
    checked: Members,
    has_decreed: bool,
    has_raised: bool,
}

impl Round {
    /// The length of the next round. It doubles while a member's answers take longer than a round, or they would never count.
    fn next_length(&self, usual: Span) -> Span {
        let is_too_short = self.late.iter().any(|it| self.answers.get(&it).is_none());
        let length = if is_too_short { self.length.times(2) } else { self.length };
        length.min(usual.times(LONGEST_ROUND)).max(usual)
    }

    /// The highest value of one part that `needed` of these members have answered in both rounds.
    fn known_by<T: Ord>(&self, asked: Members, needed: usize, part: fn(Edition) -> T) -> Option<T> {
        let twice = |it: Slot| Some(part(self.answers.get(&it)?.meet(*self.before.get(&it)?)));
        let all = || asked.iter().filter_map(twice);
        all().filter(|least| all().filter(|it| it >= least).count() >= needed).max()
    }

    /// The lowest ceiling of the members, except those that the liars may have named. A member that is silent in both rounds
    /// may still need the group's ceiling, so only a higher limit of the state lifts it without that member's answer.
    fn ceiling(&self, group: &Group, liars: usize, raises_limit: bool) -> Option<u32> {
        let latest = |it: Slot| self.answers.get(&it).or(self.before.get(&it)).map(|it| it.ceiling);
        let all = || group.members.iter().filter_map(latest);
        let lowest = all().filter(|most| all().filter(|it| it <= most).count() > liars).min()?;
        let may_lift = raises_limit || all().count() == group.members.len();
        Some(if may_lift { lowest } else { lowest.min(group.edition.ceiling) })
    }
}

/// A member's decree. It counts for two rounds, because members may return to an older program afterwards.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Decree<P> {
    to: Edition,
    proof: P,
    until: Instant,
}

/// One member's part in the agreement.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Agreement<P> {
    me: Slot,
    policy: Policy,
    /// The most that this member can work with.
    most: Edition,
    has_liars: bool,
    /// If the ceiling follows from the limit of the state: the bytes of a snapshot beside that state.
    around_state: Option<u32>,
    /// Whether the state has no room for what a raise adds.
    lacks_room: bool,
    /// What the state had at the last call of [`settle`](Self::settle).
    edition: Edition,
    /// `None` unless this member wants more.
    round: Option<Round>,
    decrees: Map<Slot, Decree<P>, { MOST.members }>,
    /// As of the last round.
    held_by: HeldBy,
    /// In how many rounds in a row the version was held back. An answer with the present version counts for all patience.
    held_for: u32,
    /// In how many rounds a higher version was expected.
    expected_for: u32,
    /// The members that have sent anything.
    heard: Members,
    founders: Founders,
    /// The leader, if this is a new group of boards.
    first_leader: Option<Slot>,
}

impl<P: Clone> Agreement<P> {
    /// For a program with the newest rules and version 1.
    #[must_use]
    pub fn new(me: Slot, policy: Policy) -> Self {
        Self {
            me,
            policy,
            most: RulesNumber::NEWEST.into(),
            has_liars: false,
            around_state: None,
            lacks_room: false,
            edition: Edition::default(),
            round: None,
            decrees: Map::new(),
            held_by: HeldBy::default(),
            held_for: 0,
            expected_for: 0,
            heard: Members::NONE,
            founders: Founders::default(),
            first_leader: None,
        }
    }

    /// The same for a member that agrees to no higher rules than these.
    #[must_use]
    pub const fn up_to(mut self, rules: RulesNumber) -> Self {
        self.most.rules = rules;
        self
    }

    /// The same for a program with this version of the application.
    #[must_use]
    pub const fn of_version(mut self, version: u32) -> Self {
        self.most.version = version;
        self
    }

    /// The same for a member that asks for this limit of the state.
    #[must_use]
    pub const fn with_state_limit(mut self, bytes: u32) -> Self {
        self.most.state_limit = bytes;
        self
    }

    /// The same for a member that has room for a state of so many bytes.
    #[must_use]
    pub const fn with_ceiling(mut self, bytes: u32) -> Self {
        self.most.ceiling = bytes;
        self
    }

    /// The same for a group whose ceiling follows from its limit of the state. A snapshot has so many bytes beside the state.
    #[must_use]
    pub const fn with_ceiling_below_limit(mut self, around_state: u32) -> Self {
        self.around_state = Some(around_state);
        self
    }

    /// The same for a group in which `f` members may answer with a false ceiling.
    #[must_use]
    pub const fn among_liars(mut self) -> Self {
        self.has_liars = true;
        self
    }

    /// Forgets all answers and decrees, because the slots have other owners now.
    pub fn renumber(&mut self, me: Slot) {
        let Self { most, has_liars, around_state, edition, policy, .. } = *self;
        *self = Self { most, has_liars, around_state, edition, ..Self::new(me, policy) };
    }

    /// Says that the programs of all members know this edition, and that no higher one is wanted. So no silent member holds it back.
    pub const fn allow(&mut self, most: Edition) {
        self.most = most;
        self.policy = Policy::Force;
    }

    /// Says whether the state has room for what a raise adds to it. Without room, this member decrees and submits only a forced raise.
    #[inline]
    pub const fn note_room(&mut self, has_room: bool) {
        self.lacks_room = !has_room;
    }

    /// Names the leader, if this is a [new group of boards](founders) that has applied no client's command.
    #[inline]
    pub(crate) const fn note_first_leader(&mut self, leader: Option<Slot>) {
        self.first_leader = leader;
    }

    /// Notes that a member has sent a message of Raft. Only boards need that.
    #[inline]
    pub(crate) const fn note_running(&mut self, from: Slot) {
        if IS_INLINE {
            self.founders.note_running(from);
        }
    }

    /// Whether the commands of a new group of boards should wait for the raise of its rules.
    pub(crate) fn is_awaited(&self) -> bool {
        self.knows().rules > self.edition.rules && self.founders.are_awaited()
    }

    fn waits_for_room(&self) -> bool {
        self.lacks_room && self.policy != Policy::Force
    }

    /// The most to which this member agrees.
    fn knows(&self) -> Edition {
        if self.policy == Policy::Keep {
            Edition { ceiling: self.most.ceiling, ..self.edition }
        } else {
            self.most.join(self.edition)
        }
    }

    /// Whether [`settle`](Self::settle) has nothing to do while the state has this edition.
    #[must_use]
    #[inline]
    pub fn is_settled(&self, edition: Edition) -> bool {
        self.edition == edition && (self.most == edition || !self.knows().exceeds(edition))
    }

    /// When to call [`settle`](Self::settle) even if nothing happens.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.round.as_ref().map(|it| it.ends)
    }

    /// Takes the message of another member, and returns the answer to it. `is_valid` checks the signature of a decree.
    pub fn hear(
        &mut self,
        now: Instant,
        from: Slot,
        message: Message<P>,
        is_valid: &dyn Fn(Edition, &P) -> bool,
    ) -> Option<Message<P>> {
        if !self.heard.contains(from) {
            // The members of a new group may start one by one.
            self.heard = self.heard.with(from);
            self.held_for = 0;
        }
        let own = self.knows();
        if IS_INLINE {
            // A member asks or decrees only if it wants more than the group has.
            let objects = matches!(&message, Message::Answer { knows, .. } if knows.rules < own.rules.number());
            self.founders.note_word(from, !objects);
        }
        match (message, &mut self.round) {
            (Message::Question { round }, _) => {
                return Some(Message::Answer { round, knows: own.into() });
            }
            (Message::Answer { round, knows }, Some(present)) if round == present.number => {
                let rules = knows.rules.min(RulesNumber::NEWEST.number());
                // There is a place for each slot.
                let _ = present.answers.insert(from, Numbers { rules, ..knows }.known()?);
            }
            (Message::Answer { .. }, Some(present)) => present.late = present.late.with(from),
            (Message::Decree { to, proof }, Some(round)) if !round.checked.contains(from) => {
                round.checked = round.checked.with(from);
                // A node of a cluster may raise a group to higher rules than it would ask for.
                let most = Edition { rules: RulesNumber::NEWEST, ..own };
                let to = to.known().filter(|to| !to.exceeds(most) && is_valid(*to, &proof))?;
                let until = now.after(round.length.times(2));
                let _ = self.decrees.insert(from, Decree { to, proof, until });
            }
            _ => {}
        }
        None
    }

    /// Follows the state and the time. `sign` signs this member's decree.
    pub fn settle(
        &mut self,
        now: Instant,
        group: Group,
        sign: &dyn Fn(Edition) -> P,
    ) -> Settled<P> {
        let risen = Some(group.edition.rules).filter(|it| *it > self.edition.rules);
        if group.edition.version > self.edition.version {
            self.expected_for = 0;
        }
        self.edition = group.edition;
        self.decrees.retain(|from, it| {
            it.to.exceeds(group.edition) && now < it.until && group.members.contains(*from)
        });
        if !self.knows().exceeds(self.edition) {
            self.round = None;
            self.held_by = HeldBy::default();
            return Settled { messages: List::new(), risen };
        }
        let question = self.begin_round(now, &group);
        let decree = self.decree(now, &group, sign);
        Settled { messages: List::first_of(question.into_iter().chain(decree)), risen }
    }

    /// Asks all members anew, if the last round is over.
    fn begin_round(&mut self, now: Instant, group: &Group) -> Option<Message<P>> {
        let last = match &self.round {
            Some(it) if now < it.ends => return None,
            _ => self.round.take(),
        };
        if let Some(last) = &last {
            self.note_who_holds_back(&last.answers, group);
        }
        // Rises with every round, because rounds begin at different times.
        let number = now.as_micros();
        let mut answers = Answers::new();
        let _ = answers.insert(self.me, self.knows());
        let length = last.as_ref().map_or(group.round, |it| it.next_length(group.round));
        self.round = Some(Round {
            number,
            length,
            ends: now.after(length),
            answers,
            before: last.map(|it| it.answers).unwrap_or_default(),
            ..Round::default()
        });
        Some(Message::Question { round: number })
    }

    fn note_who_holds_back(&mut self, answers: &Answers, group: &Group) {
        let others = |agrees: &dyn Fn(&Edition) -> bool| {
            group.members.iter().filter(|it| !answers.get(it).is_some_and(agrees)).collect()
        };
        self.held_by = HeldBy {
            rules: others(&|it| it.rules > group.edition.rules),
            version: others(&|it| it.version > group.edition.version),
            state_limit: others(&|it| it.state_limit > group.edition.state_limit),
        };
        if IS_INLINE {
            let is_decreed = self.decreed_by(self.liars(group).saturating_add(1)).is_some();
            let could_decree = self.first_leader.is_some() && answers.len() >= group.quorum;
            self.founders.end_round(RoundEnd {
                leads: self.first_leader == Some(self.me),
                was_in_vain: could_decree && !is_decreed,
            });
        }
        // Without a quorum no command waits for the raise.
        let counts = answers.len() >= group.quorum && self.held_for < PATIENCE;
        self.expected_for = self.expected_for.saturating_add(counts.into());
        self.held_for = match self.held_by.version {
            Members::NONE => 0,
            some if some.iter().any(|it| answers.get(&it).is_some()) => PATIENCE,
            _ => self.held_for.saturating_add(1),
        };
    }

    /// What all members have answered, or a quorum if the raise is forced.
    fn agreed(&self, round: &Round, group: &Group) -> Option<Edition> {
        let (asked, needed) = match self.policy {
            Policy::Force => (group.voters, group.quorum),
            _ => (group.members, group.members.len()),
        };
        let state_limit =
            round.known_by(asked, needed, |it| it.state_limit)?.min(self.most.state_limit);
        let raises_limit = state_limit > group.edition.state_limit;
        Some(Edition {
            rules: round.known_by(asked, needed, |it| it.rules)?,
            version: round.known_by(asked, needed, |it| it.version)?.min(self.most.version),
            state_limit,
            ceiling: match self.around_state {
                Some(around) if raises_limit => ceiling_in(state_limit, around),
                Some(_) => group.edition.ceiling,
                None => round.ceiling(group, self.liars(group), raises_limit)?,
            },
        })
    }

    /// The rules and the ceiling of a [new group of boards](founders) with a silent founder. The version and the limit wait for that founder.
    fn agreed_in_new_group(&self, round: &Round, group: &Group) -> Option<Edition> {
        let leader = self.first_leader.filter(|_| IS_INLINE)?;
        let rules = self.knows().rules;
        let agreeing = round.answers.iter().filter(|it| it.1.rules >= rules);
        let agreeing: Members = agreeing.map(|it| *it.0).collect();
        let may_go_ahead = if leader == self.me {
            self.founders.may_go_ahead(agreeing)
        } else {
            self.decrees.get(&leader).is_some() && self.founders.has_no_objection()
        };
        let has_quorum = agreeing.shared(group.voters).len() >= group.quorum;
        let ceiling = round.ceiling(group, self.liars(group), false)?;
        (may_go_ahead && has_quorum).then_some(Edition { rules, ceiling, ..group.edition })
    }

    const fn liars(&self, group: &Group) -> usize {
        if self.has_liars { quorum::liars(group.members.len()) } else { 0 }
    }

    /// This member's decree, once in a round, if the answers allow a higher edition.
    fn decree(
        &mut self,
        now: Instant,
        group: &Group,
        sign: &dyn Fn(Edition) -> P,
    ) -> Option<Message<P>> {
        let round = self.round.as_ref().filter(|it| !it.has_decreed && !self.waits_for_room())?;
        let agreed =
            self.agreed(round, group).or_else(|| self.agreed_in_new_group(round, group))?;
        let to = Some(agreed.join(group.edition)).filter(|it| it.exceeds(group.edition))?;
        let round = self.round.as_mut()?;
        round.has_decreed = true;
        let signed = self.decrees.get(&self.me).filter(|it| it.to == to);
        let proof = signed.map_or_else(|| sign(to), |it| it.proof.clone());
        let until = now.after(round.length.times(2));
        let _ = self.decrees.insert(self.me, Decree { to, proof: proof.clone(), until });
        Some(Message::Decree { to: to.into(), proof })
    }

    fn signers(&self, to: Edition) -> impl Iterator<Item = (&Slot, &Decree<P>)> {
        self.decrees.iter().filter(move |(_, it)| it.to == to)
    }

    /// The highest edition that `needed` members have decreed.
    fn decreed_by(&self, needed: usize) -> Option<Edition> {
        let editions = self.decrees.values().map(|it| it.to);
        editions.filter(|to| self.signers(*to).count() >= needed).max()
    }

    /// That edition with its proofs. Returns it once in a round, so the host submits the command again if it was lost. Call
    /// [`settle`](Self::settle) before.
    pub fn take_raise(&mut self, needed: usize) -> Option<Raise<P>> {
        let to = self.decreed_by(needed).filter(|_| !self.waits_for_room())?;
        self.round.as_mut().filter(|it| !it.has_raised)?.has_raised = true;
        let mut proofs = Map::new();
        for (slot, decree) in self.signers(to).take(needed) {
            let _ = proofs.insert(*slot, decree.proof.clone());
        }
        Some(Raise { to, proofs })
    }

    /// Whether the version is about to rise above this one, as far as this member knows.
    #[must_use]
    pub fn expects_more_than(&self, version: u32) -> bool {
        self.knows().version > version && self.held_for < PATIENCE
    }

    /// Whether that is so, and has not been so for too long.
    #[must_use]
    pub fn expects_soon(&self, version: u32) -> bool {
        self.expects_more_than(version) && self.expected_for < LONGEST_WAIT
    }

    /// What to show to operators while the state has this edition.
    #[must_use]
    pub fn standing(&self, edition: Edition) -> Standing {
        let holders = |is_behind: bool, others: Members| match is_behind {
            false => Members::NONE,
            true if self.policy == Policy::Keep => Members::only(self.me),
            true if others.is_empty() && self.waits_for_room() => Members::only(self.me),
            true => others,
        };
        let HeldBy { rules, version, state_limit } = self.held_by;
        let held_by = HeldBy {
            rules: holders(edition.rules < self.most.rules, rules),
            version: holders(edition.version < self.most.version, version),
            state_limit: holders(edition.state_limit < self.most.state_limit, state_limit),
        };
        Standing { edition, known: self.knows().join(edition), held_by }
    }
}
