//! Host names: they are kept, all their addresses are tried, and the name server is spared.

use crate::files::{hybrid_file, parse_hybrid};
use crate::links::{naming_second, with_name};
use quorate::time::{Instant, Span};
use quorate_host::__private::{Lookup, Race};
use quorate_kit::Kind::{Cluster, Council, Hybrid, HybridCluster, Raft};
use quorate_kit::simulated::{Computer, Elsewhere, FOLDER, Launch, World, address, config_of};
use std::net::SocketAddr;

fn at(millis: u64) -> Instant {
    Instant::ORIGIN.after(Span::millis(millis))
}

#[test]
fn a_member_remembers_a_name_that_its_file_lacks_until_the_owner_gives_it_up() {
    let mut world = World::running(Raft.founders(2));
    for (config, is_asked) in [(naming_second(2, 2), true), (world.config(2), false)] {
        world.kill(2);
        world.start_with(2, config);
        world.pass(5_000);
        let [one, _] = [1, 2].map(|id| world.kill(id));
        one.state().names.insert("two:7002".to_owned(), vec![([127, 0, 0, 1], 8_008).into()]);
        world.attempts.clear();
        world.start_with(1, config_of(Raft.founders(0), 1));
        world.pass(100);
        assert_eq!(!world.attempts_on(8_008).is_empty(), is_asked);
        world.start(2);
    }
}

#[test]
fn a_council_with_a_name_listens_where_the_first_port_does_or_where_it_is_told() {
    let file = hybrid_file(1, 4).replacen("127.0.0.1", "0.0.0.0", 1);
    let listens = |file: &str| parse_hybrid(file).council.listen;
    assert_eq!(listens(&file), "127.0.0.1:7101");
    assert_eq!(listens(&file.replace("127.0.0.1", "one")), "0.0.0.0:7101");
    assert_eq!(listens(&file.replace("[node]", "[node]\ncouncil_listen = '[::]:9'")), "[::]:9");
}

#[test]
fn a_dead_address_delays_the_next_by_a_quarter_second() {
    let mut world = with_name(&[8_008, 8_009], Elsewhere::Hangs);
    world.pass(300);
    assert_eq!((&world.attempts[..], world[1].sockets()), (&[(0, 8_008), (250, 8_009)][..], 2));
    world.pass(2_100);
    assert_eq!((world.attempts_on(8_008), world[1].sockets()), (vec![0, 2_300], 1));
    world.elsewhere = Elsewhere::Answers;
    world.pass(200);
    assert_eq!((world.attempts.len(), world[1].sockets()), (4, 1), "the loser is closed");
}

#[test]
fn a_member_that_is_away_is_looked_up_seldom_and_at_once_when_it_connects() {
    let mut world = with_name(&[7_002], Elsewhere::Refuses);
    world.pass(20_000);
    world.attempts.clear();
    // The name has another port for each attempt, so each port that is tried stands for one question.
    for port in 8_010..8_030 {
        world[1]
            .computer
            .state()
            .names
            .insert("two:7002".to_owned(), vec![([127, 0, 0, 1], port).into()]);
        world.pass(500);
    }
    assert_eq!(world.attempts.len(), 20);
    world.attempts.dedup_by_key(|it| it.1);
    assert!((5..=6).contains(&world.attempts.len()), "{:?}", world.attempts);
    world.start_on(2, Computer::new(2));
    world.pass(60);
    assert_eq!(world[1].said("is back"), 1);
}

#[test]
fn the_families_take_turns() {
    let all: [SocketAddr; 3] = ["[::1]:1", "[::1]:2", "127.0.0.1:3"].map(|it| it.parse().unwrap());
    let mut race = Race::<()>::default();
    (0..2).for_each(|_| race.add(&all));
    assert!(std::iter::from_fn(|| race.due(at(0))).map(|it| it.port()).eq([1, 3, 2]));
}

#[test]
fn a_late_answer_serves_the_next_client_and_questions_become_rare() {
    let (mut name, found) = (Lookup::default(), vec![([127, 0, 0, 1], 1).into()]);
    assert!(name.begin(at(0)) && !name.begin(at(4_000)));
    name.end(at(5_000), Ok(found.clone()));
    assert!(name.begin(at(6_000)) && name.addresses(at(6_000)).is_empty());
    assert_eq!(name.addresses(at(6_050)), found);
    name.end(at(25_000), Ok(found));
    assert!(!name.begin(at(26_999)) && name.begin(at(60_000)));
    assert!(name.addresses(at(61_000)).is_empty(), "the answer is too old");
    name.end(at(62_000), Err("no name server".to_owned()));
    assert_eq!((name.addresses(at(62_000)).len(), name.failure()), (1, Some("no name server")));
}

#[test]
fn every_kind_of_node_keeps_the_last_addresses_while_look_ups_fail() {
    for kind in [Raft, Cluster, Council, Hybrid, HybridCluster] {
        let plan = kind.founders(4);
        let first = |id| if id == 2 { "two:7002".to_owned() } else { address(id) };
        let second =
            |id| if id == 2 { "two:7102".to_owned() } else { format!("127.0.0.1:710{id}") };
        let config = plan.node(&plan.group(&first, &second), 1, FOLDER).build().unwrap();
        let computer = Computer::new(1);
        let names = ["two:7002", "two:7102"]
            .map(|it| (it.to_owned(), vec![([127, 0, 0, 1], 8_008).into()]));
        computer.state().names.extend(names);
        let mut world = World::of(plan, [], Elsewhere::Refuses);
        world.start_as(Launch { config, computer, ..world.launch(1) });
        world.pass(1_000);
        world[1].computer.state().names.clear();
        world.pass(40_000);
        world.attempts.clear();
        world.pass(2_000);
        assert!(!world.attempts_on(8_008).is_empty(), "{kind:?}");
    }
}
