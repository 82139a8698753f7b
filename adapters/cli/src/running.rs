//! Runs a node of any kind on threads or on tokio, until it stops by itself or the process gets a signal.

use crate::arguments::Runtime;
use crate::signals::stop_signal;
use crate::threads::task;
use quorate_host::group::Stopped;
use quorate_host::group::council::Monitor;
use quorate_host::server::Builder;
use quorate_host::service::Service;
use quorate_host::start::StartError;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::{runtime, select};

/// Why a node has ended without an error.
#[derive(Clone, Copy)]
pub(crate) enum End {
    /// The process got a signal.
    Signal,
    /// The node has left its group.
    Left,
}

/// Runs a node. `started` is called once it listens, and what that returns lives until the node has ended.
pub(crate) fn run<S: Service, T>(
    builder: Builder<S>,
    on: Runtime,
    started: impl FnOnce(SocketAddr, Monitor) -> T,
) -> Result<Result<End, Stopped>, StartError> {
    let signal = stop_signal().map_err(StartError::Threads)?;
    let mut tokio = runtime::Builder::new_multi_thread();
    if on == Runtime::Tokio {
        let tokio = tokio.enable_all().build().map_err(StartError::Threads)?;
        let node = tokio.block_on(quorate_tokio::Node::run(builder))?;
        let _beside = started(node.address(), node.monitor());
        let ended = tokio.block_on(async {
            select! {
                () = signal => {}
                ended = node.ended() => return ended.map(|()| End::Left),
            }
            node.shutdown().await.map(|()| End::Signal)
        });
        // A probe of a disk that hangs, or a name that is not resolved, must not keep the process.
        tokio.shutdown_background();
        return Ok(ended);
    }
    // This runtime only waits for a signal.
    let signals = tokio.worker_threads(1).build().map_err(StartError::Threads)?;
    let node = quorate_std::Node::run(builder)?;
    let (stop, got_signal) = (node.stopper(), Arc::new(AtomicBool::new(false)));
    let signalled = Arc::clone(&got_signal);
    signals.spawn(task(async move {
        signal.await;
        signalled.store(true, Ordering::SeqCst);
        stop.stop();
    }));
    let _beside = started(node.address(), node.monitor());
    Ok(node
        .wait()
        .map(|()| if got_signal.load(Ordering::SeqCst) { End::Signal } else { End::Left }))
}
