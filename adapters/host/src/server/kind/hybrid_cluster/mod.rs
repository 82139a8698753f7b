//! A node with many groups, each with Raft and PBFT. [`group::hybrid_cluster`](crate::group::hybrid_cluster) has the rules.
//!
//! Clients of normal commands connect to its first port, as in every cluster. Nodes and clients of critical commands connect to its second
//! one. All groups share one log, one connection to each node, and the jobs that check and make signatures.

mod annex;
mod clients;
mod drafts;
mod gate;
mod groups;
mod intake;
mod line_delay;
mod liveness;
mod member;
mod observing;
mod origin;
mod outlet;
mod places;
mod port;
mod replica;
mod roll_call;
mod round_trips;
mod spreading;

pub(in crate::server) use member::RecipeFor;
pub use outlet::Liar;

use super::challenges::Challenges;
use super::hybrid::COUNCIL;
use super::newcomer;
use super::search::Searching;
use super::{Event, Node};
use crate::config::hybrid_cluster::Config;
use crate::group::Stopped;
use crate::group::hybrid::generation::Answers;
use crate::group::hybrid::waiting::Waiting;
use crate::group::hybrid::{Search, StartError};
use crate::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use crate::group::hybrid_cluster::wire::{Carried, items};
use crate::server::connections::Peer;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::disks::{Durable, Shared};
use crate::server::io::ConnectionId;
use crate::server::{Io, Output};
use crate::service::Service;
use crate::service::application::shape::Interface;
use crate::service::sealed::SEALED;
use crate::signing::Speaker;
use crate::signing::words::Names;
use crate::start::hybrid_cluster::Own;
use crate::start::hybrid_cluster::election_timeout;
use crate::storage::asides::Records;
use crate::wire::diagnostics::LIVES;
use crate::wire::frame;
use groups::Groups;
use liveness::Liveness;
use member::Recipe;
use outlet::Outlet;
use port::Port;
use quorate::codec::Codec;
use quorate::id::{GroupId, Members};
use quorate::pbft::statement::CLIENT;
use quorate::raft::Raft;
use quorate::time::Instant;
use replica::Replica;
use round_trips::PROBED;
use std::sync::Arc;

pub(in crate::server) struct HybridClusterNode {
    config: Config,
    groups: Groups,
    out: Outlet,
    port: Port,
    /// The other members of the directory, and the id of the node at each slot.
    nodes: Members,
    names: Names,
    liveness: Liveness,
    roll_call: roll_call::RollCall,
    spreading: spreading::Spreading,
    /// The generation and the configuration with which the directory's member has started.
    entered: Option<Box<(u32, crate::config::hybrid::Config)>>,
    /// When to look whether a command of the operator is missing.
    remind_at: Option<Instant>,
    /// Asks whether the members of the directory have changed.
    searching: Option<Searching>,
    challenges: Challenges,
    /// While the node is no member: the newest generation that it believes, and when the log says again that it waits.
    newcomer: Option<(u32, Instant)>,
    /// The proof of that generation, for an operator whose file has no other node that still runs.
    proof: Option<Answers>,
    /// When the next turn may begin, and whether a step has had to leave its inputs to it.
    turn_at: Instant,
    has_news: bool,
    /// Whether a job signs drafts.
    is_signing: bool,
    failure: Option<Stopped>,
    must_stop: bool,
    /// What clients are told about the service of all groups but the directory.
    interface: Vec<u8>,
}

impl HybridClusterNode {
    /// A node that founds its cluster, or that joins through the node at this address. The secret must be random.
    pub(in crate::server) fn open<S: Service<Command: Codec>>(
        io: &mut Io,
        file: (Config, Option<String>),
        mut own_and_secret: (Own, [u64; 4]),
        stored: (Directory, Records),
        (recipe, liar): (RecipeFor<S>, Option<Liar>),
    ) -> Result<Self, StartError> {
        own_and_secret.0.version = S::program_version(SEALED);
        let node = Self::open_with(io, file, own_and_secret, stored, (Arc::new(recipe), liar))?;
        Ok(Self { interface: Interface::of_service::<S>().to_vec(), ..node })
    }

    /// This function is neither generic nor inlined. Otherwise each user's crate would compile a whole member for the directory.
    #[inline(never)]
    fn open_with(
        io: &mut Io,
        (config, join): (Config, Option<String>),
        (own, secret): (Own, [u64; 4]),
        stored: (Directory, Records),
        (recipe, liar): (Arc<dyn Recipe>, Option<Liar>),
    ) -> Result<Self, StartError> {
        let (port, mut out) = (
            Port::new(&config, own.keys.clone(), secret),
            Outlet::new(own, liar, election_timeout(&config)),
        );
        let of_directory =
            Arc::new(RecipeFor { state: Box::new(Directory::default), merges: None });
        let groups = Groups::open(
            (io, &mut out),
            (config.clone(), join.is_some()),
            [of_directory, recipe],
            stored,
        )?;
        let (now, file) = (io.now.mono, &config.directory);
        let join = join.filter(|_| groups.member(DIRECTORY).is_none());
        let search = |member| Search::beginning_at(file, None, 0).of_newcomer(member);
        Ok(Self {
            liveness: Liveness::new(election_timeout(&config)),
            newcomer: join.is_some().then_some((0, now.after(newcomer::TELLS))),
            searching: join
                .map(|it| Searching::every(newcomer::BETWEEN, now, file.clone(), search(it))),
            challenges: Challenges::new(DIRECTORY, secret),
            proof: None,
            roll_call: roll_call::RollCall::default(),
            spreading: spreading::Spreading::default(),
            entered: None,
            remind_at: None,
            config,
            groups,
            out,
            port,
            nodes: Members::NONE,
            names: Names::default(),
            turn_at: Instant::ORIGIN,
            has_news: false,
            is_signing: false,
            failure: None,
            must_stop: false,
            interface: Vec::new(),
        })
    }

    /// The answer under [`WAITING`](crate::wire::diagnostics::WAITING).
    fn waiting(&self) -> Option<Waiting> {
        let mut waiting = Waiting::new(&self.config.directory, self.out.own.keys.public());
        (waiting.proved, _) = self.newcomer?;
        waiting.has_reached = self.searching.as_ref().is_some_and(|it| it.has_reached);
        Some(waiting)
    }

    /// Lets the directory speak for a pending node that has shown its key.
    fn welcome_pending(&mut self, io: &Io) {
        if let Some(proved) = self.challenges.take_proved()
            && let Some(member) = self.groups.get_mut(DIRECTORY).and_then(Replica::member_mut)
        {
            member.welcome(io.now, proved);
        }
    }

    fn receive(
        &mut self,
        io: &mut Io,
        (id, peer): (ConnectionId, Peer),
        (group, body): (GroupId, &[u8]),
    ) -> Result<(), frame::Error> {
        match peer {
            Peer::Signed(from @ Speaker::Member(node), _) if self.port.knows(node) => {
                self.spreading.hear(io.now.mono, node, id, self.liveness.silent.contains(node));
                self.liveness.hear(io.now.mono, node);
                for (group, carried, bytes) in items(body) {
                    match carried {
                        Carried::Question(number) if group == PROBED => {
                            let least = self.out.round_trips.least();
                            let answer = (PROBED, Carried::Answer(number), &least[..]);
                            self.out.send(Members::only(node), answer, false);
                        }
                        Carried::Answer(number) if group == PROBED => {
                            self.out.round_trips.hear(io.now.mono, node, number, bytes);
                        }
                        Carried::Question(LIVES) => self.tell_lives(node),
                        Carried::Answer(LIVES) => self.hear_lives(node, bytes),
                        _ => {
                            let wanted = self.groups.receive(
                                io,
                                &mut self.out,
                                node,
                                (group, carried, bytes),
                            );
                            wanted.into_iter().for_each(|it| {
                                self.port.verification.offer(io, (id, from), it, bytes.len())
                            });
                        }
                    }
                }
                Ok(())
            }
            Peer::Signed(Speaker::Client(proved), _) => {
                self.signed(io, (id, proved), body).ok_or(frame::Error::Closed)
            }
            Peer::Client(role) => self.request(io, (id, role), (group, body)),
            Peer::Stranger if id.port() == COUNCIL => {
                self.port.identify(io, id, &frame::decode(body)?).ok_or(frame::Error::Closed)
            }
            Peer::Stranger => self.welcome(io, id, group, &frame::decode(body)?),
            _ => Err(frame::Error::Closed),
        }
    }

    fn hear_valid(&mut self, io: &Io) {
        for (node, checked) in self.port.verification.take_valid() {
            if checked.is_request && node != CLIENT && !self.groups.may_begin(checked.group, node) {
                continue;
            }
            if let Some(member) = self.groups.get_mut(checked.group).and_then(Replica::member_mut) {
                member.hear(io.now, checked);
            }
        }
    }

    /// Passes on what the search for the members of the directory has found.
    fn search(&mut self, io: &mut Io) -> Result<(), Stopped> {
        let Some(searching) = &mut self.searching else { return Ok(()) };
        let (found, passed, copy) =
            (searching.follow::<Directory>(io), searching.take_passed(), searching.take_copy());
        if let Some((proved, tell_at)) = &mut self.newcomer {
            if let Some(newer) = passed.as_ref().filter(|it| it.number() > *proved) {
                (*proved, self.proof) = (newer.number(), Some(Answers::new(newer, &[])));
            }
            if io.now.mono >= *tell_at {
                *tell_at = io.now.mono.after(newcomer::TELLS);
                io.warn(format!(
                    "node {0} waits to be added; run `quorate cluster add {0}`. If that is done, check that it reaches a node, and that its \
                     file has the keys of the founders or of the present nodes",
                    self.out.own.id.node
                ));
            }
        }
        if found.is_none() && passed.is_none() && copy.is_none() {
            return Ok(());
        }
        let Some(directory) = self.groups.get_mut(DIRECTORY) else { return Ok(()) };
        passed.into_iter().for_each(|it| directory.find(io, &mut self.out, *it, false));
        found.into_iter().for_each(|it| directory.find(io, &mut self.out, it, true));
        copy.zip(directory.member_mut()).map_or(Ok(()), |(copy, member)| member.repair(*copy))
    }

    /// Lets the connections follow a generation of the directory that has begun, and a node that has moved.
    fn follow_nodes(&mut self, io: &mut Io) {
        let Some((generation, config)) = self.take_config(io) else {
            return;
        };
        let (before, ids) = (&self.names.0, config.ids());
        self.out.accused = self
            .out
            .accused
            .iter()
            .filter(|it| before.get(it.position()) == ids.get(it.position()))
            .collect();
        (self.nodes, self.names) = (self.port.follow(io, &config.council), Names(ids));
        self.liveness.watch(io.now.mono, self.nodes);
        self.proof = None;
        io.close_link(LinkId::Search);
        let search = Search::beginning_at(&config, Some(generation), self.out.own.rng.draw());
        (self.searching, self.newcomer) = (Some(Searching::new(io.now.mono, config, search)), None);
    }

    /// Measures the round trips to the other nodes.
    fn probe(&mut self, now: Instant) {
        let silent = self.liveness.silent;
        self.out.round_trips.line.note(now, self.groups.intake.longest_wait(now));
        if let Some(number) = self.out.round_trips.turn(now, self.groups.may_overload(), silent) {
            self.out.send(
                self.nodes.minus(silent),
                (PROBED, Carried::Question(number), &[]),
                false,
            );
        }
        self.groups.gate.stretch(self.out.round_trips.timing(|| self.nodes).stretch);
    }

    /// Sends what the groups have said.
    fn flush(&mut self, io: &mut Io, pinged: Members) {
        self.liveness.reach(self.out.flush(io, pinged));
        self.out.replies.drain(..).for_each(|(group, reply)| self.port.reply(io, group, reply));
    }

    fn turn(&mut self, io: &mut Io) -> Result<(), Stopped> {
        self.follow_nodes(io);
        self.follow_rules();
        self.search(io)?;
        self.welcome_pending(io);
        self.call_roll(io);
        self.port.forget(io);
        self.remind(io);
        self.hear_valid(io);
        if self.out.has_room() {
            self.port.verification.run(io);
        }
        self.hear_valid(io);
        for sender in self.port.verification.paused() {
            // Its frames are not read.
            if let Speaker::Member(node) = sender {
                self.liveness.hear(io.now.mono, node);
            }
        }
        let (pinged, has_changed) =
            self.liveness.look(io.now.mono, self.out.round_trips.peak(self.nodes));
        self.probe(io.now.mono);
        if has_changed {
            self.groups.tell_all();
        }
        if !self.must_stop {
            self.spreading.turn(
                io.now,
                &mut self.groups,
                self.liveness.silent.and(self.out.accused),
            );
        }
        self.groups.intake.begin_turn(io.now.mono);
        self.admit_requests(io);
        self.groups.turn(io, &mut self.out, self.liveness.silent)?;
        let due = self.groups.deadline(self.out.journal.durable);
        self.groups.intake.end_turn(io.now.mono, due);
        self.sign_drafts(io);
        let awaited = self.groups.member(DIRECTORY).map(member::AnyMember::awaited);
        self.challenges.follow(io, &awaited.unwrap_or_default());
        if io.now.mono >= self.out.observer.look_at {
            self.observe(io);
        }
        self.follow_nodes(io);
        self.flush(io, pinged);
        self.port.links.follow(io.now.mono);
        for line in self.port.lines.drain(..).chain(self.port.links.lines.drain(..)) {
            io.warn(self.names.in_line(&line));
        }
        if self
            .groups
            .of_directory()
            .and_then(Replica::member_mut)
            .is_some_and(|it| it.probe().is_wanted())
        {
            io.disks.probe.waiting.push(());
        }
        Ok(())
    }
}

impl Node for HybridClusterNode {
    fn take(&mut self, io: &mut Io, event: Event) {
        self.groups.pass(io.now.mono);
        match event {
            Event::Opened(id) if id.port() == COUNCIL => self.port.opened(io, id),
            Event::Frames(id, peer, frames) => {
                let read = frames.iter().try_for_each(|frame| self.receive(io, (id, peer), frame));
                read.err().into_iter().for_each(|error| io.fail(id, &error));
            }
            Event::Verified(result) => match result.downcast::<drafts::SignedDrafts>() {
                Ok(signed) => {
                    self.is_signing = false;
                    self.send_signed(io, signed.0);
                    self.flush(io, Members::NONE);
                }
                Err(result) => {
                    self.port.verification.take(io, result);
                    // A turn can bring more packets than one job takes.
                    if self.out.has_room() {
                        self.port.verification.run(io);
                    }
                }
            },
            Event::Durable(Durable::Shared(Ok(Shared { asides, recalled, lines, .. }))) => {
                io.outputs.extend(lines.into_iter().map(Output::Log));
                self.out.journal.durable += asides as u64;
                // After a slow write the node takes a turn before the next write begins. Entries that miss that write wait for two.
                if io.disks.last_shared_write >= groups::PACE_OF_BATCHES {
                    self.turn_at = io.now.mono;
                }
                for (group, records) in recalled.into_iter().filter(|_| !self.must_stop) {
                    if let Some(replica) = self.groups.get_mut(group) {
                        replica.recall(io, &mut self.out, records);
                    }
                }
            }
            Event::Durable(Durable::Shared(Err(failed))) => self.failure = Some(failed.into()),
            Event::Durable(Durable::Probed(result)) => {
                if let Some(member) = self.groups.of_directory().and_then(Replica::member_mut) {
                    member.probe().ended(io.now.mono, result);
                }
            }
            Event::Stop => {
                self.must_stop = true;
                self.groups.intake.open();
                self.admit_requests(io);
                self.groups.for_each(Replica::hand_over);
            }
            _ => {}
        }
    }

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        self.groups.pass(io.now.mono);
        if let Some(why) = self.failure.take() {
            return Err(why);
        }
        self.has_news = io.now.mono < self.turn_at;
        if !self.has_news {
            self.turn(io)?;
            let round_trip = || self.out.round_trips.usual(self.nodes);
            self.turn_at = io.now.mono.after(self.groups.pace(io.now.mono, round_trip));
        }
        let is_done = !self.has_news && !self.is_signing;
        Ok(!(self.must_stop && is_done && self.groups.iter().all(|it| it.1.has_ended())))
    }

    fn deadline(&self) -> Option<Instant> {
        let own = [self.liveness.deadline(), self.groups.deadline(self.out.journal.durable)];
        let times = own.into_iter().chain(self.searching.as_ref().and_then(Searching::deadline));
        let times = times.chain(self.challenges.deadline());
        let times = times.chain(self.spreading.deadline().filter(|_| !self.must_stop));
        times.chain(self.has_news.then_some(Instant::ORIGIN)).min().map(|at| at.max(self.turn_at))
    }

    fn greet(&mut self, io: &mut Io, attempt: Attempt, greeting: Greeting<'_>) -> Verdict {
        match (attempt.link, &mut self.searching) {
            (LinkId::Search, Some(searching)) => searching.greet(io, attempt, greeting),
            (LinkId::Pending, _) => self.challenges.greet(io, attempt, greeting),
            _ => self.port.links.greet(io, attempt, greeting),
        }
    }

    fn miss(&mut self, io: &mut Io, link: LinkId, why: Miss) {
        match (link, &mut self.searching) {
            (LinkId::Search, Some(searching)) => searching.miss(io),
            (LinkId::Pending, _) => self.challenges.miss(io),
            _ => self.port.links.miss(io.now.mono, link, why),
        }
    }

    fn raft(&self) -> Option<&Raft> {
        self.raft_in(DIRECTORY)
    }

    fn raft_in(&self, group: GroupId) -> Option<&Raft> {
        self.groups.member(group).map(member::AnyMember::raft)
    }

    fn state_in(&self, group: GroupId) -> Option<&dyn std::any::Any> {
        self.groups.member(group).map(member::AnyMember::state)
    }
}
