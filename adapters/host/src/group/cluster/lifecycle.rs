//! How the groups of a node follow the directory: they are opened and closed.
//! Also what a group does for the log, and when the node stops.

use super::Io;
use super::clients::{Body, reply};
use super::directory::{DIRECTORY, Directory};
use super::driver::{Driver, Group};
use super::settings::snapshot_of;
use super::state::State;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::storage::files::image_of;
use crate::storage::shared_log::{Image, Task};
use crate::storage::store::OpenError;
use crate::wire::protocol::ReplyBody;
use quorate::id::{GroupId, Members, Slot};
use quorate::node::Input;
use quorate::replica;

/// A record without writes: the length of an empty list.
const NO_WRITES: [u8; 1] = [0];

impl<S: Service> Driver<S> {
    pub(super) fn directory(&self) -> Option<&Directory> {
        match self.node.group(DIRECTORY)?.state() {
            State::Directory(directory) => Some(directory),
            State::Service(_) => None,
        }
    }

    /// Opens the groups that were created, and closes those that were removed.
    pub(super) fn follow_directory(&mut self, io: &mut impl Io) {
        self.take_from_directory(io);
        if !self.view.is_founder || self.view.map().is_some() || self.view.gone.is_some() {
            return self.directory_changed = false;
        }
        if !self.directory_changed || !self.has_whole_directory() {
            return;
        }
        self.directory_changed = false;
        let Some(directory) = self.directory() else { return };
        let replaced = directory.replaced();
        let replaced = (replaced.len() > self.settings.replaced.len()).then(|| replaced.to_vec());
        let created: Vec<GroupId> =
            directory.groups().filter(|it| !self.groups.contains_key(it)).collect();
        let removed: Vec<GroupId> =
            self.groups.keys().copied().filter(|it| directory.was_removed(*it)).collect();
        if let Some(replaced) = replaced {
            self.replace(&replaced, io);
        }
        for group in removed {
            self.close_removed(group, io);
            io.disk(Task::Remove(group));
        }
        for group in created {
            match self.found(group, io) {
                Ok(()) => self.add_group(group, 0),
                Err(error) => {
                    let line = format!("group {group} cannot be opened: {error}");
                    io.log(&Line::new(Level::Error, line).by(self.settings.me));
                }
            }
        }
    }

    /// A replica was just opened, in this epoch of its placement.
    pub(super) fn add_group(&mut self, group: GroupId, since: u64) {
        self.groups.insert(group, Group::since(since));
        self.open_database(group);
    }

    pub(super) fn close_removed(&mut self, group: GroupId, io: &mut impl Io) {
        self.close(group, || ReplyBody::Rejected(format!("group {group} was removed")), io);
    }

    /// Closes a group. Each request that has had no effect gets the reply `why`.
    pub(super) fn close(&mut self, group: GroupId, why: impl Fn() -> Body<S>, io: &mut impl Io) {
        self.end_alone(group, io);
        self.close_database(group, io)
            .into_iter()
            .for_each(|from| reply::<S>(group, from, why(), io));
        if let Some(mut member) = self.member(group, io) {
            member.close(&why);
        }
        let _ = self.node.close(group);
        self.applications.comparisons.remove(&group);
        self.applications.unread.remove(&group);
        let Some(gone) = self.groups.remove(&group) else { return };
        for (connection, request) in self.backlog.remove(gone.queues) {
            reply::<S>(group, (connection, request.number), why(), io);
        }
    }

    /// Opens a group that has no log on this node.
    fn found(&mut self, group: GroupId, io: &mut impl Io) -> Result<(), OpenError> {
        let replaced = self.directory().map(|it| it.replaced_before(group)).unwrap_or_default();
        let founders = self.settings.members_after(replaced);
        let record = self.settings.first_record(NO_WRITES.to_vec(), founders);
        let image = Image { records: vec![record.clone()], ..Image::default() };
        self.settings.open(&mut self.node, group, image)?;
        if founders != Members::first(self.settings.nodes.len()) {
            io.disk(Task::Rewrite(group, None, record));
        }
        Ok(())
    }

    /// Whether the directory has applied its whole log since this start, so that it does not list groups again that were removed.
    fn has_whole_directory(&mut self) -> bool {
        let replica = self.node.group(DIRECTORY).filter(|_| !self.knows_directory);
        self.knows_directory |= replica.is_some_and(|replica| {
            replica.applied().entry.index >= replica.raft().log().last().index
        });
        self.knows_directory
    }

    /// Writes a group anew, if the log needs that. It waits for a snapshot that is being written, which would be newer.
    pub(super) fn rewrite(&mut self, group: GroupId, io: &mut impl Io) {
        let Some(it) = self.groups.get_mut(&group).filter(|it| it.is_stale && it.storing == 0)
        else {
            return;
        };
        let Some(replica) = self.node.group(group) else { return };
        it.is_stale = false;
        let record = self.settings.first_record(image_of(replica), replica.raft().config().voters);
        io.disk(Task::Rewrite(group, snapshot_of(replica), record));
    }

    /// Hands the leadership of each group to the first member that can take it.
    pub(super) fn hand_over(&mut self, io: &mut impl Io) {
        let leads = |group: &GroupId| self.node.group(*group).is_some_and(|it| it.raft().leads());
        let led: Vec<GroupId> = self.node.groups().filter(leads).collect();
        let timeout = self.settings.election_timeout;
        self.leaving = Some(self.now.mono.after(timeout.times(2)));
        let is_other = |node| node != self.settings.me && self.may_lead(node);
        let others_in =
            |group| self.members_of(group).into_iter().filter(|it| is_other(it.1)).map(|it| it.0);
        let led: Vec<(GroupId, Vec<Slot>)> =
            led.into_iter().map(|it| (it, others_in(it).collect())).collect();
        for (group, others) in led {
            // Spreads the groups over the others. A refused transfer changes nothing.
            let first = usize::try_from(group.number()).unwrap_or(0) % others.len().max(1);
            for slot in others.iter().cycle().skip(first).take(others.len()) {
                let input = replica::Input::Transfer(*slot);
                self.step(Input::Group { group, input }, io);
            }
        }
    }
}
