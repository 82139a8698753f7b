//! Keeps nodes that were each [restored or recovered](crate::backup) from running as several groups.
//!
//! While such a node is the only member of its group, it asks the other nodes of its configuration file who they are. It takes
//! part once all have answered or were silent for [`PATIENCE`]. A node listens before it asks, so of two that reach each other the
//! later one hears of the earlier one. It ends for good in these cases:
//!
//! 1. It has never taken part, and another node has, in a group that is not the lost one.
//! 2. Neither has taken part, and the other has the newer log. The other waits until this one is silent.
//! 3. Both have taken part, because they could not reach each other, and the other group has the higher fencing tokens or more
//!    members.
//! 4. A majority of the nodes in its file runs in one other group, even if that is the lost one.

use super::{Founding, GroupRecord, written};
use crate::backup::is_from_clock;
use crate::book::Book;
use crate::config::Config;
use crate::introduction::Description;
use crate::protocol::Service;
use crate::server::{Ends, NoLink};
use crate::work::Gone;
use quorate::id::{Index, NodeId, Slot};
use quorate::replica::Replica;
use quorate::time::{Instant, Span};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// How long a node waits for the answers when it starts.
const PATIENCE: Span = Span::secs(2);
/// After how many answers of other nodes one that has given none counts as stopped. All are asked equally often.
const OUTLASTED: u32 = 100;

/// What the only member of a group that began anew knows of the other nodes in its file.
#[derive(Debug)]
pub(crate) struct Rivals {
    folder: PathBuf,
    /// These nodes, with their addresses.
    named: Vec<(NodeId, String)>,
    /// The last answer of each of them that takes part in a group, and how many answers of others have followed it.
    running: BTreeMap<NodeId, (Description, u32)>,
    /// Whether this node has never taken part.
    is_new: bool,
    /// The time of the last entry of the lost group, in microseconds. The positions of that group are lower, and those of a group
    /// that began since are higher.
    lost_at: Index,
    /// Whether this node waits for answers, and since when.
    waits: bool,
    since: Option<Instant>,
    /// A node that has answered since the last check, and that may yet take part in another group.
    undecided: Option<NodeId>,
}

impl Rivals {
    /// None unless the node is the only member of a group that began anew, and its file names others.
    pub(crate) fn of<S: Service>(
        config: &Config,
        replica: &Replica<S>,
        book: &Book,
    ) -> Option<Self> {
        let others = config.members.iter().filter(|it| it.id != config.node.id);
        let named: Vec<_> = others.map(|it| (NodeId::new(it.id), it.address.clone())).collect();
        let is_alone = book.others().next().is_none();
        let applies =
            is_alone && !named.is_empty() && is_from_clock(replica.raft().log().last().index);
        applies.then(|| Self {
            folder: config.node.data.clone(),
            named,
            running: BTreeMap::new(),
            is_new: replica.raft().vote().is_none(),
            lost_at: Index::new(replica.applied().stamp.millis().saturating_mul(1_000)),
            waits: true,
            since: None,
            undecided: None,
        })
    }

    /// Takes the answer of a node of another group. Returns whether the node `me` must end.
    fn gives_way(&mut self, me: &Description, peer: &Description) -> bool {
        let (node, mine, theirs) = (peer.node.node, me.last, peer.last);
        let has_begun = |it: &Description| it.slot == Slot::new(0) && is_from_clock(it.last.index);
        if !peer.is_founded {
            self.running.remove(&node);
            self.undecided = Some(node);
            return self.is_new && has_begun(peer) && (theirs, me.node.node) > (mine, node);
        }
        self.running.retain(|_, (_, later)| {
            *later += 1;
            *later < OUTLASTED
        });
        self.running.insert(node, (peer.clone(), 0));
        let group =
            || self.running.values().map(|it| &it.0).filter(|it| it.identity == peer.identity);
        let is_of_lost_group =
            !has_begun(peer) && Index::ZERO < theirs.index && theirs.index < self.lost_at;
        let is_ahead = has_begun(peer) && theirs.index > mine.index;
        let is_larger = group().count() > 1 && group().any(has_begun);
        let is_majority = group().count() * 2 > self.named.len() + 1;
        (self.is_new && !is_of_lost_group) || is_ahead || is_larger || is_majority
    }
}

impl GroupRecord {
    /// Makes the node ask the others of its file, if it must.
    pub(crate) fn look_for(&mut self, rivals: Option<Rivals>) {
        self.rivals = rivals;
    }

    /// The nodes to send inquiries to. None any more once another member has joined.
    pub(crate) fn inquiries(&mut self, book: &Book) -> Vec<(NodeId, String)> {
        self.rivals.take_if(|_| book.others().next().is_some());
        self.rivals.as_ref().map_or_else(Vec::new, |it| it.named.clone())
    }

    /// What this node answers to an inquiry. A group that began anew exists only once its node has taken part.
    pub(crate) fn described(&self) -> Description {
        let is_new = self.rivals.as_ref().is_some_and(|it| it.is_new);
        Description { is_founded: self.me.is_founded && !is_new, ..self.me.clone() }
    }

    /// What the answer to an inquiry means. The connection is of no further use.
    pub(super) fn hear_inquired(&mut self, ends: &Ends, peer: &Description) -> NoLink {
        let is_other = peer.node.node == ends.to && peer.identity != self.me.identity;
        let Some(rivals) = self.rivals.as_mut().filter(|_| is_other) else { return NoLink::Silent };
        if !rivals.gives_way(&self.me, peer) {
            return NoLink::Silent;
        }
        let (node, address, folder) = (ends.to, &ends.address, rivals.folder.display());
        let identity = peer.identity.map_or("unknown".to_owned(), written);
        self.kept.outdated = Some(format!(
            "this node was restored or recovered, but node {node} at {address} runs in another group with the same number (identity \
             {identity}), and both would grant the same leases; empty {folder} and start this node with --join {address}. To go on \
             with this node's data instead, stop the other nodes and run `quorate recover` here"
        ));
        self.keep();
        NoLink::Over(Gone::Outlived(self.me.node.incarnation))
    }

    /// Whether the node has waited long enough for the answers.
    pub(super) fn await_rivals(&mut self, now: Instant) -> Founding {
        let Some(rivals) = self.rivals.as_mut().filter(|it| it.waits) else {
            return Founding::TakesPart;
        };
        if let Some(why) = &self.kept.outdated {
            return Founding::Refused(why.clone());
        }
        if let Some(node) = rivals.undecided.take().filter(|_| rivals.is_new) {
            rivals.since = Some(now);
            self.log(node, format!("waits until node {node} has ended, because that node is about to begin another group"));
            return Founding::Asks;
        }
        let waited = now.since(*rivals.since.get_or_insert(now));
        if rivals.running.len() < rivals.named.len() && waited < PATIENCE {
            return Founding::Asks;
        }
        (rivals.waits, rivals.is_new) = (false, false);
        Founding::TakesPart
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::introduction::Run;
    use quorate::id::{EntryId, Incarnation, Term};
    use quorate::membership::roster::MemberId;

    /// The time of the last entry of the lost group.
    const LOST: u64 = 1 << 50;

    fn node(node: u64, slot: u8, identity: u64, index: u64) -> Description {
        Description {
            node: MemberId { node: NodeId::new(node), incarnation: Incarnation::new(1) },
            slot: Slot::new(slot),
            identity: Some(identity),
            is_founded: true,
            founders: Vec::new(),
            run: Run::default(),
            last: EntryId::new(Term::new(1), Index::new(index)),
        }
    }

    /// Whether node 1 of five ends at the last of these answers.
    fn ends(is_new: bool, answers: &[Description]) -> bool {
        let mut rivals = Rivals {
            folder: PathBuf::new(),
            named: (2..=5).map(|it| (NodeId::new(it), String::new())).collect(),
            running: BTreeMap::new(),
            is_new,
            lost_at: Index::new(LOST),
            waits: is_new,
            since: None,
            undecided: None,
        };
        let me = node(1, 0, 1, LOST + 50);
        answers.iter().map(|it| rivals.gives_way(&me, it)).fold(false, |_, last| last)
    }

    #[test]
    fn members_of_the_lost_group_end_the_node_only_as_a_majority() {
        let former = [node(2, 1, 9, 70), node(3, 0, 9, 71), node(4, 3, 9, 70)];
        for is_new in [true, false] {
            assert!(!ends(is_new, &former[..2]) && ends(is_new, &former));
        }
        let mut one_has_stopped = vec![former[1].clone(); 1 + OUTLASTED as usize];
        one_has_stopped[0] = former[0].clone();
        one_has_stopped.push(former[2].clone());
        assert!(!ends(false, &one_has_stopped));
    }

    #[test]
    fn a_node_gives_way_to_one_that_has_run_first_or_has_higher_tokens_or_more_members() {
        let (lower, higher) = (node(2, 0, 9, LOST + 10), node(2, 0, 9, LOST + 90));
        let joined = node(3, 1, 9, 0);
        let asking = |it: &Description| [Description { is_founded: false, ..it.clone() }];
        assert!(!ends(true, &asking(&lower)) && ends(true, &asking(&higher)));
        assert!(!ends(false, &asking(&higher)));
        for (peer, ends_old) in [(&lower, false), (&higher, true), (&joined, false)] {
            let answers = std::slice::from_ref(peer);
            assert_eq!((ends(true, answers), ends(false, answers)), (true, ends_old));
        }
        assert!(ends(false, &[lower, joined]));
    }
}
