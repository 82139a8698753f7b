//! The strict founding, in which at most one disk of each founder ever takes part. It needs all founders.
//!
//! The core's member always founds in this way, and a server if its file says so.

use super::{Description, Gate, Kept, Poll, Remembered};
use crate::id::Index;
use crate::membership::roster::MemberId;

impl Poll {
    /// Whether no other disk of this founder can take part, while a minority of the disks is lost.
    ///
    /// Once a leader was elected, one acceptance may lack. Among five founders or more, two such sets still share an intact founder.
    /// Among fewer, every other founder had met a disk of this one before that election.
    pub(super) fn excludes_other_disks(&self, others: usize, has_had_leader: bool) -> bool {
        let needed = others.saturating_sub(has_had_leader.into()).max(1);
        self.is_in_roster || self.accepted.len() >= needed
    }
}

impl Gate {
    /// Like [`open`](Self::open), for the strict founding.
    pub fn open_strict(kept: Kept, since: Index, me: Description) -> Self {
        let takes_part =
            me.is_founded || since > Index::ZERO || kept.peers.get(&me.node.node).is_some();
        Self {
            is_strict: true,
            asks: (!takes_part).then(Poll::default),
            ..Self::open(kept, since, me)
        }
    }

    /// A founder lists itself among its peers once it takes part, so that it need not ask again after a restart.
    pub(super) fn remember_taking_part(&mut self) {
        let Description { node: MemberId { node, incarnation }, run, last, .. } = self.me;
        let _ = self.kept.peers.insert(node, Remembered { incarnation, run, last });
        self.keep();
    }
}

#[test]
fn a_founder_among_five_needs_all_acceptances_or_three_after_an_election() {
    let mut poll = Poll::default();
    let verdicts = [1, 2, 3, 4].map(|node| {
        assert!(poll.accepted.push(crate::id::NodeId::new(node)).is_ok());
        [false, true].map(|has_had_leader| poll.excludes_other_disks(4, has_had_leader))
    });
    assert_eq!(verdicts, [[false, false], [false, false], [false, true], [true, true]]);
}
