//! The simulated group: the hosts, their disks, and the network between them.

use super::super::coverage::{Mark, Marks};
use super::super::habits::Habits;
use super::super::options::{Lie, Options};
use super::super::oracle::{Verdict, broken};
use super::clients::{CLIENTS, Client, ROGUES, client_keys, clients};
use super::journal::Journal;
use super::oracle::Oracle;
use super::signatures::Signatures;
use crate::choices::Choices;
use crate::disk::SimDisk;
use crate::overheard::{Overheard, add_to_sample};
use crate::swarm::hash::fold;
use crate::world::{Clocks, Delay, Network, Next, Timer, World};
use quorate::event::Event;
use quorate::id::{GroupId, Index, Members, Slot};
use quorate::rules::RulesNumber;
use quorate::time::{Now, Span};
use quorate_host::config::council::{self, Config};
use quorate_host::group::council::{Effect, Member, Packet, check};
use quorate_host::signing::{Keys, Signer, Vault, Verifier};
use quorate_host::sorted::{SortedMap, SortedSet};
use quorate_host::start::council::open_with_segments;
use quorate_host::storage::council::{Store, Task};
use std::collections::VecDeque;
use std::sync::Arc;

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
#[derive(Clone)]
pub(super) struct Flight {
    from: Slot,
    to: usize,
    packet: Arc<Packet>,
}

/// The group, its network and its clients.
pub(super) struct HostedGroup {
    pub(super) world: World<Slot, Flight>,
    pub(super) options: Options,
    pub(super) members: Members,
    pub(super) configs: Vec<Config>,
    pub(super) processes: Vec<Process>,
    pub(super) liars: SortedMap<Slot, Vec<Lie>>,
    pub(super) signers: SortedMap<Slot, Signer>,
    /// If set, the liars also lie without a script.
    pub(super) habits: Option<Habits>,
    pub(super) overheard: Overheard<Arc<Packet>>,
    pub(super) signatures: Signatures,
    /// The members to which liars send the second version of a message.
    pub(super) fooled: Members,
    misdating: i64,
    /// The rules of the journal.
    pub(super) rules: Option<RulesNumber>,
    pub(super) dead: Option<Slot>,
    /// A sample of all packets that were ever sent, with their senders.
    pub(super) sent_packets: Vec<(Slot, Arc<Packet>)>,
    pub(super) clients: Vec<Client>,
    pub(super) verifier: Verifier,
    pub(super) oracle: Oracle,
    /// The number of commands that were answered.
    pub(super) answered: u64,
    pub(super) marks: Marks,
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

/// The network repeats no packet, and the requests of clients take as long as other packets.
pub(super) const fn delays(options: &Options) -> (Network, Delay) {
    let (network, disk) = options.delays();
    (Network { repeated: None, loopback: None, ..network }, disk)
}

impl HostedGroup {
    pub(super) fn new(seed: u64, options: Options, with_log: bool) -> Self {
        let members = Members::first(usize::from(options.members));
        let configs = configs(&options, members);
        let roll = configs[0].roll().expect("sound keys");
        let scope = configs[0].scope(&roll);
        let verifier = Verifier::new(roll.clone(), scope, &configs[0].machine(0));
        let signer = |it: &(Slot, Vec<Lie>)| {
            (it.0, Signer::new(keys_of(it.0), &roll, scope, it.0).expect("its own key"))
        };
        let mut world = World::new(Choices::new(seed ^ 0x0bed_1e55), with_log);
        (world.network, world.disk) = delays(&options);
        let mut group = Self {
            members,
            processes: Vec::new(),
            liars: options.liars.iter().cloned().collect(),
            signers: options.liars.iter().map(signer).collect(),
            habits: None,
            overheard: Overheard::default(),
            signatures: Signatures::default(),
            fooled: Members::from_bits(world.rng.draw() as u32),
            misdating: MISDATINGS[(seed % MISDATINGS.len() as u64) as usize],
            rules: (seed % 7 >= 4).then_some(RulesNumber::NEWEST),
            dead: None,
            sent_packets: Vec::new(),
            clients: clients(members),
            verifier,
            oracle: Oracle::new(options.liars()),
            answered: 0,
            marks: Marks::default(),
            configs,
            world,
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

    pub(super) fn time(&self) -> Now {
        Clocks::ahead_by(0).show(self.world.now)
    }

    /// Starts a host from its disk, unless its member has stopped for good.
    pub(super) fn start(&mut self, at: usize) -> Verdict {
        let process = &mut self.processes[at];
        if process.host.is_some() || self.dead == Some(process.slot) {
            return Ok(());
        }
        let (slot, config) = (process.slot, &self.configs[process.slot.position()]);
        let disks = (process.log.clone(), process.states.clone());
        let journal = Journal { commands: Vec::new(), rules: self.rules };
        let opened = open_with_segments(config, keys_of(slot), disks, SEGMENT, journal);
        let (member, store) = match opened {
            Ok(opened) => opened,
            Err(why) => return broken("H5", format!("{slot} cannot restart: {why}")),
        };
        process.host = Some(Host { member, store, tasks: VecDeque::new() });
        process.checked = 0;
        self.world.log(|| format!("n{slot} starts (process {at})"));
        self.step(at, |member, now, effects| member.wake(now, effects))
    }

    /// Crashes a host. Its disk may keep some of the pending writes, the last one possibly in part.
    pub(super) fn crash(&mut self, at: usize) {
        let Some(mut host) = self.processes[at].host.take() else { return };
        let process = &self.processes[at];
        if !host.tasks.is_empty() {
            self.marks.hit(Mark::LostWrites);
        }
        if self.world.rng.below(2) == 0 {
            for disk in [&process.log, &process.states] {
                disk.lose_power_at(self.world.rng.below(8));
            }
            let _ = host.store.perform(host.tasks.into_iter().map(|it| it.1));
        }
        for disk in [&process.log, &process.states] {
            disk.crash(self.world.rng.generator());
        }
        let slot = process.slot;
        if self.is_correct(at) {
            self.marks.hit(Mark::Crash);
        }
        self.world.log(|| format!("n{slot} crashes (process {at})"));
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
        self.world.events += 1;
        let (mut now, is_correct) = (self.time(), self.is_correct(at));
        let Some(host) = self.processes[at].host.as_mut() else { return Ok(()) };
        if !is_correct && host.member.council().pbft().leads() {
            now = Clocks::ahead_by(self.misdating).show(self.world.now);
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
                    let Some(host) = self.processes[at].host.as_mut() else { return Ok(()) };
                    self.world.begin_write(&mut host.tasks, task);
                }
                Effect::Send(to, packet) => self.send(at, to, &packet),
                Effect::Reply(reply) => self.reply(slot, &reply)?,
                Effect::Accuse(it) if is_correct => {
                    if let Some(evidence) = it.evidence() {
                        self.marks.accused(&evidence);
                    }
                    self.world.log(|| format!("n{slot} accuses {it:?}"));
                    self.oracle.accuses(slot, *it, &self.verifier)?;
                }
                Effect::Told(output) => {
                    self.world.hash = fold(self.world.hash, &(self.world.now, slot, &output));
                    self.world.log(|| format!("n{slot} outputs {output:?}"));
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
        let journal = &council.state().commands;
        let from = if process.checked > journal.len() { 0 } else { process.checked };
        process.checked = journal.len();
        if from < journal.len() {
            self.marks.hit(Mark::Committed);
        }
        self.oracle.executes(slot, from, &journal[from..])
    }

    fn send(&mut self, at: usize, to: Members, packet: &Arc<Packet>) {
        let Process { slot, reachable, .. } = self.processes[at];
        add_to_sample(&mut self.sent_packets, 256, (slot, Arc::clone(packet)), &mut self.world.rng);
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

    /// Sends a packet to every process of its receiver. The network may lose or delay it.
    pub(super) fn transmit(&mut self, from: Slot, to: Slot, packet: &Arc<Packet>, delay: u64) {
        for at in 0..self.processes.len() {
            let Process { slot, reachable, .. } = self.processes[at];
            if slot != to || from != to && (!reachable.contains(from) || self.world.loses(from, to))
            {
                continue;
            }
            let is_hidden = matches!(**packet, Packet::Request(_)) && !self.is_correct(at);
            let habits = self.habits.filter(|_| is_hidden);
            let delay = delay + habits.map_or(0, |it| it.hide_request(&mut self.world.rng));
            self.world.send(from == to, delay, Flight { from, to: at, packet: Arc::clone(packet) });
        }
    }

    fn arrive(&mut self, Flight { from, to, packet }: Flight) -> Verdict {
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
        let now = self.world.now;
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
        let end = self.world.now + micros;
        while let Some(next) = self.world.advance(end, self.first_timer()) {
            match next {
                Next::Event(flight) => self.arrive(flight)?,
                Next::Timer(Timer::Disk { member, .. }) => self.sync(member)?,
                Next::Timer(Timer::Member(at)) => {
                    self.step(at, |member, now, effects| member.tick(now, effects))?
                }
                Next::Timer(Timer::Client(at)) => self.wake_client(at)?,
            }
        }
        Ok(())
    }

    fn first_timer(&self) -> Option<(u64, Timer)> {
        let hosts = self.processes.iter().enumerate();
        let hosts = hosts.filter_map(|(at, it)| Some((at, it.host.as_ref()?)));
        let disks =
            hosts.clone().filter_map(|(at, it)| Some((it.tasks.front()?.0, Timer::disk(at))));
        let ticks = hosts
            .filter_map(|(at, it)| Some((it.member.deadline()?.as_micros(), Timer::Member(at))));
        let clients = self.clients.iter().enumerate();
        let clients = clients.filter_map(|(at, it)| Some((it.deadline()?, Timer::Client(at))));
        disks.chain(ticks).chain(clients).min()
    }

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
    pub(super) fn stopped(&self) -> SortedSet<usize> {
        let all = self.processes.iter().enumerate();
        all.filter(|it| it.1.host.is_none()).map(|it| it.0).collect()
    }
}
