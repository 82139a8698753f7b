//! The changes of a group's leader, members and mode.

use super::group::Router;
use super::session::{Failure, Heard};
use super::tracker;
use crate::wire::frame;
use crate::wire::protocol::{Reply, ReplyBody};
use quorate::id::{GroupId, NodeId};
use std::time::Duration;

/// What a node has noticed of its group.
///
/// ```
/// # use quorate_host::client::changes::{Change, Mode};
/// fn tell(change: &Change) -> String {
///     match change {
///         Change::Leader(Some(node)) => format!("node {node} leads"),
///         Change::Mode(Mode::WithoutQuorum) => "only mergeable commands are taken".to_owned(),
///         other => format!("{other:?}"),
///     }
/// }
/// assert_eq!(tell(&Change::Leader(None)), "Leader(None)");
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Change {
    /// This node leads Raft. `None` if the node knows of no leader.
    Leader(Option<NodeId>),
    /// These nodes are the members, in ascending order. Learners are among them.
    Members(Vec<NodeId>),
    /// The node works in this mode.
    Mode(Mode),
    /// Raft's term, or its leader. A node that loses leadership and wins it again has a higher term, so a task that runs on the
    /// leader only learns that another may have worked meanwhile.
    #[non_exhaustive]
    Term {
        /// The term, which has at most one leader.
        term: u64,
        /// That leader. `None` if the node knows of none, or no longer follows it.
        leader: Option<NodeId>,
    },
}

/// Whether a node has a quorum.
///
/// ```
/// # use quorate_host::client::changes::{Change, Mode};
/// fn must_close_the_till(change: &Change) -> bool {
///     *change == Change::Mode(Mode::WithoutQuorum)
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Mode {
    /// It has a leader, or has lost one so recently that it awaits an election.
    WithQuorum,
    /// It answers only mergeable commands, and reads that may be stale.
    WithoutQuorum,
}

/// The answers to a tracker's questions, or what has happened instead.
#[doc(hidden)]
pub type Answers = Result<[ReplyBody<(), ()>; 2], Heard<Reply<(), ()>>>;

/// The tracker as it was released. It does not ask for the node's status, and so tells no [`Change::Term`].
#[doc(hidden)]
#[derive(Debug)]
pub struct Tracker {
    inner: tracker::Tracker,
}

impl Tracker {
    /// The pause before the node is asked again.
    pub const PAUSE: Duration = tracker::Tracker::PAUSE;

    /// A tracker for a handle.
    ///
    /// # Errors
    /// [`Failure::Refused`] in a group with PBFT alone.
    pub fn new(router: &Router) -> Result<Self, Failure> {
        tracker::Tracker::new(router).map(|inner| Self { inner })
    }

    /// Begins a wait for a change.
    pub const fn begin(&mut self) {
        self.inner.restart_timeout();
    }

    /// The address of the node to ask, its group, and how long to wait for both answers.
    #[must_use]
    pub fn node(&self) -> (&str, GroupId, Duration) {
        self.inner.node()
    }

    /// The frames of two requests. Send the second when the first is answered.
    ///
    /// # Errors
    /// As [`frame::encode`].
    pub fn questions(&self) -> Result<[Vec<u8>; 2], frame::Error> {
        self.inner.questions().map(|[members, mode, _]| [members, mode])
    }

    /// Takes their answers, `elapsed` after the wait began. After an `Err` in `heard` the runtime must connect anew.
    ///
    /// # Errors
    /// [`Failure`] if no node has listed the members for the timeout of the handle.
    pub fn hear(&mut self, heard: Answers, elapsed: Duration) -> Result<(), Failure> {
        self.inner.hear_some(heard.map(|[members, mode]| (members, mode, None)), elapsed)
    }

    /// The next change that was not told yet.
    pub fn take(&mut self) -> Option<Change> {
        self.inner.take()
    }
}
