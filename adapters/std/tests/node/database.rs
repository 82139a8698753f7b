//! Nodes with a database: slow commands and reads, restarts, and backups.

use crate::clients::{connect, group_of, raft, until};
use quorate_host::clock::Clock;
use quorate_host::config::settings::Settings;
use quorate_host::storage::backup::{export_database, restore_database};
use quorate_kit::shop::{Call, Command, Hook, Store};
use quorate_kit::sockets::{Nodes, State};
use quorate_kit::{PATIENCE, Plan};
use quorate_std::application::Hosted;
use quorate_std::{Builder, Failure, Group, GroupId, Guarantee, Node, OnDisk, Role, ask};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use std::{fs, thread};

const GROUP: GroupId = GroupId::new(1);
/// Adds one to the stock.
pub(crate) const COUNT: Command = Command::Return(String::new());
/// Marks a command or a query for the hook of a test.
pub(crate) const SLOW: &str = "slow";

pub(crate) type Stored = Group<OnDisk<Store>>;

pub(crate) fn stock(group: &Stored) -> i64 {
    group.read(None, Guarantee::Linearizable).unwrap().answer.stock
}

/// The index of a new entry.
pub(crate) fn locate(group: &Stored) -> u64 {
    group.propose(Command::Locate).unwrap() as u64
}

fn with_stores(plan: Plan, hook: Option<Hook>) -> Nodes {
    Nodes::new(plan).holding(State::Store(hook))
}

fn file(nodes: &Nodes) -> PathBuf {
    nodes.folder(1).join("database").join(Store::FILE)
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
    let has_begun = Arc::new(AtomicBool::new(false));
    let has_ended = Arc::new(AtomicBool::new(false));
    let hook: Hook = Arc::new({
        let has_begun = Arc::clone(&has_begun);
        let has_ended = Arc::clone(&has_ended);
        move |call| {
            match call {
                Call::Answer(Some(SLOW)) => {
                    has_begun.store(true, Relaxed);
                    thread::sleep(Duration::from_secs(4));
                    has_ended.store(true, Relaxed);
                }
                Call::Apply(Command::Return(why)) if why == SLOW => {
                    thread::sleep(Duration::from_secs(2));
                }
                _ => {}
            }
            Ok(())
        }
    });
    let plan = raft(3).with(|group| group.election_timeout(Duration::from_millis(600)));
    let nodes = with_stores(plan, Some(hook)).started();
    let group: Stored = connect(&nodes, Role::Lease);
    let terms =
        || [1, 2, 3].map(|id| ask::status(&nodes.address(id), GROUP, PATIENCE).unwrap().term);
    group.propose(COUNT).unwrap();
    stock(&group);
    let before = terms().into_iter().max().unwrap();
    let has_overtaken = thread::scope(|scope| {
        scope.spawn(|| group.read(Some(SLOW.to_owned()), Guarantee::Linearizable).unwrap());
        until("the slow read", || has_begun.load(Relaxed));
        assert_eq!(group.propose(COUNT), Ok(2));
        assert_eq!(stock(&group), 2);
        let has_overtaken = !has_ended.load(Relaxed);
        for _ in 0..2 {
            scope.spawn(|| group.propose(Command::Return(SLOW.to_owned())).unwrap());
        }
        has_overtaken
    });
    assert_eq!(stock(&group), 4, "the clients have sent each several times");
    has_overtaken && terms() == [before; 3]
}

#[test]
fn a_restart_applies_only_what_the_database_lacks() {
    let applied = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&applied);
    let hook: Hook = Arc::new(move |call| {
        counted.fetch_add(matches!(call, Call::Apply(_)).into(), Relaxed);
        Ok(())
    });
    let mut nodes = with_stores(raft(1), Some(hook)).started();
    let group: Stored = connect(&nodes, Role::Lease);
    (1..=3).for_each(|count| assert_eq!(group.propose(COUNT), Ok(count)));
    nodes.stop(1);
    let older = fs::read(file(&nodes)).unwrap();
    for (lacks, count) in [(0, 4), (1, 5)] {
        fs::write(file(&nodes), &older).unwrap();
        applied.store(0, Relaxed);
        nodes.start(1);
        assert_eq!((group.propose(COUNT), applied.load(Relaxed)), (Ok(count), lacks + 1));
        nodes.stop(1);
    }
}

#[test]
fn a_database_and_a_data_folder_that_do_not_belong_together_are_refused() {
    let mut one = with_stores(raft(1), None).started();
    let mut other = with_stores(raft(1), None).started();
    one.stop(1);
    other.stop(1);
    fs::copy(file(&one), file(&other)).unwrap();
    assert!(other.try_start(1).unwrap_err().to_string().contains("another data folder"));

    let refusal = Node::run(Builder::<Hosted<OnDisk<Store>>>::raft_application(one.config(1)));
    assert!(refusal.unwrap_err().to_string().contains("Builder::database"));
    let leases = quorate_host::service::lease::table();
    let refusal = Node::run(Builder::raft(one.raft_config(1), Settings::default(), leases));
    assert!(refusal.unwrap_err().to_string().contains("a node with a database"));
}

#[test]
fn a_backup_begins_a_new_group_that_others_join() {
    let mut nodes = with_stores(raft(3), None).started();
    let group: Stored = connect(&nodes, Role::Lease);
    for _ in 0..5 {
        group.propose(COUNT).unwrap();
    }
    let last = locate(&group);
    let mut backups = Vec::from_iter(nodes.addresses().iter().map(|address| {
        let mut bytes = Vec::new();
        assert_eq!(
            ask::Asker::default().export(address, GROUP, PATIENCE, &mut bytes),
            Ok(bytes.len() as u64)
        );
        bytes
    }));
    let refusal = ask::backup(&nodes.addresses(), GROUP, PATIENCE);
    assert!(
        matches!(&refusal, Err(Failure::Refused(it)) if it.contains("Asker::export")),
        "{refusal:?}"
    );
    nodes.stop_all();
    // As after the loss of a majority.
    let mut bytes = Vec::new();
    export_database(Store::open(&nodes.folder(2).join("database")).unwrap(), &mut bytes).unwrap();
    backups.push(bytes);

    for backup in backups {
        let mut new = with_stores(raft(1), None);
        let config = new.raft_config(1);
        let restore =
            |bytes: &[u8]| restore_database(&config, bytes, Store::open, Clock::default().now());
        assert!(
            restore(&backup[..backup.len() - 1]).unwrap_err().to_string().contains("cut short")
        );
        restore(&backup).unwrap();
        new.start(1);
        let group: Stored = connect(&new, Role::Lease);
        let count = group.propose(COUNT).unwrap();
        let next = locate(&group);
        assert!(count == 6 && next > 1_000_000 * last, "{count} at {next}");

        new.join(2, 1);
        assert_eq!(stock(&group_of(&new, 2)), 6);
        until("node 2 to catch up", || {
            ask::status(&new.address(2), GROUP, PATIENCE).unwrap().applied >= next
        });
    }
}
