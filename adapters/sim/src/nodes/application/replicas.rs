//! Compares what the nodes apply.

use super::watched::{Applied, notes};
use crate::nodes::deployment::{Deployment, self_name};
use crate::swarm::oracle::{Verdict, ensure};
use quorate::Position;
use quorate::id::EntryId;
use quorate_host::service::application::Class;
use quorate_host::sorted::{SortedMap, SortedSet};

/// What the correct nodes have applied. A script limits the number of steps.
#[derive(Default)]
pub(in crate::nodes) struct Replicas {
    /// Where the command of each step was first applied, and by which node.
    places: SortedMap<u32, (Position, usize)>,
    /// A hash of the state after each step. A council applies a batch of commands at one entry.
    states: SortedMap<(EntryId, u32), u64>,
    /// For each node that has applied a probe: the changes without a quorum that it had at its last one.
    pub(super) probed: SortedMap<usize, SortedSet<u32>>,
}

impl Replicas {
    /// What has become of the command of a step.
    pub(super) fn outcome(&self, step: u32) -> String {
        match self.places.get(&step) {
            None => "not applied".to_owned(),
            Some((at, node)) if at.is_aside() => {
                format!("node {} applies it without a quorum", node + 1)
            }
            Some((at, _)) => format!("log entry {}", at.entry.index.number()),
        }
    }
}

impl Deployment {
    /// Checks what a node has applied in the step that it has just taken.
    pub(in crate::nodes) fn compare_replicas(&mut self, node: usize) -> Verdict {
        if !self.has_application {
            return Ok(());
        }
        let (all, has_failed) = notes(|it| (std::mem::take(&mut it.applied), it.finding.is_some()));
        let compared = all.into_iter().try_for_each(|it| self.compare(node, it));
        // The run reports the finding in the place of this.
        ensure(!has_failed, "A", String::new).and(compared)
    }

    fn compare(&mut self, node: usize, applied: Applied) -> Verdict {
        let Applied { step, at, class, state, merged } = applied;
        let (name, is_hybrid) = (node + 1, self.settings.kind.is_hybrid());
        self.world.log(|| format!("{} applies step {step} at {at:?}", self_name(node)));
        let Replicas { places, states, probed } = &mut self.replicas;
        let (first, by) = *places.entry(step).or_insert((at, node));
        ensure(!is_hybrid || class != Class::Critical || at.is_certified(), "N7", || {
            format!("node {name} applies a critical command that PBFT has not ordered")
        })?;
        ensure(!at.is_aside() || class == Class::Mergeable, "N8", || {
            format!("node {name} applies a command without a quorum that is not mergeable")
        })?;
        // A lying leader can repeat normal commands, and give each member other ones until the epoch ends.
        let is_true = !is_hybrid || self.liar.is_none();
        if self.nodes[node].lies || !(is_true || at.is_certified()) {
            return Ok(());
        }
        ensure(first == at || !is_true && class != Class::Critical, "N3", || {
            format!(
                "node {} has applied a command at {first:?}, and node {name} applies it at {at:?}",
                by + 1
            )
        })?;
        probed.extend(merged.map(|it| (node, it)));
        ensure(*states.entry((at.entry, step)).or_insert(state) == state, "N3", || {
            format!(
                "node {name} has another state than node {} after log entry {}",
                by + 1,
                at.entry.index.number()
            )
        })
    }
}
