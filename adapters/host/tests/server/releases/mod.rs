//! An application's second release and its first bug, on every kind of node.

mod customer;
mod programs;
mod shop;

use customer::{Customer, SILENCE};
use programs::Setup::{self, Cluster, Council, Database, Databases, Hybrid, HybridCluster, Raft};
use programs::run_as;
use quorate::StateMachine as _;
use quorate::id::{Index, NodeId};
use quorate::raft::Message;
use quorate::rules::RulesNumber;
use quorate_host::__private::raise_version;
use quorate_host::service::application::{Command, Hosted, Response};
use quorate_host::wire::frame;
use quorate_host::wire::protocol::MemberMessage;
use quorate_kit::simulated::hybrid_cluster::group;
use quorate_kit::simulated::{GROUP, Parts as _, config_of};
use shop::Order::{Add, Arm, Nothing, Refund, Risky, Tag, Visit};
use shop::{APPLIED, Flaw, New, Program};

const ALL: &[Setup] = &[Raft, Hybrid, Council, Cluster, HybridCluster, Database, Databases];
const SIGNING: &[Setup] = &[Hybrid, Council, HybridCluster];
const FIRST: Program = (1, Flaw::None);

fn on(setups: &[Setup], test: impl Fn(Setup) + std::panic::RefUnwindSafe) {
    let fails = |setup: &&Setup| {
        println!("{setup:?}");
        std::panic::catch_unwind(|| test(**setup)).is_err()
    };
    let failed = Vec::from_iter(setups.iter().filter(fails));
    assert!(failed.is_empty(), "{failed:?}");
}

/// A group of version 1 with the total 1.
fn used(setup: Setup, programs: [Program; 4]) -> Customer {
    let mut it = Customer::of(setup, programs);
    it.world.pass(3_000);
    assert_eq!(it.submit(Add), Ok(1));
    it
}

#[test]
fn the_version_rises_with_the_last_node_and_old_entries_keep_their_results() {
    on(ALL, |setup| {
        let mut it = used(setup, [FIRST; 4]);
        for id in 1..=3 {
            it.run([id], 2);
            assert_eq!(it.submit(Add), Ok(1 + u64::from(id)));
        }
        let names = ["", "_known", &format!("_held_by_{}", it.name(4))]
            .map(|it| format!("application_version{it}"));
        assert_eq!(names.each_ref().map(|name| it.figure(1, name)), [1, 2, 1]);
        it.world.kill(4);
        it.world.pass(3_000);
        let why = it.submit(Refund(New)).unwrap_err();
        assert!(why.contains("needs version 2") || setup == Council, "{why}");
        it.sign(Refund(New)).unwrap_err();
        assert_eq!(it.said(1, "needs version 2").len(), usize::from(SIGNING.contains(&setup)));
        assert_eq!(it.sign(Add), Ok(5));
        it.run([4], 2);
        assert_eq!(names.each_ref().map(|name| it.figure(1, name)), [2, 2, 0]);
        assert_eq!(
            [it.submit(Add), it.submit(Refund(New)), it.sign(Refund(New))],
            [7, 1_007, 2_007].map(Ok)
        );
        it.agree_on(2_007);
        it.run(1..=4, 2);
        it.agree_on(2_007);
        if run_as(&mut it.world, 1, FIRST).is_ok() {
            it.world.pass(3_000);
            it.world[1].failure();
        }
        it.run(1..=4, 3);
        assert_eq!(it.submit(Add), Ok(2_010));
        it.agree_on(2_010);
    });
}

#[test]
fn snapshots_pass_between_releases_and_a_node_can_go_back_before_the_raise() {
    on(ALL, |setup| {
        let mut it = used(setup, [FIRST; 4]);
        // Collections without an order must raise no alarm, and hinder no checkpoint.
        it.submit(Tag).unwrap();
        it.world.kill(4);
        it.run(1..=3, 3);
        assert_eq!(it.submit(Add), Ok(2));
        it.fill();
        it.run([1, 4], 1);
        it.agree_on(2);
        it.run([1, 4], 3);
        it.world.kill(2);
        assert_eq!([it.submit(Add), it.submit(Refund(New))], [5, 1_005].map(Ok));
        it.fill();
        it.run(1..=4, 3);
        it.agree_on(1_005);
    });
}

#[test]
fn a_new_group_never_has_the_rules_of_an_earlier_version() {
    for (late, setups) in [(0, ALL), (5_100, &[Raft, Hybrid, Council])] {
        on(setups, |setup| {
            let mut it = Customer::new(setup);
            for id in 1..=4 {
                run_as(&mut it.world, id, (2, Flaw::None)).unwrap();
                it.world.pass(if id == 4 { late / 8 } else { late });
            }
            it.create(1, 1);
            assert_eq!(if late == 0 { it.sign(Add) } else { it.submit(Add) }, Ok(2));
            if it.kind().has_many() {
                it.world.kill(4);
                it.run(1..=3, 2);
                it.create(2, 2);
                it.group = group(2);
                assert_eq!(it.submit(Add), Ok(2));
            }
        });
    }
}

#[test]
fn a_group_takes_the_lowest_version_of_its_programs_and_no_client_raises_it() {
    on(&[Raft, Hybrid, Council, Databases], |setup| {
        let mut it = Customer::of(setup, [3, 3, 3, 2].map(|it| (it, Flaw::None)));
        assert_eq!(it.submit(Add), Ok(2));
        it.world.kill(4);
        it.command(&raise_version(RulesNumber::NEWEST, 3), true).unwrap_err();
        assert_eq!(it.submit(Add), Ok(4));
        it.run([4], 2);
        it.agree_on(4);
    });
}

#[test]
fn an_old_program_that_returns_around_the_raise_applies_nothing_by_the_wrong_rules() {
    on(&[Hybrid, Cluster, Database], |setup| {
        for millis in [400, 1_000] {
            let mut it = used(setup, [2, 2, 2, 1].map(|it| (it, Flaw::None)));
            run_as(&mut it.world, 4, (2, Flaw::None)).unwrap();
            it.world.pass(millis);
            let _ = run_as(&mut it.world, 4, FIRST);
            it.world.pass(3_000);
            let total = it.submit(Add).unwrap();
            it.world.pass(500);
            assert!(APPLIED.take().iter().all(|it| [1, total].contains(&it.2)));
            it.run([4], 2);
            it.agree_on(total);
        }
    });
}

#[test]
fn changes_without_a_quorum_outlast_an_upgrade_and_a_panic() {
    on(&[Raft, Hybrid, Cluster], |setup| {
        let mut it = used(setup, [(1, Flaw::Panics); 4]);
        for (version, total) in [(2, 2), (3, 3)] {
            it.world.cut(4, 1..=3);
            it.world.pass(5_000);
            it.anyway(4, Nothing);
            it.world.pass(3_000);
            if version == 2 {
                assert!(it.anyway(4, Risky).unwrap().unwrap_err().contains("panicked"));
            }
            assert_eq!(it.anyway(4, Visit), Some(Ok(total)));
            it.run(1..=4, version);
            it.world.cuts.clear();
            it.world.pass(8_000);
            it.agree_on(total);
        }
    });
}

#[test]
fn a_query_that_panics_fails_alone() {
    on(ALL, |setup| {
        let mut it = used(setup, [FIRST; 4]);
        assert!(it.read(true).unwrap_err().contains("panicked"));
        assert_eq!(it.read(false), Ok(1));
        it.agree_on(1);
    });
}

fn stops_only_its_group(setup: Setup, flaw: Flaw, is_signed: bool) {
    let mut it = used(setup, [(1, flaw); 4]);
    assert_eq!(it.command(&Command::Own(Risky), is_signed), Err(SILENCE.to_owned()));
    let id = (1..=4).find(|id| !it.said(*id, "out of stock").is_empty()).unwrap();
    let words = "group 1 has stopped on this node: the application has panicked at entry";
    assert_eq!(it.said(id, words).len(), 1);
    assert_eq!(it.read(false), Err(SILENCE.to_owned()));
    if it.kind().has_many() {
        assert_eq!(it.figure(id, "groups_stopped"), 1);
        (1..=4).for_each(|id| run_as(&mut it.world, id, (1, flaw)).unwrap());
        it.world.pass(5_000);
        assert!((1..=4).any(|id| !it.said(id, words).is_empty()));
        it.group = group(2);
        it.agree_on(0);
        it.group = group(1);
    }
    it.run(1..=4, 1);
    it.agree_on(2);
}

#[test]
fn a_command_that_panics_stops_only_its_group_until_a_program_can_apply_it() {
    on(ALL, |setup| stops_only_its_group(setup, Flaw::Panics, false));
}

#[test]
fn a_critical_command_that_panics_does_the_same() {
    stops_only_its_group(Hybrid, Flaw::Panics, true);
}

#[test]
fn a_panic_in_due_does_the_same() {
    on(&[Cluster, Databases], |setup| stops_only_its_group(setup, Flaw::PanicsInDue, false));
}

#[test]
fn a_group_goes_on_without_the_one_node_that_panics() {
    on(ALL, |setup| {
        let mut it = used(setup, [FIRST; 4]);
        let id = it.leader();
        shop::PROGRAMS.with_borrow_mut(|it| it.insert(id, (1, Flaw::Panics)));
        assert_eq!([it.submit(Risky), it.sign(Add), it.read(false)], [2, 3, 3].map(Ok));
        assert_eq!(it.said(id, "out of stock").len(), 1);
        it.run([id], 1);
        it.agree_on(3);
    });
}

fn is_noticed(setup: Setup, flaw: Flaw, what: &str) {
    let mut it = used(setup, [FIRST, FIRST, FIRST, (1, flaw)]);
    it.world.pass(3_000);
    let equal = APPLIED.take()[0].1;
    it.submit(Risky).unwrap();
    it.world.pass(4_000);
    let entry = APPLIED.take().iter().max().unwrap().1;
    assert_eq!([1, 2, 3].map(|id| it.said(id, what).len()), [1; 3]);
    let range = |it: &mut Customer, id, peer| {
        ["group", "first_entry", "last_entry"]
            .map(|name| it.figure(id, &format!("mismatch_{name}_{}", it.name(peer))))
    };
    let found = [1, equal + 1, entry];
    assert_eq!(
        [(1, 4), (4, 2), (1, 2)].map(|(id, peer)| range(&mut it, id, peer)),
        [found, found, [0; 3]]
    );
    it.submit(Add).unwrap();
    it.world.pass(4_000);
    assert_eq!((range(&mut it, 1, 4), it.said(1, what).len()), (found, 1));
    // A mended program replays the log. A database keeps its state.
    it.run([4], 1);
    it.submit(Add).unwrap();
    it.world.pass(4_000);
    let stays = flaw == Flaw::OtherState && matches!(setup, Database | Databases);
    assert_eq!(range(&mut it, 1, 4)[0], u64::from(stays));
}

#[test]
fn other_responses_are_shown_until_the_node_is_mended() {
    on(&[Raft, Council, Databases], |setup| {
        is_noticed(setup, Flaw::OtherResponse, "the responses of this")
    });
}

#[test]
fn another_state_is_shown_until_the_node_is_mended() {
    on(ALL, |setup| is_noticed(setup, Flaw::OtherState, "the states of this"));
}

#[test]
fn a_command_is_applied_when_it_is_due_also_after_a_restart() {
    on(ALL, |setup| {
        let mut it = used(setup, [FIRST; 4]);
        it.submit(Arm).unwrap();
        it.world.pass(2_500);
        assert_eq!(it.read(false), Ok(1));
        it.world.pass(1_000);
        // A council applies it before the next request.
        assert!(setup == Council || APPLIED.take().iter().any(|it| it.2 == 101));
        assert_eq!(it.submit(Arm), Ok(101));
        it.world.pass(1_500);
        it.run(1..=4, 1);
        it.agree_on(201);
    });
}

#[test]
fn idle_groups_stay_quiesced_before_and_after_a_raise() {
    on(&[Cluster, HybridCluster, Databases], |setup| {
        let mut it = used(setup, [FIRST; 4]);
        for ids in [1..=3, 4..=4] {
            it.run(ids, 2);
            it.world.pass(8_000);
            for id in [1, 2, 3, 4].repeat(3) {
                it.world.pass(300);
                assert!(it.figure(id, "groups_idle") >= 2);
            }
        }
    });
}

#[test]
fn a_follower_that_cannot_read_an_entry_says_so_and_shows_its_lag() {
    on(ALL, |setup| {
        let mut it = used(setup, [(1, Flaw::Undeclared); 4]);
        let old = it.leader() % 4 + 1;
        shop::PROGRAMS.with_borrow_mut(|it| it.insert(old, FIRST));
        assert_eq!([it.submit(Refund(New)), it.submit(Add)], [1_001, 1_002].map(Ok));
        it.world.pass(10_000);
        assert_eq!(it.said(old, "cannot read").len(), 1);
        assert!(setup == Council || it.status(old).unwrap().lag >= 3, "{:?}", it.status(old));
        assert_eq!(it.submit(Add), Ok(1_003));
        assert!(setup != Council || it.said(old, "has left its view").len() == 1);
        run_as(&mut it.world, old, (1, Flaw::Undeclared)).unwrap();
        it.world.pass(4_000);
        if setup == Council {
            // It has left the view alone, so it takes part from the next one on.
            it.world.kill(1);
        }
        it.agree_on(1_003);
    });
}

#[test]
fn a_group_goes_on_without_an_entry_that_only_its_leader_can_read() {
    on(&[Raft, Hybrid, Council, Cluster], |setup| {
        let mut it = used(setup, [FIRST; 4]);
        let id = it.leader();
        shop::PROGRAMS.with_borrow_mut(|it| it.insert(id, (1, Flaw::Undeclared)));
        it.submit(Refund(New)).unwrap_err();
        assert_eq!([it.submit(Add), it.sign(Add)], [2, 3].map(Ok));
    });
}

#[test]
fn an_unreadable_entry_from_another_member_makes_no_follower_ignore_its_leader() {
    let mut it = used(Raft, [FIRST; 4]);
    let [liar, victim] = [0, 1].map(|nth| (it.leader() + nth) % 4 + 1);
    let prev = it.world[victim].server.raft().unwrap().log().last();
    let (term, commit) = (prev.term, Index::new(1 << 40));
    let mut message = MemberMessage::<()>::empty();
    message.header.message =
        Message::Append { term, prev, entries: term, count: 1, commit, round: 0 };
    let bytes =
        frame::encode(frame::Kind::Member, GROUP, &(message.header, [0xff_u8; 20])).unwrap();
    it.world.inject(liar, victim, &bytes);
    assert_eq!(it.said(victim, "cannot read").len(), 1);
    it.world.pass(200);
    assert_eq!((it.status(victim).unwrap().lag, it.submit(Add)), (0, Ok(2)));
    it.world.pass(200);
    assert!(APPLIED.take().iter().any(|it| (it.0, it.2) == (victim, 2)));
}

#[test]
fn a_member_that_answers_now_and_then_does_not_stall_a_new_group() {
    let round =
        config_of(quorate_kit::Kind::Council, 1).into_council().timeout.as_millis().max(500);
    let mut it = Customer::of(Council, [(2, Flaw::None); 4]);
    it.world.pass(10);
    for nth in 0..24 {
        it.world.suspended = (nth % 2 == 0).then_some(4);
        it.world.pass(if nth % 2 == 0 { 2 * round - 1 } else { 1 });
    }
    it.world.suspended = None;
    assert_eq!(it.submit(Add), Ok(1));
}

#[test]
fn a_new_command_just_before_the_raise_gets_the_rules_that_have_it() {
    let at =
        quorate::Position { entry: quorate::id::EntryId::ZERO, stamp: quorate::hlc::Stamp::ZERO };
    assert_eq!(
        Hosted::<shop::Shop>::default().apply(at, &Command::Own(Refund(New))),
        Response::Own(1_000)
    );
}

#[test]
fn groups_keep_their_version_when_they_move_during_the_raise() {
    let mut it = used(HybridCluster, [2, 2, 2, 1].map(|it| (it, Flaw::None)));
    // The new node has the usual limits.
    it.world.limits = |it| it;
    (4..=5).for_each(|id| run_as(&mut it.world, id, (2, Flaw::None)).unwrap());
    it.world.operate(5, |it| it.add_node(NodeId::new(5), &mut drop)).unwrap();
    it.world.pass(4_000);
    it.world.remove_node(4).unwrap();
    it.world.kill_each(3..=4);
    for (number, total) in [(1, 1_001), (2, 1_000)] {
        it.group = group(number);
        assert_eq!([it.sign(Refund(New)), it.sign(Add)], [total, total + 2].map(Ok));
    }
}

/// Programs without versions do so.
#[test]
fn nodes_that_ignore_the_question_for_their_version_stall_no_new_group() {
    let mut it = Customer::new(Cluster);
    (1..=4).for_each(|id| {
        run_as(&mut it.world, id, if id == 1 { (2, Flaw::None) } else { FIRST }).unwrap()
    });
    it.world.loses = Some((1, b"versionrules number"));
    it.create(1, 4);
    for number in 1..=4 {
        it.group = group(number);
        assert_eq!(it.submit(Add), Ok(1));
    }
}
