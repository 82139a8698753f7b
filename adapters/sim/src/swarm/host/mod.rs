//! Performs the actions of a run on members and clients. It draws no random numbers.
//!
//! | module | concern |
//! |---|---|
//! | [`group`], `step` | the effect of an action; one step of a member |
//! | `requests`, `clients`, `process` | a member's work for clients; their operations; one client |
//! | `reconfigure`, `owners` | changes of the configuration; which incarnation has which slot |
//! | `store`, `clock` | the disk and the clocks of a member |
//! | [`hosted`], [`workload`], `raft_only` | the machine under test: a replica with its state machine, or Raft alone |
//! | `event_log` | the record of a run |

mod clients;
pub(crate) mod clock;
pub(super) mod event_log;
pub mod group;
pub mod hosted;
pub(super) mod owners;
pub(crate) mod process;
pub(super) mod raft_only;
mod reconfigure;
mod requests;
mod step;
pub(super) mod store;
pub mod workload;
