//! Requests about counters, texts and sets, which also work without a quorum.

use crate::answer::{Answer, Refusal, key, object, text};
use crate::call::{Call, Needs};
use crate::names::{Named, Shortened, with_uncertain};
use axum::body::Bytes;
use axum::extract::{Extension, Query};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response as HttpResponse};
use quorate::crdt::Error;
use quorate::data::{Command, Response};
use quorate::lease::Name;
use quorate::time::Span;
use quorate_host::service::data::{Answer as Said, Entry, Query as Wanted};
use quorate_host::service::either::Extended;
use serde::{Deserialize, Serialize};

#[derive(Deserialize)]
pub(crate) struct Options {
    #[serde(default)]
    prefix: String,
    /// Whether an old answer, or a change that is merged later, is accepted if the group has no quorum.
    #[serde(default)]
    without_quorum: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Amount {
    amount: i64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Content {
    text: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Element {
    element: String,
}

#[derive(Deserialize)]
pub(crate) struct InQuery {
    element: Option<String>,
}

/// A result, and how old the state is from which it was made, if the group had no quorum.
#[derive(Serialize)]
struct Aged<T> {
    #[serde(flatten)]
    value: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    without_quorum_for_ms: Option<u64>,
}

impl<T: Serialize> Aged<T> {
    fn answer(value: T, age: Option<Span>) -> HttpResponse {
        let without_quorum_for_ms = age.map(Span::as_millis);
        Answer(Self { value, without_quorum_for_ms }).into_response()
    }
}

#[derive(Serialize)]
struct Names {
    names: Vec<Name>,
}

#[derive(Serialize)]
struct Count {
    count: i64,
}

#[derive(Serialize)]
struct Done {
    done: bool,
}

pub(crate) async fn list(
    mut call: Call,
    Query(options): Query<Options>,
) -> Result<HttpResponse, Refusal> {
    let (mut names, mut age) = names_with(&mut call, &options, &options.prefix).await?;
    let mut uncertain = Vec::new();
    if let Some(shortened) = Shortened::of(&options.prefix) {
        let (found, older) = names_with(&mut call, &options, shortened.prefix()).await?;
        uncertain.extend(found.into_iter().filter(|name| shortened.hides(name)));
        age = age.max(older);
    }
    names.extend(&uncertain);
    names.sort_unstable();
    Ok(with_uncertain(Aged::answer(Names { names }, age), uncertain.len()))
}

async fn names_with(
    call: &mut Call,
    options: &Options,
    prefix: &str,
) -> Result<(Vec<Name>, Option<Span>), Refusal> {
    match read(call, options, Wanted::List { prefix: prefix.to_owned() }).await? {
        (Said::Names(names), age) => Ok((names, age)),
        _ => Err(Refusal::unexpected()),
    }
}

pub(crate) async fn one(
    mut call: Call,
    Extension(of): Extension<Named>,
    Query(options): Query<Options>,
) -> Result<HttpResponse, Refusal> {
    match read(&mut call, &options, Wanted::One { name: of.name }).await? {
        (Said::Entry(entry), age) => Ok(Aged::<Entry>::answer(entry, age)),
        _ => Err(Refusal::unexpected()),
    }
}

/// The parts of a request for a change.
type Asked = (Call, Extension<Named>, Query<Options>, HeaderMap, Bytes);

pub(crate) async fn add(asked: Asked) -> Result<HttpResponse, Refusal> {
    let command = |name, body: &[u8]| {
        let Amount { amount } = object(body)?;
        Ok(Command::Add { name, amount })
    };
    change(asked, command).await
}

pub(crate) async fn write(asked: Asked) -> Result<HttpResponse, Refusal> {
    let command = |name, body: &[u8]| {
        Ok(Command::Write { name, text: text(&object::<Content>(body)?.text)? })
    };
    change(asked, command).await
}

pub(crate) async fn insert(asked: Asked) -> Result<HttpResponse, Refusal> {
    let command = |name, body: &[u8]| {
        Ok(Command::Insert { name, element: text(&object::<Element>(body)?.element)? })
    };
    change(asked, command).await
}

/// The element is in the query, or else in the body, which proxies and generated clients may drop from a `DELETE`.
pub(crate) async fn remove(
    Query(InQuery { element }): Query<InQuery>,
    asked: Asked,
) -> Result<HttpResponse, Refusal> {
    let command = |name, body: &[u8]| {
        let element = match (element, body.is_empty()) {
            (Some(element), true) => element,
            (None, false) => object::<Element>(body)?.element,
            _ => return Err(Refusal::malformed("name the element once, as `?element=TEXT`")),
        };
        Ok(Command::Remove { name, element: text(&element)? })
    };
    change(asked, command).await
}

pub(crate) async fn delete(asked: Asked) -> Result<HttpResponse, Refusal> {
    change(asked, |name, _| Ok(Command::Delete { name })).await
}

async fn read(
    call: &mut Call,
    options: &Options,
    query: Wanted,
) -> Result<(Said, Option<Span>), Refusal> {
    let query = Extended::Second(query);
    let (said, age) = if options.without_quorum {
        call.data(Needs::State).await?.read_anyway(query).await?
    } else {
        (call.data(Needs::Quorum).await?.read(query).await?, None)
    };
    match said {
        Extended::Second(said) => Ok((said, age)),
        Extended::First(_) => Err(Refusal::unexpected()),
    }
}

/// Sends the command that `command` makes of the name and the body.
async fn change(
    (mut call, Extension(of), Query(options), headers, body): Asked,
    command: impl FnOnce(Name, &[u8]) -> Result<Command, Refusal>,
) -> Result<HttpResponse, Refusal> {
    let command = command(of.name, &body)?;
    let key = key(&headers, &format!("{command:?}"))?;
    let command = Extended::Second(command);
    let (said, age) = match (key, options.without_quorum) {
        (Some(_), true) => {
            let message = "without a quorum no key can be remembered; leave out Idempotency-Key or without_quorum";
            return Err(Refusal::malformed(message));
        }
        (Some(key), false) => {
            (call.data(Needs::Commit).await?.propose_once(&key, command).await?, None)
        }
        (None, true) => call.data(Needs::Taker).await?.propose_anyway(command).await?,
        (None, false) => (call.data(Needs::Commit).await?.propose(command).await?, None),
    };
    match said {
        Extended::Second(Response::Count(count)) => Ok(Aged::answer(Count { count }, age)),
        Extended::Second(Response::Done) => Ok(Aged::answer(Done { done: true }, age)),
        Extended::Second(Response::Refused(error @ Error::Overflow)) => {
            Err(Refusal::new(StatusCode::BAD_REQUEST, "refused", error.to_string()))
        }
        Extended::Second(Response::Refused(error)) => {
            Err(Refusal::new(StatusCode::INSUFFICIENT_STORAGE, "full", error.to_string()))
        }
        _ => Err(Refusal::unexpected()),
    }
}
