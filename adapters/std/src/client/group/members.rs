//! Changes the members and the leader of an application's group.

use super::Group;
use crate::client::ask::Asker;
use crate::node::Node;
use quorate::id::NodeId;
use quorate_host::__private::client::run_procedure;
use quorate_host::client::group::Procedure;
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
    /// nodes may lie: [its directory](Self::operate) has them.
    pub fn members(&self) -> Result<Vec<Member>, Failure> {
        self.run(self.router.members()?)
    }

    /// Makes a node a member, unless it is one. Start it with [`Node::join`], before or after this call. No member restarts, and no
    /// member needs the node in its configuration.
    ///
    /// In a hybrid group the handle must be [signed by](Self::signed_by) the operator, and the node needs an id above all that were
    /// ever members. From rules 8 on, a node that does not run yet stays pending, and becomes a member when it starts. Before, it counts
    /// at once, and the call refuses a change that leaves the group without a quorum.
    ///
    /// ```no_run
    /// # use quorate_std::{Application, Group, NewMember, Node, ServerConfig};
    /// # fn grow<A: Application>(group: Group<A>, fifth: ServerConfig) -> Result<(), Box<dyn std::error::Error>> {
    /// group.add_member(NewMember::of(&fifth)?)?;
    /// let node = Node::join::<A>(fifth, "10.0.0.1:7001")?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Failure`]. A group with PBFT alone refuses, and so does one of a node's many groups.
    pub fn add_member(&self, new: NewMember) -> Result<(), Failure> {
        self.run(self.router.add_member(new)?).map(drop)
    }

    /// Removes a member, and waits until the group no longer needs it. A Raft node then [ends](Node::wait) by itself. A hybrid node
    /// runs until you stop it. In a hybrid group the handle must be [signed by](Self::signed_by) the operator.
    ///
    /// # Errors
    /// As [`add_member`](Self::add_member).
    pub fn remove_member(&self, node: NodeId) -> Result<(), Failure> {
        self.run(self.router.remove_member(node)?).map(drop)
    }

    /// Hands Raft's leadership to a member, and waits until it leads. In a hybrid group the council appoints the leader of each
    /// epoch, so another member may lead after a critical command.
    ///
    /// # Errors
    /// [`Failure`]. A group with PBFT alone refuses.
    pub fn transfer_leadership(&self, to: NodeId) -> Result<(), Failure> {
        self.run(self.router.transfer_leadership(to)?).map(drop)
    }

    fn run(&self, procedure: Procedure) -> Result<Vec<Member>, Failure> {
        let asker = Asker::new(self.router.contact().identity.clone());
        asker.wait(async |it| run_procedure::<A>(it.port, &self.router, procedure).await)
    }
}

impl Node {
    /// Starts a node that founds no group, but joins that of the member at this address. A node that has joined before just starts.
    ///
    /// A Raft node asks the group to add it, and this returns when it is a member. A hybrid node [waits](Builder::joining) in the
    /// background until the operator has called [`Group::add_member`].
    ///
    /// # Errors
    /// [`StartError`].
    pub fn join<A: Application>(config: ServerConfig, member: &str) -> Result<Self, StartError> {
        Self::join_with::<A>(config, member, Builder::application)
    }

    /// As [`join`](Self::join), for the node that `build` describes. A node with a database passes
    /// `|config| Builder::database(config, open)`.
    ///
    /// # Errors
    /// [`StartError`].
    pub fn join_with<A: Application>(
        config: ServerConfig,
        member: &str,
        build: impl FnOnce(ServerConfig) -> Builder<Hosted<A>>,
    ) -> Result<Self, StartError> {
        let (builder, applicant) = Builder::join_with(config, member, build)?;
        if let Some(it) = applicant {
            let outcome = Asker::new(it.identity.clone()).run(it.request(), it.group);
            it.settle(outcome)?;
        }
        Self::run(builder)
    }
}
