//! A node names the clock that keeps its group from working: in its log and to `quorate status`.

use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, GroupId, Index, NodeId, Slot, Term};
use quorate::lease::{Command, Name, Response, Table};
use quorate::raft::Message;
use quorate::replica::{self, Body, Entry, Header};
use quorate::time::{Instant, Now, Span, Wall};
use quorate_host::config::Config;
use quorate_host::group::raft::driver::{Driver, Event, Io};
use quorate_host::service::lease::{Answer, table};
use quorate_host::storage::store::{self, Store, Task};
use quorate_host::wire::address_book::Book;
use quorate_host::wire::diagnostics;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, MemberMessage, Reply, ReplyBody, Request};
use std::sync::Arc;

/// A time in 2026, in milliseconds.
const TODAY: u64 = 1_790_000_000_000;
const SECOND: u64 = 1_000_000;

/// Collects the replies, the log lines and the tasks for the disk.
#[derive(Default)]
struct Effects {
    tasks: Vec<Task>,
    replies: Vec<ReplyBody<Response, Answer>>,
    lines: Vec<String>,
}

impl Io for Effects {
    fn send(&mut self, _: Slot, _: &Arc<[u8]>) {}
    fn reply(&mut self, _: u64, frame: Vec<u8>) {
        let read = frame::read(&mut &frame[..], &mut Vec::new(), Kind::Reply, GroupId::new(1));
        let reply: Reply<Response, Answer> = read.expect("a reply is a frame");
        self.replies.push(reply.body);
    }
    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }
    fn leader(&mut self, _: Option<NodeId>) {}
    fn members(&mut self, _: &Book) {}
    fn warn(&mut self, line: &str) {
        self.lines.push(line.to_owned());
    }
}

/// The first node of a group.
struct Node {
    store: Store,
    driver: Driver<Table>,
    effects: Effects,
}

impl Node {
    fn open(folder: &std::path::Path, founders: u64) -> Self {
        let member = |id| format!("[[member]]\nid = {id}\naddress = \"127.0.0.1:{id}\"\n");
        let text = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n".to_owned()
            + &(1..=founders).map(member).collect::<String>();
        let config = Config::parse("node.toml", &text, folder).expect("a valid configuration");
        let (replica, store) = store::open(&config, table(), at(0)).expect("an empty folder");
        let driver = Driver::new(&config, replica, store.book().clone());
        Self { store, driver, effects: Effects::default() }
    }

    /// Receives the first entry of node 3, which leads in `term`, with a stamp so many milliseconds ahead of
    /// this node's clock.
    fn receive(&mut self, second: u64, term: u64, ahead: u64, commit: u64) {
        let (prev, term) = (EntryId::ZERO, Term::new(term));
        let message = Message::Append {
            term,
            prev,
            entries: term,
            count: 1,
            commit: Index::new(commit),
            round: 1,
        };
        let header = Header { message, early: false, bare: false };
        let stamp = Stamp::at_millis(TODAY + second * 1_000 + ahead);
        let entries = vec![Entry { stamp, body: Body::Barrier }];
        let message = MemberMessage::<Command> { header, entries, chunk: Vec::new() };
        self.take(second, Event::Member(Slot::new(2), message));
    }

    fn take(&mut self, second: u64, event: Event<Table>) {
        self.take_at(at(second), event);
    }

    /// Passes an event to the driver, and performs the tasks for the disk until there are none.
    fn take_at(&mut self, now: Now, event: Event<Table>) {
        self.driver.take(now, std::iter::once(event), &mut self.effects);
        while !self.effects.tasks.is_empty() {
            let done = self.store.perform(self.effects.tasks.drain(..)).expect("the disk works");
            self.driver.take(now, done.into_iter().map(Event::Disk), &mut self.effects);
        }
    }

    /// What the node answers to a status request with this number.
    fn status(&mut self, second: u64, number: u64) -> ReplyBody<Response, Answer> {
        self.take(second, Event::Request(1, Request { number, ask: Ask::Status }));
        self.effects.replies.pop().expect("each request has one reply")
    }
}

fn at(second: u64) -> Now {
    let mono = Instant::from_micros(1 + second * SECOND);
    Now::both(mono, Wall::from_micros(TODAY * 1_000 + second * SECOND))
}

#[test]
fn a_node_that_refuses_a_leaders_entries_names_its_clock_and_the_difference() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::open(folder.path(), 3);
    assert!(matches!(node.status(0, diagnostics::NUMBER), ReplyBody::Status(_)), "no trouble yet");

    node.receive(1, 1, 3_600_000, 0);
    let ReplyBody::Busy(trouble) = node.status(1, diagnostics::NUMBER) else {
        panic!("it has trouble")
    };
    assert!(trouble.contains("clock of node 3 is 3600 s ahead"), "{trouble}");
    assert!(matches!(node.status(1, 1), ReplyBody::Status(_)), "older clients ask for the status");
    assert_eq!(node.effects.lines, [trouble], "and it is logged");

    node.receive(2, 2, 3_599_000, 0);
    assert_eq!(node.effects.lines.len(), 1, "at most once a minute");
    node.receive(62, 3, 3_540_000, 0);
    assert_eq!(node.effects.lines.len(), 2, "{:?}", node.effects.lines);

    node.receive(63, 4, 10, 1);
    assert!(
        matches!(node.status(63, diagnostics::NUMBER), ReplyBody::Status(_)),
        "the group commits"
    );
}

#[test]
fn a_node_whose_clock_is_behind_the_groups_time_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::open(folder.path(), 3);
    node.receive(1, 1, 5_000, 1); // Committed entries are accepted whatever their timestamp.
    let ReplyBody::Busy(trouble) = node.status(1, diagnostics::NUMBER) else {
        panic!("it has trouble")
    };
    assert!(trouble.contains("clock of this node is 5000 ms behind"), "{trouble}");
    assert!(
        matches!(node.status(7, diagnostics::NUMBER), ReplyBody::Status(_)),
        "it has caught up"
    );
}

#[test]
fn a_follower_whose_clock_is_ahead_of_the_leaders_new_timestamps_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::open(folder.path(), 3);
    let mut receive = |second: u64, index: u64, commit: u64, set_forward: u64| {
        let (term, before) = (Term::new(1), index - 1);
        let prev = if before == 0 { EntryId::ZERO } else { EntryId::new(term, Index::new(before)) };
        let (entries, commit) = (term, Index::new(commit));
        let message = Message::Append { term, prev, entries, count: 1, commit, round: index };
        let stamp = Stamp::at_millis(TODAY + second * 1_000);
        let entries = vec![Entry { stamp, body: Body::Barrier }];
        let header = Header { message, early: false, bare: false };
        let message = MemberMessage::<Command> { header, entries, chunk: Vec::new() };
        let now = Now { wall: at(second + set_forward).wall, ..at(second) };
        node.take_at(now, Event::Member(Slot::new(2), message));
        std::mem::take(&mut node.effects.lines)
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
    let mut node = Node::open(folder.path(), 1);
    for _ in 0..3 {
        let mono = node.driver.deadline().expect("it will start an election");
        node.take_at(Now { mono, ..at(0) }, Event::Tick);
    }
    let (client, scope) = (ClientId::new(7), Name::new("db").unwrap());
    let acquire = Command::Acquire { scope, holder: scope, duration: Span::secs(60) };
    let command = replica::Request::Command { client, sequence: 1, command: acquire };
    for request in [replica::Request::Open { client }, command] {
        node.take(4, Event::Request(1, Request { number: 1, ask: Ask::Submit(request) }));
    }
    let granted = node.effects.replies.pop();
    assert!(
        matches!(granted, Some(ReplyBody::Done(Response::Granted { .. }))),
        "{granted:?}, {:?}",
        node.effects.replies
    );
    assert!(matches!(node.status(4, diagnostics::NUMBER), ReplyBody::Status(_)), "all is well");

    let hour_ahead = Now { wall: at(3_605).wall, ..at(5) };
    node.take_at(
        hour_ahead,
        Event::Request(1, Request { number: diagnostics::NUMBER, ask: Ask::Status }),
    );
    let Some(ReplyBody::Busy(trouble)) = node.effects.replies.pop() else {
        panic!("it has trouble")
    };
    assert!(trouble.contains("is 3599 s ahead of the group's time"), "{trouble}");
    assert_eq!(node.effects.lines, [trouble]);
}
