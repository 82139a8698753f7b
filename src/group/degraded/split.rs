//! The outbox through which the exchange of a member's copy speaks.

use super::Output;
use crate::crdt::Part;
use crate::event::Event;
use crate::machine::Outbox;
use crate::reconcile::{self, Message};

/// Passes the messages of the exchange on.
pub(super) struct Split<'a, K, T, X: ?Sized> {
    pub(super) out: &'a mut X,
    pub(super) has_joined: bool,
    /// The answer to the other member, which is not passed on.
    pub(super) part: Option<Part<K, T>>,
}

impl<K: Ord, T, X: Outbox<Output<K, T>> + ?Sized> Outbox<reconcile::Output<K, T>>
    for Split<'_, K, T, X>
{
    fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    fn room(&self) -> usize {
        self.out.room()
    }

    fn push(&mut self, output: reconcile::Output<K, T>) {
        match output {
            reconcile::Output::Send { message: Message::Part(part), .. } => self.part = Some(part),
            reconcile::Output::Send { to, message } => self.out.push(Output::Send { to, message }),
            reconcile::Output::Joined => self.has_joined = true,
            reconcile::Output::Store { .. } => {}
        }
    }

    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
