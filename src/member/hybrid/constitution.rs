//! The state machine of the council: the charter, which also understands "add this node", "remove that one" and "replace it".

use super::roll_call::Prospect;
use crate::bounded::List;
use crate::codec::{Malformed, NoRoom, Sink, decode_all};
use crate::group::wiring::Governing;
use crate::group::{Answer, Charter, Decree, OPERATOR, Seat, Seats};
use crate::id::{ClientId, Members, NodeId, Slot};
use crate::limits::SERVER;
use crate::member::config::{FIRST_RULES, Nodes};
use crate::member::encoded::Command;
use crate::member::keys::HashOf;
use crate::member::mode::Own;
use crate::member::requests::Change;
use crate::member::{Config, Keys, Node};
use crate::quorum;
use crate::rules::RulesNumber;
use crate::state_machine::{Position, StateMachine};

/// An opening may have the bytes of so many messages. With those of one short frame, an epoch would serve about 14 commands.
const MESSAGES: u32 = 64;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Constitution<K> {
    charter: Charter<Command, HashOf<K>>,
    /// The charter lists the nodes only from the first change on.
    founders: Nodes,
    /// The slots that members can have.
    slots: Members,
}

fn seat(node: Node) -> Option<Seat> {
    Seat::new(node.id, node.key?, ["", ""])
}

impl<K: Keys> Constitution<K> {
    pub(super) fn new(config: &Config) -> Self {
        let limits = config.limits();
        let mut charter = Charter::with_rules(config.founding_slots(), &limits, FIRST_RULES);
        charter.most_seats = limits.members;
        charter.replaces_in_place = true;
        charter.opening_bytes = limits.batch_bytes.saturating_mul(MESSAGES).min(SERVER.batch_bytes);
        Self { charter, founders: config.founders.clone(), slots: Members::first(limits.members) }
    }

    /// The state with which this member's group began. Only a founder knows a backup in it, and only a founder needs the first state.
    #[inline(always)]
    pub(super) fn of_founding(own: &Own) -> Self {
        match own.origin.first_state() {
            None => Self::new(&own.config),
            Some((first, rules)) => {
                let mut it = Self::new(&own.config);
                it.charter.set_rules_number(rules);
                Self { charter: it.charter.beginning_with(first), ..it }
            }
        }
    }

    /// The node that has a slot, or had it last.
    pub(super) fn node_at(&self, slot: Slot) -> Option<Node> {
        let listed =
            self.charter.seats().get(slot.position()).map(|it| Node::new(it.node).with_key(it.key));
        listed.or(self.founders.get(slot.position()).copied())
    }

    /// Those of all slots.
    pub(super) fn nodes(&self) -> Nodes {
        List::first_of(self.slots.iter().map_while(|it| self.node_at(it)))
    }

    /// The highest id among the present members and those before them. A listed node above it waits for its change.
    pub(super) fn newest(&self) -> NodeId {
        let slots = self.charter.members().and(self.charter.former()).minus(self.charter.joining());
        slots.iter().filter_map(|it| self.node_at(it)).fold(NodeId::ZERO, |id, it| id.max(it.id))
    }

    pub(super) fn slot_of(&self, node: NodeId) -> Option<Slot> {
        self.slots.iter().find(|it| self.node_at(*it).is_some_and(|it| it.id == node))
    }

    fn seats(&self) -> Seats {
        Seats::first_of(self.nodes().iter().filter_map(|it| seat(*it)))
    }

    fn is_member(&self, node: Node) -> bool {
        self.charter.members().iter().any(|it| self.node_at(it) == Some(node))
    }

    /// Whether the group may have had this node. Only a full list of seats forgets nodes.
    fn may_have_had(&self, node: NodeId) -> bool {
        let is_later = self.founders.iter().all(|it| it.id < node);
        self.founders.iter().any(|it| it.id == node)
            || self.slot_of(node).is_some()
            || (is_later && self.charter.may_have_unlisted(node))
    }

    /// Makes a change under rules 8, with which a new node is pending at first.
    fn change(&mut self, request: (ClientId, u64), at: Position, change: &Change) -> Answer {
        let (node, replaces) = match *change {
            Change::Add(id, key) => (Node::new(id).with_key(key), None),
            Change::Replace { old, new, key } => (Node::new(new).with_key(key), Some(old)),
            Change::Remove(node) => return self.remove(request, at, node),
        };
        if !self.is_member(node) {
            let seats = self.seats();
            return seat(node)
                .map_or(Answer::Taken, |it| self.charter.expect(&seats, it, replaces));
        }
        // An earlier request has made the change, unless the predecessor is still there.
        let has_left = |old: NodeId| {
            let is_member = self.slot_of(old).is_some_and(|it| self.charter.members().contains(it));
            self.may_have_had(old) && !is_member
        };
        if replaces.is_none_or(has_left) { Answer::Noted } else { Answer::Taken }
    }

    fn remove(&mut self, request: (ClientId, u64), at: Position, node: NodeId) -> Answer {
        let pending = self.charter.pending();
        let has_pending = !pending.is_empty();
        if pending.iter().any(|it| it.seat.node == node) || !self.may_have_had(node) {
            return self.charter.dismiss(node);
        }
        match self.change_at_once(request, at, &Change::Remove(node)) {
            // The operator has added a node first, as the other answer advises.
            Answer::TooManyNew if has_pending => Answer::Overtaken,
            answer => answer,
        }
    }

    /// Makes a change with the next opening.
    fn change_at_once(
        &mut self,
        request: (ClientId, u64),
        at: Position,
        change: &Change,
    ) -> Answer {
        // A change that is under way has listed its node already.
        let refusal = match change {
            Change::Replace { .. } => Answer::NotAllowed,
            _ if self.charter.is_closing() => Answer::Overtaken,
            _ => Answer::Taken,
        };
        self.decree_for(change).map_or(refusal, |it| self.charter.apply_request(request, at, &it))
    }

    /// What this request would make of the members with the next opening. `None` if it would leave them as they are.
    pub(super) fn prospect(&self, client: ClientId, decree: &Decree<Command>) -> Option<Prospect> {
        let (OPERATOR, [Command::Whole(bytes)]) = (client, decree.critical_commands()) else {
            return None;
        };
        let change = decode_all(bytes).ok()?;
        let newcomer = match change {
            Change::Remove(_) => None,
            _ if self.has_rules_8() => return None,
            Change::Add(id, key) => Some(Node::new(id).with_key(key)),
            Change::Replace { .. } => return None,
        };
        let Decree::Seat { members, .. } = self.decree_for(&change)? else { return None };
        let changes = members != self.charter.members() && quorum::liars(members.len()) > 0;
        changes.then_some(Prospect { members, newcomer })
    }

    pub(super) fn has_rules_8(&self) -> bool {
        self.rules_number() >= Some(RulesNumber::EIGHTH)
    }

    /// The decree for a change with the next opening. `None` if a new node finds no slot, or its id was used.
    fn decree_for(&self, change: &Change) -> Option<Decree<Command>> {
        let (nodes, present) = (self.nodes(), self.charter.members());
        let mut seats = self.seats();
        let members = match *change {
            Change::Replace { .. } => return None,
            Change::Remove(node) => present.minus(self.slot_of(node).into_iter().collect()),
            Change::Add(node, key) => {
                let new = Node::new(node).with_key(key);
                let slot = if let Some(slot) = self.slot_of(node) {
                    Some(slot)
                        .filter(|it| present.contains(*it) && self.node_at(*it) == Some(new))?
                } else if nodes.len() < self.slots.len() {
                    seats.push(seat(new)?).ok()?;
                    self.slots.iter().nth(nodes.len())?
                } else {
                    // The slot whose owner came first, so that one that has just left can still serve the others.
                    let slot = self.slots.minus(present).iter().min_by_key(|it| {
                        (self.charter.former().contains(*it), self.node_at(*it).map(|it| it.id))
                    })?;
                    *seats.get_mut(slot.position())? = seat(new)?;
                    slot
                };
                present.with(slot)
            }
        };
        Some(Decree::Seat { generation: self.charter.generation(), members, seats })
    }
}

impl<K: Keys> Governing<Command, HashOf<K>> for Constitution<K> {
    fn charter(&self) -> &Charter<Command, HashOf<K>> {
        &self.charter
    }
}

impl<K: Keys> StateMachine for Constitution<K> {
    type Command = Decree<Command>;
    type Response = Answer;

    const IGNORES_TIME: bool = Charter::<Command, HashOf<K>>::IGNORES_TIME;

    fn apply(&mut self, at: Position, decree: &Self::Command) -> Answer {
        self.charter.apply(at, decree)
    }

    fn apply_request(
        &mut self,
        request: (ClientId, u64),
        at: Position,
        decree: &Self::Command,
    ) -> Answer {
        let (OPERATOR, [Command::Whole(bytes)]) = (request.0, decree.critical_commands()) else {
            return self.charter.apply_request(request, at, decree);
        };
        let Ok(change) = decode_all(bytes) else { return Answer::NotAllowed };
        if self.has_rules_8() {
            self.change(request, at, &change)
        } else {
            self.change_at_once(request, at, &change)
        }
    }

    fn entries_taken_by(decree: &Self::Command) -> u64 {
        Charter::<_, HashOf<K>>::entries_taken_by(decree)
    }

    fn council(&self) -> Option<Members> {
        self.charter.council()
    }

    fn council_epoch(&self) -> Option<u32> {
        Some(self.charter.generation())
    }

    fn has_new_owner(&self, client: ClientId) -> bool {
        self.charter.has_new_owner(client)
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        self.charter.rules_number()
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.charter.snapshot(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.charter.restore(bytes)
    }
}
