//! Hands leadership over before the node stops.

use super::Driver;
use super::machine::Core;
use crate::service::Service;
use quorate::Refused;
use quorate::id::Term;
use quorate::replica::Input;
use quorate::time::{Instant, Now};

/// How many election timeouts a node that is to stop, and leads no more, waits until another one leads: an election takes
/// one or two, and the vote of this node may be needed for it.
const HANDOVER: u64 = 3;

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Whether the node was asked to stop and may: it knows another leader, or no member has taken over within an
    /// election timeout, or none has won the election within three more.
    pub fn has_handed_over(&self, now: Instant) -> bool {
        let raft = self.core.replica().raft();
        let has_successor = || raft.leader().is_some_and(|leader| leader != raft.config().me);
        self.leaving.is_some_and(|until| until <= now || has_successor())
    }

    /// Hands leadership to the voter that has acknowledged most of the log. Of several, chooses the one whose
    /// last message is the newest, because it is the most likely to be alive.
    pub(super) fn hand_over(&mut self, now: Now) -> Result<(), Refused> {
        let raft = self.core.replica().raft();
        let configuration = raft.configuration();
        let electable = configuration.voters().minus(configuration.witnesses());
        let peers = raft.peers().filter(|(slot, _)| electable.contains(*slot));
        let successor = peers.max_by_key(|(slot, peer)| (peer.matched, self.observer.heard(*slot)));
        let (term, timeout) = (raft.term(), raft.config().election_timeout);
        self.leaving.get_or_insert(now.mono);
        let Some((slot, _)) = successor else { return Ok(()) };
        self.step(now, Input::Transfer(slot))?;
        (self.leaving, self.left) = (Some(now.mono.after(timeout)), term);
        Ok(())
    }

    /// Gives a member time to win its election, if this node hands leadership over and that member has begun a new term.
    /// Does so once, so that the node ends although no election succeeds.
    pub(super) fn await_successor(&mut self) {
        let raft = self.core.replica().raft();
        let (term, timeout) = (raft.term(), raft.config().election_timeout);
        if self.leaving.is_some_and(|until| until > self.turn) && term > self.left {
            self.leaving = Some(self.turn.after(timeout.times(HANDOVER)));
            self.left = Term::new(u64::MAX);
        }
    }
}
