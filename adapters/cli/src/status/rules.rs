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
    /// The same for an application that declares versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    application_version: Option<u64>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    application_version_held_by: BTreeSet<u64>,
}

impl Rules {
    /// A node without these figures runs version 0.1.0, or its group keeps only a lease table. Both have rules 1.
    pub(crate) fn of(figures: &BTreeMap<String, u64>) -> Self {
        let number = |name| figures.get(name).copied().unwrap_or(1);
        let held_by =
            |front| figures.keys().filter_map(|it| it.strip_prefix(front)?.parse().ok()).collect();
        Self {
            rules: number("rules"),
            knows_rules: number("rules_known"),
            rules_held_by: held_by("rules_held_by_"),
            application_version: figures.get("application_version").copied(),
            application_version_held_by: held_by("application_version_held_by_"),
        }
    }

    /// The same, with other numbers for the members.
    pub(crate) fn renumbered(self, number: impl Fn(u64) -> u64) -> Self {
        let [rules_held_by, application_version_held_by] =
            [self.rules_held_by, self.application_version_held_by]
                .map(|it| it.into_iter().map(&number).collect());
        Self { rules_held_by, application_version_held_by, ..self }
    }
}

/// The highest number that a node has, and the members that hold it back. `noun` is what the table calls a member.
pub(crate) fn summary(said: impl Iterator<Item = Rules> + Clone, noun: &str) -> String {
    let rules = highest("rules", said.clone().map(|it| (it.rules, it.rules_held_by)), noun);
    let versions =
        said.filter_map(|it| Some((it.application_version?, it.application_version_held_by)));
    match versions.clone().next() {
        Some(_) => format!("{rules}; {}", highest("application version", versions, noun)),
        None => rules,
    }
}

fn highest(
    what: &str,
    said: impl Iterator<Item = (u64, BTreeSet<u64>)> + Clone,
    noun: &str,
) -> String {
    let number = said.clone().map(|it| it.0).max().unwrap_or(1);
    let held_by = said.filter(|it| it.0 == number).flat_map(|it| it.1);
    let held_by: Vec<_> = held_by.collect::<BTreeSet<_>>().iter().map(u64::to_string).collect();
    match held_by.len() {
        0 => format!("{what} {number}"),
        count => format!(
            "{what} {number}, held back by {noun}{} {} (an older program, --keep-rules, or no answer)",
            if count == 1 { "" } else { "s" },
            held_by.join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_names_who_holds_a_version_back() {
        let newer =
            [("rules", 7), ("application_version", 1), ("application_version_held_by_3", 1)];
        let said = [&newer[..], &newer[..1]]
            .map(|it| Rules::of(&it.iter().map(|it| (it.0.to_owned(), it.1)).collect()));
        assert!(
            summary(said.into_iter(), "node")
                .starts_with("rules 7; application version 1, held back by node 3 ")
        );
    }
}
