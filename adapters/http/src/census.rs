//! How the groups of a cluster stand, for its pages.

use crate::answer::{Answer, Refusal};
use crate::gateway::Gateway;
use crate::node::{PATIENCE, Row, known_nodes, rows};
use crate::shared::Shared;
use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::get;
use quorate::id::GroupId;
use quorate_host::__private::{CENSUS, Census, Condition, GroupHealth, Presence};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// For how long a census counts. So a crowd of pages costs the nodes as much as one.
const FRESH: Duration = Duration::from_secs(1);
/// How many requests ask the members of a group at a time.
const ASKING: usize = 4;

#[derive(Clone)]
struct Asking {
    gateway: Gateway,
    last: Shared<Option<Arc<Census>>>,
    places: Arc<Semaphore>,
}

pub(crate) fn routes(gateway: Gateway) -> Router {
    Router::new()
        .route("/groups", get(overview))
        .route("/groups/{group}/", get(|| async { Html(include_str!("page.html")) }))
        .route("/groups/{group}/status", get(status))
        .with_state(Asking {
            gateway,
            last: Shared::default(),
            places: Arc::new(Semaphore::new(ASKING)),
        })
}

impl Asking {
    async fn census(&self) -> Result<Arc<Census>, Refusal> {
        let take = async {
            let mut asked = JoinSet::new();
            for (_, address) in known_nodes(&self.gateway).await {
                let (asker, group) = (self.gateway.asker.clone(), self.gateway.group);
                asked.spawn(async move {
                    Census::read(&asker.answer(&address, group, PATIENCE, CENSUS).await?)
                });
            }
            Census::merge(asked.join_all().await.iter().flatten()).map(Arc::new)
        };
        let silent = || {
            Refusal::unavailable(
                "no_quorum",
                "no node says how the groups stand; check that they run",
            )
        };
        self.last.not_older(FRESH, take).await.ok_or_else(silent)
    }
}

#[derive(Serialize)]
struct Overview<'a> {
    nodes: &'a [u64],
    complaints: Vec<String>,
    /// The worst first.
    sets: Vec<Alike<'a>>,
}

/// Groups whose replicas are on the same nodes, and do the same. So thousands of groups need few rows.
#[derive(Serialize)]
struct Alike<'a> {
    condition: Condition,
    lacks: &'a [u64],
    replicas: Vec<(u64, Presence)>,
    groups: Vec<u64>,
}

async fn overview(State(asking): State<Asking>) -> Result<Response, Refusal> {
    let (census, mut sets) = (asking.census().await?, BTreeMap::new());
    for GroupHealth { group, condition, lacks, replicas } in &census.groups {
        let (condition, mut replicas) = (*condition, replicas.clone());
        replicas.sort_unstable();
        let set = sets.entry((condition, *group > 0, replicas.clone()));
        set.or_insert(Alike { condition, lacks, replicas, groups: Vec::new() }).groups.push(*group);
    }
    let mut sets = Vec::from_iter(sets.into_values());
    sets.sort_by_key(|it| {
        (it.condition, std::cmp::Reverse(it.lacks.len()), it.groups.first().copied())
    });
    Ok(Answer(Overview { nodes: &census.nodes, complaints: census.complaints(), sets })
        .into_response())
}

/// The census names the members, so a group has a page although none of them answers.
async fn status(
    State(asking): State<Asking>,
    Path(group): Path<u64>,
) -> Result<Answer<Vec<Row>>, Refusal> {
    let (census, gateway) = (asking.census().await?, &asking.gateway);
    let Some(found) = census.group(group) else {
        let message =
            format!("group {group} does not exist; `quorate group list` shows those that do");
        return Err(Refusal::new(StatusCode::NOT_FOUND, "malformed", message));
    };
    let _place = gateway.place(&asking.places, None).await?;
    let mut nodes = known_nodes(gateway).await;
    nodes.retain(|(node, _)| found.replicas.iter().any(|it| Some(it.0) == *node));
    Ok(Answer(rows(gateway, GroupId::new(group), nodes).await))
}
