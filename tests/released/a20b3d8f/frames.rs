//! The new frames of the release are read to the same values, and written the same.

use super::forms::{self, made};
use crate::a5e9f02::frames::FRAMES as EARLIER;
use crate::shared::forms::Frames;
use quorate_host::config::council::Config;
use quorate_host::frame::Kind;
use quorate_host::signing::{Reply, Verifier};
use std::path::Path;

pub const FRAMES: Frames = Frames(include_str!("frames.txt"));

#[test]
fn every_frame_is_read_to_the_same_value_and_written_the_same() {
    let forms = forms::all();
    FRAMES.assert_read_and_written(&forms);
    for form in forms.names() {
        assert!(
            FRAMES.lines().chain(EARLIER.lines()).any(|line| line[1] == form),
            "frames.txt has no {form}"
        );
    }
}

#[test]
fn questions_have_the_same_numbers() {
    FRAMES.assert_made(made());
}

#[test]
fn replies_with_a_shared_signature_are_valid() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("a20b3d8f/folders/council/0.toml");
    let config = Config::load(&file).unwrap();
    let roll = config.roll().unwrap();
    let scope = config.scope(&roll);
    let verifier = Verifier::new(roll, scope, &config.machine(0));
    let replies: Vec<Reply> = FRAMES.sent("council-reply", Kind::Reply);
    let has_path = |it: &Reply| {
        it.result.strip_suffix(b"\xffshared\xff").is_some_and(|it| it.last() > Some(&0))
    };
    assert!(replies.iter().any(has_path), "no reply shares its signature");
    for reply in replies {
        assert_eq!(verifier.reply(reply, true).err(), None);
    }
}
