//! The new frames of the release are read to the same values, and written the same.

use super::RELEASE;
use crate::a20b3d8f::forms::{self as earlier, encoded};
use crate::shared::forms::{Command, Forms, Frames, Read, Visitor, hex};
use crate::shared::shop::{HostedShop, in_second_version};
use quorate::codec::decode_all;
use quorate::group::HeldBack;
use quorate_host::frame::Kind;
use serde_json::json;

pub fn frames() -> Frames {
    Frames(RELEASE.read("frames.txt").leak())
}

/// Visits every new form that serde reads.
pub fn each(to: &mut impl Visitor) {
    to.form::<HeldBack>("held-back", None);
}

/// The forms of all releases.
pub fn forms() -> Forms {
    let mut forms = earlier::all();
    each(&mut forms);
    forms.add("held-back", held_back);
    forms
}

/// A word travels in the core's encoding. The sampler makes only that of serde, so the value has the other one.
fn held_back(bytes: &[u8], _: Option<Kind>) -> Read {
    let word: HeldBack = postcard::from_bytes(bytes)?;
    let travelling = encoded(&word);
    if decode_all(&travelling) != Ok(word) {
        return Err("it arrives as another word".into());
    }
    Ok((json!({ "word": word, "travels_as": hex(&travelling) }), postcard::to_stdvec(&word)?))
}

/// The raise to rules 7 and version 2, as a hybrid group signs and stores it. Only the second version of the shop reads it.
pub fn made() -> Vec<(&'static str, Vec<u8>)> {
    let raise: Command<HostedShop> = postcard::from_bytes(&[3, 7, 2]).unwrap();
    vec![("shop-critical", encoded(&raise))]
}

#[test]
fn every_frame_is_read_to_the_same_value_and_written_the_same() {
    in_second_version(|| frames().assert_read_and_written(&forms()));
    assert!(frames().lines().any(|line| line[1] == "held-back"), "frames.txt has no held-back");
}

#[test]
fn a_raise_of_the_version_has_the_same_bytes() {
    frames().assert_made(in_second_version(made));
}
