//! A thread pool that checks signatures in batches, for a member that runs without a server.

use crate::signing::queues;
use std::fmt;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

/// A pool of threads with a queue for each sender.
pub struct Pool<K, T> {
    queues: Arc<Queues<K, T>>,
    threads: Vec<JoinHandle<()>>,
    depth: usize,
}

struct Queues<K, T> {
    threads: usize,
    state: Mutex<State<K, T>>,
    changed: Condvar,
    is_small: Box<dyn Fn(&T) -> bool + Send + Sync>,
    work: Work<K, T>,
}

/// Does the jobs of a batch, and returns the senders that have spoiled it.
type Work<K, T> = Box<dyn Fn(Vec<(K, T)>) -> Vec<K> + Send + Sync>;

struct State<K, T> {
    jobs: queues::Queues<K, T>,
    is_closed: bool,
}

impl<K, T> fmt::Debug for Pool<K, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Pool({} threads)", self.threads.len())
    }
}

impl<K: Ord + Clone + Send + 'static, T: Send + 'static> Pool<K, T> {
    /// Starts a pool.
    ///
    /// - `depth` is the most jobs that wait for each sender.
    /// - `is_small` says whether a job may be followed by others in the same batch.
    /// - `work` does the jobs of a batch, and returns the senders that have spoiled it. It may block, for
    ///   example while the queue for its results is full. Then the senders' queues fill up and
    ///   [`offer`](Self::offer) refuses jobs (backpressure). It must not wait for a thread that calls
    ///   [`offer_or_do`](Self::offer_or_do).
    ///
    /// # Errors
    /// The operating system could not start a thread.
    pub fn new(
        threads: usize,
        depth: usize,
        is_small: impl Fn(&T) -> bool + Send + Sync + 'static,
        work: impl Fn(Vec<(K, T)>) -> Vec<K> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let threads = threads.max(1);
        let (state, changed) = (
            Mutex::new(State { jobs: queues::Queues::default(), is_closed: false }),
            Condvar::new(),
        );
        let (is_small, work) = (Box::new(is_small), Box::new(work));
        let queues = Arc::new(Queues { threads, state, changed, is_small, work });
        let mut pool = Self { queues, threads: Vec::new(), depth };
        for _ in 0..threads {
            let queues = Arc::clone(&pool.queues);
            let thread = thread::Builder::new().name("checks".to_owned());
            pool.threads.push(thread.spawn(move || queues.run())?);
        }
        Ok(pool)
    }

    /// Adds a job to a sender's queue.
    ///
    /// # Errors
    /// The job, if the queue is full.
    pub fn offer(&self, sender: K, job: T) -> Result<(), T> {
        self.add(&mut self.queues.lock(), sender, job)?;
        self.queues.changed.notify_one();
        Ok(())
    }

    /// Adds jobs before a thread takes any, so that they are done in batches. Drops a job whose queue is full.
    pub fn offer_all(&self, jobs: impl IntoIterator<Item = (K, T)>) {
        let mut state = self.queues.lock();
        jobs.into_iter().for_each(|(sender, job)| drop(self.add(&mut state, sender, job)));
        drop(state);
        self.queues.changed.notify_one();
    }

    /// As [`offer_all`](Self::offer_all), but the calling thread does the jobs itself if all that wait are few and small, and none
    /// is of a sender that has spoiled a batch. Waking a thread would cost about as much as these jobs.
    pub fn offer_or_do(&self, jobs: impl IntoIterator<Item = (K, T)>) {
        let mut state = self.queues.lock();
        jobs.into_iter().for_each(|(sender, job)| drop(self.add(&mut state, sender, job)));
        if state.jobs.are_few(&self.queues.is_small) {
            let senders = state.jobs.next(1);
            drop(self.queues.serve(state, senders));
        } else {
            drop(state);
            self.queues.changed.notify_one();
        }
    }

    fn add(&self, state: &mut State<K, T>, sender: K, job: T) -> Result<(), T> {
        state.jobs.add(sender, job, self.depth)
    }
}

impl<K: Ord + Clone, T> Queues<K, T> {
    fn lock(&self) -> MutexGuard<'_, State<K, T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The work of one of the pool's threads.
    fn run(&self) {
        let mut state = self.lock();
        while !state.is_closed {
            // Small jobs cost least in one batch. Beside a large one the threads share the line, so that it delays few senders.
            let threads = if state.jobs.are_small(&self.is_small) { 1 } else { self.threads };
            let senders = state.jobs.next(threads);
            state = if senders.is_empty() {
                self.changed.wait(state).unwrap_or_else(PoisonError::into_inner)
            } else {
                self.serve(state, senders)
            };
        }
    }

    /// Does one batch of jobs of these senders, which were taken out of the line.
    fn serve<'a>(
        &'a self,
        mut state: MutexGuard<'a, State<K, T>>,
        mut senders: Vec<K>,
    ) -> MutexGuard<'a, State<K, T>> {
        let jobs = state.jobs.jobs_of(&mut senders, &self.is_small);
        if state.jobs.has_line() {
            self.changed.notify_one();
        }
        drop(state);
        let spoilers = (self.work)(jobs);
        let mut state = self.lock();
        state.jobs.finish(senders, spoilers);
        if state.jobs.has_line() {
            self.changed.notify_all();
        }
        state
    }
}

impl<K, T> Drop for Pool<K, T> {
    /// Waits for the batches that are being done. Drops the jobs that wait.
    fn drop(&mut self) {
        self.queues.state.lock().unwrap_or_else(PoisonError::into_inner).is_closed = true;
        self.queues.changed.notify_all();
        for thread in self.threads.drain(..) {
            // A thread that panicked has nothing left to do.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests;
