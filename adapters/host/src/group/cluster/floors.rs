//! How a node whose data folder [is a copy](crate::disk::origin) keeps the promises that it has forgotten.
//!
//! The other nodes may accept an older copy, because they write down late how much log it had. But one of them has each entry that the
//! node has acknowledged, and each term in which it has voted. So the node [asks](super::ends) all of them. The highest term and the
//! newest end of a log in their answers are the [`Floor`] of a group.
//!
//! 1. No group gets a message until every other node has answered.
//! 2. Only the directory gets messages until the node knows which groups it has: one that an answer lacks may have been removed.
//! 3. A group gets only the messages that its floor [allows](Floor::allows).
//! 4. The folder stays a copy until each group has [reached](Floor::is_reached) its floor on the disk. Until then each start asks anew.
//! 5. A leader steps down if a copy lacks entries that the node has acknowledged to it, because it would never send these again.

use super::Io;
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::ends::{Answer, Question};
use super::map::membership::MOST as NODES;
use crate::disk::origin::IF_NEWEST;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::shared_log::Task;
use quorate::id::{EntryId, GroupId, Incarnation, NodeId, Term};
use quorate::limits::GROUPS;
use quorate::raft::{Message, Raft};
use quorate::time::{Instant, Span};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// How often the node repeats its questions, and compares its groups with their floors.
const PAUSE: Span = Span::millis(100);
/// How long a stage lasts before the log says what the node waits for.
const SILENT: Span = Span::secs(2);
/// The most floors: each node may list other groups.
const FLOORS: usize = NODES * GROUPS;

/// A term and the end of a log. The node may have promised this much in a group, and no more.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Floor {
    term: Term,
    last: EntryId,
}

impl Floor {
    pub(super) fn of(raft: &Raft) -> Self {
        Self { term: raft.term(), last: raft.log().last() }
    }

    /// Whether a member that has got to `own` may get a message.
    fn allows(self, own: Self, message: &Message) -> bool {
        // A leader of an earlier term could commit entries beside those of its successor.
        let is_current = own.term.max(message.term()) >= self.term;
        match *message {
            // The answer promises nothing.
            Message::PreVote { last, .. } => last >= self.last,
            // The node may have voted in the term of the floor.
            Message::Vote { term, last, .. } => term > self.term && last >= self.last,
            // With these the member would vote for itself.
            Message::PreVoteReply { .. } | Message::VoteReply { .. } | Message::Campaign { .. } => {
                is_current && own.last >= self.last
            }
            _ => is_current,
        }
    }

    /// Whether Raft itself keeps the promises with a log that ends so. With an entry of a term it votes in that term no more.
    fn is_reached(self, last: EntryId) -> bool {
        last >= self.last && last.term >= self.term
    }
}

/// What the node waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Answers,
    Directory,
    Groups,
}

/// What a node keeps while its data folder is a copy.
#[derive(Debug)]
pub(crate) struct Floors {
    data: PathBuf,
    stage: Stage,
    /// The nodes that have not listed all their groups, each with the question that it must answer next.
    missing: SortedMap<NodeId, Question>,
    /// All nodes that were asked, and the first question.
    asked: SortedSet<NodeId>,
    first: Question,
    /// The highest version of the map that a node had when all had answered.
    version: u64,
    floors: SortedMap<GroupId, Floor>,
    next_at: Instant,
    /// When the stage began, and whether the log says what is missing now.
    began: Option<Instant>,
    is_logged: bool,
}

impl Floors {
    /// For the start with this random number.
    pub(crate) fn new(data: PathBuf, run: u64, others: &[NodeId]) -> Self {
        let first = Question { run, first: DIRECTORY };
        Self {
            data,
            stage: Stage::Answers,
            missing: others.iter().map(|node| (*node, first)).collect(),
            asked: others.iter().copied().collect(),
            first,
            version: 0,
            floors: SortedMap::new(),
            next_at: Instant::ORIGIN,
            began: None,
            is_logged: false,
        }
    }

    /// These are the other nodes now. One that has joined since the copy was made may have what this node has promised.
    pub(super) fn follow(&mut self, others: &[NodeId]) {
        self.missing.retain(|node, _| others.contains(node));
        for node in others {
            if self.stage != Stage::Groups && self.asked.insert(*node) {
                self.missing.insert(*node, self.first);
                self.enter(Stage::Answers);
            }
        }
    }

    pub(super) const fn deadline(&self) -> Instant {
        self.next_at
    }

    /// Takes a node's answer into account. Returns the next question to that node.
    pub(super) fn hear(&mut self, from: NodeId, answer: Answer) -> Option<Question> {
        let has_room = self.floors.len().saturating_add(answer.groups.len()) <= FLOORS;
        let asked = self.missing.get_mut(&from).filter(|it| **it == answer.to && has_room)?;
        for (group, told) in answer.groups {
            let it = self.floors.entry(group).or_default();
            *it = Floor { term: it.term.max(told.term), last: it.last.max(told.last) };
        }
        let Some(next) = answer.next else {
            self.missing.remove(&from);
            (self.next_at, self.is_logged) = (Instant::ORIGIN, false);
            return None;
        };
        asked.first = next;
        Some(*asked)
    }

    fn enter(&mut self, stage: Stage) {
        (self.stage, self.began, self.is_logged) = (stage, None, false);
    }

    /// What the node waits for, if the stage lasts and the log does not say it yet.
    fn warning(&mut self, now: Instant) -> Option<String> {
        if self.is_logged || now.since(*self.began.get_or_insert(now)) < SILENT {
            return None;
        }
        self.is_logged = true;
        let what = match self.stage {
            Stage::Answers => {
                let nodes: Vec<_> = self.missing.keys().map(ToString::to_string).collect();
                format!(
                    "takes no part until every node has told where its logs end, which an older program cannot, and waits for node {}",
                    nodes.join(", ")
                )
            }
            Stage::Directory => {
                "takes no part until a leader has sent it the list of groups".to_owned()
            }
            Stage::Groups => format!(
                "votes only for the newest logs until leaders have sent it their entries (groups left: {}, the first is group {})",
                self.floors.len(),
                self.floors.keys().next()?
            ),
        };
        Some(format!("{} is a copy, so this node {what}; {IF_NEWEST}", self.data.display()))
    }
}

impl<S: Service> Driver<S> {
    /// Whether a group must not get this message, because the data folder is a copy. To Raft that is a lost message.
    pub(super) fn is_too_early(&self, group: GroupId, message: &Message) -> bool {
        let Some(copy) = &self.floors else { return false };
        match copy.stage {
            Stage::Answers => true,
            Stage::Directory if group != DIRECTORY => true,
            Stage::Directory | Stage::Groups => {
                let both = copy.floors.get(&group).zip(self.node.group(group));
                both.is_some_and(|(floor, it)| !floor.allows(Floor::of(it.raft()), message))
            }
        }
    }

    /// Whether this message shows that a copy lacks entries which this node, as the leader, counts as acknowledged.
    pub(super) fn has_lost_entries(
        &self,
        (from, start): (NodeId, Incarnation),
        group: GroupId,
        message: &Message,
    ) -> bool {
        let Message::Conflict { term, rejected, .. } = *message else { return false };
        let is_sender = |slot| self.node.node_in(group, slot) == Some(from);
        let raft = self.node.group(group).map(|it| it.raft()).filter(|it| it.term() == term);
        self.copies.get(&from) == Some(&start)
            && raft.is_some_and(|it| {
                it.peers().any(|(slot, peer)| is_sender(slot) && rejected <= peer.matched)
            })
    }

    /// Takes the steps that are due while the data folder is a copy.
    pub(super) fn follow_floors(&mut self, io: &mut impl Io) {
        let now = self.now.mono;
        let Some(mut copy) = self.floors.take_if(|it| it.next_at <= now) else { return };
        copy.next_at = now.after(PAUSE);
        copy.missing.iter().for_each(|(node, question)| self.ask_for_ends(*node, *question));
        if copy.stage == Stage::Answers && copy.missing.is_empty() {
            copy.version = self.exchange.newest;
            copy.enter(Stage::Directory);
        }
        if copy.stage == Stage::Directory && self.has_followed(&copy) {
            copy.enter(Stage::Groups);
        }
        if copy.stage == Stage::Groups {
            copy.floors.retain(|group, floor| match self.node.group(*group) {
                Some(replica) => !floor.is_reached(replica.raft().log().last()),
                None => {
                    self.view.map().is_none()
                        && !self.directory().is_some_and(|it| it.was_removed(*group))
                }
            });
            if copy.floors.is_empty() {
                let line = format!(
                    "{} was a copy, and now has all that the other nodes had",
                    copy.data.display()
                );
                io.log(&Line::new(Level::Info, line).by(self.settings.me));
                return io.disk(Task::AcceptCopy(copy.data));
            }
        }
        if let Some(line) = copy.warning(now) {
            io.log(&Line::new(Level::Warn, line).by(self.settings.me));
        }
        self.floors = Some(copy);
    }

    /// Whether this node has the groups that the others expect: its map is as new as theirs or, without one, the directory is applied
    /// up to its floor.
    fn has_followed(&self, copy: &Floors) -> bool {
        if copy.version > 0 || self.view.membership().is_some() {
            return self.view.version() >= copy.version.max(1);
        }
        let both = copy.floors.get(&DIRECTORY).zip(self.node.group(DIRECTORY));
        !self.directory_changed
            && both.is_none_or(|(floor, it)| floor.is_reached(it.applied().entry))
    }
}
