//! Leadership transfer: to which members, when, and what happens if it fails.

use super::support::*;
use quorate::machine::Refused;
use quorate::raft::Change;

fn led(count: u8) -> Group {
    let mut c = Group::of(count);
    c.elect(0);
    c.settle();
    c
}

fn to(slot: u8) -> Input {
    Input::Transfer(Slot::new(slot))
}

fn has_failed(c: &Group, slot: u8) -> bool {
    let told = &c.nodes[usize::from(slot)].told;
    told.iter().any(|told| matches!(told, Output::NotTransferred { .. }))
}

#[test]
fn the_successor_is_elected_at_once_although_the_leader_is_alive() {
    let mut c = led(3);
    c.ask(0, to(2)).unwrap();
    c.settle();
    assert!(c.machine(2).leads() && !c.machine(0).leads());
    assert_eq!(c.machine(2).term(), Term::new(2));
    assert_eq!(c.commits()[2], 2);
}

#[test]
fn a_lagging_successor_catches_up_first_while_the_leader_refuses_proposals() {
    let mut c = led(3);
    c.part(&[2], &[0, 1]);
    c.propose(0, 5);
    c.settle();
    c.ask(0, to(2)).unwrap();
    c.settle();
    assert_eq!(c.ask(0, Input::Propose { count: 1 }), Err(Refused::Transferring));
    let change = c.machine(0).configuration().simple(&[Change::Remove(Slot::new(1))]).unwrap();
    assert_eq!(c.ask(0, Input::Reconfigure(change)), Err(Refused::Transferring));
    c.heal();
    c.pass(Span::millis(30));
    assert!(c.machine(2).leads());
    assert_eq!(c.last(2), entry(2, 7));
}

// sailing dbf6f03: a successor that caught up through a snapshot was never asked to campaign.
#[test]
fn a_successor_that_needs_a_snapshot_is_elected() {
    let mut c = led(3);
    c.part(&[2], &[0, 1]);
    c.propose(0, 8);
    c.settle();
    c.pass(Span::millis(30));
    c.compact(0);
    c.ask(0, to(2)).unwrap();
    c.heal();
    c.pass(Span::millis(90));
    assert!(c.machine(2).leads(), "{}", c.story());
}

// openraft#1749: the successor was unreachable, and the leader refused writes forever.
#[test]
fn a_transfer_to_an_unreachable_successor_fails_after_a_timeout() {
    let mut c = led(3);
    c.part(&[2], &[0, 1]);
    c.ask(0, to(2)).unwrap();
    c.pass(Span::millis(149));
    assert!(c.machine(0).is_transferring() && !has_failed(&c, 0));
    c.pass(Span::millis(1));
    assert!(!c.machine(0).is_transferring() && has_failed(&c, 0));
    c.propose(0, 1);
    c.settle();
    assert_eq!(c.commits()[..2], [2, 2]);
}

// openraft#1749: during many reads, the heartbeats kept the others from electing a new leader, while the old
// one refused writes.
#[test]
fn reads_do_not_prolong_a_failing_transfer() {
    let mut c = led(3);
    c.part(&[2], &[0, 1]);
    c.ask(0, to(2)).unwrap();
    for _ in 0..150 {
        assert!(c.machine(0).is_transferring());
        c.ask(0, Input::Read).unwrap();
        c.settle();
        c.pass(Span::millis(1));
    }
    assert!(!c.machine(0).is_transferring() && has_failed(&c, 0));
    c.propose(0, 1);
    c.settle();
    assert_eq!(c.commits()[..2], [2, 2]);
    assert!(c.readable(0).is_some(), "the reads are served");
}

// In etcd/raft, a repeated request for the same transfer is ignored.
#[test]
fn a_repeated_request_does_not_prolong_a_transfer() {
    let mut c = led(3);
    c.part(&[2], &[0, 1]);
    c.ask(0, to(2)).unwrap();
    c.pass(Span::millis(100));
    assert_eq!(c.ask(0, to(2)), Err(Refused::Transferring));
    c.pass(Span::millis(50));
    assert!(!c.machine(0).is_transferring() && has_failed(&c, 0));
}

#[test]
fn every_accepted_transfer_has_a_result() {
    let mut c = led(5);
    c.part(&[1, 2], &[0, 3, 4]);
    let taken: Vec<_> = [1, 2].into_iter().filter(|slot| c.ask(0, to(*slot)).is_ok()).collect();
    c.pass(Span::millis(150));
    let told = c.nodes[0].told.iter().filter_map(|told| match told {
        Output::NotTransferred { to } => Some(to.number()),
        _ => None,
    });
    assert_eq!(told.collect::<Vec<_>>(), taken);
}

// hashicorp#398, consul#7031: leadership was transferred to a member that is not a voter.
#[test]
fn leadership_can_be_transferred_only_to_a_voter_that_is_no_witness() {
    let mut c = Group::new(5, Setup::of(3));
    c.elect(0);
    c.settle();
    for change in [Change::AddLearner(Slot::new(3)), Change::AddWitness(Slot::new(4))] {
        let next = c.machine(0).configuration().simple(&[change]).unwrap();
        c.ask(0, Input::Reconfigure(next)).unwrap();
        c.settle();
    }
    for other in [0, 3, 4, 5, 31, 200] {
        assert_eq!(c.ask(0, to(other)), Err(Refused::Meaningless), "{other}");
    }
    let leader = Some(Slot::new(0));
    assert_eq!(c.ask(1, to(2)), Err(Refused::NotLeader { leader }));
}

// openraft#1805: the successor lacked the entry that made it a voter, and won with an outdated log.
#[test]
fn a_late_or_foreign_request_to_campaign_is_ignored() {
    let mut c = led(3);
    c.propose(0, 1);
    let (term, last) = (Term::new(1), c.last(0));
    c.say(0, 1, Message::Campaign { term, last });
    assert_eq!(c.machine(1).role(), "follower", "it lacks entries of the leader");
    c.settle();
    let older = entry(1, last.index.number() - 1);
    c.say(0, 1, Message::Campaign { term, last: older });
    c.say(2, 1, Message::Campaign { term, last });
    c.say(0, 1, Message::Campaign { term: Term::new(0), last });
    assert_eq!(c.machine(1).role(), "follower", "the request is late or not from the leader");
}

// openraft#1805, with the promotion itself still in transit.
#[test]
fn a_successor_is_asked_to_campaign_only_after_it_has_its_own_promotion() {
    let mut c = Group::new(4, Setup::of(3));
    c.elect(0);
    c.settle();
    let successor = Slot::new(3);
    for change in [Change::AddLearner(successor), Change::AddVoter(successor)] {
        let next = c.machine(0).configuration().simple(&[change]).unwrap();
        c.ask(0, Input::Reconfigure(next)).unwrap();
        c.settle();
        c.part(&[3], &[0, 1, 2]);
    }
    c.ask(0, to(3)).unwrap();
    c.settle();
    assert!(c.machine(3).configuration().learners().contains(successor));
    assert!(!c.story().contains("campaign!"), "{}", c.story());
    c.heal();
    c.pass(Span::millis(60));
    assert!(c.machine(3).leads() && c.machine(3).configuration().voters().contains(successor));
}

#[test]
fn a_lost_request_to_campaign_is_repeated_at_the_next_heartbeat() {
    let mut c = led(3);
    c.ask(0, to(1)).unwrap();
    assert!(matches!(c.newest(0, 1), Some(Message::Campaign { .. })));
    c.flights.clear();
    c.pass(Span::millis(30));
    assert!(c.machine(1).leads());
}

// The successor's vote for itself must be durable like any other vote.
#[test]
fn a_successor_requests_votes_only_after_its_own_vote_is_durable() {
    let mut c = led(3);
    c.disk_is_fast(1, false);
    c.ask(0, to(1)).unwrap();
    c.deliver(0, 1);
    assert_eq!((c.machine(1).role(), c.newest(1, 2)), ("candidate", None));
    c.persist(Slot::new(1), 1);
    c.notice(Slot::new(1));
    assert!(matches!(c.newest(1, 2), Some(Message::Vote { asked_to: true, .. })));
}

// sailing 216b416: the end of a joint change was appended during a transfer, so the successor's log was one
// entry too short.
#[test]
fn a_joint_change_does_not_end_during_a_transfer() {
    let mut c = Group::new(4, Setup::of(3));
    c.elect(0);
    c.settle();
    let joint = c.machine(0).configuration().enter_joint(true, &[Change::AddVoter(Slot::new(3))]);
    c.ask(0, Input::Reconfigure(joint.unwrap())).unwrap();
    c.ask(0, to(1)).unwrap();
    c.settle();
    assert!(c.machine(1).leads());
    assert!(!c.machine(1).configuration().is_joint(), "the successor ends the joint configuration");
    assert_eq!(c.last(1), entry(2, 4));
}

// The failed transfer must not delay the end of the joint change forever.
#[test]
fn a_joint_change_ends_after_a_failed_transfer() {
    let mut c = Group::new(4, Setup::of(3));
    c.elect(0);
    c.settle();
    c.part(&[2], &[0, 1, 3]);
    let joint = c.machine(0).configuration().enter_joint(true, &[Change::AddVoter(Slot::new(3))]);
    c.ask(0, Input::Reconfigure(joint.unwrap())).unwrap();
    c.ask(0, to(2)).unwrap();
    c.settle();
    assert!(c.commits()[0] == 2 && c.machine(0).configuration().is_joint());
    c.pass(Span::millis(150));
    assert!(has_failed(&c, 0) && !c.machine(0).configuration().is_joint(), "{}", c.story());
    assert_eq!(c.commits()[0], 3);
}
