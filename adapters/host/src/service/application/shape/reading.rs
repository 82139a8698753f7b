//! Compares what a value writes with what its type reads.

use super::program::STORED;
use super::{Examples, Form, Part, Shape};
use crate::service::outline::{self, Name, Owner, Sight, Watcher};
use crate::sorted::SortedMap;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;

/// The place of no form.
const UNKNOWN: usize = usize::MAX;

/// The likeliest cause is first. One fault can look like several of the later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Renumbered,
    LeftOut,
    NotWritten,
    NotRead,
    OtherType,
    Untraced,
}

/// A struct, a variant, or a field of one.
#[derive(Clone, Copy, Default)]
struct Site {
    of: Owner,
    field: Option<Name>,
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.of.name.is_empty() {
            return f.write_str("the value");
        }
        write!(f, "`{}", self.of.name)?;
        self.of.variant.iter().try_for_each(|it| write!(f, "::{it}"))?;
        self.field.iter().try_for_each(|it| write!(f, ".{it}"))?;
        f.write_str("`")
    }
}

#[derive(Clone, Copy)]
struct Place {
    form: usize,
    /// The innermost part that has a name.
    site: Site,
}

struct Reading<'a> {
    shape: &'a Shape,
    /// The first fault of each kind in each type. They are sorted, so members whose `HashMap`s have different orders name the same one.
    faults: SortedMap<(Cause, Owner), String>,
}

impl Shape {
    /// Why the type may read a part of this value as something else, and what to do. `None` if it reads each part where that is written.
    #[cold]
    pub(crate) fn misreading<T: Serialize + DeserializeOwned>(value: &T) -> Option<String> {
        let shape = Self::with::<T>(STORED, &mut Examples::of(value));
        let mut reading = Reading { shape: &shape, faults: SortedMap::new() };
        let shown = outline::show(value, &mut reading, Place { form: 0, site: Site::default() });
        let fault = reading.faults.values().next().cloned();
        fault.or(shown.err().map(|it| it.to_string()))
    }
}

/// `rename_all` may give a name another case in one direction.
fn position_of(name: Name, all: &[Part]) -> Option<usize> {
    let letters = |it: &str| it.replace(['_', '-'], "").to_lowercase();
    let exact = all.iter().position(|part| part.names.iter().any(|it| it == name));
    exact.or_else(|| {
        all.iter().position(|part| part.names.iter().any(|it| letters(it) == letters(name)))
    })
}

/// The name of a field or a variant, or else its number.
fn name_of(nth: usize, all: &[Part]) -> String {
    all.get(nth).and_then(|it| it.names.first().cloned()).unwrap_or_else(|| nth.to_string())
}

fn form_of(nth: usize, all: &[Part]) -> usize {
    all.get(nth).map_or(UNKNOWN, |it| it.form)
}

impl Reading<'_> {
    fn note(&mut self, cause: Cause, site: Site, words: impl FnOnce() -> String) {
        self.faults.entry((cause, site.of)).or_insert_with(words);
    }

    fn note_not_read(&mut self, site: Site) {
        self.note(Cause::NotRead, site, || {
            format!("{site} is written, and not all of it is read; replace `skip_deserializing` by `skip`, or remove it")
        });
    }

    fn note_not_written(&mut self, site: Site, nth: usize, all: &[Part]) {
        let site = Site { field: None, ..site };
        self.note(Cause::NotWritten, site, || {
            format!(
                "the field `{}` of {site} is read, and not written; remove `skip_serializing_if`, and replace `skip_serializing` by `skip`",
                name_of(nth, all)
            )
        });
    }

    /// Returns the form of the content.
    fn variant(&mut self, site: Site, number: usize, all: &[Part]) -> usize {
        let Some(read_at) = site.of.variant.and_then(|it| position_of(it, all)) else {
            self.note_not_read(site);
            return UNKNOWN;
        };
        if read_at != number {
            self.note(Cause::Renumbered, site, || {
                let other = all.get(number).map(|_| format!("`{}`", name_of(number, all)));
                format!(
                    "{site} is written with a number that is read as {}; move each variant with `#[serde(skip)]` or `skip_deserializing` \
                     to the end of `{}`",
                    other.as_deref().unwrap_or("no variant"),
                    site.of.name
                )
            });
        }
        form_of(read_at, all)
    }

    /// Returns the form of the field.
    fn field(&mut self, site: Site, nth: usize, name: Option<Name>, all: &[Part]) -> usize {
        let by_place = (nth < all.len()).then_some(nth);
        let read_at = name.map_or(by_place, |it| position_of(it, all));
        match read_at {
            Some(it) if it == nth => {}
            Some(it) if it > nth => self.note_not_written(site, nth, all),
            _ => self.note_not_read(site),
        }
        read_at.map_or(UNKNOWN, |it| form_of(it, all))
    }
}

impl Watcher for Reading<'_> {
    type Place = Place;

    fn see(&mut self, at: Place, sight: Sight) -> Place {
        let site = match sight {
            Sight::Field { of, .. } | Sight::End { of, .. } if of.name.is_empty() => at.site,
            Sight::Variant { of, .. } | Sight::End { of, .. } => Site { of, field: None },
            Sight::Field { of, name, .. } => Site { of, field: name },
            Sight::Skipped { of, name, .. } => Site { of, field: Some(name) },
            _ => at.site,
        };
        let shape = self.shape;
        let form = match (sight, shape.at(at.form)) {
            (Sight::Skipped { name, .. }, read) => {
                if !matches!(read, Form::Fields(all) if position_of(name, all).is_none()) {
                    self.note(Cause::LeftOut, site, || {
                        format!("{site} is left out, and the encoding has no field names; remove `skip_serializing_if`")
                    });
                }
                UNKNOWN
            }
            (_, Form::Unknown) => {
                self.note(Cause::Untraced, at.site, || {
                    format!(
                        "the fault may be in {}; use no type that needs names or tags in its encoding, such as `serde_json::Value`, \
                         `flatten`, `untagged` or `tag`, and put each variant with `#[serde(skip)]` last",
                        at.site
                    )
                });
                UNKNOWN
            }
            (Sight::Plain { kind, .. }, Form::Plain(read)) if kind == read => UNKNOWN,
            (Sight::Bytes { .. }, Form::List(item)) if shape.at(*item).words() == "u8" => UNKNOWN,
            (Sight::Option { .. }, Form::Option(inner)) | (Sight::List, Form::List(inner)) => {
                *inner
            }
            (Sight::Variant { number, .. }, Form::Variants(all)) => {
                self.variant(site, number as usize, all)
            }
            (Sight::Field { nth, name, .. }, Form::Fields(all)) => self.field(site, nth, name, all),
            (Sight::End { fields, .. }, Form::Fields(all)) => {
                if fields < all.len() {
                    self.note_not_written(site, fields, all);
                }
                UNKNOWN
            }
            (_, read) => {
                self.note(Cause::OtherType, at.site, || {
                    format!(
                        "a part of {} is read as {}, and written as something else; let `Serialize` and `Deserialize` use the same form",
                        at.site,
                        read.words()
                    )
                });
                UNKNOWN
            }
        };
        Place { form, site }
    }
}
