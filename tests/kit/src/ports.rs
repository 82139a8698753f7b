//! Ports for nodes that a test stops and starts again.

use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU16, Ordering};

const FIRST: u16 = 10_000;
/// The operating system gives higher ports to outgoing connections. One of these could take the port of a node that is down for a
/// moment.
const COUNT: u16 = 20_000;

/// Free addresses on loopback, which no other test of this process gets.
pub fn free_addresses(count: usize) -> Vec<SocketAddr> {
    static TRIED: AtomicU16 = AtomicU16::new(0);
    // Another process most likely begins elsewhere.
    let start = std::process::id().wrapping_mul(127);
    let next = || start.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed).into());
    let ports = std::iter::repeat_with(|| FIRST + (next() % u32::from(COUNT)) as u16);
    let addresses = ports.take(COUNT.into()).map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let is_free = |address: &SocketAddr| TcpListener::bind(address).is_ok();
    let addresses: Vec<_> = addresses.filter(is_free).take(count).collect();
    assert_eq!(addresses.len(), count, "there are not so many free ports");
    addresses
}
