//! The health and the metrics of a member of a Byzantine group, for the process that runs it.

use crate::answer::{Answer, Refusal};
use crate::health;
use crate::metrics;
use crate::shared::Shared;
use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use quorate_host::__private::member_ready;
use quorate_host::group::council::{MemberStatus, MemberSummary, Monitor};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

/// How long the member has to answer.
const PATIENCE: Duration = Duration::from_secs(2);
/// The most requests that the member is asked for at once.
const LOOKS: usize = 4;

/// The member, a place for each request that it is asked for, and whether it is ready.
#[derive(Clone)]
struct Watched(Monitor, Arc<Semaphore>, Shared<Result<(), String>>);

impl Watched {
    /// The status of the member. `None` if it does not answer in time, or has ended.
    async fn status(&self) -> Option<MemberStatus> {
        let asked = async {
            // The semaphore is never closed.
            let _place = self.1.acquire().await.ok()?;
            let (take, taken) = oneshot::channel();
            // If the client has gone, the answer is dropped.
            self.0.ask(|status| drop(take.send(status)));
            taken.await.ok()
        };
        timeout(PATIENCE, asked).await.ok().flatten()
    }
}

/// The routes `/livez`, `/readyz`, `/status` and `/metrics` of a running member.
///
/// They have the meaning that they have for every node. `/status` has one object, about this member.
pub fn member_routes(monitor: Monitor) -> Router {
    Router::new()
        .route("/livez", get(live))
        .route("/readyz", get(ready))
        .route("/status", get(status))
        .route("/metrics", get(show_metrics))
        .with_state(Watched(monitor, Arc::new(Semaphore::new(LOOKS)), Shared::default()))
}

const SILENT: &str = "the member does not answer";

async fn live(State(member): State<Watched>) -> Response {
    health::answer(member.status().await.map(drop).ok_or_else(|| SILENT.to_owned()))
}

async fn ready(State(member): State<Watched>) -> Response {
    health::answer(readiness(&member).await)
}

async fn readiness(member: &Watched) -> Result<(), String> {
    let monitor = member.0.clone();
    health::checked(member.2.clone(), move || member_ready(&monitor)).await
}

#[derive(Serialize)]
struct StatusObject<'a> {
    #[serde(flatten)]
    summary: MemberSummary,
    figures: &'a BTreeMap<String, u64>,
}

async fn status(State(member): State<Watched>) -> Response {
    let Some(status) = member.status().await else {
        return Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "silent", SILENT).into_response();
    };
    Answer(StatusObject { summary: status.summary(), figures: status.figures() }).into_response()
}

async fn show_metrics(State(member): State<Watched>, request: HeaderMap) -> Response {
    let is_ready = readiness(&member).await.is_ok();
    let status = member.status().await;
    let figures = status.as_ref().map(|it| it.figures().clone()).unwrap_or_default();
    metrics::answer(
        &request,
        metrics::Node { is_up: status.is_some(), is_ready, status: None, figures },
    )
}
