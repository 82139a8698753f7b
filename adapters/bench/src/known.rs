//! A file with the known figures, so that a change that makes one worse is noticed.

use crate::row::Row;
use crate::targets;
use std::collections::BTreeMap;
use std::fs;

/// The file of the repository.
pub(crate) const USUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/known.txt");

/// The known figures by the names of their rows.
#[derive(Default)]
pub(crate) struct Known(BTreeMap<String, f64>);

fn name(row: &Row) -> String {
    format!("{} | {} | {}", row.id, row.shape, row.metric)
}

impl Known {
    /// Reads a file. Each line has the name of a row and its figure.
    pub(crate) fn read(path: &str) -> Result<Self, String> {
        let text = fs::read_to_string(path).map_err(|error| format!("{path}: {error}"))?;
        let figure = |line: &str| {
            let (name, figure) = line.rsplit_once(" | ")?;
            let (target, rest) = name.split_once(" | ")?;
            let target = targets::find(target).map_or(target, |it| it.id);
            Some((format!("{target} | {rest}"), figure.parse().ok()?))
        };
        let read = |line: &str| figure(line).ok_or(format!("{path}: not a figure: {line}"));
        text.lines().map(read).collect::<Result<_, _>>().map(Self)
    }

    /// Adds the figure of a row that is the same in every run.
    pub(crate) fn add(&mut self, row: &Row) {
        if row.is_gate {
            self.0.insert(name(row), row.ours);
        }
    }

    pub(crate) fn write(&self, path: &str) -> Result<(), String> {
        let lines = self.0.iter().map(|(name, figure)| format!("{name} | {figure:.4}\n"));
        fs::write(path, lines.collect::<String>()).map_err(|error| format!("{path}: {error}"))
    }

    /// The row with its known figure.
    pub(crate) fn complete(&self, row: Row) -> Row {
        Row { known: self.0.get(&name(&row)).copied().filter(|_| row.is_gate), ..row }
    }
}

/// Why a [complete](Known::complete) row fails the run.
pub(crate) fn objection(row: &Row) -> Option<String> {
    match row.known {
        _ if !row.is_gate || row.holds() == Some(true) => None,
        None => Some(format!("{}: no figure is known; record one", name(row))),
        Some(known) => Some(format!("{}: {}, and {known} is known", name(row), row.ours)),
    }
}
