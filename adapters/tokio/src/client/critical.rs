//! The handle with which a service sends critical commands to its group.

use crate::client::council::sender::Sender;
use crate::client::follower::Follower;
use crate::task::boxed;
use quorate::client::broadcast::{self, Kind};
use quorate::codec::Codec;
use quorate::group::{Answer, Decree};
use quorate::id::ClientId;
use quorate::lease::holder;
use quorate_host::client::NoAnswer;
use quorate_host::client::session::Failure;
use quorate_host::client::signed::Caller;
use quorate_host::config::hybrid::Config;
use quorate_host::group::council::{Answered, Asked, Permit};
use quorate_host::group::hybrid::{Certified, Decided, Epoch};
use quorate_host::service::Service;
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime;
use tokio::sync::{mpsc, oneshot};

/// How many commands may wait for the one that is in progress. Further calls wait until there is room.
const WAITING: usize = 16;

/// The timeout for commands of a node's own critical handle. It is long enough for several changes of PBFT's primary, each of which
/// may take twice as long as the one before.
pub(crate) const CRITICAL_WITHIN: Duration = Duration::from_secs(30);

/// Sends critical commands to a group, signed with the key of a client. The group executes one command of a client after
/// the other. Clones share the connections, and follow the changes of the members.
///
/// A separate task completes each command, so the caller may drop the future at any time. If the command was still
/// waiting for others, it has no effect. If not, it takes effect at most once.
///
/// ```no_run
/// use quorate::lease::{Command, Name};
/// use quorate::time::Span;
/// use quorate_host::config::{hybrid::Config, settings::Settings};
/// use quorate_host::{service::lease::table, signing::Keys};
/// use quorate_tokio::{Builder, Node};
/// use std::path::Path;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let file = Path::new("node.toml");
/// let config = Config::load(file)?.ok_or("the group has no `tolerates = \"byzantine\"`")?;
/// let node = Node::run(Builder::hybrid(config, Settings::load(file)?, table())).await?;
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
        Self::sharing(config, identity, Arc::new(keys), within)
    }

    pub(super) fn sharing(
        config: &Config,
        identity: Option<&Identity>,
        keys: Arc<Keys>,
        within: Duration,
    ) -> Result<Self, Failure> {
        let refused = |error: &dyn fmt::Display| Failure::Refused(error.to_string());
        let client = config.client_with(&keys.public()).ok_or_else(|| {
            Failure::Refused(format!(
                "no client has the public key {}; add a [[client]] with it to every member's configuration",
                keys.public()
            ))
        })?;
        Permit::check_commands(identity, config.council.group, client).map_err(Failure::Refused)?;
        let runtime = runtime::Handle::try_current().map_err(|error| refused(&error))?;
        let _entered = runtime.enter();
        let caller = Caller::start(&config.council, keys, client, within.into());
        let caller = caller.map_err(|error| refused(&error))?.of_changing_members();
        let sender = Sender::start(&config.council, identity, caller, &[], within);
        let (commands, waiting) = mpsc::channel(WAITING);
        tokio::spawn(boxed(run::<S>(sender, Follower::new(config, identity), waiting)));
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
        let asked = Asked::<_, ()>::Command(Decree::Critical(command)).to_bytes();
        let answer = self.send(Kind::Command, asked).await?.answer;
        match Answered::<Decided<S::Response>, Epoch>::from_bytes(&answer) {
            Some(Answered::Done(Decided::Done(response))) => Ok(response),
            Some(Answered::Done(Decided::Said(Answer::Full))) => {
                let why = "too many critical commands wait; try again later";
                Err(Failure::Refused(why.to_owned()))
            }
            Some(Answered::Done(Decided::Said(Answer::TooLarge))) => Err(too_large()),
            Some(Answered::Done(Decided::Said(answer))) => {
                Err(Failure::Refused(format!("the group refused the command: {answer:?}")))
            }
            Some(Answered::Read(_)) | None => Err(Failure::nonsense()),
        }
    }

    /// Reads the state as it was when the last epoch began, in one round trip. The answer is signed by `f + 1` members. It may be
    /// old: it says how old.
    ///
    /// # Errors
    /// [`Failure`]. Members of version 0.1.0 do not answer.
    pub async fn read_certified(&self, query: S::Query) -> Result<Certified<S::Answer>, Failure> {
        self.read_from(query, 0).await
    }

    /// As [`read_certified`](Self::read_certified), but the answer shows every command that has stayed and was answered before
    /// the call. The read ends the present epoch, as a critical command does.
    ///
    /// # Errors
    /// As [`read_certified`](Self::read_certified).
    pub async fn read_newest(&self, query: S::Query) -> Result<Certified<S::Answer>, Failure> {
        let present = self.send(Kind::Read, Asked::<(), ()>::Read(()).to_bytes()).await?.answer;
        let Some(Answered::<(), Epoch>::Read(present)) = Answered::from_bytes(&present) else {
            return Err(Failure::nonsense());
        };
        self.read_from(query, present.number.saturating_add(1)).await
    }

    async fn read_from(
        &self,
        query: S::Query,
        earliest: u32,
    ) -> Result<Certified<S::Answer>, Failure> {
        let asked = Certified::<S::Answer>::request(&query, earliest);
        let Signed { at, answer } = self.send(Kind::StaleRead, asked).await?;
        let why = "the answer is too long for a frame, or of another type; ask for less";
        Certified::of(at, &answer).ok_or_else(|| Failure::Refused(why.to_owned()))
    }

    async fn send(&self, kind: Kind, asked: Option<Vec<u8>>) -> Result<Signed, Failure> {
        let (asked, (outcome, ended)) = (asked.ok_or_else(too_large)?, oneshot::channel());
        // If the runtime shuts down, it drops the task, and the outcome is unknown.
        let unknown = Failure::Unknown { within: self.within };
        if self.commands.send(Command { kind, asked, outcome }).await.is_err() {
            return Err(unknown);
        }
        ended.await.unwrap_or(Err(unknown))
    }
}

fn too_large() -> Failure {
    Failure::Refused("the command is too large".to_owned())
}

/// Sends one command after the other until all handles are dropped.
async fn run<S: Service<Command: Codec>>(
    mut sender: Sender,
    mut follower: Follower,
    mut waiting: mpsc::Receiver<Command>,
) {
    while let Some(Command { kind, asked, outcome }) = waiting.recv().await {
        // The caller may have dropped the future meanwhile.
        if !outcome.is_closed() {
            let ended = follower.ask::<S>(&mut sender, kind, &asked).await;
            let _ = outcome.send(ended.map_err(|why| match why {
                NoAnswer::Unknown { within } => Failure::Unknown { within },
                _ => too_large(),
            }));
        }
    }
}
