//! A replica on a real disk, driven by hand: what survives a restart, and when a start is refused.

use quorate::id::{ClientId, GroupId, NodeId, Slot};
use quorate::lease::{Command, Name, Response, Table};
use quorate::replica;
use quorate::time::{Instant, Now, Span, Wall};
use quorate_host::config::Config;
use quorate_host::disk::folder;
use quorate_host::group::raft::driver::{Driver, Event, Io};
use quorate_host::service::lease::{Answer, Query, table};
use quorate_host::storage::store::{self, OpenError, Store, Task};
use quorate_host::wire::address_book::Book;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A time in 2026, in microseconds.
const TODAY: u64 = 1_790_000_000_000_000;
const HOUR: u64 = 3_600_000_000;

/// Collects the effects of the driver.
#[derive(Default)]
struct Effects {
    tasks: Vec<Task>,
    replies: Vec<ReplyBody<Response, Answer>>,
}

impl Io for Effects {
    fn send(&mut self, _: Slot, _: &Arc<[u8]>) {}

    fn reply(&mut self, _: u64, frame: Vec<u8>) {
        let group = GroupId::new(1);
        let read = frame::read(&mut &frame[..], &mut Vec::new(), Kind::Reply, group);
        let reply: Reply<Response, Answer> = read.expect("a reply is a frame");
        self.replies.push(reply.body);
    }

    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }

    fn leader(&mut self, _: Option<NodeId>) {}

    fn members(&mut self, _: &Book) {}
}

/// A group with a single node.
struct Node {
    driver: Driver<Table>,
    store: Store,
    effects: Effects,
    now: Now,
}

impl Node {
    fn open(folder: &Path, wall_micros: u64) -> Result<Self, OpenError> {
        let text = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n\
                    [[member]]\nid = 1\naddress = \"127.0.0.1:1\"\n\
                    [consensus_group]\nreplication_factor = 1\n";
        let config = Config::parse("node.toml", text, folder).expect("a valid configuration");
        let now = Now::both(Instant::from_micros(1), Wall::from_micros(wall_micros));
        let (replica, store) = store::open(&config, table(), now)?;
        let driver = Driver::new(&config, replica, store.book().clone());
        let mut node = Self { driver, store, effects: Effects::default(), now };
        for _ in 0..3 {
            let deadline = node.driver.deadline().expect("it will start an election");
            node.now.mono = node.now.mono.max(deadline);
            node.take(Event::Tick);
        }
        assert!(node.driver.replica().raft().leads());
        Ok(node)
    }

    /// Passes an event to the driver, and performs the tasks for the disk until there are none.
    fn take(&mut self, event: Event<Table>) {
        self.driver.take(self.now, std::iter::once(event), &mut self.effects);
        while !self.effects.tasks.is_empty() {
            let done = self.store.perform(self.effects.tasks.drain(..)).expect("the disk works");
            let done = done.into_iter().map(Event::Disk);
            self.driver.take(self.now, done, &mut self.effects);
        }
    }

    fn ask(&mut self, ask: Ask<Command, Query>) -> ReplyBody<Response, Answer> {
        self.take(Event::Request(1, Request { number: 1, ask }));
        assert_eq!(self.effects.replies.len(), 1, "each request has one reply");
        self.effects.replies.remove(0)
    }

    fn acquire(&mut self, scope: &str) -> ReplyBody<Response, Answer> {
        let client = ClientId::new(self.driver.replica().applied().entry.index.number());
        self.ask(Ask::Submit(replica::Request::Open { client }));
        let (scope, holder) = (Name::new(scope).unwrap(), Name::new("ann").unwrap());
        let command = Command::Acquire { scope, holder, duration: Span::secs(60) };
        self.ask(Ask::Submit(replica::Request::Command { client, sequence: 1, command }))
    }

    fn scopes(&mut self) -> Vec<String> {
        match self.ask(Ask::Query(Query::List { prefix: String::new() })) {
            ReplyBody::Answer(Answer::Leases(leases)) => {
                leases.iter().map(|lease| lease.scope.to_string()).collect()
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn acknowledged_commands_survive_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    for (life, scope) in ["a", "b", "c"].into_iter().enumerate() {
        let mut node = Node::open(folder.path(), TODAY + life as u64 * 1_000_000).unwrap();
        assert_eq!(node.scopes().len(), life);
        assert!(matches!(node.acquire(scope), ReplyBody::Done(Response::Granted { .. })));
    }
    let mut node = Node::open(folder.path(), TODAY + 4_000_000).unwrap();
    assert_eq!(node.scopes(), ["a", "b", "c"]);
}

// CockroachDB#7996, #23744: after a restart with a clock that was set back, timestamps were given out twice.
#[test]
fn a_start_with_a_clock_far_behind_the_log_is_refused_and_loses_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::open(folder.path(), TODAY + HOUR).unwrap();
    node.acquire("a");
    drop(node);
    let refused = Node::open(folder.path(), TODAY).err().expect("the clock is an hour behind");
    assert!(matches!(refused, OpenError::Clock { behind } if behind >= Span::secs(3_599)));
    assert_eq!(refused.to_string().lines().count(), 1);
    let mut node = Node::open(folder.path(), TODAY + HOUR + 1_000_000).unwrap();
    assert_eq!(node.scopes(), ["a"]);
}

#[test]
fn after_a_start_with_a_clock_slightly_behind_timestamps_still_rise() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::open(folder.path(), TODAY + 100_000).unwrap();
    node.acquire("a");
    let before = node.driver.replica().applied().stamp;
    drop(node);
    let mut node = Node::open(folder.path(), TODAY).unwrap();
    node.acquire("b");
    assert!(node.driver.replica().applied().stamp > before);
    assert_eq!(node.scopes(), ["a", "b"]);
}

#[test]
fn a_compacted_log_is_recovered_from_its_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::open(folder.path(), TODAY).unwrap();
    node.acquire("a");
    let (client, scope) = (ClientId::new(7), Name::new("nobody's").unwrap());
    let command = Command::Renew { scope, token: quorate::lease::Token::ZERO };
    let mut sequence = 1_000;
    while node.driver.replica().raft().log().start().index.number() == 0 {
        let requests: Vec<_> = (0..1_024)
            .map(|_| {
                sequence += 1;
                let request = replica::Request::Command { client, sequence, command };
                Event::Request(1, Request { number: 1, ask: Ask::Submit(request) })
            })
            .collect();
        node.now.wall = Some(Wall::from_micros(TODAY + sequence * 1_000));
        node.driver.take(node.now, requests.into_iter(), &mut node.effects);
        node.take(Event::Tick);
    }
    node.effects.replies.clear();
    assert!(matches!(node.acquire("b"), ReplyBody::Done(Response::Granted { .. })));
    let applied = node.driver.replica().applied().entry.index;
    drop(node);
    let mut node = Node::open(folder.path(), TODAY + sequence * 1_000).unwrap();
    assert!(node.driver.replica().raft().log().start().index.number() > 0);
    assert!(node.driver.replica().applied().entry.index > applied);
    assert_eq!(node.scopes(), ["a", "b"]);
    drop(node);
    fs::remove_dir_all(folder.path().join("data/snapshots")).unwrap();
    let refused = refusal(folder.path(), TODAY + sequence * 1_000);
    assert!(refused.contains("snapshot") && refused.contains("is missing"), "{refused}");
}

#[test]
fn a_record_that_cannot_be_decoded_is_refused() {
    use quorate_host::disk::RealDisk;
    use quorate_host::disk::folder::{Folder, Identity};
    use quorate_host::disk::log::{Log, Options};
    let folder = tempfile::tempdir().unwrap();
    let data = Folder::open(folder.path().join("data"), Identity { group: 1, node: 1 }).unwrap();
    let disk: RealDisk = data.disk("log").unwrap();
    let (mut log, _) = Log::open(disk, Options::default(), |_| {}).unwrap();
    log.append(b"of another program").unwrap();
    log.sync().unwrap();
    drop((log, data));
    let refused = Node::open(folder.path(), TODAY).err().expect("the record cannot be decoded");
    assert!(matches!(refused, OpenError::Record));
}

// ------------------------------------------------------------------------------- folders that lack a part

/// Why the node does not start, with advice and in one line.
fn refusal(folder: &Path, wall_micros: u64) -> String {
    let refused = Node::open(folder, wall_micros).err().expect("something is missing").to_string();
    assert!(refused.contains("run quorate replace") && !refused.contains('\n'), "{refused}");
    refused
}

fn files(folder: PathBuf) -> Vec<String> {
    let names = fs::read_dir(folder).unwrap().map(|it| it.unwrap().file_name());
    let mut names: Vec<_> = names.map(|name| name.into_string().unwrap()).collect();
    names.sort();
    names
}

fn remove_all(folder: PathBuf) {
    files(folder.clone()).iter().for_each(|name| fs::remove_file(folder.join(name)).unwrap());
}

// A node that starts without its log votes twice in one term, and a lease is granted twice.
#[test]
fn a_node_without_its_log_is_refused_with_advice() {
    let losses: [fn(&Path); 4] = [
        |data| fs::remove_file(data.join("log/0000000000000001.segment")).unwrap(),
        |data| remove_all(data.join("log")),
        |data| fs::remove_dir_all(data.join("log")).unwrap(),
        |data| ["log", "snapshots"].map(|it| fs::remove_dir_all(data.join(it)).unwrap())[0],
    ];
    for lose in losses {
        let folder = tempfile::tempdir().unwrap();
        Node::open(folder.path(), TODAY).unwrap().acquire("a");
        lose(&folder.path().join("data"));
        for _ in 0..2 {
            let refused = refusal(folder.path(), TODAY);
            assert!(refused.contains("data/log is missing"), "{refused}");
        }
    }
}

/// When the folders in `tests/format2` were written, in microseconds, and some seconds.
const WRITTEN: u64 = 1_797_778_440_000_000;

/// Copies a data folder that the program of commit 064d482 has written and that `kill -9` left. The log is
/// stored without the zeros at its end.
fn of_format_2(which: &str, data: &Path) {
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/format2").join(which);
    for sub in ["log", "snapshots"] {
        fs::create_dir_all(data.join(sub)).unwrap();
    }
    for file in ["identity", "members", "log/0000000000000001.log"] {
        fs::copy(from.join(file), data.join(file)).unwrap();
    }
    let log = fs::File::options().write(true).open(data.join("log/0000000000000001.log"));
    log.unwrap().set_len(64 << 20).unwrap();
}

fn format_of(data: &Path) -> String {
    fs::read_to_string(data.join("identity")).unwrap().lines().next().unwrap().to_owned()
}

#[test]
fn a_folder_of_format_2_opens_whole_and_stays_one() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    of_format_2("founder", &data);
    for scopes in [&["db"][..], &["db", "more"]] {
        let mut node = Node::open(folder.path(), WRITTEN).unwrap();
        assert_eq!(node.scopes(), scopes);
        node.acquire("more");
        assert_eq!(format_of(&data), "quorate format 2");
        assert_eq!(files(data.join("log")), ["0000000000000001.log", "begun"]);
    }
    fs::remove_file(data.join("log/0000000000000001.log")).unwrap();
    refusal(folder.path(), WRITTEN);
}

/// Starts a node that has joined, and has no founders in its configuration.
fn start_joined(folder: &Path) -> Result<(), OpenError> {
    let text = "[node]\nid = 2\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n";
    let config = Config::parse("node.toml", text, folder).expect("a valid configuration");
    let now = Now::both(Instant::from_micros(1), Wall::from_micros(WRITTEN));
    store::open(&config, table(), now).map(drop)
}

#[test]
fn a_folder_of_format_2_without_its_log_is_refused_at_its_first_start_too() {
    for which in ["founder", "joined"] {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        let start = || match which {
            "founder" => Node::open(folder.path(), WRITTEN).map(drop),
            _ => start_joined(folder.path()),
        };
        of_format_2(which, &data);
        remove_all(data.join("log"));
        assert!(matches!(start(), Err(OpenError::Folder(folder::Error::NoLog { .. }))), "{which}");

        // `kill -9` came during the first start, before there was a log.
        if which == "founder" {
            fs::remove_file(data.join("members")).unwrap();
        }
        fs::write(data.join("log/new.tmp"), [0; 100]).unwrap();
        start().unwrap();
        assert_eq!(format_of(&data), "quorate format 3", "an older version would not find the log");
        assert!(!files(data.join("log")).contains(&"new.tmp".to_owned()));
        start().unwrap();
    }
}
