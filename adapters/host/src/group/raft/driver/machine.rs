//! What a driver needs of the machine that it steps.

use crate::logging::Line;
use crate::service::Service;
use crate::service::sealed::{SEALED, Sealed};
use crate::service::vitals::Vitals;
use crate::wire::protocol::{ReplyBody, Request};
use quorate::id::{EntryId, Index, Slot};
use quorate::replica::{self, Input, Output, Replica};
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Outbox, Refused};

/// Something that a machine wants beside the outputs of its replica.
#[derive(Debug)]
#[non_exhaustive]
pub enum Errand<S: Service> {
    /// Send these bytes to the machine of another member. They may be lost.
    Send {
        /// The member.
        to: Slot,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Reply to a client.
    Reply {
        /// The connection on which the request arrived.
        connection: u64,
        /// The number of the reply.
        number: u64,
        /// The reply.
        body: ReplyBody<S::Response, S::Answer>,
    },
    /// Append these requests to the log, if this member leads.
    Submit(Vec<replica::Request<S::Command>>),
    /// Log a line.
    Log(String),
    /// Log a line of any level.
    #[doc(hidden)]
    Line(Line),
    /// Send a frame to the client on this connection.
    #[doc(hidden)]
    Frame(u64, Vec<u8>),
}

/// The machine that a driver steps: a replica, or a group that contains one.
pub trait Core<S: Service>: Send {
    /// The replica.
    fn replica(&self) -> &Replica<S>;

    /// When the machine next needs a tick.
    fn deadline(&self) -> Option<Instant>;

    /// How many requests the machine takes before it has committed some, if it has such a limit.
    #[doc(hidden)]
    fn room_for_requests(&self) -> Option<usize> {
        None
    }

    /// As [`Group::is_between_epochs`](quorate::group::Group::is_between_epochs).
    #[doc(hidden)]
    fn is_between_epochs(&self, _: Sealed) -> bool {
        false
    }

    /// The election timeout in the configuration. That of the replica may be longer during an overload.
    #[doc(hidden)]
    fn configured_timeout(&self, _: Sealed) -> Span {
        self.replica().raft().config().election_timeout
    }

    /// Whether the group has removed this node, and will merge no further change of it.
    #[doc(hidden)]
    fn is_removed(&self) -> bool {
        false
    }

    /// The answer to a request under one of the numbers in [`diagnostics`](crate::wire::diagnostics), if the machine has one.
    fn answer(&self, _: u64) -> Option<String> {
        None
    }

    /// Figures of the machine for operators, beside those of its state.
    fn figures(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }

    /// More figures, whose names are not fixed.
    #[doc(hidden)]
    fn named_figures(&self) -> Vec<(String, u64)> {
        Vec::new()
    }

    /// The last position that the council beside the replica has committed, and how many requests wait there.
    #[doc(hidden)]
    fn council_progress(&self) -> Option<(Index, usize)> {
        None
    }

    /// For how long the node must know of no leader before it answers without a quorum, if the machine decides that.
    #[doc(hidden)]
    fn degraded_after(&self) -> Option<Span> {
        None
    }

    /// What an operator must know when the node ends, for whatever reason.
    #[doc(hidden)]
    fn farewell(&self) -> Option<String> {
        None
    }

    /// An entry of which the machine's own files say that it was applied before the restart.
    #[doc(hidden)]
    fn known_commit(&self) -> EntryId {
        EntryId::ZERO
    }

    /// As [`Replica::recall_commit`].
    #[doc(hidden)]
    fn recall_commit(&mut self, _: EntryId) {}

    /// For a [detached](quorate::StateMachine::IS_DETACHED) state: the last entry that it has applied.
    #[doc(hidden)]
    fn applied(&self) -> Index {
        self.replica().applied().entry.index
    }

    /// What the node keeps beside the state of an application.
    #[doc(hidden)]
    #[inline]
    fn vitals(&self, _: Sealed) -> Option<&Vitals> {
        self.replica().state().vitals(SEALED)
    }

    /// For a detached state: the reply to the request in an entry that it has just applied.
    #[doc(hidden)]
    fn outcome(&mut self, _: Index) -> ReplyBody<S::Response, S::Answer> {
        ReplyBody::Unknown
    }

    /// For such a state: answers the query with this connection and number in an [`Errand`], once this entry is applied. Without a query
    /// it begins a backup.
    #[doc(hidden)]
    fn defer(&mut self, _: (u64, u64), _: Option<S::Query>, _: Index) {}

    /// Takes a client's request before the driver does. Returns it if the driver must handle it.
    fn take(
        &mut self,
        _: Now,
        _: u64,
        request: Request<S::Command, S::Query>,
    ) -> Option<Request<S::Command, S::Query>> {
        Some(request)
    }

    /// Takes what the machine of another member has sent with [`Errand::Send`].
    fn hear(&mut self, _: Now, _: Slot, _: &[u8]) {}

    /// What the machine wants beside the outputs of its replica. The driver asks after it has handled events.
    fn errands(&mut self, _: Now) -> Vec<Errand<S>> {
        Vec::new()
    }

    /// Takes an input for the replica.
    ///
    /// # Errors
    /// As [`Machine::step`].
    fn step<X: Outbox<Output>>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused>;
}

impl<S: Service> Core<S> for Replica<S> {
    fn replica(&self) -> &Replica<S> {
        self
    }

    fn deadline(&self) -> Option<Instant> {
        Machine::deadline(self)
    }

    fn recall_commit(&mut self, entry: EntryId) {
        Replica::recall_commit(self, entry);
    }

    fn step<X: Outbox<Output>>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        Machine::step(self, now, input, out)
    }
}
