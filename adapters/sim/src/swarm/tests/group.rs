//! Tests of the simulated group: the checks of lease holders and fences, and the cases in which a
//! group need not recover.

use super::calm;
use crate::swarm::action::Act;
use crate::swarm::coverage::Mark;
use crate::swarm::edit::Edit;
use crate::swarm::faults::schedule::Schedule;
use crate::swarm::group::SimulatedGroup;
use crate::swarm::host::process::Came;
use crate::swarm::host::raft_only::RaftOnly;
use crate::swarm::hosted::{Hosted, Input, Said};
use crate::swarm::shrink::is_in_lane;
use crate::swarm::workload::Vault;
use quorate::Machine;
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::lease::{Fence, Name, Token, holder};
use quorate::raft::{Change, Message, Write};
use quorate::replica::{Header, Replica};
use quorate::time::{Instant, Span};

fn group() -> SimulatedGroup<RaftOnly> {
    let mut group = Schedule::<RaftOnly>::group_of(1, &calm());
    // Raft alone has no clients of its own.
    let other = Schedule::<Replica<Vault>>::group_of(1, &calm());
    group.processes = other.processes;
    group
}

fn scope() -> Name {
    Name::new("scope").expect("a short name")
}

const fn token(index: u64) -> Token {
    Token::new(Index::new(index))
}

/// The lanes of the two clients.
const CLIENTS: [u8; 2] = [3, 4];

#[test]
fn a_fence_that_disagrees_with_the_highest_token_is_detected() {
    let used = |admitted: Token, highest: Token, token: Token| {
        let mut group = group();
        let mut fence = Fence::new();
        fence.admit(admitted).expect("a new fence accepts every token");
        group.fences.insert(scope(), (fence, highest));
        group.processes[0].token = Some((scope(), token));
        group.use_resource(CLIENTS[0]).map_err(|violation| violation.oracle)
    };
    assert_eq!(used(token(5), token(5), token(4)), Ok(()));
    assert_eq!(used(token(5), token(5), token(5)), Ok(()));
    assert_eq!(
        used(Token::ZERO, token(5), token(4)),
        Err("LS3"),
        "the fence has lost the highest token"
    );
    assert_eq!(used(token(9), token(5), token(6)), Err("LS3"), "the fence rejects a newer token");
}

#[test]
fn a_holder_that_continues_after_its_lease_has_expired_is_detected() {
    let held = |until: u64, most: u64| {
        let [until, most] = [until, most].map(Instant::from_micros);
        let came = Came { held: Some((scope(), until, most)), ..Came::default() };
        let told = group().with_process(CLIENTS[0], |_, _| came);
        told.map_err(|violation| violation.oracle)
    };
    let far = u64::MAX / 2;
    // The guard time covers twice the offset, but not the millisecond that timestamps are rounded
    // by.
    assert_eq!(held(far - 1_000, far), Ok(()));
    assert_eq!(held(far - 999, far), Err("LS4"));
}

#[test]
fn a_holder_without_a_safety_margin_for_its_clock_is_detected() {
    let right = holder::Config::beside(crate::swarm::workload::LEASES.guard, Span::millis(250));
    let held_with = |config: holder::Config| {
        let options = super::Options { leasing: 100, ..calm() };
        let mut schedule = Schedule::<Replica<Vault>>::new(1, options);
        schedule.world.processes[0].holder = holder::Holder::new(config);
        schedule.run(u64::MAX, 3_000, |_| false).map_err(|violation| violation.oracle)
    };
    assert_eq!(held_with(right), Ok(()));
    assert_eq!(held_with(holder::Config { margin: Span::ZERO, ..right }), Err("LS4"));
    assert_eq!(held_with(holder::Config { drift_parts: 1_000_000, ..right }), Err("LS4"));
}

/// The first client holds the scope for ten seconds of its own clock.
fn held_by_the_first(group: &mut SimulatedGroup<RaftOnly>) {
    let at = group.now();
    let process = &mut group.processes[0];
    let now = process.clocks.show(at);
    let mut out = Vec::new();
    process.holder.step(now, holder::Input::Acquire, &mut out).expect("the client holds no lease");
    let holder::Output::AcquireNow { request } = out.remove(0) else {
        panic!("the holder requests the lease")
    };
    let granted = holder::Input::Granted { request, token: token(1), duration: Span::secs(10) };
    process.holder.step(now, granted, &mut out).expect("the holder has requested the lease");
    process.scope = Some(scope());
    assert!(process.believes(at, scope()));
}

#[test]
fn two_clients_that_hold_a_scope_at_the_same_time_are_detected() {
    let held_by_another = |name: Name, is_wild: bool| {
        let mut group = group();
        group.is_wild = is_wild;
        held_by_the_first(&mut group);
        let far = Instant::from_micros(u64::MAX / 2);
        let came = Came { held: Some((name, far, far.after(Span::secs(1)))), ..Came::default() };
        let told = group.with_process(CLIENTS[1], |_, _| came);
        told.map_err(|violation| violation.oracle)
    };
    let other = Name::new("other").expect("a short name");
    assert_eq!(held_by_another(scope(), false), Err("LS1"));
    assert_eq!(held_by_another(other, false), Ok(()));
    assert_eq!(held_by_another(scope(), true), Ok(()), "a monotonic clock was too fast");
}

#[test]
fn leases_may_overlap_only_if_the_monotonic_clock_of_a_member_is_too_fast() {
    let is_excused = |act: Act| {
        let mut schedule = Schedule::<Replica<Vault>>::new(1, calm());
        schedule.run(u64::MAX, 500, |_| false).expect("no violation");
        schedule.act(act, None, 0).expect("no violation");
        schedule.run(u64::MAX, 1_000, |_| false).expect("no violation");
        schedule.world.is_wild
    };
    const HOUR: i64 = 3_600_000_000;
    assert!(!is_excused(Act::Step(0, HOUR)));
    assert!(!is_excused(Act::Step(0, -HOUR)));
    assert!(!is_excused(Act::Freeze(0, true)));
    assert!(!is_excused(Act::Rate(0, 500_000)));
    assert!(!is_excused(Act::Rate(0, 1_002_000)));
    assert!(is_excused(Act::Rate(0, 1_100_000)));
}

#[test]
fn paused_processes_take_no_steps() {
    type Group = Replica<Vault>;
    let done_by = |asleep: &[usize]| {
        let options = super::Options { step_down: 100_000, tick: 20_000, load: 5_000, ..calm() };
        let mut schedule = Schedule::<Group>::new(1, options);
        schedule.run(u64::MAX, 500, |_| false).expect("no violation");
        asleep.iter().for_each(|lane| schedule.asleep[*lane] = u64::MAX);
        schedule.actions = Some(Vec::new());
        schedule.run(u64::MAX, 1_500, |_| false).expect("no violation");
        let actions = schedule.actions.unwrap_or_default();
        let of = |lane: u8| actions.iter().filter(|action| is_in_lane(&action.act, lane)).count();
        [of(0), of(CLIENTS[0])]
    };
    assert!(done_by(&[]).iter().all(|count| *count > 50));
    assert_eq!(done_by(&[0, usize::from(CLIENTS[0])]), [0, 0]);
}

/// Slow and unstable links between three members and two clients, one after another.
#[test]
fn slow_and_unstable_links_are_real_links_and_each_fault_ends() {
    let options = super::Options { clog: 10_000, flap: 10_000, ..calm() };
    let mut schedule = Schedule::<Replica<Vault>>::new(1, options);
    let mut most = 0;
    for _ in 0..400 {
        let until = schedule.now + 50_000;
        schedule.run(until, u64::MAX, |_| false).expect("no violation");
        schedule.wait_until(until);
        let lanes = schedule.lanes();
        for (from, to) in (0..lanes).flat_map(|from| (0..lanes).map(move |to| (from, to))) {
            let (slow, cuts) = (schedule.slow[from * lanes + to], schedule.cuts[from * lanes + to]);
            let is_a_link = from != to && (from < 3 || to < 3);
            assert!(is_a_link || slow == 0 && cuts == 0, "{from} to {to}");
            most = most.max(slow);
        }
    }
    assert!(most > 2 * schedule.options.timeout, "faults of one link overlap");
}

#[test]
fn members_that_are_isolated_one_by_one_reconnect_in_another_order() {
    let options = super::Options { swizzle: 2_000_000, members: 5, ..calm() };
    let mut schedule = Schedule::<Replica<Vault>>::new(1, options);
    let lanes = schedule.lanes();
    let alone = |schedule: &Schedule<Replica<Vault>>| {
        let cut = |slot: usize| (0..5).filter(|to| schedule.cuts[slot * lanes + to] > 0).count();
        (0..5).filter(|slot| cut(*slot) == 4).count()
    };
    let mut most = 0;
    while schedule.world.marks.count(Mark::Swizzled) < 5 {
        let until = schedule.now + 50_000;
        schedule.run(until, u64::MAX, |_| false).expect("no violation");
        schedule.wait_until(until);
        most = most.max(alone(&schedule));
    }
    assert!(most >= 2, "several members are isolated at the same time");
    assert!(schedule.settle().is_ok());
    assert_eq!(schedule.cuts.iter().sum::<u32>(), 0);
}

#[test]
fn a_group_can_recover_while_a_majority_is_left() {
    for members in 1..=7_usize {
        for lost in 0..=members {
            let options = super::Options { members: members as u64, ..calm() };
            let mut group = Schedule::<RaftOnly>::group_of(1, &options);
            group.members[..lost].iter_mut().for_each(|member| member.is_lost = true);
            let goes_on = group.recoverable(group.alive());
            assert_eq!(goes_on, 2 * (members - lost) > members, "{lost}/{members}");
        }
    }
}

fn set(slots: &[u8]) -> Members {
    slots.iter().copied().map(Slot::new).collect()
}

/// A group of five slots that has committed this change and left any joint configuration. The
/// members in `lost` are lost after that.
fn changed(change: Edit, lost: &[usize]) -> SimulatedGroup<RaftOnly> {
    let options = super::Options { members: 5, spare: 2, ..calm() };
    let mut schedule = Schedule::<RaftOnly>::new(1, options);
    schedule.run(u64::MAX, 2_000, |group| group.leader().is_some()).expect("no violation");
    for change in [change, Edit::Leave] {
        let until = schedule.now + 1_000_000;
        schedule.run(until, u64::MAX, |_| false).expect("no violation");
        let leader = schedule.world.leader().expect("all members are running") as u8;
        schedule.act(Act::Change(leader, change), None, leader).expect("no violation");
    }
    let until = schedule.now + 1_000_000;
    schedule.run(until, u64::MAX, |_| false).expect("no violation");
    let mut group = schedule.world;
    for slot in lost {
        (group.members[*slot].is_lost, group.members[*slot].machine) = (true, None);
    }
    group
}

#[test]
fn only_voters_count_towards_the_majority_that_can_recover() {
    let add = |slot| Some(Change::AddVoter(Slot::new(slot)));
    let remove = |slot| Some(Change::Remove(Slot::new(slot)));
    let goes_on = |change, lost: &[usize]| {
        let group = changed(change, lost);
        group.recoverable(group.alive())
    };
    let learner = Edit::Simple(Change::AddLearner(Slot::new(3)));
    assert!(goes_on(learner, &[0, 3]), "two of three voters are left");
    assert!(!goes_on(learner, &[0, 1]), "a learner has no vote");
    let five = Edit::Joint(true, [add(3), add(4), None]);
    assert!(goes_on(five, &[0, 1]), "three of five are left");
    assert!(!goes_on(five, &[0, 1, 2]));
    let moved = Edit::Joint(true, [remove(0), remove(1), add(3)]);
    assert!(goes_on(moved, &[0, 1]), "the removed members are not needed");
    assert!(!goes_on(moved, &[2, 3]), "a removed member has no vote");
}

#[test]
fn a_joint_configuration_needs_a_majority_of_both_halves_to_recover() {
    let add = |slot| Some(Change::AddVoter(Slot::new(slot)));
    let remove = |slot| Some(Change::Remove(Slot::new(slot)));
    let options = super::Options { members: 5, spare: 2, ..calm() };
    let mut schedule = Schedule::<RaftOnly>::new(1, options);
    schedule.run(u64::MAX, 2_000, |group| group.leader().is_some()).expect("no violation");
    let until = schedule.now + 1_000_000;
    schedule.run(until, u64::MAX, |_| false).expect("no violation");
    let leader = schedule.world.leader().expect("all members are running") as u8;
    let others: Vec<u8> = (0..3).filter(|slot| *slot != leader).collect();
    let joint = Edit::Joint(false, [remove(others[0]), add(3), add(4)]);
    schedule.act(Act::Change(leader, joint), None, leader).expect("no violation");
    let until = schedule.now + 1_000_000;
    schedule.run(until, u64::MAX, |_| false).expect("no violation");
    let goes_on = |slots: &[u8]| schedule.world.recoverable(set(slots));
    let (one, two) = (others[0], others[1]);
    assert!(goes_on(&[leader, two, 3]));
    assert!(goes_on(&[leader, one, 3, 4]), "a majority of both halves");
    assert!(!goes_on(&[leader, one, two]), "the new half has two of four");
    assert!(!goes_on(&[leader, 3, 4]), "the old half has one of three");
}

#[test]
fn members_whose_votes_are_needed_do_not_lose_their_disks() {
    let group = changed(Edit::Simple(Change::Remove(Slot::new(2))), &[]);
    assert!(!group.can_spare(0) && !group.can_spare(1), "two of two are needed");
    assert!(group.can_spare(2) && group.can_spare(3));
}

/// A member whose log has this number of runs with one entry each.
fn with_runs(group: &SimulatedGroup<RaftOnly>, count: u64) -> RaftOnly {
    let write = |n: u64| {
        let (first, last) = (Index::new(n), Index::new(n));
        (Write::Append { term: Term::new(n), first, last }, vec![n])
    };
    let ballot = (Write::Ballot { term: Term::new(count), vote: None }, Vec::new());
    let writes: Vec<_> = (1..=count).map(write).chain([ballot]).collect();
    RaftOnly::boot(&group.setup, Slot::new(1), 1, None, &writes).expect("the writes are valid")
}

#[test]
fn a_group_need_not_recover_if_all_eligible_members_are_out_of_runs() {
    let most = calm().runs;
    let excused = |runs: [u64; 3], core: &[u8]| {
        let mut group = group();
        for (slot, runs) in runs.into_iter().enumerate() {
            group.members[slot].machine = Some(with_runs(&group, runs));
        }
        group.out_of_runs(set(core))
    };
    assert!(!excused([0, 0, 0], &[0, 1, 2]));
    assert!(!excused([0, most - 1, 0], &[0, 1]), "there is room for one more");
    assert!(excused([most, most, most], &[0, 1, 2]));
    assert!(excused([0, most, most], &[0, 1, 2]), "the log of the only eligible member is too old");
    assert!(!excused([0, most, 0], &[0, 1, 2]), "the others form a majority without it");
    assert!(excused([0, most, 0], &[0, 1]), "its vote is needed, and its log is newer");
    assert!(!excused([0, most, 0], &[0, 2]), "it is not one of these members");
    assert!(!excused([0, 0, 0], &[0]), "a majority is missing, not room");
}

#[test]
fn a_full_log_prevents_recovery_only_on_members_that_do_not_know_the_founders() {
    let excused = |entries: u64, informed: bool, core: &[u8]| {
        let mut group = group();
        group.setup.informed = informed;
        for slot in 0..3 {
            // The last member joins. The others founded the group.
            group.setup.founders = 2 + u8::from(slot < 2);
            let (term, first, last) = (Term::new(1), Index::new(1), Index::new(entries));
            let writes: &[_] = match (slot, entries) {
                (2, 1..) => &[(Write::Append { term, first, last }, (1..=entries).collect())],
                _ => &[],
            };
            let slot = Slot::new(slot);
            let machine =
                RaftOnly::boot(&group.setup, slot, 1, None, writes).expect("the writes are valid");
            group.members[slot.position()].machine = Some(machine);
        }
        group.uninformed(set(core))
    };
    let limits = group().setup.limits;
    let full = (limits.entries - limits.runs + 1) as u64;
    assert!(excused(full, false, &[0, 2]), "one of the two remaining voters has a full log");
    assert!(!excused(full, true, &[0, 2]), "it can compact its log");
    assert!(!excused(full - limits.runs as u64, false, &[0, 2]), "there is room");
    assert!(!excused(full, false, &[0, 1, 2]), "the others form a majority without it");
    assert!(!excused(full, false, &[0, 1]), "it is not one of these members");
}

#[test]
fn a_member_that_can_compact_its_log_is_not_out_of_runs() {
    let mut group = group();
    let most = calm().runs;
    let machine = with_runs(&group, most);
    group.members[1].machine = Some(machine);
    assert!(group.out_of_runs(set(&[0, 1])));

    // The member learns that the first run is committed.
    let mut machine = with_runs(&group, most);
    let (term, prev) = (Term::new(most), EntryId::new(Term::new(most), Index::new(most)));
    let message =
        Message::Append { term, prev, entries: term, count: 0, commit: Index::new(1), round: 1 };
    let header = Header { message, early: false, bare: false };
    let now = group.members[1].clocks.show(0);
    let mut said = Said { most: machine.max_outputs(), ..Said::default() };
    let from = Slot::new(0);
    machine
        .step(now, Input::Message { from, header, entries: &[], chunk: &[] }, &mut said)
        .expect("a message is never refused");
    assert_eq!(machine.raft().commit(), Index::new(1));
    group.members[1].machine = Some(machine);
    assert!(!group.out_of_runs(set(&[0, 1])), "it can compact its log");
}
