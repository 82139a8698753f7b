//! The input that owns its data.

use super::{Entry, Header, Input, Request};
use crate::id::{Incarnation, Slot};
use crate::machine::owned::{Lend, owned_input};
use crate::membership::{Address, roster::MemberId};
use crate::raft::{self, Receipt};
use alloc::vec::Vec;

owned_input! {
    /// ```
    /// # use quorate::replica::{Input, OwnedInput};
    /// let queued = OwnedInput::<u64>::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    enum OwnedInput<C> {
        Tick,
        Message { from: Slot, header: Header, entries: Vec<Entry<C>>, chunk: Vec<u8> },
        Submit { requests: Vec<Request<C>> },
        Read,
        Persisted(it: Receipt),
        PersistFailed,
        Stored(it: raft::Snapshot),
        Suspect(it: Slot),
        StepDown,
        Transfer(it: Slot),
        Admit {
            life: MemberId,
            address: Address,
            founder: Option<Slot>,
            replaces: Option<Incarnation>,
        },
        Dismiss(it: MemberId),
        Reconfigure(it: raft::Configuration),
    }
}

impl<'a, C> Lend<'a, Input<'a, C>> for OwnedInput<C> {
    fn lend(&'a self) -> Input<'a, C> {
        self.input()
    }
}
