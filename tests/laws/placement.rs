//! The laws of the plan that places groups on nodes.

use quorate::id::{Members, Slot};
use quorate::membership::placement::{Group, Node, Source, Step, plan};
use quorate::rng::Rng;

const AT_ONCE: u32 = 4;

fn steps(nodes: &[Node], groups: &mut [Group]) -> Vec<(usize, Step)> {
    let mut all = Vec::new();
    plan(nodes, groups, AT_ONCE, |place, step| all.push((place, step)));
    all
}

fn those(nodes: &[Node], is: impl Fn(&Node) -> bool) -> Members {
    (0..).map(Slot::new).zip(nodes).filter(|it| is(it.1)).map(|it| it.0).collect()
}

fn zones(nodes: &[Node], of: Members) -> usize {
    std::collections::BTreeSet::from_iter(of.iter().map(|it| nodes[it.position()].zone)).len()
}

/// Plans once, checks each step, and returns the number of steps and of moves.
fn checked(nodes: &[Node], groups: &mut [Group]) -> (usize, usize) {
    let before = groups.to_vec();
    let all = steps(nodes, groups);
    assert_eq!(all, steps(nodes, &mut before.clone()), "the plan is a function");
    let (able, staying) =
        (those(nodes, |it| it.answers && !it.leaves), those(nodes, |it| !it.leaves));
    let (mut received, mut moves) = ([0; 32], 0);
    for &(place, step) in &all {
        let (was, is) = (before[place], groups[place]);
        let Step::Move { from, to } = step else { continue };
        moves += 1;
        let size = was.nodes.len() + usize::from(was.lost);
        match to {
            Some(to) => {
                assert!(able.contains(to) && !was.nodes.contains(to), "{was:?} {step:?}");
                received[to.position()] += 1;
            }
            None => assert!(size > staying.len().min(was.wanted.into()), "{was:?} shrinks"),
        }
        if let (Source::Node(from), Some(_), false) = (from, to, was.is_moving)
            && staying.contains(from)
        {
            assert!(was.nodes.minus(able).is_empty(), "{was:?} moves without need");
            assert!(zones(nodes, is.nodes) >= zones(nodes, was.nodes), "{was:?} {step:?}");
        }
    }
    assert!(received.iter().all(|it| *it <= AT_ONCE), "{received:?}");
    (all.len(), moves)
}

/// Lets every move end until no step is left. Returns the number of moves.
fn settled(nodes: &[Node], groups: &mut [Group]) -> usize {
    let mut sum = 0;
    for _ in 0..2_000 {
        groups.iter_mut().for_each(Group::settle);
        match checked(nodes, groups) {
            (0, _) => return sum,
            (_, moves) => sum += moves,
        }
    }
    panic!("the steps do not end");
}

fn apart(count: u8) -> Vec<Node> {
    (0..count).map(Node::in_zone).collect()
}

/// The least and the most that a node has.
fn range(count: usize, has: impl Fn(Slot) -> usize) -> (usize, usize) {
    let each = Members::first(count).iter().map(has);
    each.fold((usize::MAX, 0), |(least, most), it| (least.min(it), most.max(it)))
}

#[test]
fn a_node_that_joins_gets_its_share_and_nothing_else_moves() {
    let mut groups = vec![Group::wanting(3); 960];
    assert_eq!(settled(&apart(3), &mut groups), 0);
    for count in 4..=32 {
        let moves = settled(&apart(count), &mut groups);
        let count = usize::from(count);
        assert_eq!(moves, 960 * 3 / count, "with {count} nodes");
        let (least, most) =
            range(count, |it| groups.iter().filter(|g| g.nodes.contains(it)).count());
        assert!(most - least <= 1);
        let (least, most) = range(count, |it| groups.iter().filter(|g| g.home == Some(it)).count());
        assert!(most - least <= 2, "{least} to {most} homes with {count} nodes");
    }
}

#[test]
fn a_node_that_leaves_moves_only_its_own_replicas() {
    let (mut nodes, mut groups) = (apart(8), vec![Group::wanting(3); 320]);
    settled(&nodes, &mut groups);
    nodes[7].leaves = true;
    assert!((120..=124).contains(&settled(&nodes, &mut groups)));
    assert!(groups.iter().all(|it| it.nodes.len() == 3 && !it.nodes.contains(Slot::new(7))));
}

#[test]
fn a_silent_node_keeps_its_replicas_and_a_group_without_a_quorum_gets_no_step() {
    let (mut nodes, mut groups) = (apart(3), vec![Group::wanting(3); 30]);
    settled(&nodes, &mut groups);
    nodes.push(Node::in_zone(3));
    nodes[0].answers = false;
    assert_eq!(steps(&nodes, &mut groups), []);
    (nodes[0].leaves, nodes[1].answers) = (true, false);
    assert_eq!(steps(&nodes, &mut groups), []);
}

#[test]
fn a_move_to_a_node_that_falls_silent_is_taken_back() {
    let (mut nodes, mut groups) = (apart(3), vec![Group::wanting(3); 4]);
    settled(&nodes, &mut groups);
    nodes.push(Node::in_zone(3));
    assert_eq!(checked(&nodes, &mut groups).1, 3);
    nodes[3].answers = false;
    assert_eq!(settled_in_place(&nodes, &mut groups), [Members::first(3); 4]);
}

fn settled_in_place(nodes: &[Node], groups: &mut [Group]) -> Vec<Members> {
    checked(nodes, groups);
    groups.iter().map(|it| it.nodes).collect()
}

#[test]
fn after_any_history_each_group_has_its_replicas_in_as_many_zones_as_possible() {
    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let (kinds, wanted) = (1 + rng.below(6), 1 + rng.below(5) as u8);
        let node = |rng: &mut Rng| Node::in_zone(rng.below(kinds) as u8);
        let mut nodes = Vec::from_iter((0..1 + rng.below(6)).map(|_| node(&mut rng)));
        let mut groups = vec![Group::wanting(wanted); 1 + rng.below(60) as usize];
        for _ in 0..40 {
            let at = rng.below(nodes.len() as u64) as usize;
            match rng.below(6) {
                0 if nodes.len() < 32 => nodes.push(node(&mut rng)),
                1 if those(&nodes, |it| !it.leaves).len() > 1 => nodes[at].leaves = true,
                2 => nodes[at].answers ^= true,
                _ => groups.iter_mut().filter(|_| rng.below(2) == 0).for_each(Group::settle),
            }
            checked(&nodes, &mut groups);
        }
        nodes.iter_mut().for_each(|it| it.answers = true);
        settled(&nodes, &mut groups);
        let staying = those(&nodes, |it| !it.leaves);
        let size = staying.len().min(wanted.into());
        for it in &groups {
            assert!(it.nodes.minus(staying).is_empty() && it.nodes.len() == size, "seed {seed}");
            assert_eq!(zones(&nodes, it.nodes), zones(&nodes, staying).min(size), "seed {seed}");
            assert!(it.home.is_some_and(|home| it.nodes.contains(home)), "seed {seed}");
        }
    }
}

#[test]
fn no_input_makes_the_plan_panic() {
    let mut rng = Rng::new(1);
    for _ in 0..2_000 {
        let nodes = Vec::from_iter((0..rng.below(40)).map(|_| {
            let (mut it, bits) = (Node::in_zone(rng.below(4) as u8), rng.draw());
            (it.answers, it.has_disk, it.leaves) = (bits & 3 > 0, bits & 12 > 0, bits & 48 == 0);
            it
        }));
        let mut groups = [(); 6].map(|()| {
            let mut it = Group::wanting(rng.draw() as u8 >> rng.below(8));
            [it.nodes, it.joining, it.leaving] =
                [(); 3].map(|()| Members::from_bits(rng.draw() as u32 & rng.draw() as u32));
            (it.lost, it.is_moving) = (rng.below(3) as u8, rng.below(2) == 0);
            it.home = Some(Slot::new(rng.draw() as u8));
            it
        });
        assert!(steps(&nodes, &mut groups).len() <= 3 * groups.len());
    }
}
