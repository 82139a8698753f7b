//! Quiescing: an idle group sends no messages, and every relevant input wakes it up.

use super::support::*;
use quorate::raft::Change;

fn setup(count: u8) -> Setup {
    Setup { rests: true, ..Setup::of(count) }
}

/// A group in which every member is quiesced.
fn quiesced_group(count: u8) -> Group {
    let mut c = Group::new(count, setup(count));
    c.elect(0);
    c.settle();
    c.propose(0, 3);
    c.settle();
    c.pass(Span::millis(90));
    assert!(quiesced_members(&c) == usize::from(count), "{}", c.story());
    c
}

fn quiesced_members(c: &Group) -> usize {
    c.living().iter().filter(|slot| c.machine(slot.number()).is_quiesced()).count()
}

#[test]
fn a_quiesced_group_sends_nothing_and_needs_no_tick() {
    let mut c = quiesced_group(3);
    assert!((0..3).all(|slot| c.machine(slot).deadline().is_none()));
    c.flights.clear();
    c.jump(Span::secs(3_600));
    (0..3).for_each(|slot| c.tick(slot));
    assert!(c.flights.is_empty() && quiesced_members(&c) == 3);
    assert!(c.machine(0).leads());
    assert_eq!(c.commits(), [4, 4, 4]);
}

#[test]
fn a_group_quiesces_only_if_configured() {
    let mut c = Group::of(3);
    c.elect(0);
    c.settle();
    c.pass(Span::secs(2));
    assert_eq!(quiesced_members(&c), 0);
}

#[test]
fn a_group_continues_at_once_after_an_hour_of_quiescence() {
    let mut c = quiesced_group(3);
    c.jump(Span::secs(3_600));
    c.propose(0, 1);
    c.settle();
    assert_eq!(c.commits(), [5, 5, 5]);
    assert!(c.machine(0).leads(), "the hour does not count as silence");
    c.pass(Span::millis(90));
    assert_eq!(quiesced_members(&c), 3);
}

/// Delivers everything, and lets the disks write only when no message is under way. Returns the messages.
fn messages_with_slow_disks(c: &mut Group) -> Vec<Message> {
    let mut messages = Vec::new();
    for _ in 0..3 {
        while let Some(flight) = c.flights.first() {
            messages.push(flight.packet.0);
            c.deliver_at(0);
        }
        for slot in c.living() {
            c.persist(slot, 9);
            c.notice(slot);
        }
    }
    messages
}

#[test]
fn a_woken_group_sends_what_an_awake_one_sends() {
    let mut c = quiesced_group(5);
    // The log is longer than a follower's window.
    let limits = c.machine(0).config().limits;
    while c.last(0).index.number() <= limits.window as u64 {
        c.propose(0, u32::try_from(limits.batch).unwrap());
        c.settle();
    }
    c.pass(Span::millis(200));
    assert_eq!(quiesced_members(&c), 5);
    (0..5).for_each(|slot| c.disk_is_fast(slot, false));
    for state in ["woken", "awake"] {
        c.propose(0, 1);
        let messages = messages_with_slow_disks(&mut c);
        let count = |is_meant: fn(&&Message) -> bool| messages.iter().filter(is_meant).count();
        assert_eq!(count(|it| matches!(it, Message::Append { count: 1.., .. })), 4, "{state}");
        assert_eq!(count(|it| matches!(it, Message::Matched { .. })), 4, "{state}");
        assert_eq!(c.commits(), [c.last(0).index.number(); 5], "{state}");
    }
}

#[test]
fn a_woken_leader_sends_further_entries_without_an_answer() {
    let mut c = quiesced_group(3);
    c.propose(0, 1);
    c.propose(0, 2);
    assert!(matches!(c.newest(0, 1), Some(Message::Append { count: 2, .. })), "{}", c.story());
}

#[test]
fn a_woken_leader_probes_a_follower_that_has_less_than_before() {
    let mut c = quiesced_group(3);
    let last = c.last(0);
    c.propose(0, 1);
    let hint = entry(1, 1);
    c.say(1, 0, Message::Conflict { term: last.term, rejected: last.index, hint, round: 1 });
    let probe = c.newest(0, 1);
    assert!(matches!(probe, Some(Message::Append { prev, count: 4, .. }) if prev == hint));
}

// Otherwise a liar could wake the followers alone. They would miss the heartbeats of their quiesced leader, and depose it.
#[test]
fn a_follower_that_is_woken_by_the_entries_of_another_follower_wakes_its_leader() {
    let mut c = quiesced_group(3);
    let last = c.last(0);
    c.say(2, 1, append(1, last, (1, 1), 0));
    assert!(matches!(c.newest(1, 0), Some(Message::Matched { .. })), "{}", c.story());
}

#[test]
fn a_group_with_a_lagging_or_missing_member_does_not_quiesce() {
    let mut c = Group::new(3, setup(3));
    c.elect(0);
    c.settle();
    c.crash(Slot::new(2), 0);
    c.pass(Span::secs(1));
    assert_eq!(quiesced_members(&c), 0);
    c.start(Slot::new(2));
    c.pass(Span::secs(1));
    assert_eq!(quiesced_members(&c), 3);
    c.disk_is_fast(1, false);
    c.propose(0, 1);
    c.settle();
    c.pass(Span::millis(200));
    assert_eq!(quiesced_members(&c), 0);
}

// tikv#6596: a restarted member found no leader, because the leader was quiesced. tikv#16429: a quiesced
// follower did not know any more that it had a leader.
#[test]
fn a_restarted_member_wakes_the_group_without_deposing_the_leader() {
    for restarted in [1, 2] {
        let mut c = quiesced_group(3);
        c.jump(Span::secs(3_600));
        c.restart(restarted);
        c.pass(Span::secs(1));
        assert!(c.machine(0).leads(), "{}", c.story());
        assert_eq!(c.machine(restarted).leader(), Some(Slot::new(0)));
        assert_eq!((c.machine(0).term(), quiesced_members(&c)), (Term::new(1), 3));
    }
}

#[test]
fn a_dead_leader_of_a_quiesced_group_is_replaced_once_it_is_suspected() {
    let mut c = quiesced_group(3);
    c.crash(Slot::new(0), 0);
    c.pass(Span::secs(10));
    assert_eq!(quiesced_members(&c), 2, "quiesced followers do not detect the crash");
    c.ask(1, Input::Suspect(Slot::new(2))).unwrap();
    assert_eq!(quiesced_members(&c), 2, "the suspected member is not its leader");
    c.ask(1, Input::Suspect(Slot::new(0))).unwrap();
    c.pass(Span::secs(2));
    assert!(c.machine(1).leads() || c.machine(2).leads(), "{}", c.story());
}

#[test]
fn a_quiesced_leader_wakes_up_when_it_is_suspected_itself() {
    let mut c = quiesced_group(3);
    c.ask(0, Input::Suspect(Slot::new(1))).unwrap();
    assert_eq!(quiesced_members(&c), 3, "a follower is not the leader");
    c.ask(0, Input::Suspect(Slot::new(0))).unwrap();
    assert!(!c.machine(0).is_quiesced() && c.machine(0).deadline().is_some());
}

// tikv#12166, tikv#18886: the followers of a quiesced leader behind a partition did not replace it. When that
// leader wakes up, it must not assume that it still leads.
#[test]
fn a_quiesced_leader_that_was_replaced_answers_no_read_when_it_wakes_up() {
    let mut c = Group::new(3, Setup { clock_drift: Some(10_000), ..setup(3) });
    c.elect(0);
    c.pass(Span::millis(90));
    assert!(quiesced_members(&c) == 3 && c.machine(0).has_lease());
    c.part(&[0], &[1, 2]);
    c.ask(1, Input::Suspect(Slot::new(0))).unwrap();
    c.pass(Span::secs(2));
    let other = if c.machine(1).leads() { 1 } else { 2 };
    c.propose(other, 1);
    c.settle();
    assert!(c.machine(0).leads() && c.machine(0).is_quiesced(), "{}", c.story());
    c.ask(0, Input::Read).unwrap();
    c.propose(0, 1);
    c.pass(Span::millis(100));
    c.heal();
    c.pass(Span::secs(1));
    assert!(c.machine(other).leads() && !c.machine(0).leads());
    assert_eq!((c.readable(0), c.last(0)), (None, c.last(other)));
}

#[test]
fn suspecting_a_live_leader_does_not_depose_it() {
    let mut c = quiesced_group(3);
    for slot in [1, 2] {
        c.ask(slot, Input::Suspect(Slot::new(0))).unwrap();
    }
    c.pass(Span::secs(1));
    assert!(c.machine(0).leads() && quiesced_members(&c) == 3);
    assert_eq!(c.machine(0).term(), Term::new(1));
}

// The follower's request is lost just when the leader quiesces. A quiesced leader begins no round, so nothing
// would repeat the request.
#[test]
fn a_follower_with_a_waiting_read_does_not_quiesce() {
    let mut c = Group::new(3, setup(3));
    c.elect(0);
    while !c.machine(0).is_quiesced() {
        c.settle();
        c.ring(0);
    }
    c.nodes[1].told.clear();
    c.ask(1, Input::Read).unwrap();
    c.lose(1, 0);
    c.settle();
    assert!(c.readable(1).is_some(), "{}", c.story());
    c.pass(Span::millis(90));
    assert_eq!(quiesced_members(&c), 3);
}

#[test]
fn a_read_at_a_follower_wakes_the_group() {
    let mut c = quiesced_group(3);
    c.jump(Span::secs(60));
    c.nodes[1].told.clear();
    c.ask(1, Input::Read).unwrap();
    c.settle();
    assert!(c.readable(1).is_some());
}

#[test]
fn a_leader_does_not_quiesce_during_a_joint_change_or_a_transfer() {
    let mut c = Group::new(4, setup(3));
    c.elect(0);
    c.settle();
    c.pass(Span::millis(90));
    let joint = c.machine(0).configuration().enter_joint(false, &[Change::AddVoter(Slot::new(3))]);
    c.ask(0, Input::Reconfigure(joint.unwrap())).unwrap();
    c.pass(Span::secs(1));
    assert!(!c.machine(0).is_quiesced());
    let left = c.machine(0).configuration().leave_joint().unwrap();
    c.ask(0, Input::Reconfigure(left)).unwrap();
    c.pass(Span::secs(1));
    assert_eq!(quiesced_members(&c), 4);
    c.part(&[1], &[0, 2, 3]);
    c.ask(0, Input::Transfer(Slot::new(1))).unwrap();
    c.pass(Span::millis(149));
    assert!(!c.machine(0).is_quiesced());
}

#[test]
fn a_follower_that_lacks_entries_refuses_to_quiesce() {
    let mut c = Group::new(3, setup(3));
    c.elect(0);
    c.settle();
    let (term, last) = (Term::new(1), c.last(0));
    let more = EntryId::new(term, last.index.next());
    c.say(0, 1, Message::Rest { term, last: more });
    assert!(!c.machine(1).is_quiesced());
    assert!(matches!(c.newest(1, 0), Some(Message::Matched { .. })), "it replies with what it has");
    c.say(2, 1, Message::Rest { term, last });
    assert!(!c.machine(1).is_quiesced(), "the sender is not its leader");
    c.say(0, 1, Message::Rest { term, last });
    assert!(c.machine(1).is_quiesced());
}

#[test]
fn a_late_message_wakes_the_leader_and_does_no_harm() {
    let mut c = quiesced_group(3);
    c.say(1, 0, Message::Matched { term: Term::new(1), matched: Index::new(2), round: 1 });
    assert!(!c.machine(0).is_quiesced());
    c.pass(Span::secs(1));
    assert!(quiesced_members(&c) == 3 && c.machine(0).leads());
}

#[test]
fn a_higher_term_deposes_a_quiesced_leader() {
    let mut c = quiesced_group(3);
    c.say(2, 0, Message::Stale { term: Term::new(7) });
    assert!(!c.machine(0).leads() && !c.machine(0).is_quiesced());
    c.pass(Span::secs(3));
    assert!((0..3).any(|slot| c.machine(slot).leads()), "{}", c.story());
}

// A learner never campaigns, so it must wake its quiesced leader in another way.
#[test]
fn a_learner_that_wakes_up_or_restarts_finds_its_quiesced_leader() {
    let mut c = Group::new(4, setup(3));
    c.elect(0);
    c.settle();
    let learn = c.machine(0).configuration().simple(&[Change::AddLearner(Slot::new(3))]);
    c.ask(0, Input::Reconfigure(learn.unwrap())).unwrap();
    c.pass(Span::secs(1));
    assert_eq!(quiesced_members(&c), 4);
    let (term, life, number, index) = (Term::new(1), 9, 9, Index::new(1));
    c.say(0, 3, Message::ReadIndexReply { term, life, number, index });
    assert!(!c.machine(3).is_quiesced());
    c.pass(Span::secs(1));
    assert_eq!((c.machine(3).leader(), quiesced_members(&c)), (Some(Slot::new(0)), 4));
    c.restart(3);
    assert_eq!(c.machine(3).leader(), None);
    c.pass(Span::secs(1));
    assert_eq!((c.machine(3).leader(), quiesced_members(&c)), (Some(Slot::new(0)), 4));
    assert_eq!(c.machine(0).term(), term);
}

#[test]
fn a_follower_that_is_not_configured_to_quiesce_stays_awake() {
    let mut c = Group::of(3);
    c.elect(0);
    c.settle();
    let (term, last) = (Term::new(1), c.last(0));
    c.say(0, 1, Message::Rest { term, last });
    assert!(!c.machine(1).is_quiesced());
}

#[test]
fn a_follower_quiesces_only_if_its_log_and_term_are_durable() {
    let mut c = Group::new(3, setup(3));
    c.elect(0);
    c.settle();
    c.disk_is_fast(1, false);
    c.propose(0, 1);
    c.deliver(0, 1);
    let last = c.last(0);
    assert_eq!(c.last(1), last);
    c.say(0, 1, Message::Rest { term: Term::new(1), last });
    assert!(!c.machine(1).is_quiesced(), "the entry is not on its disk");
    c.persist(Slot::new(1), 9);
    c.notice(Slot::new(1));
    c.say(0, 1, Message::Rest { term: Term::new(2), last });
    assert!(!c.machine(1).is_quiesced(), "the term is not on its disk");
}

#[test]
fn a_leader_that_wakes_up_counts_no_silence_from_before() {
    let mut c = quiesced_group(3);
    c.jump(Span::secs(3_600));
    c.part(&[0], &[1, 2]);
    c.propose(0, 1);
    assert_eq!(c.machine(0).last_heard(), Some(c.now_of(Slot::new(0)).mono));
}

#[test]
fn a_removed_member_does_not_wake_the_group() {
    let mut c = Group::new(3, setup(3));
    c.elect(0);
    c.settle();
    let without = c.machine(0).configuration().simple(&[Change::Remove(Slot::new(2))]);
    c.ask(0, Input::Reconfigure(without.unwrap())).unwrap();
    c.settle();
    c.pass(Span::millis(90));
    c.flights.clear();
    for _ in 0..20 {
        c.pass(Span::millis(50));
        assert!(c.machine(0).is_quiesced() && c.machine(1).is_quiesced(), "{}", c.story());
    }
    assert_eq!(c.machine(2).leader(), None);
}
