//! The configuration of a Raft member, and its errors.

use crate::id::{Index, Members, Slot};
use crate::limits::{Limits, MOST};
use crate::time::Span;
use core::fmt;

/// The configuration of a Raft member.
///
/// ```
/// # use quorate::{id::{Members, Slot}, limits::BOARD, raft::Config};
/// # let starts_so_far = 0;
/// // The first of three members. Each of its starts needs a new `boot` number.
/// let lan = Config::lan(Slot::new(0), Members::first(3), starts_so_far + 1);
/// let on_a_board = Config { limits: BOARD, ..lan };
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// This member's slot.
    pub me: Slot,
    /// The voters of a new group; every founder must be given the same. Give a member that joins the founders
    /// as well. If they are not known, leave this empty: then the member learns the configuration from the
    /// first change or snapshot that it receives, and cannot compact its log before that. Such a member must
    /// not become a voter that commits depend on before it has caught up (`promotion_lag`).
    pub voters: Members,
    /// The index of the entry that gave this member its slot. Zero for a founder, or if slots are never
    /// reused. A configuration from before that entry means the slot's previous owner, so this member does
    /// not campaign while its log has no newer one, and votes for no candidate whose log ends earlier.
    pub since: Index,
    /// The boot number: it must differ each time this member starts. Receipts carry it.
    pub boot: u64,
    /// The seed of the random number generator, which draws the jitter of the election timeout. Use a
    /// different one for each member.
    pub seed: u64,
    /// The election timeout without its jitter. A member that receives nothing from a leader campaigns after
    /// this time plus a random jitter between zero and the same time again. Both double with each term in
    /// which the member was the leader without a commit, up to 32 times. Set it to at least ten round trips,
    /// and longer than a slow disk write.
    pub election_timeout: Span,
    /// The interval between heartbeats of the leader. At most half the election timeout.
    pub heartbeat: Span,
    /// How far the monotonic clocks of two members can drift apart while both run, in parts per million
    /// (quartz: at most 200). If it is set, the leader has a read lease: for nearly an election timeout after
    /// a quorum has answered a round, it serves reads without messages. All members must then have the same
    /// `election_timeout`. None: clocks are not trusted, and every read waits for a round of messages.
    pub clock_drift: Option<u32>,
    /// How many entries a learner may lack when it is promoted to voter. It must also have received its last
    /// catch-up round within an election timeout (4.2.1). None: it can be promoted at once, and commits may
    /// have to wait until it has caught up.
    pub promotion_lag: Option<u32>,
    /// Whether the group quiesces when it is idle: the leader stops its heartbeats and the followers stop
    /// their election timers. All members must have the same value. A quiesced group does not detect a dead
    /// leader, so the host must send [`Input::Suspect`](super::Input::Suspect) when it suspects that the
    /// leader has failed.
    pub rests: bool,
    /// Upper bounds. Values above the backend's are lowered to those.
    pub limits: Limits,
}

impl Config {
    /// The configuration of a member on a local network: an election timeout of 150 ms, a heartbeat every 30
    /// ms, no read lease, voters promoted when they lack at most a thousand entries, no quiescing. `boot`
    /// must differ each time the member starts.
    #[must_use]
    pub const fn lan(me: Slot, voters: Members, boot: u64) -> Self {
        Self {
            me,
            voters,
            since: Index::ZERO,
            boot,
            seed: (me.number() as u64) << 48 ^ boot,
            election_timeout: Span::millis(150),
            heartbeat: Span::millis(30),
            clock_drift: None,
            promotion_lag: Some(1_000),
            rests: false,
            limits: MOST,
        }
    }
}

/// Why a [`Config`] is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ConfigError {
    /// `me` is not below [`Limits::members`].
    NoSuchSlot,
    /// There are more voters, or higher slots, than [`Limits::members`] allows.
    TooManyVoters,
    /// `heartbeat` is zero or more than half of `election_timeout`.
    Timeouts,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoSuchSlot => "this member's slot is beyond the limits; give it a lower one",
            Self::TooManyVoters => "too many voters for the limits; remove some",
            Self::Timeouts => "the heartbeat must be above zero and at most half the timeout",
        })
    }
}

impl core::error::Error for ConfigError {}
