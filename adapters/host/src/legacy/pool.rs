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
mod tests {
    use super::*;
    use crate::signing::queues::FEW;
    use std::sync::mpsc::{Receiver, Sender, channel, sync_channel};

    type Held = (Pool<u8, u32>, Sender<()>, Receiver<(u8, u32)>);

    /// A pool in which each job blocks until it is released, and then reports itself.
    fn held(threads: usize, depth: usize) -> Held {
        let ((go, going), (done, results)) = (channel(), channel());
        let (going, done) = (Mutex::new(going), Mutex::new(done));
        let work = move |jobs: Vec<(u8, u32)>| {
            for job in jobs {
                going.lock().unwrap().recv().unwrap();
                done.lock().unwrap().send(job).unwrap();
            }
            Vec::new()
        };
        let pool = Pool::new(threads, depth, |_| true, work);
        (pool.unwrap(), go, results)
    }

    #[test]
    fn the_jobs_of_one_sender_are_done_in_order_on_several_threads() {
        let (done, results) = channel();
        let done = Mutex::new(done);
        let work = move |jobs: Vec<(u8, u32)>| {
            for (sender, job) in &jobs {
                // Some jobs take longer. A second thread would overtake them if it were allowed to.
                (0..job % 7 * 50).for_each(|_| thread::yield_now());
                done.lock().unwrap().send((*sender, *job)).unwrap();
            }
            // From some jobs on, their sender is served alone.
            jobs.into_iter().filter(|it| it.1 == 100 && it.0 < 2).map(|it| it.0).collect()
        };
        let pool = Pool::new(4, 1_000, |job| job % 10 > 0, work).unwrap();
        let senders = 5;
        for job in 0..200 {
            (0..senders).for_each(|sender| pool.offer(sender, job).unwrap());
        }
        let mut next = [0; 5];
        for (sender, job) in results.iter().take(200 * usize::from(senders)) {
            assert_eq!(job, next[usize::from(sender)], "of sender {sender}");
            next[usize::from(sender)] += 1;
        }
        assert_eq!(next, [200; 5]);
    }

    #[test]
    fn a_caller_does_only_few_small_jobs_of_senders_that_spoil_nothing() {
        const LARGE: u32 = 1;
        const FORGED: u32 = 2;
        // For each call, whether the caller has done its jobs. A new pool's thread takes whatever it finds, so it is kept busy.
        let by_caller = |calls: &[&[(u8, u32)]]| -> Vec<bool> {
            let (caller, (done, results)) = (thread::current().id(), channel());
            let gate = Arc::new(Mutex::new(()));
            let passed = Arc::clone(&gate);
            let work = move |jobs: Vec<(u8, u32)>| {
                let is_caller = thread::current().id() == caller;
                done.send(is_caller).unwrap();
                drop((!is_caller).then(|| passed.lock().unwrap()));
                jobs.into_iter().filter(|it| it.1 == FORGED).map(|it| it.0).collect()
            };
            let pool = Pool::new(1, 9, |job| *job != LARGE, work).unwrap();
            let _closed = gate.lock().unwrap();
            pool.offer(9, 0).unwrap();
            assert_eq!(results.recv(), Ok(false));
            let call = |jobs: &&[(u8, u32)]| {
                pool.offer_or_do(jobs.to_vec());
                results.try_recv().is_ok()
            };
            calls.iter().map(call).collect()
        };
        assert_eq!(by_caller(&[&[(1, 0), (2, 0), (1, 0)], &[(1, 0)]]), [true, true]);
        assert_eq!(by_caller(&[&[(1, 0); FEW + 1], &[(2, 0)]]), [false, false], "too many wait");
        assert_eq!(by_caller(&[&[(1, 0), (2, LARGE)]]), [false]);
        assert_eq!(by_caller(&[&[(1, FORGED)], &[(2, 0)], &[(1, 0)]]), [true, true, false]);
        assert_eq!(by_caller(&[&[(9, 0)]]), [false], "its earlier job is not done yet");
    }

    #[test]
    fn a_sender_that_floods_fills_its_own_queue_and_others_wait_one_turn() {
        let (pool, go, results) = held(1, 4);
        let mut refused = 0;
        (0..100).for_each(|job| refused += u32::from(pool.offer(1, job).is_err()));
        // Four jobs wait, and up to four are being done.
        assert!((92..=96).contains(&refused), "{refused}");
        assert_eq!(pool.offer(2, 7), Ok(()));
        (0..5).for_each(|_| go.send(()).unwrap());
        let first: Vec<_> = results.iter().take(5).collect();
        assert!(first.contains(&(2, 7)), "{first:?}");
        drop(go);
    }

    #[test]
    fn a_queue_that_became_empty_is_served_again() {
        let (pool, go, results) = held(2, 1);
        for job in 0..50 {
            while pool.offer(1, job).is_err() {
                thread::yield_now();
            }
            go.send(()).unwrap();
            assert_eq!(results.recv(), Ok((1, job)));
        }
        assert!(!pool.queues.lock().jobs.has_line());
    }

    #[test]
    fn dropping_the_pool_waits_for_its_threads_and_drops_the_jobs_that_wait() {
        let (done, results) = sync_channel(0);
        let done = Mutex::new(done);
        let work = move |jobs: Vec<(u8, u32)>| {
            for (_, job) in jobs {
                // The receiver may be gone.
                let _ = done.lock().unwrap().send(job);
            }
            Vec::new()
        };
        let pool = Pool::new(2, 10, |_| true, work).unwrap();
        (0..10).for_each(|job| pool.offer(1, job).unwrap());
        assert_eq!(results.recv(), Ok(0));
        drop(results);
        drop(pool);
    }
}
