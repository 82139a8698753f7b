//! A client session on tokio sockets. [`Asking`] decides which node gets a request, and how long to wait for
//! it.

use crate::client::shared::Connections;
use crate::client::stream::Connection;
use quorate::id::GroupId;
use quorate_host::__private::{AskingExt as _, Sharing};
use quorate_host::client::degraded::Aged;
use quorate_host::client::session::{
    Asking, Failure, Heard, KnownGroup, Next, ReplyOf, SaidOf, Trouble, WorkOf,
};
use quorate_host::clock::Clock;
use quorate_host::service::Service;
use quorate_host::tls::Identity;
use quorate_host::wire::frame;
use quorate_std::__private::{Steps, pass_over};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// What a request accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Accepts {
    /// Only what a quorum has confirmed.
    Quorum,
    /// Also an answer by the leader's lease.
    Lease,
    /// Also an answer without a quorum.
    Anything,
}

/// A session with its connections to nodes, which stay open between requests.
pub(crate) struct Session<S: Service> {
    pub(super) asking: Asking<S>,
    connections: BTreeMap<u8, Connection>,
    /// Set if it shares them with other sessions.
    shared: Option<(Connections, Sharing)>,
    clock: Clock,
    identity: Option<Identity>,
}

impl<S: Service> Session<S> {
    pub(crate) fn new(
        nodes: &[String],
        group: GroupId,
        within: Duration,
        identity: Option<Identity>,
        known: KnownGroup,
    ) -> Result<Self, Failure> {
        let asking = Asking::new(nodes, group, within)?.sharing(known);
        Ok(Self {
            asking,
            connections: BTreeMap::new(),
            shared: None,
            clock: Clock::default(),
            identity,
        })
    }

    pub(super) fn sharing(self, shared: Option<(Connections, Sharing)>) -> Self {
        Self { shared, ..self }
    }

    /// Sends a command like [`ask`](Self::ask), in the session that follows from a key.
    pub(crate) async fn ask_once(
        &mut self,
        key: &[u8],
        work: WorkOf<S>,
        within: Option<Duration>,
    ) -> Result<Aged<SaidOf<S>>, Failure> {
        let own = self.asking.enter_key(key)?;
        let outcome = self.ask(work, within, Accepts::Quorum).await;
        self.asking.leave_key(own);
        outcome
    }

    /// Sends a request, and repeats it until the outcome is known or the time is over. `within` is a timeout of its own.
    pub(crate) async fn ask(
        &mut self,
        work: WorkOf<S>,
        within: Option<Duration>,
        accepts: Accepts,
    ) -> Result<Aged<SaidOf<S>>, Failure> {
        if let Some(within) = within {
            self.asking.within(within);
        }
        let begin = match accepts {
            Accepts::Quorum => Asking::begin,
            Accepts::Lease => Asking::begin_by_lease,
            Accepts::Anything => Asking::begin_anyway,
        };
        let mut next = begin(&mut self.asking, self.clock.now(), &work);
        loop {
            let (node, heard) = match next {
                Next::Done(outcome) => return Ok((outcome?, self.asking.age())),
                Next::Send { node, frame } => (node, self.send(node, &frame).await),
                Next::Hear { node } => (node, self.hear(node).await),
            };
            next = self.asking.hear(self.clock.now(), node, heard);
        }
    }

    fn until(&self) -> Instant {
        self.clock.at(self.asking.deadline()).into()
    }

    async fn send(&mut self, node: u8, frame: &[u8]) -> Heard<ReplyOf<S>> {
        let is_closed = self.connections.get_mut(&node).is_some_and(Connection::is_closed);
        if is_closed || self.asking.needs_new_connection() {
            self.connections.remove(&node);
        }
        if !self.connections.contains_key(&node) {
            let (address, group) = (self.asking.address(node), self.asking.group());
            let (each, end) = self.asking.steps(node);
            let steps = Steps::new(each.into(), self.clock.at(end));
            let opened = match &self.shared {
                Some(all) => {
                    Connection::shared(all, address, group, steps, self.identity.as_ref()).await
                }
                None => Connection::open(address, group, steps, self.identity.as_ref()).await,
            };
            match opened {
                Ok((connection, id)) => {
                    self.asking.reached(node, id);
                    self.connections.insert(node, connection);
                }
                Err(trouble) => return Heard::NotReached(trouble),
            }
        }
        let Some(connection) = self.connections.get_mut(&node) else { return Heard::Nothing };
        if self.asking.must_identify(node) {
            let asked = self.clock.mono();
            let until = self.clock.at(self.asking.identify_by(asked, node)).into();
            let (answer, now) = (connection.identify(until).await, self.clock.now());
            if let Err(trouble) = answer.and_then(|it| self.asking.identified(now, node, &it)) {
                pass_over(self.asking.address(node));
                self.connections.remove(&node);
                return Heard::NotReached(trouble);
            }
            self.asking.connected(now, now.mono.since(asked));
        }
        match connection.write(frame, self.clock.at(self.asking.deadline()).into()).await {
            Ok(()) => self.hear(node).await,
            Err(error) => self.lose(node, &error),
        }
    }

    async fn hear(&mut self, node: u8) -> Heard<ReplyOf<S>> {
        let until = self.until();
        let Some(connection) = self.connections.get_mut(&node) else {
            sleep_until(until).await;
            return Heard::Nothing;
        };
        match connection.reply(until).await {
            Ok(reply) => reply.map_or(Heard::Nothing, Heard::Reply),
            Err(error) => self.lose(node, &error),
        }
    }

    fn lose<T>(&mut self, node: u8, error: &frame::Error) -> Heard<T> {
        self.connections.remove(&node);
        Heard::Lost(Trouble::lost(error))
    }
}
