//! A member of a single group whose copy lacks entries, although all members that it knows accept it.

use crate::harness::peers::open_and_acquire;
use crate::harness::{Computer, Elsewhere, GROUP, Of, World};
use quorate::id::NodeId;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::FirstFrame;
use quorate_host::wire::protocol::Welcome;

const KIND: Of = Of::Raft(3);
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
    world.crash(copied);
    world.cuts.clear();
    world.cut(behind, [keeper]);
    world.pass(1_000);
    (world, [copied, keeper, behind], copy)
}

#[test]
fn a_copy_elects_no_leader_that_lacks_a_lease() {
    let (mut world, [copied, keeper, behind], copy) = after_a_grant();
    world.cut_one_way(keeper, copied);
    world.start(KIND, copied, copy);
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
        let computer = world.crash(keeper);
        world.cut_one_way(keeper, copied);
        world.elsewhere = Elsewhere::Answers;
        world.start(KIND, copied, copy);
        for _ in 0..closed {
            world.pass(50);
            world.dialed.clear();
        }
        world.start(KIND, keeper, computer);
        world.pass(3_000);
        assert!(!grants_again(&mut world, &[copied, behind]), "{closed}");
        world.cuts.clear();
        has_kept_the_lease(&mut world);
    }
}

#[test]
fn a_copy_is_accepted_by_a_member_that_understands_only_the_old_hello() {
    let mut world = World::running(Of::Raft(2));
    let [_, original] = [1, 2].map(|id| world.crash(id));
    world.elsewhere = Elsewhere::Answers;
    world.start(Of::Raft(2), 2, original.copy());
    let mut open = Vec::new();
    for _ in 0..100 {
        world.pass(10);
        for (_, end) in std::mem::take(&mut world.dialed) {
            let first = frame::value_of(&end.frame().unwrap(), Kind::Hello, GROUP).unwrap();
            if matches!(first, FirstFrame::Member { .. } | FirstFrame::Client) {
                end.send(Kind::Hello, GROUP, &Welcome::Here { node: NodeId::new(1) });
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
    world.start(KIND, copied, copy);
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
    let [copy, computer] = [copied, keeper].map(|id| world.crash(id));
    copy.state().fails = None;
    world.cuts.clear();
    world.start(KIND, copied, copy);
    world.pass(3_000);
    assert!(!grants_again(&mut world, &[copied, behind]));
    world.start(KIND, keeper, computer);
    has_kept_the_lease(&mut world);
}

#[test]
fn a_copy_follows_no_leader_of_a_term_that_is_over() {
    let mut world = World::running(KIND);
    let former = world.leader();
    // The leader is suspended before it reads the acknowledgements of an entry. So it leads again for a moment when it goes on.
    let client = world.client(7_000 + u16::from(former));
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
    world.crash(copied);
    world.cuts.retain(|it| it.0 != copied && it.1 != copied);
    world.suspended = None;
    world.start(KIND, copied, copy);
    for _ in 0..30 {
        assert!(!grants_again(&mut world, &[former]));
    }
    assert!(world[former].server.raft().unwrap().commit() <= written);
    world.cuts.clear();
    has_kept_the_lease(&mut world);
}
