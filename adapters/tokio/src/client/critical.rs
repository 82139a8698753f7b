//! The handle with which a service sends critical commands to its group.

use crate::client::event_loop::port_on_this_runtime;
use quorate::codec::Codec;
use quorate::id::ClientId;
use quorate::lease::holder;
use quorate_host::__private::Value;
use quorate_host::__private::client::{Signers, Timeout, Unsigned};
use quorate_host::client::group::{SignedRequest, unlisted};
use quorate_host::client::members::KnownMembers;
use quorate_host::client::session::Failure;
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

/// For the lease table, or another [`Service`]. An application has [`Group::signed_by`](crate::Group::signed_by) instead.
///
/// It sends critical commands to a group, signed with the key of a client. The commands that wait for one request share the
/// next one, up to 64 of them. Clones share the connections, and follow the changes of the members.
///
/// The handle's own task completes each command, so the caller may drop the future at any time. If the command was still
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
    signers: Arc<Signers>,
    pub(crate) holder: holder::Config,
    service: PhantomData<fn() -> S>,
}

impl<S: Service> Clone for CriticalHandle<S> {
    fn clone(&self) -> Self {
        Self { signers: Arc::clone(&self.signers), ..*self }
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
        let port = port_on_this_runtime(identity)?;
        let known = KnownMembers::new(config.clone());
        let signers = Arc::new(Signers::of_hybrid::<S>(&port, known, caller.of_changing_members()));
        Ok(Self {
            client,
            within,
            signers,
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
        let SignedRequest { kind, asked, read } = request;
        let request =
            Unsigned { kind, asked, timeout: Timeout::FromTurn(self.within), waits: true };
        let ended = self.signers.ask::<Rules<S>>(request).await;
        read(ended.map_err(|it| it.failure(&[], self.within))?)
    }
}
