//! Work on the states of the groups that runs beside the event loop: that of their [databases](super::databases), and the snapshots of
//! large states in memory. Also what the log says of the size of such a state.

use super::Io;
use super::databases::Key;
use super::driver::Driver;
use super::state::State;
use crate::group::Stopped;
use crate::group::collecting::Collecting;
use crate::group::raft::jobs::{Finished, Job, job};
use crate::logging::{Level, Line};
use crate::observer::Totals;
use crate::observer::events::about_size;
use crate::service::Service;
use crate::storage::shared_log::Task;
use crate::storage::store;
use quorate::id::GroupId;
use quorate::node::Output;
use quorate::replica::Encoded;
use quorate::time::{Now, Span};
use quorate::{Event, Outbox};
use std::collections::VecDeque;

/// The most jobs that run at a time. Each takes a thread, and tokio must keep some of its 512 for the log.
const RUNNING: usize = 256;
/// The least time between two warnings that one state is near its limit.
const QUIET: Span = Span::secs(60);

/// The result of a job.
pub(super) enum Done {
    /// With a copy of its bytes for the log.
    Snapshot(Key, Encoded, Vec<u8>),
    Database(Key, Finished),
    /// A job on a database that was closed holds nothing of it any more.
    Released(Key),
    /// The folders of a database are removed, unless this is an error.
    Removed(Finished),
}

/// The jobs of all groups. Each group has only a few.
#[derive(Default)]
pub(super) struct Jobs {
    waiting: VecDeque<Job>,
    running: usize,
}

impl Jobs {
    pub(super) fn add(&mut self, work: impl FnOnce() -> Done + Send + 'static) {
        self.waiting.push_back(job(work));
    }
}

/// The outputs of a step, and its last event about the size of a state.
#[derive(Default)]
pub(super) struct Stepped {
    pub(super) outputs: Vec<Output>,
    size: Option<Event>,
}

impl Stepped {
    pub(super) fn collect(&mut self, totals: &Totals) -> impl Outbox<Output> {
        Collecting(&mut self.outputs, |event| {
            totals.count(event);
            if matches!(
                event,
                Event::StateLarge { .. } | Event::StateTooLarge { .. } | Event::StateFits
            ) {
                // That a state fits again is the greater news.
                self.size = self.size.filter(|it| *it == Event::StateFits).or(Some(event));
            }
        })
    }
}

impl<S: Service> Driver<S> {
    /// The next job to begin. Ask after each turn, until there is none.
    pub(crate) fn next_job(&mut self) -> Option<Job> {
        let job = (self.jobs.running < RUNNING).then(|| self.jobs.waiting.pop_front())??;
        self.jobs.running += 1;
        Some(job)
    }

    /// The node ends. Returns its last job, whose result it does not get.
    pub(crate) fn last_job(&mut self) -> Option<Job> {
        let mut all = std::mem::take(&mut self.jobs.waiting);
        let closing = self.close_databases();
        // What waits may own a database, which must not be closed in the event loop.
        (!closing.is_empty() || !all.is_empty())
            .then(|| job(move || (all.clear(), closing.into_iter().for_each(|it| drop(it())))))
    }

    /// Takes the result of a job.
    pub(crate) fn finish(
        &mut self,
        now: Now,
        result: Finished,
        io: &mut impl Io,
    ) -> Result<(), Stopped> {
        (self.now, self.jobs.running) = (now, self.jobs.running - 1);
        match result.downcast::<Done>().map(|it| *it) {
            Ok(Done::Snapshot(key, encoded, bytes)) => self.store_encoded(key, encoded, bytes, io),
            Ok(Done::Database(key, result)) => self.finish_on_database(key, result, io)?,
            Ok(Done::Released(key)) => self.release_database(key),
            Ok(Done::Removed(result)) => {
                if let Some(Err(why)) = result.downcast_ref::<Result<(), crate::disk::Error>>() {
                    let text = format!(
                        "a database that the node no longer needs stays until its next start: {why}"
                    );
                    io.log(&Line::new(Level::Warn, text).by(self.me()));
                }
            }
            Err(_) => {}
        }
        Ok(())
    }

    /// Call this after each step of a group whose state is in memory.
    pub(super) fn follow_size(&mut self, group: GroupId, io: &mut impl Io) {
        if let Some(event) = self.outbox.size.take() {
            self.tell_size(group, event, io);
        }
        let copy = |it: &State<S>| it.service()?.frozen().map(State::Service);
        if let Some(frozen) = self.node.freeze(group, copy)
            && let Some(since) = self.groups.get(&group).map(|it| it.since)
        {
            self.jobs.add(move || {
                let encoded = frozen.encode();
                let bytes = encoded.snapshot().map(|it| it.1.to_vec()).unwrap_or_default();
                Done::Snapshot((group, since), encoded, bytes)
            });
        }
    }

    fn store_encoded(
        &mut self,
        (group, since): Key,
        encoded: Encoded,
        bytes: Vec<u8>,
        io: &mut impl Io,
    ) {
        let Some(it) = self.groups.get_mut(&group).filter(|it| it.since == since) else { return };
        let adopted =
            self.node.adopt(group, encoded, &mut self.outbox.collect(&self.observer.totals));
        if let Some(snapshot) = adopted {
            it.storing = it.storing.saturating_add(1);
            io.disk(Task::Group(group, store::Task::Snapshot { snapshot, bytes }));
        }
        self.follow_size(group, io);
    }

    #[cold]
    fn tell_size(&mut self, group: GroupId, event: Event, io: &mut impl Io) -> Option<()> {
        if let Event::StateLarge { .. } = event {
            let quiet_until = &mut self.groups.get_mut(&group)?.quiet_until;
            *quiet_until = (*quiet_until <= self.now.mono).then(|| self.now.mono.after(QUIET))?;
        }
        let (level, text) = about_size(event)?;
        io.log(&Line::new(level, format!("group {group}: {text}")).by(self.me()));
        Some(())
    }
}
