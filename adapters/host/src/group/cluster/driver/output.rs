//! Steps the node, and performs its outputs.

use super::Driver;
use super::input::sign_of_life;
use crate::group::cluster::Io;
use crate::group::cluster::clients::reply;
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::spreading::STEADY;
use crate::group::cluster::state::CommandOf;
use crate::group::cluster::wire::{Item, encode_item, encode_message};
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::storage::files::record_of;
use crate::storage::shared_log::Task;
use crate::storage::store;
use crate::wire::protocol::{Outgoing, ReplyBody, parts_of};
use quorate::id::GroupId;
use quorate::membership::detector::{self, Verdict};
use quorate::node::{Input, Output};
use quorate::raft::Write;
use quorate::{Machine as _, replica};

impl<S: Service> Driver<S> {
    /// Steps the node, and performs the outputs. If it refuses a request, replies to its client.
    pub(in crate::group::cluster) fn step(
        &mut self,
        input: Input<'_, CommandOf<S>>,
        io: &mut impl Io,
    ) {
        let group = match &input {
            Input::Group { group, .. } => Some(*group),
            _ => None,
        };
        let stepping = match &input {
            Input::Group { group, .. } | Input::Message { group, .. } => Some(*group),
            Input::Tick => self.node.next_group(),
            Input::Detector { .. } => None,
        };
        let input =
            if S::IS_DETACHED { self.databases.admit(&self.node, input) } else { Ok(input) };
        let stepped = input.and_then(|it| self.node.step(self.now, it, &mut self.outbox.collect()));
        match stepping {
            Some(group) if S::IS_DETACHED => self.databases.stir(group),
            Some(group) => self.follow_size(group, io),
            None => {}
        }
        let mut outputs = std::mem::take(&mut self.outbox.outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Group { group, output }
                    if self.databases.holds(self.now.mono, group, output) => {}
                Output::Group { group, output } => self.perform(group, output, io),
                Output::Detector(output) => self.detected(output, io),
            }
        }
        self.outbox.outputs = outputs;
        if let (Err(refused), Some(group)) = (stepped, group)
            && let Some(it) = self.groups.get_mut(&group)
        {
            let (submitted, read) = it.clients.refused();
            for from in submitted {
                reply::<S>(group, from, self.refusal(group, refused), io);
            }
            if let Some(read) = read {
                let body = self.refusal(group, refused);
                self.end_read(group, read, || body, io);
            }
        }
    }

    pub(in crate::group::cluster) fn perform(
        &mut self,
        group: GroupId,
        output: replica::Output,
        io: &mut impl Io,
    ) {
        if matches!(&output, replica::Output::Send { header, .. } if self.holds_back(group, header))
        {
            return;
        }
        let Some(replica) = self.node.group(group) else { return };
        let Some(it) = self.groups.get_mut(&group) else { return };
        match output {
            replica::Output::Persist { receipt, write } => {
                self.liveness.writes_since.get_or_insert(self.now.mono);
                let rebase = matches!(write, Write::Rebase { .. });
                let record = record_of(replica, write);
                io.disk(Task::Group(group, store::Task::Write { receipt, record, rebase }));
            }
            replica::Output::Send { to, header } => {
                let epoch = it.epoch.unwrap_or(0);
                for header in parts_of(header) {
                    let entries = replica.entries_of(&header);
                    let message = Outgoing { header, entries, chunk: replica.chunk_of(&header) };
                    if encode_message((group, epoch), &message, &mut self.item).is_err() {
                        return;
                    }
                    for slot in to.iter() {
                        let node = self.node.node_in(group, slot);
                        if let Some(frames) = node.and_then(|node| self.frames.get_mut(&node)) {
                            frames.push(&self.item);
                        }
                    }
                }
            }
            replica::Output::Store { snapshot } => {
                it.storing = it.storing.saturating_add(1);
                let bytes = replica.bytes_of(&snapshot).to_vec();
                io.disk(Task::Group(group, store::Task::Snapshot { snapshot, bytes }));
            }
            replica::Output::Submitted { first, .. } => it.clients.submitted(first.index),
            replica::Output::Applied { index } => {
                self.directory_changed |= group == DIRECTORY;
                it.applied_at = Some(self.now.mono);
                if self.databases.has(group) {
                    self.answer_applied(group, index, io);
                } else {
                    for (from, body) in it.clients.applied(replica, index) {
                        reply::<S>(group, from, body, io);
                    }
                }
                self.alone.stir(group);
                if group != DIRECTORY {
                    self.owe_hints();
                }
            }
            replica::Output::Leading => {
                (it.holds_back, it.lost_at) = (None, None);
                self.alone.stir(group);
                if !std::mem::take(&mut it.was_asked) {
                    self.owe(group, STEADY);
                }
                self.raising.leads(group);
                self.may_change(group);
            }
            replica::Output::Following { leader } => self.follow(group, leader, io),
            replica::Output::NotTransferred { .. } => self.owe(group, STEADY),
            replica::Output::Reading { read } => it.clients.reading(read),
            replica::Output::Readable { read } => {
                for reading in it.clients.read_up_to(read) {
                    self.answer_read(group, reading, io);
                }
            }
            replica::Output::Unreadable { read } => {
                for reading in it.clients.read_up_to(read) {
                    let body = || ReplyBody::NotLeader { leader: None };
                    self.end_read(group, reading, body, io);
                }
            }
        }
    }

    fn detected(&mut self, output: detector::Output, io: &mut impl Io) {
        match output {
            detector::Output::Send { to, message } => {
                let is_ping = matches!(message, detector::Message::Ping { .. });
                if let Some(start) = self.vouches_for(to).filter(|_| is_ping) {
                    self.step(sign_of_life(to, start), io);
                } else if let Some(frames) = self.frames.get_mut(&to) {
                    frames.push(&encode_item(&Item::Detector(message)));
                }
            }
            detector::Output::Verdict { peer, verdict, .. } => {
                let line = match verdict {
                    Verdict::Alive if self.silent.remove(&peer) => {
                        self.has_returned(peer);
                        Line::new(Level::Info, format!("node {peer} answers again"))
                    }
                    Verdict::Down if self.silent.insert(peer) => {
                        self.has_lost_node = true;
                        Line::new(Level::Warn, format!("node {peer} does not answer"))
                    }
                    _ => return,
                };
                io.log(&line.by(self.settings.me));
            }
            detector::Output::Health { .. } | detector::Output::Outlived { .. } => {}
        }
    }

    /// Sends everything that this turn has for other nodes.
    pub(super) fn flush(&mut self, io: &mut impl Io) {
        for (node, frames) in &mut self.frames {
            // With every frame, because frames may be lost: if this node comes back with less, all others must know.
            if !frames.is_empty() {
                frames.push(&encode_item(&Item::Last(self.last)));
            }
            frames.take().into_iter().for_each(|frame| io.send(*node, frame));
        }
    }
}
