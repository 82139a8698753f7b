//! Tests of the client that has several requests under way in a Byzantine group, whose members run on threads.

use crate::clients::{acquire, until};
use quorate::lease::{Response, Table};
use quorate_host::service::lease::{Answer, Query};
use quorate_kit::sockets::{Nodes, State, clerk};
use quorate_kit::{Kind, PATIENCE, Plan, keys};
use quorate_tokio::council::{Client, NoAnswer};
use std::time::Duration;
use tokio::time::timeout;

/// A council in which the clerk's key belongs to three clients.
pub(crate) fn with_three_ids() -> Plan {
    Plan::of(Kind::Council)
        .with(|group| (1..=3).fold(group, |group, id| group.client(id, clerk().public())))
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_has_one_outcome_and_one_too_many_is_refused() {
    three_under_way(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_has_one_outcome_on_shared_connections() {
    three_under_way(true).await;
}

async fn three_under_way(shares: bool) {
    let connect = if shares { Client::<Table>::multiplexed } else { Client::secured };
    let mut nodes = Nodes::new(with_three_ids()).holding(State::Leases);
    let config = nodes.council_config(1);
    // Two members decide nothing, so the requests stay under way.
    nodes.start_all([1, 2]);
    let client = connect(&config, None, clerk(), PATIENCE).unwrap();
    assert_eq!(client.limit(), 3);
    let mut under_way = Vec::new();
    for scope in ["one", "two", "three"] {
        let mut request = Box::pin(client.propose(acquire(scope, "ann")));
        // Begins the request, and does not wait.
        assert!(timeout(Duration::ZERO, &mut request).await.is_err());
        under_way.push(request);
    }
    let refused = client.propose(acquire("four", "ann")).await.unwrap_err();
    assert_eq!(refused, NoAnswer::Busy { limit: 3 });
    nodes.start_all([3, 4]);
    for request in under_way {
        let response = request.await.unwrap();
        assert!(matches!(response, Response::Granted { .. }), "{response:?}");
    }
    let leases = |answer| match answer {
        Answer::Leases(leases) => leases.len(),
        other => panic!("{other:?}"),
    };
    let all = Query::List { prefix: String::new() };
    assert_eq!(leases(client.query(all.clone()).await.unwrap()), 3);
    // Each identity can be used again, also after a caller has not waited for the outcome.
    for _ in 0..3 {
        tokio::select! {
            biased;
            _ = client.query(all.clone()) => panic!("no answer comes at once"),
            () = std::future::ready(()) => {}
        }
    }
    until("a free identity", async || client.query(all.clone()).await.is_ok()).await;
    let refused = Client::<Table>::new(&config, keys(99), PATIENCE).unwrap_err();
    assert!(refused.to_string().starts_with("no client has the public key"), "{refused}");
}
