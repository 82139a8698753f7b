//! The handle of an [`Application`] on threads. A [`Router`] decides; this module waits and moves bytes.

pub(crate) mod changes;
mod cluster;
mod hybrid;
mod members;
mod pool;
pub(crate) mod recovery;
pub(crate) mod service;
mod signer;

use super::Client;
use super::shared::Connections;
use crate::node::Node;
use cluster::Courier;
use hybrid::Batcher;
use pool::Pool;
use quorate::id::GroupId;
use quorate_host::__private::{AskingExt as _, COMMANDS, RouterExt as _, Sharing};
use quorate_host::client::group::{
    CommandWay, ReadWay, Router, SESSIONS, SignedRequest, WITHIN, crowded, of_call, response,
};
use quorate_host::client::guarantee::{Guarantee, Read};
use quorate_host::client::session::Failure;
use quorate_host::config::GroupSetup;
use quorate_host::service::application::{Application, Hosted};
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
use signer::Signer;
use std::any::{TypeId, type_name};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Sends the commands and queries of an [`Application`] to its group. Each call blocks until it has an outcome.
///
/// Threads may share a handle, and clones share the connections. They have at most 256 commands under way that need a quorum, and 16 such
/// reads. They also have 16 changes and 16 reads that need none. In a group with Raft and PBFT, up to 64 critical commands share a request. Further calls
/// wait, and that time counts towards their timeout.
///
/// ```
/// # use quorate_std::{Application, Failure, Group, Guarantee};
/// # use std::time::Duration;
/// fn write_and_read<A: Application>(group: &Group<A>, command: A::Command, query: A::Query) -> Result<A::Answer, Failure> {
///     let _response = group.propose(command)?;
///     Ok(group.within(Duration::from_secs(1)).read(query, Guarantee::Linearizable)?.answer)
/// }
/// ```
pub struct Group<A: Application> {
    router: Router,
    /// The sessions of commands that need a quorum, which share their connections, and those of all other requests.
    commands: Arc<Pool<Client<Hosted<A>>>>,
    sessions: Arc<Pool<Client<Hosted<A>>>>,
    signed: Option<Signed>,
    /// Those of the handles beside this one, and whether this one uses them for more than commands.
    connections: Connections,
    shares: bool,
}

#[derive(Clone)]
enum Signed {
    /// One signer for each of the client's first IDs. Each has connections and threads of its own.
    Council(Arc<Pool<Signer>>),
    Hybrid(Arc<Batcher>),
    Cluster(Arc<Courier>),
}

impl Signed {
    fn start<A: Application>(router: &Router) -> Result<Self, Failure> {
        let contact = router.contact();
        Ok(match router.cluster_client()? {
            Some(it) => Self::Cluster(Courier::start::<A>(it, contact.identity.clone())?.into()),
            None if contact.hybrid.is_some() => {
                Self::Hybrid(Batcher::start::<A>(router.clone())?.into())
            }
            None => Self::Council(Pool::new(1, router.callers().min(SESSIONS))),
        })
    }
}

/// A handle with the group, the keys and the timeout of one on another runtime.
pub fn handle<A: Application>(router: Router) -> Result<Group<A>, Failure> {
    let signed = (router.callers() > 0).then(|| Signed::start::<A>(&router)).transpose()?;
    Ok(Group { signed, ..Group::new(router) })
}

/// The lanes of the sessions. So a request that needs no quorum never waits behind those that wait for one.
const QUORUM: usize = 0;
const CHANGES: usize = 1;
const READS: usize = 2;

impl<A: Application> Clone for Group<A> {
    fn clone(&self) -> Self {
        Self {
            router: self.router.clone(),
            commands: Arc::clone(&self.commands),
            sessions: Arc::clone(&self.sessions),
            signed: self.signed.clone(),
            connections: self.connections.clone(),
            shares: self.shares,
        }
    }
}

impl<A: Application> fmt::Debug for Group<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").field("nodes", &self.router.contact().nodes).finish_non_exhaustive()
    }
}

impl Node {
    /// The handle for the commands and queries of the application. It sends a request to this node first.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the node does not run this application.
    pub fn group<A: Application>(&self) -> Result<Group<A>, Failure> {
        if self.service != TypeId::of::<Hosted<A>>() {
            return Err(Failure::Refused(format!(
                "the node does not run `{}`; name the type that `Builder::application` has got",
                type_name::<A>()
            )));
        }
        Ok(Group::new(Router::new(self.contact.clone()).watching(self.monitor())))
    }
}

impl<A: Application> Group<A> {
    fn new(router: Router) -> Self {
        Self {
            router,
            commands: Pool::new(1, COMMANDS),
            sessions: Pool::new(READS + 1, SESSIONS),
            signed: None,
            connections: Connections::default(),
            shares: false,
        }
    }

    /// The handle of another group of the same cluster. All handles that are made in this way, also from each other, share one connection
    /// to each node. Only reads, and changes without a quorum, need two if two go to one group at once. This function sends nothing.
    ///
    /// ```
    /// # use quorate_std::{Application, Failure, Group, GroupId};
    /// fn for_shards<A: Application>(first: &Group<A>) -> Result<Vec<Group<A>>, Failure> {
    ///     (1..=100).map(|shard| first.beside(GroupId::new(shard))).collect()
    /// }
    /// ```
    ///
    /// # Errors
    /// [`Failure::Refused`] if the nodes have a single group, or for group 0.
    pub fn beside(&self, group: GroupId) -> Result<Self, Failure> {
        Ok(Self {
            connections: self.connections.clone(),
            shares: true,
            signed: self.signed.clone(),
            ..Self::new(self.router.beside(group)?)
        })
    }

    /// A handle for a program that runs no node; a node has [its own](Node::group). With an identity the connections use TLS.
    /// This function sends nothing.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no group can have this setup.
    pub fn connect(group: &GroupSetup, identity: Option<Identity>) -> Result<Self, Failure> {
        Router::connect(group, identity).map(Self::new)
    }

    /// A clone that signs with the key of a client. Where members may lie, critical commands and signed reads need one.
    /// With the key of a hybrid group's operator, the clone can change the members. Call this twice for both keys.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no client of the group has this key, or if the group tolerates only crashes.
    pub fn signed_by(&self, keys: Keys) -> Result<Self, Failure> {
        let ((router, is_client), mut next) = (self.router.signed_by(keys)?, self.clone());
        if is_client {
            next.signed = Some(Signed::start::<A>(&router)?);
        }
        Ok(Self { router, ..next })
    }

    /// A clone whose calls have this timeout. Without one, a signed request has 30 s, and every other 10 s.
    #[must_use]
    pub fn within(&self, timeout: Duration) -> Self {
        Self { router: self.router.within(timeout), ..self.clone() }
    }

    /// Sends a command, and returns the response. The [class](Application::class) of the command says which way it takes.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn propose(&self, command: A::Command) -> Result<A::Response, Failure> {
        match self.router.command::<A>(command)? {
            CommandWay::Quorum(it) => {
                response(self.ask_in((&self.commands, 0), Some(Sharing::All), |to| {
                    let ended = to.command(it);
                    self.commands.count_command(to.asking.was_crowded_out());
                    ended
                })?)
            }
            CommandWay::Anyway(it) => response(self.ask(CHANGES, |to| to.command_anyway(it))?.0),
            CommandWay::Signed(it) => self.sign(it),
        }
    }

    /// Sends a query, and returns an answer with this guarantee.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn read(&self, query: A::Query, guarantee: Guarantee) -> Result<Read<A::Answer>, Failure> {
        let (answer, age) = match self.router.read::<A>(query, guarantee)? {
            ReadWay::Quorum(it) => (self.ask(QUORUM, |to| to.query(it))?, None),
            ReadWay::Lease(it) => (self.ask(QUORUM, |to| to.query_by_lease(it))?, None),
            ReadWay::Anyway(it) => self.ask(READS, |to| to.query_anyway(it))?,
            ReadWay::Signed(it) => return self.sign(it),
        };
        Ok(Read::new(answer, age))
    }

    fn ask<T>(
        &self,
        lane: usize,
        request: impl FnOnce(&mut Client<Hosted<A>>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.ask_in((&self.sessions, lane), self.shares.then_some(Sharing::OtherGroups), request)
    }

    fn ask_in<T>(
        &self,
        (pool, lane): (&Pool<Client<Hosted<A>>>, usize),
        sharing: Option<Sharing>,
        request: impl FnOnce(&mut Client<Hosted<A>>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let (contact, within) = (self.router.contact(), self.router.timeout());
        let ended = pool.lend(lane, within, |_, place, left| {
            let client = match place {
                Some(client) => client,
                None => {
                    let mut new = Client::new(&contact.nodes, contact.group, WITHIN)?;
                    new.asking = new.asking.sharing(contact.known.clone());
                    let shared = sharing.map(|it| (self.connections.clone(), it));
                    place.insert(Client { shared, ..new.with_identity(contact.identity.clone()) })
                }
            };
            request(client.within(left))
        });
        self.outcome(ended, within)
    }

    fn sign<T>(&self, request: SignedRequest<T>) -> Result<T, Failure> {
        self.sign_for(self.router.contact().group, request)
    }

    /// Only a cluster has another group than the handle's own.
    fn sign_for<T>(&self, group: GroupId, request: SignedRequest<T>) -> Result<T, Failure> {
        let (SignedRequest { kind, asked, read }, within) = (request, self.router.signed_timeout());
        read(match self.signed.as_ref().ok_or_else(|| self.router.unsigned())? {
            Signed::Cluster(it) => it.ask(group, kind, asked, within),
            Signed::Hybrid(it) => it.ask(&self.router, kind, asked),
            Signed::Council(signers) => {
                let ended = signers.lend(0, within, |nth, place, left| {
                    let signer =
                        place.take().map_or_else(|| Signer::start(&self.router, nth), Ok)?;
                    let (signer, answer) = signer.ask::<A>(kind, &asked, left);
                    *place = signer;
                    answer
                });
                self.outcome(ended, within)
            }
        }?)
    }

    fn outcome<T>(
        &self,
        ended: Result<Result<T, Failure>, usize>,
        within: Duration,
    ) -> Result<T, Failure> {
        let ended =
            ended.map_err(|others| crowded(&self.router.contact().nodes, within, others))?;
        ended.map_err(|it| of_call(it, within))
    }
}
