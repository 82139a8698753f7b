//! The simulated group: the hosts, their disks, and the network between them.

use super::super::SECOND;
use super::super::habits::Habits;
use super::super::marks::{Mark, Marks};
use super::super::options::{Lie, Options};
use super::super::oracle::{Verdict, broken};
use super::clients::{CLIENTS, Client, ROGUES, client_keys, clients};
use super::journal::Journal;
use super::oracle::Oracle;
use super::signatures::Signatures;
use crate::choices::Choices;
use crate::disk::SimDisk;
use crate::overheard::Overheard;
use crate::swarm::hash::fold;
use quorate::event::Event;
use quorate::id::{GroupId, Index, Members, Slot};
use quorate::time::{Instant, Now, Span, Wall};
use quorate_host::config::council::{self, Config};
use quorate_host::group::council::{Effect, Member, Packet, check};
use quorate_host::signing::{Keys, Signer, Vault, Verifier};
use quorate_host::start::council::open_with_segments;
use quorate_host::storage::council::{Store, Task};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::sync::Arc;

/// The wall-clock time when a run begins: an arbitrary day in 2026.
pub(super) const EPOCH: u64 = 1_790_000_000 * SECOND;
/// By how many microseconds the clocks of lying primaries are wrong. Each run has one of these.
const MISDATINGS: [i64; 5] = [0, -1_100_000, 240_000, -300_000, 0];
/// The length of a log segment.
const SEGMENT: u64 = 32 << 10;

/// A process that runs one host, and its disks. A liar may run several, all with the same key.
pub(super) struct Process {
    pub(super) slot: Slot,
    log: SimDisk,
    states: SimDisk,
    pub(super) host: Option<Host>,
    /// The members that it exchanges packets with.
    pub(super) reachable: Members,
    /// How many of its executed commands were checked.
    checked: usize,
}

/// A running host.
pub(super) struct Host {
    pub(super) member: Member<Journal>,
    store: Store<SimDisk>,
    /// The writes that are not durable yet, and when they will be.
    tasks: VecDeque<(u64, Task)>,
}

/// A packet in flight.
pub(super) struct Flight {
    from: Slot,
    to: usize,
    packet: Arc<Packet>,
}

/// The group, its network and its clients.
pub(super) struct HostedGroup {
    pub(super) now: u64,
    pub(super) options: Options,
    pub(super) rng: Choices,
    pub(super) members: Members,
    pub(super) configs: Vec<Config>,
    pub(super) processes: Vec<Process>,
    pub(super) liars: BTreeMap<Slot, Vec<Lie>>,
    pub(super) signers: BTreeMap<Slot, Signer>,
    /// If set, the liars also lie without a script.
    pub(super) habits: Option<Habits>,
    pub(super) overheard: Overheard<Arc<Packet>>,
    pub(super) signatures: Signatures,
    /// The members to which liars send the second version of a message.
    pub(super) fooled: Members,
    misdating: i64,
    pub(super) dead: Option<Slot>,
    pub(super) island: Members,
    flights: BTreeMap<(u64, u64), Flight>,
    sent: u64,
    /// A sample of all packets that were ever sent, with their senders.
    pub(super) sent_packets: Vec<(Slot, Arc<Packet>)>,
    pub(super) clients: Vec<Client>,
    pub(super) verifier: Verifier,
    pub(super) oracle: Oracle,
    /// The number of commands that were answered.
    pub(super) answered: u64,
    pub(super) marks: Marks,
    pub(super) events: u64,
    pub(super) hash: u64,
    pub(super) story: Option<String>,
}

fn keys_of(slot: Slot) -> Keys {
    Keys::from_seed(&[slot.number() + 1; 32])
}

fn configs(options: &Options, members: Members) -> Vec<Config> {
    let member = |slot: Slot| {
        let (address, key) = (String::new(), keys_of(slot).public().to_string());
        council::Member { slot: slot.number(), address, key }
    };
    let client = |id| council::Client { id, key: client_keys(id).public().to_string() };
    let config = |me| Config {
        me,
        listen: String::new(),
        data: std::path::PathBuf::new(),
        group: GroupId::new(1),
        members: members.iter().map(member).collect(),
        clients: (0..CLIENTS + ROGUES).map(client).collect(),
        timeout: Span::secs(1),
        turn: options.turn.map(Span::micros),
        depth: 4,
        window: options.slots,
    };
    members.iter().map(config).collect()
}

impl HostedGroup {
    pub(super) fn new(seed: u64, options: Options, with_story: bool) -> Self {
        let members = Members::first(usize::from(options.members));
        let configs = configs(&options, members);
        let roll = configs[0].roll().expect("sound keys");
        let scope = configs[0].scope(&roll);
        let verifier = Verifier::new(roll.clone(), scope, &configs[0].machine(0));
        let signer = |it: &(Slot, Vec<Lie>)| {
            (it.0, Signer::new(keys_of(it.0), &roll, scope, it.0).expect("its own key"))
        };
        let mut rng = Choices::new(seed ^ 0x0bed_1e55);
        let mut group = Self {
            now: SECOND,
            members,
            processes: Vec::new(),
            liars: options.liars.iter().cloned().collect(),
            signers: options.liars.iter().map(signer).collect(),
            habits: None,
            overheard: Overheard::default(),
            signatures: Signatures::default(),
            fooled: Members::from_bits(rng.draw() as u32),
            misdating: MISDATINGS[(seed % MISDATINGS.len() as u64) as usize],
            dead: None,
            island: members,
            flights: BTreeMap::new(),
            sent: 0,
            sent_packets: Vec::new(),
            clients: clients(members),
            verifier,
            oracle: Oracle::new(options.liars()),
            answered: 0,
            marks: Marks::default(),
            events: 0,
            hash: 0,
            story: with_story.then(String::new),
            configs,
            rng,
            options,
        };
        for slot in members.iter() {
            let is_twin = group.tells(slot, Lie::Twins);
            for _ in 0..if is_twin { 2 } else { 1 } {
                let (log, states) = (SimDisk::new(), SimDisk::new());
                let process =
                    Process { slot, log, states, host: None, reachable: members, checked: 0 };
                group.processes.push(process);
            }
        }
        group
    }

    pub(super) fn tells(&self, slot: Slot, lie: Lie) -> bool {
        self.liars.get(&slot).is_some_and(|lies| lies.contains(&lie))
    }

    pub(super) fn is_correct(&self, at: usize) -> bool {
        !self.liars.contains_key(&self.processes[at].slot)
    }

    pub(super) fn log(&mut self, line: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            let _ = writeln!(story, "{:>12.3} {}", self.now as f64 / 1_000.0, line());
        }
    }

    pub(super) fn time(&self) -> Now {
        Now::both(Instant::from_micros(self.now), Wall::from_micros(EPOCH + self.now))
    }

    /// Starts a host from its disk, unless its member has stopped for good.
    pub(super) fn start(&mut self, at: usize) -> Verdict {
        let process = &mut self.processes[at];
        if process.host.is_some() || self.dead == Some(process.slot) {
            return Ok(());
        }
        let (slot, config) = (process.slot, &self.configs[process.slot.position()]);
        let disks = (process.log.clone(), process.states.clone());
        let opened = open_with_segments(config, keys_of(slot), disks, SEGMENT, Journal::default());
        let (member, store) = match opened {
            Ok(opened) => opened,
            Err(why) => return broken("H5", format!("{slot} cannot restart: {why}")),
        };
        process.host = Some(Host { member, store, tasks: VecDeque::new() });
        process.checked = 0;
        self.log(|| format!("n{slot} starts (process {at})"));
        self.step(at, |member, now, effects| member.wake(now, effects))
    }

    /// Crashes a host. Its disk may keep some of the pending writes, the last one possibly in part.
    pub(super) fn crash(&mut self, at: usize) {
        let Some(mut host) = self.processes[at].host.take() else { return };
        let process = &self.processes[at];
        if !host.tasks.is_empty() {
            self.marks.hit(Mark::LostWrites);
        }
        if self.rng.below(2) == 0 {
            for disk in [&process.log, &process.states] {
                disk.lose_power_at(self.rng.below(8));
            }
            let _ = host.store.perform(host.tasks.into_iter().map(|it| it.1));
        }
        for disk in [&process.log, &process.states] {
            disk.crash(self.rng.generator());
        }
        let slot = process.slot;
        if self.is_correct(at) {
            self.marks.hit(Mark::Crash);
        }
        self.log(|| format!("n{slot} crashes (process {at})"));
    }

    /// Crashes a host and erases its disks.
    pub(super) fn wipe(&mut self, at: usize) {
        self.crash(at);
        (self.processes[at].log, self.processes[at].states) = (SimDisk::new(), SimDisk::new());
    }

    /// Runs one step of a host and checks all guarantees.
    pub(super) fn step(
        &mut self,
        at: usize,
        f: impl FnOnce(&mut Member<Journal>, Now, &mut Vec<Effect>),
    ) -> Verdict {
        self.events += 1;
        let (mut now, is_correct) = (self.time(), self.is_correct(at));
        let Some(host) = self.processes[at].host.as_mut() else { return Ok(()) };
        if !is_correct && host.member.council().pbft().leads() {
            now.wall =
                Some(Wall::from_micros((EPOCH + self.now).saturating_add_signed(self.misdating)));
        }
        let mut effects = Vec::new();
        f(&mut host.member, now, &mut effects);
        let slot = self.processes[at].slot;
        if is_correct {
            self.check_process(at)?;
            let is_equivocation =
                |it: &&Effect| matches!(it, Effect::Event(Event::Equivocated { .. }));
            let is_accusation = |it: &&Effect| matches!(it, Effect::Accuse(_));
            let (found, accused) =
                (effects.iter().filter(is_equivocation), effects.iter().filter(is_accusation));
            Oracle::proves(slot, found.count(), accused.count())?;
        }
        for effect in effects {
            match effect {
                Effect::Disk(task) => {
                    match &task {
                        Task::State { checkpoint, .. } if is_correct => {
                            self.oracle.stores(slot, *checkpoint)?;
                        }
                        Task::Write { rebase: true, .. } => self.marks.hit(Mark::Image),
                        _ => {}
                    }
                    let latency = self.options.disk / 2 + self.rng.below(self.options.disk);
                    let Some(host) = self.processes[at].host.as_mut() else { return Ok(()) };
                    let last = host.tasks.back().map_or(0, |it| it.0);
                    host.tasks.push_back((last.max(self.now + latency), task));
                }
                Effect::Send(to, packet) => self.send(at, to, &packet),
                Effect::Reply(reply) => self.reply(slot, &reply)?,
                Effect::Accuse(it) if is_correct => {
                    if let Some(evidence) = it.evidence() {
                        self.marks.accused(&evidence);
                    }
                    self.log(|| format!("n{slot} accuses {it:?}"));
                    self.oracle.accuses(slot, *it, &self.verifier)?;
                }
                Effect::Told(output) => {
                    self.hash = fold(self.hash, &(self.now, slot, &output));
                    self.log(|| format!("n{slot} outputs {output:?}"));
                    if is_correct {
                        self.marks.told(&output);
                    }
                }
                Effect::Event(event) if is_correct => self.marks.happened(&event),
                Effect::Accuse(_) | Effect::Event(_) => {}
            }
        }
        Ok(())
    }

    /// Checks what a correct host has executed and what it stores.
    fn check_process(&mut self, at: usize) -> Verdict {
        let process = &mut self.processes[at];
        let Some(host) = &process.host else { return Ok(()) };
        let (slot, council) = (process.slot, host.member.council());
        if let Some(why) = council.pbft().stopped() {
            return broken("H1", format!("{slot} has stopped: {why:?}"));
        }
        let signatures = (host.member.vault().len(), Vault::most(council.pbft().config()));
        let ([payloads, states], most) = (host.member.held(), host.member.most_held());
        Oracle::holds(slot, [signatures, (payloads, most[0]), (states, most[1])])?;
        let (pbft, vault) = (council.pbft(), host.member.vault());
        let proved = vault.stable().map_or(Index::ZERO, |it| it.stable.checkpoint.index);
        // Its view-change message is needed until the next view begins.
        let left = pbft.view_change().map(|it| it.view);
        let left = left.filter(|view| *view == pbft.view() && !pbft.is_active());
        let said = vault.view_change(slot).map(|it| it.change.what.view).filter(|_| left.is_some());
        let (left, said) = (left.unwrap_or_default(), said.unwrap_or_default());
        Oracle::rests(slot, (pbft.stable().checkpoint.index, left), (proved, said))?;
        let journal = &council.state().0;
        let from = if process.checked > journal.len() { 0 } else { process.checked };
        process.checked = journal.len();
        if from < journal.len() {
            self.marks.hit(Mark::Committed);
        }
        self.oracle.executes(slot, from, &journal[from..])
    }

    fn send(&mut self, at: usize, to: Members, packet: &Arc<Packet>) {
        let Process { slot, reachable, .. } = self.processes[at];
        self.remember(slot, packet);
        self.overhear(slot, packet);
        match &**packet {
            Packet::NewView(it) if it.from != slot => {
                self.marks.hit(Mark::Relayed);
            }
            Packet::NeedState(_) => self.marks.hit(Mark::Fetch),
            Packet::NeedPayload(_) => self.marks.hit(Mark::Want),
            Packet::Request(_) => self.marks.hit(Mark::Forward),
            _ => {}
        }
        for to in self.improvise(slot, to.shared(reachable), packet).iter() {
            if let Some((delay, packet)) = self.changed_packet(slot, to, packet) {
                self.transmit(slot, to, &packet, delay);
            }
        }
    }

    fn remember(&mut self, slot: Slot, packet: &Arc<Packet>) {
        if self.sent_packets.len() < 256 {
            self.sent_packets.push((slot, Arc::clone(packet)));
        } else {
            let at = self.rng.below(256) as usize;
            self.sent_packets[at] = (slot, Arc::clone(packet));
        }
    }

    /// Sends a packet to every process of its receiver. The network may lose or delay it.
    pub(super) fn transmit(&mut self, from: Slot, to: Slot, packet: &Arc<Packet>, delay: u64) {
        let is_cut = self.island.contains(from) != self.island.contains(to);
        for at in 0..self.processes.len() {
            let Process { slot, reachable, .. } = self.processes[at];
            if slot != to || (from != to && (is_cut || !reachable.contains(from))) {
                continue;
            }
            let Options { lost, late, latency, jitter, .. } = self.options;
            if from != to && self.rng.below(1_000) < lost {
                continue;
            }
            let is_hidden = matches!(**packet, Packet::Request(_)) && !self.is_correct(at);
            let habits = self.habits.filter(|_| is_hidden);
            let delay = delay + habits.map_or(0, |it| it.hide_request(&mut self.rng));
            let late = if self.rng.below(1_000) < late { 3 * SECOND } else { 0 };
            let arrives = self.now + delay + latency + self.rng.below(jitter) + late;
            for later in self.rng.copies(from != to) {
                self.sent += 1;
                let flight = Flight { from, to: at, packet: Arc::clone(packet) };
                self.flights.insert((arrives + later, self.sent), flight);
            }
        }
    }

    fn arrive(&mut self) -> Verdict {
        let Some((_, Flight { from, to, packet })) = self.flights.pop_first() else {
            return Ok(());
        };
        let Some(host) = &self.processes[to].host else { return Ok(()) };
        let Some(packet) = host.member.sift(from, (*packet).clone()) else { return Ok(()) };
        let packet = check::<Journal>(&host.member.verifier(), vec![packet]).next();
        match packet {
            Some(Ok(packet)) => {
                self.step(to, |member, now, out| member.hear(now, from, packet, out))
            }
            _ if self.liars.contains_key(&from) || from == self.processes[to].slot => {
                self.marks.hit(Mark::Forged);
                Ok(())
            }
            // A correct member checks what a liar has sent before it relays it.
            _ => broken("H4", format!("n{from} is correct, but has sent an invalid packet")),
        }
    }

    fn sync(&mut self, at: usize) -> Verdict {
        let now = self.now;
        let Some(host) = self.processes[at].host.as_mut() else { return Ok(()) };
        let due = host.tasks.iter().take_while(|it| it.0 <= now).count();
        let tasks: Vec<_> = host.tasks.drain(..due).map(|it| it.1).collect();
        let done = match host.store.perform(tasks) {
            Ok(done) => done,
            Err(why) => {
                return broken(
                    "H5",
                    format!("a write to a disk without faults has failed: {why:?}"),
                );
            }
        };
        for done in done {
            self.step(at, |member, now, effects| member.done(now, done, effects))?;
        }
        Ok(())
    }

    /// Advances the simulated time and runs everything that becomes due.
    pub(super) fn run(&mut self, micros: u64) -> Verdict {
        let end = self.now + micros;
        loop {
            let flight = self.flights.keys().next().map(|(at, _)| (*at, 0, 0));
            let hosts = self.processes.iter().enumerate();
            let hosts = hosts.filter_map(|(at, it)| Some((at, it.host.as_ref()?)));
            let disk = hosts.clone().filter_map(|(at, it)| Some((it.tasks.front()?.0, 1, at)));
            let tick =
                hosts.filter_map(|(at, it)| Some((it.member.deadline()?.as_micros(), 2, at)));
            let clients = self.clients.iter().enumerate();
            let clients = clients.filter_map(|(at, it)| Some((it.deadline()?, 3, at)));
            let next = flight.into_iter().chain(disk.min()).chain(tick.min()).chain(clients.min());
            let Some((at, kind, which)) = next.min().filter(|it| it.0 <= end) else { break };
            self.now = self.now.max(at);
            match kind {
                0 => self.arrive()?,
                1 => self.sync(which)?,
                2 => self.step(which, |member, now, effects| member.tick(now, effects))?,
                _ => self.wake_client(which)?,
            }
        }
        self.now = end;
        Ok(())
    }
}

impl HostedGroup {
    /// The first correct host that has not executed as much as it should have.
    pub(super) fn lag(&self) -> Option<String> {
        let correct = self.processes.iter().enumerate().filter(|it| self.is_correct(it.0));
        let hosts: Vec<_> = correct.filter_map(|it| it.1.host.as_ref()).collect();
        let newest = hosts.iter().map(|it| it.member.council().executed().number()).max()?;
        let interval = u64::from(self.options.slots / 4);
        let active = hosts.iter().map(|it| it.member.council().pbft()).filter(|it| it.is_active());
        let view = active.map(quorate::pbft::Pbft::view).max();
        hosts.iter().find_map(|host| {
            let council = host.member.council();
            // A member that has left a view alone executes commands only up to each checkpoint,
            // until the others leave the view too.
            let is_ahead = Some(council.pbft().view()) > view;
            let due = if is_ahead { newest / interval * interval } else { newest };
            let executed = council.executed().number();
            (executed < due).then(|| format!("{:?} has {executed} of {due}", host.member))
        })
    }

    /// The processes whose host does not run.
    pub(super) fn stopped(&self) -> BTreeSet<usize> {
        let all = self.processes.iter().enumerate();
        all.filter(|it| it.1.host.is_none()).map(|it| it.0).collect()
    }
}
