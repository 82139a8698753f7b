//! Finds the leader behind a load balancer.
//!
//! An address may lead to another node with each connection, and the nodes' own addresses may not be reachable. The client suspects that
//! when a node names a leader whose address was not given, has never answered, and has just failed. It then *seeks* that leader: its next
//! attempt at the address that has named it takes another connection. A leader that has merely died causes no such connections, because
//! the client has been given its address or has used it.
//!
//! If only one address was given, the client stays there for [`TRIES`] attempts. Otherwise each of them would first wait for all addresses
//! that cannot be reached.

use super::Asking;
use crate::service::Service;
use quorate::id::NodeId;

/// A random choice among five nodes misses the leader so often in a row for one request in a hundred.
const TRIES: u8 = 20;

/// A leader that a node has named.
#[derive(Clone, Copy, Debug)]
struct Referral {
    /// The places of that node, and of the leader's address.
    by: u8,
    to: u8,
    leader: NodeId,
}

#[derive(Default)]
pub(super) struct Search {
    last: Option<Referral>,
    /// The node to which the present attempt should go.
    sought: Option<NodeId>,
    /// How often the present request has stayed with the given address.
    tries: u8,
}

impl Search {
    /// A request begins.
    pub(super) const fn begin(&mut self) {
        self.tries = 0;
    }
}

impl<S: Service> Asking<S> {
    /// The node to which the connection for [`Next::Send`](super::Next::Send) should lead, if its address may lead to several.
    pub(crate) const fn sought(&self) -> Option<NodeId> {
        self.search.sought
    }

    pub(super) fn note_referral(&mut self, by: u8, leader: NodeId, to: Option<u8>) {
        // A member's own address leads to that member only.
        if usize::from(by) < self.given {
            self.search.last = to.map(|to| Referral { by, to, leader });
        }
    }

    /// The last referral, if it cannot be followed.
    fn dead_end(&self) -> Option<Referral> {
        let is_hidden =
            |to: usize| to >= self.given && self.nodes.get(to).is_some_and(|it| it.is_hidden());
        self.search.last.filter(|it| is_hidden(usize::from(it.to)))
    }

    /// An attempt goes to the node at this place.
    pub(super) fn seek_at(&mut self, place: u8) {
        self.search.sought = self.dead_end().filter(|it| it.by == place).map(|it| it.leader);
        self.search.last.take_if(|it| it.by == place);
    }

    /// Whether the next attempt goes to the only address that was given, because the leader cannot be reached in another way.
    pub(super) fn stays_with_balancer(&mut self) -> bool {
        let stays = self.given == 1 && self.search.tries < TRIES && self.dead_end().is_some();
        self.search.tries += u8::from(stays);
        stays
    }
}
