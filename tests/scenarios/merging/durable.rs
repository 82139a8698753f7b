//! Reconcilers with slow disks.

use quorate::crdt::{Actor, Document};
use quorate::id::{Index, Members, Slot};
use quorate::reconcile::{Config, Input, Output, Reconciler};
use quorate::time::{Instant, Now, Wall};
use quorate::{Machine, Refused, hlc::Stamp, rules::RulesNumber};

type Set = Document<u64, ()>;

/// A write takes longer than the interval in which peers ask.
const WRITE_MILLIS: u64 = 500;

struct World {
    replicas: [Reconciler<u64, ()>; 3],
    disks: [Set; 3],
    /// When each write ends, whose it is, its number and its content.
    writes: Vec<(u64, usize, u64, Set)>,
    millis: u64,
}

/// The others reach only the first replica.
fn start(me: usize, disk: &Set) -> Reconciler<u64, ()> {
    let peers = Members::first(if me == 0 { 3 } else { 1 }).without(Slot::new(me as u8));
    Reconciler::new(Config::new(), peers, disk.clone()).durable()
}

impl World {
    fn new() -> Self {
        let disks = [(); 3].map(|()| Set::with_rules(RulesNumber::NEWEST));
        let replicas = [0, 1, 2].map(|me| start(me, &disks[me]));
        let mut world = Self { replicas, disks, writes: Vec::new(), millis: 0 };
        world.run(1_000);
        world
    }

    fn now(&self) -> Now {
        Now::both(Instant::from_micros(self.millis * 1_000), Wall::from_micros(0))
    }

    fn step(&mut self, me: usize, input: Input<'_, u64, ()>) {
        let (now, from) = (self.now(), Slot::new(me as u8));
        let outputs = self.replicas[me].step_vec(now, input).unwrap();
        let document = self.replicas[me].document().clone();
        for output in outputs {
            match output {
                Output::Send { to, ref message } => {
                    self.step(to.position(), Input::Message { from, message })
                }
                Output::Store { number, .. } => {
                    self.writes.push((self.millis + WRITE_MILLIS, me, number, document.clone()))
                }
                _ => {}
            }
        }
    }

    fn run(&mut self, millis: u64) {
        for _ in 0..millis / 10 {
            self.millis += 10;
            while self.writes.first().is_some_and(|it| it.0 <= self.millis) {
                let (_, me, number, document) = self.writes.remove(0);
                self.disks[me] = document;
                self.step(me, Input::Stored(number));
            }
            for me in 0..3 {
                if self.replicas[me].deadline().is_some_and(|at| at <= self.now().mono) {
                    self.step(me, Input::Tick);
                }
            }
        }
    }

    fn insert(&mut self, element: u64) {
        let (actor, set) = (Actor::new(Slot::new(0), Index::ZERO), self.replicas[0].document());
        let delta = set.insert(set.next(actor, Stamp::at_millis(self.millis)), &element).unwrap();
        self.replicas[0].change(&delta).unwrap();
        assert!(self.replicas[0].deadline().is_some_and(|at| at <= self.now().mono));
    }

    fn have(&self, element: u64) -> [bool; 3] {
        self.replicas.each_ref().map(|it| it.document().contains(&element))
    }
}

#[test]
fn a_restart_from_the_last_save_deletes_nothing_that_a_peer_has() {
    for crash in (0..1_000).step_by(50) {
        let mut world = World::new();
        world.insert(1);
        world.run(crash);
        let stays = world.have(1)[1..].contains(&true) || crash > WRITE_MILLIS;
        world.writes.retain(|it| it.1 != 0);
        world.replicas[0] = start(0, &world.disks[0]);
        world.insert(2);
        world.run(5_000);
        assert_eq!((world.have(1), world.have(2)), ([stays; 3], [true; 3]), "after {crash} ms");
        assert!(world.disks.iter().all(|it| it.contains(&2)));
    }
}

#[test]
fn a_replica_that_is_always_writing_serves_all_peers() {
    let mut world = World::new();
    for element in 0..50 {
        world.insert(element);
        world.run(100);
    }
    assert_eq!((world.have(30), world.have(49)), ([true; 3], [true, false, false]));
}

#[test]
fn a_write_that_was_not_asked_for_is_refused() {
    let mut world = World::new();
    world.insert(1);
    let (now, before) = (world.now(), world.replicas[0].clone());
    assert_eq!(world.replicas[0].step_vec(now, Input::Stored(2)), Err(Refused::Meaningless));
    assert_eq!(world.replicas[0], before);
}
