//! Clients and reads.

use super::*;
use quorate::Refused;
use quorate::id::ClientId;
use quorate::limits::Limit;
use quorate::member::client::Refusal;
use quorate::member::{Client, Input, Output};

#[test]
fn each_command_takes_effect_once_although_datagrams_are_lost_doubled_and_late() {
    let group = &mut founded::<Full>(5, 1);
    group.faults = LOSSY;
    for nth in 1..=90 {
        let request = [Request::Normal, Request::Critical, Request::Anyway][nth as usize % 3](
            Command::Stock(1),
        );
        if nth % 4 == 0 {
            group.users[0] = group.new_user(0).unwrap();
        }
        assert_eq!(group.ask(0, &request), Ok(Outcome::Done(nth)));
    }
    group.run(Span::secs(10));
    assert_reaches(group, 5, [90, 0, 0]);
}

#[test]
fn a_client_is_told_what_is_wrong_with_it() {
    let (group, critical) = (&mut founded::<Full>(4, 2), Request::Critical(Command::Stock(1)));
    let long = |more: usize| Request::Critical(Command::Like("x".repeat(912 - 5 + more)));
    assert_eq!(
        [0, 1].map(|it| group.ask(0, &long(it))),
        [Ok(Outcome::Done(0)), Err(Refused::Full(Limit::BatchBytes))]
    );
    assert_eq!(group.ask(OPERATOR, &critical), Err(Refused::Meaningless));
    group.users[0].client = Client::new(&group.config, 1)
        .unwrap()
        .with_keys(ClientId::new(1_001), TestKeys::of(9).unwrap())
        .unwrap();
    assert_eq!(group.ask(0, &critical), Ok(Outcome::Refused(Refusal::UnknownKey)));
    group.config = group.config.clone().with_frame_size(500);
    group.users[0] = group.new_user(0).unwrap();
    assert_eq!(
        [stock(group, 1), group.ask(0, &critical).unwrap()],
        [Outcome::Refused(Refusal::OtherConfig); 2]
    );
    (0..4).for_each(|at| group.crash(at));
    for request in [critical, Request::Normal(Command::Stock(1))] {
        assert_eq!(group.ask(1, &request), Ok(Outcome::Refused(Refusal::Unavailable)));
    }
}

#[test]
fn a_read_ends_well_only_at_a_member_that_reaches_a_quorum() {
    let group = &mut founded::<Plain>(3, 3);
    for (sides, end) in [(1, Output::Readable(7)), (0, Output::Unreadable(7))] {
        (0..3).for_each(|at| group.hosts[at].sides = sides);
        (0..3).for_each(|at| group.step(at, Input::Read(7)).unwrap());
        group.run(Span::secs(1));
        assert!(group.hosts.iter().all(|it| it.told.last() == Some(&end)));
    }
}

#[test]
fn an_operator_can_repeat_a_removal_while_another_member_is_down() {
    let (group, removal) =
        (&mut founded::<Full>(5, 4), Request::Remove(quorate::id::NodeId::new(5)));
    group.crash(3);
    for _ in 0..2 {
        group.users[OPERATOR] = group.new_user(OPERATOR).unwrap();
        assert_eq!(group.ask(OPERATOR, &removal), Ok(Outcome::Changed));
        group.run(Span::secs(5));
    }
}
