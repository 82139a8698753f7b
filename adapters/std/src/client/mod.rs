//! A blocking client of a group.
//!
//! `quorate-host` decides which node gets a request, and how long the client waits for it. This module adds the
//! sockets and the clock. The connection to each node stays open between requests. A client has one session
//! and sends one request at a time, so each thread needs its own.

pub mod ask;
pub(crate) mod connect;
pub mod council;
pub(crate) mod group;
pub(crate) mod mismatch;
mod outlet;
mod shared;
#[doc(hidden)]
pub mod stream;

use connect::Steps;
use quorate::id::{GroupId, NodeId};
use quorate::time::Span;
use quorate_host::__private::{AskingExt as _, Sharing};
use quorate_host::client::backup::Download;
use quorate_host::client::session::{
    Asking, Heard, KnownGroup, Next, ReplyOf, SaidOf, Trouble, Work, WorkOf, answer_to, welcomed,
};
use quorate_host::clock::Clock;
use quorate_host::service::Service;
use quorate_host::storage::backup::Backup;
use quorate_host::tls::{Identity, any_node};
use quorate_host::wire::diagnostics::{IDENTITY, request_under};
use quorate_host::wire::frame;
use quorate_host::wire::inbox::Inbox;
use quorate_host::wire::introduction::{Answer, Description, FirstFrame};
use quorate_host::wire::protocol::{Hello, Reply, ReplyBody, Welcome};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read as _, Write as _};
use std::thread;
use std::time::{Duration, Instant};
use stream::Stream;

pub use quorate_host::client::session::Failure;

/// How often a connection is read to find out whether it has ended.
const LOOKS: usize = 4;

/// A client of the lease table, or of another [`Service`]. An application has the handle [`Group`](crate::Group) instead.
///
/// It stays with the group that it began with.
///
/// ```
/// # use quorate::lease::{Command, Name, Response, Table};
/// # use quorate::time::Span;
/// # use quorate_std::{Client, Failure, GroupId};
/// # use std::time::Duration;
/// fn acquire(nodes: &[String], scope: Name, holder: Name) -> Result<Response, Failure> {
///     let mut client = Client::<Table>::new(nodes, GroupId::new(1), Duration::from_secs(5))?;
///     client.command(Command::Acquire { scope, holder, duration: Span::secs(10) })
/// }
/// ```
pub struct Client<S: Service> {
    asking: Asking<S>,
    connections: BTreeMap<u8, Way>,
    /// Set once it shares its connections.
    shared: Option<(shared::Connections, Sharing)>,
    timeout: Duration,
    clock: Clock,
    identity: Option<Identity>,
}

impl<S: Service> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("asking", &self.asking).finish_non_exhaustive()
    }
}

impl<S: Service> Client<S> {
    /// A client that begins with some nodes of a group, and learns the others from their answers. Each
    /// request ends within about `timeout`.
    ///
    /// # Errors
    /// [`Failure::Refused`] if `nodes` is empty or longer than a group can be, or if `timeout` is zero.
    pub fn new(nodes: &[String], group: GroupId, timeout: Duration) -> Result<Self, Failure> {
        let asking = Asking::new(nodes, group, timeout)?;
        let (connections, clock) = (BTreeMap::new(), Clock::default());
        Ok(Self { asking, connections, shared: None, timeout, clock, identity: None })
    }

    /// A client of another group of the same cluster, with the nodes, the timeout and the identity of this one. All clients that are
    /// made in this way share one connection to each node, also across threads. Only two of the same group do not.
    ///
    /// ```
    /// # use quorate::lease::Table;
    /// # use quorate_std::{Client, Failure, GroupId};
    /// fn for_shards(first: &mut Client<Table>) -> Result<Vec<Client<Table>>, Failure> {
    ///     (2..=100).map(|shard| first.beside(GroupId::new(shard))).collect()
    /// }
    /// ```
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn beside<T: Service>(&mut self, group: GroupId) -> Result<Client<T>, Failure> {
        if self.shared.is_none() {
            self.connections.clear();
        }
        let nodes = Vec::from_iter(self.addresses().map(str::to_owned));
        let other = Client::new(&nodes, group, self.timeout)?.with_identity(self.identity.clone());
        let shared = self
            .shared
            .get_or_insert_with(|| (shared::Connections::default(), Sharing::OtherGroups));
        Ok(Client { shared: Some(shared.clone()), ..other })
    }

    /// Reaches the nodes over TLS, and shows them this identity.
    #[must_use]
    pub fn with_identity(mut self, identity: Option<Identity>) -> Self {
        // A shared connection has the role of the identity with which it was opened.
        (self.identity, self.shared) = (identity, None);
        self
    }

    /// Gives the next call a timeout of its own: `client.within(timeout).query(query)`.
    pub const fn within(&mut self, timeout: Duration) -> &mut Self {
        self.asking.within(timeout);
        self
    }

    /// Sends a command, which the group applies at most once, and returns the response.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn command(&mut self, command: S::Command) -> Result<S::Response, Failure> {
        self.ask(&Work::Command(command))?.response()
    }

    /// Sends a linearizable read: the answer contains everything that was acknowledged before the call.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn query(&mut self, query: S::Query) -> Result<S::Answer, Failure> {
        self.ask(&Work::Query(query))?.answer()
    }

    /// Reads like [`query`](Self::query), in one round trip, [by the leader's lease](quorate_host::client::guarantee::Guarantee::Lease).
    ///
    /// # Errors
    /// [`Failure`]. [`Failure::Refused`] if the group has no reads by lease; the text says what to set.
    pub fn query_by_lease(&mut self, query: S::Query) -> Result<S::Answer, Failure> {
        let next = self.asking.begin_by_lease(self.clock.now(), &Work::Query(query));
        self.finish(next)?.answer()
    }

    /// Sends a command like [`command`](Self::command). A node that knows that it has no quorum applies the command at once, if
    /// it can, and the group merges the change later. Then the second value is how old that node's state is at most.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn command_anyway(
        &mut self,
        command: S::Command,
    ) -> Result<(S::Response, Option<Span>), Failure> {
        let (said, age) = self.ask_anyway(Work::Command(command))?;
        Ok((said.response()?, age))
    }

    /// Reads like [`query`](Self::query). A node that knows that it has no quorum answers at once, from an old state. Then the
    /// second value is how old that state is at most. This works for every state machine.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn query_anyway(&mut self, query: S::Query) -> Result<(S::Answer, Option<Span>), Failure> {
        let (said, age) = self.ask_anyway(Work::Query(query))?;
        Ok((said.answer()?, age))
    }

    fn ask_anyway(&mut self, work: WorkOf<S>) -> Result<(SaidOf<S>, Option<Span>), Failure> {
        let next = self.asking.begin_anyway(self.clock.now(), &work);
        Ok((self.finish(next)?, self.asking.age()))
    }

    /// The known addresses: first those given to [`new`](Client::new), then those learned from nodes.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.asking.addresses()
    }

    /// What this client knows of its group.
    #[must_use]
    #[doc(hidden)]
    pub const fn known_group(&self) -> &KnownGroup {
        self.asking.known_group()
    }

    fn ask(&mut self, work: &WorkOf<S>) -> Result<SaidOf<S>, Failure> {
        let next = self.asking.begin(self.clock.now(), work);
        self.finish(next)
    }

    fn finish(&mut self, mut next: Next<SaidOf<S>>) -> Result<SaidOf<S>, Failure> {
        loop {
            let (node, heard) = match next {
                Next::Done(outcome) => return outcome,
                Next::Send { node, frame } => (node, self.send(node, &frame)),
                Next::Hear { node } => (node, self.hear(node)),
            };
            next = self.asking.hear(self.clock.now(), node, heard);
        }
    }

    fn until(&self) -> Instant {
        self.clock.at(self.asking.deadline())
    }

    fn send(&mut self, node: u8, frame: &[u8]) -> Heard<ReplyOf<S>> {
        let is_closed = self.connections.get_mut(&node).is_some_and(Way::is_closed);
        if is_closed || self.asking.needs_new_connection() {
            self.connections.remove(&node);
        }
        if !self.connections.contains_key(&node) {
            let (address, group) = (self.asking.address(node), self.asking.group());
            let (each, end) = self.asking.steps(node);
            let steps = Steps::new(each.into(), self.clock.at(end));
            let identity = self.identity.as_ref();
            let opened = match &self.shared {
                Some((all, sharing)) => all
                    .lane(address, (group, *sharing), steps, identity)
                    .map(|(it, id)| (Way::Shared(it), id)),
                None => Connection::open(address, group, steps, identity)
                    .map(|(it, id)| (Way::Own(Box::new(it)), id)),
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
            let until = self.clock.at(self.asking.identify_by(asked, node));
            let (answer, now) = (connection.identify(self.asking.group(), until), self.clock.now());
            if let Err(trouble) = answer.and_then(|it| self.asking.identified(now, node, &it)) {
                connect::pass_over(self.asking.address(node));
                self.connections.remove(&node);
                return Heard::NotReached(trouble);
            }
            self.asking.connected(now, now.mono.since(asked));
        }
        match connection.write(frame, self.clock.at(self.asking.deadline())) {
            Ok(()) => self.hear(node),
            Err(error) => self.lose(node, &error),
        }
    }

    fn hear(&mut self, node: u8) -> Heard<ReplyOf<S>> {
        let (until, group) = (self.until(), self.asking.group());
        let Some(connection) = self.connections.get_mut(&node) else {
            thread::sleep(until.saturating_duration_since(Instant::now()));
            return Heard::Nothing;
        };
        match connection.reply(group, until) {
            Ok(reply) => reply.map_or(Heard::Nothing, Heard::Reply),
            Err(error) => self.lose(node, &error),
        }
    }

    fn lose<T>(&mut self, node: u8, error: &frame::Error) -> Heard<T> {
        self.connections.remove(&node);
        Heard::Lost(Trouble::lost(error))
    }
}

/// Sends one node a request in a frame, and returns the reply. If the group is known, the node must belong to it.
pub(crate) fn exchange(
    known: Option<&KnownGroup>,
    address: &str,
    group: GroupId,
    steps: Steps,
    request: Result<Vec<u8>, frame::Error>,
    identity: Option<&Identity>,
) -> Result<ReplyBody<(), ()>, Failure> {
    let heard = || {
        let (connection, _) =
            Connection::open(address, group, steps, identity).map_err(Heard::NotReached)?;
        let mut connection = Way::Own(Box::new(connection));
        if let Some(known) = known {
            let answer = connection.identify::<(), ()>(group, steps.until());
            answer.and_then(|it| known.admit(address, &it)).map_err(Heard::NotReached)?;
        }
        let lost = |error| Heard::Lost(Trouble::lost(&error));
        let until = steps.until();
        connection.write(&request.map_err(lost)?, until).map_err(lost)?;
        let reply = connection.reply(group, until).map_err(lost)?;
        reply.map(Heard::Reply).ok_or(Heard::Nothing)
    };
    answer_to(heard().unwrap_or_else(|heard| heard), address, steps.each)
}

/// Fetches a backup from one node. The first part must arrive in time for another node to be asked.
pub(crate) fn download(
    mut download: Download,
    address: &str,
    group: GroupId,
    first: Duration,
    until: Instant,
    identity: Option<&Identity>,
) -> Result<Backup, Trouble> {
    let lost = |error: frame::Error| Trouble::lost(&error);
    let steps = Steps::new(first, until);
    let (mut connection, _) = Connection::open(address, group, steps, identity)?;
    let mut patience = steps.until();
    loop {
        connection.write(&download.request(group).map_err(lost)?, patience).map_err(lost)?;
        let reply = connection.read(frame::Kind::Reply, group, patience).map_err(lost)?;
        let Reply { body, .. } = reply.ok_or_else(Trouble::silence)?;
        if let Some(backup) = download.hear(body)? {
            return Ok(backup);
        }
        // A node that may lie must not use up the time of the others.
        patience = if download.is_certified() { patience } else { until };
    }
}

/// Copies the backup of a database from one node. Each part may take `timeout`.
pub(crate) fn export(
    (address, group): (&str, GroupId),
    timeout: Duration,
    identity: Option<&Identity>,
    to: &mut dyn std::io::Write,
) -> Result<u64, Trouble> {
    let lost = |error: frame::Error| Trouble::lost(&error);
    let until = || Instant::now().checked_add(timeout).ok_or_else(Trouble::silence);
    let (mut connection, _) =
        Connection::open(address, group, Steps::new(timeout, until()?), identity)?;
    let ask = |request: &[u8]| {
        connection.write(request, until()?).map_err(lost)?;
        let reply = connection.read(frame::Kind::Reply, group, until()?).map_err(lost)?;
        reply.map(|Reply { body, .. }| body).ok_or_else(Trouble::silence)
    };
    quorate_host::client::backup::copy_export(group, ask, to)
}

/// Asks a node who it is. `None` if it does not answer in time, or its program does not know the question.
pub(crate) fn inquire(
    address: &str,
    group: GroupId,
    steps: Steps,
    identity: Option<&Identity>,
) -> Option<Description> {
    let mut connection = Connection::secured(address, group, steps, identity).ok()?;
    let until = steps.until();
    let inquiry = frame::encode(frame::Kind::Hello, group, &FirstFrame::Inquiry).ok()?;
    connection.write(&inquiry, until).ok()?;
    let answer: Answer = connection.read(frame::Kind::Hello, group, until).ok()??;
    Some(answer.by)
}

/// How a client reaches a node.
#[derive(Debug)]
enum Way {
    Own(Box<Connection>),
    Shared(shared::Lane),
}

impl Way {
    /// Asks the node for the identity of its group. Late replies to earlier attempts are dropped.
    fn identify<R: DeserializeOwned, A: DeserializeOwned>(
        &mut self,
        group: GroupId,
        until: Instant,
    ) -> Result<ReplyBody<R, A>, Trouble> {
        let lost = |error| Trouble::lost(&error);
        self.write(&request_under(IDENTITY, group).map_err(lost)?, until).map_err(lost)?;
        loop {
            let reply = self.reply(group, until).map_err(lost)?;
            if let Reply { number: IDENTITY, body } = reply.ok_or_else(Trouble::silence)? {
                return Ok(body);
            }
        }
    }

    fn is_closed(&mut self) -> bool {
        match self {
            Self::Own(it) => it.is_closed(),
            Self::Shared(it) => it.is_closed(),
        }
    }

    fn write(&mut self, frame: &[u8], until: Instant) -> Result<(), frame::Error> {
        match self {
            Self::Own(it) => it.write(frame, until),
            Self::Shared(it) => it.write(frame, until),
        }
    }

    fn reply<T: DeserializeOwned>(
        &mut self,
        group: GroupId,
        until: Instant,
    ) -> Result<Option<T>, frame::Error> {
        match self {
            Self::Own(it) => it.read(frame::Kind::Reply, group, until),
            Self::Shared(it) => it.read(until),
        }
    }
}

/// A connection to a node, after the handshake.
#[derive(Debug)]
struct Connection {
    stream: Stream,
    inbox: Inbox,
}

impl Connection {
    /// Connects to a node, over TLS if there is an identity. Sends nothing else.
    fn secured(
        address: &str,
        group: GroupId,
        steps: Steps,
        identity: Option<&Identity>,
    ) -> io::Result<Self> {
        let stream = connect::secured(address, steps, identity, any_node(group))?;
        Ok(Self { stream, inbox: Inbox::default() })
    }

    fn open(
        address: &str,
        group: GroupId,
        steps: Steps,
        identity: Option<&Identity>,
    ) -> Result<(Self, NodeId), Trouble> {
        let connected = Self::secured(address, group, steps, identity);
        let greeted = connected.map_err(|error| Trouble::unreachable(&error)).and_then(|mut it| {
            let welcome = it.greet(group, steps.until());
            let welcome = welcome.map_err(|error| Trouble::unwelcomed(&error, group))?;
            Ok((it, welcomed(&welcome.ok_or_else(Trouble::silence)?)?))
        });
        greeted.inspect_err(|_| connect::pass_over(address))
    }

    fn greet(&mut self, group: GroupId, until: Instant) -> Result<Option<Welcome>, frame::Error> {
        self.write(&frame::encode(frame::Kind::Hello, group, &Hello::Client)?, until)?;
        self.read(frame::Kind::Hello, group, until)
    }

    /// Whether the node has closed the connection. The outcome of a request that is sent on it would be unknown. Does not wait.
    fn is_closed(&mut self) -> bool {
        let mut bytes = [0; 1 << 10];
        let mut look = || {
            self.stream.tcp().set_nonblocking(true)?;
            // Late replies may come before the end.
            for _ in 0..LOOKS {
                match (&self.stream).read(&mut bytes) {
                    Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                    Ok(count) => self.inbox.room().extend(bytes.iter().take(count)),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    Err(error) => return Err(error),
                }
            }
            self.stream.tcp().set_nonblocking(false)
        };
        look().is_err()
    }

    fn write(&mut self, frame: &[u8], until: Instant) -> Result<(), frame::Error> {
        let Some(left) = time_left(until) else {
            return Err(io::Error::from(io::ErrorKind::TimedOut).into());
        };
        self.stream.tcp().set_write_timeout(Some(left))?;
        Ok((&self.stream).write_all(frame)?)
    }

    /// Waits for a frame. None if it has not arrived completely in time.
    fn read<T: DeserializeOwned>(
        &mut self,
        expected: frame::Kind,
        group: GroupId,
        until: Instant,
    ) -> Result<Option<T>, frame::Error> {
        let mut bytes = [0; 16 << 10];
        loop {
            if let Some(value) = self.inbox.take(expected, group)? {
                return Ok(Some(value));
            }
            let Some(left) = time_left(until) else { return Ok(None) };
            self.stream.tcp().set_read_timeout(Some(left))?;
            match (&self.stream).read(&mut bytes) {
                Ok(0) => return Err(frame::Error::Closed),
                Ok(count) => {
                    self.inbox.room().extend_from_slice(bytes.get(..count).unwrap_or_default())
                }
                Err(error) => match error.kind() {
                    io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => return Ok(None),
                    io::ErrorKind::Interrupted => {}
                    _ => return Err(error.into()),
                },
            }
        }
    }
}

/// The time until then. None if it has passed.
fn time_left(until: Instant) -> Option<Duration> {
    let left = until.saturating_duration_since(Instant::now());
    (!left.is_zero()).then_some(left)
}

/// The work of a thread as a trait object, so that the code that starts a thread is not compiled for each closure.
fn boxed<T>(work: impl FnOnce() -> T + Send + 'static) -> Box<dyn FnOnce() -> T + Send> {
    Box::new(work)
}
