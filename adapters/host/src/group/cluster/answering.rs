//! Replies to clients: reads, what a node knows without asking others, and what becomes of those that wait when the leader
//! changes.

use super::Io;
use super::clients::{Body, Reading, reply};
use super::directory::{DIRECTORY, Directory};
use super::driver::Driver;
use super::state::{CommandOf, Inner, OneOf, QueryOf};
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::service::queries::TOO_MUCH;
use crate::wire::diagnostics;
use crate::wire::protocol::{Ask, ReplyBody};
use crate::wire::read_lease;
use crate::wire::transfer::Transfer;
use quorate::Refused;
use quorate::id::{GroupId, Index, Slot};
use quorate::node::Input;
use quorate::replica;

/// The most reads that wait in one group.
const READS: usize = 4_096;

impl<S: Service> Driver<S> {
    /// Begins a linearizable read.
    pub(super) fn read(&mut self, group: GroupId, reading: Reading<S>, io: &mut impl Io) {
        let Some(it) = self.groups.get_mut(&group) else { return };
        if it.clients.reads() >= READS {
            let body = || ReplyBody::Busy("too many reads wait; try again later".to_owned());
            return self.end_read(group, reading, body, io);
        }
        it.clients.begins(reading);
        self.step(Input::Group { group, input: replica::Input::Read }, io);
    }

    pub(super) fn answer(
        &mut self,
        group: GroupId,
        from: (u64, u64),
        ask: Ask<CommandOf<S>, QueryOf<S>>,
        io: &mut impl Io,
    ) {
        if let (Ask::Status, Some(part)) = (&ask, diagnostics::part_asked(from.1)) {
            return self.ask_for_backup(group, from, part, io);
        }
        if let (Ask::Status, Some(nth), true) =
            (&ask, diagnostics::export_asked(from.1), self.databases.has(group))
        {
            return if nth == 0 {
                self.read(group, Reading::Backup(from), io)
            } else {
                self.pull_backup(group, from.0, nth)
            };
        }
        let body = match ask {
            Ask::Submit(_) => return, // `work_on` submits these together.
            Ask::Query(_) if read_lease::is_marked(from.1) => {
                ReplyBody::Rejected(read_lease::IN_MANY_GROUPS.to_owned())
            }
            Ask::Query(query) => return self.read(group, Reading::Query(from, query), io),
            Ask::Status if from.1 == diagnostics::FIGURES => ReplyBody::Busy(self.figures(group)),
            Ask::Status if from.1 == diagnostics::UNUSED && !self.unused().is_empty() => {
                ReplyBody::Busy(self.unused().join("\n"))
            }
            Ask::Status if from.1 == diagnostics::REMOVED && self.directory().is_some() => {
                let ranges = self.directory().into_iter().flat_map(Directory::removed);
                ReplyBody::Busy(ranges.map(|(first, last)| format!("{first}-{last} ")).collect())
            }
            Ask::Status if from.1 == diagnostics::NUMBER => {
                let status = || ReplyBody::Status(self.status(group));
                self.trouble().map_or_else(status, ReplyBody::Busy)
            }
            Ask::Status if from.1 == diagnostics::DEGRADED => {
                self.alone.trouble(group).map_or_else(|| ReplyBody::Status(self.status(group)), ReplyBody::Busy)
            }
            Ask::Status if from.1 == diagnostics::READY => ReplyBody::Busy(self.readiness().into_answer()),
            Ask::Status => match Transfer::asked(from.1) {
                Some(transfer) => self.transfer(group, transfer, io),
                None => ReplyBody::Status(self.status(group)),
            },
            Ask::Members => ReplyBody::Members(self.members(group)),
            Ask::Leave { node } if group == DIRECTORY => self.dismiss(node),
            Ask::Leave { node } => ReplyBody::Rejected(format!(
                "a node leaves all groups of its cluster together; run: quorate leave {node} --group 0"
            )),
            Ask::Join { .. } => ReplyBody::Rejected(
                "this node belongs to a cluster, which only a node with [groups] in its file can join".to_owned(),
            ),
        };
        reply::<S>(group, from, body, io);
    }

    /// Whether other nodes must answer for a group that this node does not have: its members, or else those of the directory.
    pub(super) fn is_elsewhere(&self, group: GroupId) -> bool {
        self.placement(group).is_some() || !self.groups.contains_key(&DIRECTORY)
    }

    /// Answers what is about this node, and sends the client on with any other request.
    pub(super) fn answer_without_replica(
        &mut self,
        group: GroupId,
        from: (u64, u64),
        ask: &Ask<CommandOf<S>, QueryOf<S>>,
        io: &mut impl Io,
    ) {
        let is_placed = self.placement(group).is_some();
        let is_of_group = diagnostics::part_asked(from.1).is_some()
            || S::IS_DETACHED && diagnostics::export_asked(from.1).is_some()
            || Transfer::asked(from.1).is_some();
        match ask {
            Ask::Status if is_placed && !is_of_group => self.answer(group, from, Ask::Status, io),
            Ask::Members if is_placed && group == DIRECTORY => {
                self.answer(group, from, Ask::Members, io)
            }
            _ => {
                let leader = self.redirection(if is_placed { group } else { DIRECTORY });
                reply::<S>(group, from, ReplyBody::NotLeader { leader }, io);
            }
        }
    }

    /// The reply to a request that a group has refused.
    pub(super) fn refusal(&self, group: GroupId, refused: Refused) -> Body<S> {
        match refused {
            Refused::NotLeader { leader } => {
                ReplyBody::NotLeader { leader: leader.and_then(|it| self.place(group, it)) }
            }
            Refused::Meaningless | Refused::Unfit(_) => ReplyBody::Rejected(refused.to_string()),
            _ => ReplyBody::Busy(refused.to_string()),
        }
    }

    /// Ends the wait of all clients of a group, because this node does not lead it.
    pub(super) fn follow(&mut self, group: GroupId, leader: Option<Slot>, io: &mut impl Io) {
        let Some(it) = self.groups.get_mut(&group) else { return };
        if leader.is_some() {
            it.holds_back = None;
        }
        it.lost_at = leader.is_none().then(|| it.lost_at.unwrap_or(self.now.mono));
        self.alone.stir(group);
        let (submitted, reads) = it.clients.all();
        for from in submitted {
            reply::<S>(group, from, ReplyBody::Unknown, io);
        }
        let leader = leader.and_then(|slot| self.place(group, slot));
        for reading in reads {
            let leader = leader.clone();
            self.end_read(group, reading, || ReplyBody::NotLeader { leader }, io);
        }
        let stopped = self.node.group(group).and_then(|it| it.raft().stopped());
        if let Some(why) = stopped {
            let line = format!("group {group} has stopped on this node: {why:?}; the others go on");
            io.log(&Line::new(Level::Error, line).by(self.settings.me));
        }
    }

    /// Answers a read that is linearizable now.
    pub(super) fn answer_read(&mut self, group: GroupId, reading: Reading<S>, io: &mut impl Io) {
        match reading {
            Reading::Query(from, OneOf::Service(query)) if S::IS_DETACHED => {
                self.defer(group, from, Some(query), Index::ZERO)
            }
            Reading::Backup(from) if S::IS_DETACHED => self.defer(group, from, None, Index::ZERO),
            Reading::Query(from, query)
                if self.node.group(group).is_some_and(|it| it.state().is_too_long(&query)) =>
            {
                reply::<S>(group, from, ReplyBody::Rejected(TOO_MUCH.to_owned()), io);
            }
            Reading::Query(from, query) => {
                let answer = self.node.group(group).and_then(|it| it.state().answer(&query));
                let body = answer.map_or(ReplyBody::Unknown, |it| ReplyBody::Answer(Inner(it)));
                reply::<S>(group, from, body, io);
            }
            Reading::Backup(from) => self.begin_backup(group, from, io),
            Reading::Group(wanted, connection, request) => {
                // The directory may have the group by now.
                self.follow_directory(io);
                if self.groups.contains_key(&wanted) || self.is_elsewhere(wanted) {
                    return self.queue_request(wanted, connection, request, io);
                }
                if self.directory().is_some_and(|it| it.has(wanted)) {
                    let why =
                        format!("group {wanted} is being placed on its nodes; try again later");
                    return reply::<S>(
                        wanted,
                        (connection, request.number),
                        ReplyBody::Busy(why),
                        io,
                    );
                }
                let was_removed = self.directory().is_some_and(|it| it.was_removed(wanted));
                let why = if was_removed {
                    format!("group {wanted} was removed; create one with another number")
                } else {
                    format!(
                        "group {wanted} does not exist; create it first (quorate group create {wanted})"
                    )
                };
                reply::<S>(wanted, (connection, request.number), ReplyBody::Rejected(why), io);
            }
        }
    }

    /// Ends a read that this node cannot serve.
    pub(super) fn end_read(
        &mut self,
        group: GroupId,
        reading: Reading<S>,
        body: impl FnOnce() -> Body<S>,
        io: &mut impl Io,
    ) {
        match reading {
            Reading::Query(from, _) | Reading::Backup(from) => reply::<S>(group, from, body(), io),
            // Another node may know whether the group exists.
            Reading::Group(wanted, connection, request) => {
                let body = ReplyBody::NotLeader { leader: None };
                reply::<S>(wanted, (connection, request.number), body, io);
            }
        }
    }
}
