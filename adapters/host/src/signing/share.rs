//! What a [`Vault`](super::Vault) stores of one member.

use super::checked::Checked;
use super::vault::Kept;
use super::wire::{Proofs, Signature, Signed, SignedViewChange};
use crate::sorted::SortedMap;
use quorate::id::{Index, Slot, View};
use quorate::pbft::{Checkpoint, Message, Phase, Value, Vote};
use std::sync::Arc;

/// A view-change message. Shared, because the vault may store it in two places.
pub(super) type Change = Arc<Checked<SignedViewChange>>;

/// The signed messages of one member.
#[derive(Clone, Debug, Default)]
pub(super) struct Share {
    pub(super) votes: SortedMap<(View, Index, Phase), (Value, Signature)>,
    pub(super) checkpoints: SortedMap<Index, (Checkpoint, Signature)>,
    /// The newest message that contradicts one of these.
    pub(super) odd: Option<Signed<Message>>,
    pub(super) change: Option<Change>,
    /// The newest view-change message that contradicts that one.
    pub(super) odd_change: Option<Change>,
}

impl Share {
    /// A message of this member with its signature, if it is stored.
    pub(super) fn said(&self, from: Slot, what: Message) -> Option<Signed<Message>> {
        let known = match what {
            Message::Vote(Vote { phase, view, index, value }) => {
                let vote = self.votes.get(&(view, index, phase));
                vote.filter(|(of, _)| *of == value).map(|(_, signature)| *signature)
            }
            Message::Checkpoint(it) => {
                let known = self.checkpoints.get(&it.index);
                known.filter(|(of, _)| *of == it).map(|(_, signature)| *signature)
            }
            Message::Status(_) => None,
        };
        let known = known.map(|signature| Signed { from, what, signature });
        known.or_else(|| self.odd.filter(|odd| odd.what == what))
    }

    pub(super) fn len(&self) -> usize {
        let changes = [&self.change, &self.odd_change].into_iter().flatten();
        let changes = changes.map(|it| weigh(&it.proofs).saturating_add(1)).sum::<usize>();
        let odd = usize::from(self.odd.is_some());
        [self.votes.len(), self.checkpoints.len(), odd, changes].iter().sum()
    }
}

/// Stores a message unless the share is full. If there is one in the same place already, keeps the first.
pub(super) fn put<K: Ord, V: PartialEq>(
    kept: &mut SortedMap<K, (V, Signature)>,
    most: usize,
    place: K,
    what: (V, Signature),
) -> Kept {
    match kept.get(&place) {
        Some(known) if known.0 == what.0 => Kept::Before,
        Some(_) => Kept::Contradiction,
        None if kept.len() >= most => Kept::Refused,
        None => {
            kept.insert(place, what);
            Kept::New
        }
    }
}

pub(super) fn weigh(proofs: &Proofs) -> usize {
    let claims = proofs.claims.iter().map(|it| it.signatures.len());
    claims.sum::<usize>().saturating_add(proofs.stable.signatures.len())
}
