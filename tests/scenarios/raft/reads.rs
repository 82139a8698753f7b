//! Linearizable reads: what must have happened before they are answered.

use super::support::*;
use quorate::raft::{Change, Read};

const FIRST: Read = Read { term: Term::new(1), round: 1, number: 0 };

/// A leader that has committed an entry of its term.
fn led_group() -> Group {
    let mut c = Group::of(3);
    c.elect(0);
    c
}

// etcd#20418: late repeated acknowledgements of one read confirmed the next read of the same name, and all
// reads queued before it.
#[test]
fn late_replies_do_not_confirm_a_newer_read() {
    let mut c = led_group();
    c.ask(0, Input::Read).unwrap();
    c.deliver(0, 1);
    c.deliver(0, 2);
    let (again, late) = (c.flights.clone(), c.hold(2, 0));
    c.settle();
    assert_eq!(c.readable(0), Some((FIRST, 1)));
    c.part(&[0], &[1, 2]);
    c.ask(0, Input::Read).unwrap();
    c.settle();
    c.heal();
    c.flights.extend(again.into_iter().chain(late));
    c.settle();
    assert_eq!(c.readable(0), Some((FIRST, 1)), "no member has received the second read");
}

// etcd#7331: the commit index of a new leader may be lower than that of the old one. etcd#11483: reads were
// dropped because of it.
#[test]
fn reads_of_a_new_leader_wait_for_its_first_commit() {
    let mut c = led_group();
    c.propose(0, 3);
    c.deliver(0, 1);
    c.deliver(1, 0);
    assert_eq!(c.commits(), [4, 1, 1], "only the old leader knows of the commit");
    c.flights.clear();
    c.elect_unheard(1);
    c.ask(1, Input::Read).unwrap();
    c.flights.clear();
    c.pass(Span::millis(20));
    assert_eq!(c.readable(1), None);
    c.pass(Span::millis(60));
    let (read, index) = c.readable(1).expect("it was not dropped");
    assert_eq!((read.term, index), (Term::new(2), 5));
}

// d-engine#381: a read was served as soon as its index was applied, before any round was confirmed.
#[test]
fn a_leader_without_a_quorum_serves_no_read() {
    let mut c = led_group();
    c.part(&[0], &[1, 2]);
    let from_nowhere =
        Message::Matched { term: Term::new(1), matched: Index::new(1), round: u64::MAX };
    c.say(1, 0, from_nowhere);
    c.ask(0, Input::Read).unwrap();
    c.settle();
    assert_eq!((c.readable(0), c.told_commit(0)), (None, 1));
    c.elect(1);
    c.propose(1, 1);
    c.settle();
    c.heal();
    c.pass(Span::millis(100));
    assert_eq!(c.readable(0), None);
    let ended =
        |told: &Output| matches!(told, Output::Following { term, .. } if *term > FIRST.term);
    assert!(c.nodes[0].told.iter().any(ended), "the end of the leadership ends the read");
}

// etcd-io/raft#105: a single node answered a read from a commit that was not durable, and then restarted.
#[test]
fn a_read_returns_only_what_is_durable() {
    let mut c = Group::of(1);
    c.elect(0);
    c.disk_is_fast(0, false);
    c.propose(0, 5);
    c.ask(0, Input::Read).unwrap();
    assert_eq!(c.readable(0), Some((FIRST, 1)));
    c.restart(0);
    assert_eq!(c.last(0), entry(1, 1));
}

// raft-rs#363, tikv#4071: a read waited forever because no later reply checked it.
#[test]
fn a_read_whose_round_is_lost_is_confirmed_by_the_next_heartbeat() {
    let mut c = led_group();
    c.ask(0, Input::Read).unwrap();
    c.ask(0, Input::Read).unwrap();
    c.flights.clear();
    c.pass(Span::millis(60));
    assert!(c.readable(0).is_some_and(|(read, _)| read.round >= 2));
}

// raft-rs#363: after a change that needs fewer replies, waiting reads were not checked again.
#[test]
fn a_read_is_served_when_a_change_makes_the_missing_replies_unnecessary() {
    for count in [2, 4] {
        let mut c = Group::of(count);
        c.elect(0);
        c.settle();
        let (near, far): (Vec<_>, Vec<_>) = (0..count).partition(|slot| *slot < count / 2);
        c.part(&near, &far);
        c.ask(0, Input::Read).unwrap();
        c.settle();
        assert_eq!(c.readable(0), None, "half of {count} is no majority");
        let gone = Change::Remove(Slot::new(count - 1));
        let fewer = c.machine(0).configuration().simple(&[gone]).unwrap();
        c.ask(0, Input::Reconfigure(fewer)).unwrap();
        assert_eq!(c.readable(0), Some((FIRST, 1)), "without another message");
    }
}

// tikv#4071: a reply that was ignored for other reasons did not confirm its read either.
#[test]
fn every_kind_of_reply_to_a_round_confirms_its_reads() {
    let (term, round) = (Term::new(1), 1);
    for answer in [
        Message::Matched { term, matched: Index::ZERO, round },
        Message::Conflict { term, rejected: Index::new(1), hint: EntryId::ZERO, round },
        Message::Received { term, digest: 9, received: 9, round },
    ] {
        let mut c = led_group();
        c.ask(0, Input::Read).unwrap();
        c.flights.clear();
        assert_eq!(c.readable(0), None);
        c.say(1, 0, answer);
        assert_eq!(c.readable(0), Some((FIRST, 1)), "{answer:?}");
    }
}

/// A group with a leader, in which follower 1 has requested a read index.
fn read_at_a_follower() -> Group {
    let mut c = led_group();
    c.settle();
    c.nodes[1].told.clear();
    c.ask(1, Input::Read).unwrap();
    c
}

#[test]
fn a_follower_requests_a_read_index_from_its_leader() {
    let mut c = read_at_a_follower();
    assert!(matches!(c.newest(1, 0), Some(Message::ReadIndex { number: 1, .. })));
    c.propose(0, 1);
    c.settle();
    let read = Read { term: c.machine(0).term(), round: 0, number: 1 };
    let index = c.machine(0).commit().number();
    assert_eq!(c.readable(1), Some((read, index)));
}

#[test]
fn a_follower_has_one_read_index_request_in_flight_for_all_its_reads() {
    let mut c = read_at_a_follower();
    for _ in 0..5 {
        c.ask(1, Input::Read).unwrap();
    }
    let asked = c.flights.iter().filter(|it| matches!(it.packet.0, Message::ReadIndex { .. }));
    assert_eq!(asked.count(), 1);
    c.settle();
    assert_eq!(c.readable(1).map(|(read, _)| read.number), Some(6));
}

#[test]
fn a_lost_read_index_request_or_reply_is_repeated() {
    let mut c = read_at_a_follower();
    c.lose(1, 0);
    c.settle();
    assert_eq!(c.readable(1), None);
    c.pass(Span::millis(30));
    assert!(c.readable(1).is_some());
    c.nodes[1].told.clear();
    c.ask(1, Input::Read).unwrap();
    c.deliver(1, 0);
    c.part(&[0], &[1]);
    c.settle();
    c.heal();
    assert_eq!(c.readable(1), None);
    c.pass(Span::millis(60));
    assert!(c.readable(1).is_some());
}

// etcd#20418: a reply to an earlier read, or from before a restart, names an index that is too low.
#[test]
fn a_follower_accepts_only_the_reply_to_its_newest_read_index_request() {
    let mut c = read_at_a_follower();
    let term = c.machine(0).term();
    let say = |c: &mut Group, from, term, life, number| {
        let index = Index::new(1);
        c.say(from, 1, Message::ReadIndexReply { term, life, number, index });
        c.readable(1).is_some()
    };
    assert!(!say(&mut c, 0, term, 9, 1), "a reply from before a restart");
    assert!(!say(&mut c, 0, term, 1, 0) && !say(&mut c, 0, term, 1, 2), "a reply to another read");
    assert!(!say(&mut c, 2, term, 1, 1), "a sender that is not its leader");
    assert!(!say(&mut c, 0, Term::new(0), 1, 1), "another term");
    assert!(say(&mut c, 0, term, 1, 1));
    c.nodes[1].told.clear();
    assert!(!say(&mut c, 0, term, 1, 1), "once");
    c.restart(1);
    c.settle();
    c.pass(Span::millis(60));
    c.nodes[1].told.clear();
    c.ask(1, Input::Read).unwrap();
    assert!(!say(&mut c, 0, term, 1, 1), "a reply from before the restart");
}

#[test]
fn a_leader_without_a_quorum_does_not_send_a_read_index() {
    let mut c = read_at_a_follower();
    c.part(&[0], &[2]);
    c.cut_one_way(0, 1);
    c.settle();
    c.heal();
    assert_eq!(c.newest(0, 1).filter(|it| matches!(it, Message::ReadIndexReply { .. })), None);
    assert_eq!(c.readable(1), None);
}

#[test]
fn a_follower_without_a_leader_refuses_reads() {
    let mut c = Group::of(3);
    assert_eq!(c.ask(1, Input::Read), Err(quorate::Refused::NotLeader { leader: None }));
}

#[test]
fn a_read_ends_when_the_follower_loses_its_leader() {
    let mut c = read_at_a_follower();
    c.crash(Slot::new(0), 0);
    c.nodes[1].told.clear();
    c.pass(Span::millis(300));
    let told = &c.nodes[1].told;
    assert!(told.iter().any(|it| matches!(it, Output::Following { leader: None, .. })));
    assert_eq!(c.readable(1), None);
}

// Two reads must not have the same name, or the second is served as soon as the first can be.
#[test]
fn reads_by_lease_have_different_names() {
    let mut c = Group::new(3, Setup { clock_drift: Some(200), ..Setup::of(3) });
    c.elect(0);
    c.settle();
    c.pass(Span::millis(30));
    let names = |c: &mut Group| {
        c.nodes[0].told.clear();
        c.ask(0, Input::Read).unwrap();
        c.readable(0).expect("it is answered at once")
    };
    let (first, before) = names(&mut c);
    c.propose(0, 1);
    c.settle();
    let (second, after) = names(&mut c);
    assert!(first < second && before < after, "{first:?} at {before}, {second:?} at {after}");
}

// The follower receives its leader's messages, but its requests are lost.
#[test]
fn a_read_whose_request_does_not_reach_the_leader_times_out() {
    let mut c = read_at_a_follower();
    c.cut_one_way(1, 0);
    c.flights.clear();
    let given_up = |c: &Group| {
        c.nodes[1].told.iter().filter(|it| matches!(it, Output::Unreadable { .. })).count()
    };
    c.pass(Span::millis(149));
    assert_eq!((given_up(&c), c.readable(1)), (0, None));
    c.pass(Span::millis(31));
    assert_eq!((given_up(&c), c.readable(1)), (1, None));
    c.ask(1, Input::Read).unwrap();
    c.pass(Span::millis(80));
    assert_eq!(given_up(&c), 1, "the next read has its own timeout");
    c.heal();
    c.pass(Span::millis(60));
    assert!(c.readable(1).is_some());
}

// The read index arrives, but the entries up to it do not.
#[test]
fn a_read_whose_entries_do_not_arrive_times_out() {
    let mut c = read_at_a_follower();
    let given_up = |c: &Group| {
        c.nodes[1].told.iter().filter(|it| matches!(it, Output::Unreadable { .. })).count()
    };
    c.propose(0, 1);
    c.lose(0, 1);
    assert!(c.deliver(0, 2) && c.deliver(2, 0) && c.deliver(1, 0));
    // The follower receives heartbeats, but the leader does not learn which entries the follower lacks.
    c.cut_one_way(1, 0);
    c.settle();
    assert_eq!(c.commits(), [2, 1, 2]);
    c.pass(Span::millis(149));
    assert_eq!((given_up(&c), c.readable(1)), (0, None), "{}", c.story());
    c.pass(Span::millis(31));
    assert_eq!((given_up(&c), c.readable(1)), (1, None), "{}", c.story());
    c.heal();
    c.pass(Span::millis(200));
    assert_eq!((given_up(&c), c.readable(1)), (1, None), "the read has already ended");
}

#[test]
fn a_read_that_waits_for_the_followers_own_disk_times_out() {
    let mut c = read_at_a_follower();
    c.disk_is_fast(1, false);
    c.propose(0, 1);
    assert!(c.deliver(0, 1) && c.deliver(0, 2) && c.deliver(2, 0));
    c.settle();
    assert_eq!((c.commits(), c.readable(1)), (vec![2, 2, 2], None));
    c.pass(Span::millis(180));
    assert!(c.nodes[1].told.iter().any(|it| matches!(it, Output::Unreadable { .. })));
    c.disk_is_fast(1, true);
    assert_eq!(c.readable(1), None, "the read has already ended");
}

#[test]
fn a_read_index_request_of_an_old_term_is_answered_with_the_current_term() {
    let mut c = led_group();
    let newer = c.machine(0).term();
    let term = Term::new(newer.number() - 1);
    c.flights.clear();
    c.say(1, 0, Message::ReadIndex { term, life: 1, number: 1 });
    assert_eq!(c.newest(0, 1), Some(Message::Stale { term: newer }));
    assert!(c.machine(0).leads());
}

#[test]
fn a_read_index_reply_of_a_newer_term_only_raises_the_term() {
    let mut c = read_at_a_follower();
    let (term, life, number, index) = (Term::new(9), 1, 1, Index::new(1));
    c.say(0, 1, Message::ReadIndexReply { term, life, number, index });
    assert_eq!((c.machine(1).term(), c.readable(1)), (term, None));
}

// If a repeated request included newer reads, it would wait for a later round each time. If heartbeats are
// shorter than a round trip, such a follower would never be answered.
#[test]
fn a_repeated_read_index_request_does_not_wait_for_newer_reads() {
    let mut c = Group::new(5, Setup { heartbeat: Span::millis(5), ..Setup::of(5) });
    c.elect(0);
    c.settle();
    c.nodes[1].told.clear();
    c.ask(1, Input::Read).unwrap();
    for round in 0..10 {
        c.jump(Span::millis(5));
        c.tick(0);
        while c.deliver(0, 1) | c.deliver(1, 0) {}
        c.ask(1, Input::Read).unwrap();
        // Another follower replies three rounds late.
        if round >= 3 {
            c.deliver(0, 2);
            while c.deliver(2, 0) {}
        }
    }
    while c.deliver(0, 1) {}
    assert!(c.readable(1).is_some(), "{}", c.story());
}
