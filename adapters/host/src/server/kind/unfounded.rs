//! A founder of any kind whose data folder is empty, and that waits for the [explicit founding](quorate::__private::founding). It speaks to no
//! member and serves no client. At the order to begin it ends, and is [recovered](crate::server::renewal) as the node that it is meant to be.

use super::newcomer::TELLS;
use super::{Event, Node, welcome_client};
use crate::group::Stopped;
use crate::server::Io;
use crate::server::connections::Peer;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::io::ConnectionId;
use crate::server::renewal::FOUNDED;
use crate::storage::records::Record;
use crate::tls::Role;
use crate::wire::diagnostics;
use crate::wire::founding::{Waiting, order_in};
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate::__private::founding::{Order, Stage};
use quorate::id::GroupId;
use quorate::raft::Raft;
use quorate::time::Instant;

pub(in crate::server) struct Unfounded {
    group: GroupId,
    me: Waiting,
    /// What an operator does if the node has lost its disk.
    if_lost: &'static str,
    tell_at: Instant,
    has_begun: bool,
    is_stopped: bool,
}

impl Unfounded {
    pub(in crate::server) const fn new(group: GroupId, me: Waiting, if_lost: &'static str) -> Self {
        Self { group, me, if_lost, tell_at: Instant::ORIGIN, has_begun: false, is_stopped: false }
    }

    fn trouble(&self) -> String {
        let Waiting { node, is_prepared, .. } = self.me;
        let advice = if is_prepared {
            "a founding was cut off; run `quorate found` again".to_owned()
        } else {
            format!(
                "its data folder is empty. For a new group, run `quorate found` once. If the node has lost its disk, {}",
                self.if_lost
            )
        };
        format!("node {node} waits, because {advice}")
    }

    /// The record is a promise, so no answer leaves before it is durable.
    fn obey(&mut self, io: &mut Io, order: Order) {
        match self.me.report().obey(order) {
            Stage::Prepared if !self.me.is_prepared => {
                self.me.is_prepared = true;
                io.disks.records.waiting.push(Record::Prepared);
            }
            Stage::Begun => self.has_begun = true,
            Stage::Blank | Stage::Prepared => {}
        }
    }

    /// Answers a frame. `None` ends the connection, so clients and members take this node for one that is down.
    fn answer(&mut self, io: &mut Io, id: ConnectionId, peer: Peer, body: &[u8]) -> Option<()> {
        let Peer::Client(role) = peer else {
            return welcome_client(io, id, self.group, self.me.node, body);
        };
        let Request::<(), ()> { number, ask: Ask::Status } = frame::decode(body).ok()? else {
            return None;
        };
        let body: ReplyBody<(), ()> = match order_in(number) {
            Some(_) if role < Some(Role::Administer) => {
                ReplyBody::Rejected(Role::Administer.is_missing_in(self.group))
            }
            Some(order) => {
                self.obey(io, order);
                ReplyBody::Busy(self.me.to_text())
            }
            None if number == diagnostics::NUMBER && role.is_some() => {
                ReplyBody::Busy(self.trouble())
            }
            None => return None,
        };
        io.reply(id, frame::encode(Kind::Reply, self.group, &Reply { number, body }).ok()?);
        Some(())
    }
}

impl Node for Unfounded {
    fn take(&mut self, io: &mut Io, event: Event) {
        match event {
            Event::Opened(id) if id.port() != Some(0) => io.abort(id),
            Event::Frames(id, peer, frames) => {
                let read = frames.iter().try_for_each(|(_, body)| self.answer(io, id, peer, body));
                if read.is_none() {
                    io.close(id);
                }
            }
            Event::Stop => self.is_stopped = true,
            _ => {}
        }
    }

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        if self.has_begun {
            return Err(Stopped(FOUNDED.to_owned()));
        }
        if io.now.mono >= self.tell_at {
            self.tell_at = io.now.mono.after(TELLS);
            io.warn(self.trouble());
        }
        Ok(!self.is_stopped)
    }

    fn deadline(&self) -> Option<Instant> {
        Some(self.tell_at)
    }

    /// This node opens no connection.
    fn greet(&mut self, _: &mut Io, _: Attempt, _: Greeting<'_>) -> Verdict {
        Verdict::End
    }

    fn miss(&mut self, _: &mut Io, _: LinkId, _: Miss) {}

    fn raft(&self) -> Option<&Raft> {
        None
    }
}
