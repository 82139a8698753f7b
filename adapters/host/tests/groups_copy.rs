//! A node with many groups whose data folder is put back from a copy, and is accepted because the others have not written down how much
//! log it had. The folders are real. Time and network are under control.

#![allow(deprecated, reason = "the types of earlier releases are tested here too")]

use quorate::Position;
use quorate::id::{ClientId, GroupId, NodeId, Term};
use quorate::raft::{Message, Raft};
use quorate::replica::{self, Header};
use quorate::time::{Instant, Now, Wall};
use quorate_host::app::{App, Replicated};
use quorate_host::config::cluster::Config;
use quorate_host::group::cluster::Io;
use quorate_host::group::cluster::admission::Admission;
use quorate_host::group::cluster::directory::{Command, DIRECTORY};
use quorate_host::group::cluster::driver::Event;
use quorate_host::group::cluster::state::{CommandOf, OneOf, State};
use quorate_host::group::cluster::wire::{Item, NODES, read_batch};
use quorate_host::logging::Line;
use quorate_host::start::cluster::{Opened, open};
use quorate_host::storage::shared_log::Task;
use quorate_host::wire::protocol::{Ask, MemberMessage, Request};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::PathBuf;

/// A number to which clients add.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct Sum(u64);

impl App for Sum {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: Position, add: &u64) -> u64 {
        self.0 += add;
        self.0
    }
    fn answer(&self, (): &()) -> u64 {
        self.0
    }
}

type Service = Replicated<Sum>;

/// The node whose folder is put back, the one that has all entries, and the one that was down.
const COPY: usize = 0;
const FULL: usize = 1;
const BEHIND: usize = 2;
/// The time of a step, in milliseconds.
const STEP: u64 = 20;
const ONE: GroupId = GroupId::new(1);

/// What a driver wants to be done.
#[derive(Default)]
struct Wants {
    frames: Vec<(NodeId, Vec<u8>)>,
    tasks: Vec<Task>,
}

impl Io for Wants {
    fn send(&mut self, to: NodeId, frame: Vec<u8>) {
        self.frames.push((to, frame));
    }
    fn reply(&mut self, _: u64, _: Vec<u8>) {}
    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }
    fn replaced(&mut self, _: &[NodeId]) {}
    fn log(&mut self, _: &Line) {}
}

struct Site {
    folder: tempfile::TempDir,
    millis: u64,
    nodes: [Option<Opened<Service>>; 3],
    events: [Vec<Event<Service>>; 3],
    /// Whether a message of a group from one node to another is lost.
    loses: fn(usize, usize, GroupId) -> bool,
    clients: u64,
}

impl Site {
    /// Three nodes with this many groups, which rest.
    fn new(groups: u64) -> Self {
        let mut site = Self {
            folder: tempfile::tempdir().unwrap(),
            millis: 1,
            nodes: [None, None, None],
            events: Default::default(),
            loses: |_, _, _| false,
            clients: 0,
        };
        (0..3).for_each(|at| site.start(at));
        site.submit(
            DIRECTORY,
            OneOf::Directory(Command::Create { first: ONE, last: GroupId::new(groups) }),
        );
        // The nodes raise the rules number.
        site.run(3_000);
        site.until("all groups rest", |site| {
            let rests =
                |at, group| site.raft(at, GroupId::new(group)).is_some_and(Raft::is_quiesced);
            (0..3).all(|at| (0..=groups).all(|group| rests(at, group)))
        });
        site
    }

    fn now(&self) -> Now {
        let micros = self.millis * 1_000;
        Now::both(Instant::from_micros(micros), Wall::from_micros(1_000_000_000 + micros))
    }

    fn data(&self, at: usize) -> PathBuf {
        self.folder.path().join(at.to_string())
    }

    /// Starts a node, which all others accept.
    fn start(&mut self, at: usize) {
        let member = |id| format!("[[member]]\nid = {id}\naddress = \"127.0.0.1:{id}\"\n");
        let (id, members) = (at + 1, (1..=3).map(member).collect::<String>());
        let text = format!(
            "[groups]\n[node]\nid = {id}\nlisten = \"127.0.0.1:{id}\"\ndata = \"{at}\"\n{members}"
        );
        let config = Config::parse("n.toml", &text, self.folder.path()).unwrap().unwrap();
        self.nodes[at] = None;
        let opened = open(&config, self.now(), Service::default).unwrap();
        assert!(Admission::new(&opened.known, [].into_iter()).is_over(self.now().mono));
        self.events[at].clear();
        self.nodes[at] = Some(opened);
    }

    /// Copies the files of a node that runs, and then ends the node that is to be behind.
    fn save(&mut self) {
        let folders = [self.data(COPY), self.folder.path().join("saved")];
        assert!(
            std::process::Command::new("cp").arg("-a").args(folders).status().unwrap().success()
        );
        self.nodes[BEHIND] = None;
    }

    /// All nodes crash, and start again after the copy was put back.
    fn put_back(&mut self) {
        self.nodes = [None, None, None];
        fs::remove_dir_all(self.data(COPY)).unwrap();
        fs::rename(self.folder.path().join("saved"), self.data(COPY)).unwrap();
        (0..3).for_each(|at| self.start(at));
    }

    fn origin(&self) -> Vec<u8> {
        fs::read(self.data(COPY).join("origin")).unwrap()
    }

    fn run(&mut self, millis: u64) {
        for _ in 0..millis / STEP {
            self.millis += STEP;
            (0..3).for_each(|at| self.turn(at));
        }
    }

    fn turn(&mut self, at: usize) {
        let (now, events) = (self.now(), std::mem::take(&mut self.events[at]));
        let Some(node) = &mut self.nodes[at] else { return };
        if events.is_empty() && node.driver.deadline().is_none_or(|at| at > now.mono) {
            return;
        }
        let mut wants = Wants::default();
        node.driver.turn(now, events.into_iter(), &mut wants);
        if !wants.tasks.is_empty() {
            let done = node.log.perform(wants.tasks.into_iter()).unwrap();
            self.events[at].push(Event::Disk(done, node.log.last()));
        }
        for (to, frame) in wants.frames {
            let to = to.number() as usize - 1;
            let mut batch = read_batch::<Service>(&mut &frame[..], &mut Vec::new()).unwrap();
            batch.retain(|it| !matches!(it, Item::Group(group, _) if (self.loses)(at, to, *group)));
            self.events[to].push(Event::Node(node.driver.me(), node.life, batch));
        }
    }

    fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        let began = self.millis;
        while !holds(self) {
            self.run(STEP);
            assert!(self.millis < began + 30_000, "waited in vain until {what}");
        }
    }

    fn replica(&self, at: usize, group: GroupId) -> Option<&replica::Replica<State<Service>>> {
        self.nodes[at].as_ref()?.driver.node().group(group)
    }

    fn raft(&self, at: usize, group: GroupId) -> Option<&Raft> {
        Some(self.replica(at, group)?.raft())
    }

    fn leader(&self, group: GroupId) -> Option<usize> {
        (0..3).find(|at| self.raft(*at, group).is_some_and(Raft::leads))
    }

    fn sum(&self, at: usize, group: GroupId) -> Option<u64> {
        match self.replica(at, group)?.state() {
            State::Service(Replicated(Sum(sum))) => Some(*sum),
            State::Directory(_) => None,
        }
    }

    /// Waits until a leader has applied a command.
    fn submit(&mut self, group: GroupId, command: CommandOf<Service>) {
        self.run(1_000);
        self.submit_at_once(group, command);
    }

    fn submit_at_once(&mut self, group: GroupId, command: CommandOf<Service>) {
        self.until("there is a leader", |site| site.leader(group).is_some());
        let leader = self.leader(group).unwrap();
        let end = self.raft(leader, group).unwrap().log().last().index.plus(2);
        self.clients += 1;
        let client = ClientId::new(self.clients);
        let command = replica::Request::Command { client, sequence: 1, command };
        for it in [replica::Request::Open { client }, command] {
            let request = Request { number: 1, ask: Ask::Submit(it) };
            self.events[leader].push(Event::Request(1, group, request));
        }
        self.until("the command is applied", |site| {
            let replica = site.replica(leader, group).unwrap();
            replica.applied().entry.index >= end.max(replica.raft().log().last().index)
        });
        self.run(200);
    }

    fn tell_to(&mut self, to: usize, from: usize, group: GroupId, message: Message) {
        let header = Header { message, early: false, bare: false };
        let message = MemberMessage { header, entries: Vec::new(), chunk: Vec::new() };
        let from = self.nodes[from].as_ref().unwrap();
        let batch = vec![Item::Group(group, message)];
        self.events[to].push(Event::Node(from.driver.me(), from.life, batch));
        self.turn(to);
    }

    /// Gives the copy a message of a node, and returns the copy's term and vote afterwards.
    fn tell(&mut self, from: usize, group: GroupId, message: Message) -> (Term, Option<usize>) {
        self.tell_to(COPY, from, group, message);
        let raft = self.raft(COPY, group).unwrap();
        (raft.term(), raft.vote().map(|it| it.position()))
    }

    /// Lets all messages arrive, and waits until the folder is no copy any more.
    fn heal(&mut self) {
        let origin = self.origin();
        self.loses = |_, _, _| false;
        self.until("the folder is the node's own", |site| site.origin() != origin);
    }
}

#[test]
fn a_leader_that_remembers_what_a_copy_has_acknowledged_makes_way_for_one_that_sends_it_again() {
    let mut site = Site::new(4);
    let group = (1..=4).map(GroupId::new).find(|it| site.leader(*it) == Some(FULL)).unwrap();
    site.save();
    site.start(BEHIND);
    site.run(1_000);
    // A leader forgets what its followers have when its group rests. It does not rest while one of them is behind.
    site.loses = |_, to, group| to == BEHIND && group != NODES && group != DIRECTORY;
    site.submit(group, OneOf::Service(7));
    site.nodes[COPY] = None;
    site.loses = |_, _, _| false;
    site.submit_at_once(group, OneOf::Service(0));
    assert_eq!(site.leader(group), Some(FULL));
    fs::remove_dir_all(site.data(COPY)).unwrap();
    fs::rename(site.folder.path().join("saved"), site.data(COPY)).unwrap();
    site.start(COPY);
    site.until("the copy has the entry", |site| site.sum(COPY, group) == Some(7));
    site.nodes[BEHIND] = None;
    site.submit(group, OneOf::Service(1));
    assert_eq!([COPY, FULL].map(|at| site.sum(at, group)), [Some(8); 2]);
}

#[test]
fn a_copy_elects_no_leader_that_lacks_what_it_has_acknowledged() {
    let mut site = Site::new(4);
    // It needs no election, so it gets no entry after the copy was made.
    let idle = (2..=4).map(GroupId::new).find(|it| site.leader(*it) != Some(BEHIND)).unwrap();
    let later = GroupId::new(5);
    site.save();
    site.submit(DIRECTORY, OneOf::Directory(Command::Create { first: later, last: later }));
    [ONE, later].into_iter().for_each(|group| site.submit(group, OneOf::Service(7)));
    site.put_back();
    let (origin, all) = (site.origin(), [DIRECTORY, ONE, idle, later]);

    // The node with the entries does not answer, like an older program. Then it answers, but sends no entries.
    site.loses = |from, _, _| from == FULL;
    site.run(3_000);
    assert_eq!(all.map(|group| site.leader(group)), [None; 4]);
    site.loses = |from, to, group| (from == FULL || to == FULL) && group != NODES;
    site.run(3_000);
    assert_eq!(site.leader(DIRECTORY), None);

    // It sends those of the directory. The group that has lost nothing needs it no longer.
    site.loses =
        |from, to, group| (from == FULL || to == FULL) && group != NODES && group != DIRECTORY;
    for _ in 0..2 {
        site.until("the idle group has a leader", |site| site.leader(idle).is_some());
        site.run(3_000);
        assert!(site.raft(COPY, later).is_some());
        assert_eq!([ONE, later].map(|group| site.leader(group)), [None; 2]);
        assert_eq!(site.origin(), origin);
        (0..3).for_each(|at| site.start(at));
    }

    site.heal();
    site.nodes[FULL] = None;
    site.start(COPY);
    for group in [ONE, later] {
        site.submit(group, OneOf::Service(1));
        assert_eq!([COPY, BEHIND].map(|at| site.sum(at, group)), [Some(8); 2]);
    }
}

#[test]
fn a_copy_neither_follows_a_deposed_leader_nor_campaigns_with_its_old_log() {
    let mut site = Site::new(1);
    site.save();
    let raft = site.raft(COPY, ONE).unwrap();
    let (old, last, vote) = (raft.term(), raft.log().last(), raft.vote().map(|it| it.position()));
    [COPY, FULL].into_iter().for_each(|at| site.start(at));
    site.submit(ONE, OneOf::Service(7));
    let raft = site.raft(FULL, ONE).unwrap();
    let (term, newest) = (raft.term(), raft.log().last());
    site.put_back();
    site.loses = |_, _, group| group == ONE;
    site.run(3_000);

    site.tell(BEHIND, ONE, Message::Rest { term: old, last });
    assert_eq!(site.raft(COPY, ONE).unwrap().leader(), None, "that leader was deposed");
    let asks = |term, last| Message::Vote { term, last, asked_to: true };
    let next = term.next().unwrap();
    assert_eq!(site.tell(BEHIND, ONE, asks(next, last)), (old, vote));
    site.tell(FULL, ONE, Message::Rest { term, last: newest });
    assert_eq!(site.tell(FULL, ONE, Message::Campaign { term, last }), (term, None));
    assert_eq!(site.tell(FULL, ONE, asks(next, newest)), (next, Some(FULL)));
}

#[test]
fn a_copy_does_not_vote_twice_in_a_term_without_entries() {
    let mut site = Site::new(1);
    site.save();
    let raft = site.raft(COPY, ONE).unwrap();
    let (old, last) = (raft.term(), raft.log().last());
    let term = old.next().unwrap();
    let asks = |term| Message::Vote { term, last, asked_to: true };
    site.tell_to(FULL, COPY, ONE, Message::Stale { term });
    assert_eq!(site.tell(FULL, ONE, asks(term)), (term, Some(FULL)));
    site.put_back();
    let origin = site.origin();
    site.loses = |_, _, group| group == ONE;
    site.run(3_000);
    assert_eq!(site.tell(BEHIND, ONE, asks(term)).0, old);
    assert_eq!(site.origin(), origin, "after a restart it would vote in that term");
    site.heal();
}

#[test]
fn a_copy_does_not_revive_a_group_that_was_removed() {
    let mut site = Site::new(1);
    site.save();
    site.submit(ONE, OneOf::Service(7));
    site.submit(DIRECTORY, OneOf::Directory(Command::Remove { first: ONE, last: ONE }));
    assert!(site.raft(FULL, ONE).is_none());
    site.put_back();
    site.loses = |_, _, group| group == DIRECTORY;
    site.run(3_000);
    assert_eq!(site.leader(ONE), None);
    site.heal();
    assert!(site.raft(COPY, ONE).is_none());
}

#[test]
fn a_copy_learns_of_more_groups_than_one_answer_lists() {
    let last = GroupId::new(600);
    let mut site = Site::new(last.number());
    site.save();
    site.submit(last, OneOf::Service(7));
    site.put_back();
    site.loses = |from, to, group| (from == FULL || to == FULL) && group.number() == 600;
    site.until("the first group has a leader", |site| site.leader(ONE).is_some());
    site.run(3_000);
    assert_eq!(site.leader(last), None);
    site.heal();
    site.until("the entry is applied", |site| site.sum(COPY, last) == Some(7));
}
