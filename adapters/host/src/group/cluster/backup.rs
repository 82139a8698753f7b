//! The [backup](crate::storage::backup) of one group. It is the same as that of a single group with this service.

use super::Io;
use super::clients::{From, Reading, reply};
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::state::{OneOf, ResponseOf, State};
use crate::service::Service;
use crate::service::database::ONLY_EXPORTS;
use crate::storage::backup::file::Backup;
use crate::storage::backup::transfer::frame_of;
use crate::wire::protocol::ReplyBody;
use quorate::id::{GroupId, Members, NodeId};
use quorate::replica::Replica;

impl<S: Service> Driver<S> {
    /// Answers a request for a part. The first one waits for a read, so that the backup has all that was acknowledged.
    pub(super) fn ask_for_backup(
        &mut self,
        group: GroupId,
        from: From,
        part: u64,
        io: &mut impl Io,
    ) {
        if group == DIRECTORY {
            let why = "has only the list of groups in group 0; take a backup of each group that `quorate group list` shows, or give a folder such as backups/ for all";
            return reply::<S>(group, from, ReplyBody::Rejected(why.to_owned()), io);
        }
        if S::IS_DETACHED {
            return reply::<S>(group, from, ReplyBody::Rejected(ONLY_EXPORTS.to_owned()), io);
        }
        if part == 0 {
            return self.read(group, Reading::Backup(from), io);
        }
        let part = self.backup.part(from.0, part);
        frame_of(group, from.1, part).into_iter().for_each(|it| io.reply(from.0, it));
    }

    /// Makes the backup, and sends its first part.
    pub(super) fn begin_backup(
        &mut self,
        group: GroupId,
        (connection, number): From,
        io: &mut impl Io,
    ) {
        let part = self
            .backup
            .begin(connection, || of(self.node.group(group)?, (group, self.settings.me)));
        frame_of(group, number, part).into_iter().for_each(|it| io.reply(connection, it));
    }
}

/// A backup of this replica of a group, on this node.
pub(crate) fn of<S: Service>(
    replica: &Replica<State<S>>,
    (group, node): (GroupId, NodeId),
) -> Option<Backup> {
    let inner = |it: &ResponseOf<S>| match it {
        OneOf::Service(response) => Some(response.clone()),
        OneOf::Directory(_) => None,
    };
    let (raft, mut state) = (replica.raft(), Vec::new());
    replica.write_backup_as(inner, (usize::MAX, Members::first(1)), &mut state).ok()?;
    let settings =
        (raft.configuration().voters().len() as u32, raft.config().election_timeout.as_millis());
    Backup::from_state(S::KIND.to_owned(), (group.number(), node.number()), settings, state)
}
