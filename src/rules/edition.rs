//! What the members of a group raise together.

use super::RulesNumber;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::state_machine::StateMachine;

/// The ceiling of a group whose members have room for any state.
pub const NO_CEILING: u32 = u32::MAX;
/// In an encoded limit of the state, this bit says that a ceiling follows.
const HAS_CEILING: u32 = 1 << 31;

/// The ceiling in a snapshot of so many bytes, of which `around_state` are not the state's. A sixteenth stays free for what nobody can
/// undo: the growth by a new leader, or by a raise.
#[must_use]
pub const fn ceiling_in(snapshot: u32, around_state: u32) -> u32 {
    snapshot.saturating_sub(snapshot / 16).saturating_sub(around_state)
}

/// A rules number, a version of the application, and a limit of the state. Each of these parts only rises.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Edition {
    /// The version of the application.
    pub version: u32,
    /// The rules number.
    pub rules: RulesNumber,
    /// The most bytes of the state. Zero stands for the limit of the founding.
    pub state_limit: u32,
    /// The most bytes of a state for which all members had room at the last raise. It is no reason for a raise.
    pub ceiling: u32,
}

/// An [`Edition`] as it travels. Its rules may be unknown to this program.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Numbers {
    /// See [`Edition::version`].
    pub version: u32,
    /// See [`Edition::rules`].
    pub rules: u8,
    /// See [`Edition::state_limit`].
    pub state_limit: u32,
    /// See [`Edition::ceiling`].
    pub ceiling: u32,
}

impl Codec for Numbers {
    #[inline(never)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        let mark = if self.ceiling == NO_CEILING { 0 } else { HAS_CEILING };
        (self.rules, self.version, self.state_limit | mark).encode(sink)?;
        if mark == 0 { Ok(()) } else { self.ceiling.encode(sink) }
    }

    #[inline(never)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (rules, version, marked) = <(u8, u32, u32)>::decode(bytes)?;
        let ceiling = if marked & HAS_CEILING == 0 {
            NO_CEILING
        } else {
            Some(u32::decode(bytes)?).filter(|it| *it != NO_CEILING).ok_or(Malformed)?
        };
        Ok(Self { version, rules, state_limit: marked & !HAS_CEILING, ceiling })
    }
}

impl Numbers {
    /// `None` if this program does not know the rules.
    #[must_use]
    pub fn known(self) -> Option<Edition> {
        let Self { version, rules, state_limit, ceiling } = self;
        Some(Edition { version, rules: RulesNumber::new(rules)?, state_limit, ceiling })
    }
}

impl From<Edition> for Numbers {
    fn from(Edition { version, rules, state_limit, ceiling }: Edition) -> Self {
        Self { version, rules: rules.number(), state_limit, ceiling }
    }
}

impl From<RulesNumber> for Edition {
    fn from(rules: RulesNumber) -> Self {
        Self::new(rules, 1)
    }
}

impl Default for Edition {
    fn default() -> Self {
        RulesNumber::FIRST.into()
    }
}

impl Edition {
    /// These rules and this version, with the limit of the founding.
    #[must_use]
    pub const fn new(rules: RulesNumber, version: u32) -> Self {
        Self { version, rules, state_limit: 0, ceiling: NO_CEILING }
    }

    /// What a state says that it has.
    pub fn of(state: &impl StateMachine) -> Self {
        Self::new(state.rules_number().unwrap_or_default(), state.group_version())
    }

    /// The higher of each part, with the ceiling of this edition.
    #[must_use]
    pub fn join(self, other: Self) -> Self {
        Self {
            version: self.version.max(other.version),
            rules: self.rules.max(other.rules),
            state_limit: self.state_limit.max(other.state_limit),
            ceiling: self.ceiling,
        }
    }

    /// The lower of each part.
    #[must_use]
    pub fn meet(self, other: Self) -> Self {
        Self {
            version: self.version.min(other.version),
            rules: self.rules.min(other.rules),
            state_limit: self.state_limit.min(other.state_limit),
            ceiling: self.ceiling.min(other.ceiling),
        }
    }

    /// Whether any part is higher than that of the other.
    #[must_use]
    pub fn exceeds(self, other: Self) -> bool {
        other.join(self) != other
    }

    /// The sequence number of the command that raises a group to this. It rises with each part.
    #[must_use]
    pub fn sequence(self) -> u64 {
        let raises = u64::from(self.version.saturating_sub(1));
        raises.saturating_add(self.state_limit.into()) << 8 | u64::from(self.rules.number())
    }
}
