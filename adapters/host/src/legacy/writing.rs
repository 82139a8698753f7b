//! The disk thread. It makes all tasks that wait together durable with one sync (group commit). A second
//! thread prepares the log's next file, so that a write rarely has to wait for more than a sync.

use crate::logging::tell;
use crate::storage::store::{Ahead, DiskFailed, Done, Store, Task};
use quorate::time::Span;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

/// How often the second thread checks for the next file.
const PREPARE: Duration = Duration::from_secs(1);

/// How to take the next task from the queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Take {
    /// Wait for it. Returns `None` once no more tasks can come.
    Wait,
    /// Return `None` if there is none now.
    Look,
}

/// Runs the disk thread: performs tasks until none can come any more or the disk fails, and reports what has
/// become durable. When this returns, the data folder is no longer locked.
pub fn run(
    mut store: Store,
    take: impl FnMut(Take) -> Option<Task>,
    mut tell: impl FnMut(Result<Done, DiskFailed>),
) {
    let (writing, ended) = channel();
    thread::scope(|scope| {
        if let Ok(ahead) = store.ahead() {
            // The log is as safe if this thread cannot be started.
            let _ = thread::Builder::new()
                .name("ahead".to_owned())
                .spawn_scoped(scope, move || prepare(&ahead, &ended));
        }
        if let Err(failed) = write(&mut store, take, &mut tell) {
            tell(Err(failed));
        }
        drop(writing);
    });
}

fn prepare(ahead: &Ahead, ended: &Receiver<()>) {
    while ended.recv_timeout(PREPARE) == Err(RecvTimeoutError::Timeout) {
        if let Err(failed) = ahead.prepare() {
            return tell(format_args!("the log's next file is no longer prepared ahead: {failed}"));
        }
    }
}

fn write(
    store: &mut Store,
    mut take: impl FnMut(Take) -> Option<Task>,
    tell: &mut impl FnMut(Result<Done, DiskFailed>),
) -> Result<(), DiskFailed> {
    let syncs = store.syncs();
    let mut next = take(Take::Wait);
    while let Some(first) = next {
        let begun = Instant::now();
        let more = std::iter::from_fn(|| take(Take::Look));
        let done = store.perform(std::iter::once(first).chain(more))?;
        if done.iter().any(|done| matches!(done, Done::Persisted(_))) {
            let micros = begun.elapsed().as_micros();
            syncs.add(Span::micros(u64::try_from(micros).unwrap_or(u64::MAX)));
        }
        done.into_iter().for_each(|done| tell(Ok(done)));
        // Do not drop this task: the receipt of a later one would confirm it too.
        next = take(Take::Look);
        if next.is_none() {
            store.idle()?;
            next = take(Take::Wait);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::storage::store;
    use quorate::Machine;
    use quorate::replica::{Input, Output};
    use quorate::time::{Instant, Now, Wall};

    const CONFIG: &str = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n\
        [consensus_group]\nreplication_factor = 1\n[[member]]\nid = 1\naddress = \"127.0.0.1:1\"\n";

    /// The disk of a node that starts an election, and the write that this needs.
    fn campaign(folder: &std::path::Path) -> (Store, impl Fn() -> Task + use<>) {
        let config = Config::parse("test", CONFIG, folder).unwrap();
        let at = |micros| Now::both(Instant::from_micros(micros), Wall::from_micros(1_000_000));
        let (mut replica, store) =
            store::open(&config, crate::service::lease::table(), at(1)).unwrap();
        replica.step(at(1), Input::Tick, &mut Vec::new()).unwrap();
        let late = replica.deadline().expect("it will campaign").as_micros();
        let outputs = replica.step_vec(at(late), Input::Tick).unwrap();
        let receipt = outputs.iter().find_map(|output| match output {
            Output::Persist { receipt, .. } => Some(*receipt),
            _ => None,
        });
        let receipt = receipt.expect("it campaigns");
        (store, move || Task::Write { receipt, record: b"record".to_vec(), rebase: false })
    }

    // A task that was only looked for must not be dropped: the next receipt would confirm it.
    #[test]
    fn every_task_that_is_taken_is_written_and_reported() {
        let folder = tempfile::tempdir().unwrap();
        let (store, task) = campaign(folder.path());
        let syncs = store.syncs();
        // The first task is waited for. The second is found by a look after the first was reported.
        let mut asked = Vec::new();
        let take = |how| {
            asked.push(how);
            matches!(asked[..], [Take::Wait] | [Take::Wait, Take::Look, Take::Look]).then(&task)
        };
        let mut told = 0;
        run(store, take, |done| told += u32::from(matches!(done, Ok(Done::Persisted(_)))));
        assert_eq!(told, 2);
        assert!(syncs.figures("sync").contains(&("sync_us_count".to_owned(), 2)), "{syncs:?}");
        assert_eq!(asked.last(), Some(&Take::Wait), "it ends when no task can come");
    }
}
