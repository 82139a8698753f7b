//! `quorate group restore` and `quorate group recover` in a cluster whose nodes may lie.

use super::certified::state;
use super::refound::show_held;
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
    let source =
        backup.map_or(Source::Survivors(&mut fetch), |it| Source::Backup(it.0, directory.as_ref()));
    let done = signed.operate(true, |it| restore(it, (group, stopped), source, state()))?;
    if done.is_repeated {
        show("the same command has run before, so only its remaining steps were taken")?;
    }
    let nodes = Vec::from_iter(done.nodes.iter().map(NodeId::to_string)).join(", ");
    show(&format!("group {group} has begun anew, and runs on the nodes {nodes}"))?;
    if let Some(first) = &done.state {
        show(&format!("its first state is certified up to {}", written(first.last, first.at)))?;
        replica_in(first, state()).map_or(Ok(()), |it| show_held(it.state().first().table()))?;
    }
    show(&format!(
        "lost: everything that the group acknowledged after that state, and changes of clients with --group {group}; a holder may still use \
         a lease that was granted or renewed since then until it runs out, while the group grants it again. New fencing tokens are above {}",
        done.at
    ))?;
    show(
        "a stopped node drops its former replica when it reaches the others; do not start it where it is cut off from them",
    )
}
