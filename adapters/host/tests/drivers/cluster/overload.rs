//! Five nodes with more busy groups than their processors can serve. Each message that a node sends or receives takes time.

use super::{MILLI, Service, started};
use quorate::id::{ClientId, GroupId};
use quorate::raft::Raft;
use quorate::replica;
use quorate_host::client::backup::Download;
use quorate_host::group::cluster::directory::{self, DIRECTORY};
use quorate_host::group::cluster::driver::Event;
use quorate_host::group::cluster::state::OneOf;
use quorate_host::wire::diagnostics::BACKUP;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::drivers::{Batch, Cluster};
use std::collections::BTreeMap;

const NODES: usize = 5;
const MANY: u64 = 1_000;

/// The processor of a node.
#[derive(Default)]
struct Processor {
    turns: usize,
    /// When its turn ends.
    busy_until: u64,
    /// What it sends at that time.
    batches: Vec<Batch<Service>>,
}

/// The clients of a cluster, and the time that its nodes need for them.
struct Load {
    cluster: Cluster<Service>,
    processors: [Processor; NODES],
    /// The microseconds that a message takes at each end.
    cost: u64,
    /// The milliseconds that the turns of a node take beside their messages, as a pattern that repeats.
    fixed_costs: &'static [u64],
    /// For each group with a client: when that sends its next request.
    ask_at: BTreeMap<GroupId, u64>,
    answered: usize,
    last_reply: Vec<u8>,
}

fn messages(event: &Event<Service>) -> usize {
    if let Event::Node(.., all) = event { all.len() } else { 1 }
}

fn leader(cluster: &Cluster<Service>, group: GroupId) -> Option<(usize, &Raft)> {
    cluster.processes.iter().enumerate().find_map(|(node, process)| {
        let raft = process.as_ref()?.driver.node().group(group)?.raft();
        raft.leads().then_some((node, raft))
    })
}

fn has_all_leaders(cluster: &Cluster<Service>) -> bool {
    (1..=MANY).all(|it| leader(cluster, GroupId::new(it)).is_some())
}

/// How many groups have a leader that is quiesced.
fn quiesced(cluster: &Cluster<Service>) -> u64 {
    let leaders = (1..=MANY).filter_map(|it| leader(cluster, GroupId::new(it)));
    leaders.filter(|it| it.1.is_quiesced()).count() as u64
}

fn submit(
    cluster: &mut Cluster<Service>,
    group: GroupId,
    it: replica::Request<OneOf<directory::Command, u64>>,
) {
    let node = leader(cluster, group).map_or(group.number() as usize % NODES, |it| it.0);
    cluster.deliver(node, Event::Request(1, group, Request { number: 0, ask: Ask::Submit(it) }));
}

impl Load {
    /// All groups are quiesced, and nothing takes time yet.
    fn new() -> Self {
        let mut it = Self {
            cluster: started(NODES, 64 << 20),
            processors: Default::default(),
            cost: 0,
            fixed_costs: &[0],
            ask_at: BTreeMap::new(),
            answered: 0,
            last_reply: Vec::new(),
        };
        it.run(2_000);
        let client = ClientId::new(1);
        let create =
            directory::Command::Create { first: GroupId::new(1), last: GroupId::new(MANY) };
        let command = OneOf::Directory(create);
        let create = replica::Request::Command { client, sequence: 1, command };
        submit(&mut it.cluster, DIRECTORY, replica::Request::Open { client });
        submit(&mut it.cluster, DIRECTORY, create);
        it.run(8_000);
        assert_eq!(quiesced(&it.cluster), MANY);
        it
    }

    fn beside_a_dead_node() -> Self {
        let mut it = Self::new();
        it.cluster.kill(NODES - 1);
        it
    }

    /// Gives each group a client for this time.
    fn load(&mut self, millis: u64) {
        self.ask_at = (1..=MANY).map(|it| (GroupId::new(it), 0)).collect();
        self.run(millis);
        self.ask_at.clear();
    }

    /// Kills the last node that runs. Returns the milliseconds until all groups have leaders, or 20,000 at most.
    fn fail_over(&mut self) -> u64 {
        let last = self.cluster.processes.iter().rposition(Option::is_some).unwrap();
        self.cluster.kill(last);
        let mut millis = 0;
        while millis < 20_000 && !has_all_leaders(&self.cluster) {
            self.run(100);
            millis += 100;
        }
        millis
    }

    fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.cluster.micros += MILLI;
            let now = self.cluster.micros;
            for (group, at) in self.ask_at.iter_mut().filter(|it| *it.1 <= now) {
                *at = now + 1_000 * MILLI;
                let open = replica::Request::Open { client: ClientId::new(now) };
                submit(&mut self.cluster, *group, open);
            }
            (0..NODES).for_each(|node| self.turn(node));
        }
    }

    fn turn(&mut self, node: usize) {
        let cluster = &mut self.cluster;
        let processor = &mut self.processors[node];
        if cluster.processes[node].is_none() || cluster.micros < processor.busy_until {
            return;
        }
        processor.batches.drain(..).for_each(|it| cluster.deliver(it.to, it.event));
        let received: usize = cluster.process(node).events.iter().map(messages).sum();
        let turn = cluster.turn(node);
        if !cluster.process(node).tasks.is_empty() {
            cluster.process(node).write();
        }
        let sent: usize = turn.batches.iter().map(|it| messages(&it.event)).sum();
        processor.batches = turn.batches;
        processor.turns += 1;
        let fixed_cost = self.fixed_costs[processor.turns % self.fixed_costs.len()] * MILLI;
        processor.busy_until = cluster.micros + fixed_cost + self.cost * (received + sent) as u64;
        for (group, frame) in turn.replies {
            if let Some(at) = self.ask_at.get_mut(&group)
                && let Ok(Reply::<u64, u64> { body: ReplyBody::Opened, .. }) =
                    frame::value_of(&frame, Kind::Reply, group)
            {
                *at = processor.busy_until;
                self.answered += 1;
            }
            self.last_reply = frame;
        }
    }
}

#[test]
fn overloaded_nodes_answer_and_quiesce_afterwards() {
    let mut it = Load { cost: 60, ..Load::new() };
    it.load(6_000);
    assert!(it.answered > 5_000, "{}", it.answered);
    let has_recovered = (0..200).any(|_| {
        it.run(100);
        quiesced(&it.cluster) == MANY
    });
    assert!(has_recovered, "{} groups are quiesced", quiesced(&it.cluster));
}

/// The first turn with requests takes several election timeouts, so most groups lose their leaders. Afterwards some groups may
/// stay awake, while their own heartbeats keep a round trip longer than the heartbeat interval.
#[test]
fn all_groups_regain_leaders_on_very_slow_nodes() {
    let mut it = Load { cost: 300, ..Load::new() };
    it.load(6_000);
    assert!(!has_all_leaders(&it.cluster));
    assert!((0..300).any(|_| {
        it.run(100);
        has_all_leaders(&it.cluster)
    }));
}

/// Beside a dead node no group quiesces, so all of them need their heartbeats.
fn expect_leaders_beside_a_dead_node(fixed_costs: &'static [u64]) {
    let mut it = Load { cost: 2, fixed_costs, ..Load::beside_a_dead_node() };
    it.run(3_000);
    it.load(3_000);
    assert!(it.answered > 13_000, "{}", it.answered);
    assert!(has_all_leaders(&it.cluster));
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
    let mut it = Load { cost: 2, fixed_costs, ..Load::beside_a_dead_node() };
    (0..NODES).for_each(|node| it.processors[node].turns = node);
    it.run(3_000);
    it.load(1_000);
    it.run(2_000);
    for _ in 0..20 {
        it.run(100);
        assert!(has_all_leaders(&it.cluster));
    }
}

#[test]
fn groups_quiesce_although_messages_are_cheap_at_times() {
    let mut it = Load::new();
    it.ask_at = (1..=MANY).map(|it| (GroupId::new(it), 0)).collect();
    assert!((1..400).any(|tenth| {
        it.cost = if tenth % 10 == 0 { 10 } else { 200 };
        it.run(100);
        if tenth == 30 {
            it.ask_at.clear();
        }
        tenth > 30 && quiesced(&it.cluster) == MANY
    }));
}

#[test]
fn groups_keep_their_leaders_beside_a_dead_node_although_heartbeats_alone_overload_the_nodes() {
    let mut it = Load { cost: 60, ..Load::beside_a_dead_node() };
    it.load(12_000);
    for _ in 0..10 {
        it.run(500);
        assert!(has_all_leaders(&it.cluster));
    }
}

/// The turn between the pauses leaves timers that are due. After a single pause of the same length, the failover takes 1.4 seconds.
#[test]
fn two_pauses_of_quick_nodes_do_not_delay_a_failover() {
    let mut it = Load { cost: 2, ..Load::new() };
    it.load(300);
    it.cluster.micros += 300 * MILLI;
    it.run(1);
    it.cluster.micros += 2_000 * MILLI;
    it.load(200);
    let millis = it.fail_over();
    assert!(millis <= 3_000, "{millis}");
}

/// The longest timeout returns to the configured one within 5.2 seconds. The followers of a dead leader take no step meanwhile.
#[test]
fn running_election_timers_shrink_after_an_overload() {
    let mut it = Load { cost: 500, ..Load::beside_a_dead_node() };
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
    let mut it = Load { cost: 60, ..Load::beside_a_dead_node() };
    it.load(3_000);
    it.run(9_000);
    let group = GroupId::new(1);
    let request = Request { number: BACKUP, ask: Ask::Status };
    let node = leader(&it.cluster, group).unwrap().0;
    it.cluster.deliver(node, Event::Request(1, group, request));
    it.run(1_000);
    let Reply { body, .. } = frame::value_of(&it.last_reply, Kind::Reply, group).unwrap();
    let backup = Download::default().hear(body).ok().flatten().unwrap();
    assert!(leader(&it.cluster, group).unwrap().1.config().election_timeout.as_millis() > 200);
    assert_eq!(backup.election_timeout_ms, 200);
}
