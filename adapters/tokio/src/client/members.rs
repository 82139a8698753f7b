//! Changes the members and the leader of an application's group.

use crate::client::council::sender::Sender;
use crate::client::critical::CRITICAL_WITHIN;
use crate::client::follower::Follower;
use crate::client::group::Group;
use crate::client::handle::{Handle, WITHIN};
use crate::node::Node;
use quorate::client::broadcast::Kind;
use quorate::group::OPERATOR;
use quorate::id::{GroupId, NodeId};
use quorate_host::client::admin::{self, left_in};
use quorate_host::client::join::NotJoined;
use quorate_host::client::members::{
    FIXED_CLUSTER, FIXED_COUNCIL, KnownMembers, MemberChange, NewMember, Step,
};
use quorate_host::client::session::Failure;
use quorate_host::client::signed::Caller;
use quorate_host::config::ServerConfig;
use quorate_host::config::hybrid::Config;
use quorate_host::group::council::Permit;
use quorate_host::group::hybrid::Rules;
use quorate_host::server::Builder;
use quorate_host::service::application::{Application, Hosted};
use quorate_host::start::StartError;
use quorate_host::wire::protocol::{Member, ReplyBody};
use std::sync::Arc;
use tokio::select;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

const NO_OPERATOR: &str = "members of the group may lie, so only its operator changes them; call `signed_by` with the key that the \
    configuration has as `operator`";

fn refused<T>(why: &str) -> Result<T, Failure> {
    Err(Failure::Refused(why.to_owned()))
}

impl<A: Application> Group<A> {
    /// The members. In a Raft group that is the word of the first node that answers. Where members may lie, they have signed the
    /// list, and only the role `leader` is the word of one node.
    ///
    /// # Errors
    /// [`Failure`]. A group with PBFT alone refuses: its members are those of its configuration.
    pub async fn members(&self) -> Result<Vec<Member>, Failure> {
        if self.contact.council.is_some() {
            return refused(FIXED_COUNCIL);
        }
        let Some(config) = &self.contact.hybrid else { return self.normal.members().await };
        let (mut follower, within) =
            (Follower::new(config, self.contact.identity.as_ref()), self.normal.timeout());
        let asking = async {
            follower.round::<Hosted<A>>().await;
            while !follower.known.is_confirmed() {
                sleep(KnownMembers::PAUSE).await;
                follower.round::<Hosted<A>>().await;
            }
            let nodes =
                Vec::from_iter(follower.known.members(None).into_iter().map(|it| it.address));
            let said =
                self.normal.asker().run(admin::members(&nodes, within), self.contact.group).await;
            admin::members_in(said?)
        };
        let said =
            timeout(within, asking).await.map_err(|_| follower.known.no_answer(within))??;
        let leader = said.iter().find(|it| it.role == "leader").map(|it| NodeId::new(it.node));
        Ok(follower.known.members(leader))
    }

    /// Makes a node a member, unless it is one. Start it with [`Node::join`], before or after this call. No member restarts, and no
    /// member needs the node in its configuration.
    ///
    /// In a hybrid group the handle must be [signed by](Self::signed_by) the operator, and the node needs an id above all that were
    /// ever members.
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
        if let Some(config) = self.changeable()? {
            return self.change(config, MemberChange::add(new)).await;
        }
        let request = new.request(&self.normal.addresses(), self.normal.timeout())?;
        match self.normal.asker().run(request, self.contact.group).await? {
            ReplyBody::Seated { .. } => Ok(()),
            _ => Err(Failure::nonsense()),
        }
    }

    /// Removes a member, and waits until the group no longer needs it. A Raft node then [ends](Node::ended) by itself. A hybrid node
    /// runs until you shut it down. In a hybrid group the handle must be [signed by](Self::signed_by) the operator.
    ///
    /// # Errors
    /// As [`add_member`](Self::add_member).
    pub async fn remove_member(&self, node: NodeId) -> Result<(), Failure> {
        match self.changeable()? {
            Some(config) => self.change(config, MemberChange::remove(node)).await,
            None => self.normal.leave(node).await,
        }
    }

    /// Hands Raft's leadership to a member, and waits until it leads. In a hybrid group it leads until the next critical command,
    /// because each epoch begins with another leader.
    ///
    /// # Errors
    /// [`Failure`]. A group with PBFT alone refuses.
    pub async fn transfer_leadership(&self, to: NodeId) -> Result<(), Failure> {
        let (members, within) = (self.members().await?, self.normal.timeout());
        let request = admin::transfer(&self.normal.addresses(), &members, to, within)?;
        left_in(&self.normal.asker().run(request, self.contact.group).await?)
    }

    /// Refuses if the members are fixed. Returns the configuration of a hybrid group.
    fn changeable(&self) -> Result<Option<&Config>, Failure> {
        match (&self.contact.council, self.contact.is_cluster) {
            (Some(_), _) => refused(FIXED_COUNCIL),
            (_, true) => refused(FIXED_CLUSTER),
            _ => Ok(self.contact.hybrid.as_ref()),
        }
    }

    async fn change(&self, config: &Config, mut change: MemberChange) -> Result<(), Failure> {
        let Some(keys) = &self.operator else { return refused(NO_OPERATOR) };
        let (identity, within) =
            (self.contact.identity.as_ref(), self.within.unwrap_or(CRITICAL_WITHIN));
        Permit::check_commands(identity, config.council.group, OPERATOR)
            .map_err(Failure::Refused)?;
        let mut follower = Follower::new(config, identity);
        let changing = async {
            loop {
                follower.round::<Hosted<A>>().await;
                match change.next(&follower.known)? {
                    Step::Done => return Ok(()),
                    Step::Wait => {}
                    Step::Ask(address, number) => {
                        change.hear_figures(follower.answer(&address, number).await.as_deref());
                    }
                    Step::Send(asked) => {
                        let (council, generation) =
                            (&follower.known.config().council, follower.known.generation());
                        let caller =
                            Caller::start(council, Arc::clone(keys), OPERATOR, within.into());
                        let caller = caller.map_err(|it| Failure::Refused(it.to_string()))?;
                        let mut sender = Sender::start(council, identity, caller, &[], within);
                        select! {
                            Ok(it) = sender.ask::<Rules<Hosted<A>>>(Kind::Command, &asked) => change.hear(generation, &it.answer)?,
                            () = follower.change::<Hosted<A>>() => {}
                        }
                    }
                }
                sleep(KnownMembers::PAUSE).await;
            }
        };
        let ended = timeout(within, changing).await;
        ended.unwrap_or_else(|_| Err(change.too_late(&follower.known, within)))
    }
}

impl<A: Application> Node<Hosted<A>> {
    /// The handle for the commands and queries of the application. It sends a request to this node first.
    #[must_use]
    pub fn group(&self) -> Group<A> {
        Group::new(self.contact.clone(), self.handle())
    }

    /// Starts a node that founds no group, but joins that of the member at this address. A node that has joined before just starts.
    ///
    /// A Raft node asks the group to add it, and this returns when it is a member. A hybrid node [waits](Builder::joining) in the
    /// background until the operator has called [`Group::add_member`].
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn join(config: ServerConfig, member: &str) -> Result<Self, StartError> {
        let ServerConfig::Raft(node, settings) = &config else {
            return Self::run(Builder::application(config).joining(member)).await;
        };
        let (own, settings) = (node.clone(), settings.clone());
        let settings = spawn_blocking(move || settings.complete(&own)).await;
        let settings =
            settings.map_err(|it| StartError::Threads(it.into()))?.map_err(StartError::Settings)?;
        let joining = async {
            let (nodes, group) = ([member.to_owned()], GroupId::new(node.group.id));
            Handle::<Hosted<A>>::secured(&nodes, group, WITHIN, settings.identity)?.join(node).await
        };
        joining.await.map_err(|it: NotJoined| StartError::Join(Box::new(it)))?;
        Self::run(Builder::application(config)).await
    }
}
