//! Tests of a client that follows the changes of leases.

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
