//! `/livez` and `/readyz`: whether to restart the node, and whether to send it clients.

use crate::counters::Counters;
use crate::gateway::Gateway;
use crate::metrics;
use crate::node::{self, Row};
use crate::shared::Shared;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use quorate_host::clock::Pulse;
use quorate_host::tls;
use quorate_tokio::__private::call;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// For how long the event loop of a living node may take no turn.
const SILENCE: Duration = Duration::from_secs(10);

/// How a gateway looks at the nodes. No kind of request waits for another kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct Health {
    pulse: Option<Pulse>,
    live: Shared<Result<(), String>>,
    ready: Shared<Result<(), String>>,
    pub(crate) status: Shared<Vec<Row>>,
    pub(crate) metrics: Shared<metrics::Node>,
    pub(crate) counters: Arc<Mutex<Counters>>,
}

impl Gateway {
    /// The same gateway for a node in this process that has a clone of `pulse` in its
    /// [settings](quorate_host::config::settings::Settings::pulse). `/livez` then needs no connection to the node.
    #[must_use]
    pub fn with_pulse(mut self, pulse: Pulse) -> Self {
        self.health.pulse = Some(pulse);
        self
    }
}

/// 200, or 503 with the reason.
pub(crate) fn answer(health: Result<(), String>) -> Response {
    match health {
        Ok(()) => "ok\n".into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, why + "\n").into_response(),
    }
}

/// Fails only if a restart may help.
pub(crate) async fn live(State(gateway): State<Gateway>) -> Response {
    answer(match &gateway.health.pulse {
        Some(pulse) => match pulse.silence().filter(|it| *it >= SILENCE) {
            Some(time) => Err(format!("the node has hung for {} s; restart it", time.as_secs())),
            None => Ok(()),
        },
        None => gateway.health.live.get(ask_live(&gateway)).await,
    })
}

async fn ask_live(gateway: &Gateway) -> Result<(), String> {
    let status = gateway.asker.status(&gateway.node, gateway.group, node::PATIENCE).await;
    // A restart helps neither against a certificate that has expired nor against a crowd.
    let runs = |why: &String| why.contains(tls::MARK) || why.contains("has no room");
    status.err().map(|it| it.to_string()).filter(|why| !runs(why)).map_or(Ok(()), Err)
}

pub(crate) async fn ready(State(gateway): State<Gateway>) -> Response {
    answer(readiness(&gateway).await)
}

/// Whether the node and a quorum can store, and the group serves the requests of this gateway.
pub(crate) async fn readiness(gateway: &Gateway) -> Result<(), String> {
    let probe = Arc::clone(&gateway.probe);
    checked(gateway.health.ready.clone(), move || probe.ready()).await
}

/// Runs a check that blocks, or shares the one that is under way. A client that hangs up does not end it, so only one runs at a time.
pub(crate) async fn checked(
    last: Shared<Result<(), String>>,
    check: impl FnOnce() -> Result<(), String> + Send + 'static,
) -> Result<(), String> {
    let check = async { call(|| Ok(check())).await.map_err(|it| it.to_string())? };
    last.get_detached(check).await.map_err(|it| it.to_string())?
}
