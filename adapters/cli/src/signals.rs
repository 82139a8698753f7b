//! The signals that end a node, and the duties of the first process of a container.

use rustix::process::{WaitOptions, wait};
use std::io;
use std::sync::{Mutex, PoisonError};
use std::thread;
use tokio::select;
use tokio::sync::watch;

/// Set once a node handles the signals.
static STOPPED: Mutex<Option<watch::Receiver<bool>>> = Mutex::new(None);

/// The future is ready once the process has got SIGTERM or SIGINT and has answered its HTTP requests. That may have been before this
/// call, while a node ended that starts anew in the same process.
pub(crate) fn stop_signal() -> io::Result<impl Future<Output = ()> + Send> {
    let mut known = STOPPED.lock().unwrap_or_else(PoisonError::into_inner);
    let mut stopped = match &*known {
        Some(stopped) => stopped.clone(),
        None => known.insert(watch_signals()?).clone(),
    };
    Ok(async move {
        let _ = stopped.wait_for(|stopped| *stopped).await;
    })
}

/// Whether a future of [`stop_signal`] is ready.
pub(crate) fn is_stopped() -> bool {
    STOPPED.lock().is_ok_and(|it| it.as_ref().is_some_and(|stopped| *stopped.borrow()))
}

/// Installs the signal handlers, and starts the thread that waits for a signal. That thread also returns free memory.
fn watch_signals() -> io::Result<watch::Receiver<bool>> {
    use tokio::signal::unix::{SignalKind, signal};
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let entered = runtime.enter();
    let (mut end, mut interrupt) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    // A terminal that closes, or a program that rotates logs, must not end the node. The handler stays when this is dropped.
    drop(signal(SignalKind::hangup())?);
    drop(entered);
    let (stop, stopped) = watch::channel(false);
    #[cfg(target_os = "linux")]
    runtime.spawn(crate::memory::give_back());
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

/// Reaps all children that have ended.
pub(crate) fn reap_orphans() {
    while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
}

/// Process 1 inherits the orphans of its container, and gets only the signals that it handles. This is for commands that start no process.
#[cfg(target_os = "linux")]
pub(crate) fn act_as_first_process() -> io::Result<()> {
    use signal_hook::consts::{SIGCHLD, SIGINT, SIGQUIT, SIGTERM};
    let mut signals = signal_hook::iterator::Signals::new([SIGCHLD, SIGINT, SIGQUIT, SIGTERM])?;
    let work = move || {
        reap_orphans();
        for signal in signals.forever() {
            match signal {
                SIGCHLD => reap_orphans(),
                SIGINT | SIGTERM if STOPPED.lock().is_ok_and(|it| it.is_some()) => {}
                _ => std::process::exit(128 + signal),
            }
        }
    };
    thread::Builder::new().name("init".to_owned()).spawn(crate::threads::boxed(work)).map(drop)
}
