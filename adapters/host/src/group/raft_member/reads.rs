//! Linearizable reads. All that are collected have arrived before the replica begins its next read, so that one confirms them.

use super::{BodyIn, Caller, Clients, CommandIn, NodeView, RaftMember, encode_reply};
use crate::observer::health::Readiness;
use crate::wire::protocol::{Ask, ReplyBody};
use quorate::id::{GroupId, Index};
use quorate::raft::Read;

/// What waits for a read.
#[derive(Debug)]
pub(crate) enum Reading<C, Q> {
    Query(Q),
    /// The whole state.
    Backup,
    /// Only the proof that this node leads a quorum.
    Nothing,
    /// A request for a group that the node does not have. This group is the directory, which tells whether that exists.
    Lookup(GroupId, Box<Ask<C, Q>>),
}

type ReadingIn<N> = Reading<CommandIn<N>, <N as NodeView>::Query>;
pub(super) type Lookup<N> = (GroupId, Caller, Ask<CommandIn<N>, <N as NodeView>::Query>);

impl<C, Q> Clients<C, Q> {
    /// How many reads wait.
    pub(crate) fn reads(&self) -> usize {
        self.collected.len() + self.reading.len()
    }

    /// Whether the replica must begin a read.
    pub(crate) fn wants_read(&self) -> bool {
        !self.collected.is_empty()
    }

    /// The replica has begun this read.
    pub(super) fn reading(&mut self, read: Read) {
        self.reading.extend(self.collected.drain(..).map(|(from, what)| (read, from, what)));
    }

    /// Lets all reads begin again.
    pub(crate) fn restart_reads(&mut self) {
        self.collected.extend(self.reading.drain(..).map(|(_, from, what)| (from, what)));
    }

    fn next_read(&mut self, last: Read) -> Option<(Read, Caller, Reading<C, Q>)> {
        self.reading.front().filter(|it| it.0 <= last)?;
        self.reading.pop_front()
    }
}

impl<N: NodeView> RaftMember<N> {
    /// Collects a read.
    #[inline]
    pub(crate) fn read(&mut self, from: Caller, what: ReadingIn<N>) {
        if self.0.clients().reads() >= N::READS {
            let body = ReplyBody::Busy("too many reads wait; try again later".to_owned());
            return self.end_read(from, &what, body);
        }
        self.0.clients().collected.push((from, what));
    }

    /// Collects a read without a query. A follower names the leader instead, because a client's commands must reach that too.
    pub(crate) fn confirm(&mut self, from: Caller) {
        if self.0.replica().raft().leads() {
            self.read(from, Reading::Nothing);
        } else {
            self.0.reply(from, self.redirection());
        }
    }

    /// Answers a query from a state with this entry, which the replica has applied.
    #[inline]
    pub(crate) fn answer(&mut self, from: Caller, query: N::Query, after: Index) {
        if self.has_database() {
            return self.0.defer(from, Some(query), after);
        }
        self.0.reply(from, self.0.answer(&query));
    }

    /// Answers the reads up to this one. Returns the lookups among them, which the driver must answer.
    pub(super) fn readable(&mut self, last: Read) -> Vec<Lookup<N>> {
        let mut lookups = Vec::new();
        while let Some((_, from, what)) = self.0.clients().next_read(last) {
            match what {
                Reading::Query(query) => self.answer(from, query, Index::ZERO),
                Reading::Nothing => {
                    self.0.reply(from, ReplyBody::Busy(Readiness::Ready.into_answer()))
                }
                Reading::Backup => self.begin_backup(from),
                Reading::Lookup(group, ask) => lookups.push((group, from, *ask)),
            }
        }
        lookups
    }

    /// The leader does not confirm the reads up to this one. Their clients ask another node.
    pub(super) fn unreadable(&mut self, last: Read) {
        while let Some((_, from, what)) = self.0.clients().next_read(last) {
            self.end_read(from, &what, ReplyBody::NotLeader { leader: None });
        }
    }

    /// Refuses the reads that have not begun.
    pub(crate) fn refuse_collected(&mut self, why: impl Fn(&Self) -> BodyIn<N>) {
        for (from, what) in std::mem::take(&mut self.0.clients().collected) {
            self.end_read(from, &what, why(self));
        }
    }

    pub(super) fn end_read(&mut self, from: Caller, what: &ReadingIn<N>, body: BodyIn<N>) {
        let Reading::Lookup(group, _) = what else { return self.0.reply(from, body) };
        // Another node may know whether the group exists.
        let body = ReplyBody::<(), ()>::NotLeader { leader: None };
        if let Some(frame) = encode_reply(*group, from.1, body, |_| {}) {
            self.0.send_frame(from.0, frame);
        }
    }
}
