//! The links of a node of a cluster: one to each other node, and one that *searches*. That one asks the node at some address for the
//! membership: to join, or because the node there knows a newer one.

use super::super::roster::{PATIENCE, PAUSE};
use super::Nodes;
use super::listed::FOREIGN;
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::view::View;
use crate::group::cluster::wire::NODES;
use crate::server::Io;
use crate::server::dialer::{LinkId, Miss, Target};
use crate::sorted::SortedSet;
use crate::tls::{any_node, one_node};
use quorate::id::NodeId;
use quorate::time::Span;

/// The pause after another node has refused this one.
const REFUSED: Span = Span::millis(250);
/// While a search has so many addresses, it takes no further one.
const SEARCHED: usize = 64;

const RIVAL: &str = "runs in another cluster, so this one, which was restored or recovered, waits; stop one of the two, empty its \
    data folder, and let it join the other";

/// The addresses that a link tries in turn, the present one first, and what the log has said about it.
#[derive(Default)]
pub(super) struct Link {
    pub(super) addresses: Vec<String>,
    pub(super) reported: Option<String>,
}

impl Link {
    fn open(&self, io: &mut Io, id: LinkId) {
        let name = match id {
            LinkId::Node(node) => one_node(DIRECTORY, node),
            _ => any_node(DIRECTORY),
        };
        let address = self.addresses.first().cloned().unwrap_or_default();
        io.open_link(id, Target { address, name, group: NODES, patience: PATIENCE, pause: PAUSE });
    }
}

impl Nodes {
    /// Has a link to each other node of the view, and to no other.
    pub(in crate::server) fn follow(&mut self, io: &mut Io, view: &mut View) {
        let others = view.others();
        self.links.retain(|id, _| match *id {
            LinkId::Node(node) if !others.contains(&node) => {
                io.close_link(*id);
                false
            }
            _ => true,
        });
        view.reached.retain(|node, _| others.contains(node));
        if view.membership().is_some() {
            self.known.nodes.retain(|node, _| others.contains(node));
            self.known.takes_part = true;
        }
        for node in others {
            let (link, mut addresses) =
                (self.links.entry(LinkId::Node(node)).or_default(), view.addresses(node));
            let is_same = self
                .known
                .nodes
                .get(&node)
                .zip(view.record(node))
                .is_none_or(|(met, it)| met.slot == it.slot);
            // A connection that works stays.
            if let Some(address) = view.reached.get(&node).filter(|_| is_same) {
                addresses.retain(|it| it != address);
                addresses.insert(0, address.clone());
            }
            let is_new = link.addresses.first() != addresses.first();
            link.addresses = addresses;
            if is_new || !is_same && view.reached.contains_key(&node) {
                view.reached.remove(&node);
                link.open(io, LinkId::Node(node));
            }
        }
    }

    /// Asks the nodes at these addresses for their membership, after those that a search under way has left.
    pub(super) fn search(&mut self, io: &mut Io, mut addresses: Vec<String>) {
        match self.links.get_mut(&LinkId::Search) {
            Some(link) => {
                addresses
                    .retain(|it| !link.addresses.contains(it) && link.addresses.len() < SEARCHED);
                link.addresses.extend(addresses);
            }
            None if addresses.is_empty() => {}
            None => self
                .links
                .entry(LinkId::Search)
                .or_insert(Link { addresses, reported: None })
                .open(io, LinkId::Search),
        }
    }

    /// Two clusters with the same states would grant the same leases. So this one waits until no other runs at these addresses.
    pub(in crate::server) fn seek_rivals(&mut self, io: &mut Io, addresses: SortedSet<String>) {
        self.rivals = Vec::from_iter(addresses);
        self.search(io, self.rivals.clone());
        io.links.insist(LinkId::Search);
        self.rivals =
            self.links.get(&LinkId::Search).map(|it| it.addresses.clone()).unwrap_or_default();
    }

    pub(in crate::server) const fn seeks_rivals(&self) -> bool {
        !self.rivals.is_empty()
    }

    /// Logs why another node refuses this one, once for each reason, and goes on with the next address.
    pub(in crate::server) fn miss(&mut self, io: &mut Io, view: &mut View, id: LinkId, why: Miss) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let address = link.addresses.first().cloned().unwrap_or_default();
        let (name, is_joining) = match id {
            LinkId::Node(node) => {
                view.reached.remove(&node);
                (format!("node {node}"), false)
            }
            _ => ("the node".to_owned(), view.nodes().is_empty()),
        };
        let Miss::Failed(failure) = why else { return };
        if !self.rivals.is_empty() && id == LinkId::Search {
            let is_rival = failure.lasting().is_some_and(|it| it == FOREIGN);
            link.addresses.retain(|it| *it != address);
            if is_rival {
                // The others may start while this node waits, so it asks all again.
                link.addresses.clone_from(&self.rivals);
                link.addresses.sort_by_key(|it| *it != address);
                if link.reported.replace(address.clone()).as_ref() != Some(&address) {
                    io.warn(format!("the node at {address} {RIVAL}"));
                }
            }
            if link.addresses.is_empty() {
                self.rivals.clear();
                self.links.remove(&id);
                return io.close_link(id);
            }
            link.open(io, id);
            io.links.insist(id);
            return io.pause_link(id, if is_rival { REFUSED } else { Span::ZERO });
        }
        if let Some(why) = failure.lasting().filter(|it| link.reported.as_ref() != Some(it)) {
            // A node that a search has found may say the same as it has on its own link.
            if id != LinkId::Search || is_joining {
                io.warn(format!("{name} at {address}: {why}"));
            }
            link.reported = Some(why);
        }
        if id == LinkId::Search && !is_joining && !(self.joins && view.reached.is_empty()) {
            self.links.remove(&id);
            return io.close_link(id);
        }
        if link.addresses.len() > 1 {
            link.addresses.rotate_left(1);
            link.open(io, id);
            io.pause_link(id, PAUSE);
        }
        if link.reported.is_some() || id == LinkId::Search {
            io.pause_link(id, REFUSED);
        }
    }

    /// A connection to another node is open.
    pub(super) fn reach(&mut self, view: &mut View, node: NodeId) {
        if let Some(link) = self.links.get_mut(&LinkId::Node(node)) {
            link.reported = None;
            view.reached.insert(node, link.addresses.first().cloned().unwrap_or_default());
        }
    }
}
