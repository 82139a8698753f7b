//! How a client learns who the members of the directory are, and from them the members of each group.

use super::lane::{Lane, endpoints};
use super::{Client, Endpoint, Ticket};
use crate::client::group::SignedRequest;
use crate::client::members::KnownMembers;
use crate::config::council;
use crate::group::hybrid::{Certified, Epoch, Rules};
use crate::group::hybrid_cluster::directory::{Answer, DIRECTORY, Directory, Query};
use crate::group::hybrid_cluster::site::Site;
use crate::group::hybrid_cluster::wire::ToNode;
use crate::service::Service;
use quorate::codec::Codec;
use quorate::id::{GroupId, Slot};
use quorate::quorum;
use quorate::time::{Instant, Now, Span};

/// The least time between two reads of the directory, and between two rounds of questions for its members.
const PAUSE: Span = Span::millis(250);
/// The timeout of a read. The client reads again as long as a request needs that.
const WITHIN: Span = Span::secs(5);

/// A question to one node about the members of the directory.
pub(super) struct Round {
    node: Option<Endpoint>,
    number: u64,
    since: Instant,
}

/// The reads of the directory.
#[derive(Default)]
pub(super) struct Reading {
    /// Whether there is a sign that the copy is old.
    pub(super) is_wanted: bool,
    /// The copy must show every change from before this time.
    needed: Option<Instant>,
    /// Whether a caller waits for that, and not only a request.
    is_awaited: bool,
    /// It does so for this time.
    pub(super) current: Option<Instant>,
    step: Option<(Ticket, Step)>,
    next_at: Instant,
}

#[derive(Clone, Copy)]
enum Step {
    /// Asks the council for the present epoch, since this time.
    Epoch(Instant),
    /// Reads the state, which then shows every change from before this time.
    State(Option<Instant>),
}

/// Why requests are refused, and until when they must have begun to wait.
type Refusal = (String, Instant);

impl<S: Service<Command: Codec>> Client<S> {
    /// The generation and the council that a lane must go on with, if they are new to it.
    pub(super) fn council_of(
        &mut self,
        group: GroupId,
        lane: &Lane,
    ) -> Result<Option<(u32, council::Config)>, Refusal> {
        let Some(directory) = &self.directory else {
            self.reading.is_wanted = true;
            return Ok(None);
        };
        let Some(placement) = directory.groups.get(&group) else {
            if directory.removed.contains(&group) {
                return Err((
                    format!("group {group} was removed; create one with another number"),
                    Instant::from_micros(u64::MAX),
                ));
            }
            self.reading.needed = self.reading.needed.max(lane.queue.back().map(|it| it.since));
            let why = format!(
                "group {group} does not exist; create it first (quorate group create {group} --config FILE --key FILE)"
            );
            return self.reading.current.map_or(Ok(None), |until| Err((why, until)));
        };
        let next = placement.generation.saturating_add(1);
        let has_begun = |members: &quorate::id::Members| {
            let nodes =
                placement.nodes_at(*members).iter().filter_map(|it| directory.nodes.get(&it));
            nodes.filter(|it| lane.said.get(&it.key) == Some(&Some(next))).count()
                > quorum::liars(members.len())
        };
        let (generation, members) = placement
            .next
            .filter(has_begun)
            .map_or((placement.generation, placement.members), |it| (next, it));
        // The lane may have the members of a move that was cancelled.
        let keys = members
            .iter()
            .filter_map(|it| Some((it, directory.nodes.get(&placement.node_at(it)?)?.key)));
        if lane.generation > Some(generation)
            || (lane.generation == Some(generation) && lane.has_members(keys))
        {
            return Ok(None);
        }
        let site = Site::of(&self.config, directory, group, Slot::new(0));
        Ok(site.map(|it| (generation, it.with(generation, members).council)))
    }

    /// Takes the next step of reading the directory, and of asking for its members.
    pub(super) fn follow_directory(&mut self, now: Now) {
        if let Some((outcome, step)) =
            self.reading.step.and_then(|(ticket, step)| Some((self.ended.remove(&ticket)?, step)))
        {
            self.reading.step = None;
            match (step, outcome) {
                (Step::Epoch(since), Ok(it)) => {
                    let present = SignedRequest::<Epoch>::query::<Rules<Directory>>(())
                        .and_then(|request| (request.read)(it));
                    present.into_iter().for_each(|it| self.read(now, Some((since, it.number))));
                }
                (Step::State(since), Ok(it)) => {
                    if let Some(Certified { answer: Answer::All(directory), .. }) =
                        Certified::of(it.at, &it.answer)
                    {
                        self.adopt(now, directory, since);
                    }
                }
                (_, Err(_)) => {
                    self.reading.is_wanted |= self.directory.is_none() && !self.busy.is_empty()
                }
            }
        }
        if self.reads_at().is_some_and(|at| at <= now.mono) {
            (self.reading.next_at, self.reading.is_wanted) = (now.mono.after(PAUSE), false);
            match SignedRequest::<Epoch>::query::<Rules<Directory>>(()) {
                Ok(it) if self.reading.needed > self.reading.current => {
                    self.begin(now, (it.kind, it.asked), Step::Epoch(now.mono))
                }
                _ => self.read(now, None),
            }
        }
        match &self.round {
            Some(round) if round.since.after(KnownMembers::ATTEMPT.into()) <= now.mono => {
                self.end_question(now, None)
            }
            None if self.asks_at().is_some_and(|at| at <= now.mono) => self.ask_for_nodes(now),
            _ => {}
        }
    }

    /// Begins a read at once that shows every change from before.
    pub(super) fn read_again(&mut self, now: Now) {
        (self.reading.needed, self.reading.next_at, self.reading.is_awaited) =
            (Some(now.mono), now.mono, true);
        self.follow_directory(now);
    }

    fn reads_at(&self) -> Option<Instant> {
        let it = &self.reading;
        let is_needed = it.needed > it.current && (it.is_awaited || !self.busy.is_empty());
        (it.step.is_none() && (it.is_wanted || is_needed)).then_some(it.next_at)
    }

    /// If the directory does not answer at once, its members may have changed.
    fn asks_at(&self) -> Option<Instant> {
        let lanes = self
            .busy
            .iter()
            .take_while(|it| it.0 == DIRECTORY)
            .filter_map(|it| self.lanes.get(it)?.since());
        lanes.min().map(|it| it.after(PAUSE).max(self.round_at))
    }

    pub(super) fn deadline_of_directory(&self) -> Option<Instant> {
        let round = self.round.as_ref().map_or_else(
            || self.asks_at(),
            |it| Some(it.since.after(KnownMembers::ATTEMPT.into())),
        );
        round.into_iter().chain(self.reads_at()).min()
    }

    fn read(&mut self, now: Now, after: Option<(Instant, u32)>) {
        if let Ok(it) =
            SignedRequest::<Certified<Answer>>::certified(&Query::All, after.map_or(0, |it| it.1))
        {
            self.begin(now, (it.kind, it.asked), Step::State(after.map(|it| it.0)));
        }
    }

    fn begin(
        &mut self,
        now: Now,
        request: (quorate::client::broadcast::Kind, Vec<u8>),
        step: Step,
    ) {
        // Before the request, which looks at this again.
        self.reading.step = Some((Ticket(self.tickets + 1), step));
        self.ask_as(now, self.in_directory(), request, WITHIN);
    }

    fn adopt(&mut self, now: Now, directory: Directory, current: Option<Instant>) {
        if self.directory.as_ref().is_none_or(|it| it.version < directory.version) {
            self.directory = Some(directory);
        }
        self.reading.current = self.reading.current.max(current);
        self.reading.is_awaited &= self.reading.needed > self.reading.current;
        Vec::from_iter(self.busy.iter().copied()).into_iter().for_each(|it| self.go_on(now, it));
    }

    /// The signed port of the node that has this address for normal commands.
    pub(super) fn endpoint_at(&self, address: &str) -> Option<Endpoint> {
        [self.nodes.config(), &self.config.directory].into_iter().find_map(|config| {
            let id = config.node.members.iter().find(|it| it.address == address)?.id;
            let slot = config.ids().iter().position(|it| *it == id)?;
            endpoints(&config.council).remove(&Slot::new(slot as u8))
        })
    }

    /// Asks the next node of a round, or begins one.
    pub(super) fn ask_for_nodes(&mut self, now: Now) {
        self.round = self.nodes.question().map(|(address, number)| Round {
            node: self.endpoint_at(&address),
            number,
            since: now.mono,
        });
        match &self.round {
            Some(Round { node, number, .. }) => node
                .clone()
                .zip(Some(*number))
                .into_iter()
                .for_each(|(to, it)| self.send(to, DIRECTORY, &ToNode::Question(it))),
            None => self.round_at = now.mono.after(PAUSE),
        }
    }

    pub(super) fn hear_of_nodes(
        &mut self,
        now: Now,
        from: &Endpoint,
        number: u64,
        answer: Option<String>,
    ) {
        if self.round.as_ref().is_some_and(|it| {
            it.node.as_ref().map(|it| it.key) == Some(from.key) && it.number == number
        }) {
            self.end_question(now, answer);
        }
    }

    fn end_question(&mut self, now: Now, answer: Option<String>) {
        let took = self.round.take().map_or(Span::ZERO, |it| now.mono.since(it.since));
        self.nodes.hear::<Directory>(answer, took.into());
        Vec::from_iter(self.busy.iter().copied().take_while(|it| it.0 == DIRECTORY))
            .into_iter()
            .for_each(|it| self.go_on(now, it));
        self.ask_for_nodes(now);
    }
}
