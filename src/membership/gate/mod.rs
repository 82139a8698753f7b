//! What a node knows of its group and of the other members' runs, and what it decides from that: whether a
//! founder may found the group, which introductions to refuse, and when the words of peers end the node.
//!
//! **The identity of a group** is a random number. It tells groups apart that have the same number.
//!
//! 1. A founder whose log is empty takes the identity of the first member of an existing group that accepts
//!    it. Until then founders take the smallest of the random numbers that they hear from each other. A leader
//!    with an empty log takes a number of its own, and with its first entry a founder takes that leader's identity.
//! 2. Two members with different identities refuse each other. `identity.rs` has the reason, and the exceptions.
//! 3. A node that has joined takes the identity of the first member that accepts it. A group that version 0.1
//!    founded has none until a newer program leads it.
//! 4. A founder whose first entries were never committed takes the identity with which the other founders went on (`overtaken.rs`).
//!
//! **Founding.** A founder whose log is empty has promised nothing yet. It first asks the other founders, and
//! takes no part in elections until all of them have accepted it, or a majority has and the others were silent
//! for `PATIENCE`. If a member of an existing group refuses it, the node ends and founds nothing. A strict founding asks for more (`strict.rs`).
//! A founder durably remembers the first disk of each other founder that it meets. It accepts another disk only once that has applied an entry,
//! because the first one may have voted and acknowledged entries.
//!
//! **Runs.** A node remembers the greatest run of each peer, and the last entry that the peer is known to
//! have stored. It refuses a peer that comes back with less. That peer ends as soon as one member with the
//! same identity has refused it: it has forgotten entries that it acknowledged, so its vote could elect a
//! leader that lacks them.
//!
//! **Ends.** Other words of peers end a node with a log only if they come from a majority of the other
//! members, or if the node's own log says that it is leaving.
//!
//! **Introductions.**
//!
//! - A certificate says which node may connect as a member, and what a client may do. It decides nothing in a protocol: the incarnation
//!   in a member's introduction does.
//! - After a start, a replica receives messages only once all members have answered the node's introduction, or after an election
//!   timeout. A member that remembers more of the node than its data folder holds refuses it, and one such refusal ends the node for good.
//! - A member accepts another one that joined with an entry that its own log lacks, if both have the same identity: the other may lead,
//!   and only the leader can send that entry. That holds too while the former owner of the slot is still leaving.
#![expect(
    clippy::missing_errors_doc,
    clippy::must_use_candidate,
    reason = "only the hosts of this workspace call these functions"
)]

mod answers;
mod book;
mod description;
mod encoding;
mod first_entries;
mod first_terms;
mod founding;
mod identity;
mod introductions;
mod overtaken;
mod strict;

pub use answers::{Misfit, Quarantine};
pub use book::{Book, Entry, Page, belonging, changes_members};
pub use description::{Description, Founders, Greeting, LIMITS_MARK, Refusal, Run, stored};
pub use first_entries::{Compared, Fit};
pub use first_terms::FirstTerms;
pub use founding::{Objection, Verdict};
pub use overtaken::Progress;

use crate::StateMachine;
use crate::bounded::{List, Map};
use crate::id::{EntryId, Incarnation, Index, NodeId, Slot};
use crate::limits::{MOST, by_backend};
use crate::membership::roster::MemberId;
use crate::raft::Raft;
use crate::replica::Replica;
use crate::time::{Instant, Span};
use founding::Poll;

/// The incarnation with which a founder that has never connected enters the roster, to be removed. It is lower than that of any disk.
pub const ABSENT: Incarnation = Incarnation::new(1);
/// How often a leader [records](Gate::note_stored) how much its followers have stored.
pub const RECORD: Span = Span::millis(100);
/// How often a founder that still asks the other founders [checks](Gate::founding) their answers.
pub const CHECK: Span = Span::millis(20);
/// After how many records of the peers' entries the file is written.
const KEEP: u32 = 10;
/// A node that remembers so many peers forgets those that are no members.
const MOST_PEERS: usize = by_backend(64, MOST.members);
/// Room for every node of a book, and for one that it lacks.
const PEERS: usize = by_backend(257, MOST.members);

/// What a node keeps on its disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Kept {
    /// The identity of the group, once it exists.
    pub identity: Option<u64>,
    /// Its founders.
    pub founders: Founders,
    /// The peers that the node has met.
    pub peers: Map<NodeId, Remembered, PEERS>,
}

/// What a node remembers of a peer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Remembered {
    /// The first incarnation that took part, or the one in the roster.
    pub incarnation: Incarnation,
    /// Its greatest run.
    pub run: Run,
    /// The last entry that it is known to have stored.
    pub last: EntryId,
}

/// Why [`Kept`] is to be written.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Urgency {
    /// Peers have stored more. Nothing waits for the write.
    Progress,
    /// The node has taken an identity or accepted a run. That must be durable before the node says so.
    Promise,
}

/// What a node knows of its group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Gate {
    /// What this node says about itself.
    pub me: Description,
    kept: Kept,
    /// One decision writes at most a run and an identity.
    to_write: List<(Urgency, Kept), 2>,
    /// The highest position of the log that this node knows, and the end of its own log.
    reached: Index,
    last: EntryId,
    /// Whether the nodes that this one asks how they stand may have changed, until the host takes that.
    pub asks_others: bool,
    /// The peers that say that this node must end, and whether they have proved to be of its group.
    ends: Map<NodeId, bool, PEERS>,
    /// If not, nothing is kept, and no introduction is compared.
    is_used: bool,
    /// Whether the founding is [`strict`].
    is_strict: bool,
    /// Whether the node still asks whether the group exists.
    asks: Option<Poll>,
    beginning: overtaken::Beginning,
    /// The members that have answered this run's introductions, whatever they said.
    answered: List<NodeId, { MOST.members }>,
    /// The random number that becomes the identity of a group that has none.
    number: Option<u64>,
    /// How often the entries of peers were recorded since the file was written, and whether any has changed.
    records: u32,
    is_stale: bool,
    /// The identity that each founder gave, until this node's group exists.
    identities: Map<NodeId, u64, PEERS>,
    /// What each member last said about itself, since this node's group exists.
    founders_said: Map<NodeId, Description, PEERS>,
    /// Whether this node's identity has changed since it introduced itself.
    pub has_changed: bool,
}

impl Gate {
    /// The gate of a host that does not use introductions.
    pub fn unused(me: MemberId, slot: Slot) -> Self {
        let me = Description {
            node: me,
            slot,
            identity: None,
            is_founded: true,
            founders: List::new(),
            run: Run::default(),
            last: EntryId::ZERO,
        };
        Self {
            me,
            kept: Kept::default(),
            to_write: List::new(),
            reached: Index::ZERO,
            last: EntryId::ZERO,
            asks_others: false,
            ends: Map::new(),
            is_used: false,
            is_strict: false,
            asks: None,
            beginning: overtaken::Beginning::default(),
            answered: List::new(),
            number: None,
            records: 0,
            is_stale: false,
            identities: Map::new(),
            founders_said: Map::new(),
            has_changed: false,
        }
    }

    /// The gate of a node that starts. `me` says whether its log holds anything, and contains a random
    /// number as the identity, which counts if the node must make one.
    pub fn open(kept: Kept, since: Index, mut me: Description) -> Self {
        // A founder whose group did not exist yet begins anew, but for the disks that it has met.
        let number = me.identity;
        me.is_founded |= since > Index::ZERO || kept.identity.is_some();
        let kept = if me.is_founded { kept } else { Kept { peers: kept.peers, ..Kept::default() } };
        if me.is_founded {
            me.identity = kept.identity;
            if !kept.founders.is_empty() {
                me.founders.clone_from(&kept.founders);
            }
        }
        let asks = (!me.is_founded).then(Poll::default);
        let mut gate = Self { is_used: true, kept, asks, ..Self::unused(me.node, me.slot) };
        gate.reached = since;
        (gate.me, gate.number) = (me, number);
        gate.keep_identity();
        gate
    }

    /// Whether the replica has just become the first leader. The host must then drop the messages of that step: the entries must not
    /// leave under the identity with which the node has introduced itself.
    #[inline]
    pub fn leads_first(&self, raft: &Raft) -> bool {
        raft.leads() && self.is_blank()
    }

    /// Learns from the replica whether the group exists. Call it after the replica's steps.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub fn follow<S: StateMachine, A>(
        &mut self,
        now: Instant,
        replica: &Replica<S>,
        book: &Book<A>,
    ) {
        let raft = replica.raft();
        if self.leads_first(raft) {
            self.lead_first();
        }
        if raft.log().last() > EntryId::ZERO {
            self.log_has_entries(|| {
                let leader = raft.leader().filter(|slot| *slot != raft.config().me)?;
                book.entry(leader).map(|entry| entry.node)
            });
        }
        if raft.leads() {
            self.ensure_identity();
        }
        self.note_last(raft.log().last());
        self.note_terms(now, replica);
    }

    /// Records the end of the node's log.
    #[inline]
    pub fn note_last(&mut self, last: EntryId) {
        (self.reached, self.last) = (self.reached.max(last.index), last);
    }

    /// The highest position of the log that this node knows.
    pub const fn reached(&self) -> Index {
        self.reached
    }

    /// Records how much the followers have stored, if this node leads. Call it before a handshake too, so that a copy of a follower is
    /// refused even if it lacks only the last entry that the follower has acknowledged.
    pub fn note_stored<A>(&mut self, raft: &Raft, book: &Book<A>) {
        let stored = raft.peers().filter_map(|(slot, peer)| {
            let entry = book.entry(slot)?;
            let id = MemberId { node: entry.node, incarnation: entry.incarnation? };
            Some((id, EntryId::new(raft.log().term_at(peer.matched)?, peer.matched)))
        });
        if raft.leads() {
            self.stored(stored);
        }
    }

    /// Records that the node's log has an entry: its group exists. `leader` names the node that has sent the entry,
    /// if it was another one.
    pub fn log_has_entries(&mut self, leader: impl FnOnce() -> Option<NodeId>) {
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
    fn lead_first(&mut self) {
        self.me.identity = self.number.map(identity::of_first_leader);
        (self.has_changed, self.asks_others) = (true, true);
        self.keep_identity();
    }

    /// Whether this node is a founder that has no entry yet.
    #[inline]
    pub fn is_blank(&self) -> bool {
        self.is_used && self.reached == Index::ZERO
    }

    /// Whether this node has an identity to keep. Members of hybrid groups have their keys.
    pub const fn is_used(&self) -> bool {
        self.is_used
    }

    /// Whether this node has an identity that is neither a proposal nor provisional.
    pub fn has_lasting_identity(&self) -> bool {
        self.me.is_founded && self.me.identity.is_some_and(|it| !identity::is_provisional(it))
    }

    /// Draws a provisional identity if this node has none: a program that knew no identities founded the group, or this node has
    /// lost its identity.
    fn ensure_identity(&mut self) {
        if self.me.identity.is_none() && self.number.is_some() {
            self.me.identity = self.number.map(identity::provisional);
            self.has_changed = true;
            self.keep_identity();
        }
    }

    /// Whether a peer has proved that it belongs to this node's group.
    pub fn is_of_group(&self, peer: &Description) -> bool {
        self.me.is_founded && peer.identity.is_some() && peer.identity == self.me.identity
    }

    /// Whether the node must introduce itself again, because its identity has changed.
    #[inline]
    pub fn take_change(&mut self) -> bool {
        core::mem::take(&mut self.has_changed)
    }

    /// Records the last entries that peers are known to have stored.
    pub fn stored(&mut self, peers: impl Iterator<Item = (MemberId, EntryId)>) {
        for (id, last) in peers {
            let known = self.kept.peers.get_mut(&id.node);
            if let Some(known) = known.filter(|known| known.incarnation == id.incarnation) {
                self.is_stale |= last > known.last;
                known.last = known.last.max(last);
            }
        }
        self.records = self.records.saturating_add(1);
        if self.is_stale && self.records >= KEEP {
            self.write(Urgency::Progress);
        }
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

    /// What the node keeps on its disk.
    pub const fn kept(&self) -> &Kept {
        &self.kept
    }

    /// The next write of that. Take all after each call that changes the gate.
    #[inline]
    pub fn take_write(&mut self) -> Option<(Urgency, Kept)> {
        self.to_write.remove(0)
    }

    #[inline]
    pub(crate) fn has_write(&self) -> bool {
        !self.to_write.is_empty()
    }

    /// Asks for a write of what the node keeps.
    pub fn keep(&mut self) {
        self.write(Urgency::Promise);
    }

    fn write(&mut self, urgency: Urgency) {
        (self.records, self.is_stale) = (0, false);
        if self.is_used {
            let _ = self.to_write.push((urgency, self.kept.clone()));
        }
    }
}
