//! Simulates a whole group of members and its clients from a seed, with every fault that the group
//! must tolerate.
//!
//! The members run the same code as in production, with the same log on a simulated disk. The
//! **schedule** makes every random choice of a run and turns it into a list of actions. The
//! **simulated group** performs the actions and draws nothing. The **oracles** check the guarantees
//! after every step. One seed therefore always gives the same run, and so does one list of actions.
//! A run that violates a guarantee is reduced by leaving actions out.
//!
//! | module | concern |
//! |---|---|
//! | `faults`, with [`options`], [`action`] and [`edit`] | the schedule: which faults happen in a run, and when |
//! | `host`, with [`group`], [`hosted`] and [`workload`] | the simulated group: members, their disks and clocks, and clients |
//! | [`oracle`] | the guarantees |
//! | [`yours`], [`states`], [`difference`] | runs of your own state machine; its checks; where two of its states differ |
//! | [`coverage`], [`counts`] | events that must happen in some run, and totals |
//! | [`run`], `script`, `shrink` | a run from a seed or from a list of actions, and its reduction |
//! | `steered` | a short run from the bytes of a fuzzer |

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[deprecated(note = "use `Simulation` with an `Application`")]
pub mod apps;
pub(crate) mod counters;
pub mod counts;
pub mod coverage;
pub mod difference;
mod faults;
pub mod hash;
pub(crate) mod host;
pub mod oracle;
pub(crate) mod panic_hook;
pub mod run;
mod script;
mod shrink;
pub mod states;
pub(crate) mod steered;
#[cfg(test)]
mod tests;
#[deprecated(note = "renamed to `group`")]
pub mod world;
pub mod yours;

pub use faults::schedule::Schedule;
pub use faults::{action, edit, options};
pub use host::raft_only::RaftOnly;
pub use host::{group, hosted, workload};
pub use shrink::Shrunk;

#[doc(hidden)]
#[deprecated(note = "renamed to `coverage`")]
pub use coverage as marks;
#[doc(hidden)]
#[deprecated(note = "renamed to `RaftOnly`")]
pub use host::raft_only::RaftOnly as Bare;
#[doc(hidden)]
#[deprecated(note = "renamed to `workload`")]
pub use host::workload as vault;
