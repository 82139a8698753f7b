//! What a [schedule](super::Schedule) sees, and the guarantees that hold for any state machine.

use super::super::Setting;
use crate::event::Event;
use crate::id::NodeId;
use crate::member::client::{Outcome, Refusal, Request};
use crate::member::{Output, RecoverError, State, Status};
use crate::state_machine::Position;
use crate::time::Instant;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::{format, string::String, vec::Vec};
use core::ops::Range;

/// After so many ticks in a row, a deadline must lie ahead.
const TICKS: u32 = 16;

/// The name of a violated guarantee, and what has happened.
pub type Finding = (&'static str, String);

/// Something that has happened at a node. Notes about clients or the whole group have the node zero.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names say it")]
#[allow(clippy::large_enum_variant, reason = "without an allocator, bytes must be inline")]
pub enum Note<S: State> {
    Stepped,
    Ticked {
        is_due: bool,
    },
    /// Any but bytes to send or to store.
    Output(Output),
    Fragment,
    Image,
    Started(Result<(), RecoverError>),
    /// What the schedule has done.
    Did(&'static str),
    Lies,
    /// Its files are gone.
    Erased,
    /// It is switched off, or its disk hangs, for good.
    Lost,
    /// It starts with this release of the state machine from now on.
    Release(u32),
    ClockSet(Setting),
    /// The group is asked to remove it.
    Dismissed,
    /// A request of the client at this place.
    Asked(usize, Request<S::Command>),
    /// Its end. The node is the last that has answered.
    Ended(usize, Outcome<S::Response>),
    /// The node's host has proposed a command.
    Proposed(Result<u64, Refusal>, S::Command),
    /// The proposal with this number has ended. The member had this state then.
    Concluded(u64, Outcome<S::Response>, S),
    /// The member has reported these commands as applied, or its state as restored, and had this state then.
    Reported(Option<Vec<S::Command>>, S),
    /// The member has begun to hand leadership over.
    Transferring,
    Reading(u64),
    Read(u64, S),
    /// The group has not done this in time, although the faults have ended.
    Stuck(String),
}

/// What a schedule wants of a command. An observer that has no such command supplies any.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// Nothing special.
    Any,
    /// A member without a quorum may apply it.
    Mergeable,
    /// It acquires the lease.
    Lease {
        /// The place of the client.
        holder: usize,
    },
    /// The first release of the state machine cannot decode it, or fails at it.
    SecondRelease,
    /// It makes a snapshot longer.
    Grow,
    /// It undoes all of that.
    Shrink,
}

/// Supplies the commands of a schedule, and judges what comes of them.
#[expect(clippy::missing_errors_doc, reason = "each is a violated guarantee")]
pub trait Observer<S: State> {
    /// A command.
    fn command(&mut self, purpose: Purpose, choice: u8) -> Option<S::Command>;
    /// Something has happened.
    fn note(&mut self, _: Instant, _: NodeId, _: &Note<S>) -> Result<(), Finding> {
        Ok(())
    }
    /// A correct member has another state.
    fn applied(&mut self, node: NodeId, at: Position, state: &S) -> Result<(), Finding>;
    /// Checks that a state lacks nothing. That must come to hold after the faults.
    fn is_complete(&self, _: &S) -> Result<(), Finding> {
        Ok(())
    }
}

/// Checks that correct members keep running.
#[derive(Default)]
pub struct Watch {
    /// The liars, and the nodes that are lost or have lost their files.
    pub(super) faulty: BTreeSet<NodeId>,
    /// The nodes with the first release. They may stop until they have the second.
    outdated: BTreeSet<NodeId>,
    dismissed: BTreeSet<NodeId>,
    ticks: BTreeMap<NodeId, u32>,
    /// Whether a correct member has reported that a link is too slow for the load.
    pub(super) is_too_slow: bool,
    /// The numbers of each member's proposals that have no outcome yet, and the members whose transfers have none.
    proposals: BTreeMap<NodeId, Range<u64>>,
    transfers: BTreeSet<NodeId>,
    pub(super) proposals_done: u64,
}

impl Watch {
    /// Whether all proposals and transfers of correct members have ended.
    pub(super) fn awaits_nothing(&self) -> bool {
        let proposers = self.proposals.iter().filter(|it| !it.1.is_empty()).map(|it| it.0);
        proposers.chain(&self.transfers).all(|it| self.faulty.contains(it))
    }

    /// Checks a correct member's version. Only a founder is certain to have been asked for its own.
    pub(super) fn check_version(
        &self,
        node: NodeId,
        version: u32,
        mut founders: impl Iterator<Item = NodeId>,
    ) -> Result<(), Finding> {
        let holds_back = |it: &NodeId| {
            self.outdated.contains(it) && !self.faulty.contains(it) && !self.dismissed.contains(it)
        };
        match founders.find(holds_back) {
            Some(old) if version > 1 => Err((
                "M11",
                format!("node {node} has version {version}, and node {old} the first release"),
            )),
            _ => Ok(()),
        }
    }

    /// Takes the next note.
    ///
    /// # Errors
    /// The guarantee that it violates.
    pub fn note<S: State>(&mut self, node: NodeId, seen: &Note<S>) -> Result<(), Finding> {
        let fail = |name, what: &str| Err((name, format!("node {node} {what}")));
        if matches!(seen, Note::Started(_)) {
            self.proposals.remove(&node);
            self.transfers.remove(&node);
        }
        match seen {
            Note::Lies | Note::Erased | Note::Lost => _ = self.faulty.insert(node),
            Note::Release(1) => _ = self.outdated.insert(node),
            Note::Release(_) => _ = self.outdated.remove(&node),
            Note::Dismissed => _ = self.dismissed.insert(node),
            Note::Stuck(what) => return Err(("M9", format!("after the faults, {what}"))),
            _ if self.faulty.contains(&node) => {}
            Note::Started(Err(_)) | Note::Output(Output::Status(Status::Stopped(_)))
                if self.outdated.contains(&node) => {}
            Note::Output(Output::Event(Event::TooSlow { .. })) => self.is_too_slow = true,
            Note::Started(Err(error)) => return fail("M6", &format!("cannot start: {error}")),
            Note::Output(Output::Status(Status::Stopped(why))) => {
                return fail("M6", &format!("stops: {why:?}"));
            }
            Note::Output(Output::Status(Status::Left)) if !self.dismissed.contains(&node) => {
                return fail("M6", "leaves unasked");
            }
            Note::Output(Output::Evidence { by, .. } | Output::Foreign(by))
                if !self.faulty.contains(by) =>
            {
                return fail("M7", &format!("accuses the correct node {by}"));
            }
            Note::Proposed(Ok(number), _) => {
                let open = self.proposals.entry(node).or_insert(1..1);
                if core::mem::replace(&mut open.end, number.saturating_add(1)) != *number {
                    return fail("M12", &format!("gives a proposal the number {number}"));
                }
            }
            Note::Concluded(number, outcome, _) => {
                if self.proposals.get_mut(&node).and_then(Iterator::next) != Some(*number) {
                    return fail("M12", &format!("ends proposal {number} out of its turn"));
                }
                let is_done = matches!(outcome, Outcome::Done(_));
                self.proposals_done = self.proposals_done.saturating_add(is_done.into());
            }
            Note::Transferring if !self.transfers.insert(node) => {
                return fail("M12", "begins a second transfer");
            }
            Note::Output(Output::Transferred(_)) if !self.transfers.remove(&node) => {
                return fail("M12", "ends a transfer that is not under way");
            }
            Note::Ticked { is_due } => {
                let count = self.ticks.entry(node).or_default();
                *count = if *is_due { count.saturating_add(1) } else { 0 };
                if *count > TICKS {
                    return fail("M8", "stays due however often it ticks");
                }
            }
            _ => {}
        }
        Ok(())
    }
}
