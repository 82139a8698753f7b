//! Recovers the member of a group from a data folder, and says why that has failed.

pub mod anew;
pub mod certified;
pub mod cluster;
pub mod council;
mod error;
mod founding;
pub mod hybrid;
pub(crate) mod hybrid_cluster;
pub mod lasting;
pub(crate) mod raft;
pub(crate) mod recovery;
mod restored;
pub mod unmerged;

pub use error::StartError;
pub use recovery::{Recovered, Recovery};
