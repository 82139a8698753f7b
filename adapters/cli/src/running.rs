//! Runs a node of any kind on threads or on tokio, until it stops by itself or the process gets a signal.

use crate::arguments::Runtime;
use crate::signals::stop_signal;
use crate::threads::{self, task};
use quorate_host::group::Stopped;
use quorate_host::group::council::Monitor;
use quorate_host::server::Builder;
use quorate_host::service::Service;
use quorate_host::start::StartError;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::{runtime, select, time};

/// Why a node has ended without an error.
#[derive(Clone, Copy)]
pub(crate) enum End {
    /// The process got a signal.
    Signal,
    /// The node has left its group.
    Left,
    /// Its time is over.
    Late,
}

/// Runs a node, at most for `limit`. `started` is called once it listens, and what that returns lives until the node has ended.
pub(crate) fn run<S: Service, T>(
    builder: Builder<S>,
    (on, limit): (Runtime, Option<Duration>),
    started: impl FnOnce(SocketAddr, Monitor) -> T,
) -> Result<Result<End, Stopped>, StartError> {
    let signal = stop_signal().map_err(StartError::Threads)?;
    let stopped = async move {
        let Some(limit) = limit else {
            signal.await;
            return End::Signal;
        };
        time::timeout(limit, signal).await.map_or(End::Late, |()| End::Signal)
    };
    let mut tokio = runtime::Builder::new_multi_thread();
    if on == Runtime::Tokio {
        let tokio = threads::runtime(tokio.enable_all()).map_err(StartError::Threads)?;
        let node = tokio.block_on(quorate_tokio::Node::run(builder))?;
        let _beside = started(node.address(), node.monitor());
        let ended = tokio.block_on(async {
            let end = select! {
                end = stopped => end,
                ended = node.ended() => return ended.map(|()| End::Left),
            };
            node.shutdown().await.map(|()| end)
        });
        // A probe of a disk that hangs, or a name that is not resolved, must not keep the process.
        tokio.shutdown_background();
        return Ok(ended);
    }
    // This runtime only waits for a signal, and for the limit.
    let signals =
        threads::runtime(tokio.worker_threads(1).enable_time()).map_err(StartError::Threads)?;
    let node = quorate_std::Node::run(builder)?;
    let (stop, end) = (node.stopper(), Arc::new(OnceLock::new()));
    let cause = Arc::clone(&end);
    signals.spawn(task(async move {
        let _ = cause.set(stopped.await);
        stop.stop();
    }));
    let _beside = started(node.address(), node.monitor());
    Ok(node.wait().map(|()| end.get().copied().unwrap_or(End::Left)))
}
