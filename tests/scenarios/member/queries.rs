//! Clients' queries.

use super::*;
use quorate::__private::sandbox::{Disk, Route, User};
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::id::NodeId;
use quorate::lease::{self, Name, Table};
use quorate::limits::{Limit, QUERIES};
use quorate::member::client::{self, Refusal};
use quorate::member::{Bytes, Client, Config, Input};
use quorate::{Machine, Position, Refused, StateMachine};
use std::rc::Rc;

const STOCK: Command = Command::Stock(0);
const KINDS: [fn(Command) -> Request<Command>; 3] =
    [Request::Query, Request::StaleQuery, Request::CertifiedQuery];
const UNAVAILABLE: Outcome<u64> = Outcome::Refused(Refusal::Unavailable);

/// The place of the byte after a request's fingerprint, attempt and kind, and the value that makes it a query.
const MARKER: usize = 25;
const QUERY: u8 = 4;

fn ask<M: Mode<Keys: SandboxKeys>>(
    group: &mut Sandbox<M>,
    request: Request<<M::State as StateMachine>::Command>,
) -> Outcome<<M::State as StateMachine>::Response> {
    group.ask(1, &request).unwrap()
}

/// Lets the client of [`ask`] reach only these hosts.
fn reach_only(group: &mut Sandbox<impl Mode>, hosts: &[usize]) {
    group.cuts.clear();
    let others = (0..group.hosts.len()).filter(|it| !hosts.contains(it));
    group.cuts.extend(others.map(|at| Route::Request(1, at)));
}

fn shows_each_answered_command<M: ShopMode>(config: &Config) {
    let group = &mut Sandbox::<M>::new(config, Shop::default(), 1).unwrap();
    group.faults = LOSSY;
    for nth in 1..=40 {
        assert_eq!(stock(group, 1), Outcome::Done(nth));
        reach_only(group, &[nth as usize % 4]);
        assert_eq!(ask(group, Request::Query(STOCK)), Outcome::Done(nth));
    }
}

#[test]
fn a_query_at_any_member_shows_each_answered_command() {
    let config = Sandbox::<Plain>::config(4);
    shows_each_answered_command::<Plain>(&config);
    shows_each_answered_command::<Plain>(&config.with_read_lease(200));
    shows_each_answered_command::<Full>(&Sandbox::<Full>::config(4));
}

#[test]
fn queries_enter_no_log() {
    let group = &mut founded::<Full>(4, 1);
    let before = member(group, 0).commit_index();
    assert_eq!(KINDS.map(|kind| ask(group, kind(STOCK))), [Outcome::Done(0); 3]);
    group.run(Span::secs(1));
    assert_eq!(member(group, 0).commit_index(), before);
}

#[test]
fn a_leader_that_is_cut_off_answers_only_stale_queries() {
    let group = &mut founded::<Plain>(3, 2);
    let old = leader(group);
    reach_only(group, &[old]);
    assert_eq!(ask(group, Request::Query(STOCK)), Outcome::Done(0));
    group.hosts[old].sides = 2;
    assert_eq!(ask(group, Request::Query(STOCK)), UNAVAILABLE);
    assert_eq!(stock(group, 5), Outcome::Done(5));
    assert_eq!(ask(group, Request::StaleQuery(STOCK)), Outcome::Done(0));
    group.cuts.clear();
    assert_eq!(ask(group, Request::Query(STOCK)), Outcome::Done(5));
}

#[test]
fn a_leader_with_a_lease_answers_without_its_followers_until_the_lease_ends() {
    let config = Sandbox::<Plain>::config(3).with_read_lease(200);
    let group = &mut Sandbox::<Plain>::new(&config, Shop::default(), 1).unwrap();
    assert_eq!(group.ask(1, &Request::Normal(Command::Stock(3))), Ok(Outcome::Done(3)));
    group.run(Span::secs(1));
    let at = leader(group);
    reach_only(group, &[at]);
    group.hosts[at].sides = 2;
    assert_eq!(ask(group, Request::Query(STOCK)), Outcome::Done(3));
    group.run(Span::millis(150));
    assert_eq!(ask(group, Request::Query(STOCK)), UNAVAILABLE);
}

#[test]
fn a_stale_query_shows_a_members_unmerged_changes() {
    let group = &mut founded::<Merging<Plain>>(3, 1);
    (0..3).for_each(|at| group.hosts[at].sides = 1 << at);
    assert!(group.run_until(Span::secs(60), |it| it.members().all(Member::is_degraded)));
    assert_eq!(ask(group, Request::Anyway(Command::Like("ann".into()))), Outcome::Unmerged(0));
    let likes = Command::Unlike(String::new());
    assert_eq!(ask(group, Request::StaleQuery(likes.clone())), Outcome::Done(1));
    assert_eq!(ask(group, Request::Query(likes)), UNAVAILABLE);
}

#[test]
fn a_node_that_is_no_member_yet_answers_no_stale_query() {
    let config = Sandbox::<Plain>::config(3).with_explicit_founding();
    let group = &mut Sandbox::<Plain>::new(&config, Shop::default(), 1).unwrap();
    assert_eq!(ask(group, Request::StaleQuery(STOCK)), UNAVAILABLE);
}

#[test]
fn a_certified_query_shows_the_last_opening_and_needs_f_plus_1_members() {
    let group = &mut founded::<Full>(4, 3);
    let certified = |group: &mut Sandbox<Full>| ask(group, Request::CertifiedQuery(STOCK));
    // The log is compacted several times, and the members lose their second states once.
    for round in 0..6 {
        (0..100).for_each(|_| _ = stock(group, 1));
        let total = 100 * (round + 1) + 8 * round + 1;
        assert_eq!(ask(group, Request::Critical(Command::Stock(1))), Outcome::Done(total));
        group.run(Span::secs(1));
        assert_eq!(stock(group, 7), Outcome::Done(total + 7));
        group.run(Span::secs(1));
        assert_eq!(certified(group), Outcome::Done(total));
        if round == 2 {
            restart_all(group);
        }
    }
    assert_eq!(ask(group, Request::Critical(STOCK)), Outcome::Done(648));
    group.run(Span::secs(1));
    (0..2).for_each(|at| group.crash(at));
    assert_eq!(certified(group), Outcome::Done(648));
    group.crash(2);
    assert_eq!(certified(group), UNAVAILABLE);
}

#[test]
fn an_answer_to_an_earlier_certified_query_passes_for_no_later_one() {
    let group = &mut founded::<Full>(4, 4);
    begin(group, 1, &Request::CertifiedQuery(STOCK));
    let mut answers = std::collections::BTreeMap::new();
    while group.users[1].outcome.is_none() {
        group.advance(group.now.mono.after(Span::micros(100)));
        for (route, bytes) in group.flights.values() {
            if let Route::Answer(from, 1) = route {
                answers.insert(group.node_at(*from), bytes.clone());
            }
        }
    }
    assert_eq!(group.users[1].outcome.take(), Some(Outcome::Done(0)));
    assert!(answers.len() >= 2);
    begin(group, 1, &Request::CertifiedQuery(STOCK));
    for (from, mut bytes) in answers {
        // The lowest byte of the attempt's number.
        bytes[8] += 1;
        group.step_user(1, client::Input::Answer { from, bytes: &bytes }).unwrap();
    }
    assert_eq!(group.users[1].outcome, None);
}

#[test]
fn a_client_is_told_why_its_query_has_no_answer() {
    let group = &mut founded::<Full>(4, 5);
    group.crash(3);
    group.run(Span::secs(2));
    let began = group.now.mono;
    let refused = |why| [Outcome::Refused(why); 3];
    assert_eq!(KINDS.map(|kind| ask(group, kind(Command::Stock(1)))), refused(Refusal::NoQuery));
    assert!(group.now.mono.since(began) < Span::secs(2));
    assert_reaches(group, 3, [0, 0, 0]);

    let long = |more: usize| Command::Like("x".repeat(912 - 5 + more));
    assert_eq!(KINDS.map(|kind| ask(group, kind(long(0)))), refused(Refusal::NoQuery));
    let too_long = Err(Refused::Full(Limit::BatchBytes));
    assert_eq!(KINDS.map(|kind| group.ask(1, &kind(long(1)))), [too_long; 3]);

    group.select_release = shop::select_release;
    group.hosts.iter_mut().for_each(|it| it.release = 1);
    assert_eq!(KINDS.map(|kind| ask(group, kind(Command::Bonus(1)))), refused(Refusal::Invalid));

    group.config = group.config.clone().with_frame_size(1_000);
    group.users[1] = group.new_user(1).unwrap();
    assert_eq!(KINDS.map(|kind| ask(group, kind(STOCK))), refused(Refusal::OtherConfig));

    let mut keyless = Client::<Shop>::new(&group.config, 1).unwrap();
    let certified = client::Input::Ask(&Request::CertifiedQuery(STOCK));
    assert_eq!(keyless.step_vec(group.now, certified), Err(Refused::Meaningless));
}

/// Asks while these hosts ignore what follows a request for a ticket, as programs with rules 7 do.
fn ask_beside_old(
    group: &mut Sandbox<Full>,
    old: &[usize],
    request: &Request<Command>,
) -> Outcome<u64> {
    begin(group, 1, request);
    loop {
        for (route, bytes) in group.flights.values_mut() {
            if matches!(route, Route::Request(_, to) if old.contains(to)) && bytes[MARKER] == QUERY
            {
                bytes.truncate(MARKER + 1);
                bytes[MARKER] = u8::MAX;
            }
        }
        if !group.take_turn() {
            group.next_moment(group.now.mono.after(Span::secs(1)));
        }
        if let Some(outcome) = group.users[1].outcome.take() {
            return outcome;
        }
    }
}

#[test]
fn members_with_rules_7_refuse_a_query_only_if_no_other_member_answers() {
    let group = &mut founded::<Full>(4, 6);
    let all_old = KINDS.map(|kind| ask_beside_old(group, &[0, 1, 2, 3], &kind(STOCK)));
    assert_eq!(all_old, [Outcome::Refused(Refusal::TooNew); 3]);
    for new in 0..4 {
        let old = Vec::from_iter((0..4).filter(|it| *it != new));
        for kind in [Request::Query, Request::StaleQuery] {
            assert_eq!(ask_beside_old(group, &old, &kind(STOCK)), Outcome::Done(0));
        }
        let certified = Request::CertifiedQuery(STOCK);
        assert_eq!(ask_beside_old(group, &[new], &certified), Outcome::Done(0));
    }
}

/// Answers with as many bytes as it is asked for, unless that is none. It counts its clones.
#[derive(Clone, Default)]
struct Echo(Rc<()>);

impl StateMachine for Echo {
    type Command = u16;
    type Response = String;

    fn apply(&mut self, _: Position, _: &u16) -> String {
        String::new()
    }
    fn answer_query(&self, length: &u16) -> Option<String> {
        (*length > 0).then(|| "x".repeat((*length).into()))
    }
    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        0_u8.encode(sink)
    }
    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all::<u8>(bytes).map(drop)
    }
}

#[test]
fn an_answer_may_fill_a_frame_and_a_longer_one_is_reported() {
    type Group = Sandbox<Hybrid<Echo, TestKeys>>;
    let group = &mut Group::new(&Group::config(4), Echo::default(), 1).unwrap();
    let mut signature = Vec::new();
    quorate::member::Keys::sign(&TestKeys::of(1).unwrap(), &[0; 32])
        .encode(&mut signature)
        .unwrap();
    // The attempt, the reply, the verdict, and the length of the text.
    let longest = 1_232 - 16 - 1 - 2 - 4;
    let kinds = [Request::Query, Request::StaleQuery, Request::CertifiedQuery];
    for (kind, longest) in kinds.into_iter().zip([longest, longest, longest - signature.len()]) {
        assert_eq!(ask(group, kind(longest as u16)), Outcome::Done("x".repeat(longest)));
        assert_eq!(ask(group, kind(longest as u16 + 1)), Outcome::ResponseTooLong);
    }
}

#[test]
fn a_member_keeps_a_second_state_only_while_it_answers_certified_queries() {
    type Group = Sandbox<Hybrid<Echo, TestKeys>>;
    let group = &mut Group::new(&Group::config(4), Echo::default(), 1).unwrap();
    let clones_after = |group: &mut Group, seconds| {
        group.run(Span::secs(seconds));
        Rc::strong_count(&group.state.0)
    };
    let first = clones_after(group, 1);
    assert_eq!(ask(group, Request::CertifiedQuery(0)), Outcome::Refused(Refusal::NoQuery));
    assert_eq!(clones_after(group, 1), first);
    assert_eq!(ask(group, Request::CertifiedQuery(1)), Outcome::Done("x".into()));
    assert_eq!(clones_after(group, 599), first + 4);
    assert_eq!(clones_after(group, 2), first);
}

/// How many of so many copies of a query wait at a leader whose followers have not answered yet.
fn waiting(config: &Config, query: Command, copies: usize) -> usize {
    let group = &mut Sandbox::<Plain>::new(config, Shop::default(), 1).unwrap();
    assert_eq!(stock(group, 0), Outcome::Done(0));
    let at = leader(group);
    let mut client = Client::<Shop>::new(config, 1).unwrap();
    let outputs = client.step_vec(group.now, client::Input::Ask(&Request::Query(query))).unwrap();
    let client::Output::Send { bytes, .. }: &client::Output<u64> = &outputs[0] else { panic!() };
    let answers = |group: &Sandbox<Plain>| -> Vec<Bytes> {
        let all = group.flights.values().filter(|it| it.0 == Route::Answer(at, 9));
        all.map(|it| it.1.clone()).collect()
    };
    (0..copies).for_each(|_| group.step(at, Input::Request { from: 9, bytes }).unwrap());
    let refused = answers(group).len();
    group.flights.retain(|_, it| it.0 != Route::Answer(at, 9));
    assert!(group.run_until(Span::secs(1), |it| !answers(it).is_empty()));
    group.run(Span::secs(1));
    group.step(at, Input::Request { from: 9, bytes }).unwrap();
    assert_eq!(answers(group), [], "the room is free again");
    copies - refused
}

#[test]
fn only_so_many_queries_and_bytes_wait_at_a_member() {
    let config = Sandbox::<Plain>::config(3);
    assert_eq!(waiting(&config, STOCK, QUERIES + 1), QUERIES);
    let long = Command::Like("x".repeat((512 << 10) - 5));
    assert_eq!(waiting(&config.for_streams(), long, 129), 128);
}

#[test]
fn a_client_that_only_queries_follows_the_replacement_of_all_members() {
    let group = &mut founded::<Plain>(3, 7);
    for old in 1..=3 {
        let at = group.add_host(NodeId::new(old + 3), Disk::default()).unwrap();
        let votes =
            |it: &Sandbox<Plain>, node| member(it, at).voters().any(|it| it.number() == node);
        assert!(group.run_until(Span::secs(60), |it| votes(it, old + 3)));
        group.step(at, Input::Remove(NodeId::new(old))).unwrap();
        assert!(group.run_until(Span::secs(60), |it| !votes(it, old)));
        group.run(Span::secs(31));
        assert_eq!(ask(group, Request::Query(STOCK)), Outcome::Done(0), "without {old}");
    }
}

#[test]
fn a_table_answers_who_holds_a_scope() {
    type Group = Sandbox<Raft<Table>>;
    let table = Table::new(lease::Config::default(), SMALL);
    let group = &mut Group::new(&Group::config(3), table, 1).unwrap();
    let scope = Name::new("door").unwrap();
    let holder = Name::new("ann").unwrap();
    let query = lease::Command::who_holds(scope);
    let acquire = lease::Command::Acquire { scope, holder, duration: Span::secs(2) };
    let free = Outcome::Done(lease::Response::NotHeld);

    let as_command = ask(group, Request::Normal(query));
    assert!(matches!(as_command, Outcome::Done(lease::Response::BadDuration { .. })));
    assert_eq!(ask(group, Request::Query(acquire)), Outcome::Refused(Refusal::NoQuery));
    assert_eq!(ask(group, Request::Query(query)), free);

    let granted = ask(group, Request::Normal(acquire));
    let Outcome::Done(lease::Response::Granted { token, expires_at, .. }) = granted else {
        panic!("{granted:?}")
    };
    let held = lease::Response::Held { holder, token, expires_at };
    assert_eq!(ask(group, Request::Query(query)), Outcome::Done(held));

    // A command brings the table's time into the guard time.
    group.run(Span::millis(2_100));
    ask(group, Request::Normal(query));
    let free_at = expires_at.after(Span::millis(500));
    let expired = lease::Response::Expired { free_at };
    assert_eq!(ask(group, Request::Query(query)), Outcome::Done(expired));
    group.run(Span::secs(1));
    assert_eq!(ask(group, Request::Query(query)), free);
}

#[test]
fn a_client_with_a_short_timeout_leaves_a_dead_member() {
    for request in [Request::StaleQuery(STOCK), Request::Normal(STOCK)] {
        let group = &mut founded::<Plain>(3, 8);
        let client = Client::new(&group.config, 1).unwrap().with_timeout(Span::millis(200));
        group.users[1] = User::new(client);
        group.crash(0);
        group.run(Span::secs(2));
        assert_eq!(ask(group, request.clone()), UNAVAILABLE);
        assert_eq!(ask(group, request), Outcome::Done(0));
    }
}

#[test]
fn a_late_refusal_of_a_query_is_not_that_of_the_next_command() {
    let group = &mut founded::<Plain>(3, 9);
    begin(group, 1, &Request::Query(Command::Stock(1)));
    let mut answers = Vec::new();
    while group.users[1].outcome.is_none() {
        group.advance(group.now.mono.after(Span::micros(100)));
        answers.extend(group.flights.values().cloned());
    }
    assert_eq!(group.users[1].outcome.take(), Some(Outcome::Refused(Refusal::NoQuery)));
    reach_only(group, &[]);
    begin(group, 1, &Request::Normal(STOCK));
    for (route, bytes) in answers {
        if let Route::Answer(at, 1) = route {
            let from = group.node_at(at);
            group.step_user(1, client::Input::Answer { from, bytes: &bytes }).unwrap();
        }
    }
    group.run(Span::secs(11));
    assert_eq!(group.users[1].outcome, Some(UNAVAILABLE));
}
