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
//! The reply to a command is sent once the command is applied, and the reply to a read once the replica says
//! that the read is linearizable. If the node stops leading before that, the client learns that the outcome
//! of a command is unknown, or which node to ask instead.

pub(crate) mod age;
mod alone;
mod first_entries;
mod forward;
mod health;
mod read_lease;
mod rules_number;
mod transfer;

use crate::config::Config;
use crate::config::settings::Settings;
use crate::disk::folder::StateLimits;
use crate::group::agreement::Agreement;
use crate::group::earlier;
use crate::logging::Line;
use crate::observer::recording::Recorder;
use crate::observer::{Durations, Observed, Observer};
use crate::service::queries::{RESPONSE_TOO_LONG, TOO_MUCH, reply_to};
use crate::service::size::{self, WAITING_BYTES, weight_of};
use crate::service::{Service, rules};
use crate::storage::backup::file::Backup;
use crate::storage::backup::is_from_clock;
use crate::storage::backup::transfer::{Kept, Part, frame_of};
use crate::storage::files::record_of;
use crate::storage::store::{Done, Task};
use crate::wire::address_book::{self, Book};
use crate::wire::diagnostics::{self, part_asked};
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{
    Ask, Member, MemberMessage, Outgoing, Reply, ReplyBody, Request, Status, parts_of, session_of,
};
use crate::wire::read_lease::is_marked;
use crate::wire::short::{self, Readers};
use crate::wire::transfer::Transfer;
use alone::Alone;
use first_entries::Compared;
use forward::Forwarded;
use health::Health;
use quorate::id::{ClientId, EntryId, GroupId, Incarnation, Index, Members, NodeId, Slot, Term};
use quorate::limits::Limit;
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::raft::{Message, Read, Write};
use quorate::replica::{self, Body, Entry, Header, Input, Outcome, Output, Replica};
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Outbox, Refused};
use read_lease::ReadLease;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The most reads that wait for the leader to be confirmed. Further clients are asked to try again.
const READS: usize = 65_536;
/// Why a node cannot join a group with limits of its own: nothing tells it which.
const NO_JOINING: &str = "a group with `sessions` or `leases` in its configuration keeps the members that it was founded with";
/// Why a command is refused that boards do not know.
const NOT_FOR_BOARDS: &str = "a group with `sessions` or `leases` in its configuration keeps only leases, because of its boards";
/// What a driver says whose host has not taken that setting for itself.
const NO_COMMAND_LIMIT: &str =
    "`max_command_bytes` has no effect: this host steps a `Driver` itself; it must run a `Server`";
/// What a node without a quorum says whose machine has nothing to add.
const OLD_STATE: &str = "has no quorum: answers reads from an old state, and takes no changes";
/// How many election timeouts a node that is to stop, and leads no more, waits until another one leads: an election takes
/// one or two, and the vote of this node may be needed for it.
const HANDOVER: u64 = 3;

/// Something that happened to a node.
#[derive(Debug)]
pub enum Event<S: Service> {
    /// The replica's deadline has passed.
    Tick,
    /// A message from a member has arrived.
    Member(Slot, MemberMessage<S::Command>),
    /// A member has connected. Its hello contained this identity and address.
    Introduced(Slot, MemberId, Address),
    /// A client's request has arrived on the connection of this number.
    Request(u64, Request<S::Command, S::Query>),
    /// A write or a snapshot has become durable.
    Disk(Done),
    /// The disk has failed.
    DiskFailed,
    /// The node was asked to stop. If it leads, it hands leadership over first.
    HandOver,
}

/// The effects that a runtime performs. None of these calls may block for long.
pub trait Io {
    /// Sends a frame to a member. The frame may be lost.
    fn send(&mut self, to: Slot, frame: &Arc<[u8]>);
    /// Sends a frame to a client, if it is still connected.
    fn reply(&mut self, connection: u64, frame: Vec<u8>);
    /// Hands a task to the disk. Tasks must be performed in this order.
    fn disk(&mut self, task: Task);
    /// Reports the node that leads, which may be this one; `None` if no leader is known.
    fn leader(&mut self, node: Option<NodeId>);
    /// Reports that members were added, have moved or were removed. The runtime connects to the members in
    /// this book, and to no others.
    fn members(&mut self, book: &Book);
    /// Logs one line about something that a person must put right.
    fn warn(&mut self, _: &str) {}
    /// Logs any other line about what happened.
    fn log(&mut self, _: &Line) {}
    /// The address at which the runtime reaches a member, if that is not the one in the book.
    fn moved_to(&self, _: NodeId) -> Option<String> {
        None
    }
    /// The figures of the node's connections, by name.
    #[doc(hidden)]
    fn figures(&self) -> Vec<(String, u64)> {
        Vec::new()
    }
}

/// Something that a machine wants beside the outputs of its replica.
#[derive(Debug)]
#[non_exhaustive]
pub enum Errand<S: Service> {
    /// Send these bytes to the machine of another member. They may be lost.
    Send {
        /// The member.
        to: Slot,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Reply to a client.
    Reply {
        /// The connection on which the request arrived.
        connection: u64,
        /// The number of the reply.
        number: u64,
        /// The reply.
        body: ReplyBody<S::Response, S::Answer>,
    },
    /// Append these requests to the log, if this member leads.
    Submit(Vec<replica::Request<S::Command>>),
    /// Log a line.
    Log(String),
    /// Log a line of any level.
    #[doc(hidden)]
    Line(Line),
    /// Send a frame to the client on this connection.
    #[doc(hidden)]
    Frame(u64, Vec<u8>),
}

impl<S: Service> Event<S> {
    /// Whether this is a message of another member for the replica, or for the machine beside it.
    pub(crate) fn is_message(&self) -> bool {
        matches!(self, Self::Member(_, it) if it.header != BESIDE || !short::is_meant(&it.chunk))
    }
}

/// A message with this header and with bytes is for the machine beside the replica. A replica ignores it.
pub(crate) const BESIDE: Header =
    Header { message: Message::Stale { term: Term::ZERO }, early: false, bare: false };

/// The machine that a driver steps: a replica, or a group that contains one.
pub trait Core<S: Service>: Send {
    /// The replica.
    fn replica(&self) -> &Replica<S>;

    /// When the machine next needs a tick.
    fn deadline(&self) -> Option<Instant>;

    /// How many requests the machine takes before it has committed some, if it has such a limit.
    #[doc(hidden)]
    fn room_for_requests(&self) -> Option<usize> {
        None
    }

    /// Whether the group has removed this node, and will merge no further change of it.
    #[doc(hidden)]
    fn is_removed(&self) -> bool {
        false
    }

    /// The answer to a request under one of the numbers in [`diagnostics`], if the machine has one.
    fn answer(&self, _: u64) -> Option<String> {
        None
    }

    /// Figures of the machine for operators, beside those of its state.
    fn figures(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }

    /// More figures, whose names are not fixed.
    #[doc(hidden)]
    fn named_figures(&self) -> Vec<(String, u64)> {
        Vec::new()
    }

    /// The last position that the council beside the replica has committed, and how many requests wait there.
    #[doc(hidden)]
    fn council_progress(&self) -> Option<(Index, usize)> {
        None
    }

    /// For how long the node must know of no leader before it answers without a quorum, if the machine decides that.
    #[doc(hidden)]
    fn degraded_after(&self) -> Option<Span> {
        None
    }

    /// What an operator must know when the node ends, for whatever reason.
    #[doc(hidden)]
    fn farewell(&self) -> Option<String> {
        None
    }

    /// An entry of which the machine's own files say that it was applied before the restart.
    #[doc(hidden)]
    fn known_commit(&self) -> EntryId {
        EntryId::ZERO
    }

    /// As [`Replica::recall_commit`].
    #[doc(hidden)]
    fn recall_commit(&mut self, _: EntryId) {}

    /// For a [detached](quorate::StateMachine::IS_DETACHED) state: the last entry that it has applied.
    #[doc(hidden)]
    fn applied(&self) -> Index {
        self.replica().applied().entry.index
    }

    /// For such a state: the reply to the request in an entry that it has just applied.
    #[doc(hidden)]
    fn outcome(&mut self, _: Index) -> ReplyBody<S::Response, S::Answer> {
        ReplyBody::Unknown
    }

    /// For such a state: answers the query with this connection and number in an [`Errand`], once this entry is applied. Without a query
    /// it begins a backup.
    #[doc(hidden)]
    fn defer(&mut self, _: (u64, u64), _: Option<S::Query>, _: Index) {}

    /// Takes a client's request before the driver does. Returns it if the driver must handle it.
    fn take(
        &mut self,
        _: Now,
        _: u64,
        request: Request<S::Command, S::Query>,
    ) -> Option<Request<S::Command, S::Query>> {
        Some(request)
    }

    /// Takes what the machine of another member has sent with [`Errand::Send`].
    fn hear(&mut self, _: Now, _: Slot, _: &[u8]) {}

    /// What the machine wants beside the outputs of its replica. The driver asks after it has handled events.
    fn errands(&mut self, _: Now) -> Vec<Errand<S>> {
        Vec::new()
    }

    /// Takes an input for the replica.
    ///
    /// # Errors
    /// As [`Machine::step`].
    fn step<X: Outbox<Output>>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused>;
}

impl<S: Service> Core<S> for Replica<S> {
    fn replica(&self) -> &Replica<S> {
        self
    }

    fn deadline(&self) -> Option<Instant> {
        Machine::deadline(self)
    }

    fn recall_commit(&mut self, entry: EntryId) {
        Replica::recall_commit(self, entry);
    }

    fn step<X: Outbox<Output>>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        Machine::step(self, now, input, out)
    }
}

/// A client's request, with its connection and its number there.
type Asked<S> = (replica::Request<<S as quorate::StateMachine>::Command>, (u64, u64));

/// Why a node refuses a request, whichever member leads.
fn refused<S: Service>(
    replica: &Replica<S>,
    ask: &Ask<S::Command, S::Query>,
    has_boards: bool,
) -> Option<&'static str> {
    let state = replica.state();
    match ask {
        Ask::Submit(replica::Request::Command { command, .. })
            if rules::is_too_new(state, command) =>
        {
            Some(rules::TOO_NEW)
        }
        Ask::Submit(request) if rules::is_reserved::<S>(request) => Some(rules::NOT_FOR_CLIENTS),
        Ask::Submit(replica::Request::Command { command, .. })
            if replica.is_too_large()
                && size::is_refused_for_size(replica, command, S::shrinks(command)) =>
        {
            Some(size::TOO_LARGE)
        }
        _ if !has_boards => None,
        Ask::Submit(replica::Request::Command { command, .. }) if !S::is_for_boards(command) => {
            Some(NOT_FOR_BOARDS)
        }
        // Boards are founders, so a group that began anew has none.
        Ask::Join { .. } if !is_from_clock(replica.raft().log().last().index) => Some(NO_JOINING),
        _ => None,
    }
}

/// A client that waits for an entry to be applied.
#[derive(Debug)]
struct Waiter {
    index: Index,
    since: Instant,
    connection: u64,
    number: u64,
    waits_for: WaitsFor,
}

/// The request that a client waits for.
#[derive(Debug)]
enum WaitsFor {
    /// A request of a client session, by its sequence number.
    Session(ClientId, u64),
    Join(MemberId),
    Leave(MemberId),
}

/// What a client reads.
#[derive(Debug)]
enum Reading<Q> {
    /// The answer to a query.
    Query(Q),
    /// The whole state, as a backup.
    Backup,
}

/// A replica, and the clients that wait for its replies.
#[derive(Debug)]
pub struct Driver<S: Service, M = Replica<S>> {
    core: M,
    group: GroupId,
    book: Book,
    /// The identities and addresses that members gave when they connected, until the roster contains them.
    introduced: BTreeMap<Slot, (MemberId, Address)>,
    /// The log index of the newest entry that records one of these in the roster.
    introducing: Index,
    /// The last log index that was handed to the disk.
    written: Index,
    outbox: Vec<Output>,
    /// Client requests that will be submitted together, and the connection and number of each.
    batch: Vec<replica::Request<S::Command>>,
    batch_from: Vec<(u64, u64)>,
    /// The requests that wait until the machine has room.
    held: VecDeque<Asked<S>>,
    held_bytes: u64,
    /// Clients that wait for an entry to be applied, in log order.
    waiting: VecDeque<Waiter>,
    /// Reads that will begin together, with the connection and number of each.
    queries: Vec<(u64, u64, Reading<S::Query>)>,
    /// Reads that wait until they are linearizable, in the order in which they become so.
    reading: VecDeque<(Read, u64, u64, Reading<S::Query>)>,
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
    /// `None` if this driver raises no rules number: the state has none, the group may have boards, or a council does that.
    agreement: Option<Agreement>,
    /// The time of the present turn.
    turn: Instant,
    alone: Alone,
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
        let raises = core.replica().state().rules_number().is_some()
            && core.answer(diagnostics::EPOCH).is_none();
        Self {
            agreement: raises.then(|| Agreement::new(book.slot(), rules::Policy::default())),
            group: GroupId::new(config.group.id),
            introduced: introduced.into(),
            introducing: Index::ZERO,
            written: core.replica().raft().log().last().index,
            core,
            alone: Alone::new(book.applied),
            health: Health::new(config.node.data.clone()),
            read_lease: ReadLease::OFF,
            forwarded: Forwarded::default(),
            compared: None,
            observer: Observer::new(&book),
            book,
            outbox: Vec::new(),
            batch: Vec::new(),
            batch_from: Vec::new(),
            held: VecDeque::new(),
            held_bytes: 0,
            waiting: VecDeque::new(),
            queries: Vec::new(),
            reading: VecDeque::new(),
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
        let agreement = self.agreement.filter(|_| !self.has_boards);
        self.agreement = agreement.map(|_| Agreement::new(self.book.slot(), settings.rules));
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
        earlier(
            earlier(self.core.deadline(), self.leaving),
            earlier(round, self.forwarded.deadline()),
        )
    }

    /// Whether the node was asked to stop and may: it knows another leader, or no member has taken over within an
    /// election timeout, or none has won the election within three more.
    pub fn has_handed_over(&self, now: Instant) -> bool {
        let raft = self.core.replica().raft();
        let has_successor = || raft.leader().is_some_and(|leader| leader != raft.config().me);
        self.leaving.is_some_and(|until| until <= now || has_successor())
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
        }
        if let Some(rules) = self.core.replica().state().rules_number()
            && self.agreement.as_ref().is_some_and(|it| !it.is_settled(rules))
        {
            self.follow_rules(now, rules, io);
        }
        let (lines, clocks) = self.observer.turn(now, self.core.replica(), &self.book);
        lines.iter().for_each(|line| io.log(line));
        if let Some(line) = clocks {
            io.warn(&line);
        }
    }

    /// Collects a command or a query. Answers any other request.
    #[inline(always)]
    fn request(
        &mut self,
        now: Now,
        connection: u64,
        request: Request<S::Command, S::Query>,
        io: &mut impl Io,
    ) {
        if let Some(why) = refused(self.core.replica(), &request.ask, self.has_boards) {
            return self.reply(connection, request.number, ReplyBody::Rejected(why.to_owned()), io);
        }
        let Some(Request { number, ask }) = self.answer_alone(now, connection, request, io) else {
            return;
        };
        match ask {
            Ask::Submit(request) => {
                self.batch.push(request);
                self.batch_from.push((connection, number));
                if self.batch.len() >= self.core.replica().raft().config().limits.batch {
                    self.submit(now, io);
                }
            }
            Ask::Query(query) => {
                let from = (connection, number);
                if !(is_marked(number) && self.read_by_lease(now.mono, from, &query, io)) {
                    self.queries.push((connection, number, Reading::Query(query)));
                }
            }
            other => {
                self.begin_collected(now, io);
                self.answer(now, (connection, number), other, io);
            }
        }
    }

    /// Submits the commands that were collected, and begins the reads.
    #[inline]
    fn begin_collected(&mut self, now: Now, io: &mut impl Io) {
        if !(self.batch.is_empty() && self.held.is_empty()) {
            self.submit(now, io);
        }
        if !self.queries.is_empty() {
            self.read(now, io);
        }
    }

    /// Takes bytes of a member that are not for the replica.
    fn hear_beside(&mut self, now: Now, from: Slot, chunk: &[u8], io: &mut impl Io) {
        if short::is_meant(chunk) {
            let answers = self.readers.hear(from, chunk);
            answers.iter().for_each(|it| self.send_beside(from, it, io));
        } else if crate::group::agreement::is_meant(chunk) {
            self.hear_rules(now, from, chunk, io);
        } else if let Some(bytes) = chunk.strip_prefix(read_lease::MARK) {
            self.hear_of_promise(from, bytes, io);
        } else if let Some(bytes) = chunk.strip_prefix(forward::MARK) {
            self.hear_of_join(now, from, bytes, io);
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
                    self.reply(connection, self.with_age(now, number), body, io);
                }
                Errand::Submit(requests) => {
                    // The machine asks again if this node does not lead any more, or the log is full.
                    if self.step(now, Input::Submit { requests: &requests }).is_ok() {
                        self.perform(io);
                    }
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

    fn take_one(&mut self, now: Now, event: Event<S>, io: &mut impl Io) {
        let stepped = match event {
            Event::Tick => self.step(now, Input::Tick),
            Event::Member(from, MemberMessage { header, entries, chunk }) => {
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
                let message = (&header.message, &entries[..]);
                self.observer.received(now, from, message, self.core.replica());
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

    /// If this node leads, records in the roster the identity and address that members gave when they
    /// connected: founders are not in the roster before, and other members may have moved. One entry at a
    /// time.
    fn introduce(&mut self, now: Now, io: &mut impl Io) {
        let is_loopback = |address| address_book::socket_of(address).ip().is_loopback();
        let applied = self.core.replica().applied().entry.index;
        if !self.core.replica().raft().leads()
            || self.introduced.is_empty()
            || applied < self.introducing
        {
            return;
        }
        let roster = self.core.replica().roster();
        let is_done = |slot: Slot, (id, address): (MemberId, Address)| {
            let member = roster.member(slot);
            member.is_some_and(|member| {
                // A loopback address was given to a member on the same machine, and leads others nowhere.
                let is_worse = is_loopback(address) && !is_loopback(member.address);
                member.life != id || member.address == address || is_worse
            })
        };
        self.introduced.retain(|slot, said| !is_done(*slot, *said));
        let Some((&slot, &(id, address))) = self.introduced.first_key_value() else { return };
        let founder = roster.find(id).is_none().then_some(slot);
        let input = Input::Admit { life: id, address, founder, replaces: None };
        match self.step(now, input) {
            Ok(()) => {
                self.introducing = self.core.replica().raft().log().last().index;
                self.perform(io);
            }
            Err(Refused::Unfit(_) | Refused::Meaningless) => {
                self.introduced.remove(&slot);
            }
            Err(_) => {} // The next event tries again.
        }
    }

    /// Adds a member to the address book that joined with an entry that this node's log lacks.
    pub(crate) fn expect(&mut self, slot: Slot, entry: address_book::Entry, io: &mut impl Io) {
        if self.book.expect(slot, entry) {
            io.members(&self.book);
        }
    }

    /// Hands leadership to the voter that has acknowledged most of the log. Of several, chooses the one whose
    /// last message is the newest, because it is the most likely to be alive.
    fn hand_over(&mut self, now: Now) -> Result<(), Refused> {
        let raft = self.core.replica().raft();
        let configuration = raft.configuration();
        let electable = configuration.voters().minus(configuration.witnesses());
        let peers = raft.peers().filter(|(slot, _)| electable.contains(*slot));
        let successor = peers.max_by_key(|(slot, peer)| (peer.matched, self.observer.heard(*slot)));
        let (term, timeout) = (raft.term(), raft.config().election_timeout);
        self.leaving.get_or_insert(now.mono);
        let Some((slot, _)) = successor else { return Ok(()) };
        self.step(now, Input::Transfer(slot))?;
        (self.leaving, self.left) = (Some(now.mono.after(timeout)), term);
        Ok(())
    }

    fn answer(
        &mut self,
        now: Now,
        (connection, number): (u64, u64),
        ask: Ask<S::Command, S::Query>,
        io: &mut impl Io,
    ) {
        match ask {
            Ask::Submit(_) | Ask::Query(_) => {} // `request` collects these.
            Ask::Status
                if (S::IS_DETACHED && number == diagnostics::EXPORT)
                    || (number == diagnostics::UNSIGNED_STATE && self.has_epochs()) =>
            {
                self.queries.push((connection, number, Reading::Backup));
            }
            Ask::Status if S::IS_DETACHED && part_asked(number).is_some() => {
                let why = crate::service::database::ONLY_EXPORTS;
                self.reply(connection, number, ReplyBody::Rejected(why.to_owned()), io);
            }
            Ask::Status if part_asked(number).is_some_and(|part| part > 0) => {
                let part = part_asked(number).unwrap_or_default();
                let part = self.backup.part(connection, part);
                self.reply_part(connection, number, part, io);
            }
            Ask::Status if part_asked(number).is_some() && self.has_epochs() => {
                let why = "belongs to a group that tolerates lying members, whose backups have signatures; use --council and --key";
                self.reply(connection, number, ReplyBody::Rejected(why.to_owned()), io);
            }
            Ask::Status if part_asked(number).is_some() => {
                self.queries.push((connection, number, Reading::Backup));
            }
            Ask::Status => {
                if let Some(transfer) = Transfer::asked(number) {
                    let body = self.transfer(now, transfer, io);
                    return self.reply(connection, number, body, io);
                }
                let trouble = match number {
                    diagnostics::NUMBER => {
                        let clocks = self.observer.trouble(now, self.core.replica(), &self.book);
                        clocks.or_else(|| self.stall(now.mono))
                    }
                    diagnostics::READY => Some(self.readiness(now).into_answer()),
                    diagnostics::FIGURES => Some(self.figures(now, io)),
                    diagnostics::UNUSED => self.observer.unused(),
                    diagnostics::DEGRADED if self.is_alone(now) => {
                        self.core.answer(number).or_else(|| Some(OLD_STATE.to_owned()))
                    }
                    other => self.core.answer(other),
                };
                let body =
                    trouble.map_or_else(|| ReplyBody::Status(self.status()), ReplyBody::Busy);
                self.reply(connection, number, body, io);
            }
            Ask::Members => {
                let body = ReplyBody::Members(self.members());
                self.reply(connection, number, body, io);
            }
            Ask::Join { .. } | Ask::Leave { .. } if self.has_epochs() => {
                let why = crate::signing::words::NO_ROSTER.to_owned();
                self.reply(connection, number, ReplyBody::Rejected(why), io);
            }
            Ask::Join { replaces: Some(old), life, .. } if self.is_heard(now, life.node, old) => {
                let body = ReplyBody::Busy(format!(
                    "node {} still runs with the data that would be replaced; stop it first, or check `id` in \
                     the configuration file",
                    life.node
                ));
                self.reply(connection, number, body, io);
            }
            Ask::Join { life: id, address, replaces } => {
                if self.forward(now.mono, (connection, number), (id, address, replaces), io) {
                    return;
                }
                let input = Input::Admit { life: id, address, founder: None, replaces };
                self.change(now, input, (connection, number, WaitsFor::Join(id)), io);
            }
            Ask::Leave { node } if self.is_unregistered(node) => {
                let body = self.register_absent(now, node, io);
                self.reply(connection, number, body, io);
            }
            Ask::Leave { node } => {
                let latest =
                    self.core.replica().roster().latest(node).map(|(_, member)| member.life);
                // If the node is unknown here, the leader refuses this identity with a reason.
                let id = latest.unwrap_or(MemberId { node, incarnation: Incarnation::ZERO });
                match self.departure(id).filter(|_| self.core.replica().raft().leads()) {
                    Some(body) => self.reply(connection, number, body, io),
                    None => {
                        let waiter = (connection, number, WaitsFor::Leave(id));
                        self.change(now, Input::Dismiss(id), waiter, io);
                    }
                }
            }
        }
    }

    /// Whether the group tolerates lying members. One node's word about the state is not enough then.
    fn has_epochs(&self) -> bool {
        self.core.answer(diagnostics::EPOCH).is_some()
    }

    /// Begins the linearizable reads that were collected. All have arrived before this step, so one read of the replica
    /// confirms them.
    fn read(&mut self, now: Now, io: &mut impl Io) {
        let room = READS.saturating_sub(self.reading.len()).min(self.queries.len());
        for (connection, number, _) in self.queries.split_off(room) {
            let body = ReplyBody::Busy("too many reads wait; try again later".to_owned());
            self.reply(connection, number, body, io);
        }
        if self.queries.is_empty() {
            return;
        }
        match self.step(now, Input::Read) {
            Ok(()) => self.perform(io),
            Err(refused) => {
                for (connection, number, _) in std::mem::take(&mut self.queries) {
                    self.reply(connection, number, self.refusal(refused), io);
                }
            }
        }
    }

    /// Sends a client the first part of a certified backup, and keeps the others for it.
    pub(crate) fn give_certified(
        &mut self,
        connection: u64,
        backup: Option<Backup>,
        io: &mut impl Io,
    ) {
        let number = diagnostics::CERTIFIED_BACKUP;
        if backup.is_none() {
            return self.reply(
                connection,
                number,
                ReplyBody::Busy("has no certified state at present".to_owned()),
                io,
            );
        }
        let part = self.backup.begin(connection, || backup);
        self.reply_part(connection, number, part, io);
    }

    /// Sends a client a part of a backup.
    fn reply_part(&self, connection: u64, number: u64, part: Option<Part>, io: &mut impl Io) {
        if let Some(frame) = frame_of(self.group, number, part) {
            io.reply(connection, frame);
        }
    }

    /// Whether an incarnation of a node is this one, or has sent a message within the last two election timeouts.
    fn is_heard(&self, now: Now, node: NodeId, incarnation: Incarnation) -> bool {
        let raft = self.core.replica().raft();
        let id = MemberId { node, incarnation };
        let Some((slot, _)) = self.core.replica().roster().find(id) else { return false };
        let heard = self.observer.heard(slot);
        let silence = raft.config().election_timeout.times(2);
        slot == raft.config().me || heard > Instant::ORIGIN && now.mono.since(heard) < silence
    }

    /// Registers a founder that is to leave but has never connected: only a node in the roster can be removed.
    /// The client asks again.
    fn register_absent(
        &mut self,
        now: Now,
        node: NodeId,
        io: &mut impl Io,
    ) -> ReplyBody<S::Response, S::Answer> {
        let mut members = self.book.page().members.iter();
        let found = members.find(|(_, entry)| entry.node == node);
        let found =
            found.map(|(slot, entry)| (*slot, entry.address.parse().map(address_book::address_of)));
        let Some((slot, address)) = found.filter(|(slot, _)| !self.introduced.contains_key(slot))
        else {
            return ReplyBody::Busy("the node has just connected; ask again".to_owned());
        };
        // Lower than every incarnation that a data folder gets.
        let id = MemberId { node, incarnation: Incarnation::new(1) };
        let address = address.unwrap_or_default();
        let input = Input::Admit { life: id, address, founder: Some(slot), replaces: None };
        match self.step(now, input) {
            Ok(()) => {
                self.perform(io);
                ReplyBody::Busy("the group first registers the node; ask again".to_owned())
            }
            Err(refused) => self.refusal(refused),
        }
    }

    /// Asks the replica to change the roster. The client receives its reply once the change is applied.
    fn change(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        (connection, number, waits_for): (u64, u64, WaitsFor),
        io: &mut impl Io,
    ) {
        match self.step(now, input) {
            Ok(()) => {
                let index = self.core.replica().raft().log().last().index;
                let since = now.mono;
                self.waiting.push_back(Waiter { index, since, connection, number, waits_for });
                self.perform(io);
            }
            Err(refused) => {
                let body = self.refusal(refused);
                self.reply(connection, number, body, io);
            }
        }
    }

    /// Lets the requests for which the machine has no room wait for its next commit, up to one batch of them and
    /// [`WAITING_BYTES`].
    fn hold_back(&mut self, room: usize, io: &mut impl Io) {
        let weight = |all: &[_]| all.iter().map(weight_of::<S>).sum::<u64>();
        self.held_bytes += weight(&self.batch);
        self.held.extend(self.batch.drain(..).zip(self.batch_from.drain(..)));
        (self.batch, self.batch_from) = self.held.drain(..room.min(self.held.len())).unzip();
        self.held_bytes = self.held_bytes.saturating_sub(weight(&self.batch));
        while (self.held.len() > self.core.replica().raft().config().limits.batch
            || self.held_bytes > WAITING_BYTES)
            && let Some((request, (connection, number))) = self.held.pop_back()
        {
            self.held_bytes = self.held_bytes.saturating_sub(weight_of::<S>(&request));
            self.reply(connection, number, self.refusal(Refused::Full(Limit::Entries)), io);
        }
    }

    /// Submits the client requests that were collected.
    fn submit(&mut self, now: Now, io: &mut impl Io) {
        let room = self.core.room_for_requests().unwrap_or(usize::MAX);
        if room < self.batch.len() || !self.held.is_empty() {
            self.hold_back(room, io);
        }
        if self.batch.is_empty() {
            return;
        }
        let batch = std::mem::take(&mut self.batch);
        let stepped = self.step(now, Input::Submit { requests: &batch });
        self.batch = batch;
        match stepped {
            Ok(()) => self.perform(io),
            Err(refused) => {
                for (connection, number) in std::mem::take(&mut self.batch_from) {
                    let body = self.refusal(refused);
                    self.reply(connection, number, body, io);
                }
            }
        }
        self.batch.clear();
        self.batch_from.clear();
    }

    /// Encodes and performs every output of a step.
    fn perform(&mut self, io: &mut impl Io) {
        let mut outbox = std::mem::take(&mut self.outbox);
        for output in outbox.drain(..) {
            match output {
                Output::Persist { receipt, write } => {
                    let rebase = matches!(write, Write::Rebase { .. });
                    if self.changes_members(&write) {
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
                Output::Submitted { first, .. } => self.wait_from(first.index),
                Output::Applied { index } => {
                    self.reply_up_to(index, io);
                    self.update_book(false, io);
                }
                Output::Leading => io.leader(self.node(self.core.replica().raft().config().me)),
                Output::Following { leader } => {
                    self.await_successor();
                    self.follow(leader, io);
                }
                // A node that is to stop does so even without a successor.
                Output::NotTransferred { .. } => self.observer.keeps_leading(),
                Output::Reading { read } => {
                    let named = |(connection, number, what)| (read, connection, number, what);
                    self.reading.extend(self.queries.drain(..).map(named));
                }
                Output::Readable { read } => self.answer_reads(read, io),
                Output::Unreadable { read } => self.refuse_reads(read, io),
            }
        }
        self.outbox = outbox;
    }

    #[inline]
    fn send(&self, to: Members, header: &Header, io: &mut impl Io) {
        let is_read = self.readers.include(to);
        let encode = if is_read { short::encode_into } else { short::encode_long };
        let mut frame = Vec::with_capacity(frame::USUAL);
        // A message that is too large to be sent counts as lost.
        if encode(self.group, header, self.core.replica(), &mut frame).is_ok() {
            let frame = frame.into();
            to.iter().for_each(|slot| io.send(slot, &frame));
        }
    }

    /// Gives a member time to win its election, if this node hands leadership over and that member has begun a new term.
    /// Does so once, so that the node ends although no election succeeds.
    fn await_successor(&mut self) {
        let raft = self.core.replica().raft();
        let (term, timeout) = (raft.term(), raft.config().election_timeout);
        if self.leaving.is_some_and(|until| until > self.turn) && term > self.left {
            self.leaving = Some(self.turn.after(timeout.times(HANDOVER)));
            self.left = Term::new(u64::MAX);
        }
    }

    /// Makes the clients of the submitted batch wait for their entries, which begin at `first`.
    fn wait_from(&mut self, first: Index) {
        let (mut index, since) = (first, self.turn);
        for ((connection, number), request) in self.batch_from.drain(..).zip(&self.batch) {
            let (client, sequence) = session_of(request);
            let waits_for = WaitsFor::Session(client, sequence);
            self.waiting.push_back(Waiter { index, since, connection, number, waits_for });
            index = index.next();
        }
    }

    /// Replies to the clients whose entries are applied.
    fn reply_up_to(&mut self, applied: Index, io: &mut impl Io) {
        while self.waiting.front().is_some_and(|waiter| waiter.index <= applied) {
            let Some(waiter) = self.waiting.pop_front() else { return };
            let body = match waiter.waits_for {
                WaitsFor::Session(client, sequence) => {
                    self.observer.committed(self.turn.since(waiter.since));
                    if S::IS_DETACHED {
                        self.core.outcome(waiter.index)
                    } else {
                        self.outcome(client, sequence)
                    }
                }
                WaitsFor::Join(id) => self.joined(id),
                WaitsFor::Leave(id) => self.departure(id).unwrap_or(ReplyBody::Left),
            };
            self.reply(waiter.connection, waiter.number, body, io);
        }
    }

    fn outcome(&self, client: ClientId, sequence: u64) -> ReplyBody<S::Response, S::Answer> {
        match self.core.replica().outcome(client, sequence) {
            Outcome::Opened => ReplyBody::Opened,
            Outcome::Done(response) => ReplyBody::Done(response.clone()),
            Outcome::Superseded => ReplyBody::Superseded,
            Outcome::NoSession => ReplyBody::NoSession,
        }
    }

    /// The reply to a node that has asked to join, once its entry is applied.
    fn joined(&self, id: MemberId) -> ReplyBody<S::Response, S::Answer> {
        let Some((slot, member)) = self.core.replica().roster().find(id) else {
            return ReplyBody::Busy("another node took the slot; ask again".to_owned());
        };
        let (applied, belong) = address_book::belonging(self.core.replica());
        let wanted = self.core.replica().roster_config().replication_factor;
        let timeout = self.core.replica().raft().config().election_timeout;
        ReplyBody::Seated {
            slot,
            since: member.since,
            founders: self.core.replica().raft().config().voters,
            replication_factor: wanted,
            heartbeat_timeout_ms: timeout.as_millis(),
            page: self.book.page_for_others(self.core.replica().roster(), applied, belong),
        }
    }

    /// Whether a node is known only from the configuration file, so that the roster has no entry to remove.
    fn is_unregistered(&self, node: NodeId) -> bool {
        let mut members = self.book.page().members.values();
        self.core.replica().roster().latest(node).is_none()
            && members.any(|entry| entry.node == node)
    }

    /// Whether a node that was asked to leave has left. `None` if it was not asked to, or is not in the
    /// roster.
    fn departure(&self, id: MemberId) -> Option<ReplyBody<S::Response, S::Answer>> {
        let (slot, member) = self.core.replica().roster().find(id)?;
        let (_, belong) = address_book::belonging(self.core.replica());
        let body = if belong.contains(slot) { ReplyBody::Leaving } else { ReplyBody::Left };
        member.leaves.then_some(body)
    }

    /// Whether a write contains an entry about members, or may remove one from the log.
    fn changes_members(&mut self, write: &Write) -> bool {
        let Some((first, last)) = write.entries() else {
            return matches!(write, Write::Rebase { .. });
        };
        let removes_entries = first <= self.written;
        self.written = last;
        let is_change =
            |entry: &Entry<S::Command>| matches!(entry.body, Body::Roster(_) | Body::Change);
        removes_entries || self.core.replica().entries(first, last).any(is_change)
    }

    /// Updates the address book from the roster. If it changed, saves it and tells the runtime.
    fn update_book(&mut self, log_has_changed: bool, io: &mut impl Io) {
        if self.book.follow(self.core.replica(), log_has_changed) {
            self.observer.members(&self.book);
            self.save_hints(io);
            io.members(&self.book);
        }
    }

    /// Answers the reads that are now linearizable: those up to `read`.
    fn answer_reads(&mut self, read: Read, io: &mut impl Io) {
        while self.reading.front().is_some_and(|(waits_for, ..)| *waits_for <= read) {
            let Some((_, connection, number, what)) = self.reading.pop_front() else { return };
            match what {
                Reading::Query(query) if S::IS_DETACHED => {
                    self.core.defer((connection, number), Some(query), Index::ZERO)
                }
                Reading::Backup if S::IS_DETACHED => {
                    self.core.defer((connection, number), None, Index::ZERO)
                }
                Reading::Query(query) => {
                    let answer = reply_to(self.core.replica().state(), &query);
                    self.reply(connection, number, answer, io);
                }
                Reading::Backup => {
                    let replica = self.core.replica();
                    let me = self.node(replica.raft().config().me).map_or(0, NodeId::number);
                    let from = (self.group.number(), me);
                    let part = self.backup.begin(connection, || Backup::of(replica, from));
                    self.reply_part(connection, number, part, io);
                }
            }
        }
    }

    /// Refuses the reads up to `read`, because the leader does not confirm them. Their clients ask another
    /// node.
    fn refuse_reads(&mut self, read: Read, io: &mut impl Io) {
        while self.reading.front().is_some_and(|(waits_for, ..)| *waits_for <= read) {
            let Some((_, connection, number, _)) = self.reading.pop_front() else { return };
            let body = self.refusal(Refused::NotLeader { leader: None });
            self.reply(connection, number, body, io);
        }
    }

    /// Ends the wait of all clients, also of those in these events, because the driver takes no further turn.
    pub(crate) fn end_waits(&mut self, now: Now, events: Vec<Event<S>>, io: &mut impl Io) {
        let errands =
            self.core.errands(now).into_iter().filter(|it| matches!(it, Errand::Reply { .. }));
        self.run_errands(now, errands.collect(), io);
        self.follow(None, io);
        let asked = events.into_iter().filter_map(|it| {
            if let Event::Request(from, it) = it { Some((from, it.number)) } else { None }
        });
        for (connection, number) in
            std::mem::take(&mut self.held).into_iter().map(|it| it.1).chain(asked)
        {
            self.reply(connection, number, ReplyBody::NotLeader { leader: None }, io);
        }
    }

    /// Ends the wait of all clients, because this node does not lead. They ask the leader instead.
    fn follow(&mut self, leader: Option<Slot>, io: &mut impl Io) {
        self.introducing = Index::ZERO;
        for waiter in std::mem::take(&mut self.waiting) {
            self.reply(waiter.connection, waiter.number, ReplyBody::Unknown, io);
        }
        for (_, connection, number, _) in std::mem::take(&mut self.reading) {
            let body = self.refusal(Refused::NotLeader { leader });
            self.reply(connection, number, body, io);
        }
        io.leader(leader.and_then(|slot| self.node(slot)));
    }

    fn refusal(&self, refused: Refused) -> ReplyBody<S::Response, S::Answer> {
        match refused {
            Refused::NotLeader { leader } => ReplyBody::NotLeader {
                leader: leader.and_then(|slot| {
                    self.book.entry(slot).map(|entry| (entry.node, entry.address.clone()))
                }),
            },
            Refused::Meaningless | Refused::Unfit(_) => ReplyBody::Rejected(refused.to_string()),
            _ => ReplyBody::Busy(refused.to_string()),
        }
    }

    fn reply(
        &self,
        connection: u64,
        number: u64,
        mut body: ReplyBody<S::Response, S::Answer>,
        io: &mut impl Io,
    ) {
        crate::wire::report::readdress(&mut body, |node| io.moved_to(node));
        if let Some(member) = forward::forwarder(connection) {
            return self.reply_through(member, number, body, io);
        }
        let reply = Reply { number, body };
        let frame = frame::encode(Kind::Reply, self.group, &reply).or_else(|_| {
            // The reply is too large to be sent.
            let body = match reply.body {
                ReplyBody::Answer(_) => ReplyBody::Rejected(TOO_MUCH.to_owned()),
                _ => {
                    io.warn(RESPONSE_TOO_LONG);
                    ReplyBody::<S::Response, S::Answer>::Unknown
                }
            };
            frame::encode(Kind::Reply, self.group, &Reply { number, body })
        });
        if let Ok(frame) = frame {
            io.reply(connection, frame);
        }
    }

    /// The figures of this node, one in each line.
    fn figures(&self, now: Now, io: &impl Io) -> String {
        let replica = self.core.replica();
        let state = replica.state().figures().into_iter().chain(self.core.figures());
        let state = state.chain(self.read_lease.figures());
        let state = state.map(|(name, value)| (name.to_owned(), value));
        let state = state.chain(self.core.named_figures());
        let node = |slot| self.node(slot).map_or(0, NodeId::number);
        let rules = self.agreement.as_ref().zip(replica.state().rules_number());
        let state = state
            .chain(rules.into_iter().flat_map(|(it, rules)| it.standing(rules).figures(&node)));
        let all = state.chain(self.observer.figures(now, replica, &self.book)).chain(io.figures());
        all.map(|(name, value)| format!("{name} {value}\n")).collect()
    }

    fn node(&self, slot: Slot) -> Option<NodeId> {
        self.book.entry(slot).map(|entry| entry.node)
    }

    fn members(&self) -> Vec<Member> {
        let raft = self.core.replica().raft();
        let configuration = raft.configuration();
        let role = |slot| match slot {
            _ if raft.leader() == Some(slot) => "leader",
            _ if configuration.electorate().contains(slot) => "voter",
            _ if configuration.learners().contains(slot) => "learner",
            _ => "none",
        };
        let member = |(slot, entry): (&Slot, &address_book::Entry)| Member {
            node: entry.node.number(),
            life: entry.incarnation.map(Incarnation::number),
            slot: slot.number(),
            address: entry.address.clone(),
            role: role(*slot).to_owned(),
            leaves: entry.leaves,
        };
        self.book.page().members.iter().map(member).collect()
    }

    fn status(&self) -> Status {
        let replica = self.core.replica();
        let number = |slot: Slot| self.node(slot).map(NodeId::number);
        let me = number(replica.raft().config().me).unwrap_or(self.book.me().node.number());
        Status {
            applied: self.core.applied().number(),
            ..Status::of(replica, me, self.group, number)
        }
    }
}
