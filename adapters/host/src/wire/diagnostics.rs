//! Asks a node what its status does not say: what keeps it from working, and the epoch of its group.
//!
//! The request is [`Ask::Status`] under the number [`NUMBER`], [`EPOCH`] or [`GENERATION`]. A node that has something to say answers it
//! with [`ReplyBody::Busy`], whose text says it. Every other node answers with its status, and so does a node of an older
//! version, which does not know the number.

use super::frame;
use super::protocol::{Ask, ReplyBody, Request};
use super::transfer::Transfer;
use quorate::id::GroupId;

/// The number of the request. Clients number their other requests from 1.
pub const NUMBER: u64 = u64::MAX;

/// The number of the request for the [epoch](quorate::group) of a group that tolerates lying members.
pub const EPOCH: u64 = u64::MAX - 1;

/// The number of the request for the members that take part in such a group. The parts of the answer have the numbers
/// below it.
pub const GENERATION: u64 = u64::MAX - 2;

/// The number of the request whether the node works without a quorum.
pub const DEGRADED: u64 = u64::MAX - 1_000;

/// The number of the request for the figures of a node: one in each line, as `name value`.
///
/// | figure | |
/// |---|---|
/// | `sync_us_sum`, `sync_us_count` | how long all writes waited until they were durable, in microseconds, and how many there were |
/// | `sync_us_le_1000` | how many of them waited 1,000 microseconds or less; there are more such bounds |
/// | `commit_us_…` | the same for the commands of clients, from their submission at the leader until they were applied |
/// | `lag_node_2` | on a leader: how many entries node 2 has not acknowledged |
/// | `silent_ms_node_2` | on a leader: for how long it has not heard node 2 |
/// | `clock_ahead_ms`, `clock_behind_ms` | how far this node's wall clock differs from the group's time, if the node knows that time |
/// | `rules`, `rules_known` | the [rules number](crate::service::rules) of the state, and the highest to which this node agrees |
/// | `rules_held_by_2` | 1 if node 2 did not agree to a higher number when this node last asked |
/// | `council_view`, `council_primary`, … | in a group that tolerates lying members: what the node's member of the council says |
///
/// All others are counters, and what the state machine says about itself.
pub const FIGURES: u64 = u64::MAX - 1_001;

/// The number of the request for what the council of a group that tolerates lying members does, as the node's member knows it.
pub const COUNCIL: u64 = u64::MAX - 1_002;

/// The number of the request for the keys of a node's file that have no effect. The answer has a line for each reason.
pub const UNUSED: u64 = u64::MAX - 1_003;

/// The number of the request for the id and the key of a hybrid node that waits to be added, and whom it believes. No other node answers it.
pub(crate) const WAITING: u64 = u64::MAX - 1_004;

/// The numbers of the requests that such a node signs, to show that it runs with its key. A member chooses one at random.
pub(crate) const CHALLENGES: std::ops::Range<u64> = 1 << 62..1 << 63;

/// The number of the request for the groups that a cluster has removed. The answer has a word `FIRST-LAST` for each range.
pub(crate) const REMOVED: u64 = u64::MAX - 1_005;

/// Between the nodes of a hybrid cluster: asks how often each group was restored, and whether clients were changed.
pub(crate) const LIVES: u64 = u64::MAX - 1_006;

/// The number of the request for the group's time as the node knows it, in milliseconds. Timestamps such as the end of a lease are in that time.
pub const TIME: u64 = u64::MAX - 1_007;

/// The number of the request for the health of all groups of a cluster. A node answers it under the number of any group.
pub(crate) const CENSUS: u64 = u64::MAX - 1_050;

/// The number of the request whether the node is ready. [`Readiness::read`](crate::observer::health::Readiness::read) reads the answer.
pub const READY: u64 = u64::MAX - 1_100;

/// The number of a linearizable read without a query. Only a leader takes it, and answers as a ready node does under [`READY`].
pub(crate) const CONFIRM: u64 = u64::MAX - 1_150;

/// The first of the 64 numbers, downwards, of requests to [hand leadership over](crate::wire::transfer).
pub(crate) const TRANSFER: u64 = u64::MAX - 2_000;

/// The number of the request for the identity of a node's group, and for its members. [`KnownGroup`](crate::client::session::KnownGroup)
/// reads the answer.
pub const IDENTITY: u64 = u64::MAX - 1_101;

/// The number of the requests that [refound a group](crate::group::cluster::refounding) of a cluster.
pub(crate) const REFOUND: u64 = u64::MAX - 3_000;

/// The number of the request for a [backup](crate::storage::backup). The further parts have the numbers below it.
pub const BACKUP: u64 = u64::MAX - 10_000;

/// Takes the place of [`BACKUP`] for the first part, where members may lie.
pub(crate) const CERTIFIED_BACKUP: u64 = BACKUP + 1;

/// The same for the present state on one node's word, which is enough to find the mergeable changes that a group lacks.
pub(crate) const UNSIGNED_STATE: u64 = BACKUP + 2;

/// The same for the [log](crate::group::hybrid::signed_log) of a hybrid replica, with its node's signature.
pub(crate) const SIGNED_LOG: u64 = BACKUP + 3;

/// The number of the request for the first part of a database's backup. The further parts have the numbers below it.
pub(crate) const EXPORT: u64 = u64::MAX - 1_000_000;

/// Which of these parts a request asks for, by its number.
pub(crate) fn export_asked(number: u64) -> Option<u64> {
    EXPORT.checked_sub(number).filter(|part| *part < 1 << 32)
}

/// What [`Ask::Status`] means under a number.
#[derive(Clone, Copy)]
pub(crate) enum Question {
    Status,
    Trouble,
    Ready,
    Confirm,
    Figures,
    Unused,
    Degraded,
    Removed,
    Census,
    Time,
    Transfer(Transfer),
    /// A part of a backup.
    Backup,
    /// A part of a database's backup.
    Export,
    /// Only the machine may know it.
    Other,
}

impl Question {
    pub(crate) fn under(number: u64) -> Self {
        match number {
            NUMBER => Self::Trouble,
            READY => Self::Ready,
            CONFIRM => Self::Confirm,
            FIGURES => Self::Figures,
            UNUSED => Self::Unused,
            DEGRADED => Self::Degraded,
            REMOVED => Self::Removed,
            CENSUS => Self::Census,
            TIME => Self::Time,
            _ if part_asked(number).is_some() => Self::Backup,
            _ if export_asked(number).is_some() => Self::Export,
            ..EXPORT => Self::Status,
            _ => Transfer::asked(number).map_or(Self::Other, Self::Transfer),
        }
    }
}

/// The frame of the request for trouble.
///
/// # Errors
/// As [`frame::encode`].
pub fn request(group: GroupId) -> Result<Vec<u8>, frame::Error> {
    request_under(NUMBER, group)
}

/// The frame of the request with this number.
///
/// # Errors
/// As [`frame::encode`].
pub fn request_under(number: u64, group: GroupId) -> Result<Vec<u8>, frame::Error> {
    let ask: Ask<(), ()> = Ask::Status;
    frame::encode(frame::Kind::Request, group, &Request { number, ask })
}

/// What the answer says, if the node has anything to say.
#[must_use]
pub fn named_in(answer: ReplyBody<(), ()>) -> Option<String> {
    match answer {
        ReplyBody::Busy(trouble) => Some(trouble),
        _ => None,
    }
}

/// The most parts: more than the largest state has.
pub(crate) const PARTS: u64 = 4_096;

/// Which part a request asks for, by its number.
pub(crate) fn part_asked(number: u64) -> Option<u64> {
    BACKUP.checked_sub(number).filter(|part| *part < PARTS)
}
