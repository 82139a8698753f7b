//! The machine of a single group with a database.

use super::{Attached, Attachment as _, Body, Log, Served};
use crate::group::collecting::Collecting;
use crate::group::raft::driver::{Core, Errand};
use crate::group::raft::jobs::{Finished, Job, Working};
use crate::group::{Stopped, earlier};
use crate::observer::Observed;
use crate::service::application::Command;
use crate::service::database::{Database, OnDisk};
use crate::service::sealed::Sealed;
use crate::service::vitals::Vitals;
use crate::wire::diagnostics::export_asked;
use crate::wire::protocol::{Ask, Request};
use quorate::id::{EntryId, Index, Slot};
use quorate::replica::detached::{Detached, Input, Output};
use quorate::replica::{self, Replica};
use quorate::time::{Instant, Now};
use quorate::{Machine as _, Outbox, Refused};

/// What a driver steps for such a node.
pub(crate) struct WithDatabase<D: Database> {
    machine: Detached<Served<D>>,
    database: Attached<D>,
    now: Instant,
    outputs: Vec<Output>,
}

fn log_of<D: Database>(machine: &Detached<Served<D>>) -> Log<'_, Command<OnDisk<D>>> {
    Log::of(machine.replica(), machine.backlog())
}

impl<D: Database> WithDatabase<D> {
    pub(crate) const fn new(machine: Detached<Served<D>>, database: Attached<D>) -> Self {
        Self { machine, database, now: Instant::ORIGIN, outputs: Vec::new() }
    }

    /// Steps the machine, and passes on the outputs for the driver.
    fn feed(
        &mut self,
        now: Now,
        input: Input<'_, Command<OnDisk<D>>>,
        out: &mut impl Outbox<replica::Output>,
    ) -> Result<(), Refused> {
        let mut collecting = Collecting(&mut self.outputs, |event| out.event(event));
        let stepped = self.machine.step(now, input, &mut collecting);
        for output in self.outputs.drain(..) {
            self.database.obey(now.mono, output, &log_of(&self.machine));
            if let Output::Replica(output) = output {
                out.push(output);
            }
        }
        self.now = now.mono;
        stepped
    }
}

impl<D: Database> Working<Served<D>> for WithDatabase<D> {
    fn next_job(&mut self) -> Option<Job> {
        self.database.next_job()
    }

    fn finish(
        &mut self,
        now: Now,
        result: Finished,
        out: &mut Observed<'_>,
    ) -> Result<(), Stopped> {
        if let Some((index, durable)) = self.database.finish(now.mono, result)? {
            // Only a replica that has stopped refuses this.
            let _ = self.feed(now, Input::Applied { index, durable }, out);
        }
        Ok(())
    }

    fn close(&mut self) {
        // Their connections end with the node.
        drop(self.database.close());
    }
}

impl<D: Database> Core<Served<D>> for WithDatabase<D> {
    fn replica(&self) -> &Replica<Served<D>> {
        self.machine.replica()
    }

    fn deadline(&self) -> Option<Instant> {
        earlier(self.machine.deadline(), self.database.deadline())
    }

    fn room_for_requests(&self) -> Option<usize> {
        Some(self.machine.backlog().room_for_requests(self.replica()))
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        self.database.figures(&log_of(&self.machine))
    }

    fn recall_commit(&mut self, entry: EntryId) {
        self.machine.recall_commit(entry);
    }

    fn vitals(&self, _: Sealed) -> Option<&Vitals> {
        Some(self.database.vitals())
    }

    fn applied(&self) -> Index {
        self.machine.backlog().applied()
    }

    fn outcome(&mut self, index: Index) -> Body<D> {
        self.database.outcome(index)
    }

    fn defer(&mut self, from: (u64, u64), query: Option<D::Query>, after: Index) {
        self.database.defer(self.now, from, query, after.max(self.applied()));
    }

    fn take(
        &mut self,
        now: Now,
        connection: u64,
        request: Request<Command<OnDisk<D>>, D::Query>,
    ) -> Option<Request<Command<OnDisk<D>>, D::Query>> {
        let (Ask::Status, Some(nth @ 1..)) = (&request.ask, export_asked(request.number)) else {
            return Some(request);
        };
        self.database.pull_backup(now.mono, connection, nth);
        None
    }

    fn hear(&mut self, now: Now, from: Slot, bytes: &[u8]) {
        self.database.hear(now.mono, from, bytes, &log_of(&self.machine));
    }

    fn errands(&mut self, now: Now) -> Vec<Errand<Served<D>>> {
        let time = self.machine.replica().time(now);
        self.database.errands(now.mono, &log_of(&self.machine).at(time))
    }

    fn step<X: Outbox<replica::Output>>(
        &mut self,
        now: Now,
        input: replica::Input<'_, Command<OnDisk<D>>>,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.feed(now, Input::Replica(input), out)
    }
}
