//! Proof that a member lies, which everybody who knows the group's keys can check.

use super::Name;
use super::signed::{Begun, Signed};
use crate::id::Slot;
use crate::pbft::{Evidence, Message, Statement, ViewChange};

/// Two complete signed messages of one member that contradict each other: no correct member signs both. A
/// verifier of the same group, configuration and epoch can check it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[allow(clippy::large_enum_variant, reason = "without an allocator, messages must be inline")]
pub enum Accusation<P = super::Signature> {
    /// Two votes, or two checkpoints.
    Messages(Signed<Message, P>, Signed<Message, P>),
    /// Two view-change messages for the same view.
    ViewChanges(Signed<ViewChange, P>, Signed<ViewChange, P>),
    /// Two new-view messages of the same view.
    NewViews(Signed<Begun, P>, Signed<Begun, P>),
}

/// Calls `each` with both statements of an accusation and their signatures, until it fails.
pub fn try_each_statement<P: Clone, E>(
    accusation: &Accusation<P>,
    names: &impl Name,
    each: impl FnMut(&Statement<'_>, &P) -> Result<(), E>,
) -> Result<(), E> {
    accusation.try_each(names, each)
}

impl<P: Clone> Accusation<P> {
    /// The accused member.
    #[must_use]
    pub fn by(&self) -> Slot {
        match self {
            Self::Messages(first, _) => first.from,
            Self::ViewChanges(first, _) => first.from,
            Self::NewViews(first, _) => first.from,
        }
    }

    /// Whether the two messages are of one member and contradict each other. Does not check the signatures.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        match self {
            Self::Messages(first, second) => {
                first.from == second.from && self.evidence().is_some_and(|it| it.is_sound())
            }
            Self::ViewChanges(first, second) => {
                first.from == second.from
                    && first.what.view == second.what.view
                    && first.what != second.what
            }
            Self::NewViews(first, second) => {
                first.from == second.from
                    && first.what.view == second.what.view
                    && first.what != second.what
            }
        }
    }

    /// Calls `each` with both statements and their signatures, until it fails.
    pub(crate) fn try_each<E>(
        &self,
        names: &impl Name,
        mut each: impl FnMut(&Statement<'_>, &P) -> Result<(), E>,
    ) -> Result<(), E> {
        match self {
            Self::Messages(first, second) => {
                [first, second].iter().try_for_each(|it| each(&it.what.into(), &it.signature))
            }
            Self::ViewChanges(first, second) => [first, second]
                .iter()
                .try_for_each(|it| each(&Statement::ViewChange(&it.what), &it.signature)),
            Self::NewViews(first, second) => [first, second].iter().try_for_each(|it| {
                each(
                    &Statement::NewView {
                        view: it.what.view,
                        changes: &names.names_of(&it.what.changes),
                    },
                    &it.signature,
                )
            }),
        }
    }

    /// The accusation in the form that the machine uses.
    #[must_use]
    pub fn evidence(&self) -> Option<Evidence> {
        let by = self.by();
        match self {
            Self::Messages(first, second) => match (first.what, second.what) {
                (Message::Vote(first), Message::Vote(second)) => {
                    Some(Evidence::Votes { by, first, second })
                }
                (Message::Checkpoint(first), Message::Checkpoint(second)) => {
                    Some(Evidence::Checkpoints { by, first, second })
                }
                _ => None,
            },
            Self::ViewChanges(first, _) => {
                Some(Evidence::ViewChanges { by, view: first.what.view })
            }
            Self::NewViews(first, _) => Some(Evidence::NewViews { by, view: first.what.view }),
        }
    }
}
