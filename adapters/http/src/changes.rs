//! The latest changes of leases, for the page. The page asks again and again and keeps no request open, because a browser has only
//! six connections to a host for all its tabs.

use crate::answer::{Answer, Refusal};
use crate::call::{Call, Needs};
use axum::extract::Query;
use quorate::id::Index;
use quorate::lease::{Change, Event, Name, Token};
use quorate_host::lease::{Answer as Said, Query as Wanted};
use serde::{Deserialize, Serialize};

pub(crate) const PATH: &str = "/changes";
/// The most changes of an answer.
const MOST: usize = 20;

#[derive(Deserialize)]
pub(crate) struct After {
    after: u64,
}

#[derive(Serialize)]
pub(crate) struct Latest {
    /// The newest first, without renewals.
    changes: Vec<Row>,
    /// The `after` of the next request.
    up_to: Index,
    /// Whether the group no longer remembers all changes.
    forgotten: bool,
}

#[derive(Serialize)]
struct Row {
    scope: Name,
    holder: Name,
    change: &'static str,
    token: Token,
}

pub(crate) async fn latest(
    mut call: Call,
    Query(After { after }): Query<After>,
) -> Result<Answer<Latest>, Refusal> {
    let after = Index::new(after);
    Ok(Answer(match call.leases(Needs::Quorum).await?.read(Wanted::Watch { after }).await? {
        Said::Events(events) => Latest {
            changes: events.iter().rev().filter_map(row).take(MOST).collect(),
            up_to: events.last().map_or(after, |event| event.index),
            forgotten: false,
        },
        Said::Forgotten(it) => Latest { changes: Vec::new(), up_to: it.floor, forgotten: true },
        _ => return Err(Refusal::unexpected()),
    }))
}

fn row(&Event { scope, holder, change, token, .. }: &Event) -> Option<Row> {
    let change = match change {
        Change::Granted => "granted",
        Change::Released => "released",
        Change::Expired => "expired",
        Change::Renewed => return None,
    };
    Some(Row { scope, holder, change, token })
}
