//! Reads the chunks that members and clients have asked for.

use super::{Asker, Ready, Sender};
use crate::group::raft::database::wire::{Message, WINDOW};
use crate::group::raft::database::{Done, Orders};
use crate::service::database::Database;
use crate::storage::database::spool::{Files, Spool};
use quorate::time::{Instant, Span};
use std::ops::Range;

/// A chunk that was read. The bytes for a member begin with the message.
pub(in crate::group::raft::database) struct Chunk {
    pub(in crate::group::raft::database) to: Asker,
    pub(in crate::group::raft::database) nth: u64,
    /// The length of the file, with its last chunk.
    pub(in crate::group::raft::database) length: Option<u64>,
    pub(in crate::group::raft::database) bytes: Vec<u8>,
}

/// The result of a job that has read chunks.
pub(in crate::group::raft::database) struct Read {
    reader: Option<Box<dyn Files>>,
    /// Each with its file.
    chunks: Vec<(u64, Chunk, Result<(), String>)>,
    /// The files that it could not remove.
    left: Vec<u64>,
}

impl Sender {
    /// The pieces that may be read now.
    fn take_turns(&mut self, now: Instant) -> Vec<(Asker, Ready)> {
        let mut wanted = Vec::new();
        let mut bytes = 0;
        while bytes < WINDOW * self.chunk
            && let Some(first) = self.askers.values().find_map(|it| it.ready(&self.files))
        {
            let length = first.piece.length;
            if now < *self.turn_at.get_or_insert_with(|| self.allowance.reserve(now, length)) {
                break;
            }
            self.turn_at = None;
            bytes += length;
            let before = wanted.len();
            for (to, asking) in &mut self.askers {
                let Some(it) = asking.ready(&self.files) else { continue };
                asking.heard = now;
                asking.sent = Some((it.piece.offset, now));
                asking.pulls.pop_front();
                if it.piece.offset < it.bytes {
                    wanted.push((*to, it));
                } else if let Asker::Client(connection) = to {
                    self.failed.extend(it.piece.nth.map(|nth| (*connection, nth)));
                }
            }
            // One turn serves all that wait, and the next one comes so much later.
            for (_, it) in wanted.iter().skip(before + 1) {
                self.allowance.reserve(now, it.piece.length);
            }
        }
        wanted
    }

    /// Begins a job that reads the next chunks, as far as the rate allows, and that removes files.
    pub(super) fn read<D: Database>(&mut self, now: Instant, orders: &mut Orders<D>) {
        let wanted = self.take_turns(now);
        if wanted.is_empty() && (self.removed.is_empty() || now < self.remove_at) {
            return;
        }
        let (spool, files, removed) =
            (Spool::clone(&self.spool), self.reader.take(), std::mem::take(&mut self.removed));
        let released = self.release();
        self.is_reading = true;
        self.reading.extend(wanted.iter().filter_map(|it| match it.0 {
            Asker::Client(connection) => Some((connection, it.1.piece.nth?)),
            Asker::Member(_) => None,
        }));
        orders.run(move || {
            let mut files = files.map_or_else(|| spool(), Ok).map_err(|it| it.to_string());
            let read = |(to, from): (Asker, Ready)| {
                let files = files.as_mut().map_err(|it| it.clone());
                let length = (from.piece.end() >= from.bytes).then_some(from.bytes);
                let nth = from.piece.nth.unwrap_or(0);
                let mut chunk = Chunk { to, nth, length, bytes: Vec::new() };
                let read = files.and_then(|it| fill(&mut **it, from, &mut chunk));
                (from.file, chunk, read)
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
            let end = has.min(file.progress.bytes()) / self.segment * self.segment;
            (end > file.progress.released()).then(|| (*number, file.progress.release(end)))
        });
        released.collect()
    }

    /// Takes the result of that job. Returns the chunks to send.
    pub(in crate::group::raft::database) fn take_read<D: Database>(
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
}

/// Fills a chunk with its bytes.
fn fill(files: &mut dyn Files, from: Ready, it: &mut Chunk) -> Result<(), String> {
    let Ready { file, piece, bytes } = from;
    let is_last = it.length.is_some();
    if matches!(it.to, Asker::Member(_)) {
        let range = Message::Range { file, offset: piece.offset, is_last };
        it.bytes = piece.nth.map_or(range, |nth| Message::Chunk { file, nth, is_last }).to_bytes();
    }
    let head = it.bytes.len();
    it.bytes.resize(head + (piece.end().min(bytes) - piece.offset) as usize, 0);
    files.read(file, piece.offset, &mut it.bytes[head..]).map_err(|it| it.to_string())
}
