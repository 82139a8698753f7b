//! What the members of a group raise together.

use super::RulesNumber;
use crate::state_machine::StateMachine;

/// A rules number, a version of the application, and a limit of the state. Each part only rises.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Edition {
    /// The version of the application.
    pub version: u32,
    /// The rules number.
    pub rules: RulesNumber,
    /// The most bytes of the state. Zero stands for the limit of the founding.
    pub state_limit: u32,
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
}

crate::impl_codec!(struct Numbers { rules, version, state_limit });

impl Numbers {
    /// `None` if this program does not know the rules.
    #[must_use]
    pub fn known(self) -> Option<Edition> {
        let Self { version, rules, state_limit } = self;
        Some(Edition { version, rules: RulesNumber::new(rules)?, state_limit })
    }
}

impl From<Edition> for Numbers {
    fn from(Edition { version, rules, state_limit }: Edition) -> Self {
        Self { version, rules: rules.number(), state_limit }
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
        Self { version, rules, state_limit: 0 }
    }

    /// What a state says that it has.
    pub fn of(state: &impl StateMachine) -> Self {
        Self::new(state.rules_number().unwrap_or_default(), state.group_version())
    }

    /// The higher of each part.
    #[must_use]
    pub fn join(self, other: Self) -> Self {
        Self {
            version: self.version.max(other.version),
            rules: self.rules.max(other.rules),
            state_limit: self.state_limit.max(other.state_limit),
        }
    }

    /// The lower of each part.
    #[must_use]
    pub fn meet(self, other: Self) -> Self {
        Self {
            version: self.version.min(other.version),
            rules: self.rules.min(other.rules),
            state_limit: self.state_limit.min(other.state_limit),
        }
    }

    /// Whether any part is higher than that of the other.
    #[must_use]
    pub fn exceeds(self, other: Self) -> bool {
        self.join(other) != other
    }

    /// The sequence number of the command that raises a group to this. It rises with each part.
    #[must_use]
    pub fn sequence(self) -> u64 {
        let raises = u64::from(self.version.saturating_sub(1));
        raises.saturating_add(self.state_limit.into()) << 8 | u64::from(self.rules.number())
    }
}
