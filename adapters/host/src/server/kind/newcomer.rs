//! A hybrid node that is no member yet. It serves no client, and asks the members until one proves that the operator has added it.
//!
//! It tells the operator that it runs, and shows the members that it has its key.

use super::search::Searching;
use super::{Event, Node, welcome_client};
use crate::config::hybrid::Config;
use crate::group::Stopped;
use crate::group::hybrid::waiting::Waiting;
use crate::group::hybrid::{MEMBERS_CHANGED, Search};
use crate::server::Io;
use crate::server::connections::Peer;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::io::ConnectionId;
use crate::server::kind::hybrid::{COUNCIL, Inheritance};
use crate::server::renewal::Leftover;
use crate::service::Service;
use crate::signing::Keys;
use crate::wire::diagnostics::{CHALLENGES, WAITING};
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate::codec::Codec;
use quorate::id::GroupId;
use quorate::raft::Raft;
use quorate::time::{Instant, Span};

/// The pause between two questions.
pub(super) const BETWEEN: Span = Span::millis(100);
/// How often the log says that the node waits.
pub(super) const TELLS: Span = Span::secs(30);

pub(in crate::server) struct Newcomer<S: Service> {
    group: GroupId,
    keys: Keys,
    waiting: Waiting,
    searching: Searching,
    tell_at: Instant,
    is_stopped: bool,
    left: Option<Inheritance<S>>,
}

impl<S: Service<Command: Codec>> Newcomer<S> {
    pub(in crate::server) fn new(
        now: Instant,
        (config, keys): (Config, Keys),
        search: Search,
        left: Inheritance<S>,
    ) -> Self {
        let group = GroupId::new(config.node.group.id);
        let waiting = Waiting::new(&config, keys.public());
        let searching = Searching::every(BETWEEN, now, config, search);
        Self {
            group,
            keys,
            waiting,
            searching,
            tell_at: now.after(TELLS),
            is_stopped: false,
            left: Some(left),
        }
    }

    /// Answers a frame on the port for clients. `None` ends the connection.
    fn answer(&self, io: &mut Io, (id, peer): (ConnectionId, Peer), body: &[u8]) -> Option<()> {
        if matches!(peer, Peer::Stranger) {
            return welcome_client(io, id, self.group, self.waiting.node, body);
        }
        let Request::<S::Command, S::Query> { number, ask } = frame::decode(body).ok()?;
        let body = match ask {
            Ask::Status if number == WAITING => ReplyBody::<(), ()>::Busy(self.waiting.to_string()),
            Ask::Status if CHALLENGES.contains(&number) => {
                ReplyBody::Busy(self.waiting.prove(&self.keys, self.group, number))
            }
            // Clients ask for the group's identity first, and so take this node for one that is down.
            Ask::Status => return None,
            _ => ReplyBody::NotLeader { leader: None },
        };
        io.reply(id, frame::encode(Kind::Reply, self.group, &Reply { number, body }).ok()?);
        Some(())
    }
}

impl<S: Service<Command: Codec>> Node for Newcomer<S> {
    fn take(&mut self, io: &mut Io, event: Event) {
        match event {
            Event::Opened(id) if id.port() == COUNCIL => io.abort(id),
            Event::Frames(id, peer, frames) => {
                let read =
                    frames.iter().try_for_each(|(_, body)| self.answer(io, (id, peer), body));
                if read.is_none() {
                    io.close(id);
                }
            }
            Event::Stop => self.is_stopped = true,
            _ => {}
        }
    }

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        if let Some(generation) = self.searching.follow::<S>(io) {
            io.disks.records.waiting.push(generation.record());
            return Err(Stopped(MEMBERS_CHANGED.to_owned()));
        }
        self.waiting.has_reached = self.searching.has_reached;
        if let Some(passed) = self.searching.take_passed() {
            self.waiting.proved = self.waiting.proved.max(passed.number());
        }
        if io.now.mono >= self.tell_at {
            self.tell_at = io.now.mono.after(TELLS);
            io.warn(format!(
                "node {} waits to become a member; add it with `quorate node add` or `add_member`. If that is done, check \
                 that it and the members reach each other, and that its configuration has the keys of the founders or of the present members",
                self.waiting.node
            ));
        }
        Ok(!self.is_stopped)
    }

    fn deadline(&self) -> Option<Instant> {
        self.searching.deadline()
    }

    fn greet(&mut self, io: &mut Io, attempt: Attempt, greeting: Greeting<'_>) -> Verdict {
        self.searching.greet(io, attempt, greeting)
    }

    fn miss(&mut self, io: &mut Io, _: LinkId, _: Miss) {
        self.searching.miss(io);
    }

    fn leftover(&mut self) -> Leftover {
        self.left.take().map(|it| Box::new(it) as _)
    }

    fn raft(&self) -> Option<&Raft> {
        None
    }
}
