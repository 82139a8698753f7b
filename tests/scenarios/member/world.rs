//! Hosts that use only the public interface of their members, on links that keep the order of frames.

use quorate::__private::sandbox::{Sandbox, SandboxKeys, TestKeys, client_id};
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::crdt::{Delta, Document};
use quorate::id::{ClientId, NodeId};
use quorate::member::client::{self, Outcome, Request};
use quorate::member::{
    Client, Config, Hybrid, Input, Member, Mode, NoKeys, Output, Raft, Receipt, Start, Status,
};
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, Outbox, Position, Refused, StateMachine, group::Mergeable, rng::Rng};
use std::collections::BTreeMap;

pub(super) type Plain = Raft<Notes>;
pub(super) type Mixed = Hybrid<Notes, TestKeys>;

pub(super) trait NotesMode: Mode<State = Notes, Keys: Signs> {}
impl<M: Mode<State = Notes, Keys: Signs>> NotesMode for M {}

/// Gives members and clients their keys, if the mode has any.
pub(super) trait Signs: SandboxKeys {
    fn start(start: Start<Notes>, id: u64) -> Start<Notes, Self>;
    fn client(client: Client<Notes>, id: u64) -> Client<Notes, Self>;
}

impl Signs for NoKeys {
    fn start(start: Start<Notes>, _: u64) -> Start<Notes> {
        start
    }
    fn client(client: Client<Notes>, _: u64) -> Client<Notes> {
        client
    }
}

impl Signs for TestKeys {
    fn start(start: Start<Notes>, id: u64) -> Start<Notes, Self> {
        start.with_keys(Self::of(id).unwrap())
    }
    fn client(client: Client<Notes>, id: u64) -> Client<Notes, Self> {
        client.with_keys(ClientId::new(id), Self::of(id).unwrap()).unwrap()
    }
}

/// So many bytes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Filler(pub(super) u32);

impl Codec for Filler {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)?;
        sink.put(&vec![7; self.0 as usize])
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let length = u32::decode(bytes)?;
        bytes.split_off(..length as usize).map(|_| Self(length)).ok_or(Malformed)
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Command {
    /// The response has `reply` bytes of filler.
    Note {
        id: u64,
        reply: u32,
        filler: Filler,
    },
    Clear,
    Fail,
    Merge(Delta<u64, ()>),
}

quorate::impl_codec!(enum Command { 0 => Note { id, reply, filler }, 1 => Clear, 2 => Fail, 3 => Merge(part) });

pub(super) const fn note(id: u64) -> Command {
    Command::Note { id, reply: 0, filler: Filler(0) }
}

/// A note whose encoding has so many bytes.
pub(super) fn long_note(id: u64, bytes: usize) -> Command {
    Command::Note { id, reply: 0, filler: Filler(u32::try_from(bytes - 17).unwrap()) }
}

/// The ids of all notes, in their order.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Notes {
    pub(super) ids: Vec<u64>,
    document: Document<u64, ()>,
    has_failed: bool,
}

impl Notes {
    fn follow(ids: &mut Vec<u64>, command: &Command) {
        match command {
            Command::Note { id, .. } => ids.push(*id),
            Command::Clear => ids.clear(),
            Command::Fail | Command::Merge(_) => {}
        }
    }
}

impl StateMachine for Notes {
    type Command = Command;
    /// The id of the note.
    type Response = (u64, Filler);

    fn apply(&mut self, _: Position, command: &Command) -> Self::Response {
        Self::follow(&mut self.ids, command);
        self.has_failed |= *command == Command::Fail;
        match *command {
            Command::Note { id, reply, .. } => (id, Filler(reply)),
            _ => (0, Filler(0)),
        }
    }

    fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.ids.iter().try_for_each(|it| it.encode(sink))
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.ids = bytes.chunks(8).map(decode_all).collect::<Result<_, _>>()?;
        Ok(())
    }
}

impl Mergeable for Notes {
    type Place = u64;
    type Data = ();

    fn document(&self) -> &Document<u64, ()> {
        &self.document
    }
    fn document_mut(&mut self) -> &mut Document<u64, ()> {
        &mut self.document
    }
    fn may_diverge(_: &Command) -> bool {
        false
    }
    fn merge(part: Delta<u64, ()>) -> Command {
        Command::Merge(part)
    }
}

pub(super) type Ending = Outcome<(u64, Filler)>;

pub(super) struct Host<M: Mode> {
    pub(super) member: Option<Box<Member<M>>>,
    pub(super) config: Config,
    pub(super) is_cut_off: bool,
    /// The id and the outcome of each proposal of this start.
    pub(super) proposed: Vec<u64>,
    pub(super) outcomes: Vec<Ending>,
    /// The outputs that ask for nothing.
    pub(super) told: Vec<Output>,
    /// The ids, as the host knows them from reports.
    reported: Option<Vec<u64>>,
    files: [Vec<u8>; 2],
}

pub(super) struct User<M: Mode> {
    client: Client<Notes, M::Keys>,
    pub(super) outcomes: Vec<Ending>,
}

/// Takes the outputs of a step, or only borrows and copies them.
struct Tray<O> {
    outputs: Vec<O>,
    borrows: bool,
}

impl<O: Clone> Outbox<O> for Tray<O> {
    fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: O) {
        self.outputs.push(output);
    }
    fn perform(&mut self, output: &O) -> bool {
        self.outputs.extend(self.borrows.then(|| output.clone()));
        self.borrows
    }
}

fn outputs_of<M: Machine<Output: Clone>>(
    machine: &mut M,
    now: Now,
    input: M::Input<'_>,
    borrows: bool,
) -> Result<Vec<M::Output>, Refused> {
    let mut tray = Tray { outputs: Vec::new(), borrows };
    machine.step(now, input, &mut tray).map(|()| tray.outputs)
}

pub(super) struct Frame {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) bytes: Vec<u8>,
}

enum Event {
    Frame(Frame),
    Request { from: usize, to: usize, bytes: Vec<u8> },
    Answer { from: usize, to: usize, bytes: Vec<u8> },
    Synced { at: usize, receipt: Receipt },
}

pub(super) struct World<M: Mode> {
    pub(super) hosts: Vec<Host<M>>,
    pub(super) users: Vec<User<M>>,
    pub(super) now: Instant,
    /// The time of a frame on a link, and of a sync.
    pub(super) delay: Span,
    pub(super) sync: Span,
    pub(super) bytes_per_second: u64,
    /// How many frames in a thousand get lost.
    pub(super) loss: u64,
    /// If this is set, it gets a copy of each frame.
    pub(super) copies: Option<Vec<Frame>>,
    busy_until: BTreeMap<[usize; 2], Instant>,
    events: BTreeMap<(Instant, u64), Event>,
    serial: u64,
    rng: Rng,
}

pub(super) const fn node(at: usize) -> NodeId {
    NodeId::new(at as u64 + 1)
}

fn place(node: NodeId) -> usize {
    usize::try_from(node.number() - 1).unwrap()
}

impl<M: NotesMode> World<M> {
    /// Three founders, or four if they have keys.
    pub(super) fn config() -> Config {
        Sandbox::<M>::config(Self::founders())
    }

    fn founders() -> u64 {
        if M::Keys::of(1).is_some() { 4 } else { 3 }
    }

    /// A group that has a leader, and has had the time to raise its rules.
    pub(super) fn new(config: &Config) -> Self {
        let mut world = Self {
            hosts: Vec::new(),
            users: Vec::new(),
            now: Instant::from_micros(1),
            delay: Span::micros(100),
            sync: Span::micros(100),
            bytes_per_second: 1 << 30,
            loss: 0,
            copies: None,
            busy_until: BTreeMap::new(),
            events: BTreeMap::new(),
            serial: 0,
            rng: Rng::new(1),
        };
        (0..Self::founders()).for_each(|_| _ = world.add_host(config));
        world.run(Span::secs(3));
        world
    }

    pub(super) fn add_host(&mut self, config: &Config) -> usize {
        self.hosts.push(Host {
            member: None,
            config: config.clone(),
            is_cut_off: false,
            proposed: Vec::new(),
            outcomes: Vec::new(),
            told: Vec::new(),
            reported: None,
            files: Default::default(),
        });
        self.restart(self.hosts.len() - 1);
        self.hosts.len() - 1
    }

    pub(super) fn restart(&mut self, at: usize) {
        let now = self.time();
        let host = &mut self.hosts[at];
        let state = Notes {
            ids: Vec::new(),
            document: Document::with_rules(RulesNumber::NEWEST),
            has_failed: false,
        };
        let start = Start::new(&host.config, node(at), state, self.rng.draw());
        let start = M::Keys::start(start, node(at).number());
        let member = Member::recover(now, start, [&host.files[0], &host.files[1]]).unwrap();
        host.member = Some(Box::new(member));
        host.proposed.clear();
        host.outcomes.clear();
        host.reported = None;
    }

    pub(super) fn time(&self) -> Now {
        Now::both(self.now, Wall::from_micros(1_800_000_000_000_000 + self.now.as_micros()))
    }

    pub(super) fn member(&self, at: usize) -> &Member<M> {
        self.hosts[at].member.as_ref().unwrap()
    }

    /// The host that leads in the highest term.
    pub(super) fn leader(&self) -> usize {
        let leads = |at: &usize| {
            self.hosts[*at].member.as_ref().is_some_and(|it| it.leader() == Some(node(*at)))
        };
        (0..self.hosts.len()).filter(leads).max_by_key(|at| self.member(*at).term()).unwrap()
    }

    pub(super) fn follower(&self) -> usize {
        (self.leader() + 1) % self.hosts.len()
    }

    pub(super) fn new_id(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    pub(super) fn propose(&mut self, at: usize, command: &Command) -> Result<(), client::Refusal> {
        let now = self.time();
        let host = &mut self.hosts[at];
        let number = host.member.as_mut().unwrap().propose(now, command)?;
        host.proposed.push(if let Command::Note { id, .. } = command { *id } else { 0 });
        assert_eq!(number, host.proposed.len() as u64);
        Ok(())
    }

    /// Proposes so many notes of so many bytes.
    pub(super) fn propose_notes(&mut self, at: usize, count: usize, bytes: usize) {
        for _ in 0..count {
            let command = long_note(self.new_id(), bytes);
            self.propose(at, &command).unwrap();
        }
    }

    /// Runs until all proposals have ended, and returns how long that took.
    pub(super) fn conclude(&mut self) -> Span {
        self.run_until(|it| it.hosts.iter().all(|it| it.outcomes.len() == it.proposed.len()))
    }

    /// How many of a host's proposals are done.
    pub(super) fn done(&self, at: usize) -> usize {
        self.hosts[at].outcomes.iter().filter(|it| matches!(it, Outcome::Done(_))).count()
    }

    /// Asserts that the members come to agree, that no note is there twice, and that the outcomes of all proposals were true.
    #[track_caller]
    pub(super) fn assert_consistent(&mut self) {
        self.conclude();
        self.run(Span::secs(3));
        let ids = &self.member(self.leader()).state().ids;
        let places = BTreeMap::from_iter(ids.iter().zip(0..));
        assert_eq!(places.len(), ids.len(), "a note has taken effect twice");
        for host in &self.hosts {
            let member = host.member.as_ref().filter(|it| it.status() == Status::Running);
            assert!(host.is_cut_off || member.is_none_or(|it| it.state().ids == *ids));
            let mut last = None;
            for (id, outcome) in host.proposed.iter().zip(&host.outcomes) {
                match outcome {
                    Outcome::Done(response) => {
                        assert!(response.0 == *id && places.get(id) > last, "{id} is misplaced");
                        last = places.get(id);
                    }
                    Outcome::Refused(_) => assert!(!places.contains_key(id), "{id} was refused"),
                    other => assert_eq!(*other, Outcome::Unknown),
                }
            }
        }
    }

    pub(super) fn step(&mut self, at: usize, input: Input<'_>) -> Result<(), Refused> {
        let now = self.time();
        let member = self.hosts[at].member.as_mut().ok_or(Refused::Stopped)?;
        let outputs = outputs_of(&mut **member, now, input, at % 2 == 1)?;
        self.hosts[at].read_reports(&outputs);
        for output in outputs {
            let host = &mut self.hosts[at];
            match output {
                Output::Erase { file } => host.files[file].clear(),
                Output::Append { file, bytes } => host.files[file].extend_from_slice(&bytes),
                Output::Sync(receipt) => self.plan(self.sync, Event::Synced { at, receipt }),
                Output::Send { to, bytes } => self.send(at, place(to), &bytes),
                Output::Answer { to, bytes } => {
                    let to = to.try_into().unwrap();
                    self.plan(self.delay, Event::Answer { from: at, to, bytes: bytes.to_vec() });
                }
                Output::Event(_) | Output::Outcomes | Output::Applied => {}
                other => host.told.push(other),
            }
        }
        Ok(())
    }

    fn send(&mut self, from: usize, to: usize, bytes: &[u8]) {
        if let Some(copies) = &mut self.copies {
            copies.push(Frame { from, to, bytes: bytes.to_vec() });
        }
        let busy_until = self.busy_until.entry([from, to]).or_default();
        let time = Span::secs(bytes.len() as u64).divided(self.bytes_per_second);
        *busy_until = self.now.max(*busy_until).after(time);
        let wait = busy_until.since(self.now).plus(self.delay);
        if self.rng.below(1_000) >= self.loss {
            self.plan(wait, Event::Frame(Frame { from, to, bytes: bytes.to_vec() }));
        }
    }

    /// How long a frame would now wait for the earlier ones on its link.
    pub(super) fn queue(&self, from: usize, to: usize) -> Span {
        self.busy_until.get(&[from, to]).map_or(Span::ZERO, |it| it.since(self.now))
    }

    fn plan(&mut self, wait: Span, event: Event) {
        let serial = self.new_id();
        self.events.insert((self.now.after(wait), serial), event);
    }

    /// Adds a client. The first ones of a hybrid group may send critical commands.
    pub(super) fn add_user(&mut self) -> usize {
        let id = client_id(self.users.len()).number();
        let client = Client::new(&self.hosts[0].config, self.rng.draw()).unwrap();
        let client = M::Keys::client(client, id);
        self.users.push(User { client, outcomes: Vec::new() });
        self.users.len() - 1
    }

    /// Begins a request, unless the client has one under way.
    pub(super) fn ask(&mut self, user: usize, request: &Request<Command>) -> Result<(), Refused> {
        self.step_user(user, client::Input::Ask(request))
    }

    fn step_user(&mut self, at: usize, input: client::Input<'_, Command>) -> Result<(), Refused> {
        let now = self.time();
        for output in outputs_of(&mut self.users[at].client, now, input, false)? {
            match output {
                client::Output::Done(outcome) => self.users[at].outcomes.push(outcome),
                client::Output::Send { to, bytes } => {
                    let request = Event::Request { from: at, to: place(to), bytes: bytes.to_vec() };
                    self.plan(self.delay, request);
                }
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) fn run(&mut self, span: Span) {
        let end = self.now.after(span);
        while self.advance(end) {}
    }

    /// Returns how long it took, which must be less than a minute.
    #[track_caller]
    pub(super) fn run_until(&mut self, is_reached: impl Fn(&Self) -> bool) -> Span {
        let start = self.now;
        while !is_reached(self) {
            assert!(self.advance(start.after(Span::secs(60))), "a minute has passed");
        }
        self.now.since(start)
    }

    /// Takes the next step, unless that comes after `end`.
    pub(super) fn advance(&mut self, end: Instant) -> bool {
        let members = self.hosts.iter().map(|it| it.member.as_ref()?.deadline());
        let deadlines = members.chain(self.users.iter().map(|it| it.client.deadline()));
        let tick = deadlines.zip(0..).filter_map(|(time, at)| Some((time?, Some(at)))).min();
        let event = self.events.keys().next().map(|it| (it.0, None));
        let Some((time, who)) = tick.into_iter().chain(event).min().filter(|it| it.0 <= end) else {
            self.now = end;
            return false;
        };
        self.now = self.now.max(time);
        match who {
            Some(at) if at < self.hosts.len() => self.step(at, Input::Tick).unwrap(),
            Some(at) => self.step_user(at - self.hosts.len(), client::Input::Tick).unwrap(),
            None => self.deliver(),
        }
        true
    }

    fn deliver(&mut self) {
        let (_, event) = self.events.pop_first().unwrap();
        let is_linked = |at: usize| self.hosts.get(at).is_some_and(|it| !it.is_cut_off);
        // A member that has stopped refuses its inputs.
        let _ = match event {
            Event::Synced { at, receipt } => self.step(at, Input::Synced(receipt)),
            Event::Frame(Frame { from, to, bytes }) if is_linked(from) && is_linked(to) => {
                self.step(to, Input::Frame { from: node(from), bytes: &bytes })
            }
            Event::Request { from, to, bytes } if is_linked(to) => {
                self.step(to, Input::Request { from: from as u64, bytes: &bytes })
            }
            Event::Answer { from, to, bytes } if is_linked(from) => {
                self.step_user(to, client::Input::Answer { from: node(from), bytes: &bytes })
            }
            _ => Ok(()),
        };
    }
}

impl<M: NotesMode> Host<M> {
    /// Checks after each step that the outputs announce what the member has, and that the reports lead to its state.
    fn read_reports(&mut self, outputs: &[Output]) {
        let member = self.member.as_ref().unwrap();
        assert_eq!(outputs.contains(&Output::Outcomes), member.outcomes().count() > 0);
        assert_eq!(outputs.contains(&Output::Applied), member.applied_commands().count() > 0);
        for (number, outcome) in member.outcomes() {
            self.outcomes.push(*outcome);
            assert_eq!(number, self.outcomes.len() as u64);
        }
        if outputs.contains(&Output::Restored) {
            self.reported = Some(member.state().ids.clone());
        }
        for (_, command) in member.applied_commands() {
            Notes::follow(self.reported.as_mut().unwrap(), command);
        }
        assert!(self.reported.as_ref().is_none_or(|it| *it == member.state().ids));
    }
}
