//! Four members that are as slow as a Cortex-M4, in virtual time. Signatures and flash stop a member, and its queue drops frames.

use quorate::data::{Command, Data, Response};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::limits::{BOARD, Limits};
use quorate::member::client::{self, Outcome, Request};
use quorate::member::{
    Bytes, Client, Config, Hybrid, Input, Keys, Member, Merging, Node, Output, Start,
};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, Outbox, codec::digest, lease::Name, rng::Rng, rules::RulesNumber};
use std::{cell::Cell, collections::VecDeque};

/// The microseconds for a check, a signature, a step, an erased page and a written byte.
const CHECK: u64 = 25_000;
const SIGN: u64 = 15_000;
const STEP: u64 = 1_000;
const ERASE: u64 = 85_000;
const WRITE: u64 = 10;
const PAGE: usize = 4_096;
const QUEUE: usize = 30;
/// The client's place in the network.
const CLIENT: usize = 4;

thread_local! {
    /// The time of the member or client that takes a step.
    static CLOCK: Cell<u64> = const { Cell::new(0) };
    /// Further microseconds for each check.
    static FOR_CHECK: Cell<u64> = const { Cell::new(0) };
    static CHECKS: Cell<u32> = const { Cell::new(0) };
}

fn spend(micros: u64) {
    CLOCK.set(CLOCK.get() + micros);
}

fn now() -> Now {
    Now::both(Instant::from_micros(CLOCK.get()), Wall::from_micros(CLOCK.get() + (1 << 50)))
}

/// Anybody can forge these proofs.
struct Slow(u8);

impl Keys for Slow {
    type Proof = [[u8; 32]; 2];
    type Hasher = Vec<u8>;

    fn update(hasher: &mut Vec<u8>, bytes: &[u8]) {
        hasher.extend(bytes);
    }
    fn finish(hasher: Vec<u8>) -> [u8; 32] {
        digest(&hasher).to_le_bytes().repeat(4).try_into().unwrap()
    }
    fn public(&self) -> [u8; 32] {
        [self.0; 32]
    }
    fn sign(&self, hash: &[u8; 32]) -> Self::Proof {
        spend(SIGN);
        [self.public(), *hash]
    }
    fn verify(&self, key: &[u8; 32], hash: &[u8; 32], proof: &Self::Proof) -> bool {
        spend(CHECK);
        CHECKS.set(CHECKS.get() + 1);
        spend(FOR_CHECK.get());
        *proof == [*key, *hash]
    }
}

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

struct Group {
    config: Config,
    members: Vec<Member<Merging<Hybrid<Data, Slow>>>>,
    files: [[Vec<u8>; 2]; 4],
    client: Client<Data, Slow>,
    outcome: Option<Outcome<Response>>,
    /// For each receiver: when a frame arrives, and from whom.
    queues: [VecDeque<(u64, usize, Bytes)>; 5],
    busy_until: [u64; 5],
    /// The members on the other side of the cut, as bits.
    cut: u8,
    micros: u64,
    rng: Rng,
    /// Further microseconds for each frame of another member.
    for_frame: u64,
    /// In one step.
    most_checks: u32,
}

fn post(queue: &mut VecDeque<(u64, usize, Bytes)>, from: usize, bytes: Bytes) {
    let arrival = CLOCK.get() + 1_000;
    queue.insert(queue.partition_point(|it| it.0 <= arrival), (arrival, from, bytes));
    queue.truncate(QUEUE);
}

impl Group {
    fn new(timeout: Span, for_frame: u64) -> Self {
        let (id, node) = (ClientId::new(1), |id: u8| Node::new(NodeId::new(id.into())));
        let config = Config::new(GroupId::new(1), (0..4).map(|it| node(it).with_key([it; 32])))
            .with_limits(Limits { members: 4, entries: 48, batch: 3, ..BOARD })
            .with_frame_size(512)
            .with_election_timeout(timeout)
            .with_client(id, [9; 32]);
        let client = Client::new(&config, 1).unwrap().with_timeout(Span::secs(60));
        let (client, rng) = (client.with_keys(id, Slow(9)).unwrap(), Rng::new(1));
        let (members, files, outcome, queues, busy_until, cut, micros) = Default::default();
        Self {
            config,
            members,
            files,
            client,
            outcome,
            queues,
            busy_until,
            cut,
            micros,
            rng,
            for_frame,
            most_checks: 0,
        }
    }

    fn start(&mut self) {
        self.members.clear();
        for (at, [first, second]) in self.files.iter().enumerate() {
            CLOCK.set(self.micros.max(self.busy_until[at]));
            let state = Data::with_rules(RulesNumber::NEWEST);
            let start = Start::new(&self.config, NodeId::new(at as u64), state, self.rng.draw());
            let member = Member::recover(now(), start.with_keys(Slow(at as u8)), [first, second]);
            self.members.push(member.unwrap());
            self.busy_until[at] = CLOCK.get();
        }
    }

    fn step(&mut self, at: usize, input: Input<'_>) {
        let (now, mut synced) = (now(), None);
        spend(STEP + self.rng.below(STEP));
        spend(if matches!(input, Input::Frame { .. }) { self.for_frame } else { 0 });
        CHECKS.set(0);
        let perform = |output| match output {
            Output::Send { to, bytes } if (self.cut >> at ^ self.cut >> to.number()) & 1 == 0 => {
                post(&mut self.queues[to.number() as usize], at, bytes);
            }
            Output::Answer { bytes, .. } => post(&mut self.queues[CLIENT], at, bytes),
            Output::Erase { file } => {
                self.files[at][file].clear();
                spend(ERASE);
            }
            Output::Append { file, bytes } => {
                let file = &mut self.files[at][file];
                let pages = (file.len() % PAGE + bytes.len()) / PAGE;
                spend(pages as u64 * ERASE + bytes.len() as u64 * WRITE);
                file.extend_from_slice(&bytes);
            }
            Output::Sync(receipt) => synced = Some(receipt),
            _ => {}
        };
        self.members[at].step(now, input, &mut Each(perform)).unwrap();
        self.most_checks = self.most_checks.max(CHECKS.get());
        if let Some(receipt) = synced {
            self.step(at, Input::Synced(receipt));
        }
    }

    fn step_client(&mut self, input: client::Input<'_, Command>) {
        let perform = |output| match output {
            client::Output::Send { to, bytes } => {
                post(&mut self.queues[to.number() as usize], CLIENT, bytes);
            }
            client::Output::Done(it) => self.outcome = Some(it),
            _ => {}
        };
        self.client.step(now(), input, &mut Each(perform)).unwrap();
    }

    /// Lets the next one work that has a frame or a deadline.
    fn turn(&mut self) {
        let deadline = |at: usize| {
            let due = self.members.get(at).map_or(self.client.deadline(), Machine::deadline);
            due.map_or(u64::MAX, Instant::as_micros)
        };
        let due = |at: usize| {
            let frame = self.queues[at].front().map_or(u64::MAX, |it| it.0);
            (frame.min(deadline(at)).max(self.busy_until[at]).max(self.micros), at)
        };
        let (micros, at) = (0..=CLIENT).map(due).min().unwrap();
        self.micros = micros;
        CLOCK.set(micros);
        let (queue, node) = (&mut self.queues[at], |at| NodeId::new(at as u64));
        let has_arrived = queue.front().is_some_and(|it| it.0 <= micros);
        match (at, &has_arrived.then(|| queue.pop_front()).flatten()) {
            (CLIENT, None) => self.step_client(client::Input::Tick),
            (CLIENT, Some((_, from, bytes))) => {
                self.step_client(client::Input::Answer { from: node(*from), bytes });
            }
            (_, None) => self.step(at, Input::Tick),
            (_, Some((_, CLIENT, bytes))) => self.step(at, Input::Request { from: 0, bytes }),
            (_, Some((_, from, bytes))) => self.step(at, Input::Frame { from: node(*from), bytes }),
        }
        self.busy_until[at] = CLOCK.get();
    }

    fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        let end = self.micros + 120_000_000;
        while !holds(self) {
            assert!(self.micros < end, "expected that {what}");
            self.turn();
        }
    }

    fn add(&mut self, class: fn(Command) -> Request<Command>, times: usize) {
        for _ in 0..times {
            CLOCK.set(self.micros);
            let command = Command::Add { name: Name::new("n").unwrap(), amount: 1 };
            self.step_client(client::Input::Ask(&class(command)));
            self.until("a request ends", |it| it.outcome.is_some());
            let outcome = self.outcome.take().unwrap();
            assert!(matches!(outcome, Outcome::Done(_) | Outcome::Unmerged(_)), "{outcome:?}");
        }
    }

    fn agree(&mut self, count: i64) {
        self.until(&format!("all count {count}"), |group| {
            group.members.iter().all(|it| {
                it.leader().is_some() && it.state().count(Name::new("n").unwrap()) == count
            })
        });
    }
}

fn run(timeout: Span, for_frame: u64) -> Group {
    let mut group = Group::new(timeout, for_frame);
    group.start();
    group.add(Request::Normal, 50);
    group.agree(50);
    group.add(Request::Critical, 5);
    group.agree(55);
    // Without the first primary, the others must change the view.
    group.cut = 0b0001;
    group.add(Request::Critical, 2);
    group.add(Request::Normal, 50);
    group.cut = 0;
    group.agree(107);
    group.cut = 0b0011;
    group.until("all are degraded", |it| it.members.iter().all(Member::is_degraded));
    group.add(Request::Anyway, 10);
    let repair = group.micros + 20_000_000;
    group.until("time passes", |it| it.micros >= repair);
    group.cut = 0;
    group.agree(117);
    group.start();
    group.add(Request::Critical, 1);
    group.agree(118);
    group
}

/// Without the optimiser, each move of a member takes its size of the stack.
fn on_a_large_stack(test: fn()) {
    std::thread::Builder::new().stack_size(64 << 20).spawn(test).unwrap().join().unwrap();
}

#[test]
fn members_that_take_long_for_each_frame_merge_after_a_cut() {
    on_a_large_stack(|| _ = run(Span::secs(5), 50_000));
}

#[test]
fn a_view_change_takes_few_checks() {
    on_a_large_stack(|| {
        // A new-view message has at least 13 signatures, once there is a checkpoint.
        let most = run(Span::secs(2), 0).most_checks;
        assert!(most < 13, "one step has checked {most} signatures");
    });
}

/// So many leaders fail here that a follower's epoch has no room at the cut, and its Raft gets no ticks.
#[test]
#[ignore = "needs the limits with which `adapters/firmware/traces` runs it"]
fn overloaded_members_notice_a_cut() {
    on_a_large_stack(|| {
        FOR_CHECK.set(25_000);
        run(Span::secs(1), 0);
    });
}
