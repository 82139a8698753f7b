//! Signs what a member sends.

use super::{Checked, Proofs, Signed, SignedNewView, SignedViewChange};
use crate::bounded::List;
use crate::id::{Digest, Slot, View};
use crate::limits::MOST;
use crate::pbft::{Message, Statement, ViewChange};

/// The hash function and the scope of one council.
pub trait Name {
    /// The digest of the bytes that a member signs for a statement.
    fn name(&self, statement: &Statement<'_>, from: Slot) -> Digest;

    /// The part of a new-view message that its primary signs: the digests of the view-change messages, with their senders.
    fn names_of(&self, changes: &[(Slot, ViewChange)]) -> List<(Slot, Digest), { MOST.members }> {
        List::first_of(
            changes.iter().map(|(from, it)| (*from, self.name(&Statement::ViewChange(it), *from))),
        )
    }
}

/// The private key of one member.
pub trait Sign<P: Clone>: Name {
    /// The member.
    fn slot(&self) -> Slot;

    /// Signs a statement.
    fn sign(&self, statement: &Statement<'_>) -> P;

    /// Signs a message.
    fn sign_message(&self, what: Message) -> Checked<Signed<Message, P>> {
        Checked(Signed { from: self.slot(), what, signature: self.sign(&what.into()) })
    }

    /// Signs a view-change message.
    fn sign_view_change(
        &self,
        what: ViewChange,
        proofs: Proofs<P>,
    ) -> Checked<SignedViewChange<P>> {
        let signature = self.sign(&Statement::ViewChange(&what));
        Checked(SignedViewChange { change: Signed { from: self.slot(), what, signature }, proofs })
    }

    /// Signs a new-view message. `None` if it has more view-change messages than a group can have members.
    #[cfg_attr(not(feature = "alloc"), inline(always))]
    fn sign_new_view<'a>(
        &self,
        view: View,
        chosen: impl IntoIterator<Item = &'a Checked<SignedViewChange<P>>>,
    ) -> Option<Checked<SignedNewView<P>>>
    where
        P: 'a,
    {
        let mut all = List::<_, { MOST.members }>::new();
        chosen.into_iter().try_for_each(|it| all.push(it).ok())?;
        let name_of = |it: &Signed<ViewChange, P>| {
            (it.from, self.name(&Statement::ViewChange(&it.what), it.from))
        };
        let names = List::<_, { MOST.members }>::first_of(all.iter().map(|it| name_of(&it.change)));
        // The lists are filled in their place, so the stack of a board holds the message once.
        let mut signed = SignedNewView {
            from: self.slot(),
            view,
            changes: List::new(),
            proofs: List::new(),
            signature: self.sign(&Statement::NewView { view, changes: &names }),
        };
        all.iter().for_each(|it| signed.add(it));
        Some(Checked(signed))
    }
}
