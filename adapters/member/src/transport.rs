//! How frames travel.

use crate::event::Observer;
use crate::limits::DELIVERIES;
use crate::pending::Reply;
use crate::queue::Queue;
use crate::{Event, Frames, Pending, Runtime};
use quorate::id::NodeId;
use std::pin::Pin;
use std::sync::Arc;
use std::{fmt, io};

/// The other end of a transport.
///
/// ```
/// # use quorate_member::{Peer, quorate::id::NodeId};
/// assert_eq!(Peer::Node(NodeId::new(2)).to_string(), "node 2");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Peer {
    /// A member.
    Node(NodeId),
    /// A client, under any number by which the transport finds it again.
    Client(u64),
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "node {node}"),
            Self::Client(_) => f.write_str("a client"),
        }
    }
}

/// Carries the frames of one member or one client. [`Tcp`](crate::Tcp) is one. Write your own for QUIC, or to share a connection among groups.
///
/// It may lose, double, reorder and delay frames. It must not change them, and must say truly which node has sent them.
///
/// ```
/// use quorate_member::{Frames, Inbox, Peer, Transport, quorate::id::NodeId};
/// use std::{collections::BTreeMap, io, sync::{Arc, Mutex}};
///
/// /// Connects the members of one process.
/// #[derive(Clone, Default)]
/// struct InMemory {
///     me: Option<NodeId>,
///     all: Arc<Mutex<BTreeMap<Peer, Inbox>>>,
/// }
///
/// impl Transport for InMemory {
///     fn start(&mut self, inbox: Inbox) -> io::Result<()> {
///         let me = inbox.node().ok_or(io::Error::other("only members"))?;
///         self.me = Some(me);
///         self.all.lock().unwrap().insert(Peer::Node(me), inbox);
///         Ok(())
///     }
///
///     fn send(&mut self, to: Peer, frames: Frames) {
///         if let (Some(me), Some(inbox)) = (self.me, self.all.lock().unwrap().get(&to)) {
///             drop(inbox.deliver(Peer::Node(me), frames));
///         }
///     }
/// }
/// ```
pub trait Transport: Send + 'static {
    /// Whether no peer can claim to be another node. A hybrid group needs that.
    fn authenticates(&self) -> bool {
        false
    }

    /// Begins to give the inbox what arrives.
    ///
    /// # Errors
    /// Why it cannot, such as a port that is in use.
    fn start(&mut self, inbox: Inbox) -> io::Result<()>;

    /// Sends frames, or drops them. The loop calls this, so it must not block.
    fn send(&mut self, to: Peer, frames: Frames);

    /// Ends the connections. A shutdown waits for the result, so a new start then finds the port free.
    fn stop(&mut self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async {})
    }
}

/// Where a [`Transport`] puts what arrives. That trait has an example.
#[derive(Clone)]
pub struct Inbox {
    pub(crate) arrivals: Arc<Queue<Arrival>>,
    pub(crate) observer: Arc<Observer>,
    pub(crate) runtime: Runtime,
}

pub(crate) struct Arrival {
    pub(crate) from: Peer,
    pub(crate) frames: Frames,
    pub(crate) taken: Reply<()>,
}

impl Inbox {
    /// The member's node, or `None` for a client.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        self.observer.node
    }

    /// Gives the loop these frames. The result comes when it takes them. Wait for that before you read much more from this peer, so that no
    /// peer crowds the others out.
    ///
    /// The result is [`Error::Busy`](crate::Error::Busy) if [`DELIVERIES`] wait, and any other error if the loop has ended.
    pub fn deliver(&self, from: Peer, frames: Frames) -> Pending<()> {
        let taken = Reply::new();
        let pending = taken.pending();
        if let Err(rejected) = self.arrivals.offer(Arrival { from, frames, taken }, DELIVERIES) {
            rejected.item.taken.send(Err(rejected.why));
        }
        pending
    }

    /// Reports something of the transport.
    pub fn report(&self, event: &Event<'_>) {
        self.observer.report(event);
    }
}

impl fmt::Debug for Inbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inbox").field("node", &self.node()).finish_non_exhaustive()
    }
}
