//! The second release of a state machine, and its first bug.

use super::shop::{Release, select_release};
use super::*;
use quorate::__private::sandbox::Disk;
use quorate::id::NodeId;
use quorate::member::client::Refusal;
use quorate::member::{Input, Output, RecoverError, Stop};
use quorate::rules::{Policy, RulesNumber};

const NORMAL: fn(Command) -> Request<Command> = Request::Normal;
const CRITICAL: fn(Command) -> Request<Command> = Request::Critical;
const TOO_NEW: Outcome<u64> = Outcome::Refused(Refusal::TooNew);

/// Four members with the first release, which have had the time to raise their rules.
fn first_release<M: ShopMode>(policy: Policy) -> Sandbox<M> {
    let config = Sandbox::<M>::config(4).with_limits(SMALL).with_upgrades(policy);
    let mut group = Sandbox::<M>::new(&config, Shop::default(), 1).unwrap();
    group.select_release = select_release;
    (0..4).for_each(|at| restart(&mut group, at, Release::First));
    assert_eq!(stock(&mut group, 0), Outcome::Done(0));
    group.run(Span::secs(1));
    group
}

fn restart(group: &mut Sandbox<impl ShopMode>, at: usize, release: Release) {
    group.hosts[at].release = release as u32;
    group.start(at).unwrap();
}

/// Restarts these members one by one.
fn roll_out(group: &mut Sandbox<impl ShopMode>, places: &[usize], release: Release) {
    for &at in places {
        restart(group, at, release);
        group.run(Span::secs(2));
    }
}

/// Lets another member than this one lead.
fn depose(group: &mut Sandbox<impl ShopMode>, at: usize) {
    let sides = std::mem::take(&mut group.hosts[at].sides);
    group.run(Span::secs(3));
    group.hosts[at].sides = sides;
    group.run(Span::secs(3));
    assert_ne!(leader(group), at);
}

/// The stock that a linearizable read shows, if the member serves one.
fn read(group: &mut Sandbox<impl ShopMode>, at: usize) -> Option<u64> {
    group.hosts[at].told.clear();
    group.step(at, Input::Read(1)).ok()?;
    let is_served = |it: &Sandbox<_>| it.hosts[at].told.contains(&Output::Readable(1));
    group.run_until(Span::secs(2), is_served).then(|| member(group, at).state().figures()[0])
}

fn versions(group: &Sandbox<impl ShopMode>) -> Vec<u32> {
    group.members().map(Member::group_version).collect()
}

fn raises_its_rules_unless_one_member_keeps_them<M: ShopMode>() {
    let group = &mut first_release::<M>(Policy::Keep);
    group.config = group.config.clone().with_upgrades(Policy::Raise);
    roll_out(group, &[0, 1, 2], Release::First);
    assert!(group.members().all(|it| it.rules_number().number() == 7));
    assert!(group.members().all(|it| it.upgrade_held_by().eq([NodeId::new(4)])));

    roll_out(group, &[3], Release::First);
    assert!(group.members().all(|it| it.rules_number() == RulesNumber::NEWEST));
    assert!(group.members().all(|it| it.upgrade_held_by().next().is_none()));

    // The number outlasts snapshots and restarts, without another agreement.
    (0..300).for_each(|_| _ = stock(group, 1));
    group.config = group.config.clone().with_upgrades(Policy::Keep);
    restart_all(group);
    assert_reaches(group, 4, [300, 0, 0]);
    assert!(group.members().all(|it| it.rules_number() == RulesNumber::NEWEST));
}

#[test]
fn a_group_raises_its_rules_unless_one_member_keeps_them() {
    raises_its_rules_unless_one_member_keeps_them::<Plain>();
    raises_its_rules_unless_one_member_keeps_them::<Full>();
}

fn takes_a_new_command_only_once_all_know_it<M: ShopMode>(class: fn(Command) -> Request<Command>) {
    let group = &mut first_release::<M>(Policy::Raise);
    let bonus = class(Command::Bonus(100));
    assert_eq!(group.ask(1, &bonus), Ok(Outcome::Refused(Refusal::Invalid)));

    roll_out(group, &[0, 1, 2], Release::Second);
    depose(group, 3);
    assert_eq!(group.ask(1, &bonus), Ok(TOO_NEW));
    assert!(member(group, 0).upgrade_held_by().eq([NodeId::new(4)]));

    // One member returns to the first release before the last one gets the second.
    roll_out(group, &[1], Release::First);
    roll_out(group, &[3], Release::Second);
    assert_eq!(versions(group), [1; 4]);

    // No refused command takes effect.
    roll_out(group, &[1], Release::Second);
    assert_eq!(group.ask(1, &bonus), Ok(Outcome::Done(100)));
    group.run(Span::secs(1));
    assert_eq!(versions(group), [2; 4]);
    assert_eq!([0, 1, 2, 3].map(|at| read(group, at)), [Some(100); 4]);
    assert!(group.members().all(|it| it.state().version == 2));
}

#[test]
fn a_group_takes_a_new_command_only_once_all_members_know_it() {
    takes_a_new_command_only_once_all_know_it::<Plain>(NORMAL);
    takes_a_new_command_only_once_all_know_it::<Full>(NORMAL);
    takes_a_new_command_only_once_all_know_it::<Full>(CRITICAL);
}

fn takes_a_new_command_at_once<M: ShopMode>(class: fn(Command) -> Request<Command>) {
    let group = &mut Sandbox::<M>::new(&Sandbox::<M>::config(4), Shop::default(), 1).unwrap();
    group.select_release = select_release;
    (0..4).for_each(|at| restart(group, at, Release::Second));
    assert_eq!(group.ask(1, &class(Command::Bonus(100))), Ok(Outcome::Done(100)));
}

/// Every group begins with version 1.
#[test]
fn the_first_command_of_a_new_group_waits_for_its_version() {
    takes_a_new_command_at_once::<Plain>(NORMAL);
    takes_a_new_command_at_once::<Full>(NORMAL);
    takes_a_new_command_at_once::<Full>(CRITICAL);
}

/// The last member stops, and goes on with the second release.
fn assert_stops_until_its_upgrade(group: &mut Sandbox<impl ShopMode>, why: Stop, stock: u64) {
    group.run(Span::secs(5));
    assert_eq!(member(group, 3).status(), Status::Stopped(why));
    assert_eq!(read(group, 3), None);
    assert!(!group.hosts[3].told.iter().any(|it| matches!(it, Output::Orphaned(_))));
    restart(group, 3, Release::Second);
    assert_reaches(group, 4, [stock, 0, 0]);
}

fn skips_no_undeclared_command<M: ShopMode>() {
    let group = &mut first_release::<M>(Policy::Raise);
    roll_out(group, &[0, 1, 2], Release::Undeclared);
    depose(group, 3);
    assert_eq!(group.ask(1, &NORMAL(Command::Bonus(100))), Ok(Outcome::Done(100)));
    assert_eq!(read(group, 3), None);
    // A hybrid member takes the word of no leader. It gets the command once an opening covers that.
    let _ = group.ask(1, &CRITICAL(Command::Stock(0)));
    assert_stops_until_its_upgrade(group, Stop::OlderProgram, 100);
}

#[test]
fn a_member_stops_before_a_normal_command_that_a_release_has_not_declared() {
    skips_no_undeclared_command::<Plain>();
    skips_no_undeclared_command::<Full>();
}

fn stops_when_its_state_fails<M: ShopMode>() {
    let group = &mut first_release::<M>(Policy::Raise);
    roll_out(group, &[0, 1, 2], Release::Second);
    depose(group, 3);
    assert_eq!(group.ask(1, &NORMAL(Command::Risky(100))), Ok(Outcome::Done(100)));
    assert_stops_until_its_upgrade(group, Stop::StateFailed, 100);
}

#[test]
fn a_member_stops_when_its_state_fails() {
    stops_when_its_state_fails::<Plain>();
    stops_when_its_state_fails::<Full>();
}

/// The members that fail are restarted with the same program, more often than the log has room for terms.
fn outlasts_a_loop_of_restarts<M: ShopMode>(failing: usize) {
    let group = &mut first_release::<M>(Policy::Raise);
    (failing..4).for_each(|at| roll_out(group, &[at], Release::Second));
    let _ = group.ask(1, &NORMAL(Command::Risky(100)));
    for _ in 0..4 * SMALL.runs {
        for at in 0..failing {
            if matches!(member(group, at).status(), Status::Stopped(_)) {
                restart(group, at, Release::First);
            }
        }
        group.run(Span::secs(3));
    }
    roll_out(group, &[0, 1, 2, 3], Release::Second);
    group.run(Span::secs(10));
    assert_eq!(stock(group, 1), Outcome::Done(101), "{failing} members have failed");
}

#[test]
fn a_group_goes_on_after_its_stopped_members_were_restarted_in_a_loop() {
    for failing in 2..=4 {
        outlasts_a_loop_of_restarts::<Plain>(failing);
        outlasts_a_loop_of_restarts::<Full>(failing);
    }
}

/// A host may reset its board, or end its process with writes in a queue, as soon as it hears of the stop.
#[test]
fn a_group_goes_on_after_its_hosts_lost_their_caches_at_each_stop() {
    let group = &mut first_release::<Plain>(Policy::Raise);
    let stopped = |it: &Sandbox<Plain>| {
        (0..4).find(|at| matches!(member(it, *at).status(), Status::Stopped(_)))
    };
    begin(group, 1, &NORMAL(Command::Risky(100)));
    for _ in 0..16 * SMALL.runs {
        group.run_until(Span::secs(1), |it| stopped(it).is_some());
        while let Some(at) = stopped(group) {
            let durable = group.hosts[at].disk.durable.clone();
            group.crash(at);
            group.hosts[at].disk.durable = durable;
            restart(group, at, Release::First);
        }
    }
    roll_out(group, &[0, 1, 2, 3], Release::Second);
    group.run(Span::secs(10));
    assert_eq!(stock(group, 1), Outcome::Done(101));
}

#[test]
fn a_raft_member_whose_state_has_failed_stops_before_it_votes_again() {
    let group = &mut first_release::<Plain>(Policy::Raise);
    let _ = group.ask(1, &NORMAL(Command::Risky(100)));
    let has_leader = |it: &Sandbox<Plain>| {
        it.members().any(|it| it.status() == Status::Running && it.leader().is_some())
    };
    for nth in 0..4 {
        (0..4).for_each(|at| restart(group, at, Release::First));
        assert!(!group.run_until(Span::secs(3), has_leader), "an election after start {nth}");
    }
}

/// The last member is down with the first release. `commands` follow the raise.
fn is_forced_by<M: ShopMode>(needed: usize, commands: u64) {
    let group = &mut first_release::<M>(Policy::Raise);
    group.crash(3);
    roll_out(group, &[0, 1, 2], Release::Second);
    group.config = group.config.clone().with_upgrades(Policy::Force);
    for at in 0..needed {
        assert_eq!(versions(group), [1; 3]);
        roll_out(group, &[at], Release::Second);
        group.run(Span::secs(3));
    }
    assert_eq!(versions(group), [2; 3]);
    (0..commands).for_each(|_| _ = stock(group, 1));
    restart(group, 3, Release::First);
    assert_stops_until_its_upgrade(group, Stop::OlderProgram, commands);
}

#[test]
fn one_member_forces_a_raise_and_among_liars_two_do() {
    // With more commands, the last member gets a snapshot in the place of the raise.
    for commands in [0, 600] {
        is_forced_by::<Plain>(1, commands);
        is_forced_by::<Full>(2, commands);
    }
}

#[test]
fn the_first_release_refuses_a_snapshot_of_the_second_version() {
    let group = &mut first_release::<Plain>(Policy::Raise);
    roll_out(group, &[0, 1, 2, 3], Release::Second);
    (0..300).for_each(|_| _ = stock(group, 1));
    group.hosts[0].release = Release::First as u32;
    assert_eq!(group.start(0), Err(RecoverError::Unreadable));
}

#[test]
fn a_node_that_joins_with_the_first_release_goes_on_with_the_second() {
    let group = &mut first_release::<Plain>(Policy::Raise);
    roll_out(group, &[0, 1, 2, 3], Release::Second);
    (0..300).for_each(|_| _ = stock(group, 1));
    let at = group.add_host(NodeId::new(5), Disk::default()).unwrap();
    restart(group, at, Release::First);
    // The snapshot that it cannot read has it among the members.
    group.run_until(Span::secs(5), |it| member(it, at).status() == Status::Running);
    group.hosts[at].sides = 0;
    (0..300).for_each(|_| _ = stock(group, 0));
    group.hosts[at].sides = 1;
    group.run(Span::secs(5));
    assert_eq!(member(group, at).status(), Status::Stopped(Stop::OlderProgram));
    restart(group, at, Release::Second);
    assert_reaches(group, 5, [300, 0, 0]);
}

#[test]
fn a_member_stops_when_its_state_fails_without_a_quorum() {
    let group = &mut first_release::<Full>(Policy::Raise);
    (0..4).for_each(|at| group.hosts[at].sides = 1 << at);
    group.run(Span::secs(5));
    assert_eq!(group.ask(1, &Request::Anyway(Command::Risky(1))), Ok(Outcome::Unknown));
    assert!(group.members().any(|it| it.status() == Status::Stopped(Stop::StateFailed)));
}

#[test]
fn a_distant_member_does_not_hold_the_version_back() {
    let group = &mut first_release::<Plain>(Policy::Raise);
    let distant = (leader(group) + 1) % 4;
    group.hosts[distant].link.latency = Span::millis(90);
    roll_out(group, &[0, 1, 2, 3], Release::Second);
    group.run(Span::secs(5));
    assert_eq!(versions(group), [2; 4]);
}

#[test]
fn a_command_is_skipped_as_it_was_released_while_the_group_has_rules_7() {
    let group = &mut first_release::<Plain>(Policy::Keep);
    roll_out(group, &[0, 1, 2], Release::Undeclared);
    depose(group, 3);
    assert_eq!(group.ask(1, &NORMAL(Command::Bonus(100))), Ok(Outcome::Done(100)));
    assert_eq!(stock(group, 1), Outcome::Done(101));
    assert_eq!(read(group, 3), Some(1));
}
