//! Finds the leader behind a load balancer.
//!
//! An address may lead to another node with each connection, and the nodes' own addresses may not be reachable. The client suspects that
//! when a node names a leader whose address was not given, has never answered, and has just failed. It then *seeks* that leader: its next
//! attempt at the address that has named it takes another connection. While such connections lead to ever other nodes, the attempt
//! takes up to [`MISSES`] more of them. A leader that has merely died looks the same to a session that has never used its address, so the
//! machine pauses before each such connection, and sessions share it.
//!
//! If only one address was given, the client stays there for [`TRIES`] attempts. Otherwise each of them would first wait for all addresses
//! that cannot be reached. If the node there has known no leader for [`LEADERLESS`], it may be cut off from the others, and the client
//! seeks any other node.

use super::Asking;
use super::nodes::Node;
use crate::service::Service;
use quorate::id::NodeId;
use quorate::time::{Instant, Span};

/// The pauses between so many attempts fill the usual timeout.
const TRIES: u8 = 20;
/// A random choice among five nodes misses the leader so often in a row for one attempt in six.
const MISSES: u8 = 8;

/// An election takes less time.
const LEADERLESS: Span = Span::secs(1);

/// Where a connection should lead.
#[derive(Clone, Copy)]
pub(crate) enum Sought {
    Node(NodeId),
    OtherThan(NodeId),
}

impl Sought {
    pub(crate) fn is(self, node: NodeId) -> bool {
        match self {
            Self::Node(it) => it == node,
            Self::OtherThan(it) => it != node,
        }
    }
}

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
    sought: Option<Sought>,
    /// Since when all replies have said that no leader is known.
    leaderless_since: Option<Instant>,
    /// How many connections of that attempt have led elsewhere.
    misses: u8,
    /// Whether the client has ever sought a leader.
    has_sought: bool,
    /// How often the present request has stayed with the given address.
    tries: u8,
}

impl Search {
    /// A request begins.
    pub(super) const fn begin(&mut self) {
        self.tries = 0;
    }

    /// A node has replied.
    pub(super) fn hear(&mut self, now: Instant, is_leaderless: bool) {
        self.leaderless_since = self.leaderless_since.or(Some(now)).filter(|_| is_leaderless);
    }
}

impl<S: Service> Asking<S> {
    /// The node to which the connection for [`Next::Send`](super::Next::Send) should lead, if its address may lead to several.
    pub(crate) const fn sought(&self) -> Option<Sought> {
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
    pub(super) fn seek_at(&mut self, now: Instant, place: u8) {
        let leader = self.dead_end().filter(|it| it.by == place).map(|it| Sought::Node(it.leader));
        let is_only = self.given == 1 && place == 0;
        let stuck =
            self.search.leaderless_since.take_if(|at| is_only && now.since(*at) >= LEADERLESS);
        let other = stuck.and(self.nodes.first()).and_then(|it| it.id).map(Sought::OtherThan);
        self.search.sought = leader.or(other);
        self.search.last.take_if(|it| it.by == place);
        self.search.misses = 0;
        self.search.has_sought |= self.search.sought.is_some();
    }

    /// A new connection has led to this node. Returns whether the attempt takes another one. Call it before [`reached`](Self::reached).
    pub(crate) fn misses_leader(&mut self, place: u8, id: NodeId) -> bool {
        let is_other = self.nodes.get(usize::from(place)).is_some_and(|it| it.id != Some(id));
        let is_missed = self.search.sought.is_some_and(|it| !it.is(id));
        let goes_on = is_other && is_missed && self.search.misses < MISSES;
        self.search.misses += u8::from(goes_on);
        goes_on
    }

    /// Whether the next attempt goes to the only address that was given, after one that has reached no node.
    pub(super) fn returns_to_balancer(&mut self) -> bool {
        let is_hidden = self.nodes.get(usize::from(self.asked.0)).is_some_and(Node::is_hidden);
        self.stays_with_balancer() || self.given == 1 && self.search.has_sought && is_hidden
    }

    /// Whether the next attempt goes to the only address that was given, because the leader cannot be reached in another way.
    pub(super) fn stays_with_balancer(&mut self) -> bool {
        let stays = self.given == 1 && self.search.tries < TRIES && self.dead_end().is_some();
        self.search.tries += u8::from(stays);
        stays
    }
}
