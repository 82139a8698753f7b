//! Turns the tasks for the disk into jobs.
//!
//! A job owns the files that it writes, and brings them back with its result. So each log has one job at a time, its tasks keep their
//! order on any runtime, and the tasks that arrive meanwhile share the next sync (group commit).

use super::io::{Happened, Job};
use super::{Io, Output};
use crate::disk::log::{self, Options};
use crate::disk::{self, Disk};
use crate::group::raft::jobs;
use crate::logging::{Level, Line};
use crate::observer::Durations;
use crate::observer::health::{Probed, probe};
use crate::storage::divergence::{self, Outcome};
use crate::storage::platform::Platform;
use crate::storage::records::{Record, Records};
use crate::storage::shared_log::{self, SharedLog};
use crate::storage::store::{self, DiskFailed, Store};
use crate::storage::{asides, council};
use quorate::id::GroupId;
use quorate::time::{Instant, Span};
use std::mem;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The least time between two checks whether the log's next file is prepared.
const PREPARE: Span = Span::secs(1);
/// So many syncs in a row must find no task waiting before the log counts as calm.
const CROWDED: u8 = 4;

type Perform<T, D> = Box<dyn FnMut(Vec<T>) -> D + Send>;
type Logged<D> = Result<D, DiskFailed>;

/// The tasks of type `T` for some files. `D` is what becomes of them.
pub(super) struct Writer<T, D> {
    /// `None` while a job has it, or if the node has no such files.
    perform: Option<Perform<T, D>>,
    pub(super) waiting: Vec<T>,
    /// When the job began, if there is one.
    began: Option<Instant>,
    /// Whether a node that ends waits for the job.
    is_awaited: bool,
    /// Whether a job without tasks is to run if none waits.
    has_idle_work: bool,
}

impl<T, D> Default for Writer<T, D> {
    fn default() -> Self {
        Self {
            perform: None,
            waiting: Vec::new(),
            began: None,
            is_awaited: true,
            has_idle_work: false,
        }
    }
}

impl<T: Send + 'static, D: Send + 'static> Writer<T, D> {
    fn new(perform: impl FnMut(Vec<T>) -> D + Send + 'static) -> Self {
        Self { perform: Some(Box::new(perform)), ..Self::default() }
    }

    /// Moves these tasks to the end of those that wait.
    #[inline]
    pub(super) fn add(&mut self, tasks: &mut Vec<T>) {
        if !tasks.is_empty() {
            self.waiting.append(tasks);
        }
    }

    /// The files and the tasks for a job, if there is work and no job runs.
    fn begin(&mut self, now: Instant) -> Option<(Perform<T, D>, Vec<T>)> {
        let has_work = !self.waiting.is_empty() || self.has_idle_work;
        let perform = self.perform.take_if(|_| has_work)?;
        (self.began, self.has_idle_work) = (Some(now), false);
        Some((perform, mem::take(&mut self.waiting)))
    }

    /// Begins a job, if tasks wait and none runs. Returns whether it has.
    fn flush(
        &mut self,
        now: Instant,
        out: &mut Vec<Output>,
        wrap: fn(Perform<T, D>, D) -> Written,
    ) -> bool {
        let Some((mut perform, tasks)) = self.begin(now) else { return false };
        let mut job = Job::new(move || {
            let done = perform(tasks);
            Happened::Written(wrap(perform, done))
        });
        job.is_awaited = self.is_awaited;
        out.push(Output::Run(job));
        true
    }

    /// Takes the files back. Returns how long the job has taken.
    fn finish(&mut self, now: Instant, perform: Perform<T, D>) -> Span {
        self.perform = Some(perform);
        self.began.take().map_or(Span::ZERO, |it| now.since(it))
    }

    /// How many jobs a node that ends must wait for.
    const fn awaited(&self) -> usize {
        (self.is_awaited && self.began.is_some()) as usize
    }
}

impl<T: Send + 'static, D: Send + 'static> Writer<T, Logged<D>> {
    /// A writer that does nothing after its first failure: a second sync may report success for bytes that the first one lost.
    fn strict(mut perform: impl FnMut(Vec<T>) -> Logged<D> + Send + 'static) -> Self {
        let mut failure: Option<String> = None;
        Self::new(move |tasks| match &failure {
            Some(why) => Err(DiskFailed(why.clone())),
            None => perform(tasks).inspect_err(|it| failure = Some(it.0.clone())),
        })
    }
}

/// A job for the log of a single group. It takes further tasks until it runs.
pub(super) struct LogJob {
    perform: Perform<store::Task, Logged<Vec<store::Done>>>,
    pub(super) tasks: Vec<store::Task>,
    pub(super) may_grow: bool,
}

impl LogJob {
    pub(super) fn run(self) -> Happened {
        let Self { mut perform, tasks, may_grow } = self;
        let marks = !may_grow && !tasks.is_empty();
        let mut done = perform(tasks);
        if marks {
            done = done.and_then(|it| perform(Vec::new()).map(|_| it));
        }
        Happened::Written(Written::Log(perform, done))
    }
}

/// What the shared log of many groups has made durable.
pub(crate) struct Shared {
    pub(super) done: Vec<(GroupId, store::Done)>,
    /// The number of the last durable record.
    pub(super) last: u64,
    /// The groups that must be written anew.
    pub(super) stale: Vec<GroupId>,
    /// How many of the tasks were about other nodes.
    pub(super) known: u64,
    /// How many were records beside the groups.
    pub(super) asides: usize,
    /// Those of the groups that have asked for them.
    pub(super) recalled: Vec<(GroupId, asides::Records)>,
    pub(super) lines: Vec<Line>,
}

/// The result of a job, with its files.
pub(crate) enum Written {
    Log(Perform<store::Task, Logged<Vec<store::Done>>>, Logged<Vec<store::Done>>),
    Council(Perform<council::Task, Logged<Vec<council::Done>>>, Logged<Vec<council::Done>>),
    Shared(Perform<shared_log::Task, Logged<Shared>>, Logged<Shared>),
    Divergence(
        Perform<divergence::Task, (Option<Outcome>, Vec<Line>)>,
        (Option<Outcome>, Vec<Line>),
    ),
    Records(Perform<Record, Logged<Vec<Line>>>, Logged<Vec<Line>>),
    Probe(Perform<(), Probed>, Probed),
    Ahead(Perform<(), Result<(), disk::Error>>, Result<(), disk::Error>),
    State(jobs::Finished),
}

/// What a node learns from a job.
pub(crate) enum Durable {
    Log(Logged<Vec<store::Done>>),
    Council(Logged<Vec<council::Done>>),
    Shared(Logged<Shared>),
    Divergence(Outcome),
    Probed(Probed),
    State(jobs::Finished),
}

impl Durable {
    /// Whether the job has found the data folder deleted.
    pub(super) fn is_folder_gone(&self) -> bool {
        match self {
            Self::Log(Err(DiskFailed(why)))
            | Self::Council(Err(DiskFailed(why)))
            | Self::Shared(Err(DiskFailed(why)))
            | Self::Probed(Err(why)) => why.contains(disk::GONE),
            _ => false,
        }
    }

    /// Why a log was not written, if that is what this says.
    pub(super) fn failure(self) -> Option<DiskFailed> {
        match self {
            Self::Log(Err(why)) | Self::Council(Err(why)) | Self::Shared(Err(why)) => Some(why),
            _ => None,
        }
    }
}

/// The writers of a node. The fields are dropped in this order: the first ones use the data folder, and the logs hold its lock.
#[derive(Default)]
pub(super) struct Disks {
    ahead: Writer<(), Result<(), disk::Error>>,
    pub(super) probe: Writer<(), Probed>,
    pub(super) records: Writer<Record, Logged<Vec<Line>>>,
    pub(super) divergence: Writer<divergence::Task, (Option<Outcome>, Vec<Line>)>,
    pub(super) log: Writer<store::Task, Logged<Vec<store::Done>>>,
    pub(super) council: Writer<council::Task, Logged<Vec<council::Done>>>,
    pub(super) shared: Writer<shared_log::Task, Logged<Shared>>,
    /// How long its last job has taken.
    pub(super) last_shared_write: Span,
    /// Whether the job for the records has a promise.
    writes_promise: bool,
    /// How many of the awaited jobs have panicked, so that their files never come back.
    pub(super) lost: usize,
    /// How many jobs work on the state.
    on_state: usize,
    /// For how many more syncs the jobs of the log [may grow](Job::may_grow).
    crowded: u8,
    prepare_at: Option<Instant>,
    /// How long the writes to the log take, and those to the council's.
    syncs: [Arc<Durations>; 2],
}

impl Disks {
    /// The writers for the small files in `records`, and for probes of `probed`.
    pub(super) fn new<P: Platform>(
        platform: &P,
        records: &Path,
        probed: &Path,
    ) -> Result<Self, disk::Error> {
        let (records, probed) =
            (Records::open(platform.clone(), records.to_owned())?, platform.open(probed)?);
        let write = move |all: Vec<Record>| {
            all.into_iter().filter_map(|it| records.write(it).transpose()).collect()
        };
        Ok(Self {
            records: Writer::strict(write),
            // A probe that hangs changes nothing.
            probe: Writer { is_awaited: false, ..Writer::new(move |_| probe(&probed)) },
            ..Self::default()
        })
    }

    /// Fills the next file of the log in this folder with zeros beforehand, so that a write rarely waits for more than a sync.
    pub(super) fn prepare<P: Platform>(&mut self, platform: &P, data: &Path, mut options: Options) {
        options.segment_bytes = platform.segment_bytes(options.segment_bytes);
        // The log is as safe without that.
        if let Ok(disk) = platform.open(&data.join("log")) {
            self.ahead = Writer::new(move |_| log::prepare(&disk, &options));
        }
    }

    pub(super) fn add_log<D: Disk<File: Send> + Send + 'static>(&mut self, mut store: Store<D>) {
        self.syncs[0] = store.syncs();
        self.log = Writer::strict(move |tasks: Vec<_>| {
            if tasks.is_empty() {
                store.idle().map(|()| Vec::new())
            } else {
                store.perform(tasks.into_iter())
            }
        });
    }

    pub(super) fn add_council<D: Disk<File: Send> + Send + 'static>(
        &mut self,
        mut store: council::Store<D>,
    ) {
        self.syncs[1] = Arc::clone(&store.syncs);
        self.council = Writer::strict(move |tasks| store.perform(tasks));
    }

    pub(super) fn add_divergence<P: Platform>(&mut self, mut store: divergence::Store<P>) {
        self.divergence = Writer::new(move |tasks| store.perform(tasks));
    }

    /// `lock` lives as long as the log.
    pub(super) fn add_shared<P: Platform>(
        &mut self,
        platform: P,
        (mut log, aside): (SharedLog<P::Disk>, PathBuf),
        lock: impl Send + 'static,
    ) {
        self.shared = Writer::strict(move |mut tasks: Vec<shared_log::Task>| {
            let _held = &lock;
            let accepted = Vec::from_iter(
                tasks.extract_if(.., |it| matches!(it, shared_log::Task::AcceptCopy(_))),
            );
            let known = tasks.iter().filter(|it| matches!(it, shared_log::Task::Known(_))).count();
            // Before the node takes part in its groups, they cannot write anything anew.
            let takes_part = tasks.iter().any(|it| match it {
                shared_log::Task::View(_, removed) => !removed.is_empty(),
                other => !matches!(other, shared_log::Task::Known(_)),
            });
            let asides =
                tasks.iter().filter(|it| matches!(it, shared_log::Task::Aside(..))).count();
            let mut lines = Vec::new();
            // Before the log, in which a later record no longer has the document.
            for task in &tasks {
                if let shared_log::Task::Keep(group, values, document) = task {
                    let line = divergence::kept::store_one(&platform, &aside, *values, document);
                    let line = line.map_err(|it| store::DiskFailed(it.to_string()))?;
                    lines.push(Line::new(Level::Warn, format!("group {group}: {line}")));
                }
            }
            let asked = Vec::from_iter(tasks.iter().filter_map(|it| match it {
                shared_log::Task::Recall(group) => Some(*group),
                _ => None,
            }));
            let done = log.perform(tasks.into_iter())?;
            let recalled = asked.into_iter().map(|it| Ok((it, log.recall(it)?)));
            let recalled = recalled.collect::<Logged<_>>()?;
            for task in accepted {
                if let shared_log::Task::AcceptCopy(data) = task {
                    platform.accept_copy(&data);
                }
            }
            let (last, stale) = (log.last(), if takes_part { log.stale()? } else { Vec::new() });
            log.idle().map(|()| Shared {
                done,
                last,
                stale,
                known: known as u64,
                asides,
                recalled,
                lines,
            })
        });
    }

    /// Whether a record that others would rely on is not written yet.
    pub(super) fn has_promise(&self) -> bool {
        self.writes_promise || self.records.waiting.iter().any(Record::is_promise)
    }

    pub(super) fn write_records(&mut self, now: Instant, out: &mut Vec<Output>) {
        if self.records.waiting.is_empty() {
            return;
        }
        // Each such record replaces the one before, so a disk that hangs makes the queue no longer.
        let mut later =
            self.records.waiting.iter().filter(|it| matches!(it, Record::Progress(_))).count();
        self.records
            .waiting
            .retain(|it| !matches!(it, Record::Progress(_)) || (later -= 1, later == 0).1);
        let has_promise = self.has_promise();
        self.writes_promise |= self.records.flush(now, out, Written::Records) && has_promise;
    }

    pub(super) fn write_logs(&mut self, now: Instant, out: &mut Vec<Output>) {
        if let Some((perform, tasks)) = self.log.begin(now) {
            let may_grow = self.crowded > 0 && !tasks.is_empty();
            out.push(Output::Run(Job::of_log(LogJob { perform, tasks, may_grow })));
        }
        self.shared.flush(now, out, Written::Shared);
        self.council.flush(now, out, Written::Council);
        self.divergence.flush(now, out, Written::Divergence);
        self.probe.flush(now, out, Written::Probe);
        // This is no deadline: a node that takes no step writes nothing either.
        if now >= *self.prepare_at.get_or_insert(now.after(PREPARE)) {
            (self.prepare_at, self.ahead.waiting) = (Some(now.after(PREPARE)), vec![()]);
            self.ahead.flush(now, out, Written::Ahead);
        }
    }

    /// Whether no job uses the data folder.
    pub(super) fn is_idle(&self) -> bool {
        let logs = self.log.awaited() + self.council.awaited() + self.shared.awaited();
        logs + self.divergence.awaited()
            + self.records.awaited()
            + self.ahead.awaited()
            + self.on_state
            <= self.lost
    }

    /// Drops the tasks that wait.
    pub(super) fn give_up(&mut self) {
        self.writes_promise = false;
        self.records.waiting.clear();
        self.divergence.waiting.clear();
        self.log.waiting.clear();
        self.council.waiting.clear();
        self.shared.waiting.clear();
    }
}

impl Io {
    /// How long the writes to the log take.
    pub(super) fn figures_of_syncs(&self) -> Vec<(String, u64)> {
        self.disks.syncs[0].figures("sync")
    }

    /// Begins a job on the state. A node that ends waits for it.
    pub(super) fn work_on_state(&mut self, work: jobs::Job) {
        let mut job = Job::new(move || Happened::Written(Written::State(work())));
        (job.is_awaited, self.disks.on_state) = (true, self.disks.on_state + 1);
        self.outputs.push(Output::Run(job));
    }

    /// Takes the result of a job. Returns what the node must know, or why a record was not written.
    pub(super) fn written(&mut self, written: Written) -> Logged<Option<Durable>> {
        let (now, disks) = (self.now.mono, &mut self.disks);
        Ok(match written {
            Written::Log(files, done) => {
                let took = disks.log.finish(now, files);
                if done.iter().flatten().any(|it| matches!(it, store::Done::Persisted(_))) {
                    disks.syncs[0].add(took);
                    // A calm log has marked the sync in the same job. In a crowded one the next record usually does that.
                    disks.log.has_idle_work = disks.crowded > 0;
                    let is_crowded = !disks.log.waiting.is_empty();
                    disks.crowded =
                        if is_crowded { CROWDED } else { disks.crowded.saturating_sub(1) };
                }
                Some(Durable::Log(done))
            }
            Written::Council(files, done) => {
                disks.syncs[1].add(disks.council.finish(now, files));
                Some(Durable::Council(done))
            }
            Written::Shared(files, done) => {
                disks.last_shared_write = disks.shared.finish(now, files);
                disks.syncs[0].add(disks.last_shared_write);
                Some(Durable::Shared(done))
            }
            Written::Divergence(files, (outcome, lines)) => {
                disks.divergence.finish(now, files);
                self.outputs.extend(lines.into_iter().map(Output::Log));
                outcome.map(Durable::Divergence)
            }
            Written::Records(files, lines) => {
                disks.records.finish(now, files);
                disks.writes_promise = false;
                self.outputs.extend(lines?.into_iter().map(Output::Log));
                None
            }
            Written::Probe(files, probed) => {
                disks.probe.finish(now, files);
                Some(Durable::Probed(probed))
            }
            Written::State(result) => {
                disks.on_state -= 1;
                Some(Durable::State(result))
            }
            Written::Ahead(files, prepared) => {
                disks.ahead.finish(now, files);
                // On a full disk another attempt would take the space that the log and the snapshots need.
                if let Err(error) = prepared {
                    disks.ahead = Writer::default();
                    self.warn(format!("the log's next file is no longer prepared ahead: {error}"));
                }
                None
            }
        })
    }
}
