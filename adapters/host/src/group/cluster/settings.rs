//! What the groups of a node have in common, and how one of them is opened.

use super::directory::{DIRECTORY, Directory};
use super::map::membership::Membership;
use super::map::placement::Placement;
use super::state::{CommandOf, State};
use super::{anew, owners, slots};
use crate::service::{Service, rules};
use crate::storage::files::image_of;
use crate::storage::shared_log::Image;
use crate::storage::store::OpenError;
use crate::wire::protocol::LogWrite;
use quorate::id::{GroupId, Index, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::membership::roster;
use quorate::node::Node;
use quorate::raft::{Message, Snapshot, Write};
use quorate::replica::{self, Header, Replica};
use quorate::rng::Rng;
use quorate::time::Span;
use quorate::{StateMachine, hlc, raft};
use std::fmt;

/// The limits of each group. They are lower than those of a single group, because the memory of a node is divided among
/// its groups. A group makes a snapshot when its log has half of the entries. From rules 8 on, a state of more than 16 KiB has
/// [a longer log](quorate::replica::Replica#the-length-of-the-log).
pub const LIMITS: Limits = Limits {
    runs: 64,
    configurations: 8,
    entries: 2_048,
    batch: 256,
    window: 1_024,
    sessions: 1_024,
    ..quorate::limits::SERVER
};

/// Lets the log of a cluster's group grow with its state. A limit below [`LIMITS`] is the choice of a platform, and stays.
pub(crate) fn with_growing_log<S: StateMachine>(replica: Replica<S>) -> Replica<S> {
    if replica.raft().config().limits.entries < LIMITS.entries {
        return replica;
    }
    quorate::__private::with_growing_log(replica)
}

/// What the groups of a node have in common.
pub struct Settings<S> {
    pub(crate) me: NodeId,
    /// The founders, by rising number. They and their slots count only until the node has a map.
    pub(crate) nodes: Vec<NodeId>,
    /// The nodes that were replaced, in order.
    pub(crate) replaced: Vec<NodeId>,
    /// The nodes by their slots.
    pub(crate) slots: Vec<Option<NodeId>>,
    pub(crate) election_timeout: Span,
    /// For the first map.
    pub(crate) replication_factor: Option<u8>,
    pub(crate) evict_after: Option<Span>,
    pub(crate) limits: Limits,
    /// The lines about the keys of the file that have no effect.
    pub(crate) unused: Vec<String>,
    pub(crate) boot: u64,
    /// Whether the host runs [jobs](super::jobs).
    pub(crate) has_jobs: bool,
    /// From which each group draws its election timeouts, together with its number.
    pub(crate) seed: u64,
    pub(crate) state: Box<dyn Fn() -> S + Send>,
}

impl<S> fmt::Debug for Settings<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").field("me", &self.me).finish_non_exhaustive()
    }
}

impl<S: Service> Settings<S> {
    /// The nodes by their slots.
    pub(crate) fn slots(&self) -> impl Iterator<Item = (Slot, NodeId)> + Clone {
        (0..).map(Slot::new).zip(&self.slots).filter_map(|(slot, node)| Some((slot, (*node)?)))
    }

    /// The node that has or had each slot.
    pub(super) fn owners(&self) -> Vec<NodeId> {
        owners(&self.nodes, &self.replaced)
    }

    /// The slots that the nodes had after these replacements.
    pub(super) fn members_after(&self, replaced: &[NodeId]) -> Members {
        let slots = (0..).map(Slot::new).zip(slots(&self.nodes, replaced));
        slots.filter_map(|(slot, node)| node.map(|_| slot)).collect()
    }

    /// The first record of a group's log: these writes, and then its founders unless they are those of the first start. A group needs
    /// its founders when it is recovered, and the directory is not applied yet then.
    pub(super) fn first_record(&self, mut writes: Vec<u8>, founders: Members) -> Vec<u8> {
        if founders != Members::first(self.nodes.len()) {
            writes.extend(founders.bits().to_le_bytes());
        }
        writes
    }

    /// The slots for [`Node::open`] and [`Node::assign_slots`].
    pub(crate) fn assignment(&self) -> &[Option<NodeId>] {
        &self.slots
    }

    /// Takes into account that nodes were replaced.
    pub(crate) fn replace(&mut self, replaced: &[NodeId]) {
        self.slots = slots(&self.nodes, replaced);
        self.replaced = replaced.to_vec();
    }

    /// Opens a group that all nodes have: one that begins, or one from the log.
    pub(crate) fn open(
        &self,
        node: &mut Node<State<S>>,
        group: GroupId,
        image: Image,
    ) -> Result<(), OpenError> {
        let me = self.slots().find(|it| it.1 == self.me).map_or(Slot::new(u8::MAX), |it| it.0);
        let replica =
            self.recover(group, image, |founders| (me, founders, Index::ZERO, self.boot))?;
        node.open(group, replica, self.assignment())
            .map_err(|refused| OpenError::Groups(refused.to_string()))
    }

    /// Opens a group with the members that the map has, if this node is among them.
    pub(crate) fn open_placed(
        &self,
        node: &mut Node<State<S>>,
        (group, placement, nodes): (GroupId, &Placement, &Membership),
        mut image: Image,
    ) -> Result<(), OpenError> {
        let Some(own) = placement.on(self.me, nodes) else { return Ok(()) };
        if own.since > Index::ZERO && placement.founders.contains(own.slot) && group != DIRECTORY {
            anew::found(&mut image, (self.state)(), own.since, placement.founders)
                .map_err(|it| OpenError::Groups(it.to_string()))?;
        }
        // The disk may still confirm the writes of an earlier replica of the group.
        let boot = self.boot.wrapping_add(own.epoch << 24);
        let replica =
            self.recover(group, image, |_| (own.slot, placement.founders, own.since, boot))?;
        node.open(group, replica, &placement.slots(nodes))
            .map_err(|refused| OpenError::Groups(refused.to_string()))
    }

    /// A second replica with the same log, which must take no step.
    pub(super) fn twin(
        &self,
        group: GroupId,
        of: &Replica<State<S>>,
    ) -> Result<Replica<State<S>>, OpenError> {
        let image =
            Image { snapshot: snapshot_of(of), records: vec![image_of(of)], ..Image::default() };
        let it = of.raft().config();
        self.recover(group, image, |_| (it.me, it.voters, it.since, it.boot))
    }

    /// `member` takes the founders that the log names. It returns the slot, the founders, `since` and `boot` for Raft.
    fn recover(
        &self,
        group: GroupId,
        image: Image,
        member: impl FnOnce(Members) -> (Slot, Members, Index, u64),
    ) -> Result<Replica<State<S>>, OpenError> {
        let Image { snapshot, records, applied } = image;
        let mut records = records.iter().map(|record| {
            let read = postcard::take_from_bytes::<Vec<LogWrite<CommandOf<S>>>>(record);
            read.map_err(|_| OpenError::Record)
        });
        let (first, rest) = records.next().transpose()?.unwrap_or_default();
        let voters = match rest {
            [] => Members::first(self.nodes.len()),
            bits => Members::from_bits(u32::from_le_bytes(
                bits.try_into().map_err(|_| OpenError::Record)?,
            )),
        };
        let (me, voters, since, boot) = member(voters);
        let config = replica::Config {
            raft: raft::Config {
                me,
                voters,
                since,
                boot,
                seed: Rng::new(self.seed ^ group.number()).draw(),
                election_timeout: self.election_timeout,
                // A group that gets a command every 100 ms would otherwise send as many heartbeats as appends.
                heartbeat: self.heartbeat(),
                clock_drift: None,
                promotion_lag: Some(self.limits.batch as u32),
                rests: true,
                limits: self.limits,
            },
            clock: hlc::Config::default(),
            roster: roster::Config::default(),
        };
        let state = match group {
            DIRECTORY => State::Directory(Directory::default()),
            _ => State::Service(rules::at_first((self.state)())),
        };
        let snapshot = snapshot.as_ref().map(|(snapshot, bytes)| (*snapshot, &bytes[..]));
        let replica = Replica::recover(config, state, snapshot).map_err(OpenError::Recover)?;
        let mut replica = with_growing_log(replica);
        for writes in std::iter::once(Ok(first)).chain(records.map(|it| it.map(|it| it.0))) {
            for (write, entries) in writes? {
                replica.replay(&write, &entries).map_err(OpenError::Recover)?;
            }
        }
        replica.recall_commit(applied);
        let freezes = self.has_jobs
            && !S::IS_DETACHED
            && replica.state().service().is_some_and(|it| it.frozen().is_some());
        Ok(if freezes { replica.freezing() } else { replica }.with_reserve())
    }

    /// The interval between the heartbeats of a leader.
    pub(super) const fn heartbeat(&self) -> Span {
        self.election_timeout.divided(3)
    }
}

/// The snapshot at the log start of a replica, with its bytes.
pub(super) fn snapshot_of<S: Service>(replica: &Replica<State<S>>) -> Option<(Snapshot, Vec<u8>)> {
    let Write::Rebase { base, .. } = replica.image().next()? else { return None };
    let (Snapshot { boundary, size, digest }, term) = (base.snapshot, replica.raft().term());
    // The replica gives them out as the content of a message.
    let message =
        Message::Chunk { term, boundary, digest, size, offset: 0, length: size, round: 0 };
    Some((base.snapshot, replica.chunk_of(&Header { message, early: false, bare: false }).to_vec()))
}
