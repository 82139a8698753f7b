//! A member: its builder, its handle, and the loop between them.

mod builder;
mod disk;
mod driver;
mod errands;
mod followers;
mod handle;
mod proposals;

pub use builder::Builder;
pub use followers::{Applied, Follower};
pub use handle::{Handle, Report};

use quorate::StateMachine;
use quorate::member::{Mode, State};

/// A [`State`] that can move to another thread, with its commands and responses. Every such type has this trait.
pub trait SendState: State + StateMachine<Command: Send, Response: Send> + Send {}

impl<S: State + StateMachine<Command: Send, Response: Send> + Send> SendState for S {}

/// A [`Mode`] whose state and keys can move to another thread. Every such type has this trait.
pub trait SendMode: Mode<State: SendState> + Send + 'static {}

impl<M: Mode<State: SendState> + Send + 'static> SendMode for M {}

type Command<M> = <<M as Mode>::State as StateMachine>::Command;
type Response<M> = <<M as Mode>::State as StateMachine>::Response;
