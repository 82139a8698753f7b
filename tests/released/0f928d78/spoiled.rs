//! The checks object if the library and the release differ in one byte. Here the byte is changed on the side of the release.

use super::RELEASE;
use super::frames::{forms, frames};
use super::program::{assert_going_on, goes_on};
use crate::shared::forms::{Frames, hex, unhex};
use crate::shared::nodes::open;
use crate::shared::shop::in_second_version;
use crate::shared::spoken;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};

fn objects(check: impl FnOnce()) -> bool {
    catch_unwind(AssertUnwindSafe(check)).is_err()
}

/// The same hexadecimal digits, with another lowest bit in the last byte.
fn spoiled(digits: &str) -> String {
    let mut bytes = unhex(digits);
    *bytes.last_mut().unwrap() ^= 1;
    hex(&bytes)
}

#[test]
fn another_byte_or_name_in_a_frame_is_noticed() {
    let forms = forms();
    let is_noticed = |line: String| objects(|| Frames(line.leak()).assert_read_and_written(&forms));
    in_second_version(|| {
        for [origin, form, bytes, value] in frames().lines() {
            assert!(is_noticed(format!("{origin} {form} {} {value}", spoiled(bytes))), "{bytes}");
            let renamed = value.replacen('"', "\"_", 1);
            assert!(is_noticed(format!("{origin} {form} {bytes} {renamed}")), "{value}");
        }
    });
}

#[test]
#[should_panic(expected = "no node in raft has sent host-names")]
fn another_byte_in_a_private_message_is_noticed() {
    let text = RELEASE.read("spoken.txt");
    let bytes = text.lines().find_map(|it| it.strip_prefix("raft host-names ")).unwrap();
    let (_stored, world) = goes_on("raft");
    spoken::assert_said(&format!("raft host-names {}", spoiled(bytes)), "raft", &world);
}

/// The group has one node, so no other can repair its folder.
#[test]
fn another_stored_byte_is_noticed() {
    let name = "raft_restored";
    let list = RELEASE.read(&format!("folders/{name}/files.txt"));
    for ending in ["/identity", "/group", ".snapshot", ".segment"] {
        let line = list.lines().find(|it| it.ends_with(ending)).unwrap();
        let file = line.split_once(' ').unwrap().1;
        let (stored, mut world) = RELEASE.unpack(name, open);
        let mut bytes = fs::read(stored.path(file)).unwrap();
        let last = bytes.iter().rposition(|it| *it != 0).unwrap();
        bytes[last / 2] ^= 1;
        fs::write(stored.path(file), bytes).unwrap();
        assert!(objects(|| assert_going_on(name, &stored, &mut world)), "{file}");
    }
}

/// A checksum does not notice bytes that are read with another meaning.
#[test]
fn another_answer_about_a_folder_is_noticed() {
    let name = "raft_restored";
    for value in ["leases/0/token", "events/0/holder", "data/visits/count"] {
        let (mut stored, mut world) = RELEASE.unpack(name, open);
        *stored.content.pointer_mut(&format!("/groups/1/{value}")).unwrap() = 1.into();
        assert!(objects(|| assert_going_on(name, &stored, &mut world)), "{value}");
    }
}
