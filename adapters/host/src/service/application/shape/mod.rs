//! The order and the types of fields and variants, on which postcard's encoding depends.
//!
//! Two shapes fit if neither misreads the bytes of the other. So a name may change, unless it was that of another place, and an enum may
//! have further variants at its end. What cannot be traced fits everything.

mod examples;
mod learner;
mod probe;
mod program;
mod reading;
mod samples;
#[cfg(test)]
pub(crate) mod tests;
mod trace;

pub(crate) use examples::{Examples, Sightings};
pub(crate) use learner::Learner;
pub use program::check_upgrade;
pub(crate) use program::{Interface, Program, Stored};

use crate::sorted::SortedSet;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The most pairs of forms that are compared, and the most characters of a path. One of the shapes may be a liar's.
const PAIRS: usize = 1 << 16;
const PATH: usize = 200;

/// The forms in a type, its own first. They refer to each other by their places. The default is unknown.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Shape(Vec<Form>);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum Form {
    Unknown,
    Plain(String),
    Option(usize),
    /// Also a set, and a map as a list of pairs.
    List(usize),
    /// A struct, a tuple or a unit.
    Fields(Vec<Part>),
    Variants(Vec<Part>),
}

/// A field or a variant.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Part {
    /// With its aliases. The element of a tuple has none.
    names: Vec<String>,
    form: usize,
}

impl Part {
    fn is(&self, other: &Self) -> bool {
        self.names.iter().any(|it| other.names.contains(it))
    }

    fn path(&self, outer: &str, nth: usize) -> String {
        let name = self.names.first().cloned().unwrap_or_else(|| nth.to_string());
        outer.chars().chain(['.']).chain(name.chars()).take(PATH).collect()
    }
}

impl Form {
    fn words(&self) -> &str {
        match self {
            Self::Unknown => "unknown",
            Self::Plain(name) => name,
            Self::Option(_) => "an option",
            Self::List(_) => "a collection",
            Self::Fields(all) if all.is_empty() => "empty",
            Self::Fields(_) => "a struct or a tuple",
            Self::Variants(_) => "an enum",
        }
    }

    /// Its only field, which has the same encoding.
    fn wrapped(&self) -> Option<&Part> {
        if let Self::Fields(all) = self { all.first().filter(|_| all.len() == 1) } else { None }
    }
}

impl Shape {
    fn at(&self, place: usize) -> &Form {
        self.0.get(place).unwrap_or(&Form::Unknown)
    }

    /// Whether an element of a tuple is unknown that a value of the one before it may show.
    fn has_gap(&self) -> bool {
        let is_hidden = |it: &Part| it.names.is_empty() && *self.at(it.form) == Form::Unknown;
        self.0.iter().any(|it| matches!(it, Form::Fields(all) if all.iter().skip(1).any(is_hidden)))
    }

    /// Compares this program's shape of the type `name` with another one. With `is_later`, it must have all variants of that.
    fn fits(&self, other: &Self, name: &str, is_later: bool) -> Result<(), String> {
        let (mut waiting, mut seen) = (VecDeque::from([(0, 0, name.to_owned())]), SortedSet::new());
        while let Some((own, its, path)) = waiting.pop_front() {
            let mut compare = |own, its, path| {
                if seen.len() < PAIRS && seen.insert((own, its)) {
                    waiting.push_back((own, its, path));
                }
            };
            let (here, there) = (self.at(own), other.at(its));
            // A struct that gets its second field keeps the name of the first.
            let is_same = matches!((here, there), (Form::Fields(a), Form::Fields(b)) if a.len() == b.len() || share_a_name(a, b));
            match (here, there, here.wrapped(), there.wrapped()) {
                (Form::Unknown, ..) | (_, Form::Unknown, ..) => {}
                (_, _, Some(inner), _) if !is_same => {
                    compare(inner.form, its, inner.path(&path, 0))
                }
                (_, _, _, Some(inner)) if !is_same => compare(own, inner.form, path),
                (Form::Plain(a), Form::Plain(b), ..) if a == b => {}
                (Form::Option(a), Form::Option(b), ..) | (Form::List(a), Form::List(b), ..) => {
                    compare(*a, *b, path)
                }
                (Form::Fields(a), Form::Fields(b), ..)
                | (Form::Variants(a), Form::Variants(b), ..) => {
                    let is_struct = matches!(here, Form::Fields(_));
                    check_places(&path, a, b)?;
                    if let Some(new) = a.get(b.len()).filter(|_| is_struct) {
                        return Err(format!(
                            "only this program has `{}`",
                            new.path(&path, b.len())
                        ));
                    }
                    if let Some(gone) = b.get(a.len()).filter(|_| is_struct || is_later) {
                        return Err(format!("this program lacks `{}`", gone.path(&path, a.len())));
                    }
                    for (nth, (a, b)) in a.iter().zip(b).enumerate() {
                        compare(a.form, b.form, a.path(&path, nth));
                    }
                }
                _ => {
                    return Err(format!(
                        "`{path}` is {} in this program, and {} there",
                        here.words(),
                        there.words()
                    ));
                }
            }
        }
        Ok(())
    }

    /// Whether both are enums with several variants, and no name in common.
    fn is_unrelated(&self, other: &Self) -> bool {
        matches!((self.at(0), other.at(0)), (Form::Variants(a), Form::Variants(b)) if a.len().max(b.len()) > 1 && !share_a_name(a, b))
    }
}

fn share_a_name(own: &[Part], others: &[Part]) -> bool {
    own.iter().any(|own| others.iter().any(|it| it.is(own)))
}

/// Requires that no name has moved.
fn check_places(path: &str, own: &[Part], others: &[Part]) -> Result<(), String> {
    for (nth, part) in own.iter().enumerate() {
        if !others.get(nth).is_some_and(|it| it.is(part))
            && let Some(former) = others.iter().position(|it| it.is(part))
        {
            let (name, here, there) = (part.path(path, nth), nth + 1, former + 1);
            let instead = own
                .get(former)
                .map(|it| format!(", where this program has `{}`", it.path(path, former)));
            return Err(format!(
                "`{name}` has place {here} in this program, and place {there} there{}",
                instead.unwrap_or_default()
            ));
        }
    }
    Ok(())
}
