//! A node with many groups.

use super::{Event, Node};
use crate::disk::origin::IF_NEWEST;
use crate::group::Stopped;
use crate::group::cluster;
use crate::group::cluster::admission::Admission;
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::driver::{self, Driver};
use crate::group::cluster::known::{Life, REPLACED};
use crate::group::cluster::refounding::protocol::{Asked, Said};
use crate::group::cluster::state::{OneOf, RequestOf};
use crate::group::cluster::view::Gone;
use crate::group::cluster::wire::{Item, NODES, batch_of, request_in};
use crate::group::raft::jobs::Finished;
use crate::logging::{Level, Line};
use crate::server::connections::Peer;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::disks::{Durable, Shared};
use crate::server::handshake::cluster::{Nodes, Solitude, hello_in};
use crate::server::io::{Bytes, ConnectionId, Lane};
use crate::server::{Io, Output};
use crate::service::Service;
use crate::service::sealed::Sealed;
use crate::service::size::command_in;
use crate::storage::shared_log::Task;
use crate::tls::Role;
use crate::wire::frame;
use crate::wire::protocol::Ask;
use quorate::id::{GroupId, NodeId};
use quorate::raft::Raft;
use quorate::time::{Instant, Span};

/// Two turns begin at least this long after each other. Under load more messages then share a frame, and more writes a sync.
const PACE: Span = Span::millis(1);
/// With so many events, a turn begins at once.
const EVENTS: usize = 4_096;
/// The shortest time between two records of how much log the others have. A change after a longer pause is written at once.
const SAVE: Span = Span::millis(100);
/// How long a node waits for the others before it says so.
const SILENT: Span = Span::secs(2);

/// Performs the effects of the driver.
struct Effects<'a>(&'a mut Io, &'a mut Nodes);

impl cluster::Io for Effects<'_> {
    fn send(&mut self, to: NodeId, frame: Vec<u8>) {
        self.0.send(LinkId::Node(to), Bytes::Own(frame), Lane::Message);
    }

    fn reply(&mut self, connection: u64, frame: Vec<u8>) {
        self.0.reply(ConnectionId::new(connection), frame);
    }

    fn disk(&mut self, task: Task) {
        let is_checked = matches!(task, Task::AcceptCopy(_));
        let waiting = &mut self.0.disks.shared.waiting;
        match task {
            // A view may be stored early, so a slow disk makes its queue no longer.
            Task::View(bytes, removed) if removed.is_empty() => {
                match waiting.iter_mut().rfind(|it| matches!(it, Task::View(..))) {
                    Some(Task::View(earlier, _)) => *earlier = bytes,
                    _ => waiting.push(Task::View(bytes, removed)),
                }
            }
            task => waiting.push(task),
        }
        if is_checked {
            self.1.end_doubt(self.0);
        }
    }

    fn replaced(&mut self, nodes: &[NodeId]) {
        self.1.replaced(self.0, nodes);
    }

    fn figures(&self, _: Sealed) -> Vec<(String, u64)> {
        let (refusals, open, most) = self.0.connections.figures();
        [refusals.figures(open, most), self.0.figures_of_syncs()].concat()
    }

    fn log(&mut self, line: &Line) {
        self.0.outputs.push(Output::Log(line.clone()));
    }
}

pub(in crate::server) struct ClusterNode<S: Service> {
    driver: Driver<S>,
    nodes: Nodes,
    /// `None` once the node takes part in its groups.
    admission: Option<Admission>,
    /// When the log says for whom the node waits.
    silent_until: Option<Instant>,
    life: Life,
    /// The revision of the view that the links have followed.
    revision: u64,
    events: Vec<driver::Event<S>>,
    /// The results of jobs on the states.
    finished: Vec<Finished>,
    turn_at: Instant,
    /// Whether the node has heard more of the others' logs than it has written down, and when it may do that.
    is_ahead: bool,
    save_at: Instant,
    must_stop: bool,
}

impl<S: Service> ClusterNode<S> {
    pub(in crate::server) fn new(
        now: Instant,
        driver: Driver<S>,
        nodes: Nodes,
        life: Life,
    ) -> Self {
        Self {
            admission: Some(Admission::new(&nodes.known, driver.view.others().into_iter())),
            revision: driver.view.revision,
            life,
            driver,
            nodes,
            silent_until: Some(now.after(SILENT)),
            events: Vec::new(),
            finished: Vec::new(),
            turn_at: Instant::ORIGIN,
            is_ahead: false,
            save_at: Instant::ORIGIN,
            must_stop: false,
        }
    }

    fn receive(
        &mut self,
        io: &mut Io,
        (id, peer): (ConnectionId, Peer),
        (group, body): (GroupId, &[u8]),
    ) -> Result<(), frame::Error> {
        let takes_part = self.admission.is_none();
        match peer {
            Peer::Node(..) if group != NODES => return Err(frame::Error::Group { theirs: group }),
            // It connects again, and learns of its replacement from the refusal.
            Peer::Node(from, life) if !self.driver.is_present(from, life.start()) => {
                return Err(frame::Error::Forbidden(format!(
                    "node {from} was replaced, or has left"
                )));
            }
            Peer::Node(from, life) => {
                let batch = batch_of::<S>(body)?;
                if let Some(Item::Last(last)) = batch.last() {
                    self.is_ahead |= self.nodes.known.hear(from, life, *last);
                }
                self.events.extend(takes_part.then_some(driver::Event::Node(from, life, batch)));
            }
            Peer::Client(role) => {
                if let Some(asked) = Asked::read(group, body) {
                    let role = role.max(io.connections.guest(id).role(group));
                    let effects = &mut Effects(io, &mut self.nodes);
                    if role < Some(Role::Administer) {
                        Said::send(
                            Err(Role::Administer.is_missing_in(group)),
                            id.number(),
                            effects,
                        );
                    } else if takes_part {
                        self.events.push(driver::Event::Refound(id.number(), asked));
                    } else {
                        Said::send(Ok(Said::Again), id.number(), effects);
                    }
                    return Ok(());
                }
                let Ok(request) = request_in::<S>(group, body) else {
                    return io.refuse_unreadable::<S>((id, group), body);
                };
                let needed = match request.ask {
                    Ask::Submit(_) if group == DIRECTORY => Role::Administer,
                    _ => Role::needed_for(&request),
                };
                if role < Some(needed) && io.connections.guest(id).role(group) < Some(needed) {
                    let (from, why) = ((id.number(), request.number), needed.is_missing_in(group));
                    Driver::<S>::reject(group, from, why, &mut Effects(io, &mut self.nodes));
                    return Ok(());
                }
                let command = match command_in(&request.ask) {
                    Some(OneOf::Service(command)) => Some(command),
                    _ => None,
                };
                match io.refuse_long::<S>((group, request.number), body.len(), command) {
                    Some(refusal) => io.reply(id, refusal),
                    None => self.request(io, id, group, request),
                }
            }
            _ if group == NODES => {
                self.nodes.admit(io, &mut self.driver.view, id, hello_in(body)?)?
            }
            _ => self.nodes.welcome(io, id, group, &frame::decode(body)?)?,
        }
        Ok(())
    }

    fn request(&mut self, io: &mut Io, id: ConnectionId, group: GroupId, request: RequestOf<S>) {
        let takes_part = self.admission.is_none();
        match request {
            it if Driver::<S>::asks_for_identity(&it) => {
                let known = self.nodes.known.clone();
                self.driver.identify(&known, group, id.number(), &mut Effects(io, &mut self.nodes));
            }
            it if takes_part => self.events.push(driver::Event::Request(id.number(), group, it)),
            it => Driver::<S>::refuse(
                group,
                id.number(),
                it.number,
                &mut Effects(io, &mut self.nodes),
            ),
        }
    }

    /// Stores the view, and lets the links follow it.
    fn follow_view(&mut self, io: &mut Io) {
        self.driver.follow_view(&mut Effects(io, &mut self.nodes));
        let view = &mut self.driver.view;
        if std::mem::replace(&mut self.revision, view.revision) != view.revision
            && self.nodes.end.is_none()
        {
            self.nodes.follow(io, view);
            self.admission.iter_mut().for_each(|it| it.follow(&self.nodes.known, view.others()));
        }
    }

    /// Whether the node goes on.
    fn goes_on(&mut self) -> Result<bool, Stopped> {
        match (self.nodes.end.take(), self.driver.view.gone) {
            (Some(why), _) => Err(why),
            (_, Some(Gone::Replaced)) => Err(Stopped::for_good(REPLACED)),
            (_, gone) => Ok(gone.is_none() && !self.must_stop),
        }
    }

    /// Lets the node take part once the others have accepted it.
    fn admit(&mut self, io: &mut Io) {
        let Some(admission) = &mut self.admission else { return self.nodes.accepted_by.clear() };
        self.nodes.accepted_by.iter().for_each(|it| admission.accepted_by(*it));
        if matches!(self.nodes.solitude, Solitude::Waits(until) if until <= io.now.mono) {
            self.nodes.solitude = Solitude::Over;
        }
        if self.nodes.seeks_rivals() || self.nodes.solitude != Solitude::Over {
            return;
        }
        let is_joining = self.driver.view.nodes().is_empty();
        if !is_joining && admission.is_over(io.now.mono) {
            (self.admission, self.nodes.known.takes_part) = (None, true);
            self.nodes.save(io);
        } else if self.silent_until.take_if(|at| *at <= io.now.mono).is_some() {
            let nodes = self
                .nodes
                .trial_needs(io, &self.driver.view)
                .unwrap_or_else(|| admission.needs().collect());
            let nodes = Vec::from_iter(nodes.iter().map(ToString::to_string)).join(", ");
            let line = match self.nodes.known.copy.as_ref().map(|it| it.display()) {
                Some(it) => {
                    format!("{it} is a copy and needs all nodes; waits for {nodes}; {IF_NEWEST}")
                }
                None if is_joining => "the node waits until a cluster has admitted it; check that the nodes of --join run, and that most \
                    nodes of their cluster do".to_owned(),
                None if nodes.is_empty() => return,
                None => format!("the first start needs all nodes; waits for {nodes}. If the cluster has run before and these have left, use --join"),
            };
            io.outputs.push(Output::Log(Line::new(Level::Warn, line).by(self.driver.me())));
        }
    }
}

impl<S: Service> Node for ClusterNode<S> {
    fn take(&mut self, io: &mut Io, event: Event) {
        match event {
            Event::Frames(id, peer, frames) => {
                let read = frames.iter().try_for_each(|frame| self.receive(io, (id, peer), frame));
                read.err().into_iter().for_each(|error| io.fail(id, &error));
            }
            Event::Durable(Durable::Shared(Ok(Shared {
                done,
                last,
                stale,
                known,
                asides,
                lines,
                ..
            }))) => {
                io.outputs.extend(lines.into_iter().map(Output::Log));
                self.nodes.finish(io, &mut self.driver.view, known);
                if self.admission.is_none() {
                    self.events.push(driver::Event::Disk(done, last));
                    self.events.extend((asides > 0).then_some(driver::Event::Asides(asides)));
                    self.events.extend((!stale.is_empty()).then_some(driver::Event::Stale(stale)));
                }
            }
            Event::Durable(Durable::Shared(Err(failed))) => self.nodes.end = Some(failed.into()),
            Event::Durable(Durable::State(result)) => self.finished.push(result),
            Event::Durable(Durable::Probed(result)) => {
                self.driver.health.probe().ended(io.now.mono, result);
            }
            Event::Stop if self.admission.is_some() => self.must_stop = true,
            Event::Stop => self.events.push(driver::Event::HandOver),
            _ => {}
        }
    }

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        let now = io.now.mono;
        self.follow_view(io);
        if !self.goes_on()? {
            return Ok(false);
        }
        self.nodes.finish(io, &mut self.driver.view, 0);
        self.admit(io);
        if self.admission.is_some() {
            return Ok(true);
        }
        if self.turn_at == Instant::ORIGIN
            || self.events.len() >= EVENTS
            || self.deadline().is_some_and(|at| at <= now)
        {
            self.turn_at = now.after(PACE);
            if self.driver.view.membership().is_none() {
                self.driver.planner.lives = self.nodes.known.nodes.clone().into_iter().collect();
                self.driver.planner.lives.insert(self.driver.me(), self.life);
            }
            for result in self.finished.drain(..) {
                self.driver.finish(io.now, result, &mut Effects(io, &mut self.nodes))?;
            }
            self.driver.turn(io.now, self.events.drain(..), &mut Effects(io, &mut self.nodes));
            self.follow_view(io);
            while let Some(job) = self.driver.next_job() {
                io.work_on_state(job);
            }
            if self.driver.health.probe().is_wanted() {
                io.disks.probe.waiting.push(());
            }
            if self.is_ahead && now >= self.save_at {
                (self.is_ahead, self.save_at) = (false, now.after(SAVE));
                self.nodes.save(io);
            }
        }
        Ok(self.goes_on()? && !self.driver.has_handed_over(now))
    }

    fn deadline(&self) -> Option<Instant> {
        match self.nodes.solitude {
            Solitude::Waits(until) => return Some(until),
            Solitude::IsKnown => return None,
            Solitude::Over => {}
        }
        match &self.admission {
            Some(_) if self.nodes.seeks_rivals() => None,
            Some(_) if self.driver.view.nodes().is_empty() => self.silent_until,
            Some(it) => it.deadline().filter(|_| it.needs().next().is_none()).or(self.silent_until),
            None if self.events.is_empty() && self.finished.is_empty() => {
                self.driver.deadline().map(|at| at.max(self.turn_at))
            }
            None => Some(self.turn_at),
        }
    }

    fn greet(&mut self, io: &mut Io, attempt: Attempt, greeting: Greeting<'_>) -> Verdict {
        self.nodes.greet(io, &mut self.driver.view, attempt, greeting)
    }

    fn miss(&mut self, io: &mut Io, link: LinkId, why: Miss) {
        self.nodes.miss(io, &mut self.driver.view, link, why);
    }

    fn close(&mut self, io: &mut Io) {
        self.driver.farewell().into_iter().for_each(|line| io.warn(line));
        self.driver.last_job().into_iter().for_each(|it| io.work_on_state(it));
    }

    fn raft(&self) -> Option<&Raft> {
        self.raft_in(DIRECTORY)
    }

    fn raft_in(&self, group: GroupId) -> Option<&Raft> {
        self.driver.node().group(group).map(|it| it.raft())
    }
}
