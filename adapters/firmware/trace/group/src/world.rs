//! Four members with all three modes, their files, their network and a client. A seed decides which frames are lost, late or doubled,
//! who is cut off, who loses power during a write, and what the client asks for.

use crate::keys::Toy;
use core::mem::MaybeUninit;
use quorate::bounded::{List, Ring};
use quorate::data::{Command, Data, Response, Text};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::member::client::{self, Outcome, Request};
use quorate::member::{
    Bytes, Client, Config, Hybrid, Input, Keys, Member, Merging, Node, Output, Receipt, Start,
    Status,
};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Event, Machine, Outbox, codec::digest, lease::Name, rng::Rng, rules::RulesNumber};

pub type Board = Member<Merging<Hybrid<Data, Toy>>>;
pub type User = Client<Data, Toy>;

const COUNT: usize = 4;
/// The client's place in the network.
const CLIENT: usize = COUNT;
/// When the runs begin, in microseconds since 1970.
const START: u64 = 1_790_000_000_000_000;

/// Performs each output at once.
struct Each<F>(F);

impl<O, F: FnMut(O)> Outbox<O> for Each<F> {
    fn is_empty(&self) -> bool {
        true
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: O) {
        self.0(output);
    }
}

struct Disk {
    files: [List<u8, { 96 << 10 }>; 2],
    durable: [usize; 2],
    syncing: Option<Receipt>,
}

pub struct World {
    /// [`run`](Self::run) starts all of them first.
    members: [MaybeUninit<Board>; COUNT],
    disks: [Disk; COUNT],
    client: Option<User>,
    outcome: Option<Outcome<Response>>,
    /// With sender and receiver.
    network: Ring<(usize, usize, Bytes), 256>,
    /// The members on the other side of the cut, as bits.
    cut: u8,
    is_lossy: bool,
    rng: Rng,
    micros: u64,
    trace: u64,
    writes: u64,
}

fn config() -> Config {
    let founders =
        (0..COUNT as u8).map(|id| Node::new(NodeId::new(id.into())).with_key(Toy(id).public()));
    Config::new(GroupId::new(1), founders)
        .with_election_timeout(Span::millis(500))
        .with_client(ClientId::new(1), Toy(9).public())
}

/// The longest name. The first three count the commands of each kind.
fn name(nth: usize) -> Name {
    Name::new(&"abcdefghijklmnopqrstuvwxyz"[nth..nth + Name::LONGEST]).unwrap()
}

fn note(trace: &mut u64, kind: u8, place: u64, bytes: &[u8]) {
    *trace = Rng::new(*trace ^ digest(bytes) ^ place << 8 ^ u64::from(kind)).draw();
}

impl World {
    pub const fn new() -> Self {
        Self {
            members: [const { MaybeUninit::uninit() }; COUNT],
            disks: [const { Disk { files: [List::new(), List::new()], durable: [0; 2], syncing: None } };
                COUNT],
            client: None,
            outcome: None,
            network: Ring::new(),
            cut: 0,
            is_lossy: false,
            rng: Rng::new(0),
            micros: 0,
            trace: 0,
            writes: 0,
        }
    }

    /// Returns the hash of all that was sent and written, and how many normal, critical and unmerged commands were answered and are in
    /// every member's state at the end.
    pub fn run(&mut self, seed: u64, rounds: usize) -> (u64, [i64; 3]) {
        self.found(seed);
        let mut done = [0; 3];
        // One member is cut off, and then two from the other two.
        for cut in [1_u8 << self.rng.below(4), 1 | 2 << self.rng.below(3)] {
            let has_quorum = cut.count_ones() < 2;
            self.cut = cut;
            self.wait(if has_quorum { 0 } else { 3_500 });
            for nth in 0..2 * rounds {
                let kind = if has_quorum { nth % 2 } else { 2 };
                let class = [Request::Normal, Request::Critical, Request::Anyway][kind];
                done[kind] += match (kind, self.ask(class, Some(kind))) {
                    (0 | 1, Outcome::Done(Response::Count(_)))
                    | (2, Outcome::Unmerged(Response::Count(_))) => 1,
                    _ => 0,
                };
                if nth > 1 {
                    self.ask(Request::Anyway, None);
                }
            }
        }
        (self.cut, self.is_lossy) = (0, false);
        let has_settled = (0..60).any(|_| {
            let before = self.writes;
            self.wait(1_000);
            self.writes == before
                && (0..COUNT).map(|at| self.member(at)).all(|it| {
                    it.unmerged().is_none()
                        && it.leader().is_some()
                        && it.state() == self.member(0).state()
                })
        });
        assert!(has_settled, "seed {seed}: the members differ, or go on writing");
        for (kind, done) in done.iter().enumerate() {
            let count = self.member(0).state().count(name(kind));
            assert!(
                (*done..=rounds as i64 * [1, 1, 2][kind]).contains(&count),
                "seed {seed}: {done} of kind {kind} count as {count}"
            );
        }
        (self.trace, done)
    }

    fn found(&mut self, seed: u64) {
        (self.rng, self.micros, self.trace) = (Rng::new(seed), 0, 0);
        self.network.truncate(0);
        for at in 0..COUNT {
            self.disks[at].files.iter_mut().for_each(List::clear);
            self.start(at);
        }
        self.start_client();
        self.wait(1_000);
        self.is_lossy = true;
    }

    #[inline(never)]
    fn start_client(&mut self) {
        let client = Client::new(&config(), self.rng.draw()).unwrap();
        self.client = client.with_keys(ClientId::new(1), Toy(9)).ok();
    }

    #[inline(never)]
    fn start(&mut self, at: usize) {
        let (now, disk) = (self.now(), &mut self.disks[at]);
        (disk.syncing, disk.durable) = (None, disk.files.each_ref().map(|it| it.len()));
        let state = Data::with_rules(RulesNumber::NEWEST);
        let start = Start::new(&config(), NodeId::new(at as u64), state, self.rng.draw())
            .with_keys(Toy(at as u8));
        Member::recover_in(&mut self.members[at], now, start, [&disk.files[0], &disk.files[1]])
            .unwrap();
    }

    fn now(&self) -> Now {
        Now::both(Instant::from_micros(self.micros), Wall::from_micros(START + self.micros))
    }

    fn member(&self, at: usize) -> &Board {
        // SAFETY: the member was started.
        unsafe { self.members[at].assume_init_ref() }
    }

    /// Adds one to a counter, or writes a text.
    fn ask(
        &mut self,
        class: fn(Command) -> Request<Command>,
        counter: Option<usize>,
    ) -> Outcome<Response> {
        self.begin(class, counter);
        loop {
            self.pass_10_ms();
            if let Some(outcome) = self.outcome.take() {
                return outcome;
            }
        }
    }

    #[inline(never)]
    fn begin(&mut self, class: fn(Command) -> Request<Command>, counter: Option<usize>) {
        let text = Text::new(name(self.rng.below(8) as usize).as_str()).unwrap();
        let write = Command::Write { name: name(self.rng.below(5) as usize), text };
        let command = counter.map_or(write, |it| Command::Add { name: name(it), amount: 1 });
        self.step_client(client::Input::Ask(&class(command)));
    }

    fn wait(&mut self, millis: u32) {
        (0..millis / 10).for_each(|_| self.pass_10_ms());
    }

    fn happens(&mut self, one_in: u64) -> bool {
        self.is_lossy && self.rng.below(one_in) == 0
    }

    fn pass_10_ms(&mut self) {
        self.micros += 10_000;
        for at in 0..COUNT {
            if let Some(receipt) = self.disks[at].syncing.take() {
                let (loses_power, disk) = (self.happens(50), &mut self.disks[at]);
                if loses_power {
                    for (file, durable) in disk.files.iter_mut().zip(disk.durable) {
                        file.truncate(
                            durable + self.rng.below((file.len() - durable) as u64 + 1) as usize,
                        );
                    }
                    self.start(at);
                } else {
                    disk.durable = disk.files.each_ref().map(|it| it.len());
                    self.step(at, Input::Synced(receipt));
                }
            }
            if self.member(at).deadline().is_some_and(|it| it <= self.now().mono) {
                self.step(at, Input::Tick);
            }
        }
        self.step_client(client::Input::Tick);
        (0..self.network.len()).for_each(|_| self.deliver());
    }

    #[inline(never)]
    fn deliver(&mut self) {
        let Some((from, to, ref bytes)) = self.network.pop_front() else { return };
        let (node, is_late) = (NodeId::new(from as u64), self.happens(10));
        if is_late || self.happens(50) {
            _ = self.network.push((from, to, bytes.clone()));
        }
        match (from, to) {
            _ if is_late || self.happens(50) => {}
            (CLIENT, _) => self.step(to, Input::Request { from: 0, bytes }),
            (_, CLIENT) => self.step_client(client::Input::Answer { from: node, bytes }),
            _ if (self.cut >> from ^ self.cut >> to) & 1 == 1 => {}
            _ => self.step(to, Input::Frame { from: node, bytes }),
        }
    }

    #[inline(never)]
    fn step(&mut self, at: usize, input: Input<'_>) {
        let (now, Self { members, disks, network, trace, writes, .. }) = (self.now(), self);
        // SAFETY: the member was started.
        let (member, disk) = (unsafe { members[at].assume_init_mut() }, &mut disks[at]);
        note(trace, at as u8, now.mono.as_micros(), &[]);
        let perform = |output| match output {
            Output::Send { to, bytes } => {
                note(trace, b's', to.number(), &bytes);
                _ = network.push((at, to.number() as usize, bytes));
            }
            Output::Answer { to, bytes } => {
                note(trace, b'a', to, &bytes);
                _ = network.push((at, CLIENT, bytes));
            }
            Output::Erase { file } => {
                note(trace, b'e', file as u64, &[]);
                disk.files[file].clear();
                disk.durable[file] = 0;
            }
            Output::Append { file, bytes } => {
                note(trace, b'w', file as u64, &bytes);
                disk.files[file].extend(&bytes).unwrap();
                *writes += 1;
            }
            Output::Sync(receipt) => disk.syncing = Some(receipt),
            Output::Status(Status::Stopped(why)) => panic!("{why}"),
            Output::Event(Event::StateTooLarge { limit }) => {
                panic!("a state has more than {limit} bytes")
            }
            _ => note(trace, b'o', 0, &[]),
        };
        member.step(now, input, &mut Each(perform)).unwrap();
    }

    #[inline(never)]
    fn step_client(&mut self, input: client::Input<'_, Command>) {
        let (now, Self { client, network, trace, outcome, .. }) = (self.now(), self);
        let perform = |output| match output {
            client::Output::Send { to, bytes } => {
                note(trace, b'r', to.number(), &bytes);
                _ = network.push((CLIENT, to.number() as usize, bytes));
            }
            client::Output::Done(it) => *outcome = Some(it),
            _ => {}
        };
        client.as_mut().unwrap().step(now, input, &mut Each(perform)).unwrap();
    }
}
