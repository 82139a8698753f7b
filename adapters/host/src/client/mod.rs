//! The clients of a group, without their sockets: which request to send to which node, and what an answer means.

pub mod admin;
pub mod backup;
pub mod changes;
pub mod degraded;
pub(crate) mod founding;
#[doc(hidden)]
pub mod group;
pub mod guarantee;
pub(crate) mod health;
#[doc(hidden)]
pub mod hybrid_cluster;
pub(crate) mod identities;
pub mod join;
pub mod lease;
pub mod links;
pub mod members;
pub(crate) mod plumbing;
pub(crate) mod refounding;
pub mod session;
pub mod signed;
pub(crate) mod tracker;
pub(crate) mod waiting;

pub use health::Metrics;
pub use identities::{NoAnswer, identities};
