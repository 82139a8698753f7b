//! Takes the events of a turn, and passes messages of other nodes to their groups.

use super::{Driver, Event};
use crate::group::cluster::Io;
use crate::group::cluster::known::Life;
use crate::group::cluster::queues::Arrived;
use crate::group::cluster::refounding::protocol::Said;
use crate::group::cluster::wire::{Item, NODES, Topic};
use crate::group::raft::driver::BESIDE;
use crate::service::Service;
use crate::storage::store::Done;
use crate::wire::protocol::MemberMessage;
use quorate::id::{GroupId, Incarnation, NodeId, Slot};
use quorate::node::Input;
use quorate::raft::Message;
use quorate::replica;

impl<S: Service> Driver<S> {
    pub(super) fn take(&mut self, event: Event<S>, io: &mut impl Io) {
        match event {
            // A node that was replaced may still run.
            Event::Node(from, life, _) if !self.is_present(from, life.start()) => {}
            Event::Node(from, life, batch) => {
                let incarnation = life.start();
                self.hear_start(from, incarnation);
                if self.view.lacks_placements() {
                    self.hear_version(from, self.view.version() + 1);
                }
                for item in batch {
                    match item {
                        Item::Detector(message) => {
                            self.step(Input::Detector { from, message }, io);
                        }
                        Item::Group(NODES, message) => match Topic::of(&message.chunk) {
                            Some((Topic::Alone, it)) => _ = self.hear_alone(from, it),
                            Some((Topic::Clock, it)) => {
                                if self.clocks.hear(self.now, from, it) {
                                    self.has_returned(from);
                                }
                            }
                            Some((Topic::Database, it)) => _ = self.hear_database(from, it),
                            Some((Topic::Ends, it)) => self.hear_ends((from, incarnation), it),
                            Some((Topic::Map, it)) => self.hear_map(from, it, io),
                            Some((Topic::Leftover, it)) => self.hear_leftover(from, it, io),
                            Some((Topic::Gossip, it)) => self.hear_gossip(from, it),
                            Some((Topic::Version, it)) => _ = self.hear_about_version(from, it),
                            Some((Topic::Trail, it)) => _ = self.hear_trail(from, it, io),
                            None => self.hear_rules(from, &message.chunk),
                        },
                        Item::Group(group, message) => {
                            self.queue_message(
                                group,
                                Arrived { from, incarnation, epoch: 0, message },
                                io,
                            );
                        }
                        Item::InEpoch(group, epoch, message) => {
                            self.queue_message(
                                group,
                                Arrived { from, incarnation, epoch, message },
                                io,
                            );
                        }
                        Item::Last(_) => {}
                    }
                }
            }
            Event::Request(connection, group, it) => self.request(group, connection, it, io),
            Event::Disk(done, last) => {
                (self.liveness.writes_since, self.exchange.has_written) = (None, true);
                if !done.is_empty() {
                    self.last = last;
                }
                for (group, done) in done {
                    let input = match done {
                        Done::Persisted(receipt) => replica::Input::Persisted(receipt),
                        Done::Stored(snapshot) => {
                            if let Some(it) = self.groups.get_mut(&group) {
                                it.storing = it.storing.saturating_sub(1);
                            }
                            replica::Input::Stored(snapshot)
                        }
                    };
                    self.step(Input::Group { group, input }, io);
                    self.rewrite(group, io);
                }
            }
            Event::Stale(groups) => {
                for group in groups {
                    if let Some(it) = self.groups.get_mut(&group) {
                        it.is_stale = true;
                    }
                    self.rewrite(group, io);
                }
            }
            Event::Refound(connection, it) => Said::send(self.refound(it.0, io), connection, io),
            Event::HandOver => self.hand_over(io),
            Event::Asides(count) => self.stored_asides(count),
        }
    }

    /// Whether a node still has the slot that is in its [incarnation](Life::start).
    pub(crate) fn is_present(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let has = |slot: Slot| Life::slot_in(incarnation) == u64::from(slot.number());
        match self.view.membership() {
            Some(it) => {
                it.nodes.get(&node).is_some_and(|it| it.incarnation.is_some() && has(it.slot))
            }
            None => self.settings.slots().any(|(slot, it)| it == node && has(slot)),
        }
    }

    /// As [`Unread::drops`](crate::group::raft_member::Unread::drops).
    fn cannot_read(&mut self, group: GroupId, it: &Arrived<S>, io: &mut impl Io) -> bool {
        let (all, mut line) = (&mut self.applications.unread, None);
        if !it.message.is_unreadable() && !all.contains_key(&group) {
            return false;
        }
        let drops = self.node.group(group).is_none_or(|replica| {
            all.entry(group).or_default().drops(
                self.now.mono,
                (it.from.number(), &it.message),
                replica.raft(),
                |it| line = Some(it),
            )
        });
        self.log_about(group, line, io);
        drops
    }

    /// `is_current` if the message has the [epoch](super::Group::epoch) of its group. Then the slots of the replica tell who is a member.
    pub(in crate::group::cluster) fn receive(
        &mut self,
        group: GroupId,
        arrived: &Arrived<S>,
        is_current: bool,
        io: &mut impl Io,
    ) {
        let &Arrived {
            from,
            incarnation,
            epoch,
            message: MemberMessage { header, ref entries, ref chunk },
        } = arrived;
        if (!is_current && !self.admits(group, from, epoch))
            || (S::IS_APPLICATION.0 && self.cannot_read(group, arrived, io))
        {
            return self.step(sign_of_life(from, incarnation), io);
        }
        if matches!(header.message, Message::Campaign { .. }) {
            self.groups.entry(group).and_modify(|it| it.was_asked = true);
        }
        if !self.is_too_early(group, &header.message) {
            self.step(Input::Message { from, incarnation, group, header, entries, chunk }, io);
        }
        if self.has_lost_entries((from, incarnation), group, &header.message) {
            self.step(Input::Group { group, input: replica::Input::StepDown }, io);
        }
    }
}

/// An input that only the failure detector takes into account, because no group has its number.
pub(super) fn sign_of_life<'a, C>(from: NodeId, incarnation: Incarnation) -> Input<'a, C> {
    Input::Message { from, incarnation, group: NODES, header: BESIDE, entries: &[], chunk: &[] }
}
