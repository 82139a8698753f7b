//! Passes the state at a checkpoint from the group to [the host](crate::member::background), and its snapshot back.

use super::Hybrid;
use crate::bounded::List;
use crate::group::{self, EncodedCheckpoint};
use crate::machine::Collect;
use crate::member::background::FrozenCheckpoint;
use crate::member::encoded::Encoded;
use crate::member::keys::HashOf;
use crate::member::mode::Context;
use crate::member::{Keys, State, log};
use crate::replica::Frozen;
use alloc::boxed::Box;

/// What waits between two steps.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Job<S: State> {
    ForHost(Box<Frozen<Encoded<S>>>),
    FromHost(Box<EncodedCheckpoint>),
}

impl<S: State, K: Keys> Hybrid<S, K> {
    /// Call this after each step of the group. A step of the member may have several, so the host would come too late for the clone.
    #[inline]
    pub(super) fn clone_for_host(&mut self) {
        if self.group.must_freeze() {
            self.begin_job();
        }
    }

    #[cold]
    fn begin_job(&mut self) {
        self.job = Some(Job::ForHost(Box::new(self.group.freeze())));
    }

    #[inline]
    pub(super) fn hand_job_to_host(&mut self) -> Option<FrozenCheckpoint<S>> {
        let Job::ForHost(parts) = self.job.take_if(|it| matches!(it, Job::ForHost(_)))? else {
            return None;
        };
        Some(FrozenCheckpoint { parts: *parts, hash: EncodedCheckpoint::new::<HashOf<K>> })
    }

    pub(super) fn take_job_from_host(&mut self, checkpoint: EncodedCheckpoint) {
        if self.group.awaits_checkpoint(&checkpoint) {
            self.job = Some(Job::FromHost(Box::new(checkpoint)));
        }
    }

    #[inline]
    pub(super) const fn must_end_job(&self) -> bool {
        matches!(self.job, Some(Job::FromHost(_))) && self.has_log()
    }

    /// Begins to store what the host has given back.
    #[cold]
    pub(super) fn end_job(&mut self, cx: &mut Context<'_>) {
        let Some(Job::FromHost(checkpoint)) = self.job.take() else { return };
        let mut outputs = List::<_, 1>::new();
        self.group.adopt(*checkpoint, &mut Collect(&mut outputs, |it| cx.event(it)));
        if let Some(group::Output::Replica(store)) = outputs.pop() {
            log::perform(self.group.replica(), store, cx);
        }
        let _ = self.step(group::Input::Tick, cx);
    }
}
