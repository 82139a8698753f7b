//! Gives other members what their states lack, and gives clients backups.
//!
//! A job exports the state into a file, which is sent while it grows. What has arrived is removed from it. Entries that leave the log meanwhile go into further files. So a
//! transfer may take any time. A leader also keeps such files for a follower that is away, which then needs no whole state.

mod allowance;
mod chunks;
mod files;

pub(crate) use allowance::Allowance;
pub(super) use chunks::{Chunk, Read};

use super::wire::{Message, WINDOW};
use super::{LogOf, Orders};
use crate::service::database::Database;
use crate::sorted::SortedMap;
use crate::storage::database::spool::{Files, Spool, segment_of};
use files::{ABANDONED, File, Stage};
use quorate::id::{Index, Slot};
use quorate::time::{Instant, Span};
use std::collections::VecDeque;

/// How long files are kept for a member that has stopped asking, and for a client.
const PATIENCE: [Span; 2] = [Span::secs(300), Span::secs(10)];
/// How many clients fetch backups at a time.
const BACKUPS: usize = 2;
/// How often the sender looks whether a file has grown that is waited for.
const LOOK: Span = Span::millis(1);
/// For how long a chunk counts as on its way. A request for it has then crossed it.
const CROSSING: Span = Span::millis(250);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Asker {
    Member(Slot),
    /// By its connection.
    Client(u64),
}

struct Download {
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

pub(super) struct Sender {
    spool: Spool,
    askers: SortedMap<Asker, Download>,
    files: SortedMap<u64, File>,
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
            askers: SortedMap::new(),
            files: SortedMap::new(),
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
                    Download {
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

    /// Begins a backup that has at least this entry.
    pub(super) fn begin_backup(&mut self, now: Instant, connection: u64, last: Index) {
        let asker = Asker::Client(connection);
        let others = self.askers.iter().filter(|it| it.1.needs.is_none() && *it.0 != asker).count();
        if others >= BACKUPS || self.abandoned >= ABANDONED || now < self.paused_until {
            return self.failed.push((connection, 0));
        }
        let file = Some(self.add(None, last, Stage::AwaitsView).0);
        let asking =
            Download { heard: now, needs: None, file, pulls: [0].into(), sent: None, has: 0 };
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

impl Download {
    /// The file and the chunk that it waits for, if that is written, and the bytes that the file has.
    fn ready(&self, files: &SortedMap<u64, File>, chunk: u64) -> Option<(u64, u64, u64)> {
        let number = self.file?;
        let (file, nth) = (files.get(&number)?, *self.pulls.front()?);
        let bytes = file.progress.bytes();
        let is_written =
            file.stage == Stage::Whole || nth.saturating_add(1).saturating_mul(chunk) < bytes;
        is_written.then_some((number, nth, bytes))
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
