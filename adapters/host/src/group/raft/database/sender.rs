//! Gives other members what their states lack, and gives clients backups.
//!
//! A job exports the state into a file, which is sent while it grows. What has arrived is removed from it. Entries that leave the log meanwhile go into further files. So a
//! transfer may take any time. A leader also keeps such files for a follower that is away, which then needs no whole state.

use super::wire::{Message, WINDOW};
use super::{Done, LogOf, Orders};
use crate::logging::Level;
use crate::service::database::{Database, Error};
use crate::storage::database::spool::{Appender, Files, Progress, Spool, segment_of};
use crate::storage::database::{Head, export, write_entries};
use quorate::id::{Index, Slot};
use quorate::time::{Instant, Span};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// How long files are kept for a member that has stopped asking, and for a client.
const PATIENCE: [Span; 2] = [Span::secs(300), Span::secs(10)];
/// How many clients fetch backups at a time.
const BACKUPS: usize = 2;
/// No export begins while so many that are no longer needed have not ended. Each keeps a thread.
const ABANDONED: usize = 2;
/// How often the sender looks whether a file has grown that is waited for.
const LOOK: Span = Span::millis(1);
/// For how long a chunk counts as on its way. A request for it has then crossed it.
const CROSSING: Span = Span::millis(250);
/// For how long no file is made after one has failed. A full disk must keep its room for the log.
const PAUSE: Span = Span::secs(30);

/// What a sender may use. Its clones share the rate.
#[derive(Clone)]
pub(crate) struct Allowance {
    /// How many bytes of entries are kept. It is twice the size of an export if that is more.
    kept: u64,
    /// In bytes a second, and when the next chunk may be read. Only the event loop uses that.
    rate: u64,
    read_at: Arc<AtomicU64>,
}

impl Allowance {
    pub(crate) fn new(kept: u64, rate: u64) -> Self {
        Self { kept, rate, read_at: Arc::default() }
    }

    /// When a chunk of so many bytes may be read. Senders get their turns in the order in which they ask.
    fn reserve(&self, now: Instant, bytes: u64) -> Instant {
        let time = Span::micros(bytes * 1_000_000 / self.rate);
        // Unused time counts for one window at most.
        let at =
            Instant::from_micros(self.read_at.load(Relaxed)).max(now.before(time.times(WINDOW)));
        self.read_at.store(at.after(time).as_micros(), Relaxed);
        at
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Asker {
    Member(Slot),
    /// By its connection.
    Client(u64),
}

struct Asking {
    heard: Instant,
    /// It needs the entries after this one. `None` for a client.
    needs: Option<Index>,
    file: Option<u64>,
    /// The chunks that it waits for.
    pulls: VecDeque<u64>,
    /// The last chunk that was read for it, and when.
    sent: Option<(u64, Instant)>,
    /// How many chunks it certainly has.
    has: u64,
}

struct File {
    /// The entry before the first one. `None` for a state.
    after: Option<Index>,
    /// The last entry. For a state whose export has not begun, it is the least that it will have.
    last: Index,
    progress: Arc<Progress>,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    AwaitsView,
    Grows,
    Whole,
}

/// A chunk that was read. The bytes for a member begin with the message.
pub(super) struct Chunk {
    pub(super) to: Asker,
    pub(super) nth: u64,
    /// The length of the file, with its last chunk.
    pub(super) length: Option<u64>,
    pub(super) bytes: Vec<u8>,
}

/// The result of a job that has read chunks.
pub(super) struct Read {
    reader: Option<Box<dyn Files>>,
    /// Each with its file.
    chunks: Vec<(u64, Chunk, Result<(), String>)>,
    /// The files that it could not remove.
    left: Vec<u64>,
}

pub(super) struct Sender {
    spool: Spool,
    askers: BTreeMap<Asker, Asking>,
    files: BTreeMap<u64, File>,
    /// The number of the last file. No run of the node uses those of another.
    number: u64,
    /// The files that the folder must lose, and when to try that next.
    removed: Vec<u64>,
    remove_at: Instant,
    reader: Option<Box<dyn Files>>,
    is_reading: bool,
    /// The parts of backups that the job reads, each with its connection.
    reading: Vec<(u64, u64)>,
    /// The bytes of a chunk, and of a segment.
    chunk: u64,
    segment: u64,
    allowance: Allowance,
    /// The turn that it has reserved for its next chunk.
    turn_at: Option<Instant>,
    /// How many jobs still write a file that was removed.
    abandoned: usize,
    paused_until: Instant,
    look_at: Option<Instant>,
    /// The clients whose backups have failed, each with the chunk that it waits for.
    pub(super) failed: Vec<(u64, u64)>,
    pub(super) bytes: u64,
}

impl Sender {
    pub(super) const fn new(
        spool: Spool,
        config: &quorate::raft::Config,
        allowance: Allowance,
    ) -> Self {
        Self {
            chunk: 2 * config.limits.chunk as u64,
            segment: segment_of(&config.limits),
            spool,
            askers: BTreeMap::new(),
            files: BTreeMap::new(),
            number: config.boot << 32,
            removed: Vec::new(),
            remove_at: Instant::ORIGIN,
            reader: None,
            is_reading: false,
            reading: Vec::new(),
            allowance,
            turn_at: None,
            abandoned: 0,
            paused_until: Instant::ORIGIN,
            look_at: None,
            failed: Vec::new(),
            bytes: 0,
        }
    }

    /// The bytes of all files.
    pub(super) fn kept(&self) -> u64 {
        self.files.values().map(|it| it.progress.bytes() - it.progress.released()).sum()
    }

    /// The file with the entry after this one.
    fn next_after(&self, index: Index) -> Option<(u64, Index)> {
        let has_it = |it: &(&u64, &File)| {
            it.1.after.is_some_and(|after| (after..it.1.last).contains(&index))
        };
        self.files
            .iter()
            .filter(has_it)
            .map(|(number, it)| (*number, it.last))
            .max_by_key(|it| it.1)
    }

    /// The last entry up to which the files have all that follow this one.
    fn reach(&self, index: Index) -> Index {
        std::iter::successors(Some(index), |it| Some(self.next_after(*it)?.1))
            .last()
            .unwrap_or(index)
    }

    fn add(&mut self, after: Option<Index>, last: Index, stage: Stage) -> (u64, Arc<Progress>) {
        let progress = Arc::<Progress>::default();
        self.number += 1;
        self.files
            .insert(self.number, File { after, last, progress: Arc::clone(&progress), stage });
        (self.number, progress)
    }

    fn write<D: Database>(
        &self,
        (file, progress): (u64, Arc<Progress>),
        orders: &mut Orders<D>,
        write: impl FnOnce(Appender<'_>) -> Result<(), Error> + Send + 'static,
    ) {
        let spool = Spool::clone(&self.spool);
        let work = move || write(Appender(&mut *spool()?, file, &progress));
        orders.run(move || Done::Spooled(file, work()));
    }

    /// Begins a file with these entries of the log.
    fn write_log<D: Database>(
        &mut self,
        log: &LogOf<'_, D>,
        (after, last): (Index, Index),
        orders: &mut Orders<D>,
    ) -> u64 {
        let (new, entries) =
            (self.add(Some(after), last, Stage::Grows), log.entries.copies(after.next(), last));
        self.write(new, orders, move |to| write_entries::<D>(&entries, to));
        self.number
    }

    /// Whether an export waits for a view of the state.
    pub(super) fn wants_view(&self) -> bool {
        self.files.values().any(|it| it.stage == Stage::AwaitsView)
    }

    /// Begins the next export that waits, unless it needs a later view.
    pub(super) fn export<D: Database>(
        &mut self,
        head: Head,
        view: Arc<D::View>,
        orders: &mut Orders<D>,
    ) {
        let waits = |it: &(&u64, &mut File)| {
            it.1.stage == Stage::AwaitsView && it.1.last <= head.last.index
        };
        let Some((&number, it)) = self.files.iter_mut().find(waits) else { return };
        (it.stage, it.last) = (Stage::Grows, head.last.index);
        let file = (number, Arc::clone(&it.progress));
        self.write(file, orders, move |to| export::<D>(&head, &view, to));
    }

    /// Takes the end of a job that has written a file.
    pub(super) fn spooled<D: Database>(
        &mut self,
        now: Instant,
        file: u64,
        result: Result<(), Error>,
        orders: &mut Orders<D>,
    ) {
        let Some(it) = self.files.get_mut(&file) else {
            self.abandoned -= 1;
            return self.removed.push(file);
        };
        it.stage = Stage::Whole;
        if let Err(why) = result {
            self.fail(now, file, &why.to_string(), orders);
        }
    }

    fn fail<D: Database>(&mut self, now: Instant, file: u64, why: &str, orders: &mut Orders<D>) {
        self.paused_until = now.after(PAUSE);
        self.remove(file);
        orders.log(
            Level::Warn,
            format!(
                "cannot give the state to another node or for a backup, and pauses for 30 s: {why}"
            ),
        );
    }

    fn remove(&mut self, file: u64) {
        let Some(it) = self.files.remove(&file) else { return };
        it.progress.cancel();
        self.abandoned += usize::from(it.stage == Stage::Grows);
        self.removed.extend((it.stage == Stage::Whole).then_some(file));
        for (asker, it) in self.askers.iter_mut().filter(|it| it.1.file == Some(file)) {
            it.file = None;
            let pulls = std::mem::take(&mut it.pulls);
            if let Asker::Client(connection) = asker {
                self.failed.extend(pulls.into_iter().map(|nth| (*connection, nth)));
            }
        }
    }

    /// Takes a message of a member.
    pub(super) fn hear<D: Database>(
        &mut self,
        now: Instant,
        (from, message): (Slot, Message),
        log: &LogOf<'_, D>,
        orders: &mut Orders<D>,
    ) {
        let asker = Asker::Member(from);
        match message {
            Message::Want(after) => {
                let Some((file, is_state)) = self.file_after(now, after, log, orders) else {
                    return;
                };
                let needs = self.files.get(&file).filter(|_| is_state).map_or(after, |it| it.last);
                self.askers.insert(
                    asker,
                    Asking {
                        heard: now,
                        needs: Some(needs),
                        file: Some(file),
                        pulls: VecDeque::new(),
                        sent: None,
                        has: 0,
                    },
                );
                orders
                    .send(from, Message::Offer { after, file, is_state, chunk: self.chunk as u32 });
            }
            Message::Pull { file, nth } => {
                let is_there = self
                    .files
                    .get(&file)
                    .is_some_and(|it| nth.saturating_mul(self.chunk) >= it.progress.released());
                match self.askers.get_mut(&asker).filter(|it| it.file == Some(file) && is_there) {
                    Some(it) if it.is_coming(now, nth) => {
                        it.heard = now;
                        let is_paced = it.ready(&self.files, self.chunk).is_some();
                        orders.send(from, if is_paced { Message::Paced } else { Message::Wait });
                    }
                    Some(it) => it.pull(now, nth),
                    None => orders.send(from, Message::Gone(file)),
                }
            }
            Message::Damaged(file) => self.remove(file),
            Message::Done => drop(self.askers.remove(&asker)),
            _ => {}
        }
    }

    /// The file for a state that ends at this entry, and whether it is a whole state.
    fn file_after<D: Database>(
        &mut self,
        now: Instant,
        after: Index,
        log: &LogOf<'_, D>,
        orders: &mut Orders<D>,
    ) -> Option<(u64, bool)> {
        let (start, committed) = (log.start(), log.committed);
        let is_useful = |it: &(&u64, &File)| {
            it.1.after.is_none()
                && it.1.progress.released() == 0
                && it.1.last > after
                && self.reach(it.1.last) >= start
        };
        match self.next_after(after) {
            Some((file, _)) if self.reach(after) >= start => Some((file, false)),
            _ if after >= committed || now < self.paused_until => None,
            _ if after >= start => Some((self.write_log(log, (after, committed), orders), false)),
            _ => {
                let shared = self.files.iter().find(is_useful).map(|it| *it.0);
                let may_export = self.abandoned < ABANDONED;
                let new = || may_export.then(|| self.add(None, log.applied, Stage::AwaitsView).0);
                Some((shared.or_else(new)?, true))
            }
        }
    }

    /// Begins a backup that has at least this entry.
    pub(super) fn begin_backup(&mut self, now: Instant, connection: u64, last: Index) {
        let asker = Asker::Client(connection);
        let others = self.askers.iter().filter(|it| it.1.needs.is_none() && *it.0 != asker).count();
        if others >= BACKUPS || self.abandoned >= ABANDONED || now < self.paused_until {
            return self.failed.push((connection, 0));
        }
        let file = Some(self.add(None, last, Stage::AwaitsView).0);
        let asking =
            Asking { heard: now, needs: None, file, pulls: [0].into(), sent: None, has: 0 };
        let replaced = self.askers.insert(asker, asking).map(|it| it.pulls).unwrap_or_default();
        self.failed.extend(replaced.into_iter().map(|nth| (connection, nth)));
    }

    pub(super) fn pull_backup(&mut self, now: Instant, connection: u64, nth: u64) {
        match self
            .askers
            .get_mut(&Asker::Client(connection))
            .filter(|it| it.file.is_some() && it.pulls.is_empty())
        {
            Some(it) => it.pull(now, nth),
            None => self.failed.push((connection, nth)),
        }
    }

    /// The entry after which all are kept.
    fn needed<D: Database>(&self, log: &LogOf<'_, D>) -> Option<Index> {
        let raft = log.raft;
        let all = self
            .askers
            .values()
            .filter_map(|it| it.needs)
            .chain(raft.peers().map(|it| it.1.matched));
        all.filter(|it| self.reach(*it) >= raft.log().start().index).min()
    }

    /// The log is about to begin after this entry. Keeps the entries that another member needs.
    pub(super) fn keep<D: Database>(
        &mut self,
        now: Instant,
        boundary: Index,
        log: &LogOf<'_, D>,
        orders: &mut Orders<D>,
    ) {
        let Some(needed) = self.needed(log).filter(|_| now >= self.paused_until) else {
            return;
        };
        // Several members may need several ranges, so the file begins at the first gap.
        let after = self.reach(needed);
        if after < boundary && boundary <= log.committed {
            // A follower that has crashed also lacks the entries that its database had not synced.
            let after = if after == needed { log.start() } else { after };
            self.write_log(log, (after, boundary), orders);
        }
    }

    /// Removes the files that no member or client needs, and the oldest entries beyond the limit.
    fn trim<D: Database>(&mut self, now: Instant, log: &LogOf<'_, D>) {
        // A member repeats its requests, and a client waits for its outcome.
        self.askers.retain(|_, it| {
            let is_client = it.needs.is_none();
            (is_client && !it.pulls.is_empty())
                || now.since(it.heard) < PATIENCE[usize::from(is_client)]
        });
        let (needed, askers) = (self.needed(log), &self.askers);
        let is_used = |file: &u64| askers.values().any(|it| it.file == Some(*file));
        let (entries, states): (Vec<_>, Vec<_>) =
            self.files.iter().partition(|it| it.1.after.is_some());
        let limit = self
            .allowance
            .kept
            .max(2 * states.iter().map(|it| it.1.progress.bytes()).max().unwrap_or(0));
        let is_full = entries.iter().map(|it| it.1.progress.bytes()).sum::<u64>() > limit;
        let oldest = entries.iter().min_by_key(|it| it.1.last).filter(|_| is_full).map(|it| *it.0);
        let is_needed =
            |it: &File| it.after.is_some() && needed.is_some_and(|needed| needed < it.last);
        let useless =
            self.files.iter().filter(|it| !is_used(it.0) && !is_needed(it.1)).map(|it| *it.0);
        Vec::from_iter(useless.chain(oldest)).into_iter().for_each(|it| self.remove(it));
    }

    /// Does what is due.
    pub(super) fn advance<D: Database>(
        &mut self,
        now: Instant,
        log: &LogOf<'_, D>,
        orders: &mut Orders<D>,
    ) {
        if self.look_at.is_none()
            && self.files.is_empty()
            && self.askers.is_empty()
            && self.removed.is_empty()
        {
            return;
        }
        self.trim(now, log);
        if !self.is_reading {
            self.read(now, orders);
        }
        let waits = !self.is_reading && self.askers.values().any(|it| !it.pulls.is_empty());
        let pause =
            if waits { LOOK.max(self.turn_at.unwrap_or(now).since(now)) } else { Span::secs(1) };
        self.look_at =
            (!self.askers.is_empty() || !self.removed.is_empty()).then(|| now.after(pause));
    }

    /// Begins a job that reads the next chunks, as far as the rate allows, and that removes files.
    fn read<D: Database>(&mut self, now: Instant, orders: &mut Orders<D>) {
        let mut wanted = Vec::new();
        for _ in 0..WINDOW {
            let is_ready = |it: &Asking| it.ready(&self.files, self.chunk).is_some();
            if !self.askers.values().any(is_ready) {
                break;
            }
            let at = *self.turn_at.get_or_insert_with(|| self.allowance.reserve(now, self.chunk));
            if now < at {
                break;
            }
            self.turn_at = None;
            let before = wanted.len();
            for (to, asking) in &mut self.askers {
                let Some((file, nth, bytes)) = asking.ready(&self.files, self.chunk) else {
                    continue;
                };
                let [begin, end] =
                    [nth, nth.saturating_add(1)].map(|it| it.saturating_mul(self.chunk));
                (asking.heard, asking.sent, _) = (now, Some((nth, now)), asking.pulls.pop_front());
                match to {
                    _ if begin < bytes => {
                        wanted.push((*to, file, nth, (end >= bytes).then_some(bytes)))
                    }
                    Asker::Client(connection) => self.failed.push((*connection, nth)),
                    Asker::Member(_) => {}
                }
            }
            // One turn serves all that wait, and the next one comes so much later.
            (before + 1..wanted.len()).for_each(|_| _ = self.allowance.reserve(now, self.chunk));
        }
        if wanted.is_empty() && (self.removed.is_empty() || now < self.remove_at) {
            return;
        }
        let (spool, files, removed) =
            (Spool::clone(&self.spool), self.reader.take(), std::mem::take(&mut self.removed));
        let (size, released) = (self.chunk, self.release());
        self.is_reading = true;
        self.reading.extend(wanted.iter().filter_map(|it| match it.0 {
            Asker::Client(connection) => Some((connection, it.2)),
            Asker::Member(_) => None,
        }));
        orders.run(move || {
            let mut files = files.map_or_else(|| spool(), Ok).map_err(|it| it.to_string());
            let read = |(to, file, nth, length): (Asker, u64, u64, Option<u64>)| {
                let files = files.as_mut().map_err(|it| it.clone());
                let mut chunk = Chunk { to, nth, length, bytes: Vec::new() };
                let read = files.and_then(|it| fill(&mut **it, (file, size), &mut chunk));
                (file, chunk, read)
            };
            let chunks = wanted.into_iter().map(read).collect();
            if let Ok(files) = &mut files {
                released.into_iter().for_each(|(file, range)| files.release(file, range));
                removed.iter().for_each(|it| files.remove(*it));
            }
            let left = if files.is_ok() { Vec::new() } else { removed };
            Done::Read(Read { reader: files.ok(), chunks, left })
        });
    }

    /// The segments of states that all their askers have. No further asker gets such a file.
    fn release(&self) -> Vec<(u64, Range<u64>)> {
        let states = self.files.iter().filter(|it| it.1.after.is_none());
        let released = states.filter_map(|(number, file)| {
            let has = self
                .askers
                .values()
                .filter(|it| it.file == Some(*number))
                .map(|it| it.has)
                .min()?;
            let end = has.saturating_mul(self.chunk).min(file.progress.bytes()) / self.segment
                * self.segment;
            (end > file.progress.released()).then(|| (*number, file.progress.release(end)))
        });
        released.collect()
    }

    /// Takes the result of that job. Returns the chunks to send.
    pub(super) fn take_read<D: Database>(
        &mut self,
        now: Instant,
        Read { reader, chunks: all, left }: Read,
        orders: &mut Orders<D>,
    ) -> Vec<Chunk> {
        (self.reader, self.is_reading) = (reader, false);
        self.reading.clear();
        self.remove_at = if left.is_empty() { now } else { now.after(Span::secs(1)) };
        self.removed.extend(left);
        let mut chunks = Vec::new();
        for (file, chunk, read) in all {
            let Err(why) = read else {
                chunks.push(chunk);
                continue;
            };
            if let Asker::Client(connection) = chunk.to {
                self.failed.push((connection, chunk.nth));
            }
            self.fail(now, file, &why, orders);
        }
        for it in &chunks {
            self.bytes += it.bytes.len() as u64;
            if matches!(it.to, Asker::Client(_)) && it.length.is_some() {
                self.askers.remove(&it.to);
            }
        }
        chunks
    }

    /// The connections that wait for a part of a backup, each with that part.
    pub(super) fn clients(&self) -> impl Iterator<Item = (u64, u64)> {
        let waiting = self.askers.iter().filter_map(|(asker, it)| match asker {
            Asker::Client(connection) => Some((*connection, *it.pulls.front()?)),
            Asker::Member(_) => None,
        });
        waiting.chain(self.failed.iter().copied()).chain(self.reading.iter().copied())
    }

    /// Ends the jobs that write files.
    pub(super) fn cancel(&self) {
        self.files.values().for_each(|it| it.progress.cancel());
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.look_at
    }
}

impl Asking {
    /// The file and the chunk that it waits for, if that is written, and the bytes that the file has.
    fn ready(&self, files: &BTreeMap<u64, File>, chunk: u64) -> Option<(u64, u64, u64)> {
        let ((number, file), nth) = (files.get_key_value(&self.file?)?, *self.pulls.front()?);
        let bytes = file.progress.bytes();
        let is_written =
            file.stage == Stage::Whole || nth.saturating_add(1).saturating_mul(chunk) < bytes;
        is_written.then_some((*number, nth, bytes))
    }

    fn is_coming(&self, now: Instant, nth: u64) -> bool {
        self.pulls.contains(&nth)
            || self.sent.is_some_and(|it| it.0 == nth && now.since(it.1) < CROSSING)
    }

    /// A receiver takes chunks only in their order.
    fn pull(&mut self, now: Instant, nth: u64) {
        (self.heard, self.has) = (now, self.has.max(nth.saturating_sub(WINDOW)));
        self.pulls.insert(self.pulls.partition_point(|it| *it < nth), nth);
        self.pulls.truncate(WINDOW as usize);
    }
}

/// Fills a chunk with its bytes.
fn fill(files: &mut dyn Files, (file, size): (u64, u64), it: &mut Chunk) -> Result<(), String> {
    if matches!(it.to, Asker::Member(_)) {
        it.bytes = Message::Chunk { file, nth: it.nth, is_last: it.length.is_some() }.to_bytes();
    }
    let (head, offset) = (it.bytes.len(), it.nth * size);
    it.bytes.resize(head + it.length.map_or(size, |length| length - offset) as usize, 0);
    files.read(file, offset, &mut it.bytes[head..]).map_err(|it| it.to_string())
}
