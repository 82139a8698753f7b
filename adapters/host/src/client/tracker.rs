//! Finds the changes of a group's leader, members and mode in what one node answers, without sockets.

use super::changes::{Change, Mode};
use super::group::{Router, WITHIN};
use super::links::PATIENCE;
use super::members::NO_LEADER;
use super::session::{Failure, Heard, answer_to, status_in};
use crate::group::council::Monitor;
use crate::wire::diagnostics::{DEGRADED, named_in, request_under};
use crate::wire::frame;
use crate::wire::protocol::{Ask, Reply, ReplyBody};
use quorate::id::{GroupId, NodeId};
use std::time::Duration;

/// The answers to a tracker's questions, or what has happened instead.
pub(crate) type Answers = Result<[ReplyBody<(), ()>; 3], Heard<Reply<(), ()>>>;

/// The answers about the members and the mode, and the status if it was asked for.
type Said = (ReplyBody<(), ()>, ReplyBody<(), ()>, Option<ReplyBody<(), ()>>);

/// Remembers what was told last. The runtime sends the [questions](Self::questions) to one [node](Self::node) again and again.
#[derive(Debug)]
pub(crate) struct Tracker {
    group: GroupId,
    has_mode: bool,
    /// The first is asked. If it does not answer, it becomes the last.
    nodes: Vec<String>,
    within: Duration,
    /// When a node last answered, counted from the beginning of the wait.
    answered_at: Duration,
    /// The members, the leader, the mode and the term: what the node has said last, and what was told.
    said: [Option<Change>; 4],
    told: [Option<Change>; 4],
    /// The last entry that the node has applied, until it is taken.
    applied: Option<u64>,
}

impl Tracker {
    /// The pause before the node is asked again.
    pub(crate) const PAUSE: Duration = Duration::from_millis(50);

    /// A tracker for a handle. A node with many groups has no mode.
    ///
    /// # Errors
    /// [`Failure::Refused`] in a group with PBFT alone.
    pub(crate) fn new(router: &Router) -> Result<Self, Failure> {
        let contact = router.contact();
        if contact.council.is_some() {
            return Err(Failure::Refused(NO_LEADER.to_owned()));
        }
        let asked = if contact.has_node { 1 } else { contact.nodes.len() };
        Ok(Self {
            group: contact.group,
            has_mode: !contact.is_cluster,
            nodes: contact.nodes.iter().take(asked).cloned().collect(),
            within: router.timeout(),
            answered_at: Duration::ZERO,
            said: Default::default(),
            told: Default::default(),
            applied: None,
        })
    }

    /// Begins a wait for a change.
    pub(crate) fn begin(&mut self) {
        // A task acts on a term, so only a new answer tells one.
        self.said[3].clone_from(&self.told[3]);
        self.restart_timeout();
    }

    pub(super) const fn restart_timeout(&mut self) {
        self.answered_at = Duration::ZERO;
    }

    /// The address of the node to ask, its group, and how long to wait for all answers.
    #[must_use]
    pub(crate) fn node(&self) -> (&str, GroupId, Duration) {
        let longest = if self.nodes.len() > 1 { PATIENCE } else { WITHIN };
        (self.nodes.first().map_or("", String::as_str), self.group, self.within.min(longest))
    }

    /// That time is for each step. This one is for all.
    #[must_use]
    pub(crate) const fn timeout(&self) -> Duration {
        self.within
    }

    /// The frames of three requests. Send each when the one before is answered.
    ///
    /// # Errors
    /// As [`frame::encode`].
    pub(crate) fn questions(&self) -> Result<[Vec<u8>; 3], frame::Error> {
        Ok([
            super::session::request(self.group, Ask::Members)?,
            request_under(DEGRADED, self.group)?,
            super::session::request(self.group, Ask::Status)?,
        ])
    }

    /// Whether the next questions go to the node that has given these answers, so that its connection can stay.
    #[must_use]
    pub(crate) const fn stays(answers: &[ReplyBody<(), ()>; 3]) -> bool {
        !matches!(answers, [ReplyBody::NotLeader { leader: Some(_) }, ..])
    }

    /// Takes their answers, `elapsed` after the wait began. After an `Err` in `heard` the runtime must connect anew.
    ///
    /// # Errors
    /// [`Failure`] if no node has listed the members for the timeout of the handle.
    pub(crate) fn hear(&mut self, heard: Answers, elapsed: Duration) -> Result<(), Failure> {
        self.hear_some(heard.map(|[members, mode, status]| (members, mode, Some(status))), elapsed)
    }

    pub(super) fn hear_some(
        &mut self,
        heard: Result<Said, Heard<Reply<(), ()>>>,
        elapsed: Duration,
    ) -> Result<(), Failure> {
        // A node of a cluster that has no replica of the group names one that has.
        if let Ok((ReplyBody::NotLeader { leader: Some((_, address)) }, ..)) = &heard {
            self.nodes.retain(|it| it != address);
            self.nodes.truncate(quorate::id::Members::MOST);
            self.nodes.insert(0, address.clone());
        }
        let failure = match heard.map(|it| self.note(it)) {
            Ok(Ok(())) => {
                self.answered_at = elapsed;
                return Ok(());
            }
            Ok(Err(failure)) => failure,
            Err(heard) => {
                let (outcome, turn) =
                    (answer_to(heard, self.node().0, self.within), self.nodes.len());
                self.nodes.rotate_left(turn.min(1));
                outcome.err().unwrap_or_else(Failure::nonsense)
            }
        };
        if elapsed.saturating_sub(self.answered_at) < self.within { Ok(()) } else { Err(failure) }
    }

    fn note(&mut self, (members, mode, status): Said) -> Result<(), Failure> {
        let all = super::admin::members_in(members)?;
        let leader = all.iter().find(|it| it.role == "leader").map(|it| NodeId::new(it.node));
        let members = all.iter().filter(|it| it.role != "none").map(|it| NodeId::new(it.node));
        let mut members = Vec::from_iter(members);
        members.sort_unstable();
        members.dedup();
        let mode = named_in(mode).map_or(Mode::WithQuorum, |_| Mode::WithoutQuorum);
        let mode = self.has_mode.then_some(Change::Mode(mode));
        let status = status.map(status_in).transpose()?;
        self.applied = status.as_ref().map(|it| it.applied);
        let term =
            status.map(|it| Change::Term { term: it.term, leader: it.leader.map(NodeId::new) });
        self.said = [Some(Change::Members(members)), Some(Change::Leader(leader)), mode, term];
        Ok(())
    }

    /// The last entry that the node has applied, as far as it has said.
    pub(crate) const fn take_applied(&mut self) -> Option<u64> {
        self.applied.take()
    }

    /// The next change that was not told yet.
    pub(crate) fn take(&mut self) -> Option<Change> {
        let (said, told) =
            self.said.iter().zip(&mut self.told).find(|(said, told)| *said != *told)?;
        told.clone_from(said);
        said.clone()
    }
}

/// Remembers up to which entry a stream has said that its node has applied.
#[derive(Debug)]
pub struct Progress {
    /// Takes the place of a `Tracker` for a member of a council.
    pub monitor: Option<Monitor>,
    told: Option<u64>,
}

impl Progress {
    /// The pause before the node is asked again.
    pub const PAUSE: Duration = Duration::from_millis(20);

    /// For a handle.
    #[must_use]
    pub fn new(router: &Router) -> Self {
        Self { monitor: router.monitor.as_ref().map(|it| it.0.clone()), told: None }
    }

    /// Whether to tell this entry.
    pub fn rises_to(&mut self, applied: u64) -> bool {
        let rises = Some(applied) > self.told;
        self.told = self.told.max(Some(applied));
        rises
    }
}
