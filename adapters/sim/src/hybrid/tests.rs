use super::group::HybridGroup;
use super::member::Request;
use super::*;
use crate::__private::few_or_all;
use crate::swarm::oracle::Verdict;
use quorate::council::Work;
use quorate::group::{Answer, Decree, OPERATOR};
use quorate::id::Members;

/// The member had false entries of a slow liar, and found a wrong digest after each of the other members.
#[test]
fn wrong_digests_within_one_turn_do_not_lengthen_the_turn_of_a_slow_liar() {
    assert_eq!(run_among(4_227, 7, Some(2), false).violation, None);
}

/// One message delay, in microseconds. Everything else takes no time.
const DELAY: u64 = 1_000;

/// A calm group of four that has committed some commands.
fn calm(seed: u64) -> Result<HybridGroup, Violation> {
    let mut group = HybridGroup::new(seed, 4, 0, false);
    (group.world.network.latency, group.world.disk) = (Delay::with_jitter(DELAY, 0), Delay::NONE);
    group.clients.add(1, 1);
    for at in 0..4 {
        group.start(at)?;
    }
    group.run(1_000_000)?;
    for _ in 0..5 {
        group.call(0)?;
        group.run(20_000)?;
    }
    Ok(group)
}

/// How many message delays pass from a client's critical request until `f + 1` members have answered it.
fn delays(group: &mut HybridGroup) -> Result<u64, Violation> {
    let start = group.world.now;
    group.call_critical(0);
    while group.clients.waits_for_critical() {
        group.run(DELAY)?;
    }
    // The members' answers take one more.
    Ok((group.world.now - start) / DELAY + 1)
}

#[test]
fn a_critical_command_takes_six_message_delays_with_and_without_a_leader() -> Verdict {
    for seed in 0..10 {
        let mut group = calm(seed)?;
        let first = delays(&mut group)?;
        assert!(first <= 6, "{first} message delays");
        group.run(1_000_000)?;
        let leads = |at: &usize| {
            let process = group.all[*at].process.as_ref();
            process.is_some_and(|it| it.group.replica().raft().leads())
        };
        let leader = (0..4).find(leads).expect("a leader");
        let council = &group.all[leader].process.as_ref().expect("it runs").council;
        if council.pbft().primary() != group.all[leader].slot {
            group.crash(leader);
            let without = delays(&mut group)?;
            assert!(without <= 6, "{without} message delays without a leader");
        }
    }
    Ok(())
}

#[test]
fn some_seeds_are_clean_and_reach_what_they_should() {
    let mut marks = Marks::default();
    for seed in 0..15 {
        let report = run(seed, None, false);
        assert!(report.violation.is_none(), "seed {seed}: {:?}", report.violation);
        marks.add(&report.marks);
    }
    assert!(marks.count(Mark::Misled) > 0 && marks.count(Mark::Compacted) > 0, "{}", marks.lines());
}

/// A liar stops the time, and this host passes no question about it on.
#[test]
fn a_member_that_has_missed_a_pause_and_cannot_ask_takes_part_again() {
    let report = super::run_among(2_892, 7, Some(2), false);
    assert!(report.violation.is_none(), "{:?}", report.violation);
}

#[test]
fn with_one_liar_too_many_the_guarantees_break() {
    let broken = (0..40).filter(|seed| run(*seed, Some(2), false).violation.is_some());
    let wanted = few_or_all(1, 6);
    assert_eq!(broken.take(wanted).count(), wanted, "of 40 seeds");
}

#[test]
fn a_power_cut_at_any_output_of_an_opening_loses_nothing() -> Verdict {
    for cut in 0..40 {
        for victim in 0..4 {
            let mut group = calm(cut)?;
            group.run(1_000_000)?;
            group.call_critical(0);
            // The member loses power after so many steps, before one of the outputs.
            group.run(cut / 8 * DELAY)?;
            group.all[victim].crashes_before = Some(cut as usize % 8);
            group.run(300_000)?;
            group.all[victim].crashes_before = None;
            group.start(victim)?;
            require_progress(&mut group)?;
        }
    }
    Ok(())
}

#[test]
fn a_state_that_is_too_large_to_store_ends_only_one_epoch() -> Verdict {
    let mut group = calm(1)?;
    group.largest_state = 200;
    for at in 0..4 {
        group.crash(at);
        group.start(at)?;
    }
    // More commands than half of the log takes.
    for _ in 0..300 {
        group.call(0)?;
        group.run(20_000)?;
    }
    let epoch = group.all[0].process.as_ref().map(|it| it.group.opening().epoch);
    assert_eq!(epoch, Some(1), "the members try once to shorten their logs");
    // That opening has no command, so members report only once the council has ordered the request (C28).
    assert!(delays(&mut group)? <= 9, "there is still room for critical commands");
    Ok(())
}

#[test]
fn members_are_not_changed_if_a_quorum_of_the_next_ones_would_be_new() -> Verdict {
    let mut group = calm(1)?;
    let all = Members::first(6);
    let [one_new, two_new] = [[3, 5], [2, 3]]
        .map(|[first, second]| all.without(Slot::new(first)).without(Slot::new(second)));
    let first = group.members;
    for (sequence, members, answer, result) in
        [(1, two_new, Answer::TooManyNew, first), (2, one_new, Answer::Noted, one_new)]
    {
        let work = Work::Command(Decree::Change { members });
        group.change = Some(Request { client: OPERATOR, sequence, work });
        group.ask_for_change();
        group.run(2_000_000)?;
        let council = &group.all[0].process.as_ref().expect("it runs").council;
        let given = council.answer(OPERATOR).filter(|it| it.sequence == sequence);
        assert_eq!(given.and_then(|it| it.response), Some(answer), "{members:?}");
        assert_eq!(group.members, result);
    }
    require_progress(&mut group)
}
