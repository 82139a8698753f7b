//! A member with Raft alone: a replica behind the [gate](crate::membership::gate), which decides who may speak.

mod admission;
mod contacts;
mod links;
mod messages;
mod recovery;
mod roster;
#[cfg(feature = "__simulator")]
pub(super) mod tap;
mod upgrade;

use super::buffers::Encoding;
use super::encoded::{Command, Encoded};
use super::entries::NewEntries;
use super::frames::{Fragment, Fragments};
use super::journal::Written;
use super::mode::{Context, Drive, ForMerging, Own, Run};
use super::records::{Kind, Records};
use super::requests::MemberList;
use super::{ConfigError, Mode, NoKeys, RecoverError, State, Status, Stop, log, proposals};
use crate::bounded::{List, Map};
use crate::codec::{Codec, Malformed, decode_all};
use crate::id::{EntryId, Index, NodeId, Slot};
use crate::limits::{MOST, RAFT_MESSAGE, by_backend};
use crate::machine::{Collect, Machine, Refused};
use crate::membership::gate::{
    self, ABSENT, Book, Compared, Description, Fit, Gate, Quarantine, Refusal,
};
use crate::membership::roster::MemberId;
use crate::replica::{Input, Output, Replica};
use crate::rules::agreement::{Agreement, HeldBy};
use crate::time::{Instant, Now};
use links::{Links, Token};
use messages::{Content, Envelope, HasLeft, LINKED, Message, UPGRADE};
use roster::{Removal, Succession};

/// The [`Mode`] of a group that tolerates crashes. It needs a majority of its members, and believes all of them.
///
/// - **Founding.** A founder with empty files waits until all other founders have accepted it, or the running group has listed it.
///   Once the group has had a leader, all but one are enough. So start all founders: a silent one may be the only one that remembers the group.
///   It also asks its other [contacts](super::Config::with_contacts) for nine election timeouts, and founds nothing if one of them is a member.
/// - **Joining.** Any other node asks the [contacts](super::Config::with_contacts), gets a slot and the state, and then votes. It waits
///   while no slot is free. The hosts of all members must be able to reach it. If it falls silent for 64 election timeouts before it votes,
///   and another node finds no slot, the leader removes it.
/// - **Leaving.** Give [`Input::Remove`](super::Input::Remove) to any member. It repeats the request until it restarts.
/// - **Replacing.** Give [`Input::Replace`](super::Input::Replace) to any member, and then start the successor with empty files and a new id.
///   That is also the remedy for a lost disk.
///
/// A member with erased, older or foreign files [stops](Stop) when it meets members that know better. Never put older files back: while
/// every member that saw the newer ones is out of reach, they look like a restart, and answered commands can be lost.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Raft<S: State> {
    replica: Replica<Encoded<S>>,
    phase: Phase,
    gate: Gate,
    book: Book<()>,
    compared: Compared,
    links: Links,
    agreement: Agreement<()>,
    fragments: Fragments<RAFT_MESSAGE>,
    /// The seal of the last record that others would rely on, and the challenges and introductions whose replies wait for it.
    promise: u64,
    challenges: Map<NodeId, Token, { MOST.members }>,
    answers: Map<NodeId, (Token, Option<Refusal>), { MOST.members }>,
    /// The last token that was issued before the book changed.
    changed_after: u64,
    /// The last change of the roster that this member has proposed.
    last_change: EntryId,
    /// Whether this member has seen all founders in the roster. Every later member begins there.
    lists_founders: bool,
    /// The last entry that was [stored as committed](Self::store_commit). Images keep it until the log begins there.
    committed: EntryId,
    /// The nodes that the host wants removed.
    removals: List<Removal, { MOST.members }>,
    /// The replacements that this leader knows of, and whose successors have not applied yet.
    successions: List<Succession, { by_backend(MOST.members, 1) }>,
    /// When the member next repeats its requests, and when it tells the gate how much the peers have stored.
    repeat_at: Instant,
    record_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Phase {
    /// The node has no seat yet.
    Applying,
    /// The replica gets no message, so it neither votes nor acknowledges.
    Introducing(Quarantine),
    Running,
    /// The record of the end is not durable yet.
    Ending(End),
    Ended(End),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum End {
    Left,
    LostDisk,
    OlderDisk,
    OtherGroup,
}

crate::impl_codec!(enum End { 0 => Left, 1 => LostDisk, 2 => OlderDisk, 3 => OtherGroup });

impl End {
    const fn after(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Departed
            | Refusal::OtherLife { known: ABSENT }
            | Refusal::Outlived { by: ABSENT } => Self::Left,
            Refusal::OtherLife { .. } | Refusal::Outlived { .. } => Self::LostDisk,
            Refusal::Outdated => Self::OlderDisk,
            _ => Self::OtherGroup,
        }
    }
}

impl<S: State> Mode for Raft<S> {
    type State = S;
    type Keys = NoKeys;
}

impl<S: State> Raft<S> {
    /// An end is durable before the host hears of it, because the next start may not reach the member that knew better.
    fn end(&mut self, end: End, cx: &mut Context<'_>) {
        self.phase = if end == End::OtherGroup {
            // These files are still good in their own group.
            Phase::Ended(end)
        } else {
            self.promise = cx.record(Kind::Ended, encoding!(end));
            Phase::Ending(end)
        };
    }

    const fn is_member(&self) -> bool {
        matches!(self.phase, Phase::Introducing(_) | Phase::Running)
    }

    #[inline]
    fn step(&mut self, input: Input<'_, Command>, cx: &mut Context<'_>) -> Result<(), Refused> {
        self.step_with(input, &mut NewEntries::default(), cx)
    }

    /// Steps the replica. The book and the gate follow it before anything is sent.
    fn step_with(
        &mut self,
        input: Input<'_, Command>,
        new: &mut NewEntries<'_>,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        let mut outputs = cx.buffers.of_replica.take();
        let (mut written, as_of) = (self.replica.raft().log().last().index, self.book.page.as_of);
        let applied = self.replica.applied().entry.index;
        self.replica.step(cx.now, input, &mut Collect(&mut outputs, |it| cx.event(it)))?;
        if outputs.is_empty() && self.replica.raft().leads() {
            // Nothing has changed that the book or the gate follows.
            cx.buffers.of_replica.keep(&mut outputs);
            return Ok(());
        }
        let changes_members = outputs.iter().any(|it| match it {
            Output::Persist { write, .. } => {
                gate::changes_members(&self.replica, write, &mut written)
            }
            _ => false,
        });
        let is_new = self.book.follow(&self.replica, changes_members, drop, |_, _| ());
        if is_new || (as_of == Index::ZERO && self.book.page.as_of > as_of) {
            self.obey_book(cx);
        }
        self.gate.follow(cx.now.mono, &self.replica, &self.book);
        self.obey_gate(cx);
        for output in outputs.iter() {
            match output {
                Output::Send { to, header } => {
                    let body: Encoding<'_> = &|sink| new.encode_body(&self.replica, header, sink);
                    to.iter().for_each(|to| self.send(to, Content::Raft(*header), body, cx));
                }
                other => new.perform(&self.replica, other, cx),
            }
        }
        new.end(cx);
        cx.buffers.of_replica.keep(&mut outputs);
        if self.replica.raft().stopped().is_some() && self.why_unusable().is_some() {
            self.store_commit(cx);
            // The step will end like a crash. Nothing that it has written so far depends on the unusable state.
            cx.seal_last();
        } else if self.replica.overflows() && self.replica.applied().entry.index > applied {
            self.store_commit(cx);
        }
        Ok(())
    }

    /// Stores what is committed, because the member cannot compact its log: no snapshot fits, or the state is unusable. Each election
    /// takes room in the log, and no member can campaign with a full log. With this record, a restarted member applies its log without a leader:
    ///
    /// - A program that can go on compacts the log.
    /// - Any other one stops before it votes. So a host that restarts it in a loop causes no elections.
    #[cold]
    fn store_commit(&mut self, cx: &mut Context<'_>) {
        let raft = self.replica.raft();
        if let Some(term) = raft.log().term_at(raft.commit()) {
            self.committed = self.committed.max(EntryId::new(term, raft.commit()));
        }
        cx.record(Kind::Committed, encoding!(self.committed));
    }

    /// Whether it is time to repeat requests. If so, the next time is a heartbeat later.
    fn take_repetition(&mut self, now: Instant) -> bool {
        let is_due = self.repeat_at <= now;
        if is_due {
            self.repeat_at = now.after(self.replica.raft().config().heartbeat);
        }
        is_due
    }

    /// Ends a step of a member that does not run.
    #[inline(never)]
    fn advance_phase(&mut self, cx: &mut Context<'_>) {
        let repeats = self.take_repetition(cx.now.mono);
        match self.phase {
            Phase::Applying if repeats => {
                let own = cx.own;
                let contacts = own.config.contacts.iter().filter(|it| it.id != own.node);
                contacts.for_each(|it| cx.send(it.id, encoding!(Message::Apply)));
            }
            Phase::Introducing(quarantine) => {
                if repeats && self.gate.asks() {
                    self.knock_at_strangers(cx);
                }
                self.gate.follow(cx.now.mono, &self.replica, &self.book);
                self.obey_gate(cx);
                self.await_admission(quarantine, cx);
            }
            Phase::Ending(end) if cx.journal.is_durable(self.promise) => {
                self.phase = Phase::Ended(end);
            }
            _ => {}
        }
    }

    /// Does what a running member does from time to time.
    #[inline(never)]
    fn do_chores(&mut self, cx: &mut Context<'_>) {
        if self.take_repetition(cx.now.mono) {
            self.repeat_removals(cx);
            if self.replica.raft().leader().is_none() {
                self.knock_at_strangers(cx);
            }
        }
        if self.record_at <= cx.now.mono {
            self.record_at = cx.now.mono.after(gate::RECORD);
            self.note_stored(cx);
        }
    }

    /// Handles a message by which nodes meet or join.
    #[inline(never)]
    fn hear_unlinked(
        &mut self,
        (node, run): (NodeId, Run),
        mut bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let id = MemberId { node, incarnation: run.incarnation };
        let is_current = |by: &Description, token| {
            let is_sender =
                by.node == id && by.run == gate::Run { starts: run.starts, number: run.number };
            is_sender && self.links.is_current(node, (run, by.identity), token, cx)
        };
        match Message::decode(&mut bytes)? {
            message if self.phase == Phase::Applying => {
                self.hear_as_applicant(node, message, cx)?;
            }
            _ if !self.is_member() => {}
            Message::Knock => self.challenge(node, cx),
            Message::Challenge(token) => {
                self.note_seated(node, cx);
                let _ = self.challenges.insert(node, token);
            }
            Message::Introduction { challenge, name, greeting, by }
                if greeting.from == id && is_current(&by, challenge) =>
            {
                self.hear_introduction(run, name, (greeting, &by), cx);
            }
            Message::Answer(it) if is_current(&it.by, it.to) => {
                // One member that has applied the removal is enough. Most of those that this one knows may have left too.
                let has_left = decode_all(bytes) == Ok(HasLeft::ForGood);
                if has_left && self.gate.is_of_group(&it.by) && !self.gate.asks() {
                    self.end(End::Left, cx);
                } else {
                    self.hear_answer(run, &it, cx);
                }
            }
            Message::Apply => self.tell_leader(Content::Applicant(node), cx),
            Message::Join { challenge, name } => self.hear_join(id, challenge, name, cx),
            Message::Introduction { .. } | Message::Answer(_) | Message::Seated(..) => {}
        }
        Ok(())
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn hear_member<'a>(
        &mut self,
        from: Slot,
        content: &Content,
        rest: &'a [u8],
        cx: &mut Context<'_>,
    ) -> Result<ForMerging<'a>, Malformed> {
        self.agreement.note_running(from);
        match *content {
            _ if self.phase != Phase::Running => {}
            Content::Merging => return Ok(Some((from, rest))),
            Content::Raft(ref header)
                if cx.holds_back_append(self.replica.raft(), from, &header.message) => {}
            Content::Raft(header) => {
                let mut entries = cx.buffers.entries.take();
                let chunk = log::decode_body(&header, rest, &mut entries)?;
                let fit = self.compared.fit(&self.replica, &self.book, (from, &header), &entries);
                if let Fit::Ask(question) = fit {
                    self.send(from, Content::Raft(question), encoding!(()), cx);
                } else if fit.may_take() {
                    let input = Input::Message { from, header, entries: &entries, chunk };
                    let _ = self.step_with(input, &mut NewEntries::received(&header, rest), cx);
                }
                cx.buffers.entries.keep(&mut entries);
            }
            Content::Proposals => proposals::hear(self, from, rest, cx)?,
            _ if *content == UPGRADE => self.hear_upgrade(from, rest, cx)?,
            request => self.hear_as_leader(request, cx),
        }
        Ok(None)
    }
}

impl<S: State> Drive<S, NoKeys> for Raft<S> {
    const NUMBER: u8 = 1;

    const CAPACITIES: u64 = 0;
    const MEMBER_IN_SNAPSHOT: usize = crate::replica::MEMBER_IN_ROSTER;
    type Seed = recovery::Seed;
    type Message = List<u8, RAFT_MESSAGE>;

    fn prepare(
        _: Now,
        own: &Own,
        _: Option<NoKeys>,
        records: Records<'_>,
    ) -> Result<Self::Seed, RecoverError> {
        let config = &own.config;
        if config.operator.is_some()
            || !config.clients.is_empty()
            || config.founders.iter().any(|it| it.key.is_some())
        {
            return Err(ConfigError::Unused.into());
        }
        recovery::Seed::new(own, records)
    }

    #[inline(always)]
    fn assemble(own: &Own, seed: Self::Seed, state: Encoded<S>) -> Self {
        Self::around(own, seed, state)
    }

    fn recover(&mut self, now: Now, own: &Own, records: Records<'_>) -> Result<(), RecoverError> {
        self.read(now, own, records)
    }

    fn gather(&mut self, from: NodeId, fragment: Fragment, bytes: &[u8]) -> Option<Self::Message> {
        self.fragments.take(from, fragment, bytes)
    }

    fn image(&mut self, cx: &mut Context<'_>) {
        if let Phase::Ending(end) | Phase::Ended(end) = self.phase
            && end != End::OtherGroup
        {
            cx.record(Kind::Ended, encoding!(end));
        }
        if self.phase != Phase::Applying {
            self.store_book(cx);
            cx.record(Kind::Gate, encoding!(self.gate.kept()));
            log::image(&self.replica, cx);
        }
        // The first image of a start is written before the member has applied its log.
        if self.replica.overflows() || self.committed > self.replica.raft().log().start() {
            self.store_commit(cx);
        }
    }

    fn synced(&mut self, written: &Written, cx: &mut Context<'_>) {
        if !self.is_member() {
            return;
        }
        if let Some(receipt) = written.log {
            let _ = self.step(Input::Persisted(receipt), cx);
        }
        if let Some(snapshot) = written.snapshot {
            let _ = self.step(Input::Stored(snapshot), cx);
        }
    }

    fn hear<'a>(
        &mut self,
        (node, run): (NodeId, Run),
        bytes: &'a [u8],
        cx: &mut Context<'_>,
    ) -> Result<ForMerging<'a>, Malformed> {
        let Some((&LINKED, mut bytes)) = bytes.split_first() else {
            return self.hear_unlinked((node, run), bytes, cx).map(|()| None);
        };
        let envelope = Envelope::decode(&mut bytes)?;
        let content = Content::decode(&mut bytes)?;
        if !self.is_member() {
            return Ok(None);
        }
        let Some(from) = self.admit((node, run), envelope, cx) else {
            self.challenge(node, cx);
            return Ok(None);
        };
        self.hear_member(from, &content, bytes, cx)
    }

    fn send_for_merging(&self, to: Slot, message: Encoding<'_>, cx: &mut Context<'_>) {
        if self.phase == Phase::Running {
            self.send(to, Content::Merging, message, cx);
        }
    }

    fn send_for_proposals(&self, to: Slot, message: Encoding<'_>, cx: &mut Context<'_>) {
        self.send(to, Content::Proposals, message, cx);
    }

    fn replica_mut(&mut self) -> &mut Replica<Encoded<S>> {
        &mut self.replica
    }

    fn feed(&mut self, input: Input<'_, Command>, cx: &mut Context<'_>) -> Result<(), Refused> {
        match self.phase {
            Phase::Running => self.step(input, cx),
            _ => Err(Refused::NotLeader { leader: None }),
        }
    }

    fn remove(&mut self, node: NodeId, successor: Option<NodeId>) -> Result<(), Refused> {
        self.begin_removal(Removal { node, successor })
    }

    fn settle(&mut self, cx: &mut Context<'_>) {
        if self.phase != Phase::Running {
            self.advance_phase(cx);
        }
        if self.phase == Phase::Running {
            if cx.is_due(self.replica.deadline()) {
                let _ = self.step(Input::Tick, cx);
            }
            while self.replica.take_wish_to_send() {
                let _ = self.step(Input::Tick, cx);
            }
            if !self.lists_founders && self.replica.raft().leads() {
                self.enter_founders(cx);
            }
            if !self.agreement.is_settled(self.replica.state().edition()) {
                self.follow_agreement(cx);
            }
            if self.repeat_at.min(self.record_at) <= cx.now.mono {
                self.do_chores(cx);
            }
            if self.book.have_left() {
                self.end(End::Left, cx);
            }
        }
        if self.is_member() {
            self.knock(cx);
            if !(self.challenges.is_empty() && self.answers.is_empty()) {
                self.send_descriptions(cx);
            }
        }
    }

    fn recall_commit(&mut self, entry: EntryId, cx: &mut Context<'_>) {
        if self.is_member() && !self.gate.asks() {
            self.replica.recall_commit(entry);
            let _ = self.step(Input::Tick, cx);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let knocks = self.links.to.values().map(|it| it.knock_at);
        match self.phase {
            Phase::Applying | Phase::Introducing(_) => knocks.chain([self.repeat_at]).min(),
            Phase::Running => knocks
                .chain(self.replica.deadline())
                .chain(self.agreement.deadline())
                .chain(self.removals.first().map(|_| self.repeat_at))
                .min(),
            Phase::Ending(_) | Phase::Ended(_) => None,
        }
    }

    fn status(&self) -> Status {
        match (self.replica.raft().stopped(), self.phase) {
            (Some(why), _) => Status::Stopped(Stop::Inconsistent(why)),
            (_, Phase::Applying | Phase::Introducing(_) | Phase::Ending(_)) => Status::Waiting,
            (_, Phase::Running) => Status::Running,
            (_, Phase::Ended(End::Left)) => Status::Left,
            (_, Phase::Ended(End::LostDisk)) => Status::Stopped(Stop::LostDisk),
            (_, Phase::Ended(End::OlderDisk)) => Status::Stopped(Stop::OlderDisk),
            (_, Phase::Ended(End::OtherGroup)) => Status::Stopped(Stop::OtherGroup),
        }
    }

    fn replica(&self) -> &Replica<Encoded<S>> {
        &self.replica
    }

    fn node_at(&self, slot: Slot) -> Option<NodeId> {
        self.book.entry(slot).map(|it| it.node)
    }

    fn pending(&self) -> List<NodeId, { MOST.members }> {
        let voters = self.replica.raft().configuration().electorate();
        let staying = self.replica.roster().members().filter(|it| !it.1.leaves);
        let learners = staying.filter(|it| !voters.contains(it.0)).map(|it| it.1.life.node);
        let successors = self.removals.iter().filter_map(|it| it.successor);
        let absent = successors.filter(|it| self.replica.roster().latest(*it).is_none());
        List::first_of(learners.chain(absent))
    }

    fn member_list(&self, own: &Own) -> Option<MemberList> {
        let staying = || self.book.page.members.values().filter(|it| !it.leaves);
        let has_joined = |node| own.config.founders.iter().all(|it| it.id != node);
        staying().any(|it| has_joined(it.node)).then(|| MemberList {
            as_of: self.book.page.as_of,
            nodes: List::first_of(staying().map(|it| it.node)),
        })
    }

    fn held_by(&self) -> HeldBy {
        self.agreement.standing(self.replica().state().edition()).held_by
    }

    fn expects_version(&self) -> bool {
        self.agreement.expects_soon(self.replica().state().edition().version)
    }
}
