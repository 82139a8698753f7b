//! A node without a quorum: [`Degraded`](quorate::group::Degraded) beside the replica, with its disk and its clients.
//!
//! A client says in the [number](crate::wire::degraded) of its request that it accepts an answer without a quorum. The reply says how old the
//! state is. Changes that a node has taken without a quorum are in the subfolder `aside` of its data folder, until the log of
//! the group contains them.
//!
//! - A limit refuses a change before it is acknowledged. A merge is taken beyond the limit of the document, but not beyond that of the
//!   state: such changes stay on their node, which logs that.
//! - A restarted member does not know which entries of its log are committed. Hosts save the last applied entry as a hint, and return to
//!   it if they find no quorum. The member takes changes only from a state with all its earlier ones. So when its records are removed,
//!   the host stores the entry that it has applied.
//! - The age of an answer counts from a moment at which the state was certainly current (`host/src/group/raft/driver/age.rs`).
//! - A client asks a node for an answer of its own only while every attempt at the change was refused (`host/src/client/session/anyway.rs`).
//! - If the disk is too full for such a change, the node refuses it, and takes changes again when there is room.

mod alone;
mod merges;

pub(crate) use alone::Merger;
pub(crate) use merges::{DocumentMerges, Merges, Missing};

use super::raft::driver::{Core, Errand};
use crate::service::Service;
use crate::service::sealed::{SEALED, Sealed};
use crate::storage::divergence::Divergence;
use crate::wire::diagnostics;
use crate::wire::protocol::{ReplyBody, Request};
use quorate::__private::merging::Measured;
use quorate::group::degraded::Present;
use quorate::id::{ClientId, EntryId, Index, Slot};
use quorate::raft::Raft;
use quorate::replica::{self, Replica};
use quorate::time::{Instant, Now, Span};
use quorate::{Outbox, Refused};

type RequestOf<S> = Request<<S as quorate::StateMachine>::Command, <S as Service>::Query>;

/// What [`Merger`] needs of a replica. In a cluster, the state of the replica wraps the one that merges.
pub(crate) struct Seen<'a, S> {
    pub(crate) raft: &'a Raft,
    pub(crate) applied: EntryId,
    pub(crate) present: Present<'a, S>,
    measured: &'a dyn Measured,
}

impl<S> Clone for Seen<'_, S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> Copy for Seen<'_, S> {}

impl<'a, S> Seen<'a, S> {
    pub(crate) fn of<T: quorate::StateMachine>(replica: &'a Replica<T>, state: &'a S) -> Self {
        let present = Present::of(replica).with_state(state);
        Self { raft: replica.raft(), applied: replica.applied().entry, present, measured: replica }
    }
}

impl<'a, S: Service> From<&'a Replica<S>> for Seen<'a, S> {
    fn from(replica: &'a Replica<S>) -> Self {
        Self::of(replica, replica.state())
    }
}

/// [`Merger`] without its bounds, so that one kind of member serves states that merge and others. The methods are those of [`Core`].
pub(crate) trait Merging<S: Service>: Send {
    fn disk(&mut self) -> &mut Divergence;
    fn deadline(&self) -> Option<Instant>;
    fn after(&self) -> Span;
    fn farewell(&self, replica: Seen<'_, S>) -> Option<String>;
    fn known_commit(&self) -> EntryId;
    /// What the node does without a quorum, if it has none.
    fn trouble(&self) -> Option<String>;
    fn figures(&self) -> [(&'static str, u64); 3];
    /// The state with the changes that the log may lack, if there are any.
    fn copy(&self) -> Option<S>;
    /// The response to this request, if it was the last change of its client.
    fn response(&self, client: ClientId, sequence: u64) -> Option<S::Response>;
    /// Ends the wait of all clients, because the node gives up its replica.
    fn abandon(&mut self);
    /// Says whether the node [is removed](Core::is_removed).
    fn set_removed(&mut self, is_removed: bool);
    fn take(
        &mut self,
        replica: Seen<'_, S>,
        now: Now,
        connection: u64,
        request: RequestOf<S>,
    ) -> Option<RequestOf<S>>;
    fn hear(&mut self, replica: Seen<'_, S>, now: Now, from: Slot, bytes: &[u8]);
    fn errands(&mut self, replica: Seen<'_, S>, now: Now) -> Vec<Errand<S>>;
}

/// The machine that a driver steps: a replica or a group, and beside it the part that goes on without a quorum, if the state merges.
pub(crate) struct Degradable<S: Service, M> {
    pub(crate) inner: M,
    pub(crate) alone: Option<Box<dyn Merging<S>>>,
}

impl<S: Service, M> Degradable<S, M> {
    /// The records of the changes that were taken without a quorum.
    pub(crate) fn disk(&mut self) -> Option<&mut Divergence> {
        self.alone.as_mut().map(|it| it.disk())
    }
}

impl<S: Service, M: Core<S>> Core<S> for Degradable<S, M> {
    #[inline]
    fn replica(&self) -> &Replica<S> {
        self.inner.replica()
    }

    fn deadline(&self) -> Option<Instant> {
        super::earlier(self.inner.deadline(), self.alone.as_ref().and_then(|it| it.deadline()))
    }

    #[inline]
    fn vitals(&self, _: Sealed) -> Option<&crate::service::vitals::Vitals> {
        self.inner.vitals(SEALED)
    }

    fn configured_timeout(&self, _: Sealed) -> Span {
        self.inner.configured_timeout(SEALED)
    }

    fn is_between_epochs(&self, _: Sealed) -> bool {
        self.inner.is_between_epochs(SEALED)
    }

    fn room_for_requests(&self) -> Option<usize> {
        self.inner.room_for_requests()
    }

    fn answer(&self, request: u64) -> Option<String> {
        match &self.alone {
            Some(alone) if request == diagnostics::DEGRADED => alone.trouble(),
            _ => self.inner.answer(request),
        }
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        let mut figures = self.inner.figures();
        figures.extend(self.alone.iter().flat_map(|it| it.figures()));
        figures
    }

    fn named_figures(&self) -> Vec<(String, u64)> {
        self.inner.named_figures()
    }

    fn council_progress(&self) -> Option<(Index, usize)> {
        self.inner.council_progress()
    }

    fn degraded_after(&self) -> Option<Span> {
        self.alone.as_ref().map(|it| it.after())
    }

    fn farewell(&self) -> Option<String> {
        self.alone.as_ref()?.farewell(self.inner.replica().into())
    }

    fn known_commit(&self) -> EntryId {
        self.alone.as_ref().map_or(EntryId::ZERO, |it| it.known_commit())
    }

    fn recall_commit(&mut self, entry: EntryId) {
        self.inner.recall_commit(entry);
    }

    fn applied(&self) -> Index {
        self.inner.applied()
    }

    fn outcome(&mut self, index: Index) -> ReplyBody<S::Response, S::Answer> {
        self.inner.outcome(index)
    }

    fn defer(&mut self, from: (u64, u64), query: Option<S::Query>, after: Index) {
        self.inner.defer(from, query, after);
    }

    fn take(&mut self, now: Now, connection: u64, request: RequestOf<S>) -> Option<RequestOf<S>> {
        match &mut self.alone {
            Some(alone) => {
                alone.set_removed(self.inner.is_removed());
                alone.take(self.inner.replica().into(), now, connection, request)
            }
            None => self.inner.take(now, connection, request),
        }
    }

    fn hear(&mut self, now: Now, from: Slot, bytes: &[u8]) {
        match &mut self.alone {
            Some(alone) => alone.hear(self.inner.replica().into(), now, from, bytes),
            None => self.inner.hear(now, from, bytes),
        }
    }

    fn errands(&mut self, now: Now) -> Vec<Errand<S>> {
        match &mut self.alone {
            Some(alone) => alone.errands(self.inner.replica().into(), now),
            None => self.inner.errands(now),
        }
    }

    fn step<X: Outbox<replica::Output>>(
        &mut self,
        now: Now,
        input: replica::Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.inner.step(now, input, out)
    }
}
