//! The health and the metrics of a member of a Byzantine group, for the process that runs it.

use crate::answer::{Answer, Refusal};
use crate::health::{self, LAG, settled};
use crate::metrics;
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use quorate_host::group::council::{MemberStatus, MemberSummary, Monitor};
use quorate_host::observer::health::Readiness;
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

/// The member, and a place for each request that it is asked for.
#[derive(Clone)]
struct Watched(Monitor, Arc<Semaphore>);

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
        .with_state(Watched(monitor, Arc::new(Semaphore::new(LOOKS))))
}

const SILENT: &str = "the member does not answer";

async fn live(State(member): State<Watched>) -> Response {
    health::answer(member.status().await.map(drop).ok_or_else(|| SILENT.to_owned()))
}

async fn ready(State(member): State<Watched>) -> Response {
    health::answer(settled(|| readiness(&member)).await)
}

/// Whether the member can take part in a decision: it can store, reaches a quorum, knows the primary and has executed nearly
/// everything.
async fn readiness(member: &Watched) -> Readiness {
    let Some(status) = member.status().await else { return Readiness::NotReady(SILENT.to_owned()) };
    let found = status.readiness().clone();
    let why = match status.summary() {
        it if it.is_joining => {
            "the log of the member is empty, and it waits for the others".to_owned()
        }
        it if it.primary.is_none() => "the member waits for the next view".to_owned(),
        it if it.lag > LAG => {
            format!("the member has {} committed positions left to execute", it.lag)
        }
        _ => return found,
    };
    found.and(Readiness::NotReady(why))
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

async fn show_metrics(State(member): State<Watched>) -> Response {
    let is_ready = settled(|| readiness(&member)).await.is_ok();
    let status = member.status().await;
    let figures = status.as_ref().map(|it| it.figures().clone()).unwrap_or_default();
    metrics::answer(metrics::Node { is_up: status.is_some(), is_ready, status: None, figures })
}
