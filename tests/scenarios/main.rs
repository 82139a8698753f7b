//! Scenario tests: short sequences of events whose result is known. Many reproduce a published bug of another
//! project that this code could have had. The comment above such a test cites the bug.

mod client;
#[cfg(feature = "alloc")]
mod council;
mod errors;
mod gossip;
#[cfg(feature = "alloc")]
mod group;
mod hlc;
mod lease;
#[cfg(feature = "alloc")]
mod member;
mod membership;
#[cfg(feature = "alloc")]
mod merging;
mod node;
mod pbft;
mod raft;
mod replica;
mod rules;
mod wrappers;
