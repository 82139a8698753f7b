//! When to repeat a message, and how many bytes may be under way. Late is not lost.
//!
//! A sender that repeats at a fixed rate makes a slow link slower, and then has more reason to repeat. So every protocol takes both decisions
//! here, from the round trips that it has measured to one peer:
//!
//! - [`Retry`] says when to repeat a message. It follows sections 5 and 6.2 of RFC 9002.
//! - [`Window`] says how many bytes may be under way. It keeps the queue before the link short, so heartbeats and votes get through.
//!
//! | what is repeated, or sent in bulk | where |
//! |---|---|
//! | Raft's entries and snapshots | `raft/{replication,snapshot}.rs` |
//! | fetched states and certified entries | `transfer`, `group/fetch.rs`, `council/member/chunks.rs`; a database's state in the host |
//! | PBFT's statuses, and copies of its votes and view changes | `pbft/{pace,copies}.rs` |
//! | requests for payloads, and the decrees of a hybrid member | `council/member/payloads.rs`, `group/decree.rs` |
//! | parts of documents that merge | `reconcile/exchange.rs` |
//! | requests for admission | `member/{raft,hybrid}/admission.rs`, `council/member/joining.rs` |
//! | clients' requests | `client`, `member/client` |
//! | a follower's proposals | `member/proposals` |
//! | commands that enter a leader's log | `member/waiting.rs` |
//!
//! Heartbeats, and short questions about founding, the rules, the time and documents, keep a fixed interval.
//!
//! No safety rule rests on either. A peer that lies about its pace slows only what is sent to itself, within the caller's bounds.

mod retry;
#[cfg(test)]
mod tests;
mod window;

pub use retry::Retry;
pub use window::Window;
