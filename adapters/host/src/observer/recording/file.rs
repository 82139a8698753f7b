//! Records a node in a file.
//!
//! The file is created once the data folder is locked. While the node serves, a thread of its own writes it.
//! An older recording of the same name is kept as `FILE.old`, so that restarting a node after a crash does
//! not replace the recording of the crash.
//!
//! The bytes are written without a sync. A killed node loses the last moment of its recording, and a power
//! failure loses more. The rest can be replayed up to the last complete record.

use super::{MAGIC, Recorder, Tape};
use crate::disk::transient::repeat;
use crate::logging::tell;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

/// The longest recording, in bytes.
const LIMIT: u64 = 1 << 30;
/// The most bytes that wait to be written. If the disk falls further behind, the recording ends.
const WAITING: usize = 64 << 20;
/// How long a node that stops waits until the rest is written.
const PATIENCE: Duration = Duration::from_secs(5);

/// A recorder that writes to a file, once the data folder is locked. If the file cannot be written, this is
/// logged in one line, and the node runs without a recording.
#[must_use]
pub fn recorder(path: &Path) -> Recorder {
    let tape = FileTape { path: path.to_path_buf(), at: At::Absent };
    Recorder::new(Box::new(tape), LIMIT)
}

struct FileTape {
    path: PathBuf,
    at: At,
}

/// The state of the file.
enum At {
    /// Not created yet.
    Absent,
    /// The node is starting, and may wait for the disk.
    Start(File),
    /// The node serves, and a thread writes the file, so that the node never waits.
    Work(Writing),
    End,
}

/// The thread that writes the file.
struct Writing {
    to: Sender<Vec<u8>>,
    waiting: Arc<AtomicUsize>,
    /// Receives the error if the thread ended early, and is closed once everything is written.
    ended: Receiver<io::Error>,
}

impl Tape for FileTape {
    fn put(&mut self, bytes: &[u8]) -> bool {
        let done = match &mut self.at {
            At::Absent => repeat(|| open(&self.path)).and_then(|mut file| {
                file.write_all(bytes)?;
                self.at = At::Start(file);
                Ok(())
            }),
            At::Start(file) => file.write_all(bytes),
            At::Work(writing) => writing.put(bytes),
            At::End => return false,
        };
        if let Err(error) = &done {
            self.end(&error.to_string());
        }
        done.is_ok()
    }

    fn serve(&mut self) {
        if let At::Start(file) = std::mem::replace(&mut self.at, At::End) {
            match Writing::start(file) {
                Ok(writing) => self.at = At::Work(writing),
                Err(error) => self.end(&error.to_string()),
            }
        }
    }

    fn end(&mut self, why: &str) {
        self.at = At::End;
        tell(format_args!("{}: the recording ends here: {why}", self.path.display()));
    }
}

impl Writing {
    fn start(file: impl io::Write + Send + 'static) -> io::Result<Self> {
        let (to, pieces) = channel::<Vec<u8>>();
        let (failed, ended) = channel();
        let waiting = Arc::new(AtomicUsize::new(0));
        let written = Arc::clone(&waiting);
        let work = move || {
            if let Err(error) = write(file, &pieces, &written) {
                let _ = failed.send(error);
            }
        };
        thread::Builder::new().name("record".to_owned()).spawn(work)?;
        Ok(Self { to, waiting, ended })
    }

    fn put(&self, bytes: &[u8]) -> io::Result<()> {
        let before = self.waiting.fetch_add(bytes.len(), Ordering::Relaxed);
        if before.saturating_add(bytes.len()) > WAITING {
            return Err(io::Error::other("the disk is too slow"));
        }
        self.to.send(bytes.to_vec()).map_err(|_| {
            let why = self.ended.recv_timeout(Duration::ZERO);
            why.unwrap_or_else(|_| io::Error::other("the thread that writes it has ended"))
        })
    }
}

/// Writes what is passed to it, until the channel is closed or the disk fails. [`Writing::put`] returns the
/// error.
fn write(
    mut file: impl io::Write,
    pieces: &Receiver<Vec<u8>>,
    waiting: &AtomicUsize,
) -> io::Result<()> {
    for piece in pieces {
        file.write_all(&piece)?;
        waiting.fetch_sub(piece.len(), Ordering::Relaxed);
    }
    Ok(())
}

/// Waits until the recording is complete, unless the disk is stuck.
impl Drop for FileTape {
    fn drop(&mut self) {
        if let At::Work(Writing { to, ended, .. }) = std::mem::replace(&mut self.at, At::End) {
            drop(to);
            let _ = ended.recv_timeout(PATIENCE);
        }
    }
}

/// Creates the file. An older recording is renamed. Any other file is left alone, which is an error.
fn open(path: &Path) -> io::Result<File> {
    match path.symlink_metadata() {
        Ok(found) if found.is_file() => {
            let mut front = Vec::new();
            File::open(path)?.take(MAGIC.len() as u64).read_to_end(&mut front)?;
            if !front.is_empty() && !front.starts_with(&MAGIC[..7]) {
                return Err(io::Error::other("the file exists and is no recording"));
            }
            let mut aside = path.as_os_str().to_owned();
            aside.push(".old");
            std::fs::rename(path, aside)?;
            return crate::disk::access::create_like(path, Some(found), 0o666);
        }
        Ok(_) => return Err(io::Error::other("the path exists and is not a file")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    File::options().write(true).create_new(true).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk that blocks until it is released, and then fails.
    struct Stuck(Receiver<()>);

    impl io::Write for Stuck {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            let _ = self.0.recv();
            Err(io::Error::other("no room"))
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_disk_that_falls_behind_ends_the_recording_without_blocking_the_node() {
        let (let_go, held) = channel();
        let writing = Writing::start(Stuck(held)).unwrap();
        let piece = vec![0; 1 << 20];
        let taken = (0..200).take_while(|_| writing.put(&piece).is_ok()).count();
        assert_eq!(taken, WAITING >> 20);
        drop(let_go);
    }

    #[test]
    fn a_failed_write_is_reported_with_the_next_bytes() {
        let (let_go, held) = channel();
        let writing = Writing::start(Stuck(held)).unwrap();
        writing.put(b"one").unwrap();
        drop(let_go);
        let told = std::iter::repeat_with(|| {
            thread::sleep(Duration::from_millis(1));
            writing.put(b"more")
        });
        let why = told.take(10_000).find_map(Result::err).expect("it fails");
        assert_eq!(why.to_string(), "no room");
    }
}
