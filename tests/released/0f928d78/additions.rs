//! What the folders of this release have beyond those that every release's tests read: batches, a refusal, and the file `clock`.

use super::RELEASE;
use super::program::goes_on;
use crate::a5e9f02::forms::Hybrid;
use crate::shared::forms::{Command, Response};
use crate::shared::nodes::open;
use crate::shared::spoken;
use crate::shared::stored::Stored;
use crate::shared::world::World;
use quorate::bounded::List;
use quorate::group::{Answer, Decree};
use quorate::id::{ClientId, Members};
use quorate::lease::{self, Name, custody};
use quorate::time::{Span, Wall};
use quorate_host::council::{Answered, Asked, Caller};
use quorate_host::hybrid::{self, Decided, Rules};
use quorate_host::signing::Keys;
use serde::Deserialize;
use serde_json::json;
use std::sync::Arc;

/// Ann acquires these leases with one request to a hybrid group in its first generation.
pub fn acquire_in_a_batch(world: &mut World, scopes: [&str; 2]) {
    let config = hybrid::Config::load(&world.file(1)).unwrap().unwrap();
    let council = hybrid::council_of(&config, 0, Members::first(4)).unwrap();
    let keys = Arc::new(Keys::from_seed(&[11; 32]));
    let first = world.now.wall.unwrap().as_micros();
    let caller = Caller::new(&council, keys, ClientId::new(1), first, Span::secs(60), 1).unwrap();

    let mut commands = List::new();
    for scope in scopes {
        let acquire = lease::Command::Acquire {
            scope: Name::new(scope).unwrap(),
            holder: Name::new("ann").unwrap(),
            duration: Span::secs(86_400),
        };
        commands.push(Command::<Hybrid>::First(custody::Command::Lease(acquire))).unwrap();
    }
    let asked = [Asked::Command(Decree::Batch(commands))];
    let results = world.council_results::<Rules<Hybrid>>(&council, &mut [caller], &asked);

    let (head, rest) = postcard::take_from_bytes::<Answered<Decided<()>, ()>>(&results[0]).unwrap();
    assert_eq!(head, Answered::Done(Decided::Said(Answer::AcceptedBatch)));
    let answers: Vec<Option<&[u8]>> = postcard::from_bytes(rest).unwrap();
    assert_eq!(answers.len(), scopes.len());
    for bytes in answers {
        let answer = Answered::<Decided<Response<Hybrid>>, ()>::from_bytes(bytes.unwrap());
        let answer = json!(answer.unwrap()).to_string();
        assert!(answer.contains("Granted"), "{answer}");
    }
}

#[test]
fn a_hybrid_group_with_a_batch_goes_on_and_takes_another() {
    let (_stored, mut world) = goes_on("batch");
    acquire_in_a_batch(&mut world, ["third", "fourth"]);
    spoken::assert_all(&RELEASE, "batch_again", &mut world);
}

/// No other node runs, so the reason comes from the file `group`.
#[test]
#[should_panic(expected = "the node stops")]
fn a_node_whose_folder_was_refused_stays_out() {
    let (_stored, mut world) = RELEASE.unpack("raft_refused", open);
    world.start_all();
    world.pass(Span::secs(1));
}

/// The file `clock`, without its checksum. The times are microseconds of the wall clock.
#[derive(Clone, Copy, PartialEq, Debug, Deserialize)]
struct Clock {
    boot: u64,
    boot_time: u64,
    since: u64,
    steps: i64,
    reboot: u64,
}

fn clock_in(stored: &Stored, file: &str) -> Clock {
    postcard::from_bytes(&std::fs::read(stored.path(file)).unwrap()).unwrap()
}

/// A node writes the file anew if it cannot read it.
#[test]
fn a_node_tells_a_restart_from_a_reboot() {
    let (stored, mut world) = RELEASE.unpack("batch", open);
    let file = "data1/council/clock";
    let before = clock_in(&stored, file);
    world.boot = Some((before.boot, Wall::from_micros(before.boot_time)));
    world.start_all();
    world.pass(Span::secs(3));
    assert_eq!(clock_in(&stored, file), before);

    let now = world.now.wall.unwrap();
    let boot = before.boot.wrapping_add(1);
    world.boot = Some((boot, now));
    world.kill(1);
    world.start(1);
    // The member asks the others for the time.
    spoken::assert_all(&RELEASE, "hybrid_reboot", &mut world);
    let now = now.as_micros();
    let after = Clock { boot, boot_time: now, since: now, steps: before.steps, reboot: now };
    assert_eq!(clock_in(&stored, file), after);
}
