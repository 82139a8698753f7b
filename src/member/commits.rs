//! When a leader tells its followers the commit index.
//!
//! The next entries carry it. So a leader waits a moment for those, which saves a third of the frames when commands come one after another.
//! It does not wait while a follower has proposals, because that follower learns their outcomes from the commit index.
//! A board never waits. Nor does a hybrid leader: it may leave its epoch meanwhile, and its followers stay until they know the first commit.

use super::Mode;
use super::mode::Context;
use crate::id::Index;
use crate::replica::Input;
use crate::time::Instant;

/// A leader waits for one part in so many of the election timeout.
const PATIENCE: u64 = 128;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Commits {
    /// The commit index that the followers may lack, and when they get it.
    last: Index,
    due: Option<Instant>,
    /// The end of the log when a follower's proposal last entered the queue, plus the length of that queue.
    awaited: Index,
}

impl Commits {
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.due
    }
}

impl Context<'_> {
    /// A follower waits for the requests that this leader holds now.
    pub(super) fn hasten_commits(&mut self, mode: &mut impl Mode) {
        let last = mode.replica().raft().log().last().index;
        self.waiting.commits.awaited = last.plus(self.waiting.held_count() as u64);
        mode.replica_mut().defer_commits(false);
    }

    /// Call this after the submission of a step.
    #[inline]
    pub(super) fn tell_commits(&mut self, mode: &mut impl Mode) {
        if mode.replica().state().has_liars {
            return;
        }
        let raft = mode.replica().raft();
        let commit = raft.commit();
        let commits = &mut self.waiting.commits;
        if !raft.leads() || commit < raft.log().last().index {
            commits.due = None;
        } else if commit != commits.last {
            commits.last = commit;
            commits.due = Some(self.now.mono.after(self.own.config.timeout.divided(PATIENCE)));
            let is_awaited = commit < commits.awaited;
            mode.replica_mut().defer_commits(!is_awaited);
        } else if commits.due.take_if(|at| *at <= self.now.mono).is_some() {
            mode.replica_mut().defer_commits(false);
            // Only a member that does not run refuses a tick.
            let _ = mode.feed(Input::Tick, self);
            mode.replica_mut().defer_commits(commit >= self.waiting.commits.awaited);
        }
    }
}
