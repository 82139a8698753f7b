//! A witness: a voter that stores the log without payloads.
//!
//! It is a Raft machine without a state machine. It takes part in elections and commits like any voter, can
//! run where the data would not fit, and is never the leader. If a witness is part of the majority that
//! commits an entry, only one other member may have the payload. While that member is unavailable, no member
//! without the entry can be elected.
//!
//! No member needs old entries from a witness. So it compacts its log by itself, up to the commit index, with
//! an empty snapshot. When a leader sends it a snapshot, it keeps only the first bytes, which contain the
//! configuration.

#[cfg(feature = "alloc")]
mod owned;

#[cfg(feature = "alloc")]
pub use owned::OwnedInput;

use super::snapshot::{HEAD, configuration_of};
use super::{Header, Output};
use crate::bounded::List;
use crate::event::{Event, Ignored};
use crate::id::{EntryId, Index, Slot};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::raft::{self, Base, Raft, Receipt, Snapshot, Write};
use crate::time::{Instant, Now};

/// What a host gives a witness.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Input<'a> {
    /// The deadline has passed. Early and late ticks do no harm.
    Tick,
    /// A message from another member. Payloads, if there are any, are not needed. The host must have verified
    /// the sender.
    Message {
        /// Who sent it.
        from: Slot,
        /// The header.
        header: Header,
        /// The snapshot chunk in the message.
        chunk: &'a [u8],
    },
    /// The write with this receipt, and every write before it, are durable.
    Persisted(Receipt),
    /// A write failed. The witness stops for good.
    PersistFailed,
    /// The host suspects that this member has failed. A witness in a quiesced group wakes up if that is its
    /// leader.
    Suspect(Slot),
}

/// A voter that stores the log without payloads. It has three of the outputs of a
/// [`Replica`](super::Replica): `Persist` (without entries), `Send` and `Following`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Witness {
    raft: Raft,
    from_raft: FromRaft,
    /// The first bytes of the snapshot that is being received.
    head: List<u8, HEAD>,
}

/// The latest outputs of Raft that the witness still has to act on.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct FromRaft {
    committed: Index,
    received: Option<Snapshot>,
}

impl Witness {
    /// A witness. After a restart, call [`replay`](Self::replay) for each write of the log, in the order of
    /// writing, before the first step.
    ///
    /// # Errors
    /// [`raft::ConfigError`] if the configuration is invalid.
    pub fn new(config: raft::Config) -> Result<Self, raft::ConfigError> {
        let from_raft = FromRaft { committed: Index::ZERO, received: None };
        let raft = Raft::new(config)?;
        #[cfg(feature = "alloc")]
        let raft = super::length::lengthened_for_witness(raft);
        Ok(Self { raft, from_raft, head: List::new() })
    }

    /// Restores a write from before the restart.
    pub fn replay(&mut self, write: &Write) {
        self.raft.replay(write);
    }

    /// The Raft machine.
    #[must_use]
    pub const fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The whole state as a series of writes: what a rebase replaces the old writes with.
    pub fn image(&self) -> impl Iterator<Item = Write> {
        self.raft.image()
    }

    fn step_raft<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: raft::Input,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.raft.step(now, input, &mut RaftOutbox { from_raft: &mut self.from_raft, out })
    }

    fn receive<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        message: raft::Message,
        chunk: &[u8],
        out: &mut X,
    ) -> Result<(), Refused> {
        if let raft::Message::Chunk { length, .. } = message
            && length as usize != chunk.len()
        {
            out.event(Event::Ignored { from, why: Ignored::Malformed });
            return Ok(());
        }
        let before = self.raft.incoming();
        self.step_raft(now, raft::Input::Message { from, message }, out)?;
        let Some(incoming) = self.raft.incoming().filter(|incoming| before != Some(*incoming))
        else {
            return Ok(());
        };
        if incoming.received as usize == chunk.len() {
            self.head.truncate(0);
        }
        let wanted = HEAD.saturating_sub(self.head.len()).min(chunk.len());
        let _ = chunk.get(..wanted).map(|wanted| self.head.extend(wanted));
        let Some(snapshot) = self.from_raft.received.take() else { return Ok(()) };
        let next = match configuration_of(&self.head, snapshot.boundary) {
            Ok(configuration) => raft::Input::Stored(Base { snapshot, configuration }),
            Err(_) => raft::Input::Discard,
        };
        self.step_raft(now, next, out)
    }

    /// Compacts the log up to the commit index once it has reached half of a limit.
    fn compact<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut X,
    ) -> Result<(), Refused> {
        let (log, limits) = (self.raft.log(), self.raft.config().limits);
        let is_long = log.last().index.above(log.start().index) >= limits.entries as u64 / 2;
        let has_many_runs = log.runs().len() >= limits.runs / 2;
        let has_many_changes = log.configurations().skip(1).count() >= limits.configurations / 2;
        let index = self.from_raft.committed;
        let Some(term) =
            log.term_at(index).filter(|_| is_long || has_many_runs || has_many_changes)
        else {
            return Ok(());
        };
        let configuration = *log.configuration_at(index);
        // A member that joins may not know the configuration there yet.
        if index <= log.start().index || configuration.voters().is_empty() {
            return Ok(());
        }
        let snapshot = Snapshot { boundary: EntryId::new(term, index), size: 1, digest: 0 };
        self.step_raft(now, raft::Input::Stored(Base { snapshot, configuration }), out)
    }
}

impl Machine for Witness {
    type Input<'a> = Input<'a>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        match input {
            Input::Tick => self.step_raft(now, raft::Input::Tick, out)?,
            Input::Message { from, header, chunk } => {
                self.receive(now, from, header.message, chunk, out)?;
            }
            Input::Persisted(receipt) => {
                self.step_raft(now, raft::Input::Persisted(receipt), out)?;
            }
            Input::PersistFailed => self.step_raft(now, raft::Input::PersistFailed, out)?,
            Input::Suspect(slot) => self.step_raft(now, raft::Input::Suspect(slot), out)?,
        }
        if self.raft.stopped().is_some() { Ok(()) } else { self.compact(now, out) }
    }

    fn deadline(&self) -> Option<Instant> {
        self.raft.deadline()
    }

    fn max_outputs(&self) -> usize {
        // One step for the input, one for a snapshot that it completes, and one for the witness's own empty
        // snapshot.
        self.raft.max_outputs().saturating_mul(3)
    }
}

/// The outbox that Raft writes to.
struct RaftOutbox<'a, X: ?Sized> {
    from_raft: &'a mut FromRaft,
    out: &'a mut X,
}

impl<X: Outbox<Output> + ?Sized> Outbox<raft::Output> for RaftOutbox<'_, X> {
    fn is_empty(&self) -> bool {
        true // The outbox only holds outputs of the current step.
    }

    fn room(&self) -> usize {
        self.out.room()
    }

    fn push(&mut self, output: raft::Output) {
        match output {
            raft::Output::Persist { receipt, write } => {
                self.out.push(Output::Persist { receipt, write });
            }
            raft::Output::Send { to, message } => {
                let header = Header { message, early: false, bare: true };
                self.out.push(Output::Send { to, header });
            }
            raft::Output::Following { leader, .. } => self.out.push(Output::Following { leader }),
            raft::Output::Committed { index } => self.from_raft.committed = index,
            raft::Output::SnapshotReceived { snapshot } => self.from_raft.received = Some(snapshot),
            // A witness is never the leader and serves no reads.
            raft::Output::Leading { .. }
            | raft::Output::Reading { .. }
            | raft::Output::Readable { .. }
            | raft::Output::Unreadable { .. }
            | raft::Output::NotTransferred { .. } => {}
        }
    }

    fn writes_are_durable(&self) -> bool {
        self.out.writes_are_durable()
    }

    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
