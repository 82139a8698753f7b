//! A node's shell around the core's [`Gate`], which decides who may speak: addresses, texts, the old hello and the file.
//!
//! A node also waits if its data folder is a copy (`copy.rs`), or if it was restored and may have rivals (`rivals`).
//!
//! The record is kept in the file `group` of the data folder. If it is lost, the node keeps its identity, and learns the rest again.

mod answers;
mod away;
mod copy;
mod first_frame;
mod founding;
mod inquiries;
mod introductions;
mod lines;
mod link;
pub(crate) mod rivals;

pub use first_frame::{FirstAnswer, Peer, Received};
pub(crate) use founding::Founding;
pub(crate) use lines::written;
pub use link::{Ends, Gone, NoLink, linked};

use crate::logging::Line;
use crate::sorted::SortedMap;
use crate::storage::group_file::{Kept, decode, encode};
use crate::storage::records::Record;
use crate::wire::introduction::Description;
use away::Away;
use founding::WARNING;
use lines::RUNS_WITH_OLDER;
use quorate::__private::gate::{Entry, Gate, Urgency};
use quorate::id::{Incarnation, Index, NodeId, Slot};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use std::fmt::Debug;

/// What a node knows of its group.
#[derive(Debug)]
pub(crate) struct GroupRecord {
    pub(crate) gate: Gate,
    /// Why this founder founds nothing, and why this data folder must never run again.
    objection: Option<String>,
    outdated: Option<String>,
    /// What is to be written, and what is to be logged, until the host takes it.
    pub(crate) to_write: Vec<Record>,
    pub(crate) to_log: Vec<Line>,
    copied: Option<copy::Copied>,
    rivals: Option<rivals::Rivals>,
    /// The founders that have answered with another disk than this node has met, and whether that disk has applied an entry.
    doubted: SortedMap<NodeId, (Incarnation, bool)>,
    pub(crate) has_leader: bool,
    /// Whether the node has given up an identity under which it may have accepted members, until the event loop takes that.
    has_left_identity: bool,
    /// The last lines that were logged about each peer.
    logged: SortedMap<NodeId, Vec<String>>,
    /// The address that each member gave when it last connected.
    addresses: SortedMap<NodeId, Address>,
    /// Whether each member sent the old hello when it last connected.
    sends_old_hello: SortedMap<NodeId, bool>,
    /// Set once the node has ended, so that another process may use the data folder.
    is_closed: bool,
    /// Members that joined with entries that this node's log lacks, until the event loop takes them.
    newer: SortedMap<Slot, Entry<String>>,
    /// The address at which this node told other members to reach it, until the event loop takes it.
    own_address: Option<Address>,
    /// The members to which there is no connection. The event loop may connect anew to a member that is away.
    away: SortedMap<NodeId, Away>,
    /// The members that this node last reached at another address than the address book has.
    pub(crate) moved: SortedMap<NodeId, String>,
}

impl GroupRecord {
    /// The record of a host that does not use introductions.
    pub(crate) fn unused(me: MemberId, slot: Slot) -> Self {
        Self {
            gate: Gate::unused(me, slot),
            objection: None,
            outdated: None,
            to_write: Vec::new(),
            to_log: Vec::new(),
            moved: SortedMap::new(),
            copied: None,
            rivals: None,
            doubted: SortedMap::new(),
            has_leader: false,
            has_left_identity: false,
            logged: SortedMap::new(),
            addresses: SortedMap::new(),
            sends_old_hello: SortedMap::new(),
            own_address: None,
            away: SortedMap::new(),
            newer: SortedMap::new(),
            is_closed: false,
        }
    }

    /// The record of a node that starts. `me` says whether its log holds anything, and contains a random
    /// number as the identity, which counts if the node must make one.
    pub(crate) fn open(
        file: Option<Vec<u8>>,
        since: Index,
        me: Description,
        is_strict: bool,
    ) -> Self {
        let mut file = file.and_then(decode).unwrap_or_default();
        let open = if is_strict { Gate::open_strict } else { Gate::open };
        let gate = open(file.for_gate(), since, me.for_gate());
        let outdated = file.outdated.take();
        let mut record = Self { gate, outdated, ..Self::unused(me.node, me.slot) };
        record.decide(|_| ());
        record
    }

    /// What this node says about itself.
    pub(crate) fn me(&self) -> Description {
        Description::of(&self.gate.me)
    }

    /// The members that connected although this node's log lacks the entries with which they joined.
    #[inline]
    pub(crate) fn take_newer(&mut self) -> Option<SortedMap<Slot, Entry<String>>> {
        (!self.newer.is_empty()).then(|| std::mem::take(&mut self.newer))
    }

    /// Whether the node has given up an identity since the last call.
    #[inline]
    pub(crate) fn take_left_identity(&mut self) -> bool {
        std::mem::take(&mut self.has_left_identity)
    }

    /// The address that a member gave when it last connected.
    pub(crate) fn address(&self, node: NodeId) -> Option<Address> {
        self.addresses.get(&node).copied()
    }

    /// Records the address that this node gave to a member.
    pub(crate) fn reached_others_from(&mut self, address: Address) {
        self.own_address = Some(address);
    }

    /// The address that this node last gave to a member, once.
    pub(crate) fn take_own_address(&mut self) -> Option<Address> {
        self.own_address.take()
    }

    /// Whether a node that starts must wait for its [admission](Self::admission).
    pub(crate) fn asks(&self) -> bool {
        self.gate.asks() || self.copied.is_some() || self.rivals.is_some()
    }

    /// Writes the file for the last time. That promises nothing new, so a node ends cleanly even if it fails.
    pub(crate) fn close(&mut self) {
        let kept = Kept::of(self.gate.kept(), self.outdated.clone());
        if self.gate.is_used() && !self.is_closed {
            self.to_write.push(Record::Last(encode(&kept)));
        }
        self.is_closed = true;
    }

    /// Makes a node that has not yet taken a turn stop in its first one.
    pub(crate) fn stop(&mut self, why: String) {
        self.outdated = Some(why);
    }

    fn keep(&mut self) {
        self.decide(Gate::keep);
    }

    /// Lets the gate decide something, and writes the file if it asks for that.
    #[inline]
    pub(crate) fn decide<T>(&mut self, decision: impl FnOnce(&mut Gate) -> T) -> T {
        let before = self.gate.kept().identity;
        let result = decision(&mut self.gate);
        self.has_left_identity |= before.is_some() && before != self.gate.kept().identity;
        while let Some((urgency, kept)) = self.gate.take_write().filter(|_| !self.is_closed) {
            let bytes = encode(&Kept::of(&kept, self.outdated.clone()));
            self.to_write.push(match urgency {
                Urgency::Promise => Record::Group(bytes),
                Urgency::Progress => Record::Progress(bytes),
            });
        }
        result
    }
}

#[cfg(test)]
mod tests;
