//! The changes of leases, as server-sent events.

use crate::answer::Refusal;
use crate::gateway::Gateway;
use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName};
use axum::response::{IntoResponse, Response as HttpResponse};
use futures_util::StreamExt as _;
use futures_util::stream::{iter, unfold};
use quorate::lease::Change;
use quorate_tokio::{Cursor, Watch, Watched};
use serde::Deserialize;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How often a watch without changes sends a comment, so that proxies keep the connection.
const ALIVE: Duration = Duration::from_secs(10);
/// How long the group has to answer a watch.
const PATIENCE: Duration = Duration::from_secs(5);
/// What a stream begins with, so that proxies pass the head of the answer on. A browser connects again after this many milliseconds.
const OPENING: &str = "retry: 1000\n\n";
/// The header with which nginx passes each part of an answer on at once.
const BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

#[derive(Deserialize)]
pub(crate) struct After {
    after: Option<String>,
}

/// Sends each change of a lease as a server-sent event, whose id is the cursor after it. A browser that connects again sends the
/// last id in a header.
pub(crate) async fn watch(
    State(gateway): State<Gateway>,
    Query(After { after }): Query<After>,
    headers: HeaderMap,
) -> Result<HttpResponse, Refusal> {
    let cursor = cursor_in(&headers, after.as_deref())?;
    let place = Arc::clone(&gateway.watches).try_acquire_owned().map_err(|_| {
        let message = "as many clients watch through this node as may; watch through another one";
        Refusal::unavailable("full", message)
    })?;
    let watch = gateway.watching.within(PATIENCE).resume_watch(cursor);
    let events = unfold(Some((watch, place)), |open| async {
        let (mut watch, place) = open?;
        Some(match next_event(&mut watch).await {
            Ok(text) => (text, Some((watch, place))),
            Err(last) => (last, None),
        })
    });
    // A comment does not interrupt the wait for the group, so it does not postpone `unavailable`.
    let events = unfold(Box::pin(events), |mut events| async {
        let next = timeout(ALIVE, events.next()).await;
        Some((next.unwrap_or_else(|_| Some(": no event\n\n".to_owned()))?, events))
    });
    let texts = iter([OPENING.to_owned()]).chain(events).map(Ok::<_, Infallible>);
    // A proxy that compresses an answer collects it first.
    let cache = (CACHE_CONTROL, "no-store, no-transform");
    let headers = [(CONTENT_TYPE, "text/event-stream"), cache, (BUFFERING, "no")];
    Ok((headers, Body::from_stream(texts)).into_response())
}

/// Where a watch begins. The header is newer than the query, which a browser repeats unchanged.
fn cursor_in(headers: &HeaderMap, after: Option<&str>) -> Result<Cursor, Refusal> {
    let (name, text) = match headers.get("last-event-id").filter(|id| !id.is_empty()) {
        Some(id) => ("Last-Event-ID", id.to_str().unwrap_or_default()),
        None => ("after", after.unwrap_or("0")),
    };
    text.parse().map_err(|error| Refusal::malformed(format!("{name}: {error}")))
}

/// The next event. The error is the last event of the stream: browsers drop comments, and a watcher must learn that another node
/// may know more.
async fn next_event(watch: &mut Watch) -> Result<String, String> {
    Ok(match watch.next().await {
        Ok(Watched::Event(event)) => {
            let kind = match event.change {
                Change::Granted => "granted",
                Change::Renewed => "renewed",
                Change::Released => "released",
                Change::Expired => "expired",
            };
            let data = serde_json::json!({
                "index": event.index, "scope": event.scope, "holder": event.holder, "token": event.token
            });
            format!("id: {}\nevent: {kind}\ndata: {data}\n\n", watch.cursor())
        }
        Ok(Watched::Forgotten(compacted)) => {
            let data = serde_json::json!({ "up_to": compacted.floor });
            format!("id: {}\nevent: forgotten\ndata: {data}\n\n", watch.cursor())
        }
        Err(failure) => {
            let data = serde_json::json!(Refusal::from(failure));
            return Err(format!("event: unavailable\ndata: {data}\n\n"));
        }
    })
}
