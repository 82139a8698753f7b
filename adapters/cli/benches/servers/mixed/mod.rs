//! Normal and critical commands at the same time, overload, and HTTP, on five nodes of each kind.

mod clients;
mod distant;
mod jetstream;
mod load;
mod many;
pub(crate) mod member_node;
mod members;
mod nodes;
mod row;

use crate::ours::GROUP;
use crate::{Failed, START};
use load::Call;
use load::Offer::{Clients, Crowd, Rate};
use nodes::{Kind, Nodes, Plan};
use quorate::id::GroupId;
use row::{HEADING, Row};
use std::path::Path;
use std::time::Duration;
use tokio::runtime;

const SECOND: Duration = Duration::from_secs(1);
const LAN: u32 = 150;
const WAN: u32 = 1_000;
/// So many signers are measured alone, because each position of the council stores the last answer to each.
const CROWD: usize = 1_024;
/// How many commands a handle has under way.
const HANDLE: usize = 256;
/// Overload is so many times the peak rate. Normal commands then come through so many handles.
const OVERLOAD: usize = 5;

const fn secured(kind: Kind, timeout: u32, signers: usize) -> Plan {
    Plan { kind, timeout, signers, has_tls: true, is_distant: false, count: nodes::COUNT }
}

const fn plain(kind: Kind, timeout: u32, signers: usize) -> Plan {
    Plan { has_tls: false, ..secured(kind, timeout, signers) }
}

const PLANS: [(&str, Plan); 12] = [
    ("hybrid-lan", secured(Kind::Hybrid, LAN, 16)),
    ("hybrid-wan", secured(Kind::Hybrid, WAN, 16)),
    ("hybrid-cluster-lan", secured(Kind::HybridCluster, LAN, 16)),
    ("hybrid-cluster-wan", secured(Kind::HybridCluster, WAN, 16)),
    ("cluster-lan", secured(Kind::Cluster, LAN, 0)),
    ("cluster-wan", secured(Kind::Cluster, WAN, 0)),
    ("raft-lan", secured(Kind::Raft, LAN, 0)),
    ("raft-wan", secured(Kind::Raft, WAN, 0)),
    ("crowd-lan", plain(Kind::Hybrid, LAN, CROWD)),
    ("crowd-wan", plain(Kind::Hybrid, WAN, CROWD)),
    ("http-lan", plain(Kind::Raft, LAN, 0)),
    ("http-wan", plain(Kind::Raft, WAN, 0)),
];

/// Measures the plans whose names begin with `only`.
pub(crate) async fn run(
    programs: &[String],
    home: &Path,
    seconds: u32,
    only: &str,
) -> Result<(), Failed> {
    if let ("distant", [program]) = (only, programs) {
        return distant::run(program, home, seconds).await;
    }
    if let ("members", [program]) = (only, programs) {
        return members::run(program, home, seconds).await;
    }
    if let Some((part, groups)) = only.split_once(':') {
        for program in programs {
            many::run(program, home, seconds, (part, groups.parse()?)).await?;
        }
        return Ok(());
    }
    let plans = Vec::from_iter(PLANS.into_iter().filter(|it| it.0.starts_with(only)));
    if plans.is_empty() {
        return Err(format!("the nodes are {}", PLANS.map(|it| it.0).join(", ")).into());
    }
    // The second of two streams has a thread of its own, as another program would.
    let beside = Box::leak(Box::new(
        runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?,
    ));
    for (name, plan) in plans {
        for program in programs {
            println!("\n{name}: {program}\n{HEADING}");
            let nodes = Nodes::start(program, home, plan)?;
            if plan.signers == CROWD {
                let council = Nodes::start(program, home, Plan { kind: Kind::Council, ..plan })?;
                // After a pause each signer first asks for its number.
                measure(crowds([&nodes, &council]).await?, seconds.div_ceil(2), SECOND, 2 * SECOND)
                    .await?;
            } else {
                measure(loads(&nodes, beside.handle()).await?, seconds, Duration::ZERO, SECOND)
                    .await?;
            }
        }
    }
    Ok(())
}

async fn measure(
    mut rows: Vec<Row<'_>>,
    slices: u32,
    warm_up: Duration,
    length: Duration,
) -> Result<(), Failed> {
    for _ in 0..slices {
        for row in &mut rows {
            row.measure(warm_up, length).await?;
        }
    }
    rows.iter().for_each(|it| println!("{it}"));
    Ok(())
}

async fn crowds(both: [&Nodes; 2]) -> Result<Vec<Row<'_>>, Failed> {
    tokio::time::sleep(START).await;
    let mut rows = Vec::new();
    for nodes in both {
        rows.extend(
            overload(nodes, &warm(clients::critical(nodes)?, CROWD).await?, [CROWD; 2]).await,
        );
    }
    Ok(rows)
}

async fn loads<'a>(nodes: &'a Nodes, beside: &runtime::Handle) -> Result<Vec<Row<'a>>, Failed> {
    let (Plan { kind, signers, has_tls, .. }, mut rows) = (nodes.plan, Vec::new());
    let mut add = |streams: &[(&Call, _)]| rows.push(Row::new(nodes, streams));
    let beside = |make: &dyn Fn() -> Result<Call, Failed>| {
        let _entered = beside.enter();
        make()
    };
    tokio::time::sleep(START).await;
    let normal = warm(clients::normal(nodes, GROUP, 1)?, HANDLE).await?;
    let flood = (&normal, Clients(HANDLE));
    if signers > 0 {
        let critical = warm(beside(&|| clients::critical(nodes))?, signers).await?;
        add(&[(&critical, Clients(signers))]);
        if let Some(call) = clients::of_one_client(nodes)? {
            add(&[(&warm(call, signers).await?, Clients(signers))]);
        }
        add(&[(&critical, Rate(4))]);
        add(&[(&normal, Rate(2_000)), (&critical, Rate(20))]);
        add(&[flood, (&critical, Rate(10))]);
    }
    add(&[flood]);
    if matches!(kind, Kind::Cluster | Kind::HybridCluster) {
        let neighbour = warm(beside(&|| clients::normal(nodes, GroupId::new(2), 1))?, 1).await?;
        add(&[flood, (&neighbour, Clients(1))]);
        add(&[(&neighbour, Clients(1))]);
    }
    if has_tls {
        let crowd = warm(clients::normal(nodes, GROUP, OVERLOAD)?, OVERLOAD * HANDLE).await?;
        rows.extend(overload(nodes, &crowd, [3 * HANDLE, OVERLOAD * HANDLE]).await);
    } else {
        add(&[(&warm(clients::http(nodes, HANDLE).await?, HANDLE).await?, flood.1)]);
    }
    Ok(rows)
}

/// The peak with `enough` clients, overload from `all`, and then a light load, which shows whether the overload has ended.
async fn overload<'a>(nodes: &'a Nodes, call: &Call, [enough, all]: [usize; 2]) -> [Row<'a>; 3] {
    let peak = call.run(Clients(enough), SECOND).await.latencies.len();
    [Clients(enough), Crowd((OVERLOAD * peak) as u32, all), Rate(4)]
        .map(|it| Row::new(nodes, &[(call, it)]))
}

/// Opens connections and sessions.
async fn warm(call: Call, clients: usize) -> Result<Call, Failed> {
    for _ in 0..6 {
        if !call.run(Clients(clients), SECOND).await.latencies.is_empty() {
            return Ok(call);
        }
    }
    Err("the nodes answer no command".into())
}
