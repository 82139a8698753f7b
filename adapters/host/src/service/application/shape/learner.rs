//! Closes the gaps in the shapes of a running node with its [examples](super::examples).

use super::{Program, Sightings, Stored};
use std::sync::Arc;

/// Knows what the data folder keeps.
pub(crate) struct Learner {
    program: Program,
    stored: Stored,
    sightings: Arc<Sightings>,
}

impl Learner {
    /// `None` if the shapes have no gap. Otherwise the states take examples from now on.
    pub(crate) fn begin(
        program: Program,
        stored: &Stored,
        sightings: Arc<Sightings>,
    ) -> Option<Self> {
        sightings.want(stored.has_gap());
        stored.has_gap().then(|| Self { program, stored: stored.clone(), sightings })
    }

    /// What the data folder must keep from now on, if new examples have changed that.
    pub(crate) fn news(&mut self) -> Option<&Stored> {
        if !self.sightings.take_news() {
            return None;
        }
        let traced = self.program.traced(Some(&self.stored), self.sightings.all());
        if traced == self.stored {
            return None;
        }
        self.sightings.want(traced.has_gap());
        self.stored = traced;
        Some(&self.stored)
    }
}
