//! The state at a checkpoint: how a member writes it, and continues from it.

use super::session::Answers;
use super::{Council, Output};
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{Digest, Index};
use crate::limits::REQUESTS;
use crate::machine::{Outbox, Refused};
use crate::pbft::{self, Checkpoint};
use crate::state_machine::{Position, StateMachine};
use crate::time::Now;

impl<S: StateMachine> Council<S> {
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

    /// Restores the newest durable state, after [`replay`](Self::replay).
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not the state of this checkpoint. Then nothing has changed.
    pub fn recover(&mut self, checkpoint: Checkpoint, bytes: &[u8]) -> Result<(), Malformed> {
        self.load_state(checkpoint, bytes)
    }

    /// The checkpoints whose state this member could continue from, if it needs to fetch one. These
    /// are the one that it has requested, and the stable one if that is different: the other
    /// members may have deleted the first.
    pub fn fetching(&self) -> impl Iterator<Item = Checkpoint> {
        let stable =
            self.fetching.map(|_| self.pbft.stable()).filter(|it| Some(*it) != self.fetching);
        self.fetching.into_iter().chain(stable).map(|it| it.checkpoint)
    }

    /// Gives up an older state than that of the stable checkpoint.
    #[cfg(feature = "alloc")]
    pub(crate) fn fetch_stable_state(&mut self) {
        self.fetching = self.fetching.map(|_| self.pbft.stable());
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn restore<X: Outbox<Output> + ?Sized>(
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

    /// The part of a snapshot that the state machine has written.
    pub(crate) fn state_in(mut snapshot: &[u8]) -> Result<&[u8], Malformed> {
        <(Index, crate::id::EntryId, crate::hlc::Stamp)>::decode(&mut snapshot)?;
        Answers::<S::Response>::decode(&mut snapshot).map(|_| snapshot)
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
        self.time.steady.start(at.stamp);
        (self.diverged_at, self.fetching) = (None, None);
        // After a divergence, this member executes positions again.
        self.payload_requested = self.payload_requested.min(executed);
        Ok(())
    }
}
