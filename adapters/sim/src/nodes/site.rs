//! Everything that is simulated: the machines, the network between them, and the clients. One queue
//! holds what will happen, in the order of time.

use super::caller::{Callers, Client};
use super::marks::{Mark, Marks};
use super::node::{Connection, GROUP, Link, Node, Process};
use super::operator::Operator;
use crate::swarm::clock::Clocks;
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Verdict, Violation};
use crate::swarm::vault::Vault;
use quorate::rng::Rng;
use quorate_host::connections::{Ending, Peer};
use quorate_host::group::raft::driver;
use quorate_host::group::raft::record::NoLink;
use quorate_host::server::{FirstAnswer, PAUSE};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::{FirstFrame, OldHello};
use quorate_host::wire::protocol::{MemberMessage, Welcome};
use quorate_host::work::Event;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// A channel between a node and the simulator.
#[derive(Debug)]
pub(super) struct Queue<T>(Arc<Mutex<Vec<T>>>);

impl<T> Clone for Queue<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T> Queue<T> {
    pub(super) fn put(&self, value: T) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(value);
        true
    }

    pub(super) fn take(&self) -> Vec<T> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// Whether the other end was dropped.
    pub(super) fn is_closed(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }
}

/// Something that will happen.
pub(super) enum Due {
    /// A node tries to connect to a member.
    Connect { process: u64, link: usize },
    /// A frame of a member arrives.
    Frame { connection: Connection, from: quorate::id::Slot, frame: Arc<[u8]> },
    /// The disk of a node has performed its tasks.
    Disk { process: u64 },
    /// A frame of a client arrives.
    Request { process: u64, connection: u64, frame: Vec<u8> },
    /// A reply arrives at a client.
    Reply { caller: usize, node: u64, frame: Vec<u8> },
    /// A client could not connect to a node.
    Unreachable { caller: usize, node: u64 },
}

/// How the network and the disks behave in a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delays {
    pub(super) network: u64,
    pub(super) disk: u64,
}

pub(super) struct Site {
    pub(super) now: u64,
    pub(super) rng: Rng,
    pub(super) nodes: Vec<Node>,
    pub(super) callers: Callers,
    pub(super) operator: Operator,
    /// How far all civil clocks were set forward, in microseconds.
    pub(super) forward: i64,
    /// Whether leases may overlap, because a leader could not notice that all civil clocks were set forward.
    pub(super) is_wild: bool,
    pub(super) delays: Delays,
    /// The machines that are cut off from all others.
    pub(super) cut_off: BTreeSet<IpAddr>,
    due: BTreeMap<(u64, u64), Due>,
    /// The last number that was given to an event, a process or a connection.
    last: u64,
    pub(super) events: u64,
    pub(super) hash: u64,
    pub(super) marks: Marks,
    pub(super) story: Option<String>,
}

impl Site {
    pub(super) fn new(seed: u64, with_story: bool) -> Self {
        let mut rng = Rng::new(seed ^ 0x6e6f_6465);
        let delays = Delays { network: 100 + rng.below(20_000), disk: 50 + rng.below(10_000) };
        Self {
            now: 0,
            rng,
            nodes: Vec::new(),
            callers: Callers::default(),
            operator: Operator::default(),
            forward: 0,
            is_wild: false,
            delays,
            cut_off: BTreeSet::new(),
            due: BTreeMap::new(),
            last: 0,
            events: 0,
            hash: seed,
            marks: Marks::default(),
            story: with_story.then(String::new),
        }
    }

    pub(super) fn log(&mut self, line: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            let _ = writeln!(story, "{:>12.3} {}", self.now as f64 / 1_000.0, line());
        }
    }

    pub(super) fn number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    pub(super) fn after(&mut self, delay: u64, due: Due) {
        let number = self.number();
        self.due.insert((self.now + delay, number), due);
    }

    /// A random delay around this one.
    pub(super) fn about(&mut self, delay: u64) -> u64 {
        1 + delay / 2 + self.rng.below(delay + 1)
    }

    /// The node with this process.
    pub(super) fn node_of(&self, process: u64) -> Option<usize> {
        let runs = |node: &Node| node.process.as_ref().is_some_and(|it| it.number == process);
        self.nodes.iter().position(runs)
    }

    fn process(&mut self, number: u64) -> Option<&mut Process> {
        let at = self.node_of(number)?;
        self.nodes[at].process.as_mut()
    }

    /// The running node that listens at an address.
    fn at_address(&self, address: SocketAddr) -> Option<usize> {
        self.nodes.iter().position(|node| node.address == address && node.process.is_some())
    }

    pub(super) fn are_connected(&self, one: IpAddr, other: IpAddr) -> bool {
        one == other || !(self.cut_off.contains(&one) || self.cut_off.contains(&other))
    }

    // Nodes.

    /// Starts a node from its data folder.
    pub(super) fn start(&mut self, at: usize) -> Verdict {
        let number = self.number();
        let node = &mut self.nodes[at];
        // `quorate replace` keeps the data folder locked.
        if node.process.is_some() || node.is_gone || self.operator.works_on(at) {
            return Ok(());
        }
        let mut clocks = Clocks::starting_at(1);
        clocks.reset(self.now, 1);
        clocks.ahead = node.clocks.ahead;
        node.clocks = clocks;
        let now = node.clocks.show(self.now);
        match Process::start(number, &node.config, &node.data, now, &mut self.rng) {
            Ok(mut process) => {
                process.is_misled = self.forward > 0;
                node.incarnation = Some(process.server.book.read().me());
                node.process = Some(process);
                node.ended = None;
                self.log(|| format!("{} starts (process {number})", self_name(at)));
                self.settle(at);
                Ok(())
            }
            Err(why) => self.ended(at, why),
        }
    }

    /// Ends a node's process, as `kill -9` or a loss of power does.
    pub(super) fn stop(&mut self, at: usize, loses_power: bool) {
        let node = &mut self.nodes[at];
        let Some(mut process) = node.process.take() else { return };
        if loses_power && self.rng.below(2) == 0 {
            // The power fails while the disk performs the tasks that wait.
            node.data.lose_power_during(&mut self.rng);
            let _ = process.store.perform(process.tasks.take().into_iter());
        }
        let roster = process.work.replica().roster();
        node.knew = roster.members().map(|(_, member)| member.life).collect();
        process.links.iter().filter_map(|it| it.connection.as_ref()).for_each(Connection::close);
        process.server.door.close();
        drop(process);
        if loses_power {
            node.data.lose_power(&mut self.rng);
        }
        self.marks.hit(if loses_power { Mark::LostPower } else { Mark::Killed });
        self.log(|| format!("{} is stopped (power lost: {loses_power})", self_name(at)));
    }

    /// A node has ended by itself, or has not started.
    fn ended(&mut self, at: usize, why: String) -> Verdict {
        self.stop(at, false);
        self.log(|| format!("{} ends: {why}", self_name(at)));
        let node = &mut self.nodes[at];
        node.ended = Some(why.clone());
        if node.damage.is_some() || node.is_misconfigured {
            self.marks.hit(Mark::Refused);
            return Ok(());
        }
        let what =
            format!("{} ends although its data and its file are sound: {why}", self_name(at));
        Err(Violation { oracle: "N4", what })
    }

    /// Passes an event to a node, or lets its deadline pass.
    pub(super) fn turn(&mut self, at: usize, event: Option<Event<Vault>>) -> Verdict {
        let node = &mut self.nodes[at];
        let now = node.clocks.show(self.now);
        let Some(process) = &mut node.process else { return Ok(()) };
        self.events += 1;
        let turned = process.turn(now, event);
        let raft = process.work.replica().raft();
        self.is_wild |= raft.leads() && process.is_misled;
        self.hash = fold(self.hash, &(at, now.mono, raft.term(), raft.commit(), raft.log().last()));
        for line in process.take_lines() {
            self.log(|| format!("{}: {line}", self_name(at)));
        }
        match turned {
            Ok(true) => {
                self.settle(at);
                Ok(())
            }
            Ok(false) => self.ended(at, "it has left the group".to_owned()),
            Err(why) => self.ended(at, why),
        }
    }

    /// Performs what a node has asked for in its last step.
    fn settle(&mut self, at: usize) {
        let Some(process) = &mut self.nodes[at].process else { return };
        let number = process.number;
        let starts_to_write = !process.is_writing && !process.tasks.is_empty();
        process.is_writing |= starts_to_write;
        let new = process.take_links();
        if starts_to_write {
            let delay = self.about(self.delays.disk);
            self.after(delay, Due::Disk { process: number });
        }
        for link in new {
            self.after(0, Due::Connect { process: number, link });
        }
        self.send_frames(at);
        self.callers.take_replies().into_iter().for_each(|(caller, node, frame)| {
            let delay = self.about(self.delays.network);
            self.after(delay, Due::Reply { caller, node, frame });
        });
    }

    fn send_frames(&mut self, at: usize) {
        let from = self.nodes[at].address.ip();
        let Some(mut process) = self.nodes[at].process.take() else { return };
        let number = process.number;
        for (place, link) in process.links.iter_mut().enumerate() {
            if link.is_closed() {
                link.connection.take().iter().for_each(Connection::close);
                continue;
            }
            let Some(connection) = &mut link.connection else {
                link.frames.take();
                continue;
            };
            let other = self.node_of(connection.to);
            let reaches =
                other.is_some_and(|it| self.are_connected(from, self.nodes[it].address.ip()));
            if !connection.is_open() || !reaches {
                connection.close();
                link.connection = None;
                link.frames.take();
                self.after(PAUSE.as_micros() as u64, Due::Connect { process: number, link: place });
                continue;
            }
            for frame in link.frames.take() {
                let delay = self.about(self.delays.network);
                connection.last = connection.last.max(self.now + delay);
                let due = Due::Frame {
                    connection: connection.clone(),
                    from: process.server.book.read().slot(),
                    frame,
                };
                let delay = connection.last - self.now;
                self.after(delay, due);
            }
        }
        self.nodes[at].process = Some(process);
    }

    // The network.

    /// A node tries to connect to a member, as the links of the shipped hosts do.
    fn connect(&mut self, process: u64, place: usize) -> Verdict {
        let Some(at) = self.node_of(process) else { return Ok(()) };
        let Some(taken) = self.nodes[at].process.take() else { return Ok(()) };
        let connected = self.connect_from(at, &taken, place);
        self.nodes[at].process = Some(taken);
        let Some(process_now) = self.nodes[at].process.as_mut() else { return Ok(()) };
        let Some(link) = process_now.links.get_mut(place).filter(|it| !it.is_closed()) else {
            return Ok(());
        };
        match connected {
            Ok((connection, event)) => {
                let to = connection.to;
                link.connection = Some(connection);
                match (self.node_of(to), event) {
                    (Some(other), Some(event)) => self.turn(other, Some(Event::Driver(event))),
                    _ => Ok(()),
                }
            }
            Err(NoLink::Over(gone)) => {
                link.is_over = true;
                self.turn(at, Some(Event::Gone(gone)))
            }
            Err(_) => {
                self.after(PAUSE.as_micros() as u64, Due::Connect { process, link: place });
                Ok(())
            }
        }
    }

    fn connect_from(
        &mut self,
        at: usize,
        process: &Process,
        place: usize,
    ) -> Result<(Connection, Option<driver::Event<Vault>>), NoLink> {
        let from = self.nodes[at].address;
        let Some(Link { ends, .. }) = process.links.get(place) else { return Err(NoLink::Silent) };
        let given = process.server.address_given_by(ends.to);
        let mut why = NoLink::Silent;
        for (address, has_moved) in ends.addresses(ends.address.parse(), given) {
            let Some(other) = self.at_address(address) else { continue };
            if !self.are_connected(from.ip(), address.ip()) {
                continue;
            }
            let first = process.server.first_frame(ends, Some(from), OldHello::default());
            let Some((mut connection, answer, event)) = self.accept(other, &first) else {
                continue;
            };
            let FirstAnswer::Answer(answer) = answer else { continue };
            match process.server.answered(ends, &answer) {
                Ok(()) => {
                    if has_moved {
                        process.server.log_move(ends, address);
                        self.marks.hit(Mark::FoundElsewhere);
                    }
                    connection.last = self.now;
                    return Ok((connection, event));
                }
                Err(over @ NoLink::Over(_)) => return Err(over),
                Err(misfit) => {
                    connection.close();
                    why = misfit;
                }
            }
        }
        Err(why)
    }

    /// A node accepts a connection, or refuses it.
    pub(super) fn accept(
        &mut self,
        at: usize,
        first: &FirstFrame,
    ) -> Option<(Connection, FirstAnswer, Option<driver::Event<Vault>>)> {
        let number = self.number();
        let process = self.nodes[at].process.as_ref()?;
        let is_open = Arc::new(AtomicBool::new(true));
        let flag = Arc::clone(&is_open);
        let close = move |_: Ending| flag.store(false, Ordering::Relaxed);
        if !process.server.door.enter(number, || Box::new(close)) {
            let full = FirstAnswer::Welcome(Welcome::Full);
            let connection = Connection { to: process.number, number, is_open, last: 0 };
            return Some((connection, full, None));
        }
        let received = process.server.receive_first(number, first);
        let connection = Connection { to: process.number, number, is_open, last: 0 };
        if received.peer == Peer::Stranger {
            process.server.door.leave(number);
            connection.close();
        }
        let event = match (received.peer, received.introduced) {
            (Peer::Member(slot, _), Some((id, address))) => {
                Some(driver::Event::Introduced(slot, id, address))
            }
            _ => None,
        };
        Some((connection, received.answer, event))
    }

    // Time.

    /// Runs everything that happens until then.
    pub(super) fn run(&mut self, span: u64) -> Verdict {
        let end = self.now + span;
        loop {
            let next = self.due.first_key_value().map(|(key, _)| key.0);
            let (at, deadline) = self.next_deadline();
            let first = next.unwrap_or(u64::MAX).min(deadline);
            if first > end {
                self.now = end;
                return Ok(());
            }
            self.now = self.now.max(first);
            if next.is_some_and(|next| next <= deadline) {
                let Some((_, due)) = self.due.pop_first() else { continue };
                self.happen(due)?;
            } else if at < self.nodes.len() {
                self.turn(at, None)?;
            } else {
                self.tick_caller(at - self.nodes.len())?;
            }
        }
    }

    /// The next deadline of a node or, after the nodes, of a caller.
    fn next_deadline(&self) -> (usize, u64) {
        let of_node = |node: &Node| {
            let deadline = node.process.as_ref()?.work.deadline()?;
            node.clocks.when(deadline, self.now)
        };
        let nodes = self.nodes.iter().map(of_node);
        let callers = self.callers.all.iter().map(|it| it.deadline(self.now));
        let all = nodes.chain(callers).map(|it| it.unwrap_or(u64::MAX)).enumerate();
        all.min_by_key(|it| it.1).unwrap_or((0, u64::MAX))
    }

    fn happen(&mut self, due: Due) -> Verdict {
        match due {
            Due::Connect { process, link } => self.connect(process, link),
            Due::Frame { connection, from, frame } => {
                let Some(at) = self.node_of(connection.to).filter(|_| connection.is_open()) else {
                    return Ok(());
                };
                let message = MemberMessage::of_frame(&frame, GROUP).map_err(|error| {
                    let what = format!("{} sent a frame that is not understood: {error}", from);
                    Violation { oracle: "N5", what }
                })?;
                self.turn(at, Some(Event::Driver(driver::Event::Member(from, message))))
            }
            Due::Disk { process } => self.write(process),
            Due::Request { process, connection, frame } => {
                let Some(at) = self.node_of(process) else { return Ok(()) };
                let Ok(request) = frame::value_of(&frame, Kind::Request, GROUP) else {
                    return Ok(());
                };
                let event = driver::Event::Request(connection, request);
                self.turn(at, Some(Event::Driver(event)))
            }
            Due::Reply { caller, node, frame } => self.reply(caller, node, &frame),
            Due::Unreachable { caller, node } => self.unreachable(caller, node),
        }
    }

    /// The disk of a node performs the tasks that wait, with one sync.
    fn write(&mut self, number: u64) -> Verdict {
        let Some(process) = self.process(number) else { return Ok(()) };
        process.is_writing = false;
        let tasks = process.tasks.take();
        let done = process.store.perform(tasks.into_iter());
        let is_marked = process.store.idle();
        let Some(at) = self.node_of(number) else { return Ok(()) };
        let done = done.and_then(|done| is_marked.map(|()| done)).map_err(|error| {
            let what = format!("the disk of {} fails: {error}", self_name(at));
            Violation { oracle: "N5", what }
        })?;
        done.into_iter().try_for_each(|done| self.turn(at, Some(Event::of_disk(Ok(done)))))
    }

    /// Writes the state of all nodes into the event log.
    pub(super) fn log_nodes(&mut self) {
        for at in 0..self.nodes.len() {
            let Some(process) = &self.nodes[at].process else { continue };
            let (raft, book) = (process.work.replica().raft(), process.server.book.read());
            let links = process.links.iter().filter(|it| !it.is_closed()).map(|link| {
                let is_connected = link.connection.is_some();
                format!("\n    to node {} at {}: {is_connected}", link.ends.to, link.ends.address)
            });
            let line = format!(
                "{} is {} of term {}, last {:?}, commit {:?}, {:?}\n    {:?}{}",
                self_name(at),
                raft.role(),
                raft.term().number(),
                raft.log().last(),
                raft.commit(),
                raft.configuration(),
                book.page().members,
                links.collect::<String>()
            );
            drop(book);
            self.log(|| line);
        }
    }

    /// The clients of a group.
    pub(super) fn clients(&self, group: usize) -> impl Iterator<Item = &Client> {
        self.callers.all.iter().filter(move |it| it.group == group)
    }
}

/// The name of a node in the event log: its place among all nodes of all groups.
pub(super) fn self_name(at: usize) -> String {
    format!("node #{at}")
}
