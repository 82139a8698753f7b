//! The commands of the loads, sent by the clients that users have.

use super::load::Call;
use super::nodes::{Kind, Nodes};
use crate::Failed;
use crate::ours::{GROUP, State};
use quorate::group::Decree;
use quorate::id::GroupId;
use quorate::lease::{self, Custody, Name, Table, custody};
use quorate::time::Span;
use quorate::{StateMachine, data};
use quorate_host::client::hybrid_cluster;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::service::either::Extended;
use quorate_host::service::lease::Query;
use quorate_std::council::client::Client as Blocking;
use quorate_tokio::council::Client;
use quorate_tokio::{CriticalHandle, Handle, ServerConfig};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, mpsc};
use tokio::task::spawn_blocking;

/// A command fails if it is not answered in this time.
pub(super) const WITHIN: Duration = Duration::from_secs(10);

type Command = <State as StateMachine>::Command;
type Response = <State as StateMachine>::Response;

fn visits() -> Name {
    Name::new("visits").expect("the name is valid")
}

pub(super) fn addition() -> Command {
    Extended::Second(data::Command::Add { name: visits(), amount: 1 })
}

pub(super) fn is_done(response: &Response) -> bool {
    matches!(response, Extended::Second(data::Response::Count(_) | data::Response::Done))
}

fn handle(nodes: &Nodes, group: GroupId) -> Result<Handle<State>, Failed> {
    Ok(Handle::secured(&nodes.addresses, group, WITHIN, nodes.identity()?)?)
}

/// Adds one to a counter, through so many handles.
pub(super) fn normal(nodes: &Nodes, group: GroupId, handles: usize) -> Result<Call, Failed> {
    let all = (0..handles).map(|_| handle(nodes, group)).collect::<Result<_, _>>()?;
    Ok(proposing(if group == GROUP { "normal" } else { "neighbour" }, all, addition()))
}

/// The same in each of so many groups, whose handles share their connections.
pub(super) fn normal_in_all(nodes: &Nodes, groups: usize) -> Result<Call, Failed> {
    let first = handle(nodes, GROUP)?;
    let all = (1..=groups as u64).map(|it| first.beside(GroupId::new(it)));
    Ok(proposing("normal", all.collect::<Result<_, _>>()?, addition()))
}

/// Removes an element that the set does not have. Unlike an addition, that leaves no record in the state.
pub(super) fn traceless(nodes: &Nodes, group: GroupId) -> Result<Call, Failed> {
    let removal = data::Command::Remove { name: visits(), element: data::Text::new("ann")? };
    Ok(proposing("removal", vec![handle(nodes, group)?], Extended::Second(removal)))
}

fn proposing(title: &'static str, all: Vec<Handle<State>>, command: Command) -> Call {
    Call::new(title, move |nth| {
        let handle = all[nth % all.len()].within(WITHIN);
        let command = command.clone();
        async move { handle.propose(command).await.is_ok_and(|it| is_done(&it)) }
    })
}

/// Each way in which these nodes read a lease.
pub(super) fn reads(nodes: &Nodes) -> Result<Vec<Call>, Failed> {
    let (query, identity, mut all) =
        (Query::One { scope: Name::new("baton")? }, nodes.identity()?, Vec::new());
    match nodes.config()? {
        ServerConfig::Council(config, _) => {
            let client = Client::<Table>::secured(
                &config,
                identity.as_ref(),
                nodes.client_keys(1)?,
                WITHIN,
            )?;
            return Ok(vec![Call::with("read", (client, query), |(it, query)| async move {
                it.query(query).await.is_ok()
            })]);
        }
        ServerConfig::Hybrid(config, _) => {
            let handle = CriticalHandle::<Custody>::secured(
                &config,
                identity.as_ref(),
                nodes.client_keys(1)?,
                WITHIN,
            )?;
            all.push(Call::with(
                "signed read",
                (handle, query.clone()),
                |(it, query)| async move { it.read_certified(query).await.is_ok() },
            ));
        }
        _ => {}
    }
    let both = (Handle::<Table>::secured(&nodes.addresses, GROUP, WITHIN, identity)?, query);
    if nodes.plan.kind == Kind::Raft {
        all.push(Call::with("read by lease", both.clone(), |(it, query)| async move {
            it.read_by_lease(query).await.is_ok()
        }));
    }
    all.push(Call::with("read", both, |(it, query)| async move { it.read(query).await.is_ok() }));
    Ok(all)
}

/// Adds one to a counter over HTTP at the first node, with a connection for each of so many clients.
pub(super) async fn http(nodes: &Nodes, clients: usize) -> Result<Call, Failed> {
    let mut all = Vec::new();
    for _ in 0..clients {
        all.push(Arc::new(Mutex::new(BufReader::new(TcpStream::connect(&nodes.http).await?))));
    }
    Ok(Call::new("HTTP", move |nth| {
        let own = Arc::clone(&all[nth % clients]);
        async move { post(&mut *own.lock().await).await.unwrap_or(false) }
    }))
}

async fn post(to: &mut BufReader<TcpStream>) -> Result<bool, Failed> {
    to.write_all(b"POST /v1/data/visits/count HTTP/1.1\r\nHost: localhost\r\nContent-Length: 12\r\n\r\n{\"amount\":1}").await?;
    let mut head = String::new();
    while to.read_line(&mut head).await? > 2 {}
    let length =
        head.lines().find_map(|it| it.strip_prefix("content-length: ")).ok_or("no length")?;
    to.read_exact(&mut vec![0; length.parse()?]).await?;
    Ok(head.starts_with("HTTP/1.1 200"))
}

pub(super) fn acquire() -> Result<lease::Command, Failed> {
    let scope = Name::new("baton")?;
    Ok(lease::Command::Acquire { scope, holder: scope, duration: Span::secs(600) })
}

/// Asks for a lease, always as the same client of a hybrid group.
pub(super) fn of_one_client(nodes: &Nodes) -> Result<Option<Call>, Failed> {
    let ServerConfig::Hybrid(config, _) = nodes.config()? else { return Ok(None) };
    let handle = CriticalHandle::<Custody>::secured(
        &config,
        nodes.identity()?.as_ref(),
        nodes.client_keys(1)?,
        WITHIN,
    )?;
    let acquire = acquire()?;
    Ok(Some(Call::new("one signer", move |_| {
        let handle = handle.clone();
        async move { handle.propose(custody::Command::Lease(acquire)).await.is_ok() }
    })))
}

/// Asks for a lease, as any client that has no command under way.
pub(super) fn critical(nodes: &Nodes) -> Result<Call, Failed> {
    let (acquire, identity) = (acquire()?, nodes.identity()?);
    let decree = move || Decree::Critical(custody::Command::Lease(acquire));
    Ok(match nodes.config()? {
        ServerConfig::Council(config, _) => {
            let client = Client::<Table>::multiplexed(
                &config,
                identity.as_ref(),
                nodes.client_keys(1)?,
                WITHIN,
            )?;
            Call::new("PBFT alone", move |_| {
                let client = client.clone();
                async move { client.propose(acquire).await.is_ok() }
            })
        }
        ServerConfig::Hybrid(config, _) => {
            let client = Client::<Rules<Custody>>::multiplexed(
                &config.council,
                identity.as_ref(),
                nodes.client_keys(1)?,
                WITHIN,
            )?;
            Call::new("critical", move |_| {
                let client = client.clone();
                async move { matches!(client.propose(decree()).await, Ok(Decided::Done(_))) }
            })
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
            let idle = Arc::new(Mutex::new(idle));
            Call::new("critical", move |_| {
                let (free, idle) = (free.clone(), Arc::clone(&idle));
                async move {
                    let Some(mut client) = idle.lock().await.recv().await else { return false };
                    let asking = spawn_blocking(move || {
                        let answer = client.ask::<Rules<Custody>>(&Asked::Command(decree()));
                        drop(free.send(client));
                        matches!(answer, Ok((_, Answered::Done(Decided::Done(_)))))
                    });
                    asking.await.unwrap_or(false)
                }
            })
        }
        _ => return Err("these nodes take no critical commands".into()),
    })
}
