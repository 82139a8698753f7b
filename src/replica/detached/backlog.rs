//! What stands between a replica and a state that its host owns.

use super::{Output, StateBehind};
use crate::event::{Event, Ignored};
use crate::id::Index;
use crate::limits::Limit;
use crate::machine::{Outbox, Refused};
use crate::raft::{Message, Read, Snapshot};
use crate::replica::{self, Header, Input, Replica};
use crate::state_machine::StateMachine;
use crate::time::{Instant, Span};

/// How long the host should take for the entries of one [`Output::Apply`]. The first of their clients waits that long.
const BATCH_TIME: Span = Span::millis(100);
/// How many entries the first one has at most.
const FIRST_BATCH: u64 = 64;
/// How many such batches may wait for a leader's state, and how many bytes for any member's.
const BACKLOG_BATCHES: u64 = 16;
const BACKLOG_BYTES: u64 = 8 << 20;

/// A manifest that waits for the state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Held {
    manifest: Snapshot,
    since: Instant,
    is_fetched: bool,
    is_synced: bool,
}

/// The entries that the host is applying.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Handed {
    last: Index,
    count: u64,
    since: Instant,
}

/// How far a host's state is behind its replica, and what waits for that state.
///
/// [`Detached`](super::Detached) makes these calls for you. A host that steps the replica itself must:
///
/// 1. pass each input through [`admit`](Self::admit),
/// 2. perform only those outputs that the backlog does not [hold](Self::holds),
/// 3. call [`settle`](Self::settle) after one or more steps, and after [`applied_up_to`](Self::applied_up_to).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Backlog {
    applied: Index,
    durable: Index,
    handed: Option<Handed>,
    /// How many entries the host applies in about `BATCH_TIME`.
    batch: u64,
    most_batch: u64,
    /// The index in the last `Applied`.
    reported: Index,
    held: Option<Held>,
    /// The newest read whose round has ended since the last `settle`.
    confirmed: Option<Read>,
    /// The reads that are served next, and the newest ones. Each has the index that the state must reach.
    reads: [Option<(Read, Index)>; 2],
}

impl Backlog {
    /// The most outputs of [`settle`](Self::settle): entries, one for the manifest, what is applied, and two reads.
    pub const MAX_OUTPUTS: usize = 5;

    /// For a replica that is new or was just recovered. Its host's state contains the entries up to `durable`, also after a crash.
    ///
    /// # Errors
    /// [`StateBehind`] if the log lacks entries that the state lacks too.
    pub fn new<S: StateMachine>(replica: &Replica<S>, durable: Index) -> Result<Self, StateBehind> {
        let start = replica.raft.log().start().index;
        StateBehind::check(durable, start)?;
        Ok(Self {
            applied: durable,
            durable,
            handed: None,
            batch: FIRST_BATCH,
            most_batch: replica.raft.config().limits.batch as u64,
            reported: start,
            held: None,
            confirmed: None,
            reads: [None; 2],
        })
    }

    /// The last entry that the host has applied.
    #[must_use]
    pub const fn applied(&self) -> Index {
        self.applied
    }

    /// The last entry that the state contains after a crash.
    #[must_use]
    pub const fn durable(&self) -> Index {
        self.durable
    }

    /// The index of the last [`Output::Fetch`], while the state must still reach it with another member's help.
    #[must_use]
    pub fn lacks<S: StateMachine>(&self, replica: &Replica<S>) -> Option<Index> {
        let index = self.held?.manifest.boundary.index;
        (index > self.applied.max(replica.applied.entry.index)).then_some(index)
    }

    /// How many requests a leader takes at present. Further ones wait for nothing but its state, so it refuses them.
    #[must_use]
    pub fn room_for_requests<S: StateMachine>(&self, replica: &Replica<S>) -> usize {
        let last = replica.raft.log().last().index;
        let room =
            self.batch.saturating_mul(BACKLOG_BATCHES).saturating_sub(last.above(self.applied));
        match () {
            () if !replica.raft.leads() => usize::MAX,
            () if self.is_heavy_up_to(replica, last) => 0,
            () => usize::try_from(room).unwrap_or(usize::MAX),
        }
    }

    /// Whether the state lacks too many bytes of the entries up to this one.
    fn is_heavy_up_to<S: StateMachine>(&self, replica: &Replica<S>, last: Index) -> bool {
        last > self.applied && replica.window.weight(self.applied.next(), last) >= BACKLOG_BYTES
    }

    /// The input that the replica gets in place of this one. A follower whose state is far behind takes a leader's message without its
    /// entries, and reports that. Its log would otherwise fill its memory.
    ///
    /// # Errors
    /// [`Refused::Full`] for requests while there is no [room](Self::room_for_requests).
    pub fn admit<'a, S: StateMachine>(
        &self,
        replica: &Replica<S>,
        input: Input<'a, S::Command>,
        report: impl FnOnce(Event),
    ) -> Result<Input<'a, S::Command>, Refused> {
        if matches!(input, Input::Submit { .. }) && self.room_for_requests(replica) == 0 {
            return Err(Refused::Full(Limit::Entries));
        }
        let Input::Message { from, header, chunk, .. } = input else { return Ok(input) };
        let Message::Append { term, prev, commit, round, count, .. } = header.message else {
            return Ok(input);
        };
        if !self.is_heavy_up_to(replica, replica.applied.entry.index) {
            return Ok(input);
        }
        if count > 0 {
            report(Event::Ignored { from, why: Ignored::NoRoom });
        }
        // A rejection would make the leader send its window again. Its log has every committed entry, so the message may follow one.
        let follows = replica.raft.log().term_at(prev.index) == Some(prev.term);
        let prev = if follows { prev } else { replica.applied.entry };
        let message = Message::Append { term, prev, entries: prev.term, count: 0, commit, round };
        Ok(Input::Message { from, header: Header { message, ..header }, entries: &[], chunk })
    }

    /// Takes an output of the replica. Returns whether it must wait for the state.
    pub fn holds(&mut self, now: Instant, output: replica::Output) -> bool {
        match output {
            replica::Output::Applied { .. } => {}
            replica::Output::Readable { read } => self.confirmed = Some(read),
            replica::Output::Store { snapshot: manifest } => {
                self.held =
                    Some(Held { manifest, since: now, is_fetched: false, is_synced: false });
            }
            replica::Output::Following { .. } => {
                (self.reads, self.confirmed) = ([None; 2], None);
                return false;
            }
            _ => return false,
        }
        true
    }

    /// As [`Input::Applied`](super::Input::Applied).
    pub fn applied_up_to(&mut self, now: Instant, index: Index, durable: Index) {
        self.applied = self.applied.max(index);
        self.durable = self.durable.max(durable.min(index));
        if let Some(Handed { count, since, .. }) = self.handed.take_if(|it| it.last <= index) {
            let fitting = count
                .saturating_mul(BATCH_TIME.as_micros())
                .checked_div(now.since(since).as_micros());
            // One slow sync must not make the leader refuse requests.
            let most = self.most_batch;
            self.batch = fitting.unwrap_or(most).max(self.batch / 2).min(most).max(1);
        }
    }

    /// Outputs what the host must do with its state, and what no longer waits for that.
    pub fn settle<S: StateMachine, X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Instant,
        replica: &Replica<S>,
        out: &mut X,
    ) {
        if replica.raft.stopped().is_none() {
            self.hand_out(now, replica.applied.entry.index, out);
            self.release_manifest(now, replica, out);
            self.report(replica.applied.entry.index, out);
        }
    }

    fn hand_out<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Instant,
        committed: Index,
        out: &mut X,
    ) {
        let (first, last) = (self.applied.next(), committed.min(self.applied.plus(self.batch)));
        if self.handed.is_none() && first <= last {
            self.handed = Some(Handed { last, count: last.above(self.applied), since: now });
            out.push(Output::Apply { first, last });
        }
    }

    fn release_manifest<S: StateMachine, X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Instant,
        replica: &Replica<S>,
        out: &mut X,
    ) {
        // The replica may have dropped it for a leader's.
        self.held.take_if(|it| replica.bytes_of(&it.manifest).len() != it.manifest.size as usize);
        let lacks = self.lacks(replica);
        let Some(held) = &mut self.held else { return };
        let (raft, boundary) = (&replica.raft, held.manifest.boundary.index);
        // A follower that is a little behind should get these entries from the log.
        let is_awaited = now.since(held.since) < raft.config().election_timeout
            && raft.peers().any(|it| (raft.log().start().index..boundary).contains(&it.1.matched));
        if boundary <= self.durable && !is_awaited {
            out.push(Output::Replica(replica::Output::Store { snapshot: held.manifest }));
            self.held = None;
        } else if boundary <= self.applied {
            if boundary > self.durable && !core::mem::replace(&mut held.is_synced, true) {
                out.push(Output::Sync);
            }
        } else if let Some(index) =
            lacks.filter(|_| !core::mem::replace(&mut held.is_fetched, true))
        {
            out.push(Output::Fetch { index });
        }
    }

    fn report<X: Outbox<Output> + ?Sized>(&mut self, committed: Index, out: &mut X) {
        let index = self.applied.min(committed);
        if index > self.reported {
            self.reported = index;
            out.push(Output::Replica(replica::Output::Applied { index }));
        }
        let [next, newest] = &mut self.reads;
        *newest = self.confirmed.take().map(|read| (read, committed)).or(*newest);
        for _ in 0..2 {
            *next = next.or_else(|| newest.take());
            if let Some((read, _)) = next.take_if(|it| it.1 <= self.applied) {
                out.push(Output::Replica(replica::Output::Readable { read }));
            }
        }
    }
}
