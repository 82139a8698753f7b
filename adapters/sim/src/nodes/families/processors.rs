//! The family `slow-processors`: a step takes time, in which its process takes no other one. So does a job with signatures.

use crate::nodes::deployment::Deployment;
use quorate::__private::sandbox::{Family, Work};

impl Deployment {
    /// How many microseconds a step with so many inputs takes.
    pub(in crate::nodes) fn time_for_step(&self, inputs: usize) -> u64 {
        let work = Work { frames: inputs as u64, ..Work::default() };
        self.settings.conditions.processor.time_for(work).as_micros()
    }

    /// How many microseconds a job takes that has used neither the disk nor the name server. Among liars it has checked a batch of
    /// signatures. A server does not tell how many, so the batch has up to one of each node, and the node signs one answer.
    pub(in crate::nodes) fn time_for_signatures(&mut self) -> u64 {
        if !self.has(Family::SlowProcessors) || !self.settings.kind.is_signed() {
            return 0;
        }
        let checks = 1 + self.world.rng.below(self.settings.nodes.into());
        let work = Work { checks, signatures: 1, ..Work::default() };
        self.settings.conditions.processor.time_for(work).as_micros()
    }
}
