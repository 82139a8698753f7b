//! A hybrid group with two members of each library ends no lease early. All wall clocks are right.

use crate::world::{Class, Ended, Kind, Modes, Release, SECOND, World};

/// How much more than the real time may pass between two timestamps. The guard time of a lease covers this.
const SLACK: u64 = SECOND / 2;
const LONGEST_WAIT: u64 = 5 * SECOND;

struct Grant {
    asked_at: u64,
    stamp: u64,
}

struct Mixed {
    world: World,
    newer: [u64; 2],
    grants: Vec<Grant>,
}

impl Mixed {
    /// The group measures time when this returns.
    fn new(newer: [u64; 2]) -> Self {
        let mut world = World::new(Modes { is_hybrid: true, merges: false });
        (1..=4).for_each(|node| world.start(node, Release::First).unwrap());
        world.pass(2 * SECOND);
        let mut group = Self { world, newer, grants: Vec::new() };
        group.start(&newer);
        group.world.pass(2 * SECOND);
        group.grant(Class::Normal);
        group
    }

    fn start(&mut self, nodes: &[u64]) {
        for node in nodes {
            let release = if self.newer.contains(node) { Release::Second } else { Release::First };
            self.world.start(*node, release).unwrap();
        }
    }

    fn interrupt(&mut self, nodes: &[u64]) {
        nodes.iter().for_each(|node| self.world.kill(*node));
        self.world.pass(5 * SECOND);
        self.start(nodes);
    }

    /// Asks for a grant, whose timestamp must end no earlier lease before its time.
    fn grant(&mut self, class: Class) {
        let asked_at = self.world.now();
        assert_eq!(self.world.ask(3, class, Kind::Grant), Ended::Done);
        let now = self.world.now();
        assert!(now - asked_at < LONGEST_WAIT, "a grant takes {} µs", now - asked_at);
        let stamp = self.world.last_grant();
        for earlier in &self.grants {
            let gain = (stamp - earlier.stamp).saturating_sub(now - earlier.asked_at);
            assert!(gain <= SLACK, "a lease loses {gain} µs with {:?} upgraded", self.newer);
        }
        self.grants.push(Grant { asked_at, stamp });
    }
}

#[test]
fn members_that_miss_the_time_of_older_ones_date_no_grant_back() {
    for newer in [[1, 2], [3, 4]] {
        let mut group = Mixed::new(newer);
        group.world.loses_held_back = true;
        group.interrupt(&newer);
        group.world.pass(SECOND);
        group.grant(Class::Normal);
        group.world.loses_held_back = false;
        for class in [Class::Normal, Class::Critical, Class::Normal] {
            group.world.pass(2 * SECOND);
            group.grant(class);
        }
    }
}

#[test]
fn openings_do_not_hasten_a_time_that_is_held_back() {
    for newer in [[1, 2], [3, 4]] {
        let mut group = Mixed::new(newer);
        group.interrupt(&[1, 2, 3, 4]);
        for _ in 0..40 {
            group.world.pass(SECOND / 8);
            group.grant(Class::Critical);
        }
    }
}
