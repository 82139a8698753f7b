//! A member of a single group whose copy lacks entries, although all members that it knows accept it.

use quorate::id::{Incarnation, NodeId};
use quorate_host::client::admin::Next;
use quorate_host::client::join::Joining;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::introduction::FirstFrame;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request, Welcome};
use quorate_kit::Kind::Raft;
use quorate_kit::simulated::peers::open_and_acquire;
use quorate_kit::simulated::{
    Computer, Elsewhere, FOLDER, GROUP, Parts as _, Watched, World, port,
};
use quorate_kit::{Kind, Plan};
use std::time::Duration;

const KIND: Kind = Raft;
const ACCEPTED: &str = "is used because every other member has accepted it";

/// The two other founders.
fn beside(id: u8) -> [u8; 2] {
    [id % 3 + 1, (id + 1) % 3 + 1]
}

/// Whether one of these nodes grants lease 7 to another holder.
fn grants_again(world: &mut World, ids: &[u8]) -> bool {
    ids.iter().any(|id| world.grants(*id, 7, world.millis()))
}

/// Checks that the group works, and has lease 7.
#[track_caller]
fn has_kept_the_lease(world: &mut World) {
    world.pass(3_000);
    assert!(world.has_lease(GROUP, 7));
}

/// The leader has crashed after it has granted lease 7 with one follower. No member writes down the last entries of a leader.
/// Returns the former leader, the follower with the lease, the other one, and a copy of the leader without the lease.
fn after_a_grant() -> (World, [u8; 3], Computer) {
    let mut world = World::running(KIND);
    let copied = world.leader();
    let ([keeper, behind], copy) = (beside(copied), world[copied].computer.copy());
    world.cut(behind, [copied, keeper]);
    assert!(world.grants(copied, 7, 1));
    world.kill(copied);
    world.cuts.clear();
    world.cut(behind, [keeper]);
    world.pass(1_000);
    (world, [copied, keeper, behind], copy)
}

#[test]
fn a_copy_elects_no_leader_that_lacks_a_lease() {
    let (mut world, [copied, keeper, behind], copy) = after_a_grant();
    world.cut_one_way(keeper, copied);
    world.start_on(copied, copy);
    world.pass(3_000);
    assert!(!grants_again(&mut world, &[copied, behind]));
    world.cuts.clear();
    has_kept_the_lease(&mut world);
    assert_eq!(world[copied].said(ACCEPTED), 1);
}

#[test]
fn a_copy_elects_no_leader_that_lacks_a_lease_after_a_proxy_has_hung_up_for_a_member() {
    // The member returns after so many connections were closed.
    for closed in 1..=6 {
        let (mut world, [copied, keeper, behind], copy) = after_a_grant();
        let computer = world.kill(keeper);
        world.cut_one_way(keeper, copied);
        world.elsewhere = Elsewhere::Answers;
        world.start_on(copied, copy);
        for _ in 0..closed {
            world.pass(50);
            world.dialed.clear();
        }
        world.start_on(keeper, computer);
        world.pass(3_000);
        assert!(!grants_again(&mut world, &[copied, behind]), "{closed}");
        world.cuts.clear();
        has_kept_the_lease(&mut world);
    }
}

#[test]
fn a_copy_is_accepted_by_a_member_that_understands_only_the_old_hello() {
    let mut world = World::running(Raft.founders(2));
    let (original, old_hello) = crate::links::stop_second(&mut world);
    world.kill(1);
    world.start_on(2, original.copy());
    let mut open = Vec::new();
    for _ in 0..100 {
        world.pass(10);
        // Such a member connects too.
        open.push(world.say(port(2), &old_hello));
        for (_, end) in std::mem::take(&mut world.dialed) {
            let first = frame::value_of(&end.frame().unwrap(), Frame::Hello, GROUP).unwrap();
            if matches!(first, FirstFrame::Member { .. } | FirstFrame::Client) {
                end.send(Frame::Hello, GROUP, &Welcome::Here { node: NodeId::new(1) });
                open.push(end);
            }
        }
    }
    assert_eq!(world[2].said(ACCEPTED), 1);
}

#[test]
fn a_folder_stays_a_copy_until_the_entries_that_it_lacked_are_on_its_disk() {
    let (mut world, [copied, keeper, behind], copy) = after_a_grant();
    world.cut_one_way(behind, copied);
    world.start_on(copied, copy);
    // The disk hangs from the moment at which the vote of the copy has elected a leader.
    let term = world[copied].server.raft().unwrap().term();
    while world[copied].server.raft().unwrap().term() == term {
        assert!(world.millis() < 10_000);
        world.jump(1);
        for id in [copied, keeper, behind].repeat(20) {
            if world[keeper].server.raft().unwrap().leads() {
                world[copied].computer.state().fails = Some("/log/");
                world[copied].holds = |it| it.contains("/log/");
            }
            world.turn(id);
        }
    }
    world.pass(100);
    assert!(!world[copied].held.is_empty());
    let [copy, computer] = [copied, keeper].map(|id| world.kill(id));
    copy.state().fails = None;
    world.cuts.clear();
    world.start_on(copied, copy);
    world.pass(3_000);
    assert!(!grants_again(&mut world, &[copied, behind]));
    world.start_on(keeper, computer);
    has_kept_the_lease(&mut world);
}

#[test]
fn a_copy_follows_no_leader_of_a_term_that_is_over() {
    let mut world = World::running(KIND);
    let former = world.leader();
    // The leader is suspended before it reads the acknowledgements of an entry. So it leads again for a moment when it goes on.
    let client = world.client(former);
    client.put(&open_and_acquire(1)[0]);
    while world.turn(former) {}
    let written = world[former].server.raft().unwrap().log().last().index;
    world.suspended = Some(former);
    world.settle();
    world.cut(former, beside(former));
    let copies = beside(former).map(|id| (id, world[id].computer.copy()));
    world.pass(1_000);
    let leads = |id| world[id].server.raft().unwrap().leads();
    let (copied, copy) = copies.into_iter().find(|it| leads(it.0)).unwrap();
    assert!(world.grants(copied, 7, 2));
    world.kill(copied);
    world.cuts.retain(|it| it.0 != copied && it.1 != copied);
    world.suspended = None;
    world.start_on(copied, copy);
    for _ in 0..30 {
        assert!(!grants_again(&mut world, &[former]));
    }
    assert!(world[former].server.raft().unwrap().commit() <= written);
    world.cuts.clear();
    has_kept_the_lease(&mut world);
}

/// Three founders of a group that is to have so many voters.
fn with_voters(voters: usize) -> Plan {
    Plan::of(KIND).with(move |it| it.replication_factor(voters))
}

fn ask_leader(world: &mut World, ask: Ask<(), ()>) -> ReplyBody<(), ()> {
    let client = world.client(world.leader());
    client.send(Frame::Request, GROUP, &Request { number: 1, ask });
    world.pass(500);
    client.take::<Reply<(), ()>>(Frame::Reply, GROUP).body
}

fn join(world: &mut World, id: u8) {
    join_on(world, id, Computer::new(id), None);
}

fn join_on(world: &mut World, id: u8, computer: Computer, lost: Option<Incarnation>) {
    let mut joining = joining(world, id, &computer);
    lost.into_iter().for_each(|it| joining.replace(it).unwrap());
    let mut request = joining.request(&["leader".to_owned()], Duration::from_secs(5));
    let Next::Ask { ask, .. } = request.next(Duration::ZERO) else { panic!("it asks nothing") };
    joining.settle(ask_leader(world, ask)).unwrap();
    world.start_on(id, computer);
    world.pass(2_000);
}

fn remove(world: &mut World, id: u8) {
    ask_leader(world, Ask::Leave { node: NodeId::new(id.into()) });
    world.pass(2_000);
}

#[test]
fn a_copy_from_before_two_members_joined_elects_no_leader_that_lacks_their_lease() {
    let mut world = World::running(with_voters(5));
    let copied = world.leader();
    let (behind, copy) = (beside(copied), world[copied].computer.copy());
    [4, 5].into_iter().for_each(|id| join(&mut world, id));
    behind.into_iter().for_each(|id| world.cut(id, [copied, 4, 5]));
    assert!(world.grants(copied, 7, 1));
    let [_, fourth, fifth] = [copied, 4, 5].map(|id| world.kill(id));
    world.cuts.clear();
    world.start_on(copied, copy);
    world.pass(3_000);
    assert!(!grants_again(&mut world, &[1, 2, 3]));
    world.start_on(4, fourth);
    world.start_on(5, fifth);
    has_kept_the_lease(&mut world);
    assert_eq!(world[copied].said(ACCEPTED), 1, "{:#?}", world[copied].log);
}

#[test]
fn a_copy_from_before_a_member_took_the_place_of_another_elects_no_leader_that_lacks_its_lease() {
    let mut world = World::running(with_voters(3));
    let copied = world.leader();
    let ([behind, removed], copy) = (beside(copied), world[copied].computer.copy());
    // This member goes on running, and never learns of its removal.
    world.cut(removed, 1..=4);
    join(&mut world, 4);
    remove(&mut world, removed);
    world.cut(behind, [copied, 4]);
    assert!(world.grants(copied, 7, 1));
    let [_, fourth] = [copied, 4].map(|id| world.kill(id));
    world.cuts.clear();
    world.start_on(copied, copy);
    world.pass(3_000);
    assert!(!grants_again(&mut world, &[copied, behind]));
    world.start_on(4, fourth);
    has_kept_the_lease(&mut world);
}

#[test]
fn a_copy_does_not_wait_for_a_member_that_left_before_it_was_made() {
    let mut world = World::running(with_voters(3));
    let [copied, removed] = beside(world.leader());
    join(&mut world, 4);
    remove(&mut world, removed);
    world.kill(removed);
    let copy = world.kill(copied).copy();
    world.start_on(copied, copy);
    world.pass(3_000);
    assert_eq!(world[copied].said(ACCEPTED), 1, "{:#?}", world[copied].log);
}

/// A follower has acknowledged lease 7, and returns with a snapshot of its volume from before the first entry. The leader has refused it.
fn after_refusing_a_blank_snapshot() -> (World, [u8; 3]) {
    let mut world = World::of(KIND, 1..=3, Elsewhere::Refuses);
    let mut snapshots = Vec::from([1, 2, 3].map(|id| world[id].computer.volume_snapshot()));
    world.pass(3_000);
    let keeper = world.leader();
    let [copied, behind] = beside(keeper);
    world.cut(behind, [copied, keeper]);
    assert!(world.grants(keeper, 7, 1));
    world.kill(copied);
    world.start_on(copied, snapshots.remove(usize::from(copied - 1)));
    world.pass(1_000);
    assert!(world[copied].failure().contains("older data"));
    world.cuts.clear();
    (world, [copied, keeper, behind])
}

#[test]
fn a_snapshot_from_before_the_first_entry_stays_refused_after_a_restart() {
    let (mut world, [copied, keeper, behind]) = after_refusing_a_blank_snapshot();
    world.cut(keeper, [copied, behind]);
    for _ in 0..3 {
        world.restart(copied);
        world.pass(5_000);
        assert!(!grants_again(&mut world, &[behind]));
        assert!(world[copied].failure().contains("older data"));
    }
    world.kill(copied);
    world.cuts.clear();
    has_kept_the_lease(&mut world);
}

#[test]
fn a_node_that_cannot_read_its_refusal_does_not_start() {
    let (mut world, [copied, keeper, behind]) = after_refusing_a_blank_snapshot();
    world.cut(keeper, [copied, behind]);
    let computer = world.kill(copied);
    for opens in 0.. {
        computer.state().unreadable = Some(("group", opens));
        let error = world.open(world.launch(copied)).err();
        if computer.state().unreadable.take().is_some() {
            assert!(opens > 0);
            break;
        }
        let text = error.expect("the node has started without its file").to_string();
        assert!(text.contains("group") && text.contains("it is broken"), "{text}");
    }
    world.start_on(copied, computer);
    world.pass(5_000);
    assert!(world[copied].failure().contains("older data"));
}

#[test]
fn a_refused_snapshot_without_entries_can_replace_its_node() {
    let (mut world, [copied, keeper, _]) = after_refusing_a_blank_snapshot();
    let computer = world.kill(copied);
    world.pass(3_000);
    let lost = latest_incarnation(&world, copied);
    join_on(&mut world, copied, computer, lost);
    world.pass(3_000);
    world.kill(keeper);
    has_kept_the_lease(&mut world);
}

/// A founder is retired while another one is cut off, and the leader grants lease 7. The snapshot is from before the first entry.
fn after_retiring(retire: fn(&mut World, u8)) -> (World, [u8; 3], Computer) {
    let mut world = World::of(with_voters(3), 1..=3, Elsewhere::Refuses);
    let mut snapshots = Vec::from([1, 2, 3].map(|id| world[id].computer.volume_snapshot()));
    world.pass(3_000);
    let keeper = world.leader();
    let [copied, behind] = beside(keeper);
    world.cut(behind, 1..=5);
    retire(&mut world, copied);
    assert!(world.grants(keeper, 7, 1));
    (world, [copied, keeper, behind], snapshots.remove(usize::from(copied - 1)))
}

/// That snapshot is refused, and starts again.
fn restart_a_blank_snapshot_of_a_former_member(refusal: &str, retire: fn(&mut World, u8)) {
    let (mut world, [copied, keeper, behind], snapshot) = after_retiring(retire);
    world.start_on(copied, snapshot);
    world.pass(1_000);
    assert!(world[copied].failure().contains(refusal), "{}", world[copied].failure());
    world.kill(copied);
    world.cuts.clear();
    [copied, behind].into_iter().for_each(|id| world.cut(id, [keeper, 4, 5]));
    world.start(copied);
    world.pass(5_000);
    assert!(world.has_lease_at(keeper, GROUP, 7));
    assert!(!grants_again(&mut world, &[behind]), "lease 7 has two holders");
}

#[test]
fn a_blank_snapshot_of_a_removed_founder_stays_refused_after_a_restart() {
    restart_a_blank_snapshot_of_a_former_member("no such member", remove_founder);
}

fn remove_founder(world: &mut World, id: u8) {
    join(world, 4);
    remove(world, id);
    world.kill(id);
}

fn joining(world: &World, id: u8, computer: &Computer) -> Joining<Watched> {
    computer.joining(&world.config(id).into_raft())
}

#[test]
fn a_replacement_of_a_lower_incarnation_lets_no_refused_snapshot_in() {
    let (mut world, [copied, keeper, behind]) = after_refusing_a_blank_snapshot();
    world.cut(keeper, [copied, behind]);
    let computer = world.kill(copied);
    let _ = joining(&world, copied, &computer).replace(Incarnation::new(1));
    world.start_on(copied, computer);
    world.pass(5_000);
    assert!(!grants_again(&mut world, &[behind]), "lease 7 has two holders");
}

/// Two of three founders have granted lease 7. Returns the follower, the leader, and a blank snapshot of the follower.
fn after_a_grant_by_two_founders() -> (World, [u8; 2], Computer) {
    let mut world = World::of(KIND, 1..=2, Elsewhere::Refuses);
    let mut snapshots = Vec::from([1, 2].map(|id| world[id].computer.volume_snapshot()));
    world.pass(6_000);
    let keeper = world.leader();
    let copied = 3 - keeper;
    assert!(world.grants(keeper, 7, 1));
    (world, [copied, keeper], snapshots.remove(usize::from(copied - 1)))
}

#[test]
fn a_blank_snapshot_that_is_refused_late_ends() {
    let (mut world, [copied, keeper], blank) = after_a_grant_by_two_founders();
    world.pass(2_000);
    world.kill(copied);
    world.cut(keeper, [copied, 3]);
    world.start_on(copied, blank);
    // The snapshot stops asking after 3 s. The third founder still asks then, so there is no election.
    world.pass(2_500);
    world.start_on(3, Computer::new(3));
    world.pass(1_000);
    world.cuts.remove(&(copied, keeper));
    world.pass(1_500);
    assert!(world[copied].said("older data") > 0 || world[copied].stopped.is_some());
    assert!(!world[3].server.raft().unwrap().leads());
    world.pass(5_000);
    let running = Vec::from_iter([copied, 3].into_iter().filter(|id| world[*id].stopped.is_none()));
    assert!(!grants_again(&mut world, &running), "{:#?}", world[copied].log);
}

/// Removes a founder, and lets a later incarnation of it join, which then crashes.
fn replace_founder(world: &mut World, id: u8) {
    let lost = latest_incarnation(world, id);
    remove_founder(world, id);
    let computer = Computer::new(id);
    joining(world, id, &computer).replace(lost.unwrap()).unwrap();
    join_on(world, id, computer, None);
    world.kill(id);
}

fn latest_incarnation(world: &World, id: u8) -> Option<Incarnation> {
    let roster = world[world.leader()].server.replica::<quorate::lease::Table>().unwrap().roster();
    roster.latest(NodeId::new(id.into())).map(|it| it.1.life.incarnation)
}

#[test]
fn a_blank_snapshot_of_a_replaced_founder_stays_refused_after_a_restart() {
    restart_a_blank_snapshot_of_a_former_member("another incarnation", |world, id| {
        replace_founder(world, id);
        // The snapshot learns of its successor from the answer to its own introduction.
        (1..=4).for_each(|from| world.cut_one_way(from, id));
    });
}

#[test]
fn a_refused_snapshot_of_a_removed_founder_can_join() {
    let (mut world, [copied, keeper, _], snapshot) = after_retiring(remove_founder);
    world.start_on(copied, snapshot);
    world.pass(1_000);
    assert!(world[copied].failure().contains("--join"));
    let computer = world.kill(copied);
    world.cuts.clear();
    world.pass(3_000);
    join_on(&mut world, copied, computer, None);
    assert!(world[copied].stopped.is_none());
    assert_eq!(
        world[copied].server.raft().unwrap().commit(),
        world[keeper].server.raft().unwrap().commit()
    );
}

#[test]
fn a_founder_that_loses_power_during_the_founding_is_not_refused() {
    for (id, millis) in (1..=3).flat_map(|id| (0..400).step_by(19).map(move |it| (id, it))) {
        let mut world = World::of(KIND, 1..=3, Elsewhere::Refuses);
        world.pass(millis);
        world.kill(id);
        world.pass(4_000);
        world.start(id);
        world.pass(1_000);
        assert!(world[id].stopped.is_none(), "{id} at {millis}: {}", world[id].failure());
    }
}

#[test]
fn a_refused_snapshot_of_a_replaced_founder_can_replace_its_successor() {
    let (mut world, [copied, _, _], snapshot) = after_retiring(replace_founder);
    (1..=4).for_each(|from| world.cut_one_way(from, copied));
    world.start_on(copied, snapshot);
    world.pass(1_000);
    assert!(world[copied].failure().contains("quorate replace"));
    let computer = world.kill(copied);
    world.cuts.clear();
    world.pass(3_000);
    let lost = latest_incarnation(&world, copied);
    join_on(&mut world, copied, computer, lost);
    assert!(world[copied].stopped.is_none());
    has_kept_the_lease(&mut world);
}

#[test]
fn a_blank_snapshot_that_the_leader_takes_for_its_successor_stays_refused_after_a_restart() {
    restart_a_blank_snapshot_of_a_former_member("another incarnation", |world, id| {
        replace_founder(world, id);
        // The introduction of the leader comes before its answer.
        world.cut_one_way(id, world.leader());
    });
}

/// The member that lags accepts the snapshot, and the refusal of the leader comes 50 ms later.
fn refuse_a_blank_snapshot_second(retire: fn(&mut World, u8)) {
    let (mut world, [copied, keeper, behind], snapshot) = after_retiring(retire);
    world.cuts.retain(|it| it.0 != copied && it.1 != copied);
    world.cut(copied, [4]);
    world.suspended = Some(keeper);
    world.start_on(copied, snapshot);
    world.pass(50);
    world.suspended = None;
    world.pass(5_000);
    assert!(world.has_lease_at(keeper, GROUP, 7));
    assert!(!grants_again(&mut world, &[behind]), "two holders: {:#?}", world[copied].log);
}

#[test]
fn a_blank_snapshot_of_a_removed_founder_heeds_a_refusal_after_an_acceptance() {
    refuse_a_blank_snapshot_second(remove_founder);
}

#[test]
fn a_blank_snapshot_of_a_replaced_founder_heeds_a_refusal_after_an_acceptance() {
    refuse_a_blank_snapshot_second(replace_founder);
}

#[test]
fn a_damaged_file_lets_no_refused_snapshot_in() {
    use quorate_host::disk::Disk as _;
    let (mut world, [copied, keeper, behind]) = after_refusing_a_blank_snapshot();
    world.cut(keeper, [copied, behind]);
    let computer = world.kill(copied);
    let disk = computer.open(FOLDER.as_ref()).unwrap();
    let (group, mut byte) = (disk.open("group").unwrap(), [0]);
    disk.read_at(&group, 40, &mut byte).unwrap();
    disk.write_at(&group, 40, &[byte[0] ^ 1]).unwrap();
    disk.sync(&group).unwrap();
    if let Ok(opened) = world.open(world.launch(copied)) {
        world.add(copied, opened, computer);
    }
    world.pass(5_000);
    assert!(!grants_again(&mut world, &[behind]), "lease 7 has two holders");
}

#[test]
fn a_join_that_reaches_no_member_lets_no_refused_snapshot_found_a_group() {
    let (mut world, [copied, keeper], blank) = after_a_grant_by_two_founders();
    world.kill(copied);
    world.start_on(copied, blank);
    world.pass(1_000);
    assert!(world[copied].failure().contains("older data"));
    world.cut(keeper, [copied, 3]);
    let computer = world.kill(copied);
    let ask = || {
        let mut request = joining(&world, copied, &computer)
            .request(&["leader".to_owned()], Duration::from_secs(5));
        let Next::Ask { ask, .. } = request.next(Duration::ZERO) else { panic!("it asks nothing") };
        format!("{ask:?}")
    };
    assert_eq!(ask(), ask(), "a repeated join names the same incarnation");
    world.start_on(copied, computer);
    world.start_on(3, Computer::new(3));
    world.pass(6_000);
    let running = Vec::from_iter([copied, 3].into_iter().filter(|id| world[*id].stopped.is_none()));
    assert!(!grants_again(&mut world, &running), "lease 7 has two holders");
}
