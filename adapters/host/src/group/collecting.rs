//! An outbox that has room for every step.

use quorate::{Event, Outbox};

/// Appends a machine's outputs to a vector, and passes its events to a function.
pub(super) struct Collecting<'a, O, F>(pub(super) &'a mut Vec<O>, pub(super) F);

impl<O, F: FnMut(Event)> Outbox<O> for Collecting<'_, O, F> {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: O) {
        self.0.push(output);
    }

    fn event(&mut self, event: Event) {
        (self.1)(event);
    }
}
