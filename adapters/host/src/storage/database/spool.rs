//! The files that a node sends to other members, or receives from one. They are not synced, and each start removes them.

use crate::disk::{self, Disk};
use crate::storage::platform::Platform;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The subfolder of the data folder.
pub(crate) const FOLDER: &str = "transfers";

/// The folder, without the type of its disk. A file is known by a number.
pub(crate) trait Files: Send {
    /// Writing at offset zero makes a new file.
    fn write(&mut self, file: u64, offset: u64, bytes: &[u8]) -> Result<(), disk::Error>;
    fn read(&mut self, file: u64, offset: u64, into: &mut [u8]) -> Result<(), disk::Error>;
    /// A file that stays is removed at the next start.
    fn remove(&mut self, file: u64);
}

struct Folder<D: Disk> {
    disk: D,
    open: Option<(u64, D::File)>,
}

fn name(file: u64) -> String {
    format!("{file:016x}")
}

impl<D: Disk> Folder<D> {
    fn with<T>(
        &mut self,
        (file, is_new): (u64, bool),
        work: impl FnOnce(&D, &D::File) -> Result<T, disk::Error>,
    ) -> Result<T, disk::Error> {
        let it = match self.open.take() {
            _ if is_new => self.disk.create(&name(file), 0)?,
            Some((number, it)) if number == file => it,
            _ => self.disk.open(&name(file))?,
        };
        work(&self.disk, &self.open.insert((file, it)).1)
    }
}

impl<D: Disk<File: Send> + Send> Files for Folder<D> {
    fn write(&mut self, file: u64, offset: u64, bytes: &[u8]) -> Result<(), disk::Error> {
        self.with((file, offset == 0), |disk, it| disk.write_at(it, offset, bytes))
    }

    fn read(&mut self, file: u64, offset: u64, into: &mut [u8]) -> Result<(), disk::Error> {
        self.with((file, false), |disk, it| disk.read_at(it, offset, into))
    }

    fn remove(&mut self, file: u64) {
        self.open.take_if(|it| it.0 == file);
        let _ = self.disk.remove(&name(file));
    }
}

/// Opens the folder, for one job at a time.
pub(crate) type Spool = Arc<dyn Fn() -> Result<Box<dyn Files>, disk::Error> + Send + Sync>;

/// Empties the folder at this path.
pub(crate) fn open(platform: &impl Platform, path: PathBuf) -> Result<Spool, disk::Error> {
    let (disk, platform) = (platform.open(&path)?, platform.clone());
    disk.list()?.iter().try_for_each(|it| disk.remove(it))?;
    Ok(Arc::new(move || Ok(Box::new(Folder { disk: platform.open(&path)?, open: None }))))
}

/// What a long job shares with the event loop.
#[derive(Default)]
pub(crate) struct Progress {
    bytes: AtomicU64,
    is_cancelled: AtomicBool,
}

impl Progress {
    /// How many bytes of its file are written.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Acquire)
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

/// Writes a new file from its beginning.
pub(crate) struct Appender<'a>(
    pub(crate) &'a mut dyn Files,
    pub(crate) u64,
    pub(crate) &'a Progress,
);

impl Write for Appender<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Self(files, file, progress) = self;
        progress.check()?;
        files.write(*file, progress.bytes(), bytes).map_err(io::Error::other)?;
        progress.bytes.fetch_add(bytes.len() as u64, Ordering::Release);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads a range of a file.
pub(crate) struct Scanner<'a> {
    pub(crate) files: &'a mut dyn Files,
    pub(crate) file: u64,
    pub(crate) range: std::ops::Range<u64>,
    pub(crate) progress: &'a Progress,
}

impl Read for Scanner<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.progress.check()?;
        let length = (self.range.end - self.range.start).min(into.len() as u64);
        self.files
            .read(self.file, self.range.start, &mut into[..length as usize])
            .map_err(io::Error::other)?;
        self.range.start += length;
        Ok(length as usize)
    }
}
