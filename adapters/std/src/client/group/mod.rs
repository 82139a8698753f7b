//! The handle of an [`Application`] on threads. A [`Router`] and a client machine decide, and this module waits.

pub(crate) mod changes;
mod cluster;
mod members;
pub(crate) mod recovery;
pub(crate) mod service;

use super::event_loop::EventLoop;
use crate::node::Node;
use quorate::id::GroupId;
use quorate_host::__private::RouterExt as _;
use quorate_host::__private::client::{Accepts, Sessions, Setup, Signed};
use quorate_host::client::degraded::Aged;
use quorate_host::client::group::{
    CommandWay, ReadWay, Router, SESSIONS, SignedRequest, of_call, response,
};
use quorate_host::client::guarantee::{Guarantee, Read};
use quorate_host::client::session::{Failure, SaidOf, Work, WorkOf};
use quorate_host::config::GroupSetup;
use quorate_host::service::application::{Application, Hosted};
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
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
    sessions: Arc<Sessions<Hosted<A>>>,
    /// The handles beside this one have the same.
    event_loop: EventLoop,
    signer: Option<Arc<Signer<A>>>,
}

/// It has a machine of its own, so that signatures delay no other request.
struct Signer<A: Application> {
    signed: Signed<A>,
    event_loop: EventLoop,
}

impl<A: Application> Signer<A> {
    /// Members of the first release close a connection that several client IDs share.
    fn start(router: &Router) -> Result<Arc<Self>, Failure> {
        let event_loop = EventLoop::common(router.contact().identity.clone());
        let signed = Signed::start(&event_loop.port(), router, SESSIONS, 1)?;
        Ok(Arc::new(Self { signed, event_loop }))
    }
}

/// A handle with the group, the keys and the timeout of one on another runtime.
pub fn handle<A: Application>(router: Router) -> Result<Group<A>, Failure> {
    let signer = (router.callers() > 0).then(|| Signer::start(&router)).transpose()?;
    Ok(Group { signer, ..Group::new(router) })
}

impl<A: Application> Clone for Group<A> {
    fn clone(&self) -> Self {
        Self {
            router: self.router.clone(),
            sessions: Arc::clone(&self.sessions),
            event_loop: self.event_loop.clone(),
            signer: self.signer.clone(),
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
        let event_loop = EventLoop::common(router.contact().identity.clone());
        Self::on(event_loop, router, false)
    }

    fn on(event_loop: EventLoop, router: Router, is_beside: bool) -> Self {
        let setup = Setup { is_beside, ..Setup::of(router.contact()) };
        let sessions = Arc::new(Sessions::unchecked(&event_loop.port(), setup));
        Self { router, sessions, event_loop, signer: None }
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
        let other = Self::on(self.event_loop.clone(), self.router.beside(group)?, true);
        Ok(Self { signer: self.signer.clone(), ..other })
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
        let (router, is_client) = self.router.signed_by(keys)?;
        let signer = if is_client { Some(Signer::start(&router)?) } else { self.signer.clone() };
        Ok(Self { router, signer, ..self.clone() })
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
        let (command, accepts) = match self.router.command::<A>(command)? {
            CommandWay::Quorum(it) => (it, Accepts::Quorum),
            CommandWay::Anyway(it) => (it, Accepts::Anything),
            CommandWay::Signed(it) => return self.sign(it),
        };
        response(self.ask(Work::Command(command), accepts)?.0.response()?)
    }

    /// Sends a query, and returns an answer with this guarantee.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn read(&self, query: A::Query, guarantee: Guarantee) -> Result<Read<A::Answer>, Failure> {
        let (query, accepts) = match self.router.read::<A>(query, guarantee)? {
            ReadWay::Quorum(it) => (it, Accepts::Quorum),
            ReadWay::Lease(it) => (it, Accepts::Lease),
            ReadWay::Anyway(it) => (it, Accepts::Anything),
            ReadWay::Signed(it) => return self.sign(it),
        };
        let (said, age) = self.ask(Work::Query(query), accepts)?;
        Ok(Read::new(said.answer()?, age))
    }

    fn ask(
        &self,
        work: WorkOf<Hosted<A>>,
        accepts: Accepts,
    ) -> Result<Aged<SaidOf<Hosted<A>>>, Failure> {
        let within = self.router.timeout();
        let ended = self.event_loop.wait(self.sessions.ask(work, accepts, Some(within)));
        ended.map_err(|it| of_call(it, within))
    }

    fn sign<T>(&self, request: SignedRequest<T>) -> Result<T, Failure> {
        self.sign_for(self.router.contact().group, request)
    }

    /// Only a cluster has another group than the handle's own.
    fn sign_for<T>(&self, group: GroupId, request: SignedRequest<T>) -> Result<T, Failure> {
        let signer = self.signer.as_ref().ok_or_else(|| self.router.unsigned())?;
        signer.event_loop.wait(signer.signed.ask(&self.router, group, request))
    }
}
