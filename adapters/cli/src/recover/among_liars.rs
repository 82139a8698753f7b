//! `quorate group restore` and `quorate group recover` in a cluster whose nodes may lie.

use super::certified::state;
use super::refound::{show_dropped, show_held, show_stopped};
use super::written;
use crate::cluster::Signed;
use crate::output::show;
use crate::verdict::Verdict;
use quorate::id::{GroupId, NodeId};
use quorate_host::__private::among_liars::{Source, restore};
use quorate_host::__private::recovery::certified_file;
use quorate_host::__private::replica_in;
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::storage::backup::Backup;
use quorate_std::__private::signed_log;
use quorate_std::ask::Asker;
use std::path::Path;

pub(super) fn run(
    signed: &Signed,
    (group, backup): (GroupId, Option<(&Backup, &Path)>),
    stopped: &[NodeId],
) -> Verdict {
    let directory =
        backup.and_then(|it| Backup::load(&certified_file(it.1.parent()?, DIRECTORY)).ok());
    let asker = Asker::new(signed.identity.clone()).patient(signed.timeout);
    // `restore` checks the signatures.
    let mut fetch = |address: &str| {
        asker.certified_backup((&[address.to_owned()], group), 0, signed.timeout, |_| Ok(())).ok()
    };
    let mut logs = |address: &str| signed_log(&asker, address, group, signed.timeout);
    let source =
        backup.map_or(Source::Survivors(&mut fetch), |it| Source::Backup(it.0, directory.as_ref()));
    let done =
        signed.operate(true, |it| restore(it, (group, stopped), (source, &mut logs), state))?;
    if done.is_repeated {
        show("the same command has run before, so only its remaining steps were taken")?;
    }
    let nodes = Vec::from_iter(done.nodes.iter().map(NodeId::to_string)).join(", ");
    show(&format!("group {group} has begun anew, and runs on the nodes {nodes}"))?;
    if let Some(first) = &done.state {
        show(&format!("its first state is signed up to {}", written(first.last, first.at)))?;
        show_leases(first, &done.dropped)?;
    }
    for client in &done.locked_out {
        show(&format!("client {} stays locked out", client.number()))?;
    }
    show(&format!(
        "lost: everything that the group acknowledged after that state; a holder may still use a lease that was granted or renewed since \
         then until it runs out, while the group grants it again. New fencing tokens are above {}",
        done.at
    ))?;
    show_stopped(stopped, "`quorate node remove ID` or `quorate node replace ID NEW`")
}

fn show_leases(first: &Backup, dropped: &[(NodeId, Backup)]) -> Verdict {
    let Ok(kept) = replica_in(first, state()) else { return Ok(()) };
    let kept = kept.state().first().table();
    show_held(kept)?;
    for (node, last) in dropped {
        show(&format!(
            "dropped: the entries of node {node} up to {}",
            written(last.last, last.at)
        ))?;
        let lost = replica_in(last, state());
        lost.map_or(Ok(()), |it| show_dropped(*node, it.state().first().table(), kept))?;
    }
    Ok(())
}
