//! Answers a client that asks for the identity of the group. The driver does not know it.

use super::Work;
use crate::group::raft::driver::{Core, Event, Io as _};
use crate::service::Service;
use crate::wire::diagnostics::IDENTITY;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Ask, Reply, Request};
use crate::wire::report::Report;
use quorate::codec::digest;
use quorate::id::NodeId;

impl<S: Service, M: Core<S>> Work<S, M> {
    /// Tells clients the keys of the members as the identity of a group that tolerates lying members.
    pub(crate) fn identified_by_keys(mut self, config: &crate::config::hybrid::Config) -> Self {
        let ids = config.node.member_ids();
        for member in &config.council.members {
            let hash = digest(member.key.trim().to_lowercase().as_bytes());
            self.keys.extend(ids.get(usize::from(member.slot)).map(|id| (NodeId::new(*id), hash)));
        }
        self
    }

    /// Answers that question. Returns any other event.
    #[inline]
    pub(super) fn report_or_pass(&mut self, event: Event<S>) -> Option<Event<S>> {
        match event {
            Event::Request(connection, Request { number: IDENTITY, ask: Ask::Status })
                if self.report(connection).is_some() =>
            {
                None
            }
            event => Some(event),
        }
    }

    /// Sends the report. `None` if the node has none.
    fn report(&mut self, connection: u64) -> Option<()> {
        let (house, last) = (&self.out.wires.house, self.replica().raft().log().last().index);
        let body = Report::of(&house.book, &self.keys, last)?.answer();
        let reply: Reply<(), ()> = Reply { number: IDENTITY, body };
        let frame = frame::encode(Kind::Reply, house.group, &reply).ok()?;
        self.out.reply(connection, frame);
        Some(())
    }
}
