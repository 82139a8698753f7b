//! The state machines that a node serves: the trait [`Service`], and the ones that come with the library.
//!
//! For a state machine of your own, implement [`application::Application`].

pub mod application;
pub mod codec;
pub mod data;
pub mod either;
pub mod lease;
pub mod names;
pub(crate) mod queries;
pub mod rules;

mod interface;

pub use interface::Service;
