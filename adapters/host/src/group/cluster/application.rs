//! What a node of a cluster does only for an application: it agrees on the version, and [compares](crate::group::comparison) the replicas.
//!
//! All nodes must agree on a version, because a replica can move to any of them. A group that has the version proves that they have.

use super::Io;
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::wire::{Topic, encode_beside};
use crate::group::agreement::{self, Agreement};
use crate::group::comparison::{Comparison, PAUSE};
use crate::group::raft_member::Unread;
use crate::group::{Stopped, earlier};
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::service::rules::{Edition, Policy};
use crate::service::sealed::SEALED;
use crate::service::vitals::Vitals;
use crate::sorted::SortedMap;
use quorate::id::{GroupId, NodeId, Slot};
use quorate::node::Input;
use quorate::replica;
use quorate::rules::RulesNumber;
use quorate::time::Instant;
use std::collections::VecDeque;

/// What a node keeps for that.
pub(super) struct Applications {
    pub(super) agreement: Agreement,
    /// The highest version to which all nodes are known to have agreed.
    pub(super) version: u32,
    /// The groups that have changed, each with the time at which it sends its trail.
    changed: VecDeque<(Instant, GroupId)>,
    pub(super) comparisons: SortedMap<GroupId, Comparison>,
    pub(super) unread: SortedMap<GroupId, Unread>,
}

impl Applications {
    pub(super) fn new(me: Slot, policy: Policy, version: u32) -> Self {
        let agreement = Agreement::new(me, policy).up_to(RulesNumber::FIRST).of_version(version);
        let (changed, comparisons, unread) = Default::default();
        Self { agreement, version: 1, changed, comparisons, unread }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        earlier(self.agreement.deadline(), self.changed.front().map(|it| it.0))
    }

    /// Whether a group is about to rise above this version.
    pub(super) fn expects_more_than(&self, version: u32) -> bool {
        self.version > version || self.agreement.expects_more_than(version)
    }
}

const fn edition(version: u32) -> Edition {
    Edition::new(RulesNumber::FIRST, version)
}

impl<S: Service> Driver<S> {
    pub(super) fn vitals(&self, group: GroupId) -> Option<&Vitals> {
        if S::IS_DETACHED {
            self.databases.vitals(group)
        } else {
            self.node.group(group)?.state().service()?.vitals(SEALED)
        }
    }

    /// Logs a line about one group.
    pub(super) fn log_about(&mut self, group: GroupId, line: Option<Line>, io: &mut impl Io) {
        let line = line.and_then(|it| self.observer.line(self.now.mono, group, it));
        line.into_iter().for_each(|it| io.log(&it.by(self.me())));
    }

    /// A group has applied entries for the first time since it has sent its trail.
    pub(super) fn note_change(&mut self, group: GroupId) {
        self.applications.changed.push_back((self.now.mono.after(PAUSE), group));
    }

    /// Stops a replica whose application has just panicked, unless it has stopped by itself.
    pub(super) fn stop_after_panic(&mut self, group: GroupId, io: &mut impl Io) {
        let Some(why) = self.vitals(group).and_then(|it| it.panic.as_ref()) else { return };
        io.log(&Line::new(Level::Error, Stopped::by_panic(group, why).0).by(self.me()));
        if S::IS_DETACHED {
            self.step(Input::Group { group, input: replica::Input::PersistFailed }, io);
        }
    }

    /// Takes the steps that are due.
    pub(super) fn follow_applications(&mut self) {
        while let Some(&(_, group)) =
            self.applications.changed.front().filter(|it| it.0 <= self.now.mono)
        {
            self.applications.changed.pop_front();
            self.send_trail(group);
        }
        let present = edition(self.applications.version);
        if self.applications.agreement.is_settled(present) {
            return;
        }
        let nodes = self.nodes_with(present);
        for message in
            self.applications.agreement.settle(self.now.mono, nodes, &|_| None).messages.iter()
        {
            self.send_about(|_| true, Topic::Version, &agreement::encode(*message));
        }
        // Without a group to raise, nothing would keep the nodes from returning to the earlier program.
        if let Some(raise) = self.applications.agreement.take_raise(1)
            && self.node.groups().any(|it| it != DIRECTORY && self.takes_commands(it))
        {
            self.learn_version(raise.to.version);
        }
    }

    fn learn_version(&mut self, version: u32) {
        if version > self.applications.version {
            self.applications.version = version;
            self.groups.keys().for_each(|it| self.raising.leads(*it));
        }
    }

    fn send_about(&mut self, is_receiver: impl Fn(&NodeId) -> bool, topic: Topic, bytes: &[u8]) {
        let item = encode_beside([topic.mark(), bytes].concat());
        self.frames.iter_mut().filter(|it| is_receiver(it.0)).for_each(|it| it.1.push(&item));
    }

    pub(super) fn hear_about_version(&mut self, from: NodeId, bytes: &[u8]) -> Option<()> {
        let (slot, message) = (self.agrees_as(from)?, agreement::decode(bytes)?);
        let answer =
            self.applications.agreement.hear(self.now.mono, slot, message, &|_, _| true)?;
        self.send_about(|it| *it == from, Topic::Version, &agreement::encode(answer));
        Some(())
    }

    fn send_trail(&mut self, group: GroupId) -> Option<()> {
        self.groups.get_mut(&group)?.has_changed = false;
        let (vitals, nodes) = (self.vitals(group)?.clone(), self.nodes_of(group));
        self.learn_version(vitals.version);
        let (state, numbers) = (
            self.node.group(group)?.state().service()?,
            Vec::from_iter(nodes.iter().map(|it| it.number())),
        );
        let bytes = self.applications.comparisons.entry(group).or_default().tell(
            &vitals,
            &|it| state.state_hash(it, SEALED),
            &numbers,
        )?;
        self.send_about(
            |it| nodes.contains(it),
            Topic::Trail,
            &[&group.number().to_le_bytes()[..], &bytes].concat(),
        );
        Some(())
    }

    pub(super) fn hear_trail(
        &mut self,
        from: NodeId,
        bytes: &[u8],
        io: &mut impl Io,
    ) -> Option<()> {
        let (group, bytes) = bytes.split_first_chunk()?;
        let group = GroupId::new(u64::from_le_bytes(*group));
        let (vitals, state) =
            (self.vitals(group)?.clone(), self.node.group(group)?.state().service()?);
        let comparison = self.applications.comparisons.entry(group).or_default();
        let line = comparison.hear(
            self.now.mono,
            ("node", from.number()),
            bytes,
            (&vitals, &|it| state.state_hash(it, SEALED)),
        );
        self.log_about(group, line, io);
        Some(())
    }

    /// The figures about the version of a group. The directory shows that of the cluster.
    pub(super) fn version_figures(
        &self,
        group: GroupId,
        name: &dyn Fn(Slot) -> u64,
    ) -> Vec<(String, u64)> {
        let version = self.vitals(group).map_or(self.applications.version, |it| it.version);
        agreement::version_figures(self.applications.agreement.standing(edition(version)), name)
    }
}
