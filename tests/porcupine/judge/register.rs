//! The model: a register with compare and set, whose values may have fencing tokens.

use porcupine_rs::Model;

/// A text, by its number. The empty text is 0.
pub type Value = usize;

/// An operation with its outcome.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    Read {
        value: Value,
        token: Option<u64>,
    },
    Write {
        value: Value,
    },
    /// A compare and set that has set the value.
    Swapped {
        old: Value,
        new: Value,
        token: Option<u64>,
    },
    /// One that has found another value.
    Mismatch {
        old: Value,
    },
    /// One whose outcome is unknown.
    Unknown {
        old: Value,
        new: Value,
    },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register {
    value: Value,
    /// The token of the value, once an answer has named it.
    token: Option<u64>,
    /// The highest token that an answer has named.
    highest: u64,
}

impl Register {
    fn set(self, value: Value) -> Self {
        Self { value, token: None, ..self }
    }

    /// A value has one token, which is above those of all earlier values.
    fn named(self, token: Option<u64>) -> Option<Self> {
        match (self.token, token) {
            (_, None) => Some(self),
            (Some(known), Some(named)) => (known == named).then_some(self),
            (None, Some(named)) => {
                (named > self.highest).then_some(Self { token, highest: named, ..self })
            }
        }
    }

    /// `None` if the register cannot give this answer.
    fn after(self, step: Step) -> Option<Self> {
        match step {
            Step::Read { value, token } if value == self.value => self.named(token),
            Step::Write { value } => Some(self.set(value)),
            Step::Swapped { old, new, token } if old == self.value => self.set(new).named(token),
            Step::Mismatch { old } if old != self.value => Some(self),
            Step::Unknown { old, new } if old == self.value => Some(self.set(new)),
            Step::Unknown { .. } => Some(self),
            Step::Read { .. } | Step::Swapped { .. } | Step::Mismatch { .. } => None,
        }
    }
}

impl Model for Register {
    type State = Self;
    type Op = Step;
    type Metadata = ();

    fn init() -> Self {
        Self::default()
    }

    fn step(state: &Self, step: &Step) -> (bool, Self) {
        state.after(*step).map_or((false, *state), |next| (true, next))
    }
}
