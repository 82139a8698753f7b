//! Members that are far apart.

use super::*;
use quorate::id::ClientId;
use quorate::member::{Client, Keys};

/// Lets each datagram take `delay` longer.
fn set_delay(group: &mut Sandbox<Full>, delay: Span) {
    group.client_link.latency = delay.divided(2);
    group.hosts.iter_mut().for_each(|it| it.link.latency = delay.divided(2));
}

/// As [`Sandbox::run_until`], with this delay.
fn run_until(
    group: &mut Sandbox<Full>,
    delay: Span,
    longest: Span,
    holds: impl Fn(&Sandbox<Full>) -> bool,
) -> bool {
    set_delay(group, delay);
    let has_come = group.run_until(longest, holds);
    set_delay(group, Span::ZERO);
    has_come
}

fn ask(group: &mut Sandbox<Full>, delay: Span, request: &Request<Command>) -> Outcome<u64> {
    set_delay(group, delay);
    let outcome = group.ask(0, request).unwrap();
    set_delay(group, Span::ZERO);
    outcome
}

#[test]
fn all_timeouts_follow_from_the_election_timeout() {
    for timeout in [1, 10, 60].map(Span::secs) {
        let delay = timeout.divided(8);
        let group = &mut started(&Sandbox::<Full>::config(4).with_election_timeout(timeout), 1);
        for kind in [Request::Normal, Request::Critical, Request::Anyway] {
            assert_eq!(
                ask(group, delay, &kind(Command::Stock(0))),
                Outcome::Done(0),
                "{timeout:?}"
            );
        }
        let far = (leader(group) + 1) % 4;
        let contact = [Sandbox::<Full>::node(far as u64 + 1)];
        group.config = group.config.clone().with_contacts(contact);
        group.users[1] = group.new_user(1).unwrap();
        group.hosts[far].sides = 0b10;
        assert!(group.run_until(timeout.times(20), |it| member(it, far).is_degraded()));
        for nth in 0..20 {
            let like = Request::Anyway(Command::Like(format!("{nth:900}")));
            assert_eq!(group.ask(1, &like), Ok(Outcome::Unmerged(0)));
        }
        group.hosts[far].sides = 1;
        let is_merged = |it: &Sandbox<Full>| it.members().all(|it| it.state().figures()[2] == 20);
        assert!(run_until(group, delay, timeout.times(60), is_merged), "{timeout:?}");
    }
}

#[test]
fn a_member_fetches_a_long_state_while_the_group_is_in_use() {
    let config = Sandbox::<Full>::config(4).with_election_timeout(Span::secs(1));
    let group = &mut started(&config.with_limits(SMALL), 1);
    group.crash(3);
    for nth in 0..600 {
        group.ask(0, &Request::Normal(Command::Like(format!("{nth:900}")))).unwrap();
    }
    group.start(3).unwrap();
    let end = group.now.mono.after(Span::secs(120));
    while member(group, 3).state().figures()[2] < 600 {
        assert!(group.now.mono < end, "it has applied {:?}", member(group, 3).applied());
        assert_eq!(
            ask(group, Span::millis(50), &Request::Critical(Command::Stock(0))),
            Outcome::Done(0)
        );
    }
}

/// The last member has just started, and has missed a critical command of each of 300 clients.
fn behind_a_large_council() -> Sandbox<Full> {
    let (ids, keys) = ((1..=300).map(ClientId::new), TestKeys::of(9).unwrap());
    let config =
        Sandbox::<Full>::config(4).with_election_timeout(Span::secs(1)).with_frame_size(384);
    let mut group =
        started(&ids.clone().fold(config, |it, id| it.with_client(id, keys.public())), 1);
    group.crash(3);
    for id in ids {
        group.users[1].client =
            Client::new(&group.config, id.number()).unwrap().with_keys(id, keys).unwrap();
        group.ask(1, &Request::Critical(Command::Stock(1))).unwrap();
    }
    group.start(3).unwrap();
    group
}

fn has_caught_up(group: &Sandbox<Full>) -> bool {
    member(group, 3).state().figures()[0] == 300
}

#[test]
fn a_far_member_fetches_the_state_of_a_large_council() {
    let group = &mut behind_a_large_council();
    assert!(run_until(group, Span::millis(200), Span::secs(600), has_caught_up));
}

#[test]
fn a_member_fetches_the_state_of_a_large_council_that_is_in_use() {
    let ends = [0, 50].map(Span::millis).map(|delay| {
        let group = &mut behind_a_large_council();
        (0..300).any(|_| {
            assert_eq!(
                ask(group, delay, &Request::Critical(Command::Stock(0))),
                Outcome::Done(300)
            );
            has_caught_up(group)
        })
    });
    assert_eq!(ends, [true; 2]);
}
