//! Lets the host encode large snapshots beside its loop. The [replica](Replica::freezing) decides when one is due, or in a
//! hybrid member the group.

use super::encoded::Encoded;
use super::mode::Context;
use super::{Member, Mode, State, Status, log};
use crate::bounded::List;
use crate::group::EncodedCheckpoint;
use crate::machine::{Collect, Refused};
use crate::replica::{self, HOST_PATIENCE, Replica};
use crate::time::Instant;
use core::fmt;

/// A clone of a member's state, from [`Member::freeze`].
///
/// ```
/// # use quorate::{lease::Table, member::{Member, Raft, Snapshot}};
/// # use std::{sync::mpsc, thread};
/// fn after_each_step(member: &mut Member<Raft<Table>>, to_loop: &mpsc::Sender<Snapshot>) {
///     if let Some(frozen) = member.freeze() {
///         let to_loop = to_loop.clone();
///         thread::spawn(move || to_loop.send(frozen.encode()));
///     }
/// }
/// ```
pub struct Frozen<S: State> {
    run: u64,
    purpose: Purpose,
    parts: replica::Frozen<Encoded<S>>,
}

/// Adds the digest by which a hybrid group certifies a state.
type AddDigest = fn(replica::Encoded) -> EncodedCheckpoint;

enum Purpose {
    Replica { overdue: u64 },
    Checkpoint(AddDigest),
}

/// The state of a hybrid member at a checkpoint.
pub(super) struct FrozenCheckpoint<S: State> {
    pub(super) parts: replica::Frozen<Encoded<S>>,
    pub(super) hash: AddDigest,
}

impl<S: State> Frozen<S> {
    /// Encodes or measures the state, on any thread.
    #[must_use]
    pub fn encode(self) -> Snapshot {
        let encoded = self.parts.encode();
        let content = match self.purpose {
            Purpose::Replica { overdue } => Content::Replica { overdue, encoded },
            Purpose::Checkpoint(hash) => Content::Checkpoint(hash(encoded)),
        };
        Snapshot { run: self.run, content }
    }
}

impl<S: State> fmt::Debug for Frozen<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Frozen").finish_non_exhaustive()
    }
}

/// The result of [`Frozen::encode`], for [`Member::adopt`].
///
/// ```
/// # use quorate::{Refused, lease::Table, member::{Member, Raft, Snapshot}};
/// # use std::sync::mpsc;
/// fn in_the_loop(member: &mut Member<Raft<Table>>, done: &mpsc::Receiver<Snapshot>) -> Result<(), Refused> {
///     done.try_iter().try_for_each(|snapshot| member.adopt(snapshot))
/// }
/// ```
#[derive(Debug)]
pub struct Snapshot {
    run: u64,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Replica { overdue: u64, encoded: replica::Encoded },
    Checkpoint(EncodedCheckpoint),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Background {
    /// What the host has given back since the last step.
    adopted: Option<replica::Encoded>,
    /// Since when the replica waits for the host.
    since: Option<Instant>,
    /// How often the member has stopped waiting. A result from before that would replace what the replica has measured since.
    overdue: u64,
}

impl<M: Mode> Member<M> {
    /// A clone of the state, if a snapshot of at least 1 MiB is due. [Encode](Frozen::encode) it on another thread, and give the result
    /// to [`adopt`](Self::adopt). This pays if [`Clone`] is cheap, for example because the clone shares its memory with the state.
    ///
    /// Call this after each step, or never. Until the first call, a member encodes its snapshots within its steps. It also does so if the
    /// host has given nothing back for 64 election timeouts; a leader whose log is full refuses commands until then.
    ///
    /// A [`Hybrid`](super::Hybrid) member then misses that checkpoint, and encodes the next one within a step.
    /// Critical commands wait until a checkpoint is encoded and stored.
    #[inline]
    pub fn freeze(&mut self) -> Option<Frozen<M::State>> {
        if self.status != Status::Running {
            return None;
        }
        let run = self.own.run.number;
        if let Some(FrozenCheckpoint { parts, hash }) = self.mode.freeze_checkpoint() {
            return Some(Frozen { run, purpose: Purpose::Checkpoint(hash), parts });
        }
        let replica = self.mode.replica_mut();
        replica.leave_snapshots_to_host();
        let parts = replica.freeze(|it| Some(it.clone()))?;
        Some(Frozen { run, purpose: Purpose::Replica { overdue: self.background.overdue }, parts })
    }

    /// Takes what [`freeze`](Self::freeze) has begun. The next step is due at once, and begins to write it. The member drops a snapshot
    /// that another one has overtaken, or for which it has stopped waiting.
    ///
    /// # Errors
    /// [`Refused::Meaningless`] if the snapshot is of another member, or of an earlier start of this one. Drop it.
    pub fn adopt(&mut self, snapshot: Snapshot) -> Result<(), Refused> {
        if snapshot.run != self.own.run.number {
            return Err(Refused::Meaningless);
        }
        match snapshot.content {
            Content::Replica { overdue, encoded } if overdue == self.background.overdue => {
                self.background.adopted = Some(encoded);
            }
            Content::Replica { .. } => {}
            Content::Checkpoint(it) => self.mode.adopt_checkpoint(it),
        }
        Ok(())
    }
}

impl Background {
    pub(super) const fn is_due(&self) -> bool {
        self.adopted.is_some()
    }

    /// Call this in each step of a member whose state is usable.
    #[inline]
    pub(super) fn follow(&mut self, mode: &mut impl Mode, cx: &mut Context<'_>) {
        if self.is_due() || mode.replica().waits_for_host() {
            self.take_snapshot(mode.replica_mut(), cx);
        }
    }

    #[cold]
    fn take_snapshot<S: State>(&mut self, replica: &mut Replica<Encoded<S>>, cx: &mut Context<'_>) {
        let since = *self.since.get_or_insert(cx.now.mono);
        let is_overdue = cx.now.mono.since(since) >= cx.own.config.timeout.times(HOST_PATIENCE);
        let mut outputs = List::<_, 1>::new();
        let out = &mut Collect(&mut outputs, |it| cx.event(it));
        let snapshot = match self.adopted.take() {
            Some(encoded) => replica.adopt(encoded, out),
            None if is_overdue => {
                self.overdue = self.overdue.wrapping_add(1);
                replica.encode_without_host(out)
            }
            None => return,
        };
        self.since = None;
        if let Some(snapshot) = snapshot {
            log::perform(replica, replica::Output::Store { snapshot }, cx);
        }
    }
}
