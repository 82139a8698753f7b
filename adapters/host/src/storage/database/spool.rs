//! The files that a node sends to other members, or receives from one. They are not synced, and each start removes them.

use crate::disk::{self, Disk};
use crate::storage::platform::Platform;
use quorate::limits::Limits;
use std::io::{self, Read, Write};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The subfolder of the data folder.
pub(crate) const FOLDER: &str = "transfers";

/// The bytes of a segment, for a replica with these limits. A file consists of segments, so that its beginning can go before its end.
pub(crate) const fn segment_of(limits: &Limits) -> u64 {
    32 * limits.chunk as u64
}

/// The folder, without the type of its disk. A file is known by a number.
pub(crate) trait Files: Send {
    /// A file must be written in order, from its beginning.
    fn write(&mut self, file: u64, offset: u64, bytes: &[u8]) -> Result<(), disk::Error>;
    fn read(&mut self, file: u64, offset: u64, into: &mut [u8]) -> Result<(), disk::Error>;
    /// Removes the segments that end in this range, or at its end.
    fn release(&mut self, file: u64, range: Range<u64>);
    /// A file that stays is removed at the next start.
    fn remove(&mut self, file: u64);
    /// Waits for a moment if the writer of a file is so many bytes ahead that it fills more than two segments.
    fn pace(&self, ahead: u64);
}

type FileOf<P> = <<P as Platform>::Disk as Disk>::File;

struct Folder<P: Platform> {
    platform: P,
    disk: P::Disk,
    segment: u64,
    open: Option<(String, FileOf<P>)>,
}

fn name(file: u64, segment: u64) -> String {
    format!("{file:016x}-{segment:08}")
}

impl<P: Platform> Folder<P> {
    /// Calls `work` for each segment that has some of `length` bytes: with the offset in it, and with the range of these bytes.
    fn each(
        &mut self,
        (file, offset, length): (u64, u64, usize),
        writes: bool,
        mut work: impl FnMut(&P::Disk, &FileOf<P>, u64, Range<usize>) -> Result<(), disk::Error>,
    ) -> Result<(), disk::Error> {
        let mut done = 0;
        while done < length {
            let at = offset + done as u64;
            let (name, at) = (name(file, at / self.segment), at % self.segment);
            let it = match self.open.take() {
                _ if writes && at == 0 => self.disk.create(&name, 0)?,
                Some((open, it)) if open == name => it,
                _ => self.disk.open(&name)?,
            };
            let end = length.min(done + (self.segment - at) as usize);
            work(&self.disk, &self.open.insert((name, it)).1, at, done..end)?;
            done = end;
        }
        Ok(())
    }

    fn remove_segment(&mut self, name: &str) {
        self.open.take_if(|it| it.0 == name);
        let _ = self.disk.remove(name);
    }
}

impl<P: Platform> Files for Folder<P> {
    fn pace(&self, ahead: u64) {
        if ahead > 2 * self.segment {
            self.platform.pause();
        }
    }

    fn write(&mut self, file: u64, offset: u64, bytes: &[u8]) -> Result<(), disk::Error> {
        self.each((file, offset, bytes.len()), true, |disk, it, at, part| {
            disk.write_at(it, at, &bytes[part])
        })
    }

    fn read(&mut self, file: u64, offset: u64, into: &mut [u8]) -> Result<(), disk::Error> {
        self.each((file, offset, into.len()), false, |disk, it, at, part| {
            disk.read_at(it, at, &mut into[part])
        })
    }

    fn release(&mut self, file: u64, range: Range<u64>) {
        (range.start / self.segment..range.end / self.segment)
            .for_each(|it| self.remove_segment(&name(file, it)));
    }

    fn remove(&mut self, file: u64) {
        let (all, prefix) = (self.disk.list().unwrap_or_default(), format!("{file:016x}"));
        all.iter().filter(|it| it.starts_with(&prefix)).for_each(|it| self.remove_segment(it));
    }
}

/// Opens the folder, for one job at a time.
pub(crate) type Spool = Arc<dyn Fn() -> Result<Box<dyn Files>, disk::Error> + Send + Sync>;

/// The folder at this path, which is made when it is first used.
pub(crate) fn at(platform: impl Platform, path: PathBuf, limits: &Limits) -> Spool {
    let segment = segment_of(limits);
    Arc::new(move || {
        Ok(Box::new(Folder {
            platform: platform.clone(),
            disk: platform.open(&path)?,
            segment,
            open: None,
        }))
    })
}

/// What a long job shares with the event loop.
#[derive(Default)]
pub(crate) struct Progress {
    bytes: AtomicU64,
    /// How many of them were sent and removed. Only the event loop changes that.
    released: AtomicU64,
    is_cancelled: AtomicBool,
}

impl Progress {
    /// How many bytes of its file are written.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Acquire)
    }

    pub(crate) fn released(&self) -> u64 {
        self.released.load(Ordering::Relaxed)
    }

    /// Returns the bytes that are released by this call.
    pub(crate) fn release(&self, end: u64) -> Range<u64> {
        self.released.swap(end, Ordering::Relaxed)..end
    }

    /// Makes its next read or write fail.
    pub(crate) fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    fn check(&self) -> io::Result<()> {
        if self.is_cancelled.load(Ordering::Relaxed) {
            Err(io::Error::other("it is no longer needed"))
        } else {
            Ok(())
        }
    }
}

/// Writes a new file from its beginning. It gives a fast reader time to keep up, but not a slow one: an export should free its view soon.
pub(crate) struct Appender<'a>(
    pub(crate) &'a mut dyn Files,
    pub(crate) u64,
    pub(crate) &'a Progress,
);

impl Write for Appender<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Self(files, file, progress) = self;
        progress.check()?;
        files.pace(progress.bytes() - progress.released());
        files.write(*file, progress.bytes(), bytes).map_err(io::Error::other)?;
        progress.bytes.fetch_add(bytes.len() as u64, Ordering::Release);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads a range of a file once, and removes what it has read.
pub(crate) struct Scanner<'a> {
    pub(crate) files: &'a mut dyn Files,
    pub(crate) file: u64,
    pub(crate) range: Range<u64>,
    pub(crate) progress: &'a Progress,
}

impl Read for Scanner<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.progress.check()?;
        let length = (self.range.end - self.range.start).min(into.len() as u64);
        self.files
            .read(self.file, self.range.start, &mut into[..length as usize])
            .map_err(io::Error::other)?;
        self.files.release(self.file, self.range.start..self.range.start + length);
        self.range.start += length;
        Ok(length as usize)
    }
}
