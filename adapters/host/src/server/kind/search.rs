//! Asks the other nodes of a hybrid group from time to time whether this node has missed a change of the members. It asks as a client
//! does, because the members of another generation do not accept its signed hello.

use crate::config::hybrid::Config;
use crate::group::hybrid::generation::Present;
use crate::group::hybrid::{Generation, Search};
use crate::server::Io;
use crate::server::dialer::{Attempt, Failure, Greeting, LinkId, Target, Verdict};
use crate::service::Service;
use crate::tls::any_node;
use crate::wire::diagnostics::{GENERATION, named_in, request_under};
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Hello, Reply, Welcome};
use quorate::codec::Codec;
use quorate::id::GroupId;
use quorate::time::{Instant, Span};

/// The pause between two questions, unless the search hurries.
const BETWEEN: Span = Span::secs(5);
/// How long a node has for an answer.
const WITHIN: Span = Span::secs(2);
/// How long a node has for a whole proof, so that a liar cannot keep the others from being asked. For slow networks it is twice as long in
/// every second round, four times as long in every fourth, and so on.
const WHOLE_WITHIN: Span = Span::secs(10);

enum Stage {
    Pauses(Instant),
    Greets,
    Asks,
    /// The node has said this, or nothing.
    Answered(Option<String>),
    Found,
}

pub(super) struct Searching {
    config: Config,
    group: GroupId,
    search: Search,
    stage: Stage,
    between: Span,
    /// How many nodes have had their turn, and when the present turn ends.
    turns: u64,
    turn_ends: Instant,
    /// Whether a member has answered.
    pub(super) has_reached: bool,
}

impl Searching {
    pub(super) const fn new(now: Instant, config: Config, search: Search) -> Self {
        Self::every(BETWEEN, now, config, search)
    }

    /// A search with this pause between two questions.
    pub(super) const fn every(between: Span, now: Instant, config: Config, search: Search) -> Self {
        Self {
            group: GroupId::new(config.node.group.id),
            config,
            search,
            stage: Stage::Pauses(now.after(between)),
            between,
            turns: 0,
            turn_ends: now,
            has_reached: false,
        }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        if let Stage::Pauses(until) = self.stage { Some(until) } else { None }
    }

    /// Ends the present pause at this time, or before.
    pub(super) fn ask_by(&mut self, at: Instant) {
        if let Stage::Pauses(until) = &mut self.stage {
            *until = at.min(*until);
        }
    }

    pub(super) fn greet(
        &mut self,
        io: &mut Io,
        attempt: Attempt,
        greeting: Greeting<'_>,
    ) -> Verdict {
        match (greeting, &self.stage) {
            (Greeting::Opened(_), _) => {
                self.stage = Stage::Greets;
                io.answer(attempt.connection, self.group, &Hello::Client);
                Verdict::Await(Kind::Hello)
            }
            (Greeting::Frame(body), Stage::Greets)
                if matches!(frame::decode(body), Ok(Welcome::Here { .. })) =>
            {
                self.stage = Stage::Asks;
                request_under(self.search.next().1, self.group)
                    .into_iter()
                    .for_each(|it| io.reply(attempt.connection, it));
                Verdict::Await(Kind::Reply)
            }
            (Greeting::Frame(body), Stage::Asks) => {
                self.stage = Stage::Answered(
                    frame::decode::<Reply<(), ()>>(body).ok().and_then(|it| named_in(it.body)),
                );
                Verdict::End
            }
            _ => Verdict::Next(Failure::SILENT),
        }
    }

    /// The node that was asked has not answered.
    pub(super) fn miss(&mut self, io: &mut Io) {
        io.close_link(LinkId::Search);
        self.stage = Stage::Answered(None);
    }

    /// See [`Search::take_passed`].
    pub(super) const fn take_passed(&mut self) -> Option<Box<Generation>> {
        self.search.take_passed()
    }

    /// See [`Search::take_copy`].
    pub(super) const fn take_copy(&mut self) -> Option<Box<Generation>> {
        self.search.take_copy()
    }

    /// Takes the next step. Returns the newer generation, once one is found and proved.
    pub(super) fn follow<S: Service<Command: Codec>>(&mut self, io: &mut Io) -> Option<Generation> {
        if let Stage::Answered(answer) = &mut self.stage {
            self.has_reached |= answer.as_deref().and_then(Present::read).is_some();
            if let Some(found) = self.search.hear::<S>(&self.config, answer.take()) {
                self.stage = Stage::Found;
                return Some(found);
            }
            if self.search.next().1 != GENERATION && io.now.mono > self.turn_ends {
                self.search.hear::<S>(&self.config, None);
            }
            self.stage = Stage::Pauses(io.now.mono.after(if self.search.is_fetching() {
                Span::ZERO
            } else {
                self.between
            }));
        }
        if self.deadline().is_some_and(|at| at <= io.now.mono) {
            if self.search.next().1 == GENERATION {
                let round = self.turns.checked_div(self.search.nodes() as u64).unwrap_or(0);
                let times = 2_u64.saturating_pow(round.trailing_ones());
                self.turn_ends = io.now.mono.after(WHOLE_WITHIN.times(times));
                self.turns = self.turns.saturating_add(1);
            }
            let (address, group) = (self.search.next().0.to_owned(), self.group);
            io.open_link(
                LinkId::Search,
                Target { address, name: any_node(group), group, patience: WITHIN, pause: BETWEEN },
            );
            self.stage = Stage::Greets;
        }
        None
    }
}
