//! Failure suspicion: stepping the detector, and what its verdicts mean for quiesced groups.

use super::groups::{Hosted, Place};
use super::{Node, Output, WrappingOutbox};
use crate::id::Slot;
use crate::machine::{Machine, Outbox};
use crate::membership::detector::{self, Verdict};
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

/// A sweep over all groups after the detector has begun to suspect a node.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Sweep {
    /// The place of the next group to check, and how many are left. The sweep wraps around at the
    /// end.
    pub(super) next: usize,
    pub(super) left: usize,
    /// When it last made progress.
    pub(super) at: Instant,
}

impl<S: StateMachine> Node<S> {
    /// The number of groups that a sweep checks in one step.
    const STRIDE: usize = 256;

    /// Steps the detector, and starts a sweep if it begins to suspect a node.
    pub(super) fn step_detector<X: Outbox<Output> + ?Sized>(
        &mut self,
        input: detector::Input<'_>,
        out: &mut X,
    ) {
        let mut has_suspicion = false;
        let wrap = |output| {
            if let detector::Output::Verdict { verdict, .. } = output {
                has_suspicion |= verdict != Verdict::Alive;
            }
            Output::Detector(output)
        };
        let now = Now { mono: self.now, wall: None };
        // The detector refuses only too many peers, and [`Peers`](super::Peers) never has too many.
        let _ = self.detector.step(now, input, &mut WrappingOutbox { out, wrap });
        if has_suspicion {
            (self.sweep.left, self.sweep.at) = (self.groups.len(), self.now);
        }
    }

    /// Checks the next groups. One becomes due if its leader's node is suspected.
    pub(super) fn sweep(&mut self) {
        self.sweep.at = self.now;
        for _ in 0..Self::STRIDE.min(self.sweep.left) {
            self.sweep.left = self.sweep.left.saturating_sub(1);
            let is_here = self.sweep.next < self.groups.len();
            let position = if is_here { self.sweep.next } else { 0 };
            self.sweep.next = position.saturating_add(1);
            if let Some(place) = Place::at(position) {
                if let Some(it) = self.groups.get_mut(place) {
                    self.election_timeout.apply(self.now, &mut it.replica);
                }
                self.schedule(place);
            }
        }
    }

    /// The leader of a quiesced group, if its node is suspected.
    pub(super) fn suspected_leader(&self, hosted: &Hosted<S>) -> Option<Slot> {
        let raft = hosted.replica.raft();
        let leader = raft.leader().filter(|_| raft.is_quiesced() && !raft.leads())?;
        let node = self.peers.node_in(&hosted.nodes, leader)?;
        let verdict = self.detector.verdict(node)?;
        (verdict != Verdict::Alive).then_some(leader)
    }

    /// Sets the timer of a group according to its present state.
    pub(super) fn schedule(&mut self, place: Place) {
        let Some(hosted) = self.groups.get(place) else { return };
        let due = match self.suspected_leader(hosted) {
            // Keep the time at which the suspicion was first noticed. Otherwise each further step
            // would postpone the group.
            Some(_) => Some(self.timers.at(place).map_or(self.now, |at| at.min(self.now))),
            None => hosted.replica.deadline(),
        };
        self.timers.set(place, due);
    }
}
