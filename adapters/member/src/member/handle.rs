//! How a program talks to its member.

use super::driver::Message;
use super::errands::{Finish, Task};
use super::followers::Subscription;
use super::{Command, Follower, Response, SendMode};
use crate::calls::Caller;
use crate::event::Observer;
use crate::pending::Reply;
use crate::queue::Queue;
use crate::{Error, Pending};
use quorate::id::{Index, NodeId, Term};
use quorate::member::{Member, Status};
use std::fmt;
use std::sync::Arc;

/// A member that runs. Each call begins at once and returns a [`Pending`], on threads and on tokio. Clones share the member, and it shuts
/// down with the last of them. Its storage is free only some time after that, so wait for [`shutdown`](Self::shutdown) before you open it again.
///
/// A call waits while the member starts or knows no leader: for 10 s, or for 20 election timeouts if that is longer. A function that you give
/// to a call runs in the member's loop, so it must be short, and must not wait for another call. Its panic ends the member.
///
/// ```
/// # use quorate_member::{Error, Handle, quorate::{lease::{Command, Table}, member::Raft}};
/// async fn twice(member: &Handle<Raft<Table>>, first: Command, second: Command) -> Result<(), Error> {
///     let first = member.propose(first);
///     let second = member.propose(second); // Both are under way, and keep their order.
///     println!("{:?} and {:?}", first.await?, second.await?);
///     Ok(())
/// }
/// ```
pub struct Handle<M: SendMode> {
    caller: Arc<Caller<Message<M>>>,
    observer: Arc<Observer>,
    is_hybrid: bool,
}

/// How a member is doing, from [`Handle::status`].
///
/// ```
/// fn is_ready(report: &quorate_member::Report) -> bool {
///     report.status == quorate_member::quorate::member::Status::Running && report.leader.is_some()
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Report {
    /// Whether it takes part.
    pub status: Status,
    /// The leader, if it knows one.
    pub leader: Option<NodeId>,
    /// The present term of Raft.
    pub term: Term,
    /// The last entry that it has applied.
    pub applied: Index,
    /// The members that vote.
    pub voters: Vec<NodeId>,
    /// The nodes that are added and do not vote yet.
    pub pending: Vec<NodeId>,
    /// The [warnings](crate::Event::is_warning) of the last minute, at most 32.
    pub warnings: Vec<String>,
}

impl<M: SendMode> Handle<M> {
    pub(super) const fn new(
        caller: Arc<Caller<Message<M>>>,
        observer: Arc<Observer>,
        is_hybrid: bool,
    ) -> Self {
        Self { caller, observer, is_hybrid }
    }

    /// Proposes a normal command, at any member. The result is its response. It takes effect at most once, and after the commands of earlier
    /// calls that succeed. A critical command, and a change without a quorum, need a [`Client`](crate::Client).
    pub fn propose(&self, command: Command<M>) -> Pending<Response<M>> {
        let reply = Reply::new();
        let pending = reply.pending();
        self.caller.call(Message::Propose(command, reply));
        pending
    }

    /// Reads linearizably: the state has every command that was answered before this call. A Byzantine leader can make it stale.
    pub fn read<T: Send + 'static>(
        &self,
        look: impl FnOnce(&M::State) -> T + Send + 'static,
    ) -> Pending<T> {
        self.errand(Task::Read, |it| Ok(look(it.state())))
    }

    /// Looks at the member as it is, without a quorum. Its state may be old. This also works after the member has stopped or left.
    pub fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Member<M>) -> T + Send + 'static,
    ) -> Pending<T> {
        self.call(Message::Inspect, |it| Ok(look(it)))
    }

    /// How the member is doing. [`inspect`](Self::inspect) shows more, such as each follower's lag.
    pub fn status(&self) -> Pending<Report> {
        let warnings = self.observer.warnings();
        self.inspect(|it| Report {
            status: it.status(),
            leader: it.leader(),
            term: it.term(),
            applied: it.applied().entry.index,
            voters: it.voters().collect(),
            pending: it.pending().collect(),
            warnings,
        })
    }

    /// Follows what the member applies, from a clone of its present state on.
    #[must_use]
    pub fn follow(&self) -> Follower<M::State> {
        let follower = Follower(Queue::new());
        self.caller.call(Message::Follow(Subscription::of(&follower)));
        follower
    }

    /// Removes a node, which may be this one. The result comes when the group has committed that, or is [`Error::Unknown`] after 30 times as
    /// long as other calls wait. The member goes on asking until it restarts.
    ///
    /// Only the [operator's client](crate::ClientBuilder::as_operator) changes a hybrid group.
    pub fn remove(&self, node: NodeId) -> Pending<()> {
        self.change(node, None)
    }

    /// As [`remove`](Self::remove), but the group never tolerates less than before. Make this call, then let the new node
    /// [join](crate::Builder::join), and then wait for the result. If you remove the new node instead, the old one stays, and this call
    /// ends as unknown when its time is over.
    pub fn replace(&self, old: NodeId, new: NodeId) -> Pending<()> {
        self.change(old, Some(new))
    }

    /// Hands leadership over to another voter. Only the leader does that.
    pub fn transfer(&self, to: NodeId) -> Pending<()> {
        self.errand(Task::Transfer(to), |_| Ok(()))
    }

    /// A backup with every command that was answered before this call, for [`Builder::restore`](crate::Builder::restore). The member encodes
    /// it in its loop, so ask a follower if the state is large.
    pub fn backup(&self) -> Pending<Vec<u8>> {
        self.errand(Task::ReadForBackup, |member| {
            let mut bytes = Vec::new();
            member.backup(&mut bytes).map_err(Error::Backup)?;
            Ok(bytes)
        })
    }

    /// Stops the member. The result comes when its storage and its port are free. It is an error if the member had ended for another reason.
    ///
    /// Proposals that are under way end as [`Error::Unknown`]. A leader's group elects the next one, unless you [`transfer`](Self::transfer) first.
    pub fn shutdown(&self) -> Pending<()> {
        self.caller.shutdown()
    }

    /// Waits until the member ends, with the result of [`shutdown`](Self::shutdown). Use it to learn of a failed disk.
    pub fn stopped(&self) -> Pending<()> {
        self.caller.stopped()
    }

    fn change(&self, old: NodeId, new: Option<NodeId>) -> Pending<()> {
        if self.is_hybrid {
            return Pending::ready(Err(Error::NeedsOperator));
        }
        self.errand(Task::Change { old, new }, |_| Ok(()))
    }

    fn errand<T: Send + 'static>(
        &self,
        task: Task,
        result: impl FnOnce(&Member<M>) -> Result<T, Error> + Send + 'static,
    ) -> Pending<T> {
        self.call(|finish| Message::Errand(task, finish), result)
    }

    fn call<T: Send + 'static>(
        &self,
        message: impl FnOnce(Finish<M>) -> Message<M>,
        result: impl FnOnce(&Member<M>) -> Result<T, Error> + Send + 'static,
    ) -> Pending<T> {
        let reply = Reply::new();
        let pending = reply.pending();
        self.caller.call(message(Box::new(|member| reply.send(member.and_then(result)))));
        pending
    }
}

impl<M: SendMode> Clone for Handle<M> {
    fn clone(&self) -> Self {
        Self::new(Arc::clone(&self.caller), Arc::clone(&self.observer), self.is_hybrid)
    }
}

impl<M: SendMode> fmt::Debug for Handle<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").field("node", &self.observer.node).finish_non_exhaustive()
    }
}
