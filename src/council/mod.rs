//! A council: a Byzantine fault-tolerant replicated state machine.
//!
//! It joins [`Pbft`], which orders digests, with the payloads that the digests name and with the
//! user's state machine. The host has the keys and the hash function: it verifies signatures, and
//! it checks that payloads and states match their digests.
//!
//! **State**: the [`Pbft`] machine; the newest waiting request of each client; the payloads in the
//! window; the committed values that are not executed yet; the user's state machine, the last
//! answer to each client, and the last position executed.
//!
//! **Rules**
//!
//! - Committed values are executed in order, each as soon as its payload is available. See
//!   `Council::execute`.
//! - A request takes effect once, even if it is ordered several times. See `session`.
//! - Stamps rise from one command to the next, whatever the primary proposes. See
//!   `Council::execute_one`.
//! - If the state measures time, no stamp is long before its request was sent, or ahead of its commit. See `pbft::stamps`.
//! - Before each request, the state machine executes what has come due, such as the expiry of a
//!   lease. No client has to request this. See `Council::execute_one`.
//! - The host is asked for a snapshot exactly at checkpoint positions. See `Council::execute`.
//! - A member whose state is proved to be wrong executes nothing until the state is replaced. See
//!   `Council::execute`.
//! - A council ends at the position at which its state names other members. Its last checkpoint is the
//!   [`pbft::Config::floor`] of the next council. See [`Council::has_ended`].

mod payloads;
mod request;
mod session;
#[cfg(test)]
#[cfg(feature = "alloc")] // The tests collect outputs in a `Vec`.
mod tests;

pub use request::{Batch, Request, Work};
pub use session::Answer;

use crate::bounded::{List, Map};
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::event::Event;
use crate::hlc::{self, Clock, Stamp};
use crate::id::{ClientId, Digest, EntryId, Index, Slot};
use crate::limits::{Limit, REQUESTS, SLOTS};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::pbft::{
    self, Checkpoint, Known, MOST_STAMPS, Message, NewView, Pbft, Phase, Receipt, Stable, Value,
    Verified, ViewChange, Vote,
};
use crate::state_machine::{Position, StateMachine};
use crate::time::{Instant, Now, Span, Wall};
use payloads::Payloads;
use request::{Admitted, Pool};
use session::{Answers, term_of};

/// The number of stamps that a request takes: one for what has come due before it, and its own.
const STAMPS: u64 = 2;

const _: () = assert!(STAMPS * crate::limits::MOST.batch as u64 <= MOST_STAMPS);

/// The configuration of a council member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// The configuration of the protocol.
    pub pbft: pbft::Config,
    /// The clock that gives a primary's proposals their stamps. It needs no reserve, since the log
    /// holds every stamp.
    pub clock: hlc::Config,
    /// The epoch. Positions of different epochs are different, even with equal indices.
    pub epoch: u32,
    /// How many positions the primary may have in progress at a time. Requests that arrive
    /// meanwhile are ordered together in one batch.
    pub depth: u32,
}

/// An input from the host.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Input<'a, C> {
    /// The [deadline](crate::Machine::deadline) has passed. Early and late ticks do no harm.
    Tick,
    /// A message arrived, and the host has verified its signature.
    Message {
        /// The message.
        message: Verified<Message>,
        /// The payload, if it came with a proposal. The host has checked its digest and all client
        /// signatures in it, and has made it durable.
        payload: Option<&'a [Request<C>]>,
    },
    /// See [`pbft::Input::ViewChange`].
    ViewChange {
        /// The view-change message.
        change: Verified<&'a ViewChange>,
        /// Whether all payloads that its certificates name are available.
        is_here: bool,
    },
    /// See [`pbft::Input::NewView`].
    NewView(Verified<NewView<'a>>),
    /// See [`pbft::Input::Stable`].
    Stable(Stable),
    /// A client's request arrived, and the host has verified the client's signature.
    Request {
        /// The digest of its bytes.
        digest: Digest,
        /// The request.
        request: &'a Request<C>,
    },
    /// Propose the requests that [`Council::to_propose`] has returned, as one batch. Refused unless
    /// this member is the primary of a view that has begun.
    Propose {
        /// The digest of the batch, which the host has made durable.
        digest: Digest,
        /// The requests of the batch.
        requests: &'a [Request<C>],
    },
    /// A payload that this member requested has arrived. The host has checked it as for `Message`,
    /// or [at least one correct member has](Pbft::is_vouched_for).
    Payload {
        /// The digest of the payload.
        digest: Digest,
        /// The requests of the batch.
        requests: &'a [Request<C>],
    },
    /// The snapshot requested by [`Output::Snapshot`] is durable. The checkpoint holds its digest.
    Stored(Checkpoint),
    /// A state that was fetched. The host has checked that its digest is that of the checkpoint.
    Restore {
        /// The checkpoint that the state belongs to.
        checkpoint: Checkpoint,
        /// The encoded state.
        bytes: &'a [u8],
    },
    /// The write of this receipt and all writes before it are durable.
    Persisted(Receipt),
    /// A write failed. The member stops for good.
    PersistFailed,
    /// The host suspects that this member has failed.
    Suspect(Slot),
}

/// What the host must do. The host may do these in any order once it has encoded them, except that
/// it must keep the order of writes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Output {
    /// An output of the protocol. Never a [`pbft::Output::Committed`] or [`pbft::Output::Fetch`]:
    /// the council handles these.
    Pbft(pbft::Output),
    /// Sign [`Council::answer`] and send it to the client.
    Reply {
        /// The client.
        client: ClientId,
    },
    /// Encode [`Council::snapshot`] before the next step, make it durable, and give
    /// [`Input::Stored`].
    Snapshot {
        /// The last position executed.
        index: Index,
        /// The highest stamp executed.
        stamp: Stamp,
    },
    /// Fetch the payload from any member, then give [`Input::Payload`]. It is committed, but not
    /// available here.
    Payload {
        /// The position.
        index: Index,
        /// The digest of the payload.
        digest: Digest,
    },
    /// Fetch the state of this checkpoint from any member, then give [`Input::Restore`].
    Fetch(Stable),
}

/// A council member with its state machine.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Council<S: StateMachine> {
    pbft: Pbft,
    /// The latest time given in a step.
    now: Instant,
    clock: Clock,
    epoch: u32,
    depth: u32,
    machine: S,
    answers: Answers<S::Response>,
    pool: Pool<S::Command>,
    payloads: Payloads<S::Command>,
    /// The committed values above the stable checkpoint; or above the last position executed, or
    /// the state that is being fetched, if that is lower. At most as many as the window has
    /// positions.
    committed: Map<Index, Value, SLOTS>,
    /// The last position executed, and the log position of the last command.
    executed: Index,
    at: Position,
    /// The last position whose payload was requested.
    payload_requested: Index,
    /// The state that was requested to replace this one.
    fetching: Option<Stable>,
    /// The checkpoint at which this member's state was proved to be wrong.
    diverged_at: Option<Index>,
    /// More positions can be executed, in further steps.
    has_more: bool,
}

impl<S: StateMachine> Council<S> {
    /// Creates a member at the start of its group. After a restart, first restore it: call
    /// [`replay`](Self::replay) with each stored record, then [`recover`](Self::recover) with the
    /// newest durable state.
    ///
    /// # Errors
    /// [`pbft::ConfigError`] if the configuration is invalid.
    pub fn new(config: Config, machine: S) -> Result<Self, pbft::ConfigError> {
        let floor = config.pbft.floor;
        let mut pbft = Pbft::new(config.pbft)?;
        if S::MEASURES_TIME {
            pbft.measure_time();
        }
        Ok(Self {
            now: Instant::ORIGIN,
            clock: Clock::new(config.clock),
            epoch: config.epoch,
            depth: config.depth.max(1),
            machine,
            answers: Answers::new(),
            pool: Pool::new(),
            payloads: Payloads::new(),
            committed: Map::new(),
            executed: floor.index,
            at: Position {
                entry: EntryId::new(term_of(config.epoch), Index::ZERO),
                stamp: floor.stamp,
            },
            payload_requested: floor.index,
            fetching: None,
            diverged_at: None,
            has_more: false,
            pbft,
        })
    }

    /// Restores the protocol state from a record of an earlier run. Give all records in the order
    /// of writing, before the first step.
    pub fn replay(&mut self, write: &pbft::Write) {
        self.pbft.replay(write);
        self.clock.raise(self.pbft.stamped().plus(MOST_STAMPS));
    }

    /// Restores the newest durable state, after [`replay`](Self::replay).
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not the state of this checkpoint. Then nothing has changed.
    pub fn recover(&mut self, checkpoint: Checkpoint, bytes: &[u8]) -> Result<(), Malformed> {
        self.load_state(checkpoint, bytes)
    }

    /// The protocol state.
    #[must_use]
    pub const fn pbft(&self) -> &Pbft {
        &self.pbft
    }

    /// The user's state machine. What the host reads from it is stale, except in the step that
    /// outputs the [`Output::Reply`] to a [`Work::Read`]: then the read is linearizable.
    #[must_use]
    pub const fn state(&self) -> &S {
        &self.machine
    }

    /// The last position executed.
    #[must_use]
    pub const fn executed(&self) -> Index {
        self.executed
    }

    /// The log position of the last command executed.
    #[must_use]
    pub const fn at(&self) -> Position {
        self.at
    }

    /// Whether this member may answer clients: its state is not proved to be wrong.
    #[must_use]
    pub const fn is_sound(&self) -> bool {
        self.diverged_at.is_none()
    }

    /// The last answer to a client. The host answers reads itself: it must read the state in the
    /// step that outputs [`Output::Reply`], and at no other time.
    #[must_use]
    pub fn answer(&self, client: ClientId) -> Option<&Answer<S::Response>> {
        self.answers.last(client)
    }

    /// Each client with the sequence number of its last executed request.
    pub fn clients(&self) -> impl Iterator<Item = (ClientId, u64)> {
        self.answers.iter()
    }

    /// The payload of the last position executed; `None` if the position had none, or if a checkpoint
    /// beyond it has become stable since.
    #[must_use]
    pub fn executed_payload(&self) -> Option<Digest> {
        let value = self.committed.get(&self.executed).filter(|value| !value.is_null());
        value.map(|value| value.digest)
    }

    /// The payload with that digest, if it is stored here. The host must have its bytes on disk,
    /// because other members may request a payload that this member has voted for.
    #[must_use]
    pub fn payload(&self, digest: Digest) -> Option<&[Request<S::Command>]> {
        self.payloads.get(digest).map(|batch| &**batch)
    }

    /// The checkpoints whose state this member could continue from, if it needs to fetch one. These
    /// are the one that it has requested, and the stable one if that is different: the other
    /// members may have deleted the first.
    pub fn fetching(&self) -> impl Iterator<Item = Checkpoint> {
        let stable =
            self.fetching.map(|_| self.pbft.stable()).filter(|it| Some(*it) != self.fetching);
        self.fetching.into_iter().chain(stable).map(|it| it.checkpoint)
    }

    /// Whether the state names other members than this council has ([`StateMachine::council`]). Then this member
    /// executes nothing more. It goes on helping others to get here, and the host replaces it by a member of the next
    /// council once the last checkpoint is [stable](Pbft::stable).
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.machine.council().is_some_and(|it| it != self.pbft.config().members)
    }

    /// Ends the turn of the primary, if its view has begun. A tick is due at once, and in it this member leaves the view.
    pub fn end_turn(&mut self) {
        self.pbft.end_turn();
    }

    /// Whether more positions can be executed. Then the next step is due at once.
    #[must_use]
    pub const fn has_more(&self) -> bool {
        self.has_more
    }

    /// Drops the request of a client that waits, because its key is no longer valid. No other member would vote for it, and this
    /// member would leave one view after the other.
    ///
    /// # Errors
    /// As [`step`](Machine::step).
    pub fn drop_request<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        client: ClientId,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        let Some(digest) = self.pool.forget(client, u64::MAX) else { return Ok(()) };
        let now = self.time(now);
        self.step_pbft(now, pbft::Input::Executed(&[digest]), out)
    }

    /// Whether a request waits to be executed.
    #[must_use]
    pub fn is_waiting(&self, digest: Digest) -> bool {
        self.pool.iter().any(|it| it.digest == digest)
    }

    /// How many requests wait to be executed.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.pool.iter().count()
    }

    /// The requests that this member, as primary, should propose next as one batch, each with the
    /// digest of its bytes. Empty while as many positions are in progress as [`Config::depth`]
    /// allows.
    pub fn to_propose(&self) -> impl Iterator<Item = (Digest, &Request<S::Command>)> + Clone {
        let view = self.pbft.view();
        let under_way = self.pbft.proposed().above(self.pbft.committed());
        let may = self.pbft.may_propose() && under_way < u64::from(self.depth);
        let all = self.pool.iter().filter(move |it| may && it.proposed != Some(view));
        all.take(crate::limits::MOST.batch).map(|it| (it.digest, &it.request))
    }

    /// Writes a snapshot of the state after the last position executed.
    ///
    /// # Errors
    /// [`NoRoom`] if it does not fit.
    pub fn snapshot<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        self.executed.encode(sink)?;
        self.at.entry.encode(sink)?;
        self.at.stamp.encode(sink)?;
        self.answers.encode(sink)?;
        self.machine.snapshot(sink)
    }

    fn load_state(&mut self, checkpoint: Checkpoint, mut bytes: &[u8]) -> Result<(), Malformed> {
        let bytes = &mut bytes;
        let executed = Index::decode(bytes)?;
        let at = Position { entry: Codec::decode(bytes)?, stamp: Codec::decode(bytes)? };
        let answers = Answers::decode(bytes)?;
        if (executed, at.stamp) != (checkpoint.index, checkpoint.stamp) {
            return Err(Malformed);
        }
        self.machine.restore(bytes)?;
        self.pbft.has_state_at(checkpoint.index);
        (self.executed, self.at, self.answers) = (executed, at, answers);
        self.clock.raise(at.stamp);
        (self.diverged_at, self.fetching) = (None, None);
        Ok(())
    }

    /// The next position to execute and its value, if it is committed.
    fn next(&self) -> Option<(Index, Value)> {
        let index = self.executed.next();
        self.committed.get(&index).map(|value| (index, *value))
    }
}

impl<S: StateMachine> Machine for Council<S> {
    type Input<'a> = Input<'a, S::Command>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        if self.pbft.stopped().is_some() {
            return Err(Refused::Stopped);
        }
        let now = self.time(now);
        match input {
            // While committed positions wait to be executed, the protocol is given the time but no
            // tick, so that it does not blame the primary for this member's own backlog.
            Input::Tick if self.has_more => self.step_pbft(now, pbft::Input::Executed(&[]), out)?,
            Input::Tick => self.step_pbft(now, pbft::Input::Tick, out)?,
            Input::Message { message, payload } => self.on_message(now, message, payload, out)?,
            Input::ViewChange { change, is_here } => {
                self.step_pbft(now, pbft::Input::ViewChange { change, is_here }, out)?;
            }
            Input::NewView(it) => self.step_pbft(now, pbft::Input::NewView(it), out)?,
            Input::Stable(it) => self.step_pbft(now, pbft::Input::Stable(it), out)?,
            Input::Request { digest, request } => self.request(now, digest, request, out)?,
            Input::Propose { digest, requests } => self.propose(now, digest, requests, out)?,
            Input::Payload { digest, requests } => self.on_payload(now, digest, requests, out)?,
            Input::Stored(it) => self.step_pbft(now, pbft::Input::Checkpointed(it), out)?,
            Input::Restore { checkpoint, bytes } => self.restore(now, checkpoint, bytes, out)?,
            Input::Persisted(it) => self.step_pbft(now, pbft::Input::Persisted(it), out)?,
            Input::PersistFailed => self.step_pbft(now, pbft::Input::PersistFailed, out)?,
            Input::Suspect(it) => self.step_pbft(now, pbft::Input::Suspect(it), out)?,
        }
        self.now = now.mono;
        self.execute(now, out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        // A member that has stopped has no deadline.
        let deadline = self.pbft.deadline()?;
        Some(if self.has_more { Instant::ORIGIN } else { deadline })
    }

    fn max_outputs(&self) -> usize {
        // The outputs of the up to three protocol steps in one council step, and the answers to the
        // requests of one position.
        let answers = crate::limits::MOST.batch;
        self.pbft.max_outputs().saturating_mul(3).saturating_add(answers).saturating_add(4)
    }
}

impl<S: StateMachine> Council<S> {
    /// The time by which stamps are made and checked. Stamps must rise, so a civil clock that is set back would stop the council. If the
    /// state ignores time, the clock therefore counts as at most half of `max_offset` behind the last stamp. Stamps of earlier views that
    /// were never committed do not count, because other members do not know them.
    fn time(&self, now: Now) -> Now {
        let least = || {
            let last = self.pbft.stamped().max(self.at.stamp);
            let behind = self.pbft.config().max_offset.divided(2);
            Wall::from_micros(Span::millis(last.millis()).minus(behind).as_micros())
        };
        let wall = now.wall.map(|it| if S::IGNORES_TIME { it.max(least()) } else { it });
        Now { mono: self.now.max(now.mono), wall }
    }

    /// Steps the protocol, and handles the outputs that are meant for the council.
    fn step_pbft<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: pbft::Input<'_>,
        out: &mut X,
    ) -> Result<(), Refused> {
        let known = self.known(now.mono, &input);
        let from = self.fetching.map_or(self.executed, |it| it.checkpoint.index);
        let Self { pbft, committed, diverged_at, .. } = self;
        let most = pbft.config().slots as usize;
        let mut outbox =
            ProtocolOutbox { out, committed, diverged_at, from, most, has_advanced: false };
        pbft.step_knowing(now, input, known, &mut outbox)?;
        let has_advanced = outbox.has_advanced;
        if has_advanced {
            let (pbft, committed) = (&self.pbft, &self.committed);
            let is_committed = |digest| committed.iter().any(|(_, value)| value.digest == digest);
            self.payloads.keep_only(|it| pbft.works_on(it) || is_committed(it));
        }
        Ok(())
    }

    /// If an input brings a proposal and its payload together: since when this member knows the requests that would be executed.
    fn known(&self, now: Instant, input: &pbft::Input<'_>) -> Option<Known> {
        let digest = match input {
            _ if !S::MEASURES_TIME => return None,
            pbft::Input::Available(digest) => *digest,
            pbft::Input::Message { message, .. } => match message.message() {
                Message::Vote(vote) if self.is_proposal(message.from(), vote) => vote.value.digest,
                _ => return None,
            },
            _ => return None,
        };
        let batch = self.payloads.get(digest)?;
        let new = batch.iter().filter(|it| self.answers.is_new(it.client, it.sequence));
        let since = new.map(|it| self.pool.since(it).unwrap_or(now)).max();
        Some(Known { digest, since: since.unwrap_or(Instant::ORIGIN) })
    }

    /// Whether a vote is a proposal that the protocol may accept.
    fn is_proposal(&self, from: Slot, vote: &Vote) -> bool {
        vote.phase == Phase::Prepare
            && vote.view == self.pbft.view()
            && from == self.pbft.primary()
            && self.pbft.is_in_window(vote.index)
    }

    fn on_message<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        message: Verified<Message>,
        payload: Option<&[Request<S::Command>]>,
        out: &mut X,
    ) -> Result<(), Refused> {
        let Message::Vote(vote) = *message.message() else {
            return self.step_pbft(now, pbft::Input::Message { message, is_here: false }, out);
        };
        let digest = vote.value.digest;
        let is_proposal = self.is_proposal(message.from(), &vote);
        let is_here = match payload.filter(|_| is_proposal) {
            Some(requests) => self.payloads.keep(digest, requests),
            None => self.payloads.get(digest).is_some(),
        };
        let taken = self.step_pbft(now, pbft::Input::Message { message, is_here }, out);
        if is_proposal && !self.pbft.works_on(digest) {
            // The proposal was rejected. Its payload must not take up space.
            self.payloads.forget(digest);
        } else if is_proposal && payload.is_some() && is_here {
            // The payload may have been missing until now, for example of a value that the new-view
            // message determines.
            return self.step_pbft(now, pbft::Input::Available(digest), out);
        }
        taken
    }

    /// Stores a client's request until it is executed. If it was executed before, repeats the
    /// answer.
    fn request<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        digest: Digest,
        request: &Request<S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        let Request { client, sequence, .. } = *request;
        if let Some(last) = self.answers.last(client).filter(|last| last.sequence >= sequence) {
            // The host must repeat the answer to a read, since the state has changed since then.
            if last.sequence == sequence && last.response.is_some() && self.is_sound() {
                out.push(Output::Reply { client });
            }
            return Ok(());
        }
        match self.pool.admit(digest, request, now.mono) {
            Admitted::New(replaced) => {
                let forgotten = replaced.as_slice();
                self.step_pbft(now, pbft::Input::Executed(forgotten), out)?;
                self.step_pbft(now, pbft::Input::Request(digest), out)
            }
            Admitted::Known => Ok(()),
            Admitted::Full => Err(Refused::Full(Limit::Watched)),
        }
    }

    fn propose<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        digest: Digest,
        requests: &[Request<S::Command>],
        out: &mut X,
    ) -> Result<(), Refused> {
        if requests.is_empty() || digest == Digest::NULL {
            return Err(Refused::Meaningless);
        }
        if !self.pbft.may_propose() {
            // The protocol refuses it with the reason.
            let stamp = self.pbft.stamped().plus(1);
            return self.step_pbft(now, pbft::Input::Propose(Value { digest, stamp }), out);
        }
        if S::MEASURES_TIME && now.wall.is_none() {
            // Backups rely on the primary's vote for a stamp, and this member could only estimate the time.
            return Err(Refused::Clock(hlc::Error::NoTime));
        }
        let (mut clock, count) = (self.clock.clone(), STAMPS.saturating_mul(requests.len() as u64));
        // The positions that the new-view message determines may not be executed here yet. Members
        // that have executed them reject a stamp that one of their commands already has, so leave
        // room for all of these stamps.
        let mut last = self.pbft.opened();
        if S::IGNORES_TIME && now.wall.is_some() {
            // The clock remembers stamps that were never committed, and the others' time may never reach them.
            let max_offset = self.pbft.config().max_offset;
            clock = Clock::new(hlc::Config { max_offset, reserve: None });
            last = self.pbft.proposed();
        }
        let not_executed = MOST_STAMPS.saturating_mul(last.above(self.executed));
        clock.raise(self.pbft.stamped().max(self.at.stamp).plus(not_executed));
        let lead = self.pbft.lead().as_micros();
        let wall = now.wall.map(|it| Wall::from_micros(it.as_micros().saturating_add(lead)));
        let stamp = clock.clone().stamps(Now { wall, ..now }, count).map_err(Refused::Clock)?;
        let value = Value { digest, stamp };
        if !self.payloads.keep(digest, requests) {
            return Err(Refused::Full(Limit::Slots));
        }
        clock.raise(stamp.plus(count.saturating_sub(1)));
        self.clock = clock;
        self.pool.proposed(requests, self.pbft.view());
        self.step_pbft(now, pbft::Input::Propose(value), out)
    }

    /// Handles a payload that was requested. Any other payload is dropped.
    fn on_payload<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        digest: Digest,
        requests: &[Request<S::Command>],
        out: &mut X,
    ) -> Result<(), Refused> {
        let is_next = self.next().is_some_and(|(_, value)| value.digest == digest);
        if (is_next || self.pbft.works_on(digest)) && self.payloads.keep(digest, requests) {
            return self.step_pbft(now, pbft::Input::Available(digest), out);
        }
        Ok(())
    }

    fn restore<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        checkpoint: Checkpoint,
        bytes: &[u8],
        out: &mut X,
    ) -> Result<(), Refused> {
        let is_wanted = self.fetching().any(|it| it == checkpoint);
        if !is_wanted || self.load_state(checkpoint, bytes).is_err() {
            return Err(Refused::Meaningless);
        }
        // The new state includes requests that other members executed. Stop their timers, or this
        // member would leave the view because of them.
        let mut done: List<Digest, REQUESTS> = List::new();
        for (client, last) in self.answers.iter() {
            if let Some(digest) = self.pool.forget(client, last) {
                // The list has as much room as the pool.
                let _ = done.push(digest);
            }
        }
        self.step_pbft(now, pbft::Input::Executed(&done), out)
    }

    /// Executes committed positions in order, one in each step. So the host can take a snapshot,
    /// and answer reads, from the state after exactly that position.
    fn execute<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        self.has_more = false;
        let stable = self.pbft.stable();
        let low = stable.checkpoint.index;
        if self.diverged_at.is_some_and(|at| at <= low) || !self.can_continue_from(self.executed) {
            // Keep waiting for a state that is already being fetched, as long as this member can
            // continue from it. A newer one may take just as long.
            if !self.fetching.is_some_and(|it| self.can_continue_from(it.checkpoint.index)) {
                self.fetching = Some(stable);
                out.push(Output::Fetch(stable));
            }
            return;
        }
        if !self.is_sound() {
            return;
        }
        self.fetching = None;
        if self.has_ended() {
            return;
        }
        let Some((index, value)) = self.next() else { return };
        if self.execute_one(now, index, value, out) {
            let interval = u64::from(self.pbft.config().interval);
            // Members never fetch the state of a checkpoint before the stable one.
            if index >= low && index.number().checked_rem(interval) == Some(0) {
                out.push(Output::Snapshot { index, stamp: self.at.stamp });
            }
            self.has_more = self.next().is_some();
        }
    }

    /// Whether this member can continue from the state at a position. Below the stable checkpoint
    /// this requires the next payload to be available here, since the other members may have
    /// deleted it.
    fn can_continue_from(&self, from: Index) -> bool {
        let is_here = |it: &Value| it.is_null() || self.payloads.get(it.digest).is_some();
        from >= self.pbft.stable().checkpoint.index
            || self.committed.get(&from.next()).is_some_and(is_here)
    }

    /// Executes a position if its payload is available, and returns whether it did.
    fn execute_one<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        index: Index,
        value: Value,
        out: &mut X,
    ) -> bool {
        // The stamps of a primary may overlap earlier ones. The stamps of commands rise all the
        // same.
        let term = term_of(self.epoch);
        let next_position = |at: Position, stamp: Stamp| Position {
            entry: EntryId::new(term, at.entry.index.next()),
            stamp: stamp.max(at.stamp.plus(1)),
        };
        if !value.is_null() {
            let Some(batch) = self.payloads.get(value.digest) else {
                if self.payload_requested < index {
                    self.payload_requested = index;
                    out.push(Output::Payload { index, digest: value.digest });
                }
                return false;
            };
            for (request, nth) in batch.iter().zip(0_u64..) {
                let Request { client, sequence, ref work } = *request;
                if !self.answers.is_new(client, sequence) {
                    continue;
                }
                let stamp = value.stamp.plus(STAMPS.saturating_mul(nth));
                if let Some((_, command)) = self.machine.due().filter(|(due, _)| *due <= stamp) {
                    self.at = next_position(self.at, stamp);
                    self.machine.apply(self.at, &command);
                }
                self.at = next_position(self.at, stamp);
                let response = match work {
                    Work::Command(command) => {
                        Some(self.machine.apply_request((client, sequence), self.at, command))
                    }
                    Work::Read => None,
                };
                self.answers.remember(client, Answer { sequence, at: self.at, response });
                out.push(Output::Reply { client });
            }
        }
        self.executed = index;
        if self.clock.observe(now, self.at.stamp).is_err() {
            self.clock.raise(self.at.stamp); // The stamp is committed, so it counts.
        }
        self.finish_requests(now, value, out);
        true
    }

    /// Removes executed requests from the pool and stops their timers.
    fn finish_requests<X: Outbox<Output> + ?Sized>(&mut self, now: Now, value: Value, out: &mut X) {
        let mut done: List<Digest, { crate::limits::MOST.batch }> = List::new();
        if let Some(batch) = self.payloads.get(value.digest) {
            for request in batch.iter() {
                if let Some(digest) = self.pool.forget(request.client, request.sequence) {
                    // The list has room for a whole batch.
                    let _ = done.push(digest);
                }
            }
        }
        if !done.is_empty() {
            // The protocol refuses this only after it has stopped, and then has no timers.
            let _ = self.step_pbft(now, pbft::Input::Executed(&done), out);
        }
    }
}

/// The outbox for the protocol's outputs. It keeps those meant for the council, such as committed
/// values, and passes on the others.
struct ProtocolOutbox<'a, X: ?Sized> {
    out: &'a mut X,
    committed: &'a mut Map<Index, Value, SLOTS>,
    diverged_at: &'a mut Option<Index>,
    /// The position from which this member continues, and the most committed values to store.
    from: Index,
    most: usize,
    has_advanced: bool,
}

impl<X: ?Sized> ProtocolOutbox<'_, X> {
    /// Forgets the first committed value if its position matches.
    fn forget_first_if(&mut self, is_one: impl Fn(Index) -> bool) -> bool {
        let first = self.committed.first().map(|it| *it.0).filter(|it| is_one(*it));
        first.is_some_and(|first| self.committed.remove(&first).is_some())
    }
}

impl<X: Outbox<Output> + ?Sized> Outbox<pbft::Output> for ProtocolOutbox<'_, X> {
    fn is_empty(&self) -> bool {
        true
    }
    fn room(&self) -> usize {
        self.out.room()
    }
    fn push(&mut self, output: pbft::Output) {
        match output {
            pbft::Output::Committed { index, value } => {
                if self.committed.len() >= self.most {
                    // The map has room for one window, so the first position lies below the window.
                    self.forget_first_if(|_| true);
                }
                let _ = self.committed.insert(index, value);
            }
            // This member does not know the values up to the checkpoint, so it fetches the state
            // unless it has executed as much.
            pbft::Output::Fetch(_) => self.committed.clear(),
            pbft::Output::Stable(stable) => {
                let low = stable.checkpoint.index.min(self.from);
                while self.forget_first_if(|it| it <= low) {}
                self.has_advanced = true;
                self.out.push(Output::Pbft(output));
            }
            pbft::Output::Diverged { mine, .. } => {
                *self.diverged_at = Some(mine.index);
                self.out.push(Output::Pbft(output));
            }
            pbft::Output::Entered { .. } => {
                self.has_advanced = true;
                self.out.push(Output::Pbft(output));
            }
            _ => self.out.push(Output::Pbft(output)),
        }
    }
    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
