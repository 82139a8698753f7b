//! The address book follows the log before anything is committed, and ignores older hints.

use quorate::hlc::Stamp;
use quorate::id::{EntryId, Incarnation, Index, NodeId, Slot, Term};
use quorate::lease::{Command, Table};
use quorate::membership::Address;
use quorate::membership::roster::{self, MemberId};
use quorate::raft::Message;
use quorate::replica::{Body, Entry, Header};
use quorate::time::{Instant, Now, Wall};
use quorate_host::config::Config;
use quorate_host::group::raft::driver::{Driver, Event, Io};
use quorate_host::service::lease::table;
use quorate_host::storage::store::{self, Store, Task};
use quorate_host::wire::address_book::Book;
use quorate_host::wire::protocol::{MemberMessage, Welcome};
use std::path::Path;
use std::sync::Arc;

/// A time in 2026, in milliseconds.
const TODAY: u64 = 1_790_000_000_000;

#[derive(Default)]
struct Disk(Vec<Task>);

impl Io for Disk {
    fn send(&mut self, _: Slot, _: &Arc<[u8]>) {}
    fn reply(&mut self, _: u64, _: Vec<u8>) {}
    fn disk(&mut self, task: Task) {
        self.0.push(task);
    }
    fn leader(&mut self, _: Option<NodeId>) {}
    fn members(&mut self, _: &Book) {}
}

/// Node 1, one of three founders, at slot 0.
fn open(folder: &Path) -> (Driver<Table>, Store, Now) {
    let mut text = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n".to_owned();
    for id in 1..=3 {
        text += &format!("[[member]]\nid = {id}\naddress = \"127.0.0.1:{id}\"\n");
    }
    let config = Config::parse("node.toml", &text, folder).expect("a valid configuration");
    let now = Now::both(Instant::from_micros(1), Wall::from_micros(TODAY * 1_000));
    let (replica, store) = store::open(&config, table(), now).expect("an undamaged disk");
    (Driver::new(&config, replica, store.book().clone()), store, now)
}

fn member_id(node: u64, incarnation: u64) -> MemberId {
    MemberId { node: NodeId::new(node), incarnation: Incarnation::new(incarnation) }
}

fn admit(id: MemberId, slot: u8) -> roster::Command {
    let (address, slot) = (Address::default(), Slot::new(slot));
    roster::Command::Admit { life: id, address, slot, replaces: None }
}

/// A leader's uncommitted entries, after one of term 1.
fn append(term: u64, prev: u64, bodies: Vec<Body<Command>>) -> MemberMessage<Command> {
    let (term, count) = (Term::new(term), bodies.len() as u32);
    let before = if prev == 0 { Term::new(0) } else { Term::new(1) };
    let prev = EntryId::new(before, Index::new(prev));
    let entries = (TODAY + prev.index.number()..).zip(bodies);
    let entries = entries.map(|(at, body)| Entry { stamp: Stamp::at_millis(at), body }).collect();
    let message =
        Message::Append { term, prev, entries: term, count, commit: Index::ZERO, round: 1 };
    let header = Header { message, early: false, bare: false };
    MemberMessage { header, entries, chunk: Vec::new() }
}

/// Passes a message to the driver, and performs the tasks for the disk.
fn hear(node: &mut (Driver<Table>, Store, Now), from: u8, message: MemberMessage<Command>) {
    let (driver, store, now) = node;
    let mut disk = Disk::default();
    let event = Event::Member(Slot::new(from), message);
    driver.take(*now, std::iter::once(event), &mut disk);
    store.perform(disk.0.into_iter()).expect("the disk works");
}

fn identify(book: &Book, from: MemberId, since: u64) -> Result<Slot, Welcome> {
    book.identify(from, Index::new(since), (NodeId::new(1), None))
}

#[test]
fn the_member_at_a_slot_is_the_one_in_the_log_committed_or_not() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path());
    assert_eq!(
        identify(node.0.book(), member_id(3, 11), 0),
        Ok(Slot::new(2)),
        "a founder's first connection"
    );
    let (slot, since) = (Slot::new(3), Index::new(3));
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
    assert_eq!(node.0.replica().applied().entry.index, Index::ZERO);
    check_book(node.0.book(), "while it runs");

    drop(node);
    std::fs::remove_file(folder.path().join("data/members")).unwrap();
    let mut node = open(folder.path());
    check_book(node.1.book(), "restarted without hints");

    hear(&mut node, 2, append(2, 1, vec![Body::Barrier]));
    assert_eq!(
        identify(node.0.book(), member_id(5, 6), 6),
        Err(Welcome::NotAMember),
        "its entry was replaced"
    );
}
