//! Keeps the counters of `/metrics` from falling.
//!
//! A node's own counts fall while its process runs: a hybrid node recovers itself when the members change, and a sum over the groups of a
//! cluster loses those that move away. Prometheus takes each fall for a restart, and would count all that is left of a sum a second time.
//! So a counter shows the sum of its rises. What happens between the two looks around a fall is not counted.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
struct Counter {
    /// What the node has last said.
    said: u64,
    shown: u64,
}

/// The counters of one node, by the names of their figures.
#[derive(Debug, Default)]
pub(crate) struct Counters(BTreeMap<String, Counter>);

impl Counters {
    /// Replaces each count with the sum of its rises. `metric_of` names the metric of a figure that is a count. The figures of one metric
    /// rise only together, so the buckets of a histogram stay in order.
    pub(crate) fn follow(
        &mut self,
        figures: &mut BTreeMap<String, u64>,
        metric_of: fn(&str) -> Option<&str>,
    ) {
        let fallen = figures
            .iter()
            .filter(|(name, value)| self.0.get(*name).is_some_and(|it| **value < it.said));
        let fallen =
            BTreeSet::from_iter(fallen.filter_map(|it| metric_of(it.0).map(str::to_owned)));
        for (name, value) in figures {
            let Some(metric) = metric_of(name) else { continue };
            let counter = self.0.entry(name.clone()).or_default();
            if !fallen.contains(metric) {
                counter.shown = counter.shown.saturating_add(value.saturating_sub(counter.said));
            }
            counter.said = std::mem::replace(value, counter.shown);
        }
    }
}
