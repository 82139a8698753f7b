//! Founding, opening and joining, and the end of a member.

use crate::world::*;
use quorate::id::NodeId;
use quorate::member::{RecoverError, Status};
use quorate_member::{Error, Files, Serde, Tcp};
use std::fs;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

#[test]
fn each_start_refuses_the_wrong_files_and_the_wrong_node() {
    on_each_runtime(|runtime| {
        let mut group = Group::planned(runtime, 1);
        let open = |it: &Group, id, files| it.builder(id).open(it.files(files), it.tcp());
        let found = |it: &Group, id| it.builder(id).found(it.files(1), it.tcp());
        let join = |it: &Group, id| it.builder(id).join(it.files(1), it.tcp());
        assert!(matches!(open(&group, 1, 1), Err(Error::Empty)));
        assert!(matches!(found(&group, 2), Err(Error::NoFounder(_))));
        assert!(matches!(join(&group, 1), Err(Error::Founder(_))));
        group.found(1);
        add(group.at(1), 7);
        group.stop(1);

        assert!(matches!(found(&group, 1), Err(Error::NotEmpty)));
        assert!(matches!(join(&group, 2), Err(Error::NotEmpty)));
        assert!(matches!(open(&group, 2, 1), Err(Error::Start(RecoverError::OtherNode(_)))));
        group.config = config(2, 1);
        assert!(matches!(open(&group, 1, 1), Err(Error::Start(RecoverError::OtherConfig))));
        group.config = config(1, 1);
        group.open(1);
        assert_eq!(list(group.at(1)), [7]);
    });
}

#[test]
fn a_founding_can_be_repeated_after_a_mistake_in_the_addresses() {
    on_each_runtime(|runtime| {
        let mut group = Group::planned(runtime, 1);
        let found = |tcp| group.builder(1).found(group.files(1), tcp);
        let only = |id, address: &str| Tcp::new([(NodeId::new(id), address)]);
        fails_with(found(only(1, "127.0.0.1")), "HOST:PORT");
        fails_with(found(only(1, "tcp://127.0.0.1:0")), "HOST:PORT");
        fails_with(found(only(2, group.address(2))), "the address of node 1");
        let taken = TcpListener::bind(group.address(1)).unwrap();
        fails_with(found(group.tcp()), group.address(1));
        drop(taken);
        group.found(1);
        assert_eq!(add(group.at(1), 7), 1);
    });
}

#[test]
fn a_founder_can_restart_while_it_waits_for_the_others() {
    on_each_runtime(|runtime| {
        let mut group = Group::planned(runtime, 2);
        group.found(1);
        until("its files", || group.at(1).status().wait().unwrap().status == Status::Waiting);
        group.stop(1);
        group.open(1);
        let early = group.at(1).propose(Serde(7));
        group.found(2);
        assert_eq!(*early.wait().unwrap(), 1);
    });
}

#[test]
fn a_founder_that_has_lost_its_disk_stops_and_is_replaced() {
    on_each_runtime(|runtime| {
        let mut group = Group::running(runtime, 3);
        add(group.at(3), 7);
        group.stop(3);
        fs::remove_dir_all(group.path(3)).unwrap();
        fails_with(group.builder(3).open(group.files(3), group.tcp()), "a new id");
        group.found(3);
        fails_with(group.at(3).stopped().wait(), "lost its disk");

        let replaced = group.at(1).replace(NodeId::new(3), NodeId::new(4));
        group.join(4);
        replaced.wait().unwrap();
        assert_eq!(group.voters(1), [1, 2, 4]);
        assert_eq!(list(group.at(4)), [7]);
    });
}

#[test]
fn a_shutdown_frees_the_lock_and_the_port_at_once() {
    on_each_runtime(|runtime| {
        let mut group = Group::running(runtime, 3);
        for round in 0..6 {
            let id = u64::from(round % 3 + 1);
            fails_with(Files::open(group.path(id)), "another member uses this file");
            add(group.at(id), round);
            group.stop(id);
            group.open(id);
        }
        (1..=3).for_each(|id| group.stop(id));
        (1..=3).for_each(|id| group.open(id));
        assert_eq!(list(group.at(2)), [0, 1, 2, 3, 4, 5]);
    });
}

#[test]
fn a_member_ends_with_its_last_handle() {
    on_each_runtime(|runtime| {
        let mut group = Group::running(runtime, 1);
        let clone = group.at(1).clone();
        let stopped = clone.stopped();
        group.members.clear();
        add(&clone, 7);
        drop(clone);
        stopped.wait().unwrap();
        group.open(1);
        assert_eq!(list(group.at(1)), [7]);
    });
}

#[test]
fn no_thread_or_task_is_left_after_a_shutdown() {
    on_each_runtime(|runtime| {
        let mut group = Group::planned(runtime, 2);
        // Each thread or task of a member keeps its listener.
        let token = Arc::new(());
        let kept = Arc::clone(&token);
        let builder = group.builder(1).with_events(move |_| _ = Arc::strong_count(&kept));
        let member = builder.found(group.files(1), group.tcp()).unwrap();
        group.found(2);
        let client = group.client();
        client.propose(Serde(7)).wait().unwrap();
        let _idle = TcpStream::connect(group.address(1)).unwrap();
        drop(member);
        until("the end of all", || Arc::strong_count(&token) == 1);
    });
}

#[test]
fn a_shutdown_ends_every_call() {
    on_each_runtime(|runtime| {
        let mut group = Group::planned(runtime, 2);
        group.found(1);
        let member = group.at(1);
        let proposal = member.propose(Serde(7));
        let read = member.read(|_| ());
        let removal = member.remove(NodeId::new(2));
        member.shutdown().wait().unwrap();
        member.shutdown().wait().unwrap();
        assert!(matches!(proposal.wait(), Err(Error::ShutDown)));
        assert!(matches!(read.wait(), Err(Error::ShutDown)));
        assert!(matches!(removal.wait(), Err(Error::ShutDown)));
        assert!(matches!(member.status().wait(), Err(Error::ShutDown)));
        assert!(matches!(member.follow().next().wait(), Err(Error::ShutDown)));
    });
}
