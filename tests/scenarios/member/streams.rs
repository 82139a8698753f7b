//! Groups with frames, commands and responses of 1 MiB.

use super::world::{Command, Filler, Mixed, NotesMode, Plain, World, long_note, note};
use quorate::limits::{FRAME, Limits, SERVER};
use quorate::member::Merging;
use quorate::member::client::{Outcome, Refusal, Request};
use quorate::time::Span;

const LONGEST: usize = FRAME - 320;

fn carry_long_commands<M: NotesMode>() {
    let limits = Limits { entries: 256, runs: 32, batch: 8, ..SERVER };
    let config = World::<M>::config().for_streams().with_limits(limits);
    assert_eq!(config.longest_command(), LONGEST);
    let mut world = World::<M>::new(&config);
    let user = world.add_user();
    for shorter in [0, 300] {
        let away = world.follower();
        let at = (away + 1) % world.hosts.len();
        world.hosts[away].is_cut_off = true;
        assert_eq!(world.propose(at, &long_note(0, LONGEST + 1)), Err(Refusal::TooLong));
        assert!(world.ask(user, &Request::Normal(long_note(0, LONGEST + 1))).is_err());
        let id = world.new_id();
        world.ask(user, &Request::Normal(long_note(id, LONGEST))).unwrap();
        world.propose_notes(at, 2, LONGEST);
        world.propose_notes(at, shorter, 64);
        world.run_until(|it| it.users[user].outcomes.contains(&Outcome::Done((id, Filler(0)))));
        world.conclude();
        world.hosts[away].is_cut_off = false;
        world.assert_consistent();
        (0..world.hosts.len()).for_each(|at| world.restart(at));
        world.assert_consistent();
    }
    assert_eq!(world.member(0).state().ids.len(), 306);
}

#[test]
fn the_longest_commands_survive_absences_snapshots_and_restarts() {
    carry_long_commands::<Plain>();
    carry_long_commands::<Merging<Mixed>>();
}

#[test]
fn a_client_gets_a_response_that_fills_a_frame_and_no_longer_one() {
    let mut world = World::<Plain>::new(&World::<Plain>::config().for_streams());
    let user = world.add_user();
    let [fitting, long] = [LONGEST, FRAME].map(|it| u32::try_from(it).unwrap());
    for reply in [fitting, long] {
        world
            .ask(user, &Request::Normal(Command::Note { id: 1, reply, filler: Filler(0) }))
            .unwrap();
        world.run(Span::secs(1));
    }
    let expected = [Outcome::Done((1, Filler(fitting))), Outcome::ResponseTooLong];
    assert_eq!(world.users[user].outcomes, expected);
}

#[test]
fn a_host_has_64_mebibytes_under_way_and_no_more() {
    for leads in [true, false] {
        let mut world = World::<Plain>::new(&World::<Plain>::config().for_streams());
        let at = if leads { world.leader() } else { world.follower() };
        world.propose_notes(at, 64, LONGEST);
        assert_eq!(world.propose(at, &long_note(0, LONGEST)), Err(Refusal::Unavailable));
        world.propose(at, &note(0)).unwrap();
        world.conclude();
        assert_eq!(world.done(at), 65);
    }
}

#[test]
fn short_commands_are_as_fast_as_without_long_ones() {
    let config = World::<Plain>::config();
    let times = [config.clone().with_frame_size(FRAME), config.for_streams()].map(|config| {
        let mut world = World::<Plain>::new(&config);
        world.delay = Span::millis(1);
        world.propose_notes(world.leader(), 1, config.longest_command());
        world.conclude();
        world.propose_notes(world.leader(), 8_000, 64);
        world.conclude().as_millis()
    });
    assert_eq!(times[0], times[1]);
}
