//! The address book of a node: which node has which slot, in which incarnation, and at which address.
//!
//! The book follows the roster in this node's log, committed or not. The configuration, which says which
//! slots vote, takes effect in the same way. Both must speak of the same members: otherwise messages from the
//! former member of a reassigned slot would count as the new member's. Before there is a roster, the entries
//! come from the configuration file of a founder, or from the member that let this node join. An address in
//! the node's own configuration file takes precedence over the one in the roster, because the node may have a
//! route of its own.
//!
//! The book also decides for which slot a connecting member may speak ([`Book::identify`]). A member is
//! identified by its node *and* its incarnation. A node that lost its disk and returns under its old number
//! has forgotten its votes and acknowledgements, so it is refused and told why.

use super::protocol::{Hello, Welcome};
use quorate::StateMachine;
use quorate::id::{EntryId, Incarnation, Index, Members, NodeId, Slot};
use quorate::membership::roster::{MemberId, Roster};
use quorate::membership::{Address, roster};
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

/// The address book of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Book {
    me: MemberId,
    slot: Slot,
    since: Index,
    address: Address,
    /// Addresses from the configuration file. They take precedence.
    given: BTreeMap<NodeId, String>,
    page: Page,
    /// The addresses in the roster.
    in_roster: BTreeMap<NodeId, Address>,
    /// Members whose slot was assigned by an entry that this node's log lacks.
    expected: BTreeMap<Slot, Entry>,
    /// The last change of the roster, and the configuration, from which the page was made.
    seen: Option<(Index, Members)>,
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
        let (in_roster, expected) = (BTreeMap::new(), BTreeMap::new());
        let (seen, applied) = (None, EntryId::ZERO);
        Self { me, slot, since, address, given, page, in_roster, expected, seen, applied }
    }

    /// This node.
    pub fn me(&self) -> MemberId {
        self.me
    }

    /// This node's slot.
    pub fn slot(&self) -> Slot {
        self.slot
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
        members.filter(|(slot, entry)| *slot != self.slot && !self.has_left(*slot, entry))
    }

    fn has_left(&self, slot: Slot, entry: &Entry) -> bool {
        entry.leaves && !self.page.belong.contains(slot)
    }

    /// Whether this node has left the group, as far as it knows.
    pub fn have_left(&self) -> bool {
        match self.page.members.get(&self.slot) {
            Some(entry) => {
                entry.incarnation == Some(self.me.incarnation) && self.has_left(self.slot, entry)
            }
            None => self.page.as_of >= self.since && self.since > Index::ZERO,
        }
    }

    /// Whether this incarnation of a node is the member at a slot, and has not left.
    pub fn is_member(&self, slot: Slot, id: MemberId) -> bool {
        let is_it = |entry: &Entry| {
            entry.node == id.node && entry.incarnation.is_none_or(|it| it == id.incarnation)
        };
        self.others().any(|(other, entry)| other == slot && is_it(entry))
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
        let (applied, belong) = belonging(replica);
        // A node that has just joined may lack log entries that its book already reflects.
        if replica.raft().log().last().index < self.page.as_of {
            return false;
        }
        self.page.as_of = self.page.as_of.max(applied);
        let seen = (replica.roster().changed(), belong);
        if self.seen == Some(seen) && !log_has_changed {
            return false;
        }
        self.seen = Some(seen);
        let roster = replica.roster_of_log();
        let addresses = roster.members().map(|(_, member)| (member.life.node, member.address));
        self.in_roster = addresses.collect();
        let mut page = self.page_for_others(&roster, self.page.as_of, belong);
        // A restart forgets which removals are committed. The log still shows whose slot was vacated.
        let configured = replica.raft().configuration().members();
        for (slot, entry) in &mut page.members {
            let is_listed = configured.contains(*slot) || roster.member(*slot).is_some();
            entry.leaves |= !is_listed && entry.since < roster.changed();
        }
        self.expected.retain(|_, entry| entry.since > page.as_of);
        for (slot, entry) in &self.expected {
            if page.members.get(slot).is_none_or(|it| it.leaves && it.since < entry.since) {
                page.members.insert(*slot, entry.clone());
            }
        }
        for entry in page.members.values_mut() {
            if let Some(given) = self.given.get(&entry.node) {
                entry.address.clone_from(given);
            }
        }
        let is_new = page != self.page;
        self.page = page;
        is_new
    }

    /// The address of a node in the roster.
    pub(crate) fn roster_address(&self, node: NodeId) -> Option<Address> {
        self.in_roster.get(&node).copied()
    }

    /// The slot of a member that joined with an entry that this node's log lacks. Such a member may lead, and
    /// then only it can send that entry. `is_proved` says that the member belongs to this node's group.
    ///
    /// The former owner of the slot may still count here, because a restart forgets that its removal was committed.
    pub(crate) fn newer_member(&self, slot: Slot, since: Index, is_proved: bool) -> Option<Slot> {
        let is_free = self.entry(slot).is_none_or(|entry| entry.leaves && entry.since < since);
        (is_proved && is_free && slot != self.slot && since > self.page.as_of).then_some(slot)
    }

    /// Adds such a member, until the log contains its entry. Returns whether the book changed.
    pub(crate) fn expect(&mut self, slot: Slot, entry: Entry) -> bool {
        let is_new = entry.since > self.page.as_of && self.entry(slot) != Some(&entry);
        if is_new {
            self.expected.insert(slot, entry.clone());
            self.page.members.insert(slot, entry);
        }
        is_new
    }

    /// The content for other nodes: the roster, and the founders that have not connected yet. Addresses from
    /// this node's configuration file are left out, because they may work only here.
    pub fn page_for_others(&self, roster: &Roster, applied: Index, belong: Members) -> Page {
        let entry = |member: &roster::Member| Entry {
            node: member.life.node,
            incarnation: Some(member.life.incarnation),
            since: member.since,
            address: written(member.address),
            leaves: member.leaves,
        };
        let mut members: BTreeMap<_, _> =
            roster.members().map(|(slot, member)| (slot, entry(member))).collect();
        for slot in belong.iter() {
            if let Some(known) = self.page.members.get(&slot) {
                members.entry(slot).or_insert_with(|| known.clone());
            }
        }
        Page { as_of: applied, belong, members }
    }

    /// The hello that this node sends when it connects to a member.
    pub fn hello(&self, to: Slot) -> Option<Hello> {
        let entry = self.entry(to)?;
        Some(Hello::Member {
            from: self.me,
            since: self.since,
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
        if to != self.me.node || incarnation.is_some_and(|it| it != self.me.incarnation) {
            return Err(Welcome::NotThatNode { life: self.me });
        }
        let of_node = self.page.members.iter().filter(|(_, entry)| entry.node == from.node);
        // An earlier incarnation keeps its slot as long as it belongs to the group: its vote may be needed.
        let is_here = |slot: Slot, entry: &Entry| {
            entry.incarnation == Some(from.incarnation) && !self.has_left(slot, entry)
        };
        let known = of_node.max_by_key(|(slot, entry)| (is_here(**slot, entry), entry.incarnation));
        match known {
            Some((slot, entry)) if entry.incarnation == Some(from.incarnation) => {
                if self.has_left(*slot, entry) { Err(Welcome::Departed) } else { Ok(*slot) }
            }
            // A founder's incarnation is unknown until it first connects, and then accepted.
            Some((slot, Entry { incarnation: None, .. })) if since == Index::ZERO => Ok(*slot),
            Some((_, entry)) if entry.incarnation > Some(from.incarnation) => {
                Err(Welcome::Outlived { by: entry.incarnation.unwrap_or_default() })
            }
            // The new incarnation has not joined, or this node has not learned of it yet.
            Some((_, entry)) => {
                Err(Welcome::OtherLife { known: entry.incarnation.unwrap_or_default() })
            }
            // It had a slot, and was removed since.
            None if since > Index::ZERO && self.page.as_of >= since => Err(Welcome::Departed),
            None if since == Index::ZERO && self.page.as_of > Index::ZERO => Err(Welcome::Departed),
            None => Err(Welcome::NotAMember),
        }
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
    let (applied, log) = (replica.applied().entry.index, replica.raft().log());
    let later = log.configurations().filter(|it| it.at > applied);
    let now = log.configuration_at(applied).members();
    (applied, later.fold(now, |all, it| all.and(it.configuration.members())))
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
