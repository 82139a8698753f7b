//! The simulator of Quorate. It hosts the shipped state machines with a disk, a network and a clock
//! that exist only in memory. Everything that it chooses comes from a seed, so the same seed always
//! gives the same run.
//!
//! To test your own `Application` in whole servers of every kind, use `Simulation`. For a `StateMachine` on Raft alone there is
//! `swarm::yours::run`. Both need the feature `swarm`.
//!
//! | module | purpose |
//! |---|---|
//! | [`cluster`] | a simulated group for tests that control every message, write and timer |
//! | [`raft`], [`replica`], [`pbft`] | the machines that can run in a [`cluster`] |
//! | [`disk`] | a simulated disk that loses unsynced writes in a crash |
//! | [`disk_states`] | all states that a crash can leave on a disk |
//!
//! These modules need the feature `swarm`:
//!
//! | module | purpose |
//! |---|---|
//! | `swarm` | random runs of Raft groups with faults, checked against the guarantees |
//! | `nodes` | random runs of whole nodes, as `quorate serve` runs them, or with your application |
//! | `byzantine` | random runs of PBFT groups with Byzantine members |
//! | `hybrid` | random runs of groups that order normal commands by Raft and critical ones by PBFT |
//! | `partition` | random runs of groups whose members take changes without a quorum |
//! | `sensing` | random runs of the failure detector and gossip |
//! | `explore` | the model checker: all reachable states of small groups |
//! | `history` | the linearizability checker |
//! | `script` | scripts that control a Raft group step by step |
//! | `trace`, `picture` | the record of a run, and its diagram |

#[cfg(feature = "swarm")]
pub mod byzantine;
#[cfg(feature = "swarm")]
mod choices;
pub mod cluster;
pub mod disk;
pub mod disk_states;
#[cfg(feature = "swarm")]
pub mod explore;
#[cfg(feature = "swarm")]
#[doc(hidden)]
pub mod fuzz;
#[cfg(feature = "swarm")]
pub mod history;
#[cfg(feature = "swarm")]
pub mod hybrid;
#[cfg(feature = "swarm")]
mod mutation;
#[cfg(feature = "swarm")]
pub mod nodes;
#[cfg(feature = "swarm")]
mod overheard;
#[cfg(feature = "swarm")]
pub mod partition;
pub mod pbft;
#[cfg(feature = "swarm")]
pub mod picture;
pub mod raft;
pub mod replica;
#[cfg(feature = "swarm")]
pub mod script;
#[cfg(feature = "swarm")]
pub mod sensing;
#[cfg(feature = "swarm")]
mod steering;
#[cfg(feature = "swarm")]
pub mod swarm;
#[cfg(feature = "swarm")]
pub mod trace;

#[cfg(feature = "swarm")]
pub use nodes::application::Simulation;
