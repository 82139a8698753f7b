//! What a leader says about its followers and its commands, a follower about its clock, and a member without a quorum about the age of its state.

use crate::leases::list;
use quorate::id::ClientId;
use quorate::lease::Table;
use quorate::replica;
use quorate::time::Span;
use quorate_host::service::lease::table;
use quorate_host::wire::degraded::{accepting, age_in};
use quorate_host::wire::diagnostics;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody};
use quorate_kit::drivers::{Node, Raft, STEP, at, request};
use quorate_kit::{Kind, Plan};
use std::collections::BTreeMap;

fn three() -> Raft<Table> {
    let open = |config: &_| Node::open(config, table(), at(1)).expect("a new folder");
    Raft::start(&Plan::of(Kind::Raft), open)
}

/// Opens a session for a client, which is a command.
fn submit(node: &mut Node<Table>, client: u64) {
    let ask = Ask::Submit(replica::Request::Open { client: ClientId::new(client) });
    node.take(vec![request(1, ask)]);
}

fn figures_of(node: &mut Node<Table>) -> BTreeMap<String, u64> {
    node.take(vec![request(diagnostics::FIGURES, Ask::Status)]);
    let Some(Reply { body: ReplyBody::Busy(text), .. }) = node.effects.replies.pop() else {
        panic!("it has figures")
    };
    let read = |line: &str| {
        let (name, value) = line.split_once(' ').expect("a name and a value");
        (name.to_owned(), value.parse().expect("a number"))
    };
    text.lines().map(read).collect()
}

/// Sets the civil clock of a node, so that it is so many microseconds ahead.
fn set_ahead(node: &mut Node<Table>, micros: u64) {
    node.now.wall = at(node.now.mono.as_micros() + micros).wall;
}

#[test]
fn a_leader_says_how_long_commands_wait_and_which_member_is_behind() {
    let mut group = three();
    let leader = group.leader();
    let late = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let of = |what: &str, who: usize| format!("{what}_node_{}", who + 1);
    let before = figures_of(&mut group.nodes[leader]);
    assert_eq!((before["commit_us_count"], before[&of("lag", late)]), (0, 0), "{before:?}");

    group.cut_off = Some(late);
    for client in 1..=5 {
        submit(&mut group.nodes[leader], client);
        group.pass(10);
    }
    let figures = figures_of(&mut group.nodes[leader]);
    assert_eq!((figures[&of("lag", late)], figures[&of("lag", other)]), (5, 0), "{figures:?}");
    let silent = |who| figures[&of("silent_ms", who)];
    assert!((500..700).contains(&silent(late)) && silent(other) < 200, "{figures:?}");
    assert_eq!(figures["commit_us_count"], 5, "{figures:?}");
    let mean = figures["commit_us_sum"] / 5;
    let step = STEP.as_micros();
    assert!((step..=5 * step).contains(&mean), "{figures:?}");
    assert_eq!((figures["commit_us_le_5000"], figures["commit_us_le_100000"]), (0, 5));

    let follower = figures_of(&mut group.nodes[other]);
    assert!(!follower.keys().any(|name| name.contains("_node_")), "{follower:?}");
}

#[test]
fn a_follower_says_how_far_its_clock_differs_from_the_groups_time() {
    let mut group = three();
    let leader = group.leader();
    let follower = (leader + 1) % 3;
    let mut clocks = |ahead: [u64; 2]| {
        // The leader forgets the wall clocks that it has heard, so that no two count as wrong at once.
        [leader, follower].into_iter().for_each(|at| set_ahead(&mut group.nodes[at], 0));
        group.pass(2_000);
        set_ahead(&mut group.nodes[leader], ahead[0]);
        set_ahead(&mut group.nodes[follower], ahead[1]);
        submit(&mut group.nodes[leader], 1);
        group.pass(10);
        let figures = figures_of(&mut group.nodes[follower]);
        [figures["clock_ahead_ms"], figures["clock_behind_ms"]]
    };
    let [ahead, behind] = clocks([0, 0]);
    assert!(ahead <= 20 && behind == 0, "{ahead} {behind}");
    let [ahead, behind] = clocks([0, 3_000_000]);
    assert!((2_700..=3_020).contains(&ahead) && behind == 0, "{ahead} {behind}");
    let [ahead, behind] = clocks([3_000_000, 0]);
    assert!(ahead <= 20 && behind <= 250, "the leader's clock moves no time: {ahead} {behind}");
}

#[test]
fn the_age_of_a_state_is_not_understated_also_if_old_messages_arrive_late() {
    for (is_leader, seconds) in [(true, 0), (false, 0), (false, 10)] {
        let mut group = three();
        let leader = group.leader();
        group.pass(1_000);
        let who = if is_leader { leader } else { (leader + 1) % 3 };
        let cut_at = group.nodes[who].now.mono;
        if seconds > 0 {
            // The member's process stands still, and then reads what its leader had sent before.
            submit(&mut group.nodes[leader], 7);
            group.wait(Span::secs(seconds));
            let sent = group.nodes[leader].effects.sent.clone();
            let (_, frame) = sent.iter().find(|it| it.0.position() == who).expect("an append");
            group.deliver(leader, who, frame);
        }
        group.cut_off = Some(who);
        group.pass(300);
        let node = &mut group.nodes[who];
        node.take(vec![request(accepting(1), list())]);
        let reply = node.effects.replies.pop().expect("it answers at once");
        let age = age_in(reply.number).expect("an old answer").as_micros();
        let least = node.now.mono.since(cut_at).as_micros();
        assert!((least..least + 500_000).contains(&age), "{age}, at least {least}");
    }
}
