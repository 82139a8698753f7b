//! The handle of an [`Application`]: a [`Router`] and a client machine decide, and this module waits.

use crate::client::event_loop::port_on_this_runtime;
use crate::client::handle::Handle;
use quorate::id::GroupId;
use quorate_host::__private::client::Signed;
use quorate_host::client::group::{CommandWay, ReadWay, Router, SignedRequest, WITHIN, response};
use quorate_host::client::guarantee::{Guarantee, Read};
use quorate_host::client::links::SHARERS;
use quorate_host::client::session::Failure;
use quorate_host::config::GroupSetup;
use quorate_host::service::application::{Application, Hosted};
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Sends the commands and queries of an [`Application`] to its group. Clones share the connections.
///
/// The caller may drop a future at any time. The request then takes effect at most once.
///
/// ```
/// # use quorate_tokio::{Application, Failure, Group, Guarantee};
/// # use std::time::Duration;
/// async fn write_and_read<A: Application>(group: &Group<A>, command: A::Command, query: A::Query) -> Result<A::Answer, Failure> {
///     let _response = group.propose(command).await?;
///     let read = group.within(Duration::from_secs(1)).read(query, Guarantee::Linearizable).await?;
///     Ok(read.answer)
/// }
/// ```
pub struct Group<A: Application> {
    pub(super) router: Router,
    pub(super) normal: Handle<Hosted<A>>,
    signed: Option<Arc<Signed<A>>>,
}

impl<A: Application> Clone for Group<A> {
    fn clone(&self) -> Self {
        Self {
            router: self.router.clone(),
            normal: self.normal.clone(),
            signed: self.signed.clone(),
        }
    }
}

impl<A: Application> fmt::Debug for Group<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").field("nodes", &self.router.contact().nodes).finish_non_exhaustive()
    }
}

impl<A: Application> Group<A> {
    pub(super) const fn new(router: Router, normal: Handle<Hosted<A>>) -> Self {
        Self { router, normal, signed: None }
    }

    /// A handle for a program that runs no node; a node has [its own](crate::Node::group). With an identity the connections use TLS.
    /// This function sends nothing.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no group can have this setup.
    pub fn connect(group: &GroupSetup, identity: Option<Identity>) -> Result<Self, Failure> {
        let router = Router::connect(group, identity)?;
        let it = router.contact();
        let normal =
            Handle::sharing(&it.nodes, it.group, WITHIN, it.identity.clone(), it.known.clone())?;
        Ok(Self::new(router, normal))
    }

    /// The handle of another group of the same cluster. All handles that are made in this way, also from each other, share one connection
    /// to each node. Only reads, and changes without a quorum, need two if two go to one group at once. This function sends nothing.
    ///
    /// ```
    /// # use quorate_tokio::{Application, Failure, Group, GroupId};
    /// fn for_shards<A: Application>(first: &Group<A>) -> Result<Vec<Group<A>>, Failure> {
    ///     (1..=100).map(|shard| first.beside(GroupId::new(shard))).collect()
    /// }
    /// ```
    ///
    /// # Errors
    /// [`Failure::Refused`] if the nodes have a single group, or for group 0.
    pub fn beside(&self, group: GroupId) -> Result<Self, Failure> {
        let router = self.router.beside(group)?;
        let normal = self.normal.beside_knowing(group, router.contact().known.clone())?;
        Ok(Self { signed: self.signed.clone(), ..Self::new(router, normal) })
    }

    /// A clone that signs with the key of a client. Where members may lie, critical commands and signed reads need one.
    /// With the key of a hybrid group's operator, the clone can change the members. Call this twice for both keys.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no client of the group has this key, or if the group tolerates only crashes.
    pub fn signed_by(&self, keys: Keys) -> Result<Self, Failure> {
        let (router, is_client) = self.router.signed_by(keys)?;
        let mut signed = self.signed.clone();
        if is_client {
            // It has a machine of its own, so that signatures delay no other request.
            let port = port_on_this_runtime(router.contact().identity.as_ref())?;
            signed = Some(Arc::new(Signed::start(&port, &router, usize::MAX, SHARERS)?));
        }
        Ok(Self { router, signed, normal: self.normal.clone() })
    }

    /// A clone whose calls have this timeout. Without one, a signed request has 30 s, and every other 10 s.
    #[must_use]
    pub fn within(&self, timeout: Duration) -> Self {
        Self {
            normal: self.normal.within(timeout),
            router: self.router.within(timeout),
            ..self.clone()
        }
    }

    /// Sends a command, and returns the response. The [class](Application::class) of the command says which way it takes.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn propose(&self, command: A::Command) -> Result<A::Response, Failure> {
        match self.router.command::<A>(command)? {
            CommandWay::Quorum(it) => response(self.normal.propose(it).await?),
            CommandWay::Anyway(it) => response(self.normal.propose_anyway(it).await?.0),
            CommandWay::Signed(it) => self.sign(it).await,
        }
    }

    /// Sends a query, and returns an answer with this guarantee.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn read(
        &self,
        query: A::Query,
        guarantee: Guarantee,
    ) -> Result<Read<A::Answer>, Failure> {
        let (answer, age) = match self.router.read::<A>(query, guarantee)? {
            ReadWay::Quorum(it) => (self.normal.read(it).await?, None),
            ReadWay::Lease(it) => (self.normal.read_by_lease(it).await?, None),
            ReadWay::Anyway(it) => self.normal.read_anyway(it).await?,
            ReadWay::Signed(it) => return self.sign(it).await,
        };
        Ok(Read::new(answer, age))
    }

    async fn sign<T>(&self, request: SignedRequest<T>) -> Result<T, Failure> {
        let signed = self.signed.as_ref().ok_or_else(|| self.router.unsigned())?;
        signed.ask(&self.router, self.router.contact().group, request).await
    }
}
