//! What the driver does only for an application: it awaits a version, and [compares](crate::group::comparison) the replicas.

use super::{Core, Driver, Io};
use crate::service::Service;
use crate::service::sealed::SEALED;
use crate::service::vitals::Panicked;
use quorate::id::Slot;
use quorate::time::Instant;

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// The panic that has stopped the replica.
    pub(crate) fn panic(&self) -> Option<&Panicked> {
        self.core.vitals(SEALED)?.panic.as_ref()
    }

    /// Whether commands wait, because the group is new and about to raise its version.
    pub(crate) fn awaits_first_version(&self) -> bool {
        self.core.vitals(SEALED).is_some_and(|it| it.is_new() && self.expects_more_than(it.version))
    }

    pub(super) fn expects_more_than(&self, version: u32) -> bool {
        self.agreement
            .as_ref()
            .map_or(self.expected_version > version, |it| it.expects_more_than(version))
    }

    #[cold]
    pub(super) fn send_trail(&mut self, io: &mut impl Io) -> Option<()> {
        let (slots, nodes): (Vec<_>, Vec<_>) =
            self.book.others().map(|it| (it.0, it.1.node.number())).unzip();
        let hash = |it| self.core.replica().state().state_hash(it, SEALED);
        let bytes = self.comparison.tell(self.core.vitals(SEALED)?, &hash, &nodes)?;
        slots.into_iter().for_each(|to| self.send_beside(to, &bytes, io));
        Some(())
    }

    pub(super) fn hear_trail(
        &mut self,
        now: Instant,
        from: Slot,
        bytes: &[u8],
        io: &mut impl Io,
    ) -> Option<()> {
        let (from, hash) =
            (self.node(from)?.number(), |it| self.core.replica().state().state_hash(it, SEALED));
        let line =
            self.comparison.hear(now, ("node", from), bytes, (self.core.vitals(SEALED)?, &hash))?;
        io.log(&line.by(self.book.me().node));
        Some(())
    }
}
