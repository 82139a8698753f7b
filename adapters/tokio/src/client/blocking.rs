//! Threads for work that blocks. They are not those of the service's runtime, whose blocking tasks may occupy all of them.

use quorate_host::client::session::Failure;
use quorate_std::__private::Workers;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// For the jobs of nodes, and for the calls of clients.
pub(crate) static JOBS: Pool = Pool(OnceLock::new());
pub(crate) static CALLS: Pool = Pool(OnceLock::new());
/// The most threads of each pool.
const THREADS: usize = 512;
/// For how long a pool keeps a thread that it does not need.
const IDLE: Duration = Duration::from_secs(10);

type Work = Box<dyn FnOnce() + Send>;

/// Unlike tokio's pool, it keeps some threads, and does not panic if it can start none.
pub(crate) struct Pool(OnceLock<Arc<Workers<Work>>>);

/// Starts the threads with which a node goes on if the process can start no more.
pub(crate) fn reserve_threads() -> io::Result<()> {
    JOBS.workers().start().and_then(|()| reserve_calls())
}

/// The same for [`call`] alone.
pub fn reserve_calls() -> io::Result<()> {
    CALLS.workers().start()
}

impl Pool {
    fn workers(&self) -> &Arc<Workers<Work>> {
        let run = |work: Work| {
            let _ = catch_unwind(AssertUnwindSafe(work));
            None
        };
        self.0.get_or_init(|| Workers::new(THREADS, IDLE, Box::new(run)))
    }

    /// Starts `work`. For it the caller's runtime is the current one, because a database may use that.
    pub(crate) fn run(&self, work: impl FnOnce() + Send + 'static) {
        let current = Handle::current();
        self.workers().run(Box::new(move || {
            let _inside = current.enter();
            work();
        }));
    }

    /// The same, and waits for the result.
    pub(crate) async fn spawn<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let (done, result) = oneshot::channel();
        self.run(move || drop(done.send(work())));
        result
            .await
            .map_err(|_| io::Error::other("a thread has panicked, or the process may start none"))
    }
}

/// Runs a call of the blocking client. It goes on if the future is dropped.
pub async fn call<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let failed = |why| Err(Failure::Refused(format!("the call has not ended: {why}; see the log")));
    CALLS.spawn(work).await.unwrap_or_else(failed)
}
