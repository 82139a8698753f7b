//! Changes of the members beside faults, and beside changes without a quorum.

use super::{
    Client, State, add, adding, addition, ask, change, config, founded, join, of, prepare, present,
    remove, request, start, sum_in,
};
use crate::application::{Board, VISIT, board_of, submit, takes};
use crate::harness::computer::keys;
use crate::harness::files::{hybrid_file, parse_hybrid};
use crate::harness::peers::open_and;
use crate::harness::{Computer, Elsewhere, GROUP, World};
use quorate::group::OPERATOR;
use quorate::id::{ClientId, NodeId};
use quorate::rng::Rng;
use quorate::rules::RulesNumber;
use quorate_host::client::members::{KnownMembers, MemberChange};
use quorate_host::config::{ServerConfig, settings::Settings};
use quorate_host::group::hybrid::Generation;
use quorate_host::server::Builder;
use quorate_host::service::application::{Command, Hosted, MERGEABLE_BYTES, Response};
use quorate_host::wire::diagnostics::GENERATION;
use quorate_host::wire::protocol::ReplyBody;
use quorate_sim::__private::{few_or_all, is_thorough};

/// Starts a node of a group with mergeable commands. Its critical ones are those of the other groups here.
fn start_board(world: &mut World, id: u8, computer: Computer) {
    let builder = Builder::<Hosted<Board>, _>::application(of(id));
    let builder = if id > 4 { builder.joining("127.0.0.1:7001") } else { builder };
    world.add(id, builder.open_on(&computer, world.now()).unwrap(), computer);
}

/// Four founders, and a fifth node that waits.
fn board() -> World {
    let mut world = World::new(Elsewhere::Refuses);
    (1..=5).for_each(|id| start_board(&mut world, id, Computer::new(id)));
    world.pass(3_000);
    world
}

fn leader(world: &World, ids: impl IntoIterator<Item = u8>) -> u8 {
    ids.into_iter().find(|id| world[*id].server.raft().is_some_and(|it| it.leads())).unwrap()
}

#[test]
fn a_removed_node_takes_no_change_that_the_group_would_never_merge() {
    let mut world = board();
    change(&mut world, adding(5)).unwrap();
    remove(&mut world, 2).unwrap();
    world.pass(3_000);
    assert!(!takes(&mut world, 2, VISIT));
    let computer = world.crash(2);
    start_board(&mut world, 2, computer);
    world.pass(4_000);
    assert!(!takes(&mut world, 2, VISIT));
}

#[test]
fn a_node_that_was_removed_while_it_was_away_finds_that_out() {
    let mut world = board();
    change(&mut world, adding(5)).unwrap();
    let away = world.crash(2);
    remove(&mut world, 2).unwrap();
    start_board(&mut world, 2, away);
    world.pass(11_000);
    assert!(!takes(&mut world, 2, VISIT));
    assert_eq!(world[2].said("no member any more"), 1);
    assert_eq!(add(&mut world, 1), 1);
}

#[test]
fn changes_without_a_quorum_are_merged_once_after_the_members_have_changed() {
    let (mut world, length) = (board(), 2 * MERGEABLE_BYTES - 200);
    let first = leader(&world, 1..=4);
    assert!(takes(&mut world, first, VISIT));
    world.cut(3, [1, 2, 4, 5]);
    world.pass(4_000);
    assert!(takes(&mut world, 3, VISIT) && takes(&mut world, 3, length as u32));
    change(&mut world, adding(5)).unwrap();
    world.cuts.clear();
    world.pass(16_000);
    let next = leader(&world, 1..=5);
    assert_eq!(board_of(&mut world, next), (3, length));
}

#[test]
fn a_client_can_neither_skip_the_council_nor_raise_the_rules() {
    let mut world = board();
    let first = leader(&world, 1..=4);
    assert_eq!(submit(&mut world, first, Command::Own(1)), ReplyBody::Done(Response::NotCertified));
    let said = submit(&mut world, first, Command::RaiseRules(RulesNumber::NEWEST));
    assert!(!matches!(said, ReplyBody::Done(_)), "{said:?}");
    world.cut(3, [1, 2, 4]);
    world.pass(4_000);
    assert!(!takes(&mut world, 3, 1) && takes(&mut world, 3, VISIT));
    assert_eq!(add(&mut world, 10), 10);
}

#[test]
fn a_node_whose_write_fails_while_it_leaves_a_council_does_not_recover_itself() {
    let mut world = founded();
    request(&mut world, &mut KnownMembers::new(config(1)), &mut adding(5)).unwrap();
    world.pass(300);
    let id = leader(&world, 1..=4);
    world[id].holds = |it| it.contains("/node/");
    world[id].computer.state().fails = Some("/node/");
    let client = world.client(7_000 + u16::from(id));
    client.put(&open_and(GROUP, 1, ())[0]);
    world.pass(1_000);
    assert_eq!((world[id].held.len(), &world[id].stopped), (1, &None));
    world[id].computer.state().fails = None;
    world[id].release();
    world.pass(1_000);
    assert!(world[id].failure().contains("it is broken"));
}

#[test]
fn a_node_that_trusts_only_the_present_members_keeps_the_proofs_for_those_that_trust_the_founders()
{
    let mut world = founded();
    for (new, old) in [(5, 2), (6, 3), (7, 4)] {
        join(&mut world, new);
        remove(&mut world, old).unwrap();
    }
    let file = [(2, 5), (3, 6), (4, 7)].into_iter().fold(hybrid_file(8, 4), |file, (old, new)| {
        let table = |id| {
            let (address, key) = (format!("127.0.0.1:700{id}"), keys(id).public());
            format!(
                "id = {id}\naddress = '{address}'\ncouncil = '127.0.0.1:710{id}'\nkey = '{key}'"
            )
        };
        file.replace(&table(old), &table(new))
    });
    let own = format!(
        "[[member]]\nid = 8\naddress = '127.0.0.1:7008'\ncouncil = '127.0.0.1:7108'\nkey = '{}'\n",
        keys(8).public()
    );
    let eighth = |world: &mut World, computer: Computer| {
        let config = Box::new(parse_hybrid(&(file.clone() + &own)));
        let builder =
            Builder::<State, _>::application(ServerConfig::Hybrid(config, Settings::default()));
        let opened = builder.joining("127.0.0.1:7007").open_on(&computer, world.now());
        world.add(8, opened.unwrap(), computer);
    };
    eighth(&mut world, Computer::new(8));
    change(&mut world, adding(8)).unwrap();
    let text = ask(&mut world, ":7008", GENERATION - 1).unwrap();
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    let bytes = Vec::from_iter((0..text.len()).step_by(2).map(byte));
    let (_, earlier): (Generation, Vec<Generation>) = postcard::from_bytes(&bytes).unwrap();
    assert_eq!(Vec::from_iter(earlier.iter().map(Generation::number)), [1, 2, 3, 4, 5, 6]);

    // Its slot is not its place in its file. Every quorum needs it after its restart.
    world.crash(5);
    let computer = world.crash(8);
    eighth(&mut world, computer);
    world.pass(2_000);
    assert_eq!(add(&mut world, 1), 1);
}

#[test]
fn a_command_whose_answers_were_lost_is_not_applied_again_by_the_next_members() {
    let mut world = founded();
    let mut client = Client::new(&mut world, &config(1).council, ClientId::new(11), 11);
    client.begin(&world, &addition(1));
    for _ in 0..2 {
        assert_eq!(client.turn(&world), None);
        world.settle();
    }
    client.ends.clear();
    world.pass(500);
    join(&mut world, 5);
    // Another program with the same key.
    assert_eq!(add(&mut world, 10), 11);
    client.follow(&mut world);
    for _ in 0..12 {
        assert!(client.turn(&world).is_none_or(|it| sum_in(&it) == 1));
        world.pass(250);
    }
    assert_eq!(add(&mut world, 100), 111);
}

/// Node 4 is down for good. Node 5 is added, or it is a member and is removed. The fault comes when the nodes have taken so many turns with
/// the request. Returns whether they still had something to do then.
fn survives(is_removal: bool, turns: usize, fault: fn(&mut World)) -> bool {
    println!("after {turns} turns");
    let fifth = || if is_removal { MemberChange::remove(NodeId::new(5)) } else { adding(5) };
    let (mut world, mut known) = (founded(), KnownMembers::new(config(1)));
    start(&mut world, 5, Computer::new(5));
    if is_removal {
        change(&mut world, adding(5)).unwrap();
    }
    assert_eq!(add(&mut world, 1), 1);
    world.crash(4);
    world.pass(500);
    let asked = prepare(&mut world, &mut known, &mut fifth()).unwrap().unwrap();
    let mut operator = Client::new(&mut world, &known.config().council, OPERATOR, 0);
    operator.begin(&world, &asked);
    operator.turn(&world);
    world.settle();
    operator.turn(&world);
    let is_busy = (0..turns).all(|_| [1, 2, 3, 5].map(|id| world.turn(id)).contains(&true));
    fault(&mut world);
    world.pass(16_000);
    change(&mut world, fifth()).unwrap();
    assert_eq!(present(&mut world).generation(), known.generation() + 1);
    assert_eq!(add(&mut world, 10), 11);
    is_busy
}

/// The others lose what node 2 sends in the next second.
fn silence(world: &mut World) {
    [1, 3, 5].into_iter().for_each(|other| world.cut_one_way(2, other));
    world.pass(1_000);
    world.cuts.clear();
}

/// Cuts the power of these nodes for a second.
fn restart<const N: usize>(world: &mut World, ids: [u8; N]) {
    let computers = ids.map(|id| (id, world.crash(id)));
    world.pass(1_000);
    for (id, computer) in computers {
        computer.state().fails = None;
        start(world, id, computer);
    }
}

/// Fills the disk of node 2 for a second, and cuts the power of all.
fn fill_disk(world: &mut World) {
    world[2].computer.state().fails = Some("/data/");
    world.pass(1_000);
    restart(world, [1, 2, 3, 5]);
}

/// Whether a node is removed or added, and the fault.
type Case = (bool, fn(&mut World));

const CASES: [Case; 4] =
    [(false, silence), (true, silence), (false, |it| restart(it, [2, 3])), (false, fill_disk)];
/// A change takes at least so many turns.
const TURNS: u64 = 20;

#[test]
fn a_change_survives_lost_messages_lost_power_and_a_full_disk_at_some_points() {
    let mut rng = Rng::new(1);
    for (nth, (is_removal, fault)) in CASES.into_iter().enumerate() {
        println!("case {nth}");
        // One point in each half of the change, and the one after it.
        let points = [1, 1 + TURNS / 2].map(|first| (first + rng.draw() % (TURNS / 2)) as usize);
        assert!(
            points
                .into_iter()
                .take(few_or_all(1, 2))
                .all(|turns| survives(is_removal, turns, fault))
        );
        if is_thorough() {
            assert!(!survives(is_removal, 1_000, fault));
        }
    }
}

#[test]
#[ignore = "takes more than a minute"]
fn a_change_survives_them_at_every_point() {
    for (nth, (is_removal, fault)) in CASES.into_iter().enumerate() {
        println!("case {nth}");
        let points = (1..).take_while(|turns| survives(is_removal, *turns, fault)).count();
        assert!(points as u64 > TURNS, "the change has taken only {points} turns");
    }
}
