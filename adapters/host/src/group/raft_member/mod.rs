//! What a member of a Raft group does for its clients, on every kind of node. Each request gets exactly one reply.
//!
//! A command is answered once it is applied, and a read once the replica says that it is linearizable. If the node stops leading before
//! that, the client learns that the outcome of a command is unknown, or which node to ask instead.
//!
//! The member takes no step. Its driver decides when the replica takes one, and passes the outputs on.

mod backup;
mod commands;
mod reads;
mod replies;
mod report;
mod transfer;
mod unread;
mod without_quorum;

pub(super) use commands::WaitsFor;
pub(super) use reads::Reading;
pub(super) use replies::encode_reply;
pub(crate) use report::{NO_ROLE, lines_of, role_of, status_without_replica};
pub(crate) use unread::Unread;

use crate::service::Service;
use crate::service::vitals::Vitals;
use crate::storage::backup::file::Backup;
use crate::storage::backup::transfer::Kept;
use crate::wire::protocol::{ReplyBody, Request};
use commands::Waiter;
use quorate::StateMachine;
use quorate::id::{GroupId, Index, NodeId, Slot};
use quorate::raft::Read;
use quorate::replica::{Output, Replica};
use quorate::time::{Instant, Now};
use reads::Lookup;
use std::collections::VecDeque;

/// A request's connection, and its number there.
pub(super) type Caller = (u64, u64);
pub(super) type BodyIn<N> = ReplyBody<<N as NodeView>::Response, <N as NodeView>::Answer>;
pub(super) type RequestIn<N> = Request<CommandIn<N>, <N as NodeView>::Query>;
type CommandIn<N> = <<N as NodeView>::State as StateMachine>::Command;

/// A member. It borrows everything, so a driver makes one whenever it needs one.
pub(super) struct RaftMember<N>(pub(super) N);

/// What a node lends to its member of one group, and all in which the kinds of node differ.
pub(super) trait NodeView {
    /// What the replica keeps: the service, or something that may contain it.
    type State: StateMachine;
    type Service: Service;
    type Query;
    type Response: From<<Self::State as StateMachine>::Response>;
    type Answer;

    /// The most reads that wait in the group. Further clients are asked to try again.
    const READS: usize;

    fn group(&self) -> GroupId;

    /// Those of an application, and whether its version is about to rise.
    fn vitals(&self) -> Option<(&Vitals, bool)>;
    fn replica(&self) -> &Replica<Self::State>;
    /// Whether the member is between two epochs. It then holds requests, and may submit them as the next leader.
    fn holds_requests(&self) -> bool {
        false
    }
    fn clients(&mut self) -> &mut Clients<CommandIn<Self>, Self::Query>;
    /// The node in a slot, with its address.
    fn place(&self, slot: Slot) -> Option<(NodeId, String)>;
    fn reply(&mut self, to: Caller, body: BodyIn<Self>);
    fn send_frame(&mut self, connection: u64, frame: Vec<u8>);

    /// The service and its command, unless the group is a directory.
    fn service<'a>(
        &'a self,
        command: &'a CommandIn<Self>,
    ) -> Option<(&'a Self::Service, &'a <Self::Service as StateMachine>::Command)>;
    /// The reply to a command that needs higher rules than the state has.
    fn too_new(&self, command: &CommandIn<Self>) -> BodyIn<Self>;
    /// Notes that a command is applied which was submitted then.
    fn committed(&mut self, since: Instant);
    /// The reply to a change of the roster that is applied.
    fn roster_reply(&self, _: WaitsFor) -> BodyIn<Self> {
        ReplyBody::Unknown
    }

    /// The reply of a state in memory.
    fn answer(&self, query: &Self::Query) -> BodyIn<Self>;
    /// Where the node keeps the backup of such a state, and how it makes one.
    fn backup(&mut self) -> (&mut Kept, impl FnOnce() -> Option<Backup>);

    /// Sends the outcome of an entry that the database has just applied.
    fn reply_from_database(&mut self, to: Caller, index: Index);
    /// Lets the database answer a query, or begin a backup, once it has this entry.
    fn defer(&mut self, from: Caller, query: Option<Self::Query>, after: Index);

    /// Offers a request to the part that takes changes without a quorum. Returns it if that has no use for it.
    fn offer(
        &mut self,
        now: Now,
        connection: u64,
        request: RequestIn<Self>,
    ) -> Option<RequestIn<Self>>;
    /// Why that part takes no change at present. `None` if the state does not merge.
    fn why_no_change(&self) -> Option<&'static str>;
}

/// The clients that wait for one group. The limit of the log bounds the commands, and [`NodeView::READS`] the reads.
#[derive(Debug)]
pub(super) struct Clients<C, Q> {
    /// Those whose requests the next step submits, in order.
    pub(super) submitting: Vec<(Caller, WaitsFor)>,
    /// Those whose entries are not applied yet, in log order.
    pub(super) waiting: VecDeque<Waiter>,
    /// The reads that will begin together.
    collected: Vec<(Caller, Reading<C, Q>)>,
    /// The reads that have begun, in the order in which they become linearizable.
    reading: VecDeque<(Read, Caller, Reading<C, Q>)>,
}

impl<C, Q> Clients<C, Q> {
    /// Frees the buffers that a burst has left.
    pub(super) fn shrink(&mut self) {
        self.submitting.shrink_to_fit();
        self.waiting.shrink_to_fit();
        self.collected.shrink_to_fit();
        self.reading.shrink_to_fit();
    }
}

impl<C, Q> Default for Clients<C, Q> {
    fn default() -> Self {
        let (submitting, waiting, collected, reading) = Default::default();
        Self { submitting, waiting, collected, reading }
    }
}

impl<N: NodeView> RaftMember<N> {
    /// Does what an output of the replica means for the clients. Returns the lookups that the driver can answer now.
    #[inline]
    pub(super) fn perform(&mut self, now: Instant, output: &Output) -> Option<Vec<Lookup<N>>> {
        match *output {
            Output::Submitted { first, .. } => self.0.clients().submitted(now, first.index),
            Output::Applied { index } => self.applied(index),
            Output::Following { leader } => self.follow(leader),
            Output::Reading { read } => self.0.clients().reading(read),
            Output::Readable { read } => return Some(self.readable(read)),
            Output::Unreadable { read } => self.unreadable(read),
            _ => {}
        }
        None
    }

    fn has_database(&self) -> bool {
        N::Service::IS_DETACHED && self.0.replica().state().is_detached()
    }
}
