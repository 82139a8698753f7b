//! Sends replies to the clients of a cluster.

use super::Io;
use super::state::{AnswerOf, Inner, ResponseOf};
use crate::group::raft_member::{Caller, encode_reply};
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::wire::protocol::ReplyBody;
use quorate::id::GroupId;
use serde::Serialize;

/// The reply to a client of any group.
pub(super) type Body<S> = ReplyBody<Inner<ResponseOf<S>>, Inner<AnswerOf<S>>>;

/// Sends a reply to a client of a group.
pub(super) fn reply<S: Service>(group: GroupId, from: Caller, body: Body<S>, io: &mut impl Io) {
    reply_with(group, from, body, io);
}

/// The same, with the response or the answer of one kind of group.
pub(super) fn reply_with<R: Serialize, A: Serialize>(
    group: GroupId,
    (connection, number): Caller,
    body: ReplyBody<R, A>,
    io: &mut impl Io,
) {
    let warn = |it: &str| io.log(&Line::new(Level::Warn, format!("group {group}: {it}")));
    if let Some(frame) = encode_reply(group, number, body, warn) {
        io.reply(connection, frame);
    }
}
