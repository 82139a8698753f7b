//! Reads the chunks that members and clients have asked for.

use super::{Asker, Download, Sender};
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
    /// Begins a job that reads the next chunks, as far as the rate allows, and that removes files.
    pub(super) fn read<D: Database>(&mut self, now: Instant, orders: &mut Orders<D>) {
        let mut wanted = Vec::new();
        for _ in 0..WINDOW {
            let is_ready = |it: &Download| it.ready(&self.files, self.chunk).is_some();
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
fn fill(files: &mut dyn Files, (file, size): (u64, u64), it: &mut Chunk) -> Result<(), String> {
    if matches!(it.to, Asker::Member(_)) {
        it.bytes = Message::Chunk { file, nth: it.nth, is_last: it.length.is_some() }.to_bytes();
    }
    let (head, offset) = (it.bytes.len(), it.nth * size);
    it.bytes.resize(head + it.length.map_or(size, |length| length - offset) as usize, 0);
    files.read(file, offset, &mut it.bytes[head..]).map_err(|it| it.to_string())
}
