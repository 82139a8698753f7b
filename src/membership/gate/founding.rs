//! Whether a founder with an empty log may found the group, or take part in it.

use super::{Book, Gate, PEERS, Refusal};
use crate::bounded::List;
use crate::id::{Incarnation, Index, NodeId, Slot};
use crate::membership::roster::MemberId;
use crate::time::{Instant, Span};

/// How long a founder waits for the other founders once a majority of them has accepted it.
const PATIENCE: Span = Span::secs(3);
/// How long the only founder of a group waits for nodes that count it as a founder of theirs.
const ALONE: Span = Span::millis(400);

/// Whether a founder may take part in its group.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Verdict {
    /// It still asks the others.
    Asks {
        /// For how long it has asked.
        waited: Span,
    },
    /// It takes part.
    TakesPart,
    /// It must end.
    Refused(Objection),
}

/// Why a founder founds nothing.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Objection {
    /// A member of an existing group wanted to reach this other incarnation of the founder.
    KnownAs(Incarnation),
    /// A node that it does not name counts it among the founders of a group.
    Unnamed,
    /// A member of an existing group has refused it.
    Refused(Refusal),
}

/// The answers to a founder that asks.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Poll {
    began: Option<Instant>,
    /// Whether the roster of a member has this incarnation.
    pub(super) is_in_roster: bool,
    pub(super) accepted: List<NodeId, PEERS>,
    refused: Option<Objection>,
    /// For how long the founder waits for members that are no founders, and whether it has heard of one.
    patience: Span,
    knows_newcomer: bool,
}

impl Gate {
    /// Whether a founder may take part in its group now.
    pub fn founding<A>(&mut self, now: Instant, book: &Book<A>) -> Verdict {
        let Some(asks) = &mut self.asks else { return Verdict::TakesPart };
        if let Some(why) = asks.refused {
            return Verdict::Refused(why);
        }
        if self.me.is_founded && !self.is_strict {
            // A member of an existing group has accepted this node.
            self.asks = None;
            return Verdict::TakesPart;
        }
        let waited = now.since(*asks.began.get_or_insert(now));
        let others = book.others().count();
        let is_majority = asks.accepted.len() >= others.div_ceil(2);
        let may = match others {
            0 => waited >= ALONE,
            _ if self.is_strict => asks.excludes_other_disks(others, self.me.is_founded),
            _ => asks.accepted.len() >= others || (is_majority && waited >= PATIENCE),
        };
        let would_found = !self.me.is_founded && !asks.is_in_roster;
        if !may || (would_found && (asks.knows_newcomer || waited < asks.patience)) {
            return Verdict::Asks { waited };
        }
        self.asks = None;
        if self.is_strict {
            self.remember_taking_part();
        }
        Verdict::TakesPart
    }

    /// Lets a founder that still asks found the group only after this time. Members that have joined may need so long to reach it.
    pub const fn outwait(&mut self, patience: Span) {
        if let Some(asks) = &mut self.asks {
            asks.patience = patience;
        }
    }

    /// A node has joined the group, so the group exists. This founder then takes part only if a member accepts it. If it is the only
    /// founder, it has lost the disk with which it founded the group.
    pub(crate) fn note_newcomer<A>(&mut self, book: &Book<A>) {
        if let Some(asks) = &mut self.asks {
            asks.knows_newcomer = true;
        }
        if book.others().next().is_none() {
            self.refuse_to_found(Objection::KnownAs(Incarnation::default()));
        }
    }

    /// A founder that the roster lacks, with the disk that this node has met. The leader enters it, so that all members know that disk.
    pub fn unlisted_founder<A>(
        &self,
        book: &Book<A>,
        is_listed: impl Fn(Slot) -> bool,
    ) -> Option<(Slot, MemberId)> {
        let met = book.others().filter(|it| it.1.since == Index::ZERO).filter_map(|(slot, it)| {
            Some((
                slot,
                MemberId { node: it.node, incarnation: self.kept.peers.get(&it.node)?.incarnation },
            ))
        });
        [(book.slot, book.me)].into_iter().chain(met).find(|it| !is_listed(it.0))
    }

    /// Whether this node still asks whether the group exists.
    pub const fn asks(&self) -> bool {
        self.asks.is_some()
    }

    /// Whether a node has accepted this founder, which still asks.
    pub fn is_accepted_by(&self, node: NodeId) -> bool {
        self.asks.as_ref().is_some_and(|it| it.accepted.contains(&node))
    }

    /// The first reason for which this founder must end.
    pub fn objection(&self) -> Option<Objection> {
        self.asks.as_ref()?.refused
    }

    /// Counts a node's acceptance of this founder.
    pub(super) fn count_acceptance(&mut self, by: NodeId) {
        if let Some(asks) = self.asks.as_mut().filter(|asks| !asks.accepted.contains(&by)) {
            let _ = asks.accepted.push(by);
        }
    }

    pub(super) fn refuse_to_found(&mut self, why: Objection) {
        if let Some(asks) = &mut self.asks {
            asks.refused.get_or_insert(why);
        }
    }
}
