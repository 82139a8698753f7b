//! The first frame of a connection: which peers a node accepts, and what it says about itself.

use super::{Ends, GroupRecord};
use crate::config::Config;
use crate::wire::address_book::{Book, Entry, address_of, socket_of};
use crate::wire::introduction::{Answer, Description, FirstFrame, Refusal, Run};
use crate::wire::protocol::{Hello, Welcome};
use crate::wire::report::{KeyHashes, Listed, Report};
use crate::wire::state_limits::founder_for;
use quorate::__private::gate::stored;
use quorate::codec::digest;
use quorate::id::Slot;
use quorate::id::{EntryId, Incarnation, Index, NodeId, Term};
use quorate::limits::Limits;
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use serde::{Serialize, Serializer};
use std::fmt::Debug;
use std::net::SocketAddr;

/// The other end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Peer {
    /// Unknown: its hello has not arrived yet.
    Stranger,
    /// A client.
    Client,
    /// A member, by slot and incarnation.
    Member(Slot, MemberId),
}

impl Peer {
    /// Whether this peer's connection takes the place of the other's: a member has only one.
    pub(crate) fn replaces(self, other: Self) -> bool {
        matches!((self, other), (Self::Member(slot, _), Self::Member(known, _)) if slot == known)
    }
}

/// The answer to the first frame of a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum FirstAnswer {
    /// To a hello.
    Welcome(Welcome),
    /// To an introduction or an inquiry.
    Answer(Answer),
}

impl Serialize for FirstAnswer {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Welcome(welcome) => welcome.serialize(to),
            Self::Answer(answer) => answer.serialize(to),
        }
    }
}

/// What to do with a connection after its first frame.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Received {
    /// The answer to send.
    pub answer: FirstAnswer,
    /// The peer. [`Peer::Stranger`] if the connection ends after the answer.
    pub peer: Peer,
    /// The identity and the address that a member gave.
    pub introduced: Option<(MemberId, Address)>,
}

/// The address that this node gives to a member. Many machines resolve their own name to a loopback address,
/// which leads other machines to themselves. `local` is this end of a connection to the member.
fn reachable(own: SocketAddr, local: SocketAddr) -> SocketAddr {
    if own.ip().is_loopback() && !local.ip().to_canonical().is_loopback() {
        return SocketAddr::new(local.ip().to_canonical(), own.port());
    }
    own
}

impl GroupRecord {
    /// The record of a member that starts, from its `file`. `numbers` must be random, and others for each start. `since` is the entry
    /// with which the member joined.
    pub(crate) fn of_member(
        file: Option<Vec<u8>>,
        [identity, number]: [u64; 2],
        (config, limits, book): (&Config, &Limits, &Book),
        (since, boot): (Index, u64),
        (term, last): (Term, EntryId),
        needs_all_founders: bool,
    ) -> Self {
        let mut founders: Vec<_> = config.member_ids().into_iter().map(NodeId::new).collect();
        founders.sort_unstable();
        founders.extend(founder_for(limits));
        let me = Description {
            node: book.me(),
            slot: book.slot(),
            identity: Some(identity),
            is_founded: last > EntryId::ZERO,
            founders,
            run: Run { starts: boot, number },
            last: stored(term, last),
        };
        let mut record = Self::open(file, since, me, needs_all_founders);
        record.gate.note_last(last);
        record
    }

    /// Decides about a connection by its first frame. `enter` registers the peer, and returns whether there was room.
    pub(crate) fn receive_first(
        &mut self,
        book: &Book,
        frame: &FirstFrame,
        accepts_members: bool,
        enter: impl FnOnce(Peer) -> bool,
    ) -> Received {
        let (hello, description) = match frame.clone() {
            FirstFrame::Inquiry | FirstFrame::Introduction(Hello::Client, _) => {
                let refusal = match frame {
                    FirstFrame::Introduction(_, peer) => Some(self.answer_inquiry(book, peer)),
                    _ => None,
                };
                let answer = FirstAnswer::Answer(Answer { by: self.described(), refusal });
                return Received { answer, peer: Peer::Stranger, introduced: None };
            }
            FirstFrame::Introduction(hello, description) => (hello, Some(description)),
            FirstFrame::Member { from, since, address, to, incarnation } => {
                (Hello::Member { from, since, address, to, incarnation }, None)
            }
            FirstFrame::Client => (Hello::Client, None),
        };
        let identified = match hello {
            Hello::Client => Ok((Peer::Client, None)),
            Hello::Member { .. } if !accepts_members => Err(Refusal::Hello(Welcome::NotAMember)),
            Hello::Member { address, .. } => {
                let received = self.receive(book, &hello, description.as_ref());
                received.map(|(slot, from)| (Peer::Member(slot, from), Some((from, address))))
            }
        };
        if let (Err(refusal), Some(description)) = (&identified, &description) {
            self.log_refusal(&hello, description, refusal);
        }
        // A member that is told that there is no room records nothing, and tries again.
        let identified = identified.and_then(|it| {
            let may_enter = it.0 == Peer::Client || !self.is_on_trial();
            if may_enter && enter(it.0) { Ok(it) } else { Err(Refusal::Hello(Welcome::Full)) }
        });
        let refusal = identified.as_ref().err().cloned();
        let answer = match (description, refusal) {
            (Some(_), refusal) => FirstAnswer::Answer(Answer { by: self.me(), refusal }),
            (None, None) => FirstAnswer::Welcome(Welcome::Here { node: book.me().node }),
            (None, Some(Refusal::Hello(welcome))) => FirstAnswer::Welcome(welcome),
            (None, Some(_)) => FirstAnswer::Welcome(Welcome::NotAMember),
        };
        let (peer, introduced) = identified.unwrap_or((Peer::Stranger, None));
        Received { answer, peer, introduced }
    }

    /// The first frame that this node sends to another member: an introduction, or the old hello. `local` is this end of the
    /// connection.
    pub(crate) fn first_frame(
        &mut self,
        ends: &Ends,
        local: Option<SocketAddr>,
        is_old: bool,
    ) -> FirstFrame {
        let mut hello = ends.hello.clone();
        if let (Hello::Member { address, .. }, Some(local)) = (&mut hello, local) {
            *address = address_of(reachable(socket_of(*address), local));
            self.reached_others_from(*address);
        }
        if is_old { hello.into() } else { FirstFrame::Introduction(hello, self.me()) }
    }

    /// Where a member said that it can be reached, when it last connected to this node or else to the leader. It may have moved since
    /// the configuration file was written.
    pub(crate) fn address_given_by(&self, book: &Book, node: NodeId) -> Option<SocketAddr> {
        self.address(node).or_else(|| book.roster_address(node)).map(socket_of)
    }

    /// Logs, once, that a member was reached at another address than the address book has. Clients are sent there, until the member
    /// answers on another connection.
    pub(crate) fn note_move(&mut self, ends: &Ends, address: SocketAddr) {
        self.moved.insert(ends.to, address.to_string());
        let line =
            format!("node {} is reached at {address}, no longer at {}", ends.to, ends.address);
        self.log(ends.to, line);
    }

    /// Forgets where nodes were reached that are no members any more.
    pub(crate) fn keep_moves_of(&mut self, book: &Book) {
        self.moved.retain(|node, _| book.members.names(*node));
    }

    /// The address at which this node reaches a member, if that is not the one in the address book.
    pub(crate) fn moved_to(&self, node: NodeId) -> Option<String> {
        self.moved.get(&node).cloned()
    }

    /// What the node tells a client about its group. `None` if it keeps no identity.
    pub(crate) fn report(&self, book: &Book, keys: &KeyHashes, last: Index) -> Option<Report> {
        let own = &self.gate.me;
        let identity = match keys.is_empty() {
            true if !self.gate.is_used() => return None,
            // A founder that still asks the others has only a proposal.
            true => own.identity.filter(|_| own.is_founded),
            // No member can be trusted to draw a number, so the keys are the identity.
            false => {
                Some(digest(&keys.values().flat_map(|it| it.to_le_bytes()).collect::<Vec<_>>()))
            }
        };
        let listed = |node, incarnation: Option<Incarnation>, address: &str| Listed {
            node,
            mark: keys.get(&node).copied().or(incarnation.map(Incarnation::number)),
            address: self.moved_to(node).unwrap_or_else(|| address.to_owned()),
        };
        let address = book.entry(book.slot()).map_or("", |entry| &entry.address);
        let me = listed(own.node.node, Some(own.node.incarnation), address);
        let other = |(_, it): (_, &Entry)| listed(it.node, it.incarnation, &it.address);
        Some(Report { identity, last, me, others: book.others().map(other).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_address_is_not_given_to_another_machine() {
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        let given = |own, local| reachable(address(own), address(local)).to_string();
        assert_eq!(given("127.0.1.1:7001", "10.0.0.5:40000"), "10.0.0.5:7001");
        assert_eq!(given("[::1]:7001", "[::ffff:10.0.0.5]:40000"), "10.0.0.5:7001");
        assert_eq!(
            given("127.0.0.1:7001", "127.0.0.1:40000"),
            "127.0.0.1:7001",
            "the same machine"
        );
        assert_eq!(given("192.0.2.1:7001", "10.0.0.5:40000"), "192.0.2.1:7001", "as configured");
    }
}
