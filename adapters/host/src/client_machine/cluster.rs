//! The signed requests of a client to a cluster whose nodes may lie. It has one link to each node, for all groups.

use super::dial::{Greet, Handshake, Target};
use super::lines::{Event, LineId};
use super::link::Link;
use super::port::{Handle, Port};
use super::promise::{Promise, promise};
use super::{Agent, Io};
use crate::client::hybrid_cluster::{Client, Endpoint, Outcome, Ticket};
use crate::client::session::Failure;
use crate::group::hybrid_cluster::wire::FromNode;
use crate::service::Service;
use crate::sorted::SortedMap;
use quorate::client::broadcast::Kind;
use quorate::codec::Codec;
use quorate::id::GroupId;
use quorate::time::Instant;
use std::marker::PhantomData;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

/// How many bytes of frames may wait for a client outside the machine. It asks again for what is dropped.
const ARRIVED: usize = 32 << 20;

/// The frames for one node.
struct Sending {
    to: Endpoint,
    greet: Greet,
    frames: Vec<u8>,
}

fn take_frames<S: Service<Command: Codec>>(client: &mut Client<S>) -> Vec<Sending> {
    let all = client.take_frames().into_iter();
    all.map(|(to, frames)| Sending { greet: Arc::new(client.greeter(&to)), to, frames }).collect()
}

/// What a node has sent.
struct Arrived {
    from: Endpoint,
    what: (GroupId, FromNode),
}

#[derive(Default)]
struct Links(SortedMap<Endpoint, Link>);

impl Links {
    fn send(&mut self, io: &mut Io, all: Vec<Sending>) {
        for Sending { to, greet, frames } in all {
            let address = to.address.clone();
            let target =
                Target { address, group: GroupId::ZERO, handshake: Handshake::Signed(greet) };
            self.0.entry(to).or_insert_with(|| Link::new(target, 0)).send(io, &frames);
        }
    }

    fn hear(
        &mut self,
        io: &mut Io,
        line: LineId,
        event: Event<'_>,
    ) -> Option<(&Endpoint, (GroupId, FromNode))> {
        let (from, link) = self.0.iter_mut().find(|it| it.1.has(line))?;
        Some((from, link.hear(io, event)?))
    }
}

/// The handle of a client that is inside the machine, so that many threads or tasks can share it.
pub(super) struct Courier<S>(Handle, PhantomData<fn() -> S>);

struct Shared<S> {
    client: Client<S>,
    links: Links,
    waiting: SortedMap<Ticket, Promise<Outcome>>,
}

impl<S: Service<Command: Codec>> Courier<S> {
    pub(super) fn start(port: &Port, client: Client<S>) -> Self {
        let agent = Shared { client, links: Links::default(), waiting: SortedMap::new() };
        Self(port.start(move |_| agent), PhantomData)
    }

    pub(super) async fn ask(
        &self,
        group: GroupId,
        kind: Kind,
        asked: Vec<u8>,
        within: Duration,
    ) -> Outcome {
        let (outcome, ended) = promise();
        self.0.call(move |it: &mut Shared<S>, io| {
            it.waiting.insert(it.client.ask(io.now, group, (kind, asked), within.into()), outcome);
        });
        ended.await.unwrap_or(Err(Failure::Unknown { within }))
    }
}

impl<S: Service<Command: Codec>> Agent for Shared<S> {
    fn hear(&mut self, io: &mut Io, _: usize, line: LineId, event: Event<'_>) {
        if let Some((from, what)) = self.links.hear(io, line, event) {
            self.client.hear(io.now, from, what);
        }
    }

    fn settle(&mut self, io: &mut Io) {
        self.client.tick(io.now);
        self.links.send(io, take_frames(&mut self.client));
        for (ticket, ended) in self.client.take_ended() {
            if let Some(outcome) = self.waiting.remove(&ticket) {
                outcome.keep(ended);
            }
        }
        self.client.deadline().into_iter().for_each(|at| io.wake_at(at));
    }
}

/// Moves the bytes of a client that its user holds, as the operator's procedures do.
#[derive(Debug)]
pub struct Relay(Handle);

#[derive(Default)]
struct Relaying {
    links: Links,
    arrived: Vec<Arrived>,
    bytes: usize,
    /// Who waits for them, and until when.
    reader: Option<(Promise<Vec<Arrived>>, Instant)>,
}

impl Relay {
    /// This sends nothing.
    #[must_use]
    pub fn new(port: &Port) -> Self {
        Self(port.start(|_| Relaying::default()))
    }

    /// Sends the client's frames. Waits until something arrives, but not beyond this time, and passes it on.
    pub async fn exchange<S: Service<Command: Codec>>(
        &self,
        client: &mut Client<S>,
        until: Instant,
    ) {
        let (reader, arrived) = promise();
        let sending = take_frames(client);
        self.0.call(move |it: &mut Relaying, io| {
            it.links.send(io, sending);
            it.reader = Some((reader, until));
        });
        for Arrived { from, what } in arrived.await.unwrap_or_default() {
            client.hear(self.0.port.now(), &from, what);
        }
    }
}

impl Agent for Relaying {
    fn hear(&mut self, io: &mut Io, _: usize, line: LineId, event: Event<'_>) {
        if let Event::Frame(body) = event {
            self.bytes += body.len() + size_of::<Arrived>();
        }
        let heard = self.links.hear(io, line, event).filter(|_| self.bytes <= ARRIVED);
        self.arrived.extend(heard.map(|(from, what)| Arrived { from: from.clone(), what }));
    }

    fn settle(&mut self, io: &mut Io) {
        if let Some((reader, _)) = self.reader.take_if(|it| self.bytes > 0 || io.is_due(it.1)) {
            self.bytes = 0;
            reader.keep(mem::take(&mut self.arrived));
        }
    }
}
