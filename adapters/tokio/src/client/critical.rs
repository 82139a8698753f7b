//! The handle with which a service sends critical commands to its group.

use crate::client::council::sender::Sender;
use crate::client::follower::Follower;
use crate::task::boxed;
use quorate::client::broadcast::{self, Kind};
use quorate::codec::Codec;
use quorate::id::ClientId;
use quorate::lease::holder;
use quorate_host::__private::{Batch, COMMANDS, Value, time_left};
use quorate_host::client::group::{SignedRequest, crowded, unanswered, unlisted};
use quorate_host::client::session::{Failure, KnownGroup};
use quorate_host::client::signed::Caller;
use quorate_host::config::hybrid::Config;
use quorate_host::group::council::Permit;
use quorate_host::group::hybrid::{Certified, Rules};
use quorate_host::service::Service;
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// For the lease table, or another [`Service`]. An application has [`Group::signed_by`](crate::Group::signed_by) instead.
///
/// It sends critical commands to a group, signed with the key of a client. The commands that wait for one request share the
/// next one, up to 64 of them. Clones share the connections, and follow the changes of the members.
///
/// A separate task completes each command, so the caller may drop the future at any time. If the command was still
/// waiting for others, it has no effect. If not, it takes effect at most once.
///
/// ```no_run
/// use quorate::lease::{Command, Name};
/// use quorate::time::Span;
/// use quorate_host::{service::lease::table, signing::Keys};
/// use quorate_tokio::{Builder, Node, ServerConfig};
/// use std::path::Path;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let ServerConfig::Hybrid(config, settings) = ServerConfig::load(Path::new("node.toml"))? else {
///     return Err("the group has no `tolerates = \"byzantine\"`".into());
/// };
/// let node = Node::run(Builder::hybrid(*config, settings, table())).await?;
///
/// let acquire = |scope: &str| -> Result<Command, Box<dyn std::error::Error>> {
///     Ok(Command::Acquire { scope: Name::new(scope)?, holder: Name::new("ann")?, duration: Span::secs(10) })
/// };
/// // Clone the handles into every task that needs them.
/// let normal = node.handle();
/// println!("{:?}", normal.propose(acquire("door")?).await?);
/// // The key of a [[client]] in the configuration.
/// let critical = node.critical(Keys::load(Path::new("ann.key"))?)?;
/// println!("{:?}", critical.propose(acquire("safe")?).await?);
///
/// node.shutdown().await?;
/// # Ok(())
/// # }
/// ```
pub struct CriticalHandle<S: Service> {
    client: ClientId,
    within: Duration,
    commands: mpsc::Sender<Command>,
    pub(crate) holder: holder::Config,
    service: PhantomData<fn() -> S>,
}

/// What `f + 1` members have answered.
type Signed = broadcast::Answer<Vec<u8>>;

/// A command or a read that waits for its turn.
struct Command {
    kind: Kind,
    /// The bytes that the client signs.
    asked: Vec<u8>,
    within: Duration,
    /// When it began to wait, if its caller counts that time.
    since: Option<Instant>,
    outcome: oneshot::Sender<Result<Signed, Failure>>,
}

impl<S: Service> Clone for CriticalHandle<S> {
    fn clone(&self) -> Self {
        let (commands, service) = (self.commands.clone(), self.service);
        Self { client: self.client, within: self.within, commands, holder: self.holder, service }
    }
}

impl<S: Service> fmt::Debug for CriticalHandle<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CriticalHandle(client {})", self.client)
    }
}

impl<S: Service<Command: Codec>> CriticalHandle<S> {
    /// A handle for the group in `config`, for the client whose keys these are. Each command ends `within` this time,
    /// counted from when its turn comes. Call this on a tokio runtime.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no client in `config` has this key, if a key in `config` is invalid, or outside of a runtime.
    pub fn new(config: &Config, keys: Keys, within: Duration) -> Result<Self, Failure> {
        Self::secured(config, None, keys, within)
    }

    /// A handle as [`new`](Self::new) makes it, which connects over TLS if there is an identity.
    ///
    /// # Errors
    /// As [`new`](Self::new), and if the role in the certificate allows no commands.
    pub fn secured(
        config: &Config,
        identity: Option<&Identity>,
        keys: Keys,
        within: Duration,
    ) -> Result<Self, Failure> {
        let client = config.client_with(&keys.public()).ok_or_else(|| unlisted(&keys.public()))?;
        Permit::check_commands(identity, config.council.group, client).map_err(Failure::Refused)?;
        let caller = Caller::start(&config.council, Arc::new(keys), client, within.into());
        let caller = caller.map_err(|it| Failure::Refused(it.to_string()))?;
        Self::start(config, identity, caller.of_changing_members(), within, KnownGroup::default())
    }

    pub(super) fn start(
        config: &Config,
        identity: Option<&Identity>,
        caller: Caller,
        within: Duration,
        shared: KnownGroup,
    ) -> Result<Self, Failure> {
        runtime::Handle::try_current().map_err(|it| Failure::Refused(it.to_string()))?;
        let client = caller.client();
        let sender = Sender::start(&config.council, identity, caller, &[], within);
        let (commands, waiting) = mpsc::channel(COMMANDS);
        tokio::spawn(boxed(run::<S>(
            sender,
            Follower::new(config, identity).sharing(shared),
            waiting,
        )));
        Ok(Self {
            client,
            within,
            commands,
            holder: holder::Config::default(),
            service: PhantomData,
        })
    }

    /// Sends a critical command, which the group applies at most once, and returns the response. Lying members cannot
    /// change or undo it.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, Failure> {
        self.ask(SignedRequest::critical::<S>(command)?).await
    }

    /// Reads the state as it was when the last epoch began, in one round trip. The answer is signed by `f + 1` members. It may be
    /// old: it says how old.
    ///
    /// # Errors
    /// [`Failure`]. Members of version 0.1.0 do not answer.
    pub async fn read_certified(&self, query: S::Query) -> Result<Certified<S::Answer>, Failure> {
        Value::<S>::Query(&query).check().map_err(Failure::Refused)?;
        let request = SignedRequest::certified(&query, 0)?;
        self.ask(request).await
    }

    /// As [`read_certified`](Self::read_certified), but the answer shows every command that has stayed and was answered before
    /// the call. The read ends the present epoch, as a critical command does.
    ///
    /// # Errors
    /// As [`read_certified`](Self::read_certified).
    pub async fn read_newest(&self, query: S::Query) -> Result<Certified<S::Answer>, Failure> {
        Value::<S>::Query(&query).check().map_err(Failure::Refused)?;
        let present = self.ask(SignedRequest::query::<Rules<S>>(())?).await?;
        let request = SignedRequest::certified(&query, present.number.saturating_add(1))?;
        self.ask(request).await
    }

    async fn ask<T>(&self, request: SignedRequest<T>) -> Result<T, Failure> {
        (request.read)(self.send(request.kind, request.asked, self.within, None).await?)
    }

    /// Sends a request, which ends `within` this time after its turn has come.
    pub(super) async fn send(
        &self,
        kind: Kind,
        asked: Vec<u8>,
        within: Duration,
        since: Option<Instant>,
    ) -> Result<Signed, Failure> {
        let (outcome, ended) = oneshot::channel();
        // If the runtime shuts down, it drops the task, and the outcome is unknown.
        let unknown = Failure::Unknown { within };
        if self.commands.send(Command { kind, asked, within, since, outcome }).await.is_err() {
            return Err(unknown);
        }
        ended.await.unwrap_or(Err(unknown))
    }
}

/// Sends one batch after the other until all handles are dropped.
async fn run<S: Service<Command: Codec>>(
    mut sender: Sender,
    mut follower: Follower,
    mut waiting: mpsc::Receiver<Command>,
) {
    let mut next = waiting.recv().await;
    while let Some(Command { kind, asked, within, since, outcome }) = next.take() {
        if since.is_some_and(|it| time_left(within, it.elapsed()).is_none()) {
            let _ =
                outcome.send(Err(crowded(&["the group".to_owned()], within, waiting.len() + 1)));
        } else if !outcome.is_closed() {
            let (mut batch, mut outcomes) = (Batch::of(kind, asked), vec![outcome]);
            // A caller may have dropped its future meanwhile.
            for it in
                std::iter::from_fn(|| waiting.try_recv().ok()).filter(|it| !it.outcome.is_closed())
            {
                // A caller that counts the time itself may share a request with a longer timeout.
                let is_in_time = it.within == within || (it.since.is_some() && it.within < within);
                if !(is_in_time && batch.add(&mut sender.callers[0], &it.asked)) {
                    next = Some(it);
                    break;
                }
                outcomes.push(it.outcome);
            }
            let ((kind, asked), count) = (batch.request(), outcomes.len());
            sender.within(0, within);
            let ended = follower.ask::<S>(&mut sender, kind, &asked).await.map_err(unanswered);
            for (nth, it) in outcomes.into_iter().enumerate() {
                let _ = it.send(Batch::outcome(&ended, (nth, count), within));
            }
            // The callers run first, so that their next commands share a request too.
            tokio::task::yield_now().await;
        }
        if next.is_none() {
            next = waiting.recv().await;
        }
    }
}
