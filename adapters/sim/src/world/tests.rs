//! Tests of the order of events, and of the network.

use super::*;

fn world() -> World<u8, char> {
    World::new(Choices::new(1), false)
}

/// The events of the next second, each with its time since the start.
fn events(world: &mut World<u8, char>) -> Vec<(u64, char)> {
    let mut events = Vec::new();
    while let Some(Next::Event(event)) = world.advance(2 * SECOND, None) {
        events.push((world.now - SECOND, event));
    }
    events
}

#[test]
fn at_equal_times_events_keep_their_order_and_come_before_timers() {
    let (mut world, timer) = (world(), Some((SECOND + 5, Timer::Member(0))));
    [(6, 'c'), (5, 'b'), (5, 'a')].into_iter().for_each(|(delay, it)| world.after(delay, it));
    let all = [(); 3].map(|()| world.advance(2 * SECOND, timer));
    assert_eq!(all, [Next::Event('b'), Next::Event('a'), Next::Timer(Timer::Member(0))].map(Some));
    assert_eq!(events(&mut world), [(6, 'c')]);
    assert_eq!(world.now, 2 * SECOND);
}

#[test]
fn events_that_are_moved_keep_their_rank() {
    let mut world = world();
    [(1, 'a'), (20, 'b'), (9, 'c')].into_iter().for_each(|(delay, it)| world.after(delay, it));
    assert_eq!(world.advance(2 * SECOND, None), Some(Next::Event('a')));
    world.queue.postpone(SECOND + 9, 'a');
    world.queue.hasten(SECOND + 9);
    assert_eq!(events(&mut world), [(9, 'a'), (9, 'b'), (9, 'c')]);
}

#[test]
fn a_deadline_that_does_not_move_is_noticed() {
    let mut world = world();
    for _ in 0..=MOST_TICKS {
        assert!(!world.is_stuck());
        world.advance(2 * SECOND, Some((0, Timer::Member(0))));
    }
    assert!(world.is_stuck());
}

#[test]
fn packets_are_repeated_and_late_as_the_settings_say() {
    let mut world = world();
    let (latency, late) = (Delay::with_jitter(10, 0), Some((1_000, 100)));
    world.network = Network { latency, lost: 0, repeated: Some(1_000), late, loopback: Some(1) };
    world.send(false, 5, 'a');
    world.send(true, 5, 'b');
    assert_eq!(events(&mut world), [(6, 'b'), (6, 'b'), (115, 'a'), (115, 'a')]);
}

#[test]
fn each_kind_of_split_stops_packets_until_the_network_heals() {
    let mut world = world();
    world.splits.separate([0, 1]);
    world.splits.cuts.insert((0, 1));
    world.splits.isolated.insert(4);
    let links = [(0, 1), (1, 0), (1, 2), (2, 3), (3, 4), (4, 4)];
    assert_eq!(links.map(|it| world.loses(it.0, it.1)), [true, false, true, false, true, false]);
    world.splits.heal();
    assert_eq!(links.map(|it| world.loses(it.0, it.1)), [false; 6]);
}
