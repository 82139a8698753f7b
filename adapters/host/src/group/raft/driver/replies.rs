//! Sends replies to clients, and ends their waits when the node no longer leads.

use super::machine::{Core, Errand};
use super::runtime::{Event, Io};
use super::{Driver, forward};
use crate::service::Service;
use crate::service::queries::{RESPONSE_TOO_LONG, TOO_MUCH};
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Reply, ReplyBody};
use quorate::Refused;
use quorate::id::{Index, Slot};
use quorate::time::Now;

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Ends the wait of all clients, also of those in these events, because the driver takes no further turn.
    pub(crate) fn end_waits(&mut self, now: Now, events: Vec<Event<S>>, io: &mut impl Io) {
        let errands =
            self.core.errands(now).into_iter().filter(|it| matches!(it, Errand::Reply { .. }));
        self.run_errands(now, errands.collect(), io);
        self.follow(None, io);
        self.give_up_interrupted(io);
        let queries = std::mem::take(&mut self.queries).into_iter().map(|it| (it.0, it.1));
        let asked = events.into_iter().filter_map(|it| {
            if let Event::Request(from, it) = it { Some((from, it.number)) } else { None }
        });
        for (connection, number) in
            std::mem::take(&mut self.held).into_iter().map(|it| it.1).chain(queries).chain(asked)
        {
            self.reply(connection, number, ReplyBody::NotLeader { leader: None }, io);
        }
    }

    /// Ends the wait of all clients, because this node does not lead. They ask the leader instead.
    pub(super) fn follow(&mut self, leader: Option<Slot>, io: &mut impl Io) {
        self.introducing = Index::ZERO;
        for waiter in std::mem::take(&mut self.waiting) {
            self.reply(waiter.connection, waiter.number, ReplyBody::Unknown, io);
        }
        for (_, connection, number, _) in std::mem::take(&mut self.reading) {
            let body = self.refusal(Refused::NotLeader { leader });
            self.reply(connection, number, body, io);
        }
        io.leader(leader.and_then(|slot| self.node(slot)));
    }

    pub(super) fn refusal(&self, refused: Refused) -> ReplyBody<S::Response, S::Answer> {
        match refused {
            Refused::NotLeader { leader } => ReplyBody::NotLeader {
                leader: leader.and_then(|slot| {
                    self.book.entry(slot).map(|entry| (entry.node, entry.address.clone()))
                }),
            },
            Refused::Meaningless | Refused::Unfit(_) => ReplyBody::Rejected(refused.to_string()),
            _ => ReplyBody::Busy(refused.to_string()),
        }
    }

    pub(super) fn reply(
        &self,
        connection: u64,
        number: u64,
        mut body: ReplyBody<S::Response, S::Answer>,
        io: &mut impl Io,
    ) {
        crate::wire::report::readdress(&mut body, |node| io.moved_to(node));
        if let Some(member) = forward::forwarder(connection) {
            return self.reply_through(member, number, body, io);
        }
        let reply = Reply { number, body };
        let frame = frame::encode(Kind::Reply, self.group, &reply).or_else(|_| {
            // The reply is too large to be sent.
            let body = match reply.body {
                ReplyBody::Answer(_) => ReplyBody::Rejected(TOO_MUCH.to_owned()),
                _ => {
                    io.warn(RESPONSE_TOO_LONG);
                    ReplyBody::<S::Response, S::Answer>::Unknown
                }
            };
            frame::encode(Kind::Reply, self.group, &Reply { number, body })
        });
        if let Ok(frame) = frame {
            io.reply(connection, frame);
        }
    }
}
