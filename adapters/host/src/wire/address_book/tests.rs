//! Tests of the address book.

use super::*;

fn member_id(node: u64, incarnation: u64) -> MemberId {
    MemberId { node: NodeId::new(node), incarnation: Incarnation::new(incarnation) }
}

fn entry(node: u64, incarnation: Option<u64>, since: u64) -> Entry {
    Entry {
        node: NodeId::new(node),
        incarnation: incarnation.map(Incarnation::new),
        since: Index::new(since),
        address: format!("10.0.0.{node}:7000"),
        leaves: false,
    }
}

/// The book of founder 1. It knows founder 2 with incarnation 10, founder 3 by its node number only, and
/// node 4 since entry 20.
fn book() -> Book {
    let entries =
        [entry(1, Some(10), 2), entry(2, Some(10), 3), entry(3, None, 0), entry(4, Some(50), 20)];
    let slots = (0..).map(Slot::new);
    let page = Page {
        as_of: Index::new(30),
        belong: Members::first(4),
        members: slots.zip(entries).collect(),
    };
    let me = (member_id(1, 10), Slot::new(0), Index::ZERO);
    Book::new(me, Address::default(), BTreeMap::new(), page)
}

fn change(book: &mut Book, change: impl FnOnce(&mut Page)) {
    change(&mut book.page);
    book.members.page = book.page.for_gate();
}

fn identify(book: &Book, from: MemberId, since: u64) -> Result<Slot, Welcome> {
    book.identify(from, Index::new(since), (NodeId::new(1), Some(Incarnation::new(10))))
}

#[test]
fn a_member_is_identified_by_its_incarnation() {
    let book = book();
    assert_eq!(identify(&book, member_id(2, 10), 0), Ok(Slot::new(1)));
    assert_eq!(identify(&book, member_id(4, 50), 20), Ok(Slot::new(3)));
    assert_eq!(
        identify(&book, member_id(3, 77), 0),
        Ok(Slot::new(2)),
        "a founder's first connection"
    );
    let known = |it| Err(Welcome::OtherLife { known: Incarnation::new(it) });
    assert_eq!(identify(&book, member_id(2, 11), 0), known(10), "it has lost its disk");
    let by = Incarnation::new(50);
    assert_eq!(identify(&book, member_id(4, 49), 20), Err(Welcome::Outlived { by }));
}

#[test]
fn a_removed_member_is_refused_as_departed_and_an_unknown_one_as_no_member() {
    let mut book = book();
    assert_eq!(
        identify(&book, member_id(5, 60), 25),
        Err(Welcome::Departed),
        "it had a slot and lost it"
    );
    assert_eq!(
        identify(&book, member_id(5, 60), 31),
        Err(Welcome::NotAMember),
        "its entry is not known here"
    );
    assert_eq!(identify(&book, member_id(9, 60), 0), Err(Welcome::Departed), "a former founder");
    let leaves = |entry: &mut Entry| entry.leaves = true;
    change(&mut book, |page| page.members.get_mut(&Slot::new(3)).into_iter().for_each(leaves));
    assert_eq!(
        identify(&book, member_id(4, 50), 20),
        Ok(Slot::new(3)),
        "it still belongs to the group"
    );
    change(&mut book, |page| page.belong = Members::first(3));
    assert_eq!(identify(&book, member_id(4, 50), 20), Err(Welcome::Departed));
    assert_eq!(book.others().map(|(slot, _)| slot.number()).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn an_incarnation_that_is_being_replaced_is_accepted_until_it_has_left() {
    let mut book = book();
    change(&mut book, |page| {
        page.members.get_mut(&Slot::new(3)).into_iter().for_each(|old| old.leaves = true)
    });
    change(&mut book, |page| drop(page.members.insert(Slot::new(4), entry(4, Some(60), 25))));
    assert_eq!(identify(&book, member_id(4, 50), 20), Ok(Slot::new(3)), "its vote may be needed");
    assert_eq!(identify(&book, member_id(4, 60), 25), Ok(Slot::new(4)));
    change(&mut book, |page| page.belong = Members::first(3).with(Slot::new(4)));
    let by = Incarnation::new(60);
    assert_eq!(identify(&book, member_id(4, 50), 20), Err(Welcome::Outlived { by }));
}

#[test]
fn the_next_owner_of_a_slot_is_accepted_before_the_removal_of_the_last_one_is_applied() {
    let (mut book, slot, since) = (book(), Slot::new(3), Index::new(35));
    assert_eq!(book.members.newer_member(slot, since, true), None, "node 4 stays");
    change(&mut book, |page| {
        page.members.get_mut(&slot).into_iter().for_each(|old| old.leaves = true)
    });
    assert_eq!(book.members.newer_member(slot, since, true), Some(slot));
    assert_eq!(book.members.newer_member(slot, since, false), None, "it may be of another group");
}

#[test]
fn a_connection_meant_for_another_node_or_incarnation_is_refused() {
    let (book, from) = (book(), member_id(2, 10));
    let other = Err(Welcome::NotThatNode { life: member_id(1, 10) });
    let identify = |node, it: Option<u64>| {
        book.identify(from, Index::ZERO, (NodeId::new(node), it.map(Incarnation::new)))
    };
    assert_eq!((identify(1, Some(9)), identify(2, None)), (other.clone(), other));
    assert_eq!(identify(1, None), Ok(Slot::new(1)));
}

#[test]
fn a_socket_address_survives_the_form_of_the_roster() {
    for text in ["127.0.0.1:7001", "[::1]:80", "[fe80::1%3]:9", "10.1.2.3:65535"] {
        let socket: SocketAddr = text.parse().unwrap();
        assert_eq!(socket_of(address_of(socket)), socket);
    }
}
