//! Steps the node, and performs its outputs.

use super::Driver;
use super::input::sign_of_life;
use crate::group::cluster::Io;
use crate::group::cluster::clients::reply_with;
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::node_view::GroupView;
use crate::group::cluster::spreading::STEADY;
use crate::group::cluster::state::CommandOf;
use crate::group::cluster::wire::{Item, encode_item, encode_message};
use crate::group::raft::driver::Errand;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::storage::files::record_of;
use crate::storage::shared_log::Task;
use crate::storage::store;
use crate::wire::protocol::{Outgoing, parts_of};
use quorate::id::{GroupId, Members};
use quorate::membership::detector::{self, Verdict};
use quorate::node::{Input, Output};
use quorate::raft::Write;
use quorate::{Machine as _, Refused, StateMachine as _, replica};

impl<S: Service> Driver<S> {
    /// Takes a step for which no client waits. A refusal changes nothing.
    #[inline]
    pub(in crate::group) fn step(&mut self, input: Input<'_, CommandOf<S>>, io: &mut impl Io) {
        let _ = self.try_step(input, io);
    }

    /// Steps the node, and performs the outputs.
    pub(in crate::group::cluster) fn try_step(
        &mut self,
        input: Input<'_, CommandOf<S>>,
        io: &mut impl Io,
    ) -> Result<(), Refused> {
        let is_tick = matches!(input, Input::Tick);
        let stepping = match &input {
            Input::Group { group, .. } | Input::Message { group, .. } => Some(*group),
            Input::Tick => self.node.next_group(),
            Input::Detector { .. } => None,
        };
        let input =
            if S::IS_DETACHED { self.databases.admit(&self.node, input) } else { Ok(input) };
        let stepped = input.and_then(|it| {
            self.node.step(self.now, it, &mut self.outbox.collect(&self.observer.totals))
        });
        stepping.filter(|_| is_tick).into_iter().for_each(|group| self.note_leader(group));
        self.conclude_step(stepping, io);
        stepped
    }

    /// Performs the outputs of a step of this group, or of the node alone.
    #[inline]
    pub(in crate::group::cluster) fn conclude_step(
        &mut self,
        group: Option<GroupId>,
        io: &mut impl Io,
    ) {
        match group {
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
    }

    pub(in crate::group::cluster) fn perform(
        &mut self,
        group: GroupId,
        output: replica::Output,
        io: &mut impl Io,
    ) {
        let now = self.now.mono;
        if let replica::Output::Send { to, header } = output {
            self.backlog.throttle.count(to.len() as u64);
            return self.send(group, to, header);
        }
        let Some(mut member) = self.member(group, io) else { return };
        let lookups = member.perform(now, &output);
        let GroupView { group: it, replica, .. } = member.0;
        match output {
            replica::Output::Persist { receipt, write } => {
                let rebase = matches!(write, Write::Rebase { .. });
                let record = record_of(replica, write);
                self.log_budget.count(&record);
                io.disk(Task::Group(group, store::Task::Write { receipt, record, rebase }));
                self.liveness.writes_since.get_or_insert(now);
            }
            replica::Output::Store { snapshot } => {
                it.storing = it.storing.saturating_add(1);
                let bytes = replica.bytes_of(&snapshot).to_vec();
                io.disk(Task::Group(group, store::Task::Snapshot { snapshot, bytes }));
            }
            replica::Output::Applied { .. } => {
                it.applied_at = Some(now);
                if S::IS_APPLICATION.0 && !std::mem::replace(&mut it.has_changed, true) {
                    self.note_change(group);
                }
                self.directory_changed |= group == DIRECTORY;
                self.alone.stir(group);
                if group != DIRECTORY {
                    self.owe_hints();
                }
            }
            replica::Output::Leading => {
                (it.holds_back, it.lost_at) = (None, None);
                let had_leader = it.applied_at.is_some();
                if !std::mem::take(&mut it.was_asked) {
                    self.owe(group, STEADY);
                    if had_leader {
                        self.observer.totals.lose_leader(now);
                    }
                }
                self.note_leader(group);
                self.alone.stir(group);
                self.raising.leads(group);
                self.may_change(group);
            }
            replica::Output::Following { leader } => {
                it.holds_back = it.holds_back.filter(|_| leader.is_none());
                it.lost_at = leader.is_none().then(|| it.lost_at.unwrap_or(now));
                let stopped = replica.raft().stopped();
                if replica.state().has_failed() {
                    self.stop_after_panic(group, io);
                } else if let Some(why) =
                    stopped.filter(|_| self.vitals(group).is_none_or(|it| it.panic.is_none()))
                {
                    let line = format!(
                        "group {group} has stopped on this node: {why:?}; the others go on"
                    );
                    io.log(&Line::new(Level::Error, line).by(self.settings.me));
                }
                self.alone.stir(group);
                self.note_leader(group);
            }
            replica::Output::NotTransferred { .. } => self.owe(group, STEADY),
            replica::Output::Readable { .. } => {
                self.databases.stir(group);
                lookups.into_iter().flatten().for_each(|it| self.looked_up(it, io));
            }
            _ => {}
        }
    }

    #[inline]
    fn send(&mut self, group: GroupId, to: Members, header: replica::Header) {
        if self.holds_back(group, &header) {
            return;
        }
        let Some((replica, it)) = self.node.group(group).zip(self.groups.get(&group)) else {
            return;
        };
        for header in parts_of(header) {
            let entries = replica.entries_of(&header);
            let message = Outgoing { header, entries, chunk: replica.chunk_of(&header) };
            if encode_message((group, it.epoch.unwrap_or(0)), &message, &mut self.item).is_err() {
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

    /// Does what a group's database wants, or its part without a quorum. `wrap` encodes their messages.
    pub(in crate::group::cluster) fn run_errands(
        &mut self,
        group: GroupId,
        errands: Vec<Errand<S>>,
        wrap: impl Fn(&[u8]) -> Vec<u8>,
        io: &mut impl Io,
    ) {
        for errand in errands {
            match errand {
                Errand::Send { to, bytes } => {
                    let to = self.node.node_in(group, to).and_then(|it| self.frames.get_mut(&it));
                    to.into_iter().for_each(|it| it.push_piece(&wrap(&bytes)));
                }
                Errand::Reply { connection, number, body } => {
                    reply_with(group, (connection, number), body, io)
                }
                Errand::Frame(connection, frame) => io.reply(connection, frame),
                Errand::Submit(requests) => self.submit_to_service(group, requests, io),
                Errand::Line(Line { level, text, .. }) => {
                    io.log(&Line::new(level, format!("group {group}: {text}")).by(self.me()))
                }
                // One line tells of all groups without a quorum.
                Errand::Log(_) => {}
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
