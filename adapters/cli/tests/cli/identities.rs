//! Clients stay with their group, and follow members that move.

use crate::groups::{GROUP, cluster, on_each_runtime, raft};
use crate::http::{get, with_http};
use crate::program::await_success;
use quorate::lease::Table;
use quorate_host::service::lease::Query;
use quorate_kit::{PATIENCE, Runtime, await_some, free_addresses};
use quorate_std::client::{Client, Failure};
use quorate_tokio::Handle;

on_each_runtime!(clients_refuse_a_group_that_was_made_anew, a_follower_names_a_moved_member);

pub(crate) fn list() -> Query {
    Query::List { prefix: String::new() }
}

/// Checks that a client has refused the nodes for their identity, and says what to do.
pub(crate) fn assert_foreign<T: std::fmt::Debug>(outcome: Result<T, Failure>) {
    let Err(Failure::Refused(why)) = &outcome else { panic!("{outcome:?}") };
    assert!(why.contains("another group") && why.contains("start it again"), "{why}");
}

fn clients_refuse_a_group_that_was_made_anew(runtime: Runtime) {
    let mut group = raft(1).on(runtime).start();
    let nodes = [group.address(1)];
    let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let handle = Handle::<Table>::new(&nodes, GROUP, PATIENCE).unwrap();
    let mut client = Client::<Table>::new(&nodes, GROUP, PATIENCE).unwrap();
    // A restart keeps the identity.
    for _ in 0..2 {
        client.query(list()).unwrap();
        tokio.block_on(handle.read(list())).unwrap();
        group.restart(1);
    }
    group.lose_disk(1);
    group.start(1);
    group.leader();

    assert_foreign(client.query(list()));
    assert_foreign(tokio.block_on(handle.read(list())));
    let expire = quorate::lease::Command::Expire;
    assert_foreign(tokio.block_on(handle.propose_once(b"a new session", expire)));
    let members = tokio.block_on(handle.members());
    assert!(matches!(&members, Err(Failure::Refused(why)) if why.contains("another group")));
}

#[test]
fn clients_of_many_groups_follow_a_replaced_node_and_refuse_other_nodes() {
    let mut group = cluster(3, Runtime::Threads);
    let mut client = Client::<Table>::new(&[group.address(2)], GROUP, PATIENCE).unwrap();
    client.query(list()).unwrap();
    let identity = client.known_group().identity();
    group.lose_disk(2);
    group.start(2);
    group.ask_without(2, "group replace 2").done();
    await_success("the new node to lead", || group.ask("transfer 2"));
    client.query(list()).unwrap();
    assert_eq!(client.known_group().identity(), identity);

    (1..=3).for_each(|node| group.lose_disk(node));
    group.start_all();
    group.ask("group create 1").done();
    assert_foreign(client.query(list()));
}

fn a_follower_names_a_moved_member(runtime: Runtime) {
    let mut group = raft(2).on(runtime).start();
    let new = free_addresses(1)[0].to_string();
    group.set(2, "node", "listen", &*new);
    group.restart(2);
    let nodes = [group.address(1)];
    await_some("node 1 to name the new address", || {
        let members = quorate_std::ask::members(&nodes, GROUP, PATIENCE).ok()?;
        members.iter().any(|it| it.address == new).then_some(())
    });
    // The leader hands over when it ends. If that is node 1, it comes back as a follower.
    await_some("node 2 to lead", || {
        let status = quorate_std::ask::status(&nodes[0], GROUP, PATIENCE).ok()?;
        if status.leader == Some(1) {
            group.stop(1);
            group.start(1);
        }
        (status.leader == Some(2)).then_some(())
    });
    group.ask_at(&[1], "lease list").done();
}

#[test]
fn the_http_port_does_not_serve_a_group_that_has_the_address_of_a_member() {
    let mut group = raft(2).start();
    group.write_file(2, &[2]);
    group.edit(2, |file| {
        file.table("node").set("id", 9).set("data", "data/9");
        file.member(2).set("id", 9);
    });
    group.restart(2);
    group.ask_without(1, "lease acquire theirs --holder bob --for 1m").done();
    // The port has never heard its own group answer.
    let http = with_http(&mut group, 1, "");
    let answer = await_some("the port to know its group", || {
        let answer = get(http, "/v1/leases?timeout_ms=1000")?;
        assert!(!answer.text.contains("theirs"), "{answer:?}");
        answer.text.contains("belongs to another group").then_some(answer)
    });
    assert_eq!(answer.code, 503, "{answer:?}");
}
