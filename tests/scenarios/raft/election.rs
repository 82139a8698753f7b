//! Elections: pre-votes, votes, what must be durable before they are sent, and when a leader steps down.

use super::support::*;
use quorate::raft::{Config, ConfigError};
use std::collections::BTreeSet;

/// Raises a member's term far above the terms of the others.
fn raise(c: &mut Group, slot: u8) {
    c.say((slot + 1) % 3, slot, Message::Stale { term: Term::new(9) });
}

// openraft#1796, etcd#8243: the member with the longest log was in the oldest term, and its pre-votes were
// refused forever.
#[test]
fn a_refused_pre_vote_tells_the_sender_the_current_term() {
    let mut c = Group::of(3);
    c.elect(0);
    c.part(&[1], &[0, 2]);
    c.propose(0, 3);
    c.settle();
    raise(&mut c, 1);
    c.crash(Slot::new(2), 0);
    c.restart(0);
    c.heal();
    c.pass(Span::secs(2));
    assert!(c.machine(0).leads() && c.machine(0).term() > Term::new(9));
}

// etcd#8501: a member in a higher term ignored the old leader's messages without a reply.
#[test]
fn an_old_leader_learns_the_higher_term() {
    let mut c = Group::of(3);
    c.elect(0);
    raise(&mut c, 2);
    c.pass(Span::secs(2));
    assert!(c.machine(2).leader().is_some());
    assert!((0..3).all(|slot| c.machine(slot).term() > Term::new(9)));
}

// etcd#8334, raft-rs#83: a pre-candidate still followed its leader, and so refused pre-votes to others.
#[test]
fn a_pre_candidate_has_no_leader_and_grants_pre_votes() {
    let mut c = Group::of(3);
    c.elect(0);
    c.crash(Slot::new(0), 0);
    c.silence();
    c.ring(1);
    assert_eq!((c.machine(1).role(), c.machine(1).leader()), ("canvasser", None));
    c.hold(1, 2);
    c.ring(2);
    c.settle();
    assert!(c.machine(2).leads());
}

// hashicorp/raft#606: a leader that had lost its quorum got no pre-vote, because the others still considered
// it the leader.
#[test]
fn a_member_grants_a_pre_vote_to_its_own_former_leader() {
    let mut c = Group::of(3);
    c.elect(0);
    c.crash(Slot::new(2), 0);
    c.pass(Span::millis(30));
    c.ask(0, Input::StepDown).unwrap();
    let late = append(1, entry(1, 1), (1, 0), 1);
    let timer = c.machine(0).deadline().unwrap();
    c.jump(timer.since(c.now().mono).minus(Span::millis(1)));
    c.say(0, 1, late);
    c.ring(0);
    c.settle();
    assert!(c.machine(0).leads());
}

// hashicorp/raft#609: a member that kept sending pre-votes reset the election timers of all others.
#[test]
fn granting_a_pre_vote_does_not_reset_the_election_timer() {
    let mut c = Group::of(3);
    c.elect(0);
    c.crash(Slot::new(0), 0);
    c.silence();
    let timer = c.machine(1).deadline();
    c.ring(2);
    c.deliver(2, 1);
    assert!(matches!(c.newest(1, 2), Some(Message::PreVoteReply { granted: true, .. })));
    assert_eq!(c.machine(1).deadline(), timer);
}

// openraft, fixed 2026-07-17: a late pre-vote reply started a second election against the new leader.
#[test]
fn a_late_pre_vote_reply_does_not_depose_the_new_leader() {
    let mut c = Group::of(3);
    c.silence();
    c.ring(0);
    c.deliver(0, 1);
    c.deliver(0, 2);
    let late = c.hold(2, 0);
    c.settle();
    assert!(c.machine(0).leads());
    c.flights.extend(late);
    c.settle();
    assert!(c.machine(0).leads() && c.machine(0).term() == Term::new(1));
}

// The same late reply must not count in the next pre-vote of a member that was not elected.
#[test]
fn a_pre_vote_reply_counts_only_for_the_proposed_term() {
    let mut c = Group::of(3);
    c.silence();
    c.ring(0);
    c.deliver(0, 1);
    let late = c.hold(1, 0);
    raise(&mut c, 0);
    c.flights.clear();
    c.silence();
    c.ring(0);
    c.flights = late;
    c.settle();
    assert_eq!(c.machine(0).role(), "canvasser");
}

// openraft, fixed 2026-04-08: the only voter campaigned again while its own vote was being written.
#[test]
fn a_single_voter_is_elected_once_even_with_a_slow_disk() {
    let mut c = Group::of(1);
    c.disk_is_fast(0, false);
    c.silence();
    for _ in 0..5 {
        c.ring(0);
        assert!(!c.machine(0).leads(), "its vote is not durable");
    }
    c.disk_is_fast(0, true);
    assert!(c.machine(0).leads() && c.machine(0).term() == Term::new(1));
}

// sailing 9221235, openraft alpha.30: no jitter for timeouts below two milliseconds, or one random timeout
// for the whole run.
#[test]
fn election_timeouts_have_a_jitter_per_member_and_per_campaign() {
    let short =
        Setup { election_timeout: Span::millis(1), heartbeat: Span::micros(100), ..Setup::of(5) };
    let mut c = Group::new(5, short);
    c.part(&[0], &[1, 2, 3, 4]);
    (0..5).for_each(|slot| c.tick(slot));
    let alarms: BTreeSet<_> = (0..5).map(|slot| c.machine(slot).deadline()).collect();
    assert_eq!(alarms.len(), 5);
    let waits: BTreeSet<_> = (0..5)
        .map(|_| {
            c.ring(0);
            c.machine(0).deadline().unwrap().since(c.now().mono)
        })
        .collect();
    assert_eq!(waits.len(), 5);
}

// nodedb#161: votes were sent but never written. hashicorp/raft#661: term and vote were written separately.
#[test]
fn a_vote_is_sent_once_it_is_durable_and_survives_a_restart() {
    let mut c = Group::of(3);
    c.disk_is_fast(1, false);
    c.silence();
    c.ring(0);
    c.cut_one_way(0, 2);
    c.settle();
    assert!(!c.machine(0).leads(), "no vote is durable yet");
    c.persist(Slot::new(1), 1);
    c.settle();
    assert!(c.machine(0).leads(), "one write contains both term and vote");
    c.restart(1);
    assert_eq!(c.machine(1).vote(), Some(Slot::new(0)));
}

// Twenty thousand random runs of an early prototype did not find this bug.
#[test]
fn a_candidate_requests_votes_only_after_its_own_vote_is_durable() {
    let mut c = Group::of(3);
    c.disk_is_fast(0, false);
    c.silence();
    c.ring(0);
    c.settle();
    assert_eq!((c.machine(0).role(), c.newest(0, 1)), ("candidate", None));
    c.persist(Slot::new(0), 1);
    assert!(matches!(c.newest(0, 1), Some(Message::Vote { .. })));
}

// Dissertation 6.2; Cloudflare, 2020-11-02: a switch delivered messages in one direction only.
#[test]
fn a_leader_that_receives_no_replies_steps_down() {
    let mut c = Group::of(3);
    c.elect(0);
    c.cut_one_way(1, 0);
    c.cut_one_way(2, 0);
    c.pass(Span::millis(600));
    assert!(!c.machine(0).leads());
    c.cut_one_way(0, 1);
    c.cut_one_way(0, 2);
    c.pass(Span::secs(1));
    assert!(c.machine(1).leads() || c.machine(2).leads(), "the others elect a new leader");
}

#[test]
fn a_leader_whose_messages_are_lost_is_replaced() {
    let mut c = Group::of(3);
    c.elect(0);
    c.settle();
    c.cut_one_way(0, 1);
    c.cut_one_way(0, 2);
    c.pass(Span::secs(2));
    assert!(c.machine(1).leads() || c.machine(2).leads(), "{}", c.story());
    assert!(!c.machine(0).leads());
}

// Cloudflare, 2020-11-02: a member that could reach another member but not the leader deposed one leader
// after another.
#[test]
fn a_member_that_alone_misses_the_leader_does_not_depose_it() {
    for is_one_way in [true, false] {
        let mut c = Group::of(3);
        c.elect(0);
        c.settle();
        c.cut_one_way(0, 2);
        if !is_one_way {
            c.cut_one_way(2, 0);
        }
        c.pass(Span::secs(3));
        assert_eq!((c.machine(0).role(), c.machine(0).term()), ("leader", Term::new(1)));
        assert_eq!(c.machine(2).role(), "canvasser");
        c.propose(0, 1);
        c.settle();
        assert_eq!(c.commits()[..2], [2, 2]);
    }
}

// Decentralized Thoughts, 2020-12: links fail, but no member does. Only one member can reach a majority, and
// it is not the leader.
#[test]
fn the_only_member_that_reaches_a_majority_becomes_the_leader() {
    let mut c = Group::of(5);
    c.elect(0);
    c.settle();
    for slot in [0, 1, 3] {
        let others: Vec<_> = (slot + 1..5).filter(|other| *other != 2).collect();
        c.part(&[slot], &others);
    }
    c.pass(Span::secs(3));
    assert!(c.machine(2).leads(), "{}", c.story());
    c.propose(2, 1);
    c.settle();
    assert_eq!(c.commits(), [c.last(2).index.number(); 5]);
}

// etcd#6005, tikv#1301: a process that was suspended took its own pause for a silence of the others.
#[test]
fn a_suspended_member_restarts_its_timer_on_a_tick_and_on_a_message() {
    for ticks_first in [true, false] {
        let mut c = Group::of(3);
        c.elect(0);
        c.pass(Span::millis(30));
        c.jump(Span::secs(10));
        let heartbeat = append(1, entry(1, 1), (1, 0), 1);
        for slot in [1, 0] {
            let hears = |c: &mut Group| match slot {
                0 => c.say(1, 0, matched(1, 1)),
                _ => c.say(0, 1, heartbeat),
            };
            if ticks_first {
                c.tick(slot);
                hears(&mut c);
            } else {
                hears(&mut c);
                c.tick(slot);
            }
        }
        assert!(c.machine(0).leads());
        assert_eq!(c.machine(1).leader(), Some(Slot::new(0)));
    }
}

#[test]
fn a_tick_that_is_late_by_more_than_an_election_timeout_means_a_suspension() {
    for (late, role) in [(Span::millis(150), "canvasser"), (Span::micros(150_001), "follower")] {
        let mut c = Group::of(3);
        c.silence();
        let timer = c.machine(1).deadline().unwrap();
        c.jump(timer.since(c.now().mono).plus(late));
        c.tick(1);
        assert_eq!(c.machine(1).role(), role, "{late:?} late");
    }
}

// A restarted member does not remember when it last heard from its leader, and so must assume the latest
// time.
#[test]
fn a_restarted_member_waits_an_election_timeout_before_it_votes() {
    let mut c = Group::of(3);
    c.elect(0);
    c.restart(1);
    let term = Term::new(2);
    c.say(2, 1, Message::Vote { term, last: entry(1, 1), asked_to: false });
    assert_eq!((c.machine(1).term(), c.machine(1).vote()), (Term::new(1), Some(Slot::new(0))));
    c.silence();
    c.say(2, 1, Message::Vote { term, last: entry(1, 1), asked_to: false });
    assert_eq!(c.machine(1).vote(), Some(Slot::new(2)));
}

// Terms without a commit double the election timeout. That must end as soon as the group commits again.
#[test]
fn a_commit_of_any_leader_resets_the_doubled_election_timeout() {
    let mut c = Group::of(3);
    for _ in 0..5 {
        c.elect_unheard(0);
        c.ask(0, Input::StepDown).unwrap();
    }
    let wait = |c: &Group| c.machine(0).deadline().unwrap().since(c.now().mono);
    assert!(wait(&c) > Span::secs(2), "a leader without a commit lets others try first");
    c.elect(1);
    c.pass(Span::millis(30));
    assert!(wait(&c) < Span::millis(300));
}

#[test]
fn a_leader_without_a_new_commit_does_not_reset_the_doubled_election_timeout() {
    let mut c = Group::of(3);
    for _ in 0..5 {
        c.elect_unheard(0);
        c.ask(0, Input::StepDown).unwrap();
    }
    (0..2).for_each(|_| c.say(1, 0, append(9, EntryId::ZERO, (9, 0), 0)));
    assert_eq!(c.machine(0).leader(), Some(Slot::new(1)));
    assert!(c.machine(0).deadline().unwrap().since(c.now().mono) > Span::secs(2));
}

// noraft, sailing MULTI_RAFT.md: members accepted messages of other groups, of unknown members and of
// themselves.
#[test]
fn messages_of_unknown_members_other_epochs_and_oneself_are_ignored() {
    let mut c = Group::of(3);
    c.elect(0);
    let before = c.machine(1).clone();
    let other_epoch = Term::new((1 << 32) | 7);
    for (from, term) in [(1, Term::new(7)), (7, Term::new(7)), (99, Term::new(7)), (2, other_epoch)]
    {
        c.say(from, 1, Message::Stale { term });
        c.say(from, 1, Message::Vote { term, last: entry(1, 9), asked_to: false });
    }
    assert_eq!(*c.machine(1), before);
}

// sailing 9221235 and others: a timeout of zero or a slot beyond the limits was accepted.
#[test]
fn an_invalid_member_configuration_is_refused() {
    let config = |change: fn(&mut Config)| {
        let mut config = Setup::of(3).config(Slot::new(0), 1);
        change(&mut config);
        Raft::new(config).map(drop)
    };
    assert_eq!(config(|_| {}), Ok(()));
    assert_eq!(config(|config| config.heartbeat = Span::ZERO), Err(ConfigError::Timeouts));
    assert_eq!(config(|config| config.election_timeout = Span::ZERO), Err(ConfigError::Timeouts));
    assert_eq!(config(|config| config.me = Slot::new(3)), Ok(()), "it will join the group later");
    assert_eq!(config(|config| config.me = Slot::new(7)), Err(ConfigError::NoSuchSlot));
    assert_eq!(config(|config| config.limits.members = 2), Err(ConfigError::TooManyVoters));
    assert_eq!(config(|config| config.limits.members = 3), Ok(()));
    assert_eq!(config(|config| config.election_timeout = config.heartbeat.times(2)), Ok(()));
}

// Otherwise the limit of entries would be reached before the limit of terms has any effect.
#[test]
fn a_log_has_room_for_at_least_twice_as_many_entries_as_terms() {
    let mut config = Setup::of(3).config(Slot::new(0), 1);
    (config.limits.entries, config.limits.runs) = (8, 16);
    assert_eq!(Raft::new(config).unwrap().config().limits.runs, 4);
}

// A corrupt message may contain the highest possible index or term. It must not lead to a commit there.
#[test]
fn at_the_highest_index_no_member_campaigns_and_nothing_is_appended() {
    let end = EntryId::new(Term::new(1), Index::new(u64::MAX - 1));
    let mut c = Group::of(2);
    c.elect(0);
    c.nodes[0].disk.snapshot = Some((snapshot(end), Vec::new()));
    c.restart(0);
    for message in [
        append(7, end, (7, 3), u64::MAX),
        append(7, EntryId::new(Term::new(7), Index::new(u64::MAX)), (1, 0), u64::MAX),
        append(7, end, (7, 0), u64::MAX),
        matched(7, u64::MAX),
        Message::Stale { term: Term::new(u64::from(u32::MAX)) },
    ] {
        c.silence();
        c.ring(0);
        assert_eq!(c.machine(0).role(), "follower");
        c.say(1, 0, message);
        assert_eq!((c.last(0), c.machine(0).stopped()), (end, None));
    }
}

// The leader stops when a write fails, because a failed fsync must never be repeated.
#[test]
fn a_leader_whose_disk_fails_reports_that_it_no_longer_leads() {
    let mut c = Group::of(3);
    c.elect(0);
    c.step(Slot::new(0), Stimulus::PersistFailed).unwrap();
    let ended = Output::Following { term: Term::new(1), leader: None };
    assert_eq!(c.nodes[0].told.last(), Some(&ended));
    assert!(!c.machine(0).leads() && c.machine(0).deadline().is_none());
    assert!(c.ask(0, Input::Read).is_err());
    c.pass(Span::secs(1));
    assert!(c.machine(1).leads() || c.machine(2).leads());
}
