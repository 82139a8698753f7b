//! The store of signatures from which certificates and accusations are made.
//!
//! # What a host does, in order
//!
//! The machine names signers, and the host must have their signatures. So it keeps this order:
//!
//! - **A message arrives.** Ask the machine whether it wants the message. If so, check the signature, then
//!   store it in the vault. Pass the message to the machine only if the vault stored it.
//! - **The machine outputs a message.** Sign it and store the signature in the vault too, in the order of the
//!   outputs: this member's own vote comes before the certificate that contains it.
//! - **The machine outputs a write.** Write the certificate together with it: [`Vault::hold`] returns the one
//!   of a prepared value, [`Vault::hold_stable`] the one of a stable checkpoint. A full image can contain a
//!   value whose certificate includes this member's own vote before that vote is sent. Then the host signs
//!   the vote for it.
//! - **The machine leaves a view.** Call [`Vault::enter`], then sign the view-change message and store it at
//!   once. Do the same while reading the log after a restart, because later records may remove the
//!   certificates that it needs.
//! - **The machine writes that a view has begun.** Call [`Vault::enter`]. The primary signs the new-view
//!   message and stores it now, from the view-change messages that the machine has chosen: the vault may have
//!   newer ones by the time the write is durable.
//!
//! # Memory
//!
//! Each member has a share of its own. Whatever does not fit into a member's share is refused, and the other
//! members are not affected. With `m` members, a window of `w` positions and a checkpoint every `i`
//! positions, the vault holds at most this many signatures, which is [`Vault::most`]:
//!
//! ```text
//! m · (2w + ⌈2w/i⌉ + 1)       votes, checkpoints, and one message that contradicts another
//! m · (2 + m(w + 1))          a view-change message with its certificates, and one that contradicts it
//! mw + 2m                     certificates that the machine relies on: of prepared values and two checkpoints
//! 2 + m · (1 + m(w + 1))      the new-view message of the current view, and one that contradicts it
//! ```
//!
//! That is 11,354 for four members and a window of 256: 2.6 MB, because each signature has room for a path.

use super::accusation::Accusation;
use super::checked::Checked;
use super::share::{Change, Share, put, weigh};
use super::signed::{
    Begun, Certificate, Proofs, Signed, SignedNewView, SignedPrepared, SignedStable,
};
use crate::bounded::{Map, Shared, apart};
use crate::id::{Index, Members, Slot, View};
use crate::limits::{MOST, SLOTS};
use crate::pbft::{Config, Evidence, Message, Phase, Prepared, Stable, ViewChange, Vote};

/// What the vault did with something that it was to store.
#[must_use = "the machine must not be told what was refused"]
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Kept {
    /// Stored.
    New,
    /// The vault has the same already, perhaps with another signature, or the message needs no storing.
    Before,
    /// It contradicts an earlier message of its signer. Both are stored, and the machine will accuse the
    /// signer.
    Contradiction,
    /// It is useless now, or its signer's share is full. The machine must not receive it: it could name a
    /// signer whose signature the vault does not have.
    Refused,
}

/// The store of signatures. It must follow the machine: the window through
/// [`hold_stable`](Self::hold_stable), the view through [`enter`](Self::enter).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Vault<P> {
    slots: usize,
    checkpoints: usize,
    view: View,
    low: Index,
    shares: Map<Slot, Share<P>, { MOST.members }>,
    claims: Map<Index, SignedPrepared<P>, SLOTS>,
    stable: Option<SignedStable<P>>,
    /// The newest proof of a checkpoint that the machine has received. The machine may not have reached it
    /// yet.
    ahead: Option<SignedStable<P>>,
    new_view: Option<Shared<Checked<SignedNewView<P>>>>,
    /// The newest new-view message that contradicts that one.
    odd_new_view: Option<Signed<Begun, P>>,
}

impl<P: Clone> Vault<P> {
    /// An empty vault for a member with this configuration.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        let mut vault = Self::without_shares(config);
        vault.give_shares(config.members);
        vault
    }

    pub(crate) fn give_shares(&mut self, members: Members) {
        members.iter().for_each(|slot| drop(self.shares.insert(slot, Share::new())));
    }

    #[inline(always)]
    pub(crate) fn without_shares(config: &Config) -> Self {
        Self {
            slots: config.slots as usize,
            checkpoints: checkpoints(config),
            view: View::ZERO,
            low: config.floor.index,
            shares: Map::new(),
            claims: Map::new(),
            stable: None,
            ahead: None,
            new_view: None,
            odd_new_view: None,
        }
    }

    /// The most signatures that a vault with this configuration holds.
    #[must_use]
    pub fn most(config: &Config) -> usize {
        let (members, slots) = (config.members.len(), config.slots as usize);
        let votes = slots.saturating_mul(2);
        let small = votes.saturating_add(checkpoints(config)).saturating_add(1);
        let change = members.saturating_mul(slots.saturating_add(1)).saturating_add(1);
        let shares = small.saturating_add(change.saturating_mul(2)).saturating_add(1);
        let held = slots.saturating_add(2);
        members.saturating_mul(shares.saturating_add(held)).saturating_add(2)
    }

    /// Stores a member's signed message. Also call this for this member's own.
    pub fn keep(&mut self, message: &Checked<Signed<Message, P>>) -> Kept {
        let Signed { from, what, signature } = message.0.clone();
        let (low, high) = (self.low, self.low.plus(self.slots as u64));
        let Some(share) = self.shares.get_mut(&from) else { return Kept::Refused };
        let kept = match what {
            Message::Vote(Vote { phase, view, index, value }) => {
                if view < self.view || index <= low || high < index {
                    return Kept::Refused;
                }
                let most = self.slots.saturating_mul(2);
                put(&mut share.votes, most, (view, index, phase), (value, signature))
            }
            Message::Checkpoint(it) if low < it.index => {
                put(&mut share.checkpoints, self.checkpoints, it.index, (it, signature))
            }
            Message::Checkpoint(_) => Kept::Refused,
            Message::Status(_) => Kept::Before,
        };
        if kept == Kept::Contradiction {
            share.odd = Some(Shared::new(message.0.clone()));
        }
        kept
    }

    /// Stores a member's view-change message in place of an older one. Also call this for this member's own.
    pub fn keep_view_change(&mut self, it: &Change<P>) -> Kept {
        let Some(share) = self.shares.get_mut(&it.change.from) else { return Kept::Refused };
        let view = it.change.what.view;
        let kept = match &share.change {
            _ if view < self.view => return Kept::Refused,
            Some(known) if known.change.what == it.change.what => return Kept::Before,
            Some(known) if known.change.what.view > view => return Kept::Refused,
            Some(known) if known.change.what.view == view => {
                share.odd_change = Some(it.change.clone());
                Kept::Contradiction
            }
            _ => {
                (share.change, share.odd_change) = (Some(Shared::clone(it)), None);
                Kept::New
            }
        };
        // The machine remembers the checkpoint of a view-change message, possibly for longer than this is
        // stored.
        self.keep_ahead(it.stable());
        kept
    }

    /// Stores a new-view message, unless the vault has that of a later view. A primary stores its own one
    /// when it writes the beginning of the view to the disk: newer view-change messages may arrive before
    /// that write is durable.
    pub fn keep_new_view(&mut self, it: Shared<Checked<SignedNewView<P>>>) -> Kept {
        match &self.new_view {
            Some(known) if known.view > it.view => Kept::Refused,
            Some(known) if known.view == it.view && known.changes == it.changes => Kept::Before,
            Some(known) if known.view == it.view => {
                self.odd_new_view = Some(it.alone());
                Kept::Contradiction
            }
            _ => {
                self.new_view = Some(it);
                self.odd_new_view = None;
                Kept::New
            }
        }
    }

    /// Stores the certificate of a prepared value, read from the disk.
    pub fn keep_prepared(&mut self, it: Checked<SignedPrepared<P>>) -> Kept {
        let Prepared { index, view, signers, .. } = it.prepared;
        let is_newer = self.claims.get(&index).is_none_or(|SignedPrepared { prepared, .. }| {
            let is_part = prepared.signers.minus(signers).is_empty();
            prepared.view < view || (prepared.view == view && is_part)
        });
        if index <= self.low || self.low.plus(self.slots as u64) < index || !is_newer {
            return Kept::Refused;
        }
        self.claims.insert(index, it.0).map_or(Kept::Refused, |_| Kept::New)
    }

    /// Stores the proof of a stable checkpoint, read from the disk.
    pub fn keep_stable(&mut self, it: Checked<SignedStable<P>>) -> Kept {
        if it.stable.checkpoint.index <= self.low {
            return Kept::Refused;
        }
        self.move_window(it.0);
        Kept::New
    }

    /// Stores the proof of a checkpoint that the machine is about to receive. Once the machine has moved its
    /// window there, the host calls [`hold_stable`](Self::hold_stable).
    pub fn keep_ahead(&mut self, it: Checked<SignedStable<P>>) {
        let newest = self.ahead.as_ref().map_or(self.low, |it| it.stable.checkpoint.index);
        if it.stable.checkpoint.index > newest.max(self.low) {
            self.ahead = Some(it.0);
        }
    }

    /// The certificate of a prepared value: the votes of its signers, if the vault has them all.
    #[must_use]
    pub fn certificate(&self, prepared: &Prepared) -> Option<Certificate<P>> {
        let Prepared { view, index, value, signers } = *prepared;
        collect(signers, |signer| {
            let vote = self.shares.get(&signer)?.votes.get(&(view, index, Phase::Prepare));
            let heard = vote.filter(|(of, _)| *of == value).map(|(_, signature)| signature.clone());
            let is_it = |(it, _): &(&Prepared, _)| it.vote() == prepared.vote();
            let mut proofs = self.claim_proofs(index).filter(is_it);
            heard.or_else(|| proofs.find_map(|(it, proof)| of(proof, it.signers, signer)))
        })
    }

    /// Every stored certificate of a prepared value at a position. After this member has left a view it may
    /// have to send its view-change message again, when a stable checkpoint has removed the votes. The
    /// certificates are then in that message itself.
    fn claim_proofs(&self, index: Index) -> impl Iterator<Item = (&Prepared, &Certificate<P>)> {
        let held = self.claims.get(&index).map(|it| (&it.prepared, &it.certificate));
        let changes = self.shares.values().filter_map(|share| share.change.as_ref());
        let claims =
            changes.flat_map(|it| it.change.what.claims.iter().zip(it.proofs.claims.iter()));
        held.into_iter().chain(claims)
    }

    /// Like [`certificate`](Self::certificate), and keeps the result. To be called when the machine has
    /// prepared the value. The machine claims it in view-change messages until a checkpoint there is stable,
    /// or until it prepares another value at that position in a later view.
    pub fn hold(&mut self, prepared: &Prepared) -> Option<SignedPrepared<P>> {
        let certificate = self.certificate(prepared)?;
        let held = SignedPrepared { prepared: *prepared, certificate };
        // It is refused if it is stored already or no longer needed.
        let _ = self.keep_prepared(Checked(held.clone()));
        Some(held)
    }

    /// The proof of a checkpoint: the signatures of its signers, if the vault has them all.
    #[must_use]
    pub fn stable_certificate(&self, stable: &Stable) -> Option<Certificate<P>> {
        let Stable { checkpoint, signers } = stable;
        collect(*signers, |signer| {
            let known = self.shares.get(&signer)?.checkpoints.get(&checkpoint.index);
            let heard =
                known.filter(|(it, _)| it == checkpoint).map(|(_, signature)| signature.clone());
            let mut proofs = self.stable_proofs().filter(|(it, _)| it.checkpoint == *checkpoint);
            heard.or_else(|| proofs.find_map(|(it, proof)| of(proof, it.signers, signer)))
        })
    }

    /// Every stored proof of a checkpoint.
    fn stable_proofs(&self) -> impl Iterator<Item = (&Stable, &Certificate<P>)> {
        let own = self.stable.iter().chain(&self.ahead).map(|it| (&it.stable, &it.certificate));
        let changes = self.shares.values().filter_map(|share| share.change.as_ref());
        let changes = changes.map(|it| (&it.change.what.stable, &it.proofs.stable));
        let begun = self.new_view.iter().flat_map(|it| it.changes.iter().zip(it.proofs.iter()));
        own.chain(changes).chain(begun.map(|((_, it), (_, proofs))| (&it.stable, &proofs.stable)))
    }

    /// Like [`stable_certificate`](Self::stable_certificate), and keeps the result. To be called when the
    /// checkpoint is stable. Removes what was needed only up to there.
    pub fn hold_stable(&mut self, stable: &Stable) -> Option<SignedStable<P>> {
        let certificate = self.stable_certificate(stable)?;
        let it = SignedStable { stable: *stable, certificate };
        if self.low <= it.stable.checkpoint.index {
            self.move_window(it.clone());
        }
        Some(it)
    }

    /// Moves the window to a stable checkpoint.
    fn move_window(&mut self, it: SignedStable<P>) {
        let low = it.stable.checkpoint.index;
        self.low = low;
        self.stable = Some(it);
        self.ahead = self.ahead.take().filter(|it| low < it.stable.checkpoint.index);
        self.claims.retain(|index, _| low < *index);
        for share in self.shares.values_mut() {
            share.votes.retain(|(_, index, _), _| low < *index);
            share.checkpoints.retain(|index, _| low < *index);
        }
    }

    pub(crate) fn shrink(&mut self) {
        self.claims.shrink();
        for share in self.shares.values_mut() {
            share.votes.shrink();
            share.checkpoints.shrink();
        }
    }

    /// Enters a view. Votes in earlier views are removed, except those in certificates that the vault keeps.
    pub fn enter(&mut self, view: View) {
        self.view = self.view.max(view);
        for share in self.shares.values_mut() {
            share.votes.retain(|(of, ..), _| view <= *of);
        }
    }

    /// The certificates that belong to a view-change message which the machine of this member has just made.
    #[must_use]
    pub fn proofs(&self, change: &ViewChange) -> Option<Proofs<P>> {
        let stable = self.stable_certificate(&change.stable)?;
        let mut proofs = Proofs { stable, ..Proofs::default() };
        for claim in change.claims.iter() {
            proofs.claims.push(self.certificate(claim)?).ok()?;
        }
        Some(proofs)
    }

    /// A vote or checkpoint of a member, from a certificate that the machine relies on.
    #[must_use]
    pub fn signed_by(&self, from: Slot) -> Option<Signed<Message, P>> {
        let votes = self.claims.values().rev().filter_map(|it| {
            let signature = of(&it.certificate, it.prepared.signers, from)?;
            Some(Signed { from, what: Message::Vote(it.prepared.vote()), signature })
        });
        let stable = self.stable.iter().filter_map(|it| {
            let signature = of(&it.certificate, it.stable.signers, from)?;
            Some(Signed { from, what: Message::Checkpoint(it.stable.checkpoint), signature })
        });
        votes.chain(stable).next()
    }

    /// A vote or checkpoint of a member with its signature, if it is stored.
    pub(crate) fn said(&self, from: Slot, what: Message) -> Option<Checked<Signed<Message, P>>> {
        self.shares.get(&from)?.said(from, what).map(Checked)
    }

    /// The newest view-change message of a member.
    #[must_use]
    pub fn view_change(&self, from: Slot) -> Option<&Change<P>> {
        self.shares.get(&from)?.change.as_ref()
    }

    /// The newest new-view message.
    #[must_use]
    pub fn new_view(&self) -> Option<&Shared<Checked<SignedNewView<P>>>> {
        self.new_view.as_ref()
    }

    /// The proof of the newest stable checkpoint. `None` until the first one after the start of the group.
    #[must_use]
    pub fn stable(&self) -> Option<&SignedStable<P>> {
        self.stable.as_ref()
    }

    /// The two messages by which a member has convicted itself. To be called when the machine accuses the
    /// member, before anything more is stored.
    #[must_use]
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub fn accusation(&self, evidence: &Evidence) -> Option<Accusation<P>> {
        let share = self.shares.get(&evidence.by())?;
        let said = |what: Message| share.said(evidence.by(), what);
        let messages = |first, second| Some(Accusation::Messages(said(first)?, said(second)?));
        let mut accusation = match *evidence {
            Evidence::Votes { first, second, .. } => {
                apart(|| messages(Message::Vote(first), Message::Vote(second)))
            }
            Evidence::Checkpoints { first, second, .. } => {
                apart(|| messages(Message::Checkpoint(first), Message::Checkpoint(second)))
            }
            Evidence::ViewChanges { view, .. } => apart(|| {
                let first = share.change.as_ref().filter(|it| it.change.what.view == view)?;
                let second = share.odd_change.as_ref()?;
                Some(Accusation::ViewChanges(first.change.clone(), second.clone()))
            }),
            Evidence::NewViews { by, view } => apart(|| {
                let first = self.new_view.as_ref().filter(|it| (it.from, it.view) == (by, view))?;
                let second = self.odd_new_view.as_ref()?;
                Some(Accusation::NewViews(first.alone(), second.clone()))
            }),
        };
        if !accusation.as_ref().is_some_and(Accusation::is_sound) {
            accusation = None;
        }
        accusation
    }

    /// How many signatures are stored.
    #[must_use]
    pub fn len(&self) -> usize {
        let shares = self.shares.values().map(Share::len);
        let claims = self.claims.values().map(|it| it.certificate.signatures.len());
        let stable =
            self.stable.iter().chain(&self.ahead).map(|it| it.certificate.signatures.len());
        let new_view = self.new_view.iter().map(|it| {
            let changes = it.proofs.iter().map(|(_, proofs)| weigh(proofs).saturating_add(1));
            changes.sum::<usize>().saturating_add(1)
        });
        let odd = usize::from(self.odd_new_view.is_some());
        shares.chain(claims).chain(stable).chain(new_view).chain([odd]).sum()
    }

    /// Whether the vault has no signatures.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// How many checkpoints of one member are stored: those in the current window and in the next.
fn checkpoints(config: &Config) -> usize {
    (config.slots as usize).saturating_mul(2).div_ceil(config.interval.max(1) as usize)
}

/// A certificate with the signatures of these signers, if `find` has them all.
fn collect<P>(signers: Members, mut find: impl FnMut(Slot) -> Option<P>) -> Option<Certificate<P>> {
    let mut certificate = Certificate::default();
    for signer in signers.iter() {
        certificate.signatures.push(find(signer)?).ok()?;
    }
    Some(certificate)
}

/// The signature of one signer in a certificate.
fn of<P: Clone>(certificate: &Certificate<P>, signers: Members, signer: Slot) -> Option<P> {
    certificate.of(signers)?.find(|(it, _)| *it == signer).map(|(_, signature)| signature)
}
