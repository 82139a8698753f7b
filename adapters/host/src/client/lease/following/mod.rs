//! A watch, without its requests.
//!
//! **The rule**: a watch continues after an entry only if the group shows the changes of that entry again. So each query begins one
//! entry earlier. A group that was made anew does not have them: then the watch says so, and begins with the group's first change.

use super::cursor::checksum;
use super::{Cursor, Watched};
use crate::client::session::{Failure, KnownGroup};
use crate::service::lease::{Answer, Query};
use quorate::id::Index;
use quorate::lease::{Compacted, Event};
use std::collections::VecDeque;

/// The state of a watch: how far it has come, and what it has not returned yet.
#[derive(Clone, Debug)]
pub struct Following {
    /// The place after the last change that was received.
    received: Cursor,
    /// The place after the last change that was returned.
    returned: Cursor,
    /// Whether that is still the place that the user gave.
    is_given: bool,
    next: Asks,
    /// The changes of one answer, each with the place after it.
    heard: VecDeque<(Watched, Cursor)>,
}

/// What the next query asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Asks {
    /// The changes of the last entry, and later ones.
    Again,
    /// Only later changes, because the group has forgotten those of the last entry.
    Later,
    /// All changes, because the place is not one of this group.
    Anew,
}

impl Following {
    /// A watch of the changes after this log index.
    #[must_use]
    pub const fn new(after: Index) -> Self {
        Self::resume(Cursor::after(after))
    }

    /// A watch of the changes after this place.
    #[must_use]
    pub const fn resume(after: Cursor) -> Self {
        let (is_given, next) = (true, Asks::Again);
        Self { received: after, returned: after, is_given, next, heard: VecDeque::new() }
    }

    /// The next change that was received.
    pub fn pop(&mut self) -> Option<Watched> {
        let (watched, cursor) = self.heard.pop_front()?;
        self.returned = cursor;
        Some(watched)
    }

    /// The place after what [`pop`](Self::pop) has returned.
    #[must_use]
    pub const fn cursor(&self) -> Cursor {
        self.returned
    }

    /// The query to send when [`pop`](Self::pop) returns nothing.
    #[must_use]
    pub const fn query(&self) -> Query {
        let after = match self.next {
            Asks::Again => Index::new(self.received.index.number().saturating_sub(1)),
            Asks::Later => self.received.index,
            Asks::Anew => Index::ZERO,
        };
        Query::Watch { after }
    }

    /// Handles the answer to that query, and trusts that the place at which the watch began is one of this group. Returns whether
    /// there were changes.
    ///
    /// # Errors
    /// [`Failure::Refused`], if this is no answer to the query.
    pub fn hear(&mut self, answer: Answer) -> Result<bool, Failure> {
        self.take(answer, None, Some(self.received.index))
    }

    /// Like [`hear`](Self::hear), and checks the place at which the watch began against what its client knows of the group.
    ///
    /// # Errors
    /// As [`hear`](Self::hear).
    pub fn hear_from(&mut self, answer: Answer, group: &KnownGroup) -> Result<bool, Failure> {
        self.take(answer, group.identity(), group.log_end())
    }

    fn take(
        &mut self,
        answer: Answer,
        identity: Option<u64>,
        log_end: Option<Index>,
    ) -> Result<bool, Failure> {
        let Cursor { index, seen, identity: given, .. } = self.received;
        let is_foreign =
            self.is_given && given.zip(identity).is_some_and(|(given, own)| given != own);
        let asked = std::mem::replace(&mut self.next, Asks::Again);
        match (asked, answer) {
            (_, Answer::Leases(_) | Answer::Lease(_)) => {
                self.next = asked;
                return Err(Failure::nonsense());
            }
            (Asks::Again, _) if is_foreign => self.next = Asks::Anew,
            (Asks::Again, Answer::Events(events)) if !self.fits(&events, log_end) => {
                self.next = Asks::Anew;
            }
            // The floor in an answer is the group's last change. If that is the last one seen, nothing is missing.
            (Asks::Again, Answer::Forgotten(it)) if seen.is_none() && index > Index::ZERO => {
                self.next = if it.floor == index { Asks::Again } else { Asks::Later };
            }
            (_, Answer::Forgotten(compacted)) => self.add_gap(compacted, identity),
            (Asks::Anew, Answer::Events(events)) => {
                self.add_gap(Compacted { floor: Index::ZERO }, identity);
                self.add(&events, identity);
            }
            (_, Answer::Events(events)) => self.add(&events, identity),
        }
        Ok(!self.heard.is_empty())
    }

    /// Whether the changes from the last entry on agree with what the watch has seen.
    fn fits(&self, events: &[Event], log_end: Option<Index>) -> bool {
        let Cursor { index, seen, checksum: expected, .. } = self.received;
        let mut again = events.iter().take_while(|it| it.index == index);
        let last = match seen {
            Some(seen) => again.nth(seen.saturating_sub(1)),
            None => again.last(),
        };
        match last {
            Some(last) => expected.is_none_or(|expected| expected == checksum(last)),
            None if index == Index::ZERO => true,
            // A user may give the index of any entry, also of one that changed no lease.
            None if self.is_given && self.received == Cursor::after(index) => {
                !events.is_empty() || Some(index) <= log_end
            }
            None => false,
        }
    }

    /// Adds the changes that were not received before.
    fn add(&mut self, events: &[Event], identity: Option<u64>) {
        let from = self.received;
        for entry in events.chunk_by(|one, next| one.index == next.index) {
            for (event, count) in entry.iter().zip(1..) {
                if (event.index, count) > (from.index, from.seen.unwrap_or(usize::MAX)) {
                    let seen = (count < entry.len()).then_some(count);
                    let checksum = Some(checksum(event));
                    self.received = Cursor { index: event.index, seen, identity, checksum };
                    self.is_given = false;
                    self.heard.push_back((Watched::Event(*event), self.received));
                }
            }
        }
    }

    fn add_gap(&mut self, compacted: Compacted, identity: Option<u64>) {
        self.received = Cursor { identity, ..Cursor::after(compacted.floor) };
        self.is_given = false;
        self.heard.push_back((Watched::Forgotten(compacted), self.received));
    }
}

#[cfg(test)]
mod tests;
