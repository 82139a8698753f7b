//! Each setting is refused, or the group works with it.

use super::*;
use quorate::member::Config;

/// What goes wrong with an accepted configuration.
fn fault(config: &Config, commands: u64) -> Option<String> {
    let group = &mut Sandbox::<Full>::new(config, Shop::default(), 1).ok()?;
    for nth in 1..=commands {
        let kind = if nth % 10 == 2 { Request::Critical } else { Request::Normal };
        let outcome = group.ask(0, &kind(Command::Stock(1)));
        if outcome != Ok(Outcome::Done(nth)) {
            return Some(format!("command {nth}: {outcome:?}"));
        }
        if nth == 3 {
            group.crash(3);
        }
    }
    for (kind, most) in [Request::Normal, Request::Critical].into_iter().zip([usize::MAX, 8 << 10])
    {
        let longest = Command::Like("x".repeat(config.longest_command().min(most) - 5));
        let outcome = group.ask(0, &kind(longest));
        if outcome != Ok(Outcome::Done(commands)) {
            return Some(format!("the longest command: {outcome:?}"));
        }
    }
    restart_all(group);
    let agree = |it: &Sandbox<Full>| it.members().all(|it| it.state().figures()[0] == commands);
    (!group.run_until(Span::secs(600), agree)).then(|| "a member stays behind".into())
}

macro_rules! assert_refused_or_working {
    ($($base:ident { $($limit:tt)* }),* $(,)?) => {
        let all = [$((stringify!($base $($limit)*), Limits { $($limit)*, ..$base })),*];
        let faults = Vec::from_iter(all.into_iter().filter_map(|(name, limits)| {
            fault(&Sandbox::<Full>::config(4).with_limits(limits), 300).map(|it| format!("{name}: {it}"))
        }));
        assert!(faults.is_empty(), "{faults:#?}");
    };
}

#[test]
fn a_short_log_is_refused_or_works() {
    assert_refused_or_working!(
        SERVER { entries: 4_096 },
        SERVER { entries: 8_192 },
        SMALL { entries: 66 },
        SMALL { entries: 80 },
        SMALL { runs: 6 },
        SMALL { runs: 8 },
    );
}

#[test]
fn short_messages_are_refused_or_work() {
    assert_refused_or_working!(
        SMALL { batch: 1 },
        SMALL { window: 1 },
        SMALL { chunk: 1 },
        SMALL { configurations: 2 },
        SMALL { sessions: 1 },
        SMALL { batch_bytes: 176, window_bytes: 176, uncommitted_bytes: 176 },
    );
}

#[test]
fn the_ends_of_the_ranges_of_frames_and_timeouts_work() {
    let config = || Sandbox::<Full>::config(4).with_limits(SMALL);
    let all = [
        config().with_frame_size(384),
        config().with_frame_size(quorate::limits::FRAME),
        config().with_election_timeout(Span::millis(10)),
        config().with_election_timeout(Span::secs(60)),
    ];
    let faults = all.map(|it| (started(&it, 1), fault(&it, 30)).1);
    assert_eq!(faults, [const { None }; 4]);
}

#[test]
fn a_member_without_a_quorum_takes_no_more_bytes_than_it_may() {
    let mut degraded = quorate::group::degraded::Config::new();
    degraded.bytes = 9_000;
    let group = &mut started(&Sandbox::<Full>::config(4).with_degraded(degraded), 1);
    stock(group, 0);
    group.run(Span::secs(1));
    (1..4).for_each(|at| group.crash(at));
    group.run(Span::secs(5));
    let like = |nth| Request::Anyway(Command::Like(format!("{nth:900}")));
    let taken = (0..200).take_while(|it| group.ask(1, &like(*it)) == Ok(Outcome::Unmerged(0)));
    assert_eq!(taken.count(), 10);
}

#[test]
fn a_snapshot_without_room_for_the_sessions_is_refused_or_works() {
    let config = Sandbox::<Full>::config(4).with_limits(Limits { snapshot: 4_000, ..SMALL });
    let Ok(group) = &mut Sandbox::<Full>::new(&config, Shop::default(), 1) else { return };
    for nth in 1..=300 {
        group.users[0] = group.new_user(0).unwrap();
        assert_eq!(stock(group, 1), Outcome::Done(nth));
    }
}
