use super::*;
use crate::time::{Instant, Now, Wall};
use alloc::string::ToString;

const DATE: u64 = 1_800_000_000_000_000;

fn at(secs: u64) -> Now {
    let passed = Span::secs(secs);
    let wall = Span::micros(DATE).plus(passed);
    Now::both(Instant::ORIGIN.after(passed), Wall::from_micros(wall.as_micros()))
}

#[test]
fn a_link_delays_what_its_rate_does_not_carry_and_drops_what_its_queue_does_not_hold() {
    let link = Link { latency: Span::ZERO, rate: Some(4_000), queue: 8_000 };
    let mut backlog = Backlog::default();
    for secs in 1..=3 {
        assert!(backlog.has_room(link, at(0).mono));
        assert_eq!(backlog.append(link, at(0).mono, 4_000), at(secs).mono);
    }
    assert!(!backlog.has_room(link, at(0).mono));
    assert!(backlog.has_room(link, at(1).mono));
    assert_eq!(backlog.append(link, at(10).mono, 4_000), at(11).mono);
}

#[test]
fn a_wall_clock_shows_its_setting() {
    let shown = |setting| {
        let mut clock = Clock::TRUE;
        clock.set(setting, at(10));
        clock.show(at(20)).wall.map(Wall::as_micros)
    };
    assert_eq!(shown(Setting::Absent), None);
    assert_eq!(shown(Setting::In1970), Some(10_000_000));
    assert_eq!(shown(Setting::Ahead(-5)), Some(DATE + 19_999_995));
    assert_eq!(shown(Setting::Drifting(1_000)), Some(DATE + 20_010_000));
}

#[test]
fn a_monotonic_clock_has_reached_a_deadline_when_it_is_due_and_not_long_before() {
    let rng = &mut Rng::new(1);
    for _ in 0..1_000 {
        let clock = Clock::draw(rng, at(7));
        let deadline = Instant::from_micros(scaled(rng, 10, 1 << 50));
        let shown = |mono| clock.show(Now { mono, wall: None }).mono;
        assert!(shown(clock.when(deadline)) >= deadline);
        assert!(shown(clock.when(deadline).before(Span::micros(5))) < deadline);
    }
}

#[test]
fn switches_are_read_as_they_are_written() {
    let all = Families::named("all").unwrap();
    assert!(all.iter().eq(Family::SWITCHED));
    assert_eq!(Families::named(&all.to_string()), Some(all));
    assert_eq!(Families::named("Changes, changes"), Some(Families::NONE.with(Family::Changes)));
    assert_eq!(Families::named("limits"), Some(Families::NONE.with(Family::Limits)));
    assert_eq!([Families::named("changes,clocks"), Families::named("")], [None; 2]);
}

#[test]
fn a_run_has_only_families_whose_switch_is_on() {
    let on = Families::NONE.with(Family::Changes).with(Family::SlowLinks);
    let mut seen = Families::NONE;
    for seed in 0..100 {
        let drawn = on.of_seed(seed);
        assert!(on.iter().any(|it| drawn.has(it)));
        seen = drawn.iter().fold(seen, Families::with);
        assert!(Families::NONE.of_seed(seed).iter().all(|it| !Family::SWITCHED.contains(&it)));
    }
    assert!(
        Family::ALL
            .iter()
            .all(|it| seen.has(*it) == (on.has(*it) || !Family::SWITCHED.contains(it)))
    );
}
