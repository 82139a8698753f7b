//! Each change of the members ends a council, and the next *generation* of it begins from the last state. The group goes on meanwhile.
//!
//! A member keeps the signed ends, for nodes that were away or are new. It believes an end if more of the members that it trusts have
//! signed it than may lie. It trusts the members of its generation, and its contacts if it has no generation or they are newer.

use super::constitution::Constitution;
use super::keyring::state_digest;
use super::messages::Topic;
use super::recovery::new_council;
use super::{Hybrid, Phase};
use crate::bounded::{List, Map, Ring, apart};
use crate::certificates::SignedStable;
use crate::codec::{Malformed, decode_all};
use crate::council::Council;
use crate::council::member::StateBytes;
use crate::group::wiring::{Governing, Wiring};
use crate::id::{Index, NodeId};
use crate::limits::{MOST, by_backend};
use crate::member::mode::Context;
use crate::member::records::Kind;
use crate::member::{ConfigError, Keys, PublicKey, RecoverError, State, log};
use crate::pbft::Statement;
use crate::quorum;
use crate::state_machine::StateMachine;
use crate::time::Instant;

/// How many ends a member keeps. A node that has missed more needs the present members as its contacts.
const ENDS: usize = by_backend(256, 2);

/// The last state of a council, with the signatures of its checkpoint.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct End<P> {
    pub(super) proof: SignedStable<P>,
    pub(super) state: StateBytes,
}

crate::impl_codec!(struct End<P> { proof, state });

impl<P> End<P> {
    pub(super) fn restore<K: Keys>(&self, into: &mut Constitution<K>) -> Result<(), Malformed> {
        into.restore(Council::<Constitution<K>>::state_in(&self.state)?)
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Generations<P> {
    /// Each with the generation that it begins, and the highest id of a member up to there.
    pub(super) ends: Ring<(u32, NodeId, End<P>), ENDS>,
    /// The first generation that this member knows itself to be in.
    pub(super) seated_in: u32,
    /// The record by which it has joined in this run, or zero.
    pub(super) joined_with: u64,
    /// Until when each node of another generation gets no further message about that.
    pauses: Map<NodeId, Instant, { 2 * MOST.members }>,
}

impl<P> Generations<P> {
    #[inline(always)]
    pub(super) const fn new(seated_in: u32) -> Self {
        Self { ends: Ring::new(), seated_in, joined_with: 0, pauses: Map::new() }
    }

    pub(super) fn is_paused(&mut self, node: NodeId, now: Instant) -> bool {
        self.pauses.retain(|_, until| now < *until);
        self.pauses.get(&node).is_some()
    }

    /// A node that finds no room has no pause.
    pub(super) fn pause(&mut self, node: NodeId, until: Instant) {
        let _ = self.pauses.insert(node, until);
    }

    pub(super) fn keep<K: Keys>(&mut self, end: End<P>, next: &Constitution<K>) {
        self.ends.drop_front(usize::from(self.ends.room() == 0));
        let highest = self.ends.last().map_or(NodeId::ZERO, |it| it.1).max(next.newest());
        let _ = self.ends.push((next.charter().generation(), highest, end));
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    /// The generation of this member's council, once it has had a seat.
    pub(super) fn generation(&self) -> Option<u32> {
        (!matches!(self.phase, Phase::Outside(_))).then(|| self.host.ring.generation())
    }

    /// Asks a node that is ahead for the next end, or sends the next one to a node that is behind.
    pub(super) fn compare_generations(
        &mut self,
        node: NodeId,
        theirs: Option<u32>,
        cx: &mut Context<'_>,
    ) {
        let (own, Generations { ends, pauses, .. }) = (self.generation(), &mut self.generations);
        let next = ends.iter().find(|it| Some(it.0) > theirs && node <= it.1);
        pauses.retain(|_, until| cx.now.mono < *until);
        if (theirs > own || next.is_some())
            && pauses.get(&node).is_none()
            && pauses.insert(node, cx.now.mono.after(cx.own.config.timeout.divided(4))).is_ok()
        {
            let Some((first, _, end)) = next else {
                return cx.send(node, encoding!(Topic::NeedEnd(own)));
            };
            cx.send(node, encoding!(Topic::End, end));
            // The node may trust no signer of that one, because it lacks the ends before, or has only the present members as contacts.
            if let Some((.., newest)) =
                ends.last().filter(|it| it.0 > *first && theirs != first.checked_sub(1))
            {
                cx.send(node, encoding!(Topic::End, newest));
            }
        }
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn hear_end(&mut self, bytes: &[u8], cx: &mut Context<'_>) -> Result<(), Malformed> {
        let end = decode_all::<End<K::Proof>>(bytes)?;
        if self.is_led_on_by(&end, cx)? {
            self.enter(end, cx).map_err(|_| Malformed)?;
        }
        Ok(())
    }

    /// Whether an end is news for this member. Fails if it is, and lacks the signatures.
    #[inline(never)]
    fn is_led_on_by(&self, end: &End<K::Proof>, cx: &Context<'_>) -> Result<bool, Malformed> {
        let (ring, SignedStable { stable, certificate }) = (&self.host.ring, &end.proof);
        let mut next = Constitution::<K>::new(&cx.own.config);
        end.restore(&mut next)?;
        let ended = next.charter().generation().checked_sub(1).ok_or(Malformed)?;
        let (contacts, has_seat) = (&cx.own.config.contacts, self.generation().is_some());
        let is_listed = next.slot_of(cx.own.node).is_some() && cx.own.node <= next.newest();
        if self.generation().map_or(!is_listed, |own| ended < own) {
            return Ok(false);
        }
        // Older contacts may have left long ago, and their keys may be anybody's.
        let are_newer =
            !has_seat || contacts.iter().any(|it| ring.nodes.iter().all(|known| known.id < it.id));
        let trusted: [List<PublicKey, { MOST.members }>; 2] = [
            List::first_of(
                ring.bounds.members.iter().filter(|_| has_seat).filter_map(|it| ring.key_at(it)),
            ),
            List::first_of(contacts.iter().filter(|_| are_newer).filter_map(|it| it.key)),
        ];
        let has_signed = |key: &&PublicKey| {
            let mut all = stable.signers.iter().zip(certificate.signatures.iter());
            let own = all.find(|it| next.node_at(it.0).and_then(|it| it.key) == Some(**key));
            own.is_some_and(|(slot, proof)| {
                ring.has_signed(key, ended, (Statement::Checkpoint(stable.checkpoint), slot, proof))
            })
        };
        let state = state_digest::<K>(&end.state);
        if !trusted.iter().any(|keys| {
            let signers = keys.iter().filter(has_signed).count();
            end.proof.vouches_for(state, signers, quorum::liars(keys.len()))
        }) {
            return Err(Malformed);
        }
        Ok(true)
    }

    /// Goes on to the next council if this one has ended, and its last checkpoint is stable. Returns whether it did.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn follow_end(&mut self, cx: &mut Context<'_>) -> bool {
        let end = self.council.last_state().and_then(|(proof, state)| {
            Some(End { proof: proof.clone(), state: List::copy_of(state)? })
        });
        end.is_some_and(|it| self.enter(it, cx).is_ok())
    }

    /// Replaces the council by the one that follows an end.
    #[inline(never)]
    fn enter(&mut self, end: End<K::Proof>, cx: &mut Context<'_>) -> Result<(), RecoverError> {
        let mut next = Constitution::<K>::new(&cx.own.config);
        end.restore(&mut next)?;
        let seed = new_council(cx.own, &next, Some(end.proof.stable.checkpoint))?;
        if self.generation().is_none() {
            let (slot, charter) = (next.slot_of(cx.own.node).ok_or(Malformed)?, next.charter());
            if next.node_at(slot).and_then(|it| it.key) != Some(self.host.ring.keys.public()) {
                self.phase = Phase::Stopped(crate::member::Stop::OtherKey);
                return Ok(());
            }
            // If the slot may have had another owner, the changes that both take without a quorum need different actors.
            let since = if charter.seats().len() >= charter.most_seats {
                charter.opening().end.entry.index
            } else {
                Index::ZERO
            };
            let raft = log::protocol(cx.own, (slot, since), charter.members())?;
            self.group.reseat(raft).map_err(ConfigError::Hybrid)?;
            (self.host.ring.me, self.generations.seated_in) = (slot, charter.generation());
            self.record_seat(cx);
        }
        cx.record(Kind::End, encoding!(end));
        let legacy = self.council.legacy();
        apart(|| self.council = seed.assemble(cx.own));
        self.council.give_shares();
        // A correct member has made this state, and it was read above.
        cx.has_halted |= self.council.resume([(end.proof.stable.checkpoint, &*end.state)]).is_err();
        self.council.inherit(legacy);
        self.generations.keep(end, &next);
        self.host.ring.follow(&self.council);
        self.agreement.renumber(self.host.ring.me);
        apart(|| self.wiring = Wiring::new(self.host.ring.me, self.council.others()));
        self.council.write_image(None, &mut self.host.with(cx));
        self.phase = self.first_phase(cx.own.node);
        Ok(())
    }
}
