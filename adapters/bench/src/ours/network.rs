//! Messages in transit between the members of one thread. A message stays in its place until it is delivered, and the next
//! one reuses its buffers.

use quorate::id::{Members, Slot};

/// A message in transit.
pub(super) struct Parcel<T> {
    pub(super) from: Slot,
    pub(super) to: Members,
    pub(super) content: T,
}

/// The messages that were sent in one turn.
#[derive(Default)]
pub(super) struct Parcels<T> {
    places: Vec<Parcel<T>>,
    used: usize,
}

impl<T: Default> Parcels<T> {
    /// Adds a message, and returns the place for its content, which holds that of an earlier one.
    pub(super) fn add(&mut self, from: Slot, to: Members) -> &mut T {
        if self.used == self.places.len() {
            self.grow(from, to);
        }
        let parcel = &mut self.places[self.used];
        (parcel.from, parcel.to, self.used) = (from, to, self.used + 1);
        &mut parcel.content
    }

    #[cold]
    fn grow(&mut self, from: Slot, to: Members) {
        self.places.push(Parcel { from, to, content: T::default() });
    }

    /// Takes all messages out of `sent`, in the order of sending.
    pub(super) fn take(&mut self, sent: &mut Self) -> &[Parcel<T>] {
        std::mem::swap(&mut self.places, &mut sent.places);
        &self.places[..std::mem::take(&mut sent.used)]
    }
}
