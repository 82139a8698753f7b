//! The runtime around the shipped [`ClientMachine`]. An *office* is one process, which has all unsigned clients of a group or a cluster.

use super::client_loop::ClientLoop;
use super::deployment::Deployment;
use super::lines::OFFICE;
use super::platform::resolved;
use super::signers::CLOCKS;
use super::tcp::{End, Owner};
use crate::swarm::oracle::Verdict;
use quorate_host::__private::client::{ClientMachine, Port};
use quorate_host::server::ConnectionId;
use quorate_host::sorted::SortedMap;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;

struct Office {
    client_loop: ClientLoop<End>,
    /// The places of its nodes.
    nodes: Range<usize>,
    /// When it takes its next step.
    step_at: u64,
}

/// Each is known by the number of its group. It is taken out during its turn.
#[derive(Default)]
pub(super) struct Offices(SortedMap<usize, Office>);

impl Offices {
    /// Opens an office for the nodes at these places, unless it exists.
    pub(super) fn add(&mut self, office: usize, nodes: Range<usize>, seed: u64) {
        self.0.entry(office).or_insert_with(|| {
            let machine = ClientMachine::simulated(seed, resolved);
            Office {
                client_loop: ClientLoop::new(machine, CLOCKS.show(0)),
                nodes,
                step_at: u64::MAX,
            }
        });
    }

    pub(super) fn port(&self, office: usize) -> Port {
        self.0[&office].client_loop.port()
    }

    /// When the next one takes a step.
    pub(super) fn step_at(&self) -> u64 {
        self.0.values().map(|it| it.step_at).min().unwrap_or(u64::MAX)
    }

    /// It has a call, or one of its sockets is ready.
    pub(super) fn wake(&mut self, office: usize, now: u64) {
        self.0.entry(office).and_modify(|it| it.step_at = it.step_at.min(now));
    }

    /// An attempt to connect has ended.
    pub(super) fn connected(
        &mut self,
        office: usize,
        id: ConnectionId,
        local: io::Result<SocketAddr>,
    ) {
        self.0.entry(office).and_modify(|it| it.client_loop.connected(id, local));
    }
}

impl Deployment {
    /// The present addresses of the nodes of an office.
    pub(super) fn addresses_for(&self, office: usize) -> Vec<String> {
        let nodes = self.nodes[self.offices.0[&office].nodes.clone()].iter();
        nodes.filter(|it| !it.is_gone).map(|it| self.settings.written(it.address)).collect()
    }

    /// One turn of an office that is due.
    pub(super) fn turn_office(&mut self) -> Verdict {
        let now = self.world.now;
        let due = self.offices.0.iter().find(|it| it.1.step_at <= now).map(|it| *it.0);
        let Some((number, mut office)) = due.and_then(|it| self.offices.0.remove_entry(&it)) else {
            return Ok(());
        };
        let Office { client_loop, nodes, step_at } = &mut office;
        self.world.events += 1;
        client_loop.set_time(CLOCKS.show(now));
        self.serve_office(client_loop);
        client_loop.step(|id, to| self.dial_from(Owner::Office(number, id), nodes.clone(), to));
        self.serve_office(client_loop);
        let due = client_loop.deadline().and_then(|it| CLOCKS.when(it, now));
        *step_at = due.unwrap_or(u64::MAX).max(now + 1);
        self.offices.0.insert(number, office);
        self.poll_callers()
    }

    /// A stream that has more to read has made an input, so it gets another turn at once.
    fn serve_office(&mut self, client_loop: &mut ClientLoop<End>) {
        client_loop.exchange(|stream, end, inputs| {
            self.with_socket(*end, |it| stream.exchange(it, inputs));
            if stream.is_over() {
                self.close(*end, false);
            }
        });
    }

    /// Only the nodes of an office accept its connections. A new handle would stay with any group that has taken their addresses.
    fn dial_from(&mut self, owner: Owner, mut nodes: Range<usize>, to: SocketAddr) -> End {
        let at = nodes.find(|at| self.nodes[*at].address == to);
        let from = if self.settings.has_near_clients { to.ip() } else { OFFICE };
        self.dial(owner, (from, to), at.or(Some(usize::MAX)), self.settings.window)
    }
}
