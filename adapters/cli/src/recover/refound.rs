//! `quorate group restore` and `quorate group recover` in a cluster that tolerates only crashes.

use super::{ONE, state, written};
use crate::directory::Nodes;
use crate::output::{Waiting, plain, readable, show};
use crate::verdict::{Failure, Verdict};
use quorate::id::{GroupId, NodeId};
use quorate::lease::{Lease, Name, Table};
use quorate_host::__private::{Exchange, refound, replica_in};
use quorate_host::client::session;
use quorate_host::clock::random;
use quorate_host::disk::folder::StateLimits;
use quorate_host::group::cluster::directory::DIRECTORY;
use quorate_host::storage::backup::Backup;
use quorate_host::wire::protocol::ReplyBody;
use quorate_std::ask::Asker;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(50);

struct Connections {
    asker: Asker,
    timeout: Duration,
    began: Instant,
}

impl Exchange for Connections {
    fn ask(
        &mut self,
        address: &str,
        frame: Vec<u8>,
        is_patient: bool,
    ) -> Result<ReplyBody<(), ()>, session::Failure> {
        let timeout = if is_patient { self.timeout } else { ONE };
        quorate_std::__private::exchange(&self.asker, address, DIRECTORY, timeout, frame)
    }

    fn pause(&mut self) -> Result<(), Duration> {
        (self.began.elapsed() < self.timeout).then(|| std::thread::sleep(PAUSE)).ok_or(self.timeout)
    }

    fn extend(&mut self) {
        self.began = Instant::now();
    }
}

pub(super) fn run(
    nodes: &Nodes,
    (group, backup): (GroupId, Option<&Backup>),
    stopped: &[NodeId],
) -> Verdict {
    let (asker, waiting) = (
        Asker::new(nodes.identity.clone()).patient(nodes.timeout),
        Waiting::show("waiting for the group to begin anew"),
    );
    let mut connections = Connections { asker, timeout: nodes.timeout, began: Instant::now() };
    let done = refound(&mut connections, (&nodes.addresses, random()), (group, backup), stopped);
    drop(waiting);
    let done = done.map_err(|failure| match failure {
        session::Failure::Unknown { within } => Failure::NoAnswer(format!(
            "group {group} is not ready after {}; repeat this command, which changes no group that has a quorum",
            readable(within)
        )),
        other => other.into(),
    })?;
    if done.state.is_none() {
        show(&format!(
            "nothing was changed: the same command has begun group {group} anew before, and it has a quorum"
        ))?;
    }
    if let Some(first) = done.state.as_ref().or(backup) {
        show(&format!(
            "group {group} has begun anew with the state of node {} up to {}",
            first.node,
            written(first.last, first.at)
        ))?;
        show_leases(first, done.dropped.as_ref())?;
    }
    show(&format!(
        "lost: everything that the group acknowledged after its first state was written; a holder may still use a lease that was granted or \
         renewed since then until it runs out, while the group grants it again. New fencing tokens are above {}",
        done.at
    ))?;
    show_stopped(
        stopped,
        "`quorate node remove ID`, or `quorate node replace ID` with an empty data directory",
    )
}

/// Says what the operator has promised with `--stopped`, and how to get rid of these nodes.
pub(super) fn show_stopped(stopped: &[NodeId], commands: &str) -> Verdict {
    let nodes = Vec::from_iter(stopped.iter().map(NodeId::to_string)).join(", ");
    if nodes.is_empty() {
        return Ok(());
    }
    show(&format!(
        "the disks of the nodes {nodes} must never start again, because their replicas could grant the same leases; erase them, and run \
         {commands}"
    ))
}

/// Names the leases in a state, also those that have run out by it: the lost entries may have renewed them.
fn show_leases(first: &Backup, dropped: Option<&Backup>) -> Verdict {
    let read = |it| replica_in(it, state(StateLimits::default())).ok();
    let Some(kept) = read(first) else { return Ok(()) };
    show_held(kept.state().first())?;
    let Some((node, lost)) = dropped.and_then(|it| Some((it.node, read(it)?))) else {
        return Ok(());
    };
    show_dropped(NodeId::new(node), lost.state().first(), kept.state().first())
}

pub(super) fn show_held(table: &Table) -> Verdict {
    table.list("", None).try_for_each(|it| show(&format!("may still be held: {}", described(it))))
}

/// Names the grants that a survivor had, and that the first state lacks.
pub(super) fn show_dropped(node: NodeId, lost: &Table, kept: &Table) -> Verdict {
    let grants =
        BTreeSet::from_iter(kept.list("", None).map(|(scope, it)| (scope, it.token.index())));
    let mut others =
        lost.list("", None).filter(|(scope, it)| !grants.contains(&(*scope, it.token.index())));
    others.try_for_each(|it| {
        show(&format!(
            "dropped with the replica of node {node}, and may still be held: {}",
            described(it)
        ))
    })
}

fn described((scope, it): (&Name, &Lease)) -> String {
    format!(
        "{} by {} with token {}, for {} after its last renewal",
        plain(scope.as_str()),
        plain(it.holder.as_str()),
        it.token.index(),
        readable(Duration::from_micros(it.duration.as_micros()))
    )
}
