//! The reports of a member whose node signs them together with the words of its other groups.

use super::{Effect, GroupHolder, Host, HybridMember, Rules};
use crate::group::council::{self, Asked, wire::check_rest};
use crate::service::Service;
use crate::signing::{Draft, Request};
use quorate::codec::Codec;
use quorate::group::{Decree, client_of};
use quorate::time::Now;

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// `None` if the member signs this decree itself: a wish must make the group busy in the turn that admits it, and each further path
    /// would give a repetition another name.
    pub(super) fn draft_of(&self, sequence: u64, decree: &Decree<S::Command>) -> Option<Draft> {
        let is_new = self.decreed.0 != sequence && !matches!(decree, Decree::Wish { .. });
        (self.council.host.key.defers && is_new).then_some(())?;
        let asked = Asked::<_, ()>::Command(decree).to_bytes()?;
        Draft::request(self.others, (client_of(self.me), sequence), &asked)
    }

    /// Takes such a request back, with its signature.
    pub(crate) fn hear_own(
        &mut self,
        now: Now,
        signed: Request,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let (packet, mut all) = (council::Packet::Request(Box::new(signed)), Vec::new());
        if let Ok(heard) = check_rest::<Rules<S>>(&self.verifier(), packet, Ok(None)) {
            self.council.hear(self.clock.at(now), self.me, heard, &mut all);
            self.go_on(now, all, effects);
        }
    }
}
