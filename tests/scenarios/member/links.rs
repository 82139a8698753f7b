//! A member catches up behind a link that is narrow or long, while the group is in use.

use quorate::__private::sandbox::{Faults, Link, Note, Sandbox, SandboxKeys, TestKeys};
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::crdt::{Delta, Document};
use quorate::event::{SteppedDown, ViewLeft};
use quorate::group::Mergeable;
use quorate::limits::{Limits, SERVER};
use quorate::member::client::{Input, Outcome, Request};
use quorate::member::{Hybrid, Member, Merging, Mode, Output, Raft};
use quorate::time::Span;
use quorate::{Event, Machine, Position, StateMachine};

/// Counts its commands. One with four bytes says how many bytes of ballast the state has.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Depot {
    commands: u64,
    ballast: u32,
    /// It stays empty.
    document: Document<String, ()>,
}

impl Mergeable for Depot {
    type Place = String;
    type Data = ();

    fn document(&self) -> &Document<String, ()> {
        &self.document
    }

    fn document_mut(&mut self) -> &mut Document<String, ()> {
        &mut self.document
    }

    fn may_diverge(_: &Vec<u8>) -> bool {
        false
    }

    fn merge(_: Delta<String, ()>) -> Vec<u8> {
        Vec::new()
    }
}

impl StateMachine for Depot {
    type Command = Vec<u8>;
    type Response = ();

    fn apply(&mut self, _: Position, command: &Vec<u8>) {
        self.commands += 1;
        self.ballast = decode_all(command).unwrap_or(self.ballast);
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.commands, self.ballast).encode(sink)?;
        sink.put(&vec![7; self.ballast as usize])
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        (self.commands, self.ballast) = Codec::decode(&mut bytes)?;
        Ok(())
    }
}

trait DepotMode: Mode<State = Depot, Keys: SandboxKeys> {
    const FOUNDERS: u64;
}

impl DepotMode for Raft<Depot> {
    const FOUNDERS: u64 = 3;
}

impl DepotMode for Hybrid<Depot, TestKeys> {
    const FOUNDERS: u64 = 4;
}

impl<M: DepotMode> DepotMode for Merging<M> {
    const FOUNDERS: u64 = M::FOUNDERS;
}

const MBIT: u64 = 125_000;
const GBIT: u64 = 125_000_000;

#[derive(Clone, Copy, Debug)]
struct Case {
    /// Of every link, in bytes a second.
    rate: u64,
    round_trip: Span,
    /// The commands of 64 bytes in each second.
    load: u64,
    /// What the member has missed, and whether that is a state or entries.
    bytes: u32,
    lacks_state: bool,
    entries: usize,
    lost: u64,
    jitter: Span,
}

/// Each load is about a quarter of what the link takes, or of what the test has time for.
fn cases() -> Vec<Case> {
    let is_thorough = std::env::var_os("QUORATE_THOROUGH").is_some();
    let usual = Case {
        rate: MBIT,
        round_trip: Span::millis(1),
        load: 60,
        bytes: if is_thorough { 10_000_000 } else { 2_000_000 },
        lacks_state: true,
        entries: if is_thorough { SERVER.entries } else { 16_384 },
        lost: 0,
        jitter: Span::micros(200),
    };
    let far = Case { round_trip: Span::millis(300), ..usual };
    vec![
        usual,
        far,
        Case { rate: GBIT, load: 6_000, ..usual },
        Case { rate: GBIT, load: 300, ..far },
    ]
}

struct Run<M: Mode> {
    group: Sandbox<M>,
    case: Case,
    late: usize,
    /// The commands that the load has begun.
    begun: u64,
}

impl<M: DepotMode> Run<M> {
    /// A group whose member `late` is down, and has missed what the case says.
    fn new(case: Case) -> Self {
        let timeout = if case.round_trip > Span::millis(10) { 1_000 } else { 150 };
        let config = Sandbox::<M>::config(M::FOUNDERS)
            .with_limits(Limits { entries: case.entries, batch: case.entries / 64, ..SERVER })
            .with_election_timeout(Span::millis(timeout));
        let mut group = Sandbox::<M>::new(&config, Depot::default(), 1).unwrap();
        group.jitter = Span::ZERO;
        let quick = Link { latency: Span::ZERO, rate: Some(GBIT / 4), queue: GBIT };
        group.hosts.iter_mut().for_each(|it| it.link = quick);
        group.users = (0..200).map(|_| group.new_user(0).unwrap()).collect();
        assert_eq!(group.ask(0, &Request::Normal(vec![])), Ok(Outcome::Done(())));
        group.run(Span::secs(5));
        let first = group.members().next().unwrap();
        let has_office = |node| [first.leader(), first.primary()].contains(&Some(node));
        let late = group.hosts.iter().rposition(|it| !has_office(it.node)).unwrap();
        group.crash(late);
        let mut it = Self { group, case, late, begun: 0 };
        if case.lacks_state {
            let ballast = Request::Normal(case.bytes.to_le_bytes().to_vec());
            assert_eq!(it.group.ask(0, &ballast), Ok(Outcome::Done(())));
            it.send(case.entries as u64 * 9 / 16, 8);
        } else {
            it.send(u64::from(case.bytes) / 900, 900);
        }
        let latency = case.round_trip.divided(4);
        let link = Link { latency, rate: Some(case.rate), queue: case.rate.max(256_000) };
        it.group.hosts.iter_mut().for_each(|host| host.link = link);
        it.group.client_link.latency = latency;
        it.group.faults = Faults { lost: case.lost, ..Faults::default() };
        it.group.jitter = case.jitter;
        it.group.run(Span::secs(10));
        it
    }

    fn commands(&self) -> u64 {
        self.group.members().map(|it| it.state().commands).max().unwrap()
    }

    fn begin(&mut self, length: usize) -> bool {
        let free = self.group.users.iter().position(|it| it.client.deadline().is_none());
        let request = Request::Normal(vec![1; length]);
        free.is_some_and(|user| self.group.step_user(user, Input::Ask(&request)).is_ok())
    }

    fn send(&mut self, count: u64, length: usize) {
        let goal = self.commands() + count;
        while self.commands() < goal {
            while self.begin(length) {}
            self.group.run(Span::millis(5));
        }
    }

    /// Starts the member, and runs under load until it has what the group had a second before, or for this time. Returns the time.
    fn catch_up(&mut self, longest: Span) -> Span {
        let began = self.group.now.mono;
        self.group.notes = Some(Vec::new());
        self.group.hosts.iter_mut().for_each(|it| it.sent_to = 0);
        self.group.start(self.late).unwrap();
        let slack = self.case.round_trip.times(2).plus(Span::millis(100));
        let lag = self.case.load * slack.as_millis() / 1_000;
        loop {
            let time = self.group.now.mono.since(began);
            let late: &Member<M> = self.group.hosts[self.late].member.as_ref().unwrap();
            if late.state().commands + lag >= self.commands() || time > longest {
                return time;
            }
            while self.begun < self.case.load * time.as_millis() / 1_000 && self.begin(64) {
                self.begun += 1;
            }
            self.group.run(Span::millis(5));
            let notes = self.group.notes.as_mut().unwrap();
            notes.retain(|it| matches!(it.1, Note::Output(Output::Event(_))));
        }
    }

    /// What the late member was sent beyond what a healthy follower was, in hundredths of what it had missed.
    fn percent_sent(&self) -> u64 {
        let healthy = self
            .group
            .hosts
            .iter()
            .filter(|it| it.member.as_ref().unwrap().leader() != Some(it.node));
        let usual = healthy.map(|it| it.sent_to).min().unwrap();
        (self.group.hosts[self.late].sent_to - usual) * 100 / u64::from(self.case.bytes)
    }

    fn count(&self, is_meant: impl Fn(&Event) -> bool) -> usize {
        let notes = self.group.notes.iter().flatten();
        notes.filter(|it| matches!(&it.1, Note::Output(Output::Event(it)) if is_meant(it))).count()
    }
}

fn assert_catches_up<M: DepotMode>(case: Case) {
    let mut run = Run::<M>::new(case);
    let needed = Span::secs(case.bytes.into()).divided(case.rate);
    // A member that starts needs up to an election timeout to find the group, however little it lacks.
    let allowed = needed.times(2).plus(case.round_trip.times(30)).max(Span::millis(150));
    let time = run.catch_up(allowed.times(10).max(Span::secs(10)));
    let percent = run.percent_sent();
    // A primary's turn ends after a minute in any case, and the late member follows the others then.
    let elections = run.count(|it| match it {
        Event::ViewLeft { why, .. } => !matches!(why, ViewLeft::TurnOver | ViewLeft::Overtaken),
        other => matches!(
            other,
            Event::Elected { .. } | Event::SteppedDown { why: SteppedDown::QuorumSilent, .. }
        ),
    });
    let load = run.begun * 1_000 / time.as_millis().max(1);
    println!(
        "{} members, {case:?}: {percent} % of the bytes, {time:?} of {allowed:?}, {elections} elections, load {load}",
        M::FOUNDERS
    );
    assert!(percent <= 130 && time <= allowed && elections == 0);
}

#[test]
fn a_raft_member_gets_a_state_once_and_at_the_speed_of_its_link() {
    cases().into_iter().for_each(assert_catches_up::<Raft<Depot>>);
}

#[test]
fn a_raft_member_gets_entries_once_and_at_the_speed_of_its_link() {
    cases()
        .into_iter()
        .for_each(|it| assert_catches_up::<Raft<Depot>>(Case { lacks_state: false, ..it }));
}

#[test]
fn a_hybrid_member_gets_a_state_once_and_at_the_speed_of_its_link() {
    cases().into_iter().for_each(assert_catches_up::<Hybrid<Depot, TestKeys>>);
}

#[test]
fn a_hybrid_member_gets_entries_once_and_at_the_speed_of_its_link() {
    let lacks_entries = |it| Case { lacks_state: false, ..it };
    cases().into_iter().map(lacks_entries).for_each(assert_catches_up::<Hybrid<Depot, TestKeys>>);
}

/// The other members are near each other, so the group has a short timeout.
fn assert_far_member_catches_up<M: DepotMode>(lacks_state: bool) {
    let mut run = Run::<M>::new(Case { rate: GBIT, load: 300, lacks_state, ..cases()[0] });
    run.case.round_trip = Span::millis(300);
    run.group.hosts[run.late].link.latency = Span::millis(150);
    run.group.jitter = Span::ZERO;
    let longest = Span::secs(20);
    assert!(run.catch_up(longest) < longest);
}

#[test]
fn a_member_catches_up_although_its_round_trip_is_longer_than_the_timeout() {
    assert_far_member_catches_up::<Raft<Depot>>(true);
    assert_far_member_catches_up::<Raft<Depot>>(false);
}

/// How many snapshots a far member installs in ten seconds after its return, while a command comes after each such pause.
fn snapshots_installed(pause: Span) -> usize {
    let mut run = Run::<Raft<Depot>>::new(Case { bytes: 100, entries: 512, ..cases()[3] });
    run.group.client_link.latency = Span::ZERO;
    run.group.hosts.iter_mut().for_each(|it| it.link.latency = Span::ZERO);
    run.group.hosts[run.late].link.latency = Span::millis(150);
    run.group.jitter = Span::ZERO;
    let load = |run: &mut Run<_>, seconds: u64| {
        for _ in 0..seconds * 1_000_000 / pause.as_micros() {
            run.begin(64);
            run.group.run(pause);
        }
    };
    load(&mut run, 3);
    run.group.notes = Some(Vec::new());
    run.group.start(run.late).unwrap();
    load(&mut run, 10);
    run.count(|it| matches!(it, Event::Installed { .. }))
}

/// Each round trip brings more than an eighth of the log.
#[test]
fn a_leader_renews_its_snapshot_only_once_for_a_member_that_returns() {
    let installed = [3_000, 3_500, 4_000, 4_500].map(Span::micros).map(snapshots_installed);
    assert!(installed.iter().all(|it| (1..=2).contains(it)), "{installed:?}");
}

#[test]
fn a_member_that_merges_gets_a_state_once_and_at_the_speed_of_its_link() {
    cases().into_iter().for_each(assert_catches_up::<Merging<Raft<Depot>>>);
    cases().into_iter().for_each(assert_catches_up::<Merging<Hybrid<Depot, TestKeys>>>);
}

fn assert_ends<M: DepotMode>(case: Case) {
    let longest = Span::secs(1_000);
    let mut run = Run::<M>::new(case);
    let time = run.catch_up(longest);
    let percent = run.percent_sent();
    println!("{} members, {case:?}: {percent} % of the bytes, {time:?}", M::FOUNDERS);
    assert!(time < longest);
}

#[test]
fn a_state_arrives_although_a_round_trip_to_its_member_outlasts_the_timeout() {
    fn assert_arrives<M: DepotMode>() {
        let mut run = Run::<M>::new(Case { rate: GBIT, bytes: 1_000_000, ..cases()[0] });
        run.group.hosts[run.late].link.latency = Span::millis(200);
        run.case.round_trip = Span::millis(400);
        let time = run.catch_up(Span::secs(60));
        assert!(time < Span::secs(60), "{time:?}");
    }
    assert_arrives::<Raft<Depot>>();
    assert_arrives::<Hybrid<Depot, TestKeys>>();
}

#[test]
fn every_transfer_ends_although_datagrams_are_lost_and_overtake_each_other() {
    for case in cases() {
        for lacks_state in [true, false] {
            let lossy = Case { lost: 10, load: case.load.min(30), lacks_state, ..case };
            assert_ends::<Raft<Depot>>(lossy);
            assert_ends::<Hybrid<Depot, TestKeys>>(lossy);
        }
    }
}

/// The member returns at each stage of the log between two snapshots.
fn assert_no_snapshot_restarts_it<M: DepotMode>() {
    for stage in 0..8 {
        let case = Case { bytes: 500_000, entries: 4_096, ..cases()[0] };
        let mut run = Run::<M>::new(case);
        for _ in 0..stage * 230 {
            assert_eq!(run.group.ask(0, &Request::Normal(vec![])), Ok(Outcome::Done(())));
        }
        run.catch_up(Span::secs(30));
        assert!(run.percent_sent() <= 150, "stage {stage}: {} %", run.percent_sent());
    }
}

#[test]
fn a_snapshot_that_is_due_waits_for_a_member_that_catches_up() {
    assert_no_snapshot_restarts_it::<Raft<Depot>>();
    assert_no_snapshot_restarts_it::<Hybrid<Depot, TestKeys>>();
}

fn assert_says_too_slow<M: DepotMode>() {
    let case = Case { rate: GBIT, load: 2_000, bytes: 2_000_000, entries: 8_192, ..cases()[0] };
    let mut run = Run::<M>::new(case);
    run.group.hosts[run.late].link.rate = Some(MBIT);
    run.catch_up(Span::secs(10));
    assert!(run.count(|it| matches!(it, Event::TooSlow { .. })) > 0);
}

#[test]
fn an_event_says_so_if_the_link_is_too_slow_for_the_load() {
    assert_says_too_slow::<Raft<Depot>>();
    assert_says_too_slow::<Hybrid<Depot, TestKeys>>();
}

#[test]
fn short_chunks_leave_room_for_heartbeats() {
    type Group = Sandbox<Raft<Depot>>;
    let config = Group::config(3)
        .with_limits(Limits { entries: 64, runs: 16, batch: 4, chunk: 64, ..SERVER })
        .with_election_timeout(Span::millis(250));
    let mut group = Group::new(&config, Depot { ballast: 20_000, ..Depot::default() }, 1).unwrap();
    let command = Request::Normal(Vec::new());
    group.ask(0, &command).unwrap();
    let leader = super::leader(&group);
    let late = (leader + 1) % 3;
    group.crash(late);
    (0..200).for_each(|_| _ = group.ask(0, &command));
    group.hosts[leader].link = Link { latency: Span::ZERO, rate: Some(22_000), queue: 32_000 };
    group.notes = Some(Vec::new());
    group.start(late).unwrap();
    group.run(Span::secs(5));
    assert!(group.members().all(|it| it.state().commands == 201));
    let is_election =
        |it: &Note<_>| matches!(it, Note::Output(Output::Event(Event::Elected { .. })));
    assert!(!group.notes.unwrap().iter().any(|it| is_election(&it.1)));
}
