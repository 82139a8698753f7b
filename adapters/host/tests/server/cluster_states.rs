//! The states of a cluster's groups: a database for each, and states in memory that are large or beyond their limit.

mod refounding;

use crate::harness::{Computer, Elsewhere, End, Placed, World};
use crate::texts::{HAS_ENCODED, Texts};
use quorate::id::{ClientId, GroupId};
use quorate::limits::Limits;
use quorate::raft::Raft;
use quorate::rng::Rng;
use quorate::time::Now;
use quorate::{Position, replica};
use quorate_host::config::ServerConfig;
use quorate_host::disk::Disk;
use quorate_host::group::cluster::directory;
use quorate_host::server::{Builder, Listener, Server};
use quorate_host::service::application::{Command, Hosted, Response};
use quorate_host::service::database::{Commit, Database, Error, Note, OnDisk};
use quorate_host::storage::platform::Platform;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_sim::__private::few_or_all;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// An export has so many bytes beside its count.
const PADDING: usize = 160 << 10;
const CHUNK: u64 = 8 << 10;
const FAST: u64 = 1 << 30;
/// The number of the request for the first part of a backup.
const EXPORT: u64 = u64::MAX - 1_000_000;
const CLIENT: ClientId = ClientId::new(7);

#[derive(Clone, Default)]
struct Content {
    count: usize,
    notes: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// What a database has, and what it has after a crash.
#[derive(Default)]
struct Stored {
    now: Content,
    durable: Content,
}

/// The databases of a node, by their groups and folders. Each one that is open has a clone.
type Shelf = Arc<Mutex<BTreeMap<(u64, PathBuf), Stored>>>;

/// Lets a job be held by what it does, and in which group.
#[derive(Clone)]
struct Toucher(Computer, u64);

impl Toucher {
    fn touch(&self, what: &str) {
        self.0.state().touched += &format!("{what} {};", self.1);
    }
}

/// Counts its commands.
struct Count {
    shelf: Shelf,
    key: (u64, PathBuf),
    toucher: Toucher,
    _is_open: Arc<()>,
}

impl Count {
    fn with<T>(&self, work: impl FnOnce(&mut Stored) -> T) -> T {
        work(self.shelf.lock().unwrap().entry(self.key.clone()).or_default())
    }
}

impl Database for Count {
    type Command = Option<String>;
    type Response = usize;
    type Query = ();
    type Answer = usize;
    type Transaction = usize;
    type View = (usize, Toucher);

    fn begin(&mut self) -> Result<usize, Error> {
        Ok(self.with(|it| it.now.count))
    }

    fn apply(count: &mut usize, _: Position, _: &Option<String>) -> Result<usize, Error> {
        *count += 1;
        Ok(*count)
    }

    fn commit(&mut self, count: usize, commit: Commit) -> Result<(), Error> {
        self.toucher.touch("commit");
        if self.toucher.0.state().fails == Some("commit") {
            return Err("it is broken".into());
        }
        self.with(|it| {
            it.now.notes.retain(|key, _| !commit.removed.contains(key));
            it.now.notes.extend(commit.notes);
            it.now.count = count;
            if commit.is_durable {
                it.durable = it.now.clone();
            }
        });
        Ok(())
    }

    fn notes(&mut self) -> Result<Vec<Note>, Error> {
        Ok(self.with(|it| it.now.notes.clone().into_iter().collect()))
    }

    fn view(&mut self) -> Result<Self::View, Error> {
        Ok((self.begin()?, self.toucher.clone()))
    }

    fn answer(view: &Self::View, (): &()) -> Result<usize, Error> {
        view.1.touch("answer");
        Ok(view.0)
    }

    fn export(view: &Self::View, to: &mut dyn Write) -> Result<(), Error> {
        view.1.touch("export");
        to.write_all(&vec![7; PADDING])?;
        Ok(to.write_all(&view.0.to_le_bytes())?)
    }

    fn import(count: &mut usize, from: &mut dyn Read) -> Result<(), Error> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        *count = usize::from_le_bytes(bytes[PADDING..].try_into()?);
        Ok(())
    }
}

/// Whether the job that has just run has encoded a state in memory.
fn is_encoding(touched: &str) -> bool {
    HAS_ENCODED.take() && touched.is_empty()
}

/// Both kinds of states have the same requests and replies.
type Asked = Ask<Command<Texts>, ()>;
type Said = ReplyBody<Response<Texts>, usize>;

const fn short(it: Limits) -> Limits {
    Limits { entries: 128, runs: 16, batch: 16, window: 32, chunk: CHUNK as usize / 2, ..it }
}

fn command(sequence: u64, length: Option<usize>) -> Asked {
    let command = Command::Own(length.map(|it| "x".repeat(it)));
    Ask::Submit(replica::Request::Command { client: CLIENT, sequence, command })
}

fn send(end: &End, group: u64, number: u64, ask: Asked) {
    end.send(Kind::Request, GroupId::new(group), &Request { number, ask });
}

fn reply<A: DeserializeOwned>(end: &End, group: u64) -> Option<Reply<Response<Texts>, A>> {
    Some(frame::value_of(&end.frame()?, Kind::Reply, GroupId::new(group)).unwrap())
}

/// The numbers of all replies that have arrived, in rising order.
fn answered(end: &End, group: u64) -> Vec<u64> {
    let number = |it: Vec<u8>| {
        let (group, kind) = (GroupId::new(group), Kind::Reply);
        let plain = frame::value_of::<Reply<Response<Texts>, usize>>(&it, kind, group);
        plain.unwrap().number
    };
    let mut all = Vec::from_iter(std::iter::from_fn(|| end.frame()).map(number));
    all.sort_unstable();
    all
}

struct Rig {
    world: World,
    /// How fast databases are sent. `None` if the states are in memory.
    rate: Option<u64>,
    limits: fn(Limits) -> Limits,
    shelves: BTreeMap<u8, (Shelf, Arc<()>)>,
    down: BTreeMap<u8, Computer>,
    /// The last sequence number in each group, and the last response there.
    written: BTreeMap<u64, (u64, usize)>,
}

impl Rig {
    /// Three founders with so many groups, in each of which the client has a session.
    fn new(groups: u64, rate: Option<u64>, limits: fn(Limits) -> Limits) -> Self {
        let (world, (shelves, down, written)) =
            (World::new(Elsewhere::Refuses), Default::default());
        let mut it = Self { world, rate, limits, shelves, down, written };
        (1..=3).for_each(|id| it.start(id));
        it.world.pass(3_000);
        it.world.create(1, groups);
        it.world.pass(3_000);
        for group in 1..=groups {
            let said = it.ask(group, &|| Ask::Submit(replica::Request::Open { client: CLIENT }));
            assert!(matches!(said, ReplyBody::Opened), "{said:?}");
            it.written.insert(group, (0, 0));
        }
        it
    }

    fn databases(groups: u64) -> Self {
        Self::new(groups, Some(FAST), short)
    }

    fn open(&mut self, id: u8, computer: &Computer, now: Now) -> (Server, Vec<Listener>) {
        let config = ServerConfig::Cluster(Placed::of(3).config(id));
        let Some(rate) = self.rate.and_then(NonZeroU64::new) else {
            return Builder::<Hosted<Texts>, _>::application(config)
                .open_on(computer, now)
                .unwrap();
        };
        let (shelf, is_open) = self.shelves.entry(id).or_default();
        let (shelf, is_open, own) = (Arc::clone(shelf), Arc::downgrade(is_open), computer.clone());
        let open = move |group: GroupId, folder: &Path| {
            let (key, disk) = ((group.number(), folder.to_owned()), own.open(folder)?);
            // A database goes with its folder.
            if disk.list()?.is_empty() {
                shelf.lock().unwrap().remove(&key);
                disk.sync(&disk.create("count", 1)?)?;
                disk.sync_folder()?;
            }
            let (shelf, toucher) = (Arc::clone(&shelf), Toucher(own.clone(), key.0));
            Ok(Count { shelf, key, toucher, _is_open: is_open.upgrade().unwrap() })
        };
        let builder = Builder::<Hosted<OnDisk<Count>>, _>::databases(config, open);
        builder.transfer_rate(rate).open_on(computer, now).unwrap()
    }

    fn start(&mut self, id: u8) {
        let computer = self.down.remove(&id).unwrap_or_else(|| Computer::new(id));
        computer.state().limits = self.limits;
        let opened = self.open(id, &computer, self.world.now());
        self.world.add(id, opened, computer);
    }

    fn crash(&mut self, id: u8) {
        self.down.insert(id, self.world.crash(id));
        if let Some((shelf, _)) = self.shelves.get(&id) {
            shelf.lock().unwrap().values_mut().for_each(|it| it.now = it.durable.clone());
        }
    }

    fn restart(&mut self, id: u8) {
        self.crash(id);
        self.start(id);
    }

    fn raft(&self, id: u8, group: u64) -> Option<&Raft> {
        self.world[id].server.raft_in(GroupId::new(group))
    }

    fn leaders(&self, group: u64) -> Vec<u8> {
        let leads = |id: &u8| self.raft(*id, group).is_some_and(Raft::leads);
        self.world.live().into_iter().filter(leads).collect()
    }

    fn leader(&self, group: u64) -> u8 {
        self.leaders(group)[0]
    }

    fn client(&mut self, id: u8) -> End {
        self.world.client(7_000 + u16::from(id))
    }

    /// The next reply, if it comes within 50 ms.
    fn wait<A: DeserializeOwned>(
        &mut self,
        end: &End,
        group: u64,
    ) -> Option<ReplyBody<Response<Texts>, A>> {
        (0..50).find_map(|_| (self.world.pass(1), reply(end, group)).1).map(|it| it.body)
    }

    fn ask_once(&mut self, id: u8, group: u64, number: u64, ask: Asked) -> Option<Said> {
        let end = self.client(id);
        send(&end, group, number, ask);
        self.wait(&end, group)
    }

    /// Asks whichever node leads, until one gives an outcome.
    #[track_caller]
    fn ask(&mut self, group: u64, ask: &dyn Fn() -> Asked) -> Said {
        let mut last = None;
        for _ in 0..300 {
            for id in self.leaders(group) {
                match self.ask_once(id, group, 1, ask()) {
                    it @ (None
                    | Some(
                        ReplyBody::Busy(_) | ReplyBody::Unknown | ReplyBody::NotLeader { .. },
                    )) => last = it,
                    Some(it) => return it,
                }
            }
            self.world.pass(100);
        }
        panic!("group {group} gives no outcome, only {last:?}: {}", self.logs());
    }

    /// Adds a text of this length, or removes one. Returns whether the group has taken that, once.
    #[track_caller]
    fn change(&mut self, group: u64, length: Option<usize>) -> bool {
        let (sequence, before) = self.written[&group];
        match self.ask(group, &|| command(sequence + 1, length)) {
            ReplyBody::Done(Response::Own(count)) => {
                let expected = if length.is_some() { before + 1 } else { before.saturating_sub(1) };
                assert_eq!(count, expected, "group {group}");
                self.written.insert(group, (sequence + 1, count));
                true
            }
            ReplyBody::Rejected(why) if why.contains("larger than its limit") => false,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    fn write(&mut self, group: u64, count: u64) {
        (0..count).for_each(|_| assert!(self.change(group, Some(0))));
    }

    /// Adds texts until the group refuses one.
    fn overfill(&mut self, group: u64, length: usize) {
        assert!((0..300).any(|_| !self.change(group, Some(length))));
    }

    #[track_caller]
    fn assert_reads_all(&mut self, group: u64) {
        let (said, count) = (self.ask(group, &|| Ask::Query(())), self.written[&group].1);
        assert!(matches!(said, ReplyBody::Answer(it) if it == count), "{said:?}, not {count}");
    }

    #[track_caller]
    fn figure(&mut self, id: u8, group: u64, name: &str) -> u64 {
        let Some(ReplyBody::Busy(all)) = self.ask_once(id, group, FIGURES, Ask::Status) else {
            return 0;
        };
        let value = |it: &str| it.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
        all.lines().find_map(value).unwrap_or(0)
    }

    fn remove(&mut self, group: u64) {
        self.written.remove(&group);
        let group = GroupId::new(group);
        self.world.direct(directory::Command::Remove { first: group, last: group });
    }

    fn replicas(&self, id: u8) -> Vec<u64> {
        self.written.keys().copied().filter(|it| self.raft(id, *it).is_some()).collect()
    }

    /// The groups of a node's database folders, with their counts.
    fn folders(&self, id: u8) -> Vec<(u64, usize)> {
        let (shelf, computer) = (self.shelves[&id].0.lock().unwrap(), &self.world[id].computer);
        let kept = shelf.iter().filter(|it| computer.has(&it.0.1).unwrap());
        kept.map(|(key, it)| (key.0, it.now.count)).collect()
    }

    fn open_databases(&self, id: u8) -> usize {
        Arc::strong_count(&self.shelves[&id].1) - 1
    }

    fn logs(&self) -> String {
        let last = |id: u8| {
            let log = &self.world[id].log;
            format!("\nnode {id}: {:#?}", &log[log.len().saturating_sub(5)..])
        };
        self.world.live().into_iter().map(last).collect()
    }

    /// Within so many seconds each group has three databases with all its commands, and no node has any other.
    #[track_caller]
    fn agree_within(&mut self, seconds: u64) {
        let wanted =
            Vec::from_iter(self.written.iter().flat_map(|(group, it)| [(*group, it.1); 3]));
        let mut all = Vec::new();
        for _ in 0..seconds * 4 {
            self.world.pass(250);
            all = self.world.live().into_iter().flat_map(|id| self.folders(id)).collect();
            all.sort_unstable();
            if all == wanted {
                return;
            }
        }
        panic!("the databases have {all:?}, not {wanted:?}: {}", self.logs());
    }

    /// So many groups, for each of which node 3 needs a whole state. It is down.
    fn outrun(groups: u64, rate: u64) -> Self {
        let mut rig = Self::new(groups, Some(rate), short);
        rig.crash(3);
        (1..=groups).for_each(|group| rig.write(group, 70));
        rig.world.pass(2_000);
        [1, 2].into_iter().for_each(|id| rig.restart(id));
        (1..=groups).for_each(|group| rig.write(group, 1));
        rig
    }

    /// The groups of node 3 that receive a part of their state within so many milliseconds, and that still lack the rest.
    fn fetching(&mut self, millis: u64) -> Vec<u64> {
        let groups = self.replicas(3);
        let received = |rig: &mut Self| {
            Vec::from_iter(groups.iter().map(|it| rig.figure(3, *it, "transfer_received_bytes")))
        };
        let before = received(self);
        self.world.pass(millis);
        let both = before.into_iter().zip(received(self));
        let goes_on = |(before, after): (u64, u64)| before < after && after < PADDING as u64;
        groups.iter().zip(both).filter(|it| goes_on(it.1)).map(|it| *it.0).collect()
    }
}

#[test]
fn a_database_that_hangs_delays_no_other_group_and_causes_no_election() {
    let mut rig = Rig::databases(3);
    let terms = |rig: &Rig| [0, 1, 2, 3].map(|it| rig.raft(1, it).unwrap().term());
    let (before, end) = (terms(&rig), rig.client(rig.leader(1)));
    (1..=3).for_each(|id| rig.world[id].holds = |it| it.contains("commit 1;"));
    for nth in 1..=400 {
        send(&end, 1, nth, if nth % 4 == 0 { Ask::Query(()) } else { command(nth, Some(0)) });
        rig.world.pass(1);
    }
    let began = rig.world.millis();
    [2, 3].into_iter().for_each(|group| rig.write(group, 150));
    assert!(rig.world.millis() - began < 1_500);
    rig.world.pass(5_000);
    (1..=3).for_each(|id| rig.world[id].release());
    rig.world.pass(2_000);
    assert_eq!(answered(&end, 1), Vec::from_iter(1..=400));
    assert_eq!(terms(&rig), before);
}

#[test]
fn a_backup_that_hangs_and_is_asked_for_again_delays_no_other_group() {
    let mut rig = Rig::databases(4);
    let other = (2..=4).find(|it| rig.leader(*it) == rig.leader(1)).unwrap_or(2);
    let (leader, end) = (rig.leader(1), rig.client(rig.leader(1)));
    rig.world[leader].holds = |it| it.contains("export 1;");
    for _ in 0..300 {
        send(&end, 1, EXPORT, Ask::Status);
        rig.world.pass(20);
    }
    rig.write(other, 1);
    rig.agree_within(2);
}

#[test]
fn each_request_gets_one_reply_when_its_group_is_removed() {
    let mut rig = Rig::databases(2);
    let (leader, end) = (rig.leader(1), rig.client(rig.leader(1)));
    rig.world[leader].holds = |it| it.contains("answer 1;") || it.contains("commit 1;");
    for nth in 1..=200 {
        let is_query = nth < 8 || nth % 4 == 0;
        send(&end, 1, nth, if is_query { Ask::Query(()) } else { command(nth, Some(0)) });
        rig.world.pass(1);
    }
    send(&end, 1, EXPORT, Ask::Status);
    rig.remove(1);
    assert_eq!(answered(&end, 1), Vec::from_iter((1..=200).chain([EXPORT])));
    assert_eq!(rig.folders(leader).len(), 2, "a job still has the database");
    rig.world[leader].release();
    rig.agree_within(1);
    assert_eq!((end.count(), rig.open_databases(leader)), (0, 1));
}

#[test]
fn a_folder_stays_until_the_log_has_lost_its_group_and_a_leftover_goes_at_the_next_start() {
    let mut rig = Rig::databases(3);
    (1..=3).for_each(|group| rig.write(group, 70));
    let id = rig.world.leader() % 3 + 1;
    rig.world[id].holds = |it| it.contains("/log/");
    rig.remove(1);
    assert_eq!(rig.folders(id).len(), 3);
    rig.restart(id);
    rig.agree_within(5);

    let id = rig.world.leader() % 3 + 1;
    rig.world[id].computer.state().fails = Some("remove /memory/data/database");
    rig.remove(2);
    assert_eq!((rig.folders(id).len(), rig.world[id].said("stays until its next start")), (2, 1));
    rig.world[id].computer.state().fails = None;
    rig.restart(id);
    rig.agree_within(5);
}

#[test]
fn databases_move_to_nodes_that_join_and_from_one_that_leaves() {
    let mut rig = Rig::new(5, Some(64 * CHUNK), short);
    (1..=5).for_each(|group| rig.write(group, 70));
    [4, 5].into_iter().for_each(|id| rig.start(id));
    for _ in 0..60 {
        (1..=5).for_each(|group| rig.write(group, 1));
        rig.world.pass(150);
    }
    rig.agree_within(20);
    assert_eq!([1, 2, 3, 4, 5].map(|id| rig.folders(id).len()), [3; 5]);
    assert_eq!(rig.world.dismiss(1), Some(ReplyBody::Leaving));
    rig.world.pass(15_000);
    assert_eq!((rig.world[1].stopped.clone(), rig.open_databases(1)), (Some(Ok(())), 0));
    rig.agree_within(5);
    (1..=5).for_each(|group| rig.assert_reads_all(group));
}

#[test]
fn each_query_gets_one_reply_when_its_group_moves_away() {
    let mut rig = Rig::databases(2);
    rig.write(2, 70);
    let (leader, end) = (rig.leader(1), rig.client(rig.leader(1)));
    rig.world[leader].holds = |it| it.contains("answer 1;");
    for nth in 1..=10 {
        send(&end, 1, nth, Ask::Query(()));
        rig.world.pass(1);
    }
    rig.start(4);
    // The second group cannot move, so the node that leaves goes on.
    rig.world[4].holds = |it| it.contains("commit 2;");
    rig.world.pass(3_000);
    assert_eq!(rig.world.dismiss(leader), Some(ReplyBody::Leaving));
    rig.world.pass(4_000);
    assert_eq!(rig.replicas(leader), [2]);
    assert_eq!(answered(&end, 1), Vec::from_iter(1..=10));
    rig.world[leader].release();
    rig.world.pass(100);
    assert_eq!((end.count(), rig.open_databases(leader)), (0, 1));
}

#[test]
fn each_command_takes_effect_once_while_nodes_crash_stall_and_join() {
    for seed in 0..std::env::var("SEEDS").map_or(few_or_all(1, 4), |it| it.parse().unwrap()) {
        println!("seed {seed}");
        let (mut rng, mut rig) = (Rng::new(seed), Rig::new(3, Some(32 * CHUNK), short));
        for round in 0..8 {
            if round == 2 {
                rig.start(4);
            }
            let live = rig.world.live();
            let id = live[rng.draw() as usize % live.len()];
            match rng.draw() % 3 {
                0 => rig.crash(id),
                1 => rig.world[id].holds = |it| it.contains("transfers"),
                _ => rig.world.cut(id, live.iter().copied().filter(|it| *it != id)),
            }
            (1..=3).for_each(|group| rig.write(group, rng.draw() % 60));
            rig.world.cuts.clear();
            if rig.down.contains_key(&id) {
                rig.start(id);
            }
            rig.world[id].release();
            if rng.draw().is_multiple_of(4) {
                live.into_iter().for_each(|id| rig.restart(id));
            }
            rig.world.pass(rng.draw() % 1_500);
            (1..=3).for_each(|group| rig.assert_reads_all(group));
        }
        rig.agree_within(40);
    }
}

#[test]
fn at_most_four_states_are_on_their_way_to_a_node_while_the_senders_keep_their_rate() {
    let mut rig = Rig::outrun(10, 8 * CHUNK);
    rig.start(3);
    for _ in 0..20 {
        rig.world.pass(250);
        let mut lacking =
            Vec::from_iter(rig.folders(3).iter().filter(|it| it.1 == 0).map(|it| it.0));
        lacking.retain(|it| rig.figure(3, *it, "transfer_active") == 1);
        assert!(lacking.len() <= 4, "{lacking:?}");
    }
    rig.agree_within(40);
}

#[test]
fn the_transfers_of_a_node_share_its_rate() {
    let mut rig = Rig::outrun(4, 4 * CHUNK);
    rig.start(3);
    rig.world.pass(1_000);
    assert_eq!(rig.fetching(1_500), [1, 2, 3, 4]);
}

#[test]
fn at_most_four_groups_fetch_after_their_transfers_have_stalled() {
    let mut rig = Rig::outrun(10, FAST);
    rig.start(3);
    rig.world[3].holds = |it| it.contains("transfers");
    rig.world.pass(5_000);
    // Each round lets every transfer take one step. In the first one they write what they have asked for while they had a turn.
    let mut counts = Vec::new();
    for _ in 0..5 {
        let node = &mut rig.world[3];
        node.event_loop.inputs.append(&mut node.held);
        rig.world.pass(20);
        counts.push(rig.world[3].held.len());
    }
    assert_eq!(
        counts[1..].iter().max(),
        Some(&4),
        "so many groups write chunks at a time: {counts:?}"
    );
    rig.world[3].release();
    rig.agree_within(10);
}

#[test]
fn transfers_that_stall_do_not_block_the_others() {
    let mut rig = Rig::outrun(6, FAST);
    rig.start(3);
    rig.world[3].holds = |it| (1..=4).any(|group| it.contains(&format!("transfers/{group}-")));
    rig.world.pass(4_000);
    assert_eq!(rig.folders(3), [(1, 0), (2, 0), (3, 0), (4, 0), (5, 71), (6, 71)]);
    rig.world[3].release();
    rig.agree_within(10);
}

#[test]
fn a_group_that_is_removed_during_a_transfer_leaves_no_file() {
    let mut rig = Rig::outrun(2, 4 * CHUNK);
    rig.start(3);
    rig.world.pass(1_000);
    let group = rig.fetching(1_000)[0];
    rig.remove(group);
    rig.agree_within(15);
    for id in 1..=3 {
        let names = rig.world[id].computer.subfolders(Path::new("/memory/data/transfers")).unwrap();
        assert!(!names.iter().any(|it| it.starts_with(&format!("{group}-"))), "{names:?}");
    }
}

#[test]
fn each_group_gives_a_backup_with_all_its_commands() {
    let mut rig = Rig::databases(3);
    for group in 1..=3 {
        rig.write(group, 10 * group);
        let (end, mut bytes) = (rig.client(rig.leader(group)), Vec::new());
        for nth in 0.. {
            send(&end, group, EXPORT - nth, Ask::Status);
            let Some(ReplyBody::Answer((size, part))) = rig.wait::<(u64, Vec<u8>)>(&end, group)
            else {
                panic!()
            };
            bytes.extend(part);
            if size == bytes.len() as u64 {
                break;
            }
        }
        assert!(bytes[PADDING..].windows(8).any(|it| it == (10 * group).to_le_bytes()));
    }
}

#[test]
fn a_node_ends_with_all_databases_closed_and_synced() {
    let mut rig = Rig::databases(3);
    rig.world[1].holds = |it| it.contains("commit 1;");
    [2, 3].into_iter().for_each(|group| rig.write(group, 5));
    let end = rig.client(rig.leader(1));
    send(&end, 1, 1, command(1, Some(0)));
    rig.world.pass(10);
    rig.world.stop(1);
    rig.world.pass(600);
    assert_eq!(rig.world[1].stopped, None, "a job still has a database");
    rig.world[1].release();
    rig.world.pass(100);
    assert_eq!((rig.world[1].stopped.clone(), rig.open_databases(1)), (Some(Ok(())), 0));
    let shelf = rig.shelves[&1].0.lock().unwrap();
    assert_eq!(Vec::from_iter(shelf.values().skip(1).map(|it| it.durable.count)), [5, 5]);
}

#[test]
fn a_node_whose_database_fails_ends_with_all_of_them_closed() {
    let mut rig = Rig::databases(3);
    rig.world[1].holds = |it| it.contains("commit 2;");
    rig.world[1].computer.state().fails = Some("commit");
    [2, 3].into_iter().for_each(|group| {
        let end = rig.client(rig.leader(group));
        send(&end, group, 1, command(1, Some(0)));
        rig.world.pass(100);
    });
    rig.world[1].release();
    rig.world.pass(100);
    assert!(rig.world[1].failure().contains("the database has failed"));
    assert_eq!(rig.open_databases(1), 0);
}

/// A group whose state is beyond its limit after about 190 texts of 500 bytes.
fn too_large() -> Rig {
    let mut rig = Rig::new(2, None, |it| Limits { snapshot: 74_900, ..short(it) });
    rig.overfill(1, 500);
    rig.world.pass(100);
    rig
}

#[test]
fn a_state_stays_too_large_across_restarts_and_leaders_and_for_a_replica_that_is_new() {
    let mut rig = too_large();
    assert!((1..=3).all(|id| rig.world[id].said("group 1: the state is larger") == 1));
    (1..=3).for_each(|id| rig.restart(id));
    assert!(!rig.change(1, Some(500)) && rig.change(2, Some(500)));
    rig.start(4);
    rig.world.pass(5_000);
    let gone = (1..=3).find(|id| rig.raft(*id, 1).is_some()).unwrap();
    assert_eq!(rig.world.dismiss(gone), Some(ReplyBody::Leaving));
    rig.world.pass(10_000);
    assert_eq!(rig.world[4].said("group 1: the state is larger"), 1, "{}", rig.logs());
    assert_eq!([0, 1, 2].map(|group| rig.figure(4, group, "state_too_large")), [1, 1, 0]);
    assert!(rig.figure(4, 1, "state_bytes") > 74_900);
    rig.crash(rig.leader(1));
    assert!(!rig.change(1, Some(500)) && rig.change(1, None));
    rig.assert_reads_all(1);
}

#[test]
fn a_quiesced_group_takes_the_first_command_long_after_its_state_has_shrunk() {
    let mut rig = too_large();
    (0..55).for_each(|_| assert!(rig.change(1, None)));
    rig.world.pass(60_000);
    let is_taken = [(); 2].map(|()| rig.change(1, Some(500)));
    assert_eq!(is_taken, [true; 2]);
}

#[test]
fn all_nodes_of_a_quiesced_group_say_that_its_state_has_shrunk() {
    let mut rig = too_large();
    (0..55).for_each(|_| assert!(rig.change(1, None)));
    rig.world.pass(60_000);
    assert_eq!([1, 2, 3].map(|id| rig.figure(id, 1, "state_too_large")), [0; 3]);
    assert!((1..=3).all(|id| rig.world[id].said("within its limit again") == 1));
}

#[test]
fn a_state_that_is_too_large_can_be_emptied_by_more_commands_than_its_log_holds() {
    let mut rig = too_large();
    while rig.written[&1].1 > 0 {
        assert!(rig.change(1, None));
    }
    rig.world.pass(5_000);
    assert!(rig.change(1, Some(500)));
}

/// Two groups. The state of the first has more than 1 MiB, so a job encodes it.
fn large() -> Rig {
    let mut rig = Rig::new(2, None, |it| Limits { chunk: 64 << 10, ..short(it) });
    (0..80).for_each(|_| assert!(rig.change(1, Some(15_000))));
    rig
}

/// Lets a node begin a snapshot of the first group, whose job does not end.
fn hold_snapshot(rig: &mut Rig, id: u8) {
    HAS_ENCODED.set(false);
    rig.world[id].holds = is_encoding;
    assert!((0..100).any(|_| (rig.write(1, 1), !rig.world[id].held.is_empty()).1));
}

#[test]
fn a_snapshot_of_a_job_does_not_bring_back_a_group_that_was_removed() {
    let mut rig = large();
    hold_snapshot(&mut rig, 1);
    rig.remove(1);
    rig.world[1].release();
    rig.write(2, 1);
    rig.restart(1);
    assert!(rig.raft(1, 1).is_none());
    rig.write(2, 1);
}

#[test]
fn a_snapshot_of_a_job_that_the_leader_has_overtaken_is_dropped() {
    let mut rig = large();
    let slow = rig.leader(1) % 3 + 1;
    hold_snapshot(&mut rig, slow);
    rig.write(1, 200);
    rig.world.pass(2_000);
    let start = |rig: &Rig| rig.raft(slow, 1).unwrap().log().start().index;
    let overtaken = start(&rig);
    assert!(overtaken.number() > 200);
    rig.world[slow].release();
    rig.world.pass(100);
    rig.restart(slow);
    assert_eq!(start(&rig), overtaken);
    rig.write(1, 70);
    rig.world.pass(1_000);
    assert!(start(&rig) > overtaken);
}

#[test]
fn a_group_is_written_anew_while_a_job_encodes_it_and_a_crash_loses_nothing() {
    let mut rig = large();
    hold_snapshot(&mut rig, 1);
    let files = |rig: &Rig| BTreeSet::from_iter(rig.world[1].computer.files("/memory/data/log"));
    let before = files(&rig);
    for _ in 0..600 {
        assert!(rig.change(2, Some(15_000)) && rig.change(2, None));
    }
    assert!(before.intersection(&files(&rig)).count() < 3, "the log has kept its old segments");
    rig.world[1].release();
    rig.write(1, 1);
    (1..=3).for_each(|id| rig.restart(id));
    [1, 2].into_iter().for_each(|group| rig.assert_reads_all(group));
}
