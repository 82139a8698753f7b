//! The host of a member in a server: it collects what the member wants done.

use super::driver::Io;
use super::member::Host;
use super::record::GroupRecord;
use crate::logging::Line;
use crate::observer::refusals::Refusals;
use crate::storage::store::Task;
use crate::wire::address_book::Book;
use quorate::id::{Members, NodeId, Slot};
use std::iter::Peekable;
use std::ops::DerefMut;
use std::sync::Arc;

/// What a member wants done on connections.
pub(crate) enum Output {
    /// Send a frame to a member.
    Send(Slot, Arc<[u8]>),
    /// Send a frame to the client on this connection.
    Reply(u64, Vec<u8>),
    /// Connect to the members in this book, to the nodes that the record asks, and to no others.
    Connect(Box<Book>),
    /// Close the connections that this node has opened to members.
    Disconnect,
    /// Close the connections that members have opened to this node.
    CloseIncoming,
}

impl Output {
    /// All members that get a frame. A member outputs it once for each, and these are the outputs after the first.
    pub(crate) fn receivers(
        first: Slot,
        frame: &Arc<[u8]>,
        outputs: &mut Peekable<impl Iterator<Item = Self>>,
    ) -> Members {
        let (mut to, is_same) = (
            Members::only(first),
            |it: &Self| matches!(it, Self::Send(_, other) if Arc::ptr_eq(other, frame)),
        );
        while let Some(Self::Send(next, _)) = outputs.next_if(is_same) {
            to = to.with(next);
        }
        to
    }
}

/// What a member has output since the server last looked.
pub(crate) struct Outputs {
    pub(crate) record: GroupRecord,
    pub(crate) network: Vec<Output>,
    pub(crate) tasks: Vec<Task>,
    /// For the figures: the connections that were refused, how many are open, and how many may be.
    pub(crate) connections: (Refusals, usize, usize),
    /// The figures of a node with many groups.
    pub(crate) of_node: Vec<(String, u64)>,
}

impl Outputs {
    pub(crate) fn new(record: GroupRecord) -> Self {
        Self {
            record,
            network: Vec::new(),
            tasks: Vec::new(),
            connections: Default::default(),
            of_node: Vec::new(),
        }
    }
}

impl Io for Outputs {
    fn send(&mut self, to: Slot, frame: &Arc<[u8]>) {
        self.network.push(Output::Send(to, Arc::clone(frame)));
    }

    #[inline]
    fn reply(&mut self, connection: u64, frame: Vec<u8>) {
        self.network.push(Output::Reply(connection, frame));
    }

    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }

    /// The observer of the driver logs the leader.
    fn leader(&mut self, _: Option<NodeId>) {}

    fn members(&mut self, book: &Book) {
        self.record.keep_moves_of(book);
        self.network.push(Output::Connect(Box::new(book.clone())));
    }

    fn warn(&mut self, line: &str) {
        self.record.say(line);
    }

    fn log(&mut self, line: &Line) {
        self.record.to_log.push(line.clone());
    }

    fn moved_to(&self, node: NodeId) -> Option<String> {
        self.record.moved_to(node)
    }

    fn figures(&self) -> Vec<(String, u64)> {
        let (refusals, open, most) = self.connections;
        let mut figures = refusals.figures(open, most);
        figures.extend(self.of_node.iter().cloned());
        figures
    }
}

impl Host for Outputs {
    fn record(&mut self) -> impl DerefMut<Target = GroupRecord> {
        &mut self.record
    }

    fn inquire(&mut self, book: &Book) {
        self.members(book);
    }

    fn reconnect(&mut self, book: &Book) {
        self.network.push(Output::Disconnect);
        self.members(book);
    }

    fn close_incoming(&mut self) {
        self.network.push(Output::CloseIncoming);
    }

    fn recall(&mut self) {
        self.network.retain(|it| !matches!(it, Output::Send(..)));
    }
}
