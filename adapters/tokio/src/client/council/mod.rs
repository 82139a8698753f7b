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

pub(crate) mod links;
pub(crate) mod sender;

use crate::task::boxed;
use quorate::client::broadcast::Kind;
use quorate::state_machine::Position;
use quorate_host::__private::{CallerExt, Value, time_left};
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
use sender::{Ended, Sender};
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout};
use tokio::{runtime, select};

pub use quorate_host::client::NoAnswer;

/// Sends requests to a Byzantine group. Clones share the connections.
///
/// A client has as many requests under way as the configuration lists its key under different client IDs, and refuses more
/// with [`NoAnswer::Busy`]. The group may execute requests that are under way at the same time in any order. If one must see the
/// effect of another, wait for the answer of that one first.
///
/// A task of its own completes each request, so the caller may drop the future at any time. The request then takes effect at
/// most once, and counts as under way until its outcome is known.
pub struct Client<S: Service> {
    /// The queue of each identity. Identities that share connections share a queue, with room for one request of each.
    requests: Arc<[mpsc::Sender<Request>]>,
    /// The identities that have no request under way.
    free: Free,
    /// A permit for each identity, for callers that wait for one.
    turns: Arc<Semaphore>,
    within: Duration,
    /// Why the client's certificate allows no commands, if it does not.
    forbidden: Option<String>,
    service: PhantomData<fn() -> S>,
}

type Free = Arc<Mutex<Vec<usize>>>;

struct Request {
    /// The identity that sends the request.
    place: usize,
    kind: Kind,
    /// The bytes that the client signs.
    asked: Vec<u8>,
    within: Duration,
    outcome: oneshot::Sender<Ended>,
    turn: Option<OwnedSemaphorePermit>,
}

impl<S: Service> Clone for Client<S> {
    fn clone(&self) -> Self {
        let (requests, free) = (Arc::clone(&self.requests), Arc::clone(&self.free));
        let (forbidden, turns) = (self.forbidden.clone(), Arc::clone(&self.turns));
        Self { requests, free, turns, within: self.within, forbidden, service: self.service }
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
        let refused = |error: &dyn fmt::Display| Failure::Refused(error.to_string());
        let clients = identities(config, &keys.public());
        let first = clients.first().copied().ok_or_else(|| unlisted(&keys.public()))?;
        let runtime = runtime::Handle::try_current().map_err(|error| refused(&error))?;
        let free = Free::new(Mutex::new((0..clients.len()).collect()));
        let caller = Caller::start(config, Arc::new(keys), first, within.into());
        let caller = caller.map(CallerExt::checking::<S>);
        let (caller, mut requests) = (caller.map_err(|error| refused(&error))?, Vec::new());
        for (first, others) in clients.chunks(sharers).filter_map(<[_]>::split_first) {
            let sender = Sender::start(config, identity, caller.another(*first), others, within);
            let (queue, waiting) = mpsc::channel(sharers);
            runtime.spawn(boxed(run::<S>(sender, waiting, (requests.len(), Arc::clone(&free)))));
            requests.extend(std::iter::repeat_n(queue, 1 + others.len()));
        }
        let forbidden = Permit::check_commands(identity, config.group, first).err();
        let turns = Arc::new(Semaphore::new(requests.len()));
        Ok(Self { requests: requests.into(), free, turns, within, forbidden, service: PhantomData })
    }

    /// The most requests that are under way at the same time.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.requests.len()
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
        let answer = self.send(kind, asked, self.within, None).await?;
        let answered = Answered::from_bytes(&answer.answer).ok_or(NoAnswer::Unreadable)?;
        Ok((answer.at, answered))
    }

    /// Sends the bytes of a request once an identity is free. The wait counts towards the time. `None` if none became free.
    pub(super) async fn send_in_turn(
        &self,
        kind: Kind,
        asked: Vec<u8>,
        within: Duration,
    ) -> Option<Ended> {
        let began = Instant::now();
        let turn = timeout(within, Arc::clone(&self.turns).acquire_owned()).await.ok()?.ok()?;
        let left = time_left(within, began.elapsed())?;
        Some(self.send(kind, asked, left, Some(turn)).await)
    }

    /// Sends the bytes of a request, which ends `within` this time.
    async fn send(
        &self,
        kind: Kind,
        asked: Vec<u8>,
        within: Duration,
        turn: Option<OwnedSemaphorePermit>,
    ) -> Ended {
        let place = lock(&self.free).pop().ok_or(NoAnswer::Busy { limit: self.limit() })?;
        let (outcome, ended) = oneshot::channel();
        // Has room, because the identity is free. Fails only if the runtime has ended, which drops the task.
        let _ =
            self.requests[place].try_send(Request { place, kind, asked, within, outcome, turn });
        ended.await.unwrap_or(Err(NoAnswer::Unknown { within }))
    }
}

/// Sends the requests of the identities from `first` on, until all clients are dropped and all requests have ended.
async fn run<S: Service>(
    mut sender: Sender,
    mut waiting: mpsc::Receiver<Request>,
    (first, free): (usize, Free),
) {
    let (mut outcomes, mut is_open) = (BTreeMap::new(), true);
    while is_open || !outcomes.is_empty() {
        let (mut next, mut ended) = (None, Vec::new());
        select! {
            request = waiting.recv(), if is_open => (is_open, next) = (request.is_some(), request),
            () = sender.wait::<S>() => {}
        }
        while let Some(request) = next.take().or_else(|| waiting.try_recv().ok()) {
            let nth = request.place - first;
            outcomes.insert(nth, (request.outcome, request.turn));
            sender.within(nth, request.within);
            if let Err(why) = sender.begin(nth, request.kind, &request.asked) {
                ended.push((nth, Err(why)));
            }
        }
        ended.extend(sender.perform());
        let are_several = ended.len() > 1;
        for (nth, ended) in ended {
            let Some((outcome, turn)) = outcomes.remove(&nth) else { continue };
            // First, so that the caller can send the next request as soon as it has the outcome.
            lock(&free).push(first + nth);
            drop(turn);
            let _ = outcome.send(ended);
        }
        if are_several {
            // The callers run first, so that their next requests are sent together and share a position.
            tokio::task::yield_now().await;
        }
    }
}

fn lock(free: &Free) -> std::sync::MutexGuard<'_, Vec<usize>> {
    free.lock().unwrap_or_else(PoisonError::into_inner)
}
