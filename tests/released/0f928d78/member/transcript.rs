//! A member gets all that peers of the release have sent to the guest of the story. It must learn the same, and reply with the same bytes.

use crate::data::{from_hex, record, recorded, to_hex};
use crate::layout::{self, Place};
use crate::modes::Mode;
use crate::settings::config;
use crate::story::{GUEST, describe_guest};
use crate::wire::{self, Fragments, HEAD, places_in, rule_of_messages};
use crate::world::{Happening, Logged, Stimulus, World};
use std::collections::{BTreeMap, BTreeSet};

/// The kinds of message that depend on the guest's timers, or on the order in which it does things. The layout holds these.
const UNSTEADY: [&str; 10] = [
    "Detector.Ping",
    "Pbft.Status",
    "Raft.PreVote",
    "Raft.PreVoteReply",
    "Subject.NeedPayload",
    "Subject.NewView",
    "Subject.Request",
    "Subject.Stable",
    "Subject.ViewChange",
    "Topic.HeldBack",
];
/// How many messages of each other kind are recorded. One of them must be sent again.
const SAMPLES: usize = 6;
/// How often a member gets the frames between two notes. A member with other timers may need an answer before it has asked for it.
const ROUNDS: usize = 3;

/// The messages that the guest has sent, with their heads, by their kinds.
type Sent = BTreeMap<String, BTreeSet<Vec<u8>>>;

/// A line of a transcript.
#[derive(Clone)]
struct Line {
    millis: u64,
    what: Happening,
}

/// What a leader hears depends on its own timers, so a transcript must be that of a follower.
pub fn can_be_replayed(world: &World) -> bool {
    let sent = sent_by_guest(world);
    !sent.contains_key("Raft.Vote") && !sent.contains_key("Raft.Append")
}

pub fn write_down(world: &World) {
    let mut text = String::new();
    let mut first_lines = BTreeMap::new();
    let lines = world.log.iter().filter(|it| it.node == GUEST);
    let lines = lines.filter_map(|it| Some((it.millis, words_for(world.mode, &it.what)?)));
    for (nth, (millis, words)) in lines.enumerate() {
        match first_lines.get(&words) {
            Some(line) => text += &format!("{millis} as-line {line}\n"),
            None => text += &format!("{millis} {words}\n"),
        }
        first_lines.entry(words).or_insert(nth + 1);
    }
    record(&format!("{}/heard.txt", world.mode.name()), &text);

    let sent = sent_by_guest(world);
    let mut text = String::new();
    for (kind, all) in sent.iter().filter(|it| !UNSTEADY.contains(&it.0.as_str())) {
        // In these, two fields are least likely to be equal.
        let mut all = Vec::from_iter(all);
        all.sort_by_key(|it| std::cmp::Reverse(BTreeSet::from_iter(&it[HEAD..]).len()));
        all.iter().take(SAMPLES).for_each(|it| text += &format!("{kind} {}\n", to_hex(it)));
    }
    record(&format!("{}/said.txt", world.mode.name()), &text);
}

fn words_for(mode: Mode, what: &Happening) -> Option<String> {
    Some(match what {
        Happening::Given(Stimulus::Start { random }) => format!("start {random}"),
        Happening::Given(Stimulus::Stop) => "stop".into(),
        Happening::Given(Stimulus::Frame { from, bytes }) => {
            let kind = places_in(mode, bytes).map_or("fragment", |it| wire::kind(&it));
            format!("frame {from} {kind} {}", to_hex(bytes))
        }
        Happening::Given(Stimulus::Request(bytes)) => format!("request {}", to_hex(bytes)),
        Happening::Given(Stimulus::Read) => "read".into(),
        Happening::Given(Stimulus::Remove(node)) => format!("remove {node}"),
        Happening::Noted(text) => format!("note {text}"),
        _ => return None,
    })
}

fn recorded_lines(mode: Mode) -> Vec<Line> {
    let mut lines = Vec::<Line>::new();
    for line in recorded(&format!("{}/heard.txt", mode.name())).lines() {
        let words = Vec::from_iter(line.split(' '));
        let number = |word: &str| word.parse::<u64>().unwrap();
        let what = match words[1..] {
            ["as-line", nth] => lines[number(nth) as usize - 1].what.clone(),
            ["note", ..] => Happening::Noted(words[2..].join(" ")),
            ["start", random] => Happening::Given(Stimulus::Start { random: number(random) }),
            ["stop"] => Happening::Given(Stimulus::Stop),
            ["frame", from, _, hex] => {
                Happening::Given(Stimulus::Frame { from: number(from), bytes: from_hex(hex) })
            }
            ["request", hex] => Happening::Given(Stimulus::Request(from_hex(hex))),
            ["read"] => Happening::Given(Stimulus::Read),
            ["remove", node] => Happening::Given(Stimulus::Remove(number(node))),
            _ => panic!("{line}"),
        };
        lines.push(Line { millis: number(words[0]), what });
    }
    lines
}

/// The tokens in a message. Only the member that has issued a token reads it.
fn tokens(places: &[Place]) -> impl DoubleEndedIterator<Item = std::ops::Range<usize>> {
    places.iter().filter(|it| it.name == "Token").map(|it| it.range.clone())
}

/// The guest's own tokens are zeros here.
fn sent_by_guest(world: &World) -> Sent {
    let mut sent = Sent::new();
    let mut fragments = Fragments::default();
    for logged in world.log.iter().filter(|it| it.node == GUEST) {
        let Happening::Sent { to, bytes } = &logged.what else { continue };
        let Some(mut message) = fragments.take(GUEST, *to, bytes) else { continue };
        let Ok(places) = layout::read(rule_of_messages(world.mode), &message.bytes) else {
            continue;
        };
        let kind = wire::kind(&places);
        if let Some(own) = tokens(&places).next_back().filter(|_| kind != "Message.Answer") {
            message.bytes[own].fill(0);
        }
        let read = &message.bytes[places[0].range.clone()];
        sent.entry(kind.into()).or_default().insert([&message.head, read].concat());
    }
    sent
}

/// Puts into a recorded frame the token that its sender has got last, as that peer would.
fn return_token(world: &World, from: u64, frame: &mut [u8]) -> Option<()> {
    let places = places_in(world.mode, frame)?;
    let issuer = match wire::kind(&places) {
        "Message.Introduction" | "Message.Join" => "Message.Challenge",
        "Message.Answer" => "Message.Introduction",
        "Message.Seated" => "Message.Join",
        _ => return None,
    };
    let issued = |it: &Logged| {
        let Happening::Sent { to, bytes } = &it.what else { return None };
        let places = places_in(world.mode, bytes).filter(|it| wire::kind(it) == issuer)?;
        let token = tokens(&places).next_back().filter(|_| *to == from)?;
        Some(bytes[HEAD + 1..][token].to_vec())
    };
    let token = world.log.iter().rev().find_map(issued)?;
    frame[HEAD + 1..][tokens(&places).next()?].copy_from_slice(&token);
    Some(())
}

/// Gives the lines at their intervals. In a repetition these are only the frames.
fn play(world: &mut World, since: u64, lines: &[Line], is_repeated: bool) {
    let delay = world.millis - since;
    for line in lines {
        world.run(line.millis + delay - world.millis);
        match line.what.clone() {
            Happening::Given(Stimulus::Frame { from, mut bytes }) => {
                return_token(world, from, &mut bytes);
                world.give(GUEST, Stimulus::Frame { from, bytes });
            }
            Happening::Given(other) if !is_repeated => world.give(GUEST, other),
            _ => {}
        }
    }
}

/// Says what the member does otherwise than the guest of the release.
fn replay(mode: Mode, lines: &[Line]) -> Result<(), String> {
    let mut world = World::new(mode, config(mode), lines[0].millis);
    let mut since = lines[0].millis;
    for part in lines.split_inclusive(|it| matches!(it.what, Happening::Noted(_))) {
        let Some(Line { millis, what: Happening::Noted(note) }) = part.last() else { break };
        let is_reached = (0..ROUNDS).any(|round| {
            play(&mut world, since, part, round > 0);
            describe_guest(&world) == *note
        });
        if !is_reached {
            return Err(format!("at {millis} it has `{}`, not `{note}`", describe_guest(&world)));
        }
        since = *millis;
    }
    if !world.has_read() {
        return Err("its read does not end".into());
    }
    let mut expected = Sent::new();
    for line in recorded(&format!("{}/said.txt", mode.name())).lines() {
        let (kind, hex) = line.split_once(' ').unwrap();
        expected.entry(kind.into()).or_default().insert(from_hex(hex));
    }
    let sent = sent_by_guest(&world);
    expected.retain(|kind, all| sent.get(kind).is_none_or(|it| it.is_disjoint(all)));
    if expected.is_empty() {
        Ok(())
    } else {
        Err(format!("it sends none of the recorded {:?}", expected.keys()))
    }
}

#[test]
fn a_member_follows_peers_of_the_release_and_replies_as_they_expect() {
    let results = Mode::ALL.map(|mode| replay(mode, &recorded_lines(mode)));
    assert_eq!(results, [Ok(()), Ok(()), Ok(()), Ok(())], "{:?}", Mode::ALL);
}

#[test]
fn a_spoiled_byte_in_the_frames_of_one_kind_is_noticed() {
    for (mode, kind) in [(Mode::Raft, "Raft.Chunk"), (Mode::Hybrid, "Phase.Commit")] {
        let mut lines = recorded_lines(mode);
        for line in &mut lines {
            if let Happening::Given(Stimulus::Frame { bytes, .. }) = &mut line.what
                && places_in(mode, bytes).is_some_and(|it| wire::kind(&it) == kind)
            {
                *bytes.last_mut().unwrap() ^= 1;
            }
        }
        assert!(replay(mode, &lines).is_err(), "{kind}");
    }
}
