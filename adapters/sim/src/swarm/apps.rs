//! State machines that serde encodes, under the simulator.

#![allow(deprecated)]

use super::yours::Workload;
use quorate_host::app::{App, Replicated};
use std::fmt::Debug;

/// An [`App`], and the commands that the simulator gives it. Run it with
/// [`run::<Replicated<YourApp>>`](super::yours::run).
pub trait AppWorkload: App + Clone + Debug + Default {
    /// The command with this number: the same each time.
    fn command(number: u64) -> Self::Command;
}

impl<A: AppWorkload> Workload for Replicated<A> {
    fn begin() -> Self {
        Self::default()
    }

    fn command(number: u64) -> A::Command {
        <A as AppWorkload>::command(number)
    }
}
