//! Who campaigns first in a group without a leader.
//!
//! A thousand groups that lose their leader at once hold a thousand elections at once, and in some of them two
//! members would split the votes and lose another election timeout. So one member goes first: among those whose nodes
//! run with a right clock, it is the group's home. Otherwise the group's number chooses it, which also spreads the leaders over all nodes. The others hold back their
//! questions for votes for a while. To Raft that is a lost message, which it tolerates.

use super::driver::Driver;
use crate::service::Service;
use quorate::id::GroupId;
use quorate::raft::Message;
use quorate::replica::Header;

/// How many election timeouts the others hold back. The first one campaigns after at most two.
const PATIENCE: u64 = 3;

impl<S: Service> Driver<S> {
    /// Whether a member holds back a message.
    pub(super) fn holds_back(&mut self, group: GroupId, header: &Header) -> bool {
        if !matches!(header.message, Message::PreVote { .. }) {
            return false;
        }
        let Some(replica) = self.node.group(group) else { return false };
        let voters = replica.raft().configuration().electorate();
        let able = self
            .members_of(group)
            .into_iter()
            .filter(|it| voters.contains(it.0) && self.may_lead(it.1));
        let able = Vec::from_iter(able.map(|it| it.1));
        let by_number =
            group.number().checked_rem(able.len() as u64).and_then(|it| able.get(it as usize));
        let first = able.iter().find(|it| Some(**it) == self.home(group)).or(by_number);
        let (now, Some(it)) = (self.now.mono, self.groups.get_mut(&group)) else { return false };
        let waited = now.since(*it.holds_back.get_or_insert(now));
        first.is_some_and(|it| *it != self.settings.me)
            && waited < self.settings.election_timeout.times(PATIENCE)
    }
}
