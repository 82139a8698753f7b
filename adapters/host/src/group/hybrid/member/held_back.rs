//! Carries the words by which members tell each other that the group's time is [held back](quorate::group::Group::held_back).
//!
//! A word travels as a [`Packet::State`]. An older program
//! drops it, because its digest is wrong.

use super::{Effect, HybridMember, Packet};
use crate::group::hybrid::GroupHolder;
use crate::group::raft::member::Host;
use crate::service::Service;
use quorate::codec::{Codec, decode_all};
use quorate::group::HeldBack;
use quorate::id::Slot;
use quorate::time::Now;

/// How a word begins. No snapshot does.
const MARK: &[u8] = b"quorate: the time is held back";

impl<C> Packet<C> {
    pub(super) fn of_word(word: HeldBack) -> Self {
        let mut bytes = MARK.to_vec();
        // Encoding into memory cannot fail.
        let _ = word.encode(&mut bytes);
        Self::State(bytes)
    }

    /// The word that this packet is.
    pub(crate) fn held_back(&self) -> Option<HeldBack> {
        let Self::State(bytes) = self else { return None };
        decode_all(bytes.strip_prefix(MARK)?).ok()
    }
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// Call this for each packet that is no word.
    pub(super) fn tell_held_back(
        &mut self,
        now: Now,
        from: Slot,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let word = self.wiring.tell_held_back(now, self.node.driver.core().inner().group(), from);
        effects.extend(word.map(|(to, it)| Effect::Send(to, Packet::of_word(it))));
    }
}
