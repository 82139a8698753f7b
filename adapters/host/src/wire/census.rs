//! How the groups of a cluster stand. The log, the metrics, the page and the commands all judge a group by this one description.
//!
//! Every node knows where all groups are placed, so it also names a group whose replicas are all down.
//!
//! The answer to [`CENSUS`] begins with the line `crash|liars ME NODE...`. Each further line has a group,
//! and for each replica the position of its node in that list with one letter: `7 0L1r4d`.

use crate::sorted::SortedMap;
use quorate::quorum::{correct, majority};
use serde::Serialize;
use std::fmt::{self, Display, Write as _};

/// The number of the request for a census.
pub const CENSUS: u64 = super::diagnostics::CENSUS;

/// How many ranges of groups a line names, and how many lines a [summary](Census::complaints) has.
const RANGES: usize = 12;
const LINES: usize = 8;

/// What a replica does.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Presence {
    /// Its node answers.
    Runs,
    /// It leads.
    Leads,
    /// It has known no leader for several seconds.
    Waits,
    /// It is not a voter yet.
    Joins,
    /// Its node does not answer.
    Down,
    /// Its node has lost the data.
    Lost,
    /// It is proved to lie.
    Lies,
}

const LETTERS: [(char, Presence); 7] = [
    ('r', Presence::Runs),
    ('L', Presence::Leads),
    ('w', Presence::Waits),
    ('j', Presence::Joins),
    ('d', Presence::Down),
    ('x', Presence::Lost),
    ('b', Presence::Lies),
];

/// How a group stands, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Condition {
    /// Too few voters run.
    NoQuorum,
    /// Enough voters run, and none is known to lead.
    NoLeader,
    /// A member is proved to lie.
    Liar,
    /// The group works, and tolerates fewer faults than it should.
    TooFewReplicas,
    /// A replica is being added.
    Moving,
    /// Nothing is wrong.
    Well,
}

/// One group.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct GroupHealth {
    /// Its number. Group 0 is the directory.
    pub group: u64,
    /// How it stands.
    pub condition: Condition,
    /// The nodes whose replicas do not take part.
    pub lacks: Vec<u64>,
    /// Each replica, with its node.
    pub replicas: Vec<(u64, Presence)>,
}

impl GroupHealth {
    fn judge(group: u64, replicas: Vec<(u64, Presence)>, has_liars: bool) -> Self {
        use Presence::{Down, Joins, Leads, Lies, Lost, Waits};
        let count = |any: &[Presence]| replicas.iter().filter(|it| any.contains(&it.1)).count();
        let (voters, is_led) = (replicas.len() - count(&[Joins]), count(&[Leads]) > 0);
        let needed = if has_liars { correct(voters) } else { majority::size(voters) };
        let is_absent = |it| matches!(it, Down | Lost) || (it == Waits && is_led);
        let mut lacks = Vec::from_iter(replicas.iter().filter(|it| is_absent(it.1)).map(|it| it.0));
        lacks.sort_unstable();
        let conditions = [
            (voters - count(&[Down, Lost]) < needed, Condition::NoQuorum),
            (!is_led && count(&[Waits]) > 0, Condition::NoLeader),
            (count(&[Lies]) > 0, Condition::Liar),
            (!lacks.is_empty(), Condition::TooFewReplicas),
            (voters < replicas.len(), Condition::Moving),
        ];
        let condition = conditions.iter().find(|it| it.0).map_or(Condition::Well, |it| it.1);
        Self { group, condition, lacks, replicas }
    }

    /// What is wrong, in words that follow "has".
    fn complaint(&self) -> Option<String> {
        let those = |wanted| nodes(self.replicas.iter().filter(|it| it.1 == wanted).map(|it| it.0));
        let lacks = || nodes(self.lacks.iter().copied());
        Some(match self.condition {
            Condition::NoQuorum => format!("no quorum without {}", lacks()),
            Condition::NoLeader => format!("no leader that is known to {}", those(Presence::Waits)),
            Condition::Liar => format!("proof of a lie by {}", those(Presence::Lies)),
            Condition::TooFewReplicas => format!("too few replicas without {}", lacks()),
            Condition::Moving | Condition::Well => return None,
        })
    }
}

/// All groups of a cluster, as one node sees them, or as several do together.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Census {
    pub(crate) by: u64,
    has_liars: bool,
    /// The nodes.
    pub nodes: Vec<u64>,
    /// The groups, in the order of their numbers.
    pub groups: Vec<GroupHealth>,
}

impl Census {
    pub(crate) const fn new(by: u64, has_liars: bool, nodes: Vec<u64>) -> Self {
        Self { by, has_liars, nodes, groups: Vec::new() }
    }

    /// Adds a group with a higher number than all before.
    pub(crate) fn add(&mut self, group: u64, replicas: Vec<(u64, Presence)>) {
        for (node, _) in &replicas {
            if !self.nodes.contains(node) {
                self.nodes.push(*node);
            }
        }
        self.groups.push(GroupHealth::judge(group, replicas, self.has_liars));
    }

    /// Reads the answer of a node.
    #[must_use]
    pub fn read(text: &str) -> Option<Self> {
        let mut lines = text.lines().map(|it| it.split(' '));
        let mut head = lines.next()?;
        let (has_liars, by) = (head.next()? == "liars", head.next()?.parse().ok()?);
        let nodes = head.take(u8::MAX.into()).map(|it| it.parse().ok()).collect::<Option<_>>()?;
        let mut it = Self::new(by, has_liars, nodes);
        for mut words in lines {
            let group = words.next()?.parse().ok()?;
            let replicas = words.next()?.split_inclusive(char::is_alphabetic).map(|word| {
                let (at, presence) =
                    LETTERS.iter().find_map(|it| Some((word.strip_suffix(it.0)?, it.1)))?;
                Some((*it.nodes.get(at.parse::<usize>().ok()?)?, presence))
            });
            let replicas = replicas.take(u8::MAX.into()).collect::<Option<_>>()?;
            it.add(group, replicas);
        }
        Some(it)
    }

    /// What several nodes say together. The one in the middle says which replicas run, so neither a node that is cut off nor a liar
    /// decides that. Each node adds what its own replicas do, and whom they accuse.
    #[must_use]
    pub fn merge<'a>(all: impl IntoIterator<Item = &'a Self>) -> Option<Self> {
        let mut all = Vec::from_iter(all);
        let is_there = |it: &&(u64, Presence)| !matches!(it.1, Presence::Down | Presence::Lost);
        all.sort_by_cached_key(|it| {
            it.groups.iter().flat_map(|it| &it.replicas).filter(is_there).count()
        });
        let middle = all.get(all.len() / 2)?;
        let mut merged = Self::new(middle.by, middle.has_liars, middle.nodes.clone());
        for GroupHealth { group, replicas, .. } in &middle.groups {
            let mut replicas = replicas.clone();
            for (by, said) in all.iter().filter_map(|it| Some((it.by, it.group(*group)?))) {
                for (own, said) in
                    replicas.iter_mut().zip(&said.replicas).filter(|it| it.0.0 == it.1.0)
                {
                    if is_there(&&*own)
                        && (said.1 == Presence::Lies || *own == (by, Presence::Runs))
                    {
                        *own = *said;
                    }
                }
            }
            merged.add(*group, replicas);
        }
        Some(merged)
    }

    /// A group that none of these nodes leads, and another of its voters, which they find running.
    pub(crate) fn led_elsewhere(all: &[Self]) -> Option<(u64, u64)> {
        let merged = Self::merge(all)?;
        let leads = |it: &GroupHealth| it.replicas.iter().any(|it| it.1 == Presence::Leads);
        let is_led = |group| all.iter().filter_map(|it| it.group(group)).any(leads);
        let is_other = |it: &&(u64, Presence)| {
            it.1 == Presence::Runs && all.iter().all(|said| said.by != it.0)
        };
        let mut rest = merged
            .groups
            .iter()
            .filter(|it| it.condition != Condition::NoQuorum && !is_led(it.group));
        rest.find_map(|it| Some((it.group, it.replicas.iter().find(is_other)?.0)))
    }

    /// The group with this number.
    #[must_use]
    pub fn group(&self, number: u64) -> Option<&GroupHealth> {
        self.groups.get(self.groups.binary_search_by_key(&number, |it| it.group).ok()?)
    }

    /// The groups in a condition.
    pub fn those(&self, condition: Condition) -> impl Iterator<Item = &GroupHealth> {
        self.groups.iter().filter(move |it| it.condition == condition)
    }

    /// A few lines that name the sick groups and the nodes that they lack, the worst first. None if all are well.
    #[must_use]
    pub fn complaints(&self) -> Vec<String> {
        let mut alike = SortedMap::<_, Vec<u64>>::new();
        for it in &self.groups {
            if let Some(what) = it.complaint() {
                alike.entry((it.condition, what)).or_default().push(it.group);
            }
        }
        let line = |((_, what), groups): (&(_, String), &Vec<u64>)| match groups[..] {
            [0] => format!("the directory (group 0) has {what}"),
            [group] => format!("group {group} has {what}"),
            _ => format!("groups {} have {what}", ranges(groups)),
        };
        let mut lines = Vec::from_iter(alike.iter().take(LINES).map(line));
        let rest: usize = alike.values().skip(LINES).map(Vec::len).sum();
        lines.extend((rest > 0).then(|| {
            format!("further sick groups: {rest}; `quorate group list --json` shows each")
        }));
        lines
    }
}

impl Display for Census {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.has_liars { "liars" } else { "crash" }, self.by)?;
        self.nodes.iter().try_for_each(|it| write!(f, " {it}"))?;
        for it in &self.groups {
            write!(f, "\n{} ", it.group)?;
            for (node, presence) in &it.replicas {
                write!(f, "{}", self.nodes.iter().take_while(|it| *it != node).count())?;
                LETTERS
                    .iter()
                    .filter(|it| it.1 == *presence)
                    .try_for_each(|it| f.write_char(it.0))?;
            }
        }
        Ok(())
    }
}

fn nodes(all: impl Iterator<Item = u64>) -> String {
    let all = Vec::from_iter(all.map(|it| it.to_string()));
    format!("node{} {}", if all.len() == 1 { "" } else { "s" }, all.join(", "))
}

/// Rising numbers, such as `1, 2, 5-90 and 7 more`. Short runs are written out, so that a search for a number finds them.
fn ranges(numbers: &[u64]) -> String {
    let runs = numbers.chunk_by(|one, next| one.checked_add(1) == Some(*next));
    let mut runs = runs.flat_map(|it| it.chunks(if numbers.len() > RANGES { it.len() } else { 1 }));
    let word = |run: &[u64]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run.iter().map(u64::to_string).collect(),
    };
    let named = Vec::from_iter(runs.by_ref().take(RANGES).map(word)).join(", ");
    match runs.map(<[u64]>::len).sum() {
        0_usize => named,
        rest => format!("{named} and {rest} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(texts: &[&str]) -> Vec<String> {
        let all = Vec::from_iter(texts.iter().map(|it| Census::read(it).unwrap()));
        assert_eq!(Vec::from_iter(all.iter().map(Census::to_string)), texts);
        Census::merge(&all).unwrap().complaints()
    }

    #[test]
    fn sick_groups_are_named_with_the_nodes_that_they_lack_and_the_worst_comes_first() {
        let said = complaints(&["crash 1 1 2 40 50\n0 0L1r2d\n5 0w1r\n7 0w2d3d\n8 2d3x1j\n9 0L1j"]);
        let expected = [
            "groups 7, 8 have no quorum without nodes 40, 50",
            "group 5 has no leader that is known to node 1",
            "the directory (group 0) has too few replicas without node 40",
        ];
        assert_eq!(said, expected);
        let of_five = complaints(&["liars 1 1 2 3 4 5\n7 0r1r2r3d4d"]);
        assert_eq!(of_five, ["group 7 has no quorum without nodes 4, 5"]);
    }

    #[test]
    fn one_node_can_neither_hide_nor_invent_an_outage() {
        for odd in ["crash 3 1 2 3\n7 0d1d2w", "crash 3 1 2 3\n7 0r1r2L", "crash 3"] {
            let said = complaints(&[odd, "crash 1 1 2 3\n7 0L1r2d", "crash 2 1 2 3\n7 0r1r2d"]);
            assert_eq!(said, ["group 7 has too few replicas without node 3"]);
        }
        for wrong in ["", "crash", "crash 1 1\n7 1r", "crash 1 1\n7 0é", "crash 1 1\n7"] {
            assert_eq!(Census::read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn the_lines_stay_few_and_short() {
        let mut census = Census::default();
        (1..16_384).for_each(|it| census.add(it, vec![(it % 64, Presence::Down)]));
        let lines = census.complaints();
        assert!(lines.len() == LINES + 1 && lines.iter().all(|it| it.len() < 160), "{lines:#?}");
    }
}
