//! Whether enough voters can store. A quiet group confirms reads although the disks of a quorum hang, so the voters are asked.

use super::settled;
use crate::gateway::Gateway;
use crate::node::PATIENCE;
use quorate::quorum::{correct, majority};
use quorate_host::observer::health::Readiness;
use quorate_host::wire::diagnostics;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// What stands for the words of a voter that does not answer.
const SILENT: &str = "";

/// Fails if a voter says that it is not ready, and the ready ones are no quorum. Silence alone proves nothing: the leader may reach
/// voters that this node does not.
pub(super) async fn can_store(gateway: &Gateway) -> Result<(), String> {
    let Gateway { asker, node, group, .. } = gateway;
    let Ok(Ok(mut voters)) = timeout(PATIENCE, gateway.leases.members()).await else {
        return Ok(());
    };
    let Ok(own) = asker.status(node, *group, PATIENCE).await else { return Ok(()) };
    voters.retain(|it| it.role == "leader" || it.role == "voter");
    let all = voters.len();
    let has_liars = asker.answer(node, *group, PATIENCE, diagnostics::EPOCH).await.is_some();
    let needed = if has_liars { correct(all) } else { majority::size(all) };
    // The caller has found this node ready.
    voters.retain(|it| it.node != own.node);
    let (mut ready, mut complaint) = (all - voters.len(), None);
    // Each question runs to its end, because a node counts and logs a connection that is closed too early.
    let (say, mut said) = mpsc::channel(all.max(1));
    for voter in voters {
        let (gateway, say) = (gateway.clone(), say.clone());
        tokio::spawn(async move {
            let _ = say.try_send((voter.node, settled(|| ask(&gateway, &voter.address)).await));
        });
    }
    drop(say);
    while ready < needed {
        match said.recv().await {
            Some((_, Ok(()))) => ready += 1,
            Some((node, Err(why))) if why != SILENT => complaint = Some((node, why)),
            Some(_) => {}
            None => break,
        }
    }
    let Some((node, why)) = complaint.filter(|_| ready < needed) else { return Ok(()) };
    Err(format!(
        "a write needs {needed} of {all} voters, and only {ready} can store; node {node} says: {why}"
    ))
}

async fn ask(gateway: &Gateway, address: &str) -> Readiness {
    let Gateway { asker, group, .. } = gateway;
    match asker.answer(address, *group, PATIENCE, diagnostics::READY).await {
        Some(text) => Readiness::read(&text),
        // A node of an older version has only its status.
        None if asker.status(address, *group, PATIENCE).await.is_ok() => Readiness::Ready,
        None => Readiness::NotReady(SILENT.to_owned()),
    }
}
