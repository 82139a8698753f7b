//! The kinds of node. Each joins a [member](crate::group) to its handshake and its writers.

pub(super) mod challenges;
pub(super) mod cluster;
pub(super) mod council;
pub(super) mod hybrid;
pub(super) mod hybrid_cluster;
pub(super) mod newcomer;
pub(super) mod raft;
mod search;
pub(super) mod unfounded;

use super::Io;
use super::connections::Peer;
use super::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use super::disks::Durable;
use super::io::ConnectionId;
use super::renewal::Leftover;
use crate::group::Stopped;
use crate::group::council::TakeStatus;
use crate::wire::frame::{self, Frames};
use crate::wire::introduction::FirstFrame;
use crate::wire::protocol::Welcome;
use quorate::id::{GroupId, NodeId};
use quorate::raft::Raft;
use quorate::time::Instant;
use std::any::Any;
use std::net::SocketAddr;

/// What a node must know.
pub(super) enum Event {
    /// A peer has connected, and TLS has shown what it can of it.
    Opened(ConnectionId),
    Frames(ConnectionId, Peer, Frames),
    Durable(Durable),
    Verified(Box<dyn Any + Send>),
    Status(TakeStatus),
    Stop,
}

/// Answers the first frame on a node that is no member yet. `None` unless the frame is that of a client with room.
fn welcome_client(
    io: &mut Io,
    id: ConnectionId,
    group: GroupId,
    node: NodeId,
    body: &[u8],
) -> Option<()> {
    let first = frame::decode(body).ok().filter(|it| matches!(it, FirstFrame::Client))?;
    let guest = io.connections.guest(id);
    guest.check(group, &first).ok()?;
    let role = guest.role(group);
    io.identify(id, Peer::Client(role)).then_some(())?;
    io.answer(id, group, &Welcome::Here { node });
    Some(())
}

/// One kind of node.
pub(super) trait Node: Send {
    /// Takes one event of a step.
    fn take(&mut self, io: &mut Io, event: Event);

    /// Ends a step: handles the events together, and the passing of time. Returns `false` once the node has left its group, or was
    /// asked to stop and may.
    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped>;

    /// When to [`settle`](Self::settle) even if nothing happens.
    fn deadline(&self) -> Option<Instant>;

    /// Takes the next part of the handshake on a connection that this node has opened.
    fn greet(&mut self, io: &mut Io, attempt: Attempt, greeting: Greeting<'_>) -> Verdict;

    /// A link has no connection, and pauses.
    fn miss(&mut self, io: &mut Io, link: LinkId, why: Miss);

    /// Where the other end of a link has said that it can be reached.
    fn given_address(&self, _: LinkId) -> Option<SocketAddr> {
        None
    }

    /// Writes what is left when the node ends.
    fn close(&mut self, _: &mut Io) {}

    /// What the next run of a node that has ended needs, if the node [goes on](super::renewal).
    fn leftover(&mut self) -> Leftover {
        None
    }

    /// As [`Server::raft`](super::Server::raft).
    fn raft(&self) -> Option<&Raft>;

    /// As [`Server::raft_in`](super::Server::raft_in).
    fn raft_in(&self, _: GroupId) -> Option<&Raft> {
        None
    }

    /// As [`Server::state_in`](super::Server::state_in).
    fn state_in(&self, _: GroupId) -> Option<&dyn Any> {
        None
    }

    /// As [`Server::applied`](super::Server::applied).
    fn applied(&self) -> Option<quorate::id::Index> {
        None
    }

    /// As [`Server::replica`](super::Server::replica).
    fn replica(&self) -> Option<&dyn Any> {
        None
    }
}
