//! The member's part in admitting a [pending](quorate::group::Charter::pending) node.

use super::{Effect, HybridMember};
use crate::group::hybrid::GroupHolder;
use crate::group::hybrid::waiting::Waiting;
use crate::group::raft::member::Host;
use crate::service::Service;
use quorate::codec::Codec;
use quorate::group::{Input, Seat};
use quorate::time::Now;

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// The pending nodes that have not shown this member their keys in this epoch.
    pub(crate) fn awaited(&self) -> Vec<Seat> {
        let pending = self.council.council().state().charter().pending().iter();
        pending.filter(|it| self.group().awaits(it.seat.node)).map(|it| it.seat.clone()).collect()
    }

    /// Speaks for a node that has shown the key of this seat, unless it could not take part.
    pub(crate) fn welcome(
        &mut self,
        now: Now,
        (seat, said): (Seat, Waiting),
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let keys = Vec::from_iter(self.verifier().member_keys().into_iter().map(|it| it.1));
        if self.awaited().contains(&seat)
            && said.can_join(&seat, self.number_of_generation(), &keys)
        {
            self.feed(now, Input::Newcomer(seat.node));
            self.go_on(now, Vec::new(), effects);
        }
    }
}
