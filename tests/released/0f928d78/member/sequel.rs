//! What happens after the files were taken: rare messages, and those that are too long or too many for a transcript.

use crate::disk::Memory;
use crate::old_client::{Signed, add};
use crate::settings::{FOUNDERS, config};
use crate::shop::{ANN, Command};
use crate::story::{LONER, MEMBERS, bobs_request, count, join, remove};
use crate::wire::{self, HEAD};
use crate::world::{ANNS_KEY, Happening, Logged, Stimulus, World};
use quorate::member::{Status, Stop};

const WITH_SEVEN: [u64; 5] = [2, 3, 4, 6, 7];

/// Lets the members meet again that the story has left apart.
pub fn reunite(world: &mut World) {
    world.host(LONER).side = 0;
    world.start(&[4]);
    world.settle(&MEMBERS);
}

pub fn tell(world: &mut World) {
    send_a_long_state(world);
    set_the_clocks(world);
    if world.mode.is_hybrid() {
        overlap_requests(world);
    }
    let leader = world.member(2).leader().unwrap();
    let rest = Vec::from_iter(WITH_SEVEN.into_iter().filter(|it| *it != leader));
    remove(world, leader, rest[0]);
    world.settle(&rest);
    if !world.mode.is_hybrid() {
        bring_foreign_files(world, rest[0]);
        lose_the_disk(world, rest[3]);
        return_to_older_files(world, rest[1]);
    }
    assert!(FOUNDERS.contains(&rest[0]));
    lose_the_disk(world, rest[0]);
}

fn send_a_long_state(world: &mut World) {
    world.normal(Command::Pad(30_000));
    count(world, 45);
    join(world, 7);
    world.settle(&WITH_SEVEN);
    world.normal(Command::Pad(0));
}

/// Leases are held, so the group holds its time back.
fn set_the_clocks(world: &mut World) {
    world.wall += 60_000;
    world.strongest(Command::Add(70));
    world.start(&[7]);
    world.strongest(Command::Add(80));
    world.settle(&WITH_SEVEN);
}

/// Two critical requests wait at once, and a member asks for the payload of their proposal.
fn overlap_requests(world: &mut World) {
    let sum = world.member(2).state().sum;
    let command = add(1);
    let bobs = Signed { sequence: 2, attempt: [0xb0b, 2], ..bobs_request(&command) };
    let anns = Signed { client: ANN, key: ANNS_KEY, sequence: 1_000, attempt: [0xa22, 1], ..bobs };
    let since = world.log.len();
    for node in WITH_SEVEN {
        world.give(node, Stimulus::Request(bobs.bytes(world.mode)));
        world.give(node, Stimulus::Request(anns.bytes(world.mode)));
    }
    let question = |it: &World| it.log[since..].iter().find_map(|logged| need_payload(it, logged));
    world.run_until("a vote", |it| question(it).is_some());
    let question = question(world).unwrap();
    WITH_SEVEN.iter().for_each(|node| world.give(*node, question.clone()));
    world.run_until("both commands", |it| it.member(2).state().sum == sum + 2);
    world.settle(&WITH_SEVEN);
}

/// If a vote was sent, the frame by which its sender would ask for the payload.
fn need_payload(world: &World, logged: &Logged) -> Option<Stimulus> {
    let Happening::Sent { bytes, .. } = &logged.what else { return None };
    let places =
        wire::places_in(world.mode, bytes).filter(|it| wire::kind(it) == "Phase.Commit")?;
    let place = |name| &places.iter().find(|it| it.name == name).unwrap().range;
    let (head, message) = bytes.split_at(HEAD + 1);
    let council = &message[..place("Subject.Message").start];
    let digest = &message[place("Value").start..][..32];
    Some(Stimulus::Frame { from: logged.node, bytes: [head, council, &[5], digest].concat() })
}

/// A founder runs for a while on the files that it has in another group with the same configuration.
fn bring_foreign_files(world: &mut World, node: u64) {
    let mut other = World::new(world.mode, config(world.mode), 500);
    other.start(&FOUNDERS);
    other.settle(&FOUNDERS);
    count(&mut other, 1);
    other.settle(&FOUNDERS);
    let own =
        std::mem::replace(&mut world.host(node).disk, Memory::with(other.host(node).disk.open()));
    world.start(&[node]);
    world.run(1_000);
    world.host(node).disk = own;
    world.start(&[node]);
    world.run(1_000);
}

fn return_to_older_files(world: &mut World, node: u64) {
    let older = world.host(node).disk.open();
    for _ in 0..2 {
        world.start(&[node]);
        world.run(3_000);
    }
    world.host(node).disk = Memory::with(older);
    world.start(&[node]);
    world.run_until("the stop", |it| it.member(node).status() == Status::Stopped(Stop::OlderDisk));
}

#[track_caller]
pub fn lose_the_disk(world: &mut World, node: u64) {
    world.host(node).disk = Memory::with(Default::default());
    world.start(&[node]);
    world.run_until("the stop", |it| it.member(node).status() == Status::Stopped(Stop::LostDisk));
}
