//! How a node that has no seat shows the members that it can take part. [`Charter::pending`](crate::group::Charter::pending) has the rule.
//!
//! The node follows the ends, so that it [trusts](super::Trust) the present members. A member challenges it if it is pending. It answers with
//! its signature and the keys that it trusts. So it has its key, messages pass in both directions, and it will believe the end that admits it.

use super::Hybrid;
use super::keyring::Keyring;
use super::messages::Topic;
use crate::bounded::List;
use crate::codec::{Malformed, decode_all};
use crate::event::{Event, Ignored};
use crate::group;
use crate::group::wiring::Governing;
use crate::id::{Digest, NodeId};
use crate::limits::MOST;
use crate::member::keys::hash;
use crate::member::mode::Context;
use crate::member::requests::NeedEnd;
use crate::member::{Keys, PublicKey, State};
use crate::quorum;

/// After an answer that does not do, a member leaves that node alone for so many election timeouts.
const PAUSE: u64 = 4;

struct Proof<P> {
    signature: P,
    trusted: List<PublicKey, { MOST.members }>,
}

crate::impl_codec!(struct Proof<P> { signature, trusted });

impl<K: Keys> Keyring<K> {
    /// What a newcomer signs. No other node can pass it on, because the host says who has sent a frame.
    fn name_of_newcomer(&self, node: NodeId) -> Digest {
        hash::<K>("newcomer:", encoding!(self.scope.configuration, node))
    }

    /// Whether a node that trusts these keys believes an end of this council, whichever quorum has signed it.
    fn would_convince(&self, trusted: &[PublicKey]) -> bool {
        let members = self.bounds.members;
        let known =
            members.iter().filter_map(|it| self.key_at(it)).filter(|it| trusted.contains(it));
        let may_not_sign = members.len().saturating_sub(quorum::byzantine(members.len()));
        known.count().saturating_sub(may_not_sign) > quorum::liars(trusted.len())
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    /// Asks all members that this node knows of for the end that has made it a member.
    #[inline(never)]
    pub(super) fn introduce_myself(&self, cx: &mut Context<'_>) {
        let own = cx.own;
        let trusted = &self.generations.trust.nodes;
        let others =
            own.config.contacts.iter().filter(|it| trusted.iter().all(|by| by.id != it.id));
        for node in trusted.iter().chain(others).filter(|it| it.id != own.node) {
            self.ask_for_end(node.id, cx);
        }
    }

    /// A node without a seat adds which end it could follow. A program with rules 7 ignores that.
    pub(super) fn ask_for_end(&self, of: NodeId, cx: &mut Context<'_>) {
        let trust = &self.generations.trust;
        let need = NeedEnd { after: trust.generation, newest: trust.newest(), offset: 0 };
        match self.generation() {
            None => cx.send(of, encoding!(Topic::NeedEnd(None), need)),
            own => cx.send(of, encoding!(Topic::NeedEnd(own))),
        }
    }

    /// Sends such a node that end, and challenges it if it is pending or a roll call waits for it.
    #[inline(never)]
    pub(super) fn answer_outsider(&mut self, node: NodeId, need: NeedEnd, cx: &mut Context<'_>) {
        if let Some(it) = self.generations.ends.next_for(need.newest, Some(need.after)) {
            cx.send(node, encoding!(Topic::End, it.end));
        }
        let call = self.generations.roll_call.as_ref();
        let awaits =
            |it| self.group.awaits(it) || call.is_some_and(|call| call.key_of(it).is_some());
        let challenged = &mut self.generations.challenged;
        challenged.retain(|it| *it != node && awaits(*it));
        if awaits(node) && !self.generations.ends.is_fetching() && challenged.push(node).is_ok() {
            cx.send(node, encoding!(Topic::Challenge));
        }
    }

    #[inline(never)]
    pub(super) fn answer_challenge(&mut self, from: NodeId, cx: &mut Context<'_>) {
        if self.generation().is_none() && self.generations.pauses.take_turn(from, cx) {
            let ring = &self.host.ring;
            let signature = ring.keys.sign(ring.name_of_newcomer(cx.own.node).bytes());
            let proof = Proof { signature, trusted: self.generations.trust.keys() };
            cx.send(from, encoding!(Topic::Proof, proof));
        }
    }

    /// Tells the group of a pending node whose answer is good. Each challenge costs one check of a signature at most.
    #[inline(never)]
    pub(super) fn hear_newcomer(
        &mut self,
        node: NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let Proof { signature, trusted } = decode_all(bytes)?;
        let pending = self.constitution().charter().pending();
        let listed = pending.iter().find(|it| it.seat.node == node).map(|it| it.seat.key);
        let key = listed.or_else(|| self.generations.roll_call.as_ref()?.key_of(node));
        let Some(key) = key.filter(|_| self.generations.challenged.contains(&node)) else {
            return Ok(());
        };
        self.generations.challenged.retain(|it| *it != node);
        let ring = &self.host.ring;
        let why = if !ring.keys.verify(&key, ring.name_of_newcomer(node).bytes(), &signature) {
            Ignored::OtherKey
        } else if !ring.would_convince(&trusted) {
            Ignored::OtherContacts
        } else if listed.is_some() {
            let _ = self.step(group::Input::Newcomer(node), cx);
            return Ok(());
        } else {
            self.count_present(None, cx);
            return Ok(());
        };
        self.generations.pauses.pause(node, cx.now.mono.after(cx.own.config.timeout.times(PAUSE)));
        cx.event(Event::Unheeded { from: node, why });
        Ok(())
    }
}
