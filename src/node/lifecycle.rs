//! Opening and closing groups, changing their nodes, and looking them up.

use super::groups::{Groups, Hosted};
use super::peers::Peers;
use super::suspicion::Sweep;
use super::timeout::SharedTimeout;
use super::timers::Timers;
use super::{Config, Node};
use crate::id::{GroupId, NodeId, Slot};
use crate::limits::Limit;
use crate::machine::{Machine, Refused};
use crate::membership::detector::{self, Detector};
use crate::replica::Replica;
use crate::state_machine::StateMachine;
use crate::time::Instant;

impl<S: StateMachine> Node<S> {
    /// Creates a node without groups.
    ///
    /// # Errors
    /// [`detector::ConfigError`] if the detector's configuration is invalid.
    pub fn new(config: Config) -> Result<Self, detector::ConfigError> {
        Ok(Self {
            detector: Detector::new(config.detector)?,
            peers: Peers::new(config.detector.me, config.detector.peers),
            config,
            now: Instant::ORIGIN,
            groups: Groups::new(),
            timers: Timers::new(),
            sweep: Sweep { next: 0, left: 0, at: Instant::ORIGIN },
            max_replica_outputs: 0,
            defers_commits: None,
            election_timeout: SharedTimeout::NONE,
        })
    }

    /// Sets for all groups whether their leaders [defer commits](Replica::deferring_commits). A host
    /// can turn that on while it is busy: a command then needs half as many messages.
    pub const fn defer_commits(&mut self, defers: bool) {
        self.defers_commits = Some(defers);
    }

    /// Opens a group. `nodes` lists by slot the nodes that have the slots, including this one.
    ///
    /// # Errors
    /// - [`Refused::Meaningless`] if the group is open already, a node has two slots, or this node
    ///   does not have the replica's slot.
    /// - [`Refused::Full`] with [`Limit::Groups`] or [`Limit::Peers`] if a limit is reached.
    ///
    /// After an error the replica is lost, and the host must restore it from disk.
    pub fn open(
        &mut self,
        group: GroupId,
        replica: Replica<S>,
        nodes: &[Option<NodeId>],
    ) -> Result<(), Refused> {
        if self.groups.place(group).is_some() {
            return Err(Refused::Meaningless);
        }
        if self.groups.is_full() {
            return Err(Limit::Groups.into());
        }
        let mut peers = self.peers.clone();
        let slots = peers.assign(replica.raft().config().me, nodes)?;
        self.peers = peers;
        self.max_replica_outputs = self.max_replica_outputs.max(replica.max_outputs());
        if let Some(place) = self.groups.add(Hosted { id: group, replica, nodes: slots }) {
            self.schedule(place);
        }
        Ok(())
    }

    /// Closes a group and returns its replica.
    ///
    /// # Errors
    /// [`Refused::Meaningless`] if the group is not open.
    pub fn close(&mut self, group: GroupId) -> Result<Replica<S>, Refused> {
        let place = self.groups.place(group).ok_or(Refused::Meaningless)?;
        let (gone, last) = self.groups.remove(place).ok_or(Refused::Meaningless)?;
        self.timers.remove_place(place, last);
        self.peers.release(&gone.nodes);
        // Start a running sweep over again: the group that took the free place may have moved to
        // where the sweep has already been.
        self.sweep.left = if self.sweep.left > 0 { self.groups.len() } else { 0 };
        Ok(gone.replica)
    }

    /// Assigns the slots of a group to other nodes.
    ///
    /// # Errors
    /// The same as [`open`](Self::open), except that nothing has changed.
    pub fn assign_slots(
        &mut self,
        group: GroupId,
        nodes: &[Option<NodeId>],
    ) -> Result<(), Refused> {
        let place = self.groups.place(group).ok_or(Refused::Meaningless)?;
        let hosted = self.groups.get_mut(place).ok_or(Refused::Meaningless)?;
        let mut peers = self.peers.clone();
        peers.release(&hosted.nodes);
        hosted.nodes = peers.assign(hosted.replica.raft().config().me, nodes)?;
        self.peers = peers;
        self.schedule(place);
        Ok(())
    }

    /// The former name of [`assign_slots`](Self::assign_slots).
    ///
    /// # Errors
    /// As [`assign_slots`](Self::assign_slots).
    #[deprecated(note = "renamed to `assign_slots`")]
    pub fn seat(&mut self, group: GroupId, nodes: &[Option<NodeId>]) -> Result<(), Refused> {
        self.assign_slots(group, nodes)
    }

    /// The replica of a group.
    #[must_use]
    pub fn group(&self, group: GroupId) -> Option<&Replica<S>> {
        self.groups.get(self.groups.place(group)?).map(|hosted| &hosted.replica)
    }

    /// The groups that are open, in order.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.groups.ids()
    }

    /// The node that has a slot of a group.
    #[must_use]
    pub fn node_in(&self, group: GroupId, slot: Slot) -> Option<NodeId> {
        let hosted = self.groups.get(self.groups.place(group)?)?;
        self.peers.node_in(&hosted.nodes, slot)
    }

    /// The failure detector, shared by all groups.
    #[must_use]
    pub const fn detector(&self) -> &Detector {
        &self.detector
    }
}
