//! The latest changes of leases, for the page. The page asks again and again and keeps no request open, because a browser has only
//! six connections to a host for all its tabs.

use crate::answer::{Answer, Refusal};
use crate::call::{Call, Needs};
use axum::extract::Query;
use quorate::id::Index;
use quorate::lease::{Change, Event, Name, Token};
use quorate_host::client::lease::{Following, NoCursor, Watched};
use quorate_host::service::lease::{Answer as Said, Query as Wanted};
use serde::{Deserialize, Serialize};

pub(crate) const PATH: &str = "/changes";
/// The most changes of an answer.
const MOST: usize = 20;
/// How many log entries before a gap are tried, until the group remembers their changes.
const LOOK_BACK: [u64; 4] = [1_024, 64, 8, 1];

#[derive(Deserialize)]
pub(crate) struct After {
    after: String,
}

#[derive(Serialize)]
pub(crate) struct Latest {
    /// The newest first, without renewals.
    changes: Vec<Row>,
    /// The `after` of the next request.
    cursor: String,
    /// Whether changes are missing between `after` and these, or `after` is a place of another group.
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
    let after = after.parse().map_err(|it: NoCursor| Refusal::malformed(format!("after: {it}")))?;
    let mut following = Following::resume(after);
    // A watch needs a second query if the answer to the first does not show its place.
    for _ in 0..2 {
        let (leases, query) = (call.leases(Needs::Quorum).await?, following.query());
        let answer = leases.read(query.clone()).await?;
        if following.hear_from(answer, leases.known_group())? || following.query() == query {
            break;
        }
    }
    let (mut events, mut forgotten) = (Vec::new(), false);
    while let Some(watched) = following.pop() {
        match watched {
            Watched::Event(event) => events.push(event),
            Watched::Forgotten(it) => {
                (events, forgotten) = (until(&mut call, it.floor).await?, true)
            }
        }
    }
    let changes = events.iter().rev().filter_map(row).take(MOST).collect();
    Ok(Answer(Latest { changes, cursor: following.cursor().to_string(), forgotten }))
}

/// The last changes up to an entry. After a gap a watch continues with the next change, and would leave a busy group's page empty.
async fn until(call: &mut Call, last: Index) -> Result<Vec<Event>, Refusal> {
    for entries in LOOK_BACK {
        let after = Index::new(last.number().saturating_sub(entries));
        let answer = call.leases(Needs::Quorum).await?.read(Wanted::Watch { after }).await?;
        if let Said::Events(mut events) = answer {
            events.retain(|event| event.index <= last);
            return Ok(events);
        }
    }
    Ok(Vec::new())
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
