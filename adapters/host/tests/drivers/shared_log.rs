//! Tests of the log that all groups of a node share, on a simulated disk that loses power.

use quorate::id::{EntryId, GroupId, Index, Members, Slot, Term};
use quorate::raft::{Config, Output, Raft, Receipt, Snapshot};
use quorate::time::Now;
use quorate::{Machine as _, raft};
use quorate_host::disk::Disk as _;
use quorate_host::disk::log::{Error, Options};
use quorate_host::storage::shared_log::{Contents, SharedLog, Task};
use quorate_host::storage::store::{self, DiskFailed, Done, OpenError};
use quorate_sim::disk::{Rng, SimDisk};
use std::collections::BTreeMap;

/// Small segments, so that a short run has many.
const OPTIONS: Options = Options { segment_bytes: 2_048, salt: 7 };

/// What a group needs: the index and the bytes of its snapshot, and its log.
type Needs = (Option<(u64, Vec<u8>)>, Vec<Vec<u8>>);
/// The groups, and what the node remembers of others.
type State = (BTreeMap<GroupId, Needs>, Option<Vec<u8>>);

/// Any receipt. The log does not look inside.
fn receipt() -> Receipt {
    let mut raft = Raft::new(Config::lan(Slot::new(0), Members::first(1), 1)).unwrap();
    raft.step_vec(Now::mono(1), raft::Input::Tick).unwrap();
    let late = raft.deadline().unwrap().as_micros();
    let outputs = raft.step_vec(Now::mono(late), raft::Input::Tick).unwrap();
    let receipt = outputs.into_iter().find_map(|output| match output {
        Output::Persist { receipt, .. } => Some(receipt),
        _ => None,
    });
    receipt.expect("it campaigns")
}

fn snapshot(index: u64, bytes: &[u8]) -> Snapshot {
    let boundary = EntryId::new(Term::new(1), Index::new(index));
    Snapshot { boundary, size: bytes.len() as u32, digest: index }
}

fn write(receipt: Receipt, group: u64, record: Vec<u8>, rebase: bool) -> Task {
    Task::Group(GroupId::new(group), store::Task::Write { receipt, record, rebase })
}

fn state_of(contents: Contents) -> State {
    let needs = contents.groups.into_iter().map(|(group, image)| {
        let snapshot = image.snapshot.map(|(it, bytes)| (it.boundary.index.number(), bytes));
        (group, (snapshot, image.records))
    });
    (needs.collect(), contents.known)
}

/// A host that uses the log, and a model of what the log must have after each task.
struct Host {
    log: SharedLog<SimDisk>,
    /// The state after each task, beginning with the state at the start.
    states: Vec<State>,
    /// How many tasks were reported durable.
    durable: usize,
    receipt: Receipt,
    index: u64,
}

impl Host {
    fn open(disk: &SimDisk) -> Result<Self, OpenError> {
        let (log, contents) = SharedLog::open(disk.clone(), OPTIONS)?;
        Ok(Self { log, states: vec![state_of(contents)], durable: 0, receipt: receipt(), index: 1 })
    }

    fn last(&self) -> &State {
        self.states.last().unwrap()
    }

    /// Records what a task changes, before the log gets it: if that fails, it may still be on the disk.
    fn expect(&mut self, task: &Task) {
        let (mut groups, mut known) = self.last().clone();
        match task {
            Task::Group(group, store::Task::Write { record, rebase, .. }) => {
                let (_, records) = groups.entry(*group).or_default();
                if *rebase {
                    records.clear();
                }
                records.push(record.clone());
            }
            Task::Group(group, store::Task::Snapshot { snapshot, bytes }) => {
                let index = snapshot.boundary.index.number();
                groups.entry(*group).or_default().0 = Some((index, bytes.clone()));
            }
            Task::Rewrite(group, snapshot, record) => {
                let snapshot =
                    snapshot.clone().map(|(it, bytes)| (it.boundary.index.number(), bytes));
                groups.insert(*group, (snapshot, vec![record.clone()]));
            }
            Task::Remove(group) => drop(groups.remove(group)),
            Task::Known(bytes) => known = Some(bytes.clone()),
            _ => {}
        }
        self.states.push((groups, known));
    }

    fn perform(&mut self, tasks: Vec<Task>) -> Result<(), DiskFailed> {
        tasks.iter().for_each(|task| self.expect(task));
        self.log.perform(tasks.into_iter())?;
        self.durable = self.states.len() - 1;
        let stale = self.log.stale()?;
        if stale.is_empty() { Ok(()) } else { self.rewrite(stale) }
    }

    /// Does what the log asks for.
    fn rewrite(&mut self, stale: Vec<GroupId>) -> Result<(), DiskFailed> {
        let rewrite = |group: GroupId| {
            let (kept, records) = self.last().0[&group].clone();
            let kept = kept.map(|(index, bytes)| (snapshot(index, &bytes), bytes));
            Task::Rewrite(group, kept, records.concat())
        };
        let tasks = stale.into_iter().map(rewrite).collect();
        self.perform(tasks)
    }

    fn random(&mut self, rng: &mut Rng) -> Task {
        let group = 1 + rng.below(5);
        let bytes = |rng: &mut Rng, most| (0..rng.below(most)).map(|_| rng.draw() as u8).collect();
        self.index += 1;
        match rng.below(40) {
            0 => Task::Remove(GroupId::new(group)),
            1 => Task::Known([vec![1], bytes(rng, 40)].concat()),
            2..8 => {
                let bytes: Vec<u8> = bytes(rng, 600);
                let snapshot = snapshot(self.index, &bytes);
                Task::Group(GroupId::new(group), store::Task::Snapshot { snapshot, bytes })
            }
            8..16 => write(self.receipt, group, bytes(rng, 300), true),
            _ => write(self.receipt, group, bytes(rng, 200), false),
        }
    }

    fn run(&mut self, rng: &mut Rng, steps: usize) -> Result<(), DiskFailed> {
        for _ in 0..steps {
            let tasks = (0..=rng.below(4)).map(|_| self.random(rng)).collect();
            self.perform(tasks)?;
            self.log.idle()?;
        }
        Ok(())
    }
}

fn segments(disk: &SimDisk) -> usize {
    disk.list().unwrap().iter().filter(|name| name.ends_with(".segment")).count()
}

#[test]
fn after_a_loss_of_power_at_any_operation_the_log_has_what_was_acknowledged() {
    let mut trimmed = 0;
    for n in 0..400 {
        let (disk, mut rng) = (SimDisk::new(), Rng::new(n));
        let mut host = Host::open(&disk).unwrap();
        disk.lose_power_at(n);
        let _ = host.run(&mut rng, 100);
        disk.crash(&mut rng);
        let again = Host::open(&disk).unwrap();
        let possible = &host.states[host.durable..];
        assert!(possible.contains(again.last()), "power lost at operation {n}");
        trimmed += usize::from(!disk.list().unwrap().contains(&format!("{:016x}.segment", 1)));
    }
    assert!(trimmed > 50, "only {trimmed} runs have removed a segment");
}

#[test]
fn a_quiet_group_does_not_keep_the_segments_of_others() {
    let disk = SimDisk::new();
    let mut host = Host::open(&disk).unwrap();
    let quiet = vec![write(host.receipt, 1, b"quiet".to_vec(), false), Task::Known(vec![9])];
    host.perform(quiet).unwrap();
    let mut most = 0;
    for n in 0..200 {
        host.perform(vec![write(host.receipt, 2, vec![n; 200], n % 4 == 0)]).unwrap();
        most = most.max(segments(&disk));
    }
    assert!((4..7).contains(&most), "{most} segments");
    let expected = host.last().clone();
    assert_eq!(expected.0[&GroupId::new(1)], (None, vec![b"quiet".to_vec()]));
    drop(host);
    assert_eq!(*Host::open(&disk).unwrap().last(), expected);
}

#[test]
fn a_removed_group_leaves_nothing() {
    let disk = SimDisk::new();
    let mut host = Host::open(&disk).unwrap();
    let all = (1..50).map(|group| write(host.receipt, group, vec![1; 400], false)).collect();
    host.perform(all).unwrap();
    let before = segments(&disk);
    host.perform((2..50).map(|group| Task::Remove(GroupId::new(group))).collect()).unwrap();
    assert!(segments(&disk) < before / 2, "{} of {before} segments", segments(&disk));
    drop(host);
    let again = Host::open(&disk).unwrap();
    assert!(again.last().0.keys().eq([&GroupId::new(1)]));
}

#[test]
fn a_lost_segment_is_told_from_one_that_was_removed() {
    let disk = SimDisk::new();
    let mut host = Host::open(&disk).unwrap();
    for n in 0..100 {
        host.perform(vec![write(host.receipt, 1, vec![n; 400], n % 4 == 0)]).unwrap();
    }
    drop(host);
    let first = disk.list().unwrap().into_iter().find(|name| name.ends_with(".segment")).unwrap();
    assert_ne!(first, format!("{:016x}.segment", 1));
    drop(Host::open(&disk).unwrap());
    disk.remove(&first).unwrap();
    match Host::open(&disk) {
        Err(OpenError::Log(Error::Missing { file })) => assert_eq!(file, Some(first)),
        other => panic!("{:?}", other.map(|host| host.durable)),
    }
}

#[test]
fn every_write_and_snapshot_is_reported_once_with_one_sync() {
    let disk = SimDisk::new();
    let mut host = Host::open(&disk).unwrap();
    let tasks = vec![
        write(host.receipt, 1, vec![1], false),
        write(host.receipt, 2, vec![2], false),
        write(host.receipt, 1, vec![3], false),
        Task::Group(
            GroupId::new(2),
            store::Task::Snapshot { snapshot: snapshot(5, &[4]), bytes: vec![4] },
        ),
    ];
    let before = disk.operations();
    let done = host.log.perform(tasks.into_iter()).unwrap();
    assert_eq!(disk.operations() - before, 2, "one write and one sync");
    let stored = done.iter().filter(|it| matches!(it, (_, Done::Stored(_)))).count();
    assert_eq!((done.len(), stored), (3, 1), "{done:?}");
}
