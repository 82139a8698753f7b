//! A request to a single node, which needs no session.

use super::failure::{Failure, Trouble};
use super::interface::Heard;
use crate::wire::frame;
use crate::wire::protocol::{self, Ask, ReplyBody, Status};
use quorate::id::GroupId;
use std::time::Duration;

/// Encodes a request to one node that does not depend on the service, such as [`Ask::Status`].
///
/// # Errors
/// [`frame::Error::TooLarge`].
pub fn request(group: GroupId, ask: Ask<(), ()>) -> Result<Vec<u8>, frame::Error> {
    frame::encode(frame::Kind::Request, group, &protocol::Request { number: 1, ask })
}

/// The answer to such a request.
///
/// # Errors
/// [`Failure`], if the node at `address` did not answer.
pub fn answer_to<A>(
    heard: Heard<protocol::Reply<(), A>>,
    address: &str,
    within: Duration,
) -> Result<ReplyBody<(), A>, Failure> {
    let trouble = match heard {
        Heard::Reply(protocol::Reply { body, .. }) => return Ok(body),
        Heard::NotReached(trouble) | Heard::Lost(trouble) => trouble,
        Heard::Nothing => Trouble::silence(),
    };
    if trouble.is_lasting {
        return Err(Failure::Refused(format!("{address} {}", trouble.text)));
    }
    let nodes = vec![(address.to_owned(), trouble.text)];
    Err(Failure::NoAnswer { within, nodes })
}

/// The status in an answer to [`Ask::Status`].
///
/// # Errors
/// [`Failure::Refused`], if it is another kind of answer.
pub fn status_in(answer: ReplyBody<(), ()>) -> Result<Status, Failure> {
    match answer {
        ReplyBody::Status(status) => Ok(status),
        // A node with many groups does not have this one.
        ReplyBody::Rejected(why) => Err(Failure::Refused(why)),
        ReplyBody::NotLeader { .. } => Err(Failure::Refused(
            "the node does not take part in the group yet; it waits for other nodes".to_owned(),
        )),
        _ => Err(Failure::nonsense()),
    }
}
