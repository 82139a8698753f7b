//! `/livez` and `/readyz`: whether to restart the node, and whether to send it clients.

mod voters;

use crate::gateway::Gateway;
use crate::metrics;
use crate::node::{self, Row};
use crate::shared::Shared;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::join;
use quorate::id::GroupId;
use quorate::lease::Name;
use quorate_host::clock::Pulse;
use quorate_host::group::cluster::directory;
use quorate_host::observer::health::Readiness;
use quorate_host::service::lease::Query;
use quorate_host::tls;
use quorate_host::wire::diagnostics;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// For how long the event loop of a living node may take no turn.
const SILENCE: Duration = Duration::from_secs(10);
/// How long the group has to confirm a read.
const READ: Duration = Duration::from_secs(3);
/// How long a node may check whether it is ready.
const CHECK: Duration = Duration::from_secs(6);
/// For how long the answers of the other voters count.
const HEARD: Duration = Duration::from_secs(1);
/// The first and the longest pause before a node that checks is asked again.
const PAUSES: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(400)];
/// The most committed entries that a ready node may have left to apply.
pub(crate) const LAG: u64 = 1_000;

/// How a gateway looks at the nodes. No kind of request waits for another kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct Health {
    pulse: Option<Pulse>,
    live: Shared<Result<(), String>>,
    ready: Shared<Result<(), String>>,
    voters: Shared<Result<(), String>>,
    pub(crate) status: Shared<Vec<Row>>,
    pub(crate) metrics: Shared<metrics::Node>,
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
    let check = async {
        settled(|| ask_ready(gateway)).await?;
        // A node may hear its leader and not reach it. A read takes the way of a write, needs a quorum, and stores nothing.
        let read = Query::One { scope: Name::new("readyz").map_err(|it| it.to_string())? };
        let read = async {
            match &gateway.directory {
                Some(it) => it
                    .within(READ)
                    .read(directory::Query::After(GroupId::new(u64::MAX)))
                    .await
                    .map(drop),
                None => gateway.leases.within(READ).read(read).await.map(drop),
            }
        };
        let voters = gateway.health.voters.not_older(HEARD, voters::can_store(gateway));
        let (confirmed, stored) = join(read, voters).await;
        confirmed.map_err(|failure| format!("the group confirms no read: {failure}")).and(stored)
    };
    gateway.health.ready.get(check).await
}

async fn ask_ready(gateway: &Gateway) -> Readiness {
    let Gateway { asker, node, group, .. } = gateway;
    let own = asker.answer(node, *group, node::PATIENCE, diagnostics::READY).await;
    // A node of an older version has only its status.
    let own = own.map(|text| Readiness::read(&text)).unwrap_or_default();
    let why = match asker.status(node, *group, node::PATIENCE).await {
        Err(failure) => failure.to_string(),
        // A node of a cluster may have no replica of the directory.
        Ok(status) if status.leader.is_none() && status.role != "none" => {
            "the node knows no leader: it is cut off, or the group has no quorum".to_owned()
        }
        Ok(status) if status.lag > LAG => {
            format!("the node has {} committed entries left to apply", status.lag)
        }
        Ok(_) => return own,
    };
    own.and(Readiness::NotReady(why))
}

/// Asks a node again and again while it checks whether it is ready.
pub(crate) async fn settled<F: Future<Output = Readiness>>(
    ask: impl Fn() -> F,
) -> Result<(), String> {
    let (began, [mut pause, longest]) = (Instant::now(), PAUSES);
    loop {
        match ask().await {
            Readiness::Checking(_) if began.elapsed() < CHECK => sleep(pause).await,
            Readiness::Checking(why) | Readiness::NotReady(why) => return Err(why),
            _ => return Ok(()),
        }
        pause = longest.min(pause * 2);
    }
}
