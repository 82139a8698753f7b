//! What a runtime passes to a driver, and the effects that it performs for it.

use super::BESIDE;
use crate::logging::Line;
use crate::service::Service;
use crate::storage::store::{Done, Task};
use crate::wire::address_book::Book;
use crate::wire::protocol::{MemberMessage, Request};
use crate::wire::short;
use quorate::id::{NodeId, Slot};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use std::sync::Arc;

/// Something that happened to a node.
#[derive(Debug)]
pub enum Event<S: Service> {
    /// The replica's deadline has passed.
    Tick,
    /// A message from a member has arrived.
    Member(Slot, MemberMessage<S::Command>),
    /// A member has connected. Its hello contained this identity and address.
    Introduced(Slot, MemberId, Address),
    /// A client's request has arrived on the connection of this number.
    Request(u64, Request<S::Command, S::Query>),
    /// A write or a snapshot has become durable.
    Disk(Done),
    /// The disk has failed.
    DiskFailed,
    /// The node was asked to stop. If it leads, it hands leadership over first.
    HandOver,
}

/// The effects that a runtime performs. None of these calls may block for long.
pub trait Io {
    /// Sends a frame to a member. The frame may be lost.
    fn send(&mut self, to: Slot, frame: &Arc<[u8]>);
    /// Sends a frame to a client, if it is still connected.
    fn reply(&mut self, connection: u64, frame: Vec<u8>);
    /// Hands a task to the disk. Tasks must be performed in this order.
    fn disk(&mut self, task: Task);
    /// Reports the node that leads, which may be this one; `None` if no leader is known.
    fn leader(&mut self, node: Option<NodeId>);
    /// Reports that members were added, have moved or were removed. The runtime connects to the members in
    /// this book, and to no others.
    fn members(&mut self, book: &Book);
    /// Logs one line about something that a person must put right.
    fn warn(&mut self, _: &str) {}
    /// Logs any other line about what happened.
    fn log(&mut self, _: &Line) {}
    /// The address at which the runtime reaches a member, if that is not the one in the book.
    fn moved_to(&self, _: NodeId) -> Option<String> {
        None
    }
    /// The figures of the node's connections, by name.
    #[doc(hidden)]
    fn figures(&self) -> Vec<(String, u64)> {
        Vec::new()
    }
}

impl<S: Service> Event<S> {
    /// Whether this is a message of another member for the replica, or for the machine beside it.
    pub(crate) fn is_message(&self) -> bool {
        matches!(self, Self::Member(_, it) if it.header != BESIDE || !short::is_meant(&it.chunk))
    }
}
