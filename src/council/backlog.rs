//! What the group decides while a member fetches a state.
//!
//! The others delete a payload at the next stable checkpoint. A long state takes many checkpoints to arrive. So the member keeps what it has
//! committed meanwhile. Without that, each state would be outdated when it arrives.

use super::Council;
use super::request::Batch;
use crate::bounded::Ring;
use crate::id::{Digest, Index};
use crate::limits::{IS_INLINE, MOST, by_backend};
use crate::pbft::Value;
use crate::state_machine::StateMachine;

/// The most positions in a backlog. Without an allocator a state is one message, and needs none.
const POSITIONS: usize = by_backend(MOST.entries, 0);
/// The most bytes of their payloads.
const BYTES: usize = 64 << 20;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Decided<C> {
    pub(super) value: Value,
    pub(super) batch: Batch<C>,
    bytes: usize,
}

/// Consecutive committed positions below the window.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Backlog<C> {
    positions: Ring<Decided<C>, POSITIONS>,
    last: Index,
    bytes: usize,
}

impl<C> Backlog<C> {
    pub(super) const fn new() -> Self {
        Self { positions: Ring::new(), last: Index::ZERO, bytes: 0 }
    }

    pub(super) fn get(&self, index: Index) -> Option<&Decided<C>> {
        let later = self.last.number().checked_sub(index.number())?;
        let at = self.positions.len().checked_sub(usize::try_from(later).ok()?)?;
        self.positions.get(at.checked_sub(1)?)
    }

    /// How far the backlog leads from the state at this position.
    pub(super) fn reach(&self, from: Index) -> Index {
        if self.get(from.next()).is_some() { self.last } else { from }
    }

    /// Forgets what does not follow the state at this position.
    pub(super) fn continue_from(&mut self, from: Index) {
        let needed = self.reach(from).above(from);
        while self.positions.len() as u64 > needed {
            let bytes = self.positions.pop_front().map_or(0, |it| it.bytes);
            self.bytes = self.bytes.saturating_sub(bytes);
        }
        if self.positions.is_empty() {
            *self = Self::new();
        }
    }
}

impl<S: StateMachine> Council<S> {
    /// The position of the state from which this member will continue.
    pub(super) fn base(&self) -> Index {
        self.fetching.map_or(self.executed, |it| it.checkpoint.index)
    }

    /// Moves the positions that have left the window into the backlog, while this member catches up. `length` has the bytes of a payload.
    pub(crate) fn extend_backlog(&mut self, length: impl Fn(Digest) -> usize) {
        if IS_INLINE || (self.fetching.is_none() && self.backlog.positions.is_empty()) {
            return;
        }
        self.backlog.continue_from(self.base());
        let mut index = self.backlog.reach(self.base()).next();
        while index <= self.pbft.stable().checkpoint.index
            && let Some(&value) = self.committed.get(&index)
        {
            let batch = self.payloads.get(value.digest).cloned();
            let Some(batch) = batch.or(value.is_null().then(Batch::new)) else { return };
            let bytes = length(value.digest);
            let all = self.backlog.bytes.saturating_add(bytes);
            if all > BYTES || self.backlog.positions.push(Decided { value, batch, bytes }).is_err()
            {
                return;
            }
            self.backlog.last = index;
            self.backlog.bytes = all;
            self.committed.remove(&index);
            index = index.next();
        }
        self.forget_payloads();
    }
}
