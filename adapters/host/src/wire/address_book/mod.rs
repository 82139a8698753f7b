//! The address book of a node: which node has which slot, in which incarnation, and at which address.
//!
//! The core's book decides who is a member. This one adds the addresses. An address in the node's own configuration file takes
//! precedence over the one in the roster, because the node may have a route of its own. Next comes the member's host name.

mod names;

pub(crate) use names::{HostNames, is_name};

use super::introduction::welcome_of;
use super::protocol::{Hello, Welcome};
use quorate::__private::gate;
use quorate::StateMachine;
use quorate::id::{EntryId, Incarnation, Index, Members, NodeId, Slot};
use quorate::membership::Address;
use quorate::membership::roster::{MemberId, Roster};
use quorate::replica::Replica;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// One member in the address book.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// The node.
    pub node: NodeId,
    /// Its incarnation. `None` of a founder that has not connected yet.
    pub incarnation: Option<Incarnation>,
    /// The log entry that assigned its slot; zero if there is none yet.
    pub since: Index,
    /// Its address, as `HOST:PORT`.
    pub address: String,
    /// Whether it is to leave the group, or has left.
    pub leaves: bool,
}

/// The content of an address book at one time. It is saved on disk, and sent to nodes that join.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Page {
    /// The log index up to which it is current.
    pub as_of: Index,
    /// The slots that belong to the group, as far as was known then.
    pub belong: Members,
    /// The members, by slot.
    pub members: BTreeMap<Slot, Entry>,
}

impl Page {
    fn of(page: &gate::Page<String>) -> Self {
        let members = page.members.iter().map(|(slot, it)| {
            let gate::Entry { node, incarnation, since, address, leaves } = it.clone();
            (*slot, Entry { node, incarnation, since, address, leaves })
        });
        Self { as_of: page.as_of, belong: page.belong, members: members.collect() }
    }

    fn for_gate(&self) -> gate::Page<String> {
        let mut members = quorate::bounded::Map::new();
        for (slot, Entry { node, incarnation, since, address, leaves }) in self.members.clone() {
            let _ = members.insert(slot, gate::Entry { node, incarnation, since, address, leaves });
        }
        gate::Page { as_of: self.as_of, belong: self.belong, members }
    }
}

/// The address book of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Book {
    pub(crate) members: gate::Book<String>,
    address: Address,
    /// Addresses from the configuration file. They take precedence.
    given: BTreeMap<NodeId, String>,
    pub(crate) names: HostNames,
    /// The page of `members`, in its public form.
    page: Page,
    /// The addresses in the roster.
    in_roster: BTreeMap<NodeId, Address>,
    /// The last applied entry that was saved with the page before the node started.
    pub(crate) applied: EntryId,
}

impl Book {
    /// The address book of a node that starts, with the content that was saved or received.
    pub fn new(
        (me, slot, since): (MemberId, Slot, Index),
        address: Address,
        given: BTreeMap<NodeId, String>,
        page: Page,
    ) -> Self {
        let (members, in_roster) =
            (gate::Book::new((me, slot, since), page.for_gate()), BTreeMap::new());
        Self {
            members,
            address,
            given,
            names: HostNames::default(),
            page,
            in_roster,
            applied: EntryId::ZERO,
        }
    }

    /// This node.
    pub fn me(&self) -> MemberId {
        self.members.me
    }

    /// This node's slot.
    pub fn slot(&self) -> Slot {
        self.members.slot
    }

    /// Where others reach this node.
    pub fn address(&self) -> Address {
        self.address
    }

    /// The current content.
    pub fn page(&self) -> &Page {
        &self.page
    }

    /// The member at a slot.
    pub fn entry(&self, slot: Slot) -> Option<&Entry> {
        self.page.members.get(&slot)
    }

    /// The other members that this node sends to: all but those that have left.
    pub fn others(&self) -> impl Iterator<Item = (Slot, &Entry)> {
        let members = self.page.members.iter().map(|(slot, entry)| (*slot, entry));
        members.filter(|(slot, entry)| self.members.is_other(*slot, entry.leaves))
    }

    /// Whether this node has left the group, as far as it knows.
    pub fn have_left(&self) -> bool {
        self.members.have_left()
    }

    /// Whether this incarnation of a node is the member at a slot, and has not left.
    pub fn is_member(&self, slot: Slot, id: MemberId) -> bool {
        self.members.is_member(slot, id)
    }

    /// The former name of [`is_member`](Book::is_member).
    #[deprecated(note = "renamed to `is_member`")]
    pub fn counts(&self, slot: Slot, life: MemberId) -> bool {
        self.is_member(slot, life)
    }

    /// Updates the book from a replica, and returns whether it changed. `log_has_changed` says that an entry
    /// about members was written or removed since the last call. Otherwise the log is read only if the
    /// replica has applied a change of the members.
    pub fn follow<S: StateMachine>(&mut self, replica: &Replica<S>, log_has_changed: bool) -> bool {
        let is_new = self.members.follow(replica, log_has_changed, written, |roster, page| {
            self.in_roster = roster.members().map(|(_, it)| (it.life.node, it.address)).collect();
            let leaving = roster.members().filter(|it| it.1.leaves);
            self.names.note_dismissed(leaving.map(|it| it.1.life.node));
            for (_, entry) in page.members.iter_mut() {
                let name = self.names.of(entry.node, entry.incarnation);
                if let Some(given) = self.given.get(&entry.node).or(name) {
                    entry.address.clone_from(given);
                }
            }
        });
        self.page.as_of = self.members.page.as_of;
        if is_new {
            self.page = Page::of(&self.members.page);
        }
        is_new
    }

    /// Takes the names that a member has sent, or that were stored. If that changes any, the book must [follow](Self::follow) its log.
    pub(crate) fn learn_names(&mut self, bytes: &[u8]) -> bool {
        self.names.merge(bytes, |id| self.members.knows(id))
    }

    /// The address of a node in the roster.
    pub(crate) fn roster_address(&self, node: NodeId) -> Option<Address> {
        self.in_roster.get(&node).copied()
    }

    /// Adds a member that joined with an entry that the log lacks. Returns whether the book changed.
    pub(crate) fn expect(&mut self, slot: Slot, entry: gate::Entry<String>) -> bool {
        let is_new = self.members.expect(slot, entry);
        self.page = Page::of(&self.members.page);
        is_new
    }

    /// The content for other nodes: the roster, and the founders that have not connected yet. Addresses from
    /// this node's configuration file are left out, because they may work only here.
    pub fn page_for_others(&self, roster: &Roster, applied: Index, belong: Members) -> Page {
        let mut page = Page::of(&self.members.page_for_others(roster, applied, belong, written));
        for entry in page.members.values_mut() {
            if let Some(name) = self.names.of(entry.node, entry.incarnation) {
                entry.address.clone_from(name);
            }
        }
        page
    }

    /// The hello that this node sends when it connects to a member.
    pub fn hello(&self, to: Slot) -> Option<Hello> {
        let entry = self.entry(to)?;
        Some(Hello::Member {
            from: self.members.me,
            since: self.members.since,
            address: self.address,
            to: entry.node,
            incarnation: entry.incarnation,
        })
    }

    /// The slot that a connecting member may speak for. `since` is the entry that assigned its slot, and the
    /// last argument is the node that it wanted to reach.
    ///
    /// # Errors
    /// The answer with which to refuse the connection.
    pub fn identify(
        &self,
        from: MemberId,
        since: Index,
        (to, incarnation): (NodeId, Option<Incarnation>),
    ) -> Result<Slot, Welcome> {
        self.members.identify(from, since, (to, incarnation)).map_err(welcome_of)
    }

    /// The former name of [`identify`](Book::identify).
    ///
    /// # Errors
    /// As [`identify`](Book::identify).
    #[deprecated(note = "renamed to `identify`")]
    pub fn meet(
        &self,
        from: MemberId,
        since: Index,
        to: (NodeId, Option<Incarnation>),
    ) -> Result<Slot, Welcome> {
        self.identify(from, since, to)
    }
}

/// The index up to which a replica has applied its log, and the members of the configuration there or of any
/// later one in its log. A member that is in none of them has certainly left.
pub fn belonging<S: StateMachine>(replica: &Replica<S>) -> (Index, Members) {
    gate::belonging(replica)
}

/// A socket address in the form that the roster stores.
pub fn address_of(socket: SocketAddr) -> Address {
    let mut bytes = [0; Address::BYTES];
    let ip = match socket.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    let scope = if let SocketAddr::V6(socket) = socket { socket.scope_id() } else { 0 };
    let all = ip.octets().into_iter().chain(socket.port().to_be_bytes()).chain(scope.to_be_bytes());
    bytes.iter_mut().zip(all).for_each(|(to, byte)| *to = byte);
    Address::new(bytes)
}

/// The socket address that an address of the roster stands for.
pub fn socket_of(address: Address) -> SocketAddr {
    let [ip @ .., a, b, c, d, e, f, _, _] = *address.bytes();
    let (ip, port) = (Ipv6Addr::from(ip), u16::from_be_bytes([a, b]));
    match ip.to_ipv4_mapped() {
        Some(ip) => (ip, port).into(),
        None => std::net::SocketAddrV6::new(ip, port, 0, u32::from_be_bytes([c, d, e, f])).into(),
    }
}

/// An address of the roster as `HOST:PORT`.
pub fn written(address: Address) -> String {
    socket_of(address).to_string()
}

#[cfg(test)]
mod tests;
