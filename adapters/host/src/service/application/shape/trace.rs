//! Finds the [`Shape`] of a type, the outer parts first.
//!
//! serde-reflection cannot do this: it must be told each nested enum, and gives up at the first part that it cannot trace.

use super::probe::{Names, Probe, Seen, Step};
use super::{Form, Part, Shape};
use crate::sorted::SortedMap;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::panic::catch_unwind;

/// What lies deeper in a type is unknown.
const DEPTH: usize = 32;
/// Most types take zeros. The others are for numbers that cannot be zero, and for UUIDs.
const FILLERS: [&[u8]; 3] = [&[0; 128], &[1; 128], &[16; 128]];

struct Tracer {
    ask: fn(Probe<'_>) -> Option<Seen>,
    forms: Vec<Form>,
    /// The places of the forms that are the same wherever they occur.
    known: SortedMap<Seen, usize>,
    waiting: VecDeque<(usize, Seen, Vec<Step>)>,
    /// How many more parts are traced.
    room: usize,
}

impl Shape {
    /// The shape of a type. Beyond about so many parts, the inner ones are unknown.
    pub(crate) fn of<T: DeserializeOwned>(parts: usize) -> Self {
        Self::traced(|probe| T::deserialize(probe).err(), parts)
    }

    fn traced(ask: fn(Probe<'_>) -> Option<Seen>, room: usize) -> Self {
        let mut it = Tracer {
            ask,
            forms: Vec::new(),
            known: SortedMap::new(),
            waiting: VecDeque::new(),
            room,
        };
        it.place(it.see(&[]), Vec::new());
        while let Some((place, seen, path)) = it.waiting.pop_front() {
            it.forms[place] = it.form(seen, &path);
        }
        Self(it.forms)
    }
}

impl Tracer {
    fn see(&self, path: &[Step]) -> Seen {
        let ask = self.ask;
        // A type may panic at a filler.
        let with =
            |filler| catch_unwind(|| ask(Probe { path, filler, wrappers: 4 * DEPTH })).ok()?;
        FILLERS
            .into_iter()
            .filter_map(with)
            .find(|it| *it != Seen::Unknown)
            .unwrap_or(Seen::Unknown)
    }

    /// Where the form will be of what was seen at a path.
    fn place(&mut self, seen: Seen, path: Vec<Step>) -> usize {
        let next = self.forms.len();
        let place = match seen {
            Seen::Option | Seen::List | Seen::Map | Seen::Tuple(1..) | Seen::StructVariant(_) => {
                next
            }
            _ => *self.known.entry(seen).or_insert(next),
        };
        if place == next {
            self.forms.push(Form::Unknown);
            self.waiting.push_back((place, seen, path));
        }
        place
    }

    fn part(&mut self, path: &[Step], step: Step, names: Names) -> Part {
        self.room = self.room.saturating_sub(1);
        let path = [path, &[step]].concat();
        let names = names.iter().map(|it| (*it).to_owned()).collect();
        Part { names, form: self.place(self.see(&path), path) }
    }

    /// The names of each field or variant. serde lists aliases like further ones.
    fn grouped(&self, path: &[Step], names: Names) -> Vec<Names> {
        let meaning = |name| self.see(&[path, &[Step::Meaning(name)]].concat());
        let same =
            |one, other| matches!(meaning(one), it @ Seen::Meaning(_) if it == meaning(other));
        names.chunk_by(|one, other| same(*one, *other)).collect()
    }

    fn form(&mut self, seen: Seen, path: &[Step]) -> Form {
        match seen {
            Seen::Plain(name) => Form::Plain(name.to_owned()),
            Seen::Tuple(length) if length <= self.room && path.len() < DEPTH => {
                Form::Fields((0..length).map(|it| self.part(path, Step::Nth(it), &[])).collect())
            }
            _ if self.room == 0 || path.len() >= DEPTH => Form::Unknown,
            Seen::Unknown | Seen::Meaning(_) | Seen::Tuple(_) => Form::Unknown,
            Seen::Option => Form::Option(self.part(path, Step::Nth(0), &[]).form),
            Seen::List => Form::List(self.part(path, Step::Nth(0), &[]).form),
            Seen::Bytes => Form::List(self.place(Seen::Plain("u8"), Vec::new())),
            Seen::Map => Form::List(self.place(Seen::Tuple(2), path.to_vec())),
            Seen::Struct(_, names) | Seen::StructVariant(names) => {
                let all = self.grouped(path, names).into_iter();
                Form::Fields(all.map(|it| self.part(path, Step::Field(it[0]), it)).collect())
            }
            Seen::Enum(_, names) => {
                let all = self.grouped(path, names).into_iter().enumerate();
                Form::Variants(all.map(|(nth, it)| self.part(path, Step::Nth(nth), it)).collect())
            }
        }
    }
}
