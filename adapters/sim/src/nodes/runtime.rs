//! The runtime around a [`Server`]: it starts and stops the process, moves bytes, runs jobs, and keeps time.

use super::Kind;
use super::coverage::{Mark, ServerMark};
use super::deployment::{Deployment, Due, self_name};
use super::event_loop::EventLoop;
use super::files::Flags;
use super::node::Damage;
use super::platform::{Computer, locked, resolved};
use super::state::State;
use super::tcp::{End, Owner};
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::Clocks;
use quorate::__private::sandbox::Family;
use quorate::id::{EntryId, Incarnation, NodeId};
use quorate::membership::roster::MemberId;
use quorate::replica::Replica;
use quorate::rng::Rng;
use quorate::time::Wall;
use quorate_host::disk::folder::Identity;
use quorate_host::group::Stopped;
use quorate_host::group::cluster::HAS_MOVED;
use quorate_host::group::hybrid::MEMBERS_CHANGED;
use quorate_host::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use quorate_host::server::{ConnectionId, Input, Job, Listener, Output, Server};
use quorate_host::service::rules::Policy;
use quorate_host::sorted::SortedMap;
use quorate_host::storage::platform::Platform;
use quorate_host::storage::store::DiskFailed;
use quorate_host::stream::Stream;
use quorate_host::wire::frame;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex};
use std::{io, mem};

/// So many steps in a row may leave a deadline that has passed.
const SPINS: u32 = 1_000;

/// A running node.
pub(super) struct Process {
    /// Which process it is. Each start of a node is another one.
    pub(super) number: u64,
    event_loop: EventLoop<End>,
    jobs: SortedMap<u64, Job>,
    /// When it takes its next step.
    pub(super) step_at: u64,
    /// Until when its last step takes the processor.
    pub(super) busy_until: u64,
    /// The results of the jobs that wait for a hung disk.
    pub(super) unconfirmed: Vec<Input>,
    spins: u32,
    /// Whether it was asked to stop, and whether its disk has been full or faulty.
    pub(super) must_stop: bool,
    pub(super) may_fail: bool,
    /// The last entry of its log when it started.
    pub(super) first: EntryId,
    has_fetched: bool,
    /// The last version of a hybrid cluster's directory that was compared.
    compared: u64,
}

impl Deref for Process {
    type Target = EventLoop<End>;

    fn deref(&self) -> &Self::Target {
        &self.event_loop
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.event_loop
    }
}

impl Process {
    /// The roster of a Raft node.
    pub(super) fn roster(&self) -> Option<&quorate::membership::Roster> {
        let with_database =
            || self.server.replica::<super::database::Served>().map(Replica::roster);
        self.server.replica::<State>().map(Replica::roster).or_else(with_database)
    }
}

impl Deployment {
    /// The platform for the next process of a node.
    pub(super) fn computer(&mut self, at: usize) -> Computer {
        let node = &self.nodes[at];
        let wall = node.now(self.world.now).wall.map_or(0, Wall::as_micros);
        let uptime = self.world.now - node.booted_at;
        let rng = Arc::new(Mutex::new(Rng::new(self.world.rng.draw())));
        Computer {
            data: node.data.clone(),
            kind: self.settings.kind,
            node: node.id,
            slots: self.settings.slots,
            has_low_limit: self.has_low_limit(),
            is_upgraded: self.is_upgraded(),
            incarnation: wall,
            boot: (node.booted_at, Wall::from_micros(wall.saturating_sub(uptime))),
            rng,
            names: Arc::clone(&self.names),
            databases: self.databases.as_ref().map(|it| it.0.in_group(node.group)),
        }
    }

    /// Runs with right wall clocks cover the groups that older releases have founded, which rely on those clocks below rules 8.
    fn is_upgraded(&self) -> bool {
        !self.settings.conditions.families.has(Family::WallClocks)
    }

    /// Recovers a node from its data folder.
    pub(super) fn open(&mut self, at: usize) -> Result<(Server, Vec<Listener>), String> {
        let computer = self.computer(at);
        let node = &mut self.nodes[at];
        let mut clocks = Clocks::starting_at(1);
        clocks.reset(self.world.now, 1);
        clocks.ahead = node.clocks.ahead;
        node.clocks = clocks;
        let now = node.now(self.world.now);
        self.stepping = at;
        self.programs.start(at);
        let rules = if self.keeper == Some(at) { Policy::Keep } else { self.rules };
        let (merges, liar) = (self.settings.merges, self.liar.as_ref());
        let flags = Flags { merges, rules, join: &node.join, liar, lies: node.lies };
        let opened = (self.opener)(&node.file, &computer, now, flags)?;
        if let Some(config) = node.file.of_raft() {
            let of = Identity { group: config.group.id, node: node.id };
            let folder =
                computer.data_folder(&config.node.data, of).map_err(|it| it.to_string())?;
            let incarnation = Incarnation::new(folder.incarnation());
            node.incarnation = Some(MemberId { node: NodeId::new(node.id), incarnation });
        }
        Ok(opened)
    }

    /// Starts a node, unless it runs or must not.
    pub(super) fn start(&mut self, at: usize) -> Verdict {
        let node = &self.nodes[at];
        let is_away =
            node.is_gone || node.damage == Some(Damage::New) || self.world.now < node.absent_until;
        // `quorate replace` keeps the data folder locked.
        if node.process.is_some() || is_away || node.is_stalled || self.operator.works_on(at) {
            return Ok(());
        }
        let (number, may_fail) = (self.world.queue.number(), self.nodes[at].data.is_faulty());
        let opened = self.open(at);
        self.compare_replicas(at)?;
        let (server, listeners) = match opened {
            Ok(opened) => opened,
            Err(why) => return self.ended(at, why, may_fail),
        };
        let node = &mut self.nodes[at];
        node.process = Some(Process {
            number,
            first: server.raft().map_or(EntryId::ZERO, |it| it.log().last()),
            event_loop: EventLoop::new((server, listeners)),
            jobs: SortedMap::new(),
            step_at: self.world.now,
            busy_until: 0,
            unconfirmed: Vec::new(),
            spins: 0,
            must_stop: false,
            may_fail,
            has_fetched: false,
            compared: 0,
        });
        (node.ended, node.frozen_until) = (None, 0);
        self.world.log(|| format!("{} starts (process {number})", self_name(at)));
        Ok(())
    }

    /// Ends a node's process, as `kill -9` or a loss of power does.
    pub(super) fn stop(&mut self, at: usize, loses_power: bool) {
        let Some(process) = self.nodes[at].process.take() else { return };
        let data = self.nodes[at].data.clone();
        if loses_power {
            data.lose_power_during(self.world.rng.generator());
        }
        self.release(at, process, loses_power);
        if loses_power {
            self.nodes[at].booted_at = self.world.now;
            data.lose_power(self.world.rng.generator());
        }
        self.marks.hit(if loses_power { Mark::LostPower } else { Mark::Killed });
        self.world.log(|| format!("{} is stopped (power lost: {loses_power})", self_name(at)));
    }

    /// Frees what a process has had. Some of its jobs have done their work.
    fn release(&mut self, at: usize, process: Process, loses_power: bool) {
        self.programs.enter(at);
        if let Some(roster) = process.roster() {
            self.nodes[at].knew = roster.members().map(|it| it.1.life).collect();
        }
        process
            .jobs
            .into_values()
            .filter(|_| self.world.rng.below(2) == 0)
            .for_each(|it| drop(it.run()));
        if let Some((all, _)) = &self.databases {
            all.take_applied();
        }
        process.event_loop.streams.into_values().for_each(|(_, end)| self.close(end, loses_power));
    }

    /// Asks a node to stop, as `SIGTERM` does.
    pub(super) fn ask_to_stop(&mut self, at: usize) {
        let Some(process) = &mut self.nodes[at].process else { return };
        process.inputs.push(Input::stop());
        (process.must_stop, process.step_at) = (true, self.world.now);
        self.world.log(|| format!("{} is asked to stop", self_name(at)));
    }

    /// A node has ended by itself, or has not started.
    fn ended(&mut self, at: usize, why: String, may_fail: bool) -> Verdict {
        let name = self_name(at);
        self.world.log(|| format!("{name} ends: {why}"));
        let node = &mut self.nodes[at];
        node.ended = Some(why.clone());
        ensure(!why.contains("panicked"), "N4", || format!("{name} ends: {why}"))?;
        let is_older =
            node.damage == Some(Damage::RolledBack) && self.directory.replaced != Some(at);
        if why == HAS_MOVED && is_older {
            // Another node has called its data folder an older copy.
            self.marks.hit(Mark::Refused);
            return self.start(at);
        }
        let has_joined =
            why == HAS_MOVED && !node.join.is_empty() && self.directory.replaced != Some(at);
        if has_joined || why == HAS_MOVED && self.turnover.is_some() || why == MEMBERS_CHANGED {
            return self.start(at);
        }
        if why == HAS_MOVED {
            return self.took_place(at);
        }
        let is_of_disk = why.ends_with(&Stopped::from(DiskFailed(String::new())).0);
        if may_fail || node.is_stalled {
            self.marks.note(ServerMark::DiskFailed);
        } else if is_of_disk {
            return Err(Violation {
                oracle: "N5",
                what: format!("the disk of {name} fails: {why}"),
            });
        } else if node.is_leaving && self.turnover.is_none() {
            node.absent_until = self.world.now + self.settings.patience();
        } else if node.damage.is_some() || node.is_misconfigured || node.lies {
            self.marks.hit(Mark::Refused);
        } else {
            let what = format!("{name} ends although its data and its file are sound: {why}");
            return Err(Violation { oracle: "N4", what });
        }
        Ok(())
    }

    /// The process with this number, which takes a step soon. What happens until then shares that step.
    fn woken(&mut self, number: u64) -> Option<&mut Process> {
        let at = self.world.now + self.about(self.settings.step);
        let mut all = self.nodes.iter_mut().filter_map(|it| it.process.as_mut());
        let process = all.find(|it| it.number == number)?;
        process.step_at = process.step_at.min(at);
        Some(process)
    }

    pub(super) fn note_ready(&mut self, process: u64, id: ConnectionId) {
        self.woken(process).map(|it| it.ready.insert(id));
    }

    /// An attempt of a process to connect has ended.
    pub(super) fn connected(
        &mut self,
        process: u64,
        id: ConnectionId,
        local: io::Result<SocketAddr>,
    ) {
        if let Some(Process { event_loop: EventLoop { streams, inputs, .. }, .. }) =
            self.woken(process)
            && let Some((stream, _)) = streams.get_mut(&id)
        {
            stream.connected(local, inputs);
        }
    }

    /// Accepts a connection, if a process of this node listens at the address.
    pub(super) fn accept(
        &mut self,
        at: usize,
        address: SocketAddr,
        remote: SocketAddr,
        end: End,
    ) -> Option<Owner> {
        let number = self.nodes[at].process.as_ref()?.number;
        let id = self.woken(number)?.accept(|it| resolved(it) == Some(address), remote, end)?;
        Some(Owner::Node(number, id))
    }

    /// Runs a job of a process. While the disk hangs, most jobs wait, and others overtake them.
    pub(super) fn run_job(&mut self, process: u64, job: u64) {
        let Some(at) = self.node_of(process) else { return };
        let left = self.nodes[at].hangs_until.saturating_sub(self.world.now);
        if left > 0 && self.world.rng.below(4) > 0 {
            self.marks.note(ServerMark::JobHung);
            let delay = left + self.about(self.settings.disk);
            return self.world.after(delay, Due::Job { process, job });
        }
        self.programs.enter(at);
        let asked = locked(&self.names).questions;
        let operations = self.nodes[at].data.operations();
        let Some(it) = self.woken(process) else { return };
        let Some(mut work) = it.jobs.remove(&job) else { return };
        // A runtime may do that, and need not.
        if job.is_multiple_of(2) {
            it.server.extend(&mut work);
        }
        let result = work.run();
        let questions = locked(&self.names).questions - asked;
        let has_written = self.nodes[at].data.operations() != operations;
        let mut took = questions * locked(&self.names).delay;
        took += self.databases.as_ref().map_or(0, |(all, each)| all.take_applied() * each);
        if questions == 0 && !has_written {
            took += self.time_for_signatures();
        }
        let node = &mut self.nodes[at];
        let Some(it) = &mut node.process else { return };
        if has_written && node.is_stalled {
            it.unconfirmed.push(result);
        } else if took == 0 {
            it.inputs.push(result);
        } else {
            let delay = self.about(took);
            self.world.after(delay, Due::Result(process, Box::new(result)));
        }
    }

    pub(super) fn end_job(&mut self, process: u64, result: Input) {
        if let Some(it) = self.woken(process) {
            it.inputs.push(result);
        }
    }

    /// Lets each stream that is ready read and write.
    fn exchange(&mut self, process: &mut Process) {
        process.exchange(|stream, end, inputs| {
            let has_more = self.with_socket(*end, |it| stream.exchange(it, inputs));
            if stream.is_over() {
                self.close(*end, false);
            }
            has_more == Some(true)
        });
    }

    /// One turn of a node's event loop.
    pub(super) fn turn(&mut self, at: usize) -> Verdict {
        let Some(mut process) = self.nodes[at].process.take() else { return Ok(()) };
        let now = self.nodes[at].now(self.world.now);
        self.world.events += 1;
        self.exchange(&mut process);
        self.stepping = at;
        self.programs.enter(at);
        process.busy_until = self.world.now + self.time_for_step(process.inputs.len());
        let outputs = process.step(now);
        self.compare_replicas(at)?;
        self.world.hash = fold(self.world.hash, &(at, now.mono, outputs.len()));
        self.watch(at, &mut process);
        self.compare_directories(at, &mut process)?;
        // A node that starts again by itself says so only in its log.
        let has_moved =
            outputs.iter().any(|it| matches!(it, Output::Log(line) if line.text == HAS_MOVED));
        outputs.into_iter().try_for_each(|it| self.perform(at, &mut process, it))?;
        self.exchange(&mut process);
        if let Some(how) = process.stopped.take() {
            let Process { must_stop, may_fail, .. } = process;
            self.release(at, process, false);
            return match how {
                Ok(()) if must_stop => {
                    self.marks.note(ServerMark::StoppedInOrder);
                    self.world.log(|| format!("{} has stopped", self_name(at)));
                    Ok(())
                }
                Ok(())
                    if self.turnover.is_some()
                        && self.nodes[at].damage != Some(Damage::Foreign) =>
                {
                    self.depart(at)
                }
                Ok(()) => self.ended(at, "it has left the group".to_owned(), false),
                Err(why) => self.ended(at, why.0, may_fail),
            };
        }
        let deadline = process.server.deadline();
        process.spins =
            if deadline.is_some_and(|it| it <= now.mono) { process.spins + 1 } else { 0 };
        let due = deadline.and_then(|it| self.nodes[at].clocks.when(it, self.world.now));
        process.step_at = due.unwrap_or(u64::MAX).max(self.world.now + 1);
        if !process.inputs.is_empty() || !process.ready.is_empty() {
            process.step_at = process.step_at.min(self.world.now + self.about(self.settings.step));
        }
        let spins = process.spins;
        self.nodes[at].process = Some(process);
        if has_moved && self.directory.replaced == Some(at) {
            self.took_place(at)?;
        }
        ensure(spins < SPINS, "N5", || format!("{} takes steps without a pause", self_name(at)))
    }

    /// Notes what the Raft member of a process has become.
    fn watch(&mut self, at: usize, process: &mut Process) {
        let Some(raft) = process.event_loop.server.raft() else { return };
        if raft.leads() && self.nodes[at].damage == Some(Damage::Restored) {
            self.restores.leaders.insert(at);
        }
        self.world.hash = fold(self.world.hash, &(raft.term(), raft.commit(), raft.log().last()));
        // Its own snapshots lie within the log that it has had.
        if !process.has_fetched && raft.log().start() == raft.log().last() {
            process.has_fetched = raft.log().last().index > process.first.index.plus(64);
            if process.has_fetched {
                self.marks.note(ServerMark::Fetched);
            }
        }
    }

    /// All correct nodes of a hybrid cluster have the same directory at each version.
    fn compare_directories(&mut self, at: usize, process: &mut Process) -> Verdict {
        let own = process
            .event_loop
            .server
            .state_in::<Directory>(DIRECTORY)
            .filter(|_| !self.nodes[at].lies);
        let Some(own) =
            own.filter(|it| mem::replace(&mut process.compared, it.version) != it.version)
        else {
            return Ok(());
        };
        let first = self.directories.entry(own.version).or_insert_with(|| own.clone());
        ensure(first == own, "N7", || {
            format!("{} has another directory: {own:?}, not {first:?}", self_name(at))
        })
    }

    /// Does what a server says.
    fn perform(&mut self, at: usize, process: &mut Process, output: Output) -> Verdict {
        let broken = |why| Violation { oracle: "N5", what: format!("{}: {why}", self_name(at)) };
        let Some(output) = process.perform(output).map_err(broken)? else { return Ok(()) };
        match output {
            Output::Connect(dial) => {
                let ends = (self.nodes[at].address.ip(), locked(&self.names).route(dial.address()));
                let stream = Stream::dialed(*dial);
                let owner = Owner::Node(process.number, stream.id());
                let end = self.dial(owner, ends, None, self.settings.window);
                process.dialed(stream, end).map_err(broken)?;
            }
            Output::Run(work) => {
                let (job, slowness) =
                    (self.world.queue.number(), if self.world.rng.below(64) == 0 { 8 } else { 1 });
                process.jobs.insert(job, work);
                let delay = self.about(slowness * self.settings.disk);
                self.world.after(delay, Due::Job { process: process.number, job });
            }
            Output::Log(line) => self.read_line(at, &line.text)?,
            _ => {}
        }
        Ok(())
    }

    /// Reads a line of a node's log, as an operator would.
    fn read_line(&mut self, at: usize, line: &str) -> Verdict {
        self.world.log(|| format!("{}: {line}", self_name(at)));
        if line.contains("is reached at") {
            self.marks.hit(Mark::FoundElsewhere);
        } else if line.contains("keeps changes that it has taken") && !self.has(Family::Changes) {
            // Only the operator merges what a node of a hybrid cluster has left over.
            self.counter.forget_changes_of(at);
        } else if line.contains("is a copy, and") {
            self.marks.note(ServerMark::CopyAccepted);
        } else if line.contains("no longer has all log entries") {
            // The leader of a Raft group knows what a follower has acknowledged when it accepts it. Other kinds know less.
            ensure(self.settings.kind != Kind::Raft, "N4", || {
                format!("a node with older data was accepted: {line}")
            })?;
        } else if let Some((who, _)) = line.split_once(" is proved to lie") {
            self.marks.note(ServerMark::Convicted);
            let is_meant = |id: u64| {
                who.ends_with(&format!("node {id}")) || who.ends_with(&format!("member {}", id - 1))
            };
            let is_right = self.liars.iter().any(|it| is_meant(*it));
            ensure(is_right, "N7", || format!("a correct member is accused: {line}"))?;
        }
        let is_garbled = || {
            [frame::Error::Malformed, frame::Error::Checksum]
                .iter()
                .any(|it| line.contains(&it.to_string()))
        };
        ensure(self.liar.is_some() || !is_garbled(), "N5", || format!("{}: {line}", self_name(at)))
    }
}
