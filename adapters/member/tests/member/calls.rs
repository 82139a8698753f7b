//! Proposals, reads and followers, at a member and through a client.

use crate::world::*;
use quorate::member::client::Refusal;
use quorate_member::{Applied, Client, Error, Runtime, Serde};
use std::time::Duration;

#[test]
fn each_member_keeps_the_order_of_its_proposals_also_of_dropped_ones() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 3);
        let mut last = Vec::new();
        for (id, member) in (0..).zip(group.members.values()) {
            (0..199).for_each(|it| drop(member.propose(Serde(id * 200 + it))));
            last.push(member.propose(Serde(id * 200 + 199)));
        }
        let places = Vec::from_iter(last.into_iter().map(|it| *it.wait().unwrap()));
        let all = list(group.at(1));
        for (id, place) in (0..).zip(places) {
            assert_eq!(all[place - 1], id * 200 + 199);
            assert!(all.iter().copied().filter(|it| it / 200 == id).eq(id * 200..id * 200 + 200));
        }
    });
}

#[test]
fn a_read_has_what_any_member_has_answered() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 3);
        for round in 0..30 {
            let length = add(group.at(round % 3 + 1), 7);
            assert_eq!(list(group.at((round + 1) % 3 + 1)).len(), length);
        }
    });
}

#[tokio::test]
async fn a_task_awaits_members_on_its_own_thread() {
    let mut group = Group::planned(Runtime::tokio(tokio::runtime::Handle::current()), 3);
    (1..=3).for_each(|id| group.found(id));
    assert_eq!(*group.at(1).propose(Serde(7)).await.unwrap(), 1);
    assert_eq!(*group.client().propose(Serde(8)).await.unwrap(), 2);
    group.at(2).shutdown().await.unwrap();
    group.open(2);
    assert_eq!(group.at(2).read(|it| it.0.0.clone()).await.unwrap(), [7, 8]);
}

#[test]
fn each_call_ends_without_a_quorum() {
    on_each_runtime(|runtime| {
        let mut group = Group::running(runtime, 2);
        group.stop(2);
        let client = group.client();
        let request = client.propose(Serde(6));
        let proposal = group.at(1).propose(Serde(7));
        let read = group.at(1).read(|_| ());
        let backup = group.at(1).backup();
        let unavailable = |it| matches!(it, Error::Refused(Refusal::Unavailable));
        let failed = |it| matches!(it, Error::Unknown) || unavailable(it);
        assert!(failed(request.wait().unwrap_err()));
        assert!(failed(proposal.wait().unwrap_err()));
        assert!(unavailable(read.wait().unwrap_err()));
        assert!(unavailable(backup.wait().unwrap_err()));
    });
}

#[test]
fn a_follower_gets_the_state_and_then_each_command() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 3);
        add(group.at(2), 1_000);
        let mut follower = group.at(2).follow();
        let Ok(Applied::State(mut last, state)) = follower.next().wait() else { panic!() };
        assert_eq!(state.0.0, [1_000]);

        let mut dropped = follower.next();
        assert!(result_now(&mut dropped).is_none());
        (0..100).for_each(|it| drop(group.at(1).propose(Serde(it))));
        add(group.at(1), 100);
        assert_eq!(list(group.at(2)).len(), 102);
        drop(dropped);
        group.at(2).shutdown().wait().unwrap();
        for expected in 0..=100 {
            let Ok(Applied::Command(at, command)) = follower.next().wait() else { panic!() };
            assert_eq!(*command, expected);
            assert!(at.entry.index >= last.entry.index);
            last = at;
        }
        assert!(matches!(follower.next().wait(), Err(Error::ShutDown)));
    });
}

#[test]
fn a_client_goes_on_while_each_member_is_away() {
    on_each_runtime(|runtime| {
        let mut group = Group::running(runtime, 3);
        let builder = Client::<State>::builder(&group.config).on(group.runtime.clone());
        let builder = builder.with_requests(4).with_timeout(Duration::MAX);
        let client = builder.connect(group.tcp()).unwrap();
        for id in 1..=3 {
            group.stop(id);
            let all = Vec::from_iter((0..20).map(|it| client.propose(Serde(it))));
            all.into_iter().for_each(|it| _ = it.wait().unwrap());
            assert_eq!(*client.query(Serde(0)).wait().unwrap() as u64, id * 20);
            group.open(id);
        }
        assert!(matches!(client.propose_critical(Serde(7)).wait(), Err(Error::NeedsKeys)));
        client.shutdown().wait().unwrap();
        assert!(matches!(client.propose(Serde(7)).wait(), Err(Error::ShutDown)));
    });
}

#[test]
fn a_client_names_its_mistakes() {
    on_each_runtime(|runtime| {
        let group = Group::planned(runtime, 1);
        let builder = || Client::<State>::builder(&group.config).on(group.runtime.clone());
        fails_with(builder().connect(group.tcp().listening_on("127.0.0.1:0")), "listening_on");
        assert!(builder().with_requests(0).connect(group.tcp()).is_err());
        let client = group.client();
        let proposal = client.propose(Serde(7));
        until("a warning", || client.warnings().iter().any(|it| it.contains(group.address(1))));
        drop(client);
        assert!(proposal.wait().is_err());
    });
}
