//! The thread that writes the log of all groups. What waits together becomes durable with one sync. A second thread
//! prepares the log's next file.

use super::Event;
use quorate_host::disk::folder::Folder;
use quorate_host::disk::{RealDisk, log};
use quorate_host::group::cluster::driver;
use quorate_host::logging::tell;
use quorate_host::service::Service;
use quorate_host::storage::shared_log::{SharedLog, Task, options};
use quorate_host::storage::store::DiskFailed;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, channel};
use std::thread;
use std::time::Duration;

/// How often the second thread checks for the next file.
const PREPARE: Duration = Duration::from_secs(1);

/// What the thread is asked to do.
pub(super) enum Work {
    /// The tasks of the groups in one turn.
    Tasks(Vec<Task>),
    /// Record what the node remembers of others, and then answer.
    Known(Vec<u8>, Option<SyncSender<()>>),
    /// End, when everything before is durable.
    End,
}

/// Performs tasks until the node ends or the disk fails. When this returns, the data folder can be used by others.
pub(super) fn run<S: Service>(
    mut shared: SharedLog<RealDisk>,
    folder: &Folder,
    waiting: &Receiver<Work>,
    events: &SyncSender<Event<S>>,
) {
    let (writing, ended) = channel::<()>();
    thread::scope(|scope| {
        if let Ok(disk) = folder.disk("log") {
            // The log is as safe if this thread cannot be started.
            let _ = thread::Builder::new()
                .name("ahead".to_owned())
                .spawn_scoped(scope, move || prepare(&disk, &ended));
        }
        if let Err(failed) = write(&mut shared, waiting, events) {
            let _ = events.send(Event::DiskFailed(failed));
        }
        drop(writing);
    });
}

fn prepare(disk: &RealDisk, ended: &Receiver<()>) {
    while ended.recv_timeout(PREPARE) == Err(RecvTimeoutError::Timeout) {
        if let Err(failed) = log::prepare(disk, &options()) {
            return tell(format_args!("the log's next file is no longer prepared ahead: {failed}"));
        }
    }
}

fn write<S: Service>(
    shared: &mut SharedLog<RealDisk>,
    waiting: &Receiver<Work>,
    events: &SyncSender<Event<S>>,
) -> Result<(), DiskFailed> {
    let mut next = waiting.recv().ok();
    while let Some(first) = next {
        let (mut tasks, mut answers, mut has_ended) = (Vec::new(), Vec::new(), false);
        let mut takes_part = false;
        for work in std::iter::once(first).chain(waiting.try_iter()) {
            match work {
                Work::Tasks(more) => {
                    takes_part = true;
                    tasks.extend(more);
                }
                Work::Known(bytes, answer) => {
                    answers.extend(answer);
                    tasks.push(Task::Known(bytes));
                }
                Work::End => has_ended = true,
            }
        }
        let done = shared.perform(tasks.into_iter())?;
        if has_ended {
            return Ok(());
        }
        let _ = events.send(Event::Driver(driver::Event::Disk(done, shared.last())));
        for answer in answers {
            let _ = answer.send(());
        }
        // Before the node takes part in its groups, they cannot write anything anew.
        let stale = if takes_part { shared.stale()? } else { Vec::new() };
        if !stale.is_empty() {
            let _ = events.send(Event::Driver(driver::Event::Stale(stale)));
        }
        next = waiting.try_recv().ok();
        if next.is_none() {
            shared.idle()?;
            next = waiting.recv().ok();
        }
    }
    Ok(())
}
