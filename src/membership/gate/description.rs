//! What a member says about itself, and why another one refuses it.

use crate::bounded::List;
use crate::id::{EntryId, Incarnation, Index, NodeId, Slot, Term};
use crate::limits::{MOST, inline};
use crate::membership::roster::MemberId;

/// The first founder whose number has this bit is no node. It stands for the limits that are part of the state.
pub const LIMITS_MARK: u64 = 1 << 63;

/// The founders of a group, with the one that may [stand for its limits](LIMITS_MARK).
pub type Founders = List<NodeId, { inline(MOST.members + 1) }>;

/// What a node says about itself.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Description {
    /// The node and its incarnation.
    pub node: MemberId,
    /// Its slot.
    pub slot: Slot,
    /// The identity of its group, if it has learned it.
    pub identity: Option<u64>,
    /// Whether its group exists. Otherwise the node is a founder that still asks the other founders.
    pub is_founded: bool,
    /// The founders that its configuration names.
    pub founders: Founders,
    /// This run of the node.
    pub run: Run,
    /// How much the node had stored when this run began.
    pub last: EntryId,
}

impl Description {
    pub(crate) fn limits(&self) -> Option<NodeId> {
        self.founders.iter().copied().find(|it| it.number() >= LIMITS_MARK)
    }
}

/// Who introduces itself to whom.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Greeting {
    /// The member that introduces itself.
    pub from: MemberId,
    /// The log entry that assigned its slot; zero for a founder.
    pub since: Index,
    /// The node that it wants to reach.
    pub to: NodeId,
    /// The incarnation that it wants to reach, if it knows that.
    pub incarnation: Option<Incarnation>,
}

/// How much a node has stored: its last entry, or index zero of its term if that is greater. A node that crashes
/// while the leader of a new term replaces its entries may hold fewer than it acknowledged before.
pub fn stored(term: Term, last: EntryId) -> EntryId {
    last.max(EntryId { term, index: Index::ZERO })
}

/// One run of a node, from its start to its end. Of two runs with the same data folder the later is greater.
/// Of two copies of a data folder that were started equally often, one is greater for all members.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Run {
    /// How often the node was started with its data folder, this run included.
    pub starts: u64,
    /// A random number.
    pub number: u64,
}

/// Why a node refuses an introduction.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Refusal {
    /// This is another node, or another incarnation, than the one that the member wanted to reach.
    NotThatNode {
        /// The node that was reached.
        life: MemberId,
    },
    /// The peer is not a member of the group, as far as this node knows.
    NotAMember,
    /// The peer was a member and has left the group.
    Departed,
    /// A later incarnation of the peer is a member.
    Outlived {
        /// That incarnation.
        by: Incarnation,
    },
    /// An earlier incarnation of the peer is a member. The peer must first replace it.
    OtherLife {
        /// That incarnation.
        known: Incarnation,
    },
    /// It belongs to another group that has the same number.
    OtherGroup,
    /// Its configuration file names other founders.
    OtherFounders,
    /// It remembers a later run of this incarnation, or entries that this run no longer has: the data folder
    /// is a copy, or older data was put back.
    Outdated,
}
