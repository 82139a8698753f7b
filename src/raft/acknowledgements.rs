//! Tells a host with hundreds of busy groups which acknowledgements can wait.
//!
//! A step of a group whose memory is in no cache costs far more than one further message in that step. Most acknowledgements only
//! count towards a quorum, or arrive after it. To Raft, one that its host reads later has taken longer on the network.

use super::byzantine::Quorums;
use super::leadership::Progress;
use super::{Raft, Role};
use crate::id::{Members, Slot};

impl Raft {
    /// How many further acknowledgements this member needs at least before it can commit or send anything. Until then, its own write
    /// changes nothing either. Zero if any input may matter. The count holds only for a leader that defers its commit notices.
    pub(crate) fn missing_acknowledgements(&self) -> usize {
        let Role::Leader(leading) = &self.role else { return 0 };
        let last = self.log.last().index;
        let followers = self.log_receivers();
        let configuration = self.configuration();
        let progress_of = |slot: Slot| leading.peers.get(slot.position());
        let was_sent_all = |it: &Progress| it.next > last && !it.probing;
        let only_counts = leading.only_replicates()
            && !leading.awaits_round()
            && !configuration.is_joint()
            && self.durable() >= self.commit
            && followers.iter().all(|it| progress_of(it).is_some_and(was_sent_all));
        if !only_counts {
            return 0;
        }
        if self.commit == last {
            return followers.len();
        }
        let holds_more =
            |slot: &Slot| progress_of(*slot).is_some_and(|it| it.matched > self.commit);
        let holders = followers.iter().filter(holds_more).collect::<Members>().with(self.config.me);
        let quorums = Quorums { configuration, liars: self.liars };
        let others = configuration.voters().minus(holders);
        let suffice =
            |count: &usize| quorums.are_in(holders.and(others.iter().take(*count).collect()));
        (0..=others.len()).find(suffice).unwrap_or(0)
    }
}
