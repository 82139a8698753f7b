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
mod tests {
    use super::*;
    use crate::service::Service as _;
    use crate::service::lease::table;
    use quorate::hlc::Stamp;
    use quorate::id::{EntryId, Term};
    use quorate::lease::{Command, Name, Table};
    use quorate::time::Span;
    use quorate::{Position, StateMachine};

    fn apply(table: &mut Table, index: u64, millis: u64, command: &Command) {
        let entry = EntryId::new(Term::new(1), Index::new(index));
        table.apply(Position { entry, stamp: Stamp::at_millis(millis) }, command);
    }

    fn grant(table: &mut Table, index: u64, scope: &str) {
        let scope = Name::new(scope).unwrap();
        let acquire = Command::Acquire { scope, holder: scope, duration: Span::secs(1) };
        apply(table, index, 1_000, &acquire);
    }

    /// A table with a lease from each of the entries 1, 2, …
    fn granting(scopes: &[&str]) -> Table {
        let mut table = table();
        (1..).zip(scopes).for_each(|(index, scope)| grant(&mut table, index, scope));
        table
    }

    /// All that a watch returns from a group with the identity 7 whose log ends at entry 10, each with its cursor.
    fn drain(following: &mut Following, table: &Table) -> Vec<String> {
        let mut all = Vec::new();
        for _ in 0..4 {
            let answer = table.answer(&following.query());
            following.take(answer, Some(7), Some(Index::new(10))).unwrap();
            while let Some(watched) = following.pop() {
                let what = match watched {
                    Watched::Event(event) => event.scope.to_string(),
                    Watched::Forgotten(_) => "gap".to_owned(),
                };
                let cursor = Cursor { identity: None, checksum: None, ..following.cursor() };
                all.push(format!("{what} {cursor}"));
            }
        }
        all
    }

    fn after(cursor: &str, table: &Table) -> Vec<String> {
        drain(&mut Following::resume(cursor.parse().unwrap()), table)
    }

    #[test]
    fn a_watch_resumes_inside_an_entry() {
        let mut table = granting(&["a", "b", "c"]);
        apply(&mut table, 4, 60_000, &Command::Expire);
        assert_eq!(after("2", &table), ["c 3", "a 4.1", "b 4.2", "c 4"]);
        assert_eq!(after("4.1@0000000000000007", &table), ["b 4.2", "c 4"]);
        assert!(after("4", &table).is_empty());
        table.group_begins(Index::new(4));
        assert_eq!(after("4.1", &table), ["gap 4"], "the rest of the entry is forgotten");
    }

    #[test]
    fn a_place_of_another_group_is_a_gap() {
        let table = granting(&["a", "b"]);
        for foreign in ["11", "1@0000000000000008", "2.2", "5.1"] {
            assert_eq!(after(foreign, &table), ["gap 0", "a 1", "b 2"], "{foreign}");
        }
        assert!(after("10", &table).is_empty(), "an entry of this group that changed no lease");
    }

    #[test]
    fn a_place_of_another_group_with_the_same_identity_is_a_gap() {
        let (old, mut following) = (granting(&["a", "b"]), Following::new(Index::ZERO));
        drain(&mut following, &old);
        let stored = following.cursor().to_string();
        assert_eq!(stored, "2@0000000000000007-3dfa33e0", "stored cursors stay valid");
        assert!(after(&stored, &old).is_empty());
        assert_eq!(after(&stored, &granting(&["x", "y", "z"])), ["gap 0", "x 1", "y 2", "z 3"]);
        assert_eq!(after("2@0000000000000007", &granting(&["x"])), ["gap 0", "x 1"]);
    }

    #[test]
    fn a_running_watch_notices_a_group_that_was_made_anew() {
        let mut restored = granting(&["a"]);
        restored.group_begins(Index::new(1_000));
        for (new, expected) in [
            (granting(&["x"]), &["gap 0", "x 1"][..]),
            (granting(&["x", "y", "z"]), &["gap 0", "x 1", "y 2", "z 3"]),
            (restored, &["gap 1000"]),
        ] {
            let mut following = Following::new(Index::ZERO);
            assert_eq!(drain(&mut following, &granting(&["a", "b"])), ["a 1", "b 2"]);
            assert_eq!(drain(&mut following, &new), expected);
        }
    }

    #[test]
    fn a_leader_that_has_forgotten_only_what_was_seen_causes_no_gap() {
        let (mut table, mut following) = (granting(&["a", "b"]), Following::new(Index::ZERO));
        assert_eq!(drain(&mut following, &table).len(), 2);
        table.group_begins(Index::new(2));
        assert!(drain(&mut following, &table).is_empty());
        grant(&mut table, 3, "c");
        assert_eq!(drain(&mut following, &table), ["c 3"]);
    }
}
