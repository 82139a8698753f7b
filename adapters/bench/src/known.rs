//! A file with the known figures, so that a change that makes one worse is noticed.

use crate::row::{Better, Row};
use crate::targets;
use std::collections::BTreeMap;
use std::fs;

/// How much worse a figure may be than the known one. Another version of the compiler changes that much.
const MARGIN: f64 = 1.05;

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

    /// Why a row is worse than it is known to be.
    pub(crate) fn objection(&self, row: &Row) -> Option<String> {
        let name = name(row);
        match self.0.get(&name) {
            _ if !row.is_gate => None,
            None => Some(format!("{name}: no figure is known; record one")),
            Some(known) if row.better == Better::Less && row.ours <= MARGIN * known => None,
            Some(known) if row.better == Better::More && MARGIN * row.ours >= *known => None,
            Some(known) => Some(format!("{name}: {}, and {known} is known", row.ours)),
        }
    }
}
