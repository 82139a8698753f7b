//! The transport over TCP.
//!
//! A connection begins with a [greeting](connection) in each direction, and then carries [`Frames`] both ways. A node sends over the
//! connection that a peer has made, if there is one. So it needs no address to answer a newcomer.

mod connection;
mod routes;

pub(crate) use connection::Session;

use crate::error::context;
use crate::limits::SILENCE;
use crate::queue::lock;
use crate::{Frames, Inbox, Peer, Pending, Transport};
use quorate::id::NodeId;
use routes::Routes;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::Context;
use std::time::Duration;

/// The `HOST:PORT` of each node. All clones share their content. A name is looked up anew for each connection.
///
/// ```
/// # use quorate_member::{Tcp, quorate::id::NodeId};
/// let tcp = Tcp::new([(NodeId::new(1), "db-1.internal:7000")]);
/// let addresses = tcp.addresses();
/// addresses.set(NodeId::new(6), "db-6.internal:7000"); // Also while the member runs.
/// ```
#[derive(Clone, Debug, Default)]
pub struct Addresses(Arc<Mutex<BTreeMap<NodeId, String>>>);

impl Addresses {
    /// Adds or changes an address. A connection to the former one stays until it fails.
    pub fn set(&self, node: NodeId, address: impl Into<String>) {
        lock(&self.0).insert(node, address.into());
    }

    fn get(&self, node: NodeId) -> Option<String> {
        lock(&self.0).get(&node).cloned()
    }

    fn check(&self) -> io::Result<()> {
        for (node, address) in lock(&self.0).iter() {
            let port = address.rsplit_once(':').and_then(|it| it.1.parse::<u16>().ok());
            if port.is_none() || address.contains(['/', ' ']) {
                return Err(invalid(format!(
                    "write the address `{address}` of node {node} as HOST:PORT"
                )));
            }
        }
        Ok(())
    }
}

fn invalid(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, why)
}

/// What makes the [`Session`] of each connection.
pub(crate) trait Security: Send + Sync {
    fn dial(&self, node: NodeId) -> io::Result<Box<dyn Session>>;
    fn accept(&self) -> io::Result<Box<dyn Session>>;
    /// Whether the others will accept this side as that node, or as a client.
    fn check(&self, me: Option<NodeId>) -> io::Result<()>;
}

/// A [`Transport`] over TCP. It connects when it has frames for a node, and again after a failure, with pauses of up to 500 ms.
///
/// Without TLS it believes every peer, so anybody who reaches the port can change the state. [`limits`](crate::limits) has its limits.
///
/// ```
/// # use quorate_member::{Tcp, quorate::id::NodeId};
/// let nodes = [1, 2, 3].map(|id| (NodeId::new(id), format!("db-{id}.internal:7000")));
/// let tcp = Tcp::new(nodes).listening_on("0.0.0.0:7000");
/// ```
pub struct Tcp {
    addresses: Addresses,
    listens_on: Option<String>,
    security: Option<Arc<dyn Security>>,
    routes: Option<Arc<Routes>>,
    port: Option<Port>,
}

struct Port {
    address: SocketAddr,
    /// Ends when the task that accepts has closed the port.
    closed: Pending<()>,
}

impl Tcp {
    /// For a member, or for a client, with the `HOST:PORT` of each node. A member listens on its own.
    pub fn new<A: Into<String>>(nodes: impl IntoIterator<Item = (NodeId, A)>) -> Self {
        let addresses = Addresses::default();
        nodes.into_iter().for_each(|(node, address)| addresses.set(node, address));
        Self { addresses, listens_on: None, security: None, routes: None, port: None }
    }

    /// Lets a member listen on another address than the one by which the others reach it.
    #[must_use]
    pub fn listening_on(mut self, address: impl Into<String>) -> Self {
        self.listens_on = Some(address.into());
        self
    }

    /// Encrypts every connection, and lets both ends prove who they are.
    #[cfg(feature = "tls")]
    #[must_use]
    pub fn with_tls(mut self, tls: &crate::Tls) -> Self {
        self.security = Some(Arc::new(tls.clone()));
        self
    }

    /// Keep this to name nodes that come later. A client needs the address of each member.
    #[must_use]
    pub fn addresses(&self) -> Addresses {
        self.addresses.clone()
    }

    fn bind(&self, node: NodeId) -> io::Result<TcpListener> {
        let address = self.listens_on.clone().or_else(|| self.addresses.get(node));
        let address = address.ok_or_else(|| {
            invalid(format!(
                "give `Tcp::new` the address of node {node} too, or call `listening_on`"
            ))
        })?;
        TcpListener::bind(&address)
            .map_err(|it| context(format_args!("cannot listen on {address}"), &it))
    }

    /// Ends all connections. The task that accepts notices that at its next connection, so this makes one.
    fn close(&mut self) -> Option<Pending<()>> {
        self.routes.take()?.close();
        let Port { mut address, closed } = self.port.take()?;
        match address {
            _ if !address.ip().is_unspecified() => {}
            SocketAddr::V4(_) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
            SocketAddr::V6(_) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        }
        // If that fails, the port has other connections or has closed.
        let _ = TcpStream::connect_timeout(&address, Duration::from_millis(100));
        Some(closed)
    }
}

impl Transport for Tcp {
    fn authenticates(&self) -> bool {
        self.security.is_some()
    }

    fn start(&mut self, inbox: Inbox) -> io::Result<()> {
        self.addresses.check()?;
        let security = self.security.clone().unwrap_or_else(|| Arc::new(connection::Plain));
        security.check(inbox.node())?;
        let listener = inbox.node().map(|it| self.bind(it)).transpose()?;
        if listener.is_none() && self.listens_on.is_some() {
            return Err(invalid("a client listens on no port; remove `listening_on`".to_owned()));
        }
        let routes = Routes::new(inbox, self.addresses.clone(), security);
        if let Some(listener) = listener {
            let address = listener.local_addr()?;
            self.port = Some(Port { address, closed: routes.listen(listener)? });
        }
        self.routes = Some(routes);
        Ok(())
    }

    fn send(&mut self, to: Peer, frames: Frames) {
        if let Some(routes) = &self.routes {
            routes.send(to, frames);
        }
    }

    fn stop(&mut self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let runtime = self.routes.as_ref().map(|it| it.inbox.runtime.clone());
        let closed = self.close();
        Box::pin(async move {
            if let Some((runtime, mut closed)) = runtime.zip(closed) {
                let mut is_closed = |cx: &mut Context<'_>| Pin::new(&mut closed).poll(cx).map(drop);
                runtime.wait(SILENCE, &mut is_closed).await;
            }
        })
    }
}

impl Drop for Tcp {
    fn drop(&mut self) {
        self.close();
    }
}

impl std::fmt::Debug for Tcp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tcp").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}
