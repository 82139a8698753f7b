//! Normal and critical commands at the same time, on five nodes of each kind that has both or many groups.

mod clients;
mod load;
mod nodes;

use crate::ours::GROUP;
use crate::{Failed, START};
use load::Call;
use load::Offer::{self, Clients, Rate};
use nodes::{Kind, Nodes, Plan};
use quorate::id::GroupId;
use std::path::Path;
use std::time::Duration;

const LAN: u32 = 150;
const WAN: u32 = 1_000;
/// So many signers are measured alone, because each position of the council stores the last answer to each.
const CROWD: usize = 1_024;
const FLOOD: Offer = Clients(256);

const PLANS: [(&str, Plan); 7] = [
    ("hybrid-lan", Plan { kind: Kind::Hybrid, timeout: LAN, signers: 16 }),
    ("hybrid-wan", Plan { kind: Kind::Hybrid, timeout: WAN, signers: 16 }),
    ("hybrid-cluster-lan", Plan { kind: Kind::HybridCluster, timeout: LAN, signers: 16 }),
    ("hybrid-cluster-wan", Plan { kind: Kind::HybridCluster, timeout: WAN, signers: 16 }),
    ("cluster", Plan { kind: Kind::Cluster, timeout: LAN, signers: 0 }),
    ("crowd-hybrid", Plan { kind: Kind::Hybrid, timeout: LAN, signers: CROWD }),
    ("crowd-council", Plan { kind: Kind::Council, timeout: LAN, signers: CROWD }),
];

const HEADING: &str = "commands   offered        |   a second   median      p99  failed | µs a command  epochs  elections";

/// Commands of one kind: their name, how to send one, and how they are offered.
type Stream<'a> = (&'a str, &'a Call, Offer);

/// Measures the plans whose names begin with `only`.
pub(crate) async fn run(
    programs: &[String],
    home: &Path,
    seconds: u32,
    only: &str,
) -> Result<(), Failed> {
    let plans = Vec::from_iter(PLANS.into_iter().filter(|it| it.0.starts_with(only)));
    if plans.is_empty() {
        return Err(format!("the nodes are {}", PLANS.map(|it| it.0).join(", ")).into());
    }
    for (name, plan) in plans {
        for program in programs {
            println!("\n{name}: {program}\n{HEADING}");
            measure(&Nodes::start(program, home, plan)?, Duration::from_secs(seconds.into()))
                .await?;
        }
    }
    Ok(())
}

async fn measure(nodes: &Nodes, length: Duration) -> Result<(), Failed> {
    let Plan { kind, signers, .. } = nodes.plan;
    let row = async |first: Stream<'_>, second: Option<Stream<'_>>| {
        row(nodes, length, first, second).await
    };
    tokio::time::sleep(START).await;
    if signers == CROWD {
        let critical = warm(clients::critical(nodes)?, Clients(CROWD)).await?;
        return row(("critical", &critical, Clients(CROWD)), None).await;
    }
    let normal = warm(clients::normal(nodes, GROUP)?, FLOOD).await?;
    let flood = ("normal", &normal, FLOOD);
    if signers > 0 {
        let critical = warm(clients::critical(nodes)?, Clients(signers)).await?;
        row(("critical", &critical, Rate(4)), None).await?;
        row(("normal", &normal, Rate(2_000)), None).await?;
        row(("normal", &normal, Rate(2_000)), Some(("critical", &critical, Rate(20)))).await?;
        row(flood, Some(("critical", &critical, Rate(10)))).await?;
    }
    row(flood, None).await?;
    if kind != Kind::Hybrid {
        let neighbour = warm(clients::normal(nodes, GroupId::new(2))?, Clients(1)).await?;
        row(flood, Some(("neighbour", &neighbour, Clients(1)))).await?;
        row(("neighbour", &neighbour, Clients(1)), None).await?;
    }
    Ok(())
}

/// Opens connections and sessions.
async fn warm(call: Call, offer: Offer) -> Result<Call, Failed> {
    for _ in 0..6 {
        if load::run(&call, offer, Duration::from_secs(1)).await.answered > 0 {
            return Ok(call);
        }
    }
    Err("the nodes answer no command".into())
}

/// Runs one stream or two together. The costs are those of all nodes, for both streams.
async fn row(
    nodes: &Nodes,
    length: Duration,
    first: Stream<'_>,
    second: Option<Stream<'_>>,
) -> Result<(), Failed> {
    let (before, busy) = (nodes.epochs_and_elections()?, nodes.busy());
    let run = async |stream: Option<Stream<'_>>| {
        let (name, call, offer) = stream?;
        let offered = match offer {
            Rate(rate) => format!("{rate} a second"),
            Clients(count) => format!("{count} at a time"),
        };
        let it = load::run(call, offer, length).await;
        Some((format!("{name:<10} {offered:<14} | {} {:>7}", it.figures, it.failed), it.answered))
    };
    let both: [_; 2] = tokio::join!(run(Some(first)), run(second)).into();
    let (lines, answered): (Vec<_>, Vec<_>) = both.into_iter().flatten().unzip();
    let micros = nodes.busy().saturating_sub(busy).as_micros() as usize
        / answered.iter().sum::<usize>().max(1);
    let after = nodes.epochs_and_elections()?;
    let [epochs, elections] = [0, 1].map(|it| after[it].saturating_sub(before[it]));
    println!("{} | {micros:>12} {epochs:>7} {elections:>10}", lines.join(" | together with\n"));
    Ok(())
}
