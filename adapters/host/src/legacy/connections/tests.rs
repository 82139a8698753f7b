//! Tests of the table of connections.

use super::*;
use crate::storage::open_files::files_within;
use crate::wire::address_book::{Entry, Page};
use quorate::id::Slot;
use quorate::id::{Incarnation, Index, NodeId};
use quorate::membership::roster::MemberId;

fn member(slot: u8, node: u64) -> Peer {
    let (node, incarnation) = (NodeId::new(node), Incarnation::new(7));
    Peer::Member(Slot::new(slot), MemberId { node, incarnation })
}

// The slot of node 2 is given to node 9 while node 2 is still connected.
#[test]
fn a_removed_member_is_disconnected_although_another_has_its_slot() {
    let (table, ended) = (ConnectionTable::with_files(usize::MAX), Ended::default());
    for (number, peer) in [(1, member(1, 2)), (2, member(2, 3))] {
        assert!(table.enter(number, ended.of(number)) && table.identify(number, peer));
    }
    let entry = |node| Entry {
        node: NodeId::new(node),
        incarnation: Some(Incarnation::new(7)),
        since: Index::new(node),
        address: String::new(),
        leaves: false,
    };
    let me = MemberId { node: NodeId::new(1), incarnation: Incarnation::new(7) };
    let members = [(Slot::new(1), entry(9)), (Slot::new(2), entry(3))].into();
    let page = Page { members, ..Page::default() };
    let book = Book::new((me, Slot::new(0), Index::ZERO), Default::default(), [].into(), page);
    table.close_removed(&book);
    assert_eq!(ended.all(), [(1, Ending::AtOnce)], "messages of node 2 are no longer accepted");
}

/// Records how connections are closed, by number.
#[derive(Clone, Default)]
struct Ended(Arc<Mutex<Vec<(u64, Ending)>>>);

impl Ended {
    fn of(&self, number: u64) -> impl FnOnce() -> End {
        let ended = self.clone();
        move || Box::new(move |how| ended.0.lock().unwrap().push((number, how)))
    }

    fn all(&self) -> Vec<(u64, Ending)> {
        self.0.lock().unwrap().clone()
    }
}

#[test]
fn clients_leave_room_for_members() {
    let (table, ended) = (ConnectionTable::with_files(usize::MAX), Ended::default());
    let clients = (0..CONNECTIONS as u64)
        .filter(|&n| table.enter(n, ended.of(n)) && table.identify(n, Peer::Client));
    assert_eq!(clients.count(), CLIENTS);
    assert!(!table.has_room());
    table.leave(CONNECTIONS as u64 - 1);
    let number = CONNECTIONS as u64;
    assert!(table.enter(number, ended.of(number)));
    assert!(table.identify(number, member(1, 2)));
    let more = number + 1;
    assert!(!table.enter(more, || unreachable!()), "the table is full");
    assert_eq!(ended.all(), []);
}

#[test]
fn connections_leave_files_for_the_disk_and_for_members() {
    assert_eq!([64, 256, 1_024].map(files_within), [32, 192, 960]);
    let (table, ended) = (ConnectionTable::with_files(192), Ended::default());
    let clients =
        (0..300).filter(|&n| table.enter(n, ended.of(n)) && table.identify(n, Peer::Client));
    assert_eq!(clients.count(), 152);
    assert_eq!((0..300).filter(|&n| table.enter(1_000 + n, ended.of(n))).count(), 0);
    table.leave(0);
    assert!(table.enter(0, ended.of(0)) && table.identify(0, member(1, 2)));
}

#[test]
fn a_peer_that_says_nothing_keeps_no_member_out() {
    let (table, ended) = (ConnectionTable::with_files(3), Ended::default());
    assert!(table.enter(1, ended.of(1)) && table.identify(1, member(1, 2)));
    assert!(table.make_room() && table.enter(2, ended.of(2)));
    assert!(table.make_room() && table.enter(3, ended.of(3)));
    assert!(!table.make_room(), "the table is full");
    assert_eq!(ended.all(), [(2, Ending::AtOnce)]);
    table.leave(2);
    assert!(table.make_room() && table.enter(4, ended.of(4)));
    assert!(table.identify(4, member(2, 3)));
}

#[test]
fn a_new_connection_of_a_member_replaces_the_former_one() {
    let (table, ended) = (ConnectionTable::with_files(usize::MAX), Ended::default());
    for number in [1, 2] {
        assert!(table.enter(number, ended.of(number)));
        assert!(table.identify(number, member(1, 2)));
    }
    assert_eq!(ended.all(), [(1, Ending::AtOnce)]);
}

#[test]
fn closing_the_table_lets_clients_have_their_replies_and_refuses_new_connections() {
    let (table, ended) = (ConnectionTable::with_files(usize::MAX), Ended::default());
    for (number, peer) in [(1, Peer::Client), (2, member(1, 2))] {
        assert!(table.enter(number, ended.of(number)) && table.identify(number, peer));
    }
    table.close();
    assert_eq!(ended.all(), [(1, Ending::Politely), (2, Ending::AtOnce)]);
    assert!(table.is_closed() && !table.has_room() && !table.enter(3, || unreachable!()));
    assert!(!table.identify(1, Peer::Client));
    table.disconnect(1);
    assert_eq!(ended.all().len(), 2, "each is closed once");
}
