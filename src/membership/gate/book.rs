//! Which node has which slot, and in which incarnation.
//!
//! The book follows the roster in this node's log, committed or not. The configuration, which says which
//! slots vote, takes effect in the same way. Both must speak of the same members: otherwise messages from the
//! former member of a reassigned slot would count as the new member's. Before there is a roster, the entries
//! come from the configuration file of a founder, or from the member that let this node join.
//!
//! The book also decides for which slot a connecting member may speak ([`Book::identify`]). A member is
//! identified by its node *and* its incarnation. A node that lost its disk and returns under its old number
//! has forgotten its votes and acknowledgements, so it is refused and told why.

use super::Refusal;
use crate::StateMachine;
use crate::bounded::Map;
use crate::id::{Incarnation, Index, Members, NodeId, Slot};
use crate::limits::{MOST, by_backend};
use crate::membership::Address;
use crate::membership::roster::{self, MemberId, Roster};
use crate::raft::Write;
use crate::replica::{self, Replica};

/// Has room for every slot.
type Entries<A> = Map<Slot, Entry<A>, { by_backend(256, MOST.members) }>;

/// One member in the address book.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Entry<A> {
    /// The node.
    pub node: NodeId,
    /// Its incarnation. `None` of a founder that has not connected yet.
    pub incarnation: Option<Incarnation>,
    /// The log entry that assigned its slot; zero if there is none yet.
    pub since: Index,
    /// Its address, in the host's form.
    pub address: A,
    /// Whether it is to leave the group, or has left.
    pub leaves: bool,
}

/// The content of an address book at one time. It is saved on disk, and sent to nodes that join.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Page<A> {
    /// The log index up to which it is current.
    pub as_of: Index,
    /// The slots that belong to the group, as far as was known then.
    pub belong: Members,
    /// The members, by slot.
    pub members: Entries<A>,
}

/// The members as one node knows them. `A` is an address.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Book<A> {
    /// This node.
    pub me: MemberId,
    /// Its slot.
    pub slot: Slot,
    /// The entry that assigned the slot; zero for a founder.
    pub since: Index,
    /// The current content.
    pub page: Page<A>,
    /// Members whose slot was assigned by an entry that this node's log lacks.
    expected: Entries<A>,
    /// The last change of the roster, and the configuration, from which the page was made.
    seen: Option<(Index, Members)>,
}

impl<A> Book<A> {
    /// The book of a node that starts, with the content that was saved or received.
    pub const fn new((me, slot, since): (MemberId, Slot, Index), page: Page<A>) -> Self {
        Self { me, slot, since, page, expected: Map::new(), seen: None }
    }

    /// Whether the book contains this incarnation of a node.
    pub fn knows(&self, id: MemberId) -> bool {
        self.page
            .members
            .values()
            .any(|it| it.node == id.node && it.incarnation == Some(id.incarnation))
    }

    /// Whether the book contains any incarnation of a node.
    pub fn names(&self, node: NodeId) -> bool {
        self.page.members.values().any(|it| it.node == node)
    }

    /// The member at a slot.
    pub fn entry(&self, slot: Slot) -> Option<&Entry<A>> {
        self.page.members.get(&slot)
    }

    /// The other members that this node sends to: all but those that have left.
    pub fn others(&self) -> impl Iterator<Item = (Slot, &Entry<A>)> {
        let members = self.page.members.iter().map(|(slot, entry)| (*slot, entry));
        members.filter(|(slot, entry)| self.is_other(*slot, entry.leaves))
    }

    /// Whether the member at a slot is one of these.
    pub fn is_other(&self, slot: Slot, leaves: bool) -> bool {
        slot != self.slot && !self.has_left(slot, leaves)
    }

    fn has_left(&self, slot: Slot, leaves: bool) -> bool {
        leaves && !self.page.belong.contains(slot)
    }

    /// Whether this node has left the group, as far as it knows.
    pub fn have_left(&self) -> bool {
        if self.since == Index::ZERO && self.page.belong.contains(self.slot) {
            return false; // A host asks this in each turn, and the search reads memory that no cache has.
        }
        match self.page.members.get(&self.slot) {
            Some(entry) => {
                entry.incarnation == Some(self.me.incarnation)
                    && self.has_left(self.slot, entry.leaves)
            }
            None => self.page.as_of >= self.since && self.since > Index::ZERO,
        }
    }

    /// Whether this incarnation of a node is the member at a slot, and has not left.
    pub fn is_member(&self, slot: Slot, id: MemberId) -> bool {
        self.entry(slot).is_some_and(|entry| self.is_seat_of((slot, entry), id))
    }

    /// The same, for a caller that has the slot's entry.
    #[inline]
    pub(crate) fn is_seat_of(&self, (slot, entry): (Slot, &Entry<A>), id: MemberId) -> bool {
        entry.node == id.node
            && entry.incarnation.is_none_or(|it| it == id.incarnation)
            && self.is_other(slot, entry.leaves)
    }

    /// The slot of a member that joined with an entry that this node's log lacks. Such a member may lead, and
    /// then only it can send that entry. `is_proved` says that the member belongs to this node's group.
    ///
    /// The former owner of the slot may still count here, because a restart forgets that its removal was committed.
    pub fn newer_member(&self, slot: Slot, since: Index, is_proved: bool) -> Option<Slot> {
        let is_free = self.entry(slot).is_none_or(|entry| entry.leaves && entry.since < since);
        (is_proved && is_free && slot != self.slot && since > self.page.as_of).then_some(slot)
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
    ) -> Result<Slot, Refusal> {
        if to != self.me.node || incarnation.is_some_and(|it| it != self.me.incarnation) {
            return Err(Refusal::NotThatNode { life: self.me });
        }
        let of_node = self.page.members.iter().filter(|(_, entry)| entry.node == from.node);
        // An earlier incarnation keeps its slot as long as it belongs to the group: its vote may be needed.
        let is_here = |slot: Slot, entry: &Entry<A>| {
            entry.incarnation == Some(from.incarnation) && !self.has_left(slot, entry.leaves)
        };
        let known = of_node.max_by_key(|(slot, entry)| (is_here(**slot, entry), entry.incarnation));
        match known {
            Some((slot, entry)) if entry.incarnation == Some(from.incarnation) => {
                if self.has_left(*slot, entry.leaves) { Err(Refusal::Departed) } else { Ok(*slot) }
            }
            // A founder's incarnation is unknown until it first connects, and then accepted.
            Some((slot, Entry { incarnation: None, .. })) if since == Index::ZERO => Ok(*slot),
            Some((_, entry)) if entry.incarnation > Some(from.incarnation) => {
                Err(Refusal::Outlived { by: entry.incarnation.unwrap_or_default() })
            }
            // The new incarnation has not joined, or this node has not learned of it yet.
            Some((_, entry)) => {
                Err(Refusal::OtherLife { known: entry.incarnation.unwrap_or_default() })
            }
            // It had a slot, and was removed since.
            None if since > Index::ZERO && self.page.as_of >= since => Err(Refusal::Departed),
            None if since == Index::ZERO && self.page.as_of > Index::ZERO => Err(Refusal::Departed),
            None => Err(Refusal::NotAMember),
        }
    }
}

impl<A: Clone + PartialEq> Book<A> {
    /// Updates the book from a replica, and returns whether it changed. `log_has_changed` says that an entry
    /// about members was written or removed since the last call. Otherwise the log is read only if the
    /// replica has applied a change of the members. `amend` may change the addresses of a new page.
    #[inline]
    pub fn follow<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        log_has_changed: bool,
        written: fn(Address) -> A,
        amend: impl FnOnce(&Roster, &mut Page<A>),
    ) -> bool {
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
        self.rewrite(replica, belong, written, amend)
    }

    #[inline(never)]
    fn rewrite<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        belong: Members,
        written: fn(Address) -> A,
        amend: impl FnOnce(&Roster, &mut Page<A>),
    ) -> bool {
        let roster = replica.roster_of_log();
        let mut page = self.page_for_others(&roster, self.page.as_of, belong, written);
        // A restart forgets which removals are committed. The log still shows whose slot was vacated.
        let configured = replica.raft().configuration().members();
        for (slot, entry) in page.members.iter_mut() {
            let is_listed = configured.contains(*slot) || roster.member(*slot).is_some();
            entry.leaves |= !is_listed && entry.since < roster.changed();
        }
        self.expected.retain(|_, entry| entry.since > page.as_of);
        for (slot, entry) in self.expected.iter() {
            if page.members.get(slot).is_none_or(|it| it.leaves && it.since < entry.since) {
                let _ = page.members.insert(*slot, entry.clone());
            }
        }
        amend(&roster, &mut page);
        let is_new = page != self.page;
        self.page = page;
        is_new
    }

    /// Adds a [newer member](Self::newer_member), until the log contains its entry. Returns whether the book changed.
    pub fn expect(&mut self, slot: Slot, entry: Entry<A>) -> bool {
        let is_new = entry.since > self.page.as_of && self.entry(slot) != Some(&entry);
        if is_new {
            let _ = self.expected.insert(slot, entry.clone());
            let _ = self.page.members.insert(slot, entry);
        }
        is_new
    }

    /// The content for other nodes: the roster, and the founders that have not connected yet. Addresses from
    /// this node's configuration file are left out, because they may work only here.
    pub fn page_for_others(
        &self,
        roster: &Roster,
        applied: Index,
        belong: Members,
        written: fn(Address) -> A,
    ) -> Page<A> {
        let entry = |member: &roster::Member| Entry {
            node: member.life.node,
            incarnation: Some(member.life.incarnation),
            since: member.since,
            address: written(member.address),
            leaves: member.leaves,
        };
        let mut members = Entries::new();
        for (slot, member) in roster.members() {
            members.or_insert(slot, entry(member));
        }
        for slot in belong.iter() {
            if let Some(known) = self.page.members.get(&slot) {
                members.or_insert(slot, known.clone());
            }
        }
        Page { as_of: applied, belong, members }
    }
}

/// The index up to which a replica has applied its log, and the members of the configuration there or of any
/// later one in its log. A member that is in none of them has certainly left.
#[inline]
pub fn belonging<S: StateMachine>(replica: &Replica<S>) -> (Index, Members) {
    let (applied, log) = (replica.applied().entry.index, replica.raft().log());
    let later = log.configurations().filter(|it| it.at > applied);
    let now = log.configuration_at(applied).members();
    (applied, later.fold(now, |all, it| all.and(it.configuration.members())))
}

/// Whether a write contains an entry about members, or may remove one from the log. `written` follows the last index that was written.
pub fn changes_members<S: StateMachine>(
    replica: &Replica<S>,
    write: &Write,
    written: &mut Index,
) -> bool {
    let Some((first, last)) = write.entries() else {
        return matches!(write, Write::Rebase { .. });
    };
    let removes_entries = first <= *written;
    *written = last;
    let is_change = |entry: &replica::Entry<S::Command>| {
        matches!(entry.body, replica::Body::Roster(_) | replica::Body::Change)
    };
    removes_entries || replica.entries(first, last).any(is_change)
}
