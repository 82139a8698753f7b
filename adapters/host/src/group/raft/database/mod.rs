//! The [`Database`] of a [detached](quorate::replica::detached) replica. Jobs apply commands, answer queries and move states, so none of
//! that stops the event loop. A [single group](single) has one, and a cluster one for each group.
//!
//! - If the host owns the state, the log is compacted only up to what that has made durable (`src/replica/detached`). Any newer state
//!   replaces a snapshot. A cluster removes a database only after its log (`cluster/databases.rs`).
//!
//! A leader takes as many commands as its database applies in about 1.6 s, at least 16, and at most 8 MiB. It takes 1,024 before it has measured
//! any, and the number halves with each batch when commands become slower. Further ones wait, and beyond
//! the usual queue their clients are asked to try again. A follower takes no entries while its database lacks 8 MiB of them.
//! Up to four queries run at a time, beside the commands.
//!
//! | limit | |
//! |---|---|
//! | free disk, on the sender and on the receiver | at most the size of an export. The receiver's database may also hold both states until it commits |
//! | kept entries | 1 GiB, or twice the size of the export. Beyond that the node needs a new state |
//! | the sender keeps an export for a node that has stopped asking | 5 minutes |
//! | rate | 1 GiB a second. Set `Builder::transfer_rate` below the speed of your network |
//!
//! A transfer begins anew if either node restarts. It waits for as long as your `export` takes. The figures `transfer_*` and `database_*` are among the metrics.
//!
//! A replica that moves to another node is transferred in the same way. The former node then removes its folder. A node that leaves the cluster may
//! end before that, so remove its data folder yourself. Take the backup of each group from a
//! node that has it, and begin a new cluster with `start::anew::restore_databases`. If any database fails, its node stops.
//!
//! | limit of a node | |
//! |---|---|
//! | jobs on its databases at a time | 256. Only when that many are slow do further ones wait |
//! | groups that fetch a state at a time | 4. One that makes no progress for a second gives its turn to the next |
//! | kept entries of each group | 64 MiB, or twice the size of the export |
//! | commands that wait for a database whose backlog is full | 64. The clients of further ones are asked to try again |
//!
//! All groups share the rate of transfers. Each open database has its own cache and files, so give yours a small cache.
//!
//! **Rejected designs**
//!
//! - *Periodic snapshots of a database.* Any state that is at least as new as the log start will do, so a node exports one only when it is asked.

mod due;
mod pull;
mod reads;
mod receiver;
mod sender;
pub(crate) mod single;
mod task;
mod wire;

pub(crate) use sender::Allowance;

use super::driver::Errand;
use super::jobs::{Finished, Job, job};
use crate::group::{Stopped, earlier};
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::service::application::{Command, Hosted, Response};
use crate::service::database::{Database, Error, OnDisk};
use crate::service::vitals::Vitals;
use crate::storage::backup::transfer::{Part, frame_of};
use crate::storage::database::Worker;
use crate::storage::database::spool::{Progress, Spool};
use crate::wire::diagnostics::EXPORT;
use crate::wire::protocol::ReplyBody;
use quorate::StateMachine;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId, Index, Slot};
use quorate::raft::Raft;
use quorate::replica::detached::{Backlog, Output, committed};
use quorate::replica::{self, Replica};
use quorate::time::{Instant, Span};
use reads::{Answers, Reads};
use receiver::Receiver;
use sender::{Asker, Sender};
use std::collections::VecDeque;
use std::mem::take;
use std::sync::Arc;
use task::{Task, Worked};
use wire::Message;

/// How long applied entries stay without a sync. A restart applies them again.
const SYNC: Span = Span::secs(1);

/// What stands for the state in the replica.
pub(crate) type Served<D> = Hosted<OnDisk<D>>;
type Body<D> = ReplyBody<Response<OnDisk<D>>, <D as Database>::Answer>;
/// What a database sees of its replica.
type LogOf<'a, D> = Log<'a, Command<OnDisk<D>>>;

/// A log whose commands are, or contain, those of the type `C`.
pub(crate) trait Entries<C> {
    /// Copies of these committed entries, for a job.
    fn copies(&self, first: Index, last: Index) -> Vec<(EntryId, Stamp, replica::Body<C>)>;
}

impl<S: Service> Entries<S::Command> for Replica<S> {
    fn copies(
        &self,
        first: Index,
        last: Index,
    ) -> Vec<(EntryId, Stamp, replica::Body<S::Command>)> {
        committed(self, first, last).map(|(at, body)| (at.entry, at.stamp, body.clone())).collect()
    }
}

/// What a database sees of its replica.
pub(crate) struct Log<'a, C> {
    raft: &'a Raft,
    entries: &'a dyn Entries<C>,
    committed: Index,
    applied: Index,
    durable: Index,
    /// Whether the state must get entries from another member that the leader's log no longer has.
    lacks: bool,
    /// Whether it may ask for them at present.
    pub(crate) may_fetch: bool,
    /// The group's time.
    time: Option<Stamp>,
}

impl<'a, C> Log<'a, C> {
    pub(crate) fn of<S: StateMachine>(replica: &'a Replica<S>, backlog: &Backlog) -> Self
    where
        Replica<S>: Entries<C>,
    {
        Self {
            raft: replica.raft(),
            entries: replica,
            committed: replica.applied().entry.index,
            applied: backlog.applied(),
            durable: backlog.durable(),
            lacks: backlog.lacks(replica).is_some(),
            may_fetch: true,
            time: None,
        }
    }

    pub(crate) fn at(self, time: Stamp) -> Self {
        Self { time: Some(time), ..self }
    }

    /// The entry after which the log begins.
    fn start(&self) -> Index {
        self.raft.log().start().index
    }
}

/// A database without its type, for a replica whose state machine is `S`.
pub(crate) trait Attachment<S: Service>: Send {
    /// Takes an output of the backlog. Those of the replica must be performed too.
    fn obey(&mut self, now: Instant, output: Output, log: &Log<'_, S::Command>);

    /// Takes the result of a job. Returns how far the state is applied and durable, if the job has worked on it.
    fn finish(&mut self, now: Instant, result: Finished)
    -> Result<Option<(Index, Index)>, Stopped>;

    /// The reply to the request in an entry that the last job has applied. Ask in the order of the log.
    fn outcome(&mut self, index: Index) -> ReplyBody<S::Response, S::Answer>;

    /// Answers the query with this connection and number in an errand, once this entry is applied. Without a query it begins a backup.
    fn defer(&mut self, now: Instant, from: (u64, u64), query: Option<S::Query>, after: Index);

    /// Takes a client's request for a further part of its backup.
    fn pull_backup(&mut self, now: Instant, connection: u64, nth: u64);

    /// Takes what the database of another member has sent.
    fn hear(&mut self, now: Instant, from: Slot, bytes: &[u8], log: &Log<'_, S::Command>);

    /// Does what is due. Call it after any other function.
    fn errands(&mut self, now: Instant, log: &Log<'_, S::Command>) -> Vec<Errand<S>>;

    fn next_job(&mut self) -> Option<Job>;

    /// As of the last job. After a panic the database does no more work.
    fn vitals(&self) -> &Vitals;

    fn deadline(&self) -> Option<Instant>;

    fn figures(&self, log: &Log<'_, S::Command>) -> Vec<(&'static str, u64)>;

    /// When the state that it fetches has last made progress.
    fn advanced_at(&self) -> Instant;

    /// Ends long jobs. The last job syncs the database and closes it. Returns the clients that have no outcome, and get none from it.
    fn close(&mut self) -> Vec<(u64, u64)>;
}

/// The result of a job.
enum Done<D: Database> {
    Worked(Result<Box<Worked<D>>, Error>),
    Answered(Answers<D>),
    Spooled(u64, Result<(), Error>),
    Read(sender::Read),
    Written(receiver::Written),
    /// The part of a file that had arrived is removed.
    Discarded,
}

/// What the driver and the server must do.
struct Orders<D: Database> {
    errands: Vec<Errand<Served<D>>>,
    jobs: Vec<Job>,
}

impl<D: Database> Orders<D> {
    fn run(&mut self, work: impl FnOnce() -> Done<D> + Send + 'static) {
        self.jobs.push(job(work));
    }

    fn send(&mut self, to: Slot, message: Message) {
        self.errands.push(Errand::Send { to, bytes: message.to_bytes() });
    }

    fn reply(&mut self, (connection, number): (u64, u64), body: Body<D>) {
        self.errands.push(Errand::Reply { connection, number, body });
    }

    fn log(&mut self, level: Level, text: String) {
        self.errands.push(Errand::Line(Line::new(level, text)));
    }
}

/// A database with all that waits for it.
pub(crate) struct Attached<D: Database> {
    group: GroupId,
    /// `None` while a job has it.
    worker: Option<Worker<D>>,
    vitals: Vitals,
    due: due::Due<D>,
    task: Task<D>,
    /// When the state is next made durable, if it is not.
    sync_at: Option<Instant>,
    outcomes: VecDeque<(Index, Body<D>)>,
    reads: Reads<D>,
    sender: Sender,
    receiver: Receiver,
    spool: Spool,
    /// Ends the installation of a file when the node ends.
    installing: Arc<Progress>,
    orders: Orders<D>,
}

impl<D: Database> Attached<D> {
    /// It has no database until it gets one by [`with`](Self::with) or [`opening`](Self::opening).
    pub(crate) fn new(group: GroupId, raft: &Raft, spool: Spool, allowance: Allowance) -> Self {
        Self {
            sender: Sender::new(Spool::clone(&spool), raft.config(), allowance),
            receiver: Receiver::new(Spool::clone(&spool), raft.config().election_timeout),
            group,
            worker: None,
            vitals: Vitals::NEW,
            due: due::Due::NONE,
            task: Task::NONE,
            sync_at: None,
            outcomes: VecDeque::new(),
            reads: Reads::new(),
            spool,
            installing: Arc::default(),
            orders: Orders { errands: Vec::new(), jobs: Vec::new() },
        }
    }

    pub(crate) fn with(self, worker: Worker<D>) -> Self {
        Self { vitals: worker.vitals.clone(), worker: Some(worker), ..self }
    }

    /// Its first job opens the database.
    pub(crate) fn opening(
        mut self,
        open: impl FnOnce() -> Result<Worker<D>, Error> + Send + 'static,
    ) -> Self {
        let (spool, progress) = (Spool::clone(&self.spool), Arc::clone(&self.installing));
        self.orders
            .run(move || Done::Worked(open().and_then(|it| Task::NONE.run(it, &spool, &progress))));
        self
    }

    /// Begins a job on the database, if it has work and none runs.
    fn work(&mut self, now: Instant, log: &LogOf<'_, D>) {
        if self.worker.is_none() {
            return;
        }
        let last = self.task.entries.last().map_or(log.applied, |it| it.0.index.max(log.applied));
        let task = Task {
            syncs: self.task.syncs || self.sync_at.is_some_and(|at| at <= now),
            answers: log.raft.leads(),
            views: self.reads.want(last),
            exports: self.sender.wants_view(),
            ..std::mem::replace(&mut self.task, Task::NONE)
        };
        let has_work = task.install.is_some()
            || !task.entries.is_empty()
            || task.syncs
            || task.views
            || task.exports;
        if let Some(worker) = self.worker.take_if(|_| has_work) {
            self.sync_at = self.sync_at.filter(|_| !task.syncs);
            let (spool, progress) = (Spool::clone(&self.spool), Arc::clone(&self.installing));
            self.orders.run(move || Done::Worked(task.run(worker, &spool, &progress)));
        }
    }

    fn take_worked(&mut self, now: Instant, worked: Worked<D>) -> (Index, Index) {
        let Worked { worker, installed, outcomes, view, head, due } = worked;
        (self.vitals, self.due.next) = (worker.vitals.clone(), due);
        let (index, durable) = worker.progress();
        self.sync_at = (durable < index).then(|| self.sync_at.unwrap_or(now.after(SYNC)));
        (self.worker, self.outcomes) = (Some(worker), outcomes);
        if let Some(installed) = installed {
            self.receiver.ended(now, installed.err(), &mut self.orders);
        }
        if let Some((head, view)) = head.zip(view.clone()) {
            self.sender.export(head, view, &mut self.orders);
        }
        self.reads.view = view.map(|it| (index, it)).or(self.reads.view.take());
        (index, durable)
    }

    fn send_chunk(&mut self, sender::Chunk { to, nth, length, bytes }: sender::Chunk) {
        self.orders.errands.extend(match to {
            Asker::Member(to) => Some(Errand::Send { to, bytes }),
            Asker::Client(connection) => {
                let part = Part { size: length.unwrap_or(u64::MAX), bytes };
                frame_of(self.group, EXPORT - nth, Some(part))
                    .map(|it| Errand::Frame(connection, it))
            }
        });
    }
}

impl<D: Database> Attachment<Served<D>> for Attached<D> {
    fn obey(&mut self, now: Instant, output: Output, log: &LogOf<'_, D>) {
        match output {
            Output::Replica(replica::Output::Store { snapshot }) => {
                self.sender.keep(now, snapshot.boundary.index, log, &mut self.orders);
            }
            Output::Apply { first, last } => self.task.entries = log.entries.copies(first, last),
            Output::Sync => self.task.syncs = true,
            // `errands` asks what the state lacks.
            _ => {}
        }
    }

    fn finish(
        &mut self,
        now: Instant,
        result: Finished,
    ) -> Result<Option<(Index, Index)>, Stopped> {
        let Ok(done) = result.downcast::<Done<D>>() else { return Ok(None) };
        match *done {
            Done::Worked(Ok(worked)) => return Ok(Some(self.take_worked(now, *worked))),
            Done::Worked(Err(why)) => match why.downcast() {
                Ok(panic) => self.vitals.panic = Some(*panic),
                Err(why) => {
                    return Err(Stopped(format!(
                        "the database has failed, and the node stops: {why}"
                    )));
                }
            },
            Done::Answered(answers) => self.reads.answered(now, answers, &mut self.orders),
            Done::Spooled(file, result) => self.sender.spooled(now, file, result, &mut self.orders),
            Done::Read(read) => {
                let chunks = self.sender.take_read(now, read, &mut self.orders);
                chunks.into_iter().for_each(|it| self.send_chunk(it));
            }
            Done::Discarded => self.receiver.discarded(),
            Done::Written(written) => self.receiver.written(now, written, &mut self.orders),
        }
        Ok(None)
    }

    fn outcome(&mut self, index: Index) -> Body<D> {
        self.outcomes.drain(..self.outcomes.partition_point(|it| it.0 < index));
        let is_next = self.outcomes.front().is_some_and(|it| it.0 == index);
        is_next.then(|| self.outcomes.pop_front()).flatten().map_or(ReplyBody::Unknown, |it| it.1)
    }

    fn defer(&mut self, now: Instant, from: (u64, u64), query: Option<D::Query>, after: Index) {
        match query {
            Some(query) => self.reads.add(after, from, query, &mut self.orders),
            None => self.sender.begin_backup(now, from.0, after),
        }
    }

    fn pull_backup(&mut self, now: Instant, connection: u64, nth: u64) {
        self.sender.pull_backup(now, connection, nth);
    }

    fn hear(&mut self, now: Instant, from: Slot, bytes: &[u8], log: &LogOf<'_, D>) {
        if let Some((message, bytes)) = Message::from_bytes(bytes) {
            self.receiver.hear(now, (from, log.applied), message, bytes);
            self.sender.hear(now, (from, message), log, &mut self.orders);
        }
    }

    fn errands(&mut self, now: Instant, log: &LogOf<'_, D>) -> Vec<Errand<Served<D>>> {
        // The sender may have kept only what follows the entries of this log.
        let after = (log.applied >= log.committed).then_some(log.applied);
        let standing = (after, log.lacks, log.raft.leader());
        self.task.install = self
            .receiver
            .advance(now, standing, log.may_fetch, &mut self.orders)
            .or(self.task.install);
        self.sender.advance(now, log, &mut self.orders);
        for (connection, nth) in take(&mut self.sender.failed) {
            let why = "cannot give a backup at present; its log says so if it has failed";
            self.orders.reply((connection, EXPORT - nth), ReplyBody::Busy(why.to_owned()));
        }
        self.reads.advance(log.applied, &mut self.orders);
        self.due.advance(now, log, &mut self.orders);
        self.work(now, log);
        take(&mut self.orders.errands)
    }

    fn next_job(&mut self) -> Option<Job> {
        self.orders.jobs.pop()
    }

    fn vitals(&self) -> &Vitals {
        &self.vitals
    }

    fn deadline(&self) -> Option<Instant> {
        let sync_at = self.sync_at.filter(|_| self.worker.is_some());
        earlier(
            earlier(sync_at, self.due.deadline),
            earlier(self.sender.deadline(), self.receiver.deadline()),
        )
    }

    fn figures(&self, log: &LogOf<'_, D>) -> Vec<(&'static str, u64)> {
        let (bytes, took) = self.receiver.last_state;
        vec![
            ("database_backlog", log.committed.above(log.applied)),
            ("database_unsynced", log.applied.above(log.durable)),
            ("transfer_active", self.receiver.is_active().into()),
            ("transfer_sent_bytes", self.sender.bytes),
            ("transfer_kept_bytes", self.sender.kept()),
            ("transfer_received_bytes", self.receiver.bytes),
            ("transfer_resumed", self.receiver.resumed),
            ("transfer_state_bytes", bytes),
            ("transfer_state_ms", took.as_millis()),
        ]
    }

    fn advanced_at(&self) -> Instant {
        self.receiver.advanced_at
    }

    fn close(&mut self) -> Vec<(u64, u64)> {
        self.installing.cancel();
        self.sender.cancel();
        let (worker, view, syncs) =
            (self.worker.take(), self.reads.view.take(), self.sync_at.is_some());
        // The log has all entries that a failed sync loses.
        self.orders.jobs = vec![job(move || {
            drop(view);
            drop(worker.filter(|_| syncs).map(|mut it| it.apply(Vec::new(), true, |_, _| {})));
        })];
        let replies = self.orders.errands.drain(..).filter_map(|it| match it {
            Errand::Reply { connection, number, .. } => Some((connection, number)),
            _ => None,
        });
        let backups = self.sender.clients().map(|(connection, nth)| (connection, EXPORT - nth));
        replies.chain(self.reads.clients()).chain(backups).collect()
    }
}
