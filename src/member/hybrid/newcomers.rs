//! How a node that has no seat shows the members that it runs with its key. [`Charter::pending`](crate::group::Charter::pending) has the rule.

use super::Hybrid;
use super::keyring::Keyring;
use super::messages::Topic;
use crate::codec::{Malformed, decode_all};
use crate::event::{Event, Ignored};
use crate::group;
use crate::group::wiring::Governing;
use crate::id::{Digest, NodeId};
use crate::member::keys::hash;
use crate::member::mode::Context;
use crate::member::{Keys, State};

/// After a proof for another key, a member checks none of that node for so many election timeouts.
const PAUSE: u64 = 4;

impl<K: Keys> Keyring<K> {
    /// What a newcomer signs. No other node can pass it on, because the host says who has sent a frame.
    fn name_of_newcomer(&self, node: NodeId) -> Digest {
        hash::<K>("newcomer:", encoding!(self.scope.configuration, node))
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    /// Asks the contacts for the end that has made this node a member. A program with rules 7 ignores the proof after the question.
    #[inline(never)]
    pub(super) fn introduce_myself(&self, cx: &mut Context<'_>) {
        let (own, ring) = (cx.own, &self.host.ring);
        let proof = ring.keys.sign(ring.name_of_newcomer(own.node).bytes());
        for contact in own.config.contacts.iter().filter(|it| it.id != own.node) {
            cx.send(contact.id, encoding!(Topic::NeedEnd(None), proof));
        }
    }

    /// Tells the group of a pending node that has signed with its listed key.
    #[inline(never)]
    pub(super) fn hear_newcomer(
        &mut self,
        node: NodeId,
        proof: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let pending = self.constitution().charter().pending();
        let Some(key) = pending.iter().find(|it| it.seat.node == node).map(|it| it.seat.key) else {
            return Ok(());
        };
        let now = cx.now.mono;
        if proof.is_empty() || !self.group.awaits(node) || self.generations.is_paused(node, now) {
            return Ok(());
        }
        let ring = &self.host.ring;
        if ring.keys.verify(&key, ring.name_of_newcomer(node).bytes(), &decode_all(proof)?) {
            let _ = self.step(group::Input::Newcomer(node), cx);
        } else {
            self.generations.pause(node, now.after(cx.own.config.timeout.times(PAUSE)));
            cx.event(Event::Unheeded { from: node, why: Ignored::OtherKey });
        }
        Ok(())
    }
}
