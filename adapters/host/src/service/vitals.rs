//! What a node keeps beside the state of an application, in memory or in a database: its version, its hashes, and a panic.

use super::fingerprint;
use quorate::id::Index;
use serde::{Deserialize, Serialize};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A trail has a mark before the last multiple of each of these powers of two. So members under any load have marks at equal entries.
const STRIDES: [u32; 3] = [6, 12, 18];
/// The [budget](fingerprint) for the state at each of these marks, and that for a response.
const BUDGETS: [Option<usize>; 3] = [None, Some(1 << 10), Some(1 << 16)];
const OF_RESPONSE: usize = 4;

/// Runs code of the application. The error is the message of its panic.
#[inline]
pub(crate) fn guarded<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|it| {
        let text = it.downcast_ref::<&str>().copied().or(it.downcast_ref().map(String::as_str));
        format!("{:?}", String::from_iter(text.unwrap_or("no message").chars().take(500)))
    })
}

/// Why a replica has stopped.
#[derive(Clone, Debug)]
pub(crate) struct Panicked(pub(crate) Index, pub(crate) String);

impl std::fmt::Display for Panicked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self(entry, message) = self;
        write!(
            f,
            "the application has panicked at entry {entry} with {message}; the entry stays in the log, so start a program that can apply it"
        )
    }
}

impl std::error::Error for Panicked {}

/// The hash of a state. Members compare only those that were made in the same way.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StateHash {
    /// `None` if the application has made it.
    pub(crate) budget: Option<usize>,
    pub(crate) value: u64,
}

/// The hashes after a command.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Mark {
    pub(crate) entry: Index,
    /// The sum of the hashes of all responses. Members that began at different entries can compare how much their sums have grown.
    pub(crate) responses: u64,
    pub(crate) state: Option<StateHash>,
}

/// The hashes since the state was last loaded. They are not stored.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Trail {
    /// The entry of the first command, or zero.
    pub(crate) first: Index,
    pub(crate) marks: [Mark; STRIDES.len()],
    pub(crate) last: Mark,
}

impl Trail {
    /// Call this before a command is applied. `hash` takes a budget.
    #[inline]
    pub(crate) fn reach(&mut self, entry: Index, mut hash: impl FnMut(usize) -> Option<StateHash>) {
        let changed = entry.number() ^ self.last.entry.number();
        if self.first == Index::ZERO {
            self.first = entry;
        } else if changed >> STRIDES[0] != 0 {
            for nth in (0..STRIDES.len()).filter(|it| changed >> STRIDES[*it] != 0) {
                self.marks[nth] = Mark { state: BUDGETS[nth].and_then(&mut hash), ..self.last };
            }
        }
        self.last.entry = entry;
    }

    /// Adds the response to that command.
    #[inline]
    pub(crate) fn add(&mut self, response: &impl Serialize) {
        let hash =
            fingerprint::mix(self.last.entry.number(), fingerprint::of(response, OF_RESPONSE));
        self.last.responses = self.last.responses.wrapping_add(hash);
    }
}

/// See [the module](self).
#[derive(Clone, Debug)]
pub struct Vitals {
    /// The version that the group has.
    pub(crate) version: u32,
    /// Whether the state was loaded, and has not begun empty.
    is_loaded: bool,
    pub(crate) trail: Trail,
    pub(crate) panic: Option<Panicked>,
}

impl Vitals {
    const START: Mark = Mark { entry: Index::ZERO, responses: 0, state: None };
    pub(crate) const NEW: Self = Self {
        version: 1,
        is_loaded: false,
        trail: Trail { first: Index::ZERO, marks: [Self::START; STRIDES.len()], last: Self::START },
        panic: None,
    };

    pub(crate) fn loaded(version: u32) -> Self {
        Self { version, is_loaded: true, ..Self::NEW }
    }

    /// Whether the group has applied no command yet. Its commands then wait for a raise, so that a new group does not begin with old rules.
    pub(crate) fn is_new(&self) -> bool {
        !self.is_loaded && self.trail.first == Index::ZERO
    }
}
