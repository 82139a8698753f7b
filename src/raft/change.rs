//! Configuration changes (dissertation, chapter 4; Ongaro's message of 10 July 2015 to raft-dev).
//!
//! A configuration is a log entry. Every member uses it from the moment the entry is in its log, committed or
//! not. If the entry is truncated, the configuration before it is used again. So two configurations can be in
//! use at the same time; then one follows the other in the log, and their majorities must overlap. The rule
//! that ensures it: **a leader appends a configuration only after an entry of its own term and every earlier
//! configuration are committed.** Without the first condition, two leaders in turn could each take a
//! different step from the same configuration, and commit both.
//!
//! A member that is to become a voter learns first, so that it does not delay commits. The leader refuses to
//! promote it until it lacks few entries and has received its last catch-up round within an election timeout
//! (4.2.1).
//!
//! A joint configuration with automatic leave is ended by the first leader that finds it committed, even if
//! another leader began it. A leader that is no longer a voter keeps leading until that change is committed,
//! without counting itself, and then steps down. It sends the commit to its followers first, because they
//! could not learn it otherwise. Until a member knows that its removal is committed, it may also be elected (4.2.2).

use super::{Configuration, Output, Raft, Role};
use crate::event::SteppedDown;
use crate::id::{EntryId, Slot};
use crate::limits::Limit;
use crate::machine::{Outbox, Refused};

impl Raft {
    /// Whether this leader may append a configuration now.
    pub(super) fn may_change(&self) -> bool {
        let Role::Leader(leading) = &self.role else { return false };
        leading.noop_index() <= self.commit && self.log.configured().at <= self.commit
    }

    /// Refuses a change that is invalid or comes too early. `check` has already ensured that this member is
    /// the leader.
    pub(super) fn check_change(&self, configuration: &Configuration) -> Result<(), Refused> {
        let last = self.log.last().index;
        if self.is_transferring() {
            return Err(Refused::Transferring);
        }
        if !self.may_change() {
            return Err(Refused::Changing);
        }
        let is_beyond = |slot: Slot| slot.position() >= self.config.limits.members;
        if configuration.members().iter().any(is_beyond)
            || !self.configuration().leads_to(configuration)
        {
            return Err(Refused::Meaningless);
        }
        if let Some(slot) = self.lagging_slot(configuration) {
            return Err(Refused::Lagging { slot });
        }
        if self.log.changes_up_to(last) >= self.config.limits.configurations {
            return Err(Refused::Full(Limit::Configurations));
        }
        if self.last_index_with_room(self.term, last, Some(configuration)) == last {
            return Err(Refused::Full(Limit::Entries));
        }
        Ok(())
    }

    /// Finds a slot that would become a voter but could not keep up, so that commits would have to wait for
    /// it. A witness receives no payloads, and so catches up at once.
    pub(super) fn lagging_slot(&self, next: &Configuration) -> Option<Slot> {
        let (lag, last) = (u64::from(self.config.promotion_lag?), self.log.last().index);
        let Role::Leader(leading) = &self.role else { return None };
        let now = self.configuration();
        let mut new = next.electorate().minus(now.electorate()).minus(next.witnesses()).iter();
        let is_short = self.log.start() == EntryId::ZERO && last.number() <= lag;
        // A group quiesces only when every member holds every entry.
        let keeps_up = |slot| leading.quiesced || leading.keeps_up(slot, last, lag);
        let keeps_up = |slot| now.members().contains(slot) && keeps_up(slot);
        new.find(|&slot| !is_short && !keeps_up(slot))
    }

    /// Appends a configuration. `check_change` has already allowed it.
    pub(super) fn reconfigure(&mut self, configuration: Configuration) {
        let Role::Leader(leading) = &mut self.role else { return };
        let new = configuration.members().minus(self.log.configured().configuration.members());
        self.log.append(self.term, 1);
        self.log.configure(configuration);
        leading.track(new.without(self.config.me), self.now, self.log.last().index);
    }

    /// Leaves a joint configuration with automatic leave, as soon as a change is allowed and the log has
    /// room.
    pub(super) fn leave_joint(&mut self) {
        let joint = self.configuration();
        if !joint.leaves_by_itself() {
            return;
        }
        let after = joint.leave_joint().ok();
        if let Some(after) = after.filter(|after| self.check_change(after).is_ok()) {
            self.reconfigure(after);
        }
    }

    /// Steps down once a configuration is committed in which this member is not a voter.
    pub(super) fn step_down_if_removed<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let newest = self.log.configured();
        let is_voter = newest.configuration.electorate().contains(self.config.me);
        if !is_voter && newest.at <= self.commit {
            self.step_down(SteppedDown::Removed, out);
        }
    }
}
