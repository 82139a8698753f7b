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
//! | [`options`] | which faults happen in a run, and how often |
//! | `schedule`, `chaos`, `churn`, `roster_churn` | the next event; faults of networks, disks and clocks; members that join and leave, by configuration changes or by the roster |
//! | `settle` | the second half of a run: the faults end, and the group must recover |
//! | [`action`], [`edit`], [`group`], `host`, `front`, `clients` | one action, and its effect on members and clients |
//! | `reconfigure`, `owners`, `quorum` | changes of the configuration; which incarnation has which slot; whether the group can recover |
//! | `store`, `clock`, `process` | the disk of a member, the clocks, a client |
//! | [`hosted`], [`vault`], `bare`, [`yours`] | the machine under test: the replica, Raft alone, or your own state machine |
//! | [`oracle`], `linear` | the guarantees |
//! | [`states`], [`difference`] | checks of your own state machine; where two of its states differ |
//! | [`marks`], [`counts`] | events that must happen in some run, and totals |
//! | [`run`], `script`, `shrink`, `story` | a run from a seed or from a list of actions, its reduction, and its event log |
//! | `steered` | a short run from the bytes of a fuzzer |

pub mod action;
#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[deprecated(note = "use `Simulation` with an `Application`")]
pub mod apps;
mod bare;
mod chaos;
mod churn;
mod clients;
pub(crate) mod clock;
pub(crate) mod counters;
pub mod counts;
pub mod difference;
pub mod edit;
mod forward;
mod front;
pub mod group;
pub mod hash;
mod host;
pub mod hosted;
pub(crate) mod linear;
pub mod marks;
pub mod options;
pub mod oracle;
mod owners;
pub(crate) mod process;
pub(crate) mod quiet;
mod quorum;
mod reconfigure;
mod roster_churn;
pub mod run;
mod schedule;
mod script;
mod settle;
mod shrink;
pub mod states;
pub(crate) mod steered;
mod store;
mod story;
#[cfg(test)]
mod tests;
pub mod vault;
#[deprecated(note = "renamed to `group`")]
pub mod world;
pub mod yours;

pub use bare::Bare;
pub use schedule::Schedule;
pub use shrink::Shrunk;
