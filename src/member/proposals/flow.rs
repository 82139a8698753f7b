//! How many proposals a follower may have under way. Two queues can hold them up, and each has a [`Window`].
//!
//! | queue | its round trip ends | it may last |
//! |---|---|---|
//! | of the link to the leader | when the leader answers an offer | as long as on any link, because answers to heartbeats wait in it |
//! | in front of the leader's log | when the follower applies the proposal | for three syncs more. Clients wait in it |
//!
//! **Rejected design:** *one window.* A proposal waits for up to two syncs of others before its own. That looks like a full link.

use super::queue::Queue;
use crate::pace::Window;
use crate::time::{Instant, Span};

/// A proposal may wait for a sync of the leader, for one of the followers, and for room in the leader's own window.
const SYNCS: u64 = 3;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Flow {
    link: Window,
    /// The leader has said that it has the proposals before this one.
    arrived: u64,
    log: Window,
}

impl Flow {
    pub(super) const NEW: Self = Self { link: Window::NEW, arrived: 0, log: Window::NEW };

    /// The bytes before `end` that may not have reached the leader.
    fn on_link(&self, queue: &Queue, end: u64) -> usize {
        queue.bytes(self.arrived.max(queue.oldest()), end).len()
    }

    /// Whether an offer may begin with this number.
    pub(super) fn has_room(&self, queue: &Queue, next: u64) -> bool {
        self.on_link(queue, next) < self.link.bytes() as usize
            && queue.bytes(queue.oldest(), next).len() < self.log.bytes() as usize
    }

    /// The most bytes of an offer.
    pub(super) fn piece(&self) -> u32 {
        self.link.piece().min(self.log.piece())
    }

    /// Proposals that all fit the window of the link need no answer.
    pub(super) fn needs_answers(&self, queue: &Queue) -> bool {
        self.on_link(queue, queue.end()) >= self.link.bytes() as usize
    }

    /// An offer is sent that ends with this number.
    pub(super) const fn sent(&mut self, now: Instant, last: u64, wants_answer: bool) {
        self.log.sent(now, last);
        if wants_answer {
            self.link.sent(now, last);
        }
    }

    /// The leader has the proposals before this number.
    pub(super) fn arrive(&mut self, now: Instant, queue: &Queue, end: u64, timeout: Span) {
        self.link.delivered(now, self.on_link(queue, end) as u64, timeout);
        self.link.answered(now, end.saturating_sub(1), timeout);
        self.arrived = self.arrived.max(end);
    }

    /// The proposals are sent again from this number on.
    pub(super) fn rewind(&mut self, next: u64) {
        self.arrived = next;
        self.link.lost();
        self.log.lost();
    }

    /// The proposals up to `last` are applied. The new ones have so many bytes, if others wait for their room. Returns as [`Window::answered`].
    pub(super) fn apply(
        &mut self,
        now: Instant,
        last: u64,
        bytes: Option<u64>,
        timeout: Span,
    ) -> Option<Span> {
        // The fastest proposal has taken one sync, and a round trip each of its offer and its entry.
        let sync = self.log.shortest().minus(self.link.shortest().times(2));
        let earlier = self.log.discount(now, sync.times(SYNCS));
        if let Some(bytes) = bytes {
            self.log.delivered(earlier, bytes, timeout);
        }
        self.log.answered(earlier, last, timeout).map(|it| it.plus(now.since(earlier)))
    }
}
