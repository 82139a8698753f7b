//! Groups that an operator founds, in every mode.

use super::*;
use quorate::__private::sandbox::Disk;
use quorate::id::NodeId;
use quorate::member::{Input, NotFounded, Output, Stop};

fn waiting<M: ShopMode>(founders: u64, seed: u64) -> Sandbox<M> {
    let config = Sandbox::<M>::config(founders).with_limits(SMALL).with_explicit_founding();
    Sandbox::new(&config, Shop::default(), seed).unwrap()
}

fn outcome(group: &Sandbox<impl ShopMode>, at: usize) -> Option<Result<(), NotFounded>> {
    group.hosts[at].told.iter().find_map(|it| match it {
        Output::Founded(outcome) => Some(*outcome),
        _ => None,
    })
}

#[track_caller]
fn found(group: &mut Sandbox<impl ShopMode>, at: usize) -> Result<(), NotFounded> {
    group.hosts[at].told.clear();
    group.step(at, Input::Found).unwrap();
    group.run_until(Span::secs(4), |it| outcome(it, at).is_some());
    outcome(group, at).unwrap()
}

fn erase(group: &mut Sandbox<impl ShopMode>, at: usize) {
    group.hosts[at].disk = Disk::default();
    group.start(at).unwrap();
}

#[track_caller]
fn assert_all_wait(group: &mut Sandbox<impl ShopMode>) {
    group.run(Span::secs(20));
    assert!(group.members().all(|it| it.status() == Status::Waiting && it.leader().is_none()));
    assert!(group.flights.is_empty());
}

fn life_of_a_group<M: ShopMode>(founders: u64) {
    let group = &mut waiting::<M>(founders, 1);
    assert_all_wait(group);
    restart_all(group);
    assert_all_wait(group);
    assert_eq!(found(group, 0), Ok(()));
    assert_eq!(stock(group, 5), Outcome::Done(5));
    assert_eq!(found(group, 0), Err(NotFounded::Exists));
    restart_all(group);
    assert_eq!(stock(group, 1), Outcome::Done(6));
    group.hosts.iter_mut().for_each(|it| it.kill());
    group.run(Span::secs(1));
    (0..group.hosts.len()).for_each(|at| erase(group, at));
    assert_all_wait(group);
}

#[test]
fn only_the_act_founds_a_group_and_only_once() {
    life_of_a_group::<Plain>(1);
    life_of_a_group::<Plain>(3);
    life_of_a_group::<Merging<Plain>>(2);
    life_of_a_group::<Full>(4);
}

#[test]
fn the_act_needs_every_founder() {
    let group = &mut waiting::<Full>(4, 1);
    group.crash(2);
    assert_eq!(found(group, 1), Err(NotFounded::Silent(NodeId::new(3))));
    group.start(2).unwrap();
    assert_all_wait(group);
    assert_eq!(found(group, 3), Ok(()));
}

fn act_that_is_cut_off<M: ShopMode>(founders: u64) {
    for millis in (0..150).step_by(5) {
        let group = &mut waiting::<M>(founders, millis);
        group.faults = LOSSY;
        group.step(0, Input::Found).unwrap();
        group.run(Span::millis(millis));
        restart_all(group);
        let again = found(group, 1);
        assert!(matches!(again, Ok(()) | Err(NotFounded::Exists)), "after {millis} ms: {again:?}");
        assert_eq!(stock(group, 5), Outcome::Done(5), "after {millis} ms");
    }
}

#[test]
fn a_second_act_completes_one_that_a_power_failure_has_cut_off() {
    act_that_is_cut_off::<Plain>(3);
    act_that_is_cut_off::<Full>(4);
}

#[test]
fn an_erased_majority_founds_nothing_even_if_the_operator_asks() {
    let group = &mut waiting::<Plain>(3, 1);
    assert_eq!(found(group, 0), Ok(()));
    assert_eq!(stock(group, 5), Outcome::Done(5));
    group.hosts.iter_mut().for_each(|it| it.kill());
    group.run(Span::secs(1));
    [1, 2].into_iter().for_each(|at| erase(group, at));
    assert_eq!(found(group, 1), Err(NotFounded::Silent(NodeId::new(1))));
    assert_all_wait(group);
    group.start(0).unwrap();
    assert!(matches!(found(group, 1), Err(NotFounded::LostDisk(_))));
    group.run(Span::secs(1));
    assert_eq!(member(group, 2).status(), Status::Stopped(Stop::FoundedWithout));
}

#[test]
fn an_only_founder_that_is_erased_founds_no_second_group_behind_a_cut() {
    let group = &mut waiting::<Plain>(1, 1);
    assert_eq!(found(group, 0), Ok(()));
    for id in [2, 3] {
        group.add_host(NodeId::new(id), Disk::default()).unwrap();
    }
    assert!(group.run_until(Span::secs(30), |it| it.members().all(|it| it.voters().count() == 3)));
    assert_eq!(found(group, 1), Err(NotFounded::NotExplicit));
    group.hosts[0].sides = 2;
    erase(group, 0);
    group.run(Span::secs(60));
    assert_eq!(member(group, 0).status(), Status::Waiting);
}

#[test]
fn a_group_that_has_founded_itself_can_take_the_option() {
    let group = &mut founded::<Plain>(3, 1);
    assert_eq!(found(group, 0), Err(NotFounded::NotExplicit));
    group.config = group.config.clone().with_explicit_founding();
    restart_all(group);
    assert_eq!(stock(group, 5), Outcome::Done(5));
    assert_eq!(found(group, 0), Err(NotFounded::Exists));
}

#[test]
fn files_that_have_not_taken_part_wait_once_they_get_the_option() {
    let config = Sandbox::<Plain>::config(1).with_limits(SMALL);
    let group = &mut Sandbox::<Plain>::new(&config, Shop::default(), 1).unwrap();
    group.run(Span::millis(100));
    group.config = config.with_explicit_founding();
    restart_all(group);
    assert_all_wait(group);
}

#[test]
fn acts_at_all_founders_at_once_report_no_failure_but_that_the_group_exists() {
    for seed in 0..12 {
        let group = &mut waiting::<Plain>(3, seed);
        group.run(Span::secs(1));
        for at in 0..3 {
            group.step(at, Input::Found).unwrap();
            group.run(Span::millis(seed));
        }
        assert_eq!(stock(group, 5), Outcome::Done(5));
        for at in 0..3 {
            let outcome = outcome(group, at);
            assert!(
                matches!(outcome, Some(Ok(()) | Err(NotFounded::Exists))),
                "seed {seed}: {outcome:?}"
            );
        }
    }
}

#[test]
fn an_act_ends_although_the_first_sync_hangs() {
    let group = &mut waiting::<Plain>(1, 1);
    group.hosts[0].hangs = true;
    assert_eq!(found(group, 0), Err(NotFounded::Silent(NodeId::new(1))));
}
