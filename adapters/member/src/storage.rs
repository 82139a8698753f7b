//! Where a member keeps its two files.

use crate::error::context;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};

/// The two files of a member. [`Files`] keeps them in a folder.
///
/// A thread beside the loop calls all methods but [`read`](Self::read), so they may block. After the first error the member stops, and
/// calls none again: a later fsync can succeed although the bytes are lost. No two members may use the same storage at a time.
///
/// ```
/// /// For tests: a restart of the process loses it.
/// #[derive(Default)]
/// struct InMemory([Vec<u8>; 2]);
///
/// impl quorate_member::Storage for InMemory {
///     fn read(&mut self, file: usize) -> std::io::Result<Vec<u8>> {
///         Ok(self.0[file].clone())
///     }
///     fn append(&mut self, file: usize, bytes: &[u8]) -> std::io::Result<()> {
///         Ok(self.0[file].extend_from_slice(bytes))
///     }
///     fn erase(&mut self, file: usize) -> std::io::Result<()> {
///         Ok(self.0[file].clear())
///     }
///     fn sync(&mut self) -> std::io::Result<()> {
///         Ok(())
///     }
/// }
/// ```
#[allow(clippy::missing_errors_doc, reason = "the page of the trait has that")]
pub trait Storage: Send + 'static {
    /// All bytes of file 0 or 1. A start calls this first.
    fn read(&mut self, file: usize) -> io::Result<Vec<u8>>;

    /// Adds bytes at the end of a file.
    fn append(&mut self, file: usize, bytes: &[u8]) -> io::Result<()>;

    /// Makes a file empty.
    fn erase(&mut self, file: usize) -> io::Result<()>;

    /// Makes both files durable, also what an earlier process has written.
    fn sync(&mut self) -> io::Result<()>;
}

/// The files `member.0` and `member.1` in a folder, under a lock of the operating system.
///
/// Never put a copy of these files back: the member would forget what it has promised. Use a [backup](crate::Handle::backup).
///
/// ```no_run
/// let storage = quorate_member::Files::open("/var/lib/shop")?;
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Debug)]
pub struct Files([OneFile; 2]);

#[derive(Debug)]
struct OneFile {
    file: File,
    path: PathBuf,
    is_durable: bool,
}

impl Files {
    /// Opens the files, and makes them and their folder if they are missing.
    ///
    /// # Errors
    /// If that fails, or another member has them open. The error names the path.
    pub fn open(folder: impl AsRef<Path>) -> io::Result<Self> {
        let folder = folder.as_ref();
        let in_folder = |error| context(folder.display(), &error);
        let absolute = std::path::absolute(folder).map_err(in_folder)?;
        let missing = absolute.ancestors().take_while(|it| !it.exists()).count();
        fs::create_dir_all(&absolute).map_err(in_folder)?;
        let first = OneFile::open(absolute.join("member.0"))?;
        let second = OneFile::open(absolute.join("member.1"))?;
        // A new name is durable only with the folder that has it. Other systems cannot open a folder.
        for it in absolute.ancestors().take(missing + 1).filter(|_| cfg!(unix)) {
            File::open(it).and_then(|it| it.sync_all()).map_err(in_folder)?;
        }
        Ok(Self([first, second]))
    }

    fn with<T>(
        &mut self,
        file: usize,
        work: impl FnOnce(&mut OneFile) -> io::Result<T>,
    ) -> io::Result<T> {
        let it = self.0.get_mut(file).ok_or(io::ErrorKind::InvalidInput)?;
        work(it).map_err(|error| context(it.path.display(), &error))
    }
}

impl OneFile {
    fn open(path: PathBuf) -> io::Result<Self> {
        let mut options = File::options();
        options.read(true).write(true).create(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let open = || {
            let mut file = options.open(&path)?;
            file.try_lock().map_err(|error| match error {
                TryLockError::WouldBlock => io::Error::new(
                    io::ErrorKind::ResourceBusy,
                    "another member uses this file; stop that one, or give each member its own folder",
                ),
                TryLockError::Error(error) => error,
            })?;
            file.seek(io::SeekFrom::End(0))?;
            Ok(file)
        };
        let file = open().map_err(|error| context(path.display(), &error))?;
        Ok(Self { file, path, is_durable: false })
    }

    fn sync(&mut self) -> io::Result<()> {
        if !self.is_durable {
            self.file.sync_data()?;
            self.is_durable = true;
        }
        // The fsync of a deleted file succeeds, and the next start would not find its bytes.
        #[cfg(unix)]
        if std::os::unix::fs::MetadataExt::nlink(&self.file.metadata()?) == 0 {
            let why = "the file was deleted, so replace this node by one with a new id";
            return Err(io::Error::new(io::ErrorKind::NotFound, why));
        }
        Ok(())
    }
}

impl Storage for Files {
    fn read(&mut self, file: usize) -> io::Result<Vec<u8>> {
        self.with(file, |it| {
            let mut bytes = Vec::new();
            it.file.rewind()?;
            it.file.read_to_end(&mut bytes)?;
            Ok(bytes)
        })
    }

    fn append(&mut self, file: usize, bytes: &[u8]) -> io::Result<()> {
        self.with(file, |it| {
            it.is_durable = false;
            it.file.write_all(bytes)
        })
    }

    fn erase(&mut self, file: usize) -> io::Result<()> {
        self.with(file, |it| {
            it.is_durable = false;
            it.file.set_len(0)?;
            it.file.rewind()
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        self.with(0, OneFile::sync)?;
        self.with(1, OneFile::sync)
    }
}
