//! The expiry times of leases, in order.

use super::Name;
use crate::bounded::Pages;
use crate::hlc::Stamp;
use crate::limits::LEASES;

/// When each lease of a table expires. Derived from the leases, so snapshots do not include it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Deadlines {
    // There is one deadline for each lease, and room for as many.
    ascending: Pages<(Stamp, Name), (), LEASES>,
}

impl Deadlines {
    pub(super) const fn new() -> Self {
        Self { ascending: Pages::new() }
    }

    /// The lease that expires next. If several expire at once, the one with the lowest scope.
    pub(super) fn earliest(&self) -> Option<(Stamp, Name)> {
        self.ascending.first().map(|(deadline, ())| *deadline)
    }

    #[inline]
    pub(super) fn add(&mut self, expires_at: Stamp, scope: Name) {
        let _ = self.ascending.insert((expires_at, scope), ());
    }

    #[inline]
    pub(super) fn remove(&mut self, expires_at: Stamp, scope: Name) {
        self.ascending.remove(&(expires_at, scope));
    }

    /// The lease that expires first after this time.
    pub(super) fn later_than(&self, time: Stamp) -> Option<(Stamp, Name)> {
        let first = Name::padded("").ok()?;
        self.ascending.iter_from(&(time, first)).map(|(next, ())| *next).find(|(at, _)| *at > time)
    }

    /// The next lease after this one in the order of expiry.
    pub(super) fn after(&self, last: (Stamp, Name)) -> Option<(Stamp, Name)> {
        self.ascending.iter_from(&last).map(|(next, ())| *next).find(|next| *next > last)
    }

    /// Replaces all deadlines.
    pub(super) fn rebuild(&mut self, deadlines: impl Iterator<Item = (Stamp, Name)>) {
        self.ascending.refill(deadlines.map(|deadline| (deadline, ())));
    }
}
