//! How a member introduces itself on a connection, and the answer.
//!
//! The first frame on a connection is a [`FirstFrame`]. Its first two forms are encoded exactly as a
//! [`Hello`], which programs of version 0.1 send and understand. Such a program closes
//! a connection that begins with one of the other forms.

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
pub use crate::legacy::exports::introduction::*;

use super::protocol::{Hello, Welcome};
use quorate::__private::gate::{self, FirstTerms};
use quorate::id::{EntryId, Incarnation, Index, Members, NodeId, Slot, Term};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use serde::{Deserialize, Serialize};

/// The first frame on a connection.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FirstFrame {
    /// [`Hello::Member`]. The answer is a [`Welcome`].
    Member {
        /// The node that connects, and its incarnation.
        from: MemberId,
        /// The log entry that assigned its slot; zero for a founder.
        since: Index,
        /// The address at which others reach it.
        address: Address,
        /// The node that it wants to reach.
        to: NodeId,
        /// The incarnation that it wants to reach, if it knows that.
        incarnation: Option<Incarnation>,
    },
    /// [`Hello::Client`]. The answer is a [`Welcome`].
    Client,
    /// The introduction of a member: its hello, and what it is. The answer is an [`Answer`]. With [`Hello::Client`] it comes from a
    /// node that is no member and only asks.
    Introduction(Hello, Description),
    /// Asks who this node is. The answer is an [`Answer`], and then the connection is closed.
    Inquiry,
}

impl From<Hello> for FirstFrame {
    fn from(hello: Hello) -> Self {
        match hello {
            Hello::Member { from, since, address, to, incarnation } => {
                Self::Member { from, since, address, to, incarnation }
            }
            Hello::Client => Self::Client,
        }
    }
}

/// What a node says about itself when a connection begins.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Description {
    /// The node and its incarnation.
    pub node: MemberId,
    /// Its slot.
    pub slot: Slot,
    /// The identity of its group, if it has learned it.
    pub identity: Option<u64>,
    /// Whether its group exists. Otherwise the node is a founder that still asks the other founders.
    pub is_founded: bool,
    /// The founders that its configuration file names, in rising order.
    pub founders: Vec<NodeId>,
    /// This run of the node.
    pub run: Run,
    /// How much the node had stored when this run began.
    pub last: EntryId,
}

impl Description {
    pub(crate) fn of(it: &gate::Description) -> Self {
        let gate::Description { node, slot, identity, is_founded, run, last, .. } = *it;
        let run = Run { starts: run.starts, number: run.number };
        Self { node, slot, identity, is_founded, founders: it.founders.to_vec(), run, last }
    }

    pub(crate) fn for_gate(&self) -> gate::Description {
        let Self { node, slot, identity, is_founded, run: Run { starts, number }, last, .. } =
            *self;
        let (mut founders, run) = (gate::Founders::new(), gate::Run { starts, number });
        let _ = founders.extend(&self.founders);
        gate::Description { node, slot, identity, is_founded, founders, run, last }
    }
}

/// One run of a node, from its start to its end. Of two runs with the same data folder the later is greater.
/// Of two copies of a data folder that were started equally often, one is greater for all members.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Run {
    /// How often the node was started with its data folder, this run included.
    pub starts: u64,
    /// A random number.
    pub number: u64,
}

/// The answer to an introduction or an inquiry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Answer {
    /// The node that answers.
    pub by: Description,
    /// Why it refuses the connection. `None` if it accepts it.
    pub refusal: Option<Refusal>,
}

/// Why a node refuses an introduction.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Refusal {
    /// For a reason that the old hello has as well.
    Hello(Welcome),
    /// It belongs to another group that has the same number.
    OtherGroup,
    /// Its configuration file names other founders.
    OtherFounders,
    /// It remembers a later run of this incarnation, or entries that this run no longer has: the data folder
    /// is a copy, or older data was put back.
    Outdated,
    /// The other node has introduced itself as no member, to learn how the group stands, and which members this node knows. No other
    /// node gets this answer.
    #[doc(hidden)]
    OnlyAsked(Box<Standing>, Vec<MemberId>),
}

impl Refusal {
    pub(crate) fn of(refusal: gate::Refusal) -> Self {
        match refusal {
            gate::Refusal::OtherGroup => Self::OtherGroup,
            gate::Refusal::OtherFounders => Self::OtherFounders,
            gate::Refusal::Outdated => Self::Outdated,
            other => Self::Hello(welcome_of(other)),
        }
    }

    pub(crate) fn for_gate(&self) -> gate::Refusal {
        match *self {
            Self::OtherGroup => gate::Refusal::OtherGroup,
            Self::OtherFounders => gate::Refusal::OtherFounders,
            Self::Outdated => gate::Refusal::Outdated,
            Self::Hello(Welcome::NotThatNode { life }) => gate::Refusal::NotThatNode { life },
            Self::Hello(Welcome::Departed) => gate::Refusal::Departed,
            Self::Hello(Welcome::Outlived { by }) => gate::Refusal::Outlived { by },
            Self::Hello(Welcome::OtherLife { known }) => gate::Refusal::OtherLife { known },
            Self::Hello(_) | Self::OnlyAsked(..) => gate::Refusal::NotAMember,
        }
    }
}

/// A refusal as the answer to the old hello.
pub(crate) fn welcome_of(refusal: gate::Refusal) -> Welcome {
    match refusal {
        gate::Refusal::NotThatNode { life } => Welcome::NotThatNode { life },
        gate::Refusal::Departed => Welcome::Departed,
        gate::Refusal::Outlived { by } => Welcome::Outlived { by },
        gate::Refusal::OtherLife { known } => Welcome::OtherLife { known },
        _ => Welcome::NotAMember,
    }
}

/// How a node's group stands, for the decisions which of two groups goes on, and when a copy may vote.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Standing {
    /// Whether the group can grant leases: the node knows a leader, or is the only member.
    pub(crate) works: bool,
    /// Whether the node gives way to no other group.
    pub(crate) stays: bool,
    /// How many members the group has.
    pub(crate) members: usize,
    /// The highest position of the log that the node knows.
    pub(crate) reached: Index,
    /// The last entry in the node's log now.
    pub(crate) last: EntryId,
    /// The slots of the other members.
    pub(crate) others: Members,
    /// The slot that was assigned last among these, and the entry that assigned it.
    pub(crate) newest: Option<(Slot, Index)>,
    /// Whether the node has applied an entry.
    pub(crate) has_applied: bool,
    /// The term of the last entry that it has applied.
    pub(crate) applied_term: Term,
    pub(crate) first_terms: FirstTerms,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello() -> Hello {
        Hello::Member {
            from: MemberId { node: NodeId::new(300), incarnation: Incarnation::new(1 << 50) },
            since: Index::new(7),
            address: Address::default(),
            to: NodeId::new(2),
            incarnation: Some(Incarnation::new(9)),
        }
    }

    // Programs of version 0.1 send and read the old forms.
    #[test]
    fn the_old_forms_are_encoded_as_a_hello() {
        for hello in [hello(), Hello::Client] {
            let bytes = postcard::to_stdvec(&hello).unwrap();
            assert_eq!(postcard::to_stdvec(&FirstFrame::from(hello.clone())).unwrap(), bytes);
            assert_eq!(postcard::from_bytes::<FirstFrame>(&bytes).unwrap(), hello.into());
        }
    }
}
