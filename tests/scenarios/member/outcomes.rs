//! Each request ends, and its outcome is true.

use super::*;
use quorate::id::ClientId;
use quorate::member::{Client, Input, Keys, Output};

#[test]
fn a_client_that_a_lone_member_refuses_finds_the_quorum() {
    let group = &mut founded::<Full>(5, 1);
    group.hosts[0].sides = 2;
    group.run(Span::secs(40));
    assert_eq!(stock(group, 0), Outcome::Done(0));
    let like = Request::Anyway(Command::Like("ann".into()));
    let outcomes = [(); 5].map(|()| group.ask(1, &like).unwrap());
    assert!(outcomes.contains(&Outcome::Done(0)), "{outcomes:?}");
}

#[test]
fn a_read_ends_although_the_quorum_is_lost_between_two_epochs() {
    for millis in 0..30 {
        let group = &mut founded::<Full>(4, millis);
        begin(group, 1, &Request::Critical(Command::Stock(1)));
        group.run(Span::millis(millis));
        (0..4).for_each(|at| group.hosts[at].sides = 0);
        let begun = [0, 1, 2, 3].map(|at| group.step(at, Input::Read(7)).is_ok());
        group.run(Span::secs(10));
        let is_end = |it: &Output| matches!(it, Output::Readable(7) | Output::Unreadable(7));
        assert_eq!(
            [0, 1, 2, 3].map(|at| group.hosts[at].told.iter().any(is_end)),
            begun,
            "{millis}"
        );
    }
}

#[test]
fn the_operator_is_heard_after_the_clients_have_changed_often() {
    let (without, keys) =
        (Sandbox::<Full>::config(4).with_frame_size(60_000), TestKeys::of(9).unwrap());
    let group = &mut started(&without, 1);
    for round in 0..16 {
        let ids = (1..=256)
            .map(|it| 256 * round + it)
            .filter(|it| *it < 4_064 && !(1_001..=1_003).contains(it))
            .map(ClientId::new);
        group.config =
            ids.clone().fold(without.clone(), |it, id| it.with_client(id, keys.public()));
        restart_all(group);
        group.run(Span::secs(1));
        for id in ids {
            let client = Client::new(&without, id.number()).unwrap().with_keys(id, keys).unwrap();
            group.users.push(quorate::__private::sandbox::User::new(client));
            begin(group, group.users.len() - 1, &Request::Critical(Command::Stock(1)));
        }
        group.run_until(Span::secs(1), |it| {
            it.users[CLIENTS..].iter().all(|it| it.outcome.is_some())
        });
        group.users.truncate(CLIENTS);
    }
    let beyond = Sandbox::<Full>::new(
        &without.with_client(ClientId::new(4_064), keys.public()),
        Shop::default(),
        1,
    );
    assert_eq!(beyond.err(), Some(quorate::member::ConfigError::Clients.into()));
    let add = Request::Add(quorate::id::NodeId::new(5), TestKeys::of(5).unwrap().public());
    assert_eq!(
        group.ask(OPERATOR, &add),
        Ok(Outcome::Changed),
        "{:?}",
        member(group, 0).state().figures()
    );
}
