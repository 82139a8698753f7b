//! What the nodes say about themselves.

use crate::answer::Answer;
use crate::gateway::Gateway;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use quorate::id::GroupId;
use quorate_host::wire::diagnostics;
use quorate_host::wire::protocol::Status;
use quorate_tokio::{Asker, Failure};
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;

/// How long a node has to answer a question about itself, and for each step on the way.
pub(crate) const LONGEST: Duration = Duration::from_secs(5);
pub(crate) const PATIENCE: Duration = Duration::from_secs(1);

/// A node, or why it does not answer.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Row {
    address: String,
    /// The number of a node that does not answer, if the group knows it. Otherwise it is in the status.
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<u64>,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    status: Option<Status>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// What keeps the node from working, if it says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    trouble: Option<String>,
    /// What the node does without a quorum, if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    degraded: Option<String>,
    figures: BTreeMap<String, u64>,
}

/// The status of each member. If no node says who the members are, the nodes that were given are asked.
pub(crate) async fn status(State(gateway): State<Gateway>) -> Response {
    Answer(
        gateway
            .health
            .status
            .get(async { rows(&gateway, gateway.group, known_nodes(&gateway).await).await })
            .await,
    )
    .into_response()
}

pub(crate) async fn rows(
    gateway: &Gateway,
    group: GroupId,
    nodes: Vec<(Option<u64>, String)>,
) -> Vec<Row> {
    let mut asked = JoinSet::new();
    for (place, (node, address)) in nodes.into_iter().enumerate() {
        let asker = gateway.asker.clone();
        asked.spawn(async move { (place, row(&asker, node, address, group).await) });
    }
    let mut rows = asked.join_all().await;
    rows.sort_by_key(|(place, _)| *place);
    // A member can be known at two addresses, and may answer at only one of them.
    rows.sort_by_key(|(_, row)| row.status.is_none());
    let mut seen = Vec::new();
    rows.retain(|(_, row)| {
        let node = row.status.as_ref().map(|status| status.node).or(row.node);
        let is_new = node.is_none_or(|node| !seen.contains(&node));
        seen.extend(node);
        is_new
    });
    rows.sort_by_key(|(place, _)| *place);
    rows.into_iter().map(|(_, row)| row).collect()
}

/// The node beside the gateway, and the members at the addresses that the group knows, with their numbers. A node that has
/// left is not among them.
pub(crate) async fn known_nodes(gateway: &Gateway) -> Vec<(Option<u64>, String)> {
    let members = gateway
        .asker
        .members(
            &gateway.leases.known_group().addresses_after(&gateway.nodes),
            gateway.group,
            PATIENCE,
        )
        .await;
    let Ok(members) = members else {
        return gateway.nodes.iter().map(|address| (None, address.clone())).collect();
    };
    let number = members.iter().find(|member| *member.address == *gateway.node).map(|it| it.node);
    let others = members.into_iter().filter(|member| *member.address != *gateway.node);
    let others = others.map(|member| (Some(member.node), member.address));
    std::iter::once((number, gateway.node.to_string())).chain(others).collect()
}

/// Asks one node.
async fn row(asker: &Asker, node: Option<u64>, address: String, group: GroupId) -> Row {
    match asker.status(&address, group, PATIENCE).await {
        Ok(status) => Row {
            node: None,
            status: Some(status),
            error: None,
            trouble: asker.answer(&address, group, PATIENCE, diagnostics::NUMBER).await,
            degraded: asker.answer(&address, group, PATIENCE, diagnostics::DEGRADED).await,
            figures: figures(asker, &address, group).await,
            address,
        },
        Err(failure) => Row {
            node,
            status: None,
            error: Some(reason(failure)),
            trouble: None,
            degraded: None,
            figures: BTreeMap::new(),
            address,
        },
    }
}

/// What happened when one node was asked.
fn reason(failure: Failure) -> String {
    match failure {
        Failure::NoAnswer { mut nodes, .. } => {
            nodes.pop().map_or_else(|| "did not answer".to_owned(), |(_, why)| why)
        }
        other => other.to_string(),
    }
}

/// The figures of a node by name.
pub(crate) async fn figures(asker: &Asker, address: &str, group: GroupId) -> BTreeMap<String, u64> {
    let text =
        asker.answer(address, group, PATIENCE, diagnostics::FIGURES).await.unwrap_or_default();
    quorate_host::__private::figures_in(&text)
}
