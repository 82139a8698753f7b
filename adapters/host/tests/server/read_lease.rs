//! Reads by the leader's lease. No time passes while members exchange messages, so the figures tell how a read was answered.

use crate::files::{self, hybrid_file};
use quorate::id::NodeId;
use quorate::lease::Name;
use quorate_host::client::admin;
use quorate_host::config::{GroupSetup, ServerConfig, hybrid};
use quorate_host::service::lease::{Answer, Query};
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_host::wire::read_lease::marked;
use quorate_kit::Kind::{Council, Hybrid, Raft};
use quorate_kit::simulated::{
    Computer, Elsewhere, End, GROUP, Launch, Parts as _, World, config_of,
};
use quorate_kit::{Plan, keys};
use std::time::Duration;

type Body = ReplyBody<(), Answer>;
/// The election timeout of a node in milliseconds, and its drift.
type Own = (u64, Option<u32>);

/// A lease lasts for 900 ms, and the leader sends a heartbeat every 200 ms.
const ON: Own = (1_000, Some(100_000));
const OFF: Own = (1_000, None);

fn plan(own: Own) -> Plan {
    let (timeout, drift) = own;
    Plan::of(Raft).with(move |group| {
        let group = group.election_timeout(Duration::from_millis(timeout));
        drift.into_iter().fold(group, GroupSetup::read_lease_drift_ppm)
    })
}

fn restart(world: &mut World, id: u8, own: Own) {
    world.kill(id);
    world.start_with(id, config_of(plan(own), id));
}

/// Why node 1 does not start on this computer with a drift that no configuration has checked.
fn refusal_of_drift(plan: impl Into<Plan>, computer: Computer) -> String {
    let world = World::new(plan);
    let mut launch = Launch { computer, ..world.launch(1) };
    launch.config.settings().read_lease_drift_ppm = ON.1;
    world.open(launch).unwrap_err().to_string()
}

/// Three nodes, their leader, and the two followers.
fn three(own: Own) -> (World, u8, [u8; 2]) {
    let mut world = World::of(plan(own), 1..=3, Elsewhere::Refuses);
    world.pass(8_000);
    let leader = world.leader();
    (world, leader, [leader % 3 + 1, (leader + 1) % 3 + 1])
}

/// Asks whether the lease with the number 7 is held.
fn send(end: &End, number: u64) {
    let ask = Ask::<(), _>::Query(Query::One { scope: Name::new("7").unwrap() });
    end.send(Kind::Request, GROUP, &Request { number, ask });
}

fn reply(end: &End) -> Option<Body> {
    let frame = end.frame()?;
    let reply: Reply<_, _> =
        quorate_host::wire::frame::value_of(&frame, Kind::Reply, GROUP).unwrap();
    Some(reply.body)
}

/// The reply to a read by lease, if it comes without any time passing.
fn read(world: &mut World, id: u8) -> Option<Body> {
    let end = world.client(id);
    send(&end, marked(1));
    world.settle();
    reply(&end)
}

/// Whether the node answers a read by its lease.
fn uses_lease(world: &mut World, id: u8) -> bool {
    let end = world.client(id);
    let (before, body) = (world.figure(&end, "reads_by_lease"), read(world, id));
    let has = world.figure(&end, "reads_by_lease") > before;
    assert!(!has || matches!(body, Some(ReplyBody::Answer(_))), "{body:?}");
    has
}

fn leads(world: &World, id: u8) -> bool {
    world[id].server.raft().unwrap().leads()
}

#[track_caller]
fn refusal(body: Option<Body>) -> String {
    let Some(ReplyBody::Rejected(why)) = body else { panic!("{body:?}") };
    why
}

/// Lets time pass until one of the others leads. From then on the old leader must not answer. Returns for how many milliseconds it did.
fn outlive(world: &mut World, old: u8, others: [u8; 2]) -> u64 {
    let (began, mut last) = (world.millis(), 0);
    for _ in 0..2_000 {
        let is_replaced = others.iter().any(|it| leads(world, *it));
        if matches!(read(world, old), Some(ReplyBody::Answer(_))) {
            last = world.millis() - began;
            assert!(!is_replaced, "the old leader answers after {last} ms");
        } else if is_replaced {
            return last;
        }
        world.pass(10);
    }
    panic!("no other node leads");
}

#[test]
fn only_a_read_that_asks_for_it_is_answered_by_the_lease() {
    let (mut world, leader, followers) = three(ON);
    assert!(world.grants(leader, 7, 1));
    world.cut(leader, followers);
    assert!(matches!(read(&mut world, leader), Some(ReplyBody::Answer(Answer::Lease(Some(_))))));
    let end = world.client(leader);
    send(&end, 1);
    world.pass(500);
    assert!(reply(&end).is_none(), "a linearizable read trusts no clock");
}

#[test]
fn a_follower_names_the_leader_and_a_leader_without_the_setting_says_what_to_set() {
    let (mut world, leader, [follower, _]) = three(OFF);
    let body = read(&mut world, follower);
    let is_leader = |node: NodeId| node.number() == u64::from(leader);
    assert!(matches!(body, Some(ReplyBody::NotLeader { leader: Some((it, _)) }) if is_leader(it)));
    assert!(
        refusal(read(&mut world, leader)).contains("set `read_lease_drift_ppm` on all members")
    );
}

#[test]
fn a_leader_that_is_cut_off_answers_until_its_lease_ends_and_never_beside_another() {
    let (mut world, leader, followers) = three(ON);
    world.cut(leader, followers);
    let answered = outlive(&mut world, leader, followers);
    assert!((690..900).contains(&answered), "{answered} ms");
}

#[test]
fn a_leader_that_stood_still_does_not_answer_from_its_old_state() {
    let (mut world, old, followers) = three(ON);
    let end = world.client(old);
    world.cut(old, followers);
    world.suspended = Some(old);
    world.pass(5_000);
    let new = followers.into_iter().find(|it| leads(&world, *it)).unwrap();
    assert!(world.grants(new, 7, 1) && leads(&world, old));
    send(&end, marked(1));
    world.suspended = None;
    world.pass(3_000);
    assert!(matches!(reply(&end), Some(ReplyBody::NotLeader { .. })));
}

#[test]
fn a_leader_whose_lease_has_ended_asks_a_quorum() {
    let (mut world, leader, _) = three((1_000, Some(500_000)));
    let end = world.client(leader);
    world.jump(500);
    send(&end, marked(1));
    world.settle();
    assert!(matches!(reply(&end), Some(ReplyBody::Answer(_))));
    assert_eq!(world.figure(&end, "reads_without_lease"), 1);
    assert!(uses_lease(&mut world, leader));
}

#[test]
fn a_leader_does_not_answer_while_its_disk_lacks_a_committed_entry() {
    let (mut world, leader, _) = three(ON);
    world[leader].holds = |it| it.contains("/log/");
    assert!(!world.grants(leader, 7, 1));
    let raft = world[leader].server.raft().unwrap();
    assert!(raft.commit() > raft.durable());
    let end = world.client(leader);
    send(&end, marked(1));
    world.settle();
    assert!(reply(&end).is_none());
    world[leader].release();
    world.settle();
    assert!(matches!(reply(&end), Some(ReplyBody::Answer(Answer::Lease(Some(_))))));
}

#[test]
fn a_member_whose_promise_does_not_suffice_is_named_and_no_lease_is_used_while_it_runs() {
    for (own, lack) in [
        (OFF, "has no `read_lease_drift_ppm`"),
        ((999, ON.1), "has a shorter `election_timeout_ms`"),
        ((1_000, Some(100_001)), "has a higher `read_lease_drift_ppm`"),
    ] {
        let (mut world, leader, [odd, _]) = three(ON);
        restart(&mut world, odd, own);
        world.pass(5_000);
        assert!(!uses_lease(&mut world, leader));
        assert!(matches!(read(&mut world, leader), Some(ReplyBody::Answer(_))));
        assert_eq!(world[leader].said(&format!("because node {odd} {lack}")), 1);
        world.kill(odd);
        world.pass(700);
        assert!(!uses_lease(&mut world, leader), "the lease may rest on its last message");
        world.pass(300);
        assert!(uses_lease(&mut world, leader));
        world.start(odd);
        world.pass(5_000);
        assert!(uses_lease(&mut world, leader));
    }
}

#[test]
fn a_member_that_ignores_the_question_as_older_programs_do_gives_no_lease() {
    let (mut world, leader, [old, _]) = three(ON);
    world.loses = Some((old, b"read lease"));
    restart(&mut world, old, ON);
    world.pass(20_000);
    assert!(!uses_lease(&mut world, leader));
    assert!(matches!(read(&mut world, leader), Some(ReplyBody::Answer(_))));
    assert_eq!(world[leader].said(&format!("node {old} does not say what it promises")), 1);
}

#[test]
fn followers_that_restart_inside_a_lease_keep_their_promise_whatever_their_new_settings() {
    for owns in [&[ON][..], &[(20, ON.1)], &[(20, None)], &[OFF, (20, None)], &[(20, ON.1); 2]] {
        let (mut world, leader, followers) = three(ON);
        world.cut(leader, followers);
        for own in owns {
            followers.into_iter().for_each(|id| restart(&mut world, id, *own));
            world.pass(10);
        }
        assert!(outlive(&mut world, leader, followers) > 600, "{owns:?}");
    }
}

#[test]
fn a_shorter_timeout_delays_elections_after_one_start_only() {
    let (mut world, _, _) = three(ON);
    for has_leader in [false, true] {
        (1..=3).for_each(|id| restart(&mut world, id, (50, ON.1)));
        world.pass(999);
        assert_eq!((1..=3).any(|id| leads(&world, id)), has_leader);
        world.pass(1_000);
        let leader = world.leader();
        assert!(uses_lease(&mut world, leader));
    }
}

#[test]
fn a_node_says_nothing_until_it_has_stored_its_promise() {
    let mut world = World::of(plan(ON), [1], Elsewhere::Refuses);
    world[1].holds = |it| it.contains("/promised/");
    world.pass(1_000);
    assert!(world.attempts.is_empty());
    world[1].release();
    world.settle();
    assert!(!world.attempts.is_empty());
}

#[test]
fn a_leader_that_has_asked_another_to_campaign_uses_no_lease() {
    let (mut world, old, followers) = three(ON);
    let end = world.client(old);
    end.send(Kind::Request, GROUP, &Request::<(), ()> { number: 1, ask: Ask::Members });
    world.settle();
    let members = admin::members_in(end.take::<Reply<(), ()>>(Kind::Reply, GROUP).body).unwrap();
    let successor = NodeId::new(followers[0].into());
    let transfer = admin::transfer(&[], &members, successor, Duration::from_secs(1)).unwrap();
    // The old leader does not learn of the election.
    followers.into_iter().for_each(|id| world.cut_one_way(id, old));
    assert!(uses_lease(&mut world, old));
    end.put(&transfer.frame(GROUP, Ask::Status).unwrap());
    world.settle();
    assert!(leads(&world, old) && leads(&world, followers[0]));
    assert!(read(&mut world, old).is_none());
    world.pass(2_000);
    assert!(uses_lease(&mut world, followers[0]));
}

#[test]
fn the_lease_follows_a_change_of_members() {
    let (mut world, leader, [gone, stays]) = three(ON);
    let (end, node) = (world.client(leader), NodeId::new(gone.into()));
    end.send(Kind::Request, GROUP, &Request::<(), ()> { number: 1, ask: Ask::Leave { node } });
    // Only the node that leaves answers. It is no voter any more, so its answers renew no lease.
    world.suspended = Some(stays);
    world.pass(200);
    assert_eq!(world[leader].server.raft().unwrap().configuration().voters().len(), 2);
    assert!(uses_lease(&mut world, leader));
    world.pass(900);
    assert!(!uses_lease(&mut world, leader));
    world.suspended = None;
    world.pass(8_000);
    let leader = world.leader();
    assert!(uses_lease(&mut world, leader));
}

#[test]
fn other_kinds_of_node_refuse_the_setting() {
    for kind in [Hybrid, Council] {
        let error = refusal_of_drift(kind, Computer::new(1));
        assert!(error.contains("remove `read_lease_drift_ppm`"), "{error}");
    }
    let file = hybrid_file(1, 4).replace("tolerates", "read_lease_drift_ppm = 1000\ntolerates");
    let error = hybrid::Config::parse("node.toml", &file, files::folder()).unwrap_err();
    assert!(
        error.what.contains("remove `read_lease_drift_ppm`") && error.line == Some(6),
        "{error}"
    );
    let group = GroupSetup::new().read_lease_drift_ppm(1_000);
    let many = group.clone().member(1, "host:1").many_groups();
    assert!(many.node(1, "many").build().is_err());
    let signing = (1..=4).fold(group, |it, id| {
        it.signing_member(id.into(), format!("a:{id}"), format!("b:{id}"), keys(id).public())
    });
    assert!(signing.node(1, "signing").build().unwrap_err().0.contains("a liar keeps no promise"));
}

#[test]
fn a_file_and_a_setup_give_the_setting_and_refuse_a_drift_out_of_range() {
    let folder = tempfile::tempdir().unwrap();
    let both = |drift: u32| {
        let (path, key) = (folder.path().join("node.toml"), "read_lease_drift_ppm");
        let node = "[node]\nid = 1\nlisten = 'host:1'\ndata = 'data'";
        std::fs::write(&path, format!("{node}\n[consensus_group]\n{key} = {drift}\n")).unwrap();
        let setup = GroupSetup::new().member(1, "host:1").read_lease_drift_ppm(drift);
        [ServerConfig::load(&path), setup.node(1, folder.path()).build()]
    };
    for config in both(500_000) {
        let Ok(ServerConfig::Raft(_, settings)) = config else { panic!("{config:?}") };
        assert_eq!(settings.read_lease_drift_ppm, Some(500_000));
    }
    for config in both(0).into_iter().chain(both(500_001)) {
        assert!(config.unwrap_err().0.contains("give one from 1 to 500000"));
    }
}

#[test]
fn a_node_whose_clock_stops_during_suspension_refuses_the_setting() {
    let computer = Computer::new(1);
    computer.state().counts_sleep = false;
    let error = refusal_of_drift(Raft.founders(1), computer);
    assert!(error.contains("while the computer is suspended"), "{error}");
}

/// The only voter needs no message to elect itself, so it cannot abstain.
#[test]
fn a_leader_that_has_removed_itself_does_not_answer_beside_the_last_voter() {
    let (mut world, old, [gone, last]) = three(ON);
    let end = world.client(old);
    let leave = |id: u8| {
        let ask = Ask::Leave { node: NodeId::new(id.into()) };
        end.send(Kind::Request, GROUP, &Request::<(), ()> { number: 1, ask });
    };
    let run_until = |world: &mut World, is_done: &dyn Fn(&World) -> bool| {
        for id in [old, last].into_iter().cycle().take(40_000) {
            world.turn(id);
            if is_done(world) {
                return;
            }
            world.jump(u64::from(id == old));
        }
        panic!("{:#?}", world[old].log);
    };
    leave(gone);
    world.pass(5_000);
    leave(old);
    world.settle();
    // The transfer of leadership fails, because the successor lacks an entry.
    world[last].holds = |it| it.contains("/log/");
    assert!(!world.grants(old, 7, 1));
    run_until(&mut world, &|it| it[old].server.raft().unwrap().is_transferring());
    run_until(&mut world, &|it| !it[old].server.raft().unwrap().is_transferring());
    world[last].release();
    run_until(&mut world, &|it| {
        let raft = it[last].server.raft().unwrap();
        raft.configuration().electorate().len() == 1
    });
    world.cut(old, [last]);
    world.settle();
    restart(&mut world, last, (20, None));
    assert!(leads(&world, old));
    outlive(&mut world, old, [last; 2]);
}
