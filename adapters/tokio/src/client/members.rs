//! Changes the members and the leader of an application's group.

use crate::client::ask::Asker;
use crate::client::blocking::JOBS;
use crate::client::event_loop::port;
use crate::client::group::Group;
use crate::node::Node;
use quorate::id::NodeId;
use quorate_host::__private::RouterExt as _;
use quorate_host::__private::client::run_procedure;
use quorate_host::client::group::{Procedure, Router};
use quorate_host::client::members::NewMember;
use quorate_host::client::session::Failure;
use quorate_host::config::ServerConfig;
use quorate_host::server::Builder;
use quorate_host::service::application::{Application, Hosted};
use quorate_host::start::StartError;
use quorate_host::wire::protocol::Member;

impl<A: Application> Group<A> {
    /// The members. In a Raft group that is the word of the first node that answers. Where members may lie, they have signed the
    /// list, and only the role `leader` is the word of one node. A node that was added and does not count yet has the role `pending`.
    ///
    /// # Errors
    /// [`Failure`]. A group with PBFT alone refuses: its members are those of its configuration. So does a group of a cluster whose
    /// nodes may lie: its directory has them.
    pub async fn members(&self) -> Result<Vec<Member>, Failure> {
        self.run(self.router.members()?).await
    }

    /// Makes a node a member, unless it is one. Start it with [`Node::join`], before or after this call. No member restarts, and no
    /// member needs the node in its configuration.
    ///
    /// In a hybrid group the handle must be [signed by](Self::signed_by) the operator, and the node needs an id above all that were
    /// ever members. From rules 8 on, a node that does not run yet stays pending, and becomes a member when it starts. Before, it counts
    /// at once, and the call refuses a change that leaves the group without a quorum.
    ///
    /// ```no_run
    /// # use quorate_tokio::{Application, Group, NewMember, Node, ServerConfig};
    /// # async fn grow<A: Application>(group: Group<A>, fifth: ServerConfig) -> Result<(), Box<dyn std::error::Error>> {
    /// group.add_member(NewMember::of(&fifth)?).await?;
    /// let node: Node<quorate_tokio::application::Hosted<A>> = Node::join(fifth, "10.0.0.1:7001").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Failure`]. A group with PBFT alone refuses, and so does one of a node's many groups.
    pub async fn add_member(&self, new: NewMember) -> Result<(), Failure> {
        self.run(self.router.add_member(new)?).await.map(drop)
    }

    /// Removes a member, and waits until the group no longer needs it. A Raft node then [ends](Node::ended) by itself. A hybrid node
    /// runs until you shut it down. In a hybrid group the handle must be [signed by](Self::signed_by) the operator.
    ///
    /// # Errors
    /// As [`add_member`](Self::add_member).
    pub async fn remove_member(&self, node: NodeId) -> Result<(), Failure> {
        self.run(self.router.remove_member(node)?).await.map(drop)
    }

    /// Hands Raft's leadership to a member, and waits until it leads. In a hybrid group the council appoints the leader of each
    /// epoch, so another member may lead after a critical command.
    ///
    /// # Errors
    /// [`Failure`]. A group with PBFT alone refuses.
    pub async fn transfer_leadership(&self, to: NodeId) -> Result<(), Failure> {
        self.run(self.router.transfer_leadership(to)?).await.map(drop)
    }

    async fn run(&self, procedure: Procedure) -> Result<Vec<Member>, Failure> {
        let port = port(self.router.contact().identity.clone());
        run_procedure::<A>(port, &self.router, procedure).await
    }
}

impl<A: Application> Node<Hosted<A>> {
    /// The handle for the commands and queries of the application. It sends a request to this node first.
    #[must_use]
    pub fn group(&self) -> Group<A> {
        Group::new(Router::new(self.contact.clone()).watching(self.monitor()), self.handle())
    }

    /// Starts a node that founds no group, but joins that of the member at this address. A node that has joined before just starts.
    ///
    /// A Raft node asks the group to add it, and this returns when it is a member. A hybrid node [waits](Builder::joining) in the
    /// background until the operator has called [`Group::add_member`].
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn join(config: ServerConfig, member: &str) -> Result<Self, StartError> {
        Self::join_with(config, member, Builder::application).await
    }

    /// As [`join`](Self::join), for the node that `build` describes. A node with a database passes
    /// `|config| Builder::database(config, open)`.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn join_with(
        config: ServerConfig,
        member: &str,
        build: impl FnOnce(ServerConfig) -> Builder<Hosted<A>> + Send + 'static,
    ) -> Result<Self, StartError> {
        let (member, ended) = (member.to_owned(), StartError::Threads);
        let preparing = JOBS.spawn(move || Builder::join_with(config, &member, build));
        let (builder, applicant) = preparing.await.map_err(ended)??;
        if let Some(it) = applicant {
            let outcome = Asker::new(it.identity.clone()).run(it.request(), it.group).await;
            JOBS.spawn(|| it.settle(outcome)).await.map_err(ended)??;
        }
        Self::run(builder).await
    }
}
