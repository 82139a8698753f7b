//! Tests of the event loop of a Raft node.

use super::*;
use crate::config::Config;
use crate::storage::store;
use crate::wire::protocol::{MemberMessage, Welcome};
use quorate::id::Incarnation;
use quorate::id::{GroupId, Slot, Term};
use quorate::membership::roster::MemberId;
use quorate::raft::Message;
use quorate::replica::Header;
use quorate::time::Wall;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;

const CONFIG: &str = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n\
    [[member]]\nid = 1\naddress = \"127.0.0.1:1\"\n[[member]]\nid = 2\naddress = \"127.0.0.1:2\"\n";

#[test]
fn a_link_for_which_there_was_no_thread_is_started_later() {
    let folder = tempfile::tempdir().unwrap();
    let config = Config::parse("test", CONFIG, folder.path()).unwrap();
    let (replica, store) = store::open(&config, crate::service::lease::table(), at(1)).unwrap();
    let book = store.book().clone();
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let wires = Wires {
        tasks: Box::new(|_| true),
        link: Box::new(move |_| {
            let is_third = counted.fetch_add(1, Ordering::Relaxed) == 2;
            is_third.then(|| Box::new(|_| true) as Link)
        }),
        house: ServerContext::new(GroupId::new(1), book.clone()),
    };
    let mut work = Work::new(Driver::new(&config, replica, book), wires);
    let made = [1, 2, 1_001, 1_002, 2_002, 3_003].map(|millis| {
        work.turn(at(millis), std::iter::empty()).unwrap();
        calls.load(Ordering::Relaxed)
    });
    assert_eq!(made, [2, 2, 3, 3, 3, 3]);
}

#[test]
fn a_first_leader_sends_no_entry_on_a_link_that_has_the_proposed_identity() {
    let folder = tempfile::tempdir().unwrap();
    let config = Config::parse("test", CONFIG, folder.path()).unwrap();
    let (replica, mut store) = store::open(&config, crate::service::lease::table(), at(1)).unwrap();
    let book = store.book().clone();
    let house = ServerContext::of_node(&config, &replica, book.clone());
    let proposed = house.book.record().me().identity;
    let ((task, tasks), (frame, frames), context) = (channel(), channel(), house.clone());
    let link = move |ends: Ends| {
        context.welcomed(&ends, &Welcome::Here { node: ends.to }).unwrap();
        let (identity, frame) = (context.book.record().me().identity, frame.clone());
        Some(Box::new(move |it: Arc<[u8]>| frame.send((identity, it)).is_ok()) as Link)
    };
    let tasks_to = Box::new(move |it| task.send(it).is_ok());
    let wires = Wires { tasks: tasks_to, link: Box::new(link), house };
    let mut work = Work::new(Driver::new(&config, replica, book), wires);
    let (mut events, mut appends) = (Vec::new(), Vec::new());
    for millis in (10..3_000).step_by(10) {
        work.turn(at(millis), events.drain(..)).unwrap();
        let done = store.perform(tasks.try_iter()).unwrap();
        events.extend(done.into_iter().map(|it| Event::of_disk(Ok(it))));
        for (identity, frame) in frames.try_iter() {
            let mut it = MemberMessage::of_frame(&frame, GroupId::new(1)).unwrap();
            it.header.message = match it.header.message {
                Message::PreVote { term: proposed, .. } => {
                    Message::PreVoteReply { term: Term::ZERO, proposed, granted: true }
                }
                Message::Vote { term, .. } => Message::VoteReply { term, granted: true },
                Message::Append { .. } => {
                    appends.push(identity);
                    continue;
                }
                _ => continue,
            };
            events.push(Event::Driver(driver::Event::Member(Slot::new(1), it)));
        }
    }
    assert!(!appends.is_empty() && !appends.contains(&proposed), "{appends:?}");
}

#[test]
fn a_node_stops_and_keeps_the_file_of_its_group_if_that_fails_after_the_store_is_open() {
    for is_damaged in [true, false] {
        let folder = tempfile::tempdir().unwrap();
        let config = Config::parse("test", CONFIG, folder.path()).unwrap();
        let (replica, store) = store::open(&config, crate::service::lease::table(), at(1)).unwrap();
        let (book, file) = (store.book().clone(), config.node.data.join("group"));
        if is_damaged {
            std::fs::write(&file, "damaged").unwrap();
        } else {
            std::os::unix::fs::symlink(&file, &file).unwrap();
        }
        let before = std::fs::read(&file).ok();
        let house = ServerContext::of_node(&config, &replica, book.clone());
        let wires = Wires { tasks: Box::new(|_| true), link: Box::new(|_| None), house };
        let mut work = Work::new(Driver::new(&config, replica, book), wires);
        let why = work.turn(at(1), std::iter::empty()).unwrap_err().to_string();
        assert!(why.contains("read") && why.contains("group"), "{why}");
        drop(work);
        assert_eq!(std::fs::read(&file).ok(), before);
    }
}

fn at(millis: u64) -> Now {
    let micros = millis * 1_000;
    Now::both(Instant::from_micros(micros), Wall::from_micros(1_000_000 + micros))
}

/// A node that reads the short form and has taken its first turn, and how many questions and answers about that it has sent.
fn short_reader(folder: &std::path::Path) -> (Work<quorate::lease::Table>, Arc<AtomicUsize>) {
    let config = Config::parse("test", CONFIG, folder).unwrap();
    let (replica, store) = store::open(&config, crate::service::lease::table(), at(1)).unwrap();
    let book = store.book().clone();
    let sent = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&sent);
    let wires = Wires {
        tasks: Box::new(|_| true),
        link: Box::new(move |_| {
            let counted = Arc::clone(&counted);
            Some(Box::new(move |frame: Arc<[u8]>| {
                let is_meant = frame.windows(10).any(|it| it == b"short form");
                counted.fetch_add(is_meant.into(), Ordering::Relaxed);
                true
            }) as Link)
        }),
        house: ServerContext::new(GroupId::new(1), book.clone()),
    };
    let driver = Driver::new(&config, replica, book).reading_short_form();
    let mut work = Work::new(driver, wires);
    work.turn(at(1), std::iter::empty()).unwrap();
    (work, sent)
}

fn message(chunk: &[u8]) -> Event<quorate::lease::Table> {
    let header = Header { message: Message::Stale { term: Term::ZERO }, early: false, bare: false };
    let message = MemberMessage { header, entries: Vec::new(), chunk: chunk.to_vec() };
    Event::Driver(driver::Event::Member(Slot::new(1), message))
}

#[test]
fn a_node_that_starts_answers_whether_it_reads_the_short_form() {
    let folder = tempfile::tempdir().unwrap();
    let (mut work, sent) = short_reader(folder.path());
    assert!(!work.0.may_listen(at(1)), "the replica takes no messages yet");
    work.turn(at(1), std::iter::once(message(b"short form?12345678"))).unwrap();
    assert_eq!(sent.load(Ordering::Relaxed), 1);
}

// When two nodes connect at the same time, both questions may be lost.
#[test]
fn a_node_asks_again_when_a_member_that_has_not_answered_sends_a_message() {
    let folder = tempfile::tempdir().unwrap();
    let (mut work, sent) = short_reader(folder.path());
    let id = MemberId { node: NodeId::new(2), incarnation: Incarnation::new(7) };
    let met = driver::Event::Introduced(Slot::new(1), id, Default::default());
    let asked = [(2, Event::Driver(met)), (5_000, message(&[]))].map(|(millis, event)| {
        work.turn(at(millis), std::iter::once(event)).unwrap();
        sent.load(Ordering::Relaxed)
    });
    assert_eq!(asked, [1, 2]);
}
