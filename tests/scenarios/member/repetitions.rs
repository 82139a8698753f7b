//! The council repeats what is lost, and not what is late.

use quorate::__private::sandbox::{Faults, Link, MeteredKeys, Processor, Sandbox};
use quorate::data::{Command, Data};
use quorate::lease::Name;
use quorate::member::client::{Input, Outcome, Request};
use quorate::member::{Hybrid, Member};
use quorate::rules::RulesNumber;
use quorate::time::Span;

type Group = Sandbox<Hybrid<Data, MeteredKeys>>;

fn started(timeout: Span, seed: u64) -> Group {
    let config = Group::config(4).with_election_timeout(timeout);
    Group::new(&config, Data::with_rules(RulesNumber::NEWEST), seed).unwrap()
}

fn add() -> Command {
    Command::Add { name: Name::new("n").unwrap(), amount: 1 }
}

#[track_caller]
fn time_of(group: &mut Group, request: &Request<Command>) -> Span {
    let start = group.now.mono;
    let outcome = group.ask(0, request).unwrap();
    assert!(matches!(outcome, Outcome::Done(_)), "{outcome:?}");
    group.now.mono.since(start)
}

#[test]
fn repetitions_do_not_clog_a_narrow_link() {
    for seed in 0..3 {
        let mut group = started(Span::secs(1), seed);
        let link = Link { latency: Span::micros(150), rate: Some(4_000), queue: 8_000 };
        group.hosts.iter_mut().for_each(|it| it.link = link);
        group.run(Span::secs(5));
        for class in [Request::Normal, Request::Critical].repeat(3) {
            let time = time_of(&mut group, &class(add()));
            assert!(time < Span::secs(20), "{time:?}");
        }
    }
}

/// The commands that boards answer in two minutes. One client sends normal ones without a pause, and another a critical one every 5 s.
fn answers_of_boards(timeout: Span) -> u64 {
    let mut group = started(timeout, 1);
    for host in &mut group.hosts {
        host.processor.step = Span::millis(1);
        host.processor.signature = Span::millis(30);
        host.processor.check = Span::millis(50);
        host.processor.queue = Processor::BOARD.queue;
    }
    let end = group.now.mono.after(Span::secs(120));
    let mut critical_at = group.now.mono;
    let mut answers = 0;
    while group.now.mono < end {
        let _ = group.step_user(0, Input::Ask(&Request::Normal(add())));
        if group.now.mono >= critical_at {
            let _ = group.step_user(1, Input::Ask(&Request::Critical(add())));
            critical_at = group.now.mono.after(Span::secs(5));
        }
        group.run_until(Span::millis(100), |it| it.users[0].outcome.is_some());
        for user in &mut group.users {
            answers += u64::from(matches!(user.outcome.take(), Some(Outcome::Done(_))));
        }
    }
    answers
}

#[test]
fn slow_boards_do_not_stall_with_a_short_timeout() {
    let short = answers_of_boards(Span::secs(1));
    let long = answers_of_boards(Span::secs(5));
    assert!(2 * short >= long, "{short} and {long} commands in two minutes");
}

/// How long a critical command takes whose primary has just failed.
fn view_change(seed: u64) -> Span {
    let mut group = started(Span::millis(150), seed);
    time_of(&mut group, &Request::Critical(add()));
    group.run(Span::millis(seed * seed * 7));
    let primary = group.members().find_map(Member::primary).unwrap();
    group.crash(group.hosts.iter().position(|it| it.node == primary).unwrap());
    time_of(&mut group, &Request::Critical(add()))
}

#[test]
fn rare_statuses_do_not_delay_a_view_change() {
    let longest = (0..20).map(view_change).max().unwrap();
    assert!(longest < Span::millis(900), "{longest:?}");
}

#[test]
fn a_repeated_status_costs_no_check() {
    let mut group = started(Span::millis(150), 1);
    time_of(&mut group, &Request::Critical(add()));
    group.crash(2);
    group.crash(3);
    group.step_user(0, Input::Ask(&Request::Critical(add()))).unwrap();
    group.run(Span::secs(10));
    group.hosts[0].most_checks = 0;
    group.run(Span::secs(3));
    assert_eq!(group.hosts[0].most_checks, 0);
}

/// The critical commands that one client gets done in ten seconds, on a fast network that loses a tenth of the datagrams.
fn answers_despite_loss(mut group: Group) -> u64 {
    time_of(&mut group, &Request::Critical(add()));
    group.faults = Faults { lost: 100, ..Faults::default() };
    let end = group.now.mono.after(Span::secs(10));
    let mut answers = 0;
    while group.now.mono < end {
        time_of(&mut group, &Request::Critical(add()));
        answers += 1;
    }
    answers
}

#[test]
fn loss_on_a_fast_network_does_not_make_repetitions_rarer() {
    let answers: u64 = (0..24).map(|it| answers_despite_loss(started(Span::millis(150), it))).sum();
    assert!(answers > 970, "{answers}");
}

/// The critical commands that seven members answer in two minutes, each behind 64 kbit/s. Two are down, so each vote is needed.
fn answers_of_seven(seed: u64) -> u64 {
    let config = Group::config(7).with_election_timeout(Span::millis(900)).with_frame_size(512);
    let mut group = Group::new(&config, Data::with_rules(RulesNumber::NEWEST), seed).unwrap();
    time_of(&mut group, &Request::Critical(add()));
    let link = Link { latency: Span::micros(400), rate: Some(8_000), queue: 8_000 };
    group.hosts.iter_mut().for_each(|it| it.link = link);
    group.crash(0);
    group.crash(3);
    let end = group.now.mono.after(Span::secs(120));
    let mut answers = 0;
    while group.now.mono < end {
        let _ = group.step_user(0, Input::Ask(&Request::Critical(add())));
        group.run(Span::millis(100));
        answers += u64::from(matches!(group.users[0].outcome.take(), Some(Outcome::Done(_))));
    }
    answers
}

/// One seed gives between 3 and 24 answers. These give 85 in all if the statuses do not yield to queues.
#[test]
fn statuses_leave_a_narrow_link_to_the_votes() {
    let answers: u64 = (0..12).map(answers_of_seven).sum();
    assert!(answers > 100, "{answers}");
}

/// A group whose messages were late and lost for a while, half a minute ago.
fn after_congestion(seed: u64) -> Group {
    let mut group = started(Span::millis(150), seed);
    time_of(&mut group, &Request::Critical(add()));
    group.run(Span::secs(1));
    group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(80));
    group.faults = Faults { lost: 100, ..Faults::default() };
    for _ in 0..200 {
        let _ = group.step_user(1, Input::Ask(&Request::Critical(add())));
        group.run(Span::millis(100));
    }
    group.hosts.iter_mut().for_each(|it| it.link = Link::IDEAL);
    group.faults = Faults::default();
    group.run(Span::secs(30));
    group
}

#[test]
fn queues_that_have_ended_do_not_make_repetitions_rarer() {
    let answers: u64 = (0..4).map(after_congestion).map(answers_despite_loss).sum();
    assert!(answers > 120, "{answers}");
}
