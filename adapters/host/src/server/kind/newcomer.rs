//! A hybrid node that is no member yet. It serves nobody, and asks the members until one proves that the operator has added it.

use super::search::Searching;
use super::{Event, Node};
use crate::config::hybrid::Config;
use crate::group::Stopped;
use crate::group::hybrid::{MEMBERS_CHANGED, Search};
use crate::server::Io;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::kind::hybrid::Left;
use crate::server::renewal::Leftover;
use crate::service::Service;
use quorate::codec::Codec;
use quorate::raft::Raft;
use quorate::time::{Instant, Span};

/// The pause between two questions.
const BETWEEN: Span = Span::millis(100);
/// How often the log says that the node waits.
const TELLS: Span = Span::secs(30);

pub(in crate::server) struct Newcomer<S: Service> {
    id: u64,
    searching: Searching,
    tell_at: Instant,
    is_stopped: bool,
    left: Option<Left<S>>,
}

impl<S: Service<Command: Codec>> Newcomer<S> {
    pub(in crate::server) fn new(
        now: Instant,
        config: Config,
        search: Search,
        left: Left<S>,
    ) -> Self {
        let (id, searching) = (config.node.node.id, Searching::every(BETWEEN, now, config, search));
        Self { id, searching, tell_at: now.after(TELLS), is_stopped: false, left: Some(left) }
    }
}

impl<S: Service<Command: Codec>> Node for Newcomer<S> {
    fn take(&mut self, io: &mut Io, event: Event) {
        match event {
            Event::Opened(id) => io.abort(id),
            Event::Stop => self.is_stopped = true,
            _ => {}
        }
    }

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        if let Some(generation) = self.searching.follow::<S>(io) {
            io.disks.records.waiting.push(generation.record());
            return Err(Stopped(MEMBERS_CHANGED.to_owned()));
        }
        if io.now.mono >= self.tell_at {
            self.tell_at = io.now.mono.after(TELLS);
            io.warn(format!(
                "node {} waits to become a member; add it with `add_member`. If that is done, check that it reaches a member, and \
                 that its configuration has the keys of the founders or of the present members",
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
