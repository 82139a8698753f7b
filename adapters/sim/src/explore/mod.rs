//! Model checking: visits every reachable state of a small group of the shipped machines.
//!
//! A [`Model`] defines the possible next steps in a state and the invariants that must hold in
//! every state. [`search`] visits all states. The protocol itself is not modelled: a model of Raft
//! steps `quorate::raft::Raft` itself, and adds only its environment: a network, disks and a host.
//! States are stored whole and compared exactly, not by a hash, so no two different states are
//! taken for one.

pub mod group;
pub mod index;
pub mod pbft;
pub mod raft;
mod search;

pub use search::{End, EndOf, Progress, search};

use std::fmt;
use std::hash::Hash;

/// The possible steps and the invariants. Methods take `&mut self` so that a model can cache
/// results; the results depend only on the arguments.
pub trait Model {
    /// A state. It should be small: parts that recur are stored once and referred to by number (see
    /// [`index::Numbered`]). Two states must be equal only if the same steps can follow and the
    /// same checks apply.
    type State: Copy + Eq + Hash;
    /// A step.
    type Action: Copy;

    /// The initial states.
    fn initial(&mut self) -> Vec<Self::State>;

    /// Adds the possible steps in a state to `into`.
    fn actions(&mut self, state: &Self::State, into: &mut Vec<Self::Action>);

    /// The state after a step, or `None` if the step turns out to be impossible.
    ///
    /// # Errors
    /// [`Broken`] if the step itself violates an invariant.
    fn apply(
        &mut self,
        state: &Self::State,
        action: Self::Action,
    ) -> Result<Option<Self::State>, Broken>;

    /// Checks every invariant in a state.
    ///
    /// # Errors
    /// [`Broken`] names the first one that is violated.
    fn check(&mut self, state: &Self::State) -> Result<(), Broken>;

    /// Called after all states were visited: checks that the steps which the model leaves out would
    /// have changed nothing.
    ///
    /// # Errors
    /// [`Broken`] if one would have. Then the search proves nothing.
    fn conclude(&mut self) -> Result<(), Broken> {
        Ok(())
    }

    /// Describes a path, one line for each event.
    fn story(&mut self, from: &Self::State, path: &[Self::Action]) -> String;

    /// The memory that the model uses for its caches, in bytes.
    fn bytes(&self) -> usize;
}

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The name of the invariant.
    pub law: &'static str,
    /// How it was violated, and by which member.
    pub how: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.law, self.how)
    }
}

impl std::error::Error for Broken {}
