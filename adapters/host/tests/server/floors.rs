//! A node with many groups whose copy lacks its last acknowledgements, of which the other nodes remember nothing.

use quorate_host::group::cluster::directory::{Command, DIRECTORY};
use quorate_host::storage::platform::Platform as _;
use quorate_kit::Kind;
use quorate_kit::Kind::Cluster;
use quorate_kit::simulated::peers::open_and;
use quorate_kit::simulated::{GROUP, World};

const KIND: Kind = Cluster;

#[test]
fn a_copy_with_many_groups_elects_no_leader_that_lacks_a_lease() {
    // The only node with the lease stops so many milliseconds after the start of the copy.
    for delay in [60, 120, 180, 260] {
        let mut world = World::running(KIND);
        let client = world.client(world.leader());
        client.put(&open_and(DIRECTORY, 1, Command::Create { first: GROUP, last: GROUP }).concat());
        world.pass(3_000);
        // The nodes write down how much log the others have. They do that again only 100 ms later.
        let leader = (1..=3).find(|id| world.grants(*id, 1, u64::from(*id))).unwrap();
        let (copied, behind) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        let copy = world[copied].computer.copy();
        world.cut(behind, [leader, copied]);
        assert!(world.grants(leader, 7, 10));
        let [keeper, _] = [leader, copied].map(|id| world.kill(id));
        world.pass(2_000);

        world.cuts.clear();
        world.cut(behind, [leader]);
        world.start_on(leader, keeper);
        world.pass(600);
        world.start_on(copied, copy);
        world.pass(delay);
        assert_eq!(world[copied].said("all other nodes agree to"), 1, "{:?}", world[copied].log);
        let keeper = world.kill(leader);
        world.pass(5_000);
        assert!(![copied, behind].into_iter().any(|id| world.grants(id, 7, 20 + u64::from(id))));

        world.cuts.clear();
        world.start_on(leader, keeper);
        world.pass(5_000);
        assert_eq!(world[copied].said("now has all that the other nodes had"), 1, "{delay}");
        let leader = (1..=3).find(|id| world.grants(*id, 8, 30 + u64::from(*id))).unwrap();
        assert!(!world.grants(leader, 7, 40), "{delay}");
    }
}

#[test]
fn starts_without_a_quorum_do_not_make_an_older_log_look_newer() {
    let mut world = World::running(KIND);
    let older = world[2].computer.copy();
    // The node does not notice this copy.
    older.accept_copy("".as_ref());
    let client = world.client(world.leader());
    client.put(&open_and(DIRECTORY, 1, Command::Create { first: GROUP, last: GROUP }).concat());
    world.pass(3_000);
    world.kill(2);
    world.cut(2, [1, 3]);
    for millis in [0, 1_000].repeat(20) {
        world.start_on(2, older.clone());
        world.pass(millis);
        world.kill(2);
    }
    world.cuts.clear();
    world.start_on(2, older);
    world.pass(1_000);
    assert!(world[2].failure().contains("older copy"));
}
