//! When to repeat a message, and how many bytes may be under way. Late is not lost.
//!
//! A sender that repeats at a fixed rate makes a slow link slower, and then has more reason to repeat. So every protocol takes both decisions
//! here, from the round trips that it has measured to one peer:
//!
//! - [`Retry`] says when to repeat a message. It follows sections 5 and 6.2 of RFC 9002.
//! - [`Window`] says how many bytes may be under way. It keeps the queue before the link short, so heartbeats and votes get through.
//!
//! No safety rule rests on either. A peer that lies about its pace slows only what is sent to itself, within the caller's bounds.

mod retry;
#[cfg(test)]
mod tests;
mod window;

pub use retry::Retry;
pub use window::Window;
