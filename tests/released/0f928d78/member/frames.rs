//! Members and clients write only what the release can read, and the layout is that of the release.

use crate::data::{from_hex, record, recorded, to_hex};
use crate::files::NODES;
use crate::layout::{self, Place, Unreadable};
use crate::modes::Mode;
use crate::records::{self, recorded_files};
use crate::wire::{self, Fragments, rule_of_messages};
use crate::world::{Flight, Happening, Stimulus, World};
use crate::{sequel, story};
use std::collections::{BTreeMap, BTreeSet};

/// The variants of the layout of which there is no sample. `README.md` says why.
const UNSEEN: [&str; 6] = [
    "Raft.Rest",
    "Raft.Stale",
    "Refusal.NotAMember",
    "Refusal.NotThatNode",
    "Refusal.OtherFounders",
    "Refusal.Outlived",
];

/// What the story causes whatever the timers are, and the transcripts lack.
const CAUSED_WITH_RAFT: [&str; 8] = [
    "Refusal.OtherGroup",
    "Raft.Campaign",
    "Seat.Refused",
    "Refusal.Departed",
    "Refusal.OtherLife",
    "Refusal.Outdated",
    "Ending.LostDisk",
    "Ending.OlderDisk",
];
const CAUSED_IN_HYBRID: [&str; 3] = ["Topic.NeedChunk", "Subject.Payload", "Reason.Notice"];

/// Bytes that are a `rule` of the layout.
#[derive(Clone)]
pub struct Sample {
    pub rule: &'static str,
    pub bytes: Vec<u8>,
}

impl Sample {
    pub fn places(&self) -> Vec<Place> {
        let places = layout::read(self.rule, &self.bytes);
        places.unwrap_or_else(|why| panic!("{} {}: {why:?}", self.rule, to_hex(&self.bytes)))
    }
}

/// All messages, requests and answers in a world's log, and all records in its files.
pub fn samples_in(world: &mut World) -> Vec<Sample> {
    let mut fragments = Fragments::default();
    let mut samples = Vec::new();
    for logged in &world.log {
        samples.extend(match &logged.what {
            Happening::Given(Stimulus::Frame { from, bytes }) => {
                let message = fragments.take(*from, logged.node, bytes);
                message.map(|it| Sample { rule: rule_of_messages(world.mode), bytes: it.bytes })
            }
            Happening::Given(Stimulus::Request(bytes)) => {
                Some(Sample { rule: "Request", bytes: bytes.clone() })
            }
            Happening::Answered(bytes) => Some(Sample { rule: "Answer", bytes: bytes.clone() }),
            _ => None,
        });
    }
    for file in world.hosts.values_mut().flat_map(|it| it.disk.open()) {
        let known = records::split(&file).into_iter().filter(|it| it.places().is_some());
        samples.extend(known.map(|it| Sample { rule: "Record", bytes: it.without_length() }));
    }
    samples
}

/// Writes the shortest sample of each variant.
pub fn write_down(samples: &[Sample]) {
    let mut shortest = BTreeMap::<&str, &Sample>::new();
    for sample in samples {
        for place in sample.places().into_iter().filter(|it| it.name.contains('.')) {
            let known = shortest.entry(place.name).or_insert(sample);
            if sample.bytes.len() < known.bytes.len() {
                *known = sample;
            }
        }
    }
    let line = |(name, it): (_, &Sample)| format!("{name} in {} {}\n", it.rule, to_hex(&it.bytes));
    record("samples.txt", &String::from_iter(shortest.into_iter().map(line)));
}

fn goes_through_the_story(mode: Mode) {
    let mut world = story::until_the_files(mode, 0);
    sequel::reunite(&mut world);
    sequel::tell(&mut world);
    let mut missing =
        if mode.is_hybrid() { CAUSED_IN_HYBRID.to_vec() } else { CAUSED_WITH_RAFT.to_vec() };
    for sample in samples_in(&mut world) {
        match layout::read(sample.rule, &sample.bytes) {
            Ok(places) => missing.retain(|name| places.iter().all(|it| it.name != *name)),
            // The release ignores a request of a new kind.
            Err(Unreadable::Tag { rule: "Ask", .. }) => {}
            // Only a client that asks for an end gets this answer. No attempt of the release has the number zero.
            Err(Unreadable::Tag { rule: "Reply", .. }) if sample.bytes[8..16] == [0; 8] => {}
            Err(why) => panic!("the release cannot read {}: {why:?}", to_hex(&sample.bytes)),
        }
    }
    assert!(missing.is_empty(), "the release would miss {missing:?}");
}

#[test]
fn raft_writes_what_the_release_reads() {
    goes_through_the_story(Mode::Raft);
}

#[test]
fn hybrid_writes_what_the_release_reads() {
    goes_through_the_story(Mode::Hybrid);
}

#[test]
fn merging_raft_writes_what_the_release_reads() {
    goes_through_the_story(Mode::MergingRaft);
}

#[test]
fn merging_hybrid_writes_what_the_release_reads() {
    goes_through_the_story(Mode::MergingHybrid);
}

#[test]
fn the_release_has_written_each_variant_of_the_layout() {
    let mut unseen = BTreeSet::from_iter(layout::variants());
    for line in recorded("samples.txt").lines() {
        let [name, "in", rule, hex] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        let rules = ["Message", "Topic", "Request", "Answer", "Record"];
        let rule = rules.into_iter().find(|it| *it == rule).unwrap();
        let sample = Sample { rule, bytes: from_hex(hex) };
        let places = sample.places();
        assert_eq!(places[0].range.end, sample.bytes.len(), "{name}");
        assert!(places.iter().any(|it| it.name == name) && unseen.remove(name), "{name}");
    }
    assert_eq!(unseen, BTreeSet::from(UNSEEN));
}

#[test]
fn the_recorded_files_have_each_kind_of_record() {
    let is_stored = |it: &&str| ["Record", "Write", "CouncilWrite"].contains(&layout::rule_of(it));
    let mut unseen = BTreeSet::from_iter(layout::variants().filter(is_stored));
    for mode in Mode::ALL {
        let files = NODES.into_iter().flat_map(|node| recorded_files(mode, node));
        for record in files.flat_map(|it| records::split(&it)) {
            record.places().unwrap().iter().for_each(|it| _ = unseen.remove(it.name));
        }
    }
    assert_eq!(unseen, BTreeSet::new());
}

#[test]
#[should_panic(expected = "the release cannot read")]
fn the_wire_refuses_a_frame_that_lacks_a_byte() {
    let mut world = World::new(Mode::Raft, crate::settings::config(Mode::Raft), 0);
    let mut wire = wire::of_the_release(Mode::Raft);
    world.wire = Box::new(move |mut flight: Flight| {
        flight.bytes.pop();
        wire(flight)
    });
    world.start(&[1]);
    world.run(1_000);
}
