//! The questions, answers and decrees by which members agree on a rules number. Every kind of node uses this machine.

use crate::service::rules::Policy;
use crate::signing::Signature;
use crate::sorted::SortedMap;
use quorate::id::{Members, Slot};
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Span};
use serde::{Deserialize, Serialize};

/// Begins every message. Version 0.1.0 ignores bytes that begin like this.
const MARK: &[u8] = b"rules number";

/// The shortest round. An upgrade can last for days, and members ask in each round.
const SHORTEST_ROUND: Span = Span::millis(500);

/// Whether these bytes are meant as a [`Message`].
pub(crate) fn is_meant(bytes: &[u8]) -> bool {
    bytes.starts_with(MARK)
}

/// A message between members. It may be lost. The numbers are plain, because a peer may know higher ones than this program.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    /// Asks which rules the receiver knows.
    Question { round: u64 },
    /// The highest number to which the sender agrees.
    Answer { round: u64, knows: u8 },
    /// The number may be raised. Signed if members may lie.
    Decree { to: u8, signature: Option<Signature> },
}

impl Message {
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        // Cannot fail, because every field can be encoded.
        postcard::to_extend(&self, MARK.to_vec()).unwrap_or_default()
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(MARK)?).ok()
    }
}

/// The group, as this member knows it at present.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Group {
    /// The number that the state has.
    pub(crate) rules: RulesNumber,
    /// All that receive the log.
    pub(crate) members: Members,
    /// The members that vote, and how many of them the group needs to go on.
    pub(crate) voters: Members,
    pub(crate) quorum: usize,
    /// A time within which a member that runs answers.
    pub(crate) timeout: Span,
}

/// One question to all members, and what has come of it.
///
/// A member's answer counts only with its answer in the round before. All members then knew the rules when this round
/// began. With one answer each, a member could return to an older program before the last one was upgraded.
#[derive(Clone, Debug, Default)]
struct Round {
    number: u64,
    length: Span,
    ends: Instant,
    answers: SortedMap<Slot, u8>,
    /// The answers of the round before.
    before: SortedMap<Slot, u8>,
    /// The members whose decree was checked. A liar can cost one check of a signature in each round.
    checked: Members,
    has_decreed: bool,
    has_raised: bool,
}

/// A member's decree. It counts for two rounds, because members may return to an older program afterwards.
#[derive(Clone, Copy, Debug)]
struct Decree {
    to: RulesNumber,
    signature: Option<Signature>,
    until: Instant,
}

/// Members that have decreed, each with its signature if members may lie.
type Signers = Vec<(Slot, Option<Signature>)>;

/// One member's part in the agreement.
#[derive(Clone, Debug)]
pub(crate) struct Agreement {
    me: Slot,
    policy: Policy,
    /// The highest number that this member can work with.
    most: RulesNumber,
    /// The number of the state at the last call of [`settle`](Self::settle).
    rules: RulesNumber,
    /// `None` unless this member wants a higher number.
    round: Option<Round>,
    decrees: SortedMap<Slot, Decree>,
    /// The members that did not agree to a higher number in the last round.
    held_by: Members,
}

impl Agreement {
    pub(crate) fn new(me: Slot, policy: Policy) -> Self {
        let (decrees, held_by) = (SortedMap::new(), Members::NONE);
        Self {
            me,
            policy,
            most: RulesNumber::NEWEST,
            rules: RulesNumber::FIRST,
            round: None,
            decrees,
            held_by,
        }
    }

    pub(crate) fn up_to(self, most: RulesNumber) -> Self {
        Self { most, ..self }
    }

    /// Forgets all answers and decrees, because the slots have other owners now.
    pub(crate) fn renumber(&mut self, me: Slot) {
        *self = Self { most: self.most, rules: self.rules, ..Self::new(me, self.policy) };
    }

    /// Says that the programs of all members know this number, and that no higher one is wanted. So no silent member holds it back.
    pub(crate) const fn allow(&mut self, most: RulesNumber) {
        (self.most, self.policy) = (most, Policy::Force);
    }

    /// The highest number to which this member agrees.
    fn knows(&self) -> RulesNumber {
        if self.policy == Policy::Keep { self.rules } else { self.most.max(self.rules) }
    }

    /// Whether [`settle`](Self::settle) has nothing to do while the state has this number.
    pub(crate) fn is_settled(&self, rules: RulesNumber) -> bool {
        self.rules == rules && self.knows() == rules
    }

    /// When to call [`settle`](Self::settle) even if nothing happens.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.round.as_ref().map(|it| it.ends)
    }

    /// Takes the message of another member, and returns the answer to it. `is_valid` checks the signature of a decree.
    pub(crate) fn hear(
        &mut self,
        now: Instant,
        from: Slot,
        message: Message,
        is_valid: &dyn Fn(RulesNumber, Option<Signature>) -> bool,
    ) -> Option<Message> {
        match (message, &mut self.round) {
            (Message::Question { round }, _) => {
                return Some(Message::Answer { round, knows: self.knows().number() });
            }
            (Message::Answer { round, knows }, Some(present)) if round == present.number => {
                present.answers.insert(from, knows);
            }
            (Message::Decree { to, signature }, Some(round)) if !round.checked.contains(from) => {
                round.checked = round.checked.with(from);
                let to = RulesNumber::new(to).filter(|to| is_valid(*to, signature))?;
                let until = now.after(round.length.times(2));
                self.decrees.insert(from, Decree { to, signature, until });
            }
            _ => {}
        }
        None
    }

    /// Follows the state and the time. Returns what to send to all other members, and the state's number if that has risen.
    /// `sign` signs this member's decree.
    pub(crate) fn settle(
        &mut self,
        now: Instant,
        group: Group,
        sign: &dyn Fn(RulesNumber) -> Option<Signature>,
    ) -> (Vec<Message>, Option<RulesNumber>) {
        let risen = Some(group.rules).filter(|it| *it > self.rules);
        self.rules = group.rules;
        self.decrees.retain(|from, it| {
            it.to > group.rules && now < it.until && group.members.contains(*from)
        });
        if self.knows() == self.rules {
            (self.round, self.held_by) = (None, Members::NONE);
            return (Vec::new(), risen);
        }
        let question = self.begin_round(now, &group);
        let decree = self.decree(now, &group, sign);
        (question.into_iter().chain(decree).collect(), risen)
    }

    /// Asks all members anew, if the last round is over.
    fn begin_round(&mut self, now: Instant, group: &Group) -> Option<Message> {
        if let Some(last) = &self.round {
            if now < last.ends {
                return None;
            }
            let agrees = |it: &Slot| last.answers.get(it) > Some(&group.rules.number());
            self.held_by = group.members.iter().filter(|it| !agrees(it)).collect();
        }
        // Rises with every round, because rounds begin at different times.
        let number = now.as_micros();
        let length = group.timeout.max(SHORTEST_ROUND);
        let answers = [(self.me, self.knows().number())].into();
        let ends = now.after(length);
        let before = self.round.take().map(|it| it.answers).unwrap_or_default();
        self.round = Some(Round { number, length, ends, answers, before, ..Round::default() });
        Some(Message::Question { round: number })
    }

    /// This member's decree, once in a round, if the answers allow a higher number.
    fn decree(
        &mut self,
        now: Instant,
        group: &Group,
        sign: &dyn Fn(RulesNumber) -> Option<Signature>,
    ) -> Option<Message> {
        let round = self.round.as_mut().filter(|it| !it.has_decreed)?;
        let (asked, needed) = match self.policy {
            Policy::Force => (group.voters, group.quorum),
            _ => (group.members, group.members.len()),
        };
        let knows = |it| round.answers.get(&it).min(round.before.get(&it));
        let mut known: Vec<_> = asked.iter().filter_map(knows).collect();
        known.sort_unstable_by(|one, other| other.cmp(one));
        let enough_know = **known.get(needed.checked_sub(1)?)?;
        let to = RulesNumber::new(enough_know.min(RulesNumber::NEWEST.number()));
        let to = to.filter(|it| *it > group.rules)?;
        round.has_decreed = true;
        let (signature, until) = (sign(to), now.after(round.length.times(2)));
        self.decrees.insert(self.me, Decree { to, signature, until });
        Some(Message::Decree { to: to.number(), signature })
    }

    /// The highest number that `needed` members have decreed, with these members and their signatures. Returns it once in a
    /// round, so the host submits the command again if it was lost. Call [`settle`](Self::settle) before.
    pub(crate) fn take_raise(&mut self, needed: usize) -> Option<(RulesNumber, Signers)> {
        let round = self.round.as_mut().filter(|it| !it.has_raised)?;
        let signers = |to| self.decrees.iter().filter(move |(_, it)| it.to == to);
        let numbers = self.decrees.values().map(|it| it.to);
        let to = numbers.filter(|to| signers(*to).count() >= needed).max()?;
        round.has_raised = true;
        Some((to, signers(to).take(needed).map(|(slot, it)| (*slot, it.signature)).collect()))
    }

    /// What to show to operators while the state has this number.
    pub(crate) fn standing(&self, number: RulesNumber) -> Standing {
        let held_by = match self.policy {
            _ if number >= self.most => Members::NONE,
            Policy::Keep => Members::only(self.me),
            _ => self.held_by,
        };
        Standing { number, known: self.knows().max(number), held_by }
    }
}

/// The rules number of a state, the highest to which this member agrees, and the members that hold it back.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standing {
    pub(crate) number: RulesNumber,
    pub(crate) known: RulesNumber,
    held_by: Members,
}

impl Standing {
    /// The figures for operators. `name` gives the number by which they know a member.
    pub(crate) fn figures(self, name: &dyn Fn(Slot) -> u64) -> Vec<(String, u64)> {
        let numbers = [("rules", self.number), ("rules_known", self.known)];
        let numbers = numbers.map(|(name, it)| (name.to_owned(), it.number().into()));
        let held_by = self.held_by.iter().map(|it| (format!("rules_held_by_{}", name(it)), 1));
        numbers.into_iter().chain(held_by).collect()
    }
}

#[cfg(test)]
mod tests;
