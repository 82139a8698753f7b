//! The frames of the release are read to the same values, and written the same.

use super::forms::{self, Hybrid, council_config, made};
use crate::shared::forms::Frames;
use quorate::id::Members;
use quorate::lease::Table;
use quorate_host::council::config::Config;
use quorate_host::council::{Heard, Packet, check};
use quorate_host::frame::Kind;
use quorate_host::hybrid::{self, Rules};
use quorate_host::protocol::Service;
use quorate_host::signing::Verifier;
use std::path::Path;

pub const FRAMES: Frames = Frames(include_str!("frames.txt"));

#[test]
fn every_frame_is_read_to_the_same_value_and_written_the_same() {
    let forms = forms::all();
    FRAMES.assert_read_and_written(&forms);
    for form in forms.names() {
        assert!(FRAMES.lines().any(|line| line[1] == form), "frames.txt has no {form}");
    }
}

#[test]
fn questions_have_the_same_numbers_and_signatures() {
    FRAMES.assert_made(made());
}

/// Signatures and digests are not over the bytes of a frame, so they can change while the frames stay the same.
fn accepts<S: Service>(kind: &str, config: &Config, mut packets: Vec<Packet>) {
    let roll = config.roll().unwrap();
    let scope = config.scope(&roll);
    let verifier = Verifier::new(roll, scope, &config.machine(0));
    packets.extend(
        FRAMES.sent(&format!("{kind}-request"), Kind::Request).into_iter().map(Packet::Request),
    );
    for packet in packets {
        let heard = check::<S>(&verifier, vec![packet.clone()]).next().unwrap();
        let heard = heard.unwrap_or_else(|why| panic!("{why:?}: {packet:?}"));
        if let Packet::Message(_, Some(_)) = packet {
            assert!(matches!(heard, Heard::Message(_, Some(_))), "the payload of {packet:?}");
        }
    }
    for reply in FRAMES.sent(&format!("{kind}-reply"), Kind::Reply) {
        assert_eq!(verifier.reply(reply, true).err(), None, "a reply");
    }
}

#[test]
fn what_a_council_has_signed_is_valid() {
    accepts::<Table>("council", &council_config(), FRAMES.sent("council-packet", Kind::Member));
}

#[test]
fn what_a_hybrid_group_has_signed_is_valid() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("a5e9f02/folders/hybrid/1.toml");
    let config = hybrid::Config::load(&file).unwrap().unwrap();
    let config = hybrid::council_of(&config, 0, Members::first(4)).unwrap();
    type Sent = hybrid::Packet<<Hybrid as quorate::StateMachine>::Command>;
    let of_council = |packet| if let Sent::Council(it) = packet { Some(it) } else { None };
    let packets = FRAMES.sent("hybrid-packet", Kind::Member).into_iter().filter_map(of_council);
    accepts::<Rules<Hybrid>>("hybrid", &config, packets.collect());
}
