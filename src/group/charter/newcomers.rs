//! Nodes that the operator has added, and that do not count yet (C27). All of this needs rules 8.
//!
//! A node that counted at once would be one of the `f` faulty members until it ran. With a mistyped key it would be so for good, and
//! beside one dead member no quorum would be left that could remove it. So a node becomes a member in these steps:
//!
//! 1. The operator sends [`Decree::Expect`](super::Decree::Expect). The node is [pending](Charter::pending), and has no slot.
//! 2. The node shows the members' hosts that it has the listed key, in each epoch. Each host gives [`Input::Newcomer`](crate::group::Input::Newcomer).
//! 3. These members wish the epoch to end, and name the node in their reports.
//! 4. When `f + 1` members have done so, one of them is correct. The next opening gives the node a slot, and removes its predecessor.
//!
//! Each change of the list ends the epoch, and no report of that epoch counts for a newcomer. So a report always means the list that the
//! charter has, and never a key that the operator has corrected since.

use super::{Answer, Charter, Command};
use crate::bounded::List;
use crate::group::point::{HashFunction, Point};
use crate::group::seats::{self, Seat, Seats};
use crate::id::{Members, NodeId, Slot};
use crate::limits::by_backend;

/// The most nodes that are pending at a time.
pub const PENDING: usize = by_backend(8, 1);

/// A node that the operator has added, and that has not shown enough members yet that it runs with its key.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Newcomer {
    /// The node, with its key and its addresses.
    pub seat: Seat,
    /// The member that leaves when this node comes.
    pub replaces: Option<NodeId>,
    /// The members that have named it in a report.
    witnesses: Members,
}

crate::impl_codec!(struct Newcomer { seat, replaces, witnesses });

/// What a charter remembers of nodes that are neither pending nor in a seat. Zero stands for none.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Unlisted {
    /// The highest id whose seat has a new owner. Pending nodes may arrive out of order, so no id in the seats need be higher.
    highest: NodeId,
    /// The last pending node that was taken off the list. The operator may repeat that request.
    dismissed: NodeId,
}

crate::impl_codec!(struct Unlisted { highest, dismissed });

impl Unlisted {
    pub(super) const NONE: Self = Self { highest: NodeId::ZERO, dismissed: NodeId::ZERO };
}

/// What the opening that admits a newcomer decides.
struct Admission {
    slot: Slot,
    members: Members,
}

impl<C: Command, H: HashFunction> Charter<C, H> {
    /// The nodes that the operator has added, and that are no members yet.
    #[must_use]
    pub fn pending(&self) -> &[Newcomer] {
        &self.newcomers
    }

    /// The pending nodes in their order. `None` stands for one that could not be admitted now, or that this member has named already. So no
    /// epoch ends in vain.
    pub(in crate::group) fn awaited(&self, by: Slot) -> List<Option<NodeId>, PENDING> {
        let is_awaited = |it: &Newcomer| !it.witnesses.contains(by) && self.admission(it).is_some();
        List::first_of(self.newcomers.iter().map(|it| is_awaited(it).then_some(it.seat.node)))
    }

    /// The highest id that has had a seat.
    fn highest_id(&self) -> NodeId {
        self.seats.iter().fold(self.unlisted.highest, |id, it| id.max(it.node))
    }

    /// Whether this node may have had a seat that has a new owner, as far as the charter can tell.
    pub(crate) fn may_have_unlisted(&self, node: NodeId) -> bool {
        node <= self.unlisted.highest
    }

    /// Whether this node was the last one that the operator has taken off the list.
    fn has_dismissed(&self, node: NodeId) -> bool {
        let has_seat = self.seats.iter().any(|it| it.node == node);
        node != NodeId::ZERO && node == self.unlisted.dismissed && !has_seat
    }

    /// Whether the next opening changes the members or the pending nodes.
    pub(crate) const fn plans_change(&self) -> bool {
        self.change.is_some()
    }

    /// The slot of a node that is a member.
    fn slot_of_member(&self, node: NodeId) -> Option<Slot> {
        self.members.iter().find(|it| self.seat_at(*it).is_some_and(|seat| seat.node == node))
    }

    fn seat_at(&self, slot: Slot) -> Option<&Seat> {
        self.seats.get(slot.position())
    }

    /// The newcomer takes a slot that was never used, or else that of the oldest former member, or else its predecessor's.
    fn admission(&self, newcomer: &Newcomer) -> Option<Admission> {
        let is_listed = self.seats.iter().any(|it| it.node == newcomer.seat.node);
        // A node that found a former member's signature under its own key would stop, as if it had lost its disk.
        if is_listed || self.seats.iter().any(|it| it.key == newcomer.seat.key) {
            return None;
        }
        let predecessor = newcomer.replaces.and_then(|it| self.slot_of_member(it));
        let free = Members::first(self.most_seats).minus(self.members);
        let slot = free
            .iter()
            .min_by_key(|it| self.seat_at(*it).map(|seat| seat.node))
            .or(predecessor.filter(|_| self.replaces_in_place))?;
        let members = self.members.minus(predecessor.into_iter().collect()).with(slot);
        Some(Admission { slot, members })
    }

    /// Lists a node as pending. It takes the place of a pending node with the same id or the same predecessor. `founders` counts only while
    /// no nodes are listed.
    pub(crate) fn expect(
        &mut self,
        founders: &Seats,
        seat: Seat,
        replaces: Option<NodeId>,
    ) -> Answer {
        let is_same = |it: &Newcomer| it.seat == seat && it.replaces == replaces;
        if self.newcomers.iter().any(is_same) {
            return Answer::Noted;
        }
        let changes_members = self.change.is_some_and(|it| it != self.members);
        if changes_members || self.newcomers.iter().any(|it| self.is_admitted(it)) {
            return Answer::Overtaken;
        }
        let had_seats = !self.seats.is_empty();
        if !had_seats {
            let listed = seats::extended(&self.seats, founders, self.members, self.members, None);
            let Some(listed) = listed else { return Answer::Taken };
            self.seats = listed;
        }
        let answer = self.list_newcomer(Newcomer { seat, replaces, witnesses: Members::NONE });
        if answer != Answer::Noted && !had_seats {
            self.seats.clear();
        }
        answer
    }

    fn list_newcomer(&mut self, new: Newcomer) -> Answer {
        let node = new.seat.node;
        let is_pending = self.newcomers.iter().any(|it| it.seat.node == node);
        let has_new_id = is_pending || self.highest_id() < node;
        let has_predecessor = new.replaces.is_none_or(|it| self.slot_of_member(it).is_some());
        let stays = |it: &Newcomer| {
            it.seat.node != node && (new.replaces.is_none() || it.replaces != new.replaces)
        };
        let others = || self.newcomers.iter().filter(|it| stays(it));
        let has_own_key = others().all(|it| it.seat.key != new.seat.key);
        if !has_new_id || !has_predecessor || !has_own_key || self.admission(&new).is_none() {
            return Answer::Taken;
        }
        if others().count() >= PENDING {
            return Answer::Full;
        }
        self.newcomers.retain(stays);
        let _ = self.newcomers.push(new);
        self.end_epoch();
        Answer::Noted
    }

    /// Takes a pending node off the list.
    pub(crate) fn dismiss(&mut self, node: NodeId) -> Answer {
        let Some(it) = self.newcomers.iter().find(|it| it.seat.node == node) else {
            return if self.has_dismissed(node) { Answer::Noted } else { Answer::Taken };
        };
        if self.is_admitted(it) {
            return Answer::Overtaken;
        }
        self.newcomers.retain(|it| it.seat.node != node);
        self.unlisted.dismissed = node;
        self.end_epoch();
        Answer::Noted
    }

    /// Lets the epoch end, with the same members unless others are planned.
    fn end_epoch(&mut self) {
        self.change.get_or_insert(self.members);
    }

    fn is_admitted(&self, newcomer: &Newcomer) -> bool {
        newcomer.witnesses.len() >= self.weak()
    }

    /// Counts a member's word for the pending nodes whose places in the list are the bits of `places`. One node is admitted at a time.
    pub(super) fn witness(&mut self, member: Slot, epoch: u32, places: u8) {
        for (place, node) in self.awaited(member).iter().enumerate() {
            let is_named = node.is_some() && places >> place & 1 == 1;
            if !is_named || epoch != self.opening.epoch || self.change.is_some() {
                continue;
            }
            if let Some(it) = self.newcomers.get_mut(place) {
                it.witnesses = it.witnesses.with(member);
            }
            if self.newcomers.iter().any(|it| self.is_admitted(it)) {
                self.end_epoch();
            }
        }
    }

    /// The members that have reported this base, or hold it because it is the end of the last opening (C3).
    pub(super) fn holders_of(&self, base: &Point) -> Members {
        let holds = |report: &super::Report| {
            *base == self.opening.end || report.same_index(base) == Some(base)
        };
        self.reports.iter().filter(|it| holds(it.1)).map(|it| *it.0).collect()
    }

    /// Puts the planned change into force, as an epoch opens whose base these members hold.
    pub(super) fn change_members(&mut self, holders: Members) {
        self.former = self.members;
        let Some(planned) = self.change.take() else { return };
        let admitted = self.newcomers.iter().find(|it| self.is_admitted(it));
        match admitted.and_then(|it| Some((it.seat.clone(), self.admission(it)?))) {
            Some((seat, Admission { slot, members })) => {
                // Members cannot fetch from a predecessor once its slot has a new owner. So `f + 1` other members must have the base.
                if holders.without(slot).len() < self.weak() {
                    return self.end_epoch();
                }
                match self.seats.get_mut(slot.position()) {
                    Some(former) => {
                        self.unlisted.highest = self.unlisted.highest.max(former.node);
                        *former = seat;
                    }
                    None => _ = self.seats.push(seat),
                }
                self.former = self.former.without(slot);
                self.members = members;
            }
            None if planned == self.members => return,
            None => self.members = planned,
        }
        self.generation = self.generation.saturating_add(1);
        self.clients.forget_offers();
        let seats = &self.seats;
        self.newcomers.retain(|it| seats.iter().all(|seat| seat.node != it.seat.node));
        for it in self.newcomers.iter_mut() {
            it.witnesses = Members::NONE;
        }
    }
}
