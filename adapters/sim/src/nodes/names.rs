//! The name server. Its answers change, take time, and may begin with an address that leads nowhere.
//!
//! The rest of the simulator knows a machine by its first address, `10.x.y.z`. After a renumbering its name stands for one with another
//! first byte, and the network translates that.

use super::platform::resolved;
use std::net::{IpAddr, SocketAddr};

/// The first byte of a machine's first address, and of addresses that no machine has.
const FIRST: u8 = 10;
const NOWHERE: u8 = 9;

#[derive(Debug, Default)]
pub(super) struct NameServer {
    round: u8,
    /// How long a look-up takes.
    pub(super) delay: u64,
    /// Whether a renumbering ends the first addresses too. Then all files must have names.
    pub(super) is_strict: bool,
    pub(super) questions: u64,
}

fn in_network(first: u8, address: SocketAddr) -> SocketAddr {
    let IpAddr::V4(ip) = address.ip() else { return address };
    let [_, x, y, z] = ip.octets();
    ([first, x, y, z], address.port()).into()
}

impl NameServer {
    /// Gives all machines new addresses behind their names.
    pub(super) const fn renumber(&mut self, delay: u64) {
        (self.round, self.delay) = (self.round % 100 + 1, delay);
    }

    pub(super) fn answer(&mut self, name: &str) -> Option<Vec<SocketAddr>> {
        self.questions += 1;
        let (machine, dead) = (resolved(name)?, (self.round % 2 == 1).then_some(NOWHERE));
        Some(
            dead.into_iter()
                .chain([FIRST + self.round])
                .map(|it| in_network(it, machine))
                .collect(),
        )
    }

    /// Where a connection to this address leads.
    pub(super) fn route(&self, to: SocketAddr) -> SocketAddr {
        match to == in_network(FIRST + self.round, to) {
            true => in_network(FIRST, to),
            false if self.is_strict => in_network(NOWHERE, to),
            false => to,
        }
    }
}
