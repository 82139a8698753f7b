//! The failure detector: a few detectors on a simulated network, all generated from a seed. Times are in
//! milliseconds since the start of the run.

use quorate::event::{Event, Ignored};
use quorate::id::{Incarnation, NodeId};
use quorate::limits::{Limit, PEERS};
use quorate::membership::Detector;
use quorate::membership::detector::{Config, ConfigError, Input, Message, Output, Verdict};
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Refused};
use quorate_sim::__private::few_or_all;
use quorate_sim::raft::Outputs;
use std::collections::BTreeMap;

use Verdict::{Alive, Down, Suspect};

/// What the network delivers.
#[derive(Clone, Copy, Debug)]
enum Packet {
    Message(Message),
    Traffic(Incarnation),
}

/// An input with owned data, so that it can be stored for a replay.
#[derive(Clone, Debug)]
enum OwnedInput {
    Tick,
    Packet(usize, Packet),
    Peers(Vec<NodeId>),
}

/// The delay and loss of the network.
#[derive(Clone, Copy)]
struct Network {
    /// The shortest delay, and the maximal jitter added to it, in microseconds.
    delay: u64,
    jitter: u64,
    /// How many packets of a hundred are lost.
    loss: u64,
}

const LAN: Network = Network { delay: 100, jitter: 900, loss: 0 };
const LOSSY_LAN: Network = Network { loss: 5, ..LAN };
const WAN: Network = Network { delay: 40_000, jitter: 210_000, loss: 2 };

struct Node {
    machine: Detector,
    /// The detector's first state and all its inputs, for a replay.
    initial: Detector,
    history: Vec<(Now, OwnedInput)>,
    events: Vec<Event>,
    incarnation: Incarnation,
    is_up: bool,
    /// When the node resumes, if it is suspended, and the packets that wait for it.
    resumes_at: Option<u64>,
    waiting: Vec<(usize, Packet)>,
}

struct World {
    now: u64,
    preset: fn(NodeId, Incarnation) -> Config,
    nodes: Vec<Node>,
    network: Network,
    cut: Vec<(usize, usize)>,
    flights: BTreeMap<(u64, u64), (usize, usize, Packet)>,
    count: u64,
    rng: Rng,
    /// Nodes that send application traffic to all others: the node, its interval and its next time, in
    /// microseconds.
    talkers: Vec<(usize, u64, u64)>,
    /// How late every tick is, in microseconds.
    lateness: u64,
    /// Whether a host that resumes reads the waiting packets before it ticks.
    reads_first: bool,
    records: bool,
    /// Every output that is not a message, with its time in microseconds and its node.
    reported: Vec<(u64, usize, Output)>,
    sent: usize,
}

fn id(node: usize) -> NodeId {
    NodeId::new(node as u64 + 1)
}

fn nth_incarnation(number: u64) -> Incarnation {
    Incarnation::new(number)
}

impl World {
    fn new(
        count: usize,
        preset: fn(NodeId, Incarnation) -> Config,
        network: Network,
        seed: u64,
    ) -> Self {
        let mut world = Self {
            now: 0,
            preset,
            nodes: Vec::new(),
            network,
            cut: Vec::new(),
            flights: BTreeMap::new(),
            count: 0,
            rng: Rng::new(seed),
            talkers: Vec::new(),
            lateness: 300,
            reads_first: true,
            records: false,
            reported: Vec::new(),
            sent: 0,
        };
        for node in 0..count {
            let machine = Detector::new(preset(id(node), nth_incarnation(1))).unwrap();
            world.nodes.push(Node {
                initial: machine.clone(),
                machine,
                history: Vec::new(),
                events: Vec::new(),
                incarnation: nth_incarnation(1),
                is_up: true,
                resumes_at: None,
                waiting: Vec::new(),
            });
        }
        (0..count).for_each(|node| world.introduce(node));
        world
    }

    fn lan(count: usize) -> Self {
        Self::new(count, Config::lan, LAN, 1)
    }

    /// Tells the detector of a node to watch all nodes.
    fn introduce(&mut self, node: usize) {
        let all = (0..self.nodes.len()).map(id).collect();
        self.step(node, OwnedInput::Peers(all));
    }

    fn step(&mut self, node: usize, given: OwnedInput) {
        let now = Now::mono(self.now);
        let each = &mut self.nodes[node];
        let mut out = Outputs::with_room(each.machine.max_outputs());
        step(&mut each.machine, now, &given, &mut out);
        if self.records {
            each.history.push((now, given));
        }
        each.events.append(&mut out.events);
        for output in out.outputs {
            match output {
                Output::Send { to, message } => {
                    self.sent += 1;
                    let to = to.number() as usize - 1;
                    self.send(node, to, Packet::Message(message));
                }
                reported => self.reported.push((self.now, node, reported)),
            }
        }
    }

    fn send(&mut self, from: usize, to: usize, packet: Packet) {
        let Network { delay, jitter, loss } = self.network;
        if self.rng.below(100) < loss || self.cut.contains(&(from, to)) {
            return;
        }
        let at = self.now + delay + self.rng.below(jitter + 1);
        self.count += 1;
        self.flights.insert((at, self.count), (from, to, packet));
    }

    /// Runs until this time, in milliseconds.
    fn run_to(&mut self, millis: u64) {
        let end = millis * 1_000;
        loop {
            let flight = self.flights.keys().next().map(|(at, _)| *at);
            let woken = self.nodes.iter().filter_map(|node| node.resumes_at).min();
            let talk = self.talkers.iter().map(|talker| talker.2).min();
            let tick = (0..self.nodes.len()).filter_map(|node| self.tick_at(node)).min();
            let next = flight.into_iter().chain(woken).chain(talk).chain(tick.map(|(at, _)| at));
            let Some(next) = next.min().filter(|at| *at <= end) else { break };
            self.now = self.now.max(next);
            if woken == Some(next) {
                self.wake();
            } else if flight == Some(next) {
                let (from, to, packet) = self.flights.pop_first().unwrap().1;
                self.deliver(from, to, packet);
            } else if talk == Some(next) {
                self.talk();
            } else if let Some((_, node)) = tick {
                self.step(node, OwnedInput::Tick);
            }
        }
        self.now = end;
    }

    fn tick_at(&self, at: usize) -> Option<(u64, usize)> {
        let node = &self.nodes[at];
        let deadline =
            node.machine.deadline().filter(|_| node.is_up && node.resumes_at.is_none())?;
        Some(((deadline.as_micros() + self.lateness).max(self.now), at))
    }

    fn deliver(&mut self, from: usize, to: usize, packet: Packet) {
        if !self.nodes[to].is_up {
        } else if self.nodes[to].resumes_at.is_some() {
            self.nodes[to].waiting.push((from, packet));
        } else {
            self.step(to, OwnedInput::Packet(from, packet));
        }
    }

    fn talk(&mut self) {
        for talker in 0..self.talkers.len() {
            let (from, every, at) = self.talkers[talker];
            if at <= self.now {
                self.talkers[talker].2 = self.now + every;
                let talks = self.nodes[from].is_up && self.nodes[from].resumes_at.is_none();
                let incarnation = self.nodes[from].incarnation;
                for to in (0..self.nodes.len()).filter(|to| talks && *to != from) {
                    self.send(from, to, Packet::Traffic(incarnation));
                }
            }
        }
    }

    /// A node sends application traffic to all others, at this interval in milliseconds.
    fn talks(&mut self, node: usize, every: u64) {
        self.talkers.push((node, every * 1_000, self.now));
    }

    fn wake(&mut self) {
        for node in 0..self.nodes.len() {
            if self.nodes[node].resumes_at.is_some_and(|at| at <= self.now) {
                self.nodes[node].resumes_at = None;
                let waiting = std::mem::take(&mut self.nodes[node].waiting);
                if !self.reads_first {
                    self.step(node, OwnedInput::Tick);
                }
                waiting.into_iter().for_each(|(from, packet)| self.deliver(from, node, packet));
                self.step(node, OwnedInput::Tick);
            }
        }
    }

    fn pause(&mut self, node: usize, millis: u64) {
        self.nodes[node].resumes_at = Some(self.now + millis * 1_000);
    }

    fn crash(&mut self, node: usize) {
        self.nodes[node].is_up = false;
    }

    /// Starts a node in this incarnation, without any state from before.
    fn start(&mut self, node: usize, number: u64) {
        let machine = Detector::new((self.preset)(id(node), nth_incarnation(number))).unwrap();
        let each = &mut self.nodes[node];
        each.machine = machine;
        (each.incarnation, each.is_up, each.history) = (nth_incarnation(number), true, Vec::new());
        self.introduce(node);
    }

    fn part(&mut self, from: usize, to: usize) {
        self.cut.push((from, to));
    }

    fn part_both(&mut self, one: usize, other: usize) {
        self.cut.extend([(one, other), (other, one)]);
    }

    /// Records all inputs from now on.
    fn record(&mut self) {
        self.records = true;
        self.nodes.iter_mut().for_each(|node| node.initial = node.machine.clone());
    }

    /// The verdicts of an observer about a peer, each with the milliseconds since `since`.
    fn verdicts(&self, observer: usize, peer: usize, since: u64) -> Vec<(u64, Verdict)> {
        let reported =
            self.reported.iter().filter(|(at, by, _)| *by == observer && *at >= since * 1_000);
        reported
            .filter_map(|(at, _, output)| match output {
                Output::Verdict { peer: of, verdict, .. } if *of == id(peer) => {
                    Some((at / 1_000 - since, *verdict))
                }
                _ => None,
            })
            .collect()
    }

    /// Every verdict other than Alive, with its time and observer.
    fn suspicions(&self) -> Vec<(u64, usize, Output)> {
        let is_doubt = |output: &Output| matches!(output, Output::Verdict { verdict, .. } if *verdict != Alive);
        self.reported.iter().filter(|(_, _, output)| is_doubt(output)).copied().collect()
    }

    fn health(&self, node: usize) -> u8 {
        self.nodes[node].machine.health()
    }

    fn count_of(&self, node: usize, is: impl Fn(&Event) -> bool) -> usize {
        self.nodes[node].events.iter().filter(|event| is(event)).count()
    }
}

fn step(machine: &mut Detector, now: Now, given: &OwnedInput, out: &mut Outputs<Output>) {
    let input = match given {
        OwnedInput::Tick => Input::Tick,
        OwnedInput::Packet(from, Packet::Message(message)) => {
            Input::Message { from: id(*from), message: *message }
        }
        OwnedInput::Packet(from, Packet::Traffic(incarnation)) => {
            Input::Heard { from: id(*from), incarnation: *incarnation }
        }
        OwnedInput::Peers(nodes) => Input::Peers(nodes),
    };
    machine.step(now, input, out).unwrap();
}

/// A single detector, driven by hand.
struct Alone {
    machine: Detector,
    events: Vec<Event>,
}

impl Alone {
    /// A detector that watches this many peers from the start.
    fn watching(count: usize) -> Self {
        let mut alone = Self::with(Config::lan(id(0), nth_incarnation(5)));
        let all: Vec<_> = (1..=count).map(id).collect();
        assert_eq!(alone.at(0, Input::Peers(&all)), []);
        alone
    }

    fn with(config: Config) -> Self {
        Self { machine: Detector::new(config).unwrap(), events: Vec::new() }
    }

    fn at(&mut self, micros: u64, input: Input<'_>) -> Vec<Output> {
        let mut out = Outputs::with_room(self.machine.max_outputs());
        self.machine.step(Now::mono(micros), input, &mut out).unwrap();
        self.events = out.events;
        out.outputs
    }

    fn receive(&mut self, micros: u64, incarnation: u64) -> Vec<Output> {
        self.at(micros, Input::Heard { from: id(1), incarnation: nth_incarnation(incarnation) })
    }

    fn ping(&mut self, micros: u64, incarnation: u64, doubts: Option<u64>) -> Vec<Output> {
        let (incarnation, doubts) = (nth_incarnation(incarnation), doubts.map(nth_incarnation));
        let message = Message::Ping { incarnation, number: 1, doubts };
        self.at(micros, Input::Message { from: id(1), message })
    }

    fn pong(&mut self, micros: u64, incarnation: u64, number: u64) -> Vec<Output> {
        let message = Message::Pong { incarnation: nth_incarnation(incarnation), number };
        self.at(micros, Input::Message { from: id(1), message })
    }

    /// Ticks the detector at each of its deadlines until this time, without any message, and returns the
    /// outputs.
    fn waits(&mut self, until: u64) -> Vec<(u64, Output)> {
        let mut reported = Vec::new();
        while let Some(at) = self.machine.deadline().filter(|at| at.as_micros() <= until) {
            let at = at.as_micros();
            reported.extend(self.at(at, Input::Tick).into_iter().map(|output| (at, output)));
        }
        reported
    }

    fn unheeded(&self) -> Option<Ignored> {
        match self.events[..] {
            [Event::Unheeded { from, why }] if from == id(1) => Some(why),
            _ => None,
        }
    }
}

fn ping(number: u64, doubts: Option<u64>) -> Output {
    let doubts = doubts.map(nth_incarnation);
    Output::Send {
        to: id(1),
        message: Message::Ping { incarnation: nth_incarnation(5), number, doubts },
    }
}

fn verdict(incarnation: u64, verdict: Verdict) -> Output {
    Output::Verdict { peer: id(1), incarnation: nth_incarnation(incarnation), verdict }
}

const HOUR: u64 = 3_600_000;

#[test]
fn no_peer_is_suspected_in_an_hour_on_a_lan_with_five_percent_loss() {
    let mut w = World::new(5, Config::lan, LOSSY_LAN, 7);
    w.run_to(HOUR);
    assert_eq!(w.suspicions(), []);
    assert!((0..5).all(|node| w.health(node) == 0));
}

#[test]
fn no_peer_is_declared_down_in_an_hour_on_a_wan_with_jitter_and_loss() {
    for seed in 0..few_or_all(1, 4) {
        let mut w = World::new(3, Config::wan, WAN, seed);
        w.run_to(HOUR);
        let down = w
            .suspicions()
            .into_iter()
            .filter(|(_, _, output)| matches!(output, Output::Verdict { verdict: Down, .. }));
        assert_eq!(down.count(), 0);
    }
}

#[test]
fn a_crashed_peer_is_suspect_within_one_and_a_quarter_timeouts_and_down_within_two_and_a_quarter() {
    for (preset, network, timeout) in [
        (Config::lan as fn(_, _) -> _, LAN, 150),
        (Config::lan, LOSSY_LAN, 150),
        (Config::wan, Network { delay: 20_000, jitter: 30_000, loss: 0 }, 1_000),
    ] {
        for (count, talks) in [(2, false), (3, false), (5, false), (7, false), (5, true)] {
            let mut w = World::new(count, preset, network, count as u64);
            (0..count).filter(|_| talks).for_each(|node| w.talks(node, 5));
            w.run_to(10_000);
            w.crash(1);
            w.run_to(20_000);
            for observer in (0..count).filter(|node| *node != 1) {
                let reported = w.verdicts(observer, 1, 10_000);
                let [(suspected, Suspect), (down, Down)] = reported[..] else {
                    panic!("{reported:?}")
                };
                assert!(suspected <= timeout * 5 / 4 && down <= timeout * 9 / 4, "{reported:?}");
            }
            assert_eq!(w.suspicions().len(), 2 * (count - 1), "and no other peer is suspected");
        }
    }
}

#[test]
fn if_a_link_fails_one_way_only_the_end_that_receives_nothing_suspects_the_other() {
    let mut w = World::lan(3);
    w.run_to(1_000);
    w.part(0, 1);
    w.run_to(3_000);
    assert!(w.suspicions().iter().all(|(_, by, output)| *by == 1
        && matches!(output, Output::Verdict { peer, .. } if *peer == id(0))));
    assert_eq!(w.nodes[1].machine.verdict(id(0)), Some(Down));
    let health: Vec<_> = w
        .reported
        .iter()
        .filter(|(at, by, output)| {
            *at > 1_000_000 && *by == 0 && matches!(output, Output::Health { .. })
        })
        .collect();
    assert!(
        matches!(
            health[..],
            [(_, _, Output::Health { score: 1 }), (_, _, Output::Health { score: 0 })]
        ),
        "reported once that it is suspected: {health:?}"
    );
    w.cut.clear();
    w.run_to(4_000);
    let healed = w.verdicts(1, 0, 3_000);
    assert!(matches!(healed[..], [(at, Alive)] if at <= 150), "{healed:?}");
}

#[test]
fn a_flapping_peer_causes_fewer_and_fewer_verdicts() {
    let mut w = World::lan(3);
    let mut reported = Vec::new();
    for flap in 0..10 {
        w.run_to(10_000 + flap * 1_000);
        w.pause(1, 500);
        let before = w.reported.len();
        w.run_to(11_000 + flap * 1_000);
        reported.push(
            w.reported[before..]
                .iter()
                .filter(|(_, by, output)| *by != 1 && matches!(output, Output::Verdict { .. }))
                .count(),
        );
    }
    assert_eq!(reported[0], 6, "two observers report suspect, down and alive");
    assert!(reported[5..].iter().sum::<usize>() * 3 <= reported[..5].iter().sum(), "{reported:?}");
}

// restate#5156: healthy peers were marked dead in one tick.
#[test]
fn an_observer_that_was_suspended_suspects_no_peer() {
    for reads_first in [true, false] {
        for (pause, seed) in [(45, 1), (100, 2), (160, 3), (320, 4), (1_000, 5), (60_000, 6)] {
            let mut w = World::new(5, Config::lan, LOSSY_LAN, seed);
            w.reads_first = reads_first;
            for round in 1..=10 {
                let begins = round * (10_000 + pause);
                w.run_to(begins);
                w.pause(0, pause);
                w.run_to(begins + pause + 10);
                assert!(pause < 80 || w.health(0) >= 1, "the observer suspects itself instead");
            }
            assert!(w.suspicions().iter().all(|(_, by, _)| *by != 0), "{:?}", w.suspicions());
            let overslept = w.count_of(0, |event| matches!(event, Event::Overslept { .. }));
            assert!(overslept == 10 || pause < 80);
        }
    }
}

#[test]
fn an_observer_that_lost_all_packets_while_suspended_suspects_no_peer() {
    let mut w = World::lan(5);
    for round in 1..=20 {
        w.run_to(round * 10_000);
        w.pause(0, 2_000);
        w.run_to(round * 10_000 + 1_999);
        w.nodes[0].waiting.clear();
    }
    w.run_to(300_000);
    assert!(w.suspicions().iter().all(|(_, by, _)| *by != 0), "{:?}", w.suspicions());
}

#[test]
fn a_suspect_gets_another_timeout_after_the_observer_was_suspended() {
    let mut a = Alone::watching(1);
    a.receive(0, 1);
    a.waits(160_000);
    assert_eq!(a.machine.verdict(id(1)), Some(Suspect));
    a.at(2_000_000, Input::Tick);
    assert_eq!(a.machine.health(), 1);
    a.waits(2_299_999);
    assert_eq!(a.machine.verdict(id(1)), Some(Suspect));
    a.waits(2_300_000);
    assert_eq!(a.machine.verdict(id(1)), Some(Down));
}

#[test]
fn a_peer_that_was_suspended_becomes_suspect_and_then_alive_again() {
    let mut w = World::lan(3);
    w.run_to(1_000);
    w.pause(1, 220);
    w.run_to(3_000);
    for observer in [0, 2] {
        let reported = w.verdicts(observer, 1, 1_000);
        let [(suspected, Suspect), (alive, Alive)] = reported[..] else { panic!("{reported:?}") };
        assert!(suspected < 190 && (220..=225).contains(&alive), "{reported:?}");
    }
}

#[test]
fn a_quick_restart_is_reported_as_a_new_incarnation_and_not_as_a_failure() {
    let mut w = World::lan(3);
    w.run_to(1_000);
    w.crash(1);
    w.run_to(1_050);
    w.start(1, 2);
    w.run_to(5_000);
    assert_eq!(w.suspicions(), []);
    for observer in [0, 2] {
        assert_eq!(w.nodes[observer].machine.incarnation(id(1)), Some(nth_incarnation(2)));
        assert_eq!(w.verdicts(observer, 1, 1_000).len(), 1);
    }
}

#[test]
fn the_silence_of_an_earlier_incarnation_does_not_count_against_the_new_one() {
    let mut a = Alone::watching(1);
    a.receive(1_000, 1);
    a.waits(280_000);
    assert_eq!(a.machine.verdict(id(1)), Some(Suspect));
    assert_eq!(a.receive(290_000, 2), [verdict(2, Alive)]);
    a.pong(290_000, 2, 20);
    assert_eq!(a.unheeded(), None, "the new incarnation answers a ping sent to the old one");
    let reported = a.waits(439_999);
    assert!(
        reported.iter().all(|(_, output)| matches!(output, Output::Send { .. })),
        "{reported:?}"
    );
    assert!(a.waits(440_000).contains(&(440_000, verdict(2, Suspect))));
    assert_eq!(
        a.machine.timeout(id(1)),
        Some(Span::millis(150)),
        "nor does the peer count as slow"
    );
}

// al8n/memberlist#197: a message of an earlier incarnation revived a dead node.
#[test]
fn messages_of_an_earlier_incarnation_are_ignored() {
    let mut a = Alone::watching(1);
    a.receive(1_000, 7);
    a.waits(500_000);
    assert_eq!(a.machine.verdict(id(1)), Some(Down));
    assert_eq!((a.receive(500_001, 6), a.unheeded()), (vec![], Some(Ignored::Stale)));
    assert_eq!((a.ping(500_002, 6, None), a.unheeded()), (vec![], Some(Ignored::Stale)));
    assert_eq!((a.pong(500_003, 6, 1), a.unheeded()), (vec![], Some(Ignored::Stale)));
    assert_eq!(a.machine.verdict(id(1)), Some(Down));
    assert_eq!(a.receive(500_004, 7), [verdict(7, Alive)]);
}

// memberlist#358: after one corrupted incarnation number, all real ones counted as outdated.
#[test]
fn an_incarnation_that_is_implausibly_far_ahead_is_refused() {
    let mut a = Alone::watching(1);
    a.receive(1_000, 7);
    for far in [7 + Incarnation::FURTHEST + 1, u64::MAX] {
        assert_eq!((a.receive(2_000, far), a.unheeded()), (vec![], Some(Ignored::Implausible)));
        assert_eq!((a.ping(2_000, far, None), a.unheeded()), (vec![], Some(Ignored::Implausible)));
    }
    assert_eq!(
        a.receive(2_000, 7 + Incarnation::FURTHEST),
        [verdict(7 + Incarnation::FURTHEST, Alive)]
    );
}

#[test]
fn messages_of_unknown_nodes_and_unexpected_pongs_are_ignored() {
    let mut a = Alone::watching(1);
    for from in [id(0), id(2)] {
        let heard = Input::Heard { from, incarnation: nth_incarnation(1) };
        assert_eq!(a.at(0, heard), []);
        assert_eq!(a.events, [Event::Unheeded { from, why: Ignored::Stranger }]);
    }
    assert_eq!((a.pong(1, 1, 0), a.unheeded()), (vec![], Some(Ignored::Stale)));
    assert_eq!(
        (a.pong(1, 1, 1), a.unheeded()),
        (vec![], Some(Ignored::Stale)),
        "it was never pinged"
    );
    assert_eq!(a.waits(50_000), [(37_500, ping(1, None)), (46_875, ping(2, None))]);
    assert_eq!((a.pong(61_000, 1, 3), a.unheeded()), (vec![], Some(Ignored::Stale)));
    assert_eq!(a.pong(61_000, 1, 2), [verdict(1, Alive)]);
    assert_eq!(
        (a.pong(62_000, 1, 2), a.unheeded()),
        (vec![], Some(Ignored::Stale)),
        "a second time"
    );
}

#[test]
fn a_silent_peer_is_pinged_after_a_quarter_of_the_timeout_then_every_sixteenth_and_when_down_every_quarter()
 {
    let mut a = Alone::watching(1);
    a.receive(0, 1);
    let part = |n| n * 150_000 / 16;
    let mut expected: Vec<_> = (4..16).map(|n| (part(n), ping(n - 3, None))).collect();
    expected.extend((16..32).map(|n| (part(n), ping(n - 3, Some(1)))));
    expected.insert(13, (part(16), verdict(1, Suspect)));
    expected.push((part(32), verdict(1, Down)));
    expected.extend((1..4).map(|n| (part(31 + 4 * n), ping(28 + n, Some(1)))));
    assert_eq!(a.waits(part(44)), expected);
}

#[test]
fn a_peer_that_sends_other_traffic_is_not_pinged() {
    let mut w = World::new(4, Config::lan, LAN, 1);
    (0..4).for_each(|node| w.talks(node, 30));
    w.run_to(60_000);
    assert_eq!((w.sent, w.suspicions()), (0, vec![]));
    w.talkers.remove(2);
    w.run_to(61_000);
    assert!(w.sent > 0, "a peer that falls silent is pinged");
    assert_eq!(w.suspicions(), []);
}

// memberlist#350: of three nodes, the only important one was not in the sample.
#[test]
fn in_clusters_of_two_and_three_every_node_is_watched() {
    for count in [2, 3] {
        for (one, other) in [(0, 1), (1, 0), (count - 1, 0)] {
            let mut w = World::lan(count);
            w.run_to(1_000);
            w.part(one, other);
            w.run_to(1_500);
            assert_eq!(w.nodes[other].machine.verdict(id(one)), Some(Down));
        }
    }
}

// weaviate#10698, antrea#4491: once both sides of a partition had given up the other, neither probed it
// again.
#[test]
fn nodes_find_each_other_again_after_a_partition_of_an_hour() {
    let mut w = World::lan(4);
    w.run_to(1_000);
    for (one, other) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        w.part_both(one, other);
    }
    w.run_to(HOUR);
    assert_eq!(w.nodes[0].machine.verdict(id(2)), Some(Down));
    w.cut.clear();
    w.run_to(HOUR + 200);
    for node in 0..4 {
        let alive = (0..4).filter(|peer| w.nodes[node].machine.verdict(id(*peer)) == Some(Alive));
        assert_eq!(alive.count(), 3);
    }
}

#[test]
fn the_timeout_of_a_peer_that_was_away_soon_shrinks_again() {
    for talks in [false, true] {
        let mut w = World::lan(3);
        (0..3).filter(|_| talks).for_each(|node| w.talks(node, 10));
        w.run_to(1_000);
        w.pause(1, 30_000);
        w.run_to(31_100);
        let after = w.nodes[0].machine.timeout(id(1)).unwrap();
        assert!(after > Span::millis(1_000), "{after:?}");
        w.run_to(60_000);
        w.crash(1);
        w.run_to(61_000);
        let reported = w.verdicts(0, 1, 60_000);
        assert!(matches!(reported[..], [(_, Suspect), (at, Down)] if at < 340), "{reported:?}");
    }
}

#[test]
fn the_timeout_follows_the_round_trip_time_within_its_bounds() {
    let mut w = World::new(2, Config::lan, Network { delay: 60_000, jitter: 60_000, loss: 0 }, 3);
    w.run_to(60_000);
    let slow = w.nodes[0].machine.timeout(id(1)).unwrap();
    assert!(Span::millis(300) < slow && slow <= Span::millis(1_200), "{slow:?}");
    assert!(w.suspicions().iter().all(|(at, _, _)| *at < 3_000_000), "{:?}", w.suspicions());
    w.network = Network { delay: 5_000_000, jitter: 0, loss: 0 };
    w.run_to(120_000);
    let factor = u64::from(w.health(0)) + 1;
    assert_eq!(w.nodes[0].machine.timeout(id(1)), Some(Span::millis(1_200).times(factor)));
    w.network = LAN;
    w.run_to(180_000);
    assert_eq!(w.nodes[0].machine.timeout(id(1)), Some(Span::millis(150)));
}

#[test]
fn a_node_that_receives_nothing_from_most_peers_suspects_itself_first() {
    let mut w = World::lan(5);
    w.run_to(10_000);
    (0..4).for_each(|node| w.part_both(4, node));
    w.run_to(20_000);
    let reported = w
        .reported
        .iter()
        .find(|(_, by, output)| *by == 4 && matches!(output, Output::Health { .. }));
    assert!(matches!(reported, Some((_, _, Output::Health { score: 1 }))));
    let last = (0..4).map(|node| w.verdicts(4, node, 10_000)[1]).max().unwrap();
    let first = (0..4).map(|node| w.verdicts(node, 4, 10_000)[1]).max().unwrap();
    assert!(last.1 == Down && first.1 == Down && last.0 >= first.0 + 120);
    assert_eq!(w.health(4), 0, "it recovers");
}

#[test]
fn a_node_that_misses_half_of_its_peers_does_not_suspect_itself() {
    let mut w = World::lan(5);
    w.run_to(10_000);
    w.crash(3);
    w.crash(4);
    w.run_to(20_000);
    assert_eq!(w.suspicions().len(), 3 * 2 * 2);
    assert!(!w.reported.iter().any(|(_, _, output)| matches!(output, Output::Health { .. })));
}

#[test]
fn the_deadline_comes_closer_when_the_timeout_shrinks() {
    let mut a = Alone::watching(1);
    a.receive(0, 1);
    a.waits(1_200_000);
    a.pong(1_200_000, 1, 5);
    let slow = a.machine.timeout(id(1));
    assert!(slow > Some(Span::millis(1_000)), "{slow:?}");
    for now in (1_200_000..30_000_000).step_by(10_000) {
        a.waits(now);
        a.receive(now, 1);
        let quarter = a.machine.timeout(id(1)).unwrap().divided(4);
        assert!(a.machine.deadline() <= Some(Instant::from_micros(now).after(quarter)));
    }
    assert_eq!(a.machine.timeout(id(1)), Some(Span::millis(150)));
}

#[test]
fn a_host_that_always_ticks_late_declares_only_a_crashed_peer_down() {
    for lateness in [30_000, 60_000, 100_000, 200_000] {
        let mut w = World::new(3, Config::lan, LOSSY_LAN, 5);
        w.lateness = lateness;
        w.run_to(600_000);
        assert!(
            w.suspicions()
                .iter()
                .all(|(_, _, output)| !matches!(output, Output::Verdict { verdict: Down, .. })),
            "{:?}",
            w.suspicions()
        );
        w.crash(1);
        w.run_to(660_000);
        for observer in [0, 2] {
            let reported = w.verdicts(observer, 1, 600_000);
            assert!(matches!(reported[..], [(_, Suspect), (_, Down)]));
        }
    }
}

#[test]
fn the_health_score_is_bounded_and_falls_again() {
    let mut a = Alone::watching(1);
    let mut now = 0;
    for sleep in 0..20 {
        now += 1_000_000;
        a.at(now, Input::Tick);
        assert_eq!(a.machine.health(), (sleep + 1).min(Detector::WORST));
    }
    assert_eq!(a.machine.timeout(id(1)), Some(Span::millis(150 * 9)));
    let well = now + 8 * 8 * 150_000;
    while now < well {
        a.receive(now, 1);
        a.waits(now + 10_000);
        now += 10_000;
    }
    a.receive(now, 1);
    a.waits(now + 37_500);
    assert_eq!(a.machine.health(), 0);
}

// foca#25: two nodes reported each other forever that the other was dead.
#[test]
fn a_suspicion_is_refuted_with_a_pong_and_counts_once() {
    let mut a = Alone::watching(1);
    let pong = Output::Send {
        to: id(1),
        message: Message::Pong { incarnation: nth_incarnation(5), number: 1 },
    };
    assert_eq!(a.ping(0, 1, Some(5)), [pong, verdict(1, Alive), Output::Health { score: 1 }]);
    assert_eq!(a.ping(1, 1, Some(5)), [pong], "the same suspicion");
    assert_eq!(a.ping(2, 1, None), [pong]);
    assert_eq!(a.ping(3, 1, Some(4)), [pong], "of an earlier incarnation");
    assert_eq!(a.ping(4, 1, Some(5)), [pong, Output::Health { score: 2 }]);
    assert_eq!(
        a.machine.deadline(),
        Some(Instant::from_micros(37_500)),
        "it does not suspect the peer in return"
    );
}

// memberlist#311: a node that restarted with a lower incarnation was ignored without being reported why.
#[test]
fn a_node_whose_incarnation_is_outdated_is_told() {
    let mut w = World::lan(3);
    w.start(1, 9);
    w.run_to(1_000);
    w.start(1, 3);
    w.run_to(2_000);
    let outlived = Output::Outlived { by: nth_incarnation(9) };
    assert_eq!(
        w.reported.iter().filter(|(_, by, output)| *by == 1 && *output == outlived).count(),
        1
    );
    assert_eq!(w.nodes[0].machine.verdict(id(1)), Some(Down));
    let mut a = Alone::watching(1);
    assert_eq!(a.ping(0, 1, Some(u64::MAX)), [verdict(1, Alive)]);
    assert_eq!(a.unheeded(), Some(Ignored::Implausible));
}

#[test]
fn more_peers_than_the_limit_are_refused_without_any_change() {
    let config = Config { peers: 3, ..Config::lan(id(0), nth_incarnation(1)) };
    let full = Refused::Full(Limit::Peers);
    for (config, most) in [(Config::lan(id(0), nth_incarnation(1)), PEERS), (config, 3)] {
        let mut a = Alone::with(config);
        let all: Vec<_> = (0..=most + 1).map(id).collect();
        a.at(0, Input::Peers(&all[..2]));
        let before = a.machine.clone();
        let mut out = Outputs::with_room(a.machine.max_outputs());
        assert_eq!(a.machine.step(Now::mono(9), Input::Peers(&all), &mut out), Err(full));
        assert!(a.machine == before && out.outputs.is_empty() && out.events.is_empty());
        let twice: Vec<_> = all[..=most].iter().chain(&all[..=most]).copied().collect();
        a.at(0, Input::Peers(&twice));
        assert_eq!(a.machine.verdict(all[most]), Some(Alive));
        assert_eq!(a.machine.verdict(all[0]), None, "it does not watch itself");
        a.waits(10_000_000);
        assert_eq!(a.machine.verdict(all[most]), Some(Down));
    }
}

#[test]
fn a_peer_that_is_no_longer_watched_is_forgotten() {
    let mut a = Alone::watching(2);
    a.receive(0, 9);
    a.waits(100_000);
    a.at(100_000, Input::Peers(&[id(1), id(3)]));
    assert_eq!((a.machine.verdict(id(2)), a.machine.verdict(id(3))), (None, Some(Alive)));
    assert!(a.waits(150_000).contains(&(150_000, verdict(9, Suspect))));
    a.at(150_000, Input::Peers(&[]));
    assert_eq!(a.waits(10_000_000), [], "it watches no peer");
    a.at(10_000_000, Input::Peers(&[id(1)]));
    assert_eq!(a.receive(10_000_000, 1), [verdict(1, Alive)], "its incarnation was forgotten too");
}

#[test]
fn early_and_repeated_ticks_change_nothing() {
    let mut a = Alone::watching(3);
    let mut b = Alone::watching(3);
    let (mut one, mut other) = (Vec::new(), Vec::new());
    for now in (0..2_000_000).step_by(625) {
        one.extend(a.waits(now).into_iter().map(|(_, output)| output));
        for _ in 0..3 {
            other.extend(b.at(now, Input::Tick));
        }
        assert_eq!(a.machine.verdict(id(1)), b.machine.verdict(id(1)));
    }
    assert!(one == other);
}

#[test]
fn a_run_replays_to_equal_outputs_and_equal_states() {
    let run = |seed| {
        let mut w = World::new(4, Config::lan, Network { loss: 20, ..LAN }, seed);
        w.record();
        w.run_to(2_000);
        w.crash(3);
        w.pause(1, 400);
        w.run_to(5_000);
        w
    };
    let (one, two, other) = (run(1), run(1), run(2));
    assert!(one.reported == two.reported && one.sent == two.sent && one.sent != other.sent);
    for node in &one.nodes {
        let mut again = node.initial.clone();
        for (now, given) in &node.history {
            let (mut out, mut twin) = (Outputs::with_room(99), Outputs::with_room(99));
            let mut copy = again.clone();
            step(&mut again, *now, given, &mut out);
            step(&mut copy, *now, given, &mut twin);
            assert!(again == copy && out.outputs == twin.outputs && out.events == twin.events);
        }
        assert!(again == node.machine);
    }
}

#[test]
fn extreme_times_and_incarnations_do_not_overflow() {
    let end = u64::MAX;
    let longest = Span::micros(end);
    for timeout in [Span::millis(1), Span::micros(end)] {
        let mut a =
            Alone::with(Config { timeout, longest, ..Config::lan(id(0), nth_incarnation(end)) });
        a.at(0, Input::Peers(&[id(1), id(2), NodeId::new(end)]));
        for now in [0, 1, end / 2, end - 1, end, 0, end] {
            for number in [0, 1, end - 1, end] {
                a.receive(now, number);
                a.ping(now, number, Some(number));
                a.pong(now, number, number);
                a.at(now, Input::Tick);
                assert!(a.machine.deadline().is_none_or(|at| at.as_micros() > now));
            }
        }
        assert_eq!(a.machine.deadline(), None, "nothing comes after the end of time");
    }
}

#[test]
fn invalid_timeouts_are_refused() {
    let config = Config::wan(id(0), nth_incarnation(1));
    for (timeout, longest) in [(0, 1_000), (999, 1_000), (1_001, 1_000), (u64::MAX, 0)] {
        let config =
            Config { timeout: Span::micros(timeout), longest: Span::micros(longest), ..config };
        assert_eq!(Detector::new(config), Err(ConfigError::Timeouts));
    }
    assert!(Detector::new(config).is_ok());
}
