//! Asks a cluster how its groups stand, and tells that while a command waits for them.

use crate::output::tell;
use crate::threads::{at_once, boxed};
use crate::verdict::Failure;
use quorate::id::GroupId;
use quorate_host::__private::{CENSUS, Census, Presence};
use quorate_std::ask::Asker;
use std::sync::mpsc::{RecvTimeoutError, TryRecvError, channel};
use std::thread;
use std::time::Duration;

/// How long one node has for its answer.
const ONE: Duration = Duration::from_secs(2);
/// How often a command that waits looks at the cluster.
const BETWEEN: Duration = Duration::from_secs(3);

/// What these nodes say together. `None` if none of them answers.
pub(crate) fn take(asker: &Asker, nodes: &[String]) -> Option<Census> {
    let said = at_once(nodes.len(), |at| {
        Census::read(&asker.answer(&nodes[at], GroupId::ZERO, ONE, CENSUS).ok()??)
    });
    Census::merge(said.iter().flatten().flatten())
}

/// Runs a change of a cluster. Meanwhile it tells how far that has come and which groups are sick. A timeout names those too.
pub(crate) fn watching<T>(
    (asker, nodes): (&Asker, &[String]),
    change: impl FnOnce() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let ((waits, ended), own) = (channel::<()>(), (asker.clone(), nodes.to_vec()));
    // Without this thread the change goes on in silence.
    let _ = thread::Builder::new().spawn(boxed(move || {
        let mut told = Vec::new();
        while ended.recv_timeout(BETWEEN) == Err(RecvTimeoutError::Timeout) {
            let lines = take(&own.0, &own.1).as_ref().map(progress).unwrap_or_default();
            if ended.try_recv() == Err(TryRecvError::Empty) {
                lines.iter().filter(|it| !told.contains(*it)).for_each(|it| tell(it));
            }
            told = lines;
        }
    }));
    let result = change();
    drop(waits);
    let Err(Failure::NoAnswer(line)) = result else { return result };
    let sick = take(asker, nodes).into_iter().flat_map(|it| it.complaints()).take(3);
    Err(Failure::NoAnswer(sick.fold(line, |line, it| format!("{line}; {it}"))))
}

fn progress(census: &Census) -> Vec<String> {
    let all = || census.groups.iter().filter(|it| it.group > 0).flat_map(|it| &it.replicas);
    let mut nodes = census.nodes.clone();
    nodes.sort_unstable();
    let share = |node| {
        format!(
            "{} on node {node}",
            all().filter(|it| it.0 == node && it.1 != Presence::Joins).count()
        )
    };
    let (shares, moving) =
        (Vec::from_iter(nodes.into_iter().map(share)), all().filter(|it| it.1 == Presence::Joins));
    let first = format!("replicas: {}; {} under way", shares.join(", "), moving.count());
    [first].into_iter().chain(census.complaints()).collect()
}
