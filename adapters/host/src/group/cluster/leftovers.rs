//! Changes that a node has taken without a quorum in a replica that it no longer has. No leader asks for them, so the node offers them
//! to the members until one has them all. Each of these messages may be lost.

use super::Io;
use super::alone::seen;
use super::driver::Driver;
use super::refounding::lacks_partner;
use super::wire::{Topic, encode_marked};
use crate::group::degraded::Missing;
use crate::service::Service;
use crate::sorted::SortedMap;
use crate::storage::asides::Key;
use crate::storage::shared_log::Task;
use quorate::crdt::Progress;
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::replica::Request;
use quorate::time::{Instant, Span};
use serde::{Deserialize, Serialize};

/// The pause between two offers.
const PAUSE: Span = Span::millis(200);

#[derive(Debug, Serialize, Deserialize)]
enum Message {
    Offer(Key),
    /// The leader answers with what its state asks for.
    Wanted(Key, Vec<u8>),
    Part(GroupId, Vec<u8>),
}

pub(super) struct Leftovers<S> {
    /// `None` for records without changes, which only have to be removed.
    copies: SortedMap<Key, Option<(S, Option<Progress>)>>,
    next_at: Instant,
    /// The last sequence number with which this node has submitted a part.
    sequence: u64,
}

impl<S> Default for Leftovers<S> {
    fn default() -> Self {
        Self { copies: SortedMap::new(), next_at: Instant::ORIGIN, sequence: 0 }
    }
}

impl<S> Leftovers<S> {
    pub(super) fn add(&mut self, key: Key, copy: Option<S>) {
        self.copies.insert(key, copy.map(|it| (it, None)));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.copies.is_empty()).then_some(self.next_at)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.copies.iter().filter(|it| it.1.is_some()).map(|it| it.0.0)
    }
}

impl<S: Service> Driver<S> {
    pub(super) fn offer_leftovers(&mut self, io: &mut impl Io) {
        if self.alone.leftovers.deadline().is_none_or(|at| at > self.now.mono) {
            return;
        }
        self.alone.leftovers.next_at = self.now.mono.after(PAUSE);
        for (key, has_changes) in
            Vec::from_iter(self.alone.leftovers.copies.iter().map(|it| (*it.0, it.1.is_some())))
        {
            // A group leaves the map only when it is removed, with all its data.
            if has_changes && self.placement(key.0).is_some() {
                self.nodes_of(key.0)
                    .into_iter()
                    .for_each(|to| self.send_leftover(to, Message::Offer(key), io));
            } else {
                self.drop_leftover(key, io);
            }
        }
    }

    pub(super) fn hear_leftover(&mut self, from: NodeId, bytes: &[u8], io: &mut impl Io) {
        if let Ok(message) = postcard::from_bytes(bytes) {
            self.take_leftover(from, message, io);
        }
    }

    fn take_leftover(&mut self, from: NodeId, message: Message, io: &mut impl Io) -> Option<()> {
        let merges = self.alone.merges.as_ref().filter(|_| !self.view.lacks_placements())?;
        match message {
            Message::Offer(key) => {
                self.node.group(key.0).filter(|it| !lacks_partner(it.raft(), &self.view))?;
                let state = seen(&self.node, key.0).filter(|it| it.present.leads)?.present.state;
                self.send_leftover(from, Message::Wanted(key, merges.wanted(state)), io);
            }
            Message::Wanted(key, wanted) => {
                let (copy, progress) = self.alone.leftovers.copies.get_mut(&key)?.as_mut()?;
                match merges.missing(copy, &wanted, progress)? {
                    Missing::Part(part) => self.send_leftover(from, Message::Part(key.0, part), io),
                    Missing::Nothing => self.drop_leftover(key, io),
                    Missing::Retired(values, document) => {
                        io.disk(Task::Keep(key.0, values, document));
                        self.drop_leftover(key, io);
                    }
                }
            }
            Message::Part(group, part) => {
                let command = seen(&self.node, group).and_then(|_| merges.merge(&part))?;
                self.alone.leftovers.sequence += 1;
                // Sessions with the highest numbers belong to critical commands.
                let (client, sequence) =
                    (ClientId::new(self.settings.seed >> 2), self.alone.leftovers.sequence);
                self.submit_to_service(
                    group,
                    vec![Request::Open { client }, Request::Command { client, sequence, command }],
                    io,
                );
            }
        }
        Some(())
    }

    fn drop_leftover(&mut self, key: Key, io: &mut impl Io) {
        self.alone.leftovers.copies.remove(&key);
        self.store_aside(key, (true, 0), Vec::new(), io);
    }

    fn send_leftover(&mut self, to: NodeId, message: Message, io: &mut impl Io) {
        match self.frames.get_mut(&to) {
            Some(frames) => frames.push(&encode_marked(Topic::Leftover, &message)),
            // The replica has returned to this node.
            None if to == self.view.me => drop(self.take_leftover(to, message, io)),
            None => {}
        }
    }
}
