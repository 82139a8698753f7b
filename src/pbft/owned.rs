//! The input that owns its data.

use super::{Checkpoint, Input, Message, NewView, Receipt, Stable, Value, Verified, ViewChange};
use crate::id::{Digest, Slot, View};
use crate::machine::owned::{Lend, owned_input};
use alloc::vec::Vec;

owned_input! {
    /// ```
    /// # use quorate::pbft::{Input, OwnedInput};
    /// let queued = OwnedInput::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    enum OwnedInput {
        Tick,
        Message { message: Verified<Message>, is_here: bool },
        ViewChange { change: Verified<ViewChange>, is_here: bool },
        NewView(it: Verified<(View, Vec<(Slot, ViewChange)>)>),
        Stable(it: Stable),
        Propose(it: Value),
        Request(it: Digest),
        Executed(it: Vec<Digest>),
        Available(it: Digest),
        Checkpointed(it: Checkpoint),
        Persisted(it: Receipt),
        PersistFailed,
        Suspect(it: Slot),
    }
}

impl<'a> Lend<'a, Verified<&'a ViewChange>> for Verified<ViewChange> {
    fn lend(&'a self) -> Verified<&'a ViewChange> {
        Verified::attest(self.from(), self.message())
    }
}

impl<'a> Lend<'a, Verified<NewView<'a>>> for Verified<(View, Vec<(Slot, ViewChange)>)> {
    fn lend(&'a self) -> Verified<NewView<'a>> {
        let (view, changes) = self.message();
        Verified::attest(self.from(), NewView { view: *view, changes })
    }
}
