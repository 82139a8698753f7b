//! The connections of a client of a cluster whose nodes may lie: one to each node, for all groups.

use super::links::{Greet, Links, Opened};
use super::sender::{Ended, read};
use quorate::client::broadcast::Kind;
use quorate::codec::Codec;
use quorate::id::{GroupId, Slot};
use quorate::time::{Instant, Now};
use quorate_host::client::hybrid_cluster::{Client, Endpoint, Transport};
use quorate_host::client::session::Failure;
use quorate_host::clock::Clock;
use quorate_host::group::hybrid_cluster::wire::FromNode;
use quorate_host::service::Service;
use quorate_host::tls::Identity;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;
use std::{fmt, iter};

/// How many frames may wait for the client. It takes no more at a time.
const ARRIVED: usize = 1_024;

/// `None` only ends the wait.
type Arrived = Option<(Arc<Endpoint>, (GroupId, FromNode))>;

/// Moves the bytes of a [`Client`], with two threads for each node.
pub struct Connections {
    identity: Option<Identity>,
    arrived: Receiver<Arrived>,
    sender: SyncSender<Arrived>,
    links: BTreeMap<Endpoint, Links>,
    clock: Clock,
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Connections({} nodes)", self.links.len())
    }
}

impl Connections {
    /// None is open yet. With an identity they use TLS.
    #[must_use]
    pub fn new(identity: Option<Identity>) -> Self {
        let (sender, arrived) = sync_channel(ARRIVED);
        Self { identity, arrived, sender, links: BTreeMap::new(), clock: Clock::default() }
    }

    /// A function that ends the wait of [`Transport::exchange`].
    pub(crate) fn waker(&self) -> impl Fn() + Send + Sync + use<> {
        let sender = self.sender.clone();
        // If the queue is full, the wait ends anyway.
        move || drop(sender.try_send(None))
    }

    /// If the threads cannot be started, the client works as if the node did not answer.
    fn open<S: Service<Command: Codec>>(&self, client: &Client<S>, to: &Endpoint) -> Option<Links> {
        let (greet, sender, from) = (client.greeter(to), self.sender.clone(), Arc::new(to.clone()));
        let greet: Greet = Arc::new(move |_, nonce| greet(nonce));
        let opened: Opened = Arc::new(move |stream| {
            let from = Arc::clone(&from);
            read(stream, GroupId::ZERO, &sender, move |it| Some((Arc::clone(&from), it)));
        });
        let node = iter::once((Slot::new(0), to.address.clone()));
        let mut links =
            Links::to(GroupId::ZERO, self.identity.as_ref(), node, &greet, &opened).ok()?;
        // So a node that cannot be reached delays no drop.
        links.threads.detach();
        Some(links)
    }
}

impl<S: Service<Command: Codec>> Transport<S> for Connections {
    fn now(&self) -> Now {
        self.clock.now()
    }

    fn exchange(&mut self, client: &mut Client<S>, until: Instant) {
        for (to, frames) in client.take_frames() {
            if !self.links.contains_key(&to) {
                self.links.extend(self.open(client, &to).map(|it| (to.clone(), it)));
            }
            if let Some(link) = self.links.get(&to) {
                link.queues.send_frames(frames);
            }
        }
        let first = self.arrived.recv_timeout(until.since(self.clock.now().mono).into());
        for (from, what) in first.into_iter().chain(self.arrived.try_iter()).take(ARRIVED).flatten()
        {
            client.hear(self.clock.now(), &from, what);
        }
    }
}

/// A client of one group, without the type of its state.
pub(super) trait OneGroup: Send {
    fn ask(&mut self, kind: Kind, asked: Vec<u8>) -> Ended;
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
    fn ask(&mut self, kind: Kind, asked: Vec<u8>) -> Ended {
        let ticket = self.client.ask(
            self.connections.clock.now(),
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
