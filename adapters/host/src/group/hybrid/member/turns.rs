//! Ends the turn of a primary on a node with many groups. A timer would end it in all idle groups at once, and the councils' clocks differ
//! between the nodes. So a turn ends at a position, which is the same for all members.

use super::HybridMember;
use crate::group::hybrid::GroupHolder;
use crate::group::raft::member::Host;
use crate::service::Service;
use quorate::codec::Codec;
use quorate::id::View;
use quorate::time::Instant;

/// A turn lasts at least so many timeouts of the council, as in a single group. It then ends at the next multiple of `POSITIONS`.
const TIMEOUTS: u64 = 60;
const POSITIONS: u64 = 32;

pub(super) struct Turn {
    view: View,
    since: Instant,
    /// How many times `POSITIONS` are committed.
    rounds: u64,
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// Call this in each turn of a member whose council does not limit the primary's time itself.
    pub(crate) fn watch_turn(&mut self, now: Instant) {
        let pbft = self.council.council().pbft();
        let (view, rounds) = (pbft.view(), pbft.committed().number() / POSITIONS);
        let before = self.turn.take().filter(|it| it.view == view && pbft.is_active());
        let since = before.as_ref().map_or(now, |it| it.since);
        let is_over = now.since(since) >= pbft.config().timeout.times(TIMEOUTS);
        if is_over && before.is_some_and(|it| it.rounds < rounds) {
            self.council.core.end_turn();
        }
        self.turn = Some(Turn { view, since, rounds });
    }
}
