//! What the loops of a member and of a client have in common: a clock, a transport, and a way to wait.

use crate::event::{Listener, Observer};
use crate::queue::Queue;
use crate::transport::Arrival;
use crate::{Error, Frames, Inbox, Peer, Runtime, Transport};
use quorate::id::NodeId;
use quorate::member::Config;
use quorate::time::{Instant, Now, Span, Wall};
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, UNIX_EPOCH};

/// A loop without a deadline wakes after this time.
const IDLE: Duration = Duration::from_secs(3_600);

/// A number that no earlier start has had. The standard library takes the keys of its hashers from the operating system.
pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(std::time::SystemTime::now())
}

pub(crate) fn is_hybrid(config: &Config) -> bool {
    config.founders().iter().any(|it| it.key().is_some())
}

/// How long a call waits until the member or the client can begin it. The core waits as long for an outcome.
pub(crate) fn patience(config: &Config) -> Span {
    config.election_timeout().times(20).max(Span::secs(10))
}

#[derive(Clone, Copy)]
pub(crate) struct Clock(std::time::Instant);

impl Clock {
    pub(crate) fn new() -> Self {
        Self(std::time::Instant::now())
    }

    pub(crate) fn now(self) -> Now {
        let mono = Instant::ORIGIN.after(self.0.elapsed().into());
        match UNIX_EPOCH.elapsed() {
            Ok(wall) => Now::both(mono, Wall::from_micros(Span::from(wall).as_micros())),
            Err(_) => Now::mono(mono.as_micros()),
        }
    }
}

/// What both builders let the user choose.
#[derive(Default)]
pub(crate) struct Options {
    pub(crate) runtime: Runtime,
    pub(crate) listener: Option<Listener>,
    pub(crate) trusts_network: bool,
}

impl Options {
    pub(crate) fn check(&self, config: &Config, transport: &dyn Transport) -> Result<(), Error> {
        let is_safe = !is_hybrid(config) || transport.authenticates() || self.trusts_network;
        if is_safe { Ok(()) } else { Err(Error::Unauthenticated) }
    }
}

pub(crate) struct Host {
    pub(crate) clock: Clock,
    pub(crate) inbox: Inbox,
    transport: Option<Box<dyn Transport>>,
    /// The frames of this turn. A transport gets them together, which saves system calls.
    outgoing: BTreeMap<Peer, Frames>,
}

impl Host {
    pub(crate) fn start(
        node: Option<NodeId>,
        clock: Clock,
        options: Options,
        mut transport: Box<dyn Transport>,
    ) -> Result<Self, Error> {
        let observer = Arc::new(Observer::new(node, options.listener));
        let inbox = Inbox { arrivals: Queue::new(), observer, runtime: options.runtime };
        transport.start(inbox.clone()).map_err(|it| Error::Transport(Arc::new(it)))?;
        Ok(Self { clock, inbox, transport: Some(transport), outgoing: BTreeMap::new() })
    }

    /// Waits for frames, for an item in the other queue, or for the deadline.
    pub(crate) async fn wait<T: Send>(&mut self, other: &Queue<T>, deadline: Option<Instant>) {
        let left = deadline.map_or(IDLE, |it| it.since(self.clock.now().mono).into());
        let arrivals = &self.inbox.arrivals;
        let mut has_work = |cx: &mut Context<'_>| match arrivals.poll_filled(cx) {
            Poll::Ready(()) => Poll::Ready(()),
            Poll::Pending => other.poll_filled(cx),
        };
        self.inbox.runtime.wait(left.min(IDLE), &mut has_work).await;
    }

    pub(crate) fn arrivals(&self) -> VecDeque<Arrival> {
        self.inbox.arrivals.take_all()
    }

    pub(crate) fn send(&mut self, to: Peer, frame: &[u8]) {
        self.outgoing.entry(to).or_default().push(frame);
    }

    pub(crate) fn flush(&mut self) {
        let Some(transport) = &mut self.transport else { return };
        while let Some((to, frames)) = self.outgoing.pop_first() {
            transport.send(to, frames);
        }
    }

    pub(crate) async fn stop(&mut self) {
        self.close_inbox();
        if let Some(mut transport) = self.transport.take() {
            transport.stop().await;
        }
    }

    fn close_inbox(&self) {
        self.inbox.arrivals.close(Error::ShutDown);
        self.arrivals().into_iter().for_each(|it| it.taken.send(Err(Error::ShutDown)));
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.close_inbox();
    }
}
