//! A hybrid node that is no member yet. It serves no client, and asks the members until one proves that the operator has added it.
//!
//! It tells the operator that it runs, because it counts for the quorum from the moment it is added.

use super::search::Searching;
use super::{Event, Node, welcome_client};
use crate::config::hybrid::Config;
use crate::group::Stopped;
use crate::group::hybrid::{MEMBERS_CHANGED, Search};
use crate::server::Io;
use crate::server::connections::Peer;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::io::ConnectionId;
use crate::server::kind::hybrid::{COUNCIL, Inheritance};
use crate::server::renewal::Leftover;
use crate::service::Service;
use crate::wire::diagnostics::WAITING;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate::codec::Codec;
use quorate::id::{GroupId, NodeId};
use quorate::raft::Raft;
use quorate::time::{Instant, Span};

/// The pause between two questions.
pub(super) const BETWEEN: Span = Span::millis(100);
/// How often the log says that the node waits.
pub(super) const TELLS: Span = Span::secs(30);

pub(in crate::server) struct Newcomer<S: Service> {
    id: u64,
    group: GroupId,
    /// The answer under [`WAITING`]: the newest generation that it believes; then its id, its key, and the keys that it trusts.
    proved: u32,
    name: String,
    searching: Searching,
    tell_at: Instant,
    is_stopped: bool,
    left: Option<Inheritance<S>>,
}

/// The id of a node, its key, and the keys that it trusts.
pub(super) fn name_of(config: &Config) -> String {
    let mut members = Vec::from_iter(&config.council.members);
    members.sort_by_key(|it| it.slot != config.council.me.number());
    members.iter().fold(config.node.node.id.to_string(), |all, it| format!("{all} {}", it.key))
}

impl<S: Service<Command: Codec>> Newcomer<S> {
    pub(in crate::server) fn new(
        now: Instant,
        config: Config,
        search: Search,
        left: Inheritance<S>,
    ) -> Self {
        let (id, group) = (config.node.node.id, GroupId::new(config.node.group.id));
        let name = name_of(&config);
        let searching = Searching::every(BETWEEN, now, config, search);
        Self {
            id,
            group,
            proved: 0,
            name,
            searching,
            tell_at: now.after(TELLS),
            is_stopped: false,
            left: Some(left),
        }
    }

    /// Answers a frame on the port for clients. `None` ends the connection.
    fn answer(&self, io: &mut Io, (id, peer): (ConnectionId, Peer), body: &[u8]) -> Option<()> {
        if matches!(peer, Peer::Stranger) {
            return welcome_client(io, id, self.group, NodeId::new(self.id), body);
        }
        let Request::<S::Command, S::Query> { number, ask } = frame::decode(body).ok()?;
        let body = match ask {
            Ask::Status if number == WAITING => {
                ReplyBody::<(), ()>::Busy(format!("{} {}", self.proved, self.name))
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
        if let Some(passed) = self.searching.take_passed() {
            self.proved = self.proved.max(passed.number());
        }
        if io.now.mono >= self.tell_at {
            self.tell_at = io.now.mono.after(TELLS);
            io.warn(format!(
                "node {} waits to become a member; add it with `quorate node add` or `add_member`. If that is done, check \
                 that it reaches a member, and that its configuration has the keys of the founders or of the present members",
                self.id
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
