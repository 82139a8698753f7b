//! The proofs of earlier changes that a node keeps.

use super::limits::late;
use super::{
    State, adding, change, config, founded, generation, join, proof_at, remove, start,
    start_through,
};
use quorate::id::NodeId;
use quorate_host::client::members::{MemberChange, NewMember};
use quorate_host::group::hybrid::Generation;
use quorate_host::start::hybrid::{enter, has_entered};
use quorate_host::wire::diagnostics::GENERATION;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Reply, ReplyBody, Welcome};
use quorate_kit::simulated::{Elsewhere, GROUP, Launch, World, port};
use std::fmt::Write as _;

/// The generation of a node, and the earlier ones.
fn chain(world: &mut World, id: u8) -> (Generation, Vec<Generation>) {
    let bytes = proof_at(world, id);
    let (present, rest) = postcard::take_from_bytes(&bytes).unwrap();
    (present, postcard::from_bytes(rest).unwrap_or_default())
}

/// Whether each earlier generation is one that the founders have signed.
fn links(world: &mut World, id: u8) -> Vec<(u32, bool)> {
    chain(world, id).1.iter().map(|it| (it.number(), it.is_proved::<State>(&config(1)))).collect()
}

/// Node `liar` answers a newcomer with this proof of a generation.
fn lie(world: &mut World, liar: u8, claimed: &Generation, proof: &[u8]) {
    world.pass(100);
    let first = format!("{} {} {}", claimed.number(), claimed.members().bits(), proof.len());
    let mut text = String::new();
    proof.iter().for_each(|it| write!(text, "{it:02x}").unwrap());
    for (number, answer) in [(GENERATION, first), (GENERATION - 1, text)] {
        let end = world.answer(port(liar));
        end.send(Kind::Hello, GROUP, &Welcome::Here { node: NodeId::new(liar.into()) });
        world.settle();
        end.send(Kind::Reply, GROUP, &Reply::<(), ()> { number, body: ReplyBody::Busy(answer) });
        world.settle();
    }
}

#[test]
fn a_new_node_repairs_the_proofs_that_a_liar_has_given_it() {
    let mut world = founded();
    join(&mut world, 5);
    remove(&mut world, 2).unwrap();
    change(&mut world, adding(6)).unwrap();
    // The liar changes the first proof, and leaves out the second.
    let (present, earlier) = chain(&mut world, 1);
    let mut bytes = postcard::to_stdvec(&(&present, &earlier[..1])).unwrap();
    *bytes.last_mut().unwrap() ^= 1;

    world.elsewhere = Elsewhere::Answers;
    start_through(&mut world, 6, 9);
    lie(&mut world, 9, &present, &bytes);
    world.elsewhere = Elsewhere::Refuses;
    world.pass(2_000);
    assert_eq!(links(&mut world, 6), [(1, false)]);

    world.pass(10_000);
    assert_eq!(links(&mut world, 6), [(1, true), (2, true)]);
    world.kill(6);
    start(&mut world, 6);
    world.pass(2_000);
    assert_eq!(links(&mut world, 6), [(1, true), (2, true)]);
}

#[test]
fn a_node_has_entered_whose_slot_is_not_its_place_in_its_file() {
    let mut world = founded();
    change(&mut world, adding(5)).unwrap();
    remove(&mut world, 5).unwrap();
    change(&mut world, adding(6)).unwrap();
    assert_eq!(generation(&mut world, 1), Some(3));
    let (folder, mut sixth) = (tempfile::tempdir().unwrap(), config(6));
    sixth.council.data = folder.path().join("council");
    assert!(!has_entered(&sixth).unwrap());
    enter(&sixth, &chain(&mut world, 1).0).unwrap();
    assert!(has_entered(&sixth).unwrap());
}

#[test]
fn the_tenth_member_repairs_the_proof_that_the_four_founders_have_signed() {
    let mut world = founded();
    (5..=7).for_each(|id| join(&mut world, id));
    (8..=9).for_each(|id| change(&mut world, adding(id)).unwrap());
    let tenth = late(10);
    change(&mut world, MemberChange::add(NewMember::of(&tenth).unwrap())).unwrap();
    // The node that it asks leaves out all earlier proofs.
    let (present, _) = chain(&mut world, 1);
    let bytes = postcard::to_stdvec(&present).unwrap();

    world.elsewhere = Elsewhere::Answers;
    world.start_as(Launch { config: tenth, through: Some(20), ..world.launch(10) });
    lie(&mut world, 20, &present, &bytes);
    world.elsewhere = Elsewhere::Refuses;
    world.pass(2_000);
    assert_eq!(links(&mut world, 10), []);

    world.pass(20_000);
    let numbers = Vec::from_iter(links(&mut world, 10).into_iter().map(|it| it.0));
    assert_eq!(numbers, [1, 2, 3, 4, 5]);
}
