//! The input that owns its data.

use super::{Input, Request};
use crate::id::{Digest, Slot, View};
use crate::machine::owned::owned_input;
use crate::pbft::{Checkpoint, Message, Receipt, Stable, Verified, ViewChange};
use alloc::vec::Vec;

owned_input! {
    /// ```
    /// # use quorate::council::{Input, OwnedInput};
    /// let queued = OwnedInput::<u64>::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    enum OwnedInput<C> {
        Tick,
        Message { message: Verified<Message>, payload: Option<Vec<Request<C>>> },
        ViewChange { change: Verified<ViewChange>, is_here: bool },
        NewView(it: Verified<(View, Vec<(Slot, ViewChange)>)>),
        Stable(it: Stable),
        Request { digest: Digest, request: Request<C> },
        Propose { digest: Digest, requests: Vec<Request<C>> },
        Payload { digest: Digest, requests: Vec<Request<C>> },
        Stored(it: Checkpoint),
        Restore { checkpoint: Checkpoint, bytes: Vec<u8> },
        Persisted(it: Receipt),
        PersistFailed,
        Suspect(it: Slot),
    }
}
