//! `/readyz` beside a node that has no leases, and beside one that cannot reach its leader.

use super::{Served, alone};
use quorate_host::__private::{CENSUS, Probe, Target};
use quorate_host::client::session::KnownGroup;
use quorate_host::wire::diagnostics::{READY, request_under};
use quorate_host::wire::protocol::{Ask, Member, ReplyBody, Status};
use quorate_kit::shop::{Command, Shop};
use quorate_kit::sockets::Nodes;
use quorate_kit::{PATIENCE, Runtime};
use quorate_tokio::{Failure, Group, GroupId, NodeId};

#[tokio::test]
async fn the_node_of_an_application_is_ready_and_has_metrics() {
    let nodes = Nodes::new(alone()).on(Runtime::Tokio).started();
    let group = Group::<Shop>::connect(&nodes.setup(), None).unwrap();
    group.within(PATIENCE).propose(Command::Deliver(1)).await.unwrap();
    let mut served = Served::beside(nodes).await;
    assert_eq!(served.get("/readyz").await.0, 200);
    assert!(served.get("/metrics").await.1.contains("quorate_ready 1\n"));
    served.nodes.stop(1);
    assert_eq!(served.get("/readyz").await.0, 503);
}

/// The followers are healthy, and would answer a query.
#[test]
fn a_follower_that_cannot_reach_its_leader_is_not_ready() {
    let nodes = ["follower", "another", "leader"].map(str::to_owned).to_vec();
    let target = Target {
        nodes,
        group: GroupId::new(1),
        identity: None,
        known: KnownGroup::default(),
        monitor: None,
    };
    let probe = Probe::new(target, |_, address, group, within, frame, _| {
        let about_itself = [
            request_under(READY, group),
            quorate_host::client::session::request(group, Ask::Status),
        ];
        let status = r#"{"node": 1, "group": 1, "role": "follower", "term": 1, "leader": 3,
            "first": 1, "last": 1, "durable": 1, "commit": 1, "applied": 1, "lag": 0}"#;
        if address == "leader" {
            Err(Failure::NoAnswer {
                within,
                nodes: vec![(address.to_owned(), "is blocked".to_owned())],
            })
        } else if about_itself.map(Result::unwrap).contains(&frame.unwrap()) {
            Ok(ReplyBody::Status(serde_json::from_str::<Status>(status).unwrap()))
        } else {
            Ok(ReplyBody::NotLeader { leader: Some((NodeId::new(3), "leader".to_owned())) })
        }
    });
    assert!(probe.ready().unwrap_err().contains("leader is blocked"));
}

/// Node 1 leads the directory, and cannot reach node 3, which it takes for down. Node 2 says `SAID` about group 7.
fn in_a_cluster<const SAID: usize>() -> Result<(), String> {
    let target = Target {
        nodes: vec!["1".to_owned()],
        group: GroupId::ZERO,
        identity: None,
        known: KnownGroup::default(),
        monitor: None,
    };
    let probe = Probe::new(target, |_, address, group, within, frame, _| {
        let frame = frame.unwrap();
        let asks = |it| frame == quorate_host::client::session::request(group, it).unwrap();
        let member = |node: u64| Member {
            node,
            life: None,
            slot: 0,
            address: node.to_string(),
            role: "voter".to_owned(),
            leaves: false,
        };
        let status = format!(
            r#"{{"node": {address}, "group": 0, "role": "leader", "term": 1, "leader": 1,
            "first": 1, "last": 1, "durable": 1, "commit": 1, "applied": 1, "lag": 0}}"#
        );
        if address == "3" {
            Err(Failure::NoAnswer { within, nodes: Vec::new() })
        } else if frame == request_under(CENSUS, group).unwrap() {
            let said = ["0r1r2d", "0r1L2r", "0r1r2r"][if address == "1" { 0 } else { SAID }];
            Ok(ReplyBody::Busy(format!("crash {address} 1 2 3\n7 {said}")))
        } else if asks(Ask::Members) {
            Ok(ReplyBody::Members([1, 2, 3].map(member).to_vec()))
        } else {
            Ok(ReplyBody::Status(serde_json::from_str(&status).unwrap()))
        }
    });
    probe.ready()
}

#[test]
fn a_node_of_a_cluster_must_reach_the_nodes_that_lead() {
    assert_eq!(in_a_cluster::<0>(), Ok(()), "node 3 is down");
    assert_eq!(in_a_cluster::<1>(), Ok(()), "node 3 leads nothing");
    assert!(in_a_cluster::<2>().unwrap_err().contains("group 7 is out of reach: node 3 "));
}
