//! The records in a member's files, as the release reads them.

use crate::data::{from_hex, recorded, to_hex};
use crate::layout::{self, Place, Unreadable, little_endian};
use crate::modes::Mode;

/// The tag and the length.
const FRONT: usize = 5;

#[derive(PartialEq)]
pub struct Record(pub Vec<u8>);

impl Record {
    /// The tag and the content, which are a `Record` of the layout.
    pub fn without_length(&self) -> Vec<u8> {
        [&self.0[..1], &self.0[FRONT..]].concat()
    }

    /// `None` for a kind that the release skips. Panics if it could not read the record.
    pub fn places(&self) -> Option<Vec<Place>> {
        let bytes = self.without_length();
        match layout::read("Record", &bytes) {
            Ok(places) if places[0].range.end == bytes.len() => Some(places),
            Err(Unreadable::Tag { rule: "Record", .. }) => None,
            other => panic!("the release cannot read {}: {:?}", to_hex(&self.0), other.err()),
        }
    }

    pub fn kind(&self) -> &'static str {
        self.places().map_or("unknown", |it| it[0].name.trim_start_matches("Record."))
    }
}

pub fn split(mut file: &[u8]) -> Vec<Record> {
    let mut records = Vec::new();
    while !file.is_empty() {
        let (record, rest) = file.split_at(FRONT + little_endian(&file[1..FRONT]) as usize);
        records.push(Record(record.to_vec()));
        file = rest;
    }
    records
}

/// A line for each record: its file, its kind and its bytes.
pub fn to_text(files: &[Vec<u8>; 2]) -> String {
    let records = (0..2).flat_map(|file| split(&files[file]).into_iter().map(move |it| (file, it)));
    records.map(|(file, it)| format!("{file} {} {}\n", it.kind(), to_hex(&it.0))).collect()
}

/// The files that a node of the release has written.
pub fn recorded_files(mode: Mode, node: u64) -> [Vec<u8>; 2] {
    let mut files = [Vec::new(), Vec::new()];
    for line in recorded(&format!("{}/files-{node}.txt", mode.name())).lines() {
        let [file, _, hex] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        files[file.parse::<usize>().unwrap()].extend(from_hex(hex));
    }
    files
}
