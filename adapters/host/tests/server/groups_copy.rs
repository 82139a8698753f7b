//! A node with many groups whose data folder is put back from a copy, and is accepted because the others have not written down how much
//! log it had.

use crate::harness::peers::{acquire, open_and};
use crate::harness::{Computer, Elsewhere, Of, World};
use quorate::id::{GroupId, Slot, Term};
use quorate::lease::Table;
use quorate::raft::{Message, Raft};
use quorate::replica::Header;
use quorate_host::group::cluster::directory::{Command, DIRECTORY};
use quorate_host::group::cluster::wire::{Item, NODES, read_batch};
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::MemberMessage;
use serde::Serialize;
use std::cell::Cell;
use std::rc::Rc;

const KIND: Of = Of::Cluster(3);
/// The node whose folder is put back, the one that has all entries, and the one that was down.
const COPY: u8 = 1;
const FULL: u8 = 2;
const BEHIND: u8 = 3;
const ONE: GroupId = GroupId::new(1);

/// Whether a message of a group from one node to another is lost.
type Loses = fn(u8, u8, GroupId) -> bool;

struct Site {
    world: World,
    computers: [Computer; 3],
    saved: Computer,
    loses: Rc<Cell<Loses>>,
    /// The epoch that the messages of the first group name.
    epoch: Rc<Cell<u64>>,
}

fn frame_of(item: &impl Serialize) -> Vec<u8> {
    frame::encode(Kind::Member, NODES, item).unwrap()
}

impl Site {
    /// Three nodes with this many groups, which rest.
    fn new(groups: u64) -> Self {
        let mut site = Self {
            world: World::new(Elsewhere::Refuses),
            computers: [1, 2, 3].map(Computer::new),
            saved: Computer::new(COPY),
            loses: Rc::new(Cell::new(|_, _, _| false)),
            epoch: Rc::default(),
        };
        let (loses, epoch) = (site.loses.clone(), site.epoch.clone());
        site.world.rewrites = Some(Rc::new(move |from, to, frame| {
            let Ok(batch) = read_batch::<Table>(&mut &frame[..], &mut Vec::new()) else {
                return frame;
            };
            let arrives = |item: &&Item<_>| {
                if let Item::InEpoch(ONE, named, _) = item {
                    epoch.set(*named);
                }
                match item {
                    Item::Group(group, _) | Item::InEpoch(group, ..) => {
                        !loses.get()(from, to, *group)
                    }
                    other => !matches!(other, Item::Last(_)),
                }
            };
            batch.iter().filter(arrives).flat_map(frame_of).collect()
        }));
        (1..=3).for_each(|at| site.start(at));
        site.run(3_000);
        site.world.create(1, groups);
        site.until("all groups rest", |site| {
            let rests =
                |at, group| site.raft(at, GroupId::new(group)).is_some_and(Raft::is_quiesced);
            (1..=3).all(|at| (1..=groups).all(|group| rests(at, group)))
        });
        site
    }

    fn stop(&mut self, at: u8) {
        if self.world.live().contains(&at) {
            self.world.crash(at);
        }
    }

    fn start(&mut self, at: u8) {
        self.stop(at);
        self.world.start(KIND, at, self.computers[usize::from(at) - 1].clone());
    }

    /// Copies the files of a node that runs, and then ends the node that is to be behind.
    fn save(&mut self) {
        self.saved = self.world[COPY].computer.copy();
        self.stop(BEHIND);
    }

    /// All nodes crash, and start again after the copy was put back.
    fn put_back(&mut self) {
        self.computers[0] = self.saved.clone();
        (1..=3).for_each(|at| self.start(at));
    }

    fn is_copy(&self) -> bool {
        self.saved.check_copy("".as_ref(), false)
    }

    fn run(&mut self, millis: u64) {
        self.world.pass(millis);
    }

    #[track_caller]
    fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        let began = self.world.millis();
        while !holds(self) {
            self.run(20);
            assert!(self.world.millis() < began + 30_000, "waited in vain until {what}");
        }
    }

    fn raft(&self, at: u8, group: GroupId) -> Option<&Raft> {
        self.world.live().contains(&at).then(|| self.world[at].server.raft_in(group))?
    }

    /// The slot of a node in the first group.
    fn slot(&self, at: u8) -> Option<Slot> {
        Some(self.raft(at, ONE)?.config().me)
    }

    fn leader(&self, group: GroupId) -> Option<u8> {
        (1..=3).find(|at| self.raft(*at, group).is_some_and(Raft::leads))
    }

    fn has_caught_up(&self, group: GroupId) -> bool {
        self.raft(COPY, group).map(Raft::commit)
            == self.raft(FULL, group).map(|it| it.log().last().index)
    }

    /// Checks that a group has the lease that the copy lacked.
    #[track_caller]
    fn assert_kept(&mut self, group: GroupId) {
        assert!(self.world.has_lease_at(self.leader(group).unwrap(), group, 7));
    }

    /// Waits until a leader has committed a command.
    fn submit(&mut self, group: GroupId, command: impl Serialize) {
        self.run(1_000);
        self.submit_at_once(group, command);
    }

    fn submit_at_once(&mut self, group: GroupId, command: impl Serialize) {
        self.until("there is a leader", |site| site.leader(group).is_some());
        let leader = self.leader(group).unwrap();
        let end = self.raft(leader, group).unwrap().log().last().index.plus(2);
        let client = self.world.client(7_000 + u16::from(leader));
        client.put(&open_and(group, self.world.millis(), command).concat());
        self.until("the command is committed", |site| {
            site.raft(leader, group).unwrap().commit() >= end
        });
        self.run(200);
    }

    fn tell_to(&mut self, to: u8, from: u8, group: GroupId, message: Message) {
        let header = Header { message, early: false, bare: false };
        let message = MemberMessage::<()> { header, entries: Vec::new(), chunk: Vec::new() };
        self.world.inject(from, to, &frame_of(&Item::InEpoch(group, self.epoch.get(), message)));
    }

    /// Gives the copy a message of a node, and returns the copy's term and vote afterwards.
    fn tell(&mut self, from: u8, group: GroupId, message: Message) -> (Term, Option<Slot>) {
        self.tell_to(COPY, from, group, message);
        let raft = self.raft(COPY, group).unwrap();
        (raft.term(), raft.vote())
    }

    /// Lets all messages arrive, and waits until the folder is no copy any more.
    fn heal(&mut self) {
        assert!(self.is_copy());
        self.loses.set(|_, _, _| false);
        self.until("the folder is the node's own", |site| !site.is_copy());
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
    site.loses.set(|_, to, group| to == BEHIND && group != NODES && group != DIRECTORY);
    site.submit(group, acquire(7));
    site.stop(COPY);
    site.loses.set(|_, _, _| false);
    site.submit_at_once(group, acquire(0));
    assert_eq!(site.leader(group), Some(FULL));
    site.computers[0] = site.saved.clone();
    site.start(COPY);
    site.until("the copy has the entry", |site| site.has_caught_up(group));
    site.stop(BEHIND);
    site.submit(group, acquire(1));
    site.assert_kept(group);
}

#[test]
fn a_copy_elects_no_leader_that_lacks_what_it_has_acknowledged() {
    let mut site = Site::new(4);
    // It needs no election, so it gets no entry after the copy was made.
    let idle = (2..=4).map(GroupId::new).find(|it| site.leader(*it) != Some(BEHIND)).unwrap();
    let later = GroupId::new(5);
    site.save();
    site.submit(DIRECTORY, Command::Create { first: later, last: later });
    [ONE, later].into_iter().for_each(|group| site.submit(group, acquire(7)));
    site.put_back();
    let all = [DIRECTORY, ONE, idle, later];

    // The node with the entries does not answer, like an older program. Then it answers, but sends no entries.
    site.loses.set(|from, _, _| from == FULL);
    site.run(3_000);
    assert_eq!(all.map(|group| site.leader(group)), [None; 4]);
    site.loses.set(|from, to, group| (from == FULL || to == FULL) && group != NODES);
    site.run(3_000);
    assert_eq!(site.leader(DIRECTORY), None);

    // It sends those of the directory. The group that has lost nothing needs it no longer.
    site.loses.set(|from, to, group| {
        (from == FULL || to == FULL) && group != NODES && group != DIRECTORY
    });
    for _ in 0..2 {
        site.until("the idle group has a leader", |site| site.leader(idle).is_some());
        site.run(3_000);
        assert!(site.raft(COPY, later).is_some());
        assert_eq!([ONE, later].map(|group| site.leader(group)), [None; 2]);
        assert!(site.is_copy());
        (1..=3).for_each(|at| site.start(at));
    }

    site.heal();
    site.stop(FULL);
    site.start(COPY);
    for group in [ONE, later] {
        site.submit(group, acquire(1));
        site.assert_kept(group);
    }
}

#[test]
fn a_copy_neither_follows_a_deposed_leader_nor_campaigns_with_its_old_log() {
    let mut site = Site::new(1);
    site.save();
    let raft = site.raft(COPY, ONE).unwrap();
    let (old, last, vote) = (raft.term(), raft.log().last(), raft.vote());
    site.tell_to(FULL, COPY, ONE, Message::Stale { term: old.next().unwrap() });
    site.submit(ONE, acquire(7));
    let raft = site.raft(FULL, ONE).unwrap();
    let (term, newest) = (raft.term(), raft.log().last());
    site.put_back();
    site.loses.set(|_, _, group| group == ONE);
    site.run(3_000);

    site.tell(BEHIND, ONE, Message::Rest { term: old, last });
    assert_eq!(site.raft(COPY, ONE).unwrap().leader(), None, "that leader was deposed");
    let asks = |term, last| Message::Vote { term, last, asked_to: true };
    let next = term.next().unwrap();
    assert_eq!(site.tell(BEHIND, ONE, asks(next, last)), (old, vote));
    site.tell(FULL, ONE, Message::Rest { term, last: newest });
    assert_eq!(site.tell(FULL, ONE, Message::Campaign { term, last }), (term, None));
    assert_eq!(site.tell(FULL, ONE, asks(next, newest)), (next, site.slot(FULL)));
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
    assert_eq!(site.tell(FULL, ONE, asks(term)), (term, site.slot(FULL)));
    site.put_back();
    site.loses.set(|_, _, group| group == ONE);
    site.run(3_000);
    assert_eq!(site.tell(BEHIND, ONE, asks(term)).0, old);
    assert!(site.is_copy(), "after a restart it would vote in that term");
    site.heal();
}

#[test]
fn a_copy_does_not_revive_a_group_that_was_removed() {
    let mut site = Site::new(1);
    site.save();
    site.submit(ONE, acquire(7));
    site.submit(DIRECTORY, Command::Remove { first: ONE, last: ONE });
    assert!(site.raft(FULL, ONE).is_none());
    site.put_back();
    site.loses.set(|_, _, group| group == DIRECTORY);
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
    site.submit(last, acquire(7));
    site.put_back();
    site.loses.set(|from, to, group| (from == FULL || to == FULL) && group.number() == 600);
    site.until("the first group has a leader", |site| site.leader(ONE).is_some());
    site.run(3_000);
    assert_eq!(site.leader(last), None);
    site.heal();
    site.until("the entry is applied", |site| site.has_caught_up(last));
}
