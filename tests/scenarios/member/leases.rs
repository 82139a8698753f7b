//! Leases, while wall clocks are set forward or appear.

use super::*;
use quorate::lease::{self, Name, Response, Table};
use quorate::time::Wall;

/// The cases in which a lease of 20 s is given again too early, or not within a minute. `hours` are
/// the wall clocks before and after the grant.
fn faults<M: Mode<State = Table, Keys: SandboxKeys>>(
    kind: fn(lease::Command) -> Request<lease::Command>,
    hours: (Option<u64>, Option<u64>),
) -> Vec<String> {
    let (scope, duration) = (Name::new("door").unwrap(), Span::secs(20));
    let acquire = |group: &mut Sandbox<M>, name| {
        let holder = Name::new(name).unwrap();
        group.ask(0, &kind(lease::Command::Acquire { scope, holder, duration })).unwrap()
    };
    let is_granted = |it: &_| matches!(it, Outcome::Done(Response::Granted { .. }));
    let wall = |hour: Option<u64>| hour.map(|it| Wall::from_micros((500_000 + it) * 3_600_000_000));
    let mut faults = Vec::new();
    for restarted in [0, 1, 2, 4] {
        let table = Table::new(lease::Config::default(), SMALL);
        let group = &mut Sandbox::<M>::new(&Sandbox::<M>::config(4), table, 1).unwrap();
        group.now.wall = wall(hours.0);
        restart_all(group);
        group.run(Span::secs(30));
        let began = group.now.mono;
        let mut last = acquire(group, "ann");
        assert!(is_granted(&last), "{last:?}");
        (0..restarted).for_each(|at| group.crash(at));
        group.now.wall = wall(hours.1);
        (0..restarted).for_each(|at| group.start(at).unwrap());
        let passed = loop {
            group.run(Span::secs(2));
            last = acquire(group, "bob");
            if is_granted(&last) || group.now.mono.since(began) > Span::secs(60) {
                break group.now.mono.since(began);
            }
        };
        if passed < duration || !is_granted(&last) {
            faults.push(format!("{restarted} restarted: after {passed:?} {last:?}"));
        }
    }
    faults
}

#[test]
fn a_lease_lasts_its_time_although_the_clocks_are_set_forward() {
    let hours = (Some(1), Some(2));
    assert_eq!(faults::<Raft<Table>>(Request::Normal, hours), [""; 0]);
    for kind in [Request::Normal, Request::Critical] {
        assert_eq!(faults::<Hybrid<Table, TestKeys>>(kind, hours), [""; 0]);
    }
}

#[test]
fn a_lease_lasts_its_time_although_raft_members_get_wall_clocks() {
    assert_eq!(faults::<Raft<Table>>(Request::Normal, (None, Some(1))), [""; 0]);
}

#[test]
fn a_lease_lasts_its_time_although_hybrid_members_get_wall_clocks() {
    assert_eq!(faults::<Hybrid<Table, TestKeys>>(Request::Critical, (None, Some(1))), [""; 0]);
}
