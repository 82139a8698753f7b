//! A blocking client of a group.
//!
//! The client machine of `quorate-host` decides which node gets a request, how long the client waits for it, and which connections it
//! shares. This module adds the sockets and the clock. The connection to each node stays open between requests. A client has one session
//! and sends one request at a time, so each thread needs its own.

pub mod ask;
pub mod council;
mod event_loop;
pub(crate) mod group;
pub(crate) mod mismatch;
mod sockets;
#[doc(hidden)]
pub mod stream;

use event_loop::EventLoop;
use quorate::id::GroupId;
use quorate::time::Span;
use quorate_host::__private::client::{Accepts, Sessions, Setup};
use quorate_host::client::session::{KnownGroup, SaidOf, Work, WorkOf};
use quorate_host::service::Service;
use quorate_host::tls::Identity;
use std::fmt;
use std::time::Duration;

pub use quorate_host::client::session::Failure;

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
    session: Sessions<S>,
    event_loop: EventLoop,
    addresses: Vec<String>,
    /// The timeout of the next call, if it has one of its own.
    next_timeout: Option<Duration>,
    known: KnownGroup,
}

impl<S: Service> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("nodes", &self.addresses).finish_non_exhaustive()
    }
}

impl<S: Service> Client<S> {
    /// A client that begins with some nodes of a group, and learns the others from their answers. Each
    /// request ends within about `timeout`.
    ///
    /// # Errors
    /// [`Failure::Refused`] if `nodes` is empty or longer than a group can be, or if `timeout` is zero.
    pub fn new(nodes: &[String], group: GroupId, timeout: Duration) -> Result<Self, Failure> {
        let event_loop = EventLoop::own(None);
        let setup = Setup { is_single: true, ..Setup::new(nodes, group, timeout) };
        let session = Sessions::new(&event_loop.port(), setup)?;
        let addresses = session.setup().nodes.clone();
        let known = session.setup().known.clone();
        Ok(Self { session, event_loop, addresses, next_timeout: None, known })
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
        let mut other = Client::new(&self.addresses, group, self.session.setup().within)?;
        if !self.session.setup().is_beside {
            self.move_to(EventLoop::common(self.session.port().identity().cloned()), true);
        }
        other.move_to(self.event_loop.clone(), true);
        Ok(other)
    }

    /// Reaches the nodes over TLS, and shows them this identity.
    #[must_use]
    pub fn with_identity(mut self, identity: Option<Identity>) -> Self {
        // A shared connection has the role of the identity with which it was opened.
        self.move_to(EventLoop::own(identity), false);
        self
    }

    /// Gives the next call a timeout of its own: `client.within(timeout).query(query)`.
    pub const fn within(&mut self, timeout: Duration) -> &mut Self {
        self.next_timeout = Some(timeout);
        self
    }

    /// Sends a command, which the group applies at most once, and returns the response.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn command(&mut self, command: S::Command) -> Result<S::Response, Failure> {
        self.ask(Work::Command(command), Accepts::Quorum)?.0.response()
    }

    /// Sends a linearizable read: the answer contains everything that was acknowledged before the call.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn query(&mut self, query: S::Query) -> Result<S::Answer, Failure> {
        self.ask(Work::Query(query), Accepts::Quorum)?.0.answer()
    }

    /// Reads like [`query`](Self::query), in one round trip, [by the leader's lease](quorate_host::client::guarantee::Guarantee::Lease).
    ///
    /// # Errors
    /// [`Failure`]. [`Failure::Refused`] if the group has no reads by lease; the text says what to set.
    pub fn query_by_lease(&mut self, query: S::Query) -> Result<S::Answer, Failure> {
        self.ask(Work::Query(query), Accepts::Lease)?.0.answer()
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
        let (said, age) = self.ask(Work::Command(command), Accepts::Anything)?;
        Ok((said.response()?, age))
    }

    /// Reads like [`query`](Self::query). A node that knows that it has no quorum answers at once, from an old state. Then the
    /// second value is how old that state is at most. This works for every state machine.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn query_anyway(&mut self, query: S::Query) -> Result<(S::Answer, Option<Span>), Failure> {
        let (said, age) = self.ask(Work::Query(query), Accepts::Anything)?;
        Ok((said.answer()?, age))
    }

    /// The known addresses: first those given to [`new`](Client::new), then those learned from nodes.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.addresses.iter().map(String::as_str)
    }

    /// What this client knows of its group.
    #[must_use]
    #[doc(hidden)]
    pub const fn known_group(&self) -> &KnownGroup {
        &self.known
    }

    fn ask(
        &mut self,
        work: WorkOf<S>,
        accepts: Accepts,
    ) -> Result<(SaidOf<S>, Option<Span>), Failure> {
        let ended = self.event_loop.wait(self.session.ask(work, accepts, self.next_timeout.take()));
        if let Some(addresses) = self.session.take_learned() {
            self.addresses = addresses;
        }
        ended
    }

    /// Goes on with a new session in this machine.
    fn move_to(&mut self, event_loop: EventLoop, is_beside: bool) {
        let setup =
            Setup { nodes: self.addresses.clone(), is_beside, ..self.session.setup().clone() };
        self.session = Sessions::unchecked(&event_loop.port(), setup);
        self.event_loop = event_loop;
    }
}
