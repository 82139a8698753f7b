//! Drives a replica on any runtime: passes events to it, performs its outputs, and gives each client exactly
//! one reply to each request.
//!
//! For each event, in this order:
//!
//! 1. The driver steps the replica.
//! 2. It encodes every output of that step before the next one, because the outputs refer to the replica's
//!    state: a log write to its entries, a message to the entries or snapshot bytes that travel with it.
//! 3. It passes the encoded outputs to the runtime's [`Io`], which performs them whenever it likes. Only the
//!    tasks for the disk must keep their order.
//!
//! What clients get is decided by the `RaftMember`, which the groups of a cluster have too.

pub(crate) mod age;
mod alone;
mod application;
mod commands;
mod first_entries;
mod forward;
mod hand_over;
mod interrupted;
mod machine;
mod members;
mod node_view;
mod read_lease;
mod replies;
mod requests;
mod rules_number;
mod runtime;
mod status;

pub use machine::{Core, Errand};
pub use runtime::{Event, Io};

use crate::config::Config;
use crate::config::settings::Settings;
use crate::disk::folder::StateLimits;
use crate::group::agreement::Agreement;
use crate::group::comparison::{self, Comparison};
use crate::group::earlier;
use crate::group::raft_member::{Clients, Unread};
use crate::observer::health::Health;
use crate::observer::recording::Recorder;
use crate::observer::{Durations, Observed, Observer};
use crate::service::sealed::SEALED;
use crate::service::{Service, rules};
use crate::sorted::SortedMap;
use crate::storage::backup::transfer::Kept;
use crate::storage::files::{USUAL_ENTRY, record_of};
use crate::storage::store::{Done, Task};
use crate::wire::address_book::Book;
use crate::wire::diagnostics;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{MemberMessage, Outgoing, ReplyBody, parts_of};
use crate::wire::short::{self, Readers};
use alone::QuorumWatch;
use commands::Asked;
use forward::Forwarded;
use quorate::__private::gate::{Compared, changes_members};
use quorate::Refused;
use quorate::id::{GroupId, Index, Members, NodeId, Slot, Term};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::raft::{Message, Write};
use quorate::replica::{self, Entry, Header, Input, Output, Replica};
use quorate::time::{Instant, Now};
use read_lease::ReadLease;
use std::collections::VecDeque;
use std::sync::Arc;

type Body<S> = ReplyBody<<S as quorate::StateMachine>::Response, <S as Service>::Answer>;

/// What a driver says whose host has not taken that setting for itself.
const NO_COMMAND_LIMIT: &str =
    "`max_command_bytes` has no effect: this host steps a `Driver` itself; it must run a `Server`";
/// A message with this header and with bytes is for the machine beside the replica. A replica ignores it.
pub(crate) const BESIDE: Header =
    Header { message: Message::Stale { term: Term::ZERO }, early: false, bare: false };

/// A replica, and the clients that wait for its replies.
#[derive(Debug)]
pub struct Driver<S: Service, M = Replica<S>> {
    core: M,
    group: GroupId,
    book: Book,
    /// When the host names in the book are sent again, and the pause before that.
    names_at: (Instant, quorate::time::Span),
    /// The identities and addresses that members gave when they connected, until the roster contains them.
    introduced: SortedMap<Slot, (MemberId, Address)>,
    /// The log index of the newest entry that records one of these in the roster.
    introducing: Index,
    /// The last log index that was handed to the disk.
    written: Index,
    outbox: Vec<Output>,
    /// Client requests that will be submitted together.
    batch: Vec<replica::Request<S::Command>>,
    /// The requests that wait until the machine has room.
    held: VecDeque<Asked<S>>,
    held_bytes: u64,
    clients: Clients<S::Command, S::Query>,
    /// The term of the entries that they wait for.
    submitted_in: Term,
    interrupted: interrupted::Interrupted<S>,
    /// The state that a client fetches as a backup.
    backup: Kept,
    /// The members that read the short form of messages.
    readers: Readers,
    /// Set once the node was asked to stop: until when it waits for a successor to lead.
    leaving: Option<Instant>,
    /// The term in which it has asked a successor to campaign.
    left: Term,
    /// Whether the group may have boards as members.
    has_boards: bool,
    /// Whether the group tolerates lying members. One node's word about the state is not enough then.
    has_epochs: bool,
    /// `None` if this driver raises no rules number: the state has none, the group may have boards, or a council does that.
    agreement: Option<Agreement>,
    /// Where a council does that: the version that the group is about to have.
    pub(crate) expected_version: u32,
    comparison: Comparison,
    unread: Unread,
    /// The time of the present turn.
    turn: Instant,
    alone: QuorumWatch,
    health: Health,
    read_lease: ReadLease,
    forwarded: Forwarded,
    /// `None` if the driver does not [compare](first_entries) its first entries with those of a leader.
    compared: Option<Compared>,
    observer: Observer,
}

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// A driver for a replica that was just recovered, with its address book.
    pub fn new(config: &Config, core: M, book: Book) -> Self {
        let introduced = [(book.slot(), (book.me(), book.address()))];
        let has_epochs = core.answer(diagnostics::EPOCH).is_some();
        let has_rules = core.replica().state().rules_number().is_some();
        Self {
            has_epochs,
            agreement: Self::agreement(book.slot(), rules::Policy::default(), has_rules)
                .filter(|_| !has_epochs),
            expected_version: 1,
            comparison: Comparison::default(),
            unread: Unread::default(),
            group: GroupId::new(config.group.id),
            introduced: introduced.into(),
            introducing: Index::ZERO,
            written: core.replica().raft().log().last().index,
            core,
            alone: QuorumWatch::new(book.applied),
            names_at: (Instant::ORIGIN, members::SOON),
            health: Health::new(config.node.data.clone()),
            read_lease: ReadLease::OFF,
            forwarded: Forwarded::default(),
            compared: None,
            observer: Observer::new(&book),
            book,
            outbox: Vec::new(),
            batch: Vec::new(),
            held: VecDeque::new(),
            held_bytes: 0,
            clients: Clients::default(),
            submitted_in: Term::ZERO,
            interrupted: Vec::new(),
            backup: Kept::default(),
            readers: Readers::NONE,
            leaving: None,
            left: Term::ZERO,
            has_boards: false,
            turn: Instant::ORIGIN,
        }
    }

    /// Records every step from now on. `recorder` must have recorded the recovery of the replica.
    #[must_use]
    pub fn recorded_by(mut self, recorder: Option<Recorder>) -> Self {
        self.observer.record(recorder);
        self
    }

    /// Lets other members send messages in the [short form](crate::wire::short). The host must then decode them with
    /// [`MemberMessage::of_frame`].
    #[must_use]
    pub fn reading_short_form(mut self) -> Self {
        self.readers.add_me();
        self
    }

    /// Sends the short form from the start. For groups whose members all read it.
    pub(crate) fn with_short_form(mut self) -> Self {
        self.readers = Readers::ALL;
        self
    }

    /// Refuses commands that [boards do not know](Service::is_for_boards), if the settings have limits of the state. Follows
    /// their policy for the [rules number](crate::service::rules). Saves which entry was applied, for reads without a quorum after a restart.
    #[must_use]
    pub fn with_settings(mut self, settings: &Settings) -> Self {
        self.has_boards = settings.state != StateLimits::default();
        let has_rules = self.replica().state().rules_number().is_some() && !self.has_boards;
        self.agreement =
            self.agreement.and(Self::agreement(self.book.slot(), settings.rules, has_rules));
        let mut unused = settings.unused.clone();
        if settings.read_lease_drift_ppm.is_some() && !self.read_lease.is_on() {
            unused.push(read_lease::NO_SERVER.to_owned());
        }
        unused.extend(settings.max_command_bytes.map(|_| NO_COMMAND_LIMIT.to_owned()));
        self.observer.note_unused(&unused);
        self.alone.after = settings.degraded.after;
        self.saving_commits()
    }

    pub(crate) const fn observer_mut(&mut self) -> &mut Observer {
        &mut self.observer
    }

    /// Shows among the figures of the node how long writes take: [`Store::syncs`](crate::storage::store::Store::syncs).
    #[must_use]
    pub fn with_syncs(mut self, syncs: Arc<Durations>) -> Self {
        self.show_syncs(syncs);
        self
    }

    pub(crate) fn show_syncs(&mut self, syncs: Arc<Durations>) {
        self.observer.show_syncs(syncs);
    }

    /// When to pass [`Event::Tick`] if nothing else happens, or to check
    /// [`has_handed_over`](Self::has_handed_over).
    pub fn deadline(&self) -> Option<Instant> {
        let round = self.agreement.as_ref().and_then(Agreement::deadline);
        let round =
            if S::IS_APPLICATION.0 { earlier(round, self.comparison.deadline()) } else { round };
        earlier(
            earlier(self.core.deadline(), self.leaving),
            earlier(round, self.forwarded.deadline()),
        )
    }

    /// The replica.
    pub fn replica(&self) -> &Replica<S> {
        self.core.replica()
    }

    /// The machine that this driver steps.
    pub fn core(&self) -> &M {
        &self.core
    }

    /// The same machine, for what has no outputs.
    pub(crate) const fn core_mut(&mut self) -> &mut M {
        &mut self.core
    }

    /// Lets the machine take a step of its own, and performs its outputs.
    pub fn step_core<T>(
        &mut self,
        io: &mut impl Io,
        step: impl FnOnce(&mut M, &mut Vec<Output>) -> T,
    ) -> T {
        let result = step(&mut self.core, &mut self.outbox);
        self.perform(io);
        result
    }

    /// As [`step_core`](Self::step_core), for a step with events.
    pub(crate) fn step_observed<T>(
        &mut self,
        now: Now,
        io: &mut impl Io,
        step: impl FnOnce(&mut M, &mut Observed<'_>) -> T,
    ) -> T {
        self.turn = now.mono;
        let result = step(&mut self.core, &mut self.observer.beside(&mut self.outbox));
        self.observer.observe(now, self.core.replica(), &self.book);
        self.perform(io);
        result
    }

    /// Takes an event of the council beside the replica, for the log and the counters.
    pub(crate) fn observe(&mut self, now: Now, event: quorate::Event, io: &mut impl Io) {
        self.observer.council(now, event).iter().for_each(|line| io.log(line));
    }

    /// Frees the buffers that a burst has left.
    pub(crate) fn shrink(&mut self) {
        self.outbox.shrink_to_fit();
        self.batch.shrink_to_fit();
        self.held.shrink_to_fit();
        self.clients.shrink();
    }

    /// The address book.
    pub fn book(&self) -> &Book {
        &self.book
    }

    /// Handles events in order. Of client requests that follow each other, the commands take one step, and the reads one.
    pub fn take(&mut self, now: Now, events: impl Iterator<Item = Event<S>>, io: &mut impl Io) {
        self.turn = now.mono;
        self.backup.drop_old(now.mono);
        self.recall(now, io);
        for event in events {
            match event {
                Event::Request(connection, request) => self.request(now, connection, request, io),
                Event::Member(from, MemberMessage { header: BESIDE, chunk, .. })
                    if !chunk.is_empty() =>
                {
                    self.hear_beside(now, from, &chunk, io);
                }
                other => {
                    self.begin_collected(now, io);
                    self.take_one(now, other, io);
                }
            }
        }
        self.begin_collected(now, io);
        if !self.interrupted.is_empty() && !self.core.is_between_epochs(SEALED) {
            self.give_up_interrupted(io);
        }
        let errands = self.core.errands(now);
        if !errands.is_empty() {
            self.run_errands(now, errands, io);
        }
        if !self.forwarded.is_empty() {
            self.end_forwarded(now.mono, io);
        }
        self.follow_quorum(now.mono, io);
        if now.mono >= self.health.look_at {
            self.follow_health(now.mono, io);
            if now.mono >= self.names_at.0 {
                self.send_names(false, io);
            }
        }
        if self.agreement.as_ref().is_some_and(|it| !it.is_settled(self.edition())) {
            self.follow_rules(now, io);
        }
        if self.core.vitals(SEALED).is_some_and(|it| self.comparison.is_due(now.mono, it)) {
            self.send_trail(io);
        }
        let (lines, clocks) = self.observer.turn(now, self.core.replica(), &self.book);
        lines.iter().for_each(|line| io.log(line));
        if let Some(line) = clocks.filter(|_| self.speaks_for_clock()) {
            io.warn(&line);
        }
    }

    /// Steps the replica with a report of the disk, and does nothing else that a turn does.
    pub(crate) fn take_report(&mut self, now: Now, done: Done, io: &mut impl Io) {
        self.turn = now.mono;
        self.take_one(now, Event::Disk(done), io);
    }

    /// Takes bytes of a member that are not for the replica.
    fn hear_beside(&mut self, now: Now, from: Slot, chunk: &[u8], io: &mut impl Io) {
        if short::is_meant(chunk) {
            let answers = self.readers.hear(from, chunk);
            answers.iter().for_each(|it| self.send_beside(from, it, io));
        } else if chunk.starts_with(comparison::MARK) {
            self.hear_trail(now.mono, from, chunk, io);
        } else if crate::group::agreement::is_meant(chunk) {
            self.hear_rules(now, from, chunk, io);
        } else if let Some(bytes) = chunk.strip_prefix(read_lease::MARK) {
            self.hear_of_promise(from, bytes, io);
        } else if let Some(bytes) = chunk.strip_prefix(forward::MARK) {
            self.hear_of_join(now, from, bytes, io);
        } else if let Some(bytes) = chunk.strip_prefix(members::NAMES) {
            self.hear_names(bytes, io);
        } else {
            self.core.hear(now, from, chunk);
        }
    }

    /// Does what the machine wants beside the outputs of its replica.
    #[cold]
    fn run_errands(&mut self, now: Now, errands: Vec<Errand<S>>, io: &mut impl Io) {
        for errand in errands {
            match errand {
                Errand::Send { to, bytes } => self.send_beside(to, &bytes, io),
                Errand::Reply { connection, number, body } => {
                    self.reply((connection, self.with_age(now, number)), body, io);
                }
                Errand::Submit(requests) => {
                    // The machine asks again if this node does not lead any more, or the log is full.
                    let _ = self.feed(now, Input::Submit { requests: &requests }, io);
                }
                Errand::Log(line) => io.warn(&line),
                Errand::Line(line) => io.log(&line.by(self.book.me().node)),
                Errand::Frame(connection, frame) => io.reply(connection, frame),
            }
        }
    }

    /// Sends bytes to a member that are not for its replica.
    fn send_beside(&self, to: Slot, bytes: &[u8], io: &mut impl Io) {
        let entries = std::iter::empty::<&Entry<S::Command>>();
        let message = Outgoing { header: BESIDE, entries, chunk: bytes };
        if let Ok(frame) = frame::encode(Kind::Member, self.group, &message) {
            io.send(to, &frame.into());
        }
    }

    /// Steps the replica. Every step goes through here, so that the observer misses none.
    fn step(&mut self, now: Now, input: Input<'_, S::Command>) -> Result<(), Refused> {
        self.observer.before::<S>(now, &input, &self.book);
        let stepped = self.core.step(now, input, &mut self.observer.beside(&mut self.outbox));
        self.observer.after(now, stepped, &self.outbox, (self.core.replica(), &self.book));
        stepped
    }

    /// Steps the replica, and performs the outputs.
    #[inline]
    fn feed(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        io: &mut impl Io,
    ) -> Result<(), Refused> {
        self.step(now, input).map(|()| self.perform(io))
    }

    fn take_one(&mut self, now: Now, event: Event<S>, io: &mut impl Io) {
        let stepped = match event {
            Event::Tick => self.step(now, Input::Tick),
            Event::Member(from, message) => {
                let (raft, me) = (self.core.replica().raft(), self.book.me().node);
                if S::IS_APPLICATION.0
                    && self.unread.drops(now.mono, (from.number().into(), &message), raft, |it| {
                        io.log(&it.by(me))
                    })
                {
                    return;
                }
                let MemberMessage { header, entries, chunk } = message;
                if let Some(question) = self.readers.heard(from, now.mono) {
                    self.send_beside(from, &question, io);
                }
                if self.read_lease.abstains(now.mono, &header.message)
                    || (self.compared.is_some() && !self.fits(from, &header, &entries, io))
                {
                    return;
                }
                if self.read_lease.is_on() {
                    self.rely_on(now.mono, from, io);
                }
                let input = Input::Message { from, header, entries: &entries, chunk: &chunk };
                let stepped = self.step(now, input);
                self.alone.age.hear(now.mono, &header.message, self.core.replica());
                self.observer.received(now, &header.message, self.core.replica());
                stepped
            }
            Event::Disk(Done::Persisted(receipt)) => self.step(now, Input::Persisted(receipt)),
            Event::Disk(Done::Stored(snapshot)) => self.step(now, Input::Stored(snapshot)),
            Event::DiskFailed => self.step(now, Input::PersistFailed),
            Event::HandOver => self.hand_over(now),
            Event::Introduced(slot, id, address) => {
                self.introduced.insert(slot, (id, address));
                self.alone.met_at = Some(now.mono);
                if slot != self.book.slot()
                    && let Some(question) = self.readers.met(slot, now.mono)
                {
                    self.send_beside(slot, &question, io);
                }
                self.ask_for_promise(now.mono, slot, io);
                self.send_names(true, io);
                return self.introduce(now, io);
            }
            Event::Request(..) => return, // `take` passes these to `request`.
        };
        // Only a stopped replica refuses these inputs, and it has no outputs.
        if stepped.is_ok() {
            self.perform(io);
            self.introduce(now, io);
        }
    }

    /// Encodes and performs every output of a step.
    fn perform(&mut self, io: &mut impl Io) {
        let (now, mut outbox) = (self.turn, std::mem::take(&mut self.outbox));
        for output in outbox.drain(..) {
            if matches!(output, Output::Following { .. }) && self.core.is_between_epochs(SEALED) {
                self.interrupt();
            }
            self.member(io).perform(now, &output);
            match output {
                Output::Persist { receipt, write } => {
                    let rebase = matches!(write, Write::Rebase { .. });
                    if changes_members(self.core.replica(), &write, &mut self.written) {
                        self.update_book(true, io);
                    }
                    io.disk(Task::Write {
                        receipt,
                        record: record_of(self.core.replica(), write),
                        rebase,
                    });
                }
                Output::Send { to, header } => {
                    parts_of(header).for_each(|it| self.send(to, &it, io));
                }
                Output::Store { snapshot } => {
                    let bytes = self.core.replica().bytes_of(&snapshot).to_vec();
                    io.disk(Task::Snapshot { snapshot, bytes });
                }
                Output::Submitted { first, .. } => self.submitted_in = first.term,
                Output::Applied { .. } => {
                    if !self.interrupted.is_empty() {
                        self.resume(io);
                    }
                    self.update_book(false, io);
                }
                Output::Leading => io.leader(self.node(self.core.replica().raft().config().me)),
                Output::Following { leader } => {
                    self.await_successor();
                    self.introducing = Index::ZERO;
                    io.leader(leader.and_then(|slot| self.node(slot)));
                }
                // A node that is to stop does so even without a successor.
                Output::NotTransferred { .. } => self.observer.keeps_leading(),
                Output::Reading { .. } | Output::Readable { .. } | Output::Unreadable { .. } => {}
            }
        }
        self.outbox = outbox;
    }

    #[inline]
    fn send(&self, to: Members, header: &Header, io: &mut impl Io) {
        let is_read = self.readers.include(to);
        let encode = if is_read { short::encode_into } else { short::encode_long };
        let entries = match header.message {
            Message::Append { count, .. } => count as usize,
            _ => 0,
        };
        let mut frame = Vec::with_capacity(frame::USUAL + entries * USUAL_ENTRY);
        // A message that is too large to be sent counts as lost.
        if encode(self.group, header, self.core.replica(), &mut frame).is_ok() {
            let frame = frame.into();
            to.iter().for_each(|slot| io.send(slot, &frame));
        }
    }

    fn node(&self, slot: Slot) -> Option<NodeId> {
        self.book.entry(slot).map(|entry| entry.node)
    }
}
