//! The interface between the simulator and a machine under test, which stores its own payloads.

use super::workload::{Found, Query, Response, Vault};
use crate::swarm::states::{Mismatch, StateLog};
use quorate::client::{Reply, What};
use quorate::hlc::{self, Stamp};
use quorate::id::{ClientId, EntryId, Incarnation, Index, Members, Slot};
use quorate::limits::Limits;
use quorate::membership::Address;
use quorate::membership::roster::{self, MemberId, Roster};
use quorate::raft::{self, Configuration, Raft, Receipt, Snapshot, Write};
use quorate::replica::{self, Body, Entry, Header, Outcome, Output, Replica, Request};
use quorate::time::{Instant, Now, Span};
use quorate::{Event, Machine, Outbox, Refused, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::hash::Hash;

/// The setup of the members of a group.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The largest number of members.
    pub members: u8,
    /// How many of them found the group. They have the first slots; the others may join later.
    pub founders: u8,
    /// The least time without a leader after which a member starts an election.
    pub election_timeout: Span,
    /// The heartbeat interval of a leader.
    pub heartbeat: Span,
    /// The limits of the group.
    pub limits: Limits,
    /// The largest difference between two wall clocks that the group tolerates.
    pub max_offset: Span,
    /// The largest drift of monotonic clocks in parts per million, if leaders serve reads by lease.
    pub clock_drift: Option<u32>,
    /// How many entries a new voter may lack. None means no limit.
    pub promotion_lag: Option<u32>,
    /// Whether an idle group quiesces.
    pub rests: bool,
    /// Whether joining members know the founders.
    pub informed: bool,
    /// The configuration of the roster, if the group keeps one.
    pub roster: Option<roster::Config>,
    /// The seed of the members' random number generators.
    pub seed: u64,
}

impl Setup {
    /// The voters of a new group.
    pub const fn founders(&self) -> Members {
        Members::first(self.founders as usize)
    }

    /// The Raft configuration of one member. `life` counts its starts.
    pub fn raft(&self, me: Slot, life: u64) -> raft::Config {
        raft::Config {
            me,
            voters: if self.informed || me.number() < self.founders {
                self.founders()
            } else {
                Members::NONE
            },
            // The simulator ends a process when its slot gets a new owner, so no message reaches
            // the wrong owner.
            since: quorate::id::Index::ZERO,
            boot: life,
            seed: self.seed ^ (u64::from(me.number()) << 32) ^ life,
            election_timeout: self.election_timeout,
            heartbeat: self.heartbeat,
            clock_drift: self.clock_drift,
            promotion_lag: self.promotion_lag,
            rests: self.rests,
            limits: self.limits,
        }
    }
}

/// An input from the host to a member.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a, H: Hosted> {
    /// The deadline has passed.
    Tick,
    /// A message arrived.
    Message {
        /// The sender.
        from: Slot,
        /// The header of the message.
        header: Header,
        /// The entries in the message.
        entries: &'a [H::Entry],
        /// The chunk of a snapshot in the message.
        chunk: &'a [u8],
    },
    /// Append requests of clients to the log.
    Submit(&'a [H::Request]),
    /// Confirm that the state is recent enough for a read.
    Read,
    /// This write and all before it are durable.
    Persisted(Receipt),
    /// A write failed.
    PersistFailed,
    /// A snapshot is durable.
    Stored(Snapshot),
    /// A member may be dead.
    Suspect(Slot),
    /// Step down as leader.
    StepDown,
    /// Transfer leadership to this member.
    Transfer(Slot),
    /// Change the configuration.
    Reconfigure(Configuration),
    /// Admit an incarnation of a node.
    Admit {
        /// The incarnation.
        life: MemberId,
        /// Its address.
        address: Address,
        /// The slot at which the node founded the group, if it did.
        founder: Option<Slot>,
        /// The earlier incarnation of the same node that this one replaces.
        replaces: Option<Incarnation>,
    },
    /// Remove an incarnation of a node.
    Dismiss(MemberId),
}

impl<'a, H: Hosted> Input<'a, H> {
    /// The same input for a machine that `H` wraps.
    pub fn for_inner<I: Hosted<Entry = H::Entry, Request = H::Request>>(self) -> Input<'a, I> {
        match self {
            Input::Tick => Input::Tick,
            Input::Message { from, header, entries, chunk } => {
                Input::Message { from, header, entries, chunk }
            }
            Input::Submit(requests) => Input::Submit(requests),
            Input::Read => Input::Read,
            Input::Persisted(receipt) => Input::Persisted(receipt),
            Input::PersistFailed => Input::PersistFailed,
            Input::Stored(snapshot) => Input::Stored(snapshot),
            Input::Suspect(slot) => Input::Suspect(slot),
            Input::StepDown => Input::StepDown,
            Input::Transfer(to) => Input::Transfer(to),
            Input::Reconfigure(to) => Input::Reconfigure(to),
            Input::Admit { life, address, founder, replaces } => {
                Input::Admit { life, address, founder, replaces }
            }
            Input::Dismiss(life) => Input::Dismiss(life),
        }
    }

    pub(crate) fn for_replica<C>(self) -> replica::Input<'a, C>
    where
        H: Hosted<Entry = Entry<C>, Request = Request<C>>,
    {
        match self {
            Input::Tick => replica::Input::Tick,
            Input::Message { from, header, entries, chunk } => {
                replica::Input::Message { from, header, entries, chunk }
            }
            Input::Submit(requests) => replica::Input::Submit { requests },
            Input::Read => replica::Input::Read,
            Input::Persisted(receipt) => replica::Input::Persisted(receipt),
            Input::PersistFailed => replica::Input::PersistFailed,
            Input::Stored(snapshot) => replica::Input::Stored(snapshot),
            Input::Suspect(slot) => replica::Input::Suspect(slot),
            Input::StepDown => replica::Input::StepDown,
            Input::Transfer(to) => replica::Input::Transfer(to),
            Input::Reconfigure(to) => replica::Input::Reconfigure(to),
            Input::Admit { life, address, founder, replaces } => {
                replica::Input::Admit { life, address, founder, replaces }
            }
            Input::Dismiss(life) => replica::Input::Dismiss(life),
        }
    }
}

/// The content of a client's request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Work {
    /// A command, which changes the state once.
    Command(super::workload::Command),
    /// A query, which changes nothing.
    Query(Query),
}

/// The content of a reply to a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answer {
    /// The response to a command.
    Response(Response),
    /// The reply to a query.
    Found(Found),
}

/// A machine that the simulator can run, together with its payloads.
pub trait Hosted: Sized + Debug {
    /// An entry of the log.
    type Entry: Clone + Eq + Hash + Debug + Serialize + DeserializeOwned;
    /// A request that a host submits.
    type Request: Clone + Debug;

    /// Starts a member from the contents of its disk.
    ///
    /// # Errors
    /// The reason why it cannot start, as text.
    fn boot(
        setup: &Setup,
        me: Slot,
        life: u64,
        snapshot: Option<(Snapshot, &[u8])>,
        writes: &[(Write, Vec<Self::Entry>)],
    ) -> Result<Self, String>;

    /// Processes one input.
    ///
    /// # Errors
    /// [`Refused`]; the state has not changed then.
    fn step(&mut self, now: Now, input: Input<'_, Self>, said: &mut Said) -> Result<(), Refused>;

    /// The largest number of outputs of a step.
    fn max_outputs(&self) -> usize;
    /// The time of the next tick.
    fn deadline(&self) -> Option<Instant>;
    /// The Raft machine inside.
    fn raft(&self) -> &Raft;
    /// The roster, if the machine keeps one.
    fn roster(&self) -> Option<&Roster> {
        None
    }
    /// The roster as of the end of the log, if the machine has one.
    fn roster_of_log(&self) -> Option<Roster> {
        self.roster().cloned()
    }
    /// The last entry applied.
    fn applied(&self) -> EntryId;
    /// The entries from `first` to `last`.
    fn entries(&self, first: Index, last: Index) -> Vec<Self::Entry>;
    /// The entries that belong to a message.
    fn entries_of(&self, header: &Header) -> Vec<Self::Entry>;
    /// The chunk of a snapshot that belongs to a message.
    fn chunk_of(&self, header: &Header) -> &[u8];
    /// The bytes of a snapshot that must be stored.
    fn bytes_of(&self, snapshot: &Snapshot) -> &[u8];
    /// The writes that a rebase stands for.
    fn image(&self) -> Vec<Write>;
    /// The state as bytes. Equal states give equal bytes.
    fn state(&self) -> Vec<u8>;
    /// The timestamp of an entry, if it has one.
    fn stamp(entry: &Self::Entry) -> Option<Stamp>;
    /// The highest timestamp that the member has created or received, if it has a clock.
    fn clock(&self) -> Option<Stamp>;
    /// How far the member's next timestamp would be behind its wall clock, because that was set
    /// forward.
    fn held_back(&self, _: Now) -> Span {
        Span::ZERO
    }
    /// The entry in the form that the oracles for leases and registers understand, if it has one.
    fn body(entry: &Self::Entry) -> Option<&Entry<super::workload::Command>>;
    /// The request for a client's attempt. None for a query.
    fn request(what: What, work: Option<&Work>) -> Option<Self::Request>;
    /// The outcome of a client's request.
    fn reply(&self, client: ClientId, sequence: u64) -> Reply<Answer>;
    /// The reply to a query.
    fn find(&self, query: &Query) -> Found;
    /// A request without a client. The number makes it unique.
    fn numbered(number: u64) -> Option<Self::Request>;
    /// Whether a member can be a witness. A witness receives no payloads, so a machine that applies
    /// commands cannot be one.
    fn can_witness() -> bool {
        false
    }
    /// Checks the states that the member with this slot went through since the last call.
    ///
    /// # Errors
    /// What is wrong with one of them.
    fn check_states(&self, _slot: usize, _log: &mut StateLog) -> Result<(), Box<Mismatch>> {
        Ok(())
    }
}

/// An outbox that checks the number of outputs, and collects the events.
#[derive(Debug, Default)]
pub struct Said {
    /// The outputs of the step.
    pub outputs: Vec<Output>,
    /// The events of the step.
    pub events: Vec<Event>,
    /// The largest permitted number of outputs.
    pub most: usize,
    /// Whether the machine exceeded that number.
    pub overflowed: bool,
}

impl<O: Into<Output>> Outbox<O> for Said {
    fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }
    fn room(&self) -> usize {
        self.most.saturating_sub(self.outputs.len())
    }
    fn push(&mut self, output: O) {
        self.overflowed |= self.outputs.len() >= self.most;
        self.outputs.push(output.into());
    }
    fn event(&mut self, event: Event) {
        self.events.push(event);
    }
}

impl Hosted for Replica<Vault> {
    type Entry = Entry<super::workload::Command>;
    type Request = Request<super::workload::Command>;

    fn boot(
        setup: &Setup,
        me: Slot,
        life: u64,
        snapshot: Option<(Snapshot, &[u8])>,
        writes: &[(Write, Vec<Self::Entry>)],
    ) -> Result<Self, String> {
        let clock = hlc::Config { max_offset: setup.max_offset, reserve: None };
        let config = replica::Config {
            raft: setup.raft(me, life),
            clock,
            roster: setup.roster.unwrap_or_default(),
        };
        let mut replica = Self::recover(config, Vault::new(setup.limits), snapshot)
            .map_err(|error| error.to_string())?;
        for (write, entries) in writes {
            replica.replay(write, entries).map_err(|error| error.to_string())?;
        }
        Ok(replica)
    }

    fn step(&mut self, now: Now, input: Input<'_, Self>, said: &mut Said) -> Result<(), Refused> {
        Machine::step(self, now, input.for_replica(), said)
    }

    fn max_outputs(&self) -> usize {
        Machine::max_outputs(self)
    }
    fn deadline(&self) -> Option<Instant> {
        Machine::deadline(self)
    }
    fn raft(&self) -> &Raft {
        self.raft()
    }
    fn roster(&self) -> Option<&Roster> {
        Some(self.roster())
    }
    fn roster_of_log(&self) -> Option<Roster> {
        Some(self.roster_of_log())
    }
    fn applied(&self) -> EntryId {
        self.applied().entry
    }
    fn entries(&self, first: Index, last: Index) -> Vec<Self::Entry> {
        self.entries(first, last).cloned().collect()
    }
    fn entries_of(&self, header: &Header) -> Vec<Self::Entry> {
        self.entries_of(header).cloned().collect()
    }
    fn chunk_of(&self, header: &Header) -> &[u8] {
        self.chunk_of(header)
    }
    fn bytes_of(&self, snapshot: &Snapshot) -> &[u8] {
        self.bytes_of(snapshot)
    }
    fn image(&self) -> Vec<Write> {
        self.image().collect()
    }
    fn state(&self) -> Vec<u8> {
        let mut bytes = Bytes(Vec::new());
        // A vector always has room.
        let _ = StateMachine::snapshot(self.state(), &mut bytes);
        bytes.0
    }
    fn stamp(entry: &Self::Entry) -> Option<Stamp> {
        Some(entry.stamp)
    }
    fn clock(&self) -> Option<Stamp> {
        Some(self.clock().last())
    }
    fn held_back(&self, now: Now) -> Span {
        self.held_back(now)
    }
    fn body(entry: &Self::Entry) -> Option<&Entry<super::workload::Command>> {
        Some(entry)
    }
    fn request(what: What, work: Option<&Work>) -> Option<Self::Request> {
        match (what, work) {
            (What::Open { client }, _) => Some(Request::Open { client }),
            (What::Command { client, sequence }, Some(Work::Command(command))) => {
                Some(Request::Command { client, sequence, command: command.clone() })
            }
            _ => None,
        }
    }
    fn reply(&self, client: ClientId, sequence: u64) -> Reply<Answer> {
        match self.outcome(client, sequence) {
            Outcome::Opened => Reply::Opened,
            Outcome::Done(response) => Reply::Done(Answer::Response(response.clone())),
            Outcome::Superseded => Reply::Superseded,
            Outcome::NoSession => Reply::NoSession,
        }
    }
    fn find(&self, query: &Query) -> Found {
        self.state().find(query)
    }
    fn numbered(_: u64) -> Option<Self::Request> {
        None
    }
}

/// The client session and sequence number of an entry, if a client requested it.
pub fn session_of<C>(entry: &Entry<C>) -> Option<(ClientId, u64)> {
    match &entry.body {
        Body::Request(Request::Open { client }) => Some((*client, 0)),
        Body::Request(Request::Command { client, sequence, .. }) => Some((*client, *sequence)),
        Body::Barrier | Body::Change | Body::Due(_) | Body::Roster(_) => None,
    }
}

/// A byte vector that the library's codec can write to.
#[derive(Debug, Default)]
pub struct Bytes(pub Vec<u8>);

impl quorate::codec::Sink for Bytes {
    fn put(&mut self, bytes: &[u8]) -> Result<(), quorate::codec::NoRoom> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}
