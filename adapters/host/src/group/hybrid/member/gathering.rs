//! When the council's primary proposes. On a node with many groups, a wish waits for its turn like a critical command.

use super::{Effect, HybridMember};
use crate::group::hybrid::GroupHolder;
use crate::group::raft::member::Host;
use crate::service::Service;
use quorate::codec::Codec;
use quorate::group::Decree;
use quorate::id::Members;
use quorate::time::Now;

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// Proposes the requests that wait, unless a member is about to send one too. A busy node names the members that it awaits.
    pub(crate) fn propose_gathered(
        &mut self,
        now: Now,
        awaited: Option<Members>,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let (slow, mut all) = (self.clock.at(now), Vec::new());
        if self.wiring.has_gathered(slow.mono, &self.council.core, awaited) {
            self.council.release(slow, &mut all);
            self.go_on(now, all, effects);
        }
    }

    pub(crate) const fn holds_wish(&self) -> bool {
        self.held_wish.is_some()
    }

    /// Submits the wish that waits, unless the group has a leader and no longer repeats it.
    pub(crate) fn admit_wish(&mut self, now: Now, effects: &mut Vec<Effect<S::Command>>) {
        let Some((sequence, epoch, at)) = self.held_wish.take() else { return };
        let raft = self.group().replica().raft();
        let is_repeated = now.mono.since(at) <= raft.config().election_timeout.times(2);
        if epoch == self.group().opening().epoch && (is_repeated || raft.leader().is_none()) {
            let mut all = Vec::new();
            self.decree(now, (sequence, Decree::Wish { epoch }), &mut all, effects);
            self.go_on(now, all, effects);
        }
    }
}
