//! What a node does with the frames of its clients: it finds the group, or says why it cannot.

use super::HybridClusterNode;
use super::intake::{Offered, Sender};
use super::port::Port;
use super::replica::Replica;
use crate::config::hybrid_cluster::CLERK;
use crate::group::cluster::directory::Command as AmongCrashes;
use crate::group::council::Packet;
use crate::group::hybrid::waiting::Waiting;
use crate::group::hybrid_cluster::directory::{DIRECTORY, Query};
use crate::group::hybrid_cluster::site::addresses;
use crate::group::hybrid_cluster::wire::{FromNode, Standing, ToNode};
use crate::server::Io;
use crate::server::handshake::cluster::welcome_client;
use crate::server::io::ConnectionId;
use crate::signing::Speaker;
use crate::tls::Role;
use crate::wire::diagnostics::{CENSUS, CHALLENGES, FIGURES, IDENTITY, Question, WAITING};
use crate::wire::frame::{self, Kind};
use crate::wire::introduction::FirstFrame;
use crate::wire::protocol::{Ask, Reply, ReplyBody, Request, Welcome};
use quorate::group::OPERATOR;
use quorate::id::{ClientId, GroupId, Index};
use quorate::pbft::statement::CLIENT;

const ONLY_SIGNED: &str = "nodes of this cluster may lie, so only its operator changes it; use `quorate group` or `quorate cluster`, with \
                           --config and --key";

const CROWDED: &str = "the node has requests for too many groups; try again later";

fn number_of(request: &[u8]) -> Result<u64, frame::Error> {
    postcard::take_from_bytes(request).map(|it| it.0).map_err(|_| frame::Error::Malformed)
}

/// Whether a request only asks what the node knows. Its client would take a refusal for the answer.
fn is_question(request: &[u8]) -> bool {
    frame::decode::<Request<(), ()>>(request).is_ok_and(|it| {
        matches!(it.ask, Ask::Status | Ask::Members)
            && !matches!(Question::under(it.number), Question::Confirm | Question::Transfer(_))
    })
}

fn reply(
    io: &mut Io,
    to: ConnectionId,
    (group, request): (GroupId, &[u8]),
    body: ReplyBody<(), ()>,
) -> Result<(), frame::Error> {
    let frame = frame::encode(Kind::Reply, group, &Reply { number: number_of(request)?, body });
    frame.into_iter().for_each(|it| io.reply(to, it));
    Ok(())
}

impl HybridClusterNode {
    /// Answers the first frame on the port for normal commands.
    pub(super) fn welcome(
        &self,
        io: &mut Io,
        id: ConnectionId,
        group: GroupId,
        first: &FirstFrame,
    ) -> Result<(), frame::Error> {
        if matches!(first, FirstFrame::Client) {
            return welcome_client(io, id, group, self.out.own.id.node);
        }
        io.answer(id, group, &Welcome::NotAMember);
        io.close(id);
        Ok(())
    }

    /// Takes a request on that port.
    pub(super) fn request(
        &mut self,
        io: &mut Io,
        (id, role): (ConnectionId, Option<Role>),
        (group, body): (GroupId, &[u8]),
    ) -> Result<(), frame::Error> {
        let number = number_of(body)?;
        let role = if role == Some(Role::Administer) {
            role
        } else {
            role.max(io.connections.guest(id).role(group))
        };
        let answer = match group {
            _ if number == IDENTITY => Some(self.identity(group).ok_or(frame::Error::Closed)?),
            _ if number == CENSUS && role.is_some() => {
                Some(ReplyBody::Busy(self.census(io.now.mono).to_string()))
            }
            DIRECTORY if CHALLENGES.contains(&number) => {
                let proof = |it: Waiting| it.prove(&self.out.own.keys, DIRECTORY, number);
                self.waiting().map(proof).map(ReplyBody::Busy)
            }
            DIRECTORY => self.before_directory(io, body),
            _ if role.is_none() || self.groups.get(group).is_none() || is_question(body) => None,
            _ => match self.groups.intake.offer(io.now.mono, group, (id, role), body) {
                Offered::Passes => None,
                Offered::Waits => return Ok(()),
                Offered::Refused => Some(ReplyBody::Busy(CROWDED.to_owned())),
            },
        };
        match answer {
            Some(answer) => reply(io, id, (group, body), answer),
            None => self.pass_on(io, (id, role), (group, body)),
        }
    }

    /// Passes on the requests that have waited, as far as there is room.
    pub(super) fn admit_requests(&mut self, io: &mut Io) {
        while let Some((group, all, verdict)) = self.groups.intake.admit(io.now.mono) {
            for (from, body) in all {
                let done = match verdict {
                    Offered::Refused => {
                        reply(io, from.0, (group, &body), ReplyBody::Busy(CROWDED.to_owned()))
                    }
                    _ => self.pass_on(io, from, (group, &body)),
                };
                if let Err(error) = done {
                    io.fail(from.0, &error);
                }
            }
        }
    }

    fn pass_on(
        &mut self,
        io: &mut Io,
        from: Sender,
        (group, body): (GroupId, &[u8]),
    ) -> Result<(), frame::Error> {
        if let Some(member) = self.started(io, group).and_then(Replica::member_mut) {
            return member.request(io, from, body);
        }
        let answer = self.status_elsewhere(group, body).unwrap_or_else(|| self.elsewhere(group));
        reply(io, from.0, (group, body), answer)
    }

    /// The replica of a group for which a client has a request. It starts without waiting in line.
    fn started(&mut self, io: &Io, group: GroupId) -> Option<&mut Replica> {
        self.groups.note_asked(io.now.mono, group);
        let replica = self.groups.get_mut(group)?;
        replica.start(io, &mut self.out);
        Some(replica)
    }

    /// All groups have the identity of the directory, so a client learns of all nodes. `None` until the node is a member.
    fn identity(&mut self, group: GroupId) -> Option<ReplyBody<(), ()>> {
        let last = self.groups.member(group).map_or(Index::ZERO, |it| it.raft().log().last().index);
        let mut report = self.groups.of_directory()?.member_mut()?.report()?;
        report.last = last;
        Some(report.answer(if group == DIRECTORY { &[] } else { &self.interface }))
    }

    /// Refuses a change of the directory, and prepares the node's figures for a question.
    fn before_directory(&mut self, io: &Io, body: &[u8]) -> Option<ReplyBody<(), ()>> {
        match frame::decode::<Request<AmongCrashes, Query>>(body) {
            Ok(Request { number: FIGURES, ask: Ask::Status }) => {
                let figures = self.figures(io);
                self.groups.of_directory()?.member_mut()?.show(io, figures);
                None
            }
            Ok(Request { ask: Ask::Query(_) | Ask::Members | Ask::Status, .. }) => None,
            _ => Some(ReplyBody::Rejected(ONLY_SIGNED.to_owned())),
        }
    }

    /// The answer for a group whose member does not run here.
    fn elsewhere(&self, group: GroupId) -> ReplyBody<(), ()> {
        let directory = &self.groups.directory;
        let is_current = self
            .groups
            .member(DIRECTORY)
            .is_some_and(|it| !it.is_busy() && it.raft().leader().is_some());
        if directory.removed.contains(&group) {
            return ReplyBody::Rejected(format!(
                "group {group} was removed; create one with another number"
            ));
        }
        let Some(placement) = directory.groups.get(&group) else {
            let why = format!(
                "group {group} does not exist; create it first (quorate group create {group} --config FILE --key FILE)"
            );
            return if is_current {
                ReplyBody::Rejected(why)
            } else {
                ReplyBody::NotLeader { leader: None }
            };
        };
        let running =
            placement.nodes_at(placement.members).shared(self.nodes).minus(self.liveness.silent);
        let node = running
            .iter()
            .nth(group.number() as usize % running.len().max(1))
            .and_then(|it| directory.nodes.get(&it));
        ReplyBody::NotLeader {
            leader: node.map(|it| (it.id, addresses(&self.config, directory, it)[0].to_owned())),
        }
    }

    /// Takes a frame of a client with a key. `None` ends the connection.
    pub(super) fn signed(
        &mut self,
        io: &mut Io,
        (id, proved): (ConnectionId, ClientId),
        body: &[u8],
    ) -> Option<()> {
        let (group, message) = frame::decode::<(GroupId, ToNode)>(body).ok()?;
        let who = Speaker::Client(proved);
        let Some(permit) = Port::permit(io, id, group) else {
            self.port.refuse(
                io,
                who,
                &format!("its certificate gives it no role in group {group}, nor in group 0"),
            );
            return None;
        };
        let answer = match message {
            ToNode::Request(generation, request) => {
                (request.client == proved
                    || (request.client, proved, group) == (CLERK, OPERATOR, DIRECTORY))
                    .then_some(())?;
                if let Some(needed) = permit.lacks(&request) {
                    self.port.refuse(
                        io,
                        who,
                        &format!(
                            "its command needs a certificate with the role `{}`",
                            needed.word()
                        ),
                    );
                    return None;
                }
                if let Some(member) =
                    self.started(io, group).and_then(|it| it.member_in(generation))
                {
                    let wanted = member.sift(CLIENT, Packet::Request(request), body.len());
                    wanted
                        .into_iter()
                        .for_each(|it| self.port.verification.offer(io, (id, who), it, body.len()));
                    return Some(());
                }
                FromNode::Standing(self.standing(group))
            }
            ToNode::Question(WAITING) => {
                FromNode::Answer(WAITING, self.waiting().map(|it| it.to_string()))
            }
            ToNode::Question(number) if io.connections.is_full(id) => {
                FromNode::Answer(number, None)
            }
            ToNode::Question(number) => {
                let proof = || self.proof.as_ref().filter(|_| group == DIRECTORY)?.answer(number);
                FromNode::Answer(
                    number,
                    self.groups.member(group).map_or_else(proof, |it| it.answer(number)),
                )
            }
            ToNode::Standing => FromNode::Standing(self.standing(group)),
        };
        Port::tell(io, [id], group, &answer);
        Some(())
    }

    fn standing(&self, group: GroupId) -> Standing {
        Standing {
            version: self.groups.stored_version(&self.out),
            ..self.groups.get(group).map(Replica::standing).unwrap_or_default()
        }
    }
}
