//! Long requests. A client has proved little or nothing, so all clients share one budget for the requests that their streams buffer.
//! The others wait in their sockets, in the order of their arrival. The budget also bounds what one step appends to the log.

use super::Io;
use super::io::ConnectionId;
use crate::service::Service;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Reply, ReplyBody};
use quorate::id::GroupId;
use std::collections::VecDeque;

/// How many bytes of long requests are read at a time: eight of the longest.
const BUDGET: usize = 8 * frame::MOST_LONG_REQUEST;

/// The connections that have announced a long request, each with its length. A connection is in one list, once.
#[derive(Default)]
pub(super) struct LongRequests {
    waiting: VecDeque<(ConnectionId, usize)>,
    reading: Vec<(ConnectionId, usize)>,
}

impl LongRequests {
    pub(super) fn announce(&mut self, id: ConnectionId, length: usize) {
        self.waiting.push_back((id, length));
    }

    /// Frees the room of a connection whose request has arrived.
    #[inline]
    pub(super) fn arrived(&mut self, id: ConnectionId) {
        if !self.reading.is_empty() {
            self.reading.retain(|it| it.0 != id);
        }
    }

    /// Removes a connection that has ended.
    pub(super) fn forget(&mut self, id: ConnectionId) {
        self.arrived(id);
        self.waiting.retain(|it| it.0 != id);
    }

    /// The next request that has room.
    #[inline]
    pub(super) fn admit(&mut self) -> Option<(ConnectionId, usize)> {
        let next = *self.waiting.front()?;
        if self.reading.iter().map(|it| it.1).sum::<usize>() + next.1 > BUDGET {
            return None;
        }
        self.reading.push(next);
        self.waiting.pop_front()
    }
}

impl Io {
    /// The reply to a request of this length, if it is too long. `command` is the one in it, if it has one of the service.
    #[inline]
    pub(super) fn refuse_long<S: Service>(
        &self,
        (group, number): (GroupId, u64),
        length: usize,
        command: Option<&S::Command>,
    ) -> Option<Vec<u8>> {
        if self.commands.is_short(length) {
            return None;
        }
        let body = ReplyBody::<(), ()>::Rejected(self.commands.refuse::<S>(length, command)?);
        frame::encode(Kind::Reply, group, &Reply { number, body }).ok()
    }
}
