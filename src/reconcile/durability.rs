//! No peer receives a change of this replica before it is on the disk (rule 5).

use super::{Message, Output};
use crate::bounded::List;
use crate::event::Event;
use crate::id::Slot;
use crate::limits::{MOST, by_backend};
use crate::machine::{Outbox, Refused};

/// The writes of the document, by their numbers, and the parts that wait for them.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Disk<K, T> {
    written: u64,
    stored: u64,
    /// The first write that contains all of this replica's own changes.
    needed: u64,
    has_joined: bool,
    /// At most one for each peer. If parts were dropped instead, a replica that is always writing would send none.
    held: List<(u64, Slot, Message<K, T>), { by_backend(MOST.members, 1) }>,
}

impl<K, T> Disk<K, T> {
    /// The first document may have changes that were never stored.
    pub(super) const fn new() -> Self {
        Self { written: 0, stored: 0, needed: 1, has_joined: false, held: List::new() }
    }

    pub(super) const fn note_change(&mut self) {
        self.needed = self.written.saturating_add(1);
    }

    pub(super) const fn must_write(&self) -> bool {
        self.needed > self.written || self.has_joined
    }

    pub(super) fn confirm(&mut self, number: u64) -> Result<(), Refused> {
        if number > self.written {
            return Err(Refused::Meaningless);
        }
        self.stored = self.stored.max(number);
        Ok(())
    }

    /// Outputs the next write, and the parts whose write is durable.
    pub(super) fn settle<X: Outbox<Output<K, T>> + ?Sized>(&mut self, out: &mut X) {
        if self.must_write() {
            (self.written, self.has_joined) = (self.written.saturating_add(1), false);
            out.push(Output::Store { number: self.written });
        }
        while self.held.first().is_some_and(|it| it.0 <= self.stored)
            && let Some((_, to, message)) = self.held.remove(0)
        {
            out.push(Output::Send { to, message });
        }
    }
}

/// An outbox that holds parts back, if there is a disk.
pub(super) struct Holding<'a, K, T, X: ?Sized> {
    pub(super) disk: Option<&'a mut Disk<K, T>>,
    pub(super) out: &'a mut X,
}

impl<K, T, X: Outbox<Output<K, T>> + ?Sized> Outbox<Output<K, T>> for Holding<'_, K, T, X> {
    fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    fn room(&self) -> usize {
        self.out.room()
    }

    fn push(&mut self, output: Output<K, T>) {
        let Some(disk) = &mut self.disk else { return self.out.push(output) };
        disk.has_joined |= matches!(output, Output::Joined);
        match output {
            Output::Send { to, message: part @ Message::Part(_) } if disk.stored < disk.needed => {
                if disk.held.iter().all(|it| it.1 != to) {
                    // A peer whose part finds no room asks again.
                    let _ = disk.held.push((disk.needed, to, part));
                }
            }
            other => self.out.push(other),
        }
    }

    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
