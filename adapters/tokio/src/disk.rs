//! The threads that write to disks. No task may block on a sync, which can take long.

use quorate_host::client::links::Put;
use quorate_host::writing::Take;
use std::io;
use std::thread;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

/// How many tasks fit into the queue of a disk.
const TASKS: usize = 8_192;

/// A thread that writes to a disk. `T` is a task, `D` a report that a task is done.
pub(crate) struct Disk<T, D> {
    tasks: mpsc::Sender<T>,
    /// Completed tasks. They have their own channel, from which the node always reads. Otherwise the node and
    /// its disk could wait for each other when both queues are full.
    pub(crate) done: mpsc::Receiver<D>,
    writing: thread::JoinHandle<()>,
}

/// Takes the tasks of a thread that writes, and sends its reports.
pub(crate) struct Ends<T, D> {
    waiting: mpsc::Receiver<T>,
    finished: mpsc::Sender<D>,
}

impl<T, D> Ends<T, D> {
    /// The functions with which the thread takes a task and reports what is done.
    pub(crate) fn split(self) -> (impl FnMut(Take) -> Option<T>, impl FnMut(D)) {
        let Self { mut waiting, finished } = self;
        let take = move |how| match how {
            Take::Wait => waiting.blocking_recv(),
            Take::Look => waiting.try_recv().ok(),
        };
        (take, move |done| drop(finished.blocking_send(done)))
    }
}

impl<T: Send + 'static, D: Send + 'static> Disk<T, D> {
    /// Starts a thread that runs `write`. As many reports as `reports` may wait.
    pub(crate) fn start(
        name: &str,
        reports: usize,
        write: impl FnOnce(Ends<T, D>) + Send + 'static,
    ) -> io::Result<Self> {
        let (tasks, waiting) = mpsc::channel(TASKS);
        let (finished, done) = mpsc::channel(reports);
        let ends = Ends { waiting, finished };
        // A trait object, so that the code that starts a thread is compiled once.
        let write: Box<dyn FnOnce() + Send> = Box::new(move || write(ends));
        let writing = thread::Builder::new().name(name.to_owned()).spawn(write)?;
        Ok(Self { tasks, done, writing })
    }

    /// A function that gives the thread a task, and returns false if the queue is full.
    pub(crate) fn tasks(&self) -> Put<T> {
        put(self.tasks.clone())
    }

    /// How many more tasks fit into the queue.
    pub(crate) fn room(&self) -> usize {
        self.tasks.capacity()
    }

    /// How many tasks wait.
    pub(crate) fn waiting(&self) -> usize {
        TASKS.saturating_sub(self.room())
    }

    /// Waits until all tasks are done and the thread has ended.
    pub(crate) async fn end(self) {
        let Self { tasks, done, writing } = self;
        drop((tasks, done));
        join(writing).await;
    }
}

async fn join(thread: thread::JoinHandle<()>) {
    let _ = spawn_blocking(|| thread.join()).await;
}

/// A function that puts values into a channel without waiting, and returns false if the channel is full.
pub(crate) fn put<T: Send + 'static>(to: mpsc::Sender<T>) -> Put<T> {
    Box::new(move |value| to.try_send(value).is_ok())
}
