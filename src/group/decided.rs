//! What the charter has decided, as far as this member has learned it.

use super::charter::{Appointment, Pause};
use super::{Charter, Checkpoint, Command, HashFunction, Opening, PENDING, Point};
use crate::bounded::List;
use crate::id::{EntryId, Members, NodeId, Slot};
use crate::quorum;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::Span;

/// How long an epoch that begins with an election usually lasts at least, so that normal commands progress and critical ones form batches.
pub(super) const SHORTEST: Span = Span::millis(100);
/// The longest that critical commands wait for the epoch that is kept for normal ones.
pub(super) const LONGEST_KEPT: Span = Span::secs(1);

/// How long the epoch for normal commands lasts at least. It grows with the election timeout, because a leader must be elected first.
pub(super) fn kept_epoch(election_timeout: Span) -> Span {
    election_timeout.divided(2).min(LONGEST_KEPT).max(SHORTEST)
}

/// The part of the charter that a member acts on. Only [`learn`](Self::learn) changes it, so all of it is of one moment.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of the charter")]
pub(super) struct Decided<C> {
    members: Members,
    former: Members,
    /// The pending nodes that could be admitted, at their places.
    awaited: List<Option<NodeId>, PENDING>,
    opening: Opening<C>,
    /// The newest certified state, and the one before it.
    checkpoints: [Checkpoint; 2],
    rules: RulesNumber,
    version: u32,
    pause: Pause,
    appointment: Option<Appointment>,
    /// How many critical commands wait.
    queued: u32,
    is_closing: bool,
    /// Whether so many critical commands wait that the next opening is full.
    is_crowded: bool,
    /// Whether so many members have reported that the others are no quorum.
    is_deserted: bool,
    has_wishes: bool,
    has_wished: bool,
    has_reported: bool,
}

/// What is new to a member that has learned the charter.
pub(super) struct News {
    pub(super) has_opening: bool,
    pub(super) has_checkpoint: bool,
    /// Whether the opening directly follows the one that the member knew.
    pub(super) has_no_gap: bool,
}

impl<C: Command> Decided<C> {
    /// The charter of a new group.
    #[inline(always)]
    pub(super) const fn first(members: Members) -> Self {
        Self {
            members,
            former: members,
            awaited: List::new(),
            opening: Opening::first(),
            checkpoints: [Checkpoint::FIRST; 2],
            rules: RulesNumber::FIRST,
            version: 1,
            pause: Pause::NONE,
            appointment: None,
            queued: 0,
            is_closing: false,
            is_crowded: false,
            is_deserted: false,
            has_wishes: false,
            has_wished: false,
            has_reported: false,
        }
    }

    /// Takes over what the charter says.
    pub(super) fn learn<H: HashFunction>(&mut self, charter: &Charter<C, H>, me: Slot) -> News {
        let has_opening = charter.opening().epoch != self.opening.epoch;
        let has_checkpoint = *charter.checkpoints() != self.checkpoints;
        let has_no_gap = charter.opening().epoch == self.opening.epoch.saturating_add(1);
        self.pause = charter.pause();
        if has_opening {
            self.opening = charter.opening().clone();
        }
        (self.members, self.former) = (charter.members(), charter.former());
        self.awaited = charter.awaited(me);
        self.checkpoints = *charter.checkpoints();
        self.appointment = charter.appointment();
        self.queued = u32::try_from(charter.queue().len()).unwrap_or(0);
        self.rules = charter.rules_number().unwrap_or_default();
        self.version = charter.group_version();
        (self.is_closing, self.is_crowded) = (charter.is_closing(), charter.is_crowded());
        self.is_deserted = charter.reported().len() > quorum::liars(self.members.len());
        self.has_wishes = !charter.wishes().is_empty();
        self.has_wished = charter.wishes().contains(me);
        self.has_reported = charter.reported().contains(me);
        News { has_opening, has_checkpoint, has_no_gap }
    }

    /// The members of this epoch.
    pub(super) const fn members(&self) -> Members {
        self.members
    }

    /// The members of the epoch before.
    pub(super) const fn former(&self) -> Members {
        self.former
    }

    /// The bit that stands for this node in a report. Zero unless the node is pending and could be admitted.
    pub(super) fn bit_of(&self, node: NodeId) -> u8 {
        const { assert!(PENDING <= u8::BITS as usize) };
        let place = self.awaited.iter().position(|it| *it == Some(node));
        place.map_or(0, |it| 1 << it)
    }

    pub(super) const fn opening(&self) -> &Opening<C> {
        &self.opening
    }

    /// The newest certified state.
    pub(super) const fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoints[0]
    }

    pub(super) const fn rules(&self) -> RulesNumber {
        self.rules
    }

    /// The rules and the version that all members know. A restored state can have a higher version than its new charter.
    pub(super) fn known(&self, of_state: u32) -> (RulesNumber, u32) {
        (self.rules, self.version.max(of_state))
    }

    pub(super) const fn pause(&self) -> Pause {
        self.pause
    }

    /// The leader that the opening has appointed.
    pub(super) fn leader(&self) -> Option<Slot> {
        self.appointment.map(|it| it.leader)
    }

    pub(super) const fn appointment(&self) -> Option<Appointment> {
        self.appointment
    }

    pub(super) const fn queued(&self) -> u32 {
        self.queued
    }

    pub(super) const fn is_crowded(&self) -> bool {
        self.is_crowded
    }

    /// Whether the epoch is to end.
    pub(super) const fn is_closing(&self) -> bool {
        self.is_closing
    }

    /// Whether so many members have left the epoch that Raft can commit nothing more in it.
    pub(super) const fn is_deserted(&self) -> bool {
        self.is_deserted
    }

    /// Whether the charter has the wish of any member.
    pub(super) const fn has_wishes(&self) -> bool {
        self.has_wishes
    }

    /// Whether the charter has this member's wish.
    pub(super) const fn has_wished(&self) -> bool {
        self.has_wished
    }

    /// Whether the charter has this member's report.
    pub(super) const fn has_reported(&self) -> bool {
        self.has_reported
    }

    /// Whether this epoch is kept for normal commands, as one of `2n + 1` is. That period shares no factor with the number of members,
    /// so each of them leads such an epoch in turn.
    pub(super) const fn is_kept(&self) -> bool {
        let period = self.members.len().saturating_mul(2).saturating_add(1);
        (self.opening.epoch as usize).is_multiple_of(period)
    }

    /// How long this epoch lasts at least, if it begins with an election. It may end at once if the next opening is full.
    pub(super) fn shortest_epoch(&self, election_timeout: Span) -> Span {
        if self.is_kept() {
            kept_epoch(election_timeout)
        } else if self.is_crowded {
            Span::ZERO
        } else {
            SHORTEST
        }
    }

    /// The point of the certified state that ends with this entry, if the charter still knows it.
    pub(super) fn point_of_state(&self, last: EntryId) -> Option<Point> {
        let mut known = self.checkpoints.iter().map(|it| it.at);
        if last == EntryId::ZERO { Some(Point::ORIGIN) } else { known.find(|it| it.entry == last) }
    }

    /// The member that stands for the leader of the epoch's first term, and that leads or campaigns first.
    pub(super) fn first_leader(&self, me: Slot) -> Slot {
        let nth = (self.opening.epoch as usize).checked_rem(self.members.len()).unwrap_or(0);
        self.leader().or_else(|| self.members.iter().nth(nth)).unwrap_or(me)
    }

    /// The sender that the replica is told for entries that PBFT has ordered. No member can send messages to itself.
    pub(super) fn sender(&self, me: Slot) -> Slot {
        let first = self.first_leader(me);
        let other = || self.members.iter().find(|it| *it != me);
        if first == me { other().unwrap_or(me) } else { first }
    }

    /// The members that may be asked for entries. A removed one may be the only correct member that has the newest.
    pub(super) const fn sources(&self, me: Slot) -> Members {
        self.members.and(self.former).without(me)
    }
}
