//! Records every input of a node's replica, from the start of the node to its end, and replays the recording.
//!
//! A replica is deterministic. So its configuration, what was on its disk, and its inputs in their order
//! determine everything that it did. [`Recorder`] writes these down while the node runs, and [`Replay`] runs
//! the same steps again. Each step is recorded with a digest of its outputs, so a replay notices the first
//! step that differs.
//!
//! ```text
//! magic                 8 bytes: QUORREC, then the version
//! head                  the program, the node, and the configuration of its replica
//! snapshot              the snapshot on the disk, if there was one: its identity and its bytes
//! write …               the writes in the log, with their entries, in order
//! begun                 the replica is recovered: a digest of it
//! step …                an input with its time, then the digest of its outputs
//! full                  the recording reached its limit; missing if it did not
//! ```
//!
//! Each record consists of a length of four bytes, the CRC-32C of these four bytes, the content in
//! `postcard`'s format, and the CRC-32C of all of that. Numbers are little-endian. So a reader can tell a
//! recording that a kill cut short from a damaged one, and can use it up to the last complete record.
//!
//! A time is recorded as the difference to the step before. A receipt, which is opaque, is recorded as the
//! number of the write that it confirms. The digest of a step covers the digest before, each output with the
//! entries and bytes that the host sends or writes for it, the responses to the commands that were applied,
//! and the replica's term, role, commit index, position and deadline.
//!
//! A replay has to begin at the start, so no part of a recording can be dropped to make room. Instead a
//! recording has a size limit and ends there.
//!
//! Only a node with one Raft group can be recorded. It does nothing else while it makes a snapshot. That takes about half a second with a
//! million leases, so set `election_timeout_ms` to 2000 or more for such a table.

mod digester;
pub mod file;
mod reader;
mod recorder;
mod replay;

pub use digester::Sum;
pub use reader::Error;
pub use recorder::{Recorder, Tape};
pub use replay::{End, Given, Replay, Step};

use quorate::hlc;
use quorate::id::{Incarnation, Index, Members, Slot};
use quorate::limits::Limits;
use quorate::membership::Address;
use quorate::membership::roster::{self, MemberId};
use quorate::raft::{self, Configuration, Snapshot, Write};
use quorate::replica::{self, Entry, Header, Request};
use quorate::time::{Instant, Now, Span, Wall};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The first bytes of a recording. The last of them is the version of the format.
pub const MAGIC: [u8; 8] = *b"QUORREC2";

/// The first record: the node, and the program that recorded it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Head {
    /// The version of the program that recorded.
    pub program: String,
    /// The kind of state machine: [`Service::KIND`](crate::service::Service::KIND).
    pub kind: String,
    /// The group.
    pub group: u64,
    /// The node.
    pub node: u64,
    /// The node numbers of the members, by slot.
    pub members: Vec<u64>,
    /// The configuration of the replica, with its boot number and its random seed.
    #[serde(with = "SetupForm")]
    pub setup: replica::Config,
}

/// A record. Borrowed fields make writing cheap; reading returns owned ones. Both have the same bytes.
#[derive(Serialize, Deserialize)]
#[serde(bound(serialize = "C: Serialize + Clone", deserialize = "C: Deserialize<'de> + Clone"))]
enum Record<'a, C: Clone> {
    Head(Head),
    Snapshot(Snapshot, Cow<'a, [u8]>),
    Write(Write, Cow<'a, [Entry<C>]>),
    Begun(Sum),
    /// In the same content, the digest of the step follows. It is missing if the node ended during the step.
    Step(Elapsed, Input<'a, C>),
    Full,
    /// Before the next step, the replica has taken this entry as committed.
    Recalled(quorate::id::EntryId),
    /// Only version 0.1.2 writes this: since when the wall clock was not set, in microseconds.
    Trusted(Elapsed, u64),
}

/// An input of a replica.
#[derive(Serialize, Deserialize)]
#[serde(bound(serialize = "C: Serialize + Clone", deserialize = "C: Deserialize<'de> + Clone"))]
enum Input<'a, C: Clone> {
    Tick,
    Message {
        from: Slot,
        header: Header,
        entries: Cow<'a, [Entry<C>]>,
        chunk: Cow<'a, [u8]>,
    },
    Submit {
        requests: Cow<'a, [Request<C>]>,
    },
    Read,
    /// The number of the write that became durable, counted from 1 since the node started.
    Persisted(u64),
    PersistFailed,
    Stored(Snapshot),
    StepDown,
    Reconfigure(Configuration),
    Transfer(Slot),
    Suspect(Slot),
    Admit {
        life: MemberId,
        address: Address,
        founder: Option<Slot>,
        replaces: Option<Incarnation>,
    },
    Dismiss(MemberId),
}

/// The time between two steps. Computed with wrapping, so that any time can be restored.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Elapsed {
    mono: i64,
    /// How much more civil time has passed than monotonic time. `None` if there is no civil time.
    wall: Option<i64>,
}

/// Converts times into differences and back.
#[derive(Clone, Copy, Debug, Default)]
struct Times {
    mono: u64,
    ahead: u64,
}

impl Times {
    fn encode(&mut self, now: Now) -> Elapsed {
        let mono = now.mono.as_micros();
        let elapsed = mono.wrapping_sub(self.mono).cast_signed();
        self.mono = mono;
        let wall = now.wall.map(|wall| {
            let ahead = wall.as_micros().wrapping_sub(mono);
            let drift = ahead.wrapping_sub(self.ahead).cast_signed();
            self.ahead = ahead;
            drift
        });
        Elapsed { mono: elapsed, wall }
    }

    fn decode(&mut self, elapsed: Elapsed) -> Now {
        self.mono = self.mono.wrapping_add(elapsed.mono.cast_unsigned());
        let wall = elapsed.wall.map(|drift| {
            self.ahead = self.ahead.wrapping_add(drift.cast_unsigned());
            Wall::from_micros(self.mono.wrapping_add(self.ahead))
        });
        Now { mono: Instant::from_micros(self.mono), wall }
    }
}

/// The byte format of [`replica::Config`], which does not implement `Serialize` itself.
#[derive(Serialize, Deserialize)]
#[serde(remote = "replica::Config")]
struct SetupForm {
    #[serde(with = "RaftForm")]
    raft: raft::Config,
    #[serde(with = "ClockForm")]
    clock: hlc::Config,
    #[serde(with = "RosterForm")]
    roster: roster::Config,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "raft::Config")]
struct RaftForm {
    me: Slot,
    voters: Members,
    since: Index,
    boot: u64,
    seed: u64,
    election_timeout: Span,
    heartbeat: Span,
    clock_drift: Option<u32>,
    promotion_lag: Option<u32>,
    rests: bool,
    #[serde(with = "LimitsForm")]
    limits: Limits,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "hlc::Config")]
struct ClockForm {
    max_offset: Span,
    reserve: Option<Span>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "roster::Config")]
struct RosterForm {
    replication_factor: u32,
    evict_after: Option<Span>,
    min_voters: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Limits")]
struct LimitsForm {
    members: usize,
    runs: usize,
    configurations: usize,
    entries: usize,
    batch: usize,
    window: usize,
    batch_bytes: u32,
    window_bytes: u32,
    uncommitted_bytes: u32,
    sessions: usize,
    snapshot: usize,
    chunk: usize,
    leases: usize,
    lease_events: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_restored_exactly_even_if_a_clock_jumps() {
        let times =
            [(5, Some(1_790_000_000_000_000)), (9, None), (3, Some(0)), (u64::MAX, Some(1))];
        let (mut writer, mut reader) = (Times::default(), Times::default());
        for (mono, wall) in times.into_iter().chain([(0, Some(u64::MAX)), (0, None)]) {
            let now = Now { mono: Instant::from_micros(mono), wall: wall.map(Wall::from_micros) };
            assert_eq!(reader.decode(writer.encode(now)), now);
        }
    }

    #[test]
    fn regular_ticks_take_few_bytes_each() {
        let mut writer = Times::default();
        let at = |micros: u64| {
            Now::both(
                Instant::from_micros(micros),
                Wall::from_micros(1_790_000_000_000_000 + micros),
            )
        };
        writer.encode(at(1));
        let bytes = postcard::to_stdvec(&writer.encode(at(30_001))).unwrap();
        assert!(bytes.len() <= 5, "{bytes:?}");
    }
}
