//! Requests have waited in the line of a node, whose timers follow that wait. The round trips are short.

use super::slow::SlowCluster;
use quorate::id::Term;
use quorate::raft::Raft;
use quorate_host::service::data::Query;
use quorate_host::service::either::Extended;
use quorate_host::service::lease;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Ask, Request};
use quorate_kit::simulated::hybrid_cluster::{baton, group};

const GROUPS: u64 = 100;
const ALL: [u8; 5] = [1, 2, 3, 4, 5];

fn cluster() -> SlowCluster {
    SlowCluster::new(GROUPS, 20)
}

/// These nodes get a read for each group, which is more than begin in a turn. Then no node runs for 125 ms.
fn keep_in_line(it: &mut SlowCluster, nodes: &[u8]) {
    let clients = Vec::from_iter(nodes.iter().map(|id| it.world.client(*id)));
    for client in &clients {
        for number in 1..=GROUPS {
            let query = Extended::<lease::Query, _>::Second(Query::One { name: baton() });
            let request = Request::<(), _> { number, ask: Ask::Query(query) };
            client.send(Kind::Request, group(number), &request);
        }
    }
    it.run(0, 1);
    it.world.jump(125);
}

fn members_on(it: &SlowCluster, id: u8) -> impl Iterator<Item = &Raft> {
    (1..=GROUPS).filter_map(move |number| it.world.raft(id, group(number)))
}

fn terms(it: &SlowCluster) -> Vec<Term> {
    members_on(it, 1).map(Raft::term).collect()
}

/// The nodes on which a member that is awake has an election timeout of more than a second.
fn patient_nodes(it: &SlowCluster) -> Vec<u8> {
    let is_patient =
        |it: &Raft| !it.is_quiesced() && it.config().election_timeout.as_millis() > 1_000;
    ALL.into_iter().filter(|id| members_on(it, *id).any(is_patient)).collect()
}

/// Each group gets a command every 100 ms, five times. Returns the bytes for each command.
fn bytes_of_rare_commands(it: &mut SlowCluster) -> u64 {
    let before = it.world.traffic();
    let done: u64 = (0..5).map(|_| it.run(GROUPS, 1).done + it.run(0, 99).done).sum();
    assert_eq!(done, 5 * GROUPS);
    (it.world.traffic() - before) as u64 / done
}

#[test]
fn groups_send_less_between_their_commands_after_a_wait_in_line() {
    let it = &mut cluster();
    it.run(GROUPS, 400);
    it.run(0, 100);
    let usual = bytes_of_rare_commands(it);
    it.run(0, 500);
    keep_in_line(it, &ALL);
    it.run(GROUPS, 400);
    it.run(0, 100);
    let bytes = bytes_of_rare_commands(it);
    assert!(bytes < usual * 9 / 10, "{bytes} bytes, and usually {usual}");
}

#[test]
fn a_line_on_any_nodes_causes_no_election_and_the_timers_return() {
    let it = &mut cluster();
    let before = terms(it);
    for nodes in [&ALL[..], &ALL[..1], &ALL[1..]] {
        keep_in_line(it, nodes);
        assert_eq!(it.run(GROUPS, 800).failed, 0);
        assert_eq!(patient_nodes(it), nodes);
        // The load ends at once. Bursts follow, so that some pauses begin just before the timers return.
        for _ in 0..8 {
            assert_eq!(it.run(0, 470).failed + it.run(GROUPS, 30).failed, 0);
        }
        let is_usual = |it: &Raft| it.config().election_timeout.as_millis() == 150;
        assert_eq!(it.count(|it| !it.is_quiesced() && !is_usual(it)), 0, "{nodes:?}");
        it.run(0, 500);
        assert_eq!(it.count(|it| !it.is_quiesced()), 0, "{nodes:?}");
        assert!(terms(it) == before, "an election after a line on {nodes:?}");
    }
}

/// Node 5 dies under load, a second after a wait in all lines. It may start again after so many milliseconds. Returns the milliseconds until
/// half of the groups that it has led have a leader, and until all have one.
fn failover(returns_after: Option<u64>) -> [u64; 2] {
    let it = &mut cluster();
    keep_in_line(it, &ALL);
    it.run(GROUPS, 1_000);
    let orphans = members_on(it, 5).filter(|it| it.leads()).count() as u64;
    it.world.kill(5);
    it.running = 4;
    let mut half = None;
    for millis in (10..5_000).step_by(10) {
        if returns_after == Some(millis) {
            it.world.start(5);
            it.reconnect(5);
            it.running = 5;
        }
        it.run(GROUPS, 10);
        let leaderless = GROUPS - it.count(Raft::leads);
        half = half.or((leaderless <= orphans / 2).then_some(millis));
        if let (0, Some(half)) = (leaderless, half) {
            return [half, millis];
        }
    }
    panic!("some groups have no leader");
}

/// The wait in line has made the election timeout 1,850 ms.
#[test]
fn followers_do_not_wait_for_the_line_of_a_dead_node() {
    let [_, all] = failover(None);
    assert!(all < 1_500, "{all} ms");
}

/// The followers have counted the node as silent by then.
#[test]
fn followers_do_not_wait_for_the_line_of_a_node_that_has_restarted() {
    let [usual, _] = failover(None);
    let [half, _] = failover(Some(380));
    assert!(half < usual + 50, "{half} ms, and {usual} ms if the node stays down");
}
