//! Ports on this computer.

use quorate::id::NodeId;
use std::net::TcpListener;
use std::sync::atomic::{AtomicU32, Ordering};

/// Free addresses for the nodes from 1 on. They are below the ports that outgoing connections get, so a node that restarts finds its own free.
pub(crate) fn addresses(count: u64) -> Vec<(NodeId, String)> {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    let next = || {
        let nth = TAKEN.fetch_add(1, Ordering::Relaxed);
        format!("127.0.0.1:{}", 24_000 + (std::process::id() % 40 * 200 + nth) % 8_000)
    };
    let free = std::iter::repeat_with(next).filter(|it| TcpListener::bind(it).is_ok());
    (1..=count).map(NodeId::new).zip(free).collect()
}
