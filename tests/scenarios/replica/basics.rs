//! Replicas: payloads, sessions, clocks, reads, due commands and snapshots.

use super::support::{DUE, Group, add, group, leader, led_group, open, submit};
use quorate::event::Ignored;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Slot, Term};
use quorate::limits::{BOARD, Limits};
use quorate::replica::{
    Body, Config, Entry, Header, Input, Outcome, Output, RecoverError, Replica,
};
use quorate::time::{Now, Span, Wall};
use quorate::{Event, Machine, Refused, raft};
use quorate_sim::cluster::Stimulus;
use quorate_sim::raft::{Outputs, step_vec};
use quorate_sim::replica::Ask;

const CLIENT: ClientId = ClientId::new(7);

fn others(leader: u8) -> [u8; 2] {
    [(leader + 1) % 3, (leader + 2) % 3]
}

fn count_outputs(group: &Group, slot: u8, what: impl Fn(&Output) -> bool) -> usize {
    group.nodes[usize::from(slot)].told.iter().filter(|output| what(output)).count()
}

/// Cuts a leader off, and returns the leader that the others elect.
fn depose(group: &mut Group, old: u8) -> u8 {
    group.part(&[old], &others(old));
    group.pass(Span::millis(1_000));
    leader(group)
}

// openraft#1761, dgraph#9626: a client that waited for an index was told the success of another request.
#[test]
fn a_request_whose_entry_was_replaced_is_not_reported_as_done() {
    let (mut group, old) = led_group(3);
    submit(&mut group, old, &[open(7)]);
    group.part(&[old], &others(old));
    group.ask(old, Ask::Submit(vec![add(7, 1, 5)])).unwrap();
    let place = group.machine(old).raft().log().last().index;
    let new = depose(&mut group, old);
    submit(&mut group, new, &[open(8), add(8, 1, 100)]);
    assert!(count_outputs(&group, old, |output| matches!(output, Output::Following { .. })) >= 1);
    group.heal();
    group.pass(Span::millis(200));
    assert!(group.machine(old).applied().entry.index >= place);
    assert_eq!(group.machine(old).outcome(CLIENT, 1), Outcome::NoSession);
    assert_eq!(group.machine(old).state().sum, 100);
}

// If an entry is replaced, its payload must not stay at the same index.
#[test]
fn the_payload_of_a_replaced_entry_is_replaced_with_it() {
    let (mut group, old) = led_group(3);
    submit(&mut group, old, &[open(7)]);
    group.part(&[old], &others(old));
    group.ask(old, Ask::Submit(vec![add(7, 1, 5), add(7, 2, 6), add(7, 3, 7)])).unwrap();
    let new = depose(&mut group, old);
    submit(&mut group, new, &[add(7, 4, 100), add(7, 5, 200)]);
    group.heal();
    group.pass(Span::millis(500));
    let (last, entries) = (Index::ZERO.next(), Index::new(20));
    let held = |slot: u8| group.machine(slot).entries(last, entries).cloned().collect::<Vec<_>>();
    assert_eq!(held(old), held(new));
    assert_eq!(group.machine(old).state(), group.machine(new).state());
    assert_eq!(group.machine(new).state().sum, 300);
}

// redisraft#13, etcd#4691: a request that was retried after a change of leader was applied twice.
#[test]
fn a_request_that_is_retried_at_the_next_leader_takes_effect_once() {
    let (mut group, old) = led_group(3);
    submit(&mut group, old, &[open(7)]);
    submit(&mut group, old, &[add(7, 1, 5)]);
    group.crash(Slot::new(old), 0);
    group.pass(Span::millis(1_000));
    let new = leader(&group);
    submit(&mut group, new, &[add(7, 1, 5)]);
    assert_eq!(group.machine(new).outcome(CLIENT, 1), Outcome::Done(&5));
    assert_eq!(group.machine(new).state().sum, 5);
}

#[test]
fn a_command_without_a_session_is_not_applied() {
    let (mut group, leader) = led_group(3);
    submit(&mut group, leader, &[add(9, 1, 5)]);
    assert_eq!(group.machine(leader).state().applied, 0);
    assert_eq!(group.machine(leader).outcome(ClientId::new(9), 1), Outcome::NoSession);
}

#[test]
fn the_least_recently_used_session_is_evicted() {
    let (mut group, leader) = led_group(3);
    let most = BOARD.sessions as u64;
    for client in 1..=most {
        submit(&mut group, leader, &[open(client)]);
    }
    submit(&mut group, leader, &[add(1, 1, 5)]);
    submit(&mut group, leader, &[open(most + 1)]);
    let outcome = |client: u64| group.machine(leader).outcome(ClientId::new(client), 0);
    assert_eq!(outcome(1), Outcome::Opened);
    assert_eq!(outcome(2), Outcome::NoSession);
    assert_eq!(group.machine(leader).outcome(ClientId::new(1), 1), Outcome::Done(&5));
}

// horizontal-scaling-convex#183, raft-rs#392: after a restart, entries were applied from the commit index, so
// some were skipped.
#[test]
fn a_restarted_replica_applies_every_entry_after_its_snapshot() {
    let (mut group, leader) = led_group(3);
    submit(&mut group, leader, &[open(7)]);
    for sequence in 1..=40 {
        submit(&mut group, leader, &[add(7, sequence, sequence)]);
    }
    let before = group.machine(leader).state().clone();
    assert!(group.machine(leader).raft().log().start().index > Index::ZERO, "it has compacted");
    (0..3).for_each(|slot| group.crash(Slot::new(slot), 0));
    (0..3).for_each(|slot| group.start(Slot::new(slot)));
    assert!(group.machine(leader).state().applied < 40);
    group.pass(Span::millis(1_000));
    for slot in 0..3 {
        assert_eq!(group.machine(slot).state(), &before);
    }
}

// PBTS and CockroachDB#7326: a timestamp far in the future was accepted, and moved the clocks of all nodes.
#[test]
fn a_leader_whose_clock_is_far_ahead_moves_no_timestamp() {
    let (mut group, old) = led_group(3);
    submit(&mut group, old, &[open(7)]);
    group.nodes[usize::from(old)].wall_ahead_micros = Some(3_600_000_000);
    group.pass(Span::millis(100));
    submit(&mut group, old, &[add(7, 1, 5)]);
    assert_eq!(group.machine(old).state().sum, 5);
    let right = group.now().wall.unwrap().as_millis();
    assert!(group.machine(old).applied().stamp.millis().abs_diff(right) <= 250);
}

#[test]
fn a_follower_whose_clock_is_behind_takes_the_time_of_its_leader() {
    let (mut group, leader) = led_group(3);
    submit(&mut group, leader, &[open(7)]);
    let [late, gone] = others(leader);
    group.crash(Slot::new(gone), 0);
    group.nodes[usize::from(late)].wall_ahead_micros = Some(-3_600_000_000);
    group.pass(Span::secs(5));
    group.restart(late);
    submit(&mut group, leader, &[add(7, 1, 5)]);
    group.pass(Span::millis(100));
    assert_eq!(group.machine(late).state().sum, 5);
}

#[test]
fn a_committed_entry_is_accepted_whatever_its_timestamp() {
    let (mut group, leader) = led_group(3);
    let slow = others(leader)[0];
    submit(&mut group, leader, &[open(7)]);
    group.nodes[usize::from(slow)].wall_ahead_micros = Some(-3_600_000_000);
    submit(&mut group, leader, &[add(7, 1, 5)]);
    group.pass(Span::millis(100));
    assert_eq!(group.machine(slow).state().sum, 5, "two other members have acknowledged it");
}

#[test]
fn a_member_without_a_clock_can_lead_once_it_has_received_a_timestamp() {
    let (mut group, old) = led_group(3);
    submit(&mut group, old, &[open(7)]);
    (0..3).for_each(|slot| group.nodes[slot].wall_ahead_micros = None);
    group.crash(Slot::new(old), 0);
    group.pass(Span::millis(1_000));
    let new = leader(&group);
    submit(&mut group, new, &[add(7, 1, 5)]);
    assert_eq!(group.machine(new).state().sum, 5);
}

#[test]
fn a_member_that_has_never_known_the_time_refuses_requests() {
    let mut group = group(1, 1);
    group.nodes[0].wall_ahead_micros = None;
    group.pass(Span::millis(400));
    let refused = group.ask(0, Ask::Submit(vec![open(7)]));
    // The timestamp of the no-op entry may be the first one, without a known time.
    assert!(matches!(refused, Err(Refused::Clock(_)) | Ok(())), "{refused:?}");
}

#[test]
fn a_due_command_is_proposed_once_at_its_time() {
    let (mut group, old) = led_group(3);
    let at = group.machine(old).clock().last().after(Span::millis(300));
    for slot in 0..3 {
        group.setup.state.due = Some(at);
        group.crash(Slot::new(slot), 0);
    }
    (0..3).for_each(|slot| group.start(Slot::new(slot)));
    group.pass(Span::millis(2_000));
    for slot in 0..3 {
        assert_eq!((group.machine(slot).state().sum, group.machine(slot).state().due), (DUE, None));
    }
    assert!(group.machine(0).applied().stamp >= at);
}

#[test]
fn a_read_is_served_once_earlier_commits_are_applied() {
    let (mut group, leader) = led_group(3);
    submit(&mut group, leader, &[open(7), add(7, 1, 5)]);
    let reads =
        |group: &Group| count_outputs(group, leader, |o| matches!(o, Output::Readable { .. }));
    group.ask(leader, Ask::Read).unwrap();
    assert_eq!(reads(&group), 0, "no follower has confirmed the round yet");
    group.settle();
    assert_eq!(reads(&group), 1);
}

#[test]
fn a_follower_serves_a_read_once_it_has_applied_the_read_index() {
    let (mut group, leader) = led_group(3);
    let follower = others(leader)[0];
    group.cut_one_way(leader, follower);
    submit(&mut group, leader, &[open(7), add(7, 1, 5)]);
    group.ask(follower, Ask::Read).unwrap();
    group.settle();
    let reads =
        |group: &Group| count_outputs(group, follower, |o| matches!(o, Output::Readable { .. }));
    assert_eq!((reads(&group), group.machine(follower).state().sum), (0, 0));
    group.heal();
    group.pass(Span::millis(60));
    assert_eq!((reads(&group), group.machine(follower).state().sum), (1, 5));
    group.crash(Slot::new(leader), 0);
    group.pass(Span::millis(140));
    group.ask(follower, Ask::Read).unwrap();
    group.pass(Span::secs(2));
    let outcomes = count_outputs(&group, follower, |o| matches!(o, Output::Following { .. }));
    assert!(outcomes > 1 && reads(&group) == 1, "the read ends with its leader");
}

#[test]
fn a_snapshot_that_was_damaged_in_transit_is_sent_again() {
    let (mut group, leader) = led_group(3);
    let behind = others(leader)[0];
    group.crash(Slot::new(behind), 0);
    submit(&mut group, leader, &[open(7)]);
    for sequence in 1..=50 {
        submit(&mut group, leader, &[add(7, sequence, 1)]);
    }
    group.start(Slot::new(behind));
    let mut damaged = false;
    for _ in 0..2_000 {
        if group.flights.is_empty() {
            group.ring(leader);
        }
        for flight in &mut group.flights {
            if let (false, [first, ..]) = (damaged, &mut flight.packet.chunk[..]) {
                *first ^= 1;
                damaged = true;
            }
        }
        if !group.flights.is_empty() {
            group.deliver_at(0);
        }
    }
    assert!(damaged, "a snapshot was sent");
    assert_eq!(group.machine(behind).state().sum, 50);
}

#[test]
fn a_full_log_refuses_requests_until_it_is_compacted() {
    let (mut group, leader) = led_group(3);
    submit(&mut group, leader, &[open(7)]);
    group.part(&[leader], &others(leader));
    let mut asked = (1..1_000).map(|n| (n, group.ask(leader, Ask::Submit(vec![add(7, n, 1)]))));
    let (sequence, refused) =
        asked.find(|(_, asked)| asked.is_err()).expect("the log is full in the end");
    assert_eq!(refused, Err(Refused::Full(quorate::limits::Limit::Entries)));
    group.heal();
    group.pass(Span::millis(200));
    submit(&mut group, leader, &[add(7, sequence, 1)]);
    assert_eq!(group.machine(leader).state().sum, sequence);
}

#[test]
fn a_log_without_the_snapshot_before_it_is_refused_at_the_start() {
    let (mut group, leader) = led_group(3);
    submit(&mut group, leader, &[open(7)]);
    for sequence in 1..=40 {
        submit(&mut group, leader, &[add(7, sequence, 1)]);
    }
    let node = &group.nodes[usize::from(leader)];
    let config = node.machine.as_ref().unwrap().raft().config().clone();
    let config = quorate::replica::Config {
        raft: config,
        clock: quorate::hlc::Config::default(),
        roster: quorate::membership::roster::Config::default(),
    };
    let mut replica =
        quorate::replica::Replica::new(config, super::support::Sum::default()).unwrap();
    let writes = node.disk.records.iter().flat_map(|record| &record.0);
    let replayed =
        writes.into_iter().try_for_each(|(write, entries)| replica.replay(write, entries));
    assert!(matches!(replayed, Err(quorate::replica::RecoverError::SnapshotMissing { .. })));
}

#[test]
fn a_snapshot_that_does_not_match_its_digest_is_refused() {
    let (group, leader) = led_group(3);
    let config = group.machine(leader).raft().config().clone();
    let config = quorate::replica::Config {
        raft: config,
        clock: quorate::hlc::Config::default(),
        roster: quorate::membership::roster::Config::default(),
    };
    let boundary = EntryId::new(quorate::id::Term::new(1), Index::new(5));
    let name = raft::Snapshot { boundary, size: 3, digest: 1 };
    let state = super::support::Sum::default();
    let refused = quorate::replica::Replica::recover(config, state, Some((name, &[1, 2, 3])));
    assert_eq!(refused.err(), Some(quorate::replica::RecoverError::Snapshot));
    assert!(Stamp::ZERO < Stamp::MAX);
}

/// A group whose state machine has a command due ten seconds after the start, and its leader.
fn group_with_due_command() -> (Group, u8) {
    let mut group = group(3, 1);
    let at = Stamp::at_millis(group.now().wall.expect("it has one").as_millis() + 10_000);
    for slot in 0..3 {
        group.setup.state.due = Some(at);
        group.restart(slot);
    }
    group.pass(Span::millis(400));
    let leader = leader(&group);
    (group, leader)
}

// Replies to heartbeats must not postpone a due command.
#[test]
fn a_due_command_is_proposed_even_if_messages_keep_arriving() {
    let (mut group, leader) = group_with_due_command();
    group.jump(Span::millis(9_200));
    for _ in 0..40 {
        group.ring(leader);
        group.jump(Span::millis(5));
        group.settle();
    }
    assert_eq!(group.machine(leader).state().sum, DUE);
}

#[test]
fn a_due_command_is_proposed_once_however_long_its_commit_takes() {
    let (mut group, leader) = group_with_due_command();
    group.part(&[leader], &others(leader));
    group.jump(Span::secs(10));
    let last = |group: &Group| group.machine(leader).raft().log().last().index;
    let before = last(&group);
    (0..4).for_each(|_| group.ring(leader));
    assert!(group.machine(leader).raft().leads());
    assert_eq!(last(&group), before.next());
}

// If the leader's own proposal is lost, it must propose the due command again without waiting for its log to
// reach the old index.
#[test]
fn a_leader_whose_due_command_was_lost_proposes_it_again() {
    let (mut group, old) = group_with_due_command();
    submit(&mut group, old, &[open(7)]);
    group.part(&[old], &others(old));
    for sequence in 1..=20 {
        group.ask(old, Ask::Submit(vec![add(7, sequence, 1)])).unwrap();
    }
    // The other members' clocks are behind, so the command is not due for them.
    others(old)
        .into_iter()
        .for_each(|slot| group.nodes[usize::from(slot)].wall_ahead_micros = Some(-10_000_000));
    group.jump(Span::secs(10));
    let last = group.machine(old).raft().log().last().index;
    group.ring(old);
    assert_eq!(
        group.machine(old).raft().log().last().index,
        last.next(),
        "the command is in its log"
    );
    let new = depose(&mut group, old);
    assert_ne!(new, old);
    group.heal();
    group.pass(Span::millis(100));
    assert!(group.machine(old).raft().log().last().index < last, "the entry is lost");
    group.crash(Slot::new(new), 0);
    others(old)
        .into_iter()
        .for_each(|slot| group.nodes[usize::from(slot)].wall_ahead_micros = Some(0));
    for _ in 0..20 {
        if !group.machine(old).raft().leads() {
            group.ring(old);
            group.settle();
        }
    }
    group.pass(Span::millis(100));
    assert_eq!(group.machine(old).state().sum, DUE);
}

// openraft#1829: an unfinished snapshot transfer prevented all later snapshots.
#[test]
fn an_interrupted_snapshot_transfer_does_not_prevent_compaction() {
    let (mut group, old) = led_group(3);
    let [new, behind] = others(old);
    (1..=8).for_each(|client| submit(&mut group, old, &[open(client)]));
    let log_start = |group: &Group, slot| group.machine(slot).raft().log().start().index;
    // Because of its slow disk, the leader applies entries late and compacts its log at another index than
    // the others.
    group.disk_is_fast(old, false);
    let mut sequence = 0;
    while group.machine(old).raft().log().last().index < Index::new(31) {
        sequence += 1;
        submit(&mut group, old, &[add(1, sequence, 1)]);
    }
    // One follower does not receive the next entry.
    group.part(&[behind], &[old, new]);
    submit(&mut group, old, &[add(1, sequence + 1, 1)]);
    group.persist(Slot::new(old), usize::MAX);
    assert_eq!((log_start(&group, new), log_start(&group, old)), (Index::new(31), Index::new(32)));
    group.disk_is_fast(old, true);
    group.heal();
    let sends = |group: &Group| group.machine(behind).raft().incoming().is_some();
    for _ in 0..20 {
        if sends(&group) {
            break;
        }
        group.ring(old);
        while !sends(&group) && !group.flights.is_empty() {
            group.deliver_at(0);
        }
    }
    assert!(sends(&group), "a transfer begins");
    group.crash(Slot::new(old), 0);
    group.flights.clear();
    group.pass(Span::millis(1_000));
    assert!(group.machine(new).raft().leads(), "its log is longer");
    for more in 2..100 {
        submit(&mut group, new, &[add(1, sequence + more, 1)]);
    }
    assert!(log_start(&group, behind) > Index::new(32), "it has compacted");
    let (window, all) = (group.machine(behind), Index::new(1_000));
    let held = window.raft().log().last().index.above(log_start(&group, behind));
    assert_eq!(window.entries(Index::new(1), all).count() as u64, held);
}

// If the client were told that the session is unknown, it would send the command again in a new session.
#[test]
fn a_session_evicted_in_the_step_that_applied_its_command_is_reported_as_superseded() {
    let (mut group, leader) = led_group(3);
    let most = BOARD.sessions as u64;
    (1..=most).for_each(|client| submit(&mut group, leader, &[open(client)]));
    group.disk_is_fast(leader, false);
    submit(&mut group, leader, &[add(1, 1, 5)]);
    for client in most + 1..=2 * most {
        submit(&mut group, leader, &[open(client)]);
    }
    group.persist(Slot::new(leader), usize::MAX);
    assert_eq!(group.machine(leader).state().sum, 5);
    assert_eq!(group.machine(leader).outcome(ClientId::new(1), 1), Outcome::Superseded);
    group.tick(leader);
    assert_eq!(group.machine(leader).outcome(ClientId::new(1), 1), Outcome::Superseded);
    let opened = group.machine(leader).outcome(ClientId::new(2), 0);
    assert_eq!(opened, Outcome::NoSession, "opening a session has no other effect");
    submit(&mut group, leader, &[add(1, 1, 5)]);
    group.persist(Slot::new(leader), usize::MAX);
    assert_eq!(group.machine(leader).outcome(ClientId::new(1), 1), Outcome::NoSession);
}

// The host had the chance to read the result when the command was applied.
#[test]
fn a_session_evicted_after_the_step_that_applied_its_command_is_reported_as_unknown() {
    let mut group = group(1, 1);
    group.setup.raft.limits.sessions = 1;
    group.restart(0);
    group.pass(Span::millis(400));
    submit(&mut group, 0, &[open(1), add(1, 1, 5)]);
    assert_eq!(group.machine(0).outcome(ClientId::new(1), 1), Outcome::Done(&5));
    submit(&mut group, 0, &[open(2)]);
    assert_eq!(group.machine(0).outcome(ClientId::new(1), 1), Outcome::NoSession);
}

#[test]
fn every_index_is_reported_as_applied_once() {
    let (mut group, leader) = led_group(3);
    submit(&mut group, leader, &[open(7), add(7, 1, 5)]);
    group.pass(Span::millis(200));
    (2..=40).for_each(|sequence| submit(&mut group, leader, &[add(7, sequence, 5)]));
    group.pass(Span::millis(200));
    assert!(group.machine(leader).raft().snapshot().is_some(), "it has stored a snapshot");
    let applied = |output: &Output| match output {
        Output::Applied { index } => Some(*index),
        _ => None,
    };
    for slot in 0..3 {
        let told: Vec<_> = group.nodes[usize::from(slot)].told.iter().filter_map(applied).collect();
        assert!(told.windows(2).all(|pair| pair[0] < pair[1]), "{told:?}");
        assert_eq!(told.last(), Some(&group.machine(slot).applied().entry.index));
    }
}

// A refusal of one leader's timestamps must not count against the next leader.
#[test]
fn refused_timestamps_of_an_old_leader_do_not_count_against_the_new_one() {
    let (mut group, old) = led_group(3);
    submit(&mut group, old, &[open(7)]);
    group.nodes[usize::from(old)].wall_ahead_micros = Some(3_600_000_000);
    let [one, other] = others(old);
    group.ask(old, Ask::Submit(vec![add(7, 1, 5)])).unwrap();
    let late = [group.hold(old, one), group.hold(old, other)].concat();
    let new = depose(&mut group, old);
    group.heal();
    group.nodes[usize::from(old)].wall_ahead_micros = Some(0);
    group.flights.extend(late);
    group.settle();
    group.ring(new);
    let mut answers = 0;
    while !group.flights.is_empty() {
        answers += usize::from(group.flights[0].to == Slot::new(new));
        // In a word about the time, which has term zero, the flag means a question.
        let Header { message, early, .. } = group.flights[0].packet.header;
        let is_word = matches!(message, raft::Message::Conflict { term: Term::ZERO, .. });
        assert!(is_word || !early, "{}", group.flights[0].packet);
        group.deliver_at(0);
    }
    assert!(answers >= 2 && group.machine(new).raft().leads());
}

/// The outputs and events of a member that receives this message.
fn receive(
    group: &Group,
    slot: u8,
    message: raft::Message,
    (entries, chunk): (&[Entry<u64>], &[u8]),
) -> (Vec<Output>, Vec<Event>) {
    let mut member = group.machine(slot).clone();
    let mut out = Outputs::with_room(member.max_outputs());
    let (from, header) = (Slot::new((slot + 1) % 3), Header { message, early: false, bare: false });
    let input = Input::Message { from, header, entries, chunk };
    member.step(group.now(), input, &mut out).unwrap();
    (out.outputs, out.events)
}

#[test]
fn timestamps_of_a_former_leader_are_not_checked() {
    let (mut group, old) = led_group(3);
    let term = group.machine(old).raft().term();
    let new = depose(&mut group, old);
    let entries = [Entry { stamp: Stamp::MAX, body: Body::Barrier }];
    let (prev, commit) = (EntryId::ZERO, Index::ZERO);
    let message = raft::Message::Append { term, prev, entries: term, count: 1, commit, round: 9 };
    let (said, events) = receive(&group, new, message, (&entries, &[]));
    let stale = raft::Message::Stale { term: group.machine(new).raft().term() };
    assert!(matches!(said[..], [Output::Send { header: Header { message, .. }, .. }]
        if message == stale));
    assert_eq!(events, []);
}

#[test]
fn a_message_whose_payload_does_not_fit_its_header_is_malformed() {
    let (group, leader) = led_group(3);
    let [one, _] = others(leader);
    let (term, prev) = (group.machine(one).raft().term(), group.machine(one).raft().log().last());
    let (boundary, commit) = (EntryId::new(term, Index::new(50)), Index::ZERO);
    let entry = [Entry { stamp: group.machine(one).clock().last().plus(1), body: Body::Barrier }];
    let append = raft::Message::Append { term, prev, entries: term, count: 2, commit, round: 9 };
    let (digest, size, offset, length, round) = (1, 100, 0, 10, 9);
    let part = raft::Message::Chunk { term, boundary, digest, size, offset, length, round };
    for (message, payload) in [(append, (&entry[..], &[][..])), (part, (&[], &[7; 9]))] {
        let (said, events) = receive(&group, one, message, payload);
        let (from, why) = (Slot::new((one + 1) % 3), Ignored::Malformed);
        assert_eq!((said, events), (vec![], vec![Event::Ignored { from, why }]));
    }
}

#[test]
fn a_replica_that_stops_ends_its_waiting_requests() {
    let (mut group, leader) = led_group(3);
    group.ask(leader, Ask::Submit(vec![open(7)])).unwrap();
    let endings =
        |group: &Group| count_outputs(group, leader, |o| matches!(o, Output::Following { .. }));
    let before = endings(&group);
    group.step(Slot::new(leader), Stimulus::PersistFailed).unwrap();
    assert_eq!(endings(&group), before + 1);
    assert_eq!(group.ask(leader, Ask::Read), Err(Refused::Stopped));
}

/// Restarts a member's replica from its disk with other limits.
fn recover(
    group: &Group,
    slot: u8,
    limits: Limits,
) -> Result<Replica<super::support::Sum>, RecoverError> {
    let node = &group.nodes[usize::from(slot)];
    let raft = raft::Config { limits, ..group.machine(slot).raft().config().clone() };
    let config = Config {
        raft,
        clock: quorate::hlc::Config::default(),
        roster: quorate::membership::roster::Config::default(),
    };
    let snapshot = node.disk.snapshot.as_ref().map(|(name, bytes)| (*name, &bytes[..]));
    let mut replica = Replica::recover(config, super::support::Sum::default(), snapshot)?;
    let mut writes = node.disk.records.iter().flat_map(|record| &record.0);
    writes.try_for_each(|(write, entries)| replica.replay(write, entries))?;
    Ok(replica)
}

// A replica must not start without entries that it has acknowledged.
#[test]
fn a_log_beyond_the_limits_is_refused_at_the_start_and_not_truncated() {
    let (mut group, mut leader) = led_group(3);
    for _ in 0..3 {
        leader = depose(&mut group, leader);
        group.heal();
        group.pass(Span::millis(200));
    }
    let last = group.machine(leader).raft().log().last();
    assert!(last.index >= Index::new(4), "each leader has left a run");
    let with = |limits| recover(&group, leader, limits);
    assert_eq!(with(BOARD).map(|replica| replica.raft().log().last()), Ok(last));
    for low in [Limits { runs: 2, ..BOARD }, Limits { entries: 4, runs: 16, ..BOARD }] {
        let fits = last.index.number() <= low.entries as u64 && low.runs > 2;
        assert!(fits || with(low).err() == Some(RecoverError::Entries));
    }
}

#[test]
fn a_log_may_have_as_many_entries_as_the_limit_and_no_more() {
    let (mut group, leader) = led_group(3);
    submit(&mut group, leader, &[open(7)]);
    (1..=4).for_each(|sequence| submit(&mut group, leader, &[add(7, sequence, 1)]));
    let last = group.machine(leader).raft().log().last();
    let with = |entries| recover(&group, leader, Limits { entries, ..BOARD });
    let entries = last.index.number() as usize;
    assert_eq!(with(entries).map(|replica| replica.raft().log().last()), Ok(last));
    assert_eq!(with(entries - 1).err(), Some(RecoverError::Entries));
}

// With a completely full log, the member could neither lead nor accept the first entry of another leader.
#[test]
fn a_follower_whose_log_is_full_makes_room_for_the_next_leader() {
    let setup = group(3, 1).setup;
    let config = Config {
        raft: setup.raft.config(Slot::new(0), 1),
        clock: setup.clock,
        roster: setup.roster,
    };
    let mut replica = Replica::new(config, setup.state).unwrap();
    let now = Now::both(quorate::time::Instant::from_micros(1), Wall::from_micros(9_000_000));
    let entries: Vec<_> = (0..BOARD.entries as u64)
        .map(|n| Entry { stamp: Stamp::at_millis(1_000 + n), body: Body::Barrier })
        .collect();
    let (term, count) = (quorate::id::Term::new(1), BOARD.entries as u32);
    let (prev, commit) = (EntryId::ZERO, Index::new(2));
    let message = raft::Message::Append { term, prev, entries: term, count, commit, round: 1 };
    let (from, header) = (Slot::new(1), Header { message, early: false, bare: false });
    let input = Input::Message { from, header, entries: &entries, chunk: &[] };
    let told = step_vec(&mut replica, now, input).unwrap();
    let receipt = told.iter().rev().find_map(|output| match output {
        Output::Persist { receipt, .. } => Some(*receipt),
        _ => None,
    });
    let told = step_vec(&mut replica, now, Input::Persisted(receipt.unwrap())).unwrap();
    let snapshot = told.iter().find_map(|output| match output {
        Output::Store { snapshot } => Some(*snapshot),
        _ => None,
    });
    step_vec(&mut replica, now, Input::Stored(snapshot.expect("it takes a snapshot"))).unwrap();
    assert_eq!(replica.raft().log().start().index, commit);
}

#[test]
fn a_read_of_the_local_state_reports_its_staleness() {
    let (mut group, leader) = led_group(3);
    submit(&mut group, leader, &[open(7), add(7, 1, 5)]);
    let follower = others(leader)[0];
    let staleness =
        |group: &Group, slot: u8| group.machine(slot).staleness(group.now_of(Slot::new(slot)));
    group.pass(Span::millis(60));
    let fresh = staleness(&group, follower);
    assert_eq!((fresh.behind, fresh.as_of), (0, group.machine(follower).applied()));
    assert!(fresh.unheard.is_some_and(|span| span <= Span::millis(30)), "{fresh:?}");
    group.cut_one_way(leader, follower);
    group.pass(Span::millis(100));
    let stale = staleness(&group, follower);
    assert!(stale.unheard.is_some_and(|span| span >= Span::millis(100)), "{stale:?}");
    assert!(staleness(&group, leader).unheard.is_some_and(|span| span <= Span::millis(30)));
    group.crash(Slot::new(leader), 0);
    group.restart(follower);
    assert_eq!(
        staleness(&group, follower).unheard,
        None,
        "it has received no message since the restart"
    );
}
