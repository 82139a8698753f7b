//! Critical requests that only one member takes, and that the council never orders (C28).

use super::*;
use quorate::__private::sandbox::{Route, client_id};
use quorate::id::GroupId;
use quorate::member::{Config, Keys};

/// The user whose request stays alone.
const STRANGER: usize = 1;

/// A group whose epoch has begun with a critical command.
fn after_a_sale(seed: u64) -> Sandbox<Full> {
    let mut group = started(&Sandbox::<Full>::config(4), seed);
    assert_eq!(group.ask(STRANGER, &Request::Critical(Command::SellTo(1))), Ok(Outcome::Done(0)));
    group.run(Span::secs(1));
    group
}

/// Restarts the other members one at a time, without the stranger's key.
fn revoke_except_at(group: &mut Sandbox<Full>, last: usize) {
    let id = client_id(0);
    let key = |id: u64| TestKeys::of(id).unwrap().public();
    group.config = Config::new(GroupId::new(1), (1..=4).map(Sandbox::<Full>::node))
        .with_client(id, key(id.number()))
        .with_operator(key(client_id(OPERATOR).number()));
    for at in (0..4).filter(|it| *it != last) {
        group.start(at).unwrap();
        group.run(Span::secs(2));
    }
}

/// The stranger sends a command to this member, which leaves the epoch.
fn send_only_to(group: &mut Sandbox<Full>, at: usize) {
    assert!(member(group, at).leader().is_some());
    group.cuts.extend((0..4).filter(|it| *it != at).map(|it| Route::Request(STRANGER, it)));
    begin(group, STRANGER, &Request::Critical(Command::SellTo(2)));
    assert!(group.run_until(Span::secs(1), |it| member(it, at).leader().is_none()));
}

/// Asserts that the idle group takes this member back, and then commits a normal command with it.
#[track_caller]
fn assert_returns(group: &mut Sandbox<Full>, at: usize) {
    let has_leader = |it: &Sandbox<Full>| member(it, at).leader().is_some();
    assert!(group.run_until(Span::secs(15), has_leader), "member {at} stays outside");
    group.run(Span::secs(1));
    group.crash((at + 1) % 4);
    assert_eq!(stock(group, 5), Outcome::Done(5));
    assert_reaches(group, 3, [5, 1, 0]);
}

/// A client that is being added has the same lists against it.
#[test]
fn the_last_member_that_lists_a_client_takes_part_again() {
    for at in 0..4 {
        let group = &mut after_a_sale(at as u64);
        revoke_except_at(group, at);
        send_only_to(group, at);
        assert_returns(group, at);
    }
}

/// The first member is the primary, whose proposal would keep the request on its disk.
#[test]
fn a_member_that_crashes_with_the_only_copy_of_a_request_takes_part_again() {
    for at in 1..4 {
        let group = &mut after_a_sale(at as u64);
        group.cuts.extend((0..4).map(|to| Route::Frame(at, to)));
        send_only_to(group, at);
        group.run(Span::millis(50));
        group.crash(at);
        group.users[STRANGER] = group.new_user(STRANGER).unwrap();
        group.cuts.clear();
        group.start(at).unwrap();
        assert_returns(group, at);
    }
}
