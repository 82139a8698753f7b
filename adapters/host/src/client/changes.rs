//! Finds the changes of a group's leader, members and mode in what one node answers, without sockets.

use super::session::Failure;
use crate::wire::diagnostics::{DEGRADED, named_in, request_under};
use crate::wire::frame;
use crate::wire::protocol::{Ask, ReplyBody};
use quorate::id::{GroupId, NodeId};
use std::time::Duration;

/// What a node has noticed of its group.
///
/// ```
/// use quorate_host::client::changes::{Change, Mode};
///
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
}

/// Whether a node has a quorum. See [`Change`] for an example.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Mode {
    /// It has a leader, or has lost one so recently that it awaits an election.
    WithQuorum,
    /// It answers only mergeable commands, and reads that may be stale.
    WithoutQuorum,
}

/// Remembers what was told last. The runtime sends the [questions](Self::questions) to one node again and again.
#[doc(hidden)]
#[derive(Debug)]
pub struct Tracker {
    group: GroupId,
    has_mode: bool,
    /// The members, the leader and the mode: what the node has said last, and what was told.
    said: [Option<Change>; 3],
    told: [Option<Change>; 3],
}

impl Tracker {
    /// The pause before the node is asked again.
    pub const PAUSE: Duration = Duration::from_millis(50);

    /// A node with many groups has no mode.
    #[must_use]
    pub fn new(group: GroupId, has_mode: bool) -> Self {
        Self { group, has_mode, said: Default::default(), told: Default::default() }
    }

    /// The frames of two requests. Send the second when the first is answered.
    ///
    /// # Errors
    /// As [`frame::encode`].
    pub fn questions(&self) -> Result<[Vec<u8>; 2], frame::Error> {
        Ok([
            super::session::request(self.group, Ask::Members)?,
            request_under(DEGRADED, self.group)?,
        ])
    }

    /// Takes their answers.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the node has not listed the members.
    pub fn hear(&mut self, [members, mode]: [ReplyBody<(), ()>; 2]) -> Result<(), Failure> {
        let all = super::admin::members_in(members)?;
        let leader = all.iter().find(|it| it.role == "leader").map(|it| NodeId::new(it.node));
        let members = all.iter().filter(|it| it.role != "none").map(|it| NodeId::new(it.node));
        let mut members = Vec::from_iter(members);
        members.sort_unstable();
        members.dedup();
        let mode = named_in(mode).map_or(Mode::WithQuorum, |_| Mode::WithoutQuorum);
        let mode = self.has_mode.then_some(Change::Mode(mode));
        self.said = [Some(Change::Members(members)), Some(Change::Leader(leader)), mode];
        Ok(())
    }

    /// The next change that was not told yet.
    pub fn take(&mut self) -> Option<Change> {
        let (said, told) =
            self.said.iter().zip(&mut self.told).find(|(said, told)| *said != *told)?;
        told.clone_from(said);
        said.clone()
    }
}
