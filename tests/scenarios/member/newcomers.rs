//! A node that is added to a hybrid group counts only after it has shown that it runs with its key.

use super::*;
use quorate::__private::sandbox::{Disk, Route};
use quorate::codec::Codec;
use quorate::event::Ignored;
use quorate::group::Answer;
use quorate::id::{Incarnation, NodeId};
use quorate::member::client::{Input, Refusal};
use quorate::member::{Bytes, Config, Keys, PublicKey};
use quorate::rules::Policy;

type Group = Sandbox<Full>;

fn key(id: u64) -> PublicKey {
    TestKeys::of(id).unwrap().public()
}

fn add(id: u64) -> Request<Command> {
    Request::Add(NodeId::new(id), key(id))
}

fn remove(id: u64) -> Request<Command> {
    Request::Remove(NodeId::new(id))
}

fn replace(old: u64, new: u64) -> Request<Command> {
    Request::Replace { old: NodeId::new(old), new: NodeId::new(new), key: key(new) }
}

/// Four founders, in a group with so many slots.
fn config(slots: usize) -> Config {
    Group::config(4).with_limits(Limits { members: slots, ..SMALL })
}

fn working(config: &Config, seed: u64) -> Group {
    let mut group = started(config, seed);
    assert_eq!(stock(&mut group, 1), Outcome::Done(1));
    group.run(Span::secs(5));
    group
}

fn start_node(group: &mut Group, id: u64) {
    group.add_host(NodeId::new(id), Disk::default()).unwrap();
}

#[track_caller]
fn operate(group: &mut Group, request: &Request<Command>) {
    assert_eq!(group.ask(OPERATOR, request), Ok(Outcome::Changed));
    group.run(Span::secs(5));
}

fn answer_to(group: &mut Group, request: &Request<Command>) -> Answer {
    match group.ask(OPERATOR, request) {
        Ok(Outcome::Refused(Refusal::Council(answer))) => answer,
        other => panic!("{other:?}"),
    }
}

/// What the running member with the newest log knows.
#[derive(PartialEq, Debug)]
struct Nodes {
    voters: Vec<u64>,
    pending: Vec<u64>,
}

fn nodes(group: &Group) -> Nodes {
    let running = group.members().filter(|it| it.status() == Status::Running);
    let newest = running.max_by_key(|it| it.applied().entry).unwrap();
    let mut voters = Vec::from_iter(newest.voters().map(NodeId::number));
    voters.sort_unstable();
    Nodes { voters, pending: newest.pending().map(NodeId::number).collect() }
}

#[track_caller]
fn assert_nodes(group: &Group, voters: &[u64], pending: &[u64]) {
    assert_eq!(nodes(group), Nodes { voters: voters.to_vec(), pending: pending.to_vec() });
}

/// Gives the present members to the clients, and to all nodes that start later.
fn renew_contacts(group: &mut Group) {
    let contacts = nodes(group).voters.into_iter().map(Group::node);
    group.config = group.config.clone().with_contacts(contacts);
    (0..CLIENTS).for_each(|it| group.users[it] = group.new_user(it).unwrap());
}

#[track_caller]
fn assert_serves(group: &mut Group) {
    renew_contacts(group);
    let outcome = group.ask(1, &Request::Critical(Command::Stock(1)));
    assert!(matches!(outcome, Ok(Outcome::Done(_))), "{outcome:?}");
    assert!(matches!(stock(group, 1), Outcome::Done(_)));
}

#[test]
fn a_mistyped_key_beside_a_dead_member_ends_nothing_and_can_be_corrected() {
    let group = &mut working(&config(7), 1);
    group.crash(3);
    start_node(group, 5);
    operate(group, &Request::Add(NodeId::new(5), key(55)));
    assert_nodes(group, &[1, 2, 3, 4], &[5]);
    assert!(group.hosts[0].unheeded.contains(&Ignored::OtherKey));
    assert_serves(group);

    operate(group, &replace(4, 5));
    assert_nodes(group, &[1, 2, 3, 5], &[]);
    assert_serves(group);
}

#[test]
fn a_node_that_does_not_run_stays_pending_across_restarts_and_blocks_no_other() {
    let group = &mut working(&config(5), 1);
    operate(group, &add(5));
    restart_all(group);
    group.run(Span::secs(5));
    assert_nodes(group, &[1, 2, 3, 4], &[5]);
    assert_eq!(answer_to(group, &remove(1)), Answer::Overtaken);

    start_node(group, 6);
    operate(group, &add(6));
    assert_nodes(group, &[1, 2, 3, 4, 6], &[5]);
    operate(group, &remove(5));
    assert_nodes(group, &[1, 2, 3, 4, 6], &[]);
    assert_serves(group);
}

#[test]
fn pending_nodes_may_arrive_in_any_order() {
    let group = &mut working(&config(7), 1);
    operate(group, &add(5));
    operate(group, &add(6));
    for id in [6, 5] {
        start_node(group, id);
        group.run(Span::secs(5));
    }
    assert_nodes(group, &[1, 2, 3, 4, 5, 6], &[]);
    assert_reaches(group, 6, [1, 0, 0]);
}

#[test]
fn a_pending_node_without_a_slot_ends_no_epochs_and_takes_the_next_free_one() {
    let group = &mut working(&config(5), 1);
    operate(group, &add(5));
    operate(group, &add(6));
    start_node(group, 5);
    group.run(Span::secs(5));
    start_node(group, 6);
    let before = member(group, 0).applied();
    group.run(Span::secs(10));
    assert_eq!(member(group, 0).applied(), before);
    operate(group, &remove(4));
    assert_nodes(group, &[1, 2, 3, 5, 6], &[]);
}

#[test]
fn more_pending_nodes_than_the_limit_are_refused() {
    let group = &mut working(&config(7), 1);
    let first_refused = 5 + quorate::group::PENDING as u64;
    (5..first_refused).for_each(|id| operate(group, &add(id)));
    assert_eq!(answer_to(group, &add(first_refused)), Answer::Full);
}

#[test]
fn wrong_nodes_are_refused() {
    let group = &mut working(&config(4), 1);
    let with_members_key =
        Request::Replace { old: NodeId::new(1), new: NodeId::new(5), key: key(2) };
    for request in [remove(9), replace(9, 10), replace(1, 2), add(5), with_members_key] {
        assert_eq!(answer_to(group, &request), Answer::Taken, "{request:?}");
    }
    assert_nodes(group, &[1, 2, 3, 4], &[]);
}

#[test]
fn a_replacement_needs_rules_8() {
    let group = &mut working(&config(7).with_upgrades(Policy::Keep), 1);
    assert_eq!(group.ask(OPERATOR, &replace(4, 5)), Ok(Outcome::Refused(Refusal::TooNew)));
}

#[test]
fn below_rules_8_a_newcomer_that_the_quorum_needs_must_show_its_key() {
    let group = &mut working(&config(7).with_upgrades(Policy::Keep), 1);
    let refused = Ok(Outcome::Refused(Refusal::WouldStop));
    group.crash(3);
    assert_eq!(group.ask(OPERATOR, &add(5)), refused);
    start_node(group, 5);
    assert_eq!(group.ask(OPERATOR, &Request::Add(NodeId::new(5), key(55))), refused);
    assert_nodes(group, &[1, 2, 3, 4], &[]);
    assert_serves(group);

    operate(group, &add(5));
    operate(group, &remove(4));
    assert_nodes(group, &[1, 2, 3, 5], &[]);
    assert_serves(group);
}

#[test]
fn below_rules_8_a_group_that_can_spare_a_member_adds_a_node_that_does_not_run() {
    let group = &mut working(&config(7).with_upgrades(Policy::Keep), 1);
    operate(group, &add(5));
    assert_nodes(group, &[1, 2, 3, 4, 5], &[]);
    assert_serves(group);
}

#[test]
fn a_roll_call_during_one_change_admits_no_second_one_that_stops_the_group() {
    for pause in 0..20 {
        let group = &mut working(&config(7).with_upgrades(Policy::Keep), 1);
        group.users[0] = group.new_user(OPERATOR).unwrap();
        group.step_user(OPERATOR, Input::Ask(&add(5))).unwrap();
        group.run(Span::millis(pause));
        group.ask(0, &add(6)).unwrap();
        group.run(Span::secs(5));
        assert_eq!(nodes(group).voters.len(), 5, "after {pause} ms");
    }
}

/// Whether a frame is a whole vote, checkpoint or status of the council.
fn is_vote(mut frame: &[u8]) -> bool {
    <(u64, u8)>::decode(&mut frame).unwrap();
    <(Incarnation, u64, u64)>::decode(&mut frame).unwrap();
    matches!(frame, [0, 8, _, _, _, _, 0, ..])
}

/// Runs for this time, and takes the votes for this host out of the network.
fn delay_votes(group: &mut Group, to: usize, time: Span) -> Vec<(Route, Bytes)> {
    let end = group.now.mono.after(time);
    let mut delayed = Vec::new();
    while group.now.mono < end {
        group.flights.retain(|_, (route, bytes)| {
            let is_delayed = matches!(*route, Route::Frame(_, it) if it == to) && is_vote(bytes);
            delayed.extend(is_delayed.then(|| (*route, bytes.clone())));
            !is_delayed
        });
        if !group.take_turn() {
            group.next_moment(end);
        }
    }
    delayed
}

#[test]
fn a_primary_that_has_not_executed_one_change_admits_no_second_one_that_stops_the_group() {
    let group = &mut working(&config(7).with_upgrades(Policy::Keep), 1);
    let primary = member(group, 0).primary().unwrap().number() as usize - 1;
    group.users[0] = group.new_user(OPERATOR).unwrap();
    begin(group, OPERATOR, &add(5));
    let mut delayed = delay_votes(group, primary, Span::millis(30));
    begin(group, 0, &add(6));
    delayed.extend(delay_votes(group, primary, Span::millis(20)));
    delayed.iter().for_each(|(route, bytes)| group.send(*route, bytes, group.now.mono));
    group.run(Span::secs(15));
    assert_nodes(group, &[1, 2, 3, 4, 5], &[]);
    assert_serves(group);
}

#[test]
fn a_removal_after_which_no_quorum_would_run_is_refused() {
    let group = &mut working(&Group::config(7).with_limits(Limits { members: 7, ..SMALL }), 1);
    group.crash(5);
    group.crash(6);
    assert_eq!(group.ask(OPERATOR, &remove(1)), Ok(Outcome::Refused(Refusal::WouldStop)));
    assert_nodes(group, &[1, 2, 3, 4, 5, 6, 7], &[]);

    operate(group, &remove(7));
    operate(group, &remove(1));
    assert_nodes(group, &[2, 3, 4, 5, 6], &[]);
    assert_serves(group);
}

#[test]
fn all_members_are_replaced_without_a_free_slot_dead_or_alive() {
    let group = &mut working(&config(4), 1);
    for old in 1..=8 {
        let is_dead = old % 2 == 0;
        let place = old as usize - 1;
        if is_dead {
            group.crash(place);
        }
        start_node(group, old + 4);
        operate(group, &replace(old, old + 4));
        assert_nodes(group, &Vec::from_iter(old + 1..=old + 4), &[]);
        assert!(is_dead || member(group, place).status() == Status::Left);
        assert_serves(group);
        // A repeated request has nothing to do.
        operate(group, &replace(old, old + 4));
    }
    assert_reaches(group, 4, [17, 0, 0]);
}

#[test]
fn a_member_is_replaced_in_its_slot_while_another_is_dead() {
    let group = &mut working(&config(4), 1);
    group.crash(0);
    start_node(group, 5);
    operate(group, &replace(4, 5));
    assert_nodes(group, &[1, 2, 3, 5], &[]);
    assert_serves(group);
}

#[test]
fn all_may_lose_power_at_any_moment_of_a_replacement() {
    for millis in (0..600).step_by(15) {
        let group = &mut working(&config(4 + millis as usize % 2), millis);
        start_node(group, 5);
        begin(group, OPERATOR, &replace(1, 5));
        group.run(Span::millis(millis));
        restart_all(group);
        group.run(Span::secs(10));
        assert_nodes(group, &[2, 3, 4, 5], &[]);
        assert_eq!(member(group, 0).status(), Status::Left, "{millis}");
        assert_serves(group);
    }
}

#[test]
fn a_newcomer_is_admitted_under_constant_critical_commands() {
    let group = &mut working(&config(4), 1);
    start_node(group, 5);
    assert_eq!(group.ask(OPERATOR, &replace(4, 5)), Ok(Outcome::Changed));
    let end = group.now.mono.after(Span::secs(10));
    while nodes(group).voters != [1, 2, 3, 5] {
        assert!(group.now.mono < end);
        let outcome = group.ask(1, &Request::Critical(Command::Stock(1)));
        assert!(matches!(outcome, Ok(Outcome::Done(_))), "{outcome:?}");
    }
}

#[test]
fn a_predecessor_may_restart_at_any_moment_beside_a_dead_member() {
    for moment in 0..40 {
        let group = &mut working(&config(4), moment);
        group.crash(0);
        operate(group, &replace(4, 5));
        start_node(group, 5);
        // The predecessor has executed the opening that replaces it, and its council still needs it.
        assert!(group.run_until(Span::secs(10), |it| member(it, 3).pending().count() == 0));
        group.run(Span::micros(150 * moment));
        if moment % 2 == 0 {
            group.crash(3);
        }
        group.start(3).unwrap();
        group.run(Span::secs(10));
        assert_nodes(group, &[1, 2, 3, 5], &[]);
        assert_serves(group);
    }
}

#[test]
fn successors_that_start_together_with_the_founders_as_contacts_all_run() {
    for (slots, count, seed) in [(4, 3, 1), (4, 4, 2), (7, 3, 3), (8, 4, 4)] {
        let group = &mut working(&config(slots), seed);
        (1..=count).for_each(|old| operate(group, &replace(old, old + 4)));
        (1..=count).for_each(|old| start_node(group, old + 4));
        group.run(Span::secs(20));
        assert_nodes(group, &Vec::from_iter(count + 1..=count + 4), &[]);
        assert_reaches(group, 4, [1, 0, 0]);
    }
}

#[test]
fn a_newcomer_that_hears_nothing_stays_pending() {
    let group = &mut working(&config(7), 1);
    group.crash(0);
    group.cuts.extend((0..4).map(|it| Route::Frame(it, 4)));
    start_node(group, 5);
    operate(group, &add(5));
    assert_nodes(group, &[1, 2, 3, 4], &[5]);
    assert_serves(group);
}

#[test]
fn a_newcomer_counts_only_if_it_can_believe_the_members() {
    for (mistyped, voters, pending) in [(1, [1, 2, 3, 5], &[][..]), (2, [1, 2, 3, 4], &[5])] {
        let group = &mut working(&config(4), 1);
        group.crash(0);
        let contact = |id| {
            Group::node(id).with_key(key(if id > 1 && id <= 1 + mistyped { 20 + id } else { id }))
        };
        group.config = config(4).with_contacts((1..=4).map(contact));
        start_node(group, 5);
        operate(group, &replace(4, 5));
        assert_nodes(group, &voters, pending);
        assert_eq!(group.hosts[1].unheeded.contains(&Ignored::OtherContacts), !pending.is_empty());
        assert_serves(group);
    }
}

#[test]
fn a_newcomer_that_too_few_members_name_in_time_ends_few_epochs() {
    let group = &mut working(&config(7), 1);
    group.hosts[3].link.latency = Span::millis(40);
    group.cuts.extend([Route::Frame(4, 1), Route::Frame(4, 2)]);
    start_node(group, 5);
    operate(group, &add(5));
    let before = member(group, 0).applied();
    group.run(Span::secs(20));
    assert_eq!(member(group, 0).applied(), before);
}

#[test]
fn neither_the_id_nor_the_key_of_a_former_member_is_used_again() {
    let group = &mut working(&config(5), 1);
    operate(group, &add(5));
    operate(group, &add(6));
    start_node(group, 6);
    group.run(Span::secs(5));
    operate(group, &remove(6));
    assert_eq!(answer_to(group, &Request::Add(NodeId::new(7), key(6))), Answer::Taken);
    start_node(group, 5);
    group.run(Span::secs(5));
    restart_all(group);
    group.run(Span::secs(5));
    assert_nodes(group, &[1, 2, 3, 4, 5], &[]);
    assert_eq!(answer_to(group, &replace(4, 6)), Answer::Taken);
}

#[test]
fn the_removal_of_a_pending_node_can_be_repeated() {
    let group = &mut working(&config(4), 1);
    assert_eq!(answer_to(group, &remove(0)), Answer::Taken);
    operate(group, &replace(4, 5));
    operate(group, &remove(5));
    operate(group, &remove(5));
    assert_nodes(group, &[1, 2, 3, 4], &[]);
}

#[test]
fn a_removal_is_in_force_when_it_is_answered() {
    for seed in 0..10 {
        let group = &mut working(&Group::config(5).with_limits(SMALL), seed);
        group.crash(0);
        assert_eq!(group.ask(OPERATOR, &remove(1)), Ok(Outcome::Changed));
        group.crash(1);
        group.run(Span::secs(5));
        assert_nodes(group, &[2, 3, 4, 5], &[]);
        assert_serves(group);
    }
}

/// The former council must sign its last state, and without the dead member it needs all others for that.
#[test]
fn a_group_can_lose_another_member_once_two_name_a_successor_as_a_voter() {
    let names_successor =
        |it: &&quorate::member::Member<Full>| it.voters().any(|it| it.number() == 5);
    for lost in 1..4 {
        let group = &mut working(&config(5), 1);
        group.crash(0);
        start_node(group, 5);
        begin(group, OPERATOR, &replace(1, 5));
        let is_shown = |it: &Group| it.members().filter(names_successor).count() >= 2;
        assert!(group.run_until(Span::secs(10), is_shown));
        group.crash(lost);
        group.flights.clear();
        group.run(Span::secs(10));
        assert_nodes(group, &[2, 3, 4, 5], &[]);
        assert!(group.members().all(|it| !it.is_changing()));
        assert_serves(group);
    }
}
