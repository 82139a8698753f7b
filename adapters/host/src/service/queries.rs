//! A node's reply to a query.

use super::Service;
use super::round_trip::Value;
use super::vitals::guarded;
use crate::wire::protocol::ReplyBody;

/// Why a query is refused.
pub(crate) const TOO_MUCH: &str =
    "the answer is longer than 16 MiB; ask for less, for example only for names with a prefix";

/// What a node logs if it cannot send a response. No reply says that a command took effect and leaves the response out.
pub(crate) const RESPONSE_TOO_LONG: &str = "a command was applied, and its response is longer than 16 MiB or cannot be encoded, so \
    its client learns no outcome; let the state machine return less";

/// The answer, unless it is known to fit no frame. A leader that made a list of a million leases would be silent for so long that
/// the others elect a new one.
pub(crate) fn reply_to<S: Service, R>(state: &S, query: &S::Query) -> ReplyBody<R, S::Answer> {
    if state.is_too_long(query) {
        return ReplyBody::Rejected(TOO_MUCH.to_owned());
    }
    if state.has_failed() {
        return ReplyBody::NotLeader { leader: None };
    }
    let answer = answer(|| checked::<S>(state.answer(query))).and_then(|it| it);
    answer.map_or_else(ReplyBody::Rejected, ReplyBody::Answer)
}

/// The answer, unless its client would misread it.
pub(crate) fn checked<S: Service>(answer: S::Answer) -> Result<S::Answer, String> {
    Value::<S>::Answer(&answer).check().map(|()| answer)
}

/// A query that panics fails alone, because it cannot have changed the state.
pub(crate) fn answer<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    guarded(work).map_err(|it| {
        format!(
            "the query has panicked with {it}; correct the query, or the function that answers it"
        )
    })
}
