//! What a host gives [`Degraded`](super::Degraded), and what it gets back.

use crate::crdt::{Delta, Document};
use crate::id::{ClientId, EntryId, Index, Members, Slot};
use crate::mergeable::Mergeable;
use crate::reconcile::{self, Message};
use crate::replica::Replica;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Span};

/// When a member is degraded, and for how long it takes changes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Config {
    /// How long the group has had no quorum before a member is degraded. Longer than an election.
    pub after: Span,
    /// For how long a degraded member takes changes.
    pub longest: Span,
    /// How many bytes these changes may have.
    pub bytes: usize,
    /// How members exchange their changes.
    pub exchange: reconcile::Config,
}

impl Config {
    /// Degraded after two seconds. Takes changes for 30 seconds, and at most 1 MiB of them.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            after: Span::secs(2),
            longest: Span::secs(30),
            bytes: 1 << 20,
            exchange: reconcile::Config::new(),
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self::new()
    }
}

/// What the replica knows at present.
#[derive(Debug)]
#[non_exhaustive]
pub struct Present<'a, S> {
    /// Its state.
    pub state: &'a S,
    /// The last entry that it has applied.
    pub applied: Index,
    /// This member.
    pub me: Slot,
    /// The other members.
    pub others: Members,
    /// The leader that it knows. A leader that no quorum answers counts for an election timeout.
    pub leader: Option<Slot>,
    /// Whether this member leads, and has applied an entry of its own term. Only then does its state contain everything that
    /// was committed before.
    pub leads: bool,
    pub(super) leader_expires_at: Option<Instant>,
}

impl<S> Clone for Present<'_, S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> Copy for Present<'_, S> {}

impl<'a, S: StateMachine> Present<'a, S> {
    /// What a replica knows.
    #[must_use]
    pub fn of(replica: &'a Replica<S>) -> Self {
        let raft = replica.raft();
        let (me, leader) = (raft.config().me, raft.leader());
        let others = raft.configuration().members().without(me);
        let EntryId { term, index: applied } = replica.applied().entry;
        let leads = raft.leads() && term == raft.term();
        let leader_expires_at = raft.leader_expires_at();
        Self { state: replica.state(), applied, me, others, leader, leads, leader_expires_at }
    }
}

impl<S> Present<'_, S> {
    /// The same, for a replica whose state wraps the one that merges.
    #[must_use]
    pub const fn with_state<T>(self, state: &T) -> Present<'_, T> {
        let Self { applied, me, others, leader, leads, leader_expires_at, .. } = self;
        Present { state, applied, me, others, leader, leads, leader_expires_at }
    }

    /// The same without a leader that has been silent for too long.
    pub(super) fn at(self, now: Instant) -> Self {
        match self.leader_expires_at {
            Some(at) if now >= at => {
                Self { leader: None, leads: false, leader_expires_at: None, ..self }
            }
            _ => self,
        }
    }
}

/// Something that happened.
#[derive(Debug)]
#[non_exhaustive]
pub enum Happened<'a, S: Mergeable> {
    /// Time has passed, or the replica has taken a step.
    Nothing,
    /// A client asks for a change and accepts an answer without a quorum.
    Write {
        /// The client.
        client: ClientId,
        /// The number of the request, higher than those of the client's earlier ones.
        sequence: u64,
        /// The command.
        command: &'a S::Command,
    },
    /// A message from another member.
    Message {
        /// The member.
        from: Slot,
        /// The message.
        message: &'a Message<S::Place, S::Data>,
    },
    /// The records up to this number are durable.
    Stored(u64),
}

/// What a host gives the machine.
#[derive(Debug)]
pub struct Input<'a, S: Mergeable> {
    /// What the replica knows at present.
    pub present: Present<'a, S>,
    /// What happened.
    pub happened: Happened<'a, S>,
}

/// What a host must do.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a part must be inline")]
pub enum Output<K: Ord, T> {
    /// Replace all records on the disk by this document.
    StoreAll {
        /// The number of this record.
        number: u64,
        /// The document.
        document: Document<K, T>,
    },
    /// Append this change to the records on the disk.
    Store {
        /// The number of this record.
        number: u64,
        /// The change.
        delta: Delta<K, T>,
    },
    /// Remove the records from the disk: the log contains everything.
    Forget,
    /// Answer a client with [`Degraded::answer`](super::Degraded::answer).
    Answer {
        /// The client.
        client: ClientId,
        /// The number of its request.
        sequence: u64,
    },
    /// Send this message. It may be lost.
    Send {
        /// The member.
        to: Slot,
        /// The message.
        message: Message<K, T>,
    },
    /// Submit [`Mergeable::merge`] of this part to the log. This member leads.
    Merge(Delta<K, T>),
    /// Store this document apart from the records, before any later record, and tell the operator. It has changes of replaced
    /// members that the group can no longer merge, because their [actors](crate::crdt::Actor) have retired.
    Keep {
        /// How many values these changes have written.
        values: usize,
        /// The document.
        document: Document<K, T>,
    },
}
