//! The family `slow-links`: each machine has a link with a bandwidth, a backlog and a latency. Bytes pass the sender's link, and then the
//! receiver's.

use crate::nodes::deployment::{Deployment, self_name};
use crate::nodes::lines::OFFICE;
use crate::swarm::oracle::Verdict;
use crate::world::SECOND;
use quorate::__private::sandbox::{Backlog, Family, Link};
use quorate::time::Instant;
use quorate_host::sorted::SortedMap;
use std::net::IpAddr;

/// A connection takes one part in so many of a link's queue.
const SHARES: u64 = 4;
/// For how many seconds the link of a node that returns is busy with what it has missed, at most.
const LONGEST_LAG: u64 = 20;
/// The bytes that a widened link carries in a second, and that its queue holds.
const WIDE: u64 = 125_000_000;

/// The link of a machine, and what waits for it.
#[derive(Clone, Copy)]
pub(in crate::nodes) struct Port {
    link: Link,
    outgoing: Backlog,
    incoming: Backlog,
    /// The bytes that have come in since the faults have last ended.
    received: u64,
}

pub(in crate::nodes) type Ports = SortedMap<IpAddr, Port>;

impl Deployment {
    /// A machine draws its link when it first uses it.
    fn port(&mut self, of: IpAddr) -> &mut Port {
        let conditions = &self.settings.conditions;
        self.ports.entry(of).or_insert_with(|| Port {
            link: match of {
                OFFICE => conditions.client_link,
                _ => conditions.any_link(self.world.rng.generator()),
            },
            outgoing: Backlog::default(),
            incoming: Backlog::default(),
            received: 0,
        })
    }

    /// What the links of two machines add to the way of a packet, in microseconds.
    pub(in crate::nodes) fn latency(&mut self, from: IpAddr, to: IpAddr) -> u64 {
        if from == to || self.settings.conditions.link == Link::IDEAL {
            return 0;
        }
        let first = self.port(from).link.latency;
        first.plus(self.port(to).link.latency).as_micros()
    }

    /// TCP's congestion window: the most bytes of a connection that are on their way. Further ones wait in the socket, and delay no
    /// other connection. `None` if bytes take no time.
    pub(in crate::nodes) fn congestion_window(&mut self, from: IpAddr, to: IpAddr) -> Option<u64> {
        if from == to || !self.has(Family::SlowLinks) {
            return None;
        }
        let both = [self.port(from).link, self.port(to).link];
        let narrowest = both.into_iter().filter(|it| it.rate.is_some()).min_by_key(|it| it.rate)?;
        let way = self.latency(from, to) + self.settings.network;
        Some(narrowest.rate? * way / SECOND + narrowest.queue / SHARES)
    }

    /// In how many microseconds these bytes will have left the sender.
    pub(in crate::nodes) fn time_to_leave(&mut self, from: IpAddr, bytes: u64) -> u64 {
        let now = Instant::from_micros(self.world.now);
        let port = self.port(from);
        port.outgoing.append(port.link, now, bytes as usize).since(now).as_micros()
    }

    /// In how many microseconds these bytes will have passed the receiver's link.
    pub(in crate::nodes) fn time_to_enter(&mut self, to: IpAddr, bytes: u64) -> u64 {
        let now = Instant::from_micros(self.world.now);
        let port = self.port(to);
        port.received += bytes;
        port.incoming.append(port.link, now, bytes as usize).since(now).as_micros()
    }

    /// Does something while each link with a bandwidth is wide. The timeouts of a run do not suit bulk data on a narrow link.
    pub(super) fn with_wide_links(&mut self, work: &dyn Fn(&mut Self) -> Verdict) -> Verdict {
        let mut narrow = Vec::new();
        for at in self.members() {
            let address = self.nodes[at].address.ip();
            let link = &mut self.port(address).link;
            if link.rate.is_some() {
                narrow.push(address);
                link.rate = Some(WIDE);
                link.queue = WIDE;
            }
        }
        work(self)?;
        let worst = self.settings.conditions.link;
        narrow.into_iter().for_each(|it| self.port(it).link = worst);
        Ok(())
    }

    /// The faults have ended. Notes the most bytes that a node may lack, for the bound of healing.
    pub(in crate::nodes) fn measure_lag(&mut self) {
        if self.has(Family::SlowLinks) {
            self.settings.stored = self.nodes.iter().map(|it| it.data.size()).max().unwrap_or(0);
            self.ports.values_mut().for_each(|it| it.received = 0);
        }
    }

    /// Writes into the event log what each link has carried to its machine.
    pub(in crate::nodes) fn log_links(&mut self) {
        for (at, node) in self.nodes.iter().enumerate() {
            let port = self.ports.get(&node.address.ip());
            if let Some(Port { link, received, .. }) = port.filter(|it| it.received > 0) {
                self.world.log(|| {
                    format!("{} has received {received} bytes over {link:?}", self_name(at))
                });
            }
        }
    }

    /// A node misses data that its link carries in 1 to 20 s. It returns behind the worst link, and must catch up.
    pub(super) fn return_lagging(&mut self) -> Verdict {
        self.fall_quiet()?;
        if let Some(at) = self.spare_node()? {
            let worst = self.settings.conditions.link;
            let bytes = worst.rate.unwrap_or(0) * self.world.rng.scaled(1, LONGEST_LAG);
            self.stop(at, false);
            self.nodes[at].absent_until = u64::MAX;
            let bytes = bytes.min(self.most_texts());
            self.write_texts(bytes)?;
            self.port(self.nodes[at].address.ip()).link = worst;
            self.world.log(|| format!("{} returns, and lacks {bytes} bytes", self_name(at)));
        }
        self.end_episode()
    }
}
