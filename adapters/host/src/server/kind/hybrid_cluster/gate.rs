//! Lets only a few groups begin work for their councils at a time.
//!
//! A critical command costs each member about a millisecond of signatures. If hundreds of groups began at once, all of them would miss
//! their timeouts, and each would change its primary, which costs more. So a group that starts, or that gets a critical command while it
//! is idle, waits in line. A group whose other members have begun does not wait.

use quorate::id::GroupId;
use quorate::time::{Instant, Span};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// How many groups are admitted at a time.
const AT_ONCE: usize = 24;

pub(super) struct Gate {
    line: VecDeque<GroupId>,
    in_line: BTreeSet<GroupId>,
    /// Until when each admitted group counts. One without a quorum must not stop the others.
    admitted: BTreeMap<GroupId, Instant>,
    patience: Span,
}

impl Gate {
    pub(super) const fn new(patience: Span) -> Self {
        Self {
            line: VecDeque::new(),
            in_line: BTreeSet::new(),
            admitted: BTreeMap::new(),
            patience,
        }
    }

    pub(super) fn join(&mut self, group: GroupId) {
        if self.in_line.insert(group) {
            self.line.push_back(group);
        }
    }

    /// The group has no more work.
    pub(super) fn leave(&mut self, group: GroupId) {
        self.admitted.remove(&group);
    }

    /// Admits the next group, if there is room.
    pub(super) fn admit(&mut self, now: Instant) -> Option<GroupId> {
        self.deadline().filter(|at| *at <= now)?;
        self.admitted.retain(|_, until| now < *until);
        let group = self.line.pop_front()?;
        self.in_line.remove(&group);
        self.admitted.insert(group, now.after(self.patience));
        Some(group)
    }

    /// When the next group is admitted at the latest.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.line.front()?;
        if self.admitted.len() < AT_ONCE {
            Some(Instant::ORIGIN)
        } else {
            self.admitted.values().min().copied()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_waits_until_an_earlier_one_is_done_or_has_had_its_time() {
        let (mut gate, now) = (Gate::new(Span::secs(1)), Instant::ORIGIN);
        (1..=100).chain([1]).for_each(|it| gate.join(GroupId::new(it)));
        let admit = |gate: &mut Gate, now| std::iter::from_fn(|| gate.admit(now)).count();
        assert_eq!(
            (admit(&mut gate, now), gate.deadline()),
            (AT_ONCE, Some(now.after(Span::secs(1))))
        );
        gate.leave(GroupId::new(2));
        assert_eq!(admit(&mut gate, now), 1);
        assert_eq!(admit(&mut gate, now.after(Span::secs(1))), AT_ONCE);
        assert_eq!(gate.line.len(), 99 - 2 * AT_ONCE);
    }
}
