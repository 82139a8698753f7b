//! The frames of the release are read to the same values, and written the same.
//!
//! Each line of `frames.txt` has an origin, a form, the bytes, and the value that the release has read in them.
//!
//! | origin | |
//! |---|---|
//! | `sent` | by a node or a client of the release's program |
//! | `sample` | encoded by the release's library; together these have every variant of every form |
//! | `made` | by [`made`] with the release's library |

use crate::forms::{Forms, Hybrid, council_config, group_of, hex, made, unhex};
use quorate::id::Members;
use quorate::lease::Table;
use quorate_host::council::config::Config;
use quorate_host::council::{Heard, Packet, check};
use quorate_host::frame::{self, Kind};
use quorate_host::hybrid::{self, Rules};
use quorate_host::protocol::Service;
use quorate_host::signing::Verifier;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::path::Path;

fn lines() -> impl Iterator<Item = [&'static str; 4]> {
    let parts = |line: &'static str| line.splitn(4, ' ').collect::<Vec<_>>().try_into().unwrap();
    include_str!("frames.txt").lines().map(parts)
}

#[test]
fn every_frame_is_read_to_the_same_value_and_written_the_same() {
    let forms = Forms::all();
    let mut faults = Vec::new();
    for (number, [_, form, bytes, value]) in (1..).zip(lines()) {
        let fault = match forms.read(form, &unhex(bytes)) {
            Err(why) => format!("is not read: {why}"),
            Ok((read, _)) if read != serde_json::from_str::<Value>(value).unwrap() => {
                format!("is read as {read}")
            }
            Ok((_, again)) if hex(&again) != bytes => format!("is written as {}", hex(&again)),
            Ok(_) => continue,
        };
        faults.push(format!("frames.txt:{number}: {form} {fault}"));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    for form in forms.names() {
        assert!(lines().any(|line| line[1] == form), "frames.txt has no {form}");
    }
}

#[test]
fn questions_have_the_same_numbers_and_signatures() {
    let before = lines().filter(|line| line[0] == "made").map(|line| (line[1], line[2].to_owned()));
    let now = made().into_iter().map(|(form, bytes)| (form, hex(&bytes)));
    assert_eq!(now.collect::<Vec<_>>(), before.collect::<Vec<_>>());
}

fn sent<T: DeserializeOwned>(form: &str, kind: Kind) -> Vec<T> {
    let frames = lines().filter(|line| line[..2] == ["sent", form]).map(|line| unhex(line[2]));
    let values: Vec<T> =
        frames.map(|it| frame::value_of(&it, kind, group_of(&it)).unwrap()).collect();
    assert!(!values.is_empty(), "no {form} was sent");
    values
}

/// Signatures and digests are not over the bytes of a frame, so they can change while the frames stay the same.
fn accepts<S: Service>(kind: &str, config: &Config, mut packets: Vec<Packet>) {
    let roll = config.roll().unwrap();
    let scope = config.scope(&roll);
    let verifier = Verifier::new(roll, scope, &config.machine(0));
    packets
        .extend(sent(&format!("{kind}-request"), Kind::Request).into_iter().map(Packet::Request));
    for packet in packets {
        let heard = check::<S>(&verifier, vec![packet.clone()]).next().unwrap();
        let heard = heard.unwrap_or_else(|why| panic!("{why:?}: {packet:?}"));
        if let Packet::Message(_, Some(_)) = packet {
            assert!(matches!(heard, Heard::Message(_, Some(_))), "the payload of {packet:?}");
        }
    }
    for reply in sent(&format!("{kind}-reply"), Kind::Reply) {
        assert_eq!(verifier.reply(reply, true).err(), None, "a reply");
    }
}

#[test]
fn what_a_council_has_signed_is_valid() {
    accepts::<Table>("council", &council_config(), sent("council-packet", Kind::Member));
}

#[test]
fn what_a_hybrid_group_has_signed_is_valid() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("a5e9f02/folders/hybrid/1.toml");
    let config = hybrid::Config::load(&file).unwrap().unwrap();
    let config = hybrid::council_of(&config, 0, Members::first(4)).unwrap();
    type Sent = hybrid::Packet<<Hybrid as quorate::StateMachine>::Command>;
    let of_council = |packet| if let Sent::Council(it) = packet { Some(it) } else { None };
    let packets = sent("hybrid-packet", Kind::Member).into_iter().filter_map(of_council);
    accepts::<Rules<Hybrid>>("hybrid", &config, packets.collect());
}
