//! The member's part in [comparing](crate::group::comparison) the replicas of an application. Checkpoints would show a difference much later.

use super::{Effect, Member, RULES};
use crate::group::council::wire::Packet;
use crate::logging::Line;
use crate::service::Service;
use quorate::id::Slot;
use quorate::time::Instant;
use std::sync::Arc;

impl<S: Service> Member<S> {
    pub(super) fn hear_trail(&mut self, now: Instant, from: Slot, bytes: &[u8]) {
        let (state, from) = (self.core.council().state(), ("member", from.number().into()));
        let Some(vitals) = state.vitals() else { return };
        self.mismatches.extend(self.comparison.hear(
            now,
            from,
            bytes,
            (vitals, &|it| state.state_hash(it)),
        ));
        self.mismatches.truncate(self.core.others().len());
    }

    /// Sends the trail when that is due. Returns the lines about members that differ.
    pub(crate) fn compare(&mut self, now: Instant, effects: &mut Vec<Effect>) -> Vec<Line> {
        let (state, others) = (self.core.council().state(), self.core.others());
        if let Some(vitals) = state.vitals().filter(|it| self.comparison.is_due(now, it)) {
            let numbers = Vec::from_iter(others.iter().map(|it| it.number().into()));
            let bytes = self.comparison.tell(vitals, &|it| state.state_hash(it), &numbers);
            effects
                .extend(bytes.map(|it| Effect::Send(others, Arc::new(Packet::Payload(RULES, it)))));
        }
        std::mem::take(&mut self.mismatches)
    }
}
