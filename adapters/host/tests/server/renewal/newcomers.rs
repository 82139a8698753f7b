//! A newcomer that asks a liar, and a member that leaves in the step that adds a node.

use super::limits::late;
use super::{
    Client, State, add, adding, ask, change, config, founded, generation, ids, join, request,
    start, start_through,
};
use quorate::group::{Decree, OPERATOR};
use quorate::id::{Members, NodeId, Slot};
use quorate_host::__private::{WAITING, joining_through, replacing};
use quorate_host::client::members::{KnownMembers, MemberChange, NewMember};
use quorate_host::group::council::Asked;
use quorate_host::group::hybrid::Search;
use quorate_host::server::Builder;
use quorate_host::storage::platform::Os;
use quorate_host::wire::diagnostics::GENERATION;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Reply, ReplyBody, Welcome};
use quorate_kit::Kind::Hybrid;
use quorate_kit::keys;
use quorate_kit::simulated::{
    Computer, Elsewhere, GROUP, Listed, Parts as _, World, group_listing, programs,
};

const LIAR: u16 = 7_009;

/// What node 1 answers about its generation: the first line, and then the parts of the proof.
fn proof(world: &mut World) -> Vec<String> {
    (0..).map_while(|part| ask(world, ":7001", GENERATION - part)).take(8).collect()
}

/// The liar answers the newcomer's question after so many milliseconds.
fn lie(world: &mut World, part: u64, answer: String, after: u64) {
    let liar = world.answer(LIAR);
    liar.send(Kind::Hello, GROUP, &Welcome::Here { node: NodeId::new(9) });
    world.settle();
    world.pass(after);
    let reply = Reply::<(), ()> { number: GENERATION - part, body: ReplyBody::Busy(answer) };
    liar.send(Kind::Reply, GROUP, &reply);
    world.settle();
}

#[test]
fn a_liar_that_sends_a_long_proof_slowly_does_not_keep_a_newcomer_from_the_others() {
    const PART: usize = 64 << 10;
    let mut world = founded();
    change(&mut world, adding(5)).unwrap();
    world.elsewhere = Elsewhere::Answers;
    start_through(&mut world, 5, 9);
    let (began, mut parts) = (world.millis(), 0);
    while world[5].server.raft().is_none() {
        assert!(world.millis() - began < 60_000, "it still listens to the liar, at part {parts}");
        if world.attempts_on(LIAR).len() as u64 > parts {
            let answer =
                if parts == 0 { format!("1 31 {}", 256 * PART) } else { "00".repeat(PART) };
            lie(&mut world, parts, answer, 1_800);
            parts += 1;
        } else {
            world.pass(100);
        }
    }
}

#[test]
fn a_liar_that_repeats_true_proofs_does_not_lengthen_the_round_of_a_newcomer() {
    let (mut world, mut known) = (founded(), KnownMembers::new(config(1)));
    // The first and the last of these nodes have the same seat.
    let mut proofs = Vec::new();
    for id in 10..=38 {
        let new = NewMember::of(&late(id)).unwrap();
        let before = (id > 10).then(|| NodeId::new(u64::from(id) - 1));
        let mut step = replacing(MemberChange::add(new), before);
        while request(&mut world, &mut known, &mut step).unwrap() {}
        world.pass(1_500);
        if matches!(id, 10 | 38) {
            assert_eq!(ids(&mut world).last(), Some(&(id.into(), 4)));
            proofs.push(proof(&mut world));
        }
    }
    for proof in &mut proofs {
        proof[0] = format!("999 {}", proof[0].split_once(' ').unwrap().1);
    }

    let (file, liar) = (late(60).into_hybrid(), format!("127.0.0.1:{LIAR}"));
    let mut search = Search::new(&file, None).among(vec![liar.clone(), "127.0.0.1:7001".into()]);
    let rounds = Vec::from_iter(proofs.iter().cycle().take(8).map(|proof| {
        while search.next().0 == liar {
            let part = usize::try_from(GENERATION - search.next().1).unwrap();
            assert!(search.hear::<State>(&file, proof.get(part).cloned()).is_none());
        }
        let mut others = 0;
        while search.next().0 != liar {
            search.hear::<State>(&file, None);
            others += 1;
        }
        others
    }));
    assert_eq!(rounds[3], rounds[7], "the other nodes in each round: {rounds:?}");
}

/// Five founders have removed node 2 by its slot. The file of node 6 has the present members, so its place there is the slot of node 5.
fn waits_although_its_file_has_other_slots(names_ids: bool) {
    let mut world = World::new(Hybrid.founders(5)).with_program(programs::shop).founded();
    let council = world.config(1).into_council();
    let mut operator = Client::new(&mut world, &council, OPERATOR, 0);
    let members = Members::first(5).without(Slot::new(1));
    let asked = Asked::<_, ()>::Command(Decree::<u8>::Change { members });
    operator.begin(&world, &asked.to_bytes().unwrap());
    operator.finish(&mut world);
    world.pass(3_000);
    assert_eq!(generation(&mut world, 1), Some(1));
    let mut answers = proof(&mut world);
    if !names_ids {
        answers[0] = Vec::from_iter(answers[0].split(' ').take(3)).join(" ");
    }

    let folder = tempfile::tempdir().unwrap();
    let group = group_listing(&world.plan, &Listed::all([1, 3, 4, 5, 6]));
    let config = group.node(6, folder.path().join("data")).keys(keys(6)).build().unwrap();
    let builder = Builder::<State, _>::application(config);
    let builder = joining_through(builder, &[format!("127.0.0.1:{LIAR}")]);
    world.elsewhere = Elsewhere::Answers;
    world.add(6, builder.open_on(&Os, world.now()).unwrap(), Computer::new(6));
    world.pass(100);
    (0..).zip(answers).take(2).for_each(|(part, answer)| lie(&mut world, part, answer, 0));
    world.elsewhere = Elsewhere::Refuses;
    world.pass(2_000);
    let slot = world[6].server.raft().map(|it| it.config().me);
    assert_eq!((slot, &world[6].stopped), (None, &None), "the operator has not added it");
    assert!(ask(&mut world, ":7006", WAITING).is_some());
}

#[test]
fn a_newcomer_does_not_take_the_slot_that_its_file_gives_it_from_a_member() {
    waits_although_its_file_has_other_slots(true);
}

#[test]
fn a_liar_that_names_no_ids_does_not_send_a_newcomer_to_the_slot_of_a_member() {
    waits_although_its_file_has_other_slots(false);
}

fn in_place_of(old: u64, new: u8) -> MemberChange {
    replacing(adding(new), Some(NodeId::new(old)))
}

#[test]
fn a_member_that_the_quorum_needs_is_replaced_only_by_a_node_that_runs() {
    let mut world = founded();
    world.kill(3);
    let said = change(&mut world, in_place_of(2, 5)).unwrap_err();
    assert!(said.contains("no quorum"), "{said}");
    start(&mut world, 5);
    change(&mut world, in_place_of(2, 5)).unwrap();
    world.kill(2);
    world.pass(3_000);
    assert_eq!(add(&mut world, 1), 1);
}

/// Another run of the command has added the node since this one has planned its steps.
#[test]
fn a_replacement_is_not_complete_while_the_replaced_node_is_a_member() {
    let mut world = founded();
    join(&mut world, 5);
    world.kill(4);
    let outcome = change(&mut world, in_place_of(4, 5));
    let members = ids(&mut world);
    assert!(outcome.is_err() || members.iter().all(|it| it.0 != 4), "{members:?}");
}
