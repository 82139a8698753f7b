//! The lines of one session.
//!
//! A client has thousands of sessions, and most of its time is spent waiting for their memory. So the line in use and the request under way
//! are inside the session, and only the others are on the heap.

use super::lines::LineId;
use super::multiplex::Pending;
use std::collections::VecDeque;

/// How many of a session's last requests to a node can be answered. It has one under way; the others are earlier attempts.
const REPLIES: usize = 16;

/// A reply that has come while the session did not listen to its node.
pub(super) struct Late {
    pub(super) number: u64,
    pub(super) body: Vec<u8>,
}

/// A session's use of a line.
pub(super) struct Seat {
    pub(super) node: u8,
    pub(super) line: LineId,
    /// Whether the session still has to learn which node it has reached.
    pub(super) is_new: bool,
    /// The requests whose replies a shared line awaits.
    newest: Option<Pending>,
    earlier: VecDeque<Pending>,
    pub(super) late: VecDeque<Late>,
}

impl Seat {
    pub(super) const fn new(node: u8, line: LineId) -> Self {
        let earlier = VecDeque::new();
        Self { node, line, is_new: true, newest: None, earlier, late: VecDeque::new() }
    }

    /// Returns the request that is given up for this one.
    pub(super) fn note_sent(&mut self, request: Pending) -> Option<Pending> {
        self.earlier.extend(self.newest.replace(request));
        if self.earlier.len() < REPLIES { None } else { self.earlier.pop_front() }
    }

    pub(super) fn note_answered(&mut self, request: Pending) {
        if self.newest.take_if(|it| *it == request).is_none() {
            self.earlier.retain(|it| *it != request);
        }
    }

    pub(super) fn unanswered(&self) -> impl Iterator<Item = Pending> {
        self.earlier.iter().copied().chain(self.newest)
    }

    pub(super) fn keep_late(&mut self, reply: Late) {
        if self.late.len() >= REPLIES {
            self.late.pop_front();
        }
        self.late.push_back(reply);
    }
}

/// At most one seat for each node.
pub(super) struct Seats {
    used_last: Option<Seat>,
    others: Vec<Seat>,
}

impl Seats {
    pub(super) const NONE: Self = Self { used_last: None, others: Vec::new() };

    pub(super) fn iter(&self) -> impl Iterator<Item = &Seat> {
        self.used_last.iter().chain(&self.others)
    }

    pub(super) fn get(&self, node: u8) -> Option<&Seat> {
        self.iter().find(|it| it.node == node)
    }

    /// Also makes it the one that was used last.
    pub(super) fn get_mut(&mut self, node: u8) -> Option<&mut Seat> {
        if self.used_last.as_ref().is_none_or(|it| it.node != node) {
            let seat = self.remove(node)?;
            self.add(seat);
        }
        self.used_last.as_mut()
    }

    pub(super) fn add(&mut self, seat: Seat) {
        self.others.extend(self.used_last.replace(seat));
    }

    pub(super) fn remove(&mut self, node: u8) -> Option<Seat> {
        self.used_last.take_if(|it| it.node == node).or_else(|| {
            let at = self.others.iter().position(|it| it.node == node)?;
            Some(self.others.swap_remove(at))
        })
    }
}
