//! Four members that are as slow as a Cortex-M4, in virtual time. Signatures and flash stop a member, and its queue drops frames.

use quorate::__private::sandbox::{MeteredKeys, Processor, Sandbox, SandboxKeys, client_id};
use quorate::data::{Command, Data, Response};
use quorate::id::GroupId;
use quorate::limits::{BOARD, Limits};
use quorate::member::client::{Outcome, Request};
use quorate::member::{Config, Hybrid, Keys, Member, Merging};
use quorate::{lease::Name, rules::RulesNumber, time::Span};

type Group = Sandbox<Merging<Hybrid<Data, MeteredKeys>>>;

fn founded(timeout: Span, processor: Processor) -> Group {
    let key = MeteredKeys::of(client_id(0).number()).unwrap().public();
    let config = Config::new(GroupId::new(1), (1..=4).map(Group::node))
        .with_limits(Limits { members: 4, entries: 48, batch: 3, ..BOARD })
        .with_frame_size(512)
        .with_election_timeout(timeout)
        .with_client(client_id(0), key);
    let mut group = Group::new(&config, Data::with_rules(RulesNumber::NEWEST), 1).unwrap();
    group.users[0].client = group.new_user(0).unwrap().client.with_timeout(Span::secs(60));
    for host in &mut group.hosts {
        host.processor = processor;
        // The processor has waited for each write.
        host.sync_time = Span::ZERO;
    }
    group
}

/// Puts so many of the first members on another side.
fn cut(group: &mut Group, count: usize) {
    for (at, host) in group.hosts.iter_mut().enumerate() {
        host.sides = if at < count { 2 } else { 1 };
    }
}

#[track_caller]
fn until(group: &mut Group, what: &str, holds: impl Fn(&Group) -> bool) {
    assert!(group.run_until(Span::secs(120), holds), "expected that {what}");
}

#[track_caller]
fn add(group: &mut Group, class: fn(Command) -> Request<Command>, times: usize) {
    for _ in 0..times {
        let command = Command::Add { name: Name::new("n").unwrap(), amount: 1 };
        let outcome: Outcome<Response> = group.ask(0, &class(command)).unwrap();
        assert!(matches!(outcome, Outcome::Done(_) | Outcome::Unmerged(_)), "{outcome:?}");
    }
}

#[track_caller]
fn agree(group: &mut Group, count: i64) {
    let name = Name::new("n").unwrap();
    until(group, &format!("all count {count}"), |group| {
        group.members().all(|it| it.leader().is_some() && it.state().count(name) == count)
    });
}

fn run(timeout: Span, processor: Processor) -> Group {
    let mut whole = founded(timeout, processor);
    let group = &mut whole;
    add(group, Request::Normal, 50);
    agree(group, 50);
    add(group, Request::Critical, 5);
    agree(group, 55);
    // Without the first primary, the others must change the view.
    cut(group, 1);
    add(group, Request::Critical, 2);
    add(group, Request::Normal, 50);
    cut(group, 0);
    agree(group, 107);
    cut(group, 2);
    until(group, "all are degraded", |it| it.members().all(Member::is_degraded));
    add(group, Request::Anyway, 10);
    group.run(Span::secs(20));
    cut(group, 0);
    agree(group, 117);
    (0..4).for_each(|at| group.start(at).unwrap());
    add(group, Request::Critical, 1);
    agree(group, 118);
    whole
}

/// Without the optimiser, each move of a member takes its size of the stack.
fn on_a_large_stack(test: fn()) {
    std::thread::Builder::new().stack_size(64 << 20).spawn(test).unwrap().join().unwrap();
}

#[test]
fn members_that_take_long_for_each_frame_merge_after_a_cut() {
    on_a_large_stack(|| {
        run(Span::secs(5), Processor { frame: Span::millis(50), ..Processor::BOARD });
    });
}

#[test]
fn a_view_change_takes_few_checks() {
    on_a_large_stack(|| {
        // A new-view message has at least 13 signatures, once there is a checkpoint.
        let group = run(Span::secs(2), Processor::BOARD);
        let most = group.hosts.iter().map(|it| it.most_checks).max().unwrap();
        assert!((1..13).contains(&most), "one step has checked {most} signatures");
    });
}

/// So many leaders fail here that a follower's epoch has no room at the cut, and its Raft gets no ticks.
#[test]
#[ignore = "needs the limits with which `adapters/firmware/traces` runs it"]
fn overloaded_members_notice_a_cut() {
    on_a_large_stack(|| {
        run(Span::secs(1), Processor { check: Span::millis(50), ..Processor::BOARD });
    });
}
