//! What the replicas of a node share: its log, its frames for other nodes, and the lines for its operator.

use super::member::Encoded;
use super::round_trips::RoundTrips;
use crate::config::hybrid::Config;
use crate::group::hybrid::served::Action;
use crate::group::hybrid_cluster::directory::DIRECTORY;
use crate::group::hybrid_cluster::wire::{self, Carried, Item};
use crate::observer::ClusterObserver;
use crate::server::Io;
use crate::server::dialer::LinkId;
use crate::server::io::{Bytes, Lane};
use crate::signing::{Draft, Reply};
use crate::sorted::SortedMap;
use crate::start::hybrid_cluster::Own;
use crate::storage::hybrid_replica::Journal;
use crate::wire::frame::{self, Kind};
use quorate::__private::pace::Window;
use quorate::id::{GroupId, Members, Slot};
use quorate::pbft::Scope;
use quorate::time::Span;
use std::sync::Arc;

/// A frame takes no further item once it has so many bytes.
const FRAME: usize = 256 << 10;
/// How much bulk data a node is sent in one turn, beside one further item.
const BULK: usize = 4 << 20;
/// While so many records wait for the disk, the messages of Raft count as lost.
const RECORDS: u64 = 65_536;

/// Replaces the bytes of each packet that a member with this configuration sends by any number of others: makes a lying node for
/// demonstrations and tests.
pub type Liar = Box<dyn FnMut(&Config, Members, &[u8]) -> Vec<(Members, Vec<u8>)> + Send>;

/// A draft with its group and its generation.
pub(super) type Drafted = ((GroupId, u32), Box<(Scope, Draft)>);

pub(super) struct Outlet {
    pub(super) own: Own,
    pub(super) journal: Journal,
    pub(super) replies: Vec<(GroupId, Arc<Reply>)>,
    /// What waits for its signature.
    pub(super) drafts: Vec<Drafted>,
    pub(super) liar: Option<Liar>,
    /// Room for what one member wants in its turn.
    pub(super) wants: Vec<Action<Encoded>>,
    /// The frames of this turn for each node, with bulk data apart. The last one is open.
    frames: SortedMap<(Slot, bool), Vec<Vec<u8>>>,
    /// The nodes that are proved to lie.
    pub(super) accused: Members,
    pub(super) observer: ClusterObserver,
    pub(super) round_trips: RoundTrips,
}

impl Outlet {
    pub(super) fn new(own: Own, liar: Option<Liar>, election_timeout: Span) -> Self {
        let (journal, replies, frames) = Default::default();
        Self {
            own,
            journal,
            replies,
            drafts: Vec::new(),
            liar,
            wants: Vec::new(),
            frames,
            accused: Members::NONE,
            observer: ClusterObserver::default(),
            round_trips: RoundTrips::new(election_timeout),
        }
    }

    /// Whether the disk keeps up.
    pub(super) const fn has_room(&self) -> bool {
        self.journal.issued - self.journal.durable < RECORDS
    }

    fn bulk_for(&self, node: Slot) -> usize {
        self.frames.get(&(node, true)).map_or(0, |it| it.iter().map(Vec::len).sum())
    }

    /// Whether bulk data would reach a node. If not, a node that asks without end and reads nothing costs little.
    pub(super) fn may_send_bulk(&self, io: &Io, node: Slot) -> bool {
        !io.links.is_full(LinkId::Member(node)) && self.bulk_for(node) < BULK
    }

    pub(super) fn send(
        &mut self,
        nodes: Members,
        (group, carried, bytes): Item<'_>,
        is_bulk: bool,
    ) {
        self.send_parts(nodes, group, carried, &[bytes], is_bulk);
    }

    /// Sends an item whose bytes are those of all parts.
    pub(super) fn send_parts(
        &mut self,
        nodes: Members,
        group: GroupId,
        carried: Carried,
        parts: &[&[u8]],
        is_bulk: bool,
    ) {
        let length: usize = parts.iter().map(|it| it.len()).sum();
        for node in nodes.iter() {
            if is_bulk && self.bulk_for(node) >= BULK {
                continue;
            }
            let frames = self.frames.entry((node, is_bulk)).or_default();
            // A frame is read only when it is whole. Several pieces of a window in one frame would leave the link idle for a round trip.
            let is_piece = length >= Window::SHORT as usize;
            if is_piece || frames.last().is_none_or(|it| it.len() + length > FRAME) {
                frames.push(begun(length));
            }
            frames.last_mut().into_iter().for_each(|it| wire::push(it, group, carried, parts));
        }
    }

    /// Sends the frames of this turn. Each of the `pinged` nodes gets one, even without items. Returns the nodes that have got one.
    pub(super) fn flush(&mut self, io: &mut Io, pinged: Members) -> Members {
        for node in pinged.iter() {
            self.frames.entry((node, false)).or_insert_with(|| vec![begun(0)]);
        }
        let reached = self.frames.keys().filter(|it| !it.1).map(|it| it.0).collect();
        for ((node, is_bulk), frames) in std::mem::take(&mut self.frames) {
            for mut it in frames {
                // A packet that is too large for a frame is not sent: no node could read it.
                if frame::finish(Kind::Member, DIRECTORY, &mut it).is_ok() {
                    io.send(
                        LinkId::Member(node),
                        Bytes::Own(it),
                        if is_bulk { Lane::Bulk } else { Lane::Message },
                    );
                }
            }
        }
        io.disks.shared.add(&mut self.journal.tasks);
        reached
    }

    /// Returns whether it is new that this node lies.
    pub(super) const fn accuse(&mut self, node: Slot) -> bool {
        let is_new = !self.accused.contains(node);
        self.accused = self.accused.with(node);
        is_new
    }
}

/// A frame with room for an item of this length.
fn begun(length: usize) -> Vec<u8> {
    let mut it = Vec::with_capacity(frame::USUAL + length);
    frame::begin(&mut it);
    it
}
