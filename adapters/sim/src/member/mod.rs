//! Random runs of whole [members](quorate::member) and their clients over bytes, in all four combinations of modes.
//!
//! | name | guarantee |
//! |---|---|
//! | M1 | no command takes effect twice |
//! | M2 | no command takes effect that was refused, or never sent |
//! | M3 | all members apply the same commands, and each answered one stays at the place that its answer names |
//! | M4 | a read shows all that was answered or read before it began |
//! | M5 | a change that was answered without a quorum is merged, unless its member is removed, erased or lost |
//! | M6 | no correct member stops, leaves unasked, or cannot start from its files |
//! | M7 | no correct member is accused |
//! | M8 | after a few ticks, a member's deadline lies ahead |
//! | M9 | after the faults, changes end, commands are answered, the state fits again, members reach one state, and one with erased files stops |
//! | M10 | no two clients hold the lease at once, each counting from when it sent its request |
//! | M11 | the group's version does not rise while a founder has the first release |
//! | M12 | each proposal and each transfer gets one outcome, and the proposals of a host end and take effect in their order |
//! | M13 | a member reports each command that it applies, once and in its order, or that its state is restored |
//!
//! M9 is *healing*: each goal has a bound that follows from the timeouts, the round trips, the bytes and the bandwidth. The others are
//! *safety*. With liars, M1 to M3 and M10 are about critical commands and the commands before them, and M4 and M5 are not promised.
//! This crate's `README.md` lists the faults and the exceptions.

mod coverage;
mod ledger;
#[cfg(test)]
mod limits;
mod oracle;
pub(crate) mod run;
#[cfg(test)]
mod tests;
mod workload;

pub use coverage::Marks;

use quorate::__private::sandbox::Families;

/// The result of a run.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// How many steps the members took.
    pub events: u64,
    /// A hash of their order and their times.
    pub hash: u64,
    /// How much time was simulated, in microseconds.
    pub span: u64,
    /// What happened.
    pub marks: Marks,
    /// The first guarantee that was violated: its name, and what happened.
    pub violation: Option<(&'static str, String)>,
    /// The event log, if it was requested.
    pub story: Option<String>,
}

/// Runs a seed. With a number of liars, every seed has a hybrid group. Otherwise three in four have one, and most of those have liars.
#[must_use]
pub fn run(seed: u64, liars: Option<usize>, with_log: bool) -> Report {
    run::run_with(Families::NONE, seed, liars, with_log)
}
