//! Snapshots: what they replace, how they are transferred, and what is on disk after a crash between two
//! writes.

use super::support::*;
use quorate::event::Stopped;
use quorate::limits::BOARD;
use quorate::raft::Write;

/// Two of three members have compacted their logs, and the third has received nothing.
fn with_a_lagging_member() -> Group {
    let mut c = Group::of(3);
    c.elect(0);
    c.part(&[2], &[0, 1]);
    c.propose(0, 8);
    c.settle();
    c.pass(Span::millis(30));
    c.compact(0);
    c.compact(1);
    c.heal();
    c
}

/// A follower of member 0 in term 1 with the log 1@1 to 5@1, of which only 1@1 is committed.
fn with_uncommitted_entries() -> Group {
    let mut c = Group::of(3);
    c.elect(0);
    c.part(&[2], &[0, 1]);
    c.propose(0, 4);
    c.deliver(0, 1);
    c.crash(Slot::new(0), 0);
    c.flights.clear();
    c.heal();
    c
}

// sailing 9bb110f: a snapshot that was stored late discarded the entries that had won an election, and the
// winner's own vote.
#[test]
fn a_snapshot_that_is_stored_late_does_not_change_a_candidate() {
    let mut c = with_uncommitted_entries();
    c.disk_is_fast(1, false);
    c.say(0, 1, chunk(1, entry(1, 9)));
    c.silence();
    c.ring(1);
    c.notice(Slot::new(1));
    assert_eq!((c.machine(1).role(), c.last(1)), ("canvasser", entry(1, 5)));
    c.deliver(1, 2);
    c.deliver(2, 1);
    assert_eq!((c.machine(1).role(), c.machine(1).vote()), ("candidate", Some(Slot::new(1))));
}

// camunda#6092, NuRaft#407, RedisLabs/raft#49: acknowledged entries after the snapshot were discarded.
#[test]
fn a_snapshot_of_known_entries_keeps_the_entries_after_it() {
    let mut c = with_uncommitted_entries();
    c.say(0, 1, chunk(1, entry(1, 3)));
    assert_eq!((c.machine(1).commit(), c.last(1)), (Index::new(3), entry(1, 5)));
    c.step(Slot::new(1), Stimulus::Stored(snapshot(entry(1, 3)))).unwrap();
    assert_eq!((c.machine(1).log().start(), c.last(1)), (entry(1, 3), entry(1, 5)));
}

// hashicorp/raft#697: a conflicting entry at the snapshot's last index was kept. Every append failed, and the
// snapshot was sent again forever.
#[test]
fn a_snapshot_replaces_conflicting_entries() {
    let mut c = with_uncommitted_entries();
    c.say(2, 1, Message::Stale { term: Term::new(2) });
    c.say(2, 1, chunk(2, entry(2, 3)));
    assert_eq!((c.machine(1).log().start(), c.last(1)), (entry(2, 3), entry(2, 3)));
    c.say(2, 1, append(2, entry(2, 3), (2, 1), 4));
    assert_eq!((c.machine(1).commit(), c.last(1)), (Index::new(4), entry(2, 4)));
}

// openraft#1892: another entry was accepted at a committed index.
#[test]
fn a_member_stops_when_a_message_contradicts_a_committed_entry() {
    let messages = [
        chunk(2, entry(2, 1)),
        append(2, entry(2, 1), (2, 1), 0),
        append(2, EntryId::ZERO, (2, 1), 0),
    ];
    for message in messages {
        for is_compacted in [false, true] {
            let mut c = with_uncommitted_entries();
            if is_compacted {
                c.compact(1);
            }
            c.say(2, 1, message);
            assert_eq!(c.machine(1).stopped(), Some(Stopped::CommittedConflict), "{message:?}");
            assert_eq!(c.last(1), entry(1, 5));
        }
    }
    let mut c = with_uncommitted_entries();
    c.say(0, 1, append(1, entry(1, 5), (1, 0), 5));
    c.say(0, 1, Message::Stale { term: Term::new(2) });
    c.step(Slot::new(1), Stimulus::Stored(snapshot(entry(2, 3)))).unwrap();
    assert_eq!(c.machine(1).stopped(), Some(Stopped::CommittedConflict));
}

// openraft#1828: if the leader's log was empty, a new follower got neither a probe nor a snapshot until the
// next proposal. etcd#10308 is similar.
#[test]
fn a_follower_that_lags_behind_a_compacted_log_receives_the_snapshot() {
    let mut c = with_a_lagging_member();
    assert_eq!((c.machine(0).log().runs().len(), c.last(0)), (0, entry(1, 9)));
    c.pass(Span::millis(60));
    assert_eq!((c.last(2), c.commits()), (entry(1, 9), vec![9, 9, 9]));
    c.propose(0, 1);
    c.settle();
    assert_eq!(c.commits(), [10, 10, 10]);
}

// scylladb#29092: a snapshot transfer survived the loss of leadership, and the new term began a second one.
#[test]
fn a_new_leader_continues_the_snapshot_transfer_of_the_old_one() {
    let mut c = with_a_lagging_member();
    c.tick(0);
    c.pass(Span::ZERO);
    c.ring(0);
    while !matches!(c.newest(2, 0), Some(Message::Received { received: 256, .. })) {
        assert!(c.deliver(0, 2) || c.deliver(2, 0), "a transfer begins");
    }
    let late = c.hold(2, 0);
    c.flights.clear();
    c.elect_unheard(0);
    c.flights.extend(late);
    c.settle();
    assert_eq!(c.newest(0, 2), None, "a reply of the earlier term is ignored");
    let (begun, told) = (c.machine(2).incoming().unwrap(), c.story().len());
    assert_eq!((begun.snapshot.boundary, begun.received), (entry(1, 9), 256));
    c.pass(Span::millis(100));
    assert_eq!(c.commits(), [10, 10, 10]);
    assert!(
        !c.story()[told..].contains("n2 → n0 t2 received 0"),
        "the transfer must continue where it stopped"
    );
}

#[test]
fn a_reply_about_another_snapshot_is_ignored() {
    let mut c = with_a_lagging_member();
    c.ring(0);
    let part = loop {
        match c.newest(0, 2) {
            Some(part @ Message::Chunk { .. }) => break part,
            _ => assert!(c.deliver(0, 2) || c.deliver(2, 0), "a transfer begins"),
        }
    };
    c.flights.clear();
    let Message::Chunk { term, digest, .. } = part else { panic!() };
    c.ring(0);
    let Some(Message::Chunk { round, .. }) = c.newest(0, 2) else { panic!() };
    c.flights.clear();
    // The answer to that heartbeat says that the later chunks are lost.
    let answer = |digest| Message::Received { term, digest, received: 0, round };
    c.say(2, 0, answer(digest + 1));
    assert_eq!(c.newest(0, 2), None);
    c.say(2, 0, answer(digest));
    assert!(matches!(c.newest(0, 2), Some(Message::Chunk { offset: 256, .. })));
}

// etcd-io/raft#31: a conflict message arrived when the entry that it named was already compacted.
#[test]
fn a_conflict_before_the_log_start_is_answered_with_the_snapshot() {
    let mut c = Group::of(3);
    c.elect(0);
    c.part(&[2], &[0, 1]);
    c.propose(0, 8);
    c.settle();
    c.heal();
    c.ring(0);
    c.deliver(0, 2);
    c.deliver(0, 1);
    assert!(matches!(c.newest(2, 0), Some(Message::Conflict { .. })));
    c.compact(0);
    c.settle();
    assert_eq!(c.last(2), entry(1, 9));
    assert_eq!(c.machine(2).log().start(), entry(1, 9), "it received the snapshot");
}

// Chunks can be lost like any other message. A damaged snapshot is requested again.
#[test]
fn lost_chunks_and_damaged_snapshots_are_sent_again() {
    let mut c = with_a_lagging_member();
    c.disk_is_fast(2, false);
    let mut lost = 0;
    for _ in 0..100 {
        if c.machine(2).incoming().is_some_and(|incoming| incoming.received == 600) {
            break;
        }
        match c.flights.first().map(|flight| flight.packet.0) {
            None => c.ring(0),
            Some(Message::Chunk { offset: 256, .. }) if lost == 0 => {
                lost += 1;
                c.flights.remove(0);
            }
            Some(_) => c.deliver_at(0),
        }
    }
    assert_eq!(lost, 1);
    c.nodes[2].disk.snapshot = None;
    c.ask(2, Input::Discard).unwrap();
    c.disk_is_fast(2, true);
    c.pass(Span::millis(100));
    assert_eq!(c.commits(), [9, 9, 9]);
}

#[test]
fn a_snapshot_that_is_larger_than_the_limit_is_not_received() {
    let most = BOARD.snapshot as u32;
    for (size, received) in [(most, Some(256)), (most + 1, None)] {
        let mut c = with_uncommitted_entries();
        let (term, boundary, digest) = (Term::new(1), entry(1, 9), 9);
        let (offset, length, round) = (0, 256, 0);
        c.say(0, 1, Message::Chunk { term, boundary, digest, size, offset, length, round });
        assert_eq!(c.machine(1).incoming().map(|incoming| incoming.received), received);
    }
}

// raft-rs#392, etcd#21190: after a restart, entries were applied from a commit index and not from the state
// machine's own index.
#[test]
fn after_a_restart_every_commit_after_the_snapshot_is_reported_again() {
    let mut c = with_a_lagging_member();
    c.settle();
    c.propose(0, 2);
    c.settle();
    c.pass(Span::millis(30));
    assert_eq!(c.told_commit(1), 11);
    c.restart(1);
    assert_eq!((c.commits()[1], c.last(1)), (9, entry(1, 11)));
    c.pass(Span::millis(60));
    let told: Vec<_> =
        c.nodes[1].told.iter().filter(|t| matches!(t, Output::Committed { .. })).collect();
    assert_eq!(told, [&Output::Committed { index: Index::new(11) }]);
}

// After a crash between two writes, a snapshot may be durable while the log still has the entries that it
// replaces.
#[test]
fn a_log_that_conflicts_with_a_newer_snapshot_is_discarded() {
    let mut c = with_uncommitted_entries();
    c.say(0, 1, append(1, entry(1, 5), (1, 1), 1));
    // A leader of term 2 has overwritten the entries 5 and 6. Then a leader of term 3 has committed 5@1.
    c.say(2, 1, append(2, entry(1, 4), (2, 1), 1));
    c.say(2, 1, append(2, entry(2, 5), (2, 3), 1));
    c.nodes[1].disk.snapshot = Some((snapshot(entry(1, 5)), Vec::new()));
    for _ in 0..2 {
        c.restart(1);
        assert_eq!(c.last(1), entry(1, 5), "6@2 follows 5@2, which is gone");
    }
    c.say(2, 1, append(3, entry(1, 5), (3, 2), 6));
    c.restart(1);
    assert_eq!(c.last(1), entry(3, 7), "the entries after the snapshot are restored");
}

// After the same crash with a shorter log, the log on disk must not continue after a gap.
#[test]
fn a_log_that_ends_before_a_newer_snapshot_is_replaced() {
    let mut is_compacted = Group::of(3);
    is_compacted.elect(0);
    is_compacted.compact(1);
    for mut c in [Group::of(3), with_uncommitted_entries(), is_compacted] {
        c.nodes[1].disk.snapshot = Some((snapshot(entry(1, 9)), Vec::new()));
        c.restart(1);
        c.tick(1);
        let written: Vec<_> = c.nodes[1].disk.records.iter().map(ToString::to_string).collect();
        assert_eq!(written, ["rebase on 9@1"]);
    }
}

// What a member learned in a term must not become durable before that term. Otherwise an older leader, of
// which the member does not know that it was deposed, could contradict it.
#[test]
fn nothing_learned_in_a_term_is_stored_before_the_term_is_durable() {
    let mut c = with_uncommitted_entries();
    c.disk_is_fast(1, false);
    c.say(2, 1, append(2, entry(1, 5), (1, 0), 5));
    assert_eq!((c.machine(1).commit(), c.told_commit(1)), (Index::new(5), 1));
    c.say(2, 1, chunk(2, entry(2, 9)));
    assert_eq!(c.machine(1).incoming(), None);
    c.persist(Slot::new(1), 1);
    c.say(2, 1, chunk(2, entry(2, 9)));
    assert_eq!((c.told_commit(1), c.machine(1).incoming().unwrap().received), (5, 100));
}

// A member must not silently forget entries that it has acknowledged.
#[test]
fn a_log_with_a_gap_or_beyond_its_limits_is_corrupt() {
    let run = |term, first, last| {
        let (first, last) = (Index::new(first), Index::new(last));
        Write::Append { term: Term::new(term), first, last }
    };
    let stopped = |writes: &mut dyn Iterator<Item = Write>| {
        let mut raft = Raft::new(Setup::of(3).config(Slot::new(0), 1)).unwrap();
        writes.for_each(|write| raft.replay(&write));
        raft.stopped()
    };
    let most = BOARD.runs as u64;
    assert_eq!(stopped(&mut [run(1, 1, 3), run(2, 3, 6)].into_iter()), None);
    assert_eq!(stopped(&mut [run(1, 1, 3), run(2, 5, 6)].into_iter()), Some(Stopped::Corrupt));
    assert_eq!(stopped(&mut [run(2, 1, 3), run(1, 4, 6)].into_iter()), Some(Stopped::Corrupt));
    assert_eq!(stopped(&mut (1..=most).map(|n| run(n, n, n))), None);
    assert_eq!(stopped(&mut (0..=most).map(|n| run(n, n + 1, n + 1))), Some(Stopped::Corrupt));
}

// This covers an empty snapshot, one without a last entry, and one of a future term.
#[test]
fn an_invalid_snapshot_is_refused() {
    let mut c = with_uncommitted_entries();
    let before = c.machine(1).clone();
    let nothing = Snapshot { size: 0, ..snapshot(entry(1, 1)) };
    for snapshot in [nothing, snapshot(EntryId::ZERO), snapshot(entry(7, 1))] {
        assert!(c.step(Slot::new(1), Stimulus::Stored(snapshot)).is_err());
    }
    assert_eq!(*c.machine(1), before);
}

#[test]
fn a_snapshot_transfer_ends_when_the_follower_has_the_snapshot() {
    let mut c = Group::of(3);
    c.elect(0);
    c.settle();
    c.crash(Slot::new(2), 0);
    c.propose(0, 8);
    c.settle();
    c.compact(0);
    c.start(Slot::new(2));
    c.pass(Span::millis(300));
    assert_eq!(c.last(2), c.last(0), "{}", c.story());
    assert!(!c.machine(0).is_sending());
}
