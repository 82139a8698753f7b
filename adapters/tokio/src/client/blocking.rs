//! Threads for work that blocks. They are not those of the service's runtime, whose blocking tasks may occupy all of them.

use quorate_host::client::session::Failure;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::OnceLock;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;

/// For the jobs of nodes, and for the calls of clients. Each pool starts up to 512 threads, and ends those that are idle.
pub(crate) static JOBS: Pool = Pool(OnceLock::new());
static CALLS: Pool = Pool(OnceLock::new());

/// A runtime that runs no task, and has no sockets and timers.
pub(crate) struct Pool(OnceLock<Option<Runtime>>);

impl Pool {
    /// As `spawn_blocking`. For `work` the caller's runtime is the current one, because a database may use it.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let own = self
            .0
            .get_or_init(|| Builder::new_current_thread().thread_name("quorate").build().ok());
        let current = Handle::current();
        own.as_ref().map_or(&current, Runtime::handle).clone().spawn_blocking(move || {
            let _inside = current.enter();
            work()
        })
    }
}

/// Runs a call of the blocking client. It goes on if the future is dropped.
pub async fn call<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let failed = |why| Err(Failure::Refused(format!("the call has not ended: {why}; see the log")));
    CALLS.spawn(work).await.unwrap_or_else(failed)
}

/// Looks up a host name.
pub(crate) async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(number) = address.parse() {
        return Ok(vec![number]);
    }
    let name = address.to_owned();
    CALLS.spawn(move || name.to_socket_addrs().map(Iterator::collect)).await?
}
