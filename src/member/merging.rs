//! A member that goes on without a quorum: [`Degraded`] with its records, its clients and its merges.

mod backup;
mod pieces;
#[cfg(feature = "__simulator")]
pub(super) mod view;

use super::buffers::Encoding;
use super::config::require;
use super::encoded::{Command, Encoded, LongBytes};
use super::frames::Fragment;
use super::journal::Written;
use super::mode::{Context, Drive, ForMerging, MERGES, Own, Run, capacities};
use super::records::{Kind, Records};
use super::requests::{Caller, MemberList, NeedEnd, Reply};
use super::{ConfigError, Member, Mode, Output, RecoverError, Status, Stop};
use crate::bounded::{List, Map, apart};
use crate::codec::{Codec, Malformed, decode_all};
use crate::crdt::{Actor, Document};
use crate::event::Event;
use crate::group::degraded::hosting::{Beside, Session, paced};
use crate::group::degraded::{self, Happened, Present};
use crate::group::{Degraded, Mergeable};
use crate::id::{ClientId, EntryId, NodeId, Slot};
use crate::limits::{
    ACTORS, COMMAND, DOCUMENT, MOST, NAME, PART, TEXT, VALUES, by_backend, inline, larger,
};
use crate::machine::{Machine, Outbox, Refused};
use crate::replica::{self, Replica};
use crate::rules::agreement::HeldBy;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};
use pieces::Pieces;

/// The bytes of a part: what its actors have seen, its removals, and values of five commands.
const PART_BYTES: usize = 64 + 60 * ACTORS + 34 * PART + 5 * COMMAND;
/// A part takes two round trips, so it should be long. But it is lost with any of its frames.
const COMMANDS_IN_PART: usize = by_backend(9, 4);
/// The bytes of a snapshot with nothing but short responses and a full document.
const SNAPSHOT_BYTES: usize = 128 + 40 * MOST.sessions + DOCUMENT / 2 * 3;

type DocumentOf<S> = Document<<S as Mergeable>::Place, <S as Mergeable>::Data>;
type OutputOf<S> = degraded::Output<<S as Mergeable>::Place, <S as Mergeable>::Data>;

/// Adds the degraded mode to [`Raft`](super::Raft) or [`Hybrid`](super::Hybrid), for a state that is [`Mergeable`].
///
/// A member without a quorum applies a [`Request::Anyway`](super::client::Request::Anyway) to a copy of the state, stores the change, and
/// answers. The group merges such changes when it has a quorum again. They are safe against crashes, and not against liars.
/// A member takes them [for a limited time](super::Config::with_degraded). If it is removed before they are merged, it [reports](Output::Orphaned) them.
///
/// ```
/// # use quorate::{data::Data, member::{Member, Merging, Raft}};
/// fn freshest(member: &Member<Merging<Raft<Data>>>) -> &Data {
///     member.unmerged().unwrap_or(member.state())
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Merging<M: Mode<State: Mergeable>> {
    inner: M,
    /// `None` while the log is empty. The group has not accepted these files then, and the node's former ones may have used its actor.
    degraded: Option<Degraded<M::State>>,
    /// The last entry that was applied, as the records have it. A member that finds no quorum after a start returns to it.
    applied: EntryId,
    /// From when on it does so.
    recalls_at: Option<Instant>,
    /// The client of each change that waits for the disk.
    callers: Map<ClientId, Caller, { MOST.sessions }>,
    kept: Kept,
    session: Session,
}

/// What the outputs of [`Degraded`] leave behind.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Kept {
    merged_at: EntryId,
    orphans: List<u8, { inline(larger(2 * DOCUMENT, MOST.snapshot)) }>,
    answered: List<ClientId, { MOST.sessions }>,
    merge: Option<Pieces>,
}

impl Kept {
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn orphan(&mut self, values: usize, document: &impl Codec, cx: &mut Context<'_>) {
        self.orphans.clear();
        if document.encode(&mut self.orphans).is_err() {
            self.orphans.clear();
        }
        cx.record(Kind::Orphans, encoding!(self.orphans));
        cx.output(Output::Orphaned(values));
    }
}

impl<M: Mode<State: Mergeable>> Mode for Merging<M> {
    type State = M::State;
    type Keys = M::Keys;
}

impl<M: Mode<State: Mergeable>> Member<Merging<M>> {
    /// Whether this member has no quorum, and takes changes without one.
    pub fn is_degraded(&self) -> bool {
        self.mode.is_degraded()
    }

    /// The state with the changes that the log lacks. If it is `None`, this member knows none.
    pub fn unmerged(&self) -> Option<&M::State> {
        self.mode.unmerged()
    }

    /// The document of the last [`Output::Orphaned`]. The member's files keep it until the next one.
    ///
    /// Until the slot of a removed member has a new owner, a client can still merge its changes: send [`Mergeable::merge`] of each part that
    /// the group's document [lacks](Document::missing).
    pub fn orphans(&self) -> Option<DocumentOf<M::State>> {
        decode_all(&self.mode.kept.orphans).ok()
    }
}

fn check_capacities(members: usize, document: usize, snapshot: usize) -> Result<(), ConfigError> {
    // The log is an actor too. One change must be able to replace a value of each member.
    require("QUORATE_ACTORS", ACTORS, members.saturating_add(1))?;
    require("QUORATE_PART", PART, members)?;
    require("QUORATE_DOCUMENT", document, PART_BYTES)?;
    require("QUORATE_SNAPSHOT", snapshot, SNAPSHOT_BYTES)
}

fn config(own: &Own) -> degraded::Config {
    let mut config = paced(own.config.degraded.unwrap_or_default(), own.config.timeout);
    let longest = own.config.longest_command().saturating_mul(COMMANDS_IN_PART);
    config.exchange.bytes = config.exchange.bytes.min(longest);
    config
}

impl<M: Mode<State: Mergeable>> Merging<M> {
    /// The document of a restored group knows the actors of the former founders.
    fn actor(&self, own: &Own) -> Actor {
        let raft = self.replica().raft().config();
        Actor::new(raft.me, raft.since.max(own.origin.index()))
    }

    #[inline(never)]
    fn start_degraded(&mut self, own: &Own) {
        let degraded = Degraded::new(config(own), self.actor(own));
        self.degraded = Some(degraded.restarted(self.kept.merged_at.index));
    }

    #[inline(never)]
    fn read_changes(&mut self, records: Records<'_>) -> Result<(), RecoverError> {
        let (Some(degraded), Some(mut bytes)) =
            (&mut self.degraded, records.of(Kind::Document).last())
        else {
            return Ok(());
        };
        let document = &mut DocumentOf::<M::State>::default();
        document.decode_in_place(&mut bytes).map_err(|_| RecoverError::Unreadable)?;
        for change in records.after(Kind::Document).of(Kind::Change) {
            apart(|| document.join(&decode_all(change)?).map_err(|_| Malformed))?;
        }
        degraded.restore(&self.inner.replica().state().inner, document);
        Ok(())
    }

    /// `weight` is the length of a client's command.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn step(
        &mut self,
        happened: Happened<'_, M::State>,
        weight: usize,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        let (Self { inner, degraded: Some(degraded), kept, callers, .. }, now) = (self, cx.now)
        else {
            return Err(Refused::NeedsQuorum);
        };
        let present = Present::of(inner.replica()).with_state(&inner.replica().state().inner);
        let beside = Beside {
            replica: Some(inner.replica()),
            weight,
            pieces: inner.replica().state().pieces.len(),
            is_submitting: kept.merge.is_some(),
            successors: inner.successors(),
        };
        degraded.step_beside(
            now,
            degraded::Input { present, happened },
            &beside,
            &mut Performer { inner, kept, cx },
        )?;
        while let Some(client) = kept.answered.pop() {
            if let Some(to) = callers.remove(&client) {
                cx.respond(to, degraded.answer(client).cloned().into());
            }
        }
        Ok(())
    }

    /// Submits the pieces of a merge, as far as there is room. [`Degraded`] repeats a merge that does not arrive.
    fn submit_merge(&mut self, cx: &mut Context<'_>) {
        let Self { inner, kept, session, .. } = self;
        if kept.merge.as_mut().is_some_and(|it| !it.submit(inner, session, cx)) {
            kept.merge = None;
        }
    }
}

impl<M: Mode<State: Mergeable>> Drive<M::State, M::Keys> for Merging<M> {
    const NUMBER: u8 = M::NUMBER | MERGES;

    const CAPACITIES: u64 =
        capacities(M::CAPACITIES, &[ACTORS, DOCUMENT, NAME, PART, TEXT, VALUES]);
    const MEMBER_IN_SNAPSHOT: usize = M::MEMBER_IN_SNAPSHOT;
    type Seed = M::Seed;
    type Message = M::Message;

    fn prepare(
        now: Now,
        own: &Own,
        keys: Option<M::Keys>,
        records: Records<'_>,
    ) -> Result<M::Seed, RecoverError> {
        if M::NUMBER & MERGES != 0 {
            return Err(ConfigError::Unused.into());
        }
        check_capacities(own.config.limits().members, DOCUMENT, MOST.snapshot)?;
        M::prepare(now, own, keys, records)
    }

    #[inline(always)]
    fn assemble(own: &Own, seed: M::Seed, state: Encoded<M::State>) -> Self {
        Self {
            degraded: None,
            applied: EntryId::ZERO,
            recalls_at: None,
            callers: Map::new(),
            kept: Kept::default(),
            session: Session::new(own.run.number),
            inner: M::assemble(own, seed, state),
        }
    }

    fn recover(&mut self, now: Now, own: &Own, records: Records<'_>) -> Result<(), RecoverError> {
        apart(|| self.inner.recover(now, own, records))?;
        self.kept.merged_at = records.last(Kind::Merged)?.unwrap_or(EntryId::ZERO);
        apart(|| records.last(Kind::Orphans).map(|it| self.kept.orphans = it.unwrap_or_default()))?;
        self.applied =
            records.last(Kind::Applied)?.unwrap_or(EntryId::ZERO).max(self.kept.merged_at);
        self.recalls_at = Some(now.mono.after(config(own).after));
        if records.after(Kind::Merged).of(Kind::Document).next().is_some() {
            self.start_degraded(own);
        }
        self.read_changes(records)
    }

    fn gather(&mut self, from: NodeId, fragment: Fragment, bytes: &[u8]) -> Option<Self::Message> {
        self.inner.gather(from, fragment, bytes)
    }

    fn image(&mut self, cx: &mut Context<'_>) {
        self.inner.image(cx);
        cx.record(Kind::Applied, encoding!(self.applied));
        cx.record(Kind::Merged, encoding!(self.kept.merged_at));
        cx.record(Kind::Orphans, encoding!(self.kept.orphans));
        if let Some(document) = self.degraded.as_ref().and_then(Degraded::document) {
            cx.record(Kind::Document, encoding!(document));
        }
    }

    fn synced(&mut self, written: &Written, cx: &mut Context<'_>) {
        self.inner.synced(written, cx);
        if let Some(number) = written.change {
            let _ = self.step(Happened::Stored(number), 0, cx);
        }
    }

    fn hear<'a>(
        &mut self,
        from: (NodeId, Run),
        message: &'a [u8],
        cx: &mut Context<'_>,
    ) -> Result<ForMerging<'a>, Malformed> {
        if let Some((from, bytes)) = self.inner.hear(from, message, cx)? {
            apart(|| {
                decode_all(bytes)
                    .map(|ref message| _ = self.step(Happened::Message { from, message }, 0, cx))
            })?;
        }
        Ok(None)
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn take_unmerged(
        &mut self,
        from: Caller,
        bytes: &[u8],
        is_repeated: bool,
        cx: &mut Context<'_>,
    ) {
        let (client, sequence) = (ClientId::new(from.attempt.client >> 2), from.attempt.number);
        let Some(command) = &Encoded::<M::State>::decode(bytes) else {
            return cx.reply(from, Reply::Rejected);
        };
        let is_known = self.degraded.as_ref().is_some_and(|it| it.has_answered(client, sequence));
        let may = is_known || (!is_repeated && self.is_degraded());
        let earlier = may.then(|| self.callers.insert(client, from).ok()).flatten();
        let write = Happened::Write { client, sequence, command };
        if earlier.is_some() && self.step(write, bytes.len(), cx).is_ok() {
            return;
        }
        self.callers.remove(&client);
        cx.reply(
            from,
            match self.replica().raft().leader() {
                _ if is_repeated => Reply::Unknown,
                Some(leader) => Reply::NotLeader(self.node_at(leader)),
                None => Reply::Busy,
            },
        );
    }

    fn settle(&mut self, cx: &mut Context<'_>) {
        self.inner.settle(cx);
        if self.degraded.is_none() && self.replica().raft().log().last() != EntryId::ZERO {
            self.start_degraded(cx.own);
        }
        self.recalls_at.take_if(|at| *at <= cx.now.mono);
        if self.recalls_at.is_none()
            && self.replica().raft().leader().is_none()
            && self.replica().applied().entry < self.applied
        {
            self.inner.recall_commit(self.applied, cx);
        }
        let Self { inner, kept, session, .. } = self;
        if kept.merge.as_mut().is_some_and(|it| !it.follow(inner.replica(), session)) {
            kept.merge = None;
        }
        let _ = self.step(Happened::Nothing, 0, cx);
        self.submit_merge(cx);
        let log = self.inner.replica().state().inner.document().seen();
        if matches!(self.inner.status(), Status::Left | Status::Stopped(_))
            // A member with an unusable state goes on later, and merges its changes then.
            && self.why_unusable().is_none()
            && let Some(document) = self
                .degraded
                .as_ref()
                .and_then(Degraded::document)
                .filter(|it| !log.includes(it.seen()))
        {
            self.kept.orphan(document.unseen_by(log), document, cx);
        }
        let applied = self.replica().applied().entry;
        if applied > self.applied && cx.journal.has_records() {
            self.applied = applied;
            cx.record(Kind::Applied, encoding!(applied));
        }
    }

    fn deadline(&self) -> Option<Instant> {
        [self.inner.deadline(), self.recalls_at, self.degraded.as_ref().and_then(Machine::deadline)]
            .into_iter()
            .flatten()
            .min()
    }

    /// The group would never merge the changes of a member that it has removed.
    fn is_degraded(&self) -> bool {
        let raft = self.replica().raft();
        self.degraded.as_ref().is_some_and(Degraded::is_degraded)
            && self.status() == Status::Running
            && raft.configuration().members().contains(raft.config().me)
    }

    fn send_for_merging(&self, to: Slot, message: Encoding<'_>, cx: &mut Context<'_>) {
        self.inner.send_for_merging(to, message, cx);
    }
    fn send_for_proposals(&self, to: Slot, message: Encoding<'_>, cx: &mut Context<'_>) {
        self.inner.send_for_proposals(to, message, cx);
    }
    #[cfg(feature = "alloc")]
    fn freeze_checkpoint(&mut self) -> Option<super::background::FrozenCheckpoint<M::State>> {
        self.inner.freeze_checkpoint()
    }
    #[cfg(feature = "alloc")]
    fn adopt_checkpoint(&mut self, checkpoint: crate::group::EncodedCheckpoint) {
        self.inner.adopt_checkpoint(checkpoint);
    }
    fn replica_mut(&mut self) -> &mut Replica<Encoded<M::State>> {
        self.inner.replica_mut()
    }
    fn feed(
        &mut self,
        input: replica::Input<'_, Command>,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        self.inner.feed(input, cx)
    }
    fn remove(&mut self, node: NodeId, successor: Option<NodeId>) -> Result<(), Refused> {
        self.inner.remove(node, successor)
    }
    fn serve_end(&self, to: Caller, need: NeedEnd, cx: &mut Context<'_>) {
        self.inner.serve_end(to, need, cx);
    }
    fn is_outdated(&self) -> bool {
        self.inner.is_outdated()
    }
    fn invite(&mut self, from: Caller, cx: &mut Context<'_>) -> bool {
        self.inner.invite(from, cx)
    }
    fn take_signed(&mut self, from: Caller, bytes: &[u8], cx: &mut Context<'_>) {
        self.inner.take_signed(from, bytes, cx);
    }
    fn take_certified_query(&mut self, from: Caller, query: &[u8], cx: &mut Context<'_>) {
        self.inner.take_certified_query(from, query, cx);
    }
    fn unmerged(&self) -> Option<&M::State> {
        self.degraded.as_ref()?.state()
    }
    fn recall_commit(&mut self, entry: EntryId, cx: &mut Context<'_>) {
        self.inner.recall_commit(entry, cx);
    }
    fn status(&self) -> Status {
        self.inner.status()
    }
    fn replica(&self) -> &Replica<Encoded<M::State>> {
        self.inner.replica()
    }
    fn node_at(&self, slot: Slot) -> Option<NodeId> {
        self.inner.node_at(slot)
    }
    fn why_unusable(&self) -> Option<Stop> {
        let copy = self.degraded.as_ref().and_then(Degraded::state);
        self.inner.why_unusable().or(copy.filter(|it| it.has_failed()).map(|_| Stop::StateFailed))
    }
    fn member_list(&self, own: &Own) -> Option<MemberList> {
        self.inner.member_list(own)
    }
    fn pending(&self) -> List<NodeId, { MOST.members }> {
        self.inner.pending()
    }
    fn is_between_councils(&self) -> bool {
        self.inner.is_between_councils()
    }
    fn held_by(&self) -> HeldBy {
        self.inner.held_by()
    }
    fn expects_version(&self) -> bool {
        self.inner.expects_version()
    }
    fn room(&self) -> usize {
        self.inner.room()
    }
    fn primary(&self) -> Option<Slot> {
        self.inner.primary()
    }
}

/// Performs each output of [`Degraded`] at once. A list of them would need room for a document in each place.
struct Performer<'a, 'b, M> {
    inner: &'a M,
    kept: &'a mut Kept,
    cx: &'a mut Context<'b>,
}

impl<M: Mode<State: Mergeable>> Outbox<OutputOf<M::State>> for Performer<'_, '_, M> {
    fn is_empty(&self) -> bool {
        true
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: OutputOf<M::State>) {
        let Self { inner, kept, cx } = self;
        match output {
            degraded::Output::StoreAll { number, ref document } => {
                cx.journal.written.change = Some(number);
                cx.record(Kind::Document, encoding!(document));
            }
            degraded::Output::Store { number, delta } => {
                cx.journal.written.change = Some(number);
                cx.record(Kind::Change, encoding!(delta));
            }
            degraded::Output::Forget => {
                kept.merged_at = inner.replica().applied().entry;
                cx.record(Kind::Merged, encoding!(kept.merged_at));
            }
            degraded::Output::Keep { values, ref document } => kept.orphan(values, document, cx),
            degraded::Output::Answer { client, .. } => _ = kept.answered.push(client),
            degraded::Output::Send { to, message } => {
                inner.send_for_merging(to, encoding!(message), cx);
            }
            degraded::Output::Merge(part) => apart(|| {
                let (command, mut whole) = (M::State::merge(part), LongBytes::new());
                if command.encode(&mut whole).is_ok() {
                    kept.merge = Some(Pieces::new(whole, inner.replica()));
                }
            }),
        }
    }

    fn event(&mut self, event: Event) {
        self.cx.event(event);
    }
}

#[test]
#[cfg(not(feature = "alloc"))]
fn a_document_needs_room_for_each_member() {
    let lacks = |variable, least| Err(ConfigError::Capacity { variable, least });
    let check = |members| check_capacities(members, DOCUMENT, MOST.snapshot);
    assert_eq!(check(PART), Ok(()));
    assert_eq!(check(PART + 1), lacks("QUORATE_PART", PART + 1));
    assert_eq!(check(ACTORS), lacks("QUORATE_ACTORS", ACTORS + 1));
}

#[test]
#[cfg(not(feature = "alloc"))]
fn a_document_needs_room_for_a_part_and_a_snapshot_for_a_document() {
    let lacks = |variable, least| Err(ConfigError::Capacity { variable, least });
    assert_eq!(check_capacities(4, 1_936, 3_520), Ok(()));
    assert_eq!(check_capacities(4, 1_935, 3_520), lacks("QUORATE_DOCUMENT", 1_936));
    assert_eq!(check_capacities(4, 1_936, 3_519), lacks("QUORATE_SNAPSHOT", 3_520));
}
