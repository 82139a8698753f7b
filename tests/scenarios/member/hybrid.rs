//! Members with Raft and PBFT.

use super::*;
use quorate::__private::sandbox::Disk;
use quorate::group::Answer;
use quorate::id::NodeId;
use quorate::member::client::Refusal;
use quorate::member::{Keys, Output, Stop};

fn sell(group: &mut Sandbox<Full>, to: u64) -> Outcome<u64> {
    group.ask(1, &Request::Critical(Command::SellTo(to))).unwrap()
}

fn add(id: u64) -> Request<Command> {
    Request::Add(NodeId::new(id), TestKeys::of(id).unwrap().public())
}

#[track_caller]
fn await_status(group: &mut Sandbox<Full>, at: usize, status: Status) {
    group.run_until(Span::secs(30), |it| member(it, at).status() == status);
    assert_eq!(member(group, at).status(), status);
}

#[test]
fn a_council_goes_on_after_a_view_change_and_a_restart_of_all() {
    let group = &mut founded::<Full>(4, 1);
    group.hosts[0].sides = 0;
    assert_eq!(sell(group, 1), Outcome::Done(0));
    assert_eq!(member(group, 2).primary(), Some(NodeId::new(2)));
    group.hosts[0].sides = 1;
    group.run(Span::secs(5));
    restart_all(group);
    let began = group.now.mono;
    assert_eq!(sell(group, 2), Outcome::Done(0));
    assert!(group.now.mono.since(began) < Span::secs(1), "it needs no further view change");
    assert_reaches(group, 4, [0, 2, 0]);
}

#[test]
fn a_member_that_was_down_fetches_both_states_in_the_smallest_frames() {
    let config = Sandbox::<Full>::config(5).with_limits(SMALL).with_frame_size(384);
    let group = &mut Sandbox::<Full>::new(&config, Shop::default(), 2).unwrap();
    group.run(Span::secs(1));
    group.crash(0);
    for nth in 1..=400 {
        assert_eq!(
            group.ask(0, &Request::Normal(Command::Like(nth.to_string()))),
            Ok(Outcome::Done(0))
        );
        assert!(nth % 20 > 0 || sell(group, nth) == Outcome::Done(0));
    }
    group.faults = LOSSY;
    restart_all(group);
    assert_reaches(group, 5, [0, 400, 400]);
}

#[test]
fn members_are_replaced_more_often_than_there_are_slots() {
    let group = &mut founded::<Full>(4, 3);
    for id in 5..=45 {
        let at = group.add_host(NodeId::new(id), Disk::default()).unwrap();
        assert_eq!(group.ask(OPERATOR, &add(id)), Ok(Outcome::Changed));
        await_status(group, at, Status::Running);
        assert_eq!(
            group.ask(OPERATOR, &Request::Remove(NodeId::new(id - 4))),
            Ok(Outcome::Changed)
        );
        await_status(group, at - 4, Status::Left);
        group.crash(at - 4);
        group.config = group.config.clone().with_contacts((id - 3..=id).map(Sandbox::<Full>::node));
        (0..CLIENTS).for_each(|it| group.users[it] = group.new_user(it).unwrap());
        group.start(at - id as usize % 4).unwrap();
        assert_eq!([stock(group, 1), sell(group, id)], [Outcome::Done(id - 4); 2]);
        assert_reaches(group, 4, [id - 4, id, 0]);
    }
    let refused = [add(44), add(41), add(2), Request::Remove(NodeId::new(45))]
        .map(|it| group.ask(OPERATOR, &it).unwrap());
    let [taken, few] =
        [Answer::Taken, Answer::TooManyNew].map(|it| Outcome::Refused(Refusal::Council(it)));
    assert_eq!(refused, [Outcome::Changed, taken, taken, few]);
}

#[test]
fn a_member_that_has_missed_changes_follows_them_and_one_with_erased_files_stops() {
    let group = &mut founded::<Full>(5, 4);
    group.crash(4);
    for id in 6..=8 {
        let at = group.add_host(NodeId::new(id), Disk::default()).unwrap();
        assert_eq!(group.ask(OPERATOR, &add(id)), Ok(Outcome::Changed));
        await_status(group, at, Status::Running);
    }
    assert_eq!(sell(group, 7), Outcome::Done(0));
    group.start(4).unwrap();
    assert_reaches(group, 8, [0, 7, 0]);
    for at in [0, 6] {
        group.hosts[at].disk = Disk::default();
        group.start(at).unwrap();
        await_status(group, at, Status::Stopped(Stop::LostDisk));
    }
}

#[test]
fn a_member_with_other_limits_stays_outside_and_is_named() {
    let group = &mut Sandbox::<Full>::new(&Sandbox::<Full>::config(4), Shop::default(), 5).unwrap();
    group.config = group.config.clone().with_limits(Limits { sessions: 8, ..SERVER });
    group.start(3).unwrap();
    assert_eq!(sell(group, 1), Outcome::Done(0));
    assert_eq!(member(group, 3).status(), Status::Waiting);
    assert!(group.hosts[0].told.contains(&Output::Foreign(NodeId::new(4))));
    assert!(group.hosts[3].told.contains(&Output::Foreign(NodeId::new(1))));
}

#[test]
fn a_log_is_refused_as_too_short_or_takes_all_commands() {
    use quorate::{group::ConfigError::LogTooShort, limits::BOARD, member::ConfigError};
    let found = |entries, rest| {
        Sandbox::<Full>::new(
            &Sandbox::<Full>::config(4).with_limits(Limits { entries, ..rest }),
            Shop::default(),
            6,
        )
    };
    for (entries, rest) in
        [(4_096, SERVER), (16, BOARD), (49, BOARD), (BOARD.entries_for_group() - 1, BOARD)]
    {
        assert_eq!(found(entries, rest).err(), Some(ConfigError::Hybrid(LogTooShort).into()));
    }
    for entries in [BOARD.entries_for_group(), 64] {
        let group = &mut found(entries, BOARD).unwrap();
        (1..=100).for_each(|it| assert_eq!(stock(group, 1), Outcome::Done(it)));
    }
}

#[test]
fn a_node_that_is_added_while_a_council_ends_waits_for_the_next_end() {
    for seed in 0..40 {
        let group = &mut founded::<Full>(5, seed);
        let at = group.add_host(NodeId::new(6), Disk::default()).unwrap();
        assert_eq!(group.ask(OPERATOR, &Request::Remove(NodeId::new(5))), Ok(Outcome::Changed));
        group.run(Span::micros(250 * seed));
        assert!((0..20).any(|_| group.ask(OPERATOR, &add(6)) == Ok(Outcome::Changed)));
        await_status(group, at, Status::Running);
    }
}
