//! The questions, answers and decrees by which members agree on a rules number and a version. Every kind of node uses this machine.

use crate::service::rules::{Edition, Policy};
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

/// For so many rounds without an answer of some member, a raise is still expected.
const PATIENCE: u32 = 3;
/// After so many rounds in which it was expected, it is overdue. A liar can keep it expected for ever.
const LONGEST_WAIT: u32 = 12;

/// Whether these bytes are meant as a [`Message`].
pub(crate) fn is_meant(bytes: &[u8]) -> bool {
    bytes.starts_with(MARK)
}

/// A message between members. It may be lost. The numbers are plain, because a peer may know higher ones than this program.
/// A version above 1 follows the other bytes, where programs without versions ignore it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "a signature has room for a path")]
pub(crate) enum Message {
    /// Asks which rules the receiver knows.
    Question { round: u64 },
    /// The highest number to which the sender agrees.
    Answer {
        round: u64,
        knows: u8,
        #[serde(skip)]
        version: u32,
    },
    /// The number may be raised. Signed if members may lie.
    Decree {
        to: u8,
        signature: Option<Signature>,
        #[serde(skip)]
        version: u32,
    },
}

impl Message {
    const fn version(&mut self) -> Option<&mut u32> {
        match self {
            Self::Answer { version, .. } | Self::Decree { version, .. } => Some(version),
            Self::Question { .. } => None,
        }
    }

    pub(crate) fn to_bytes(mut self) -> Vec<u8> {
        // Cannot fail, because every field can be encoded.
        let mut bytes = postcard::to_extend(&self, MARK.to_vec()).unwrap_or_default();
        bytes.extend(
            self.version().filter(|it| **it > 1).into_iter().flat_map(|it| it.to_le_bytes()),
        );
        bytes
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (mut it, rest): (Self, _) =
            postcard::take_from_bytes(bytes.strip_prefix(MARK)?).ok()?;
        if let Some(version) = it.version() {
            *version = rest.first_chunk().map_or(1, |it| u32::from_le_bytes(*it).max(1));
        }
        Some(it)
    }
}

/// The group, as this member knows it at present.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Group {
    /// The number that the state has.
    pub(crate) rules: Edition,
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
    answers: SortedMap<Slot, Edition>,
    /// The answers of the round before.
    before: SortedMap<Slot, Edition>,
    /// The members whose decree was checked. A liar can cost one check of a signature in each round.
    checked: Members,
    has_decreed: bool,
    has_raised: bool,
}

/// A member's decree. It counts for two rounds, because members may return to an older program afterwards.
#[derive(Clone, Copy, Debug)]
struct Decree {
    to: Edition,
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
    most: Edition,
    /// The number of the state at the last call of [`settle`](Self::settle).
    rules: Edition,
    /// `None` unless this member wants a higher number.
    round: Option<Round>,
    decrees: SortedMap<Slot, Decree>,
    /// The members that did not agree to a higher number in the last round, and those that did not agree to a higher version.
    held_by: [Members; 2],
    /// In how many rounds in a row the version was held back. An answer with the present version counts for all patience.
    held_for: u32,
    /// In how many rounds a higher version was expected.
    expected_for: u32,
    /// The members that have sent anything.
    heard: Members,
}

impl Agreement {
    pub(crate) fn new(me: Slot, policy: Policy) -> Self {
        let (decrees, held_by) = (SortedMap::new(), [Members::NONE; 2]);
        Self {
            me,
            policy,
            most: RulesNumber::NEWEST.into(),
            rules: Edition::default(),
            held_for: 0,
            expected_for: 0,
            heard: Members::NONE,
            round: None,
            decrees,
            held_by,
        }
    }

    pub(crate) const fn up_to(mut self, rules: RulesNumber) -> Self {
        self.most.rules = rules;
        self
    }

    /// The same for a program with this version of the application.
    pub(crate) const fn of_version(mut self, version: u32) -> Self {
        self.most.version = version;
        self
    }

    /// Forgets all answers and decrees, because the slots have other owners now.
    pub(crate) fn renumber(&mut self, me: Slot) {
        *self = Self { most: self.most, rules: self.rules, ..Self::new(me, self.policy) };
    }

    /// Says that the programs of all members know this number, and that no higher one is wanted. So no silent member holds it back.
    pub(crate) const fn allow(&mut self, most: Edition) {
        (self.most, self.policy) = (most, Policy::Force);
    }

    /// The highest number to which this member agrees.
    fn knows(&self) -> Edition {
        if self.policy == Policy::Keep { self.rules } else { self.most.join(self.rules) }
    }

    /// Whether [`settle`](Self::settle) has nothing to do while the state has this number.
    pub(crate) fn is_settled(&self, rules: Edition) -> bool {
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
        is_valid: &dyn Fn(Edition, Option<Signature>) -> bool,
    ) -> Option<Message> {
        if !self.heard.contains(from) {
            // The members of a new group may start one by one.
            (self.heard, self.held_for) = (self.heard.with(from), 0);
        }
        match (message, &mut self.round) {
            (Message::Question { round }, _) => {
                let Edition { rules, version } = self.knows();
                return Some(Message::Answer { round, knows: rules.number(), version });
            }
            (Message::Answer { round, knows, version }, Some(present))
                if round == present.number =>
            {
                let rules = RulesNumber::new(knows.min(RulesNumber::NEWEST.number()))?;
                present.answers.insert(from, Edition { version, rules });
            }
            (Message::Decree { to, signature, version }, Some(round))
                if !round.checked.contains(from) =>
            {
                round.checked = round.checked.with(from);
                let to = RulesNumber::new(to).map(|rules| Edition { version, rules });
                let to =
                    to.filter(|to| version <= self.most.version && is_valid(*to, signature))?;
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
        sign: &dyn Fn(Edition) -> Option<Signature>,
    ) -> (Vec<Message>, Option<RulesNumber>) {
        let risen = Some(group.rules.rules).filter(|it| *it > self.rules.rules);
        if group.rules.version > self.rules.version {
            self.expected_for = 0;
        }
        self.rules = group.rules;
        self.decrees.retain(|from, it| {
            it.to.exceeds(group.rules) && now < it.until && group.members.contains(*from)
        });
        if self.knows() == self.rules {
            (self.round, self.held_by) = (None, [Members::NONE; 2]);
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
            let others = |agrees: &dyn Fn(&Edition) -> bool| {
                group
                    .members
                    .iter()
                    .filter(|it| !last.answers.get(it).is_some_and(agrees))
                    .collect()
            };
            let Edition { version, rules } = group.rules;
            self.held_by = [others(&|it| it.rules > rules), others(&|it| it.version > version)];
            // Without a quorum no command waits for the raise.
            let counts = u32::from(last.answers.len() >= group.quorum && self.held_for < PATIENCE);
            self.expected_for = self.expected_for.saturating_add(counts);
            self.held_for = match self.held_by[1] {
                Members::NONE => 0,
                some if some.iter().any(|it| last.answers.contains_key(&it)) => PATIENCE,
                _ => self.held_for.saturating_add(1),
            };
        }
        // Rises with every round, because rounds begin at different times.
        let number = now.as_micros();
        let length = group.timeout.max(SHORTEST_ROUND);
        let answers = [(self.me, self.knows())].into();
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
        sign: &dyn Fn(Edition) -> Option<Signature>,
    ) -> Option<Message> {
        let round = self.round.as_mut().filter(|it| !it.has_decreed)?;
        let (asked, needed) = match self.policy {
            Policy::Force => (group.voters, group.quorum),
            _ => (group.members, group.members.len()),
        };
        let twice =
            || asked.iter().filter_map(|it| round.answers.get(&it).zip(round.before.get(&it)));
        let rules = known_by(needed, twice().map(|(now, before)| now.rules.min(before.rules)))?;
        let version =
            known_by(needed, twice().map(|(now, before)| now.version.min(before.version)))?;
        let to = Edition { version: version.min(self.most.version), rules }.join(group.rules);
        (to != group.rules).then_some(())?;
        round.has_decreed = true;
        let (signature, until) = (sign(to), now.after(round.length.times(2)));
        self.decrees.insert(self.me, Decree { to, signature, until });
        Some(Message::Decree { to: to.rules.number(), signature, version: to.version })
    }

    /// The highest number that `needed` members have decreed, with these members and their signatures. Returns it once in a
    /// round, so the host submits the command again if it was lost. Call [`settle`](Self::settle) before.
    pub(crate) fn take_raise(&mut self, needed: usize) -> Option<(Edition, Signers)> {
        let round = self.round.as_mut().filter(|it| !it.has_raised)?;
        let signers = |to| self.decrees.iter().filter(move |(_, it)| it.to == to);
        let numbers = self.decrees.values().map(|it| it.to);
        let to = numbers.filter(|to| signers(*to).count() >= needed).max()?;
        round.has_raised = true;
        Some((to, signers(to).take(needed).map(|(slot, it)| (*slot, it.signature)).collect()))
    }

    /// Whether the version is about to rise above this one, as far as this member knows.
    pub(crate) fn expects_more_than(&self, version: u32) -> bool {
        self.knows().version > version && self.held_for < PATIENCE
    }

    /// Whether that has been so for too long.
    pub(crate) const fn is_overdue(&self) -> bool {
        self.expected_for >= LONGEST_WAIT
    }

    /// What to show to operators while the state has this number.
    pub(crate) fn standing(&self, number: Edition) -> Standing {
        let is_behind = [number.rules < self.most.rules, number.version < self.most.version];
        let held_by = [0, 1].map(|it| match self.policy {
            _ if !is_behind[it] => Members::NONE,
            Policy::Keep => Members::only(self.me),
            _ => self.held_by[it],
        });
        Standing { number, known: self.knows().join(number), held_by }
    }
}

/// The highest value that so many of these reach.
fn known_by<T: Ord>(needed: usize, all: impl Iterator<Item = T>) -> Option<T> {
    let mut all = Vec::from_iter(all);
    all.sort_unstable();
    all.into_iter().nth_back(needed.checked_sub(1)?)
}

/// What a state has, the most to which this member agrees, and the members that hold back the rules and the version.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standing {
    pub(crate) number: Edition,
    pub(crate) known: Edition,
    held_by: [Members; 2],
}

impl Standing {
    /// The figures for operators. `name` gives the number by which they know a member.
    pub(crate) fn figures(self, name: &dyn Fn(Slot) -> u64) -> Vec<(String, u64)> {
        let numbers = [self.number, self.known].map(|it| it.rules.number().into());
        [figures("rules", numbers, self.held_by[0], name), self.version_figures(name)].concat()
    }

    /// Those about the version, unless everything has version 1.
    pub(crate) fn version_figures(self, name: &dyn Fn(Slot) -> u64) -> Vec<(String, u64)> {
        let numbers = [self.number, self.known].map(|it| it.version.into());
        if numbers == [1, 1] && self.held_by[1].is_empty() {
            return Vec::new();
        }
        figures("application_version", numbers, self.held_by[1], name)
    }
}

fn figures(
    of: &str,
    [has, known]: [u64; 2],
    held_by: Members,
    name: &dyn Fn(Slot) -> u64,
) -> Vec<(String, u64)> {
    let held_by = held_by.iter().map(|it| (format!("{of}_held_by_{}", name(it)), 1));
    [(of.to_owned(), has), (format!("{of}_known"), known)].into_iter().chain(held_by).collect()
}

#[cfg(test)]
mod tests;
