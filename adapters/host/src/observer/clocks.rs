//! Notices that the clocks of two members differ too much, for the log and for `quorate status`.
//!
//! A follower refuses entries whose timestamps are too far ahead of its own clock. If the other members are
//! no quorum without it, the group commits nothing, although every node runs and every connection works.

use super::readable;
use crate::service::Service;
use quorate::hlc::{Error, Stamp};
use quorate::id::{Index, NodeId, Slot};
use quorate::raft::Message;
use quorate::replica::{Entry, Replica};
use quorate::time::{Instant, Now, Span};

/// How much time passes between two log lines about clocks.
const PAUSE: Span = Span::secs(60);

/// How far this node's clock is ahead of the leader's new timestamps before that is logged, and for how long.
const AHEAD: Span = Span::secs(1);
const LASTS: Span = Span::secs(2);

/// For how long an entry that was under way for longer does not replace the newest timestamp.
const NEWEST: Span = Span::secs(60);

/// For how long the newest timestamp shows the group's time. Later this node's monotonic clock may have drifted.
const KNOWN: Span = Span::secs(600);

/// A timestamp that the leader had just given when it arrived.
#[derive(Clone, Copy, Debug)]
struct Fresh {
    from: Slot,
    stamp: Stamp,
    at: Instant,
    /// Since when this node's clock is ahead of such timestamps.
    ahead_since: Option<Instant>,
}

impl Fresh {
    /// How far this node's clock is ahead now.
    fn ahead(&self, now: Now) -> Option<Span> {
        let group = self.stamp.after(now.mono.since(self.at));
        let by = Stamp::at_millis(now.wall?.as_millis()).since(group);
        (by > AHEAD).then_some(by)
    }
}

/// What a node knows about clocks that differ too much.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    /// The last member whose entry was refused, how far the entry's timestamp was ahead, and this node's
    /// commit index at that time. The difference no longer matters once the group commits again.
    refused: Option<(Slot, Span, Index)>,
    /// Whether the replica has refused an entry in the last step because of its timestamp.
    has_refused: bool,
    /// The last new timestamp of a leader.
    fresh: Option<Fresh>,
    /// The newest of these timestamps, and when it arrived: the one that was under way for the shortest time.
    newest: Option<(Stamp, Instant)>,
    /// When the next line may be logged.
    silent_until: Instant,
    /// Whether the log has said that the time is held back, since it was last not.
    has_said_held_back: bool,
    /// Whether the group alone was restored, in a cluster.
    pub(super) is_restored: bool,
}

impl Clocks {
    /// How far a restored group is behind because it has gone on from the time of its backup. No clock is to blame for that.
    fn excused<S: Service>(&self, now: Now, replica: &Replica<S>) -> Span {
        if self.is_restored { replica.held_back(now) } else { Span::ZERO }
    }

    /// Records whether the replica has refused an entry in this step because of its timestamp.
    pub(super) const fn stepped(&mut self, has_refused: bool) {
        self.has_refused = has_refused;
    }

    /// Records the last entry of a leader's message if it is new. It is if the leader has not committed it and has
    /// appended it itself: a leader that commits nothing steps down soon.
    fn look<C>(&mut self, now: Now, from: Slot, message: &Message, entries: &[Entry<C>]) {
        let Message::Append { term, prev, entries: of, commit, .. } = *message else { return };
        let Some(last) = entries.last().filter(|_| of == term && commit <= prev.index) else {
            return;
        };
        let mut fresh = Fresh { from, stamp: last.stamp, at: now.mono, ahead_since: None };
        if fresh.ahead(now).is_some() {
            let since = self.fresh.and_then(|before| before.ahead_since);
            fresh.ahead_since = Some(since.unwrap_or(now.mono));
        }
        self.fresh = Some(fresh);
        let is_newer = |(stamp, at): (Stamp, Instant)| {
            let passed = now.mono.since(at);
            last.stamp >= stamp.after(passed) || passed > NEWEST
        };
        if self.newest.is_none_or(is_newer) {
            self.newest = Some((last.stamp, now.mono));
        }
    }

    /// How far this node's clock is ahead of the group's time, and how far behind. `None` if no entry has shown the
    /// group's time lately. A leader gives the time to the group, unless its clock was set.
    pub(super) fn difference<S: Service>(
        &self,
        now: Now,
        replica: &Replica<S>,
    ) -> Option<(Span, Span)> {
        let clock = Stamp::at_millis(now.wall?.as_millis());
        if replica.raft().leads() {
            let ahead = if self.is_restored { Span::ZERO } else { replica.held_back(now) };
            return Some((ahead, replica.clock().last().since(clock)));
        }
        let group = self.time_of_group(now.mono)?;
        Some((clock.since(group.after(self.excused(now, replica))), group.since(clock)))
    }

    /// The newest timestamp, and the time that has passed since.
    fn time_of_group(&self, now: Instant) -> Option<Stamp> {
        let (stamp, at) = self.newest?;
        let passed = now.since(at);
        (passed < KNOWN).then(|| stamp.after(passed))
    }

    /// Records the entries of a member's message, after the step in which the replica received them.
    pub(super) fn received<S: Service>(
        &mut self,
        now: Now,
        from: Slot,
        (message, entries): (&Message, &[Entry<S::Command>]),
        replica: &Replica<S>,
    ) {
        self.look(now, from, message, entries);
        if !std::mem::take(&mut self.has_refused) {
            return;
        }
        let clock = replica.clock();
        let ahead = entries.iter().find_map(|entry| match clock.check(now, entry.stamp) {
            Err(Error::TooFarAhead { by }) => Some(by),
            _ => None,
        });
        if let Some(by) = ahead {
            self.refused = Some((from, by, replica.raft().commit()));
        }
    }

    /// Which clock keeps the node from appending entries, if one does.
    pub(super) fn refusal<S: Service>(
        &self,
        now: Now,
        replica: &Replica<S>,
        name: impl Fn(Slot) -> Option<NodeId>,
    ) -> Option<String> {
        let clock = replica.clock();
        if let Err(Error::TooFarAhead { by }) = clock.check(now, clock.last()) {
            return Some(format!(
                "the clock of this node is {} behind the newest timestamp of the group; correct it",
                readable(by)
            ));
        }
        let is_stuck = |commit| replica.raft().commit() <= commit;
        if let Some((slot, by, _)) = self.refused.filter(|(.., commit)| is_stuck(*commit)) {
            return Some(format!(
                "the clock of node {} is {} ahead of this node's clock, so this node refuses its log entries; \
                 correct the clock that is wrong",
                name(slot)?,
                readable(by)
            ));
        }
        None
    }

    /// Which clock is wrong, by how much, and what to do; or that the group holds its time back. `None` if neither is so.
    pub(super) fn trouble<S: Service>(
        &self,
        now: Now,
        replica: &Replica<S>,
        name: impl Fn(Slot) -> Option<NodeId>,
    ) -> Option<String> {
        self.refusal(now, replica, &name).or_else(|| self.lead(now, replica, name))
    }

    /// Says how far this node's clock is ahead of the group's time, if it is.
    fn lead<S: Service>(
        &self,
        now: Now,
        replica: &Replica<S>,
        name: impl Fn(Slot) -> Option<NodeId>,
    ) -> Option<String> {
        if self.excused(now, replica) > Span::ZERO {
            return None;
        }
        // After a pause of this node, messages that waited seem old. So two of them must say the same.
        let lasts = |it: &Fresh| it.ahead_since.is_some_and(|since| it.at >= since.after(LASTS));
        if let Some(fresh) = self.fresh.filter(|it| lasts(it) && !replica.raft().leads())
            && let Some(by) = fresh.ahead(now)
        {
            return Some(format!(
                "the clock of this node is {} ahead of the timestamps of node {}, which leads; if the clocks of \
                 the two differ, correct the wrong one; otherwise the group holds its time back until no lease is held",
                readable(by),
                name(fresh.from)?
            ));
        }
        let held_back = replica.held_back(now);
        (replica.raft().leads() && held_back > Span::ZERO).then(|| {
            format!(
                "the clock of this node is {} ahead of the group's time, because it was set forward, the computer \
                 was restarted, or the last leader had no clock; the group's time follows once no lease is held",
                readable(held_back)
            )
        })
    }

    /// The line to log now, if any: the trouble, at most once a minute. That the time is held back is said once, because it is no fault and may
    /// last for days.
    pub(super) fn line<S: Service>(
        &mut self,
        now: Now,
        replica: &Replica<S>,
        name: impl Fn(Slot) -> Option<NodeId>,
    ) -> Option<String> {
        if now.mono < self.silent_until {
            return None;
        }
        let is_held_back = || replica.held_back(now) > Span::ZERO;
        self.has_said_held_back = self.has_said_held_back && is_held_back();
        let trouble = match self.refusal(now, replica, &name) {
            Some(refusal) => refusal,
            None if self.has_said_held_back => return None,
            None => {
                let lead = self.lead(now, replica, name)?;
                self.has_said_held_back = is_held_back();
                lead
            }
        };
        self.silent_until = now.mono.after(PAUSE);
        Some(trouble)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::{EntryId, Term};
    use quorate::replica::Body;

    #[test]
    fn the_groups_time_is_that_of_the_entry_that_arrived_fastest() {
        let mut clocks = Clocks::default();
        let at = |millis| Instant::ORIGIN.after(Span::millis(millis));
        let mut receive = |arrives: u64, delay: u64| {
            let (term, commit) = (Term::new(1), Index::ZERO);
            let (prev, entries) = (EntryId::ZERO, term);
            let message = Message::Append { term, prev, entries, count: 1, commit, round: 1 };
            let stamp = Stamp::at_millis(1_000_000 + arrives - delay);
            let now = Now { mono: at(arrives), wall: None };
            clocks.look(now, Slot::new(1), &message, &[Entry::<()> { stamp, body: Body::Barrier }]);
            // By how much the group's time seems to be behind.
            let group = clocks.time_of_group(at(arrives + 5)).expect("an entry has shown it");
            Stamp::at_millis(1_000_005 + arrives).since(group).as_millis()
        };
        assert_eq!(receive(1_000, 40), 40);
        assert_eq!(receive(2_000, 10), 10);
        assert_eq!(receive(3_000, 700), 10, "it was under way for longer");
        assert_eq!(receive(63_000, 30), 30, "the leader's clock may have been corrected");
        assert_eq!(clocks.time_of_group(at(1_000_000)), None, "that is long past");
    }
}
