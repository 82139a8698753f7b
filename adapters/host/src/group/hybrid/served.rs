//! A hybrid member as a server runs it, alone on its node or among many. The kind of node adds connections, disks and a schedule.

use super::listing::Tables;
use super::{
    AllAccepted, CouncilClock, Effect, Generation, GroupCore, HybridMember, Lifecycle, Packet,
    Rules,
};
use crate::config::hybrid::Config;
use crate::group::council::{self, Heard};
use crate::group::degraded::Degradable;
use crate::group::raft::driver::{Driver, Event};
use crate::group::raft::member::Inbox;
use crate::group::raft::outputs::{Output, Outputs};
use crate::group::raft::record::GroupRecord;
use crate::group::{Stopped, raft};
use crate::logging::Line;
use crate::service::Service;
use crate::signing::deferred::blank;
use crate::signing::evidence::Evidence;
use crate::signing::words::Names;
use crate::signing::{Draft, Reply};
use crate::storage::records::Record;
use crate::storage::{self, divergence, store};
use quorate::codec::Codec;
use quorate::id::{GroupId, Members, Slot};
use quorate::pbft;
use quorate::time::Now;
use std::sync::Arc;

type Machine<S> = Degradable<S, GroupCore<S>>;

/// What a node has recovered of a member.
pub(crate) struct Recovered<'a, S: Service<Command: Codec>> {
    pub(crate) config: &'a Config,
    /// The node at each slot.
    pub(crate) names: &'a Names,
    pub(crate) driver: Driver<S, Machine<S>>,
    pub(crate) council: council::Member<Rules<S>>,
    pub(crate) lifecycle: Lifecycle,
    /// What its run with the members before has left.
    pub(crate) accepted: AllAccepted,
}

/// What a member wants its node to do. A `P` is a packet.
pub(crate) enum Action<P> {
    Say(Said<P>),
    Log(store::Task),
    Council(storage::council::Task),
    Divergence(divergence::Task),
    Record(Record),
    Line(Line),
    Told(pbft::Output),
    Accuse(Slot, Option<Box<Evidence>>),
}

/// What it tells others.
pub(crate) enum Said<P> {
    Packet(Members, P),
    /// The frame of a [`Packet::Log`].
    Log(Members, Arc<[u8]>),
    /// A frame for the client of normal commands on this connection.
    Frame(u64, Vec<u8>),
    Reply(Arc<Reply>),
    /// What the node must sign first. Only a node that has [asked](council::Member::defer_signing) for it gets one.
    Draft(Box<(pbft::Scope, Draft)>),
}

/// What has become durable.
pub(crate) enum Written {
    Log(store::Done),
    Council(storage::council::Done),
    Divergence(divergence::Outcome),
}

/// A node passes on what has arrived. Then it calls [`turn`](Self::turn), [`conclude`](Self::conclude) and [`act`](Self::act).
pub(crate) struct ServedMember<S: Service<Command: Codec>> {
    pub(crate) group: GroupId,
    pub(crate) member: HybridMember<S, Machine<S>, Outputs>,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) inbox: Inbox<S>,
    pub(crate) effects: Vec<Effect<S::Command>>,
}

impl<S: Service<Command: Codec>> ServedMember<S> {
    /// Begins to take part. A node with many groups gives the clock of its councils.
    pub(crate) fn start(
        now: Now,
        recovered: Recovered<'_, S>,
        clock: Option<CouncilClock>,
    ) -> Self {
        let Recovered { config, names, driver, council, lifecycle, accepted } = recovered;
        let (group, mut driver) =
            (GroupId::new(config.node.group.id), driver.with_short_form().saving_commits());
        driver.observer_mut().set_council(names.clone());
        driver.observer_mut().note_unused(&config.unused);
        let outputs = Outputs::new(GroupRecord::unused(driver.book().me(), driver.book().slot()));
        let node =
            raft::member::Participant::new(group, driver, outputs).identified_as(config, &names.0);
        let mut member = HybridMember::new(group, council, node).inheriting(accepted);
        // The directory of a cluster lists no clients. They only read it.
        if clock.is_none() || group != GroupId::ZERO {
            member = member.with_tables(Tables::of(config));
        }
        let (mut member, mut effects) =
            (clock.into_iter().fold(member, HybridMember::among_many), Vec::new());
        member.wake(now, &mut effects);
        Self { group, member, lifecycle, inbox: Inbox::new(), effects }
    }

    /// A node that has lost its disk could contradict its former votes, and report a log that lacks what it acknowledged.
    fn takes_part(&self) -> bool {
        self.member.steady.is_some() || !self.member.council.doubts_node()
    }

    /// Takes the frame of a [`Packet::Log`].
    pub(crate) fn receive_log(&mut self, now: Now, from: Slot, frame: &[u8]) {
        if self.takes_part()
            && let Some(event) = self.member.receive_log(now, from, frame, &mut self.effects)
        {
            self.inbox.events.push(event);
        }
    }

    /// Takes a packet, or returns it if its signatures must be checked. Without `has_room`, messages of Raft count as lost.
    pub(crate) fn receive(
        &mut self,
        now: Now,
        from: Slot,
        packet: Packet<S::Command>,
        has_room: bool,
    ) -> Option<council::Packet> {
        let takes_part = has_room && self.takes_part();
        match packet {
            Packet::Council(packet) => return Some(packet),
            _ if !takes_part && packet.held_back().is_none() => {}
            _ => {
                self.inbox.events.extend(self.member.receive(now, from, packet, &mut self.effects))
            }
        }
        None
    }

    /// Takes a packet whose signatures are valid.
    pub(crate) fn hear(&mut self, now: Now, from: Slot, heard: Heard<Rules<S>>) {
        self.member.hear(now, from, heard, &mut self.effects);
    }

    pub(crate) fn written(&mut self, now: Now, written: Written) {
        match written {
            Written::Log(done) => self.inbox.events.push(Event::Disk(done)),
            Written::Council(done) => self.member.done(now, done, &mut self.effects),
            Written::Divergence(outcome) => self
                .member
                .node
                .driver
                .core_mut()
                .disk()
                .into_iter()
                .for_each(|it| it.hear(outcome)),
        }
    }

    /// Takes a newer generation that is proved. It `enters` that one, or only learns of it.
    pub(crate) fn find(&mut self, now: Now, generation: Generation, enters: bool) {
        match enters {
            true => self.lifecycle.found::<S>(now.mono, generation),
            false => self.member.learn(now, &generation, &mut self.effects),
        }
    }

    /// As [`Lifecycle::repair`].
    pub(crate) fn repair(&mut self, copy: Generation) -> Result<(), Stopped> {
        self.lifecycle.repair(self.group, copy, &mut self.member)
    }

    /// Handles what has arrived, and the passing of time. Returns `false` once the member has handed over.
    pub(crate) fn turn(&mut self, now: Now) -> Result<bool, Stopped> {
        Lifecycle::check(&self.member)?;
        self.member.turn(now, &mut self.inbox, &mut self.effects)
    }

    /// As [`Lifecycle::follow`].
    pub(crate) fn conclude(&mut self, now: Now) -> Result<Option<&'static str>, Stopped> {
        self.lifecycle.follow(now, &mut self.member)
    }

    fn say_later<P>(&self, draft: Draft) -> Action<P> {
        Action::Say(Said::Draft(Box::new((self.member.signer().count_draft(), draft))))
    }

    /// Passes on what the member has wanted since the last call.
    pub(crate) fn act<P>(
        &mut self,
        now: Now,
        pack: impl Fn(Packet<S::Command>) -> P,
        mut out: impl FnMut(Action<P>),
    ) {
        let mut outputs = self.member.node.host.network.drain(..).peekable();
        while let Some(output) = outputs.next() {
            match output {
                Output::Reply(to, frame) => out(Action::Say(Said::Frame(to, frame))),
                Output::Send(first, frame) => {
                    let to = Output::receivers(first, &frame, &mut outputs);
                    out(Action::Say(Said::Log(to, frame)));
                }
                // The charter says who the members are.
                Output::Connect(_) | Output::Disconnect | Output::CloseIncoming => {}
            }
        }
        drop(outputs);
        for draft in std::mem::take(&mut self.member.drafts) {
            out(self.say_later(draft));
        }
        for effect in std::mem::take(&mut self.effects) {
            match effect {
                Effect::Send(to, Packet::Council(council::Packet::Message(it, payload)))
                    if it.signature == blank() =>
                {
                    out(self.say_later(Draft::Message(to, it, payload)))
                }
                Effect::Send(to, packet) => out(Action::Say(Said::Packet(to, pack(packet)))),
                Effect::Reply(reply) => out(Action::Say(Said::Reply(reply))),
                Effect::Disk(task) => out(Action::Council(task)),
                Effect::Accuse(it) => out(Action::Accuse(
                    it.by(),
                    Evidence::of(&it, &self.member.verifier()).map(Box::new),
                )),
                Effect::Told(output) => out(Action::Told(output)),
                Effect::Event(event) => self.member.observe(now, event),
            }
        }
        let node = &mut self.member.node;
        if S::IS_APPLICATION.0
            && let Some(line) = self.member.council.line_about_dropped(now.mono)
        {
            out(Action::Line(line.by(node.driver.book().me().node)));
        }
        node.host.tasks.drain(..).map(Action::Log).for_each(&mut out);
        node.host.record.to_log.drain(..).map(Action::Line).for_each(&mut out);
        let unmerged = node.driver.core_mut().disk().into_iter().flat_map(|it| it.tasks.drain(..));
        unmerged.map(Action::Divergence).for_each(&mut out);
        self.member.council.records().take().into_iter().map(Action::Record).for_each(out);
    }
}
