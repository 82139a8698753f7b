//! The [backup](crate::storage::backup) of one group. It is the same as that of a single group with this service.

use super::Io;
use super::clients::{From, Reading, reply};
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::state::{OneOf, ResponseOf};
use crate::service::Service;
use crate::storage::backup::file::Backup;
use crate::storage::backup::transfer::frame_of;
use crate::wire::protocol::ReplyBody;
use quorate::id::GroupId;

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
            let why = "has only the list of groups in group 0; take a backup of each group that `quorate group list` shows";
            return reply::<S>(group, from, ReplyBody::Rejected(why.to_owned()), io);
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
        let inner = |it: &ResponseOf<S>| match it {
            OneOf::Service(response) => Some(response.clone()),
            OneOf::Directory(_) => None,
        };
        let part = self.backup.begin(connection, || {
            let (settings, mut state) = (&self.settings, Vec::new());
            self.node.group(group)?.write_backup_as(inner, usize::MAX, &mut state).ok()?;
            let from = (group.number(), settings.me.number());
            let voters = self.node.group(group)?.raft().configuration().voters().len();
            let group = (voters as u32, settings.election_timeout.as_millis());
            Backup::from_state(S::KIND.to_owned(), from, group, state)
        });
        frame_of(group, number, part).into_iter().for_each(|it| io.reply(connection, it));
    }
}
