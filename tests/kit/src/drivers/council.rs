//! The members of a group with PBFT alone, with real keys and real disks. The network is a list of packets, and takes no time.

use super::{CLIENT, at, client_keys};
use crate::Plan;
use quorate::id::Slot;
use quorate::pbft::{Pbft, Scope};
use quorate::time::{Instant, Now, Span, Wall};
use quorate_host::config::ServerConfig;
use quorate_host::config::council::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::council::{Effect, Member, Packet, check};
use quorate_host::service::Service;
use quorate_host::signing::{Keys, Reply, Signer};
use quorate_host::start::council::open_with;
use quorate_host::storage::council::{Done, OpenError, Store, Task};
use quorate_host::wire::frame::{self, Kind};
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use tempfile::TempDir;

/// A packet on its way. A client's packet has its receiver as its sender.
#[derive(Clone, PartialEq, Debug)]
pub struct Flight {
    pub from: u8,
    pub to: u8,
    pub packet: Arc<Packet>,
}

struct Running<S: Service> {
    member: Member<S>,
    store: Store,
}

type Loses = Box<dyn FnMut(u8, u8, &Packet) -> bool>;

/// Member 0 is the first primary.
pub struct Council<S: Service> {
    /// What each member reads at its next start.
    pub configs: Vec<Config>,
    /// The keys of each member, and its policy for the rules number.
    pub settings: Vec<Settings>,
    pub micros: u64,
    /// How far all wall clocks are ahead.
    pub set_forward: Span,

    pub flights: VecDeque<Flight>,
    /// The packets that have left `flights`, also the lost ones.
    pub sent: Vec<Flight>,
    /// Whether a member may receive a packet that fails its checks. Otherwise such a packet fails the test.
    pub has_invalid_packets: bool,
    pub replies: Vec<Reply>,
    pub accusations: usize,

    /// How many full images were written to the logs.
    pub images: usize,
    /// The member whose power fails as soon as a full image of its log is written.
    pub doomed: Option<u8>,
    /// The member whose disk reports nothing by itself.
    pub slow: Option<u8>,
    /// What has become durable on the slow disk.
    pub unreported: VecDeque<Done>,

    /// The keys of all clients.
    pub client: Keys,
    /// The number of the last request of [`CLIENT`].
    pub sequence: u64,

    running: Vec<Option<Running<S>>>,
    loses: Loses,
    state: fn() -> S,
    _folder: TempDir,
}

impl<S: Service> Council<S> {
    /// The members of the plan, with [`CLIENT`] as a further client. No member runs yet.
    pub fn new(plan: Plan, state: fn() -> S) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let plan = plan.with(|group| group.client(CLIENT.number(), client_keys().public()));
        let member = |id: u8| match super::config(&plan, id, &folder.path().join(id.to_string())) {
            ServerConfig::Council(config, settings) => (config, settings),
            other => panic!("no member of a council: {other:?}"),
        };
        let (configs, settings) = (1..=plan.founders).map(member).unzip();
        Self {
            configs,
            settings,
            micros: 1_000_000,
            set_forward: Span::ZERO,
            flights: VecDeque::new(),
            sent: Vec::new(),
            has_invalid_packets: false,
            replies: Vec::new(),
            accusations: 0,
            images: 0,
            doomed: None,
            slow: None,
            unreported: VecDeque::new(),
            client: client_keys(),
            sequence: 0,
            running: (0..plan.founders).map(|_| None).collect(),
            loses: Box::new(|_, _, _| false),
            state,
            _folder: folder,
        }
    }

    pub fn slots(&self) -> std::ops::Range<u8> {
        0..u8::try_from(self.configs.len()).unwrap()
    }

    pub fn now(&self) -> Now {
        let now = at(self.micros);
        let shown = |right: Wall| right.as_micros().saturating_add(self.set_forward.as_micros());
        Now { wall: now.wall.map(shown).map(Wall::from_micros), ..now }
    }

    pub fn config(&self, slot: u8) -> &Config {
        &self.configs[usize::from(slot)]
    }

    /// What all signatures are bound to.
    pub fn scope(&self) -> Scope {
        self.config(0).scope(&self.config(0).roll().unwrap())
    }

    /// Signs with the key of a member, so that a test can lie in its name.
    pub fn signer(&self, slot: u8) -> Signer {
        let keys = self.settings[usize::from(slot)].keys.clone().unwrap();
        let roll = self.config(slot).roll().unwrap();
        Signer::new(keys, &roll, self.scope(), Slot::new(slot)).unwrap()
    }

    pub fn runs(&self, slot: u8) -> bool {
        self.running[usize::from(slot)].is_some()
    }

    #[track_caller]
    pub fn member(&self, slot: u8) -> &Member<S> {
        &self.running[usize::from(slot)].as_ref().expect("the member runs").member
    }

    /// The members that run.
    pub fn members(&self) -> impl Iterator<Item = &Member<S>> {
        self.running.iter().flatten().map(|it| &it.member)
    }

    #[track_caller]
    pub fn pbft(&self, slot: u8) -> &Pbft {
        self.member(slot).council().pbft()
    }

    /// Recovers a member from its folder, and does not start it.
    pub fn open(&self, slot: u8) -> Result<(Member<S>, Store), OpenError> {
        open_with(self.config(slot), &self.settings[usize::from(slot)], (self.state)())
    }

    pub fn start(&mut self, slot: u8) {
        let (member, store) = self.open(slot).unwrap();
        let member = member.with_rules_policy(self.settings[usize::from(slot)].rules);
        self.running[usize::from(slot)] = Some(Running { member, store });
        self.step(slot, Member::wake);
    }

    pub fn kill(&mut self, slot: u8) {
        self.running[usize::from(slot)] = None;
    }

    pub fn restart(&mut self, slot: u8) {
        self.kill(slot);
        self.start(slot);
    }

    /// Makes the folders like those that an older release has begun, so the members go by their wall clocks until they have rules 8.
    pub fn with_older_folders(self) -> Self {
        self.configs.iter().for_each(|it| std::fs::create_dir_all(it.data.join("log")).unwrap());
        self
    }

    pub fn start_all(&mut self) {
        self.slots().for_each(|slot| self.start(slot));
    }

    pub fn kill_all(&mut self) {
        self.slots().for_each(|slot| self.kill(slot));
    }

    pub fn restart_all(&mut self) {
        self.kill_all();
        self.start_all();
    }

    /// From now on the network loses the packets that `loses` chooses by sender, receiver and content.
    pub fn lose(&mut self, loses: impl FnMut(u8, u8, &Packet) -> bool + 'static) {
        self.loses = Box::new(loses);
    }

    /// From now on the network loses nothing.
    pub fn heal(&mut self) {
        self.lose(|_, _, _| false);
    }

    /// Lets a member take a step, if it runs, and performs the effects.
    pub fn step(&mut self, slot: u8, step: impl FnOnce(&mut Member<S>, Now, &mut Vec<Effect>)) {
        let now = self.now();
        let Some(running) = &mut self.running[usize::from(slot)] else { return };
        let mut effects = Vec::new();
        step(&mut running.member, now, &mut effects);
        self.perform(slot, effects);
    }

    fn perform(&mut self, from: u8, effects: Vec<Effect>) {
        let mut tasks = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send(to, packet) => {
                    let flight =
                        |to: Slot| Flight { from, to: to.number(), packet: packet.clone() };
                    self.flights.extend(to.iter().map(flight));
                }
                Effect::Reply(reply) => self.replies.push((*reply).clone()),
                Effect::Disk(task) => tasks.push(task),
                Effect::Accuse(_) => self.accusations += 1,
                Effect::Told(_) | Effect::Event(_) => {}
            }
        }
        if !tasks.is_empty() {
            self.write(from, tasks);
        }
    }

    fn write(&mut self, slot: u8, mut tasks: Vec<Task>) {
        let store = &mut self.running[usize::from(slot)].as_mut().unwrap().store;
        let image = tasks.iter().position(|it| matches!(it, Task::Write { rebase: true, .. }));
        self.images += usize::from(image.is_some());
        if let Some(image) = image
            && self.doomed == Some(slot)
        {
            tasks.truncate(image + 1);
            store.perform(tasks).unwrap();
            self.doomed = None;
            self.kill(slot);
            return;
        }
        for done in store.perform(tasks).unwrap() {
            if self.slow == Some(slot) {
                self.unreported.push_back(done);
            } else {
                self.report(slot, done);
            }
        }
    }

    /// Tells a member what has become durable.
    pub fn report(&mut self, slot: u8, done: Done) {
        self.step(slot, |member, now, effects| member.done(now, done, effects));
    }

    /// A packet arrives at once, as if it came from a socket. A packet that is too long for a frame is lost.
    pub fn deliver(&mut self, from: u8, to: u8, packet: &Packet) {
        let Some(Running { member, .. }) = &self.running[usize::from(to)] else { return };
        let group = self.config(to).group;
        let Ok(frame) = frame::encode(Kind::Member, group, packet) else { return };
        let packet = frame::value_of(&frame, Kind::Member, group).unwrap();
        let from = Slot::new(from);
        let Some(packet) = member.sift(from, packet) else { return };
        match check(&member.verifier(), vec![packet]).next().unwrap() {
            Ok(heard) => self.step(to, |member, now, out| member.hear(now, from, heard, out)),
            Err(why) => assert!(self.has_invalid_packets, "an invalid packet: {why:?}"),
        }
    }

    /// Delivers packets until none is on its way.
    pub fn settle(&mut self) {
        while let Some(flight) = self.flights.pop_front() {
            if !(self.loses)(flight.from, flight.to, &flight.packet) {
                self.deliver(flight.from, flight.to, &flight.packet);
            }
            self.sent.push(flight);
        }
    }

    /// Each member whose deadline has come takes a step.
    pub fn tick(&mut self) {
        for slot in self.slots() {
            self.step(slot, |member, now, effects| {
                let is_due = |it: &Member<S>| it.deadline().is_some_and(|at| at <= now.mono);
                let was_joining = member.is_joining();
                if is_due(member) {
                    member.tick(now, effects);
                }
                // The timers of a member begin when it joins, and the first one is due at once.
                let has_joined = was_joining && !member.is_joining();
                let has_work = has_joined || member.council().has_more();
                assert!(!is_due(member) || has_work, "a past deadline");
            });
        }
    }

    /// Lets time pass, from one deadline to the next.
    pub fn pass(&mut self, span: Span) {
        let until = self.micros + span.as_micros();
        loop {
            self.settle();
            let next = self.members().filter_map(Member::deadline).min().map(Instant::as_micros);
            let Some(next) = next.filter(|it| *it <= until) else { break };
            self.micros = self.micros.max(next);
            self.tick();
        }
        self.micros = until;
    }
}

impl<S: Service> fmt::Debug for Council<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.members().try_for_each(|it| writeln!(f, "{it:?} {:?}", it.council().pbft()))
    }
}
