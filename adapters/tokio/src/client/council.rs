//! A client of a Byzantine group that has several requests under way.
//!
//! ```no_run
//! use quorate::lease::{Command, Name, Table};
//! use quorate::time::Span;
//! use quorate_host::{config::council::Config, signing::Keys};
//! use quorate_tokio::council::Client;
//! use std::path::Path;
//! use std::time::Duration;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let config = Config::load(Path::new("member0.toml"))?;
//! let keys = Keys::load(Path::new("ann.key"))?;
//! let group = Client::<Table>::new(&config, keys, Duration::from_secs(10))?;
//!
//! let acquire = |scope: &str| -> Result<Command, Box<dyn std::error::Error>> {
//!     Ok(Command::Acquire { scope: Name::new(scope)?, holder: Name::new("ann")?, duration: Span::secs(10) })
//! };
//! // With the key under two client ids, both are under way at the same time.
//! let (door, safe) = tokio::join!(group.propose(acquire("door")?), group.propose(acquire("safe")?));
//! println!("{:?} {:?}", door?, safe?);
//! # Ok(())
//! # }
//! ```

use super::event_loop::port_on_this_runtime;
use quorate::client::broadcast::Kind;
use quorate::state_machine::Position;
use quorate_host::__private::client::{Signers, Timeout, Unanswered, Unsigned};
use quorate_host::__private::{CallerExt, Value};
use quorate_host::client::group::unlisted;
use quorate_host::client::identities;
use quorate_host::client::links::SHARERS;
use quorate_host::client::session::Failure;
use quorate_host::client::signed::Caller;
use quorate_host::config::council::Config;
use quorate_host::group::council::{Answered, Asked, Permit};
use quorate_host::service::Service;
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

pub use quorate_host::client::NoAnswer;

/// Sends requests to a Byzantine group. Clones share the connections.
///
/// A client has as many requests under way as the configuration lists its key under different client IDs, and refuses more
/// with [`NoAnswer::Busy`]. The group may execute requests that are under way at the same time in any order. If one must see the
/// effect of another, wait for the answer of that one first.
///
/// The client's own task completes each request, so the caller may drop the future at any time. The request then takes effect at
/// most once, and counts as under way until its outcome is known.
pub struct Client<S: Service> {
    signers: Arc<Signers>,
    /// How many identities it has.
    limit: usize,
    within: Duration,
    /// Why the client's certificate allows no commands, if it does not.
    forbidden: Option<String>,
    service: PhantomData<fn() -> S>,
}

impl<S: Service> Clone for Client<S> {
    fn clone(&self) -> Self {
        Self { signers: Arc::clone(&self.signers), forbidden: self.forbidden.clone(), ..*self }
    }
}

impl<S: Service> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client(at most {} requests)", self.limit())
    }
}

impl<S: Service> Client<S> {
    /// A client of the group in `config`, whose own node and data folder do not matter here. Each request ends `within` this
    /// time. Call this on a tokio runtime.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no client in `config` has this key, if a key in `config` is invalid, or outside of a runtime.
    pub fn new(config: &Config, keys: Keys, within: Duration) -> Result<Self, Failure> {
        Self::secured(config, None, keys, within)
    }

    /// A client as [`new`](Self::new) makes it, which connects over TLS if there is an identity.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn secured(
        config: &Config,
        identity: Option<&Identity>,
        keys: Keys,
        within: Duration,
    ) -> Result<Self, Failure> {
        Self::start(config, identity, keys, within, 1)
    }

    /// A client as [`secured`](Self::secured) makes it, of whose IDs up to 64 share one connection to each member. Their
    /// requests and answers travel together and share signatures, which costs the client and the members much less.
    ///
    /// Members of the first release close such a connection, so use this only when all members are newer.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn multiplexed(
        config: &Config,
        identity: Option<&Identity>,
        keys: Keys,
        within: Duration,
    ) -> Result<Self, Failure> {
        Self::start(config, identity, keys, within, SHARERS)
    }

    fn start(
        config: &Config,
        identity: Option<&Identity>,
        keys: Keys,
        within: Duration,
        sharers: usize,
    ) -> Result<Self, Failure> {
        let clients = identities(config, &keys.public());
        let first = clients.first().copied().ok_or_else(|| unlisted(&keys.public()))?;
        let port = port_on_this_runtime(identity)?;
        let caller = Caller::start(config, Arc::new(keys), first, within.into());
        let caller = caller.map_err(|it| Failure::Refused(it.to_string()))?.checking::<S>();
        let callers = clients.iter().map(|it| caller.another(*it)).collect();
        let signers = Arc::new(Signers::of_council(&port, config, callers, sharers));
        let forbidden = Permit::check_commands(identity, config.group, first).err();
        Ok(Self { signers, limit: clients.len(), within, forbidden, service: PhantomData })
    }

    /// The most requests that are under way at the same time.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Sends a command, which the group applies at most once, and returns the response.
    ///
    /// # Errors
    /// [`NoAnswer`].
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, NoAnswer> {
        match self.ask(&Asked::Command(command)).await?.1 {
            Answered::Done(response) => Ok(response),
            Answered::Read(_) => Err(NoAnswer::Unreadable),
        }
    }

    /// Sends a query, and returns the answer. It shows the effect of every request that was answered before.
    ///
    /// # Errors
    /// [`NoAnswer`].
    pub async fn query(&self, query: S::Query) -> Result<S::Answer, NoAnswer> {
        match self.ask(&Asked::Read(query)).await?.1 {
            Answered::Read(answer) => Ok(answer),
            Answered::Done(_) => Err(NoAnswer::Unreadable),
        }
    }

    /// Sends a request, and returns its answer with the position at which the group executed it.
    ///
    /// # Errors
    /// [`NoAnswer`].
    pub async fn ask(
        &self,
        asked: &Asked<S::Command, S::Query>,
    ) -> Result<(Position, Answered<S::Response, S::Answer>), NoAnswer> {
        let (kind, checked) = match asked {
            Asked::Command(it) => (Kind::Command, Value::<S>::Command(it).check()),
            Asked::Read(it) => (Kind::Read, Value::<S>::Query(it).check()),
            Asked::StaleRead(it) => (Kind::StaleRead, Value::<S>::Query(it).check()),
        };
        if let (Kind::Command, Some(why)) = (kind, &self.forbidden) {
            return Err(NoAnswer::Forbidden(why.clone()));
        }
        checked.map_err(NoAnswer::Forbidden)?;
        let asked = asked.to_bytes().ok_or(NoAnswer::TooLong)?;
        let request =
            Unsigned { kind, asked, timeout: Timeout::FromTurn(self.within), waits: false };
        let answer = self.signers.ask::<S>(request).await.map_err(|why| match why {
            Unanswered::Crowded(_) => NoAnswer::Busy { limit: self.limit },
            Unanswered::TooLong => NoAnswer::TooLong,
            Unanswered::Unknown => NoAnswer::Unknown { within: self.within },
        })?;
        let answered = Answered::from_bytes(&answer.answer).ok_or(NoAnswer::Unreadable)?;
        Ok((answer.at, answered))
    }
}
