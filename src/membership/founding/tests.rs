//! Explores every order of events: acts begin and end, orders arrive late or never, and founders restart or lose their disks.
//!
//! An answer reaches its act at once or never. A late one would only delay the act, which may wait anyway.

#![allow(clippy::arithmetic_side_effects, reason = "a test that overflows has failed")]
#![expect(clippy::disallowed_types, reason = "the set is never iterated")]

extern crate std;

use super::*;
use std::collections::HashSet;
use std::vec::Vec;

#[derive(Clone, PartialEq, Eq, Hash)]
struct Node {
    report: Report,
    /// The orders that were sent to this run, and may still arrive.
    late: [bool; 2],
    /// Whether this disk has existed at a moment at which an act was under way, and no disk had begun.
    is_founder: bool,
    /// How many disks of this node have begun.
    begun: u8,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct World {
    nodes: Vec<Node>,
    acts: Vec<Act>,
    acts_left: u8,
    /// How many more times a node may restart, with or without its disk.
    starts_left: u8,
    /// A planted bug.
    skips_confirm: bool,
}

/// How a node takes an order.
type Obey = fn(Report, Order) -> Stage;

const CHANGING: [Round; 2] = [Round::Prepare, Round::Begin];

impl World {
    fn new(count: usize, acts: u8, starts: u8) -> Self {
        let report = Report { stage: Stage::Blank, run: 1 };
        let node = Node { report, late: [false; 2], is_founder: false, begun: 0 };
        Self {
            nodes: std::vec![node; count],
            acts: Vec::new(),
            acts_left: acts,
            starts_left: starts,
            skips_confirm: false,
        }
    }

    fn with(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut next = self.clone();
        change(&mut next);
        let is_new =
            !next.acts.is_empty() && next.nodes.iter().all(|it| it.report.stage != Stage::Begun);
        next.nodes.iter_mut().for_each(|it| it.is_founder |= is_new);
        for (id, order) in next.acts.iter().flat_map(Act::orders) {
            let node = &mut next.nodes[place(id)];
            if let Some(at) = CHANGING.iter().position(|it| *it == order.round) {
                node.late[at] |= order.run == node.report.run;
            }
        }
        next
    }

    fn deliver(&mut self, at: usize, order: Order, obey: Obey) {
        let node = &mut self.nodes[at];
        let stage = obey(node.report, order);
        node.begun += u8::from(stage == Stage::Begun && node.report.stage != Stage::Begun);
        node.report.stage = stage;
    }

    fn answer(&mut self, number: usize, from: NodeId, round: Round) {
        let act = &mut self.acts[number];
        let mut outcome = act.hear(from, round, self.nodes[place(from)].report);
        if self.skips_confirm && outcome.is_none() && act.round == Round::Confirm {
            outcome = act.end_round();
        }
        if outcome.is_some() {
            self.acts.remove(number);
        }
    }

    fn restart(&mut self, at: usize, is_erased: bool) {
        self.starts_left -= 1;
        let node = &mut self.nodes[at];
        node.report.run += 1;
        node.late = [false; 2];
        if is_erased {
            node.report.stage = Stage::Blank;
            node.is_founder = false;
        }
    }

    fn successors(&self, obey: Obey) -> Vec<Self> {
        let mut all = Vec::new();
        if self.acts_left > 0 {
            all.push(self.with(|it| {
                it.acts_left -= 1;
                it.acts.extend(Act::new((1..=self.nodes.len() as u64).map(NodeId::new)));
            }));
        }
        for (at, node) in self.nodes.iter().enumerate() {
            for (round, _) in CHANGING.into_iter().zip(node.late).filter(|it| it.1) {
                all.push(
                    self.with(|it| it.deliver(at, Order { round, run: node.report.run }, obey)),
                );
            }
            for round in CHANGING {
                all.push(
                    self.with(|it| it.deliver(at, Order { round, run: node.report.run - 1 }, obey)),
                );
            }
            for is_erased in [false, true].into_iter().filter(|_| self.starts_left > 0) {
                all.push(self.with(|it| it.restart(at, is_erased)));
            }
        }
        for (number, act) in self.acts.iter().enumerate() {
            all.push(self.with(|it| drop(it.acts.remove(number))));
            for (id, order) in act.orders() {
                all.push(self.with(|it| {
                    it.deliver(place(id), order, obey);
                    it.answer(number, id, order.round);
                }));
            }
        }
        all
    }

    /// Whether an act that nothing disturbs ends with all founders running, unless one has lost a disk with which it could have.
    fn can_be_completed(&self) -> bool {
        let mut reports: Vec<_> = self.nodes.iter().map(|it| it.report).collect();
        let has = |reports: &[Report], stage| reports.iter().any(|it| it.stage == stage);
        let is_lost = has(&reports, Stage::Begun) && has(&reports, Stage::Blank);
        let mut act = Act::new((1..=reports.len() as u64).map(NodeId::new)).unwrap();
        let outcome = loop {
            let (id, order) = act.orders().next().unwrap();
            let report = &mut reports[place(id)];
            report.stage = report.obey(order);
            if let Some(outcome) = act.hear(id, order.round, *report) {
                break outcome;
            }
        };
        match outcome {
            Err(NotFounded::LostDisk(_)) => is_lost,
            _ => reports.iter().all(|it| it.stage == Stage::Begun),
        }
    }
}

fn place(id: NodeId) -> usize {
    usize::try_from(id.number()).unwrap() - 1
}

/// The number of states, or `None` if a second group can begin.
fn explore(first: World, obey: Obey) -> Option<usize> {
    let acts = first.acts_left;
    let mut seen = HashSet::from([first.clone()]);
    let mut open = std::vec![first];
    while let Some(world) = open.pop() {
        let is_wrong =
            |it: &Node| it.begun > acts || (it.report.stage != Stage::Blank && !it.is_founder);
        if world.nodes.iter().any(is_wrong) {
            return None;
        }
        assert!(!world.acts.is_empty() || world.can_be_completed());
        open.extend(world.successors(obey).into_iter().filter(|it| seen.insert(it.clone())));
    }
    Some(seen.len())
}

#[test]
fn after_one_act_no_erased_disk_begins() {
    for count in 1..=4 {
        let starts = u8::try_from(count).unwrap().max(2);
        assert!(explore(World::new(count, 1, starts), Report::obey).is_some(), "{count} founders");
    }
}

#[test]
fn a_second_act_chooses_no_disk_while_a_founder_has_begun() {
    for count in 1..=2 {
        assert!(explore(World::new(count, 2, 2), Report::obey).is_some(), "{count} founders");
    }
}

#[test]
fn the_exploration_finds_an_order_that_counts_for_any_run() {
    let careless: Obey = |report, order| report.obey(Order { run: report.run, ..order });
    assert_eq!(explore(World::new(2, 1, 2), careless), None);
}

#[test]
fn the_exploration_finds_an_act_that_does_not_confirm() {
    let hasty = World { skips_confirm: true, ..World::new(2, 2, 1) };
    assert_eq!(explore(hasty, Report::obey), None);
}
