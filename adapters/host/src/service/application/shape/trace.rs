//! Finds the [`Shape`] of a type, the outer parts first.
//!
//! serde-reflection cannot do this: it must be told each nested enum, and gives up at the first part that it cannot trace.

use super::probe::{Filler, Names, Probe, Seen, Step};
use super::samples::{self, FILLERS};
use super::{Examples, Form, Part, Shape};
use crate::sorted::SortedMap;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::panic::catch_unwind;

/// What lies deeper in a type is unknown.
const DEPTH: usize = 32;
/// For how many parts of a type the tracer looks for a value.
const SAMPLES: usize = 1 << 12;

struct Tracer<'a> {
    ask: fn(Probe<'_>) -> Option<Seen>,
    forms: Vec<Form>,
    /// The places of the forms that are the same wherever they occur.
    known: SortedMap<Seen, usize>,
    waiting: VecDeque<(usize, Seen, Vec<Step>)>,
    /// How many more parts are traced.
    room: usize,
    /// The encoding of a value of the part at each path, if one was found.
    samples: SortedMap<Vec<Step>, Option<Vec<u8>>>,
    /// The structs and enums of which a value is being made. One may contain itself.
    making: Vec<Seen>,
    examples: &'a mut Examples,
}

impl Shape {
    /// The shape of a type. Beyond about so many parts, the inner ones are unknown.
    pub(crate) fn of<T: DeserializeOwned>(parts: usize) -> Self {
        Self::with::<T>(parts, &mut Examples::default())
    }

    /// The same, with what lies behind the types that take one of these examples.
    pub(crate) fn with<T: DeserializeOwned>(parts: usize, examples: &mut Examples) -> Self {
        Self::traced(|probe| T::deserialize(probe).err(), parts, examples)
    }

    fn traced(ask: fn(Probe<'_>) -> Option<Seen>, room: usize, examples: &mut Examples) -> Self {
        let mut it = Tracer {
            ask,
            forms: Vec::new(),
            known: SortedMap::new(),
            waiting: VecDeque::new(),
            room,
            samples: SortedMap::new(),
            making: Vec::new(),
            examples,
        };
        let whole = it.see(&[]);
        it.place(whole, Vec::new());
        while let Some((place, seen, path)) = it.waiting.pop_front() {
            it.forms[place] = it.form(seen, &path);
        }
        Self(it.forms)
    }
}

impl Tracer<'_> {
    fn see(&mut self, path: &[Step]) -> Seen {
        let seen = FILLERS.into_iter().find_map(|it| self.probe(path, Filler::Same(it), None));
        seen.or_else(|| {
            let before = self.elements_before(path);
            self.probe(path, Filler::Own(&before), None)
        })
        .unwrap_or(Seen::Unknown)
    }

    fn probe(&self, path: &[Step], filler: Filler<'_>, trial: Option<&[u8]>) -> Option<Seen> {
        let ask = self.ask;
        // A type may panic at a filler.
        let seen = catch_unwind(|| ask(Probe { path, filler, trial, wrappers: 4 * DEPTH }));
        seen.ok()?.filter(|it| *it != Seen::Unknown)
    }

    /// For each step of a path, values of the elements before it, as far as some are found.
    fn elements_before(&mut self, path: &[Step]) -> Vec<Vec<Vec<u8>>> {
        let before = |(depth, step): (usize, &Step)| {
            let count = if let Step::Nth(nth) = step { *nth } else { 0 };
            (0..count).map_while(|it| self.sample(&path[..depth], Step::Nth(it))).collect()
        };
        path.iter().enumerate().map(before).collect()
    }

    /// The encoding of a value that a part accepts.
    fn sample(&mut self, outer: &[Step], step: Step) -> Option<Vec<u8>> {
        let path = [outer, &[step]].concat();
        if let Some(known) = self.samples.get(&path) {
            return known.clone();
        }
        if self.samples.len() >= SAMPLES || path.len() > DEPTH {
            return None;
        }
        let before = self.elements_before(&path);
        let taken = |tracer: &Self, bytes: &[u8]| match tracer.probe(
            &path,
            Filler::Own(&before),
            Some(bytes),
        )? {
            Seen::Taken(length) => bytes.get(..length).map(<[u8]>::to_vec),
            _ => None,
        };
        let sample = FILLERS.into_iter().find_map(|it| taken(self, it)).or_else(|| {
            let seen = self.see(&path);
            let made = self.made(seen, &path);
            made.iter().chain(&samples::usual(seen)).find_map(|it| taken(self, it))
        });
        let sample = sample.or_else(|| {
            let example = self.examples.offered.iter().find_map(|it| taken(self, it))?;
            self.examples.used.insert(example.clone());
            Some(example)
        });
        self.samples.insert(path, sample.clone());
        sample
    }

    /// Encodings that consist of samples of the parts of what was seen at a path.
    fn made(&mut self, seen: Seen, path: &[Step]) -> Vec<Vec<u8>> {
        if matches!(seen, Seen::Struct(..) | Seen::Enum(..)) && self.making.contains(&seen) {
            return Vec::new();
        }
        self.making.push(seen);
        let made = match seen {
            Seen::List | Seen::Map => {
                let parts = if seen == Seen::Map { 2 } else { 1 };
                let item = self.fields(Seen::Tuple(parts), path);
                item.map(|it| samples::lists_of(&it)).unwrap_or_default()
            }
            Seen::Enum(_, names) => (0..self.grouped(path, names).len())
                .filter_map(|it| self.variant(path, it))
                .collect(),
            _ => Vec::from_iter(self.fields(seen, path)),
        };
        self.making.pop();
        made
    }

    /// A sample of each field of a struct or a tuple.
    fn fields(&mut self, seen: Seen, path: &[Step]) -> Option<Vec<u8>> {
        let steps: Vec<_> = match seen {
            Seen::Tuple(length) if length <= SAMPLES => (0..length).map(Step::Nth).collect(),
            Seen::Struct(_, names) | Seen::StructVariant(names) => {
                self.grouped(path, names).into_iter().map(|it| Step::Field(it[0])).collect()
            }
            _ => return None,
        };
        let all: Option<Vec<_>> = steps.into_iter().map(|it| self.sample(path, it)).collect();
        all.map(|it| it.concat())
    }

    fn variant(&mut self, outer: &[Step], nth: usize) -> Option<Vec<u8>> {
        // Only the content of a newtype variant can be tried alone.
        let content = self.sample(outer, Step::Variant(nth)).or_else(|| {
            let path = [outer, &[Step::Variant(nth)]].concat();
            match self.see(&path) {
                seen @ (Seen::Tuple(_) | Seen::StructVariant(_)) => self.fields(seen, &path),
                _ => None,
            }
        });
        content.map(|it| samples::variant(nth, &it))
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
        let seen = self.see(&path);
        Part { names, form: self.place(seen, path) }
    }

    /// The names of each field or variant. serde lists aliases like further ones.
    fn grouped(&mut self, path: &[Step], names: Names) -> Vec<Names> {
        let mut meaning = |name| self.see(&[path, &[Step::Meaning(name)]].concat());
        let mut same =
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
            Seen::Unknown | Seen::Meaning(_) | Seen::Taken(_) | Seen::Tuple(_) => Form::Unknown,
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
                Form::Variants(
                    all.map(|(nth, it)| self.part(path, Step::Variant(nth), it)).collect(),
                )
            }
        }
    }
}
