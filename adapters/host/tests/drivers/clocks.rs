//! A node names the clock that keeps its group from working: in its log and to `quorate status`.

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

#[test]
fn a_node_that_refuses_a_leaders_entries_names_its_clock_and_the_difference() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), 3);
    assert!(
        matches!(status(&mut node, at(0), diagnostics::NUMBER), ReplyBody::Status(_)),
        "no trouble yet"
    );

    receive(&mut node, 1, 1, 3_600_000, 0);
    let ReplyBody::Busy(trouble) = status(&mut node, at(1), diagnostics::NUMBER) else {
        panic!("it has trouble")
    };
    assert!(trouble.contains("clock of node 3 is 3600 s ahead"), "{trouble}");
    assert!(
        matches!(status(&mut node, at(1), 1), ReplyBody::Status(_)),
        "older clients ask for the status"
    );
    assert_eq!(node.effects.warnings, [trouble], "and it is logged");

    receive(&mut node, 2, 2, 3_599_000, 0);
    assert_eq!(node.effects.warnings.len(), 1, "at most once a minute");
    receive(&mut node, 62, 3, 3_540_000, 0);
    assert_eq!(node.effects.warnings.len(), 2, "{:?}", node.effects.warnings);

    receive(&mut node, 63, 4, 10, 1);
    assert!(
        matches!(status(&mut node, at(63), diagnostics::NUMBER), ReplyBody::Status(_)),
        "the group commits"
    );
}

#[test]
fn a_node_whose_clock_is_behind_the_groups_time_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), 3);
    receive(&mut node, 1, 1, 5_000, 1); // Committed entries are accepted whatever their timestamp.
    let ReplyBody::Busy(trouble) = status(&mut node, at(1), diagnostics::NUMBER) else {
        panic!("it has trouble")
    };
    assert!(trouble.contains("clock of this node is 5000 ms behind"), "{trouble}");
    assert!(
        matches!(status(&mut node, at(7), diagnostics::NUMBER), ReplyBody::Status(_)),
        "it has caught up"
    );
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
    assert!(
        lines[0].contains("is 3600 s ahead of the timestamps of node 3, which leads"),
        "{lines:?}"
    );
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

    let hour_ahead = Now { wall: at(3_605).wall, ..at(5) };
    let ReplyBody::Busy(trouble) = status(&mut node, hour_ahead, diagnostics::NUMBER) else {
        panic!("it has trouble")
    };
    assert!(trouble.contains("is 3599 s ahead of the group's time"), "{trouble}");
    assert_eq!(node.effects.warnings, [trouble]);
}
