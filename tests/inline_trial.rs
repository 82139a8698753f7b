//! What a group of boards does before it has a ceiling, when its members try each command on a clone.
//!
//! `QUORATE_PROPOSALS=4 QUORATE_QUERIES=1 cargo test -p quorate-tests --no-default-features --features heapless --test inline_trial`
#![cfg(not(feature = "alloc"))]

use quorate::__private::sandbox::{CLIENTS, Note, Sandbox, SandboxKeys, TestKeys};
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::crdt::{Delta, Document};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::limits::{BOARD, Limits};
use quorate::member::client::{Input, Outcome, Refusal, Request};
use quorate::member::{Config, Hybrid, Merging, Mode, Output, Raft, Status};
use quorate::rules::{Policy, RulesNumber};
use quorate::time::Span;
use quorate::{Event, Machine, Position, StateMachine};
use std::cell::Cell;
use std::rc::Rc;

/// A state with some padding, one task, a timer, and a document of counters.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Store {
    padding: u32,
    /// The bytes that a due command adds. Zero stands for no such task.
    task: u32,
    /// The timer rings after so many milliseconds, again and again. Zero turns it off.
    period: u32,
    rings_at: Stamp,
    rings: u32,
    counters: Document<u64, ()>,
}

/// The bytes that the state has for each counter beside the document.
const HISTORY: usize = 180;
const NAMES: usize = 14;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a part must be inline")]
enum Command {
    Add(u32),
    Clear,
    /// Changes nothing, and has a response of so many bytes.
    Recite(u32),
    Plan(u32),
    Work,
    SetTimer(u32),
    Ring,
    Count(u64),
    Merge(Delta<u64, ()>),
}

quorate::impl_codec!(enum Command {
    0 => Add(bytes),
    1 => Clear,
    2 => Recite(bytes),
    3 => Plan(bytes),
    4 => Work,
    5 => SetTimer(period),
    6 => Ring,
    7 => Count(name),
    8 => Merge(part),
});

/// A response with so many bytes after its length.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Text(u32);

impl Codec for Text {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)?;
        sink.put(&vec![7; self.0 as usize])
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let length = u32::decode(bytes)?;
        *bytes = bytes.get(length as usize..).ok_or(Malformed)?;
        Ok(Self(length))
    }
}

impl Store {
    fn names(&self) -> usize {
        self.counters.places(&0).count()
    }

    fn wind_up(&mut self, at: Position) {
        self.rings_at = at.stamp.after(Span::millis(self.period.into()));
    }
}

impl StateMachine for Store {
    type Command = Command;
    type Response = Text;

    fn apply(&mut self, at: Position, command: &Command) -> Text {
        match command {
            Command::Add(bytes) => self.padding += bytes,
            Command::Clear => self.padding = 0,
            Command::Recite(bytes) => return Text(*bytes),
            Command::Plan(bytes) => self.task = *bytes,
            Command::Work => self.padding += std::mem::take(&mut self.task),
            Command::SetTimer(period) => {
                self.period = *period;
                self.wind_up(at);
            }
            Command::Ring => {
                self.rings += 1;
                self.wind_up(at);
            }
            Command::Count(name) => {
                let change = self.counters.add(self.counters.dot_at(at), name, 1);
                _ = change.and_then(|it| self.counters.join(&it));
            }
            Command::Merge(part) => _ = self.counters.join(part),
        }
        Text(0)
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        if self.task > 0 {
            return Some((Stamp::ZERO, Command::Work));
        }
        (self.period > 0).then_some((self.rings_at, Command::Ring))
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.padding, self.task).encode(sink)?;
        (self.period, self.rings_at, self.rings).encode(sink)?;
        self.counters.encode(sink)?;
        sink.put(&vec![7; self.padding as usize + self.names() * HISTORY])
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        (self.padding, self.task) = Codec::decode(&mut bytes)?;
        (self.period, self.rings_at, self.rings) = Codec::decode(&mut bytes)?;
        self.counters = Codec::decode(&mut bytes)?;
        self.counters.raise_rules(RulesNumber::NEWEST);
        Ok(())
    }
}

impl Mergeable for Store {
    type Place = u64;
    type Data = ();

    fn document(&self) -> &Document<u64, ()> {
        &self.counters
    }

    fn document_mut(&mut self) -> &mut Document<u64, ()> {
        &mut self.counters
    }

    fn may_diverge(command: &Command) -> bool {
        matches!(command, Command::Count(_))
    }

    fn merge(part: Delta<u64, ()>) -> Command {
        Command::Merge(part)
    }
}

trait Board: Mode<State = Store, Keys: SandboxKeys> {}
impl<M: Mode<State = Store, Keys: SandboxKeys>> Board for M {}
type R = Raft<Store>;
type H = Hybrid<Store, TestKeys>;

const DONE: Outcome<Text> = Outcome::Done(Text(0));
const TOO_LARGE: Outcome<Text> = Outcome::Refused(Refusal::StateTooLarge);
const SNAPSHOT: u32 = BOARD.snapshot as u32;
/// A snapshot has room for so many bytes once, but not twice.
const HALF: u32 = SNAPSHOT / 2;

fn on_a_large_stack(test: fn()) {
    std::thread::Builder::new().stack_size(64 << 20).spawn(test).unwrap().join().unwrap();
}

fn empty() -> Store {
    let counters = Document::with_rules(RulesNumber::NEWEST);
    Store { padding: 0, task: 0, period: 0, rings_at: Stamp::ZERO, rings: 0, counters }
}

fn config<M: Mode<Keys: SandboxKeys>>(policy: Policy) -> Config {
    Sandbox::<M>::config(4).with_limits(Limits { members: 4, ..BOARD }).with_upgrades(policy)
}

/// Four boards that never raise their rules, and so get no ceiling.
fn founded<M: Board>(seed: u64) -> Sandbox<M> {
    founded_with(Policy::Keep, seed)
}

fn founded_with<M: Board>(policy: Policy, seed: u64) -> Sandbox<M> {
    let mut group = Sandbox::<M>::new(&config::<M>(policy), empty(), seed).unwrap();
    group.run(Span::secs(2));
    group
}

fn ask<M: Board>(group: &mut Sandbox<M>, command: Command) -> Outcome<Text> {
    group.ask(0, &Request::Normal(command)).unwrap()
}

fn ask_anew<M: Board>(group: &mut Sandbox<M>, command: Command) -> Outcome<Text> {
    group.users[0] = group.new_user(0).unwrap();
    ask(group, command)
}

fn begin<M: Board>(group: &mut Sandbox<M>, user: usize, command: Command) {
    group.step_user(user, Input::Ask(&Request::Normal(command))).unwrap();
}

fn restart_all<M: Board>(group: &mut Sandbox<M>) {
    (0..group.hosts.len()).for_each(|at| group.start(at).unwrap());
}

fn padding<M: Board>(group: &Sandbox<M>) -> u32 {
    group.members().map(|it| it.state().padding).max().unwrap()
}

/// The outcomes of the proposals that end in this time.
fn outcomes_in<M: Board>(group: &mut Sandbox<M>, time: Span) -> Vec<Outcome<Text>> {
    group.notes = Some(Vec::new());
    group.run(time);
    let outcome = |(_, note)| match note {
        Note::Concluded(_, outcome, _) => Some(outcome),
        _ => None,
    };
    group.notes.take().unwrap().into_iter().filter_map(outcome).collect()
}

fn reports_size_in<M: Board>(group: &mut Sandbox<M>, time: Span) -> bool {
    group.notes = Some(Vec::new());
    group.run(time);
    let is_report = |it: &(usize, Note<Store>)| {
        matches!(it.1, Note::Output(Output::Event(Event::StateTooLarge { .. })))
    };
    group.notes.take().unwrap().iter().any(is_report)
}

/// Each restart takes entries, so a group that cannot compact its log stands still afterwards.
#[track_caller]
fn assert_outlasts_restarts<M: Board>(group: &mut Sandbox<M>) {
    for _ in 0..BOARD.entries {
        restart_all(group);
        group.run(Span::secs(1));
    }
    assert_eq!(ask_anew(group, Command::Clear), DONE);
}

/// All clients and all members add a third of a snapshot at the same moment.
fn add_at_once<M: Board>() {
    for seed in 0..5 {
        let group = &mut founded::<M>(seed);
        (0..CLIENTS).for_each(|user| begin(group, user, Command::Add(SNAPSHOT / 3)));
        (0..4).for_each(|at| _ = group.propose(at, &Command::Add(SNAPSHOT / 3)).unwrap());
        let mut outcomes = outcomes_in(group, Span::secs(5));
        outcomes.extend(group.users.iter_mut().filter_map(|it| it.outcome.take()));
        let count = |outcome| outcomes.iter().filter(|it| **it == outcome).count();
        assert_eq!((count(DONE), count(TOO_LARGE)), (2, CLIENTS + 2), "{outcomes:?}");
        assert_eq!(padding(group), SNAPSHOT / 3 * 2);
    }
}

#[test]
fn of_many_commands_at_once_only_those_that_fit_together_take_effect() {
    on_a_large_stack(add_at_once::<R>);
    on_a_large_stack(add_at_once::<H>);
}

fn recite<M: Board>() {
    let group = &mut founded::<M>(1);
    assert_eq!(ask(group, Command::Add(HALF)), DONE);
    let outcomes = Vec::from_iter((0..4).map(|_| ask_anew(group, Command::Recite(600))));
    assert_eq!(outcomes[0], Outcome::Done(Text(600)));
    assert_eq!(outcomes[3], TOO_LARGE);
    assert_outlasts_restarts(group);
}

#[test]
fn long_responses_do_not_overfill_a_snapshot() {
    on_a_large_stack(recite::<R>);
    on_a_large_stack(recite::<H>);
}

fn postpone_task<M: Board>() {
    let group = &mut founded::<M>(1);
    assert_eq!(ask(group, Command::Add(HALF)), DONE);
    begin(group, 1, Command::Plan(HALF + 1));
    assert!(reports_size_in(group, Span::secs(5)));
    assert_eq!(padding(group), HALF);
    assert!(group.members().all(|it| it.deadline().is_none_or(|at| at >= group.now.mono)));
    assert_eq!(ask(group, Command::Clear), DONE);
    group.run(Span::secs(1));
    assert_eq!(padding(group), HALF + 1);
}

#[test]
fn a_due_command_waits_for_room() {
    on_a_large_stack(postpone_task::<R>);
    on_a_large_stack(postpone_task::<H>);
}

/// Each client asks again as soon as it has an outcome, and each member keeps its queue of proposals full.
fn keep_busy<M: Board>(group: &mut Sandbox<M>, time: Span) {
    let end = group.now.mono.after(time);
    while group.now.mono < end {
        for user in 0..CLIENTS {
            if group.users[user].client.deadline().is_none() {
                begin(group, user, Command::Recite(0));
            }
        }
        (0..4).for_each(|at| _ = group.propose(at, &Command::Recite(0)));
        group.advance(end);
    }
}

fn ring_under_load<M: Board>() {
    let group = &mut founded::<M>(1);
    assert_eq!(ask(group, Command::SetTimer(200)), DONE);
    keep_busy(group, Span::secs(4));
    let rings = group.members().map(|it| it.state().rings).max().unwrap();
    assert!(rings >= 15, "the timer has rung {rings} times");
}

#[test]
fn busy_clients_do_not_keep_a_due_command_waiting() {
    on_a_large_stack(ring_under_load::<R>);
    on_a_large_stack(ring_under_load::<H>);
}

/// A commit takes 60 ms, and the timer rings every 50 ms.
fn ask_beside_a_timer<M: Board>() {
    for policy in [Policy::Raise, Policy::Keep] {
        let group = &mut founded_with::<M>(policy, 1);
        assert_eq!(ask(group, Command::SetTimer(50)), DONE);
        group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(15));
        group.run(Span::secs(1));
        assert_eq!(ask(group, Command::SetTimer(0)), DONE, "with {policy:?}");
    }
}

#[test]
fn frequent_due_commands_do_not_keep_the_clients_of_a_raft_group_waiting() {
    on_a_large_stack(ask_beside_a_timer::<R>);
}

#[test]
fn frequent_due_commands_do_not_keep_the_clients_of_a_hybrid_group_waiting() {
    on_a_large_stack(ask_beside_a_timer::<H>);
}

/// A member proposes to clear the state, and then to fill it again.
fn replace_by_proposals<M: Board>(policy: Policy) {
    for at in 0..4 {
        let group = &mut founded_with::<M>(policy, 1);
        assert_eq!(ask(group, Command::Add(HALF)), DONE);
        group.run(Span::secs(1));
        group.propose(at, &Command::Clear).unwrap();
        group.propose(at, &Command::Add(HALF)).unwrap();
        assert_eq!(outcomes_in(group, Span::secs(2)), [DONE, DONE], "with {policy:?}");
    }
}

#[test]
fn a_proposal_has_the_room_that_the_one_before_it_frees() {
    on_a_large_stack(|| replace_by_proposals::<R>(Policy::Raise));
    on_a_large_stack(|| replace_by_proposals::<R>(Policy::Keep));
}

/// The snapshots of all members have a large state, and their logs clear it.
fn ask_after_a_restart<M: Board>(policy: Policy) {
    let mut refused = Vec::new();
    for seed in 0..30 {
        let group = &mut founded_with::<M>(policy, seed);
        assert_eq!(ask(group, Command::Add(HALF)), DONE);
        (0..BOARD.entries).for_each(|_| _ = ask(group, Command::Recite(0)));
        assert_eq!(ask(group, Command::Clear), DONE);
        group.run(Span::secs(1));
        group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(5));
        restart_all(group);
        let outcome = ask(group, Command::Add(HALF));
        refused.extend((outcome != DONE).then_some((seed, outcome)));
    }
    assert_eq!(refused, [], "with {policy:?}");
}

#[test]
fn a_raft_group_that_restarts_does_not_refuse_a_command_for_a_state_that_was_cleared() {
    on_a_large_stack(|| ask_after_a_restart::<R>(Policy::Raise));
    on_a_large_stack(|| ask_after_a_restart::<R>(Policy::Keep));
}

#[test]
fn a_hybrid_group_that_restarts_does_not_refuse_a_command_for_a_state_that_was_cleared() {
    on_a_large_stack(|| ask_after_a_restart::<H>(Policy::Raise));
    on_a_large_stack(|| ask_after_a_restart::<H>(Policy::Keep));
}

fn ask_critical(group: &mut Sandbox<H>, command: Command) -> Outcome<Text> {
    group.ask(0, &Request::Critical(command)).unwrap()
}

/// One client waits for each outcome before it asks again, so no two commands are under way at once.
#[test]
fn a_critical_command_does_not_overfill_the_state_that_its_client_has_just_grown() {
    on_a_large_stack(|| {
        let mut overfilled = Vec::new();
        for seed in 0..40 {
            let group = &mut founded::<H>(seed);
            group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(10));
            (0..=seed % 4).for_each(|_| _ = ask_critical(group, Command::Recite(0)));
            group.run(Span::secs(1));
            assert_eq!(ask(group, Command::Add(HALF)), DONE);
            let outcome = ask_critical(group, Command::Add(HALF));
            group.run(Span::secs(3));
            overfilled.extend((padding(group) > HALF).then_some((seed, outcome)));
        }
        assert_eq!(overfilled, []);
    });
}

#[test]
fn a_critical_command_has_the_room_that_its_client_has_just_freed() {
    on_a_large_stack(|| {
        for policy in [Policy::Raise, Policy::Keep] {
            let mut failed = Vec::new();
            for seed in 0..10 {
                let group = &mut founded_with::<H>(policy, seed);
                assert_eq!(ask_critical(group, Command::Add(HALF)), DONE);
                assert_eq!(ask_critical(group, Command::Add(HALF)), TOO_LARGE);
                assert_eq!(ask_critical(group, Command::Clear), DONE);
                let outcome = ask_critical(group, Command::Add(HALF));
                failed.extend((outcome != DONE).then_some((seed, outcome)));
            }
            assert_eq!(failed, [], "with {policy:?}");
        }
    });
}

/// Two clients ask while the members found the group.
#[test]
fn critical_commands_that_race_in_a_new_group_wait_for_the_ceiling() {
    on_a_large_stack(|| {
        for seed in 0..10 {
            let group = &mut Sandbox::<H>::new(&config::<H>(Policy::Raise), empty(), seed).unwrap();
            for user in 0..2 {
                group.step_user(user, Input::Ask(&Request::Critical(Command::Add(HALF)))).unwrap();
            }
            group.run(Span::secs(3));
            let outcomes = [group.users[0].outcome.take(), group.users[1].outcome.take()];
            assert!(
                outcomes.contains(&Some(DONE)) && outcomes.contains(&Some(TOO_LARGE)),
                "{outcomes:?}"
            );
            assert_eq!(padding(group), HALF);
        }
    });
}

/// A founder is lost, so the first raise never comes.
#[test]
fn a_critical_command_does_not_wait_long_for_a_raise_that_is_held_back() {
    on_a_large_stack(|| {
        for lost in 0..4 {
            let group = &mut founded::<H>(1);
            group.config = config::<H>(Policy::Raise);
            restart_all(group);
            group.crash(lost);
            let began = group.now.mono;
            assert_eq!(ask_critical(group, Command::Add(1)), DONE);
            let waited = group.now.mono.since(began);
            assert!(waited < Span::secs(5), "{waited:?}");
        }
    });
}

/// Takes the state as far as the group allows.
fn fill<M: Board>(group: &mut Sandbox<M>) {
    let mut most = 0;
    for step in (0..=SNAPSHOT.ilog2()).rev().map(|it| 1 << it) {
        if ask(group, Command::Add(most + step)) == DONE {
            most += step;
            assert_eq!(ask(group, Command::Clear), DONE);
        }
    }
    assert_eq!(ask(group, Command::Add(most)), DONE);
}

#[test]
fn a_full_group_takes_a_command_of_a_new_client_that_changes_nothing() {
    on_a_large_stack(|| {
        for policy in [Policy::Raise, Policy::Keep] {
            let group = &mut founded_with::<R>(policy, 1);
            fill(group);
            assert_eq!(ask_anew(group, Command::Recite(0)), DONE, "with {policy:?}");
        }
    });
}

fn raise_when_full<M: Board>() {
    let group = &mut founded::<M>(1);
    fill(group);
    group.config = config::<M>(Policy::Raise);
    restart_all(group);
    group.run(Span::secs(5));
    assert!(group.members().all(|it| it.rules_number() == RulesNumber::NEWEST));
    assert_outlasts_restarts(group);
}

#[test]
fn a_full_group_has_room_for_its_first_raise() {
    on_a_large_stack(raise_when_full::<R>);
    on_a_large_stack(raise_when_full::<H>);
}

/// One board has added counters alone, and is back. The state has so much padding.
fn with_a_merge<M: Board>(policy: Policy, padding: u32) -> Sandbox<Merging<M>> {
    let mut group = founded_with::<Merging<M>>(policy, 1);
    group.hosts[0].sides = 2;
    group.run(Span::secs(4));
    let config = group.config.clone();
    group.config = config.clone().with_contacts([Sandbox::<M>::node(1)]);
    group.users[1] = group.new_user(1).unwrap();
    group.config = config;
    for name in 0..NAMES {
        let outcome = group.ask(1, &Request::Anyway(Command::Count(name as u64)));
        assert_eq!(outcome, Ok(Outcome::Unmerged(Text(0))));
    }
    assert_eq!(ask(&mut group, Command::Add(padding)), DONE);
    group.users[1] = group.new_user(1).unwrap();
    group.hosts[0].sides = 1;
    group
}

fn merge_later<M: Board>() {
    let group = &mut with_a_merge::<M>(Policy::Keep, 1_100);
    group.run(Span::secs(30));
    assert!(group.members().all(|it| it.state().names() == 0));
    assert_eq!(ask(group, Command::Clear), DONE);
    group.run(Span::secs(60));
    assert!(group.members().all(|it| it.state().names() == NAMES));
}

#[test]
fn a_merge_arrives_only_once_the_state_has_room() {
    on_a_large_stack(merge_later::<R>);
    on_a_large_stack(merge_later::<H>);
}

#[test]
fn some_member_reports_a_merge_that_has_no_room() {
    on_a_large_stack(|| {
        for policy in [Policy::Raise, Policy::Keep] {
            let group = &mut with_a_merge::<R>(policy, 1_100);
            assert!(reports_size_in(group, Span::secs(30)), "with {policy:?}");
        }
    });
}

/// Clients and members add bytes and clear them while members crash.
fn churn<M: Board>() {
    for seed in 0..6 {
        let group = &mut founded::<M>(seed);
        group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(seed % 4));
        for _ in 0..400 {
            let bytes = group.rng.below(HALF.into()) as u32;
            let command = match group.rng.below(7) {
                0 | 1 => Command::Clear,
                2 => Command::Plan(bytes),
                3 => Command::Recite(bytes / 8),
                _ => Command::Add(bytes),
            };
            let at = group.rng.below(4) as usize;
            match group.rng.below(40) {
                0 => {
                    group.crash(at);
                    group.start(at).unwrap()
                }
                1..15 => _ = group.propose(at, &command),
                _ if group.users[at % CLIENTS].client.deadline().is_none() => {
                    begin(group, at % CLIENTS, command)
                }
                _ => {}
            }
            let most = [2, 2, 10, 100][group.rng.below(4) as usize];
            let end = group.now.mono.after(Span::millis(group.rng.below(most)));
            while group.now.mono < end {
                group.advance(end);
                assert!(padding(group) < SNAPSHOT * 15 / 16, "seed {seed}");
            }
        }
        group.run(Span::secs(10));
        assert_eq!(ask_anew(group, Command::Clear), DONE);
    }
}

#[test]
fn no_mix_of_commands_and_crashes_overfills_a_snapshot() {
    on_a_large_stack(churn::<R>);
    on_a_large_stack(churn::<H>);
}

/// A sum whose clones share memory, and whose commands also act outside of it. So it answers `shrinks_state` for every command, as that
/// method asks.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Meter {
    /// `None` until the first command, so that the members of a test share nothing.
    sum: Option<Rc<Cell<u32>>>,
}

thread_local! {
    /// How often a command was applied to any meter or ledger.
    static PULSES: Cell<u32> = const { Cell::new(0) };
}

impl StateMachine for Meter {
    type Command = u32;
    type Response = u32;

    fn apply(&mut self, _: Position, amount: &u32) -> u32 {
        PULSES.set(PULSES.get() + 1);
        let sum = self.sum.get_or_insert_default();
        sum.set(sum.get() + amount);
        sum.get()
    }

    fn shrinks_state(_: &u32) -> Option<bool> {
        Some(false)
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.sum.as_ref().map_or(0, |it| it.get()).encode(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        self.sum = Some(Rc::new(Cell::new(u32::decode(&mut bytes)?)));
        Ok(())
    }
}

fn meters(policy: Policy) -> Sandbox<Raft<Meter>> {
    let mut group = Sandbox::new(&config::<R>(policy), Meter { sum: None }, 1).unwrap();
    group.run(Span::secs(2));
    group
}

#[test]
fn a_state_that_answers_for_every_command_may_share_memory_with_its_clones() {
    on_a_large_stack(|| {
        for policy in [Policy::Raise, Policy::Keep] {
            let group = &mut meters(policy);
            let outcomes = [1, 1].map(|it| group.ask(0, &Request::Normal(it)).unwrap());
            let statuses = Vec::from_iter(group.members().map(|it| it.status()));
            assert_eq!(statuses, [Status::Running; 4], "with {policy:?}: {outcomes:?}");
            assert_eq!(outcomes, [Outcome::Done(1), Outcome::Done(2)]);
        }
    });
}

#[test]
fn a_state_that_answers_for_every_command_gets_each_once() {
    on_a_large_stack(|| {
        for policy in [Policy::Raise, Policy::Keep] {
            let group = &mut meters(policy);
            PULSES.set(0);
            assert_eq!(group.ask(0, &Request::Normal(1)), Ok(Outcome::Done(1)));
            group.run(Span::secs(1));
            assert_eq!(PULSES.get(), 4, "with {policy:?}");
        }
    });
}

/// Remembers the numbers of its commands in their order. A command adds so many bytes, and zero clears them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Ledger {
    padding: u32,
    /// Whether a command is due until the first one is applied.
    has_task: bool,
    numbers: Vec<u8>,
}

impl StateMachine for Ledger {
    type Command = (u8, u32);
    type Response = u8;

    fn apply(&mut self, _: Position, &(number, bytes): &(u8, u32)) -> u8 {
        PULSES.set(PULSES.get() + 1);
        self.padding = if bytes == 0 { 0 } else { self.padding + bytes };
        self.has_task = false;
        self.numbers.push(number);
        number
    }

    fn due(&self) -> Option<(Stamp, (u8, u32))> {
        self.has_task.then_some((Stamp::ZERO, (0, 1)))
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.padding, self.has_task).encode(sink)?;
        sink.put(&vec![7; self.padding as usize])?;
        sink.put(&self.numbers)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        (self.padding, self.has_task) = Codec::decode(&mut bytes)?;
        self.numbers = bytes.get(self.padding as usize..).ok_or(Malformed)?.to_vec();
        Ok(())
    }
}

trait Books: Mode<State = Ledger, Keys: SandboxKeys> {}
impl<M: Mode<State = Ledger, Keys: SandboxKeys>> Books for M {}

/// Clients and members add and clear while frames are lost, doubled and late, and members crash.
fn audit<M: Books>() {
    let mut refusals = 0;
    for seed in 0..25 {
        let mut group =
            Sandbox::<M>::new(&config::<M>(Policy::Keep), Ledger::default(), seed).unwrap();
        group.run(Span::secs(2));
        group.notes = Some(Vec::new());
        (group.faults.lost, group.faults.doubled, group.faults.late) = (50, 200, 30);
        let (mut asked, mut ended) = ([0; CLIENTS], Vec::new());
        let mut proposed = [const { Vec::new() }; 3];
        for number in 0..150 {
            let command = (number, if group.rng.below(3) == 0 { 0 } else { HALF });
            let at = group.rng.below(3) as usize;
            match group.rng.below(20) {
                0 => group.start(3).unwrap(),
                1 => group.hosts[at].sides = 2,
                2..5 => group.hosts.iter_mut().for_each(|it| it.sides = 1),
                5..11 => proposed[at].extend(group.propose(at, &command).map(|it| (it, number))),
                _ if group.users[at].client.deadline().is_none() => {
                    ended.extend(group.users[at].outcome.take().map(|it| (asked[at], it)));
                    asked[at] = number;
                    group.step_user(at, Input::Ask(&Request::Normal(command))).unwrap();
                }
                _ => {}
            }
            let pause = [1, 5, 50, 200][group.rng.below(4) as usize];
            group.run(Span::millis(pause));
        }
        group.faults = Default::default();
        group.hosts.iter_mut().for_each(|it| it.sides = 1);
        group.run(Span::secs(20));
        let applied = group.members().next().unwrap().state().numbers.clone();
        let notes = group.notes.take().unwrap();
        for (at, proposed) in proposed.iter().enumerate() {
            let outcomes = Vec::from_iter(notes.iter().filter_map(|it| match it {
                (host, Note::Concluded(id, outcome, _)) if *host == at => Some((*id, outcome)),
                _ => None,
            }));
            assert!(
                outcomes.iter().map(|it| it.0).eq(proposed.iter().map(|it| it.0)),
                "seed {seed}"
            );
            ended.extend(proposed.iter().zip(outcomes).map(|(it, end)| (it.1, end.1.clone())));
            let own = applied.iter().filter(|number| proposed.iter().any(|it| it.1 == **number));
            assert!(own.is_sorted(), "seed {seed}");
        }
        for (number, outcome) in ended {
            let times = applied.iter().filter(|it| **it == number).count();
            let expected = match outcome {
                Outcome::Done(_) => 1..=1,
                Outcome::Refused(_) => 0..=0,
                _ => 0..=1,
            };
            refusals += usize::from(outcome == Outcome::Refused(Refusal::StateTooLarge));
            assert!(expected.contains(&times), "seed {seed}: {number} ended with {outcome:?}");
        }
    }
    assert!(refusals > 100, "{refusals}");
}

#[test]
fn a_refused_command_never_takes_effect_on_a_bad_network() {
    on_a_large_stack(audit::<Raft<Ledger>>);
    on_a_large_stack(audit::<Hybrid<Ledger, TestKeys>>);
}

/// The first state has a task.
#[test]
fn each_member_of_a_new_group_applies_a_due_command_once() {
    on_a_large_stack(|| {
        let state = Ledger { has_task: true, ..Ledger::default() };
        let mut group =
            Sandbox::<Raft<Ledger>>::new(&config::<R>(Policy::Raise), state, 1).unwrap();
        group.run(Span::secs(3));
        assert!(group.members().all(|it| it.state().numbers == [0]));
        assert_eq!(PULSES.get(), 4);
    });
}

/// In how many of 20 new groups a command is applied before the first raise. The last founder starts so many milliseconds late, each link
/// takes so many, and so many of a thousand frames are lost.
fn early_commands<M: Books>(late: u64, latency: u64, lost: u64) -> usize {
    let is_early = |seed: &u64| {
        let mut group =
            Sandbox::<M>::new(&config::<M>(Policy::Raise), Ledger::default(), *seed).unwrap();
        group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(latency));
        group.faults.lost = lost;
        PULSES.set(0);
        group.step_user(0, Input::Ask(&Request::Normal((1, 1)))).unwrap();
        if late > 0 {
            group.crash(3);
            group.run(Span::millis(late));
            group.start(3).unwrap();
        }
        group.run_until(Span::secs(5), |_| PULSES.get() > 0)
            && group.members().all(|it| it.rules_number() < RulesNumber::NEWEST)
    };
    (0..20).filter(is_early).count()
}

fn wait_for_the_raise<M: Books>() {
    let cases = [(300, 0, 0), (0, 45, 0), (0, 0, 50), (0, 0, 100)];
    assert_eq!(cases.map(|(late, latency, lost)| early_commands::<M>(late, latency, lost)), [0; 4]);
}

#[test]
fn commands_wait_for_the_first_raise_of_a_raft_group_on_a_poor_network() {
    on_a_large_stack(wait_for_the_raise::<Raft<Ledger>>);
}

#[test]
fn commands_wait_for_the_first_raise_of_a_hybrid_group_on_a_poor_network() {
    on_a_large_stack(wait_for_the_raise::<Hybrid<Ledger, TestKeys>>);
}

/// A founder is lost, so the first raise never comes. The others restart, and a client asks at once.
fn ask_too_much_after_a_restart<M: Board>(policy: Policy) {
    let mut others = Vec::new();
    for seed in 0..10 {
        let group = &mut founded::<M>(seed);
        group.config = config::<M>(policy);
        restart_all(group);
        group.crash(3);
        group.run(Span::secs(5));
        assert_eq!(ask(group, Command::Add(HALF)), DONE);
        // The client's ticket expires.
        group.run(Span::secs(3));
        (0..3).for_each(|at| group.start(at).unwrap());
        let outcome = ask(group, Command::Add(HALF));
        others.extend((outcome != TOO_LARGE).then_some((seed, outcome)));
    }
    assert_eq!(others, [], "with {policy:?}");
}

#[test]
fn a_raft_group_refuses_a_large_command_that_has_waited_for_a_raise_in_vain() {
    on_a_large_stack(|| ask_too_much_after_a_restart::<R>(Policy::Keep));
    on_a_large_stack(|| ask_too_much_after_a_restart::<R>(Policy::Raise));
}

#[test]
fn a_hybrid_group_refuses_a_large_command_that_has_waited_for_a_raise_in_vain() {
    on_a_large_stack(|| ask_too_much_after_a_restart::<H>(Policy::Keep));
    on_a_large_stack(|| ask_too_much_after_a_restart::<H>(Policy::Raise));
}

/// The outcome of a critical command while the members keep their queues of proposals full.
fn ask_critical_under_load(policy: Policy, seed: u64, command: Command) -> Outcome<Text> {
    let group = &mut founded_with::<H>(policy, seed);
    group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(2));
    let begins = group.now.mono.after(Span::millis(300));
    let mut request = Some(Request::Critical(command));
    loop {
        (0..4).for_each(|at| _ = group.propose(at, &Command::Recite(0)));
        group.advance(group.now.mono.after(Span::millis(1)));
        if let Some(request) = request.take_if(|_| group.now.mono >= begins) {
            group.step_user(0, Input::Ask(&request)).unwrap();
        }
        if let Some(outcome) = group.users[0].outcome.take() {
            return outcome;
        }
    }
}

#[test]
fn busy_members_do_not_keep_out_a_critical_command_that_fits_many_times() {
    on_a_large_stack(|| {
        for policy in [Policy::Raise, Policy::Keep] {
            let ask = |seed| ask_critical_under_load(policy, seed, Command::Add(SNAPSHOT / 16));
            assert_eq!([0, 1, 2, 3].map(ask), [DONE; 4], "with {policy:?}");
        }
    });
}

#[test]
fn busy_members_refuse_a_critical_command_that_fits_no_snapshot() {
    on_a_large_stack(|| {
        for policy in [Policy::Raise, Policy::Keep] {
            let outcome = ask_critical_under_load(policy, 1, Command::Add(SNAPSHOT));
            assert_eq!(outcome, TOO_LARGE, "with {policy:?}");
        }
    });
}
