//! Reading and releasing leases, and why the table refuses a request.

use crate::answer::{Answer, Refusal};
use crate::call::{Call, Needs};
use crate::gateway::Gateway;
use crate::names::{Named, Shortened, with_uncertain};
use axum::extract::{Extension, Query};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response as HttpResponse};
use quorate::hlc::Stamp;
use quorate::id::Index;
use quorate::lease::{Command, Config, Name, Response, Token};
use quorate::time::Span;
use quorate_host::service::lease::{Answer as Said, Lease, Query as Wanted, page};
use serde::{Deserialize, Serialize};

/// The header that says how old an answer without a quorum is at most.
const AGE: &str = "without-quorum-for-ms";
/// The highest `limit` of a list.
const LONGEST_PAGE: usize = 10_000;

#[derive(Deserialize)]
pub(crate) struct Releasing {
    token: u64,
}

#[derive(Deserialize)]
pub(crate) struct Listing {
    #[serde(default)]
    prefix: String,
    #[serde(default)]
    after: String,
    limit: Option<usize>,
}

#[derive(Deserialize)]
pub(crate) struct Accepted {
    /// Whether an old answer is accepted from a node that has no quorum.
    #[serde(default)]
    without_quorum: bool,
}

/// A lease in the table.
#[derive(Serialize)]
struct Held<'a> {
    scope: &'a str,
    holder: Name,
    token: Token,
    expires_in_ms: u64,
}

pub(crate) async fn release(
    mut call: Call,
    Extension(scope): Extension<Named>,
    Query(Releasing { token }): Query<Releasing>,
) -> Result<HttpResponse, Refusal> {
    let command = Command::Release { scope: scope.name, token: Token::new(Index::new(token)) };
    let leases = call.leases(Needs::Commit).await?;
    match leases.propose(command).await? {
        Response::Released => Ok(StatusCode::NO_CONTENT.into_response()),
        Response::Held { .. } => {
            let message = "a critical command has granted or renewed the lease; release it by a critical one, or let it run out";
            Err(Refusal::new(StatusCode::CONFLICT, "held", message))
        }
        other => Err(refusal(&other, &call.gateway).await),
    }
}

pub(crate) async fn list(
    call: Call,
    Query(Listing { prefix, after, limit }): Query<Listing>,
    Query(accepted): Query<Accepted>,
) -> Result<HttpResponse, Refusal> {
    if !matches!(limit, None | Some(1..=LONGEST_PAGE)) {
        return Err(Refusal::malformed(format!("limit is a number from 1 to {LONGEST_PAGE}")));
    }
    let after = if after.is_empty() { None } else { Some(Named::new(after)?.name) };
    let (mut reader, limit) = (Reader { call, accepted, age: None }, limit.unwrap_or(usize::MAX));
    let mut leases = reader.list(&prefix, after, limit).await?;
    if let Some(shortened) = Shortened::of(&prefix) {
        let (mut after, mut wanted) = (after, limit);
        // Other names can stand between the shortened ones.
        while wanted > 0 {
            let found = reader.list(shortened.prefix(), after, limit).await?;
            let hidden = found.iter().filter(|lease| shortened.hides(&lease.scope));
            // Those with the client's prefix are in the list already, and fill it too.
            let listed = found.iter().filter(|lease| lease.scope.as_str().starts_with(&prefix));
            wanted = wanted.saturating_sub(hidden.clone().count() + listed.count());
            leases.extend(hidden);
            after = found.last().map(|lease| lease.scope);
            if found.len() < limit {
                break;
            }
        }
        leases.sort_unstable_by_key(|lease| lease.scope);
        leases.truncate(limit);
    }
    let uncertain = leases.iter().filter(|it| !it.scope.as_str().starts_with(&prefix)).count();
    let time = reader.call.gateway.time().await;
    let list: Vec<_> = leases.iter().map(|lease| held(lease.scope.as_str(), lease, time)).collect();
    Ok(with_uncertain(reader.with_age(Answer(list)), uncertain))
}

pub(crate) async fn one(
    call: Call,
    Extension(scope): Extension<Named>,
    Query(accepted): Query<Accepted>,
) -> Result<HttpResponse, Refusal> {
    let mut reader = Reader { call, accepted, age: None };
    Ok(match reader.read(Wanted::One { scope: scope.name }).await? {
        Said::Lease(Some(lease)) => {
            let time = reader.call.gateway.time().await;
            reader.with_age(Answer(held(&scope.text, &lease, time)))
        }
        Said::Lease(None) => {
            reader.with_age(refusal(&Response::NotHeld, &reader.call.gateway).await)
        }
        _ => return Err(Refusal::unexpected()),
    })
}

/// Sends the queries of one request.
struct Reader {
    call: Call,
    accepted: Accepted,
    /// The age of the oldest answer without a quorum.
    age: Option<Span>,
}

impl Reader {
    async fn read(&mut self, query: Wanted) -> Result<Said, Refusal> {
        if !self.accepted.without_quorum {
            return Ok(self.call.leases(Needs::Quorum).await?.read(query).await?);
        }
        let (said, age) = self.call.leases(Needs::State).await?.read_anyway(query).await?;
        self.age = self.age.max(age);
        Ok(said)
    }

    /// The first `limit` leases with a prefix that come after a scope.
    async fn list(
        &mut self,
        prefix: &str,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<Lease>, Refusal> {
        if after.is_some() || limit < usize::MAX {
            let page = self.read(page::query(prefix, after, limit)).await?;
            if let Some(leases) = page::leases_in(page) {
                return Ok(leases);
            }
        }
        match self.read(Wanted::List { prefix: prefix.to_owned() }).await? {
            Said::Leases(all) => {
                Ok(all.into_iter().filter(|it| Some(it.scope) > after).take(limit).collect())
            }
            _ => Err(Refusal::unexpected()),
        }
    }

    /// The age of an answer without a quorum is in a header, because a list has no place for it.
    fn with_age(&self, answer: impl IntoResponse) -> HttpResponse {
        let mut response = answer.into_response();
        if let Some(age) = self.age {
            response.headers_mut().insert(AGE, age.as_millis().into());
        }
        response
    }
}

fn held<'a>(scope: &'a str, lease: &Lease, time: Stamp) -> Held<'a> {
    let Lease { holder, token, expires_at, .. } = *lease;
    Held { scope, holder, token, expires_in_ms: expires_at.since(time).as_millis() }
}

/// Why the table refused a request.
pub(crate) async fn refusal(said: &Response, gateway: &Gateway) -> Refusal {
    match said {
        Response::Held { holder, expires_at, .. } => {
            let message = format!("{} holds the lease", holder.as_str());
            let mut refusal = Refusal::new(StatusCode::CONFLICT, "held", message);
            refusal.holder = Some(holder.to_string());
            // The response does not say the guard time. A group that tolerates lying members has the longest: twice the default.
            let free_at = expires_at.after(Config::default().guard.times(2));
            refusal.retry_in_ms = Some(free_at.since(gateway.time().await).as_millis());
            refusal
        }
        Response::Expired { free_at } => {
            let message = "the lease has run out; acquire it again after the guard time";
            let mut refusal = Refusal::new(StatusCode::CONFLICT, "expired", message);
            refusal.retry_in_ms = Some(free_at.since(gateway.time().await).as_millis());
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
