//! The commands of the loads, sent by the clients that users have.

use super::load::Call;
use super::nodes::Nodes;
use crate::Failed;
use crate::ours::{GROUP, State};
use quorate::data;
use quorate::group::Decree;
use quorate::id::GroupId;
use quorate::lease::{self, Custody, Name, Table, custody};
use quorate::time::Span;
use quorate_host::client::hybrid_cluster;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::service::either::Extended;
use quorate_std::council::client::Client as Blocking;
use quorate_tokio::council::Client;
use quorate_tokio::{Handle, ServerConfig};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};
use tokio::task::spawn_blocking;

/// A command fails if it is not answered in this time.
const WITHIN: Duration = Duration::from_secs(10);

fn call(send: impl AsyncFn() -> bool + 'static) -> Call {
    let send = Rc::new(send);
    Rc::new(move || {
        let send = Rc::clone(&send);
        Box::pin(async move { tokio::time::timeout(WITHIN, send()).await.unwrap_or(false) })
    })
}

/// Adds one to a counter.
pub(super) fn normal(nodes: &Nodes, group: GroupId) -> Result<Call, Failed> {
    let handle = Handle::<State>::secured(&nodes.addresses, group, WITHIN, nodes.identity()?)?;
    let add = Extended::Second(data::Command::Add { name: Name::new("visits")?, amount: 1 });
    Ok(call(async move || {
        matches!(handle.propose(add.clone()).await, Ok(Extended::Second(data::Response::Count(_))))
    }))
}

/// Asks for a lease.
pub(super) fn critical(nodes: &Nodes) -> Result<Call, Failed> {
    let (scope, identity) = (Name::new("baton")?, nodes.identity()?);
    let acquire = lease::Command::Acquire { scope, holder: scope, duration: Span::secs(600) };
    let decree = move || Decree::Critical(custody::Command::Lease(acquire));
    Ok(match ServerConfig::load(&nodes.file("node1.toml"))? {
        ServerConfig::Council(config, _) => {
            let client = Client::<Table>::multiplexed(
                &config,
                identity.as_ref(),
                nodes.client_keys(1)?,
                WITHIN,
            )?;
            call(async move || client.propose(acquire).await.is_ok())
        }
        ServerConfig::Hybrid(config, _) => {
            let client = Client::<Rules<Custody>>::multiplexed(
                &config.council,
                identity.as_ref(),
                nodes.client_keys(1)?,
                WITHIN,
            )?;
            call(async move || matches!(client.propose(decree()).await, Ok(Decided::Done(_))))
        }
        ServerConfig::HybridCluster(config, _) => {
            let (free, idle) = mpsc::unbounded_channel();
            for id in 1..=nodes.plan.signers {
                let client = hybrid_cluster::Client::<Custody>::new(
                    &config,
                    identity.clone(),
                    nodes.client_keys(id)?,
                    id as u64,
                )?;
                drop(free.send(Blocking::in_cluster(
                    (&config, identity.as_ref()),
                    client,
                    GROUP,
                    WITHIN,
                )));
            }
            let idle = Mutex::new(idle);
            call(async move || {
                let (free, Some(mut client)) = (free.clone(), idle.lock().await.recv().await)
                else {
                    return false;
                };
                let asking = spawn_blocking(move || {
                    let answer = client.ask::<Rules<Custody>>(&Asked::Command(decree()));
                    drop(free.send(client));
                    matches!(answer, Ok((_, Answered::Done(Decided::Done(_)))))
                });
                asking.await.unwrap_or(false)
            })
        }
        _ => return Err("these nodes take no critical commands".into()),
    })
}
