//! What a node knows of its group and of the other members' runs, and what it decides from that: whether a
//! founder may found the group, which introductions to refuse, and when the words of peers end the node.
//!
//! **The identity of a group** is a random number. It tells groups apart that have the same number.
//!
//! 1. A founder whose log is empty takes the identity of the first member of an existing group that accepts
//!    it. Until then founders take the smallest of the random numbers that they hear from each other. A leader
//!    with an empty log takes a number of its own, and with its first entry a founder takes that leader's identity.
//! 2. Two members with different identities belong to one group only if each knows the incarnation of the
//!    other. Then both take the smaller identity. Otherwise they refuse each other.
//! 3. A node that has joined takes the identity of the first member that accepts it. A group that version 0.1
//!    founded has none until a newer program leads it.
//! 4. A founder whose first entries were never committed takes the identity with which the other founders went on (`overtaken.rs`).
//!
//! **Founding.** A founder whose log is empty has promised nothing yet. It first asks the other founders, and
//! takes no part in elections until all of them have accepted it, or a majority has and the others were silent
//! for `PATIENCE`. If a member of an existing group refuses it, the node ends and founds nothing.
//!
//! **Runs.** A node remembers the greatest run of each peer, and the last entry that the peer is known to
//! have stored. It refuses a peer that comes back with less. That peer ends as soon as one member with the
//! same identity has refused it: it has forgotten entries that it acknowledged, so its vote could elect a
//! leader that lacks them.
//!
//! **Ends.** Other words of peers end a node with a log only if they come from a majority of the other
//! members, or if the node's own log says that it is leaving.
//!
//! A node also waits if its data folder is a copy (`copy.rs`), or if it was restored and may have rivals (`rivals`).
//!
//! The record is kept in the file `group` of the data folder. If it is lost, the node learns it again.

mod answers;
mod away;
mod copy;
mod first_frame;
mod founding;
mod inquiries;
mod introductions;
mod lines;
mod link;
mod overtaken;
pub(crate) mod rivals;

pub use first_frame::{FirstAnswer, Peer, Received};
pub(crate) use founding::Founding;
pub(crate) use lines::written;
pub use link::{Ends, Gone, NoLink, linked};

use crate::logging::Line;
use crate::sorted::SortedMap;
use crate::storage::group_file::{Kept, decode, encode};
use crate::storage::records::Record;
use crate::wire::address_book::{Book, Entry};
use crate::wire::introduction::{Description, Run};
use away::Away;
use founding::{Poll, WARNING};
use introductions::is_older;
use lines::RUNS_WITH_OLDER;
use quorate::codec::digest;
use quorate::id::{EntryId, Index, NodeId, Slot};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use std::fmt::Debug;
use std::net::SocketAddr;

/// After how many records of the peers' entries the file is written.
const KEEP: u32 = 10;

/// What a node knows of its group.
#[derive(Debug)]
pub(crate) struct GroupRecord {
    /// If not, nothing is kept, and no introduction is compared.
    is_used: bool,
    /// What is to be written, and what is to be logged, until the host takes it.
    pub(crate) to_write: Vec<Record>,
    pub(crate) to_log: Vec<Line>,
    me: Description,
    kept: Kept,
    /// Whether the node still asks whether the group exists.
    asks: Option<Poll>,
    copied: Option<copy::Copied>,
    rivals: Option<rivals::Rivals>,
    /// The highest position of the log that this node knows, the end of its own log, and whether it knows a leader.
    reached: Index,
    last: EntryId,
    has_leader: bool,
    beginning: overtaken::Beginning,
    /// Whether the [inquiries](Self::inquiries) may have changed, until the event loop takes that.
    asks_others: bool,
    /// What peers say about the end of this node, and whether they have proved to be of its group.
    ends: SortedMap<NodeId, (Gone, bool)>,
    /// The last lines that were logged about each peer.
    logged: SortedMap<NodeId, Vec<String>>,
    /// The address that each member gave when it last connected.
    addresses: SortedMap<NodeId, Address>,
    /// Set once the node has ended, so that another process may use the data folder.
    is_closed: bool,
    /// The members that have answered this run's introductions, whatever they said.
    answered: Vec<NodeId>,
    /// The random number that becomes the identity of a group that has none.
    number: Option<u64>,
    /// How often the entries of peers were recorded since the file was written, and whether any has changed.
    records: u32,
    is_stale: bool,
    /// The identity that each founder gave, until this node's group exists.
    identities: SortedMap<NodeId, u64>,
    /// What each founder last said about itself, until this node applies an entry.
    founders_said: SortedMap<NodeId, Description>,
    /// Members that joined with entries that this node's log lacks, until the event loop takes them.
    newer: SortedMap<Slot, Entry>,
    /// Whether this node's identity has changed since it introduced itself.
    has_changed: bool,
    /// The address at which this node told other members to reach it, until the event loop takes it.
    own_address: Option<Address>,
    /// The members to which there is no connection. The event loop may connect anew to a member that is away.
    away: SortedMap<NodeId, Away>,
    /// The members that this node last reached at another address than the address book has.
    moved: SortedMap<NodeId, SocketAddr>,
}

impl GroupRecord {
    /// The record of a host that does not use introductions.
    pub(crate) fn unused(me: MemberId, slot: Slot) -> Self {
        let me = Description {
            node: me,
            slot,
            identity: None,
            is_founded: true,
            founders: Vec::new(),
            run: Run::default(),
            last: EntryId::ZERO,
        };
        Self {
            is_used: false,
            to_write: Vec::new(),
            to_log: Vec::new(),
            moved: SortedMap::new(),
            me,
            kept: Kept::default(),
            asks: None,
            copied: None,
            rivals: None,
            reached: Index::ZERO,
            last: EntryId::ZERO,
            has_leader: false,
            beginning: overtaken::Beginning::default(),
            asks_others: false,
            ends: SortedMap::new(),
            logged: SortedMap::new(),
            addresses: SortedMap::new(),
            own_address: None,
            away: SortedMap::new(),
            answered: Vec::new(),
            number: None,
            records: 0,
            is_stale: false,
            identities: SortedMap::new(),
            founders_said: SortedMap::new(),
            newer: SortedMap::new(),
            has_changed: false,
            is_closed: false,
        }
    }

    /// The record of a node that starts. `me` says whether its log holds anything, and contains a random
    /// number as the identity, which counts if the node must make one.
    pub(crate) fn open(file: Option<Vec<u8>>, since: Index, mut me: Description) -> Self {
        // A founder whose group did not exist yet begins anew.
        let kept = file.and_then(decode).unwrap_or_default();
        let number = me.identity;
        me.is_founded |= since > Index::ZERO || kept.identity.is_some();
        let kept = if me.is_founded { kept } else { Kept::default() };
        if me.is_founded {
            me.identity = kept.identity;
            if !kept.founders.is_empty() {
                me.founders.clone_from(&kept.founders);
            }
        }
        let asks = (!me.is_founded).then(Poll::default);
        let mut record = Self { is_used: true, kept, asks, ..Self::unused(me.node, me.slot) };
        record.reached = since;
        (record.me, record.number) = (me, number);
        record.keep_identity();
        record
    }

    /// What this node says about itself.
    pub(crate) fn me(&self) -> &Description {
        &self.me
    }

    /// Records that the node's log has an entry: its group exists. `leader` names the node that has sent the entry,
    /// if it was another one.
    pub(crate) fn log_has_entries(&mut self, leader: impl FnOnce() -> Option<NodeId>) {
        if !self.me.is_founded {
            self.me.is_founded = true;
            let identity = leader().and_then(|leader| self.identities.get(&leader));
            self.me.identity = identity.copied().or(self.me.identity);
            self.identities.clear();
            // Founders without entries learn that the group exists, and remember its members.
            self.has_changed = true;
            self.keep_identity();
        }
    }

    /// Gives the group of a first leader an identity that no other first leader has. A founder that has lost its disk can elect two
    /// leaders of one term, and their logs must never meet.
    pub(crate) fn lead_first(&mut self) {
        self.me.identity = self.number.map(|own| digest(&own.to_le_bytes()));
        (self.has_changed, self.asks_others) = (true, true);
        self.keep_identity();
    }

    /// Whether this node is a founder that has no entry yet.
    pub(crate) fn is_blank(&self) -> bool {
        self.is_used && self.reached == Index::ZERO
    }

    /// Whether this node has an identity to keep. Members of hybrid groups have their keys.
    pub(crate) const fn is_used(&self) -> bool {
        self.is_used
    }

    /// Gives the group an identity if it has none: it was founded by a program that knew no identities. Only the
    /// leader does this.
    pub(crate) fn lead(&mut self) {
        if self.me.identity.is_none() {
            self.me.identity = self.number;
            self.has_changed = true;
            self.keep_identity();
        }
    }

    /// The members that connected although this node's log lacks the entries with which they joined.
    #[inline]
    pub(crate) fn take_newer(&mut self) -> Option<SortedMap<Slot, Entry>> {
        (!self.newer.is_empty()).then(|| std::mem::take(&mut self.newer))
    }

    /// Whether a peer has proved that it belongs to this node's group.
    fn is_of_group(&self, peer: &Description) -> bool {
        self.me.is_founded && peer.identity.is_some() && peer.identity == self.me.identity
    }

    /// Whether the node must introduce itself again, because its identity has changed.
    pub(crate) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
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

    /// Records the last entries that peers are known to have stored.
    pub(crate) fn stored(&mut self, peers: impl Iterator<Item = (MemberId, EntryId)>) {
        for (id, last) in peers {
            let known = self.kept.peers.get_mut(&id.node);
            if let Some(known) = known.filter(|known| known.incarnation == id.incarnation) {
                self.is_stale |= last > known.last;
                known.last = known.last.max(last);
            }
        }
        self.records += 1;
        if self.is_stale && self.records >= KEEP {
            self.write(Record::Progress);
        }
    }

    /// Whether a node that starts must wait for its [admission](Self::admission).
    pub(crate) fn asks(&self) -> bool {
        self.asks.is_some() || self.copied.is_some() || self.rivals.is_some()
    }

    fn keep_identity(&mut self) {
        // A founder that asks has only a proposal.
        let identity = self.me.identity.filter(|_| self.me.is_founded);
        if self.kept.identity != identity {
            self.kept.identity = identity;
            self.kept.founders.clone_from(&self.me.founders);
            self.keep();
        }
    }

    /// Writes the file for the last time.
    pub(crate) fn close(&mut self) {
        self.keep();
        self.is_closed = true;
    }

    fn keep(&mut self) {
        self.write(Record::Group);
    }

    fn write(&mut self, as_record: fn(Vec<u8>) -> Record) {
        (self.records, self.is_stale) = (0, false);
        if self.is_used && !self.is_closed {
            self.to_write.push(as_record(encode(&self.kept)));
        }
    }
}

/// Whether the address book contains this incarnation of a node.
fn knows(book: &Book, id: MemberId) -> bool {
    let mut members = book.page().members.values();
    members.any(|entry| entry.node == id.node && entry.incarnation == Some(id.incarnation))
}

/// Whether the address book contains any incarnation of a node.
fn names(book: &Book, node: NodeId) -> bool {
    book.page().members.values().any(|entry| entry.node == node)
}

#[cfg(test)]
mod tests;
