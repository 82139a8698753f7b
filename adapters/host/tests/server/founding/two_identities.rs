//! A first leader returns while the others enter the founders into their roster. Those that it knows take its identity, if that is smaller.

use super::{cut_off_first_leader, first_difference, link_only, run_until, start_with_timeout};
use quorate_kit::Kind;
use quorate_kit::simulated::{Computer, World};

const ALL: [u8; 4] = [1, 2, 3, 4];

/// Node 2 has led first. Nodes 1, 3 and 4 have gone on without it, and have each applied so many entries or more.
fn overtaken_by_three(seed: u8, entries: u64) -> World {
    let mut world = World::new(Kind::Raft.founders(4));
    for (id, millis) in [(1, 1_000), (2, 150), (3, 1_000), (4, 500)] {
        start_with_timeout(&mut world, id, millis, Computer::new(id + seed));
    }
    assert_eq!(cut_off_first_leader(&mut world, &ALL), 2);
    for id in [1, 3, 4] {
        while world[id].server.raft().unwrap().commit().number() < entries {
            run_until(&mut world, &ALL, 5_000, |it| it.commit().number() >= entries).unwrap();
            for other in [1, 3, 4] {
                world.turn(other);
            }
        }
    }
    world
}

#[test]
fn four_founders_form_one_group_whenever_their_first_leader_returns() {
    // With some of these computers, the first leader has the smaller identity.
    for seed in (0..60).step_by(10) {
        for entries in 1..=5 {
            let mut world = overtaken_by_three(seed, entries);
            link_only(&mut world, &[(1, 2)]);
            world.pass(1_000);
            world.cuts.clear();
            world.pass(4_000);
            let grants = ALL.into_iter().any(|id| world.grants(id, 7, id.into()));
            assert!(grants, "seed {seed}, {entries} entries:\n{}", world.logs());
            for id in ALL {
                assert_eq!(first_difference(&world, [1, id]), None);
                assert!(world[id].server.raft().unwrap().commit().number() > 5);
            }
        }
    }
}
