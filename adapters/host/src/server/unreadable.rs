//! Answers a request whose command or query cannot be decoded. If the connection ended instead, its client would ask again until its timeout.

use super::Io;
use super::io::ConnectionId;
use crate::service::Service;
use crate::service::codec::{decode_whole, unreadable_request};
use crate::service::size::command_in;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate::id::GroupId;

impl Io {
    /// Refuses such a request. Any other frame that cannot be decoded is an error.
    #[cold]
    pub(super) fn refuse_unreadable<S: Service>(
        &mut self,
        (id, group): (ConnectionId, GroupId),
        body: &[u8],
    ) -> Result<(), frame::Error> {
        let head = postcard::from_bytes::<Request<(), ()>>(body).ok();
        let head =
            head.filter(|it| command_in(&it.ask).is_some() || matches!(it.ask, Ask::Query(())));
        let error = decode_whole::<Request<S::Command, S::Query>>(body).err();
        let (Request { number, .. }, error) = head.zip(error).ok_or(frame::Error::Malformed)?;
        let body = ReplyBody::<(), ()>::Rejected(unreadable_request(&error));
        frame::encode(Kind::Reply, group, &Reply { number, body }).map(|it| self.reply(id, it))
    }
}
