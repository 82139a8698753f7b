//! A node of each kind catches up behind a link that is narrow or long, while its group is in use.

mod load;

use crate::shelves::{FAST, stored, with_databases};
use load::Load;
use quorate::limits::Limits;
use quorate::time::Span;
use quorate_host::server::Input;
use quorate_kit::Kind;
use quorate_kit::shop::Command as Order;
use quorate_kit::simulated::{GROUP, Links, World, programs};
use quorate_sim::__private::few_or_all;
use std::time::Duration;

const MBIT: u64 = 125_000;
const GBIT: u64 = 125_000_000;
/// A node that starts needs up to two election timeouts to connect and to learn the group's time, however little it lacks.
const START: Span = Span::millis(300);
/// The length of the commands that make up what a node lacks.
const LONG: usize = 10_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Lacks {
    Entries,
    State,
    Database,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    kind: Kind,
    lacks: Lacks,
    bytes: u64,
    /// Of every link, in bytes a second.
    rate: u64,
    round_trip: Span,
    /// The commands of 64 bytes in each second: about a quarter of what the link takes, or of what the test has time for.
    load: u64,
}

fn cases(kind: Kind, lacks: Lacks) -> [Case; 4] {
    let bytes = few_or_all(2_000_000, 10_000_000);
    let [narrow, near, far] = if kind == Kind::Council { [20, 400, 20] } else { [60, 4_000, 200] };
    let usual = Case { kind, lacks, bytes, rate: MBIT, round_trip: Span::millis(1), load: narrow };
    let distant = Case { round_trip: Span::millis(300), ..usual };
    [
        usual,
        distant,
        Case { rate: GBIT, load: near, ..usual },
        Case { rate: GBIT, load: far, ..distant },
    ]
}

struct Run {
    case: Case,
    world: World,
    load: Load,
    late: u8,
}

impl Run {
    /// A group whose node `late` is down, and has missed what the case says.
    fn new(case: Case) -> Self {
        let timeout =
            Duration::from_millis(if case.round_trip > Span::millis(10) { 1_000 } else { 150 });
        let plan = match case.kind {
            Kind::Council => case
                .kind
                .founders(4)
                .with(move |it| it.request_timeout(timeout.max(Duration::from_millis(333)) * 3)),
            Kind::HybridCluster => {
                crate::hybrid_cluster::plan(4, 4).with(move |it| it.election_timeout(timeout))
            }
            kind => quorate_kit::Plan::of(kind).with(move |it| it.election_timeout(timeout)),
        };
        let mut world = match case.lacks {
            Lacks::Database => with_databases(plan, FAST),
            _ => World::new(plan).with_program(programs::shop),
        };
        world.limits = |it| Limits { entries: few_or_all(16_384, it.entries), ..it };
        world.links = Some(Links::new(GBIT, Span::millis(1)));
        let mut world = world.founded();
        world.pass(3_000);
        if case.kind.has_many() {
            world.create(1, 1);
            world.pass(5_000);
        }
        let leaders = [world.leader_in(GROUP), world.leader_in(quorate::id::GroupId::ZERO)];
        let late = world.live().into_iter().rfind(|it| !leaders.contains(&Some(*it))).unwrap();
        let load = Load::new(&mut world);
        let mut it = Self { case, world, load, late };
        it.world.kill(late);
        it.outrun();
        let links = it.world.links.as_mut().unwrap();
        links.rate = case.rate;
        links.round_trip = case.round_trip;
        it.world.pass(10_000);
        it
    }

    fn outrun(&mut self) {
        let Self { case, world, load, .. } = self;
        let text = "x".repeat(LONG);
        let long =
            if case.lacks == Lacks::Entries { Order::Return(text) } else { Order::Keep(text) };
        load.repeat(world, &long, case.bytes / LONG as u64);
        if case.kind == Kind::Council {
            return (0..140).for_each(|_| load.repeat(world, &Order::Locate, 1));
        }
        let last = world.raft(world.leader_in(GROUP).unwrap(), GROUP).unwrap().commit();
        let has_entries = |world: &World| {
            let mut logs = world.live().into_iter().map(|it| world.raft(it, GROUP).unwrap().log());
            logs.any(|it| it.start().index < last)
        };
        while case.lacks != Lacks::Entries && has_entries(world) {
            load.repeat(world, &Order::Locate, 300);
        }
    }

    /// The last position that a node has executed, or the last entry that it has committed.
    fn position(&mut self, id: u8) -> u64 {
        if self.case.lacks == Lacks::Database {
            let stored = stored(&self.world, id).into_iter().find(|it| it.0 == GROUP.number());
            return stored.map_or(0, |it| it.1.now.shop.stock as u64);
        }
        if self.case.kind != Kind::Council {
            return self.world.raft(id, GROUP).map_or(0, |it| it.commit().number());
        }
        let (tell, told) = std::sync::mpsc::channel();
        self.world[id].inputs.push(Input::status(Box::new(move |it| tell.send(it).unwrap())));
        self.world.settle();
        told.try_recv().unwrap().figure("log_applied")
    }

    /// Starts the node, and runs under load until it has what the group had a moment before, or for this time. Returns the time.
    fn catch_up(&mut self, longest: Span) -> Span {
        let began = self.world.now().mono;
        let healthy = self.world.live()[0];
        let before = self.position(healthy).max(1);
        self.world.live().into_iter().for_each(|it| self.world[it].log.clear());
        self.world.links.as_mut().unwrap().received.clear();
        self.world.start(self.late);
        let slack = self.case.round_trip.times(2).plus(Span::millis(100));
        let lag = self.case.load * slack.as_millis() / 1_000;
        let order = Order::Return("x".repeat(56));
        let mut begun = 0;
        loop {
            let time = self.world.now().mono.since(began);
            let position = self.position(self.late);
            if (position >= before && position + lag >= self.position(healthy)) || time > longest {
                return time;
            }
            while begun < self.case.load * time.as_millis() / 1_000 && self.load.begin(&order) {
                begun += 1;
            }
            self.load.run(&mut self.world, if self.case.rate == MBIT { 20 } else { 4 });
        }
    }

    /// What the late node was sent beyond what a healthy follower was, in hundredths of what it had missed.
    fn percent_sent(&self) -> u64 {
        let received = &self.world.links.as_ref().unwrap().received;
        let leader = self.world.leader_in(GROUP).unwrap_or(1);
        let others = received.iter().filter(|it| ![leader, self.late].contains(it.0));
        let usual = others.map(|it| *it.1).min().unwrap();
        received[&self.late].saturating_sub(usual) * 100 / self.case.bytes
    }

    fn elections(&self) -> Vec<&String> {
        let lines = self.world.live().into_iter().flat_map(|it| &self.world[it].log);
        // A primary's turn ends after a minute in any case, and the slower members follow the others then.
        let is_planned = |it: &str| it.contains("full turn") || it.contains("ask for a later view");
        let is_change =
            |it: &str| it.contains("no longer leads") || it.contains("has left its view");
        lines.filter(|it| is_change(it) && !is_planned(it)).collect()
    }
}

fn assert_catches_up(kind: Kind, lacks: Lacks) {
    let mut is_right = true;
    for case in cases(kind, lacks) {
        let mut run = Run::new(case);
        let needed = Span::secs(case.bytes).divided(case.rate);
        let allowed = needed.times(2).plus(case.round_trip.times(30)).max(START);
        let done = run.load.done;
        let time = run.catch_up(allowed.times(2).max(Span::secs(10)));
        let percent = run.percent_sent();
        let elections = run.elections();
        let load = (run.load.done - done) * 1_000 / time.as_millis().max(1);
        println!(
            "{case:?}: {percent} % of the bytes, {time:?} of {allowed:?}, load {load}, {elections:?}"
        );
        is_right &= percent <= 130 && time <= allowed && elections.is_empty();
    }
    assert!(is_right);
}

macro_rules! catching_up {
    ($($name:ident: $kind:ident, $lacks:ident;)*) => {$(
        #[test]
        fn $name() {
            assert_catches_up(Kind::$kind, Lacks::$lacks);
        }
    )*};
}

catching_up! {
    a_raft_node_gets_entries: Raft, Entries;
    a_raft_node_gets_a_state: Raft, State;
    a_raft_node_gets_a_database: Raft, Database;
    a_node_of_a_cluster_gets_entries: Cluster, Entries;
    a_node_of_a_cluster_gets_a_state: Cluster, State;
    a_node_of_a_cluster_gets_a_database: Cluster, Database;
    a_hybrid_node_gets_entries: Hybrid, Entries;
    a_hybrid_node_gets_a_state: Hybrid, State;
    a_node_of_a_hybrid_cluster_gets_entries: HybridCluster, Entries;
    a_node_of_a_hybrid_cluster_gets_a_state: HybridCluster, State;
    a_member_of_a_council_gets_a_state: Council, State;
}

/// The member must have the votes after the state before the next checkpoint discards them, wherever between two checkpoints it returns.
#[test]
fn a_member_of_a_busy_council_fetches_one_state() {
    let [_, _, near, _] = cases(Kind::Council, Lacks::State);
    let mut percents = Vec::new();
    for further in (0..72).step_by(8) {
        let mut run = Run::new(near);
        (0..further).for_each(|_| run.load.repeat(&mut run.world, &Order::Locate, 1));
        run.catch_up(Span::secs(10));
        percents.push(run.percent_sent());
    }
    assert!(percents.iter().all(|it| *it <= 130), "{percents:?}");
}
