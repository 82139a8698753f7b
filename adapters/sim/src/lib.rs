//! The simulator of Quorate. It hosts the shipped state machines with a disk, a network and a clock
//! that exist only in memory. Everything that it chooses comes from a seed, so the same seed always
//! gives the same run.
//!
//! It belongs to none of Quorate's three tiers, and runs two of them: the core, `quorate`, and the server. The thin adapters have no rule
//! of a protocol. To test a state machine of your own in a `Member`, use `quorate::member::fuzz`.
//!
//! Begin with `Simulation`, which needs the feature `swarm` and the default features. It runs your `Application` in whole servers of every kind, with crashes,
//! partitions, faulty disks and a lying member. A failure names the mistake, and lists the few commands that show it.
//!
#![cfg_attr(feature = "swarm", doc = "```")]
#![cfg_attr(not(feature = "swarm"), doc = "```ignore")]
//! use quorate::Position;
//! use quorate_host::service::application::Application; // `quorate-tokio` and `quorate-std` export both.
//! use quorate_sim::Simulation;
//!
//! #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
//! struct Stock(i64);
//!
//! impl Application for Stock {
//!     type Command = i64;
//!     type Response = ();
//!     type Query = ();
//!     type Answer = i64;
//!
//!     fn apply(&mut self, _: Position, change: &i64) {
//!         self.0 = self.0.saturating_add(*change); // The mistake: it sells what it does not have.
//!     }
//!     fn answer(&self, (): &()) -> i64 {
//!         self.0
//!     }
//! }
//!
//! let simulation = Simulation::<Stock>::new([1, -5], [()]).invariant("no debt", |stock| stock.0 >= 0);
//! let report = simulation.run(0..8).unwrap_err().to_string();
//! assert!(report.contains("no debt"));
//! ```
//!
//! For a `StateMachine` on Raft alone there is `swarm::yours`. The other modules test Quorate itself:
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
//! | `detection` | random runs of the failure detector and gossip |
//! | `explore` | the model checker: all reachable states of small groups |
//! | `history` | the linearizability checker |
//! | `script` | scripts that control a Raft group step by step |
//! | `trace`, `picture` | the record of a run, and its diagram |

#[cfg(feature = "swarm")]
pub mod byzantine;
#[cfg(feature = "swarm")]
mod choices;
pub mod cluster;
#[cfg(feature = "swarm")]
pub mod detection;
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
#[cfg(feature = "__member")]
pub mod member;
#[cfg(feature = "swarm")]
#[doc(hidden)]
pub mod mutation;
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
mod steering;
#[cfg(feature = "swarm")]
pub mod swarm;
#[cfg(feature = "swarm")]
pub mod trace;
#[cfg(feature = "swarm")]
mod world;

#[cfg(feature = "swarm")]
#[doc(hidden)]
#[deprecated(note = "renamed to `detection`")]
pub use detection as sensing;
#[cfg(all(feature = "swarm", feature = "applications"))]
pub use nodes::application::Simulation;

#[doc(hidden)]
#[path = "private.rs"]
pub mod __private;
