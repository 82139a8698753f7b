//! The handle with which a service sends requests to its group.

use crate::client::ask::Asker;
use crate::client::event_loop::port;
use quorate::id::{GroupId, NodeId};
use quorate::lease::holder;
use quorate::time::Span;
use quorate_host::__private::client::{Accepts, Port, Sessions, Setup, join_all};
use quorate_host::client::admin::{self, left_in, members_in};
use quorate_host::client::degraded::Aged;
use quorate_host::client::group;
use quorate_host::client::join::NotJoined;
use quorate_host::client::session::{Failure, KnownGroup, SaidOf, Work, WorkOf};
use quorate_host::config::Config;
use quorate_host::service::Service;
use quorate_host::tls::Identity;
use quorate_host::wire::protocol::{Member, Status};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// How many reads a handle and its clones can have in progress at the same time. Further ones wait.
///
/// They can have 256 commands in progress, which share one connection to each node. Each command in progress uses a session, and the
/// group keeps some thousands of sessions in all. While it evicts sessions that are in use, that limit falls towards this one.
///
/// Changes that accept an answer without a quorum have as many places of their own, and so have such reads. So they never wait
/// behind requests that wait for a quorum.
pub const SESSIONS: usize = group::SESSIONS;

/// A client of the lease table, or of another [`Service`]. An application has the handle [`Group`](crate::Group) instead.
///
/// It sends requests to a group, and finds its leader. Clones share sessions and connections, and stay with
/// the group that the first of them began with.
///
/// A request takes a session from a pool. The handle's own task completes the request and returns the session. So
/// the caller may drop the future at any time. If the request was still waiting for a session, it has no
/// effect. If not, it takes effect at most once. The session stays usable in both cases.
///
/// ```
/// use quorate::lease::Name;
/// use quorate_host::{config::settings, service::lease::table};
/// use quorate_tokio::{Builder, Node};
/// use std::time::Duration;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let folder = tempfile::tempdir()?;
/// # let (file, at) = (folder.path().join("node.toml"), std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?);
/// # std::fs::write(&file, format!("[node]\nid = 1\nlisten = '{at}'\ndata = 'data'\n[[member]]\nid = 1\naddress = '{at}'"))?;
/// let (config, settings) = settings::load(&file)?;
/// let node = Node::run(Builder::raft(config, settings, table())).await?;
/// let door = node.handle().lease(Name::new("door")?, Name::new("ann")?, Duration::from_secs(10)).await?;
/// println!("we hold the door with fencing token {}", door.token());
/// door.release().await?;
/// node.shutdown().await?;
/// # Ok(())
/// # }
/// ```
pub struct Handle<S: Service> {
    pool: Arc<Sessions<S>>,
    /// What leases that are held through this handle assume about the clock of this computer.
    pub(crate) holder: holder::Config,
    /// The timeout of its calls, if that is not the pool's.
    within: Option<Duration>,
}

impl<S: Service> Clone for Handle<S> {
    fn clone(&self) -> Self {
        Self { pool: Arc::clone(&self.pool), holder: self.holder, within: self.within }
    }
}

impl<S: Service> fmt::Debug for Handle<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").field("nodes", &self.pool.setup().nodes).finish_non_exhaustive()
    }
}

impl<S: Service> Handle<S> {
    /// A handle for a group that has these nodes, and perhaps others. Each request ends `within` this time,
    /// counted from when it gets a session. This function sends nothing.
    ///
    /// # Errors
    /// [`Failure::Refused`] if `nodes` is empty or longer than a group can be, or if `within` is zero.
    pub fn new(nodes: &[String], group: GroupId, within: Duration) -> Result<Self, Failure> {
        Self::secured(nodes, group, within, None)
    }

    /// A handle like [`new`](Self::new) that reaches the nodes over TLS, and shows them this identity. Without one, the
    /// connections are plain.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn secured(
        nodes: &[String],
        group: GroupId,
        within: Duration,
        identity: Option<Identity>,
    ) -> Result<Self, Failure> {
        Self::sharing(nodes, group, within, identity, KnownGroup::default())
    }

    /// A handle like [`secured`](Self::secured) that stays with the same group as the other clients that have `known`.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    #[doc(hidden)]
    pub fn sharing(
        nodes: &[String],
        group: GroupId,
        within: Duration,
        identity: Option<Identity>,
        known: KnownGroup,
    ) -> Result<Self, Failure> {
        let setup = Setup { known, ..Setup::new(nodes, group, within) };
        let pool = Arc::new(Sessions::new(&port(identity), setup)?);
        Ok(Self { pool, holder: holder::Config::default(), within: None })
    }

    /// The handle of another group of the same cluster. All handles that are made in this way, also from each other, share one connection
    /// to each node. Only reads, and changes without a quorum, need two if two go to one group at once. This function sends nothing.
    ///
    /// ```
    /// # use quorate::{id::GroupId, lease::Table};
    /// # use quorate_tokio::{Failure, Handle};
    /// fn for_shards(first: &Handle<Table>) -> Result<Vec<Handle<Table>>, Failure> {
    ///     (1..=100).map(|shard| first.beside(GroupId::new(shard))).collect()
    /// }
    /// ```
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn beside<T: Service>(&self, group: GroupId) -> Result<Handle<T>, Failure> {
        self.beside_knowing(group, KnownGroup::default())
    }

    pub(super) fn beside_knowing<T: Service>(
        &self,
        group: GroupId,
        known: KnownGroup,
    ) -> Result<Handle<T>, Failure> {
        let setup = Setup { group, known, is_beside: true, ..self.pool.setup().clone() };
        let pool = Arc::new(Sessions::new(self.port(), setup)?);
        Ok(Handle { pool, holder: self.holder, within: self.within })
    }

    /// A clone whose calls have a timeout of their own: `handle.within(timeout).read(query).await`. It counts from the call, so
    /// it includes the wait for a session.
    #[must_use]
    pub fn within(&self, timeout: Duration) -> Self {
        Self { within: Some(timeout), ..self.clone() }
    }

    fn timeout(&self) -> Duration {
        self.within.unwrap_or(self.pool.setup().within)
    }

    pub(super) fn port(&self) -> &Port {
        self.pool.port()
    }

    fn asker(&self) -> Asker {
        Asker::new(self.port().identity().cloned()).sharing(self.known_group().clone())
    }

    /// What this handle knows of its group.
    #[must_use]
    #[doc(hidden)]
    pub fn known_group(&self) -> &KnownGroup {
        &self.pool.setup().known
    }

    /// The nodes that were given, and then the other members.
    fn addresses(&self) -> Vec<String> {
        self.pool.setup().known.addresses_after(&self.pool.setup().nodes)
    }

    /// Sends a command, which the group applies at most once, and returns the response.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, Failure> {
        self.ask(Work::Command(command), Accepts::Quorum).await?.0.response()
    }

    /// Sends a command under a key. If it is sent again under the same key, through this handle or another one, the group
    /// applies it once, and all calls return the same response. A group remembers the keys of the last thousands of commands.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn propose_once(
        &self,
        key: &[u8],
        command: S::Command,
    ) -> Result<S::Response, Failure> {
        self.ask(Work::Command(command), Accepts::Once(key.to_vec())).await?.0.response()
    }

    /// Sends a linearizable read: the answer contains everything that was acknowledged before the call.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn read(&self, query: S::Query) -> Result<S::Answer, Failure> {
        self.ask(Work::Query(query), Accepts::Quorum).await?.0.answer()
    }

    /// Reads like [`read`](Self::read), in one round trip, [by the leader's lease](crate::Guarantee::Lease).
    ///
    /// # Errors
    /// [`Failure`]. [`Failure::Refused`] if the group has no reads by lease; the text says what to set.
    pub async fn read_by_lease(&self, query: S::Query) -> Result<S::Answer, Failure> {
        self.ask(Work::Query(query), Accepts::Lease).await?.0.answer()
    }

    /// Sends a command like [`propose`](Self::propose). A node that knows that it has no quorum applies the command at once, if it
    /// can, and the group merges the change later. Then the second value is how old that node's state is at most.
    /// If the future is dropped, the command may take effect or not.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn propose_anyway(
        &self,
        command: S::Command,
    ) -> Result<(S::Response, Option<Span>), Failure> {
        let (said, age) = self.ask(Work::Command(command), Accepts::Anything).await?;
        Ok((said.response()?, age))
    }

    /// Reads like [`read`](Self::read). A node that knows that it has no quorum answers at once, from an old state. Then the second
    /// value is how old that state is at most. This works for every state machine.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn read_anyway(&self, query: S::Query) -> Result<(S::Answer, Option<Span>), Failure> {
        let (said, age) = self.ask(Work::Query(query), Accepts::Anything).await?;
        Ok((said.answer()?, age))
    }

    /// The status of each node that was given to [`new`](Handle::new), with its address, in that order.
    pub async fn status(&self) -> Vec<(String, Result<Status, Failure>)> {
        let Setup { nodes, group, .. } = self.pool.setup();
        let asker = self.asker();
        let found = join_all(nodes.iter().map(|it| asker.status(it, *group, self.timeout()))).await;
        nodes.iter().cloned().zip(found).collect()
    }

    /// The list of members, as the first node that answers knows it.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn members(&self) -> Result<Vec<Member>, Failure> {
        let asked = admin::members(&self.addresses(), self.timeout());
        members_in(self.asker().run(asked, self.pool.setup().group).await?)
    }

    /// Makes a node a member of the group, unless it is one. A node that is no founder must join before it is
    /// [started](crate::Node::run). The future may be dropped: a node that joins again gets the same slot.
    ///
    /// # Errors
    /// [`NotJoined`].
    pub async fn join(&self, node: &Config) -> Result<(), NotJoined> {
        self.asker().join(node, &self.addresses(), self.timeout()).await
    }

    /// Tells the group to remove a node, and waits until the node has left. On that node
    /// [`Node::ended`](crate::Node::ended) returns then. If the future is dropped, the node may leave all the
    /// same.
    ///
    /// # Errors
    /// [`Failure`]. [`Failure::Unknown`] if the group took the request, but the node has not left in time.
    pub async fn leave(&self, node: NodeId) -> Result<(), Failure> {
        let leaving = admin::leave(&self.addresses(), node, self.timeout());
        left_in(&self.asker().run(leaving, self.pool.setup().group).await?)
    }

    fn ask(
        &self,
        work: WorkOf<S>,
        accepts: Accepts,
    ) -> impl Future<Output = Result<Aged<SaidOf<S>>, Failure>> {
        self.pool.ask(work, accepts, self.within)
    }
}
