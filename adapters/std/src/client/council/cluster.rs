//! The connections of a client of a cluster whose nodes may lie: one to each node, for all groups.

use crate::client::event_loop::EventLoop;
use quorate::client::broadcast::{Answer, Kind};
use quorate::codec::Codec;
use quorate::id::GroupId;
use quorate::time::{Instant, Now};
use quorate_host::__private::client::{Relay, Runner as _};
use quorate_host::client::hybrid_cluster::{Client, Transport};
use quorate_host::client::session::Failure;
use quorate_host::service::Service;
use quorate_host::tls::Identity;
use std::time::Duration;

/// Moves the bytes of a [`Client`].
#[derive(Debug)]
pub struct Connections {
    relay: Relay,
    event_loop: EventLoop,
}

impl Connections {
    /// None is open yet. With an identity they use TLS.
    #[must_use]
    pub fn new(identity: Option<Identity>) -> Self {
        let event_loop = EventLoop::common(identity);
        Self { relay: Relay::new(&event_loop.port()), event_loop }
    }
}

impl<S: Service<Command: Codec>> Transport<S> for Connections {
    fn now(&self) -> Now {
        self.event_loop.now()
    }

    fn exchange(&mut self, client: &mut Client<S>, until: Instant) {
        self.event_loop.wait(self.relay.exchange(client, until));
    }
}

/// A client of one group, without the type of its state.
pub(super) trait OneGroup: Send {
    fn ask(&mut self, kind: Kind, asked: Vec<u8>) -> Option<Answer<Vec<u8>>>;
    fn turn_to(&mut self, group: GroupId);
    /// That of the last request.
    fn failure(&self) -> Option<&Failure>;
}

pub(super) struct InGroup<S> {
    pub(super) client: Client<S>,
    pub(super) connections: Connections,
    pub(super) group: GroupId,
    pub(super) timeout: Duration,
    pub(super) failure: Option<Failure>,
}

impl<S: Service<Command: Codec>> OneGroup for InGroup<S> {
    fn ask(&mut self, kind: Kind, asked: Vec<u8>) -> Option<Answer<Vec<u8>>> {
        let ticket = self.client.ask(
            self.connections.event_loop.now(),
            self.group,
            (kind, asked),
            self.timeout.into(),
        );
        let outcome = self.client.finish(&mut self.connections, ticket);
        self.failure = outcome.as_ref().err().cloned();
        outcome.ok()
    }

    fn turn_to(&mut self, group: GroupId) {
        self.group = group;
    }

    fn failure(&self) -> Option<&Failure> {
        self.failure.as_ref()
    }
}
