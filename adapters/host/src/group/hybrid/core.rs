//! The machine that the driver of such a node steps: a group with its replica.

use super::generation::{Answers, Generation};
use super::seating::EXPECTING;
use super::waiting::Pending;
use crate::config::hybrid::Config;
use crate::group::agreement::{self, Standing};
use crate::group::degraded::Degradable;
use crate::group::raft::driver::Core;
use crate::service::Service;
use crate::service::sealed::{SEALED, Sealed};
use crate::signing::LogHash;
use crate::wire::diagnostics;
use quorate::__private::wiring::Skipping;
use quorate::codec::Codec;
use quorate::group::{
    Charter, Checkpoint, Decree, Fetch, Group, HeldBack, Input, Mode, Output, Segment,
};
use quorate::id::{EntryId, Index, Members, Slot, View};
use quorate::replica::{self, Entry, Replica};
use quorate::time::{Instant, Now, Span};
use quorate::{Event, Machine, Outbox, Refused, StateMachine as _};

/// What the group wants beside the outputs of its replica, with everything that they refer to.
pub(super) enum GroupEffect<C> {
    /// Submit a decree to the council, as this member's request of that number.
    Decree(u64, Decree<C>),
    /// Ask a member for entries.
    Fetch(Slot, Fetch),
    /// Send entries to a member.
    Segment(Slot, Segment, Vec<Entry<C>>),
    /// Fetch a state of the log.
    State(Checkpoint),
    /// Ask the council for its next view.
    EndTurn,
    /// Ask for the group's time, or tell it.
    HeldBack(Members, HeldBack),
}

/// A group, for a [`Driver`](crate::group::raft::driver::Driver).
pub struct GroupCore<S: Service> {
    group: Group<S, LogHash>,
    /// The election timeout in the configuration. That of the group is longer while its cluster is overloaded.
    pub(super) configured_timeout: Span,
    effects: Vec<GroupEffect<S::Command>>,
    generation: Answers,
    /// The nodes that are pending. `None` below rules 8.
    pending: Option<Vec<Pending>>,
    /// The node at each slot.
    nodes: Vec<u64>,
    /// `None` until the member of the council has started.
    council: Option<CouncilView>,
    /// Whether another node has proved that this one is no member any more.
    pub(super) is_left_out: bool,
    /// The snapshot with which a restored group begins, until the group asks for it.
    pub(super) first_state: Option<Vec<u8>>,
}

/// What the node's member of the council says, for operators.
#[derive(Clone, Copy)]
pub(super) struct CouncilView {
    pub(super) view: View,
    pub(super) primary: Slot,
    /// Whether the view has begun.
    pub(super) is_active: bool,
    pub(super) committed: Index,
    pub(super) waiting: usize,
    /// The members that are proved to lie.
    pub(super) accused: Members,
    pub(super) rules: Standing,
    pub(super) costs: [(&'static str, u64); 3],
}

impl CouncilView {
    fn figures(self, node_at: impl Fn(Slot) -> u64) -> Vec<(&'static str, u64)> {
        let own = [
            ("council_view", self.view.number()),
            ("council_primary", node_at(self.primary)),
            ("council_has_primary", self.is_active.into()),
            ("council_committed", self.committed.number()),
            ("council_waiting", self.waiting as u64),
            ("council_accused", self.accused.len() as u64),
        ];
        [&own[..], &self.costs].concat()
    }

    /// The same in one line for operators.
    fn line(self, node_at: impl Fn(Slot) -> u64) -> String {
        let Self { view, committed, waiting, .. } = self;
        let primary = match node_at(self.primary) {
            node if self.is_active => format!("node {node} is the primary of view {view}"),
            _ => format!("waits for view {view}"),
        };
        let accused: Vec<_> = self.accused.iter().map(|it| node_at(it).to_string()).collect();
        let liars = if accused.is_empty() {
            String::new()
        } else {
            format!("; proved to lie: node {}", accused.join(", "))
        };
        format!("{primary}, {committed} positions are committed, {waiting} requests wait{liars}")
    }
}

impl<S: Service<Command: Codec>> GroupCore<S> {
    pub(crate) fn new(group: Group<S, LogHash>, generation: &Generation, nodes: Vec<u64>) -> Self {
        let generation = Answers::new(generation, &nodes);
        Self {
            configured_timeout: group.replica().raft().config().election_timeout,
            group,
            effects: Vec::new(),
            generation,
            pending: None,
            nodes,
            council: None,
            is_left_out: false,
            first_state: None,
        }
    }

    /// The same machine, which calls the node at each slot by another id than its seat has.
    pub(crate) fn calling(self, nodes: Vec<u64>) -> Self {
        Self { nodes, ..self }
    }

    /// The same machine, which tells the operator the keys in this configuration.
    pub(crate) fn naming_keys(mut self, config: &Config) -> Self {
        self.generation.name_keys(config);
        self
    }

    /// The same machine, with the snapshot at which its charter [begins](Charter::beginning_at).
    pub(crate) fn restored(self, snapshot: Option<Vec<u8>>) -> Self {
        let is_needed = self.group.replica().raft().log().start() == EntryId::ZERO;
        Self { first_state: snapshot.filter(|_| is_needed), ..self }
    }

    pub(super) fn generation_bytes(&self) -> &[u8] {
        self.generation.bytes()
    }

    /// Answers others with a newer generation from now on.
    pub(super) fn tell(&mut self, generation: &Generation) {
        self.generation.replace(generation);
    }

    /// Notes that a later generation lacks this node.
    pub(super) const fn leave_out(&mut self) {
        self.is_left_out = true;
    }

    /// Whether the epoch is open, and the group wants nothing of the council.
    pub(super) fn needs_only_raft(&self) -> bool {
        self.effects.is_empty() && self.group.mode() == Mode::Open
    }

    pub(crate) fn excuse_delay(&mut self, now: Now) {
        quorate::__private::wiring::excuse_delay(&mut self.group, now);
    }

    pub(crate) fn count_as_heartbeat(
        &mut self,
        now: Instant,
        before: Index,
        skipping: &mut Skipping,
    ) {
        quorate::__private::wiring::count_as_heartbeat(&mut self.group, now, before, skipping);
    }

    pub(crate) fn set_election_timeout(&mut self, now: Instant, timeout: Span) {
        quorate::__private::wiring::set_election_timeout(&mut self.group, now, timeout);
    }

    pub(crate) fn shrink_log(&mut self) -> quorate::__private::LogMemory {
        quorate::__private::wiring::shrink_log(&mut self.group)
    }

    pub(crate) fn shorten_log(&mut self) -> bool {
        quorate::__private::wiring::shorten_log(&mut self.group)
    }

    pub(crate) const fn defer_commits(&mut self, defers: bool) {
        self.group.defer_commits(defers);
    }

    /// Takes what the member of the council says.
    pub(super) const fn note_council(&mut self, council: CouncilView) {
        self.council = Some(council);
    }

    /// The group.
    #[must_use]
    pub const fn group(&self) -> &Group<S, LogHash> {
        &self.group
    }

    pub(super) fn take_effects(&mut self) -> Vec<GroupEffect<S::Command>> {
        std::mem::take(&mut self.effects)
    }

    /// Takes what the council has decided.
    pub(super) fn follow(
        &mut self,
        now: Now,
        charter: &Charter<S::Command, LogHash>,
        out: &mut impl Outbox<replica::Output>,
    ) {
        // A node that was admitted stays pending until the answers name it as a member.
        if self.pending.is_none() || charter.generation() == self.generation.number() {
            let all = || charter.pending().iter().map(Pending::of).collect();
            self.pending = (charter.rules_number() >= Some(EXPECTING)).then(all);
        }
        self.feed(now, Input::Charter(charter), out);
    }

    /// Takes an input that is not for the replica. Only a replica that has stopped refuses it.
    pub(super) fn feed(
        &mut self,
        now: Now,
        input: Input<'_, S::Command, LogHash>,
        out: &mut impl Outbox<replica::Output>,
    ) {
        let _ = self.step_group(now, input, out);
    }

    fn step_group(
        &mut self,
        now: Now,
        input: Input<'_, S::Command, LogHash>,
        out: &mut impl Outbox<replica::Output>,
    ) -> Result<(), Refused> {
        let mut split = Split { out, others: Vec::new() };
        self.group.step(now, input, &mut split)?;
        for output in split.others {
            // Encoded now, because it refers to the present state.
            self.effects.push(match output {
                Output::Decree { sequence } => {
                    GroupEffect::Decree(sequence, self.group.decree(sequence))
                }
                Output::Fetch { to, request } => GroupEffect::Fetch(to, request),
                Output::Segment { to, segment } => {
                    let entries = self.group.entries_of(&segment).cloned().collect();
                    GroupEffect::Segment(to, segment, entries)
                }
                Output::State(checkpoint) => GroupEffect::State(checkpoint),
                Output::EndTurn => GroupEffect::EndTurn,
                Output::HeldBack { to, word } => GroupEffect::HeldBack(to, word),
                _ => continue,
            });
        }
        Ok(())
    }

    fn node_at(&self, slot: Slot) -> u64 {
        self.nodes.get(slot.position()).copied().unwrap_or(0)
    }

    /// The epoch of the group, in one line for operators.
    fn epoch(&self) -> String {
        let opening = self.group.opening();
        let (epoch, first) = (opening.epoch, opening.base.entry.index.next());
        let [members, former] = self.group.members();
        let why = match opening.commands.len() {
            _ if epoch == 0 => "when the group was founded".to_owned(),
            0 if members != former => format!("at entry {first}, with other members"),
            0 => format!("at entry {first}, because members wished it"),
            1 => format!("at entry {first}, with a critical command"),
            count => format!("at entry {first}, with {count} critical commands"),
        };
        match self.group.mode() {
            Mode::Open => format!("takes part in epoch {epoch}, which began {why}"),
            Mode::Closed => format!("has left epoch {epoch}; PBFT decides how the next one begins"),
            Mode::Removed => format!("is no member any more since epoch {epoch}"),
            _ => format!("fetches the beginning of epoch {epoch}, which began {why}"),
        }
    }
}

impl<S: Service<Command: Codec>> Core<S> for GroupCore<S> {
    fn replica(&self) -> &Replica<S> {
        self.group.replica()
    }

    fn deadline(&self) -> Option<Instant> {
        self.group.deadline()
    }

    fn configured_timeout(&self, _: Sealed) -> Span {
        self.configured_timeout
    }

    fn is_between_epochs(&self, _: Sealed) -> bool {
        self.group.is_between_epochs()
    }

    fn room_for_requests(&self) -> Option<usize> {
        if self.group.is_between_epochs() { Some(0) } else { self.group.room_for_requests() }
    }

    fn is_removed(&self) -> bool {
        let [members, _] = self.group.members();
        self.is_left_out || !members.contains(self.group.replica().raft().config().me)
    }

    fn recall_commit(&mut self, entry: EntryId) {
        self.group.recall_commit(entry);
    }

    fn answer(&self, request: u64) -> Option<String> {
        if request == diagnostics::EPOCH {
            let pending = self.pending.iter().flatten();
            let add = |line, it: &Pending| format!("{line}; node {} is pending", it.node);
            return Some(pending.fold(self.epoch(), add));
        }
        if request == diagnostics::COUNCIL {
            return self.council.map(|it| it.line(|slot| self.node_at(slot)));
        }
        // A node that follows this answer is no longer connected to removed members. So it must find the entries of the
        // epoch here.
        let answer =
            self.generation.answer(request).filter(|_| self.group.mode() != Mode::Behind)?;
        Some(match self.pending.as_ref().filter(|_| request == diagnostics::GENERATION) {
            Some(pending) => format!("{answer} {}", Pending::word(pending)),
            None => answer,
        })
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        self.council.map(|it| it.figures(|slot| self.node_at(slot))).unwrap_or_default()
    }

    fn council_progress(&self) -> Option<(Index, usize)> {
        self.council.map(|it| (it.committed, it.waiting))
    }

    /// The replica follows the charter's rules number with the next opening, and the lower number is shown.
    fn named_figures(&self) -> Vec<(String, u64)> {
        let Some(CouncilView { mut rules, .. }) = self.council else { return Vec::new() };
        let of_replica = self.group.replica().state().rules_number();
        rules.edition.rules = rules.edition.rules.min(of_replica.unwrap_or(rules.edition.rules));
        rules.edition.version = self.vitals(SEALED).map_or(rules.edition.version, |it| it.version);
        agreement::figures(rules, &|slot| self.node_at(slot))
    }

    fn step<X: Outbox<replica::Output>>(
        &mut self,
        now: Now,
        input: replica::Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.step_group(now, Input::Replica(input), out)
    }
}

/// A machine for the driver of such a node: a [`GroupCore`], or one with something beside it.
pub trait GroupHolder<S: Service<Command: Codec>>: Core<S> {
    /// The machine of the group.
    fn inner(&self) -> &GroupCore<S>;

    /// The machine of the group, to step.
    fn inner_mut(&mut self) -> &mut GroupCore<S>;
}

impl<S: Service<Command: Codec>> GroupHolder<S> for GroupCore<S> {
    fn inner(&self) -> &GroupCore<S> {
        self
    }

    fn inner_mut(&mut self) -> &mut GroupCore<S> {
        self
    }
}

impl<S: Service<Command: Codec>> GroupHolder<S> for Degradable<S, GroupCore<S>> {
    fn inner(&self) -> &GroupCore<S> {
        &self.inner
    }

    fn inner_mut(&mut self) -> &mut GroupCore<S> {
        &mut self.inner
    }
}

/// Separates the outputs of the replica from those of the group.
struct Split<'a, X> {
    out: &'a mut X,
    others: Vec<Output>,
}

impl<X: Outbox<replica::Output>> Outbox<Output> for Split<'_, X> {
    fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    fn room(&self) -> usize {
        self.out.room()
    }

    fn push(&mut self, output: Output) {
        match output {
            Output::Replica(output) => self.out.push(output),
            other => self.others.push(other),
        }
    }

    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
