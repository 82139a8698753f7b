//! A [`Detached`] replica with its [`Database`]. Jobs apply commands, answer queries and move states, so none of that stops the event loop.

mod reads;
mod receiver;
mod sender;
mod wire;

use super::driver::{Core, Errand};
use super::jobs::{Finished, Job, Working, job};
use crate::group::{Stopped, earlier};
use crate::logging::{Level, Line};
use crate::observer::Observed;
use crate::service::application::{Command, Hosted, Response};
use crate::service::database::{Database, Error, OnDisk};
use crate::storage::backup::transfer::{Part, frame_of};
use crate::storage::database::spool::{Progress, Scanner, Spool};
use crate::storage::database::{Head, Kept, NotInstalled, Worker};
use crate::wire::diagnostics::{EXPORT, export_asked};
use crate::wire::protocol::{Ask, ReplyBody, Request};
use quorate::id::{EntryId, GroupId, Index, Slot};
use quorate::replica::detached::{Detached, Input, Output};
use quorate::replica::{self, Outcome, Replica};
use quorate::time::{Instant, Now, Span};
use quorate::{Event, Machine as _, Outbox, Refused};
use reads::{Answers, Reads};
use receiver::{Arrived, INCOMING, Receiver};
use sender::{Asker, Sender};
use std::collections::VecDeque;
use std::mem::take;
use std::sync::Arc;
use wire::Message;

/// How long applied entries stay without a sync. A restart applies them again.
const SYNC: Span = Span::secs(1);

/// What stands for the state in the replica.
pub(crate) type Served<D> = Hosted<OnDisk<D>>;
type Body<D> = ReplyBody<Response<OnDisk<D>>, <D as Database>::Answer>;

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

/// What the next job on the database does, in this order.
struct Task<D: Database> {
    install: Option<Arrived>,
    entries: Vec<Kept<D>>,
    syncs: bool,
    /// Whether clients may wait for the entries.
    answers: bool,
    views: bool,
    exports: bool,
}

/// What that job has made.
struct Worked<D: Database> {
    worker: Worker<D>,
    /// If it had a file to install: whether it has, or why not.
    installed: Option<Result<(), String>>,
    outcomes: VecDeque<(Index, Body<D>)>,
    view: Option<Arc<D::View>>,
    head: Option<Head>,
}

impl<D: Database> Task<D> {
    const NONE: Self = Self {
        install: None,
        entries: Vec::new(),
        syncs: false,
        answers: false,
        views: false,
        exports: false,
    };

    fn run(
        self,
        mut worker: Worker<D>,
        spool: &Spool,
        progress: &Progress,
    ) -> Result<Box<Worked<D>>, Error> {
        let installed = match self.install.map(|it| install(&mut worker, it, spool, progress)) {
            Some(Err(NotInstalled::Database(why))) => return Err(why),
            Some(Err(NotInstalled::File(why))) => Some(Err(why)),
            other => other.map(|_| Ok(())),
        };
        let mut outcomes = VecDeque::new();
        if self.syncs || !self.entries.is_empty() {
            worker.apply(self.entries, self.syncs, |index, outcome| {
                outcomes.extend(self.answers.then(|| (index, body::<D>(outcome))))
            })?;
        }
        let view = (self.views || self.exports).then(|| worker.view()).transpose()?.map(Arc::new);
        let head = self.exports.then(|| worker.head()).transpose()?;
        Ok(Box::new(Worked { worker, installed, outcomes, view, head }))
    }
}

fn install<D: Database>(
    worker: &mut Worker<D>,
    it: Arrived,
    spool: &Spool,
    progress: &Progress,
) -> Result<(), NotInstalled> {
    let mut files = spool().map_err(|it| NotInstalled::File(it.to_string()))?;
    let from = Scanner { files: &mut *files, file: INCOMING, range: 0..it.length, progress };
    let installed =
        if it.is_state { worker.install_state(from) } else { worker.install_entries(from) };
    files.remove(INCOMING);
    installed
}

fn body<D: Database>(outcome: Outcome<'_, Response<OnDisk<D>>>) -> Body<D> {
    match outcome {
        Outcome::Opened => ReplyBody::Opened,
        Outcome::Done(response) => ReplyBody::Done(response.clone()),
        Outcome::Superseded => ReplyBody::Superseded,
        Outcome::NoSession => ReplyBody::NoSession,
    }
}

/// Copies of these committed entries, for a job.
fn kept<D: Database>(machine: &Detached<Served<D>>, first: Index, last: Index) -> Vec<Kept<D>> {
    machine.entries(first, last).map(|(at, body)| (at.entry, at.stamp, body.clone())).collect()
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

/// The machine that a driver steps for a node with a database.
pub(crate) struct WithDatabase<D: Database> {
    machine: Detached<Served<D>>,
    group: GroupId,
    now: Instant,
    /// `None` while a job has it.
    worker: Option<Worker<D>>,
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
    outputs: Vec<Output>,
}

impl<D: Database> WithDatabase<D> {
    /// It sends at most `rate` bytes of files in a second.
    pub(crate) fn new(
        machine: Detached<Served<D>>,
        group: GroupId,
        worker: Worker<D>,
        spool: Spool,
        rate: u64,
    ) -> Self {
        Self {
            sender: Sender::new(Spool::clone(&spool), machine.replica().raft().config(), rate),
            receiver: Receiver::new(Spool::clone(&spool)),
            machine,
            group,
            now: Instant::ORIGIN,
            worker: Some(worker),
            task: Task::NONE,
            sync_at: None,
            outcomes: VecDeque::new(),
            reads: Reads::new(),
            spool,
            installing: Arc::default(),
            orders: Orders { errands: Vec::new(), jobs: Vec::new() },
            outputs: Vec::new(),
        }
    }

    /// Steps the machine, and passes on the outputs for the driver.
    fn feed(
        &mut self,
        now: Now,
        input: Input<'_, Command<OnDisk<D>>>,
        out: &mut impl Outbox<replica::Output>,
    ) -> Result<(), Refused> {
        let mut outputs = take(&mut self.outputs);
        let stepped = self.machine.step(now, input, &mut WithEvents(&mut outputs, out));
        for output in outputs.drain(..) {
            match output {
                Output::Replica(output) => {
                    if let replica::Output::Store { snapshot } = output {
                        self.sender.keep(
                            now.mono,
                            snapshot.boundary.index,
                            &self.machine,
                            &mut self.orders,
                        );
                    }
                    out.push(output);
                }
                Output::Apply { first, last } => {
                    self.task.entries = kept(&self.machine, first, last)
                }
                Output::Sync => self.task.syncs = true,
                // `errands` asks what the state lacks.
                _ => {}
            }
        }
        (self.outputs, self.now) = (outputs, now.mono);
        stepped
    }

    /// Begins a job on the database, if it has work and none runs.
    fn work(&mut self, now: Instant) {
        if self.worker.is_none() {
            return;
        }
        let last = self.task.entries.last().map_or(self.machine.applied(), |it| it.0.index);
        let task = Task {
            syncs: self.task.syncs || self.sync_at.is_some_and(|at| at <= now),
            answers: self.machine.replica().raft().leads(),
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

    fn take_worked(&mut self, now: Now, worked: Worked<D>, out: &mut Observed<'_>) {
        let Worked { worker, installed, outcomes, view, head } = worked;
        let (index, durable) = worker.progress();
        self.sync_at = (durable < index).then(|| self.sync_at.unwrap_or(now.mono.after(SYNC)));
        (self.worker, self.outcomes) = (Some(worker), outcomes);
        if let Some(installed) = installed {
            self.receiver.ended(now.mono, installed.err(), &mut self.orders);
        }
        if let Some((head, view)) = head.zip(view.clone()) {
            self.sender.export(head, view, &mut self.orders);
        }
        self.reads.view = view.map(|it| (index, it)).or(self.reads.view.take());
        // Only a replica that has stopped refuses this.
        let _ = self.feed(now, Input::Applied { index, durable }, out);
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

impl<D: Database> Working<Served<D>> for WithDatabase<D> {
    fn next_job(&mut self) -> Option<Job> {
        self.orders.jobs.pop()
    }

    fn finish(
        &mut self,
        now: Now,
        result: Finished,
        out: &mut Observed<'_>,
    ) -> Result<(), Stopped> {
        let Ok(done) = result.downcast::<Done<D>>() else { return Ok(()) };
        match *done {
            Done::Worked(Ok(worked)) => self.take_worked(now, *worked, out),
            Done::Worked(Err(why)) => {
                return Err(Stopped(format!("the database has failed, and the node stops: {why}")));
            }
            Done::Answered(answers) => self.reads.answered(now.mono, answers, &mut self.orders),
            Done::Spooled(file, result) => {
                self.sender.spooled(now.mono, file, result, &mut self.orders)
            }
            Done::Read(read) => self
                .sender
                .take_read(now.mono, read, &mut self.orders)
                .into_iter()
                .for_each(|it| self.send_chunk(it)),
            Done::Discarded => self.receiver.discarded(),
            Done::Written(written) => self.receiver.written(now.mono, written, &mut self.orders),
        }
        Ok(())
    }

    /// The last job syncs the database and closes it.
    fn close(&mut self) {
        self.installing.cancel();
        self.sender.cancel();
        let (worker, view, syncs) =
            (self.worker.take(), self.reads.view.take(), self.sync_at.is_some());
        // The log has all entries that a failed sync loses.
        self.orders.jobs = vec![job(move || {
            drop((
                view,
                worker.filter(|_| syncs).map(|mut it| it.apply(Vec::new(), true, |_, _| {})),
            ))
        })];
    }
}

impl<D: Database> Core<Served<D>> for WithDatabase<D> {
    fn replica(&self) -> &Replica<Served<D>> {
        self.machine.replica()
    }

    fn deadline(&self) -> Option<Instant> {
        let sync_at = self.sync_at.filter(|_| self.worker.is_some());
        earlier(
            earlier(self.machine.deadline(), sync_at),
            earlier(self.sender.deadline(), self.receiver.deadline()),
        )
    }

    fn room_for_requests(&self) -> Option<usize> {
        Some(self.machine.room_for_requests())
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        let (applied, (bytes, took)) = (self.machine.applied(), self.receiver.last_state);
        vec![
            ("database_backlog", self.replica().applied().entry.index.above(applied)),
            ("database_unsynced", applied.above(self.machine.durable())),
            ("transfer_active", self.receiver.is_active().into()),
            ("transfer_sent_bytes", self.sender.bytes),
            ("transfer_kept_bytes", self.sender.kept()),
            ("transfer_received_bytes", self.receiver.bytes),
            ("transfer_resumed", self.receiver.resumed),
            ("transfer_state_bytes", bytes),
            ("transfer_state_ms", took.as_millis()),
        ]
    }

    fn recall_commit(&mut self, entry: EntryId) {
        self.machine.recall_commit(entry);
    }

    fn applied(&self) -> Index {
        self.machine.applied()
    }

    fn outcome(&mut self, index: Index) -> Body<D> {
        self.outcomes.drain(..self.outcomes.partition_point(|it| it.0 < index));
        let is_next = self.outcomes.front().is_some_and(|it| it.0 == index);
        is_next.then(|| self.outcomes.pop_front()).flatten().map_or(ReplyBody::Unknown, |it| it.1)
    }

    fn defer(&mut self, from: (u64, u64), query: Option<D::Query>, after: Index) {
        let after = after.max(self.machine.applied());
        match query {
            Some(query) => self.reads.add(after, from, query, &mut self.orders),
            None => self.sender.begin_backup(self.now, from.0, after),
        }
    }

    fn take(
        &mut self,
        now: Now,
        connection: u64,
        request: Request<Command<OnDisk<D>>, D::Query>,
    ) -> Option<Request<Command<OnDisk<D>>, D::Query>> {
        match (&request.ask, export_asked(request.number)) {
            (Ask::Status, Some(nth @ 1..)) => {
                (self.sender.pull_backup(now.mono, connection, nth), None).1
            }
            _ => Some(request),
        }
    }

    fn hear(&mut self, now: Now, from: Slot, bytes: &[u8]) {
        if let Some((message, bytes)) = Message::from_bytes(bytes) {
            self.receiver.hear(now.mono, (from, self.machine.applied()), message, bytes);
            self.sender.hear(now.mono, (from, message), &self.machine, &mut self.orders);
        }
    }

    fn errands(&mut self, now: Now) -> Vec<Errand<Served<D>>> {
        let (applied, lacks) = (self.machine.applied(), self.machine.lacks().is_some());
        // The sender may have kept only what follows the entries of this log.
        let after = (applied >= self.replica().applied().entry.index).then_some(applied);
        let standing = (after, lacks, self.replica().raft().leader());
        self.task.install =
            self.receiver.advance(now.mono, standing, &mut self.orders).or(self.task.install);
        self.sender.advance(now.mono, &self.machine, &mut self.orders);
        for (connection, nth) in take(&mut self.sender.failed) {
            let why = "cannot give a backup at present; its log says so if it has failed";
            self.orders.reply((connection, EXPORT - nth), ReplyBody::Busy(why.to_owned()));
        }
        self.reads.advance(applied, &mut self.orders);
        self.work(now.mono);
        take(&mut self.orders.errands)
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

/// Collects the outputs of the machine, and passes its events on.
struct WithEvents<'a, X>(&'a mut Vec<Output>, &'a mut X);

impl<X: Outbox<replica::Output>> Outbox<Output> for WithEvents<'_, X> {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: Output) {
        self.0.push(output);
    }

    fn event(&mut self, event: Event) {
        self.1.event(event);
    }
}
