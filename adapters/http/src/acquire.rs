//! Acquiring and renewing a lease. Status 200 says that the client holds the lease and has time to use it. Status 503 says that no
//! command of the request has taken effect.
//!
//! The node does not answer 200 if the group has taken more than nine tenths of the duration. It releases such a lease and answers
//! 409. To a renewal or a request with a key it answers 504.
//!
//! The node also releases a lease whose client closes the connection before the grant, unless the request has a key. A client that closes
//! within 250 ms of its request counts as still reading, because it may have closed only its sending side. In that case, and after
//! 504, the group may hold a lease whose token no client has, until it runs out. With a key the client gets that token.
//!
//! A request stops waiting when its client closes the connection, or only its sending side. If the group grants the lease at that
//! moment, the node releases it, unless the request has a key. At most 256 requests wait at one node; further ones get 503.
//!
//! An acquire without a key takes one log entry. With a key it takes three: a session for the key, the grant, and a renewal that shows
//! that the grant is not an old one. A watch reports that renewal.

use crate::answer::{Answer, Refusal, key, object};
use crate::call::{Call, Needs};
use crate::leases::refusal;
use crate::names::Named;
use crate::peer::{Peer, noting_departure};
use crate::waiting::{Waiter, Woken};
use axum::body::Bytes;
use axum::extract::{Extension, Query};
use axum::http::{HeaderMap, StatusCode};
use quorate::id::Index;
use quorate::lease::{Command, Name, Response, Table, Token};
use quorate::time::Span;
use quorate_tokio::Handle;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The longest time that a request may wait for a lease, in milliseconds.
const LONGEST_WAIT: u64 = 60_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Acquire {
    holder: String,
    duration_ms: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Renew {
    token: u64,
}

#[derive(Deserialize)]
pub(crate) struct Wait {
    wait_ms: Option<u64>,
}

/// A lease that was granted or renewed. The holder counts `waited_ms` and the duration from when it sent the request.
#[derive(Serialize)]
pub(crate) struct Granted {
    scope: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    holder: Option<String>,
    token: Token,
    duration_ms: u64,
    /// The time from the arrival of a request with `wait_ms` until the gateway sent the command that was granted.
    #[serde(skip_serializing_if = "Option::is_none")]
    waited_ms: Option<u64>,
}

pub(crate) async fn acquire(
    mut call: Call,
    Extension(scope): Extension<Named>,
    peer: Option<Extension<Arc<Peer>>>,
    Query(Wait { wait_ms }): Query<Wait>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Answer<Granted>, Refusal> {
    let (arrived, Acquire { holder, duration_ms }) = (Instant::now(), object(&body)?);
    if wait_ms > Some(LONGEST_WAIT) {
        return Err(Refusal::malformed(format!("wait_ms is a number from 0 to {LONGEST_WAIT}")));
    }
    let (holder, duration) = (Named::new(holder)?, Span::millis(duration_ms));
    let command = Command::Acquire { scope: scope.name, holder: holder.name, duration };
    let key = key(&headers, &format!("{command:?}"))?;
    let mut attempts = Attempts { scope: scope.name, command, key, made: 0, began: arrived };
    let peer = peer.map(|it| it.0);
    let (said, mut is_gone) = noting_departure(peer.as_deref(), attempts.next(&mut call)).await;
    let mut said = said?;
    if let Some(wait @ 1..) = wait_ms.filter(|_| is_taken(&said)) {
        let until = arrived + Duration::from_millis(wait);
        let mut waiter = Waiter::new(&call.gateway, peer, scope.name, until)?;
        said = attempts.repeat(&mut call, &mut waiter, said, holder.name).await?;
        is_gone = waiter.is_gone();
    }
    let Response::Granted { token, duration, .. } = said else {
        let mut refusal = refusal(&said, &call.gateway).await;
        if matches!(said, Response::Held { holder: it, .. } if it == holder.name) {
            refusal.holder = Some(holder.text);
        }
        return Err(refusal);
    };
    let counts_from = if wait_ms.is_some() { attempts.began } else { arrived };
    let is_useful = leaves_time(counts_from, duration);
    // The lease of a key is never given back: the client may know its token from another request with that key.
    if attempts.key.is_some() && !is_useful {
        return Err(too_late());
    }
    if attempts.key.is_none() && (is_gone || !is_useful) {
        give_back(&call.gateway.leases, scope.name, token).await;
        let message = if is_gone {
            "the lease was granted after the client had closed its sending side; acquire it again"
        } else {
            "the lease was granted too late to be used; acquire it again"
        };
        let mut refusal = Refusal::new(StatusCode::CONFLICT, "expired", message);
        refusal.retry_in_ms = Some(0);
        return Err(refusal);
    }
    Ok(Answer(Granted {
        scope: scope.text,
        holder: Some(holder.text),
        token,
        duration_ms: duration.as_millis(),
        waited_ms: wait_ms.map(|_| Span::from(counts_from - arrived).as_millis()),
    }))
}

pub(crate) async fn renew(
    mut call: Call,
    Extension(scope): Extension<Named>,
    body: Bytes,
) -> Result<Answer<Granted>, Refusal> {
    let (arrived, Renew { token }) = (Instant::now(), object(&body)?);
    let command = Command::Renew { scope: scope.name, token: Token::new(Index::new(token)) };
    match call.leases(Needs::Commit).await?.propose(command).await? {
        Response::Granted { duration, .. } if !leaves_time(arrived, duration) => Err(too_late()),
        Response::Granted { token, duration, .. } => {
            let (scope, duration_ms) = (scope.text, duration.as_millis());
            Ok(Answer(Granted { scope, holder: None, token, duration_ms, waited_ms: None }))
        }
        other => Err(refusal(&other, &call.gateway).await),
    }
}

/// The attempts of one request to acquire a lease.
struct Attempts {
    scope: Name,
    command: Command,
    key: Option<Vec<u8>>,
    made: u64,
    /// When the last one was sent. The group counts the duration from a later moment.
    began: Instant,
}

impl Attempts {
    async fn next(&mut self, call: &mut Call) -> Result<Response, Refusal> {
        let leases = call.leases(Needs::Commit).await?;
        (self.began, self.made) = (Instant::now(), self.made + 1);
        let Some(mut key) = self.key.clone() else {
            return acquire_or_give_back(leases, self.scope, self.command).await;
        };
        // The group remembers refusals too, so each attempt has its own key. A repeated request goes through the same keys.
        if self.made > 1 {
            key.extend(self.made.to_le_bytes());
        }
        let said = leases.propose_once(&key, self.command).await?;
        let Response::Granted { token, .. } = said else { return Ok(said) };
        // This may be the answer to an earlier request, and the lease may have ended since. Only a renewal tells.
        // The reply does not say whether it is a repetition, so a first request needs the renewal too.
        let renew = Command::Renew { scope: self.scope, token };
        match call.leases(Needs::Commit).await?.propose(renew).await {
            Ok(renewed @ Response::Granted { .. }) => Ok(renewed),
            Ok(_) => {
                let message =
                    "the lease that this Idempotency-Key acquired has ended; use another key";
                Err(Refusal::new(StatusCode::CONFLICT, "expired", message))
            }
            Err(_) => Err(Refusal::unknown(
                "the lease was granted, but the group did not confirm that it still lasts; repeat the request with the same key",
            )),
        }
    }

    /// Makes an attempt whenever the lease may be available, and a last one when the time to wait is over.
    async fn repeat(
        &mut self,
        call: &mut Call,
        waiter: &mut Waiter,
        mut said: Response,
        holder: Name,
    ) -> Result<Response, Refusal> {
        loop {
            call.rest();
            let woken = waiter.wait(&said, self.key.as_ref().map(|_| holder)).await;
            match woken {
                Woken::Chance | Woken::Late => said = self.next(call).await?,
                Woken::Gone => return Ok(said),
                Woken::Ending => {
                    let message = "this node ends; the request had no effect; wait at another node";
                    return Err(Refusal::unavailable("busy", message));
                }
            }
            if woken == Woken::Late || !is_taken(&said) {
                return Ok(said);
            }
        }
    }
}

/// Sends the command. If the future is dropped and the lease is granted, it is released: no client knows its token.
async fn acquire_or_give_back(
    leases: Handle<Table>,
    scope: Name,
    command: Command,
) -> Result<Response, Refusal> {
    let (tell, told) = oneshot::channel();
    tokio::spawn(async move {
        if let Err(Ok(Response::Granted { token, .. })) = tell.send(leases.propose(command).await) {
            give_back(&leases, scope, token).await;
        }
    });
    let lost = |_| Refusal::unknown("this node ends; the lease was granted or not");
    Ok(told.await.map_err(lost)??)
}

/// Releases a lease whose token no client has. If that fails, the lease runs out.
async fn give_back(leases: &Handle<Table>, scope: Name, token: Token) {
    let _ = leases.propose(Command::Release { scope, token }).await;
}

/// Whether waiting helps against this response.
const fn is_taken(said: &Response) -> bool {
    matches!(said, Response::Held { .. } | Response::Expired { .. })
}

/// Whether a client that counts the duration from this moment has a tenth of it left.
fn leaves_time(counts_from: Instant, duration: Span) -> bool {
    Span::from(counts_from.elapsed()) <= duration.minus(duration.divided(10))
}

fn too_late() -> Refusal {
    Refusal::unknown("the group answered too late to leave time of the lease; repeat the request")
}
