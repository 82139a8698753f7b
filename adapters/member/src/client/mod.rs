//! A client of a group: its builder and its handle.

mod driver;

use crate::calls::{Callee, Caller};
use crate::error::response;
use crate::event::Observer;
use crate::host::{Clock, Host, Options, patience, random};
use crate::pending::Reply;
use crate::{Error, Event, Pending, Runtime, SendState, Transport};
use driver::{Ask, Asker, Driver, Operator};
use quorate::group::OPERATOR;
use quorate::id::ClientId;
use quorate::member::client::{Outcome, Pool, Request};
use quorate::member::{self, Config, ConfigError, Keys};
use quorate::time::Span;
use std::fmt;
use std::sync::Arc;

/// The requests that a client has under way by default, beside signed ones.
const REQUESTS: usize = 256;

/// A client of a group, in any process. Each call begins at once and returns a [`Pending`]. Clones share the connections and the sessions.
///
/// It finds the leader, and repeats each request as often as necessary. Requests that are under way together take effect in any order.
///
/// ```no_run
/// # use quorate_member::{Client, Tcp, quorate::{id::NodeId, lease::*, member::Config}};
/// # fn example(config: &Config) -> Result<(), Box<dyn std::error::Error>> {
/// let tcp = Tcp::new([1, 2, 3].map(|id| (NodeId::new(id), format!("db-{id}.internal:7000"))));
/// let client = Client::<Table>::builder(config).connect(tcp)?;
/// println!("{:?}", client.query(Command::who_holds(Name::new("door")?)).wait()?);
/// # Ok(()) }
/// ```
pub struct Client<S: SendState> {
    caller: Arc<Caller<Ask<S>>>,
    observer: Arc<Observer>,
}

/// Makes the machine of a client, from the group and the settings of the builder.
type Make<S> =
    Box<dyn FnOnce(&Config, usize, Span) -> Result<Box<dyn Asker<S>>, ConfigError> + Send>;

/// Starts a [`Client`]. That type has an example.
#[must_use]
pub struct ClientBuilder<S: SendState> {
    config: Config,
    requests: usize,
    timeout: Span,
    make: Make<S>,
    options: Options,
}

impl<S: SendState> ClientBuilder<S> {
    /// The most requests under way, beside signed ones: 256 by default. Each may use one of the group's sessions. Further ones wait.
    pub const fn with_requests(mut self, requests: usize) -> Self {
        self.requests = requests;
        self
    }

    /// For how long a request may wait for its turn, and for how long it may then be under way. By default that is 10 s, or 20 election
    /// timeouts if that is longer.
    pub fn with_timeout(mut self, timeout: std::time::Duration) -> Self {
        self.timeout = timeout.into();
        self
    }

    /// Lets the client sign under ids that the members [list](Config::with_client). Each id carries one signed request at a time.
    pub fn with_keys<K: Keys + Send>(
        mut self,
        keys: impl IntoIterator<Item = (ClientId, K)>,
    ) -> Self {
        let keys = Vec::from_iter(keys);
        self.make = Box::new(|config, requests, timeout| {
            let pool = Pool::new(config, requests, random())?.with_keys(keys)?;
            Ok(Box::new(pool.with_timeout(timeout)))
        });
        self
    }

    /// Lets the client sign as the [operator](Config::with_operator), in place of other keys. It has one request under way. Only it may
    /// [`ask`](Client::ask) a hybrid group for [`Request::Add`], [`Request::Remove`] and [`Request::Replace`].
    pub fn as_operator<K: Keys + Send>(mut self, keys: K) -> Self {
        self.make = Box::new(|config, _, timeout| {
            let client = member::Client::new(config, random())?.with_keys(OPERATOR, keys)?;
            Ok(Box::new(Operator { client: client.with_timeout(timeout), number: 0 }))
        });
        self
    }

    /// See [`Builder::on`](crate::Builder::on).
    pub fn on(mut self, runtime: Runtime) -> Self {
        self.options.runtime = runtime;
        self
    }

    /// See [`Builder::with_events`](crate::Builder::with_events).
    pub fn with_events(mut self, listener: impl Fn(&Event<'_>) + Send + Sync + 'static) -> Self {
        self.options.listener = Some(Box::new(listener));
        self
    }

    /// See [`Builder::trusting_the_network`](crate::Builder::trusting_the_network).
    pub const fn trusting_the_network(mut self) -> Self {
        self.options.trusts_network = true;
        self
    }

    /// Starts the client. It connects when it has a request.
    ///
    /// # Errors
    /// [`Error::Unauthenticated`], [`Error::Start`], or that of the transport.
    pub fn connect(self, transport: impl Transport) -> Result<Client<S>, Error> {
        self.options.check(&self.config, &transport)?;
        let asker = (self.make)(&self.config, self.requests, self.timeout)?;
        let host = Host::start(None, Clock::new(), self.options, Box::new(transport))?;
        let callee = Callee::new();
        let client = Client { caller: callee.caller(), observer: Arc::clone(&host.inbox.observer) };
        let runtime = host.inbox.runtime.clone();
        let driver = Driver::new(asker, host, self.timeout, callee);
        runtime.spawn("quorate-client", driver.run()).map_err(Error::thread)?;
        Ok(client)
    }
}

impl<S: SendState> Client<S> {
    /// For the group with this configuration, which must be that of its members.
    pub fn builder(config: &Config) -> ClientBuilder<S> {
        ClientBuilder {
            config: config.clone(),
            requests: REQUESTS,
            timeout: patience(config),
            make: Box::new(|config, requests, timeout| {
                Ok(Box::new(Pool::new(config, requests, random())?.with_timeout(timeout)))
            }),
            options: Options::default(),
        }
    }

    /// Lets Raft order a command. The result is its response.
    pub fn propose(&self, command: S::Command) -> Pending<S::Response> {
        self.call(Request::Normal(command), response)
    }

    /// Lets PBFT order a command. This needs [keys](ClientBuilder::with_keys).
    pub fn propose_critical(&self, command: S::Command) -> Pending<S::Response> {
        self.call(Request::Critical(command), response)
    }

    /// A linearizable [query](quorate::member::client#queries).
    pub fn query(&self, query: S::Command) -> Pending<S::Response> {
        self.call(Request::Query(query), response)
    }

    /// Any request, such as a change without a quorum. The result is an error only if the request has not begun.
    pub fn ask(&self, request: Request<S::Command>) -> Pending<Outcome<S::Response>> {
        self.call(request, Ok)
    }

    /// The [warnings](Event::is_warning) of the last minute, at most 32. They say why members cannot be reached.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        self.observer.warnings()
    }

    /// Stops the client, as the drop of its last clone does. Requests that are under way end as unknown.
    pub fn shutdown(&self) -> Pending<()> {
        self.caller.shutdown()
    }

    fn call<T: Send + 'static>(
        &self,
        request: Request<S::Command>,
        result: fn(Outcome<S::Response>) -> Result<T, Error>,
    ) -> Pending<T> {
        let reply = Reply::new();
        let pending = reply.pending();
        self.caller
            .call(Ask { request, finish: Box::new(move |it| reply.send(it.and_then(result))) });
        pending
    }
}

impl<S: SendState> Clone for Client<S> {
    fn clone(&self) -> Self {
        Self { caller: Arc::clone(&self.caller), observer: Arc::clone(&self.observer) }
    }
}

impl<S: SendState> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl<S: SendState> fmt::Debug for ClientBuilder<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientBuilder").field("requests", &self.requests).finish_non_exhaustive()
    }
}
