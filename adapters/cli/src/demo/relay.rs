//! Nodes on loopback, and relays between them that the demo can cut or slow down. A relay is a port that forwards to a node's
//! own port.

use super::network::Network;
use crate::threads::boxed;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// The nodes' ports, and the relays between them.
pub(super) struct Relays {
    /// The two ports of each node.
    ports: Vec<[Port; 2]>,
    /// The link from each node (row) to each other node (column). The diagonal has the links that the nodes advertise.
    links: Vec<Vec<Option<Link>>>,
}

impl Relays {
    /// Chooses free ports for so many nodes, and opens a link from one node to another where `is_relayed` says so. A node with a link
    /// to itself advertises that link, and those without a link of their own to the node use it.
    pub(super) fn open(
        count: usize,
        is_relayed: fn(usize, usize) -> bool,
    ) -> io::Result<Arc<Self>> {
        let ports = (0..count).map(|_| Ok([Port::choose()?, Port::choose()?]));
        let mut ports = ports.collect::<io::Result<Vec<_>>>()?;
        let mut links = Vec::new();
        for from in 0..count {
            let link = |to: usize| is_relayed(from, to).then(|| Link::open(ports[to][0].address));
            links.push((0..count).map(|to| link(to).transpose()).collect::<io::Result<_>>()?);
        }
        if !cfg!(target_os = "linux") {
            ports.as_flattened_mut().iter_mut().for_each(|port| drop(port.socket.take()));
        }
        Ok(Arc::new(Self { ports, links }))
    }

    /// Nodes that reach each other without relays.
    pub(super) fn none(count: usize) -> io::Result<Arc<Self>> {
        Self::open(count, |_, _| false)
    }

    /// Each link, with the nodes at its ends.
    fn all_links(&self) -> impl Iterator<Item = (usize, usize, &Link)> {
        self.links.iter().enumerate().flat_map(|(from, row)| {
            row.iter().enumerate().filter_map(move |(to, link)| Some((from, to, link.as_ref()?)))
        })
    }

    /// All links to and from a node.
    fn links_of(&self, node: usize) -> impl Iterator<Item = &Link> {
        self.all_links().filter(move |it| it.0 == node || it.1 == node).map(|it| it.2)
    }

    /// Divides the network: a node reaches only the nodes of its own side. With one side, all links work again.
    /// All nodes must be founders: only these have a link for each pair in their files.
    pub(super) fn divide(&self, sides: &[Vec<usize>]) {
        for (from, to, link) in self.all_links() {
            let is_one_side = sides.iter().any(|it| it.contains(&from) && it.contains(&to));
            // Both sides know the address that a node advertises, so it can serve neither.
            let works = if from == to { sides.len() == 1 } else { is_one_side };
            if works { link.restore() } else { link.cut() }
        }
    }
}

/// A port on which a node will listen.
struct Port {
    address: SocketAddr,
    /// While this is open, the system gives the port to no program that asks for a free one. On Linux the node can listen there
    /// meanwhile, so the port stays reserved while the node is down.
    socket: Option<OwnedFd>,
}

impl Port {
    #[cfg(target_os = "linux")]
    fn choose() -> io::Result<Self> {
        use rustix::net::{self, AddressFamily, SocketFlags, SocketType};
        let socket =
            net::socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        net::sockopt::set_socket_reuseaddr(&socket, true)?;
        net::bind(&socket, &SocketAddr::from(([127, 0, 0, 1], 0)))?;
        Ok(Self { address: net::getsockname(&socket)?.try_into()?, socket: Some(socket) })
    }

    #[cfg(not(target_os = "linux"))]
    fn choose() -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        Ok(Self { address: listener.local_addr()?, socket: Some(listener.into()) })
    }
}

impl Network for Relays {
    fn address(&self, node: usize) -> SocketAddr {
        self.ports[node][0].address
    }

    fn second(&self, node: usize) -> SocketAddr {
        self.ports[node][1].address
    }

    fn between(&self, from: usize, to: usize) -> SocketAddr {
        match &self.links[from][to] {
            _ if from == to => self.address(to),
            Some(link) => link.address,
            None => self.advertised(to),
        }
    }

    fn advertised(&self, node: usize) -> SocketAddr {
        self.links[node][node].as_ref().map_or(self.address(node), |link| link.address)
    }

    fn start(&self, _: usize, program: Command) -> Command {
        program
    }

    fn isolate(&self, node: usize, isolate: bool) -> io::Result<()> {
        for link in self.links_of(node) {
            if isolate { link.cut() } else { link.restore() }
        }
        Ok(())
    }

    fn delay(&self, node: usize, time: Duration) -> io::Result<()> {
        self.links_of(node).for_each(|link| link.delay(time));
        Ok(())
    }
}

/// A link to one node.
struct Link {
    /// The address to use instead of the node's own.
    address: SocketAddr,
    is_cut: Arc<AtomicBool>,
    /// How long bytes wait before they are forwarded, in milliseconds.
    delay: Arc<AtomicU64>,
    open: Arc<Mutex<Vec<TcpStream>>>,
}

impl Link {
    /// Opens a port that forwards to `target`.
    fn open(target: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let link = Self {
            address: listener.local_addr()?,
            is_cut: Arc::default(),
            delay: Arc::default(),
            open: Arc::new(Mutex::new(Vec::new())),
        };
        let (is_cut, open) = (Arc::clone(&link.is_cut), Arc::clone(&link.open));
        let delay = Arc::clone(&link.delay);
        thread::Builder::new().name("relay".to_owned()).spawn(boxed(move || {
            for near in listener.incoming().flatten() {
                if is_cut.load(Ordering::SeqCst) {
                    continue; // Drops the connection.
                }
                let Ok(far) = TcpStream::connect(target) else { continue };
                forward(near, far, &is_cut, &delay, &open);
            }
        }))?;
        Ok(link)
    }

    /// Cuts the link, and closes its open connections.
    fn cut(&self) {
        self.is_cut.store(true, Ordering::SeqCst);
        for stream in self.open.lock().unwrap_or_else(PoisonError::into_inner).drain(..) {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    /// Makes bytes wait for so long in each direction, also on open connections.
    fn delay(&self, time: Duration) {
        self.delay.store(u64::try_from(time.as_millis()).unwrap_or(u64::MAX), Ordering::SeqCst);
    }

    /// Restores the link.
    fn restore(&self) {
        self.is_cut.store(false, Ordering::SeqCst);
    }
}

/// Copies bytes in both directions until one side closes the connection.
fn forward(
    near: TcpStream,
    far: TcpStream,
    is_cut: &AtomicBool,
    delay: &Arc<AtomicU64>,
    open: &Mutex<Vec<TcpStream>>,
) {
    let _ = (near.set_nodelay(true), far.set_nodelay(true));
    let ends = (near.try_clone(), far.try_clone(), near.try_clone(), far.try_clone());
    let (Ok(near_in), Ok(far_out), Ok(near_kept), Ok(far_kept)) = ends else { return };
    let mut open = open.lock().unwrap_or_else(PoisonError::into_inner);
    if is_cut.load(Ordering::SeqCst) {
        return; // It was cut while the connection was opened.
    }
    open.retain(|stream| stream.peer_addr().is_ok());
    open.extend([near_kept, far_kept]);
    for (from, to) in [(near_in, far_out), (far, near)] {
        let delay = Arc::clone(delay);
        let copy = move || copy(from, to, &delay);
        let _ = thread::Builder::new().name("relay".to_owned()).spawn(boxed(copy));
    }
}

fn copy(mut from: TcpStream, mut to: TcpStream, delay: &AtomicU64) {
    let mut buffer = vec![0; 16 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        let Some(bytes) = buffer.get(..count) else { break };
        let delay = delay.load(Ordering::SeqCst);
        if delay > 0 {
            thread::sleep(Duration::from_millis(delay));
        }
        if to.write_all(bytes).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}
