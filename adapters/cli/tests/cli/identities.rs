//! Clients stay with their group, and follow members that move.

use crate::copies::begin_many;
use crate::group::{Group, on_each_runtime};
use crate::ports::free_addresses;
use crate::program::{PATIENCE, await_some, quorate};
use crate::watches::{get, with_http};
use quorate::id::GroupId;
use quorate::lease::Table;
use quorate_host::service::lease::Query;
use quorate_std::client::{Client, Failure};
use quorate_tokio::Handle;
use std::fs;
use std::io::BufRead as _;

on_each_runtime!(clients_refuse_a_group_that_was_made_anew, a_follower_names_a_moved_member);

pub(crate) const GROUP: GroupId = GroupId::new(1);

pub(crate) fn list() -> Query {
    Query::List { prefix: String::new() }
}

/// Checks that a client has refused the nodes for their identity, and says what to do.
pub(crate) fn assert_foreign<T: std::fmt::Debug>(outcome: Result<T, Failure>) {
    let Err(Failure::Refused(why)) = &outcome else { panic!("{outcome:?}") };
    assert!(why.contains("another group") && why.contains("start it again"), "{why}");
}

fn clients_refuse_a_group_that_was_made_anew(runtime: &'static str) {
    let mut group = Group::start(1, runtime);
    let nodes = [group.address(1)];
    let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let handle = Handle::<Table>::new(&nodes, GROUP, PATIENCE).unwrap();
    let mut client = Client::<Table>::new(&nodes, GROUP, PATIENCE).unwrap();
    // A restart keeps the identity.
    for _ in 0..2 {
        client.query(list()).unwrap();
        tokio.block_on(handle.read(list())).unwrap();
        group.kill(1);
        group.spawn(1);
    }
    group.kill(1);
    fs::remove_dir_all(group.data(1)).unwrap();
    group.spawn(1);
    group.await_leader();

    assert_foreign(client.query(list()));
    assert_foreign(tokio.block_on(handle.read(list())));
    let expire = quorate::lease::Command::Expire;
    assert_foreign(tokio.block_on(handle.propose_once(b"a new session", expire)));
    let members = tokio.block_on(handle.members());
    assert!(matches!(&members, Err(Failure::Refused(why)) if why.contains("another group")));
}

#[test]
fn clients_of_many_groups_follow_a_replaced_node_and_refuse_other_nodes() {
    let mut group = Group::start(3, "std");
    begin_many(&mut group);
    let mut client = Client::<Table>::new(&[group.address(2)], GROUP, PATIENCE).unwrap();
    client.query(list()).unwrap();
    let identity = client.known_group().identity();
    group.kill(2);
    fs::remove_dir_all(group.data(2)).unwrap();
    group.spawn(2);
    group.ask_without(2, "group replace 2").done();
    await_some("the new node to lead", || (group.ask("transfer 2").code == Some(0)).then_some(()));
    client.query(list()).unwrap();
    assert_eq!(client.known_group().identity(), identity);

    begin_many(&mut group);
    assert_foreign(client.query(list()));
}

fn a_follower_names_a_moved_member(runtime: &'static str) {
    let mut group = Group::start(2, runtime);
    let (old, new) = (group.address(2), free_addresses(1)[0].to_string());
    group.kill(2);
    fs::write(group.config(2), group.configuration(2).replacen(&old, &new, 1)).unwrap();
    group.spawn(2);
    let nodes = [group.address(1)];
    await_some("node 1 to name the new address", || {
        let members = quorate_std::ask::members(&nodes, GROUP, PATIENCE).ok()?;
        members.iter().any(|it| it.address == new).then_some(())
    });
    // The leader hands over when it ends. If that is node 1, it comes back as a follower.
    await_some("node 2 to lead", || {
        let status = quorate_std::ask::status(&nodes[0], GROUP, PATIENCE).ok()?;
        if status.leader == Some(1) {
            group.terminate(1);
            group.spawn(1);
        }
        (status.leader == Some(2)).then_some(())
    });
    quorate(&format!("lease list --timeout 40s --nodes {}", nodes[0])).done();
}

#[test]
fn the_http_port_does_not_serve_a_group_that_has_the_address_of_a_member() {
    let mut group = Group::start(2, "std");
    group.kill(2);
    let stranger = format!(
        "[node]\nid = 9\nlisten = \"{0}\"\ndata = \"data/9\"\n[[member]]\nid = 9\naddress = \"{0}\"\n",
        group.address(2)
    );
    fs::write(group.config(2), stranger).unwrap();
    group.spawn(2);
    group.ask_without(1, "lease acquire theirs --holder bob --for 1m").done();
    // The port has never heard its own group answer.
    let http = with_http(&mut group, 1);
    let answer = await_some("the port to know its group", || {
        let lines = get(&http, "/v1/leases?timeout_ms=1000", "")?.lines();
        let answer: String = lines.map_while(Result::ok).collect();
        assert!(!answer.contains("theirs"), "{answer}");
        answer.contains("belongs to another group").then_some(answer)
    });
    assert!(answer.contains(" 503 "), "{answer}");
}
