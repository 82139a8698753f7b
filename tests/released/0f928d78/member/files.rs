//! The files of the release open, and their groups go on.

use crate::data::{record, recorded};
use crate::disk::Memory;
use crate::modes::Mode;
use crate::old_client::{self, add, applied, done};
use crate::records::{self, recorded_files};
use crate::sequel;
use crate::settings::{FOUNDERS, config};
use crate::shop::{Command, Response, name};
use crate::story::{self, FIRST_SUM, LONER, MEMBERS, ORPHANS_DOOR, REMOVED, SESSION};
use crate::wire;
use crate::world::World;
use quorate::lease::{self, Token, custody};
use quorate::member::{RecoverError, Status};
use quorate::time::Span;

/// Later than the end of each story, and before its leases run out.
const LATER: u64 = 600_000;

pub const NODES: [u64; 5] = [REMOVED, 2, 3, 4, 6];

/// Writes the files, and then lets the story go on until the group has merged them, for `state.txt`.
pub fn write_down(world: &mut World) {
    let folder = world.mode.name();
    for node in NODES {
        let text = records::to_text(&world.host(node).disk.open());
        record(&format!("{folder}/files-{node}.txt"), &text);
    }
    sequel::reunite(world);
    record(&format!("{folder}/state.txt"), &(world.describe(LONER) + "\n"));
}

/// A world with the recorded files, in which no member runs.
fn on_the_files(mode: Mode) -> World {
    let mut world = World::new(mode, config(mode), LATER);
    world.wire = Box::new(wire::of_the_release(mode));
    for node in NODES {
        world.host(node).disk = Memory::with(recorded_files(mode, node));
    }
    world.set_contacts(&MEMBERS);
    world
}

/// The group, once all members have the state that the release had.
fn reopened(mode: Mode) -> World {
    let mut world = on_the_files(mode);
    let state = recorded(&format!("{}/state.txt", mode.name()));
    world.start(&MEMBERS);
    world.run_until(&state, |world| MEMBERS.iter().all(|it| world.describe(*it) == state.trim()));
    world.settle(&MEMBERS);
    world
}

fn lease_response(response: Response) -> lease::Response {
    let Response::Lease(custody::Response::Lease(it)) = response else { panic!("{response:?}") };
    it
}

fn token_of(world: &World, scope: &str) -> Token {
    world.member(2).state().leases.table().lease(&name(scope)).unwrap().token
}

#[test]
fn a_repeated_request_gets_its_old_answer() {
    for mode in Mode::ALL {
        let world = &mut reopened(mode);
        let sum = world.member(2).state().sum;
        if mode.is_hybrid() {
            story::bobs_request(&add(1_000)).expect(world, &MEMBERS, &applied(sum));
        }
        assert_eq!(old_client::command(world, SESSION, 1, &add(FIRST_SUM)), done(FIRST_SUM));
        assert_eq!(old_client::command(world, SESSION, 2, &add(1)), done(sum + 1));
    }
}

#[test]
fn leases_keep_their_tokens_and_later_tokens_are_higher() {
    for mode in Mode::ALL {
        let world = &mut reopened(mode);
        let door = token_of(world, "door");
        let safe = token_of(world, "safe");
        let minute = Span::secs(60);
        let refused = lease_response(world.normal(Command::acquire("door", "bob", minute)));
        assert!(matches!(refused, lease::Response::Held { token, .. } if token == door));
        let renew = lease::Command::Renew { scope: name("safe"), token: safe };
        let renewed =
            lease_response(world.strongest(Command::Lease(custody::Command::Lease(renew))));
        assert!(matches!(renewed, lease::Response::Granted { token, .. } if token == safe));
        let new = lease_response(world.normal(Command::acquire("roof", "bob", minute)));
        assert!(matches!(new, lease::Response::Granted { token, .. } if token > door.max(safe)));
    }
}

#[test]
fn the_group_commits_more_and_restarts() {
    for mode in Mode::ALL {
        let world = &mut reopened(mode);
        let sum = world.member(2).state().sum;
        for more in 1..=50 {
            assert_eq!(world.normal(Command::Add(1)), Response::Number(sum + more));
        }
        assert_eq!(world.strongest(Command::Add(1)), Response::Number(sum + 51));
        world.settle(&MEMBERS);
        let state = world.describe(2);
        world.start(&MEMBERS);
        world.run_until(&state, |world| MEMBERS.iter().all(|it| world.describe(*it) == state));
        assert_eq!(world.strongest(Command::Add(1)), Response::Number(sum + 52));
    }
}

#[test]
fn a_member_alone_has_its_unmerged_changes() {
    for mode in [Mode::MergingRaft, Mode::MergingHybrid] {
        let mut world = on_the_files(mode);
        world.start(&[LONER]);
        world.run_until("all six visits", |it| it.member(LONER).unmerged_visits() == Some(6));
    }
}

#[test]
fn a_removed_member_stays_outside_and_keeps_its_orphans() {
    for mode in Mode::ALL {
        let mut world = on_the_files(mode);
        world.start(&[REMOVED]);
        let orphans = world.member(REMOVED).orphaned_visits(ORPHANS_DOOR);
        assert_eq!(orphans, mode.merges().then_some(1), "{mode:?}");
        // A hybrid member leaves once the others say that they do not need it.
        if mode.is_hybrid() {
            world.start(&MEMBERS);
        }
        world.run_until("its leave", |it| it.member(REMOVED).status() == Status::Left);
    }
}

#[test]
fn the_members_remember_a_founder_that_loses_its_files() {
    for mode in Mode::ALL {
        let mut world = on_the_files(mode);
        world.start(&[3, 4, 6]);
        sequel::lose_the_disk(&mut world, FOUNDERS[1]);
    }
}

/// A start writes its files anew. A kind of record that it no longer understood would be lost without an error.
#[test]
fn a_start_keeps_the_last_record_of_each_kind() {
    // The other kinds are changes, of which an image has only the sum.
    let kinds = [
        "Snapshot",
        "Gate",
        "Book",
        "Ended",
        "End",
        "Seat",
        "Joined",
        "Witness",
        "CouncilWrite",
        "CouncilState",
        "Merged",
        "Applied",
        "Orphans",
    ];
    // Of these an image has only some, so it suffices that one member keeps one.
    let mut unseen = vec!["Payload", "Executed"];
    let records_of = |files: [Vec<u8>; 2]| records::split(&files.concat());
    for mode in Mode::ALL {
        // Node 4 has two files. A removed hybrid member has records of a council that has ended.
        let nodes = if mode.is_hybrid() { &[2, 3, 6][..] } else { &[REMOVED, 2, 3, 6] };
        for &node in nodes {
            let mut world = on_the_files(mode);
            let before = records_of(world.host(node).disk.open());
            world.start(&[node]);
            let after = records_of(world.host(node).disk.open());
            let last = |kind: &str| before.iter().rfind(|it| it.kind() == kind);
            let is_lost = |kind: &&str| last(kind).is_some_and(|it| !after.contains(it));
            let lost = Vec::from_iter(kinds.into_iter().filter(is_lost));
            assert!(lost.is_empty(), "{mode:?}: node {node} has lost {lost:?}");
            unseen.retain(|kind| after.iter().all(|it| it.kind() != *kind));
        }
    }
    assert!(unseen.is_empty(), "all members have lost {unseen:?}");
}

#[test]
fn a_spoiled_byte_in_any_kind_of_record_is_refused() {
    for mode in Mode::ALL {
        let world = on_the_files(mode);
        let files = recorded_files(mode, 6);
        let file = usize::from(files[0].is_empty());
        let image = records::split(&files[file]).into_iter().take_while(|it| it.kind() != "Seal");
        let mut end = 0;
        for record in image {
            end += record.0.len();
            let mut spoiled = files.clone();
            spoiled[file][end - 1] ^= 1;
            let member = mode.recover(world.now(), &world.config, 6, 1, [&spoiled[0], &spoiled[1]]);
            assert_eq!(member.err(), Some(RecoverError::Damaged), "{}", record.kind());
        }
        assert!(end > 0);
    }
}
