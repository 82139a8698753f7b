//! Which connection leads to which peer, and the tasks that make and accept connections.

use super::connection::{Connection, Link, bad};
use super::{Addresses, Security};
use crate::limits::{CLIENTS, GREETINGS, NODES};
use crate::pending::Reply;
use crate::queue::lock;
use crate::runtime::{Accepted, Listener, Socket};
use crate::{Event, Frames, Inbox, Peer, Pending};
use quorate::id::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// The pause after a failed connection doubles between these. One that has lasted for the longer time counts as a success.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Routes {
    pub(super) inbox: Inbox,
    addresses: Addresses,
    security: Arc<dyn Security>,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    /// Only nodes with an address are here.
    dialed: BTreeMap<NodeId, Dialed>,
    accepted: BTreeMap<Peer, Arc<Link>>,
    greeting: VecDeque<Arc<Connection>>,
    last_client: u64,
    is_closed: bool,
}

#[derive(Default)]
struct Dialed {
    /// Set while a task connects or is connected.
    link: Option<Arc<Link>>,
    failed_at: Option<Instant>,
    pause: Duration,
    /// The last address that was looked up, and its result. It serves while the look-up fails.
    name: String,
    found: Vec<SocketAddr>,
}

impl Routes {
    pub(super) fn new(
        inbox: Inbox,
        addresses: Addresses,
        security: Arc<dyn Security>,
    ) -> Arc<Self> {
        Arc::new(Self { inbox, addresses, security, table: Mutex::default() })
    }

    pub(super) fn send(self: &Arc<Self>, to: Peer, frames: Frames) {
        let accepted = lock(&self.table).accepted.get(&to).cloned();
        let link = match to {
            Peer::Node(node) if accepted.is_none() => self.link_to(node),
            _ => accepted,
        };
        if link.is_some_and(|it| !it.send(frames)) {
            self.inbox.report(&Event::Congested(to));
        }
    }

    pub(super) fn close(&self) {
        let mut table = lock(&self.table);
        table.is_closed = true;
        let dialed = table.dialed.values().filter_map(|it| it.link.as_ref());
        dialed.chain(table.accepted.values()).for_each(|it| it.close());
        table.greeting.iter().for_each(|it| it.shut());
    }

    /// The link of the connection that this side makes. `None` during a pause.
    fn link_to(self: &Arc<Self>, node: NodeId) -> Option<Arc<Link>> {
        if let Some(it) = lock(&self.table).dialed.get(&node)
            && (it.link.is_some() || it.failed_at.is_some_and(|at| at.elapsed() < it.pause))
        {
            return it.link.clone();
        }
        let Some(address) = self.addresses.get(node) else {
            self.inbox.report(&Event::NoAddress(node));
            return None;
        };
        let link = Link::new();
        lock(&self.table).dialed.entry(node).or_default().link = Some(Arc::clone(&link));
        let dialing = Arc::clone(self).dial(node, address.clone(), Arc::clone(&link));
        if let Err(error) = self.inbox.runtime.spawn("quorate-dial", dialing) {
            self.end_attempt(node, &address, Err(error), Duration::ZERO);
        }
        Some(link)
    }

    async fn dial(self: Arc<Self>, node: NodeId, address: String, link: Arc<Link>) {
        let mut connected_at = None;
        let attempt = async {
            let socket = self.connect(node, &address).await?;
            let connection = Connection::new(socket, self.security.dial(node)?);
            let mut received = Vec::new();
            connection.greet(self.inbox.node()).await?;
            match connection.hear_greeting(&mut received).await {
                Ok(Some(other)) if other == node => connected_at = Some(Instant::now()),
                Ok(other) => {
                    let other = other.map_or(Peer::Client(0), Peer::Node);
                    return Err(bad(format!("{other} answers there; correct the address")));
                }
                Err(error) if has_left(&error) => {
                    return Err(bad(
                        "it has closed the connection without a greeting; its warnings say why",
                    ));
                }
                Err(error) => return Err(error),
            }
            connection.serve(Peer::Node(node), &link, received, &self.inbox).await
        };
        let result = attempt.await;
        self.end_attempt(
            node,
            &address,
            result,
            connected_at.map_or(Duration::ZERO, |it| it.elapsed()),
        );
    }

    async fn connect(&self, node: NodeId, address: &str) -> io::Result<Box<dyn Socket>> {
        let executor = &self.inbox.runtime.0;
        let looked_up = executor.resolve(address).await;
        let candidates = {
            let mut table = lock(&self.table);
            let it = table.dialed.entry(node).or_default();
            match looked_up {
                Ok(found) => it.found = found,
                Err(_) if it.name == address => {}
                Err(error) => return Err(error),
            }
            address.clone_into(&mut it.name);
            it.found.clone()
        };
        let mut last = io::Error::other("the name has no address");
        for candidate in candidates {
            match executor.connect(candidate).await {
                Ok(socket) => return Ok(socket),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    fn end_attempt(&self, node: NodeId, address: &str, result: io::Result<()>, lasted: Duration) {
        if let Some(it) = lock(&self.table).dialed.get_mut(&node) {
            let doubled = (it.pause * 2).clamp(FIRST_PAUSE, LONGEST_PAUSE);
            it.pause = if lasted < LONGEST_PAUSE { doubled } else { Duration::ZERO };
            it.failed_at = Some(Instant::now());
            it.link = None;
        }
        // A peer that restarts is no trouble, unless the next attempt fails too.
        if let Some(error) = &result.err().filter(|it| !has_left(it)) {
            self.inbox.report(&Event::Unreachable { node, address, error });
        }
    }

    /// Accepts connections until the routes are closed. The result comes when the port is free again.
    pub(super) fn listen(self: &Arc<Self>, port: TcpListener) -> io::Result<Pending<()>> {
        let listener = self.inbox.runtime.0.listen(port)?;
        let routes = Arc::clone(self);
        let closed = Reply::new();
        let pending = closed.pending();
        self.inbox.runtime.spawn("quorate-accept", async move {
            routes.accept(listener).await;
            closed.send(Ok(()));
        })?;
        Ok(pending)
    }

    async fn accept(self: Arc<Self>, listener: Box<dyn Listener>) {
        loop {
            let accepted = listener.accept().await;
            if lock(&self.table).is_closed {
                return;
            }
            if let Some(error) =
                &accepted.and_then(|it| self.welcome(it)).err().filter(|it| !has_left(it))
            {
                self.inbox.report(&Event::Rejected { from: None, error });
                // Without a free file descriptor, the next call would fail at once.
                self.inbox
                    .runtime
                    .wait(FIRST_PAUSE, &mut |_: &mut Context<'_>| Poll::Pending)
                    .await;
            }
        }
    }

    fn welcome(self: &Arc<Self>, Accepted { socket, from }: Accepted) -> io::Result<()> {
        let connection = Connection::new(socket, self.security.accept()?);
        let mut table = lock(&self.table);
        if table.greeting.len() >= GREETINGS {
            table.greeting.pop_front().inspect(|it| it.shut());
        }
        table.greeting.push_back(Arc::clone(&connection));
        drop(table);
        let routes = Arc::clone(self);
        self.inbox.runtime.spawn("quorate-read", async move {
            // A check of the port connects and leaves, and so does a client at its end.
            if let Some(error) = &routes.serve(connection).await.err().filter(|it| !has_left(it)) {
                routes.inbox.report(&Event::Rejected { from: Some(from), error });
            }
        })
    }

    async fn serve(&self, connection: Arc<Connection>) -> io::Result<()> {
        let mut received = Vec::new();
        let greeting = connection.hear_greeting(&mut received).await;
        lock(&self.table).greeting.retain(|it| !Arc::ptr_eq(it, &connection));
        let link = Link::new();
        let peer = self.admit(greeting?, &link)?;
        let mut result = connection.greet(self.inbox.node()).await;
        if result.is_ok() {
            result = connection.serve(peer, &link, received, &self.inbox).await;
        }
        let mut table = lock(&self.table);
        if table.accepted.get(&peer).is_some_and(|it| Arc::ptr_eq(it, &link)) {
            table.accepted.remove(&peer);
        }
        result
    }

    /// A node's new connection ends its former one, whose other end may be gone without a word.
    fn admit(&self, node: Option<NodeId>, link: &Arc<Link>) -> io::Result<Peer> {
        let mut table = lock(&self.table);
        table.last_client += 1;
        let peer = node.map_or(Peer::Client(table.last_client), Peer::Node);
        let nodes = table.accepted.range(..Peer::Client(0)).count();
        let clients = table.accepted.len() - nodes;
        match peer {
            _ if table.is_closed => return Err(ErrorKind::ConnectionAborted.into()),
            Peer::Client(_) if clients >= CLIENTS => {
                return Err(bad(format!(
                    "{CLIENTS} clients are connected; let each process share one `Client`"
                )));
            }
            Peer::Node(_) if nodes >= NODES && !table.accepted.contains_key(&peer) => {
                return Err(bad(format!(
                    "{NODES} nodes are connected; stop those that are no members"
                )));
            }
            _ => {}
        }
        table.accepted.insert(peer, Arc::clone(link)).inspect(|former| former.close());
        Ok(peer)
    }
}

/// Whether one end has closed the connection, and no more is known.
fn has_left(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), UnexpectedEof | ConnectionReset | ConnectionAborted | BrokenPipe)
}
