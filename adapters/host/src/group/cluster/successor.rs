//! Who campaigns first in a group without a leader.
//!
//! A thousand groups that lose their leader at once hold a thousand elections at once, and in some of them two
//! members would split the votes and lose another election timeout. So one member goes first: among those whose nodes
//! are alive, the group's number chooses it, which also spreads the leaders over all nodes. The others hold back their
//! questions for votes for a while. To Raft that is a lost message, which it tolerates.

use quorate::id::{GroupId, Slot};
use quorate::raft::Message;
use quorate::replica::Header;
use quorate::time::{Instant, Span};

/// How many election timeouts the others hold back. The first one campaigns after at most two.
const PATIENCE: u64 = 3;

/// Whether a member holds back a message.
pub(super) fn holds_back(
    (group, me): (GroupId, Slot),
    header: &Header,
    alive: impl Iterator<Item = Slot> + Clone,
    since: &mut Option<Instant>,
    (now, timeout): (Instant, Span),
) -> bool {
    if !matches!(header.message, Message::PreVote { .. }) {
        return false;
    }
    let count = alive.clone().count().max(1) as u64;
    let first = alive.clone().nth((group.number() % count) as usize);
    let since = *since.get_or_insert(now);
    first.is_some_and(|first| first != me) && now.since(since) < timeout.times(PATIENCE)
}
