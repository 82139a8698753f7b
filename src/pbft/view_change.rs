//! View changes (section 4.4 of the paper).
//!
//! A member that leaves a view makes one view-change message with its prepared certificates, and
//! takes no part in any earlier view again. A member enters the next view when it has the
//! view-change messages of a quorum for it; the primary of that view chooses which ones.
//!
//! Members meet in one view because each of them joins a later view once `f + 1` members want that
//! view or a later one. At least one of these is correct, so faulty members cannot make a member
//! change views (FISCO-BCOS#2211).

use super::message::{NewView, Value, ViewChange};
use super::new_view::{Beginning, select};
use super::{Evidence, Output, Pbft, ViewState, Write};
use crate::event::{Event, Ignored, Stopped, ViewLeft};
use crate::id::{Index, Members, Slot, View};
use crate::machine::Outbox;
use crate::time::Span;

impl Pbft {
    /// Leaves all views before `next`, and tells the host why.
    pub(super) fn leave_view<X: Outbox<Output> + ?Sized>(
        &mut self,
        next: View,
        why: ViewLeft,
        out: &mut X,
    ) {
        if self.view.next() == self.view {
            // Only more than `f` liars can lead a member to the last view. It stays there, and no timer may stay expired.
            (self.new_view_due, self.turn_ends) = (None, None);
            self.requests.restart_timers(self.now);
        }
        if next <= self.view {
            return;
        }
        out.event(Event::ViewLeft { next, why });
        self.start_view_change(next);
        self.view_write = self.write(Write::Left { view: next }, out);
        out.push(Output::Left { next });
    }

    /// Makes this member's view-change message for `next`, and discards the votes of the present
    /// view.
    pub(super) fn start_view_change(&mut self, next: View) {
        let claims = self.window.certificates();
        let change = ViewChange { view: next, stable: self.stable, claims };
        self.store_view_change(self.config.me, change, true);
        self.reset_for_view(next, ViewState::Changing);
    }

    /// Resets everything that belongs to one view: the proposals, the votes, and the positions up
    /// to which this member has voted and prepared.
    fn reset_for_view(&mut self, view: View, view_state: ViewState) {
        let low = self.window.low();
        self.window.clear();
        (self.view, self.view_state) = (view, view_state);
        (self.new_view_due, self.turn_ends) = (None, None);
        (self.opened, self.proposed, self.voted, self.prepared) = (low, low, low, low);
        self.begun_by = Members::NONE;
        (self.announced.voted, self.announced.prepared) = (low, low);
        (self.announced.payload_requested, self.announced.stamp_rejected) = (low, low);
        self.announced.view = false;
    }

    fn view_change_of(&self, slot: Slot) -> Option<&ViewChange> {
        self.view_changes.iter().find(|it| it.0 == slot).map(|it| &it.1)
    }

    fn store_view_change(&mut self, from: Slot, change: ViewChange, has_payloads: bool) {
        let others = self.supplied.without(from);
        self.supplied = if has_payloads { others.with(from) } else { others };
        match self.view_changes.iter_mut().find(|it| it.0 == from) {
            Some(known) => known.1 = change,
            // There is room for one view-change message of each member.
            None => drop(self.view_changes.push((from, change))),
        }
    }

    /// Handles another member's view-change message. Only its newest counts, and for each view only
    /// the first.
    pub(super) fn on_view_change<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        change: &ViewChange,
        has_payloads: bool,
        out: &mut X,
    ) {
        let (members, floor) = (self.config.members, &self.config.floor);
        let known = self.view_change_of(from).map(|it| it.view);
        let is_another = self.others().contains(from);
        let is_sound = change.is_sound(members, floor, self.config.slots as usize);
        if is_another && is_sound {
            // The stable checkpoint in the message is proved by itself, even if the rest of the
            // message is outdated.
            self.on_stable(change.stable);
        }
        let why = if !is_another {
            Ignored::Stranger
        } else if !is_sound {
            Ignored::Malformed
        } else if change.view < self.view || known > Some(change.view) {
            Ignored::Stale
        } else if change.view == self.view && self.is_active() && known != Some(change.view) {
            // The view has begun, and its new-view message does not change any more.
            Ignored::Stale
        } else if known == Some(change.view) {
            if self.view_change_of(from) == Some(change) {
                if has_payloads && !self.is_active() {
                    self.supplied = self.supplied.with(from);
                }
                return;
            }
            self.accuse(Evidence::ViewChanges { by: from, view: change.view }, out);
            Ignored::Impossible
        } else {
            return self.store_view_change(from, change.clone(), has_payloads);
        };
        out.event(Event::Ignored { from, why });
    }

    /// Joins a later view once `f + 1` members want that view or a later one.
    pub(super) fn join_later_view<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let wanting =
            |least: View| self.view_changes.iter().filter(move |it| it.1.view >= least).count();
        let views = self.view_changes.iter().map(|it| it.1.view).filter(|view| *view > self.view);
        let next = views.filter(|view| wanting(*view) >= self.config.weak_quorum()).max();
        if let Some(next) = next {
            self.give_up_view(next, ViewLeft::Overtaken, out);
        }
    }

    /// Leaves the view, and doubles the timeout if nothing was committed in it beyond what its new-view message determined.
    ///
    /// That also holds for a member that only follows others. With a shorter timeout than theirs, it would give up the next view alone.
    pub(super) fn give_up_view<X: Outbox<Output> + ?Sized>(
        &mut self,
        next: View,
        why: ViewLeft,
        out: &mut X,
    ) {
        if !self.is_active() || self.committed <= self.opened {
            self.failed_views = self.failed_views.saturating_add(1);
        }
        self.leave_view(next, why, out);
    }

    /// Ends a turn that is in its last quarter, because a checkpoint has become stable.
    ///
    /// The messages of a view change carry a certificate for each position after the stable checkpoint, so they are shortest now. At any other
    /// time they can take longer than the timeout on a narrow link, and several views fail in a row.
    pub(super) fn end_turn_at_checkpoint(&mut self) {
        let quarter = self.config.turn.map_or(Span::ZERO, |it| it.divided(4));
        if self.turn_ends.is_some_and(|at| at.since(self.now) <= quarter) {
            self.turn_ends = Some(self.now);
        }
    }

    /// The view-change messages for the present view, with their senders.
    pub(super) fn current_view_changes(&self) -> impl Iterator<Item = &(Slot, ViewChange)> + Clone {
        self.view_changes.iter().filter(|it| it.1.view == self.view)
    }

    /// Whether this member is the primary of a view that has not begun, and so must send its
    /// new-view message.
    pub(super) fn must_send_new_view(&self) -> bool {
        self.view_state == ViewState::Changing && self.primary() == self.config.me
    }

    /// The members whose view-change messages form the new-view message: those of the lowest slots
    /// that make a quorum. Messages with certificates for unavailable payloads do not count. Empty
    /// if there is no quorum.
    ///
    /// This member's own view-change message is durable before the new-view message is sent, since
    /// the record [`Write::Entered`] is written later.
    pub(super) fn new_view_quorum(&self) -> Members {
        let all =
            self.current_view_changes().map(|it| it.0).filter(|it| self.supplied.contains(*it));
        let (members, quorum): (Members, _) = (all.collect(), self.config.quorum());
        if members.len() < quorum { Members::NONE } else { members.iter().take(quorum).collect() }
    }

    /// Starts the timeout for the new view once a quorum has left all earlier views. The primary
    /// enters the view once a quorum wants exactly this view.
    ///
    /// For the timeout, members that want a later view count too. They have given up this view, and
    /// without the timeout this member could wait for it for ever.
    pub(super) fn advance_view_change<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.view_state == ViewState::Restored && self.new_view_due.is_none() {
            // Perhaps neither the host nor any other member still has the new-view message.
            self.new_view_due = Some(self.now.after(self.timeout()));
        }
        if self.view_state != ViewState::Changing {
            return;
        }
        let members = self.view_changes.iter().filter(|it| it.1.view >= self.view).count();
        if self.new_view_due.is_none() && members >= self.config.quorum() {
            self.new_view_due = Some(self.now.after(self.timeout()));
        }
        if self.primary() == self.config.me {
            let beginning = select(self.chosen().map(|it| &it.1));
            if let Some(beginning) = beginning {
                self.enter_view(self.view, self.new_view_quorum(), &beginning, out);
            }
        }
    }

    /// The new view has not begun here in time: goes on to the next one, unless the statuses of `f + 1` members show that it has begun.
    ///
    /// One of those is correct, and passes the new-view message on or leaves the view. So that message is only late. A member that went on
    /// alone would commit nothing until the others follow it.
    pub(super) fn view_timed_out<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let statuses = self.heard.iter().map(|it| &it.status);
        let begun = statuses.filter(|it| it.view == self.view && it.is_active).count();
        if begun >= self.config.weak_quorum() {
            self.new_view_due = Some(self.now.after(self.timeout()));
        } else {
            self.give_up_view(self.view.next(), ViewLeft::Fruitless, out);
        }
    }

    /// Handles a new-view message. Any member may have passed it on, but the primary of the view
    /// must have signed it.
    pub(super) fn on_new_view<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        new_view: &NewView<'_>,
        out: &mut X,
    ) {
        let (members, slots) = (self.config.members, self.config.slots as usize);
        let NewView { view, changes } = *new_view;
        let senders = new_view.senders();
        let is_due = view > self.view || (view == self.view && !self.is_active());
        let why = if from != self.primary_of(view) || view == View::ZERO {
            Ignored::Stranger
        } else if !is_due && (view < self.view || senders == self.begun_by) {
            Ignored::Stale
        } else if !is_due {
            // The primary has sent different new-view messages for this view, so the members that
            // entered with the other one will not agree with this member.
            self.accuse(Evidence::NewViews { by: from, view }, out);
            self.leave_view(view.next(), ViewLeft::Equivocation, out);
            Ignored::Impossible
        } else if !new_view.is_sound(members, &self.config.floor, slots) {
            Ignored::Malformed
        } else {
            if let Some(beginning) = select(changes.iter().map(|it| &it.1)) {
                self.enter_view(view, senders, &beginning, out);
            }
            return;
        };
        out.event(Event::Ignored { from, why });
    }

    /// Enters a view. Its first positions get the values that follow from the view-change messages.
    fn enter_view<X: Outbox<Output> + ?Sized>(
        &mut self,
        view: View,
        senders: Members,
        beginning: &Beginning,
        out: &mut X,
    ) {
        if beginning.stable.checkpoint.index > self.window.low() {
            self.adopt_stable(beginning.stable, out);
        }
        if self.view_state == ViewState::Restored && view == self.view {
            // This member was in the view before it restarted. Its votes from then stand.
            self.view_state = ViewState::Active;
            self.new_view_due = None;
        } else {
            self.activate_view(view, beginning.last());
            let write = Write::Entered { view, opened: self.opened };
            self.view_write = self.write(write, out);
        }
        self.begun_by = senders;
        let mut index = beginning.stable.checkpoint.index;
        for value in beginning.values.iter() {
            index = index.next();
            self.carry_over(index, *value, out);
        }
        self.requests.restart_timers(self.now);
        out.event(Event::ViewEntered { view });
        out.push(Output::Entered { view, primary: self.primary() });
    }

    /// Makes a view the active one. Its new-view message determines the values up to `opened`.
    pub(super) fn activate_view(&mut self, view: View, opened: Index) {
        self.reset_for_view(view, ViewState::Active);
        self.opened = opened.max(self.window.low());
        self.proposed = self.opened;
        // Stamps of earlier views do not matter: what they ordered above the stable checkpoint is
        // either in the new-view message or was never committed.
        self.stamped = self.stable.checkpoint.stamp;
    }

    /// Proposes the value that the new-view message determines for a position.
    fn carry_over<X: Outbox<Output> + ?Sized>(&mut self, index: Index, value: Value, out: &mut X) {
        if index <= self.window.low() {
            return;
        }
        let Some(instance) = self.window.at_mut(index) else { return };
        if instance.committed.is_some_and(|decided| decided != value) {
            // Another value is committed here: more members are faulty than the group tolerates.
            return self.stop(Stopped::CommittedConflict, out);
        }
        if instance.proposal.is_none() {
            instance.propose(value, false);
        }
        self.stamped = self.stamped.max(value.stamp);
    }

    /// Sends this member's view-change message, or as primary the new-view message, once it is
    /// durable.
    pub(super) fn send_view<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.announced.view || !self.disk.is_durable(self.view_write) {
            return;
        }
        self.announced.view = true;
        let to = self.others();
        match self.view_state {
            ViewState::Changing => out.push(Output::SendViewChange { to }),
            ViewState::Active if self.primary() == self.config.me && self.view > View::ZERO => {
                out.push(Output::SendNewView { to });
            }
            ViewState::Active | ViewState::Restored => {}
        }
    }
}
