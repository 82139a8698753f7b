//! A group at the limit of its state. These tests are here because the [`Ledger`] also fits a board, and all its members are compiled already.

use super::ledger::{Command, Ledger, Padding, Response, select_release};
use quorate::__private::sandbox::{CLIENTS, MeteredKeys, Note, Sandbox, SandboxKeys};
use quorate::Event;
use quorate::data::Text;
use quorate::limits::{Limits, MOST};
use quorate::member::client::{Input, Outcome, Refusal, Request};
use quorate::member::{Config, ConfigError, Hybrid, Merging, Mode, Output, Raft, RecoverError};
use quorate::time::Span;

type Plain = Raft<Ledger>;
type Full = Merging<Hybrid<Ledger, MeteredKeys>>;
type Class = fn(Command) -> Request<Command>;

trait LedgerMode: Mode<State = Ledger, Keys: SandboxKeys> {}
impl<M: Mode<State = Ledger, Keys: SandboxKeys>> LedgerMode for M {}

const LIMIT: usize = 2_048;
/// A state of this padding is too large, and fits the reserve.
const ABOVE: u32 = 2_000;
const REFUSED: Outcome<Response> = Outcome::Refused(Refusal::StateTooLarge);
const DONE: Outcome<Response> = Outcome::Done(Response::Number(1));

fn config<M: LedgerMode>(snapshot: usize) -> Config {
    let limits = Limits { members: 5, runs: 16, batch: 4, sessions: 8, snapshot, ..MOST };
    Sandbox::<M>::config(4).with_limits(Limits { entries: 64, ..limits })
}

/// Four members that have raised their rules.
fn founded<M: LedgerMode>() -> Sandbox<M> {
    founded_with(Ledger::new(u32::MAX))
}

fn founded_with<M: LedgerMode>(state: Ledger) -> Sandbox<M> {
    let mut group = Sandbox::new(&config::<M>(LIMIT), state, 1).unwrap();
    group.select_release = select_release;
    group.run(Span::secs(3));
    group
}

/// A new client sends one command.
fn ask(group: &mut Sandbox<impl LedgerMode>, request: Request<Command>) -> Outcome<Response> {
    group.users[0] = group.new_user(0).unwrap();
    group.ask(0, &request).unwrap()
}

fn list(number: u64) -> Command {
    Command::List(number, Padding(0))
}

fn restart_all(group: &mut Sandbox<impl LedgerMode>) {
    for at in 0..group.hosts.len() {
        group.crash(at);
        group.start(at).unwrap();
    }
}

/// Whether each member has reported such an event since the notes were begun. Ends the notes.
fn all_have_said(group: &mut Sandbox<impl LedgerMode>, is_meant: fn(&Event) -> bool) -> bool {
    let notes = group.notes.take().unwrap();
    let is_meant = |it: &Note<_>| matches!(it, Note::Output(Output::Event(it)) if is_meant(it));
    (0..4).all(|host| notes.iter().any(|(at, note)| *at == host && is_meant(note)))
}

/// Lets the state have this padding, and sends commands that do not grow it until all members have found it too large.
fn grow(group: &mut Sandbox<impl LedgerMode>, class: Class, bytes: u32) {
    group.notes = Some(Vec::new());
    assert_eq!(ask(group, class(Command::Resize(bytes))), DONE);
    for number in 0..5 {
        ask(group, Request::Normal(list(number)));
    }
    group.run(Span::secs(1));
    assert!(all_have_said(group, |it| matches!(it, Event::StateTooLarge { .. })));
}

fn shrink(group: &mut Sandbox<impl LedgerMode>, class: Class) {
    group.notes.get_or_insert_default();
    assert_eq!(ask(group, class(Command::Resize(0))), DONE);
    group.run(Span::secs(2));
    assert!(all_have_said(group, |it| *it == Event::StateFits));
    for bytes in 0..100 {
        assert_eq!(ask(group, Request::Normal(Command::Resize(bytes))), DONE);
    }
}

fn goes_on_above_its_limit<M: LedgerMode>(class: Class) {
    let group = &mut founded::<M>();
    grow(group, class, ABOVE);
    assert_eq!(ask(group, class(Command::Resize(ABOVE + 1))), REFUSED);

    // These are more entries than the log holds. A member that has missed them gets a snapshot from the reserve.
    group.crash(3);
    for number in 0..70 {
        assert!(matches!(ask(group, Request::Normal(list(number))), Outcome::Done(_)));
    }
    restart_all(group);
    assert!(
        group.run_until(Span::secs(20), |it| it.members().all(|it| it.state().head.length == 75))
    );
    assert_eq!(ask(group, class(Command::Resize(ABOVE + 1))), REFUSED);
    shrink(group, class);
}

#[test]
fn a_state_above_its_limit_takes_every_command_that_does_not_grow_it() {
    goes_on_above_its_limit::<Plain>(Request::Normal);
    goes_on_above_its_limit::<Full>(Request::Normal);
    goes_on_above_its_limit::<Full>(Request::Critical);
}

fn keeps_its_log<M: LedgerMode>(class: Class) {
    let group = &mut founded::<M>();
    // A state that cannot be encoded fits no snapshot of either backend.
    grow(group, class, Padding::UNENCODABLE.0);
    for number in 0..100 {
        assert_eq!(ask(group, class(list(number))), REFUSED);
    }
    restart_all(group);
    shrink(group, class);
}

#[test]
fn a_state_beyond_the_reserve_keeps_the_log_for_commands_that_shrink_it() {
    keeps_its_log::<Plain>(Request::Normal);
    keeps_its_log::<Full>(Request::Normal);
    keeps_its_log::<Full>(Request::Critical);
}

/// Shrinking commands and restarts fill the log. The first start of the larger program is cut short.
fn goes_on_in_a_larger_program<M: LedgerMode>(class: Class) {
    let group = &mut founded::<M>();
    grow(group, class, Padding::UNENCODABLE.0);
    group.hosts.iter_mut().for_each(|it| it.release = 2);
    restart_all(group);
    let is_taken = |_: &u32| matches!(ask(group, class(Command::Nibble)), Outcome::Done(_));
    assert!((1..64).contains(&(0..100).take_while(is_taken).count()));
    for _ in 0..20 {
        restart_all(group);
        group.run(Span::secs(2));
    }

    group.hosts.iter_mut().for_each(|it| it.release = Padding::ROOMY_RELEASE);
    (0..4).for_each(|at| group.crash(at));
    for at in 0..4 {
        group.start(at).unwrap();
        group.run(Span::millis(100));
        group.crash(at);
    }
    restart_all(group);
    group.run(Span::secs(10));
    assert!(group.members().all(|it| it.state().padding == Padding::UNENCODABLE));
    for bytes in 0..100 {
        assert_eq!(ask(group, class(Command::Resize(bytes))), DONE);
    }
}

#[test]
fn a_group_whose_log_is_full_goes_on_with_a_program_that_has_room_for_its_snapshot() {
    goes_on_in_a_larger_program::<Plain>(Request::Normal);
    goes_on_in_a_larger_program::<Full>(Request::Normal);
    goes_on_in_a_larger_program::<Full>(Request::Critical);
}

#[test]
fn a_member_believes_what_the_state_machine_says_of_a_command() {
    let mut state = Ledger::new(u32::MAX);
    assert!(state.document.set_limit(1));
    let group = &mut founded_with::<Plain>(state);
    grow(group, Request::Normal, ABOVE);
    group.hosts.iter_mut().for_each(|it| it.release = 2);
    restart_all(group);
    // A trial would find that this changes nothing, because no document takes it.
    let text = Text::new("text").unwrap();
    assert_eq!(ask(group, Request::Normal(Command::Write(1, text))), REFUSED);
    assert_eq!(ask(group, Request::Normal(Command::Shrink)), DONE);
}

fn forgets_responses<M: LedgerMode>(class: Class) {
    let group = &mut founded::<M>();
    for _ in 0..40 {
        let response = Response::Long(Padding(400));
        assert_eq!(ask(group, class(Command::Recite(400))), Outcome::Done(response));
        // This one fits no frame.
        assert_eq!(ask(group, class(Command::Recite(2_000))), Outcome::ResponseTooLong);
    }
    for bytes in 1..20 {
        assert_eq!(ask(group, class(Command::Resize(bytes))), DONE);
    }
}

#[test]
fn the_responses_of_clients_that_never_return_do_not_fill_the_state() {
    forgets_responses::<Plain>(Request::Normal);
    forgets_responses::<Full>(Request::Normal);
    forgets_responses::<Full>(Request::Critical);
}

/// Together their responses have more bytes than a snapshot keeps.
#[test]
fn clients_that_ask_at_once_get_their_long_responses() {
    let group = &mut founded::<Plain>();
    let request = Request::Normal(Command::Recite(400));
    for _ in 0..20 {
        (0..CLIENTS).for_each(|user| group.step_user(user, Input::Ask(&request)).unwrap());
        group.run(Span::secs(1));
        for user in &mut group.users {
            assert_eq!(user.outcome.take(), Some(Outcome::Done(Response::Long(Padding(400)))));
        }
    }
}

fn raises_its_limit<M: LedgerMode>(bytes: u32) {
    let group = &mut founded::<M>();
    grow(group, Request::Normal, bytes);
    let higher = (16 * LIMIT).min(MOST.snapshot);
    group.config = group.config.clone().with_state_limit(higher);
    for at in 0..4 {
        assert!(group.members().all(|it| it.state_limit() == LIMIT));
        assert_eq!(ask(group, Request::Normal(Command::Resize(bytes + 1))), REFUSED);
        group.start(at).unwrap();
        group.run(Span::secs(2));
    }
    assert!(group.members().all(|it| it.state_limit() == higher));

    // The group keeps it, also for a member that asks for nothing and needs a snapshot.
    group.crash(3);
    group.config = config::<M>(LIMIT);
    for more in 1..50 {
        assert_eq!(ask(group, Request::Normal(Command::Resize(bytes + more))), DONE);
    }
    restart_all(group);
    let has_all = |it: &Sandbox<M>| it.members().all(|it| it.state().padding.0 == bytes + 49);
    assert!(group.run_until(Span::secs(20), has_all));
    assert!(group.members().all(|it| it.state_limit() == higher));
}

#[test]
fn a_group_raises_its_limit_once_all_members_ask_for_that() {
    raises_its_limit::<Plain>(ABOVE);
    raises_its_limit::<Full>(ABOVE);
}

#[test]
fn impossible_limits_are_refused_at_the_founding_and_only_then() {
    let start = |config: &Config, state| Sandbox::<Plain>::new(config, state, 1).err();
    let refusal = |why| Some(RecoverError::Config(why));
    let mut large = Ledger::new(0);
    large.padding = Padding(LIMIT as u32);
    assert_eq!(start(&config::<Plain>(LIMIT), large.clone()), refusal(ConfigError::Snapshot));
    assert_eq!(start(&config::<Plain>(320), Ledger::new(0)), refusal(ConfigError::Snapshot));
    for bytes in [0, LIMIT - 1, MOST.snapshot + 1, usize::MAX] {
        let config = config::<Plain>(LIMIT).with_state_limit(bytes);
        assert_eq!(start(&config, Ledger::new(0)), refusal(ConfigError::StateLimit));
    }

    let group = &mut founded::<Plain>();
    group.state = large;
    assert_eq!(group.start(0), Ok(()));
}
