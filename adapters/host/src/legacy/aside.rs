//! Degraded mode for a node that runs without a server: a thread of its own writes the changes.

use crate::clock::random;
use crate::group::degraded::{Degradable, Merger};
use crate::group::hybrid::{GroupCore, GroupHolder};
use crate::group::raft::driver::{Core, Errand};
use crate::logging::Line;
use crate::service::Service;
use crate::service::sealed::{SEALED, Sealed};
use crate::storage::divergence::{self, Divergence, OpenError, Outcome, Task};
use crate::storage::platform::Os;
use crate::wire::protocol::Request;
use quorate::codec::Codec;
use quorate::crdt::Document;
use quorate::group::Mergeable;
use quorate::group::degraded::Config;
use quorate::id::{EntryId, Index, Slot};
use quorate::replica::{self, Replica};
use quorate::time::{Instant, Now, Span};
use quorate::{Outbox, Refused};
use std::path::Path;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, iter, mem, thread};

/// The thread, and the document on the disk, if there are changes.
pub type Opened<K, T> = (Aside, Option<Document<K, T>>);

/// The thread that writes the changes.
pub struct Aside {
    tasks: Sender<Task>,
    outcomes: Arc<Mutex<Vec<Outcome>>>,
    /// What was on the disk, until a machine takes it.
    found: Divergence,
}

impl fmt::Debug for Aside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Aside")
    }
}

impl Aside {
    /// Opens the folder of a node with this data folder, and returns the document in it, if there are changes. `wake` makes
    /// the event loop take a turn.
    ///
    /// # Errors
    /// [`OpenError`].
    pub fn open<K, T>(
        data: &Path,
        wake: impl Fn() + Send + 'static,
    ) -> Result<Opened<K, T>, OpenError>
    where
        K: Codec + Ord + Clone,
        T: Codec + Clone,
    {
        let (mut store, found, document) = divergence::open(&Os, data)?;
        let ((tasks, waiting), outcomes) = (channel(), Arc::<Mutex<Vec<_>>>::default());
        let reported = Arc::clone(&outcomes);
        let write = move || {
            while let Ok(first) = waiting.recv() {
                let (outcome, lines) =
                    store.perform(iter::once(first).chain(waiting.try_iter()).collect());
                lines.iter().for_each(Line::log);
                reported.lock().unwrap_or_else(PoisonError::into_inner).extend(outcome);
                outcome.iter().for_each(|_| wake());
            }
        };
        thread::Builder::new().name("aside".to_owned()).spawn(write).map_err(OpenError::Thread)?;
        Ok((Self { tasks, outcomes, found }, document))
    }

    /// The number of the last durable record, until a machine has taken the thread. There is none then, so this is zero.
    #[must_use]
    pub fn durable(&self) -> Option<u64> {
        self.found.durable()
    }
}

/// A machine that goes on without a quorum.
pub struct DegradedCore<S: Service + Mergeable, M = Replica<S>> {
    core: Degradable<S, M>,
    aside: Aside,
}

impl<S: Service + Mergeable, M: Core<S>> DegradedCore<S, M> {
    /// The machine of a node that starts, with what was on its disk.
    pub fn new(inner: M, config: Config, (mut aside, document): Opened<S::Place, S::Data>) -> Self {
        let alone = Merger::new(
            inner.replica().into(),
            config,
            (mem::take(&mut aside.found), document),
            random(),
        );
        Self { core: Degradable { inner, alone: Some(Box::new(alone)) }, aside }
    }

    /// Gives the machine the reports of the thread, and the thread its tasks.
    fn exchange(&mut self) {
        let Some(disk) = self.core.disk() else { return };
        let mut outcomes = self.aside.outcomes.lock().unwrap_or_else(PoisonError::into_inner);
        outcomes.drain(..).for_each(|it| disk.hear(it));
        // If the thread has ended, nothing becomes durable any more, and no client is answered.
        disk.tasks.drain(..).for_each(|it| drop(self.aside.tasks.send(it)));
    }
}

impl<S: Service + Mergeable, M: Core<S>> Core<S> for DegradedCore<S, M> {
    fn replica(&self) -> &Replica<S> {
        self.core.replica()
    }

    fn deadline(&self) -> Option<Instant> {
        self.core.deadline()
    }

    fn is_between_epochs(&self, _: Sealed) -> bool {
        self.core.is_between_epochs(SEALED)
    }

    fn room_for_requests(&self) -> Option<usize> {
        self.core.room_for_requests()
    }

    fn answer(&self, request: u64) -> Option<String> {
        self.core.answer(request)
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        self.core.figures()
    }

    fn named_figures(&self) -> Vec<(String, u64)> {
        self.core.named_figures()
    }

    fn council_progress(&self) -> Option<(Index, usize)> {
        self.core.council_progress()
    }

    fn degraded_after(&self) -> Option<Span> {
        self.core.degraded_after()
    }

    fn farewell(&self) -> Option<String> {
        self.core.farewell()
    }

    fn known_commit(&self) -> EntryId {
        self.core.known_commit()
    }

    fn recall_commit(&mut self, entry: EntryId) {
        self.core.recall_commit(entry);
    }

    fn hear(&mut self, now: Now, from: Slot, bytes: &[u8]) {
        self.core.hear(now, from, bytes);
    }

    fn step<X: Outbox<replica::Output>>(
        &mut self,
        now: Now,
        input: replica::Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.core.step(now, input, out)
    }

    fn take(
        &mut self,
        now: Now,
        connection: u64,
        request: Request<S::Command, S::Query>,
    ) -> Option<Request<S::Command, S::Query>> {
        self.exchange();
        self.core.take(now, connection, request)
    }

    fn errands(&mut self, now: Now) -> Vec<Errand<S>> {
        self.exchange();
        let errands = self.core.errands(now);
        self.exchange();
        errands
    }
}

impl<S: Service<Command: Codec> + Mergeable> GroupHolder<S> for DegradedCore<S, GroupCore<S>> {
    fn inner(&self) -> &GroupCore<S> {
        &self.core.inner
    }

    fn inner_mut(&mut self) -> &mut GroupCore<S> {
        &mut self.core.inner
    }
}
