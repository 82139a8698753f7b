//! Keeps nodes that were each [restored or recovered](crate::storage::backup) from running as several groups.
//!
//! A member of a group that began anew asks the other nodes of its configuration file how their groups stand, unless a majority of
//! the nodes in the file are members of its own. A node that is the only member takes part once all have answered or were silent for
//! [`PATIENCE`]. A node is not silent until its name was found and the first connection to it has ended, however long that takes.
//! A node listens before it asks, so of two that reach each other the later one hears of the earlier one. A node ends
//! for good in these cases:
//!
//! 1. It has never taken part, and another node has. A node of the lost group counts only if that group works, or has a majority of
//!    the nodes in the file.
//! 2. Neither has taken part, and the other has the newer log. The other waits until this one is silent.
//! 3. Both have taken part, because they could not reach each other, and the other group works and has the higher [`Rank`]. Both
//!    nodes compare the same ranks, so one group goes on.
//!
//! If two groups conflict, these criteria pick the survivor, in this order:
//!
//! 1. The lost group, or one that has most nodes of its file as members.
//! 2. The group with more members.
//! 3. The group with the higher tokens.
//! 4. The group with the higher identity. Nodes that were restored above the same floor differ in nothing else.

use super::{Ends, Founding, Gone, GroupRecord, NoLink, written};
use crate::config::Config;
use crate::service::Service;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::backup::is_from_clock;
use crate::wire::address_book::Book;
use crate::wire::introduction::{Answer, Description, Refusal, Standing};
use quorate::__private::gate::Progress;
use quorate::id::{Index, Members, NodeId, Slot};
use quorate::replica::Replica;
use quorate::time::{Instant, Span};
use std::path::PathBuf;

/// How long a node waits for the answers when it starts.
const PATIENCE: Span = Span::secs(2);
/// After how long it says which names it waits for.
const TELLS: Span = Span::secs(10);
/// After how many answers of other nodes one that has given none counts as stopped. All are asked equally often.
const OUTLASTED: u32 = 100;

/// What a member of a group that began anew knows of the other nodes in its file.
#[derive(Debug)]
pub(crate) struct Rivals {
    folder: PathBuf,
    /// These nodes, with their addresses.
    named: Vec<(NodeId, String)>,
    /// Members among them at whose address a node of another group has answered.
    strangers: SortedSet<NodeId>,
    /// The identity of each named node that takes part in another group, and how many answers of others have followed its last one.
    running: SortedMap<NodeId, (Option<u64>, u32)>,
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
    /// The nodes whose first question is under way.
    awaited: SortedSet<NodeId>,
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

/// Of two groups that work, the one with the higher rank goes on. The fields are compared in their order. Two groups never have the
/// same rank, because both would give way then.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Rank {
    stays: bool,
    members: usize,
    reached: Index,
    identity: Option<u64>,
}

impl Rank {
    const fn of(node: &Description, group: Standing) -> Self {
        Self {
            stays: group.stays,
            members: group.members,
            reached: group.reached,
            identity: node.identity,
        }
    }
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
            strangers: SortedSet::new(),
            running: SortedMap::new(),
            is_new: is_alone && raft.vote().is_none(),
            lost_at: Index::new(replica.applied().stamp.millis().saturating_mul(1_000)),
            waits: is_alone,
            since: None,
            undecided: None,
            awaited: SortedSet::new(),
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
            true if mine.stays || Rank::of(me, mine) > Rank::of(peer, theirs) => Outcome::GoesOn,
            true => Outcome::GivesWay,
        }
    }
}

impl GroupRecord {
    /// Makes the node ask the others of its file, if it must.
    pub(crate) fn look_for(&mut self, rivals: Option<Rivals>) {
        self.rivals = rivals;
    }

    /// A first question to this node begins. Returns whether this one waits for its outcome.
    pub(crate) fn begin_asking(&mut self, node: NodeId) -> bool {
        self.rivals.as_mut().is_some_and(|it| it.waits && it.awaited.insert(node))
    }

    /// A question has ended, with or without an answer.
    pub(crate) fn end_asking(&mut self, node: NodeId) {
        if let Some(it) = &mut self.rivals {
            it.awaited.remove(&node);
        }
    }

    /// The nodes that may run in a rival group.
    pub(super) fn suspects(&self, book: &Book) -> Vec<(NodeId, String)> {
        let rivals = self.rivals.as_ref().filter(|it| !it.has_majority(book));
        rivals.map_or_else(Vec::new, |it| it.outside(book).cloned().collect())
    }

    /// Records by its answer to the introduction whether a member still is of this group. It may have been recovered.
    pub(super) fn note_stranger(&mut self, node: NodeId, answer: &Answer) {
        let Some(it) = &mut self.rivals else { return };
        self.gate.asks_others |= match answer.refusal {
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
        Description { is_founded: self.gate.me.is_founded && !is_new, ..self.me() }
    }

    /// How this node's group stands.
    pub(crate) fn standing(&self, book: &Book) -> Standing {
        let members = book.others().count() + 1;
        // A node that has joined with a file that names no others does not know whether the founder gives way.
        let speaks_for_all =
            !is_from_clock(self.gate.reached()) || self.gate.me.slot == Slot::new(0);
        let Progress { last, has_applied, applied_term, first_terms } =
            self.gate.progress(&book.members);
        Standing {
            works: (self.has_leader || members == 1) && self.outdated.is_none(),
            stays: self.rivals.as_ref().map_or(speaks_for_all, |it| it.has_majority(book)),
            members,
            reached: self.gate.reached(),
            last,
            others: book.others().fold(Members::default(), |all, (slot, _)| all.with(slot)),
            newest: book.others().map(|(slot, it)| (slot, it.since)).max_by_key(|it| it.1),
            has_applied,
            applied_term,
            first_terms,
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
        let is_other = self.gate.me.identity.is_some_and(|own| peer.identity != Some(own));
        let Some(rivals) =
            self.rivals.as_mut().filter(|_| is_other && is_suspect && peer.node.node == ends.to)
        else {
            return NoLink::Silent;
        };
        let outcome = rivals.hear((&Description::of(&self.gate.me), mine), (peer, theirs));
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
                self.outdated = Some(format!(
                    "the group of this node was restored or recovered, but {found}; {members}empty {folder} and start this node with \
                     --join {address}. To go on with this node's data instead, stop the other nodes and run `quorate recover` \
                     here{tokens}"
                ));
                self.keep();
                return NoLink::Over(Gone::Outlived(self.gate.me.node.incarnation));
            }
        }
        NoLink::Silent
    }

    /// Whether the node has waited long enough for the answers.
    pub(super) fn await_rivals(&mut self, now: Instant) -> Founding {
        let Some(rivals) = self.rivals.as_mut().filter(|it| it.waits) else {
            return Founding::TakesPart;
        };
        if let Some(why) = &self.outdated {
            return Founding::Refused(why.clone());
        }
        if let Some(node) = rivals.undecided.take().filter(|_| rivals.is_new) {
            rivals.since = Some(now);
            self.log(node, format!("waits until node {node} has ended, because that node is about to begin another group"));
            return Founding::Asks;
        }
        let waited = now.since(*rivals.since.get_or_insert(now));
        let is_open = |it: &&(NodeId, String)| {
            rivals.awaited.contains(&it.0) && !rivals.running.contains_key(&it.0)
        };
        let open = Vec::from_iter(rivals.named.iter().filter(is_open).cloned());
        if !open.is_empty() {
            for (node, address) in open.into_iter().filter(|_| waited >= TELLS) {
                self.log(node, format!(
                    "takes no part until the name of node {node}, {address}, is found, because another group may run there; if that node \
                     will not return, remove its [[member]] from the file and start this node again"
                ));
            }
            return Founding::Asks;
        }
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
mod tests;
