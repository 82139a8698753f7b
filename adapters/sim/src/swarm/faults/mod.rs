//! Makes all random choices of a run: which faults happen, and when. The result is a list of actions.
//!
//! | module | concern |
//! |---|---|
//! | [`options`] | which faults happen in a run, and how often |
//! | [`action`], [`edit`] | one action; a request to change the configuration |
//! | `schedule` | the next event |
//! | `chaos`, `clock_jump` | faults of networks, disks and clocks |
//! | `churn`, `roster_churn` | members that join and leave, by configuration changes or by the roster |
//! | `settle` | the second half of a run: the faults end, and the group must recover |

pub mod action;
mod chaos;
mod churn;
pub(super) mod clock_jump;
pub mod edit;
pub mod options;
mod roster_churn;
pub(super) mod schedule;
pub(super) mod settle;
