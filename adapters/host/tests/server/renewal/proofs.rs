//! The proofs of earlier changes that a node keeps.

use super::limits::late;
use super::{State, adding, ask, change, config, founded, generation, join, of, remove, start};
use crate::harness::computer::keys;
use crate::harness::{Computer, Elsewhere, GROUP, World};
use quorate::id::NodeId;
use quorate_host::client::members::{MemberChange, NewMember};
use quorate_host::config::{ServerConfig, settings::Settings};
use quorate_host::group::hybrid::Generation;
use quorate_host::server::Builder;
use quorate_host::start::hybrid::{enter, has_entered};
use quorate_host::wire::diagnostics::GENERATION;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Reply, ReplyBody, Welcome};
use std::fmt::Write as _;

/// The generation of a node, and the earlier ones.
fn chain(world: &mut World, id: u8) -> (Generation, Vec<Generation>) {
    let text = ask(world, &format!(":70{id:02}"), GENERATION - 1).unwrap();
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    let bytes = Vec::from_iter((0..text.len()).step_by(2).map(byte));
    let (present, rest) = postcard::take_from_bytes(&bytes).unwrap();
    (present, postcard::from_bytes(rest).unwrap_or_default())
}

/// Whether each earlier generation is one that the founders have signed.
fn links(world: &mut World, id: u8) -> Vec<(u32, bool)> {
    chain(world, id).1.iter().map(|it| (it.number(), it.is_proved::<State>(&config(1)))).collect()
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
    let mut text = String::new();
    bytes.iter().for_each(|it| write!(text, "{it:02x}").unwrap());

    world.elsewhere = Elsewhere::Answers;
    let (builder, computer) = (Builder::<State, _>::application(of(6)), Computer::new(6));
    world.add(
        6,
        builder.joining("127.0.0.1:7009").open_on(&computer, world.now()).unwrap(),
        computer,
    );
    world.pass(100);
    let first = format!("3 {} {}", present.members().bits(), bytes.len());
    for (number, answer) in [(GENERATION, first), (GENERATION - 1, text)] {
        let liar = world.answer(7_009);
        liar.send(Kind::Hello, GROUP, &Welcome::Here { node: NodeId::new(9) });
        world.settle();
        liar.send(Kind::Reply, GROUP, &Reply::<(), ()> { number, body: ReplyBody::Busy(answer) });
        world.settle();
    }
    world.elsewhere = Elsewhere::Refuses;
    world.pass(2_000);
    assert_eq!(links(&mut world, 6), [(1, false)]);

    world.pass(10_000);
    assert_eq!(links(&mut world, 6), [(1, true), (2, true)]);
    let computer = world.crash(6);
    start(&mut world, 6, computer);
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
    let mut settings = Settings::default();
    settings.keys = Some(keys(110));
    let tenth = ServerConfig::Hybrid(Box::new(late(10)), settings);
    change(&mut world, MemberChange::add(NewMember::of(&tenth).unwrap())).unwrap();
    // The node that it asks leaves out all earlier proofs.
    let (present, _) = chain(&mut world, 1);
    let (bytes, mut text) = (postcard::to_stdvec(&present).unwrap(), String::new());
    bytes.iter().for_each(|it| write!(text, "{it:02x}").unwrap());

    world.elsewhere = Elsewhere::Answers;
    let (builder, computer) = (Builder::<State, _>::application(tenth), Computer::new(10));
    let opened = builder.joining("127.0.0.1:7020").open_on(&computer, world.now());
    world.add(10, opened.unwrap(), computer);
    world.pass(100);
    let first = format!("6 {} {}", present.members().bits(), bytes.len());
    for (number, answer) in [(GENERATION, first), (GENERATION - 1, text)] {
        let liar = world.answer(7_020);
        liar.send(Kind::Hello, GROUP, &Welcome::Here { node: NodeId::new(20) });
        world.settle();
        liar.send(Kind::Reply, GROUP, &Reply::<(), ()> { number, body: ReplyBody::Busy(answer) });
        world.settle();
    }
    world.elsewhere = Elsewhere::Refuses;
    world.pass(2_000);
    assert_eq!(links(&mut world, 10), []);

    world.pass(20_000);
    let numbers = Vec::from_iter(links(&mut world, 10).into_iter().map(|it| it.0));
    assert_eq!(numbers, [1, 2, 3, 4, 5]);
}
