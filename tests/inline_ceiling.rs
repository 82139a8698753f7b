//! What a group of boards does with due commands, merges, proposals and queries at its ceiling, and how a new group gets that ceiling.
//!
//! `QUORATE_PROPOSALS=4 QUORATE_QUERIES=1 cargo test -p quorate-tests --no-default-features --features heapless --test inline_ceiling`
#![cfg(not(feature = "alloc"))]

use quorate::__private::agreement::{Agreement, Edition, Group, Message, NO_CEILING, Numbers};
use quorate::__private::sandbox::{
    CLIENTS, Disk, Note, Route, Sandbox, SandboxKeys, Tamper, TestKeys,
};
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::crdt::{Delta, Document};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{Index, Members, NodeId, Slot};
use quorate::limits::{BOARD, Limits, QUERIES};
use quorate::member::client::{Input, Outcome, Refusal, Request};
use quorate::member::{Config, Hybrid, Keys, Merging, Mode, Output, Raft};
use quorate::rules::{Policy, RulesNumber};
use quorate::time::{Instant, Span, Wall};
use quorate::{Event, Machine, Position, StateMachine};
use std::cell::Cell;

/// A state with some padding, one lease, one task, and a document of counters.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Store {
    padding: u32,
    /// The bytes that the due command adds. Zero stands for no such command.
    task: u32,
    held_until: Stamp,
    /// The bytes that the next leader adds.
    greeting: u32,
    version: u32,
    counters: Document<u64, ()>,
}

/// The bytes that the state has for each counter beside the document.
const HISTORY: usize = 180;
/// The bytes of a field that the second version adds.
const FIELD: usize = 8;
const NAMES: usize = 14;
const LEASE: Span = Span::secs(600);

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a part must be inline")]
enum Command {
    Resize(u32),
    Plan(u32),
    Work,
    Acquire,
    Greet(u32),
    Read,
    Count(u64),
    Merge(Delta<u64, ()>),
}

quorate::impl_codec!(enum Command {
    0 => Resize(bytes),
    1 => Plan(bytes),
    2 => Work,
    3 => Acquire,
    4 => Greet(bytes),
    5 => Read,
    6 => Count(name),
    7 => Merge(part),
});

thread_local! {
    /// The version of the program that the members start with.
    static RELEASE: Cell<u32> = const { Cell::new(1) };
}

impl Store {
    fn names(&self) -> usize {
        self.counters.places(&0).count()
    }
}

impl StateMachine for Store {
    type Command = Command;
    /// Whether the command was granted.
    type Response = bool;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Command) -> bool {
        match command {
            Command::Resize(bytes) => self.padding = *bytes,
            Command::Plan(bytes) => self.task = *bytes,
            Command::Work if self.task > 0 => self.padding += std::mem::take(&mut self.task),
            Command::Work => self.held_until = Stamp::ZERO,
            Command::Acquire if at.stamp < self.held_until => return false,
            Command::Acquire => self.held_until = at.stamp.after(LEASE),
            Command::Greet(bytes) => self.greeting = *bytes,
            Command::Read => return self.padding > 0,
            Command::Count(name) => {
                let change = self.counters.add(self.counters.dot_at(at), name, 1);
                return change.and_then(|it| self.counters.join(&it)).is_ok();
            }
            Command::Merge(part) => return self.counters.join(part).is_ok(),
        }
        true
    }

    fn answer_query(&self, query: &Command) -> Option<bool> {
        (*query == Command::Read).then_some(self.padding > 0)
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        if self.task > 0 {
            return Some((Stamp::ZERO, Command::Work));
        }
        (self.held_until > Stamp::ZERO).then_some((self.held_until, Command::Work))
    }

    fn leader_changed(&mut self, _: Position) {
        self.padding += std::mem::take(&mut self.greeting);
    }

    fn newest_version() -> u32 {
        RELEASE.get()
    }

    fn set_group_version(&mut self, version: u32) {
        self.version = version;
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.padding, self.task, self.held_until, self.greeting).encode(sink)?;
        self.counters.encode(sink)?;
        let field = if self.version > 1 { FIELD } else { 0 };
        sink.put(&vec![7; self.padding as usize + self.names() * HISTORY + field])
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        (self.padding, self.task, self.held_until, self.greeting) = Codec::decode(&mut bytes)?;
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

const DONE: Outcome<bool> = Outcome::Done(true);
const TOO_LARGE: Outcome<bool> = Outcome::Refused(Refusal::StateTooLarge);
const SNAPSHOT: u32 = BOARD.snapshot as u32;

fn on_a_large_stack(test: fn()) {
    std::thread::Builder::new().stack_size(64 << 20).spawn(test).unwrap().join().unwrap();
}

fn empty() -> Store {
    let counters = Document::with_rules(RulesNumber::NEWEST);
    Store { padding: 0, task: 0, held_until: Stamp::ZERO, greeting: 0, version: 1, counters }
}

/// Four boards in four slots, which have agreed on their ceiling.
fn founded<M: Board>() -> Sandbox<M> {
    founded_with(Policy::Raise)
}

fn founded_with<M: Board>(policy: Policy) -> Sandbox<M> {
    let config = Sandbox::<M>::config(4).with_limits(Limits { members: 4, ..BOARD });
    let mut group = Sandbox::<M>::new(&config.with_upgrades(policy), empty(), 1).unwrap();
    group.run(Span::secs(2));
    group
}

fn ask<M: Board>(group: &mut Sandbox<M>, command: Command) -> Outcome<bool> {
    group.ask(0, &Request::Normal(command)).unwrap()
}

fn ask_anew<M: Board>(group: &mut Sandbox<M>, command: Command) -> Outcome<bool> {
    group.users[0] = group.new_user(0).unwrap();
    ask(group, command)
}

fn restart_all<M: Board>(group: &mut Sandbox<M>) {
    (0..group.hosts.len()).for_each(|at| group.start(at).unwrap());
    group.run(Span::secs(1));
}

/// How many entries the group applies in this time.
fn entries_in<M: Board>(group: &mut Sandbox<M>, time: Span) -> u64 {
    let last = |it: &Sandbox<M>| it.members().map(|it| it.applied().entry.index.number()).max();
    let before = last(group).unwrap();
    group.run(time);
    last(group).unwrap() - before
}

/// Uses all sessions, and takes the state to the ceiling. Returns its padding.
fn fill<M: Board>(group: &mut Sandbox<M>) -> u32 {
    (0..BOARD.sessions).for_each(|_| _ = ask_anew(group, Command::Read));
    let mut padding = 0;
    for step in (0..=SNAPSHOT.ilog2()).rev().map(|it| 1 << it) {
        if ask(group, Command::Resize(padding + step)) == DONE {
            padding += step;
            assert_eq!(ask(group, Command::Resize(0)), DONE);
        }
    }
    assert_eq!(ask(group, Command::Resize(padding)), DONE);
    padding
}

/// Each restart takes entries, so a group that cannot compact its log stands still afterwards.
#[track_caller]
fn assert_outlasts_restarts<M: Board>(group: &mut Sandbox<M>) {
    (0..BOARD.entries).for_each(|_| restart_all(group));
    assert_eq!(ask_anew(group, Command::Resize(0)), DONE);
}

#[test]
fn a_state_at_the_ceiling_fits_a_snapshot_with_all_members() {
    on_a_large_stack(|| {
        let group = &mut founded::<R>();
        fill(group);
        assert_outlasts_restarts(group);
    });
}

fn raise_version<M: Board>() {
    let group = &mut founded::<M>();
    fill(group);
    RELEASE.set(2);
    restart_all(group);
    group.run(Span::secs(2));
    assert!(group.members().all(|it| it.group_version() == 2));
    assert_outlasts_restarts(group);
}

#[test]
fn a_full_raft_group_has_room_for_a_field_of_the_second_version() {
    on_a_large_stack(raise_version::<R>);
}

#[test]
fn a_full_hybrid_group_has_room_for_a_field_of_the_second_version() {
    on_a_large_stack(raise_version::<H>);
}

#[test]
fn a_full_group_has_room_for_a_few_bytes_of_the_next_leader() {
    on_a_large_stack(|| {
        let group = &mut founded::<R>();
        fill(group);
        assert_eq!(ask(group, Command::Greet(8)), DONE);
        assert_outlasts_restarts(group);
    });
}

/// Under its first rules the state has taken the room of two sessions that were never opened, and still fits a snapshot.
#[test]
fn the_first_raise_waits_for_a_state_that_is_above_the_ceiling() {
    on_a_large_stack(|| {
        let padding = fill(&mut founded::<R>()) + SNAPSHOT / 16 + 50;
        let group = &mut founded_with::<R>(Policy::Keep);
        assert_eq!(ask(group, Command::Resize(padding)), DONE);
        group.config = group.config.clone().with_upgrades(Policy::Raise);
        restart_all(group);
        group.run(Span::secs(2));
        assert!(group.members().all(|it| it.rules_number() < RulesNumber::NEWEST));
        (0..BOARD.sessions).for_each(|_| _ = ask_anew(group, Command::Read));
        assert_outlasts_restarts(group);
        group.run(Span::secs(2));
        assert!(group.members().all(|it| it.rules_number() == RulesNumber::NEWEST));
    });
}

/// The wall clocks of all members are set an hour ahead while a lease of ten minutes is held.
fn keep_lease<M: Board>(task: u32) {
    let group = &mut founded::<M>();
    assert_eq!(ask(group, Command::Acquire), DONE);
    assert_eq!(ask(group, Command::Plan(task)), DONE);
    group.run(Span::secs(1));
    let later = group.now.wall.unwrap().as_micros() + Span::secs(3_600).as_micros();
    group.now.wall = Some(Wall::from_micros(later));
    group.run(Span::secs(5));
    assert_eq!(ask_anew(group, Command::Acquire), Outcome::Done(false), "with a task of {task}");
}

#[test]
fn a_lease_in_a_raft_group_lasts_while_a_due_command_waits_for_room() {
    on_a_large_stack(|| keep_lease::<R>(100));
    on_a_large_stack(|| keep_lease::<R>(SNAPSHOT));
}

#[test]
fn a_lease_in_a_hybrid_group_lasts_while_a_due_command_waits_for_room() {
    on_a_large_stack(|| keep_lease::<H>(100));
    on_a_large_stack(|| keep_lease::<H>(SNAPSHOT));
}

fn postpone_task<M: Board>() {
    let group = &mut founded::<M>();
    assert_eq!(ask(group, Command::Resize(2_000)), DONE);
    group.notes = Some(Vec::new());
    assert_eq!(ask(group, Command::Plan(2_500)), DONE);
    group.run(Span::secs(1));
    let is_report = |it: &(usize, Note<Store>)| {
        matches!(it.1, Note::Output(Output::Event(Event::StateTooLarge { .. })))
    };
    assert!(group.notes.take().unwrap().iter().any(is_report));
    restart_all(group);
    group.run(Span::secs(70));
    assert_eq!(entries_in(group, Span::secs(130)), 0);
    assert!(group.members().all(|it| it.state().padding == 2_000));
    assert_eq!(ask(group, Command::Resize(0)), DONE);
    group.run(Span::secs(1));
    assert!(group.members().all(|it| it.state().padding == 2_500));
}

#[test]
fn a_due_command_waits_for_room_without_using_the_log() {
    on_a_large_stack(postpone_task::<R>);
    on_a_large_stack(postpone_task::<H>);
}

fn propose_too_much<M: Board>() {
    let group = &mut founded::<M>();
    for at in 0..group.hosts.len() {
        group.notes = Some(Vec::new());
        group.propose(at, &Command::Resize(SNAPSHOT)).unwrap();
        group.propose(at, &Command::Read).unwrap();
        group.run(Span::secs(1));
        let outcomes = group.notes.take().unwrap().into_iter().filter_map(|it| match it.1 {
            Note::Concluded(_, outcome, _) => Some(outcome),
            _ => None,
        });
        assert_eq!(Vec::from_iter(outcomes), [TOO_LARGE, Outcome::Done(false)]);
    }
}

#[test]
fn a_proposal_that_is_undone_is_refused_and_the_next_one_is_applied() {
    on_a_large_stack(propose_too_much::<R>);
    on_a_large_stack(propose_too_much::<H>);
}

#[test]
fn a_certified_query_does_not_show_a_command_that_was_undone() {
    assert_ne!(QUERIES, 0, "build this with `QUORATE_QUERIES=1`");
    on_a_large_stack(|| {
        let group = &mut founded::<H>();
        for round in 0..BOARD.entries {
            assert_eq!(ask(group, Command::Resize(SNAPSHOT)), TOO_LARGE);
            assert_eq!(group.ask(1, &Request::Critical(Command::Resize(SNAPSHOT))), Ok(TOO_LARGE));
            if round % 8 == 7 {
                restart_all(group);
            }
            let answer = group.ask(1, &Request::CertifiedQuery(Command::Read));
            assert_eq!(answer, Ok(Outcome::Done(false)));
        }
    });
}

/// One board adds so many counters alone that their merge has two parts. The state has room for the values, but not for their histories.
fn with_a_large_merge<M: Board>() -> Sandbox<Merging<M>> {
    let mut group = founded::<Merging<M>>();
    cut_off(&mut group);
    for name in 0..NAMES {
        let outcome = group.ask(1, &Request::Anyway(Command::Count(name as u64)));
        assert_eq!(outcome, Ok(Outcome::Unmerged(true)));
    }
    assert_eq!(ask(&mut group, Command::Resize(1_100)), DONE);
    group.hosts[0].sides = 1;
    group
}

fn merge_later<M: Board>() {
    let group = &mut with_a_large_merge::<M>();
    group.run(Span::secs(30));
    assert!(group.members().all(|it| it.state().names() == 0));
    restart_all(group);
    assert_eq!(ask(group, Command::Resize(0)), DONE);
    group.run(Span::secs(10));
    assert!(group.members().all(|it| it.state().names() == NAMES));
}

#[test]
fn a_merge_that_is_undone_arrives_once_the_state_has_room() {
    on_a_large_stack(merge_later::<R>);
    on_a_large_stack(merge_later::<H>);
}

/// Each leader has pauses of its own. They double, which leaves few attempts once each has led for a minute.
fn pause_merges<M: Board>(leaders: u64) {
    let group = &mut with_a_large_merge::<M>();
    group.run(Span::secs(60).times(leaders));
    let entries = entries_in(group, Span::secs(60));
    assert!(entries <= 40, "an idle group has written {entries} entries in a minute");
}

#[test]
fn a_merge_that_is_undone_does_not_wear_out_the_flash_of_a_raft_group() {
    on_a_large_stack(|| pause_merges::<R>(1));
}

#[test]
fn a_merge_that_is_undone_does_not_wear_out_the_flash_of_a_hybrid_group() {
    on_a_large_stack(|| pause_merges::<H>(4));
}

/// Two servers and a board have all answered. Only the board has a ceiling.
#[test]
fn a_forced_raise_keeps_the_ceiling_of_a_board_that_has_answered() {
    let mut server = Agreement::<()>::new(Slot::new(0), Policy::Force);
    let members = Members::first(3);
    let edition = RulesNumber::FIRST.into();
    let group = Group { edition, members, voters: members, quorum: 2, round: Span::secs(1) };
    let mut now = Instant::ORIGIN;
    for _ in 0..2 {
        now = now.after(group.round);
        let [Message::Question { round }] = server.settle(now, group, &|_| ()).messages[..] else {
            panic!("a round begins with one question");
        };
        for (from, ceiling) in [(1, 3_000), (2, NO_CEILING)] {
            let knows = Numbers { rules: RulesNumber::NEWEST.number(), ceiling, ..edition.into() };
            server.hear(now, Slot::new(from), Message::Answer { round, knows }, &|_, ()| true);
        }
    }
    server.settle(now, group, &|_| ());
    assert_eq!(server.take_raise(1).unwrap().to.ceiling, 3_000);
}

/// Cuts the first board off from the others, with the second client.
fn cut_off<M: Board>(group: &mut Sandbox<M>) {
    group.hosts[0].sides = 2;
    group.run(Span::secs(4));
    let config = group.config.clone();
    group.config = config.clone().with_contacts([Sandbox::<M>::node(1)]);
    group.users[1] = group.new_user(1).unwrap();
    group.config = config;
}

/// Under its first rules the state fits a snapshot with fewer bytes to spare than a raise adds.
#[test]
fn the_first_raise_does_not_overfill_a_state_that_just_fits() {
    on_a_large_stack(|| {
        let padding = fill(&mut founded::<R>()) + SNAPSHOT / 16 + 175;
        let group = &mut founded_with::<R>(Policy::Keep);
        assert_eq!(ask(group, Command::Resize(padding)), DONE);
        (0..BOARD.entries).for_each(|_| restart_all(group));
        assert_ne!(entries_in_restart(group), 0, "the group still compacts its log");
        group.config = group.config.clone().with_upgrades(Policy::Raise);
        restart_all(group);
        group.run(Span::secs(2));
        assert_outlasts_restarts(group);
    });
}

/// How many entries a restart of all members adds to the log.
fn entries_in_restart<M: Board>(group: &mut Sandbox<M>) -> u64 {
    let last = |it: &Sandbox<M>| it.members().map(|it| it.applied().entry.index.number()).max();
    let before = last(group).unwrap();
    restart_all(group);
    last(group).unwrap() - before
}

/// The ceiling of the first member's decree. All answer in each round, in the order of their slots. The member settles after each
/// answer, as its host does.
fn decreed_ceiling(mut first: Agreement<()>, edition: Edition, others: &[Edition]) -> u32 {
    let members = Members::first(others.len() + 1);
    let quorum = others.len();
    let group = Group { edition, members, voters: members, quorum, round: Span::secs(1) };
    let mut now = Instant::ORIGIN;
    for _ in 0..2 {
        now = now.after(group.round);
        let [Message::Question { round }] = first.settle(now, group, &|_| ()).messages[..] else {
            panic!("a round begins with one question");
        };
        for (from, knows) in (1..).zip(others) {
            let answer = Message::Answer { round, knows: (*knows).into() };
            first.hear(now, Slot::new(from), answer, &|_, ()| true);
            first.settle(now, group, &|_| ());
            if let Some(raise) = first.take_raise(1) {
                return raise.to.ceiling;
            }
        }
    }
    panic!("two rounds have brought no decree");
}

fn newest_with(ceiling: u32) -> Edition {
    Edition { ceiling, ..RulesNumber::NEWEST.into() }
}

#[test]
fn a_forced_raise_keeps_the_ceiling_of_a_board_that_answers_after_a_server() {
    let server = Agreement::new(Slot::new(0), Policy::Force);
    let others = [newest_with(NO_CEILING), newest_with(3_000)];
    assert_eq!(decreed_ceiling(server, RulesNumber::FIRST.into(), &others), 3_000);
}

#[test]
fn a_forced_raise_of_the_limit_keeps_the_ceiling_of_a_board_that_answers_after_a_server() {
    let server = Agreement::new(Slot::new(0), Policy::Force).with_state_limit(8_000);
    let other_server = Edition { state_limit: 8_000, ..newest_with(NO_CEILING) };
    let others = [other_server, newest_with(3_000)];
    assert_eq!(decreed_ceiling(server, newest_with(3_000), &others), 3_000);
}

/// All boards have got a program with the second version and longer snapshots.
#[test]
fn a_forced_raise_of_the_version_lifts_the_ceiling_if_all_boards_have_more_room() {
    let board = Agreement::new(Slot::new(0), Policy::Force).of_version(2).with_ceiling(7_000);
    let other = Edition { version: 2, ..newest_with(7_000) };
    assert_eq!(decreed_ceiling(board, newest_with(3_000), &[other; 2]), 7_000);
}

/// The group never raises its rules, as if a founder had stopped at once.
fn undo_from_the_founding<M: Board>() {
    let config = Sandbox::<M>::config(4).with_limits(Limits { members: 4, ..BOARD });
    let config = config.for_boards().with_upgrades(Policy::Keep);
    let group = &mut Sandbox::<M>::new(&config, empty(), 1).unwrap();
    assert_eq!(ask(group, Command::Resize(SNAPSHOT)), TOO_LARGE);
    fill(group);
    assert!(group.members().all(|it| it.rules_number() < RulesNumber::NEWEST));
    assert_outlasts_restarts(group);
}

#[test]
fn a_group_for_boards_has_its_ceiling_before_any_raise() {
    on_a_large_stack(undo_from_the_founding::<R>);
    on_a_large_stack(undo_from_the_founding::<H>);
}

/// Four founders of a group for boards, with a slot for a fifth node.
fn for_boards<M: Board>(snapshot: usize) -> Config {
    let limits = Limits { members: 5, snapshot, ..BOARD };
    Sandbox::<M>::config(4).with_limits(limits).for_boards()
}

/// The new node has empty files, and the log has a command that was undone.
fn join<M: Board>(policy: Policy) {
    let config = for_boards::<M>(BOARD.snapshot).with_upgrades(policy);
    let group = &mut Sandbox::<M>::new(&config, empty(), 1).unwrap();
    assert_eq!(ask(group, Command::Resize(100)), DONE);
    assert_eq!(ask(group, Command::Resize(SNAPSHOT)), TOO_LARGE);
    let node = NodeId::new(5);
    group.add_host(node, Disk::default()).unwrap();
    if let Some(keys) = M::Keys::of(5) {
        let request = Request::Add(node, keys.public());
        assert_eq!(group.ask(CLIENTS - 1, &request), Ok(Outcome::Changed));
    }
    group.run(Span::secs(5));
    assert!(group.members().all(|it| it.voters().count() == 5));
    assert!(group.members().all(|it| it.state().padding == 100));
    let padding = fill(group);
    assert_eq!(ask(group, Command::Resize(padding + 1)), TOO_LARGE);
    restart_all(group);
    assert!(group.members().all(|it| it.state().padding == padding));
}

#[test]
fn a_node_that_joins_a_group_for_boards_undoes_the_same_commands() {
    on_a_large_stack(|| join::<R>(Policy::Keep));
    on_a_large_stack(|| join::<R>(Policy::Raise));
    on_a_large_stack(|| join::<H>(Policy::Keep));
    on_a_large_stack(|| join::<H>(Policy::Raise));
}

/// A group that has had a command with rules 7. Three members have restarted and ask for the first raise, and the fourth is down.
fn upgraded_without_a_member<M: Board>(seed: u64) -> Sandbox<M> {
    let config = Sandbox::<M>::config(4).with_limits(Limits { members: 4, ..BOARD });
    let mut group =
        Sandbox::<M>::new(&config.clone().with_upgrades(Policy::Keep), empty(), seed).unwrap();
    assert_eq!(ask(&mut group, Command::Resize(0)), DONE);
    group.config = config;
    group.crash(3);
    (0..3).for_each(|at| group.start(at).unwrap());
    group.run(Span::secs(2));
    group
}

/// A founder is down, so the others still ask for the first raise when the state passes the ceiling.
fn sleep_while_the_raise_waits<M: Board>() {
    let padding = fill(&mut founded::<M>()) + 50;
    let group = &mut upgraded_without_a_member::<M>(1);
    assert_eq!(ask(group, Command::Resize(padding)), DONE);
    group.run(Span::secs(1));
    let deadline = group.members().filter_map(|it| it.deadline()).min().unwrap();
    let overdue = group.now.mono.since(deadline);
    assert!(overdue < Span::millis(10), "a deadline has passed {overdue:?} ago");
}

#[test]
fn a_raft_board_sleeps_while_the_first_raise_waits_for_room() {
    on_a_large_stack(sleep_while_the_raise_waits::<R>);
}

#[test]
fn a_hybrid_board_sleeps_while_the_first_raise_waits_for_room() {
    on_a_large_stack(sleep_while_the_raise_waits::<H>);
}

/// The members restart one by one with a higher limit.
fn lift_by_the_limit<M: Board>(policy: Policy) {
    let config = for_boards::<M>(BOARD.snapshot / 2);
    let group = &mut Sandbox::<M>::new(&config, empty(), 1).unwrap();
    fill(group);
    group.config = config.with_state_limit(BOARD.snapshot).with_upgrades(policy);
    for at in 0..group.hosts.len() {
        group.start(at).unwrap();
        group.run(Span::secs(2));
    }
    assert!(group.members().all(|it| it.state_limit() == BOARD.snapshot));
    assert_eq!(ask(group, Command::Resize(SNAPSHOT / 2)), DONE);
}

#[test]
fn a_higher_limit_lifts_the_ceiling_of_a_group_for_boards() {
    on_a_large_stack(|| lift_by_the_limit::<R>(Policy::Raise));
    on_a_large_stack(|| lift_by_the_limit::<H>(Policy::Raise));
    on_a_large_stack(|| lift_by_the_limit::<H>(Policy::Force));
}

#[test]
fn a_forced_limit_lifts_the_ceiling_once_all_members_ask_for_it() {
    on_a_large_stack(|| lift_by_the_limit::<R>(Policy::Force));
}

/// All members get the second version, but one of them has no room for a higher limit and does not ask for it.
fn keep_the_ceiling_with_the_limit<M: Board>() {
    let config = for_boards::<M>(BOARD.snapshot / 2);
    let group = &mut Sandbox::<M>::new(&config, empty(), 1).unwrap();
    group.run(Span::secs(2));
    RELEASE.set(2);
    group.start(3).unwrap();
    group.config = config.with_state_limit(BOARD.snapshot);
    (0..3).for_each(|at| group.start(at).unwrap());
    group.run(Span::secs(3));
    assert!(group.members().all(|it| it.group_version() == 2));
    assert!(group.members().all(|it| it.state_limit() == BOARD.snapshot / 2));
    assert_eq!(ask(group, Command::Resize(SNAPSHOT * 3 / 4)), TOO_LARGE);
}

#[test]
fn a_raft_group_for_boards_keeps_its_ceiling_while_it_keeps_its_limit() {
    on_a_large_stack(keep_the_ceiling_with_the_limit::<R>);
}

#[test]
fn a_hybrid_group_for_boards_keeps_its_ceiling_while_it_keeps_its_limit() {
    on_a_large_stack(keep_the_ceiling_with_the_limit::<H>);
}

/// Without the preset, the same limits have room for the command.
#[test]
fn a_group_for_boards_with_a_tiny_snapshot_is_refused_or_can_grow() {
    on_a_large_stack(|| {
        let config = Sandbox::<R>::config(3).with_limits(Limits { snapshot: 640, ..BOARD });
        let plain = &mut Sandbox::<R>::new(&config, empty(), 1).unwrap();
        assert_eq!(ask(plain, Command::Resize(1)), DONE);
        if let Ok(group) = &mut Sandbox::<R>::new(&config.for_boards(), empty(), 1) {
            assert_eq!(ask(group, Command::Resize(1)), DONE);
        }
    });
}

/// The founders begin with the largest state that they take. A later leader adds half of the sixteenth that the manual allows.
fn greet_a_large_first_state<M: Board>() {
    let config = for_boards::<M>(BOARD.snapshot);
    let found = |padding| Sandbox::<M>::new(&config, Store { padding, ..empty() }, 1).ok();
    let group = &mut (0..SNAPSHOT).rev().find_map(found).unwrap();
    (0..BOARD.sessions).for_each(|_| _ = ask_anew(group, Command::Read));
    assert_eq!(ask(group, Command::Greet(SNAPSHOT / 32)), DONE);
    assert_outlasts_restarts(group);
}

#[test]
fn a_first_state_of_a_raft_group_leaves_room_for_the_next_leader() {
    on_a_large_stack(greet_a_large_first_state::<R>);
}

#[test]
fn a_first_state_of_a_hybrid_group_leaves_room_for_the_next_leader() {
    on_a_large_stack(greet_a_large_first_state::<H>);
}

/// The state just fits a snapshot. The members restart at once, so they answer each other before they have applied its last command again.
fn restart_with_a_state_that_just_fits(policy: Policy) {
    let padding = fill(&mut founded::<H>()) + SNAPSHOT / 16 + 175;
    let group = &mut founded_with::<H>(Policy::Keep);
    assert_eq!(ask(group, Command::Resize(padding)), DONE);
    group.config = group.config.clone().with_upgrades(policy);
    assert_outlasts_restarts(group);
}

#[test]
fn a_hybrid_group_that_just_fits_goes_on_without_a_raise() {
    on_a_large_stack(|| restart_with_a_state_that_just_fits(Policy::Keep));
}

#[test]
fn the_first_raise_of_a_hybrid_group_waits_for_room_also_after_a_restart() {
    on_a_large_stack(|| restart_with_a_state_that_just_fits(Policy::Raise));
}

/// A state of so many bytes, which never shrinks. A command names the next size and has a long response.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Archive(u32);

impl StateMachine for Archive {
    type Command = u32;
    type Response = [u64; 12];

    fn apply(&mut self, _: Position, bytes: &u32) -> [u64; 12] {
        self.0 = self.0.max(*bytes);
        [u64::MAX; 12]
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&vec![7; self.0 as usize])
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0 = bytes.len() as u32;
        Ok(())
    }
}

/// A founder is lost. The state fits a snapshot, but not beside the responses, which only rules 8 leave out.
fn force_the_rules(bytes: u32) {
    type Group = Sandbox<Raft<Archive>>;
    let config = Group::config(3).with_limits(Limits { members: 3, ..BOARD });
    let first = config.clone().with_upgrades(Policy::Keep);
    let group = &mut Group::new(&first, Archive(0), 1).unwrap();
    for _ in 0..BOARD.sessions {
        group.users[0] = group.new_user(0).unwrap();
        group.ask(0, &Request::Normal(0)).unwrap();
    }
    group.crash(2);
    group.ask(0, &Request::Normal(bytes)).unwrap();
    group.config = config.with_upgrades(Policy::Force);
    for _ in 0..BOARD.entries {
        (0..2).for_each(|at| group.start(at).unwrap());
        group.run(Span::secs(2));
    }
    let applied = |it: &Group| it.members().map(|it| it.applied().entry.index).max();
    let before = applied(group);
    (0..2).for_each(|at| group.start(at).unwrap());
    group.run(Span::secs(2));
    assert!(applied(group) > before, "the group stands still with a state of {bytes} bytes");
    assert!(group.members().all(|it| it.rules_number() == RulesNumber::NEWEST));
}

#[test]
fn forced_rules_free_a_snapshot_from_responses_also_above_the_ceiling() {
    on_a_large_stack(|| force_the_rules(SNAPSHOT - 700));
    on_a_large_stack(|| force_the_rules(SNAPSHOT - 600));
}

/// The next program has the second version. It does not ask for the higher limit again, because a limit never falls.
#[test]
fn a_raise_of_the_version_after_a_restart_keeps_the_lifted_ceiling() {
    on_a_large_stack(|| {
        let config = for_boards::<R>(BOARD.snapshot / 2);
        let asking = config.clone().with_state_limit(BOARD.snapshot);
        let group = &mut Sandbox::<R>::new(&asking, empty(), 1).unwrap();
        group.run(Span::secs(2));
        assert_eq!(ask(group, Command::Resize(SNAPSHOT / 2)), DONE);
        assert_eq!(ask(group, Command::Resize(0)), DONE);
        RELEASE.set(2);
        group.config = config;
        restart_all(group);
        group.run(Span::secs(2));
        assert!(group.members().all(|it| it.group_version() == 2));
        assert!(group.members().all(|it| it.state_limit() == BOARD.snapshot));
        assert_eq!(ask(group, Command::Resize(SNAPSHOT / 2)), DONE);
    });
}

/// The state is about the largest with which the first raise comes. That raise also brings the second version.
fn raise_the_version_first<M: Board>() {
    let most = fill(&mut founded::<M>()) + SNAPSHOT / 16 + 30;
    let raised = |padding| {
        RELEASE.set(1);
        let mut group = founded_with::<M>(Policy::Keep);
        (0..BOARD.sessions).for_each(|_| _ = ask_anew(&mut group, Command::Read));
        assert_eq!(ask(&mut group, Command::Resize(padding)), DONE);
        RELEASE.set(2);
        group.config = group.config.clone().with_upgrades(Policy::Raise);
        restart_all(&mut group);
        group.run(Span::secs(1));
        let is_raised = group.members().all(|it| it.group_version() == 2);
        is_raised.then_some(group)
    };
    assert_outlasts_restarts(&mut (0..most).rev().step_by(4).find_map(raised).unwrap());
}

#[test]
fn the_first_raise_of_a_raft_group_waits_for_room_for_a_field_of_the_second_version() {
    on_a_large_stack(raise_the_version_first::<R>);
}

#[test]
fn the_first_raise_of_a_hybrid_group_waits_for_room_for_a_field_of_the_second_version() {
    on_a_large_stack(raise_the_version_first::<H>);
}

/// A founder is down while the state grows until it just fits. It returns over a slow network, and hears decrees before it has that state.
#[test]
fn a_hybrid_board_that_lags_does_not_submit_a_raise_without_room() {
    on_a_large_stack(|| {
        let padding = fill(&mut founded::<H>()) + SNAPSHOT / 16 + 175;
        for seed in 0..4 {
            let group = &mut upgraded_without_a_member::<H>(seed);
            assert_eq!(ask(group, Command::Resize(padding)), DONE);
            for _ in 0..3 {
                (0..3).for_each(|at| group.start(at).unwrap());
                group.run(Span::secs(2));
            }
            let usual = std::mem::replace(&mut group.jitter, Span::millis(50));
            group.start(3).unwrap();
            group.run(Span::secs(5));
            group.jitter = usual;
            assert_outlasts_restarts(group);
        }
    });
}

/// Two of four boards return after a power cut. The state is nearly empty.
#[test]
fn a_board_without_a_leader_names_the_silent_members_that_hold_the_raise_back() {
    on_a_large_stack(|| {
        let group = &mut founded_with::<R>(Policy::Keep);
        group.config = group.config.clone().with_upgrades(Policy::Raise);
        (2..4).for_each(|at| group.crash(at));
        (0..2).for_each(|at| group.start(at).unwrap());
        group.run(Span::secs(3));
        let holders = Vec::from_iter(group.members().next().unwrap().upgrade_held_by());
        assert_eq!(holders, [3, 4].map(NodeId::new));
    });
}

/// A snapshot has no room for this.
const OVERFILL: Command = Command::Resize(SNAPSHOT + 1);

/// Four boards with the default settings, which have taken no step yet.
fn founding<M: Mode<State = Store, Keys: SandboxKeys>>(first: Store, seed: u64) -> Sandbox<M> {
    let config = Sandbox::<M>::config(4).with_limits(Limits { members: 4, ..BOARD });
    Sandbox::new(&config, first, seed).unwrap()
}

fn has_newest_rules<M: Board>(group: &Sandbox<M>) -> bool {
    group.members().all(|it| it.rules_number() == RulesNumber::NEWEST)
}

fn lose_a_founder<M: Board>(request: &Request<Command>, after: Span) {
    let group = &mut founding::<M>(empty(), 1);
    group.run(after);
    group.crash(3);
    assert_eq!(group.ask(0, request), Ok(TOO_LARGE), "after {after:?}");
    assert_outlasts_restarts(group);
}

#[test]
fn a_new_group_gets_its_ceiling_without_a_founder_that_is_lost() {
    on_a_large_stack(|| {
        for after in [100, 200].map(Span::millis) {
            lose_a_founder::<R>(&Request::Normal(OVERFILL), after);
            lose_a_founder::<H>(&Request::Normal(OVERFILL), after);
        }
        lose_a_founder::<H>(&Request::Critical(OVERFILL), Span::ZERO);
    });
}

/// A client asks at once. The last founder starts so many milliseconds late, each link takes so many, and so many of a thousand frames are lost.
fn ask_while_founding<M: Board>(request: &Request<Command>) {
    for (late, latency, lost) in [(0, 0, 0), (300, 0, 0), (3_000, 0, 0), (0, 30, 0), (0, 0, 100)] {
        for seed in 0..10 {
            let group = &mut founding::<M>(empty(), seed);
            group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(latency));
            group.faults.lost = lost;
            group.step_user(0, Input::Ask(request)).unwrap();
            group.crash(3);
            group.run(Span::millis(late));
            group.start(3).unwrap();
            group.run(Span::secs(8));
            let case = (late, latency, lost, seed);
            assert!(has_newest_rules(group), "{case:?}");
            assert!(group.members().all(|it| it.state().padding == 0), "{case:?}");
            assert_eq!(ask_anew(group, Command::Resize(1)), DONE, "{case:?}");
        }
    }
}

#[test]
fn the_commands_of_a_new_raft_group_wait_for_its_ceiling() {
    on_a_large_stack(|| ask_while_founding::<R>(&Request::Normal(OVERFILL)));
}

#[test]
fn the_commands_of_a_new_hybrid_group_wait_for_its_ceiling() {
    on_a_large_stack(|| ask_while_founding::<H>(&Request::Normal(OVERFILL)));
    on_a_large_stack(|| ask_while_founding::<H>(&Request::Critical(OVERFILL)));
}

fn begin_with_a_task<M: Board>() {
    let group = &mut founding::<M>(Store { task: SNAPSHOT, ..empty() }, 1);
    group.run(Span::secs(3));
    assert!(group.members().all(|it| it.state().padding == 0));
}

#[test]
fn a_command_that_is_due_from_the_start_waits_for_the_ceiling() {
    on_a_large_stack(begin_with_a_task::<R>);
    on_a_large_stack(begin_with_a_task::<H>);
}

fn keep_on_one_founder<M: Board>() {
    let group = &mut founding::<M>(empty(), 1);
    group.config = group.config.clone().with_upgrades(Policy::Keep);
    group.start(3).unwrap();
    assert_eq!(ask(group, Command::Resize(1)), DONE);
    group.run(Span::secs(5));
    assert!(group.members().all(|it| it.rules_number() < RulesNumber::NEWEST));
}

#[test]
fn a_founder_that_keeps_its_rules_holds_back_the_raise_and_no_command() {
    on_a_large_stack(keep_on_one_founder::<R>);
    on_a_large_stack(keep_on_one_founder::<H>);
}

fn upgrade_without_a_member<M: Board>() {
    let group = &mut upgraded_without_a_member::<M>(1);
    assert_eq!(ask(group, Command::Resize(2)), DONE);
    group.run(Span::secs(10));
    assert!(group.members().all(|it| it.rules_number() < RulesNumber::NEWEST));
}

#[test]
fn a_group_that_has_had_a_command_waits_for_a_silent_member() {
    on_a_large_stack(upgrade_without_a_member::<R>);
    on_a_large_stack(upgrade_without_a_member::<H>);
}

/// The client may get no answer, but no member must apply its command.
#[track_caller]
fn assert_is_not_overfilled<M: Board>(group: &mut Sandbox<M>, case: u64) {
    ask(group, OVERFILL);
    assert!(group.members().all(|it| it.state().padding == 0), "overfilled in case {case}");
}

/// The founder has sent its first frames, but no message of the agreement.
#[test]
fn a_new_hybrid_group_gets_its_ceiling_without_a_founder_that_crashes_at_once() {
    on_a_large_stack(|| {
        for after in [5, 10, 20, 50] {
            let group = &mut founding::<H>(empty(), 0);
            group.run(Span::millis(after));
            group.crash(3);
            assert_is_not_overfilled(group, after);
        }
    });
}

#[test]
fn a_new_hybrid_group_gets_its_ceiling_without_a_founder_that_hears_nothing() {
    on_a_large_stack(|| {
        let group = &mut founding::<H>(empty(), 1);
        group.cuts.extend((0..3).map(|from| Route::Frame(from, 3)));
        assert_is_not_overfilled(group, 0);
    });
}

/// The leader has heard the founder, but its answer was lost.
#[test]
fn a_new_raft_group_gets_its_ceiling_without_a_founder_that_crashes_after_a_lost_frame() {
    on_a_large_stack(|| {
        let config = Sandbox::<R>::config(3).with_limits(Limits { members: 5, ..BOARD });
        for after in (500..700).step_by(20) {
            let group = &mut Sandbox::<R>::new(&config, empty(), 0).unwrap();
            group.faults.lost = 100;
            group.run(Span::millis(after));
            group.crash(0);
            assert_is_not_overfilled(group, after);
        }
    });
}

/// Neither half has a quorum. All founders run and reach each other when the client asks.
#[test]
fn the_commands_of_a_new_hybrid_group_still_wait_after_a_partition() {
    on_a_large_stack(|| {
        for after in 0..12 {
            let group = &mut founding::<H>(empty(), 1);
            group.run(Span::millis(after));
            (0..2).for_each(|at| group.hosts[at].sides = 2);
            group.run(Span::secs(10));
            (0..2).for_each(|at| group.hosts[at].sides = 1);
            assert_is_not_overfilled(group, after);
        }
    });
}

/// All founders answer each other, but the council can order nothing for a while.
#[test]
fn the_commands_of_a_new_hybrid_group_still_wait_after_two_disks_have_hung() {
    on_a_large_stack(|| {
        for after in (50..=150).step_by(20) {
            let group = &mut founding::<H>(empty(), 1);
            group.run(Span::millis(after));
            (0..2).for_each(|at| group.hosts[at].hangs = true);
            group.run(Span::secs(10));
            (0..2).for_each(|at| group.hosts[at].hangs = false);
            assert_is_not_overfilled(group, after);
        }
    });
}

/// The first state leaves no room for the fields of the second version, so the raise waits for a command that shrinks it.
fn shrink_a_large_first_state<M: Board>() {
    RELEASE.set(2);
    let config = Sandbox::<M>::config(4).with_limits(Limits { members: 4, ..BOARD });
    let found = |padding| Sandbox::<M>::new(&config, Store { padding, ..empty() }, 1).ok();
    let group = &mut (0..SNAPSHOT).rev().find_map(found).unwrap();
    assert_eq!(ask(group, Command::Resize(0)), DONE);
}

#[test]
fn the_commands_of_a_new_raft_group_do_not_wait_for_a_raise_without_room() {
    on_a_large_stack(shrink_a_large_first_state::<R>);
}

#[test]
fn the_commands_of_a_new_hybrid_group_do_not_wait_for_a_raise_without_room() {
    on_a_large_stack(shrink_a_large_first_state::<H>);
}

/// Drops a member's messages of the agreement, because a program with rules 7 sends none.
struct OlderProgram;

impl Tamper for OlderProgram {
    fn hear(&mut self, _: quorate::member::Input<'_>) -> Vec<Output> {
        Vec::new()
    }

    fn replace(&mut self, output: Output) -> Vec<Output> {
        let Output::Send { bytes, .. } = &output else { return vec![output] };
        let mut of_raft = Vec::new();
        (3_u8, NodeId::ZERO, Index::new(u64::MAX)).encode(&mut of_raft).unwrap();
        let has = |mark: &[u8]| bytes.windows(mark.len()).any(|it| it == mark);
        let is_agreement = has(&of_raft) || has(b"quorate: which rules do you know");
        if is_agreement { Vec::new() } else { vec![output] }
    }
}

fn start_older<M: Board>(group: &mut Sandbox<M>, at: usize) {
    let config = group.config.clone();
    group.config = config.clone().with_upgrades(Policy::Keep);
    group.start(at).unwrap();
    group.hosts[at].liar = Some(Box::new(OlderProgram));
    group.config = config;
}

fn start_newer<M: Board>(group: &mut Sandbox<M>, at: usize) {
    group.hosts[at].liar = None;
    group.start(at).unwrap();
}

fn has_first_rules<M: Board>(group: &Sandbox<M>) -> bool {
    group.members().all(|it| it.rules_number() < RulesNumber::NEWEST)
}

/// The group has had no command when all but one of its members get this program.
fn upgrade_all_but_one<M: Board>() {
    for older in 0..4 {
        let group = &mut founding::<M>(empty(), 1);
        (0..4).for_each(|at| start_older(group, at));
        for at in (0..4).filter(|it| *it != older) {
            group.run(Span::secs(2));
            start_newer(group, at);
        }
        assert_eq!(ask(group, Command::Read), Outcome::Done(false));
        assert!(has_first_rules(group), "member {older} is left out");
    }
}

#[test]
fn a_running_founder_with_an_older_program_holds_back_the_raise_and_no_command() {
    on_a_large_stack(upgrade_all_but_one::<R>);
    on_a_large_stack(upgrade_all_but_one::<H>);
}

/// One founder returns to the older program before the last one is upgraded. So one with rules 7 runs at all times.
fn return_to_the_older_program<M: Board>() {
    let group = &mut founding::<M>(empty(), 1);
    start_older(group, 2);
    group.run(Span::secs(3));
    start_older(group, 3);
    group.run(Span::secs(3));
    assert!(has_first_rules(group));
    start_newer(group, 2);
    group.run(Span::secs(5));
    assert!(has_first_rules(group), "a running member is left out");
}

#[test]
fn a_raft_founder_that_returns_to_an_older_program_holds_back_the_raise() {
    on_a_large_stack(return_to_the_older_program::<R>);
}

#[test]
fn a_hybrid_founder_that_returns_to_an_older_program_holds_back_the_raise() {
    on_a_large_stack(return_to_the_older_program::<H>);
}

/// One founder has the older program, and two more return to it. Only the last one asks for the raise.
fn return_with_a_majority<M: Board>() {
    for newer in 0..4 {
        let group = &mut founding::<M>(empty(), 1);
        let older = (newer + 1) % 4;
        start_older(group, older);
        group.run(Span::millis(700));
        for at in (0..4).filter(|it| ![newer, older].contains(it)) {
            start_older(group, at);
            group.run(Span::millis(100));
        }
        group.run(Span::secs(60));
        assert_eq!(ask(group, Command::Resize(1)), DONE, "member {newer} has this program");
    }
}

#[test]
fn a_new_raft_group_takes_commands_after_most_founders_return_to_an_older_program() {
    on_a_large_stack(return_with_a_majority::<R>);
}

#[test]
fn a_new_hybrid_group_takes_commands_after_most_founders_return_to_an_older_program() {
    on_a_large_stack(return_with_a_majority::<H>);
}

fn keep_the_version_without_a_founder<M: Board>(after: Span) {
    RELEASE.set(2);
    let group = &mut founding::<M>(empty(), 1);
    group.run(after);
    group.crash(3);
    group.run(Span::secs(5));
    assert!(has_newest_rules(group));
    assert!(group.members().all(|it| it.group_version() == 1));
}

#[test]
fn the_version_of_a_new_group_waits_for_a_silent_founder() {
    on_a_large_stack(|| keep_the_version_without_a_founder::<R>(Span::millis(200)));
    on_a_large_stack(|| keep_the_version_without_a_founder::<H>(Span::ZERO));
}

/// Runs until the group has applied its first entry. It has no ceiling yet.
fn run_until_begun<M: Board>(group: &mut Sandbox<M>) {
    let has_begun = |it: &Sandbox<M>| it.members().any(|it| it.applied().entry.index > Index::ZERO);
    assert!(group.run_until(Span::secs(5), has_begun));
    assert!(has_first_rules(group));
}

/// The founder goes on sending, so the leader neither has its answer nor takes it for silent.
fn stop_hearing<M: Board>(group: &mut Sandbox<M>) {
    group.cuts.extend((0..3).map(|from| Route::Frame(from, 3)));
    group.run(Span::secs(15));
    assert_is_not_overfilled(group, 0);
}

#[test]
fn a_new_raft_group_gets_its_ceiling_without_a_founder_that_stops_hearing() {
    on_a_large_stack(|| {
        let group = &mut founding::<R>(empty(), 1);
        run_until_begun(group);
        stop_hearing(group);
    });
}

#[test]
fn a_new_hybrid_group_gets_its_ceiling_without_a_founder_that_stops_hearing() {
    on_a_large_stack(|| {
        let group = &mut founding::<H>(empty(), 1);
        group.run(Span::millis(80));
        stop_hearing(group);
    });
}

/// The founder's power fails soon after each start, and before the leader's next question.
#[test]
fn a_new_raft_group_gets_its_ceiling_without_a_founder_that_keeps_crashing() {
    on_a_large_stack(|| {
        let config = Sandbox::<R>::config(3).with_limits(Limits { members: 3, ..BOARD });
        let group = &mut Sandbox::<R>::new(&config, empty(), 1).unwrap();
        run_until_begun(group);
        for _ in 0..50 {
            group.crash(2);
            group.run(Span::millis(400));
            group.start(2).unwrap();
            group.run(Span::millis(50));
        }
        assert_is_not_overfilled(group, 0);
    });
}

/// A forced raise needs two members with that policy, also if one of them leads.
#[test]
fn one_hybrid_founder_cannot_force_the_raise_on_one_that_keeps_its_rules() {
    on_a_large_stack(|| {
        for forcing in 0..4 {
            let group = &mut founding::<H>(empty(), 1);
            for (at, policy) in [((forcing + 1) % 4, Policy::Keep), (forcing, Policy::Force)] {
                group.config = group.config.clone().with_upgrades(policy);
                group.start(at).unwrap();
            }
            group.run(Span::secs(5));
            assert!(has_first_rules(group), "member {forcing} has forced the raise alone");
        }
    });
}

/// A founder is lost, and another takes changes alone before the first raise. The state has no room for their merge.
fn merge_while_founding<M: Board>(lost_at: Span, cut_after: Span) {
    let group = &mut founding::<Merging<M>>(Store { padding: 1_700, ..empty() }, 1);
    group.run(lost_at);
    group.crash(3);
    group.run(cut_after);
    cut_off(group);
    for name in 0..10 {
        let outcome = group.ask(1, &Request::Anyway(Command::Count(name)));
        assert_eq!(outcome, Ok(Outcome::Unmerged(true)));
    }
    assert!(has_first_rules(group));
    group.hosts[0].sides = 1;
    group.run(Span::secs(10));
    assert!(has_newest_rules(group));
    assert!(group.members().all(|it| it.state().names() == 0));
    assert_eq!(ask(group, Command::Resize(0)), DONE);
    group.run(Span::secs(20));
    assert!(group.members().all(|it| it.state().names() == 10));
}

#[test]
fn a_merge_in_a_new_raft_group_waits_for_the_ceiling() {
    on_a_large_stack(|| merge_while_founding::<R>(Span::millis(480), Span::millis(20)));
}

#[test]
fn a_merge_in_a_new_hybrid_group_waits_for_the_ceiling() {
    on_a_large_stack(|| merge_while_founding::<H>(Span::ZERO, Span::millis(300)));
}
