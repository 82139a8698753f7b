//! The changes of leases, as server-sent events.

use crate::answer::Refusal;
use crate::gateway::Gateway;
use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response as HttpResponse};
use futures_util::stream::unfold;
use quorate::id::Index;
use quorate::lease::Change;
use quorate_tokio::{Watch, Watched};
use serde::Deserialize;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How often a watch without changes sends a comment, so that proxies keep the connection.
const ALIVE: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
pub(crate) struct After {
    #[serde(default)]
    after: u64,
}

/// Sends each change of a lease as a server-sent event, whose id is the entry of the log that made it. A browser that
/// connects again sends the last id in a header.
pub(crate) async fn watch(
    State(gateway): State<Gateway>,
    Query(After { after }): Query<After>,
    headers: HeaderMap,
) -> Result<HttpResponse, Refusal> {
    let place = Arc::clone(&gateway.watches).try_acquire_owned().map_err(|_| {
        let message = "as many clients watch through this node as may; watch through another one";
        Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "full", message)
    })?;
    let last = headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse().ok());
    let watch = gateway.watching.watch(Index::new(last.unwrap_or(after)));
    let events = unfold((watch, place), |(mut watch, place)| async {
        let text = next_event(&mut watch).await;
        Some((Ok::<_, Infallible>(text), (watch, place)))
    });
    let headers = [(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-store")];
    Ok((headers, Body::from_stream(events)).into_response())
}

/// The next event, or a comment if nothing changes for a while or the group does not answer.
async fn next_event(watch: &mut Watch) -> String {
    match timeout(ALIVE, watch.next()).await {
        Ok(Ok(Watched::Event(event))) => {
            let kind = match event.change {
                Change::Granted => "granted",
                Change::Renewed => "renewed",
                Change::Released => "released",
                Change::Expired => "expired",
            };
            let data = serde_json::json!({
                "index": event.index, "scope": event.scope, "holder": event.holder, "token": event.token
            });
            format!("id: {}\nevent: {kind}\ndata: {data}\n\n", event.index)
        }
        Ok(Ok(Watched::Forgotten(compacted))) => {
            let data = serde_json::json!({ "up_to": compacted.floor });
            format!("id: {}\nevent: forgotten\ndata: {data}\n\n", compacted.floor)
        }
        Ok(Err(_)) => ": the group does not answer\n\n".to_owned(),
        Err(_) => ": nothing has changed\n\n".to_owned(),
    }
}
