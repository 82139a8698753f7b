//! Takes a backup from a running node.
//!
//! The request is [`Ask::Status`](crate::wire::protocol::Ask::Status) under the number [`diagnostics::BACKUP`]. The node makes sure,
//! as for a read, that it knows everything that was acknowledged before. Then it makes the backup, and answers with the
//! first part of the file. The client asks for each further part under the next lower number. A node keeps one backup at a
//! time, for one connection, until ten seconds after the last request.
//!
//! A node of an older version answers with its status.

use super::file::Backup;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Reply, ReplyBody};
use quorate::id::GroupId;
use quorate::time::{Instant, Span};
use serde::{Deserialize, Serialize};

/// The most bytes in a part.
const PART: usize = 1 << 20;
/// How long a node keeps a backup after a request for a part of it.
const KEPT: Span = Span::secs(10);

/// A part of a backup.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Part {
    /// The length of the whole file.
    pub(crate) size: u64,
    #[serde(with = "crate::wire::bytes")]
    pub(crate) bytes: Vec<u8>,
}

/// The frame that answers a request for a part. Without one, the client is told to try again.
pub(crate) fn frame_of(group: GroupId, number: u64, part: Option<Part>) -> Option<Vec<u8>> {
    let busy = || ReplyBody::Busy("is giving another backup".to_owned());
    let reply: Reply<(), Part> = Reply { number, body: part.map_or_else(busy, ReplyBody::Answer) };
    frame::encode(Kind::Reply, group, &reply).ok()
}

/// The backup that a node keeps while a client fetches it.
#[derive(Debug, Default)]
pub(crate) struct Kept {
    now: Instant,
    /// The connection, when it last asked for a part, and the file.
    held: Option<(u64, Instant, Vec<u8>)>,
}

impl Kept {
    /// Makes a backup for the client of a connection, and returns the first part. None while another client fetches one.
    pub(crate) fn begin(
        &mut self,
        connection: u64,
        make: impl FnOnce() -> Option<Backup>,
    ) -> Option<Part> {
        if self.held.as_ref().is_some_and(|(owner, ..)| *owner != connection) {
            return None;
        }
        self.held = make().map(|it| (connection, self.now, it.to_bytes()));
        self.part(connection, 0)
    }

    /// A part of the backup, if there is one for this connection.
    pub(crate) fn part(&mut self, connection: u64, part: u64) -> Option<Part> {
        let (_, used, file) = self.held.as_mut().filter(|(owner, ..)| *owner == connection)?;
        *used = self.now;
        let begin = usize::try_from(part).ok()?.checked_mul(PART)?;
        let rest = file.get(begin..)?;
        let bytes = rest.get(..PART).unwrap_or(rest).to_vec();
        let part = Part { size: file.len() as u64, bytes };
        if rest.len() <= PART {
            self.held = None;
        }
        Some(part)
    }

    /// Takes the time. Drops the backup if its client has not asked for a part of it for a while.
    pub(crate) fn drop_old(&mut self, now: Instant) {
        self.now = now;
        self.held.take_if(|(_, used, _)| now.since(*used) > KEPT);
    }
}
