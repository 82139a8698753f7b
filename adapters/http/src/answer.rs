//! Answers in JSON, and refusals: a status code, a fixed word for programs, and a sentence for people.

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use quorate::data::Text;
use quorate_tokio::Failure;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The header that makes a repeated request take effect once.
const KEY: &str = "idempotency-key";

/// A value as JSON.
pub(crate) struct Answer<T>(pub(crate) T);

impl<T: Serialize> IntoResponse for Answer<T> {
    fn into_response(self) -> Response {
        // A cache may otherwise repeat that a lease is held, or is not (RFC 9111, section 4.2.2).
        let headers = [(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-store")];
        match serde_json::to_vec(&self.0) {
            Ok(text) => (headers, text).into_response(),
            Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        }
    }
}

/// Why a request was refused.
#[derive(Debug, Serialize)]
pub(crate) struct Refusal {
    #[serde(skip)]
    status: StatusCode,
    /// A fixed word.
    error: &'static str,
    /// What is wrong, and what to do.
    message: String,
    /// The present holder of a lease, if that is the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) holder: Option<String>,
    /// When to try again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) retry_in_ms: Option<u64>,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, error: &'static str, message: impl Into<String>) -> Self {
        Self { status, error, message: message.into(), holder: None, retry_in_ms: None }
    }

    pub(crate) fn malformed(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "malformed", message)
    }

    /// The request had no effect, and may be repeated in a second.
    pub(crate) fn unavailable(error: &'static str, message: impl Into<String>) -> Self {
        let refusal = Self::new(StatusCode::SERVICE_UNAVAILABLE, error, message);
        Self { retry_in_ms: Some(1_000), ..refusal }
    }

    /// The request took effect once or not at all.
    pub(crate) fn unknown(message: impl Into<String>) -> Self {
        Self::new(StatusCode::GATEWAY_TIMEOUT, "unknown", message)
    }

    /// The group sent an answer that does not fit the request.
    pub(crate) fn unexpected() -> Self {
        let message = "the group sent an answer of another kind; use the same version everywhere";
        Self::new(StatusCode::BAD_GATEWAY, "other_version", message)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let seconds = self.retry_in_ms.map(|millis| millis.div_ceil(1_000).to_string());
        let mut response = (self.status, Answer(self)).into_response();
        if let Some(seconds) = seconds.and_then(|seconds| seconds.parse().ok()) {
            response.headers_mut().insert(RETRY_AFTER, seconds);
        }
        response
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        let message = failure.to_string();
        match failure {
            Failure::NoAnswer { .. } => Self::unavailable("no_quorum", message),
            Failure::Unknown { .. } => Self::unknown(message),
            _ => Self::new(StatusCode::BAD_REQUEST, "refused", message),
        }
    }
}

/// The object in the body of a request. A `Content-Type` is not needed.
pub(crate) fn object<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    if matches!(body, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        let message = "the body begins with the byte order mark of UTF-16; send it as UTF-8";
        return Err(Refusal::malformed(message));
    }
    // RFC 8259, section 8.1, lets a parser ignore the byte order mark.
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    serde_json::from_slice(body).map_err(|error| {
        Refusal::malformed(format!("the body is not the expected JSON object: {error}"))
    })
}

pub(crate) fn text(text: &str) -> Result<Text, Refusal> {
    Text::new(text).map_err(|error| Refusal::malformed(error.to_string()))
}

/// The key of a request, if it has one. The group applies the commands of one key only once, whichever gateway receives them.
/// `what` belongs to the key, so that a key that is used for something else does not give the answer to the former request.
pub(crate) fn key(headers: &HeaderMap, what: &str) -> Result<Option<Vec<u8>>, Refusal> {
    let Some(key) = headers.get(KEY) else { return Ok(None) };
    if key.is_empty() || key.len() > 255 {
        return Err(Refusal::malformed("an Idempotency-Key has 1 to 255 bytes"));
    }
    Ok(Some([key.as_bytes(), &[0], what.as_bytes()].concat()))
}
