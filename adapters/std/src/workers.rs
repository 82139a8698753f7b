//! The threads that run a server's jobs. Each job gets a thread at once, so one that hangs stops no other.

use quorate_host::server::Job;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

/// How many threads there are from the start. With these a node goes on if the process can start no more.
const FIRST: usize = 4;

/// What a thread does with a job. It may return the next one.
pub(crate) type Work = Box<dyn Fn(Job) -> Option<Job> + Send + Sync>;

pub(crate) struct Workers {
    queue: Mutex<Queue>,
    changed: Condvar,
    work: Work,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// How many threads have no job.
    idle: usize,
    is_closed: bool,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Workers {
    pub(crate) fn new(work: Work) -> Arc<Self> {
        Arc::new(Self { queue: Mutex::default(), changed: Condvar::new(), work })
    }

    pub(crate) fn start(self: &Arc<Self>) -> io::Result<()> {
        (0..FIRST).try_for_each(|_| self.add_thread(&mut lock(&self.queue)))
    }

    pub(crate) fn run(self: &Arc<Self>, job: Job) {
        let mut queue = lock(&self.queue);
        queue.jobs.push_back(job);
        if queue.jobs.len() > queue.idle {
            // Without another thread, the job waits for one of the others.
            let _ = self.add_thread(&mut queue);
        }
        drop(queue);
        self.changed.notify_one();
    }

    /// Lets the threads end once their jobs are done.
    pub(crate) fn close(&self) {
        lock(&self.queue).is_closed = true;
        self.changed.notify_all();
    }

    fn add_thread(self: &Arc<Self>, queue: &mut Queue) -> io::Result<()> {
        let workers = Arc::clone(self);
        thread::Builder::new().name("jobs".to_owned()).spawn(move || workers.serve())?;
        queue.idle += 1;
        Ok(())
    }

    fn serve(&self) {
        let mut queue = lock(&self.queue);
        loop {
            let waited = self.changed.wait_while(queue, |it| it.jobs.is_empty() && !it.is_closed);
            queue = waited.unwrap_or_else(PoisonError::into_inner);
            let Some(mut job) = queue.jobs.pop_front() else { return };
            queue.idle -= 1;
            drop(queue);
            while let Some(next) = (self.work)(job) {
                job = next;
            }
            queue = lock(&self.queue);
            queue.idle += 1;
        }
    }
}
