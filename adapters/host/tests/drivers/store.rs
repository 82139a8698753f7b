//! A replica on a real disk, driven by hand: what survives a restart, and when a start is refused.

use crate::leases::{acquire, filling, has_compacted, list};
use quorate::lease::{Response, Table};
use quorate::time::{Instant, Now, Wall};
use quorate_host::disk::folder;
use quorate_host::group::raft::driver::Event;
use quorate_host::service::lease::{Answer, table};
use quorate_host::storage::store::{self, OpenError};
use quorate_host::wire::protocol::ReplyBody;
use quorate_kit::drivers::{Node, TODAY, raft_config};
use quorate_kit::{Kind, Plan};
use std::fs;
use std::path::{Path, PathBuf};

const HOUR: u64 = 3_600_000_000;

/// The clocks of a process that has just started.
fn at_start(wall_micros: u64) -> Now {
    Now::both(Instant::from_micros(1), Wall::from_micros(wall_micros))
}

/// The leader of a group with a single node.
fn open(folder: &Path, wall_micros: u64) -> Result<Node<Table>, OpenError> {
    let plan = Plan::of(Kind::Raft).founders(1).with(|group| group.replication_factor(1));
    let config = raft_config(&plan, 1, &folder.join("data"));
    let mut node = Node::open(&config, table(), at_start(wall_micros))?;
    node.elect();
    Ok(node)
}

fn scopes(node: &mut Node<Table>) -> Vec<String> {
    match node.ask(1, list()) {
        ReplyBody::Answer(Answer::Leases(leases)) => {
            leases.iter().map(|lease| lease.scope.to_string()).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn acknowledged_commands_survive_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    for (life, scope) in ["a", "b", "c"].into_iter().enumerate() {
        let mut node = open(folder.path(), TODAY + life as u64 * 1_000_000).unwrap();
        assert_eq!(scopes(&mut node).len(), life);
        assert!(matches!(acquire(&mut node, scope), ReplyBody::Done(Response::Granted { .. })));
    }
    let mut node = open(folder.path(), TODAY + 4_000_000).unwrap();
    assert_eq!(scopes(&mut node), ["a", "b", "c"]);
}

// CockroachDB#7996, #23744: after a restart with a clock that was set back, timestamps were given out twice.
#[test]
fn a_start_with_a_clock_far_behind_the_log_serves_and_loses_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), TODAY + HOUR).unwrap();
    acquire(&mut node, "a");
    drop(node);
    let mut node = open(folder.path(), TODAY).unwrap();
    assert!(matches!(acquire(&mut node, "b"), ReplyBody::Done(Response::Granted { .. })));
    drop(node);
    let mut node = open(folder.path(), TODAY + HOUR + 1_000_000).unwrap();
    assert_eq!(scopes(&mut node), ["a", "b"]);
}

#[test]
fn after_a_start_with_a_clock_slightly_behind_timestamps_still_rise() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), TODAY + 100_000).unwrap();
    acquire(&mut node, "a");
    let before = node.driver.replica().applied().stamp;
    drop(node);
    let mut node = open(folder.path(), TODAY).unwrap();
    acquire(&mut node, "b");
    assert!(node.driver.replica().applied().stamp > before);
    assert_eq!(scopes(&mut node), ["a", "b"]);
}

#[test]
fn a_compacted_log_is_recovered_from_its_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), TODAY).unwrap();
    acquire(&mut node, "a");
    let mut sequence = 1_000;
    while !has_compacted(&node) {
        let requests = filling(&mut sequence);
        node.now.wall = Some(Wall::from_micros(TODAY + sequence * 1_000));
        node.take(requests);
        node.settle(vec![Event::Tick]);
    }
    assert!(matches!(acquire(&mut node, "b"), ReplyBody::Done(Response::Granted { .. })));
    let applied = node.driver.replica().applied().entry.index;
    drop(node);
    let mut node = open(folder.path(), TODAY + sequence * 1_000).unwrap();
    assert!(has_compacted(&node));
    assert!(node.driver.replica().applied().entry.index > applied);
    assert_eq!(scopes(&mut node), ["a", "b"]);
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
    let refused = open(folder.path(), TODAY).err().expect("the record cannot be decoded");
    assert!(matches!(refused, OpenError::Record));
}

// ------------------------------------------------------------------------------- folders that lack a part

/// Why the node does not start, with advice and in one line.
fn refusal(folder: &Path, wall_micros: u64) -> String {
    let refused = open(folder, wall_micros).err().expect("something is missing").to_string();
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
        acquire(&mut open(folder.path(), TODAY).unwrap(), "a");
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
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("format2").join(which);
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
    for expected in [&["db"][..], &["db", "more"]] {
        let mut node = open(folder.path(), WRITTEN).unwrap();
        assert_eq!(scopes(&mut node), expected);
        acquire(&mut node, "more");
        assert_eq!(format_of(&data), "quorate format 2");
        assert_eq!(files(data.join("log")), ["0000000000000001.log", "begun"]);
    }
    fs::remove_file(data.join("log/0000000000000001.log")).unwrap();
    refusal(folder.path(), WRITTEN);
}

/// Starts a node that has joined, and has no founders in its configuration.
fn start_joined(folder: &Path) -> Result<(), OpenError> {
    let config = raft_config(&Plan::of(Kind::Raft).founders(0), 2, &folder.join("data"));
    store::open(&config, table(), at_start(WRITTEN)).map(drop)
}

#[test]
fn a_folder_of_format_2_without_its_log_is_refused_at_its_first_start_too() {
    for which in ["founder", "joined"] {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        let start = || match which {
            "founder" => open(folder.path(), WRITTEN).map(drop),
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
