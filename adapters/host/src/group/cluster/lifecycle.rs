//! How the groups of a node follow the directory: they are opened and closed, and change their members when a node is
//! replaced. Also what a group does for the log, and when the node stops.

use super::Io;
use super::clients::reply;
use super::directory::{DIRECTORY, Directory};
use super::driver::{Driver, Group, Piece};
use super::state::State;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::storage::files::image_of;
use crate::storage::shared_log::Task;
use crate::wire::protocol::ReplyBody;
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::membership::detector::Verdict;
use quorate::node::Input;
use quorate::raft::{Change, Configuration, Message, Snapshot, Write};
use quorate::replica::{self, Header, Replica};
use quorate::time::Span;

/// The pause between two steps of a group from one set of members to another.
const PAUSE: Span = Span::millis(50);

impl<S: Service> Driver<S> {
    pub(super) fn directory(&self) -> Option<&Directory> {
        match self.node.group(DIRECTORY)?.state() {
            State::Directory(directory) => Some(directory),
            State::Service(_) => None,
        }
    }

    /// Opens the groups that were created, and closes those that were removed.
    pub(super) fn follow_directory(&mut self, io: &mut impl Io) {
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
            let _ = self.node.close(group);
            let Some(mut gone) = self.groups.remove(&group) else { continue };
            self.waiting = self.waiting.saturating_sub(gone.pieces.len());
            let (submitted, reads) = gone.clients.all();
            submitted.into_iter().for_each(|from| reply::<S>(group, from, ReplyBody::Unknown, io));
            let why = || ReplyBody::Rejected(format!("group {group} was removed"));
            for reading in reads {
                self.end_read(group, reading, why, io);
            }
            for piece in gone.pieces {
                if let Piece::Request(connection, request) = piece {
                    reply::<S>(group, (connection, request.number), why(), io);
                }
            }
            io.disk(Task::Remove(group));
        }
        for group in created {
            match self.settings.open(&mut self.node, group, None) {
                Ok(()) => drop(self.groups.insert(group, Group::default())),
                Err(error) => {
                    let line = format!("group {group} cannot be opened: {error}");
                    io.log(&Line::new(Level::Error, line).by(self.settings.me));
                }
            }
        }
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
        let (Some(it), Some(replica)) = (self.groups.get_mut(&group), self.node.group(group))
        else {
            return;
        };
        if !it.is_stale || it.storing > 0 {
            return;
        }
        it.is_stale = false;
        let mut image = replica.image();
        let snapshot = image.next().and_then(|write| match write {
            Write::Rebase { base, .. } => Some(base.snapshot),
            _ => None,
        });
        let snapshot = snapshot.map(|it| (it, snapshot_bytes(replica, it)));
        io.disk(Task::Rewrite(group, snapshot, image_of(replica)));
    }

    /// Gives the nodes their slots after some were replaced.
    fn replace(&mut self, replaced: &[NodeId], io: &mut impl Io) {
        self.settings.replace(replaced);
        for group in self.groups.keys() {
            // Refused only if this node was replaced itself. Then it ends.
            let _ = self.node.assign_slots(*group, self.settings.assignment());
        }
        self.changing.extend(self.groups.keys());
        io.replaced(replaced);
    }

    /// This node leads a group, whose members an earlier leader may have begun to change.
    pub(super) fn may_change(&mut self, group: GroupId) {
        if !self.settings.replaced.is_empty() {
            self.changing.insert(group);
        }
    }

    /// Lets the groups that this node leads take the next step towards their members. A step that is refused, because the new
    /// member lacks entries, is tried again.
    pub(super) fn change_members(&mut self, io: &mut impl Io) {
        if self.changing.is_empty() || self.now.mono < self.change_at {
            return;
        }
        self.change_at = self.now.mono.after(PAUSE);
        let members: Members = self.settings.slots().map(|it| it.0).collect();
        for group in std::mem::take(&mut self.changing) {
            let Some(raft) = self.node.group(group).map(Replica::raft) else { continue };
            if !raft.leads() {
                // The next leader goes on. A quiesced group that a replaced node has led must wake up to get one: the
                // detector, which watches nodes and no slots, may hear the node again.
                if let Some(gone) = raft.leader().filter(|slot| !members.contains(*slot)) {
                    self.step(Input::Group { group, input: replica::Input::Suspect(gone) }, io);
                }
                continue;
            }
            let configuration = raft.configuration();
            if *configuration == Configuration::of(members) {
                continue;
            }
            self.changing.insert(group);
            if let Some(next) = next_step(configuration, members) {
                let input = replica::Input::Reconfigure(next);
                self.step(Input::Group { group, input }, io);
            }
        }
    }

    /// Hands the leadership of each group to the first member that can take it.
    pub(super) fn hand_over(&mut self, io: &mut impl Io) {
        let leads = |group: &GroupId| self.node.group(*group).is_some_and(|it| it.raft().leads());
        let led: Vec<GroupId> = self.node.groups().filter(leads).collect();
        let timeout = self.settings.election_timeout;
        self.leaving = Some(self.now.mono.after(timeout.times(2)));
        let runs = |node| self.node.detector().verdict(node) == Some(Verdict::Alive);
        let others = self.settings.slots().filter(|it| runs(it.1)).map(|it| it.0);
        let others: Vec<Slot> = others.collect();
        for group in led {
            // Spreads the groups over the others. A refused transfer changes nothing.
            let first = usize::try_from(group.number()).unwrap_or(0) % others.len().max(1);
            for slot in others.iter().cycle().skip(first).take(others.len()) {
                let input = replica::Input::Transfer(*slot);
                self.step(Input::Group { group, input }, io);
            }
        }
    }
}

/// The next configuration on the way to these voters. A new one first learns. Then it takes the place of the old one in one
/// joint step, so that the group never depends on fewer members.
fn next_step(now: &Configuration, members: Members) -> Option<Configuration> {
    if now.is_joint() {
        return None; // It ends by itself.
    }
    let new = members.minus(now.members());
    if !new.is_empty() {
        return now.simple(&new.iter().map(Change::AddLearner).collect::<Vec<_>>()).ok();
    }
    let gone = now.members().minus(members).iter().map(Change::Remove);
    let changes = gone.chain(members.minus(now.voters()).iter().map(Change::AddVoter));
    now.enter_joint(true, &changes.collect::<Vec<_>>()).ok()
}

/// The bytes of the snapshot at the log start of a replica.
fn snapshot_bytes<S: Service>(replica: &Replica<State<S>>, snapshot: Snapshot) -> Vec<u8> {
    let Snapshot { boundary, size, digest } = snapshot;
    let term = replica.raft().term();
    // The replica gives them out as the content of a message.
    let message =
        Message::Chunk { term, boundary, digest, size, offset: 0, length: size, round: 0 };
    replica.chunk_of(&Header { message, early: false, bare: false }).to_vec()
}
