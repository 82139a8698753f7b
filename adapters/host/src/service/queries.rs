//! A node's reply to a query.

use super::Service;
use crate::wire::protocol::ReplyBody;

/// Why a query is refused.
pub(crate) const TOO_MUCH: &str =
    "the answer is longer than 16 MiB; ask for less, for example only for names with a prefix";

/// The answer, unless it is known to fit no frame. A leader that made a list of a million leases would be silent for so long that
/// the others elect a new one.
pub(crate) fn reply_to<S: Service, R>(state: &S, query: &S::Query) -> ReplyBody<R, S::Answer> {
    if state.is_too_long(query) {
        return ReplyBody::Rejected(TOO_MUCH.to_owned());
    }
    ReplyBody::Answer(state.answer(query))
}
