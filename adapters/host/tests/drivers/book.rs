//! The address book follows the log before anything is committed, and ignores older hints.

use crate::leases::first_of;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Incarnation, Index, NodeId, Slot, Term};
use quorate::lease::{Command, Table};
use quorate::membership::Address;
use quorate::membership::roster::{self, MemberId};
use quorate::raft::Message;
use quorate::replica::{Body, Entry, Header};
use quorate_host::group::raft::driver::Event;
use quorate_host::service::lease::table;
use quorate_host::wire::address_book::Book;
use quorate_host::wire::protocol::{MemberMessage, Welcome};
use quorate_kit::drivers::{Node, TODAY, at};
use std::path::Path;

/// Node 1, one of three founders, at slot 0.
fn open(folder: &Path) -> Node<Table> {
    Node::open(&first_of(3, folder), table(), at(1)).expect("an undamaged disk")
}

fn member_id(node: u64, incarnation: u64) -> MemberId {
    MemberId { node: NodeId::new(node), incarnation: Incarnation::new(incarnation) }
}

fn admit(id: MemberId, slot: u8) -> roster::Command {
    roster::Command::Admit {
        life: id,
        address: Address::default(),
        slot: Slot::new(slot),
        replaces: None,
    }
}

/// A leader's uncommitted entries, after one of term 1.
fn append(term: u64, prev: u64, bodies: Vec<Body<Command>>) -> MemberMessage<Command> {
    let term = Term::new(term);
    let count = bodies.len() as u32;
    let before = if prev == 0 { Term::new(0) } else { Term::new(1) };
    let prev = EntryId::new(before, Index::new(prev));
    let entries = (TODAY / 1_000 + prev.index.number()..).zip(bodies);
    let entries = entries.map(|(at, body)| Entry { stamp: Stamp::at_millis(at), body }).collect();
    let message =
        Message::Append { term, prev, entries: term, count, commit: Index::ZERO, round: 1 };
    let header = Header { message, early: false, bare: false };
    MemberMessage { header, entries, chunk: Vec::new() }
}

/// Passes a message to the driver, and performs the tasks for the disk.
fn hear(node: &mut Node<Table>, from: u8, message: MemberMessage<Command>) {
    node.take(vec![Event::Member(Slot::new(from), message)]);
    node.write();
}

fn identify(book: &Book, from: MemberId, since: u64) -> Result<Slot, Welcome> {
    book.identify(from, Index::new(since), (NodeId::new(1), None))
}

#[test]
fn the_member_at_a_slot_is_the_one_in_the_log_committed_or_not() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path());
    assert_eq!(
        identify(node.driver.book(), member_id(3, 11), 0),
        Ok(Slot::new(2)),
        "a founder's first connection"
    );
    let slot = Slot::new(3);
    let since = Index::new(3);
    let commands = [
        admit(member_id(3, 10), 2),
        admit(member_id(4, 5), 3),
        roster::Command::Dismiss(member_id(4, 5)),
        roster::Command::Vacate { slot, since },
        admit(member_id(5, 6), 3),
    ];
    let bodies = std::iter::once(Body::Barrier).chain(commands.map(Body::Roster)).collect();
    hear(&mut node, 1, append(1, 0, bodies));
    let check_book = |book: &Book, when: &str| {
        let known = Incarnation::new(10);
        assert_eq!(
            identify(book, member_id(3, 11), 0),
            Err(Welcome::OtherLife { known }),
            "{when}"
        );
        assert_eq!(identify(book, member_id(4, 5), 3), Err(Welcome::NotAMember), "{when}");
        assert_eq!(identify(book, member_id(5, 6), 6), Ok(slot), "{when}");
    };
    assert_eq!(node.driver.replica().applied().entry.index, Index::ZERO);
    check_book(node.driver.book(), "while it runs");

    drop(node);
    std::fs::remove_file(folder.path().join("data/members")).unwrap();
    let mut node = open(folder.path());
    check_book(node.store.book(), "restarted without hints");

    hear(&mut node, 2, append(2, 1, vec![Body::Barrier]));
    assert_eq!(
        identify(node.driver.book(), member_id(5, 6), 6),
        Err(Welcome::NotAMember),
        "its entry was replaced"
    );
}
