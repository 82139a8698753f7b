//! The explicit founding of a group. `Member` and every kind of server whose members change use this machine.
//!
//! **The rule: a founder with an empty disk begins only if an act has seen all founders at one moment at which none had begun.**
//!
//! An empty disk cannot tell a new group from one whose other members are out of reach. So it runs no protocol, and waits. The operator's
//! [`Act`] takes four rounds, and each needs the answer of every founder:
//!
//! | round | the founders | without it |
//! |---|---|---|
//! | `Ask` | name their [`Stage`] and their run | |
//! | `Confirm` | name the same run again, and still have not begun, so that was true of all at one moment | another act could found the group between two answers, and a disk that was erased since would count as new |
//! | `Prepare` | store that they are founders | an act that is cut off would leave founders that look like erased ones |
//! | `Begin` | start | |
//!
//! An order names the run that it is for, so a late one does nothing to a later disk. An act is in no file and no start script, so
//! nothing repeats it. `TigerBeetle`'s `format` and `CockroachDB`'s `init` have the same purpose.
//!
//! **Rejected designs**
//!
//! - *Waiting for the other founders, or for a time.* All founders may be erased while nodes that have joined keep the group.
//! - *An order that founders pass on.* It outlives the disks for which it was given.

#[cfg(test)]
mod tests;

use crate::bounded::Map;
use crate::id::NodeId;
use crate::limits::MOST;
use core::fmt;

/// How far the disk of a founder has come. A founder reports only a stage that a restart keeps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Stage {
    /// No act has chosen it.
    Blank,
    /// It may begin.
    Prepared,
    /// It runs the protocols.
    Begun,
}

crate::impl_codec!(enum Stage { 0 => Blank, 1 => Prepared, 2 => Begun });

/// What a founder answers to each order.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Report {
    /// Its stage.
    pub stage: Stage,
    /// A random number of its present start.
    pub run: u64,
}

impl Report {
    /// The founder's stage after this order.
    #[must_use]
    pub const fn obey(self, order: Order) -> Stage {
        match (self.stage, order.round) {
            (Stage::Blank, Round::Prepare) if order.run == self.run => Stage::Prepared,
            (Stage::Prepared, Round::Begin) if order.run == self.run => Stage::Begun,
            _ => self.stage,
        }
    }
}

/// The rounds of an act, in their order.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[expect(missing_docs, reason = "the first comment of this file has them")]
pub enum Round {
    Ask,
    Confirm,
    Prepare,
    Begin,
}

crate::impl_codec!(enum Round { 0 => Ask, 1 => Confirm, 2 => Prepare, 3 => Begin });

/// What an act sends to a founder. It may be lost, doubled and late.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Order {
    /// The act's present round.
    pub round: Round,
    /// The run that the founder has named last.
    pub run: u64,
}

crate::impl_codec!(struct Order { round, run });

/// Why a group was not founded.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum NotFounded {
    /// The group was founded before.
    Exists,
    /// Another founder has begun, and this one has an empty disk.
    LostDisk(NodeId),
    /// This founder has not answered in time. A later act completes what this one has done.
    Silent(NodeId),
    /// This founder has started again during the act.
    Restarted(NodeId),
    /// The node that was asked is no founder, or its configuration lets the group found itself.
    NotExplicit,
    /// This founder and the one that was asked have not started from the same backup and floor.
    OtherBackup(NodeId),
}

impl fmt::Display for NotFounded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exists => f.write_str("the group exists already; found a group only once"),
            Self::LostDisk(node) => write!(
                f,
                "the group exists already, and node {node} has none of its data; if that node has lost its disk, replace it; if the group \
                 was never used, give all founders the explicit founding and empty disks"
            ),
            Self::Silent(node) => write!(f, "node {node} does not answer; start all founders, and found the group again"),
            Self::Restarted(node) => write!(f, "node {node} has started again meanwhile; found the group again"),
            Self::OtherBackup(node) => write!(f, "node {node} and this one have not started from the same backup and floor; start all founders with the same ones, and found the group again"),
            Self::NotExplicit => f.write_str("this node waits for no founding; ask a founder that has the explicit founding in its configuration"),
        }
    }
}

impl core::error::Error for NotFounded {}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Founder {
    last: Option<Report>,
    /// Whether it has done what the present round asks.
    is_done: bool,
}

/// One attempt to found a group. Its host repeats the [orders](Self::orders) until it has an outcome, or [gives up](Self::give_up).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Act {
    round: Round,
    founders: Map<NodeId, Founder, { MOST.members }>,
}

impl Act {
    /// `None` if there are no founders, or more than a group can have.
    pub fn new(nodes: impl IntoIterator<Item = NodeId>) -> Option<Self> {
        let mut founders = Map::new();
        for node in nodes {
            founders.insert(node, Founder { last: None, is_done: false }).ok()?;
        }
        (!founders.is_empty()).then_some(Self { round: Round::Ask, founders })
    }

    /// The present round.
    #[must_use]
    pub const fn round(&self) -> Round {
        self.round
    }

    /// The orders of the present round that are not answered yet.
    pub fn orders(&self) -> impl Iterator<Item = (NodeId, Order)> {
        let open = self.founders.iter().filter(|it| !it.1.is_done);
        open.map(|(node, it)| {
            (*node, Order { round: self.round, run: it.last.map_or(0, |it| it.run) })
        })
    }

    /// Takes a founder's answer to an order of this act and of this round. Returns the outcome, once there is one.
    pub fn hear(
        &mut self,
        from: NodeId,
        round: Round,
        report: Report,
    ) -> Option<Result<(), NotFounded>> {
        let founder =
            self.founders.get_mut(&from).filter(|it| round == self.round && !it.is_done)?;
        let before = founder.last.replace(report);
        let is_same_run = before.is_some_and(|it| it.run == report.run);
        founder.is_done = match round {
            Round::Ask => true,
            Round::Confirm if before == Some(report) => true,
            // Another act has prepared it.
            Round::Confirm if is_same_run && report.stage == Stage::Prepared => true,
            Round::Confirm if report.stage == Stage::Begun => return Some(Err(NotFounded::Exists)),
            Round::Confirm => return Some(Err(NotFounded::Restarted(from))),
            _ if report.stage == Stage::Blank && !is_same_run => {
                return Some(Err(NotFounded::Restarted(from)));
            }
            Round::Prepare => report.stage >= Stage::Prepared,
            Round::Begin => report.stage == Stage::Begun,
        };
        if self.orders().next().is_some() { None } else { self.end_round() }
    }

    fn end_round(&mut self) -> Option<Result<(), NotFounded>> {
        self.round = match (self.round, self.refusal()) {
            (Round::Ask, _) => Round::Confirm,
            (Round::Confirm, Some(why)) => return Some(Err(why)),
            (Round::Confirm, None) => Round::Prepare,
            (Round::Prepare, _) => Round::Begin,
            (Round::Begin, _) => return Some(Ok(())),
        };
        self.founders.iter_mut().for_each(|it| it.1.is_done = false);
        None
    }

    /// Where a founder has begun, an act may only complete an earlier one.
    fn refusal(&self) -> Option<NotFounded> {
        self.first_at(Stage::Begun)?;
        let has_prepared = self.first_at(Stage::Prepared).is_some();
        self.first_at(Stage::Blank)
            .map(NotFounded::LostDisk)
            .or((!has_prepared).then_some(NotFounded::Exists))
    }

    fn first_at(&self, stage: Stage) -> Option<NodeId> {
        self.founders
            .iter()
            .find(|it| it.1.last.is_some_and(|it| it.stage == stage))
            .map(|it| *it.0)
    }

    /// The outcome of an act whose time is over.
    #[must_use]
    pub fn give_up(&self) -> NotFounded {
        let refusal = self.refusal().filter(|_| matches!(self.round, Round::Ask | Round::Confirm));
        let silent = self.orders().next().map(|it| NotFounded::Silent(it.0));
        refusal.or(silent).unwrap_or(NotFounded::Exists)
    }
}
