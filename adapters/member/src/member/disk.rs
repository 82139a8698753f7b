//! Performs a member's writes and fsyncs on a thread of their own, so that a slow disk stops neither heartbeats nor reads.

use crate::pending::Reply;
use crate::{Error, Pending, Storage};
use quorate::member::Receipt;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, JoinHandle};

enum Write {
    Append { file: usize, bytes: Vec<u8> },
    Erase { file: usize },
}

/// The writes up to a sync. A member asks for one sync at a time, so at most one of these waits.
struct Job {
    writes: Vec<Write>,
    receipt: Receipt,
}

pub(super) struct Disk {
    writes: Vec<Write>,
    jobs: Option<Sender<Job>>,
    /// Ends when the thread has dropped the storage.
    released: Option<Pending<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Disk {
    /// `report` gets the result of each sync. An error is the last one.
    pub(super) fn start(
        mut storage: Box<dyn Storage>,
        report: impl Fn(io::Result<Receipt>) + Send + 'static,
    ) -> Result<Self, Error> {
        let (jobs, taken) = channel::<Job>();
        let reply = Reply::new();
        let released = reply.pending();
        let work = move || {
            for job in taken {
                let done = catch_unwind(AssertUnwindSafe(|| perform(&mut *storage, &job.writes)));
                let done = done.unwrap_or_else(|_| Err(io::Error::other("it has panicked")));
                let has_failed = done.is_err();
                report(done.map(|()| job.receipt));
                if has_failed {
                    break;
                }
            }
            drop(storage);
            reply.send(Ok(()));
        };
        let thread = thread::Builder::new()
            .name("quorate-disk".to_owned())
            .spawn(work)
            .map_err(Error::thread)?;
        Ok(Self {
            writes: Vec::new(),
            jobs: Some(jobs),
            released: Some(released),
            thread: Some(thread),
        })
    }

    pub(super) fn append(&mut self, file: usize, more: &[u8]) {
        match self.writes.last_mut() {
            Some(Write::Append { file: last, bytes }) if *last == file => {
                bytes.extend_from_slice(more)
            }
            _ => self.writes.push(Write::Append { file, bytes: more.to_vec() }),
        }
    }

    pub(super) fn erase(&mut self, file: usize) {
        self.writes.push(Write::Erase { file });
    }

    pub(super) fn sync(&mut self, receipt: Receipt) {
        let writes = std::mem::take(&mut self.writes);
        // A thread that has ended has reported why.
        let _ = self.jobs.as_ref().map(|it| it.send(Job { writes, receipt }));
    }

    /// Waits for the sync that is under way. The member has promised nothing that needs later writes.
    pub(super) async fn stop(&mut self) {
        self.jobs = None;
        if let Some(released) = self.released.take() {
            let _ = released.await;
        }
    }
}

/// A loop that is dropped with its runtime cannot wait as a task, and its end must free the storage too.
impl Drop for Disk {
    fn drop(&mut self) {
        self.jobs = None;
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn perform(storage: &mut dyn Storage, writes: &[Write]) -> io::Result<()> {
    for write in writes {
        match write {
            Write::Append { file, bytes } => storage.append(*file, bytes)?,
            Write::Erase { file } => storage.erase(*file)?,
        }
    }
    storage.sync()
}
