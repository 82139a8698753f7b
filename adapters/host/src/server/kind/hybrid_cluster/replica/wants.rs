//! What a replica writes and says, and the reports of the disk that it waits for.

use super::{AnyMember, Encoded, Outlet, Replica, Stage};
use crate::group::hybrid::LogPacket;
use crate::group::hybrid::served::{Action, Said, Written};
use crate::group::hybrid_cluster::wire::Carried;
use crate::server::{ConnectionId, Io, Output};
use crate::storage::records::Record;
use crate::storage::store;
use quorate::id::Members;
use std::mem::take;

/// How much a member may want to say while its promise is written. More counts as lost.
const UNSAID: usize = 4_096;

impl Replica {
    /// Gives the log what the member has to write, and keeps what it has to say.
    pub(super) fn perform(&mut self, io: &mut Io, out: &mut Outlet) {
        let mut wants = take(&mut out.wants);
        let generation = self.generation.unwrap_or(0);
        let before = out.journal.issued;
        self.member_mut().into_iter().for_each(|it| it.wants(io.now, &mut wants));
        for want in wants.drain(..) {
            let store = &mut self.store;
            let journal = &mut out.journal;
            let mut done = None;
            match want {
                Action::Say(_)
                    if self.promised > journal.durable && self.unsaid.len() >= UNSAID => {}
                Action::Say(said) => self.unsaid.push((generation, said)),
                Action::Log(task) => {
                    if let store::Task::Write { record, .. } = &task {
                        out.own.log_budget.count(record);
                    }
                    done = store.log(journal, task).map(Written::Log);
                }
                Action::Council(task) => {
                    done = store.council(journal, generation, task).map(Written::Council)
                }
                Action::Divergence(task) => {
                    done = store.divergence(journal, task).map(Written::Divergence)
                }
                Action::Record(record) => {
                    let is_promise = record.is_promise();
                    store.record(journal, record);
                    self.promised = if is_promise { journal.issued } else { self.promised };
                }
                Action::Line(line) => io
                    .outputs
                    .extend(out.observer.line(io.now.mono, self.group, line).map(Output::Log)),
                // The events say the same.
                Action::Told(_) => {}
                Action::Accuse(by, evidence) => {
                    let (node, name) = (self.node_at(by), self.names.of(by));
                    if node.is_some_and(|it| out.accuse(it)) {
                        io.warn(format!("{name} is proved to lie, first in group {}", self.group));
                        io.disks
                            .records
                            .waiting
                            .extend(evidence.map(|it| Record::Evidence(it, name)));
                    }
                }
            }
            self.awaited.extend(done.map(|it| (out.journal.issued, it)));
        }
        out.wants = wants;
        if out.journal.issued > before {
            self.written = out.journal.issued;
        }
    }

    pub(in super::super) fn say(
        &self,
        io: &mut Io,
        out: &mut Outlet,
        generation: u32,
        said: Said<Encoded>,
    ) {
        let mut send = |to: Members, parts: &[&[u8]], is_bulk| {
            let liar = out.liar.as_mut().zip(self.lies_as.as_ref());
            let lies = liar.map(|(lie, config)| lie(config, to, &parts.concat()));
            let mut pass_on = |to: Members, parts: &[&[u8]]| {
                let nodes = to.iter().filter_map(|it| self.node_at(it)).collect();
                out.send_parts(nodes, self.group, Carried::Packet(generation), parts, is_bulk);
            };
            match lies {
                None => pass_on(to, parts),
                Some(all) => all.iter().for_each(|(to, bytes)| pass_on(*to, &[bytes])),
            }
        };
        match said {
            Said::Packet(to, (bytes, is_bulk)) => send(to, &[&bytes], is_bulk),
            Said::Log(to, frame) => LogPacket::of(&frame).with_parts(|it| send(to, it, false)),
            Said::Frame(to, frame) => io.reply(ConnectionId::new(to), frame),
            Said::Reply(reply) => out.replies.push((self.group, reply)),
            Said::Draft(draft) => out.drafts.push(((self.group, generation), draft)),
        }
    }

    /// Tells the member which of its records are durable. Returns whether it needs a turn for that.
    pub(super) fn report_durable(&mut self, io: &Io, out: &Outlet) -> bool {
        let Stage::Runs(member) = &mut self.stage else { return true };
        let durable = self.awaited.partition_point(|it| it.0 <= out.journal.durable);
        let mut needs_turn = durable == 0;
        for (_, done) in self.awaited.drain(..durable) {
            needs_turn |= member.done(io.now, done);
        }
        needs_turn
    }

    /// Handles only that records have become durable. Returns `false` if it needs a turn for that.
    pub(in super::super) fn acknowledge(&mut self, io: &mut Io, out: &mut Outlet) -> bool {
        if self.report_durable(io, out) {
            return false;
        }
        self.perform(io, out);
        self.say_all(io, out);
        true
    }

    pub(super) fn say_all(&mut self, io: &mut Io, out: &mut Outlet) {
        if self.promised <= out.journal.durable {
            let mut unsaid = take(&mut self.unsaid);
            unsaid.drain(..).for_each(|(generation, it)| self.say(io, out, generation, it));
            self.unsaid = unsaid;
        }
    }

    /// As [`AnyMember::can_wait`].
    pub(in super::super) fn can_wait(&self) -> bool {
        self.member().is_some_and(AnyMember::can_wait)
    }

    /// The number of the record for which it waits, if it does.
    pub(in super::super) fn awaits(&self, durable: u64) -> Option<u64> {
        let promise = Some(self.promised).filter(|it| *it > durable);
        let is_receipt =
            |it: &(u64, Written)| matches!(it.1, Written::Log(store::Done::Persisted(_)));
        let can_wait = || self.can_wait() && self.awaited.iter().all(is_receipt);
        let report = self.awaited.front().filter(|_| !can_wait());
        report.map(|it| it.0).into_iter().chain(promise).min()
    }
}
