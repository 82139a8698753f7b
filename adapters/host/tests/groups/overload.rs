//! Five nodes with more busy groups than their processors can serve. Each message that a node sends or receives takes time.

use super::*;
use quorate_host::client::backup::Download;
use quorate_host::wire::diagnostics::BACKUP;

const NODES: usize = 5;
const MANY: u64 = 1_000;

/// Each with its receiver.
type Frames = Vec<(usize, Event<Service>)>;

struct SlowSite {
    now: u64,
    /// The microseconds that a message takes at each end.
    cost: u64,
    /// The milliseconds that the turns of a node take beside their messages, as a pattern that repeats.
    fixed_costs: &'static [u64],
    turns: [usize; NODES],
    /// So many of the nodes run.
    running: usize,
    /// Each with the time at which its turn ends, and with the frames that it sends then.
    nodes: Vec<(Process, u64, Frames)>,
    /// For each group with a client: when that sends its next request.
    ask_at: BTreeMap<GroupId, u64>,
    answered: usize,
    last_reply: Vec<u8>,
}

impl SlowSite {
    fn new() -> Self {
        let start = |id| {
            (Process::start(&config(id, NODES), Default::default(), 1, 64 << 20), 0, Vec::new())
        };
        let nodes = (1..=NODES as u64).map(start).collect();
        let mut it = Self {
            now: 1,
            cost: 0,
            fixed_costs: &[0],
            turns: [0; NODES],
            running: NODES,
            nodes,
            ask_at: BTreeMap::new(),
            answered: 0,
            last_reply: Vec::new(),
        };
        it.run(2_000);
        let (client, first, last) = (ClientId::new(1), GroupId::new(1), GroupId::new(MANY));
        let command = OneOf::Directory(directory::Command::Create { first, last });
        it.ask(DIRECTORY, replica::Request::Open { client });
        it.ask(DIRECTORY, replica::Request::Command { client, sequence: 1, command });
        it.run(8_000);
        assert_eq!(it.quiesced(), MANY);
        it
    }

    fn leader(&self, group: GroupId) -> Option<(usize, &quorate::raft::Raft)> {
        let all =
            self.nodes[..self.running].iter().map(|it| it.0.driver.node().group(group)).enumerate();
        all.filter_map(|(at, it)| Some((at, it?.raft()))).find(|it| it.1.leads())
    }

    /// How many groups have a leader that is quiesced.
    fn quiesced(&self) -> u64 {
        let leaders = (1..=MANY).filter_map(|it| self.leader(GroupId::new(it)));
        leaders.filter(|it| it.1.is_quiesced()).count() as u64
    }

    fn ask(&mut self, group: GroupId, it: replica::Request<OneOf<directory::Command, u64>>) {
        let at = self.leader(group).map_or(group.number() as usize % NODES, |it| it.0);
        let request = Request { number: 0, ask: Ask::Submit(it) };
        self.nodes[at].0.events.push(Event::Request(1, group, request));
    }

    /// Gives each group a client for this time.
    fn load(&mut self, millis: u64) {
        self.ask_at = (1..=MANY).map(|it| (GroupId::new(it), 0)).collect();
        self.run(millis);
        self.ask_at.clear();
    }

    fn has_all_leaders(&self) -> bool {
        (1..=MANY).all(|it| self.leader(GroupId::new(it)).is_some())
    }

    /// Stops a node. Returns the milliseconds until all groups have leaders, or 20,000 at most.
    fn fail_over(&mut self) -> u64 {
        self.running -= 1;
        let mut millis = 0;
        while millis < 20_000 && !self.has_all_leaders() {
            self.run(100);
            millis += 100;
        }
        millis
    }

    fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.now += MILLI;
            let due = self.ask_at.iter().filter(|it| *it.1 <= self.now);
            for group in Vec::from_iter(due.map(|it| *it.0)) {
                self.ask_at.insert(group, self.now + 1_000 * MILLI);
                self.ask(group, replica::Request::Open { client: ClientId::new(self.now) });
            }
            (0..self.running).for_each(|at| self.turn(at));
        }
    }

    fn turn(&mut self, at: usize) {
        if self.now < self.nodes[at].1 {
            return;
        }
        for (to, event) in std::mem::take(&mut self.nodes[at].2) {
            self.nodes[to].0.events.push(event);
        }
        let ((process, ends_at, sent), mut wants) = (&mut self.nodes[at], Wants::default());
        let count = |it: &Event<Service>| if let Event::Node(.., all) = it { all.len() } else { 1 };
        let received: usize = process.events.iter().map(count).sum();
        process.driver.turn(time(self.now), process.events.drain(..), &mut wants);
        if !wants.tasks.is_empty() {
            let done = process.log.perform(wants.tasks.into_iter()).unwrap();
            process.events.push(Event::Disk(done, process.log.last()));
        }
        for (to, frame) in wants.frames {
            let batch = read_batch::<Service>(&mut &frame[..], &mut Vec::new()).unwrap();
            sent.push((
                to.number() as usize - 1,
                Event::Node(process.driver.me(), process.life, batch),
            ));
        }
        self.turns[at] += 1;
        *ends_at = self.now
            + self.fixed_costs[self.turns[at] % self.fixed_costs.len()] * MILLI
            + self.cost * sent.iter().fold(received, |sum, it| sum + count(&it.1)) as u64;
        for frame in wants.replies {
            let group = GroupId::new(u64::from_le_bytes(frame[8..16].try_into().unwrap()));
            if let Some(at) = self.ask_at.get_mut(&group)
                && let Ok(Reply::<u64, u64> { body: ReplyBody::Opened, .. }) =
                    frame::value_of(&frame, Kind::Reply, group)
            {
                (*at, self.answered) = (*ends_at, self.answered + 1);
            }
            self.last_reply = frame;
        }
    }
}

#[test]
fn overloaded_nodes_answer_and_quiesce_afterwards() {
    let mut it = SlowSite { cost: 60, ..SlowSite::new() };
    it.load(6_000);
    assert!(it.answered > 5_000, "{}", it.answered);
    let has_recovered = (0..200).any(|_| {
        it.run(100);
        it.quiesced() == MANY
    });
    assert!(has_recovered, "{} groups are quiesced", it.quiesced());
}

/// The first turn with requests takes several election timeouts, so most groups lose their leaders. Afterwards some groups may
/// stay awake, while their own heartbeats keep a round trip longer than the heartbeat interval.
#[test]
fn all_groups_regain_leaders_on_very_slow_nodes() {
    let mut it = SlowSite { cost: 300, ..SlowSite::new() };
    it.load(6_000);
    assert!(!it.has_all_leaders());
    assert!((0..300).any(|_| {
        it.run(100);
        it.has_all_leaders()
    }));
}

/// Beside a dead node no group quiesces, so all of them need their heartbeats.
fn expect_leaders_beside_a_dead_node(fixed_costs: &'static [u64]) {
    let mut it = SlowSite { cost: 2, fixed_costs, running: NODES - 1, ..SlowSite::new() };
    it.run(3_000);
    it.load(3_000);
    assert!(it.answered > 13_000, "{}", it.answered);
    assert!(it.has_all_leaders());
}

#[test]
fn groups_keep_their_leaders_although_every_turn_is_slow() {
    expect_leaders_beside_a_dead_node(&[30]);
}

#[test]
fn groups_keep_their_leaders_although_turn_times_vary() {
    expect_leaders_beside_a_dead_node(&[1, 30, 1, 30, 30]);
}

/// Slow turns in a row bring the share down to its least, although the messages cost little.
#[test]
fn groups_keep_their_leaders_although_slow_turns_come_in_series() {
    let fixed_costs = &[1, 1, 1, 1, 1, 40, 40, 40, 40];
    let mut it = SlowSite { cost: 2, fixed_costs, running: NODES - 1, ..SlowSite::new() };
    it.turns = [0, 1, 2, 3, 4];
    it.run(3_000);
    it.load(1_000);
    it.run(2_000);
    for _ in 0..20 {
        it.run(100);
        assert!(it.has_all_leaders());
    }
}

#[test]
fn groups_quiesce_although_messages_are_cheap_at_times() {
    let mut it = SlowSite::new();
    it.ask_at = (1..=MANY).map(|it| (GroupId::new(it), 0)).collect();
    assert!((1..400).any(|tenth| {
        it.cost = if tenth % 10 == 0 { 10 } else { 200 };
        it.run(100);
        if tenth == 30 {
            it.ask_at.clear();
        }
        tenth > 30 && it.quiesced() == MANY
    }));
}

#[test]
fn groups_keep_their_leaders_beside_a_dead_node_although_heartbeats_alone_overload_the_nodes() {
    let mut it = SlowSite { cost: 60, running: NODES - 1, ..SlowSite::new() };
    it.load(12_000);
    for _ in 0..10 {
        it.run(500);
        assert!(it.has_all_leaders());
    }
}

/// The turn between the pauses leaves timers that are due. After a single pause of the same length, the failover takes 1.4 seconds.
#[test]
fn two_pauses_of_quick_nodes_do_not_delay_a_failover() {
    let mut it = SlowSite { cost: 2, ..SlowSite::new() };
    it.load(300);
    it.now += 300 * MILLI;
    it.run(1);
    it.now += 2_000 * MILLI;
    it.load(200);
    let millis = it.fail_over();
    assert!(millis <= 3_000, "{millis}");
}

/// The longest timeout returns to the configured one within 5.2 seconds. The followers of a dead leader take no step meanwhile.
#[test]
fn running_election_timers_shrink_after_an_overload() {
    let mut it = SlowSite { cost: 500, running: NODES - 1, ..SlowSite::new() };
    it.load(4_000);
    it.run(16_000);
    it.cost = 2;
    it.run(500);
    let millis = it.fail_over();
    assert!(millis <= 7_000, "{millis}");
}

/// A group that is restored from a backup takes its election timeout from there.
#[test]
fn a_backup_during_an_overload_has_the_configured_election_timeout() {
    let mut it = SlowSite { cost: 60, running: NODES - 1, ..SlowSite::new() };
    it.load(3_000);
    it.run(9_000);
    let (group, request) = (GroupId::new(1), Request { number: BACKUP, ask: Ask::Status });
    let at = it.leader(group).unwrap().0;
    it.nodes[at].0.events.push(Event::Request(1, group, request));
    it.run(1_000);
    let Reply { body, .. } = frame::value_of(&it.last_reply, Kind::Reply, group).unwrap();
    let backup = Download::default().hear(body).ok().flatten().unwrap();
    assert!(it.leader(group).unwrap().1.config().election_timeout.as_millis() > 200);
    assert_eq!(backup.election_timeout_ms, 200);
}
