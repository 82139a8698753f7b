//! What one node knows of its cluster: its copy of the [map](super::map), and the addresses of the other nodes.

use super::map::Map;
use super::map::change::Change;
use super::map::membership::{Description, Membership, Record};
use crate::config::cluster::{Config, Place};
use crate::sorted::SortedMap;
use quorate::id::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};

/// How many of its former [marks](Description::mark) a node remembers. A peer that was down while the folder was copied
/// more often than this refuses the node.
const MARKS: usize = 16;
/// The most changes that wait to be sent to the directory's leader, or to be submitted there. A node repeats what is dropped.
pub(super) const WISHES: usize = 1_024;

/// What a node has said last about its address: its [start](super::known::Life::start), and the address.
pub(crate) type Whereabouts = (Incarnation, String);

/// The part of a view that is in the log.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Stored {
    /// `None` until the cluster has rules 6, or until it has admitted this node.
    pub(crate) map: Option<Map>,
    /// The marks that this node has drawn, the newest last.
    marks: Vec<u64>,
    /// The founders, if this node is one. It needs them until it has placements, and its file may change before.
    pub(crate) founders: Vec<NodeId>,
}

impl Stored {
    pub(crate) fn of(map: Map) -> Self {
        Self { map: Some(map), ..Self::default() }
    }
}

/// Why a node is no longer part of its cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Gone {
    Left,
    Replaced,
}

/// What a node knows of its cluster.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) me: NodeId,
    pub(crate) incarnation: Incarnation,
    address: String,
    zone: String,
    /// The nodes in the configuration file.
    listed: Vec<Place>,
    /// Whether this node may found the cluster with those, or has.
    pub(crate) is_founder: bool,
    pub(crate) stored: Stored,
    pub(crate) is_stored: bool,
    whereabouts: SortedMap<NodeId, Whereabouts>,
    /// The nodes to which a connection is open, each with its address.
    pub(crate) reached: SortedMap<NodeId, String>,
    /// Rises when the nodes or their addresses change.
    pub(crate) revision: u64,
    /// The changes that this node must ask the directory for.
    pub(super) wishes: Vec<Change>,
    pub(crate) gone: Option<Gone>,
}

impl View {
    pub(crate) fn new(
        config: &Config,
        incarnation: Incarnation,
        mut stored: Stored,
        takes_part: bool,
    ) -> Self {
        let me = NodeId::new(config.node.id);
        if stored.map.is_none() && (takes_part || config.join.is_empty()) {
            stored.founders = config.nodes.iter().map(|it| it.node).collect();
        }
        Self {
            me,
            incarnation,
            address: config.address().to_owned(),
            zone: config.zone.clone().unwrap_or_default(),
            listed: config.nodes.clone(),
            is_founder: !stored.founders.is_empty(),
            stored,
            is_stored: true,
            whereabouts: SortedMap::new(),
            reached: SortedMap::new(),
            revision: 0,
            wishes: Vec::new(),
            gone: None,
        }
    }

    pub(crate) fn membership(&self) -> Option<&Membership> {
        self.stored.map.as_ref().map(|it| &it.membership)
    }

    /// The map, once it has placements. Until then a founder has all groups.
    pub(crate) fn map(&self) -> Option<&Map> {
        self.stored.map.as_ref().filter(|it| it.version > 0)
    }

    pub(crate) fn version(&self) -> u64 {
        self.map().map_or(0, |it| it.version)
    }

    /// Whether a handshake has shown that there are newer placements. Any replica of this node may be that of a former group then.
    pub(super) fn lacks_placements(&self) -> bool {
        self.map().is_some_and(|it| it.version < it.membership.version)
    }

    pub(crate) fn record(&self, node: NodeId) -> Option<&Record> {
        self.membership()?.nodes.get(&node)
    }

    /// The nodes that have a data folder, this one included.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        match self.membership() {
            Some(it) => it.present().map(|it| it.0).collect(),
            None => self.stored.founders.clone(),
        }
    }

    pub(crate) fn others(&self) -> Vec<NodeId> {
        self.nodes().into_iter().filter(|it| *it != self.me).collect()
    }

    /// What this node says about itself.
    pub(crate) fn description(&self) -> Description {
        let mark = self.stored.marks.last().copied().unwrap_or(self.incarnation.number());
        Description { address: self.address.clone(), zone: self.zone.clone(), mark }
    }

    /// The data folder is a copy. Draws a mark, unless the directory has not got the last one yet.
    pub(crate) fn mark_copy(&mut self, mark: u64) {
        if self.record(self.me).is_some_and(|it| it.description.mark == self.description().mark) {
            let marks = &mut self.stored.marks;
            marks.push(mark);
            marks.drain(..marks.len().saturating_sub(MARKS));
            self.is_stored = false;
        }
    }

    /// The marks that this data folder has had, the newest last. The first one is its incarnation.
    pub(crate) fn marks(&self) -> Vec<u64> {
        [self.incarnation.number()].into_iter().chain(self.stored.marks.iter().copied()).collect()
    }

    /// Whether another node knows a data folder of this one that has gone another way: a copy of it, or the original of this copy.
    /// Its membership has this version, and this mark for this node.
    pub(crate) fn has_forked(&self, version: u64, mark: u64) -> bool {
        let place = |mark| self.marks().iter().position(|it| *it == mark);
        let is_newer = self.membership().is_some_and(|it| it.version < version);
        place(mark).is_none()
            || is_newer
                && place(mark) < self.record(self.me).and_then(|it| place(it.description.mark))
    }

    /// Whether the data folder of another node is the original of a copy that the cluster has taken, or another copy of it.
    pub(crate) fn is_other_copy(&self, node: NodeId, marks: &[u64]) -> bool {
        let record = self
            .record(node)
            .filter(|it| it.incarnation.map(Incarnation::number) == marks.first().copied());
        record.is_some_and(|it| !marks.contains(&it.description.mark))
    }

    /// Takes a membership of this cluster, if it is newer. One that does not list this node ends it.
    pub(crate) fn adopt(&mut self, newer: &Membership) {
        if self.membership().is_some_and(|it| it.version >= newer.version) {
            return;
        }
        match newer.lists(self.me, self.incarnation) {
            None => return self.gone = Some(Self::gone_in(self.me, newer)),
            Some(own) if own.since > 0 => {
                (self.is_founder, self.stored.founders) = (false, Vec::new())
            }
            Some(_) => {}
        }
        match &mut self.stored.map {
            Some(map) => map.membership.clone_from(newer),
            None => self.stored.map = Some(Map::of(newer.clone())),
        }
        self.whereabouts.retain(|node, _| newer.nodes.contains_key(node));
        (self.is_stored, self.revision) = (false, self.revision + 1);
    }

    /// What has become of a node that a membership does not list.
    pub(crate) fn gone_in(node: NodeId, membership: &Membership) -> Gone {
        if membership.nodes.contains_key(&node) { Gone::Replaced } else { Gone::Left }
    }

    pub(crate) fn wish(&mut self, change: Change) {
        if self.wishes.len() < WISHES && !self.wishes.contains(&change) {
            self.wishes.push(change);
        }
    }

    /// Takes what a node has said about its address, at first or second hand.
    pub(crate) fn hear(&mut self, node: NodeId, said: Whereabouts) {
        if self.record(node).is_some() && self.whereabouts.get(&node).is_none_or(|it| it.0 < said.0)
        {
            let before = self.addresses(node);
            self.whereabouts.insert(node, said);
            self.revision += u64::from(self.addresses(node) != before);
        }
    }

    /// The nodes that have another address than the directory knows. Without a quorum it cannot learn of it, so nodes tell each other.
    pub(crate) fn moved(&self) -> impl Iterator<Item = (NodeId, &Whereabouts)> {
        let differs = |node, address| {
            self.record(node).is_some_and(|it| it.is_described && it.description.address != address)
        };
        self.whereabouts
            .iter()
            .map(|(node, it)| (*node, it))
            .filter(move |it| differs(it.0, it.1.1.as_str()))
    }

    /// Where another node may be, the likeliest first. Until a node has moved only the file counts, because that may name a proxy.
    pub(crate) fn addresses(&self, node: NodeId) -> Vec<String> {
        let listed = self.listed.iter().find(|it| it.node == node).map(|it| &it.address);
        let recorded = self.record(node).filter(|it| it.has_moved || listed.is_none());
        let said = self.moved().find(|it| it.0 == node).map(|it| &it.1.1);
        let mut all = Vec::new();
        for address in
            [said, recorded.map(|it| &it.description.address), listed].into_iter().flatten()
        {
            if !all.contains(address) {
                all.push(address.clone());
            }
        }
        all
    }

    /// The address of a node, for clients.
    pub(crate) fn address(&self, node: NodeId) -> String {
        match self.reached.get(&node) {
            _ if node == self.me => self.address.clone(),
            Some(address) => address.clone(),
            None => self.addresses(node).into_iter().next().unwrap_or_default(),
        }
    }
}
