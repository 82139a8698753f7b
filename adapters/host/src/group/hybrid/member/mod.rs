//! The member: a node with its log, and beside it a member of the council that governs the log.

mod accepted;
mod backup;
mod clients;
mod drafts;
mod ending;
mod gathering;
mod held_back;
mod input;
mod newcomers;
mod packet;
mod states;
mod steady;
mod turns;

pub(crate) use accepted::AllAccepted;
pub(crate) use packet::LogPacket;
pub use packet::{Packet, PacketRewriter};

use super::CouncilClock;
use super::core::{CouncilView, GroupEffect, GroupHolder};
use super::generation::Generation;
use super::reads::Reads;
use super::rules::Rules;
use crate::group::council::{self, Asked, check};
use crate::group::raft::member as raft;
use crate::group::raft::member::{Host, Inbox};
use crate::group::{Stopped, earlier};
use crate::service::Service;
use crate::service::rules::Edition;
use crate::signing::{Accusation, Draft, LogHash, Reply, Signer, Verifier};
use crate::sorted::SortedMap;
use crate::storage::council::Done;
use crate::wire::generation::generation_of;
use quorate::__private::transfer::Streams;
use quorate::__private::wiring::Wiring;
use quorate::codec::Codec;
use quorate::group::{Decree, Group, Input, client_of};
use quorate::id::{ClientId, GroupId, Index, Members, Slot};
use quorate::time::{Instant, Now};
use quorate::{Event, pbft};
use std::sync::Arc;

/// What the runtime must do for the council, in any order except that the tasks for the disk keep theirs.
#[derive(Debug)]
pub enum Effect<C> {
    /// Send to each of these members. The packet may be lost.
    Send(Members, Packet<C>),
    /// Send to a client of critical commands, if it is connected.
    Reply(Arc<Reply>),
    /// Pass to the council's [`Store::perform`](crate::storage::council::Store::perform).
    Disk(crate::storage::council::Task),
    /// Report that a member lies, with the proof.
    Accuse(Box<Accusation>),
    /// Log a change that matters to the operators of the group.
    Told(pbft::Output),
    /// An event inside the council, for metrics and debugging.
    Event(Event),
}

/// A member, without its sockets and threads.
pub(crate) struct HybridMember<S: Service<Command: Codec>, M, H> {
    me: Slot,
    group: GroupId,
    others: Members,
    pub(crate) council: council::Member<Rules<S>>,
    pub(crate) node: raft::Participant<S, M, H>,
    accepted: AllAccepted,
    /// Those that were added in this step. The others had no response at this epoch and certified entry.
    unchecked: Vec<(ClientId, Index)>,
    checked_at: (u32, Index),
    /// The last ones that were answered. These answers may be lost when the members change.
    answered: accepted::AllAnswered,
    /// Those that earlier councils have accepted. They are answered when their clients ask this one.
    inherited: AllAccepted,
    pub(crate) wiring: Wiring,
    /// The members with version 0.1.0 that were sent a whole state.
    whole_states: Streams,
    clients: clients::Listing,
    reads: Reads<S>,
    /// This member's signature of the council's last checkpoint, while it is [held back](ending).
    withheld: Option<council::Packet>,
    is_among_many: bool,
    clock: CouncilClock,
    /// The number of the last decree, and from when on it may be repeated, by that clock.
    decreed: (u64, Instant),
    /// A wish that waits until the host [admits](Self::admit_wish) it: its number, its epoch, and when the group has last output it.
    held_wish: Option<(u64, u32, Instant)>,
    /// Set while the host hears too few members for a quorum. The council's timers then rest.
    pub(crate) is_cut_off: bool,
    pub(crate) steady: Option<steady::Steady>,
    turn: Option<turns::Turn>,
    /// The requests and replies that it leaves to its node to sign.
    pub(super) drafts: Vec<Draft>,
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// A member, from what was recovered.
    pub(crate) fn new(
        group: GroupId,
        mut council: council::Member<Rules<S>>,
        node: raft::Participant<S, M, H>,
    ) -> Self {
        (council.host.replies.is_sent, council.core.gathers) = (accepted::is_sent, true);
        council.host.replies.listens = accepted::listens;
        council.host.is_outdated =
            |rules, client, sequence| rules.charter().is_outdated(client, sequence);
        let config = council.council().pbft().config();
        let (me, others) = (config.me, config.members.without(config.me));
        Self {
            me,
            group,
            others,
            council,
            node,
            accepted: SortedMap::new(),
            unchecked: Vec::new(),
            checked_at: (0, Index::ZERO),
            answered: SortedMap::new(),
            inherited: SortedMap::new(),
            wiring: Wiring::new(me, others),
            whole_states: Streams::NONE,
            clients: clients::Listing::default(),
            reads: Reads::new(),
            withheld: None,
            is_among_many: false,
            clock: CouncilClock::new(),
            decreed: (0, Instant::ORIGIN),
            held_wish: None,
            is_cut_off: false,
            turn: None,
            steady: None,
            drafts: Vec::new(),
        }
    }

    /// The same member for a node with many groups. Its council has this clock, and proposes only in
    /// [`propose_gathered`](Self::propose_gathered). Call this before [`wake`](Self::wake).
    pub(crate) fn among_many(self, clock: CouncilClock) -> Self {
        Self { clock, is_among_many: true, ..self }
    }

    /// The group.
    pub(crate) fn group(&self) -> &Group<S, LogHash> {
        self.node.driver.core().inner().group()
    }

    /// The member of the council.
    pub(crate) const fn council(&self) -> &council::Member<Rules<S>> {
        &self.council
    }

    /// The members that follow those of this council. None until the council has ended, its last checkpoint is stable, and
    /// this node holds the beginning of the epoch: removed members are not connected to the next council.
    pub(crate) fn next_generation(&self) -> Option<Generation> {
        let has_ended = self.steady.is_none() && self.council.council().has_ended();
        (has_ended && self.has_opening()).then(|| Generation::after(&self.council)).flatten()
    }

    /// Answers other nodes that ask for the members.
    pub(crate) fn tell(&mut self, generation: &Generation) {
        self.node.step_core(|core, _| core.inner_mut().tell(generation));
    }

    /// Takes a newer generation that is proved, and that this node does not enter at once.
    ///
    /// If a member has left the council before the others had its last signature, they may have no quorum to end it. They get the
    /// proof from that generation.
    pub(crate) fn learn(
        &mut self,
        now: Now,
        generation: &Generation,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let keys = self.verifier().member_keys();
        if !keys.iter().any(|(slot, key)| *slot == self.me && generation.has::<S>(*slot, key)) {
            self.node.step_core(|core, _| core.inner_mut().leave_out());
        }
        if generation.number().checked_sub(1) == Some(self.number_of_generation()) {
            let (verifier, mut all) = (self.council.verifier(), Vec::new());
            for heard in check::<Rules<S>>(&verifier, generation.end_of_council()).flatten() {
                self.council.hear(self.clock.at(now), self.me, heard, &mut all);
            }
            self.go_on(now, all, effects);
        }
    }

    /// The generation of this member's council.
    fn number_of_generation(&self) -> u32 {
        generation_of(self.group, self.verifier().scope().group)
    }

    /// Whether this node knows that it is no member of a later generation.
    pub(crate) fn is_left_out(&self) -> bool {
        self.node.driver.core().inner().is_left_out
    }

    /// Takes an event of the council, for the log and the counters of the node.
    pub(crate) fn observe(&mut self, now: Now, event: Event) {
        self.node.driver.observe(now, event, &mut self.node.host);
    }

    /// The verifier of the council, for use on any thread.
    pub(crate) fn verifier(&self) -> Arc<Verifier> {
        self.council.verifier()
    }

    /// The signer of the member.
    pub(crate) fn signer(&self) -> Arc<Signer> {
        self.council.signer()
    }

    /// Begins to take part. Call this once, first.
    pub(crate) fn wake(&mut self, now: Now, effects: &mut Vec<Effect<S::Command>>) {
        let mut all = Vec::new();
        self.council.wake(self.clock.at(now), &mut all);
        self.go_on(now, all, effects);
    }

    /// When to call [`turn`](Self::turn) even if nothing happens.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        earlier(
            self.deadline_of_log(),
            earlier(self.council.deadline(), self.wiring.gathers_until)
                .map(|at| at.after(self.clock.lag())),
        )
    }

    /// The same without the council.
    pub(crate) fn deadline_of_log(&self) -> Option<Instant> {
        self.node.deadline()
    }

    fn feed(&mut self, now: Now, input: Input<'_, S::Command, LogHash>) {
        self.steady = None;
        self.node.step_observed(now, |core, out| core.inner_mut().feed(now, input, out));
    }

    /// Wakes the member, if the group is quiesced.
    pub(crate) fn unquiesce(&mut self, now: Now) {
        let raft = self.group().replica().raft();
        if let Some(leader) = raft.leader().filter(|_| raft.is_quiesced()) {
            self.feed(now, Input::Replica(quorate::replica::Input::Suspect(leader)));
        }
    }

    /// Begins to raise the rules number to one that all members know, unless that has begun.
    pub(crate) fn raise_rules(
        &mut self,
        now: Now,
        to: Edition,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        if self.council.rules().is_some_and(|it| to.exceeds(it.known)) {
            let mut all = Vec::new();
            self.council.raise_rules_up_to(to);
            self.council.tick(self.clock.at(now), &mut all);
            self.go_on(now, all, effects);
        }
    }

    /// Reports what the council's disk has made durable.
    pub(crate) fn done(&mut self, now: Now, done: Done, effects: &mut Vec<Effect<S::Command>>) {
        let mut all = Vec::new();
        self.council.done(self.clock.at(now), done, &mut all);
        self.go_on(now, all, effects);
    }

    /// Reports that the council's disk has failed. The member stops for good.
    pub(crate) fn disk_failed(&mut self, now: Now, effects: &mut Vec<Effect<S::Command>>) {
        let mut all = Vec::new();
        self.council.disk_failed(self.clock.at(now), &mut all);
        self.go_on(now, all, effects);
    }

    /// Handles the events of the node and the passing of time. Returns `false` once the node was asked to stop and may.
    ///
    /// # Errors
    /// [`Stopped`], if the node must end.
    pub(crate) fn turn(
        &mut self,
        now: Now,
        inbox: &mut Inbox<S>,
        effects: &mut Vec<Effect<S::Command>>,
    ) -> Result<bool, Stopped> {
        self.give_backups(inbox);
        let goes_on = self.node.turn(now, inbox)?;
        let mut all = Vec::new();
        if !self.is_cut_off
            && self.council.deadline().is_some_and(|at| at <= self.clock.at(now).mono)
        {
            self.council.tick(self.clock.at(now), &mut all);
        }
        self.go_on(now, all, effects);
        if !self.is_among_many {
            self.propose_gathered(now, None, effects);
        }
        if let Some(why) = self.council.council().pbft().stopped() {
            return Err(Stopped::of_machine("the council's member", why));
        }
        Ok(goes_on)
    }

    /// Tells the group what the council has decided and the council what the group wants, until neither has news.
    fn go_on(
        &mut self,
        now: Now,
        mut new: Vec<council::Effect>,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        self.steady = None;
        loop {
            for effect in new.drain(..) {
                effects.extend(self.translate(effect));
            }
            if let Some(late) = self.wiring.follow(&self.council.core) {
                late.for_each(|it| self.council.drop_request(self.clock.at(now), it, &mut new));
                let charter = self.council.council().state().charter();
                self.node.step_observed(now, |core, out| {
                    core.inner_mut().follow(now, charter, out);
                });
            }
            if let Some(input) = self.wiring.accuse(self.council.accused()) {
                self.feed(now, input);
            }
            let has_offered = self.follow_clients(now, &mut new, effects);
            self.serve_reads(now, effects);
            let wanted = self.node.step_core(|core, _| core.inner_mut().take_effects());
            if wanted.is_empty() && new.is_empty() && !has_offered {
                break;
            }
            for effect in wanted {
                match effect {
                    GroupEffect::Decree(sequence, Decree::Wish { epoch }) if self.is_among_many => {
                        self.held_wish = Some((sequence, epoch, now.mono));
                    }
                    GroupEffect::Decree(sequence, decree) => {
                        self.decree(now, (sequence, decree), &mut new, effects)
                    }
                    GroupEffect::Fetch(to, request) => {
                        effects.push(Effect::Send(Members::only(to), Packet::Fetch(request)));
                    }
                    GroupEffect::Segment(to, segment, entries) => {
                        let packet = Packet::Segment(segment, entries);
                        effects.push(Effect::Send(Members::only(to), packet));
                    }
                    GroupEffect::EndTurn => self.council.core.end_turn(),
                    GroupEffect::HeldBack(to, word) => {
                        effects.push(Effect::Send(to, Packet::of_word(word)));
                    }
                    GroupEffect::State(checkpoint) => {
                        if let Some(state) =
                            self.node.step_core(|core, _| core.inner_mut().first_state.take())
                        {
                            self.feed(now, Input::State(&state));
                            continue;
                        }
                        self.ask_for_state(now, checkpoint, effects);
                    }
                }
            }
        }
        let group = self.node.driver.core().inner().group();
        if let Some((to, request)) = self.wiring.settle(now.mono, group) {
            effects.push(Effect::Send(to, Packet::Fetch(request)));
        }
        self.answer_accepted(effects);
        if !self.is_among_many {
            self.node.driver.expected_version = self.council.expected_version();
        }
        effects.extend(self.release_signature());
        let (council, pbft) = (self.council.council(), self.council.council().pbft());
        let view = CouncilView {
            view: pbft.view(),
            primary: pbft.primary(),
            is_active: pbft.is_active(),
            committed: pbft.committed(),
            waiting: council.waiting(),
            accused: self.council.accused(),
            rules: self.council.rules().unwrap_or_default(),
            costs: self.council.costs(),
        };
        self.node.step_core(|core, _| core.inner_mut().note_council(view));
    }

    fn serve_reads(&mut self, now: Now, effects: &mut Vec<Effect<S::Command>>) {
        if self.council.doubts_node() {
            return;
        }
        let (group, council) = (self.node.driver.core().inner().group(), &mut self.council);
        let wishes = self.reads.serve(now.mono, group, |request, at, answer| {
            effects.extend(
                council.unordered_reply(self.clock.at(now), request, at, answer).map(Effect::Reply),
            );
        });
        if wishes {
            self.feed(now, Input::Wish);
        }
        if let Some(epoch) = self.reads.take_wanted_epoch(self.group().opening().epoch) {
            self.feed(now, Input::Certify { epoch });
        }
    }

    /// Submits a decree. On a node with many groups, the clock of the councils says when it may be repeated.
    fn decree(
        &mut self,
        now: Now,
        (sequence, decree): (u64, Decree<S::Command>),
        new: &mut Vec<council::Effect>,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let (slow, pause) =
            (self.clock.at(now).mono, self.council.council().pbft().config().timeout.divided(2));
        if !self.is_among_many || self.decreed.0 != sequence || slow >= self.decreed.1 {
            let draft = self.draft_of(sequence, &decree);
            self.decreed = (sequence, slow.after(pause));
            match draft {
                Some(draft) => self.drafts.push(draft),
                None => self.submit(now, (client_of(self.me), sequence), decree, new, effects),
            }
        }
    }

    /// Sends a request of this member to all members of the council, itself included.
    fn submit(
        &mut self,
        now: Now,
        (client, sequence): (ClientId, u64),
        decree: Decree<S::Command>,
        new: &mut Vec<council::Effect>,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let asked = Asked::<_, ()>::Command(decree).to_bytes();
        let Some(signed) = asked.and_then(|it| self.signer().request(client, sequence, &it)) else {
            return;
        };
        let packet = council::Packet::Request(Box::new(signed));
        effects.push(Effect::Send(self.others, Packet::Council(packet.clone())));
        let verifier = self.council.verifier();
        for heard in check::<Rules<S>>(&verifier, vec![packet]).flatten() {
            self.council.hear(self.clock.at(now), self.me, heard, new);
        }
    }

    fn translate(&mut self, effect: council::Effect) -> Option<Effect<S::Command>> {
        Some(match effect {
            council::Effect::Send(to, packet) => {
                Effect::Send(to, Packet::Council(self.withhold(Arc::unwrap_or_clone(packet))?))
            }
            council::Effect::Reply(reply) => return self.take_reply(reply),
            council::Effect::Disk(task) => Effect::Disk(task),
            council::Effect::Accuse(accusation) => Effect::Accuse(accusation),
            council::Effect::Told(output) => Effect::Told(output),
            council::Effect::Event(event) => Effect::Event(event),
        })
    }
}
