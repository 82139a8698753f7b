//! When a member of such a group goes on without a quorum.

use super::states::{ANN, name};
use super::world::{SMALL, World};
use quorate::Machine;
use quorate::crdt::Actor;
use quorate::data::{Command, Data};
use quorate::group::degraded::{Config, Degraded, Happened, Input, Output, Present};
use quorate::group::{self, Group};
use quorate::id::{Index, Slot};
use quorate::replica::{self, Replica};
use quorate::rules::RulesNumber;
use quorate::time::Span;

fn data() -> Data {
    Data::with_rules(RulesNumber::NEWEST)
}

fn add(to: &str) -> Command {
    Command::Add { name: name(to), amount: 1 }
}

struct Hosts {
    world: World<Data>,
    all: [Degraded<Data>; 4],
}

impl Hosts {
    fn new(world: World<Data>, config: Config) -> Self {
        let one = |at| Degraded::new(config, Actor::new(Slot::new(at), Index::ZERO));
        Self { world, all: [0, 1, 2, 3].map(one) }
    }

    /// Records are durable and messages arrive at once.
    fn step(&mut self, at: usize, happened: Happened<'_, Data>) {
        let (present, mut out) = (Present::of(self.world.groups[at].replica()), Vec::new());
        let from = present.me;
        self.all[at].step(self.world.now(), Input { present, happened }, &mut out).unwrap();
        for output in out {
            match output {
                Output::Store { number, .. } => self.step(at, Happened::Stored(number)),
                Output::Send { to, message } => {
                    self.step(to.position(), Happened::Message { from, message: &message });
                }
                Output::Merge(part) => _ = self.world.submit(Command::Merge(part)),
                _ => {}
            }
        }
    }

    /// Returns whether a member was degraded meanwhile.
    fn run(&mut self, millis: u64) -> bool {
        let mut was = false;
        for _ in 0..millis {
            self.world.run(1);
            (0..4).for_each(|at| self.step(at, Happened::Nothing));
            was |= self.all.iter().any(Degraded::is_degraded);
        }
        was
    }
}

/// Raft gets no ticks then. The council has this member's wish, so the group has no deadline either.
#[test]
fn a_member_that_is_cut_off_with_a_full_log_is_degraded_and_merges_later() {
    for nth in [0, 1] {
        let mut it = Hosts::new(World::new(SMALL, data), Config::new());
        let at = (it.world.leader().unwrap() + nth) % 4;
        it.world.is_heard = std::array::from_fn(|other| other == at);
        for _ in 0..SMALL.entries / 2 {
            it.world.submit(add("log"));
            assert!(!it.run(3));
        }
        it.world.passes = Box::new(move |from, to, _| from != at && to != at);
        assert_eq!(it.world.groups[at].deadline(), None);
        for _ in 0..2_500 {
            it.world.run(1);
            if it.all[at].deadline().is_some_and(|due| due <= it.world.now().mono) {
                it.step(at, Happened::Nothing);
            }
        }
        assert!(it.all[at].is_degraded(), "{nth} after the leader");
        it.step(at, Happened::Write { client: ANN, sequence: 1, command: &add("alone") });

        it.world.passes = Box::new(|_, _, _| true);
        it.world.is_heard = [true; 4];
        it.run(5_000);
        assert!(it.all.iter().all(|it| !it.is_degraded() && it.state().is_none()));
        assert!(it.world.groups.iter().all(|it| it.replica().state().count(name("alone")) == 1));
    }
}

#[test]
fn the_silence_of_a_quiesced_group_counts_against_no_leader() {
    let mut world = World::founded(SMALL, data, 0, Span::millis(150));
    for group in &mut world.groups {
        let (mut raft, (clock, roster)) =
            (group.replica().raft().config().clone(), Default::default());
        raft.rests = true;
        let replica = Replica::new(replica::Config { raft, clock, roster }, data());
        *group = Group::quiescing(replica.unwrap()).unwrap();
    }
    world.tell_charter();
    world.run(1_000);
    let mut config = Config::new();
    config.after = Span::ZERO;
    let mut it = Hosts::new(world, config);
    for at in 0..4 {
        let raft = it.world.groups[at].replica().raft();
        assert!(raft.is_quiesced());
        let wake = replica::Input::Suspect(raft.leader().unwrap());
        it.world.step(at, group::Input::Replica(wake));
        assert!(!it.run(3_000), "{at} has woken");
        assert_eq!(it.all[at].deadline(), None);
    }
}
