//! Latencies in round trips, where each node is as far from the others as from the client. It runs within `tests/distant.py`.

use super::load::Offer::Clients;
use super::nodes::{Kind, Nodes, Plan};
use super::{SECOND, WAN, clients, plain, secured};
use crate::ours::GROUP;
use crate::{Failed, START};
use std::path::Path;
use std::time::Duration;

const PLANS: [(&str, Plan); 5] = [
    ("Raft group", secured(Kind::Raft, WAN, 0)),
    ("cluster", secured(Kind::Cluster, WAN, 0)),
    ("hybrid group", secured(Kind::Hybrid, WAN, 1)),
    ("hybrid cluster", secured(Kind::HybridCluster, WAN, 1)),
    ("PBFT alone", plain(Kind::Council, WAN, 1)),
];

/// Fails if a request does, or if a leader or a primary is replaced.
pub(super) async fn run(program: &str, home: &Path, seconds: u32) -> Result<(), Failed> {
    let millis = std::env::var("ROUND_TRIP_MS")
        .map_err(|_| "run this within `tests/distant.py ROUND_TRIP_MS`")?;
    let (trip, mut faults) = (Duration::from_millis(millis.parse()?), 0);
    println!(
        "nodes           request       | round trips of {millis} ms: median  most | failed  elections and views"
    );
    for (name, plan) in PLANS {
        let nodes = Nodes::start(program, home, Plan { is_distant: true, ..plan })?;
        tokio::time::sleep(START + 30 * trip).await;
        let mut calls = clients::reads(&nodes)?;
        calls.extend(
            (plan.kind != Kind::Council).then(|| clients::normal(&nodes, GROUP, 1)).transpose()?,
        );
        calls.extend((plan.signers > 0).then(|| clients::critical(&nodes)).transpose()?);
        let changes = || {
            nodes
                .counts(["elections_started", "views_left"])
                .map(|it| it.into_iter().flatten().sum::<u64>())
        };
        // A client connects, and a group of a cluster raises its rules after its first critical command.
        for call in &calls {
            faults += call.run(Clients(1), 40 * trip).await.failed as u64;
        }
        let mut before = changes()?;
        for call in &calls {
            let mut it = call.run(Clients(1), seconds * SECOND).await;
            it.latencies.sort_unstable();
            let [median, most] = [it.latencies.get(it.latencies.len() / 2), it.latencies.last()]
                .map(|it| it.map_or(f64::NAN, |it| it.div_duration_f64(trip)));
            let changed = changes()? - before;
            println!(
                "{name:<15} {:<13} | {median:>29.1} {most:>5.1} | {:>6} {changed:>20}",
                call.name, it.failed
            );
            (before, faults) = (before + changed, faults + changed + it.failed as u64);
        }
    }
    if faults == 0 {
        Ok(())
    } else {
        Err(format!("{faults} failures, elections and changes of the view").into())
    }
}
