//! A node says that its wall clock differs from the group's time: in its log and to `quorate status`.

use crate::leases::{acquire, first_of};
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Slot, Term};
use quorate::lease::{Response, Table};
use quorate::raft::Message;
use quorate::replica::{Body, Entry, Header};
use quorate::time::{Instant, Now};
use quorate_host::group::raft::driver::Event;
use quorate_host::service::lease::{Answer, table};
use quorate_host::wire::diagnostics;
use quorate_host::wire::protocol::{Ask, MemberMessage, ReplyBody};
use quorate_kit::drivers::{self, Node, TODAY};
use std::path::Path;

const SECOND: u64 = 1_000_000;

fn at(second: u64) -> Now {
    Now { mono: Instant::from_micros(1 + second * SECOND), ..drivers::at(second * SECOND) }
}

/// The first node of a group.
fn open(folder: &Path, founders: u8) -> Node<Table> {
    Node::open(&first_of(founders, folder), table(), at(0)).expect("an empty folder")
}

/// Node 3 sends this append with one entry, whose stamp is so many milliseconds after [`TODAY`].
fn append(message: Message, millis: u64) -> Vec<Event<Table>> {
    let header = Header { message, early: false, bare: false };
    let stamp = Stamp::at_millis(TODAY / 1_000 + millis);
    let entries = vec![Entry { stamp, body: Body::Barrier }];
    vec![Event::Member(Slot::new(2), MemberMessage { header, entries, chunk: Vec::new() })]
}

/// The node receives the first entry of node 3, which leads in `term`, with a stamp so many milliseconds ahead of its clock.
fn receive(node: &mut Node<Table>, second: u64, term: u64, ahead: u64, commit: u64) {
    let term = Term::new(term);
    let commit = Index::new(commit);
    let prev = EntryId::ZERO;
    let message = Message::Append { term, prev, entries: term, count: 1, commit, round: 1 };
    node.now = at(second);
    node.settle(append(message, second * 1_000 + ahead));
}

/// What the node answers to a status request with this number.
fn status(node: &mut Node<Table>, now: Now, number: u64) -> ReplyBody<Response, Answer> {
    node.now = now;
    node.ask(number, Ask::Status).clone()
}

/// What the node says under this number after a turn at this time, if it has anything to say.
fn said(node: &mut Node<Table>, now: Now, number: u64) -> Option<String> {
    status(node, now, 1);
    match status(node, now, number) {
        ReplyBody::Busy(text) => Some(text),
        _ => None,
    }
}

#[test]
fn a_node_whose_clock_stays_behind_the_groups_time_says_so_once_a_minute() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), 3);
    receive(&mut node, 1, 1, 5_000, 1); // Committed entries are accepted whatever their timestamp.
    assert_eq!(said(&mut node, at(1), diagnostics::NUMBER), None, "it has not lasted yet");
    let trouble = said(&mut node, at(4), diagnostics::NUMBER).expect("it has trouble");
    assert!(trouble.contains("ms behind the group's time; correct it"), "{trouble}");
    assert_eq!(node.effects.warnings, [trouble], "and it is logged");
    assert!(
        matches!(status(&mut node, at(4), 1), ReplyBody::Status(_)),
        "older clients ask for the status"
    );
    for (second, lines) in [(30, 1), (65, 2)] {
        status(&mut node, at(second), 1);
        assert_eq!(node.effects.warnings.len(), lines, "{:?}", node.effects.warnings);
    }
}

#[test]
fn a_follower_that_has_heard_only_old_entries_does_not_blame_its_clock() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), 3);
    let hour_later = |second: u64| Now { wall: at(3_600 + second).wall, ..at(second) };
    let term = Term::new(1);
    let commit = Index::new(1);
    let message =
        Message::Append { term, prev: EntryId::ZERO, entries: term, count: 1, commit, round: 1 };
    node.now = hour_later(1);
    node.settle(append(message, 0));
    assert_eq!(said(&mut node, hour_later(4), diagnostics::NUMBER), None);
    assert!(node.effects.warnings.is_empty(), "{:?}", node.effects.warnings);
}

#[test]
fn a_follower_whose_clock_is_ahead_of_the_leaders_new_timestamps_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), 3);
    let mut receive = |second: u64, index: u64, commit: u64, set_forward: u64| {
        let term = Term::new(1);
        let before = index - 1;
        let prev = if before == 0 { EntryId::ZERO } else { EntryId::new(term, Index::new(before)) };
        let commit = Index::new(commit);
        let message = Message::Append { term, prev, entries: term, count: 1, commit, round: index };
        node.now = Now { wall: at(second + set_forward).wall, ..at(second) };
        node.settle(append(message, second * 1_000));
        std::mem::take(&mut node.effects.warnings)
    };
    assert!(receive(1, 1, 0, 3_600).is_empty(), "it may have waited in this node's queue");
    assert!(receive(9, 2, 2, 3_600).is_empty(), "it was committed, and may be old");
    let lines = receive(10, 3, 2, 3_600);
    assert!(lines[0].contains("s ahead of the group's time"), "{lines:?}");
    assert!(receive(80, 4, 3, 0).is_empty(), "it was corrected");
}

#[test]
fn a_leader_says_so_while_its_timestamps_do_not_follow_a_clock_that_was_set_forward() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), 1);
    node.elect();
    node.now = at(4);
    let granted = acquire(&mut node, "db");
    assert!(matches!(granted, ReplyBody::Done(Response::Granted { .. })), "{granted:?}");
    assert!(
        matches!(status(&mut node, at(4), diagnostics::NUMBER), ReplyBody::Status(_)),
        "all is well"
    );

    let hour_ahead = |second: u64| Now { wall: at(3_600 + second).wall, ..at(second) };
    assert_eq!(said(&mut node, hour_ahead(5), diagnostics::NUMBER), None, "it has not lasted yet");
    let trouble = said(&mut node, hour_ahead(8), diagnostics::NUMBER).expect("it has trouble");
    assert!(trouble.contains("is 3599 s ahead of the group's time"), "{trouble}");
    assert_eq!(node.effects.warnings, [trouble]);

    let time = said(&mut node, hour_ahead(8), diagnostics::TIME).expect("it tells the time");
    assert!(time.parse::<u64>().unwrap().abs_diff(TODAY / 1_000 + 8_000) <= 250, "{time}");
    status(&mut node, hour_ahead(80), 1);
    assert_eq!(node.effects.warnings.len(), 1, "it may be no fault, so it is said once");
}
