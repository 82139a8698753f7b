//! Nodes with a database: slow commands and reads, restarts, and backups.

use crate::ports::free_addresses;
use quorate_host::clock::Clock;
use quorate_host::storage::backup::{export_database, restore_database};
use quorate_std::database::{Commit, Error, Note};
use quorate_std::{
    Builder, Database, Failure, Group, GroupId, GroupSetup, Guarantee, Node, OnDisk, Position,
    ServerConfig, ask,
};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{fs, thread};
use tempfile::TempDir;

const GROUP: GroupId = GroupId::new(1);
pub(crate) const LONG: Duration = Duration::from_secs(60);
/// An export has so many bytes beside the count, so it has several parts.
const PADDING: usize = 1_500_000;

/// Counts commands. Each command and each query says for how many milliseconds it sleeps.
pub(crate) struct Count {
    file: PathBuf,
    count: u64,
    notes: BTreeMap<Vec<u8>, Vec<u8>>,
    /// How many commands this run has applied.
    applied: Arc<AtomicU64>,
}

impl Count {
    pub(crate) fn open(folder: &Path, applied: Arc<AtomicU64>) -> Result<Self, Error> {
        let file = folder.join("count");
        let (count, notes) =
            fs::read(&file).map_or(Ok(Default::default()), |it| postcard::from_bytes(&it))?;
        Ok(Self { file, count, notes, applied })
    }
}

impl Database for Count {
    type Command = u64;
    /// The count, and the position of the command.
    type Response = (u64, u64);
    type Query = u64;
    type Answer = u64;
    type Transaction = (u64, Arc<AtomicU64>);
    type View = u64;

    fn begin(&mut self) -> Result<Self::Transaction, Error> {
        Ok((self.count, Arc::clone(&self.applied)))
    }

    fn apply(
        (count, applied): &mut Self::Transaction,
        at: Position,
        millis: &u64,
    ) -> Result<(u64, u64), Error> {
        thread::sleep(Duration::from_millis(*millis));
        applied.fetch_add(1, Relaxed);
        *count += 1;
        Ok((*count, at.entry.index.number()))
    }

    fn commit(&mut self, (count, _): Self::Transaction, commit: Commit) -> Result<(), Error> {
        self.notes.retain(|key, _| !commit.removed.contains(key));
        self.notes.extend(commit.notes);
        self.count = count;
        if commit.is_durable {
            fs::write(&self.file, postcard::to_stdvec(&(count, &self.notes))?)?;
        }
        Ok(())
    }

    fn notes(&mut self) -> Result<Vec<Note>, Error> {
        Ok(self.notes.clone().into_iter().collect())
    }

    fn view(&mut self) -> Result<u64, Error> {
        Ok(self.count)
    }

    fn answer(count: &u64, millis: &u64) -> Result<u64, Error> {
        thread::sleep(Duration::from_millis(*millis));
        Ok(*count)
    }

    fn export(count: &u64, to: &mut dyn Write) -> Result<(), Error> {
        Ok(to.write_all(&[vec![7; PADDING], count.to_le_bytes().to_vec()].concat())?)
    }

    fn import((count, _): &mut Self::Transaction, from: &mut dyn Read) -> Result<(), Error> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        *count = u64::from_le_bytes(bytes[PADDING..].try_into()?);
        Ok(())
    }
}

struct Nodes {
    folder: TempDir,
    setup: GroupSetup,
    addresses: Vec<String>,
}

impl Nodes {
    fn new(count: usize) -> Self {
        let addresses = Vec::from_iter(free_addresses(count).iter().map(ToString::to_string));
        let setup = (1..)
            .zip(&addresses)
            .fold(GroupSetup::new(), |it, (id, address)| it.member(id, address));
        Self { folder: tempfile::tempdir().unwrap(), setup, addresses }
    }

    fn config(&self, id: u64) -> ServerConfig {
        self.setup.node(id, self.folder.path().join(id.to_string())).build().unwrap()
    }

    fn start(&self, id: u64) -> Result<(Node, Arc<AtomicU64>), String> {
        let applied = Arc::new(AtomicU64::new(0));
        let shared = Arc::clone(&applied);
        let builder = Builder::database(self.config(id), move |folder| Count::open(folder, shared));
        Node::run(builder).map(|it| (it, applied)).map_err(|it| it.to_string())
    }

    fn group(&self) -> Group<OnDisk<Count>> {
        Group::connect(&self.setup, None).unwrap().within(LONG)
    }
}

pub(crate) fn stop(node: Node) {
    node.stop();
    node.wait().unwrap();
}

/// A node that applied them in its step would be silent for longer than this election timeout. The default one is in the simulator's runs,
/// because a busy machine can stop a whole process for that long.
#[test]
fn slow_commands_and_reads_cause_no_election() {
    // Such a node fails every time, and a correct one only while the machine stands still.
    assert!((0..10).any(|_| slow_work_disturbs_nothing()));
}

/// Whether the leader has stayed, and quick requests have overtaken a slow read.
fn slow_work_disturbs_nothing() -> bool {
    let mut nodes = Nodes::new(3);
    nodes.setup = nodes.setup.election_timeout(Duration::from_millis(600));
    let (running, group) = ([1, 2, 3].map(|id| nodes.start(id).unwrap()), nodes.group());
    let terms = || {
        Vec::from_iter(nodes.addresses.iter().map(|it| ask::status(it, GROUP, LONG).unwrap().term))
    };
    group.propose(0).unwrap();
    group.read(0, Guarantee::Linearizable).unwrap();
    let before = terms().into_iter().max().unwrap();
    let has_overtaken = thread::scope(|scope| {
        let slow = scope.spawn(|| group.read(4_000, Guarantee::Linearizable).unwrap());
        thread::sleep(Duration::from_millis(100));
        let began = Instant::now();
        assert_eq!(group.propose(0).unwrap().0, 2);
        assert_eq!(group.read(0, Guarantee::Linearizable).unwrap().answer, 2);
        let has_overtaken = began.elapsed() < Duration::from_secs(3) && !slow.is_finished();
        (0..2).for_each(|_| drop(scope.spawn(|| group.propose(2_000).unwrap())));
        has_overtaken
    });
    assert_eq!(
        group.read(0, Guarantee::Linearizable).unwrap().answer,
        4,
        "the clients have sent each several times"
    );
    let after = terms();
    running.into_iter().for_each(|it| stop(it.0));
    has_overtaken && after == [before; 3]
}

#[test]
fn a_restart_applies_only_what_the_database_lacks() {
    let nodes = Nodes::new(1);
    let ((node, _), group) = (nodes.start(1).unwrap(), nodes.group());
    (1..=3).for_each(|count| assert_eq!(group.propose(0).unwrap().0, count));
    stop(node);
    let file = nodes.folder.path().join("1/database/count");
    let older = fs::read(&file).unwrap();
    for (lacks, count) in [(0, 4), (1, 5)] {
        fs::write(&file, &older).unwrap();
        let (node, applied) = nodes.start(1).unwrap();
        assert_eq!((group.propose(0).unwrap().0, applied.load(Relaxed)), (count, lacks + 1));
        stop(node);
    }
}

#[test]
fn a_database_and_a_data_folder_that_do_not_belong_together_are_refused() {
    let [one, other] = [Nodes::new(1), Nodes::new(1)];
    [&one, &other].into_iter().for_each(|it| stop(it.start(1).unwrap().0));
    let [from, to] = [&one, &other].map(|it| it.folder.path().join("1/database/count"));
    fs::copy(from, to).unwrap();
    assert!(other.start(1).unwrap_err().contains("another data folder"));

    let refusal = Node::run(
        Builder::<quorate_std::application::Hosted<OnDisk<Count>>>::raft_application(one.config(1)),
    );
    assert!(refusal.unwrap_err().to_string().contains("Builder::database"));
    let ServerConfig::Raft(config, settings) = one.config(1) else { panic!("it is a Raft node") };
    let refusal = Node::run(Builder::raft(config, settings, quorate_host::service::lease::table()));
    assert!(refusal.unwrap_err().to_string().contains("a node with a database"));
}

#[test]
fn a_backup_begins_a_new_group_that_others_join() {
    let nodes = Nodes::new(3);
    let (running, group) = ([1, 2, 3].map(|id| nodes.start(id).unwrap()), nodes.group());
    let last = [(); 5].map(|()| group.propose(0).unwrap())[4];
    let mut backups = Vec::from_iter(nodes.addresses.iter().map(|address| {
        let mut bytes = Vec::new();
        assert_eq!(
            ask::Asker::default().export(address, GROUP, LONG, &mut bytes),
            Ok(bytes.len() as u64)
        );
        bytes
    }));
    let refusal = ask::backup(&nodes.addresses, GROUP, LONG);
    assert!(
        matches!(&refusal, Err(Failure::Refused(it)) if it.contains("Asker::export")),
        "{refusal:?}"
    );
    running.into_iter().for_each(|it| stop(it.0));
    // As after the loss of a majority.
    let mut bytes = Vec::new();
    let stopped = Count::open(&nodes.folder.path().join("2/database"), Arc::default()).unwrap();
    export_database(stopped, &mut bytes).unwrap();
    backups.push(bytes);

    for backup in backups {
        let new = Nodes::new(1);
        let ServerConfig::Raft(config, _) = new.config(1) else { panic!("it is a Raft node") };
        let restore = |bytes: &[u8]| {
            restore_database(
                &config,
                bytes,
                |it| Count::open(it, Arc::default()),
                Clock::default().now(),
            )
        };
        assert!(
            restore(&backup[..backup.len() - 1]).unwrap_err().to_string().contains("cut short")
        );
        restore(&backup).unwrap();
        let (first, _) = new.start(1).unwrap();
        let next = new.group().propose(0).unwrap();
        assert!(next.0 == 6 && next.1 > 1_000_000 * last.1, "{next:?}");

        let (address, data) = (free_addresses(1)[0].to_string(), new.folder.path().join("2"));
        let config = GroupSetup::new().node(2, data).listen(&address).build().unwrap();
        let build = |config| Builder::database(config, |it| Count::open(it, Arc::default()));
        let second = Node::join_with(config, &new.addresses[0], build).unwrap();
        let own = second.group::<OnDisk<Count>>().unwrap().within(LONG);
        assert_eq!(own.read(0, Guarantee::Linearizable).unwrap().answer, 6);
        let began = Instant::now();
        while ask::status(&address, GROUP, LONG).unwrap().applied < next.1 {
            assert!(began.elapsed() < LONG, "node 2 does not catch up");
            thread::sleep(Duration::from_millis(20));
        }
        [second, first].into_iter().for_each(stop);
    }
}
