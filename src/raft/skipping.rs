//! Lets new entries stand in for a heartbeat, for a host with hundreds of busy groups.
//!
//! A follower restarts its election timer and answers for entries as it does for a heartbeat. But only a heartbeat repairs a loss. So a
//! leader skips none while a follower lacks earlier entries. A follower repeats an unanswered request for a read index when entries arrive,
//! as it does with a new round. The leader skips heartbeats only for a limited time, because a follower of an earlier release
//! repeats such a request only with a new round.

use super::leadership::Progress;
use super::{Raft, Role};
use crate::id::Index;
use crate::time::Instant;

/// A leader skips the heartbeats after a round for at most so many election timeouts.
const LONGEST: u64 = 4;

/// The round after which a leader skips its heartbeats, and since when.
#[derive(Clone, Copy, Default, Debug)]
pub struct Skipping {
    round: u64,
    since: Instant,
}

impl Raft {
    /// Restarts a leader's heartbeat timer, if it has just sent the entries after `before` to followers that had acknowledged all others.
    /// A follower that has just received those entries repeats an overdue request for a read index.
    pub(crate) fn count_as_heartbeat(
        &mut self,
        now: Instant,
        before: Index,
        skipping: &mut Skipping,
    ) {
        let last = self.log.last().index;
        if last <= before {
            return;
        }
        if let Role::Follower(following) = &mut self.role {
            following.reads.request_again_after(now, self.config.heartbeat);
            return;
        }
        let followers = self.log_receivers();
        let Role::Leader(leading) = &mut self.role else { return };
        if skipping.round != leading.round {
            *skipping = Skipping { round: leading.round, since: now };
        }
        let is_level = |it: &Progress| it.matched >= before && it.next > last && !it.probing;
        if now.since(skipping.since) < self.config.election_timeout.times(LONGEST)
            && leading.only_replicates()
            && !leading.awaits_round()
            && followers.iter().all(|it| leading.peers.get(it.position()).is_some_and(is_level))
        {
            leading.restart_heartbeat(now, self.config.heartbeat);
        }
    }
}
