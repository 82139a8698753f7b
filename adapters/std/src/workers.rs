//! The threads that run a server's jobs. Each job gets a thread at once, so one that hangs stops no other.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// How many threads there are from the start. With these a node goes on if the process can start no more.
const FIRST: usize = 4;

/// What a thread does with a job. It may return the next one.
type Work<Job> = Box<dyn Fn(Job) -> Option<Job> + Send + Sync>;

/// A pool of threads.
pub struct Workers<Job> {
    queue: Mutex<Queue<Job>>,
    changed: Condvar,
    work: Work<Job>,
    most: usize,
    /// After this time without a job, a thread beyond the first ones ends.
    patience: Duration,
}

impl<Job> std::fmt::Debug for Workers<Job> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Workers").finish_non_exhaustive()
    }
}

struct Queue<Job> {
    jobs: VecDeque<Job>,
    threads: usize,
    /// How many threads have no job.
    idle: usize,
    is_closed: bool,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<Job: Send + 'static> Workers<Job> {
    /// A pool of at most so many threads. It has none yet.
    #[must_use]
    pub fn new(most: usize, patience: Duration, work: Work<Job>) -> Arc<Self> {
        let queue = Queue { jobs: VecDeque::new(), threads: 0, idle: 0, is_closed: false };
        Arc::new(Self { queue: Mutex::new(queue), changed: Condvar::new(), work, most, patience })
    }

    /// Starts the threads that stay, unless they run.
    pub fn start(self: &Arc<Self>) -> io::Result<()> {
        let mut queue = lock(&self.queue);
        (queue.threads..FIRST).try_for_each(|_| self.add_thread(&mut queue))
    }

    /// Runs a job. Drops it if the pool has no thread, and can start none.
    pub fn run(self: &Arc<Self>, job: Job) {
        let mut queue = lock(&self.queue);
        if queue.jobs.len() >= queue.idle && queue.threads < self.most {
            // Without another thread, the job waits for one of the others.
            let _ = self.add_thread(&mut queue);
        }
        if queue.threads > 0 {
            queue.jobs.push_back(job);
        }
        drop(queue);
        self.changed.notify_one();
    }

    /// Lets the threads end once their jobs are done.
    pub(crate) fn close(&self) {
        lock(&self.queue).is_closed = true;
        self.changed.notify_all();
    }

    fn add_thread(self: &Arc<Self>, queue: &mut Queue<Job>) -> io::Result<()> {
        let workers = Arc::clone(self);
        thread::Builder::new().name("jobs".to_owned()).spawn(move || workers.serve())?;
        queue.threads += 1;
        queue.idle += 1;
        Ok(())
    }

    fn serve(&self) {
        let mut queue = lock(&self.queue);
        loop {
            let waits = |it: &mut Queue<Job>| it.jobs.is_empty() && !it.is_closed;
            if queue.threads > FIRST {
                let waited = self.changed.wait_timeout_while(queue, self.patience, waits);
                queue = waited.unwrap_or_else(PoisonError::into_inner).0;
            }
            if queue.threads <= FIRST {
                queue =
                    self.changed.wait_while(queue, waits).unwrap_or_else(PoisonError::into_inner);
            }
            queue.idle -= 1;
            let Some(mut job) = queue.jobs.pop_front() else {
                queue.threads -= 1;
                return;
            };
            drop(queue);
            while let Some(next) = (self.work)(job) {
                job = next;
            }
            queue = lock(&self.queue);
            queue.idle += 1;
        }
    }
}
