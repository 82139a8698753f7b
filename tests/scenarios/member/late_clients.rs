//! Clients that have waited for long: for a group without a quorum, or for their own host.

use super::*;
use quorate::__private::sandbox::{Disk, Route, User, client_id};
use quorate::Machine;
use quorate::id::NodeId;
use quorate::member::Client;
use quorate::member::client::{Input, Output, Refusal};

/// Cuts the routes from a user to all hosts.
fn cut_off(group: &mut Sandbox<Full>, user: usize) {
    let hosts = 0..group.hosts.len();
    group.cuts.extend(hosts.map(|it| Route::Request(user, it)));
}

#[test]
fn a_client_with_a_long_timeout_is_served_soon_after_an_outage() {
    let timeout = Span::millis(150);
    let config = Sandbox::<Full>::config(4).with_election_timeout(timeout);
    let group = &mut started(&config, 1);
    let id = client_id(0);
    let client = Client::new(&config, 1).unwrap().with_timeout(Span::secs(3_600));
    group.users[0] = User::new(client.with_keys(id, TestKeys::of(id.number()).unwrap()).unwrap());
    let request = &Request::Critical(Command::Stock(1));
    assert_eq!(group.ask(0, request), Ok(Outcome::Done(1)));
    // The second request begins with the wait that the first one has reached.
    for outage in [Span::secs(100), Span::millis(10)] {
        cut_off(group, 0);
        begin(group, 0, request);
        group.run(outage);
        group.cuts.clear();
        let has_ended = |it: &Sandbox<Full>| it.users[0].outcome.is_some();
        assert!(group.run_until(timeout.times(21), has_ended), "after {outage:?}");
        assert!(matches!(group.users[0].outcome.take(), Some(Outcome::Done(_))));
    }
}

#[test]
fn one_lost_roll_call_refuses_no_change_of_a_client_that_repeats_rarely() {
    let config = Sandbox::<Full>::config(5).with_election_timeout(Span::millis(150));
    let group = &mut started(&config, 1);
    let removal = &Request::Remove(NodeId::new(5));
    assert_eq!(stock(group, 1), Outcome::Done(1));
    group.run(Span::secs(2));
    cut_off(group, OPERATOR);
    assert_eq!(group.ask(OPERATOR, removal), Ok(Outcome::Refused(Refusal::Unavailable)));
    group.cuts.clear();

    group.cuts.extend((0..5).flat_map(|from| (0..5).map(move |to| Route::Frame(from, to))));
    begin(group, OPERATOR, removal);
    group.run(Span::millis(20));
    group.cuts.clear();
    group.run(Span::secs(10));
    assert_eq!(group.users[OPERATOR].outcome, Some(Outcome::Changed));
}

/// The ticket names members that the client does not know, and says that its member would apply the command at once.
#[test]
fn a_ticket_that_is_read_after_the_timeout_sends_no_command() {
    let group = &mut founded::<Merging<Plain>>(3, 1);
    group.add_host(NodeId::new(4), Disk::default()).unwrap();
    group.run(Span::secs(10));
    group.hosts[0].sides = 2;
    group.run(Span::secs(15));
    let first = Sandbox::<Merging<Plain>>::node(1);
    let config = group.config.clone().with_contacts([first]);
    let idle = Client::new(&config, 7).unwrap();
    group.users[0] = User::new(idle.clone());
    begin(group, 0, &Request::Anyway(Command::Like("late".into())));
    let mut sleeper = core::mem::replace(&mut group.users[0].client, idle);
    let ticket = |it: &Sandbox<_>| {
        it.flights.values().find(|it| it.0 == Route::Answer(0, 0)).map(|it| it.1.clone())
    };
    assert!(group.run_until(Span::secs(1), |it| ticket(it).is_some()));
    let bytes = &ticket(group).unwrap();
    group.run(Span::secs(30));

    let from = group.node_at(0);
    let outputs = sleeper.step_vec(group.now, Input::Answer { from, bytes }).unwrap();
    assert_eq!(outputs, [Output::Done(Outcome::Refused(Refusal::Unavailable))]);
}
