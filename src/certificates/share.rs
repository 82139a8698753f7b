//! What a [`Vault`](super::Vault) stores of one member.

use super::checked::Checked;
use super::signed::{Proofs, Signed, SignedViewChange};
use super::vault::Kept;
use crate::bounded::Map;
use crate::bounded::Shared;
use crate::id::{Index, Slot, View};
use crate::limits::SLOTS;
use crate::pbft::{Checkpoint, Message, Phase, Value, ViewChange, Vote};

/// A view-change message. Shared, because the vault may store it in two places.
pub(super) type Change<P> = Shared<Checked<SignedViewChange<P>>>;

/// The signed messages of one member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Share<P> {
    pub(super) votes: Map<(View, Index, Phase), (Value, P), { 2 * SLOTS }>,
    pub(super) checkpoints: Map<Index, (Checkpoint, P), { 2 * SLOTS }>,
    /// The newest message that contradicts one of these.
    pub(super) odd: Option<Shared<Signed<Message, P>>>,
    pub(super) change: Option<Change<P>>,
    /// The newest view-change message that contradicts that one. An accusation needs no certificates.
    pub(super) odd_change: Option<Signed<ViewChange, P>>,
}

impl<P: Clone> Share<P> {
    #[inline(always)]
    pub(super) const fn new() -> Self {
        Self {
            votes: Map::new(),
            checkpoints: Map::new(),
            odd: None,
            change: None,
            odd_change: None,
        }
    }

    /// A message of this member with its signature, if it is stored.
    pub(super) fn said(&self, from: Slot, what: Message) -> Option<Signed<Message, P>> {
        let known = match what {
            Message::Vote(Vote { phase, view, index, value }) => {
                let vote = self.votes.get(&(view, index, phase));
                vote.filter(|(of, _)| *of == value).map(|(_, signature)| signature.clone())
            }
            Message::Checkpoint(it) => {
                let known = self.checkpoints.get(&it.index);
                known.filter(|(of, _)| *of == it).map(|(_, signature)| signature.clone())
            }
            Message::Status(_) => None,
        };
        let known = known.map(|signature| Signed { from, what, signature });
        known.or_else(|| self.odd.as_deref().filter(|odd| odd.what == what).cloned())
    }

    pub(super) fn len(&self) -> usize {
        let change = self.change.as_ref().map_or(0, |it| weigh(&it.proofs).saturating_add(1));
        let [odd, odd_change] = [self.odd.is_some(), self.odd_change.is_some()].map(usize::from);
        [self.votes.len(), self.checkpoints.len(), odd, change, odd_change].iter().sum()
    }
}

/// Stores a message unless the share is full. If there is one in the same place already, keeps the first.
pub(super) fn put<K: Ord, V: PartialEq, P, const N: usize>(
    kept: &mut Map<K, (V, P), N>,
    most: usize,
    place: K,
    what: (V, P),
) -> Kept {
    match kept.get(&place) {
        Some(known) if known.0 == what.0 => Kept::Before,
        Some(_) => Kept::Contradiction,
        None if kept.len() >= most => Kept::Refused,
        None => kept.insert(place, what).map_or(Kept::Refused, |_| Kept::New),
    }
}

pub(super) fn weigh<P>(proofs: &Proofs<P>) -> usize {
    let claims = proofs.claims.iter().map(|it| it.signatures.len());
    claims.sum::<usize>().saturating_add(proofs.stable.signatures.len())
}
