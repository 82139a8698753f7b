//! The public types in frames and records keep the order of their fields, which the layout cannot tell if two have one length.

use crate::data::{from_hex, record, recorded, to_hex};
use crate::frames::Sample;
use crate::layout::{self, rule_of};
use quorate::codec::{Codec, decode_all};
use quorate::membership::{detector, roster};
use quorate::{group, pbft, raft, replica};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The value of the bytes, if the rule is that of a public type. Its fields have the names that serde gives them.
fn value_of(rule: &str, bytes: &[u8]) -> Option<Value> {
    let read = match rule {
        "Header" => round_trip::<replica::Header>,
        "Write" => round_trip::<raft::Write>,
        "Roster" => round_trip::<roster::Command>,
        "Fetch" => round_trip::<group::Fetch>,
        "Segment" => round_trip::<group::Segment>,
        "Certified" => round_trip::<group::Checkpoint>,
        "HeldBack" => round_trip::<group::HeldBack>,
        "Report" => round_trip::<group::Report>,
        "Notes" => round_trip::<group::Notes>,
        "Pbft" => round_trip::<pbft::Message>,
        "ViewChange" => round_trip::<pbft::ViewChange>,
        "CouncilWrite" => round_trip::<pbft::Write>,
        "Scope" => round_trip::<pbft::Scope>,
        "Detector" => round_trip::<detector::Message>,
        _ => return None,
    };
    Some(read(bytes))
}

fn round_trip<T: Codec + Serialize>(bytes: &[u8]) -> Value {
    let value = decode_all::<T>(bytes).unwrap_or_else(|_| panic!("{}", to_hex(bytes)));
    let mut again = Vec::new();
    value.encode(&mut again).unwrap();
    assert_eq!(to_hex(&again), to_hex(bytes));
    serde_json::to_value(value).unwrap()
}

/// Gives each number a value of its own, and makes each second `bool` true.
fn make_distinct(rule: &'static str, bytes: &mut [u8], mut flag: bool) {
    for (nth, place) in layout::read(rule, bytes).unwrap().into_iter().enumerate() {
        let field = &mut bytes[place.range];
        if place.name == "bool" {
            field[0] = flag.into();
            flag = !flag;
        } else if ["u32", "u64"].contains(&place.name) {
            field.fill(0);
            field[0] = nth as u8;
        }
    }
}

/// Writes the longest sample of each variant of each public type.
pub fn write_down(samples: &[Sample]) {
    let mut longest = BTreeMap::<Vec<&str>, Vec<u8>>::new();
    for sample in samples {
        let places = sample.places();
        for (nth, place) in places.iter().enumerate() {
            let within = places[nth + 1..].iter().take_while(|it| it.range.start < place.range.end);
            let variants = within.map(|it| it.name).filter(|it| it.contains('.')).take(1);
            let name = Vec::from_iter([place.name].into_iter().chain(variants));
            let known = longest.entry(name).or_default();
            if known.len() < place.range.len() {
                *known = sample.bytes[place.range.clone()].to_vec();
            }
        }
    }
    let mut lines = Vec::new();
    for (name, mut bytes) in
        longest.into_iter().filter(|it| value_of(rule_of(it.0[0]), &it.1).is_some())
    {
        let rule = rule_of(name[0]);
        for flag in [false, true] {
            make_distinct(rule, &mut bytes, flag);
            lines.push(format!("{rule} {} {}\n", to_hex(&bytes), value_of(rule, &bytes).unwrap()));
        }
    }
    lines.dedup();
    record("fields.txt", &lines.concat());
}

#[test]
fn public_types_are_read_to_the_same_values_and_written_the_same() {
    for line in recorded("fields.txt").lines() {
        let [rule, hex, json] = Vec::from_iter(line.splitn(3, ' '))[..] else { panic!("{line}") };
        assert_eq!(value_of(rule, &from_hex(hex)), Some(serde_json::from_str(json).unwrap()));
    }
}
