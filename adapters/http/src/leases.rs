//! Requests about leases.

use crate::answer::{Answer, Refusal, key, name, object};
use crate::call::{Call, Needs};
use axum::body::Bytes;
use axum::extract::{Path, Query};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response as HttpResponse};
use quorate::hlc::Stamp;
use quorate::id::Index;
use quorate::lease::{Command, Name, Response, Token};
use quorate::time::Span;
use quorate_host::lease::{Answer as Said, Lease, Query as Wanted};
use serde::{Deserialize, Serialize};
use std::time::{Duration, SystemTime};

/// The header that says how old an answer without a quorum is at most.
const AGE: &str = "without-quorum-for-ms";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Acquire {
    holder: String,
    duration_ms: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Renew {
    token: u64,
}

#[derive(Deserialize)]
pub(crate) struct Prefix {
    #[serde(default)]
    prefix: String,
}

#[derive(Deserialize)]
pub(crate) struct Accepted {
    /// Whether an old answer is accepted from a node that has no quorum.
    #[serde(default)]
    without_quorum: bool,
}

/// A lease that was granted or renewed. The holder counts the duration from when it sent the request.
#[derive(Serialize)]
struct Granted {
    scope: Name,
    #[serde(skip_serializing_if = "Option::is_none")]
    holder: Option<Name>,
    token: Token,
    duration_ms: u64,
}

/// A lease in the table.
#[derive(Serialize)]
struct Held {
    scope: Name,
    holder: Name,
    token: Token,
    expires_in_ms: u64,
}

pub(crate) async fn acquire(
    mut call: Call,
    Path(scope): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<HttpResponse, Refusal> {
    let Acquire { holder, duration_ms } = object(&body)?;
    let (scope, holder) = (name(&scope)?, name(&holder)?);
    let command = Command::Acquire { scope, holder, duration: Span::millis(duration_ms) };
    let key = key(&headers, &format!("{command:?}"))?;
    let leases = call.leases(Needs::Quorum).await?;
    let said = match key {
        None => leases.propose(command).await?,
        Some(key) => match leases.propose_once(&key, command).await? {
            // This may be the answer to an earlier request, and the lease may have ended since. Only a renewal tells.
            Response::Granted { token, .. } => {
                match leases.propose(Command::Renew { scope, token }).await? {
                    renewed @ Response::Granted { .. } => renewed,
                    _ => {
                        let message = "the lease that this Idempotency-Key acquired has ended; use another key";
                        return Err(Refusal::new(StatusCode::CONFLICT, "expired", message));
                    }
                }
            }
            refused => refused,
        },
    };
    granted(scope, Some(holder), said)
}

pub(crate) async fn renew(
    mut call: Call,
    Path(scope): Path<String>,
    body: Bytes,
) -> Result<HttpResponse, Refusal> {
    let (scope, Renew { token }) = (name(&scope)?, object(&body)?);
    let command = Command::Renew { scope, token: Token::new(Index::new(token)) };
    let leases = call.leases(Needs::Quorum).await?;
    granted(scope, None, leases.propose(command).await?)
}

pub(crate) async fn release(
    mut call: Call,
    Path(scope): Path<String>,
    Query(Renew { token }): Query<Renew>,
) -> Result<HttpResponse, Refusal> {
    let scope = name(&scope)?;
    let command = Command::Release { scope, token: Token::new(Index::new(token)) };
    let leases = call.leases(Needs::Quorum).await?;
    match leases.propose(command).await? {
        Response::Released => Ok(StatusCode::NO_CONTENT.into_response()),
        other => Err(refusal(&other)),
    }
}

pub(crate) async fn list(
    call: Call,
    Query(Prefix { prefix }): Query<Prefix>,
    Query(accepted): Query<Accepted>,
) -> Result<HttpResponse, Refusal> {
    let answer = |said| match said {
        Said::Leases(leases) => Answer(leases.iter().map(held).collect::<Vec<_>>()).into_response(),
        _ => Refusal::unexpected().into_response(),
    };
    read(call, accepted, Wanted::List { prefix }, answer).await
}

pub(crate) async fn one(
    call: Call,
    Path(scope): Path<String>,
    Query(accepted): Query<Accepted>,
) -> Result<HttpResponse, Refusal> {
    let answer = |said| match said {
        Said::Lease(Some(lease)) => Answer(held(&lease)).into_response(),
        Said::Lease(None) => refusal(&Response::NotHeld).into_response(),
        _ => Refusal::unexpected().into_response(),
    };
    read(call, accepted, Wanted::One { scope: name(&scope)? }, answer).await
}

/// Sends a query. The age of an answer without a quorum is in a header, because a list has no place for it.
async fn read(
    mut call: Call,
    Accepted { without_quorum }: Accepted,
    query: Wanted,
    answer: impl FnOnce(Said) -> HttpResponse,
) -> Result<HttpResponse, Refusal> {
    let (said, age) = if without_quorum {
        call.leases(Needs::State).await?.read_anyway(query).await?
    } else {
        (call.leases(Needs::Quorum).await?.read(query).await?, None)
    };
    let mut response = answer(said);
    if let Some(age) = age {
        response.headers_mut().insert(AGE, age.as_millis().into());
    }
    Ok(response)
}

fn granted(scope: Name, holder: Option<Name>, said: Response) -> Result<HttpResponse, Refusal> {
    match said {
        Response::Granted { token, duration, .. } => {
            Ok(Answer(Granted { scope, holder, token, duration_ms: duration.as_millis() })
                .into_response())
        }
        other => Err(refusal(&other)),
    }
}

fn held(lease: &Lease) -> Held {
    let Lease { scope, holder, token, expires_at, .. } = *lease;
    Held { scope, holder, token, expires_in_ms: time_until(expires_at) }
}

/// Why the table refused a request.
fn refusal(said: &Response) -> Refusal {
    match said {
        Response::Held { holder, expires_at, .. } => {
            let message = format!("{} holds the lease", holder.as_str());
            let mut refusal = Refusal::new(StatusCode::CONFLICT, "held", message);
            (refusal.holder, refusal.retry_in_ms) = (Some(*holder), Some(time_until(*expires_at)));
            refusal
        }
        Response::Expired { free_at } => {
            let message = "the lease has run out; acquire it again after the guard time";
            let mut refusal = Refusal::new(StatusCode::CONFLICT, "expired", message);
            refusal.retry_in_ms = Some(time_until(*free_at));
            refusal
        }
        Response::NotHeld => {
            let message = "there is no such lease; acquire it";
            Refusal::new(StatusCode::NOT_FOUND, "not_held", message)
        }
        Response::Full => {
            let message = "the group holds as many leases as it can; release some";
            Refusal::new(StatusCode::INSUFFICIENT_STORAGE, "full", message)
        }
        Response::BadDuration { least, most } => Refusal::malformed(format!(
            "a lease lasts from {} to {} ms",
            least.as_millis(),
            most.as_millis()
        )),
        _ => Refusal::unexpected(),
    }
}

/// The time until a stamp by this computer's clock, in milliseconds.
fn time_until(stamp: Stamp) -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let left = Duration::from_millis(stamp.millis()).saturating_sub(now);
    u64::try_from(left.as_millis()).unwrap_or(u64::MAX)
}
