//! Five processes of `quorate-member` on each runtime, in turns with five servers of the same kind. All have TLS, fsync and default settings.

use super::load::{Call, Offer};
use super::member_node::{Counters, Order, Setup};
use super::nodes::{COUNT, Kind, Nodes};
use super::{CROWD, HANDLE, LAN, SECOND, clients, secured, warm};
use crate::figures::Figures;
use crate::ours::GROUP;
use crate::processes::{Processes, free_ports};
use crate::{Failed, START};
use quorate::data;
use quorate::lease::{Name, custody};
use quorate_member::{Client, Runtime};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const RUNTIMES: [&str; 2] = ["threads", "tokio"];
/// The bytes of a large state, and how many snapshots each member takes of it under load.
const LARGE: usize = 100_000_000;
const SNAPSHOTS: usize = 3;

struct Members {
    setup: Setup,
    client: Client<Counters>,
    _processes: Processes,
    _folder: tempfile::TempDir,
}

impl Members {
    /// They use the certificates of these servers.
    fn start(beside: &Nodes, runtime: &str, ballast: usize) -> Result<Self, Failed> {
        let folder = tempfile::tempdir_in(beside.file(""))?;
        let setup = Setup {
            folder: folder.path().to_owned(),
            is_hybrid: beside.plan.kind == Kind::Hybrid,
            ports: free_ports::<COUNT>()?.to_vec(),
            ballast,
        };
        let mut processes = Processes::default();
        for id in 1..=COUNT {
            let mut node = Command::new(std::env::current_exe()?);
            processes.spawn(node.args(setup.arguments(id, runtime)?))?;
        }
        let client = setup.client(Runtime::tokio(tokio::runtime::Handle::current()))?;
        Ok(Self { setup, client, _processes: processes, _folder: folder })
    }

    /// The same commands as the servers get.
    fn normal(&self, name: &'static str) -> Result<Call, Failed> {
        let add = Order::Data(data::Command::Add { name: Name::new("visits")?, amount: 1 });
        Ok(Call::with(name, (self.client.clone(), add), |(it, add)| async move {
            it.propose(add).await.is_ok()
        }))
    }

    fn critical(&self, name: &'static str) -> Result<Call, Failed> {
        let acquire = Order::Lease(custody::Command::Lease(clients::acquire()?));
        Ok(Call::with(name, (self.client.clone(), acquire), |(it, acquire)| async move {
            it.propose_critical(acquire).await.is_ok()
        }))
    }
}

pub(super) async fn run(program: &str, home: &Path, seconds: u32) -> Result<(), Failed> {
    println!(
        "group   commands  clients  nodes    |   a second   median      p99  failed | of the servers"
    );
    for kind in [Kind::Raft, Kind::Hybrid] {
        let group = if kind == Kind::Raft { "raft" } else { "hybrid" };
        let servers = Nodes::start(
            program,
            home,
            secured(kind, LAN, if kind == Kind::Raft { 0 } else { CROWD }),
        )?;
        let members = RUNTIMES.iter().map(|it| Members::start(&servers, it, 0));
        let members = members.collect::<Result<Vec<_>, _>>()?;
        tokio::time::sleep(START).await;

        let mut calls = vec![Ok(clients::normal(&servers, GROUP, 1)?)];
        calls.extend(members.iter().zip(RUNTIMES).map(|(it, name)| it.normal(name)));
        compare(&format!("{group:<7} normal  "), calls, HANDLE, seconds).await?;
        if kind == Kind::Hybrid {
            let mut calls = vec![Ok(clients::critical(&servers)?)];
            calls.extend(members.iter().zip(RUNTIMES).map(|(it, name)| it.critical(name)));
            compare(&format!("{group:<7} critical"), calls, CROWD, seconds).await?;
        }
        drop(members);
        for runtime in RUNTIMES {
            count_elections(group, runtime, &Members::start(&servers, runtime, LARGE)?).await?;
        }
    }
    Ok(())
}

/// The first call is that of the servers.
async fn compare(
    title: &str,
    calls: Vec<Result<Call, Failed>>,
    clients: usize,
    seconds: u32,
) -> Result<(), Failed> {
    struct Turn {
        call: Call,
        figures: Figures,
        failed: usize,
    }
    let mut turns = Vec::new();
    for call in calls {
        turns.push(Turn {
            call: warm(call?, clients).await?,
            figures: Figures::default(),
            failed: 0,
        });
    }
    for _ in 0..seconds {
        for turn in &mut turns {
            // After a pause, a client of the servers first asks for its number.
            turn.call.run(Offer::Clients(clients), SECOND / 2).await;
            let outcomes = turn.call.run(Offer::Clients(clients), SECOND).await;
            turn.figures.add(outcomes.latencies, outcomes.time);
            turn.failed += outcomes.failed;
        }
    }
    let of_servers = turns[0].figures.rate();
    for (nth, Turn { call, figures, failed }) in turns.iter().enumerate() {
        let name = if nth == 0 { "servers" } else { call.name };
        let ratio = figures.rate() / of_servers;
        println!("{title} {clients:>8}  {name:<8} | {figures} {failed:>7} | {ratio:>14.2}");
    }
    Ok(())
}

async fn count_elections(
    group: &str,
    runtime: &'static str,
    members: &Members,
) -> Result<(), Failed> {
    let call = members.normal(runtime)?;
    while call.run(Offer::Clients(1), Duration::from_millis(1)).await.latencies.is_empty() {}
    let before = members.setup.events()?;
    let began = Instant::now();
    let mut figures = Figures::default();
    let mut failed = 0;
    while members.setup.events()?.snapshots < before.snapshots + SNAPSHOTS * COUNT {
        if began.elapsed() > Duration::from_secs(600) {
            return Err("the members take no snapshots".into());
        }
        let outcomes = call.run(Offer::Clients(HANDLE), SECOND).await;
        figures.add(outcomes.latencies, outcomes.time);
        failed += outcomes.failed;
    }
    let elections = members.setup.events()?.elections - before.elections;
    println!(
        "{group:<7} normal   {HANDLE:>8}  {runtime:<8} | {figures} {failed:>7} | {} MB of state, {SNAPSHOTS} snapshots: {elections} elections",
        LARGE / 1_000_000
    );
    Ok(())
}
