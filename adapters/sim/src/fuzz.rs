//! Short runs of small groups, for the targets in `fuzz/`. This module is no part of the released API.
//!
//! The first four bytes of an input are a seed for the settings. Each further byte makes one choice of the simulator: the fate of
//! a packet, the next fault, what a liar changes. The faults end with the bytes, and then the group must recover.

pub use crate::byzantine::hosted::steered::council;
pub use crate::hybrid::steered::group;
pub use crate::partition::reconcilers::reconcile;
pub use crate::partition::steered::degraded;
pub use crate::steering::{Input, Outcome};
pub use crate::swarm::steered::replica;
