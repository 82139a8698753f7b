//! Carries the words by which members tell each other that the group's time is [held back](quorate::group::Group::held_back).
//!
//! A member speaks only when it hears another one, so an idle group stays silent. A word travels as a [`Packet::State`]. An older program
//! drops it, because its digest is wrong.

use super::{Effect, HybridMember, Packet};
use crate::group::hybrid::GroupHolder;
use crate::group::raft::member::Host;
use crate::service::Service;
use quorate::codec::{Codec, decode_all};
use quorate::group::HeldBack;
use quorate::id::{Members, Slot};
use quorate::time::{Instant, Now, Span};

/// How a word begins. No snapshot does.
const MARK: &[u8] = b"quorate: the time is held back";
/// The least time between two words of one epoch, unless a member is heard for the first time in it.
const PAUSE: Span = Span::millis(100);

/// The members that were heard since the last word, which was in this epoch, and when the next one is due.
#[derive(Default)]
pub(super) struct Told {
    heard: Members,
    epoch: u32,
    next_at: Instant,
}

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
    /// Call this for each packet that is no word. All members are told, because followers hear only their leader.
    pub(super) fn tell_held_back(
        &mut self,
        now: Now,
        from: Slot,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let Some(word) = S::MEASURES_TIME.then(|| self.group().held_back(now)).flatten() else {
            return;
        };
        let (epoch, from) = (self.group().opening().epoch, self.others.shared(Members::only(from)));
        let mut to = from.minus(self.told.heard);
        if epoch != self.told.epoch || now.mono >= self.told.next_at {
            (to, self.told) =
                (self.others, Told { heard: from, epoch, next_at: now.mono.after(PAUSE) });
        }
        self.told.heard = self.told.heard.and(from);
        if !to.is_empty() {
            effects.push(Effect::Send(to, Packet::of_word(word)));
        }
    }
}
