//! Nodes on loopback, and relays between them that the demo can cut or slow down. A relay is a port that forwards to a node's
//! own port.

use super::network::Network;
use super::nodes::COUNT;
use crate::threads::boxed;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// The nodes' ports, and a relay between each two nodes.
pub(super) struct Relays {
    addresses: Vec<SocketAddr>,
    /// The link from each node (row) to each other node (column).
    links: Vec<Vec<Option<Link>>>,
    /// The link to each node that the node advertises to the others.
    advertised: Vec<Link>,
}

impl Relays {
    /// Chooses a free port for each node, and opens the links.
    pub(super) fn open() -> io::Result<Self> {
        // All listeners stay open until every port is chosen, so that the ports differ.
        let ports: Vec<_> =
            (0..COUNT).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<_>>()?;
        let addresses: Vec<_> =
            ports.iter().map(TcpListener::local_addr).collect::<io::Result<_>>()?;
        drop(ports);
        let mut links = Vec::new();
        for from in 0..COUNT {
            let to = |(to, &address): (usize, &SocketAddr)| {
                if from == to { Ok(None) } else { Link::open(address).map(Some) }
            };
            links.push(addresses.iter().enumerate().map(to).collect::<io::Result<Vec<_>>>()?);
        }
        let advertised = addresses.iter().copied().map(Link::open).collect::<io::Result<_>>()?;
        Ok(Self { addresses, links, advertised })
    }

    /// All links to and from a node.
    fn links_of(&self, node: usize) -> impl Iterator<Item = &Link> {
        let out = self.links[node].iter();
        let back = self.links.iter().filter_map(move |row| row.get(node));
        out.chain(back).flatten().chain(self.advertised.get(node))
    }

    /// Divides the network: a node reaches only the nodes of its own side. With one side, all links work again.
    /// All nodes must be founders: only these have a link for each pair in their files.
    pub(super) fn divide(&self, sides: &[Vec<usize>]) {
        let is_whole = sides.len() == 1;
        let is_one_side =
            |one, other| sides.iter().any(|it| it.contains(&one) && it.contains(&other));
        let links = self.links.iter().enumerate().flat_map(|(from, row)| {
            let row = row.iter().enumerate();
            row.filter_map(move |(to, link)| Some((link.as_ref()?, is_one_side(from, to))))
        });
        // Both sides know the address that a node advertises, so it can serve neither.
        for (link, works) in links.chain(self.advertised.iter().map(|link| (link, is_whole))) {
            if works { link.restore() } else { link.cut() }
        }
    }
}

impl Network for Relays {
    fn address(&self, node: usize) -> SocketAddr {
        self.addresses[node]
    }

    fn between(&self, from: usize, to: usize) -> SocketAddr {
        self.links[from][to].as_ref().map_or(self.addresses[to], |link| link.address)
    }

    fn advertised(&self, node: usize) -> SocketAddr {
        self.advertised[node].address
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
pub(super) struct Link {
    /// The address to use instead of the node's own.
    pub(super) address: SocketAddr,
    is_cut: Arc<AtomicBool>,
    /// How long bytes wait before they are forwarded, in milliseconds.
    delay: Arc<AtomicU64>,
    open: Arc<Mutex<Vec<TcpStream>>>,
}

impl Link {
    /// Opens a port that forwards to `target`.
    pub(super) fn open(target: SocketAddr) -> io::Result<Self> {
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
    pub(super) fn cut(&self) {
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
    pub(super) fn restore(&self) {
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
