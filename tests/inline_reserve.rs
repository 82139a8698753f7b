//! The reserve and the ceiling of a board's snapshot.
//!
//! `QUORATE_PROPOSALS=4 cargo test -p quorate-tests --no-default-features --features heapless --test inline_reserve`
#![cfg(not(feature = "alloc"))]

use quorate::__private::sandbox::{CLIENTS, Disk, Note, Sandbox, SandboxKeys, TestKeys};
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::id::NodeId;
use quorate::limits::{BOARD, Limits, PROPOSALS};
use quorate::member::client::{Input::Ask, Outcome, Refusal, Request};
use quorate::member::{Hybrid, Mode, Output, Raft};
use quorate::rules::Policy;
use quorate::{Event, Position, StateMachine, time::Span};

/// So many bytes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Filler(u16);

impl Codec for Filler {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)?;
        sink.put(&vec![7; self.0.into()])
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let length = u16::decode(bytes)?;
        *bytes = bytes.get(length.into()..).ok_or(Malformed)?;
        Ok(Self(length))
    }
}

/// A command adds so many bytes, and has a response of so many.
#[derive(Clone)]
struct Heap(u32);

type Command = (u32, u16);
const CLEAR: Command = (u32::MAX, 0);
/// Adding this removes one byte.
const TAKE: u32 = u32::MAX;
const NOTHING: Command = (0, 0);
const DONE: Outcome<Filler> = Outcome::Done(Filler(0));
const TOO_LARGE: Outcome<Filler> = Outcome::Refused(Refusal::StateTooLarge);
/// The reserve, less a session.
const STEP: u32 = BOARD.snapshot as u32 / 8 - 48;
/// The part of the reserve that is below the ceiling, less a session.
const LAST_STEP: u32 = BOARD.snapshot as u32 / 16 - 48;

impl StateMachine for Heap {
    type Command = Command;
    type Response = Filler;

    fn apply(&mut self, _: Position, command: &Command) -> Filler {
        self.0 = if *command == CLEAR { 0 } else { self.0.wrapping_add(command.0) };
        Filler(command.1)
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&vec![7; self.0 as usize])
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0 = bytes.len() as u32;
        Ok(())
    }
}

trait Board: Mode<State = Heap, Keys: SandboxKeys> {}
impl<M: Mode<State = Heap, Keys: SandboxKeys>> Board for M {}
type R = Raft<Heap>;
type H = Hybrid<Heap, TestKeys>;

fn on_a_large_stack(test: fn()) {
    std::thread::Builder::new().stack_size(64 << 20).spawn(test).unwrap().join().unwrap();
}

fn founded<M: Board>(first: u32) -> Sandbox<M> {
    let config = Sandbox::<M>::config(4).with_limits(Limits { members: 5, ..BOARD });
    let mut group = Sandbox::<M>::new(&config, Heap(0), 1).unwrap();
    group.run(Span::secs(2));
    while size(&group) < first {
        let more = STEP.min(first - size(&group));
        assert_eq!(ask(&mut group, 0, (more, 0)), DONE);
        group.run(Span::millis(200));
    }
    group
}

fn ask<M: Board>(group: &mut Sandbox<M>, user: usize, command: Command) -> Outcome<Filler> {
    group.ask(user, &Request::Normal(command)).unwrap()
}

fn ask_anew<M: Board>(group: &mut Sandbox<M>, command: Command) -> Outcome<Filler> {
    group.users[1] = group.new_user(1).unwrap();
    ask(group, 1, command)
}

fn size<M: Board>(group: &Sandbox<M>) -> u32 {
    group.members().map(|it| it.state().0).max().unwrap()
}

fn leader<M: Board>(group: &Sandbox<M>) -> Option<usize> {
    group.hosts.iter().position(|it| it.member.as_ref().and_then(|m| m.leader()) == Some(it.node))
}

/// The largest state that still takes a command that grows it.
fn at_the_limit<M: Board>() -> u32 {
    let group = &mut founded::<M>(2_400);
    while ask(group, 0, (4, 0)) == DONE {}
    size(group) - 4
}

/// A group refuses a command that changes nothing only while its state fits no snapshot.
fn overflows<M: Board>(group: &mut Sandbox<M>) -> bool {
    ask(group, 0, NOTHING) == TOO_LARGE
}

fn restart_often<M: Mode<Keys: SandboxKeys>>(group: &mut Sandbox<M>) {
    for _ in 0..BOARD.entries {
        (0..group.hosts.len()).for_each(|at| group.start(at).unwrap());
        group.run(Span::secs(1));
    }
}

#[track_caller]
fn assert_fits_and_goes_on<M: Board>(group: &mut Sandbox<M>) {
    let overflows = overflows(group);
    restart_often(group);
    assert_eq!((overflows, ask_anew(group, CLEAR)), (false, DONE), "(overflows, emptied)");
}

/// A group whose last command has passed the limit by nearly so many bytes.
fn above_the_limit<M: Board>(step: u32) -> Sandbox<M> {
    let mut group = founded::<M>(at_the_limit::<M>());
    assert_eq!(ask(&mut group, 0, (step, 0)), DONE);
    assert!(!overflows(&mut group));
    group
}

#[test]
fn a_state_above_the_limit_outlasts_many_restarts() {
    on_a_large_stack(|| assert_fits_and_goes_on(&mut above_the_limit::<R>(LAST_STEP)));
    on_a_large_stack(|| assert_fits_and_goes_on(&mut above_the_limit::<H>(LAST_STEP)));
}

/// Four clients, one after the other, send a command that changes nothing and has a response of 120 bytes.
fn read<M: Board>() {
    let group = &mut above_the_limit::<M>(100);
    (0..4).for_each(|_| _ = ask_anew(group, (0, 120)));
    assert_fits_and_goes_on(group);
}

#[test]
fn responses_do_not_pass_the_reserve_of_a_raft_group() {
    on_a_large_stack(read::<R>);
}

#[test]
fn responses_do_not_pass_the_reserve_of_a_hybrid_group() {
    on_a_large_stack(read::<H>);
}

fn refuse_new_clients<M: Board>() {
    let group = &mut above_the_limit::<M>(LAST_STEP);
    for _ in 0..6 {
        assert_eq!(ask_anew(group, (1, 0)), TOO_LARGE);
    }
    assert_fits_and_goes_on(group);
}

#[test]
fn sessions_of_refused_clients_do_not_pass_the_reserve_of_a_raft_group() {
    on_a_large_stack(refuse_new_clients::<R>);
}

#[test]
fn sessions_of_refused_clients_do_not_pass_the_reserve_of_a_hybrid_group() {
    on_a_large_stack(refuse_new_clients::<H>);
}

#[test]
fn a_node_that_joins_does_not_pass_the_reserve() {
    on_a_large_stack(|| {
        let group = &mut above_the_limit::<R>(LAST_STEP + 24);
        group.add_host(NodeId::new(5), Disk::default()).unwrap();
        group.run(Span::secs(5));
        assert_fits_and_goes_on(group);
    });
}

/// All clients and one host send commands at once, again and again, with states of many first sizes.
fn send_together<M: Board>() {
    let request = Request::Normal((STEP, 0));
    for first in (0..2 * STEP).step_by(100) {
        let group = &mut founded::<M>(first);
        for _ in 0..8 {
            // A client whose last command has not ended refuses this.
            (0..CLIENTS).for_each(|user| _ = group.step_user(user, Ask(&request)));
            (0..2).for_each(|_| _ = group.propose(1, &(STEP, 0)));
            group.run(Span::secs(1));
        }
        assert!(size(group) as usize > BOARD.snapshot / 8 * 5, "{first}: {}", size(group));
        group.users[0] = group.new_user(0).unwrap();
        assert_fits_and_goes_on(group);
    }
}

#[test]
fn commands_that_are_under_way_together_do_not_pass_the_reserve() {
    on_a_large_stack(send_together::<R>);
    on_a_large_stack(send_together::<H>);
}

/// How a client's command ends while the leader's host proposes all the time.
fn beside_a_busy_host<M: Board>(first: u32, command: Command) -> Vec<Outcome<Filler>> {
    assert_ne!(PROPOSALS, 0, "build this with `QUORATE_PROPOSALS=4`");
    let group = &mut founded::<M>(first);
    let leader = leader(group).unwrap();
    group.hosts.iter_mut().for_each(|it| it.sync_time = Span::millis(1));
    let go_on = |group: &mut Sandbox<M>| {
        _ = group.propose(leader, &NOTHING);
        group.advance(group.now.mono.after(Span::millis(5)));
    };
    (0..500).for_each(|_| go_on(group));
    Vec::from_iter((0..2).map(|_| {
        group.step_user(0, Ask(&Request::Normal(command))).unwrap();
        while group.users[0].outcome.is_none() {
            go_on(group);
        }
        group.users[0].outcome.take().unwrap()
    }))
}

#[test]
fn a_busy_host_leaves_room_for_a_client_far_below_the_limit() {
    on_a_large_stack(|| assert_eq!(beside_a_busy_host::<R>(2_400, NOTHING), [DONE; 2]));
}

#[test]
fn a_busy_host_leaves_room_for_a_command_that_shrinks_the_state() {
    fn shrink<M: Board>() {
        assert_eq!(beside_a_busy_host::<M>(at_the_limit::<M>() + 4, CLEAR), [DONE; 2]);
    }
    on_a_large_stack(shrink::<R>);
    on_a_large_stack(shrink::<H>);
}

/// What has ended in 30 s, as (done, not done).
#[derive(Debug, Default)]
struct Tally {
    hosts: [(u32, u32); 2],
    users: [(u32, u32); CLIENTS],
}

/// The hosts of the leader and of a follower propose at these intervals in ms, or never. So many clients ask without a pause.
fn contend<M: Board>(first: u32, intervals: [Option<u64>; 2], users: usize) -> Tally {
    let group = &mut founded::<M>(first);
    let leader = leader(group).unwrap();
    let hosts = [leader, (leader + 1) % 4];
    group.hosts.iter_mut().for_each(|it| it.sync_time = Span::millis(5));
    group.notes = Some(Vec::new());
    let (mut tally, mut due) = (Tally::default(), [group.now.mono; 2]);
    let count = |it: &mut (u32, u32), outcome: &Outcome<Filler>| {
        *(if *outcome == DONE { &mut it.0 } else { &mut it.1 }) += 1;
    };
    let end = group.now.mono.after(Span::secs(30));
    while group.now.mono < end {
        for at in 0..2 {
            if let Some(interval) = intervals[at].filter(|_| due[at] <= group.now.mono) {
                _ = group.propose(hosts[at], &NOTHING);
                due[at] = group.now.mono.after(Span::millis(interval));
            }
        }
        for user in 0..users {
            if let Some(outcome) = group.users[user].outcome.take() {
                count(&mut tally.users[user], &outcome);
            }
            _ = group.step_user(user, Ask(&Request::Normal(NOTHING)));
        }
        group.advance(group.now.mono.after(Span::millis(5)));
        for (host, note) in group.notes.replace(Vec::new()).unwrap() {
            if let Note::Concluded(_, outcome, _) = note {
                count(&mut tally.hosts[usize::from(host != leader)], &outcome);
            }
        }
    }
    tally
}

/// A follower proposes once a second, below the limit.
fn assert_a_follower_gets_turns<M: Board>(leader: Option<u64>, users: usize) {
    let tally = contend::<M>(at_the_limit::<M>() - 100, [leader, Some(1_000)], users);
    assert!(matches!(tally.hosts[1], (25.., 0)), "{tally:?}");
}

#[test]
fn a_busy_host_leaves_room_for_the_proposals_of_a_follower() {
    on_a_large_stack(|| assert_a_follower_gets_turns::<R>(Some(5), 0));
}

#[test]
fn a_busy_client_leaves_room_for_the_proposals_of_a_follower() {
    on_a_large_stack(|| assert_a_follower_gets_turns::<H>(None, 1));
}

/// The longest time without an outcome for the leader's busy host, after a client has asked once and gone.
fn pause_for_a_lost_client<M: Board>() {
    let group = &mut founded::<M>(at_the_limit::<M>());
    let leader = leader(group).unwrap();
    group.hosts.iter_mut().for_each(|it| it.sync_time = Span::millis(5));
    group.notes = Some(Vec::new());
    let (mut last, mut longest) = (group.now.mono, Span::ZERO);
    for round in 0..1_500 {
        if round == 300 {
            group.step_user(0, Ask(&Request::Normal(NOTHING))).unwrap();
            group.users[0] = group.new_user(0).unwrap();
        }
        _ = group.propose(leader, &NOTHING);
        group.run(Span::millis(2));
        let notes = group.notes.replace(Vec::new()).unwrap();
        if notes.iter().any(|it| matches!(it.1, Note::Concluded(..))) {
            last = group.now.mono;
        }
        longest = longest.max(group.now.mono.since(last));
    }
    assert!(longest < Span::secs(1), "{longest:?}");
}

#[test]
fn a_client_that_never_returns_delays_proposals_briefly() {
    on_a_large_stack(pause_for_a_lost_client::<R>);
    on_a_large_stack(pause_for_a_lost_client::<H>);
}

#[test]
fn a_busy_host_leaves_room_for_a_distant_client() {
    on_a_large_stack(|| {
        let group = &mut founded::<R>(at_the_limit::<R>() + 4);
        let leader = leader(group).unwrap();
        group.hosts.iter_mut().for_each(|it| it.sync_time = Span::millis(5));
        group.client_link.latency = Span::millis(200);
        let send = |group: &mut Sandbox<R>, is_busy: bool, command| {
            group.step_user(0, Ask(&Request::Normal(command))).unwrap();
            while group.users[0].outcome.is_none() {
                _ = is_busy.then(|| group.propose(leader, &NOTHING));
                group.advance(group.now.mono.after(Span::millis(5)));
            }
            group.users[0].outcome.take().unwrap()
        };
        assert_eq!(send(group, false, NOTHING), DONE, "beside an idle host");
        assert_eq!([NOTHING, NOTHING, CLEAR].map(|it| send(group, true, it)), [DONE; 3]);
    });
}

/// A command removes one byte, and has a response of 120 bytes. The group compares the sizes itself.
fn take_from_a_queue<M: Board>() {
    let group = &mut above_the_limit::<M>(100);
    for _ in 0..5 {
        _ = ask_anew(group, (TAKE, 120));
    }
    assert_fits_and_goes_on(group);
}

#[test]
fn responses_of_commands_that_shrink_the_state_do_not_pass_the_reserve() {
    on_a_large_stack(take_from_a_queue::<R>);
}

#[test]
fn responses_of_commands_that_shrink_a_hybrid_state_do_not_pass_the_reserve() {
    on_a_large_stack(take_from_a_queue::<H>);
}

#[test]
fn a_client_repeats_a_read_whose_response_replaces_its_last_one() {
    on_a_large_stack(|| {
        let group = &mut above_the_limit::<R>(LAST_STEP - 120);
        let read = Outcome::Done(Filler(120));
        assert_eq!([(); 3].map(|()| ask(group, 0, (0, 120))), [(); 3].map(|()| read.clone()));
    });
}

/// The outcomes of a normal command and of a critical one just before it, which each add so many bytes.
fn send_both_kinds(bytes: u32) -> [Outcome<Filler>; 2] {
    let group = &mut founded::<H>(at_the_limit::<H>() - 100);
    group.step_user(1, Ask(&Request::Critical((bytes, 0)))).unwrap();
    group.run(Span::millis(8));
    group.step_user(0, Ask(&Request::Normal((bytes, 0)))).unwrap();
    group.run(Span::secs(10));
    let outcomes = [0, 1].map(|it| group.users[it].outcome.take().unwrap());
    assert_fits_and_goes_on(group);
    outcomes
}

#[test]
fn a_normal_command_beside_a_critical_one_does_not_pass_the_reserve() {
    on_a_large_stack(|| assert_eq!(send_both_kinds(400), [TOO_LARGE; 2]));
    on_a_large_stack(|| {
        let outcomes = send_both_kinds(300);
        assert!(outcomes.contains(&DONE) && outcomes.contains(&TOO_LARGE), "{outcomes:?}");
    });
}

fn undo<M: Board>(request: &Request<Command>) {
    let group = &mut founded::<M>(1_000);
    group.notes = Some(Vec::new());
    assert_eq!(group.ask(0, request).unwrap(), TOO_LARGE);
    group.run(Span::secs(1));
    let notes = group.notes.take().unwrap().into_iter();
    let reports =
        notes.filter(|it| matches!(it.1, Note::Output(Output::Event(Event::StateTooLarge { .. }))));
    assert_eq!(reports.count(), group.hosts.len());
    assert!(group.members().all(|it| it.state().0 == 1_000));
    assert_fits_and_goes_on(group);
}

#[test]
fn a_command_that_adds_more_than_a_snapshot_is_undone() {
    on_a_large_stack(|| undo::<R>(&Request::Normal((20_000, 0))));
    on_a_large_stack(|| undo::<H>(&Request::Normal((20_000, 0))));
    on_a_large_stack(|| undo::<H>(&Request::Critical((20_000, 0))));
}

/// Commands of falling sizes find the ceiling. Then each session gets a long response.
fn fill_up<M: Board>(group: &mut Sandbox<M>) {
    let step = (0..BOARD.snapshot as u32).rev().find(|it| ask(group, 0, (*it, 120)) != TOO_LARGE);
    assert!(size(group) >= at_the_limit::<M>() + LAST_STEP, "{step:?}");
    (0..2 * BOARD.sessions).for_each(|_| _ = ask_anew(group, (0, 120)));
    group.users[0] = group.new_user(0).unwrap();
    assert_fits_and_goes_on(group);
}

#[test]
fn a_state_at_the_ceiling_fits_a_snapshot_with_all_sessions() {
    on_a_large_stack(|| fill_up(&mut founded::<R>(1_000)));
    on_a_large_stack(|| fill_up(&mut founded::<H>(1_000)));
}

fn before_any_raise<M: Board>() -> Sandbox<M> {
    let config = Sandbox::<M>::config(4).with_limits(Limits { members: 5, ..BOARD });
    Sandbox::new(&config.for_boards().with_upgrades(Policy::Keep), Heap(0), 1).unwrap()
}

#[test]
fn responses_do_not_overfill_a_group_for_boards_before_its_first_raise() {
    on_a_large_stack(|| fill_up(&mut before_any_raise::<R>()));
    on_a_large_stack(|| fill_up(&mut before_any_raise::<H>()));
}
