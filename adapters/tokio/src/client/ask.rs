//! Administrative requests to a group: the status of a node, the list of members, joining and leaving.

use crate::client::blocking::JOBS;
use crate::client::event_loop::port;
use quorate::id::GroupId;
use quorate_host::__private::client;
use quorate_host::client::admin::{self, AdminRequest};
use quorate_host::client::join::{Joining, NotJoined};
use quorate_host::client::session::{Failure, KnownGroup, request, status_in};
use quorate_host::config::{Config, ServerConfig};
use quorate_host::tls::Identity;
use quorate_host::wire::protocol::{Ask, Member, ReplyBody, Status};
use std::time::Duration;

/// Asks the nodes of a group about themselves.
#[derive(Clone, Debug, Default)]
pub struct Asker {
    identity: Option<Identity>,
    /// The group whose nodes it asks. `None`: any node.
    known: Option<KnownGroup>,
    longest: Duration,
}

impl Asker {
    /// Reaches the nodes over TLS, and shows them this identity. Without one, the connections are plain.
    #[must_use]
    pub const fn new(identity: Option<Identity>) -> Self {
        Self { identity, known: None, longest: Duration::ZERO }
    }

    /// Lets the timeout of a question count for each of its steps, and gives all of them together this time, if it is longer.
    #[must_use]
    pub const fn patient(mut self, longest: Duration) -> Self {
        self.longest = longest;
        self
    }

    /// Asks only nodes of this group.
    #[must_use]
    #[doc(hidden)]
    pub fn sharing(self, group: KnownGroup) -> Self {
        Self { known: Some(group), ..self }
    }

    /// Asks one node for its status. It answers whether it is the leader or not.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn status(
        &self,
        address: &str,
        group: GroupId,
        within: Duration,
    ) -> Result<Status, Failure> {
        status_in(self.start().ask(address, group, within, request(group, Ask::Status)).await?)
    }

    /// The members, as the first of these nodes that answers knows them.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn members(
        &self,
        nodes: &[String],
        group: GroupId,
        within: Duration,
    ) -> Result<Vec<Member>, Failure> {
        admin::members_in(self.run(admin::members(nodes, within), group).await?)
    }

    /// Founds a group or a cluster whose founders [wait for that](quorate_host::config::NodeSetup::explicit_founding). `config` is that of any
    /// founder. Call this when an operator asks for it, and never at each start. It returns once all founders have begun.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the group exists. [`Failure::NoAnswer`] if a founder is silent; a later call completes this one.
    pub async fn found(&self, config: &ServerConfig, within: Duration) -> Result<(), Failure> {
        self.start().found(config, within).await
    }

    /// Joins a group, unless the node has a slot there already.
    pub(crate) async fn join(
        &self,
        config: &Config,
        nodes: &[String],
        within: Duration,
    ) -> Result<(), NotJoined> {
        let config = config.clone();
        let Some(joining) = on_disk(within, move || Joining::open(&config)).await? else {
            return Ok(());
        };
        let answer = self.run(joining.request(nodes, within), joining.group()).await?;
        on_disk(within, || joining.settle(answer)).await.map(drop)
    }

    /// Sends an administrative request to one node after the other until it has an answer.
    pub(crate) async fn run(
        &self,
        request: AdminRequest,
        group: GroupId,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        self.start().run(request, group).await
    }

    /// Asks one node under one of the numbers in `quorate_host::wire::diagnostics`. `None` if it has no answer.
    pub async fn answer(
        &self,
        address: &str,
        group: GroupId,
        within: Duration,
        number: u64,
    ) -> Option<String> {
        self.start().answer(address, group, within, number).await.ok()?
    }

    /// Each call has a machine of its own.
    fn start(&self) -> client::Asker {
        let port = port(self.identity.clone());
        client::Asker { port, known: self.known.clone(), longest: self.longest }
    }
}

/// Runs a function that blocks on the disk in another thread.
async fn on_disk<T: Send + 'static>(
    within: Duration,
    function: impl FnOnce() -> Result<T, NotJoined> + Send + 'static,
) -> Result<T, NotJoined> {
    // If the runtime shuts down, the outcome is unknown.
    JOBS.spawn(function).await.unwrap_or_else(|_| Err(Failure::Unknown { within }.into()))
}
