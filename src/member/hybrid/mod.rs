//! A member with Raft and PBFT: a [`Group`], and the member of the council that governs it.

mod admission;
#[cfg(feature = "alloc")]
mod background;
mod backup;
mod checks;
mod constitution;
mod council;
mod critical;
mod ends;
#[cfg(feature = "alloc")]
mod former;
mod generations;
mod intake;
mod keyring;
#[cfg(feature = "__simulator")]
pub(super) mod liar;
mod messages;
mod newcomers;
mod queries;
mod recall;
mod recovery;
mod roll_call;
mod seen;
mod states;
#[cfg(test)]
#[cfg(not(feature = "alloc"))]
mod tests;
mod trust;
mod upgrade;

use super::buffers::Encoding;
use super::encoded::{Command, Encoded};
use super::entries::NewEntries;
use super::frames::{Fragment, Fragments};
use super::journal::Written;
use super::mode::{Context, Drive, ForMerging, Own, Run, capacities};
use super::records::Records;
use super::requests::{Caller, NeedEnd, SignedDecree};
use super::{Keys, Mode, RecoverError, State, Status, Stop, keys::HashOf};
use crate::bounded::{List, apart};
use crate::codec::Malformed;
use crate::council::member::{CouncilMember, Joining, Questions};
use crate::group::wiring::{Governing, Wiring};
use crate::group::{self, Group};
use crate::id::{EntryId, Members, NodeId, Slot};
use crate::limits::{GATHERED, MESSAGE, MOST, PAYLOAD, REPORTED, REQUESTS};
use crate::machine::{Machine, Refused};
use crate::replica::{self, Replica};
use crate::rules::agreement::{Agreement, HeldBy};
use crate::time::{Instant, Now};
use constitution::Constitution;
use council::Surroundings;
use generations::Generations;
use messages::{Topic, step_group};
pub(super) use trust::Trust;

/// How often the two machines take turns in one step at most. What is left makes the next step due at once.
const TURNS: usize = 64;

type CouncilOf<K> =
    CouncilMember<Constitution<K>, <K as Keys>::Proof, SignedDecree<<K as Keys>::Proof>>;

/// The [`Mode`] of a group in which Raft orders normal commands, and PBFT critical ones. Of `3f + 1` members, `f` may fail or lie.
///
/// A [critical](super::client::Request::Critical) command and its answer hold although members lie. A normal command and a read are safe
/// against crashes only, until a later critical command covers them: see [`group`]. The state machine must refuse a command that has to be
/// critical unless its [position is certified](crate::Position::is_certified).
///
/// The group needs at least four founders, each with [a key](super::Node::with_key).
/// A member with erased files stops. One with older files counts among the `f`.
///
/// To add a node, start it with the present members as its [contacts](super::Config::with_contacts), and let the operator
/// [add](super::client::Request::Add) it. The node is [pending](super::Member::pending), and counts toward no quorum, until `f + 1` members have
/// seen that it runs with the listed key, hears them, and knows their keys. Below [rules 8](crate::rules) an added node counts at once, and is
/// one of the `f` faulty members until it runs. A [replacement](super::client::Request::Replace) removes the predecessor in the step that
/// admits the node, and needs no free slot. The members [refuse](super::client::Refusal::WouldStop) a change after which no quorum would run.
///
/// Members keep the signed proofs of the last 256 changes, or of two without an allocator. A member that was away follows these as
/// soon as it reaches one node that has them. If it has missed more, it is [waiting](Status::Waiting) for the present members as its contacts.
///
/// ```
/// # use quorate::{group::OPERATOR, id::*, lease::Custody, member::*, time::Now};
/// # fn example<K: Keys>(now: Now, state: Custody, founders: [(NodeId, PublicKey); 4], [own, operator, ann]: [K; 3], random: fn() -> u64)
/// # -> Result<(), Box<dyn std::error::Error>> {
/// let config = Config::new(GroupId::new(7), founders.map(|(id, key)| Node::new(id).with_key(key)))
///     .with_operator(operator.public())
///     .with_client(ClientId::new(1), ann.public());
/// let start = Start::new(&config, founders[0].0, state, random()).with_keys(own);
/// let member = Member::<Hybrid<Custody, K>>::recover(now, start, [&[], &[]])?;
/// let ann = Client::<Custody>::new(&config, random())?.with_keys(ClientId::new(1), ann)?;
/// let operator = Client::<Custody>::new(&config, random())?.with_keys(OPERATOR, operator)?;
/// # Ok(()) }
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Hybrid<S: State, K: Keys> {
    group: Group<Encoded<S>, HashOf<K>>,
    council: CouncilOf<K>,
    wiring: Wiring,
    fragments: Fragments,
    host: Surroundings<K>,
    generations: Generations<K::Proof>,
    phase: Phase,
    /// Whether the member may have signed something with these files.
    has_joined: bool,
    /// What the group wants of the council.
    errands: messages::Errands,
    agreement: Agreement<K::Proof>,
    second: queries::Second<S>,
    #[cfg(feature = "alloc")]
    former: Option<former::Former>,
    #[cfg(feature = "alloc")]
    job: Option<background::Job<S>>,
}

/// How far a member takes part.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, bytes must be inline")]
enum Phase {
    /// No council that it knows has it as a member. It asks its contacts again then.
    Outside(Questions),
    /// Its files are new, and it asks whether it has taken part before.
    Asking(Joining),
    /// It begins once this record is durable.
    Beginning(u64),
    Running,
    /// It was removed, and serves the others until a quorum of them holds the opening. These have said so; it asks the rest again then.
    Leaving(Members, Questions),
    Left,
    Stopped(Stop),
}

impl<S: State, K: Keys> Mode for Hybrid<S, K> {
    type State = S;
    type Keys = K;
}

impl<S: State, K: Keys> Hybrid<S, K> {
    const fn constitution(&self) -> &Constitution<K> {
        self.council.council().state()
    }

    /// Whether the group takes steps.
    const fn has_log(&self) -> bool {
        matches!(self.phase, Phase::Running | Phase::Leaving(..))
    }

    #[expect(clippy::needless_pass_by_value, reason = "a machine takes its input by value")]
    fn step(
        &mut self,
        input: group::Input<'_, Command, HashOf<K>>,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        self.step_with(&input, &mut NewEntries::default(), cx)
    }

    fn step_with(
        &mut self,
        input: &group::Input<'_, Command, HashOf<K>>,
        new: &mut NewEntries<'_>,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        if !self.has_log() {
            return Err(Refused::NotLeader { leader: None });
        }
        let result = step_group(
            &mut self.group,
            (self.council.council().state(), &mut self.errands),
            input,
            new,
            cx,
        );
        #[cfg(feature = "alloc")]
        self.clone_for_host();
        result
    }

    /// Tells the group what the council has decided, and gives it the time.
    fn turn_of_group(&mut self, cx: &mut Context<'_>) {
        if let Some(late) = self.wiring.follow(&self.council) {
            late.for_each(|it| self.council.drop_request(cx.now, it, &mut self.host.with(cx)));
            #[cfg(feature = "alloc")]
            self.keep_former();
            let state = self.council.council().state();
            if state.node_at(self.host.ring.me).is_some_and(|it| it.id != cx.own.node) {
                self.group.give_up_slot();
            }
            let _ = step_group(
                &mut self.group,
                (state, &mut self.errands),
                &group::Input::Charter(state.charter()),
                &mut NewEntries::default(),
                cx,
            );
            #[cfg(feature = "alloc")]
            self.clone_for_host();
        }
        if let Some(input) = self.wiring.accuse(self.council.council().pbft().accused()) {
            let _ = self.step(input, cx);
        }
        if cx.is_due(self.group.deadline()) {
            let _ = self.step(group::Input::Tick, cx);
        }
        while self.group.take_wish_to_send() {
            let _ = self.step(group::Input::Tick, cx);
        }
        if let Some(checkpoint) = self.errands.state.take() {
            self.ask_for_state(checkpoint, cx);
        }
        if let Some((to, request)) = self.wiring.settle(cx.now.mono, &self.group) {
            self.constitution().tell(to, messages::Topic::Fetch(request), cx);
        }
    }

    /// Tells the council what the group wants, and gives it the time. Returns whether either may have more to do.
    fn turn_of_council(&mut self, cx: &mut Context<'_>) -> bool {
        let before = self.council.council().executed();
        if core::mem::take(&mut self.errands.ends_turn) {
            self.council.end_turn();
        }
        if let Some((sequence, decree)) = self.errands.decree.take() {
            self.submit_decree(sequence, decree, cx);
        }
        if !self.agreement.is_settled(self.group.replica().state().edition()) {
            apart(|| self.follow_agreement(cx).into_iter().for_each(|it| self.submit(it, cx)));
        }
        if cx.is_due(self.council.deadline()) {
            self.council.tick(cx.now, &mut self.host.with(cx));
        }
        if self.wiring.has_gathered(cx.now.mono, &self.council, None) {
            self.council.release(cx.now, &mut self.host.with(cx));
        }
        self.follow_end(cx) || self.council.council().executed() != before
    }
}

impl<S: State, K: Keys> Drive<S, K> for Hybrid<S, K> {
    const NUMBER: u8 = 2;

    const CAPACITIES: u64 =
        capacities(0, &[MESSAGE, MOST.batch, MOST.sessions, PAYLOAD, REPORTED, REQUESTS]);
    const MEMBER_IN_SNAPSHOT: usize = 0;
    type Seed = recovery::Seed<K>;
    type Message = List<u8, GATHERED>;

    fn prepare(
        _: Now,
        own: &Own,
        keys: Option<K>,
        records: Records<'_>,
    ) -> Result<Self::Seed, RecoverError> {
        if own.config.clock_drift.is_some() {
            return Err(super::ConfigError::Unused.into());
        }
        recovery::Seed::new(own, keys.ok_or(super::ConfigError::Keys)?, records)
    }

    #[inline(always)]
    fn assemble(own: &Own, seed: Self::Seed, state: Encoded<S>) -> Self {
        Self::around(own, seed, state)
    }

    fn recover(&mut self, _: Now, own: &Own, records: Records<'_>) -> Result<(), RecoverError> {
        self.read(own, records)
    }

    fn gather(&mut self, from: NodeId, fragment: Fragment, bytes: &[u8]) -> Option<Self::Message> {
        self.fragments.take(from, fragment, bytes)
    }

    fn image(&mut self, cx: &mut Context<'_>) {
        self.write_image(cx);
    }

    fn synced(&mut self, written: &Written, cx: &mut Context<'_>) {
        use crate::council::Input;
        for input in [
            written.log.map(replica::Input::Persisted),
            written.snapshot.map(replica::Input::Stored),
        ]
        .into_iter()
        .flatten()
        {
            let _ = self.feed(input, cx);
        }
        let both = [
            written.council.map(|it| (it.0, Input::Persisted(it.1))),
            written.checkpoint.map(|it| (it.0, Input::Stored(it.1))),
        ];
        for (generation, input) in both.into_iter().flatten() {
            if generation == self.host.ring.generation() {
                self.council.feed(cx.now, input, &mut self.host.with(cx));
            }
        }
    }

    fn hear<'a>(
        &mut self,
        from: (NodeId, Run),
        message: &'a [u8],
        cx: &mut Context<'_>,
    ) -> Result<ForMerging<'a>, Malformed> {
        self.receive(from, message, cx)
    }

    fn send_for_merging(&self, to: Slot, message: Encoding<'_>, cx: &mut Context<'_>) {
        self.constitution().send(Members::only(to), Topic::Merging, message, cx);
    }

    fn send_for_proposals(&self, to: Slot, message: Encoding<'_>, cx: &mut Context<'_>) {
        self.constitution().send(Members::only(to), Topic::Proposals, message, cx);
    }

    fn replica_mut(&mut self) -> &mut Replica<Encoded<S>> {
        self.group.replica_mut()
    }

    fn feed(
        &mut self,
        input: replica::Input<'_, Command>,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        self.step(group::Input::Replica(input), cx)
    }

    fn remove(&mut self, _: NodeId, _: Option<NodeId>) -> Result<(), Refused> {
        Err(Refused::Meaningless)
    }

    fn serve_end(&self, to: Caller, need: NeedEnd, cx: &mut Context<'_>) {
        self.send_part_of_end(to, need, cx);
    }

    fn is_outdated(&self) -> bool {
        self.generations.is_outdated
    }

    fn invite(&mut self, from: Caller, cx: &mut Context<'_>) -> bool {
        self.invite_client(from, cx)
    }

    fn take_signed(&mut self, from: Caller, bytes: &[u8], cx: &mut Context<'_>) {
        self.serve_client(from, bytes, cx);
    }

    fn take_certified_query(&mut self, from: Caller, query: &[u8], cx: &mut Context<'_>) {
        self.serve_query(from, query, cx);
    }

    fn settle(&mut self, cx: &mut Context<'_>) {
        #[cfg(feature = "alloc")]
        if self.must_end_job() {
            self.end_job(cx);
        }
        self.take_gathered(cx);
        for _ in 0..TURNS {
            self.advance_phase(cx);
            if self.has_log() {
                self.turn_of_group(cx);
            }
            if self.phase != Phase::Running || !self.turn_of_council(cx) {
                break;
            }
        }
        if self.phase == Phase::Running {
            self.fetch_missing_ends(cx);
        }
        if self.has_log() {
            self.look_for_later_members(cx);
        }
        self.follow_openings(cx);
        self.answer_operator(cx);
        self.answer_applied(cx);
        self.invite_next(cx);
        #[cfg(feature = "alloc")]
        self.release_former(cx);
    }

    #[cfg(feature = "alloc")]
    fn freeze_checkpoint(&mut self) -> Option<super::background::FrozenCheckpoint<S>> {
        self.hand_job_to_host()
    }

    #[cfg(feature = "alloc")]
    fn adopt_checkpoint(&mut self, checkpoint: group::EncodedCheckpoint) {
        self.take_job_from_host(checkpoint);
    }

    fn recall_commit(&mut self, entry: EntryId, cx: &mut Context<'_>) {
        self.group.recall_commit(entry);
        let _ = self.step(group::Input::Tick, cx);
    }

    fn deadline(&self) -> Option<Instant> {
        #[cfg(feature = "alloc")]
        if self.must_end_job() {
            return Some(Instant::ORIGIN);
        }
        let own = match &self.phase {
            Phase::Outside(it) => return Some(it.due()),
            Phase::Asking(it) => return Some(it.deadline()),
            Phase::Beginning(_) | Phase::Left | Phase::Stopped(_) => return None,
            Phase::Running if self.errands.decree.is_some() => Some(Instant::ORIGIN),
            Phase::Running => {
                let all =
                    [self.council.deadline(), self.agreement.deadline(), self.host.gathers_until()];
                all.into_iter().flatten().min()
            }
            Phase::Leaving(_, it) => Some(it.due()),
        };
        [own, self.group.deadline(), self.wiring.gathers_until].into_iter().flatten().min()
    }

    fn status(&self) -> Status {
        match (
            &self.phase,
            self.replica().raft().stopped().or(self.council.council().pbft().stopped()),
        ) {
            (_, Some(why)) => Status::Stopped(Stop::Inconsistent(why)),
            (Phase::Outside(_) | Phase::Asking(_) | Phase::Beginning(_), _) => Status::Waiting,
            (Phase::Running | Phase::Leaving(..), _) => Status::Running,
            (Phase::Left, _) => Status::Left,
            (Phase::Stopped(why), _) => Status::Stopped(*why),
        }
    }

    fn replica(&self) -> &Replica<Encoded<S>> {
        self.group.replica()
    }

    fn node_at(&self, slot: Slot) -> Option<NodeId> {
        self.constitution().node_at(slot).map(|it| it.id)
    }

    /// Each generation admits one node at most.
    fn successors(&self) -> Option<usize> {
        self.constitution().charter().generation().try_into().ok()
    }

    fn pending(&self) -> List<NodeId, { MOST.members }> {
        let charter = self.constitution().charter();
        let unproven = charter.pending().iter().map(|it| it.seat.node);
        // An admitted node gets its seat with the next council. Until then the group needs a quorum of the former members.
        let admitted = charter.members().iter().filter_map(|it| self.node_at(it));
        let unseated = admitted.filter(|it| !self.host.ring.is_member(*it));
        List::first_of(unseated.chain(unproven))
    }

    fn is_between_councils(&self) -> bool {
        let charter = self.constitution().charter();
        charter.plans_change() || charter.generation() != self.host.ring.generation()
    }

    fn held_by(&self) -> HeldBy {
        self.agreement.standing(self.replica().state().edition()).held_by
    }

    fn expects_version(&self) -> bool {
        self.agreement.expects_soon(self.replica().state().edition().version)
    }

    fn room(&self) -> usize {
        if self.group.is_between_epochs() {
            0
        } else {
            self.group.room_for_requests().unwrap_or(usize::MAX)
        }
    }

    fn primary(&self) -> Option<Slot> {
        let pbft = self.council.council().pbft();
        (self.phase == Phase::Running && pbft.is_active()).then(|| pbft.primary())
    }
}
