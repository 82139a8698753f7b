//! The guarantees, checked after every event. They are written after the papers and not after the
//! code.
//!
//! The oracles see what a host sees: the outputs of each step, the contents of the disks, and the
//! replies to clients. They keep their own record of every log. In it, each entry has a hash that
//! covers the entry and all entries before it. Two logs are therefore equal up to an index if the
//! hashes at that index are equal.
//!
//! | name | guarantee |
//! |---|---|
//! | R1 | a term has at most one leader (election safety) |
//! | R2 | a leader only appends to its log |
//! | R3 | two entries with the same index and term are equal, and so are all entries before them (log matching) |
//! | R4 | a leader has every entry that was committed in earlier terms (leader completeness) |
//! | R5 | no two members apply different entries at the same index (state machine safety) |
//! | R6 | the commit index and the applied index never decrease, and stay within the log |
//! | R7 | a leader commits an entry of its own term once a quorum of each half of its configuration has it durably |
//! | R8 | a member votes once in a term, and stores the vote durably before it replies |
//! | R9 | a member acknowledges only entries that are durable and equal to the leader's |
//! | R10 | a member uses the newest configuration in its log; a new configuration needs a committed predecessor and a committed entry of the leader's term; the majorities of the two overlap |
//! | R11 | a read returns every write that was acknowledged before the read began, and agrees with the log |
//! | R12 | a snapshot equals the state that the log produces up to its boundary |
//! | D1 | after a crash, a disk returns everything that was durable, and at most some of the writes that followed |
//! | LS1 | a scope has at most one holder at a time, both in real time and in the time of the log, whatever wall clocks show |
//! | LS2 | fencing tokens increase |
//! | LS3 | a fence rejects every token below the highest that it has seen |
//! | LS4 | a holder stops before the lease can be granted to another client |
//! | C1 | a later entry has a later timestamp |
//! | C2 | a timestamp is behind the wall clock of its leader only by what the leader reports as held back |
//! | C3 | a timestamp is at most the maximal offset ahead of the fastest clock that any member has had |
//! | C5 | a clock falls only to the last timestamp of its log, and continues above that after a restart |
//! | M3 | a slot is given only to an incarnation that is newer than all others of its node; a removed incarnation does not return |
//! | M4 | members that applied the same entry have the same roster; every member of the configuration has a slot; a slot is reused only after all members know that it is free |
//! | M6 | a member that all others know to be removed causes no new term and no change of leader; it can only pass on a term that another member has |
//! | Q1 | no collection exceeds its limit |
//! | Q2 | no step has more outputs than `max_outputs` |
//! | Q4 | no code panics |
//! | Q5 | equal inputs give equal outputs |
//! | E1 | a command takes effect once, and all its replies are equal |
//! | L | the history of the registers is linearizable |
//! | V1 | after the faults end, a connected core soon has a leader |
//! | V2 | every request to the core is answered |
//! | V3 | the members of the core reach equal states |
//! | V4 | after that, the leader does not change |
//! | V6 | an idle group sends no more messages than it needs |
//! | V7 | a member that lacks entries catches up under load |
//! | V8 | a joint configuration is left, and the leader is a voter |
//! | V9 | every admitted node becomes a member, and a voter if more are wanted; every leaving node is removed |
//!
//! Three guarantees have no check here. An overflow of a clock's counter (C4) violates C1.
//! Timestamps are single numbers and therefore totally ordered (C6); those of two members may be
//! equal, because the log defines the order. The work of a step (Q3) is measured in instructions by
//! a separate test.

mod configuration;
mod lease;
pub(crate) mod linear;
pub(crate) mod quorum;
mod raft;
mod roster;
mod state;
mod trail;

#[cfg(test)]
mod tests;

pub use lease::Leases;
#[doc(hidden)]
#[deprecated(note = "renamed to `RaftOracle`")]
pub use raft::RaftOracle as Books;
pub use raft::{Glance, RaftOracle};
pub use roster::Register;
pub(super) use roster::founder_at;
pub use state::Reference;
pub use trail::{Canon, Change, Disk, Trail};

use std::fmt;

/// A violated guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the guarantee, such as `R1`.
    pub oracle: &'static str,
    /// What happened, in one line.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.oracle, self.what)
    }
}

impl std::error::Error for Violation {}

/// The result of a check.
pub type Verdict = Result<(), Violation>;

/// Returns a violation unless the condition holds.
pub fn ensure(holds: bool, oracle: &'static str, what: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(Violation { oracle, what: what() }) }
}
