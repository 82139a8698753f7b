//! Joins fragments, and reads messages as a member of the release does.

use crate::data::to_hex;
use crate::layout::{self, Place, Unreadable, little_endian, rule_of};
use crate::modes::Mode;
use crate::settings::{FRAME, fingerprint, number_of};
use crate::world::Flight;
use std::collections::BTreeMap;

/// The bytes of a head before the byte that says whether a fragment follows.
pub const HEAD: usize = 33;

/// The enums whose variants say what a message is.
const KINDS: [&str; 9] =
    ["Message", "Content", "Topic", "Subject", "Raft", "Pbft", "Phase", "Detector", "Exchange"];
/// The release ignores a frame with another tag in these, so a later version may send it to find out who understands it.
const OPEN: [&str; 4] = ["Message", "Content", "Topic", "Subject"];

pub struct Message {
    pub head: Vec<u8>,
    pub bytes: Vec<u8>,
    /// The frames in which it has come.
    pub frames: Vec<Vec<u8>>,
}

pub fn rule_of_messages(mode: Mode) -> &'static str {
    if mode.is_hybrid() { "Topic" } else { "Message" }
}

/// The places in the message of a frame, unless that is a fragment.
pub fn places_in(mode: Mode, frame: &[u8]) -> Option<Vec<Place>> {
    let message = frame[HEAD..].strip_prefix(&[0])?;
    layout::read(rule_of_messages(mode), message).ok()
}

/// What a message is, such as `Raft.Append`.
pub fn kind(places: &[Place]) -> &'static str {
    let mut kinds = places.iter().map(|it| it.name).filter(|it| KINDS.contains(&rule_of(it)));
    let first = kinds.next().unwrap();
    // A testimony quotes messages.
    if first == "Topic.Testimony" { first } else { kinds.last().unwrap_or(first) }
}

/// The frames of incomplete messages, by their sender, receiver and digest, and then by their numbers.
#[derive(Default)]
pub struct Fragments(BTreeMap<[u64; 3], BTreeMap<u64, Vec<u8>>>);

impl Fragments {
    /// Returns the message that a frame completes.
    pub fn take(&mut self, from: u64, to: u64, frame: &[u8]) -> Option<Message> {
        let start = layout::read("Head", frame).unwrap()[0].range.end;
        let head = frame[..HEAD].to_vec();
        let fragment = &frame[HEAD + 1..start];
        if fragment.is_empty() {
            return Some(Message {
                head,
                bytes: frame[start..].into(),
                frames: vec![frame.into()],
            });
        }
        let digest = little_endian(&fragment[..8]);
        let known = self.0.entry([from, to, digest]).or_default();
        known.insert(little_endian(&fragment[10..]), frame.into());
        if (known.len() as u64) < little_endian(&fragment[8..10]) {
            return None;
        }
        let frames = Vec::from_iter(self.0.remove(&[from, to, digest])?.into_values());
        let bytes = Vec::from_iter(frames.iter().flat_map(|it| &it[start..]).copied());
        assert_eq!(quorate::codec::digest(&bytes), digest, "the fragments have another digest");
        Some(Message { head, bytes, frames })
    }
}

/// A wire that passes on only what the release reads, and panics at a frame that it would find malformed. So members on this wire
/// cannot learn that their peers know more than the release.
pub fn of_the_release(mode: Mode) -> impl FnMut(Flight) -> Vec<Flight> {
    let mut fragments = Fragments::default();
    move |Flight { from, to, bytes }| {
        assert!(bytes.len() <= FRAME, "a frame is too long");
        assert_eq!(bytes[..8], fingerprint(mode), "a frame has another fingerprint");
        assert_eq!(bytes[8], number_of(mode), "a frame has other modes");
        let Some(mut message) = fragments.take(from, to, &bytes) else { return Vec::new() };
        // The release has no payload with such a digest, and ignores the request for it.
        if message.bytes.windows(8).any(|it| it == b"statebyt") {
            return Vec::new();
        }
        match layout::read(rule_of_messages(mode), &message.bytes) {
            Ok(places) => {
                if let [whole] = &mut message.frames[..] {
                    whole.truncate(whole.len() - message.bytes.len() + places[0].range.end);
                }
            }
            Err(Unreadable::Tag { rule, .. }) if OPEN.contains(&rule) => return Vec::new(),
            Err(why) => panic!("the release cannot read {}: {why:?}", to_hex(&message.bytes)),
        }
        message.frames.into_iter().map(|bytes| Flight { from, to, bytes }).collect()
    }
}
