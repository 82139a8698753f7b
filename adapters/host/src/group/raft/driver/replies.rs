//! Sends replies to clients, and ends their waits when the driver ends.

use super::machine::{Core, Errand};
use super::runtime::{Event, Io};
use super::{Body, Driver, forward};
use crate::group::raft_member::{Caller, encode_reply};
use crate::service::Service;
use crate::storage::backup::file::Backup;
use crate::wire::protocol::ReplyBody;
use quorate::time::Now;

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Ends the wait of all clients, also of those in these events, because the driver takes no further turn.
    pub(crate) fn end_waits(&mut self, now: Now, events: Vec<Event<S>>, io: &mut impl Io) {
        let errands =
            self.core.errands(now).into_iter().filter(|it| matches!(it, Errand::Reply { .. }));
        self.run_errands(now, errands.collect(), io);
        self.member(io).close(|| ReplyBody::NotLeader { leader: None });
        io.leader(None);
        self.give_up_interrupted(io);
        let asked = events.into_iter().filter_map(|it| {
            if let Event::Request(from, it) = it { Some((from, it.number)) } else { None }
        });
        for from in std::mem::take(&mut self.held).into_iter().map(|it| it.1).chain(asked) {
            self.reply(from, ReplyBody::NotLeader { leader: None }, io);
        }
    }

    /// Sends a client the first part of a certified backup or of a signed log, and keeps the others for it.
    pub(crate) fn give_certified(&mut self, to: Caller, backup: Option<Backup>, io: &mut impl Io) {
        if backup.is_none() {
            let body = ReplyBody::Busy("has no certified state at present".to_owned());
            return self.reply(to, body, io);
        }
        let part = self.backup.begin(to.0, || backup);
        self.member(io).send_part(to, part);
    }

    pub(super) fn reply(&self, (connection, number): Caller, mut body: Body<S>, io: &mut impl Io) {
        crate::wire::report::readdress(&mut body, |node| io.moved_to(node));
        if let Some(member) = forward::forwarder(connection) {
            return self.reply_through(member, number, body, io);
        }
        if let Some(frame) = encode_reply(self.group, number, body, |it| io.warn(it)) {
            io.reply(connection, frame);
        }
    }
}
