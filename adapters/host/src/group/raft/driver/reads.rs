//! Answers queries and gives backups once the replica says that a read is linearizable.

use super::Driver;
use super::machine::Core;
use super::runtime::Io;
use crate::service::Service;
use crate::service::queries::reply_to;
use crate::storage::backup::file::Backup;
use crate::storage::backup::transfer::{Part, frame_of};
use crate::wire::diagnostics;
use crate::wire::protocol::ReplyBody;
use quorate::Refused;
use quorate::id::{Index, NodeId};
use quorate::raft::Read;
use quorate::replica::Input;
use quorate::time::Now;

/// The most reads that wait for the leader to be confirmed. Further clients are asked to try again.
const READS: usize = 65_536;

/// What a client reads.
#[derive(Debug)]
pub(super) enum Reading<Q> {
    /// The answer to a query.
    Query(Q),
    /// The whole state, as a backup.
    Backup,
}

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Begins the linearizable reads that were collected. All have arrived before this step, so one read of the replica
    /// confirms them.
    pub(super) fn read(&mut self, now: Now, io: &mut impl Io) {
        let room = READS.saturating_sub(self.reading.len()).min(self.queries.len());
        for (connection, number, _) in self.queries.split_off(room) {
            let body = ReplyBody::Busy("too many reads wait; try again later".to_owned());
            self.reply(connection, number, body, io);
        }
        if self.queries.is_empty() || self.core.is_between_epochs() {
            return;
        }
        match self.step(now, Input::Read) {
            Ok(()) => self.perform(io),
            Err(refused) => {
                for (connection, number, _) in std::mem::take(&mut self.queries) {
                    self.reply(connection, number, self.refusal(refused), io);
                }
            }
        }
    }

    /// Sends a client the first part of a certified backup, and keeps the others for it.
    pub(crate) fn give_certified(
        &mut self,
        connection: u64,
        backup: Option<Backup>,
        io: &mut impl Io,
    ) {
        let number = diagnostics::CERTIFIED_BACKUP;
        if backup.is_none() {
            return self.reply(
                connection,
                number,
                ReplyBody::Busy("has no certified state at present".to_owned()),
                io,
            );
        }
        let part = self.backup.begin(connection, || backup);
        self.reply_part(connection, number, part, io);
    }

    /// Sends a client a part of a backup.
    pub(super) fn reply_part(
        &self,
        connection: u64,
        number: u64,
        part: Option<Part>,
        io: &mut impl Io,
    ) {
        if let Some(frame) = frame_of(self.group, number, part) {
            io.reply(connection, frame);
        }
    }

    /// Answers the reads that are now linearizable: those up to `read`.
    pub(super) fn answer_reads(&mut self, read: Read, io: &mut impl Io) {
        while self.reading.front().is_some_and(|(waits_for, ..)| *waits_for <= read) {
            let Some((_, connection, number, what)) = self.reading.pop_front() else { return };
            match what {
                Reading::Query(query) if S::IS_DETACHED => {
                    self.core.defer((connection, number), Some(query), Index::ZERO)
                }
                Reading::Backup if S::IS_DETACHED => {
                    self.core.defer((connection, number), None, Index::ZERO)
                }
                Reading::Query(query) => {
                    let answer = reply_to(self.core.replica().state(), &query);
                    self.reply(connection, number, answer, io);
                }
                Reading::Backup => {
                    let replica = self.core.replica();
                    let me = self.node(replica.raft().config().me).map_or(0, NodeId::number);
                    let from = (self.group.number(), me);
                    let part = self.backup.begin(connection, || Backup::of(replica, from));
                    self.reply_part(connection, number, part, io);
                }
            }
        }
    }

    /// Refuses the reads up to `read`, because the leader does not confirm them. Their clients ask another
    /// node.
    pub(super) fn refuse_reads(&mut self, read: Read, io: &mut impl Io) {
        while self.reading.front().is_some_and(|(waits_for, ..)| *waits_for <= read) {
            let Some((_, connection, number, _)) = self.reading.pop_front() else { return };
            let body = self.refusal(Refused::NotLeader { leader: None });
            self.reply(connection, number, body, io);
        }
    }
}
