//! An application in whole servers: a correct one passes, and each usual mistake is named with a short run.

#![expect(clippy::disallowed_types, reason = "a `HashMap` is one of the mistakes")]

#[path = "../examples/shop/shop.rs"]
mod shop;
mod upgrade;

use quorate::Position;
use quorate_host::service::application::{Application, Class, Counter, Register, Set};
use quorate_sim::__private::{few_or_all, is_thorough};
use quorate_sim::Simulation;
use quorate_sim::nodes::Kind;
use quorate_sim::nodes::application::script::{Action, Script, Step, Trouble};
use quorate_sim::nodes::application::{Failure, Mistake, Totals};
use serde::{Deserialize, Serialize};
use shop::Command::{self, Deliver, Sell, Visit};
use shop::Shop;
use std::cell::Cell;
use std::collections::HashMap;
use std::ops::Range;
use std::time::SystemTime;

fn simulation<A: Application<Command = Command, Query = String>>() -> Simulation<A> {
    let items = ["tea", "milk"].map(String::from);
    let commands = items.clone().map(|it| [Deliver(it.clone(), 2), Sell(it), Visit]).concat();
    Simulation::new(commands, items)
}

/// The seeds of the correct applications. `SEEDS=100..900` chooses others.
fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("SEEDS") else { return 0..few_or_all(2, 10) };
    let (from, to) = text.split_once("..").unwrap();
    from.parse().unwrap()..to.parse().unwrap()
}

/// Requires that the runs have reached some situations. A few seeds need not reach them.
#[track_caller]
fn assert_reached(has_reached: bool, totals: &Totals) {
    assert!(has_reached || !is_thorough(), "{totals:?}");
}

fn correct(kind: Kind) -> Totals {
    let simulation = simulation::<Shop>().only(kind);
    let simulation = simulation.invariant("no debt", |it| it.stock.values().all(|it| *it >= 0));
    let totals = simulation.run(seeds()).unwrap();
    println!("{kind}: {totals:?}");
    assert!(totals.reads > 0 && totals.faults > 0, "{totals}");
    totals
}

#[test]
fn the_shop_passes_with_raft() {
    let it = correct(Kind::Raft);
    assert_reached(it.by_raft > 0 && it.without_quorum > 0 && it.restored > 0, &it);
    assert_eq!((it.by_pbft, it.lies), (0, 0));
}

#[test]
fn the_shop_passes_with_raft_and_pbft() {
    let it = correct(Kind::Hybrid);
    assert_reached(it.by_raft > 0 && it.by_pbft > 0 && it.without_quorum > 0, &it);
    assert_reached(it.not_certified > 0 && it.lies > 0 && it.restored > 0, &it);
}

#[test]
fn the_shop_passes_in_a_council() {
    let it = correct(Kind::Council);
    assert_reached(it.by_pbft > 0 && it.lies > 0 && it.restored > 0, &it);
    assert_eq!((it.by_raft, it.without_quorum), (0, 0));
}

#[test]
fn the_shop_passes_in_nodes_with_many_groups() {
    assert!(correct(Kind::Cluster).by_raft > 0);
}

#[test]
fn the_shop_passes_in_nodes_with_many_groups_that_may_lie() {
    let it = correct(Kind::HybridCluster);
    assert_reached(it.by_raft > 0 && it.by_pbft > 0 && it.without_quorum > 0 && it.lies > 0, &it);
}

#[test]
fn a_seed_always_gives_the_same_run() {
    assert_eq!(simulation::<Shop>().run(4..6).unwrap(), simulation::<Shop>().run(4..6).unwrap());
}

#[derive(Clone, Copy, PartialEq)]
enum Flaw {
    HashField,
    HashInside,
    Seconds,
    Nanos,
    Skips,
    SellsAlone,
    Oversells,
    Adds,
    Panics,
    Overwrites,
}

thread_local! {
    /// The flaw of each [`Flawed`] on this thread. A parameter of the type would compile its encodings and laws again for each flaw.
    static FLAW: Cell<Flaw> = panic!("the test has chosen no flaw");
}

/// The shop with a mistake.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Flawed {
    shop: Shop,
    sales: HashMap<String, u32>,
    delivered_at: u128,
    #[serde(skip)]
    takings: i64,
    sold: Counter,
    guests: u64,
}

impl Application for Flawed {
    type Command = Command;
    type Response = bool;
    type Query = String;
    type Answer = ((i64, i64), i64);

    fn apply(&mut self, at: Position, command: &Command) -> bool {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        match (FLAW.get(), command) {
            (Flaw::HashField, Sell(item)) => *self.sales.entry(item.clone()).or_default() += 1,
            (Flaw::HashInside, Sell(_)) => {
                let any = HashMap::<_, _>::from_iter(self.shop.stock.clone()).into_keys().next();
                return self.shop.apply(at, &Sell(any.unwrap_or_default()));
            }
            (Flaw::Seconds, Deliver(..)) => self.delivered_at = now.as_secs().into(),
            (Flaw::Nanos, Deliver(..)) => self.delivered_at = now.as_nanos(),
            (Flaw::Skips, Sell(_)) => self.takings += 3,
            (Flaw::Oversells, Sell(_)) if self.left() < 1 => return false,
            (Flaw::Oversells, Sell(_)) => {
                self.sold.add(at, 1);
                return true;
            }
            (Flaw::Adds | Flaw::Overwrites, Visit) => self.guests += 1,
            (Flaw::Panics, Sell(item)) => return self.shop.stock[item] > 0,
            _ => {}
        }
        self.shop.apply(at, command)
    }

    fn answer(&self, item: &String) -> Self::Answer {
        (self.shop.answer(item), self.takings)
    }

    fn class(command: &Command) -> Class {
        match (FLAW.get(), command) {
            (Flaw::SellsAlone | Flaw::Oversells, Sell(_)) => Class::Mergeable,
            _ => Shop::class(command),
        }
    }

    fn merge(&mut self, other: &Self) {
        self.shop.merge(&other.shop);
        self.sold.merge(&other.sold);
        self.guests = other.guests + if FLAW.get() == Flaw::Overwrites { 0 } else { self.guests };
    }
}

impl Flawed {
    fn left(&self) -> i64 {
        self.shop.stock.values().sum::<i64>() - self.sold.get()
    }
}

fn flawed(flaw: Flaw) -> Simulation<Flawed> {
    FLAW.set(flaw);
    simulation()
}

/// Requires a report within 200 seeds that names the mistake, and has so many steps at most, one of them with this command.
fn named<A: Application>(
    simulation: &Simulation<A>,
    mistake: Mistake,
    most: usize,
    command: &str,
) -> Failure {
    let failure = *simulation.run(seeds().start..seeds().start + 200).unwrap_err();
    println!("{failure}");
    assert_eq!(failure.mistake, mistake, "{failure}");
    assert!(failure.steps.len() <= most, "{failure}");
    assert!(failure.steps.iter().any(|it| it.contains(command)), "{failure}");
    let text = failure.to_string();
    assert!(text.contains(&mistake.to_string()) && text.contains(mistake.advice()), "{text}");
    failure
}

#[test]
fn a_hash_map_on_whose_order_nothing_depends_is_no_mistake() {
    flawed(Flaw::HashField).run(0..4).unwrap();
}

#[test]
fn the_order_of_a_hash_map_inside_apply_is_named() {
    let failure = named(&flawed(Flaw::HashInside), Mistake::HashOrder, 4, "Sell");
    assert!(failure.to_string().contains("`BTreeMap`"), "{failure}");
}

#[test]
fn a_wall_clock_in_seconds_is_named() {
    let failure = named(&flawed(Flaw::Seconds), Mistake::WallClock, 1, "Deliver");
    assert!(failure.what.contains("delivered_at"));
}

#[test]
fn a_wall_clock_in_nanoseconds_is_named() {
    named(&flawed(Flaw::Nanos), Mistake::WallClock, 1, "Deliver");
}

#[test]
fn a_field_left_out_of_the_snapshot_is_named() {
    named(&flawed(Flaw::Skips), Mistake::Snapshot, 2, "Sell");
}

#[test]
fn a_mergeable_command_that_changes_a_normal_field_is_named() {
    named(&flawed(Flaw::SellsAlone), Mistake::NotMergeable, 2, "Sell");
}

#[test]
fn a_mergeable_command_that_needs_a_quorum_for_an_invariant_is_named() {
    let tea = || "tea".to_owned();
    let commands = [Deliver(tea(), 1), Sell(tea()), Sell(tea())];
    FLAW.set(Flaw::Oversells);
    let simulation = Simulation::<Flawed>::new(commands, [tea()]);
    let simulation = simulation.invariant("nothing is sold twice", |it| it.left() >= 0);
    let failure = named(&simulation, Mistake::NotMergeable, 8, "without a quorum");
    assert!(failure.what.contains("nothing is sold twice"));
}

#[test]
fn a_merge_that_adds_is_named() {
    named(&flawed(Flaw::Adds), Mistake::NotIdempotent, 3, "Visit");
}

#[test]
fn a_merge_that_overwrites_is_named() {
    named(&flawed(Flaw::Overwrites), Mistake::Merge, 3, "Visit");
}

/// A state that begins with the time, and a command that cannot be decoded.
#[derive(Clone, Serialize, Deserialize)]
struct Born(SystemTime);

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Number(u8),
}

impl Default for Born {
    fn default() -> Self {
        Self(SystemTime::now())
    }
}

impl Application for Born {
    type Command = Untagged;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: Position, _: &Untagged) {}
    fn answer(&self, (): &()) {}
}

#[test]
fn a_wall_clock_in_the_first_state_is_named() {
    let failure = Simulation::<Born>::new([], []).run(0..1).unwrap_err();
    assert!(failure.mistake == Mistake::WallClock && failure.steps.is_empty(), "{failure}");
}

#[test]
fn a_command_that_cannot_be_decoded_is_named() {
    let failure = Simulation::<Born>::new([Untagged::Number(1)], []).run(0..1).unwrap_err();
    assert!(failure.mistake == Mistake::Encoding && failure.what.contains("Untagged"), "{failure}");
}

#[test]
fn a_panic_is_reported_with_its_command() {
    let failure = named(&flawed(Flaw::Panics), Mistake::Panic, 1, "Sell");
    assert!(failure.what.contains("Sell") && failure.what.contains("no entry found"));
}

#[test]
fn a_broken_invariant_is_reported_with_the_commands_that_break_it() {
    let small = simulation::<Shop>().invariant("3 fit", |it| it.stock.values().sum::<i64>() <= 3);
    named(&small, Mistake::Invariant, 2, "Deliver");
}

#[test]
fn the_bytes_of_a_fuzzer_pass_the_shop_and_find_a_mistake() {
    let mut rng = quorate::rng::Rng::new(1);
    let inputs =
        [0, 3, 40, 200, 200, 200].map(|it| Vec::from_iter((0..it).map(|_| rng.draw() as u8)));
    inputs.iter().for_each(|it| simulation::<Shop>().fuzz(it));
    let panic = std::panic::catch_unwind(|| flawed(Flaw::Skips).fuzz(&inputs[5]));
    assert!(
        panic.unwrap_err().downcast_ref::<String>().unwrap().contains("left out of the snapshot")
    );
}

/// A state with each of the library's fields that merge.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Board {
    likes: Counter,
    title: Register<String>,
    tags: Set<u8>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Edit {
    Like,
    /// Sets a title of this length.
    Title(usize),
    Tag(u8),
    Untag(u8),
    /// Removes all tags, with a quorum.
    Clear,
    Text(String),
}

impl Application for Board {
    type Command = Edit;
    type Response = ();
    type Query = ();
    type Answer = (i64, usize, usize);

    fn apply(&mut self, at: Position, edit: &Edit) {
        match edit {
            Edit::Like => self.likes.add(at, 1),
            Edit::Title(length) => self.title.set(at, "x".repeat(*length)),
            Edit::Text(text) => self.title.set(at, text.clone()),
            Edit::Tag(tag) => self.tags.insert(at, *tag),
            Edit::Untag(tag) => drop(self.tags.remove(tag)),
            Edit::Clear => (0..=u8::MAX).for_each(|it| _ = self.tags.remove(&it)),
        }
    }

    fn answer(&self, (): &()) -> Self::Answer {
        (self.likes.get(), self.title.get().len(), self.tags.iter().len())
    }

    fn class(edit: &Edit) -> Class {
        if matches!(edit, Edit::Clear) { Class::Normal } else { Class::Mergeable }
    }

    fn merge(&mut self, other: &Self) {
        self.likes.merge(&other.likes);
        self.title.merge(&other.title);
        self.tags.merge(&other.tags);
    }
}

#[test]
fn counters_registers_and_sets_pass() {
    use Edit::{Clear, Like, Tag, Title, Untag};
    for kind in [Kind::Raft, Kind::Hybrid] {
        let edits = [Like, Title(3), Title(3_000), Tag(1), Tag(2), Untag(1), Untag(2), Clear];
        let totals = Simulation::<Board>::new(edits, [()]).only(kind).run(seeds()).unwrap();
        println!("{kind}: {totals:?}");
        assert_reached(totals.without_quorum > 0, &totals);
    }
}

#[test]
fn a_command_that_nodes_refuse_is_reported() {
    let edits = [Edit::Text("x".repeat(3 << 20))];
    for kind in [Kind::Raft, Kind::Council] {
        let steps = vec![Step { at: 0, node: 0, action: Action::Command(0) }];
        let script = Script { seed: 0, kind, nodes: 4, liar: None, steps };
        let failure = Simulation::<Board>::new(edits.clone(), [()]).play(script).unwrap_err();
        assert!(
            failure.mistake == Mistake::Group && failure.what.contains("is refused"),
            "{failure}"
        );
    }
}

#[test]
fn a_command_above_the_limit_of_signed_ones_is_ordered_by_raft_only() {
    let simulation = Simulation::<Board>::new([Edit::Text("x".repeat(40_000))], [()]);
    let steps = vec![Step { at: 0, node: 0, action: Action::Command(0) }];
    let script = |kind| Script { seed: 0, kind, nodes: 4, liar: None, steps: steps.clone() };
    assert_eq!(simulation.play(script(Kind::Raft)).unwrap().by_raft, 1);
    assert!(simulation.play(script(Kind::Council)).unwrap_err().what.contains("is refused"));
}

#[test]
fn changes_without_a_quorum_survive_the_rewriting_of_their_log() {
    const LENGTH: u64 = 240_000;
    const CHANGES: u64 = 360;
    let step = |at, action| Step { at, node: 0, action };
    let mut steps =
        vec![step(0, Action::Command(0)), step(1_000, Action::Fault(Trouble::CutOff, 20_000))];
    // Each change writes the title again.
    steps.extend((0..CHANGES).map(|it| step(4_000 + 30 * it, Action::Command(1))));
    steps.push(step(16_000, Action::Fault(Trouble::LosePower, 100)));
    // The first request after the start finds its connection broken.
    steps.extend([19_000, 20_000].map(|at| step(at, Action::Command(1))));
    let script = Script { seed: 2, kind: Kind::Raft, nodes: 3, liar: None, steps };
    let simulation = Simulation::<Board>::new([Edit::Title(LENGTH as usize), Edit::Like], [()]);
    let totals = simulation.play(script).unwrap();
    assert_eq!(totals.without_quorum, CHANGES + 1);
    assert!((60 << 20..68 << 20).contains(&totals.largest_folder), "{totals:?}");
}

#[test]
fn the_message_delays_meet_their_goals_and_are_in_the_manual() {
    let delays = simulation::<Shop>().delays().unwrap();
    println!("{delays:?}");
    let most = |request| delays.iter().find(|it| it.0 == request).unwrap().2;
    assert_eq!([most("raft: read by lease"), most("hybrid: read from f + 1 members")], [2, 2]);
    assert_eq!([most("raft: write"), most("hybrid: write")], [4, 4]);
    assert!(
        most("hybrid: critical command").max(most("hybrid: critical command after a pause")) <= 8
    );
    let manual = include_str!("../../../docs/performance.md");
    for (request, fewest, most) in delays {
        assert!(
            manual.contains(&format!("\n| {request} | {fewest} | {most} |")),
            "{request}: {fewest} to {most}"
        );
    }
}
