//! Keeps nodes that were each [restored or recovered](crate::storage::backup) from running as several groups.
//!
//! A member of a group that began anew asks the other nodes of its configuration file how their groups stand, unless a majority of
//! the nodes in the file are members of its own. A node that is the only member takes part once all have answered or were silent for
//! [`PATIENCE`]. A node listens before it asks, so of two that reach each other the later one hears of the earlier one. A node ends
//! for good in these cases:
//!
//! 1. It has never taken part, and another node has. A node of the lost group counts only if that group works, or has a majority of
//!    the nodes in the file.
//! 2. Neither has taken part, and the other has the newer log. The other waits until this one is silent.
//! 3. Both have taken part, because they could not reach each other, and the other group works and has the higher [`rank`]. Both
//!    nodes compare the same ranks, so one group goes on.

use super::{Ends, Founding, Gone, GroupRecord, NoLink, written};
use crate::config::Config;
use crate::service::Service;
use crate::storage::backup::is_from_clock;
use crate::wire::address_book::Book;
use crate::wire::introduction::{Answer, Description, Refusal, Standing};
use quorate::id::{Index, Members, NodeId, Slot};
use quorate::replica::Replica;
use quorate::time::{Instant, Span};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// How long a node waits for the answers when it starts.
const PATIENCE: Span = Span::secs(2);
/// After how many answers of other nodes one that has given none counts as stopped. All are asked equally often.
const OUTLASTED: u32 = 100;

/// What a member of a group that began anew knows of the other nodes in its file.
#[derive(Debug)]
pub(crate) struct Rivals {
    folder: PathBuf,
    /// These nodes, with their addresses.
    named: Vec<(NodeId, String)>,
    /// Members among them at whose address a node of another group has answered.
    strangers: BTreeSet<NodeId>,
    /// The identity of each named node that takes part in another group, and how many answers of others have followed its last one.
    running: BTreeMap<NodeId, (Option<u64>, u32)>,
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

/// What follows from the answer of a node of another group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Outcome {
    /// That group is no rival.
    Nothing,
    /// Both groups grant leases, and this one goes on.
    GoesOn,
    /// This node must end.
    GivesWay,
}

/// Of two groups that work, the one with the higher rank goes on: one that never gives way, else the one with more members, else
/// the one with the higher fencing tokens.
const fn rank(it: Standing) -> (bool, usize, Index) {
    (it.stays, it.members, it.reached)
}

impl Rivals {
    /// None unless the node's group began anew, and its file names others.
    pub(crate) fn of<S: Service>(
        config: &Config,
        replica: &Replica<S>,
        book: &Book,
    ) -> Option<Self> {
        let others = config.members.iter().filter(|it| it.id != config.node.id);
        let named: Vec<_> = others.map(|it| (NodeId::new(it.id), it.address.clone())).collect();
        let (raft, is_alone) = (replica.raft(), book.others().next().is_none());
        let reached = raft.log().last().index.max(raft.config().since);
        (!named.is_empty() && is_from_clock(reached)).then(|| Self {
            folder: config.node.data.clone(),
            named,
            strangers: BTreeSet::new(),
            running: BTreeMap::new(),
            is_new: is_alone && raft.vote().is_none(),
            lost_at: Index::new(replica.applied().stamp.millis().saturating_mul(1_000)),
            waits: is_alone,
            since: None,
            undecided: None,
        })
    }

    /// The named nodes that are not in this node's group.
    fn outside(&self, book: &Book) -> impl Iterator<Item = &(NodeId, String)> {
        self.named.iter().filter(|(node, _)| {
            self.strangers.contains(node) || book.others().all(|(_, it)| it.node != *node)
        })
    }

    /// Whether so many nodes are a majority of those in the file.
    const fn is_majority(&self, count: usize) -> bool {
        count * 2 > self.named.len() + 1
    }

    /// Whether a majority of the nodes in the file are in this node's group.
    fn has_majority(&self, book: &Book) -> bool {
        self.is_majority(self.named.len() + 1 - self.outside(book).count())
    }

    /// The rules of this module. A node of an older program does not say how its group stands.
    fn hear(
        &mut self,
        (me, mine): (&Description, Standing),
        (peer, theirs): (&Description, Option<Standing>),
    ) -> Outcome {
        let node = peer.node.node;
        let has_begun = peer.slot == Slot::new(0) && is_from_clock(peer.last.index);
        if !peer.is_founded {
            self.running.remove(&node);
            self.undecided = Some(node);
            let is_first = has_begun && (peer.last, me.node.node) > (me.last, node);
            return if self.is_new && is_first { Outcome::GivesWay } else { Outcome::Nothing };
        }
        self.running.retain(|_, (_, later)| {
            *later += 1;
            *later < OUTLASTED
        });
        self.running.insert(node, (peer.identity, 0));
        let members = self.running.values().filter(|it| it.0 == peer.identity).count();
        let is_majority = self.is_majority(members);
        let (works, last) = (has_begun || is_majority, peer.last);
        let theirs = theirs.unwrap_or(Standing {
            works,
            stays: is_majority,
            members,
            reached: last.index,
            last,
            ..Standing::default()
        });
        if self.is_new {
            let is_lost = Index::ZERO < theirs.reached && theirs.reached < self.lost_at;
            let may_begin = is_lost && !theirs.works && !is_majority;
            return if may_begin { Outcome::Nothing } else { Outcome::GivesWay };
        }
        // Any other group has only got the address.
        let is_related =
            is_majority || is_from_clock(theirs.reached) || peer.founders.contains(&me.node.node);
        match theirs.works && is_related {
            false => Outcome::Nothing,
            true if mine.stays || rank(mine) > rank(theirs) => Outcome::GoesOn,
            true => Outcome::GivesWay,
        }
    }
}

impl GroupRecord {
    /// Makes the node ask the others of its file, if it must.
    pub(crate) fn look_for(&mut self, rivals: Option<Rivals>) {
        self.rivals = rivals;
    }

    /// The nodes that may run in a rival group.
    pub(super) fn suspects(&self, book: &Book) -> Vec<(NodeId, String)> {
        let rivals = self.rivals.as_ref().filter(|it| !it.has_majority(book));
        rivals.map_or_else(Vec::new, |it| it.outside(book).cloned().collect())
    }

    /// Records by its answer to the introduction whether a member still is of this group. It may have been recovered.
    pub(super) fn note_stranger(&mut self, node: NodeId, answer: &Answer) {
        let Some(it) = &mut self.rivals else { return };
        self.asks_others |= match answer.refusal {
            Some(Refusal::OtherGroup) => {
                it.named.iter().any(|named| named.0 == node) && it.strangers.insert(node)
            }
            None => it.strangers.remove(&node),
            Some(_) => false,
        };
    }

    /// What this node answers to an inquiry. A group that began anew exists only once its node has taken part.
    pub(crate) fn described(&self) -> Description {
        let is_new = self.rivals.as_ref().is_some_and(|it| it.is_new);
        Description { is_founded: self.me.is_founded && !is_new, ..self.me.clone() }
    }

    /// How this node's group stands.
    pub(crate) fn standing(&self, book: &Book) -> Standing {
        let members = book.others().count() + 1;
        // A node that has joined with a file that names no others does not know whether the founder gives way.
        let speaks_for_all = !is_from_clock(self.reached) || self.me.slot == Slot::new(0);
        Standing {
            works: (self.has_leader || members == 1) && self.kept.outdated.is_none(),
            stays: self.rivals.as_ref().map_or(speaks_for_all, |it| it.has_majority(book)),
            members,
            reached: self.reached,
            last: self.last,
            others: book.others().fold(Members::default(), |all, (slot, _)| all.with(slot)),
            newest: book.others().map(|(slot, it)| (slot, it.since)).max_by_key(|it| it.1),
            has_applied: book.page().as_of > Index::ZERO,
            applied_term: self.beginning.applied_term,
            first_terms: self.beginning.terms,
        }
    }

    /// Decides by the answer of a node to an inquiry whether this one must end.
    pub(super) fn hear_suspect(
        &mut self,
        book: &Book,
        ends: &Ends,
        (peer, theirs): (&Description, Option<Standing>),
    ) -> NoLink {
        let mine = self.standing(book);
        let is_suspect = self.suspects(book).iter().any(|it| it.0 == ends.to);
        // A node that has just joined does not know its own group yet.
        let is_other = self.me.identity.is_some_and(|own| peer.identity != Some(own));
        let Some(rivals) =
            self.rivals.as_mut().filter(|_| is_other && is_suspect && peer.node.node == ends.to)
        else {
            return NoLink::Silent;
        };
        let outcome = rivals.hear((&self.me, mine), (peer, theirs));
        let (node, address, folder) = (ends.to, &ends.address, rivals.folder.display());
        let identity = peer.identity.map_or("unknown".to_owned(), written);
        let found = format!(
            "node {node} at {address} runs in another group with the same number (identity {identity}), and both would grant \
             the same leases"
        );
        match outcome {
            Outcome::Nothing => {}
            Outcome::GoesOn => {
                self.log(node, format!("{found}; this group goes on, so stop that one"))
            }
            Outcome::GivesWay => {
                let reached = theirs.map_or(peer.last.index, |it| it.reached);
                let tokens = match !rivals.is_new && mine.reached > reached {
                    true => {
                        ". This group has given higher fencing tokens; to raise those of the other, stop it and run \
                         `quorate recover` on one of its nodes"
                    }
                    false => "",
                };
                let members =
                    if mine.members > 1 { "stop all members of this group, " } else { "" };
                self.kept.outdated = Some(format!(
                    "the group of this node was restored or recovered, but {found}; {members}empty {folder} and start this node with \
                     --join {address}. To go on with this node's data instead, stop the other nodes and run `quorate recover` \
                     here{tokens}"
                ));
                self.keep();
                return NoLink::Over(Gone::Outlived(self.me.node.incarnation));
            }
        }
        NoLink::Silent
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
        let silent = rivals.named.iter().filter(|it| !rivals.running.contains_key(&it.0));
        let silent: Vec<_> = silent.map(|it| it.0.to_string()).collect();
        if !silent.is_empty() {
            self.say(&format!(
                "this node grants leases alone, without an answer from node {}; if another group runs there, both grant the same \
                 leases until they reach each other",
                silent.join(", ")
            ));
        }
        Founding::TakesPart
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::introduction::Run;
    use quorate::id::{EntryId, Incarnation, Term};
    use quorate::membership::roster::MemberId;

    /// The time of the last entry of the lost group.
    const LOST: u64 = 1 << 50;

    /// A node, and how its group stands.
    type Heard = (Description, Option<Standing>);

    /// A node of a group that works with so many members. The first founder is its only one.
    fn node(node: u64, members: usize, index: u64) -> Heard {
        let reached = Index::new(index);
        let description = Description {
            node: MemberId { node: NodeId::new(node), incarnation: Incarnation::new(1) },
            slot: Slot::new(0),
            identity: Some(9),
            is_founded: true,
            founders: vec![NodeId::new(node)],
            run: Run::default(),
            last: EntryId::new(Term::new(1), reached),
        };
        let last = description.last;
        let standing = Standing { works: true, members, reached, last, ..Standing::default() };
        (description, Some(standing))
    }

    fn changed(
        (mut peer, mut standing): Heard,
        change: fn(&mut Description, &mut Standing),
    ) -> Heard {
        change(&mut peer, standing.as_mut().unwrap());
        (peer, standing)
    }

    fn without_quorum(heard: Heard) -> Heard {
        changed(heard, |_, it| it.works = false)
    }

    /// Whether node 1 of five ends at the last of these answers. Its group has so many members; none if it is new.
    fn ends(members: usize, answers: &[Heard]) -> bool {
        let mut rivals = Rivals {
            folder: PathBuf::new(),
            named: (2..=5).map(|it| (NodeId::new(it), String::new())).collect(),
            strangers: BTreeSet::new(),
            running: BTreeMap::new(),
            is_new: members == 0,
            lost_at: Index::new(LOST),
            waits: false,
            since: None,
            undecided: None,
        };
        let (me, mine) = node(1, members.max(1), LOST + 50);
        let mine = Standing { stays: rivals.is_majority(members), ..mine.unwrap() };
        let outcomes =
            answers.iter().map(|(peer, theirs)| rivals.hear((&me, mine), (peer, *theirs)));
        outcomes.fold(false, |_, last| last == Outcome::GivesWay)
    }

    #[test]
    fn a_lost_group_without_a_quorum_ends_only_a_new_node_and_only_as_a_majority() {
        // The lost group may have been restored too.
        for index in [70, LOST - 70] {
            let former = [2, 3, 4].map(|it| without_quorum(node(it, 7, index)));
            assert!(!ends(0, &former[..2]) && ends(0, &former) && !ends(1, &former));
            let mut one_has_stopped = vec![former[1].clone(); 1 + OUTLASTED as usize];
            one_has_stopped[0] = former[0].clone();
            one_has_stopped.push(former[2].clone());
            assert!(!ends(0, &one_has_stopped));
        }
    }

    #[test]
    fn a_lost_group_that_works_goes_first_and_a_foreign_one_does_not() {
        let foreign = changed(node(2, 3, 70), |_, it| it.stays = true);
        let lost = changed(foreign.clone(), |it, _| it.founders.push(NodeId::new(1)));
        assert!(!ends(1, &[foreign]));
        assert_eq!(
            [0, 1, 2, 3].map(|it| ends(it, std::slice::from_ref(&lost))),
            [true, true, true, false]
        );
    }

    #[test]
    fn a_node_gives_way_to_one_that_has_run_first_or_has_more_members_or_higher_tokens() {
        let (lower, higher) = (LOST + 10, LOST + 90);
        let asking = |index| [changed(node(2, 1, index), |it, _| it.is_founded = false)];
        assert!(!ends(0, &asking(lower)) && ends(0, &asking(higher)) && !ends(1, &asking(higher)));
        assert!(ends(0, &[node(2, 1, lower)]) && ends(0, &[without_quorum(node(2, 2, lower))]));
        for members in [1, 2] {
            assert!(!ends(members, &[node(2, members, lower)]));
            assert!(ends(members, &[node(2, members, higher)]));
            assert!(ends(members, &[node(2, members + 1, lower)]));
        }
        assert!(!ends(2, &[node(2, 1, higher)]));
    }

    #[test]
    fn a_node_of_an_older_program_counts_if_it_has_begun_a_group_or_is_of_a_majority() {
        let old = |id, index| (node(id, 1, index).0, None);
        assert!(ends(1, &[old(2, LOST + 90)]) && !ends(1, &[old(2, LOST + 10)]));
        let former = [2, 3, 4].map(|it| old(it, 70));
        assert!(!ends(2, &former[..2]) && ends(2, &former));
    }
}
