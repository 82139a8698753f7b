//! Receives the outputs of the protocol for the council.

use super::Output;
use crate::bounded::Map;
use crate::event::Event;
use crate::id::Index;
use crate::limits::SLOTS;
use crate::machine::Outbox;
use crate::pbft::{self, Value};

/// The outbox for the protocol's outputs. It keeps those meant for the council, such as committed
/// values, and passes on the others.
pub(super) struct ProtocolOutbox<'a, X: ?Sized> {
    pub(super) out: &'a mut X,
    pub(super) committed: &'a mut Map<Index, Value, SLOTS>,
    pub(super) diverged_at: &'a mut Option<Index>,
    /// The position from which this member continues, and the most committed values to store.
    pub(super) from: Index,
    pub(super) most: usize,
    pub(super) has_advanced: bool,
}

impl<X: ?Sized> ProtocolOutbox<'_, X> {
    /// Forgets the first committed value if its position matches.
    fn forget_first_if(&mut self, is_one: impl Fn(Index) -> bool) -> bool {
        let first = self.committed.first().map(|it| *it.0).filter(|it| is_one(*it));
        first.is_some_and(|first| self.committed.remove(&first).is_some())
    }
}

impl<X: Outbox<Output> + ?Sized> Outbox<pbft::Output> for ProtocolOutbox<'_, X> {
    fn is_empty(&self) -> bool {
        true
    }
    fn room(&self) -> usize {
        self.out.room()
    }
    fn push(&mut self, output: pbft::Output) {
        match output {
            pbft::Output::Committed { index, value } => {
                if self.committed.len() >= self.most {
                    // The map has room for one window, so the first position lies below the window.
                    self.forget_first_if(|_| true);
                }
                let _ = self.committed.insert(index, value);
            }
            // This member does not know the values up to the checkpoint, so it fetches the state
            // unless it has executed as much.
            pbft::Output::Fetch(_) => self.committed.clear(),
            pbft::Output::Stable(stable) => {
                let low = stable.checkpoint.index.min(self.from);
                while self.forget_first_if(|it| it <= low) {}
                self.has_advanced = true;
                self.out.push(Output::Pbft(output));
            }
            pbft::Output::Diverged { mine, .. } => {
                *self.diverged_at = Some(mine.index);
                self.out.push(Output::Pbft(output));
            }
            pbft::Output::Entered { .. } => {
                self.has_advanced = true;
                self.out.push(Output::Pbft(output));
            }
            _ => self.out.push(Output::Pbft(output)),
        }
    }
    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
