//! What the figures of nodes say about the rules number of their group.

use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// What one node says.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct Rules {
    /// The number of its state.
    rules: u64,
    /// The highest number to which it agrees.
    knows_rules: u64,
    /// The members that did not agree to a higher number when it last asked.
    rules_held_by: BTreeSet<u64>,
}

impl Rules {
    /// A node without these figures runs version 0.1.0, or its group keeps only a lease table. Both have rules 1.
    pub(crate) fn of(figures: &BTreeMap<String, u64>) -> Self {
        let number = |name| figures.get(name).copied().unwrap_or(1);
        let held_by = |name: &String| name.strip_prefix("rules_held_by_")?.parse().ok();
        Self {
            rules: number("rules"),
            knows_rules: number("rules_known"),
            rules_held_by: figures.keys().filter_map(held_by).collect(),
        }
    }

    /// The same, with other numbers for the members.
    pub(crate) fn renumbered(self, number: impl Fn(u64) -> u64) -> Self {
        Self { rules_held_by: self.rules_held_by.into_iter().map(number).collect(), ..self }
    }
}

/// The highest number that a node has, and the members that hold it back. `noun` is what the table calls a member.
pub(crate) fn summary(said: impl Iterator<Item = Rules> + Clone, noun: &str) -> String {
    let rules = said.clone().map(|it| it.rules).max().unwrap_or(1);
    let held_by = said.filter(|it| it.rules == rules).flat_map(|it| it.rules_held_by);
    let held_by: Vec<_> = held_by.collect::<BTreeSet<_>>().iter().map(u64::to_string).collect();
    match held_by.len() {
        0 => format!("rules {rules}"),
        count => format!(
            "rules {rules}, held back by {noun}{} {} (an older program, --keep-rules, or no answer)",
            if count == 1 { "" } else { "s" },
            held_by.join(", ")
        ),
    }
}
