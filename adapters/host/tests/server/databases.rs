//! Nodes with a database: slow commands, nodes that catch up, and the files of their transfers.

use crate::harness::files::{raft_config, raft_file};
use crate::harness::{Computer, Elsewhere, End, GROUP, World};
use quorate::id::ClientId;
use quorate::limits::Limits;
use quorate::rng::Rng;
use quorate::{Position, replica};
use quorate_host::config::{ServerConfig, settings::Settings};
use quorate_host::disk::Disk;
use quorate_host::server::Builder;
use quorate_host::service::application::{Command, Hosted, Response};
use quorate_host::service::database::{Commit, Database, Error, Note, OnDisk};
use quorate_host::storage::platform::Platform;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_sim::__private::few_or_all;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::num::NonZeroU64;
use std::path::Path;
use std::sync::{Arc, Mutex};

const TRANSFERS: &str = "/memory/data/transfers";
/// An export has so many bytes beside the numbers.
const PADDING: usize = 160 << 10;
const CHUNK: u64 = 8 << 10;
/// At this rate a state takes about five seconds.
const SLOW: u64 = 32 << 10;
const FAST: u64 = 1 << 30;
/// The number of the request for the first part of a backup.
const EXPORT: u64 = u64::MAX - 1_000_000;

#[derive(Clone, Default)]
struct Content {
    numbers: Vec<u64>,
    notes: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// What a database has, and what it has after a crash.
#[derive(Default)]
struct Stored {
    now: Content,
    durable: Content,
    imports: usize,
}

/// Lists the numbers of its commands. Each commit touches `commit`.
struct List(Arc<Mutex<Stored>>, Computer);

impl Database for List {
    type Command = (u64, String);
    type Response = usize;
    type Query = ();
    type Answer = usize;
    /// The numbers, and whether they were imported.
    type Transaction = (Vec<u64>, bool);
    type View = Vec<u64>;

    fn begin(&mut self) -> Result<Self::Transaction, Error> {
        Ok((self.view()?, false))
    }

    fn apply(it: &mut Self::Transaction, _: Position, own: &(u64, String)) -> Result<usize, Error> {
        it.0.push(own.0);
        Ok(it.0.len())
    }

    fn commit(&mut self, done: Self::Transaction, commit: Commit) -> Result<(), Error> {
        self.1.state().touched += "commit";
        let mut it = self.0.lock().unwrap();
        it.now.notes.retain(|key, _| !commit.removed.contains(key));
        it.now.notes.extend(commit.notes);
        it.now.numbers = done.0;
        it.imports += usize::from(done.1);
        if commit.is_durable {
            it.durable = it.now.clone();
        }
        Ok(())
    }

    fn notes(&mut self) -> Result<Vec<Note>, Error> {
        Ok(self.0.lock().unwrap().now.notes.clone().into_iter().collect())
    }

    fn view(&mut self) -> Result<Vec<u64>, Error> {
        Ok(self.0.lock().unwrap().now.numbers.clone())
    }

    fn answer(view: &Vec<u64>, (): &()) -> Result<usize, Error> {
        Ok(view.len())
    }

    fn export(view: &Vec<u64>, to: &mut dyn Write) -> Result<(), Error> {
        to.write_all(&vec![7; PADDING])?;
        Ok(view.iter().try_for_each(|it| to.write_all(&it.to_le_bytes()))?)
    }

    fn import(it: &mut Self::Transaction, from: &mut dyn Read) -> Result<(), Error> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        let numbers =
            bytes[PADDING..].chunks(8).map(|it| u64::from_le_bytes(it.try_into().unwrap()));
        *it = (numbers.collect(), true);
        Ok(())
    }
}

type Said = ReplyBody<Response<OnDisk<List>>, usize>;
type Asked = Ask<Command<OnDisk<List>>, ()>;

const fn short(it: Limits) -> Limits {
    Limits { entries: 128, runs: 16, batch: 16, window: 32, chunk: CHUNK as usize / 2, ..it }
}

fn is_commit(touched: &str) -> bool {
    touched.contains("commit")
}

fn command(sequence: u64, length: usize) -> Asked {
    let command = Command::Own((sequence, "x".repeat(length)));
    Ask::Submit(replica::Request::Command { client: ClientId::new(7), sequence, command })
}

fn reply(end: &End) -> Option<Said> {
    Some(frame::value_of::<Reply<_, _>>(&end.frame()?, Kind::Reply, GROUP).unwrap().body)
}

struct Rig {
    world: World,
    members: u8,
    rate: u64,
    stored: BTreeMap<u8, Arc<Mutex<Stored>>>,
    down: BTreeMap<u8, Computer>,
    /// How many commands are acknowledged.
    written: u64,
}

impl Rig {
    fn new(members: u8, rate: u64, limits: fn(Limits) -> Limits) -> Self {
        let (world, (stored, down)) = (World::new(Elsewhere::Refuses), Default::default());
        let mut it = Self { world, members, rate, stored, down, written: 0 };
        for id in 1..=members {
            let computer = Computer::new(id);
            computer.state().limits = limits;
            it.down.insert(id, computer);
            it.start(id);
        }
        it.world.pass(3_000);
        let opened = it.ask(&|| Ask::Submit(replica::Request::Open { client: ClientId::new(7) }));
        assert!(matches!(opened, ReplyBody::Opened));
        it
    }

    fn start(&mut self, id: u8) {
        let computer = self.down.remove(&id).unwrap();
        let config = raft_config(&raft_file(id, self.members));
        let list = List(Arc::clone(self.stored.entry(id).or_default()), computer.clone());
        let config = ServerConfig::Raft(config, Settings::default());
        let opened = Builder::<Hosted<OnDisk<List>>, _>::database(config, move |_| Ok(list))
            .transfer_rate(NonZeroU64::new(self.rate).unwrap())
            .open_on(&computer, self.world.now());
        self.world.add(id, opened.unwrap(), computer);
    }

    fn crash(&mut self, id: u8) {
        self.down.insert(id, self.world.crash(id));
        let mut it = self.stored[&id].lock().unwrap();
        it.now = it.durable.clone();
    }

    fn running(&self) -> Vec<u8> {
        (1..=self.members).filter(|it| !self.down.contains_key(it)).collect()
    }

    fn leads(&self, id: u8) -> bool {
        self.world[id].server.raft().is_some_and(|it| it.leads())
    }

    fn followers(&self) -> Vec<u8> {
        self.running().into_iter().filter(|it| !self.leads(*it)).collect()
    }

    fn client(&mut self, id: u8) -> End {
        self.world.client(7_000 + u16::from(id))
    }

    /// Asks whichever node leads, until one gives an outcome.
    fn ask(&mut self, ask: &dyn Fn() -> Asked) -> Said {
        for _ in 0..600 {
            for id in self.running() {
                if self.leads(id) {
                    let end = self.client(id);
                    end.send(Kind::Request, GROUP, &Request { number: 1, ask: ask() });
                    self.world.pass(1);
                    match reply(&end) {
                        None | Some(ReplyBody::Busy(_) | ReplyBody::Unknown) => {}
                        Some(ReplyBody::NotLeader { .. }) => {}
                        Some(it) => return it,
                    }
                }
            }
            self.world.pass(100);
        }
        panic!("the group gives no outcome: {}", self.logs());
    }

    fn write_long(&mut self, count: u64, length: usize) {
        for _ in 0..count {
            self.written += 1;
            let nth = self.written;
            let said = self.ask(&|| command(nth, length));
            assert!(
                matches!(said, ReplyBody::Done(Response::Own(it)) if it as u64 == nth),
                "{said:?}"
            );
        }
    }

    fn write(&mut self, count: u64) {
        self.write_long(count, 0);
    }

    /// Takes followers away until they need a whole state.
    fn outrun(&mut self, count: usize) -> Vec<u8> {
        let away = self.followers()[..count].to_vec();
        away.iter().for_each(|it| self.crash(*it));
        self.write(150);
        self.world.pass(2_000);
        for id in self.running() {
            self.crash(id);
            self.start(id);
        }
        self.write(1);
        away
    }

    /// Three nodes, of which one has about two fifths of a state. Returns its sender and itself.
    fn in_transfer() -> (Self, u8, u8) {
        let mut rig = Self::new(3, SLOW, short);
        let away = rig.outrun(1)[0];
        let sender = rig.world.leader();
        rig.start(away);
        rig.until_received(away, 8 * CHUNK);
        (rig, sender, away)
    }

    fn until_received(&mut self, id: u8, bytes: u64) {
        for _ in 0..400 {
            if self.figure(id, "transfer_received_bytes") >= bytes {
                return;
            }
            self.world.pass(50);
        }
        panic!("node {id} receives too little: {}", self.logs());
    }

    fn figure(&mut self, id: u8, name: &str) -> u64 {
        let end = self.client(id);
        self.world.figure(&end, name)
    }

    fn imports(&self, id: u8) -> usize {
        self.stored[&id].lock().unwrap().imports
    }

    fn has_all(&self, id: u8) -> bool {
        self.stored[&id].lock().unwrap().now.numbers.iter().copied().eq(1..=self.written)
    }

    fn logs(&self) -> String {
        let last = |id: u8| {
            let log = &self.world[id].log;
            format!("\nnode {id}: {:#?}", &log[log.len().saturating_sub(6)..])
        };
        self.running().into_iter().map(last).collect()
    }

    /// Each node that runs gets each command once, within so many seconds.
    #[track_caller]
    fn agree_within(&mut self, seconds: u64) {
        for _ in 0..seconds * 4 {
            self.world.pass(250);
            if self.running().into_iter().all(|it| self.has_all(it)) {
                return;
            }
        }
        let lacking = Vec::from_iter(self.running().into_iter().filter(|it| !self.has_all(*it)));
        panic!("the nodes {lacking:?} do not catch up: {}", self.logs());
    }

    #[track_caller]
    fn have_no_files(&mut self) {
        self.world.pass(5_000);
        for id in self.running() {
            assert_eq!(self.world[id].computer.files(TRANSFERS), [""; 0], "node {id}");
        }
    }

    /// Changes a byte near the end of the first file that a node keeps for others.
    fn damage(&self, id: u8) {
        let computer = &self.world[id].computer;
        let disk = computer.open(Path::new(TRANSFERS)).unwrap();
        let (file, mut byte) = (disk.open(&computer.files(TRANSFERS)[0]).unwrap(), [0]);
        let offset = disk.length(&file).unwrap() - 40;
        disk.read_at(&file, offset, &mut byte).unwrap();
        disk.write_at(&file, offset, &[!byte[0]]).unwrap();
    }
}

#[test]
fn a_transfer_resumes_after_a_cut_from_a_sender_that_no_longer_leads() {
    let (mut rig, sender, away) = Rig::in_transfer();
    rig.world.cut(sender, (1..=3).filter(|it| *it != sender));
    rig.world.pass(4_000);
    assert_ne!(rig.world.leader(), sender);
    rig.world.cuts.clear();
    rig.agree_within(20);
    let leader = rig.world.leader();
    assert_eq!((rig.imports(away), rig.figure(leader, "transfer_sent_bytes")), (1, 0));
    assert!(rig.figure(away, "transfer_received_bytes") < PADDING as u64 + 2 * CHUNK);
    assert_eq!(rig.figure(away, "transfer_resumed"), 1);
    rig.have_no_files();
}

#[test]
fn a_transfer_that_outlasts_the_log_needs_one_state() {
    let (mut rig, sender, away) = Rig::in_transfer();
    rig.write(400);
    assert!(rig.world[sender].server.raft().unwrap().log().start().index.number() > 400);
    assert_eq!(rig.imports(away), 0);
    rig.agree_within(20);
    assert_eq!(rig.imports(away), 1);
    rig.have_no_files();
}

/// The follower crashes so many milliseconds after the last command.
fn returns_without_a_whole_state(millis: u64) {
    let mut rig = Rig::new(3, FAST, short);
    let away = rig.followers()[0];
    rig.world.pass(millis);
    rig.crash(away);
    rig.write(300);
    rig.start(away);
    rig.agree_within(10);
    assert_eq!(rig.imports(away), 0);
    rig.have_no_files();
}

#[test]
fn a_follower_that_was_away_needs_no_whole_state() {
    returns_without_a_whole_state(2_000);
}

#[test]
fn a_follower_that_crashed_before_its_database_was_synced_needs_no_whole_state() {
    returns_without_a_whole_state(0);
}

#[test]
fn a_transfer_keeps_its_rate() {
    let (mut rig, sender, _) = Rig::in_transfer();
    let before = rig.figure(sender, "transfer_sent_bytes");
    rig.world.pass(2_000);
    let sent = rig.figure(sender, "transfer_sent_bytes") - before;
    assert!(sent.abs_diff(2 * SLOW) <= CHUNK + 200, "{sent}");
}

#[test]
fn a_slow_transfer_that_loses_nothing_sends_each_chunk_once() {
    let mut rig = Rig::new(3, 2 * CHUNK, short);
    let away = rig.outrun(1)[0];
    let sender = rig.world.leader();
    rig.world.delay_ms = 2;
    rig.start(away);
    rig.agree_within(40);
    rig.world.delay_ms = 0;
    let sent = rig.figure(sender, "transfer_sent_bytes");
    assert!(sent < PADDING as u64 + 2 * CHUNK, "{sent} bytes for a state of {PADDING}");
}

#[test]
fn slow_commands_cause_no_election_and_reads_wait_for_them() {
    let mut rig = Rig::new(3, FAST, short);
    let leader = rig.world.leader();
    let terms = |rig: &Rig| [1, 2, 3].map(|id| rig.world[id].server.raft().unwrap().term());
    let (before, writer, reader) = (terms(&rig), rig.client(leader), rig.client(leader));
    for nth in 1..=10 {
        (1..=3).for_each(|id| rig.world[id].holds = is_commit);
        writer.send(Kind::Request, GROUP, &Request { number: nth, ask: command(nth, 0) });
        rig.world.pass(1);
        reader.send(Kind::Request, GROUP, &Request { number: nth, ask: Asked::Query(()) });
        rig.world.pass(400);
        assert!(reply(&writer).is_none() && reply(&reader).is_none());
        (1..=3).for_each(|id| rig.world[id].release());
        rig.world.pass(1);
        assert!(matches!(reply(&writer), Some(ReplyBody::Done(_))));
        assert!(matches!(reply(&reader), Some(ReplyBody::Answer(it)) if it as u64 == nth));
    }
    assert_eq!(terms(&rig), before);
}

#[test]
fn a_node_catches_up_if_its_sender_dies_or_either_restarts() {
    for (is_sender, returns) in [(true, false), (true, true), (false, true)] {
        let (mut rig, sender, away) = Rig::in_transfer();
        let id = if is_sender { sender } else { away };
        rig.crash(id);
        if returns {
            rig.start(id);
        }
        rig.agree_within(30);
        rig.write(1);
        rig.have_no_files();
    }
}

#[test]
fn a_node_catches_up_after_a_write_has_failed_on_either_side() {
    for is_sender in [false, true] {
        let mut rig = Rig::new(3, SLOW, short);
        let away = rig.outrun(1)[0];
        let id = if is_sender { rig.world.leader() } else { away };
        rig.start(away);
        rig.world[id].computer.state().fails = Some("transfers");
        rig.world.pass(2_000);
        assert_eq!(rig.world[id].said("it is broken"), 1);
        rig.world[id].computer.state().fails = None;
        rig.agree_within(45);
        rig.have_no_files();
    }
}

#[test]
fn a_node_catches_up_if_the_export_is_damaged() {
    let (mut rig, sender, away) = Rig::in_transfer();
    rig.damage(sender);
    rig.agree_within(30);
    assert_eq!(rig.world[away].said("cannot take the state"), 1);
}

#[test]
fn two_nodes_catch_up_if_the_export_that_they_share_is_damaged() {
    let mut rig = Rig::new(5, CHUNK * 2, short);
    let away = rig.outrun(2);
    let sender = rig.world.leader();
    rig.start(away[0]);
    rig.until_received(away[0], 12 * CHUNK);
    rig.damage(sender);
    rig.start(away[1]);
    rig.agree_within(150);
}

#[test]
fn a_node_catches_up_if_a_file_of_kept_entries_is_damaged() {
    let mut rig = Rig::new(3, FAST, short);
    let away = rig.followers()[0];
    rig.world.pass(2_000);
    rig.crash(away);
    rig.write(150);
    rig.damage(rig.world.leader());
    rig.start(away);
    rig.agree_within(90);
}

#[test]
fn a_node_removes_the_part_of_a_file_that_it_no_longer_needs() {
    let mut rig = Rig::new(3, CHUNK, short);
    let (leader, away, other) = (rig.world.leader(), rig.followers()[0], rig.followers()[1]);
    rig.crash(away);
    // The other follower keeps its whole log, because its database is behind.
    rig.world[other].holds = is_commit;
    rig.write_long(80, 2_000);
    rig.world.pass(2_000);
    rig.start(away);
    rig.until_received(away, CHUNK);
    rig.crash(leader);
    rig.world.pass(5_000);
    rig.world[other].release();
    rig.agree_within(30);
    rig.world.pass(20_000);
    assert_eq!(rig.figure(away, "transfer_active"), 0);
    // The new leader keeps entries for the old one.
    assert_eq!(rig.world[away].computer.files(TRANSFERS), [""; 0]);
}

#[test]
fn a_backup_whose_file_cannot_be_read_is_refused() {
    let mut rig = Rig::new(3, FAST, short);
    let leader = rig.world.leader();
    let end = rig.client(leader);
    // The job that exports opens the folder first, and the one that reads opens it next.
    rig.world[leader].computer.state().opens = Some(1);
    end.send(Kind::Request, GROUP, &Request { number: EXPORT, ask: Asked::Status });
    rig.world.pass(3_000);
    assert_eq!(rig.world[leader].said("cannot give the state"), 1);
    assert!(matches!(reply(&end), Some(ReplyBody::Busy(_))), "the client has no outcome");
    rig.have_no_files();
}

#[test]
fn a_file_is_removed_although_its_folder_could_not_be_opened_once() {
    let mut rig = Rig::new(3, FAST, short);
    let (leader, away) = (rig.world.leader(), rig.followers()[0]);
    rig.crash(away);
    rig.write(150);
    rig.world.pass(2_000);
    assert!(!rig.world[leader].computer.files(TRANSFERS).is_empty());
    // A node that no longer leads keeps nothing for followers.
    rig.world[leader].computer.state().opens = Some(0);
    rig.world.cut(leader, (1..=3).filter(|it| *it != leader));
    rig.world.pass(3_000);
    assert_eq!(rig.figure(leader, "transfer_kept_bytes"), 0);
    rig.world.pass(35_000);
    rig.have_no_files();
}

#[test]
fn a_follower_whose_database_stalls_beyond_its_log_needs_no_whole_state() {
    let mut rig = Rig::new(3, FAST, short);
    let slow = rig.followers()[0];
    rig.world[slow].holds = is_commit;
    rig.write(300);
    rig.world.pass(3_000);
    rig.world[slow].release();
    rig.agree_within(10);
    assert_eq!(rig.imports(slow), 0);
    rig.have_no_files();
}

#[test]
fn a_follower_that_takes_no_entries_is_not_flooded_with_them() {
    let mut rig = Rig::new(3, FAST, |it| it);
    let slow = rig.followers()[0];
    rig.world[slow].holds = is_commit;
    rig.write_long(650, 15_000);
    let before = rig.world.traffic();
    rig.world.pass(1_000);
    let moved = rig.world.traffic().saturating_sub(before) / 2;
    assert!(rig.figure(slow, "database_backlog") < 600);
    assert!(moved < 8 << 20, "{moved} bytes in a second");
    rig.world[slow].release();
    rig.agree_within(5);
}

#[test]
fn each_command_takes_effect_once_across_crashes_cuts_and_stalls() {
    for seed in 0..std::env::var("SEEDS").map_or(few_or_all(1, 6), |it| it.parse().unwrap()) {
        println!("seed {seed}");
        let (mut rng, mut rig) = (Rng::new(seed), Rig::new(3, 8 * SLOW, short));
        for _ in 0..8 {
            let id = (rng.draw() % 3) as u8 + 1;
            match rng.draw() % 3 {
                0 => rig.crash(id),
                1 if !rig.leads(id) => rig.world[id].holds = is_commit,
                _ => rig.world.cut(id, (1..=3).filter(|it| *it != id)),
            }
            rig.write(rng.draw() % 100);
            rig.world.cuts.clear();
            if rig.down.contains_key(&id) {
                rig.start(id);
            }
            rig.world[id].release();
            rig.world.pass(rng.draw() % 1_500);
            let said = rig.ask(&|| Ask::Query(()));
            assert!(matches!(said, ReplyBody::Answer(it) if it as u64 == rig.written), "{said:?}");
        }
        rig.agree_within(30);
    }
}
