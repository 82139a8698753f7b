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
/// The most pieces that one member waits for.
const PULLS: usize = 64;
/// For how long a chunk counts as on its way. A request for it has then crossed it.
const CROSSING: Span = Span::millis(250);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Asker {
    Member(Slot),
    /// By its connection.
    Client(u64),
}

/// The bytes of a file that a member or a client has asked for.
#[derive(Clone, Copy)]
struct Piece {
    offset: u64,
    length: u64,
    /// The number of the chunk, if it was asked for by that.
    nth: Option<u64>,
}

impl Piece {
    const fn numbered(nth: u64, chunk: u64) -> Self {
        Self { offset: nth.saturating_mul(chunk), length: chunk, nth: Some(nth) }
    }

    const fn end(self) -> u64 {
        self.offset.saturating_add(self.length)
    }
}

struct Download {
    heard: Instant,
    /// It needs the entries after this one. `None` for a client.
    needs: Option<Index>,
    file: Option<u64>,
    /// What it waits for.
    pulls: VecDeque<Piece>,
    /// The offset of the last piece that was read for it, and when.
    sent: Option<(u64, Instant)>,
    /// How many bytes it certainly has.
    has: u64,
    /// Whether it has asked for a range. Its requests for whole chunks are then meant for an earlier release.
    takes_ranges: bool,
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
                        takes_ranges: false,
                    },
                );
                orders.send(from, Message::TakesRanges);
                orders
                    .send(from, Message::Offer { after, file, is_state, chunk: self.chunk as u32 });
            }
            Message::Pull { file, nth } => {
                let answer = self.hear_pull(now, from, file, Piece::numbered(nth, self.chunk));
                answer.into_iter().for_each(|it| orders.send(from, it));
            }
            Message::PullRange { file, offset, length } => {
                let piece =
                    Piece { offset, length: u64::from(length).clamp(1, self.chunk), nth: None };
                let answer = self.hear_pull(now, from, file, piece);
                answer.into_iter().for_each(|it| orders.send(from, it));
            }
            Message::Damaged(file) => self.remove(file),
            Message::Done => drop(self.askers.remove(&asker)),
            _ => {}
        }
    }

    /// Returns what to say, unless the piece itself is the answer.
    fn hear_pull(&mut self, now: Instant, from: Slot, file: u64, piece: Piece) -> Option<Message> {
        let is_there =
            self.files.get(&file).is_some_and(|it| piece.offset >= it.progress.released());
        let asking = self.askers.get_mut(&Asker::Member(from));
        let Some(it) = asking.filter(|it| it.file == Some(file) && is_there) else {
            return Some(Message::Gone(file));
        };
        if it.takes_ranges && piece.nth.is_some() {
            return None;
        }
        it.takes_ranges = piece.nth.is_none();
        if it.is_coming(now, piece.offset) {
            it.heard = now;
            return Some(if it.ready(&self.files).is_some() {
                Message::Paced
            } else {
                Message::Wait
            });
        }
        it.pull(now, piece, self.chunk);
        None
    }

    /// Begins a backup that has at least this entry.
    pub(super) fn begin_backup(&mut self, now: Instant, connection: u64, last: Index) {
        let asker = Asker::Client(connection);
        let others = self.askers.iter().filter(|it| it.1.needs.is_none() && *it.0 != asker).count();
        if others >= BACKUPS || self.abandoned >= ABANDONED || now < self.paused_until {
            return self.failed.push((connection, 0));
        }
        let file = Some(self.add(None, last, Stage::AwaitsView).0);
        let asking = Download {
            heard: now,
            needs: None,
            file,
            pulls: [Piece::numbered(0, self.chunk)].into(),
            sent: None,
            has: 0,
            takes_ranges: false,
        };
        let replaced = self.askers.insert(asker, asking).map(|it| it.pulls).unwrap_or_default();
        self.failed.extend(replaced.into_iter().filter_map(|it| Some((connection, it.nth?))));
    }

    pub(super) fn pull_backup(&mut self, now: Instant, connection: u64, nth: u64) {
        match self
            .askers
            .get_mut(&Asker::Client(connection))
            .filter(|it| it.file.is_some() && it.pulls.is_empty())
        {
            Some(it) => it.pull(now, Piece::numbered(nth, self.chunk), self.chunk),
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
            Asker::Client(connection) => Some((*connection, it.pulls.front()?.nth?)),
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

/// A piece that can be read.
#[derive(Clone, Copy)]
struct Ready {
    file: u64,
    piece: Piece,
    /// The bytes that the file has.
    bytes: u64,
}

impl Download {
    /// The first piece that it waits for, if that is written.
    fn ready(&self, files: &SortedMap<u64, File>) -> Option<Ready> {
        let number = self.file?;
        let file = files.get(&number)?;
        let piece = *self.pulls.front()?;
        let bytes = file.progress.bytes();
        let is_written = file.stage == Stage::Whole || piece.end() < bytes;
        is_written.then_some(Ready { file: number, piece, bytes })
    }

    fn is_coming(&self, now: Instant, offset: u64) -> bool {
        self.pulls.iter().any(|it| it.offset == offset)
            || self.sent.is_some_and(|it| it.0 == offset && now.since(it.1) < CROSSING)
    }

    /// A receiver takes pieces only in their order.
    fn pull(&mut self, now: Instant, piece: Piece, chunk: u64) {
        self.heard = now;
        self.has = self.has.max(piece.offset.saturating_sub(WINDOW * chunk));
        self.pulls.insert(self.pulls.partition_point(|it| it.offset < piece.offset), piece);
        self.pulls.truncate(PULLS);
    }
}
