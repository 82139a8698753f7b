//! The signals that end a node.

use std::io;
use std::sync::{Mutex, PoisonError};
use std::thread;
use tokio::select;
use tokio::sync::watch;

/// The future is ready once the process has got SIGTERM or SIGINT and has answered its HTTP requests. That may have been before this
/// call, while a node ended that starts anew in the same process.
#[cfg(unix)]
pub(crate) fn stop_signal() -> io::Result<impl Future<Output = ()> + Send> {
    static STOPPED: Mutex<Option<watch::Receiver<bool>>> = Mutex::new(None);
    let mut known = STOPPED.lock().unwrap_or_else(PoisonError::into_inner);
    let mut stopped = match &*known {
        Some(stopped) => stopped.clone(),
        None => known.insert(watch_signals()?).clone(),
    };
    Ok(async move {
        let _ = stopped.wait_for(|stopped| *stopped).await;
    })
}

/// Installs the signal handlers, and starts the thread that waits for a signal.
#[cfg(unix)]
fn watch_signals() -> io::Result<watch::Receiver<bool>> {
    use tokio::signal::unix::{SignalKind, signal};
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let entered = runtime.enter();
    let (mut end, mut interrupt) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    // A terminal that closes, or a program that rotates logs, must not end the node. The handler stays when this is dropped.
    drop(signal(SignalKind::hangup())?);
    drop(entered);
    let (stop, stopped) = watch::channel(false);
    let wait = async move {
        select! {
            _ = end.recv() => {}
            _ = interrupt.recv() => {}
        }
        // The requests under way need the node: it may be the only one of its group.
        crate::http::finish().await;
        let _ = stop.send(true);
    };
    thread::Builder::new().name("signals".to_owned()).spawn(move || runtime.block_on(wait))?;
    Ok(stopped)
}

/// The future is ready when the user presses Ctrl-C.
#[cfg(not(unix))]
pub(crate) fn stop_signal() -> io::Result<impl Future<Output = ()>> {
    Ok(async {
        let _ = tokio::signal::ctrl_c().await;
        crate::http::finish().await;
    })
}
