//! The datagrams between hosts and users.

use super::{Link, Sandbox, SandboxKeys};
use crate::id::NodeId;
use crate::member::{Bytes, Mode};
use crate::time::{Instant, Span};

/// How many of a thousand datagrams meet each fate.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// They never arrive.
    pub lost: u64,
    /// They arrive twice.
    pub doubled: u64,
    /// They take up to 4,096 times the [jitter](Sandbox::jitter).
    pub late: u64,
}

/// The way of a datagram, by the places of hosts and users.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Route {
    /// From a host to a host.
    Frame(usize, usize),
    /// From a user to a host.
    Request(usize, usize),
    /// From a host to a user.
    Answer(usize, usize),
}

impl Route {
    const fn sending_host(self) -> Option<usize> {
        match self {
            Self::Frame(from, _) | Self::Answer(from, _) => Some(from),
            Self::Request(..) => None,
        }
    }

    pub(super) const fn receiving_host(self) -> Option<usize> {
        match self {
            Self::Frame(_, to) | Self::Request(_, to) => Some(to),
            Self::Answer(..) => None,
        }
    }
}

impl<M: Mode<Keys: SandboxKeys>> Sandbox<M> {
    /// Sends a datagram to each host that claims this node and is on one of these sides.
    pub(super) fn send_to_node(
        &mut self,
        node: NodeId,
        sides: u8,
        bytes: &Bytes,
        leaves: Instant,
        route: impl Fn(usize) -> Route,
    ) {
        for at in 0..self.hosts.len() {
            if self.hosts.get(at).is_some_and(|it| it.node == node && it.sides & sides != 0) {
                self.send(route(at), bytes, leaves);
            }
        }
    }

    /// Sends a datagram that leaves its sender at this time. The network drops what is longer than a frame.
    pub fn send(&mut self, route: Route, bytes: &Bytes, leaves: Instant) {
        if self.cuts.contains(&route) {
            return;
        }
        if let (Route::Request(..), Some(requests)) = (route, &mut self.requests) {
            requests.push((route, bytes.clone()));
        }
        if let Route::Frame(_, to) = route
            && let Some(host) = self.hosts.get_mut(to)
        {
            host.sent_to = host.sent_to.saturating_add(bytes.len() as u64);
        }
        let Some(arrives) = self.pass_links(route, bytes.len(), leaves) else { return };
        let Faults { lost, doubled, late } = self.faults;
        for chance in [1_000_u64.saturating_sub(lost), doubled] {
            if self.rng.below(1_000) < chance && bytes.len() <= self.config.frame {
                let factor = if self.rng.below(1_000) < late { 1 << self.rng.below(13) } else { 1 };
                let delay = Span::micros(self.rng.below(self.jitter.times(factor).as_micros()));
                self.flights
                    .insert((arrives.after(delay), self.rng.draw()), (route, bytes.clone()));
            }
        }
    }

    /// When a datagram has passed the links at both ends, unless a queue is full. It waits in both at once, so the narrower link decides.
    fn pass_links(&mut self, route: Route, bytes: usize, leaves: Instant) -> Option<Instant> {
        let link_of = |host: Option<usize>| -> Link {
            host.and_then(|at| self.hosts.get(at)).map_or(self.client_link, |it| it.link)
        };
        let latency = link_of(route.sending_host()).latency;
        let latency = latency.plus(link_of(route.receiving_host()).latency);
        let mut passed = leaves;
        if let Some(host) = route.sending_host().and_then(|at| self.hosts.get_mut(at)) {
            host.sending.has_room(host.link, leaves).then_some(())?;
            passed = host.sending.append(host.link, leaves, bytes);
        }
        if let Some(host) = route.receiving_host().and_then(|at| self.hosts.get_mut(at)) {
            let now = self.now.mono;
            host.receiving.has_room(host.link, now).then_some(())?;
            passed = passed.max(host.receiving.append(host.link, now, bytes));
        }
        Some(passed.after(latency))
    }
}
