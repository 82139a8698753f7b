//! What differs between threads and tokio: tasks, timers and sockets.
//!
//! Each loop of this crate is written once, as an `async fn`. On threads each one has a thread of its own, so its sockets and timers just block.

mod threads;
#[cfg(feature = "tokio")]
mod tokio;

pub(crate) use threads::block_on;

use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
pub(crate) type Condition<'a> = &'a mut (dyn FnMut(&mut Context<'_>) -> Poll<()> + Send);

/// Runs the loop of a member or a client, and its TCP connections. The default is [`threads`](Self::threads).
///
/// On either runtime, a member has one thread for its files, and another one while it encodes a large snapshot.
///
/// ```
/// # use quorate_member::Runtime;
/// let runtime = Runtime::threads();
/// ```
#[derive(Clone)]
pub struct Runtime(pub(crate) Arc<dyn Executor>);

impl Runtime {
    /// Threads of the standard library: one for the loop, one for the port, and two for each connection.
    #[must_use]
    pub fn threads() -> Self {
        Self(Arc::new(threads::Threads))
    }

    /// Tasks of this runtime, which needs its IO and time drivers.
    ///
    /// ```
    /// # fn in_a_task() -> quorate_member::Runtime {
    /// quorate_member::Runtime::tokio(tokio::runtime::Handle::current())
    /// # }
    /// ```
    #[cfg(feature = "tokio")]
    #[must_use]
    pub fn tokio(handle: ::tokio::runtime::Handle) -> Self {
        Self(Arc::new(handle))
    }

    pub(crate) fn spawn(
        &self,
        name: &str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<()> {
        self.0.spawn(name, Box::pin(task))
    }

    /// Waits until the condition is ready, for at most this time.
    pub(crate) async fn wait(&self, longest: Duration, condition: Condition<'_>) {
        self.0.wait(longest, condition).await;
    }
}

impl Default for Runtime {
    fn default() -> Self {
        Self::threads()
    }
}

impl fmt::Debug for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runtime").finish_non_exhaustive()
    }
}

pub(crate) trait Executor: Send + Sync {
    fn spawn(&self, name: &str, task: Boxed<'static, ()>) -> io::Result<()>;
    fn wait<'a>(&self, longest: Duration, condition: Condition<'a>) -> Boxed<'a, ()>;
    fn resolve<'a>(&self, address: &'a str) -> Boxed<'a, io::Result<Vec<SocketAddr>>>;
    fn connect(&self, to: SocketAddr) -> Boxed<'static, io::Result<Box<dyn Socket>>>;
    fn listen(&self, port: TcpListener) -> io::Result<Box<dyn Listener>>;
}

pub(crate) trait Listener: Send + Sync {
    fn accept(&self) -> Boxed<'_, io::Result<Accepted>>;
}

pub(crate) struct Accepted {
    pub(crate) socket: Box<dyn Socket>,
    pub(crate) from: SocketAddr,
}

/// A TCP connection without Nagle's delay. A read or a write fails with `TimedOut` after [`SILENCE`](crate::limits::SILENCE).
pub(crate) trait Socket: Send + Sync {
    fn read<'a>(&'a self, into: &'a mut [u8]) -> Boxed<'a, io::Result<usize>>;
    fn write<'a>(&'a self, bytes: &'a [u8]) -> Boxed<'a, io::Result<usize>>;
    /// Ends the reads and writes, also those that wait.
    fn shut(&self);
}
