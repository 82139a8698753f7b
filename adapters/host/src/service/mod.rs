//! The state machines that a node serves: the trait [`Service`], and the ones that come with the library.
//!
//! For a state machine of your own, implement [`application::Application`].

pub mod application;
pub mod codec;
pub mod data;
pub mod database;
pub mod either;
pub mod lease;
pub mod names;
pub(crate) mod queries;
pub mod rules;
pub(crate) mod size;

pub(crate) mod canonical;
pub(crate) mod fingerprint;
mod interface;
mod outline;
pub(crate) mod round_trip;
pub(crate) mod sealed;
pub(crate) mod vitals;

pub use interface::Service;
pub use size::MAX_COMMAND_BYTES;
