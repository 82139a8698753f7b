//! Wall clocks that are set while all nodes are down, or while they start.

use quorate::lease::{Command, Name, Response, custody};
use quorate::time::{Span, Wall};
use quorate_host::group::council::{Answered, Asked};
use quorate_host::service::rules::Policy;
use quorate_host::signing;
use quorate_host::wire::frame::Kind as Frame;
use quorate_kit::Kind;
use quorate_kit::Kind::{Cluster, Council, Hybrid, Raft};
use quorate_kit::simulated::peers::{acquire, client, open_and, signed_request};
use quorate_kit::simulated::{Computer, GROUP, World};

/// Twice the duration of a lease, in milliseconds.
pub(crate) const TWO_HOURS: u64 = 7_200_000;
const MINUTE: u64 = 60_000;

/// The same computer, which has booted at this millisecond of the world.
pub(crate) fn booted(world: &World, at: u64, computer: Computer) -> Computer {
    let time = world.now().wall.unwrap().as_micros() - 1_000 * (world.millis() - at);
    computer.state().boot = Some((at + 1, Wall::from_micros(time)));
    computer
}

pub(crate) fn crash_all(world: &mut World) -> Vec<Computer> {
    world.live().into_iter().map(|id| world.kill(id)).collect()
}

pub(crate) fn start_all(world: &mut World, booted_at: u64, computers: &[Computer]) {
    for (id, computer) in (1..).zip(computers) {
        world.start_on(id, booted(world, booted_at, computer.clone()));
    }
}

/// A group that has granted the lease 7 for an hour. Its clocks can be set back by a minute.
fn with_lease(kind: Kind) -> World {
    with_lease_under(kind, Policy::default(), Computer::new)
}

/// A computer whose data folder an older release has begun.
fn upgraded(id: u8) -> Computer {
    let computer = Computer::new(id);
    computer.state().is_upgraded = true;
    computer
}

fn with_lease_under(kind: Kind, rules: Policy, computer: fn(u8) -> Computer) -> World {
    let mut world = World::new(kind);
    world.rules = rules;
    world.set_forward = MINUTE;
    let count = world.plan.founders;
    start_all(&mut world, 0, &Vec::from_iter((1..=count).map(computer)));
    world.pass(3_000);
    if kind == Cluster {
        world.create(1, 1);
    }
    if kind == Hybrid {
        let client = world.client(world.leader());
        client.put(&open_and(GROUP, 7, custody::Command::Lease(acquire(7))).concat());
        world.pass(100);
    } else {
        world.acquire_in(1, 7).unwrap();
    }
    assert!(is_held(&mut world));
    world
}

fn is_held(world: &mut World) -> bool {
    world.pass(5_000);
    world.has_lease_at(world.leader_in(GROUP).expect("the group has a leader"), GROUP, 7)
}

#[test]
fn neither_an_outage_of_all_nodes_nor_a_step_in_it_counts() {
    for kind in [Raft, Cluster, Hybrid] {
        for (outage, step, reboots) in [
            (TWO_HOURS, 0, false),
            (0, TWO_HOURS, false),
            (TWO_HOURS, TWO_HOURS, false),
            (TWO_HOURS, 0, true),
            (0, TWO_HOURS, true),
        ] {
            let mut world = with_lease(kind);
            let computers = crash_all(&mut world);
            world.jump(outage);
            world.set_forward += step;
            let booted_at = if reboots { world.millis() } else { 0 };
            // The first run ends before an election.
            start_all(&mut world, booted_at, &computers);
            world.settle();
            crash_all(&mut world);
            start_all(&mut world, booted_at, &computers);
            assert!(is_held(&mut world), "{kind:?} {outage} {step} {reboots}");
            world.jump(61 * MINUTE);
            assert!(!is_held(&mut world), "{kind:?} {outage} {step} {reboots}");
        }
    }
}

/// The kinds of node that lose their lease if the clocks are set when they have restarted and done this.
fn losers_of_a_step_after(run: fn(&mut World)) -> Vec<Kind> {
    let loses = |kind: &Kind| {
        let mut world = with_lease(*kind);
        let computers = crash_all(&mut world);
        start_all(&mut world, 0, &computers);
        run(&mut world);
        world.set_forward += TWO_HOURS;
        !is_held(&mut world)
    };
    [Raft, Cluster, Hybrid].into_iter().filter(loses).collect()
}

#[test]
fn a_step_while_the_nodes_read_their_logs_ends_no_lease() {
    assert_eq!(losers_of_a_step_after(|_| {}), []);
}

#[test]
fn a_step_before_the_first_election_ends_no_lease() {
    assert_eq!(losers_of_a_step_after(|it| it.pass(10)), []);
}

#[test]
fn a_step_back_before_an_outage_does_not_hide_a_step_forward_in_it() {
    for kind in [Raft, Cluster, Hybrid] {
        let mut world = with_lease(kind);
        world.set_forward -= MINUTE;
        world.pass(1_000);
        let computers = crash_all(&mut world);
        world.set_forward += TWO_HOURS;
        start_all(&mut world, 0, &computers);
        assert!(is_held(&mut world), "{kind:?}");
    }
}

#[test]
fn hybrid_nodes_with_low_rules_remember_a_step_whichever_write_of_their_next_start_fails() {
    for file in ["/clock", "/held-back/"] {
        let mut world = with_lease_under(Hybrid, Policy::Keep, upgraded);
        let computers = crash_all(&mut world);
        world.set_forward += TWO_HOURS;
        start_all(&mut world, 0, &computers);
        computers.iter().for_each(|it| it.state().fails = Some(file));
        world.settle();
        (1..=4).for_each(|id| world.kill(id).state().fails = None);
        start_all(&mut world, 0, &computers);
        assert!(is_held(&mut world), "{file}");
    }
}

#[test]
fn a_hybrid_member_whose_clock_was_set_right_while_it_was_down_counts_for_the_quorum() {
    let mut world = with_lease(Hybrid);
    // Only the clock of node 1 goes back.
    world.set_forward -= 5_000;
    (2..=4).for_each(|id| world[id].clock_ahead = 5_000);
    world.pass(1_000);
    let computer = world.kill(1);
    world.pass(6_000);
    world.set_forward += 5_000;
    (2..=4).for_each(|id| world[id].clock_ahead = 0);
    start_all(&mut world, 0, &[computer]);
    world.pass(3_000);
    world.kill(4);
    world.pass(15_000);
    let client = world.client(world.leader());
    client.put(&open_and(GROUP, 8, custody::Command::Lease(acquire(8))).concat());
    world.pass(15_000);
    let client = world.client(world.leader());
    client.put(&open_and(GROUP, 9, custody::Command::Lease(acquire(9))).concat());
    world.pass(100);
    assert!(world.has_lease(GROUP, 9) && world.has_lease(GROUP, 7));
}

#[test]
fn a_rebooted_node_that_leads_at_once_lets_a_lease_last_what_it_had_left() {
    let mut world = with_lease(Raft);
    let leader = world.leader();
    // The node that reboots wins the election, because it has the longest log and the others are separated.
    let others = [leader % 3 + 1, (leader + 1) % 3 + 1];
    world.cut(leader, others);
    assert!(!world.grants(leader, 8, 8));
    let computer = world.kill(leader);
    world.cuts.clear();
    world.cut(others[0], [others[1]]);
    world.jump(50 * MINUTE);
    world.start_on(leader, booted(&world, world.millis(), computer));
    assert!(is_held(&mut world));
    assert_eq!(world.leader(), leader);
    world.jump(55 * MINUTE);
    assert!(is_held(&mut world));
    world.jump(6 * MINUTE);
    assert!(!is_held(&mut world));
}

/// Three of four founders, so the group cannot raise its rules.
fn without_a_founder(kind: Kind) -> World {
    let mut world = World::new(kind);
    start_all(&mut world, 0, &[1, 2, 3].map(Computer::new));
    world.pass(10_000);
    world
}

/// Whether a council grants the lease 7 for an hour to this holder.
fn council_grants(world: &mut World, holder: &str) -> bool {
    let [scope, holder] = ["7", holder].map(|it| Name::new(it).unwrap());
    let command = Command::Acquire { scope, holder, duration: Span::secs(3_600) };
    let asked = Asked::<_, ()>::Command(command).to_bytes().unwrap();
    let request = signed_request(Council, 11, world.millis(), &asked);
    let ends = [1, 2, 3].map(|it| world.prove_to(it, client(11)));
    ends.iter().for_each(|it| it.put(&request));
    world.pass(10_000);
    let reply: signing::Reply = ends[0].take(Frame::Reply, GROUP);
    let answered = Answered::<Response, ()>::from_bytes(&reply.result).unwrap();
    matches!(answered, Answered::Done(Response::Granted { .. }))
}

#[test]
fn a_new_council_needs_no_raise_to_ignore_a_step() {
    for restarts in [false, true] {
        let mut world = without_a_founder(Council);
        assert!(council_grants(&mut world, "ann"));
        if restarts {
            let computers = crash_all(&mut world);
            start_all(&mut world, 0, &computers);
        }
        world.set_forward += TWO_HOURS;
        world.pass(30_000);
        assert!(!council_grants(&mut world, "bob"), "{restarts}");
        world.jump(61 * MINUTE);
        assert!(council_grants(&mut world, "bob"), "{restarts}");
    }
}

#[test]
fn a_new_hybrid_group_needs_no_raise_to_ignore_a_step_at_a_boot() {
    let mut world = without_a_founder(Hybrid);
    let client = world.client(world.leader());
    client.put(&open_and(GROUP, 7, custody::Command::Lease(acquire(7))).concat());
    assert!(is_held(&mut world));
    let computers = crash_all(&mut world);
    world.set_forward += TWO_HOURS;
    let booted_at = world.millis();
    start_all(&mut world, booted_at, &computers);
    assert!(is_held(&mut world));
    world.jump(61 * MINUTE);
    assert!(!is_held(&mut world));
}
