//! `quorate demo --groups N --hybrid`: five processes with TLS, whose groups each have Raft, PBFT and a degraded mode.
//!
//! A lease migrates in every group while one process lies in all of them. The liar is proved to lie, and is killed. Then the network
//! splits so that no side has a quorum, both sides take changes, and it heals. No lease may have two holders, and no change may be lost.

mod cluster;
mod counters;
mod flood;
mod leases;

use super::nodes::OPERATOR;
use super::{conclude, say, words};
use crate::output::report;
use cluster::{ALL, Cluster, LIAR, SIDES};
use counters::Counters;
use leases::Holders;
use quorate::id::{GroupId, Members};
use quorate_host::client::hybrid_cluster::operator::Operator;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

/// How long each step may take.
const PATIENCE: Duration = Duration::from_secs(60);
/// For how long further commands are sent to the groups in which the lie is not proved.
const PROOFS: Duration = Duration::from_secs(10);
/// For how long the idle processes are measured.
const IDLE: Duration = Duration::from_secs(5);

/// Runs the demo; the last line of standard output is the verdict.
pub(crate) fn run(groups: u32) -> ExitCode {
    conclude(play(groups.into()))
}

fn play(count: u64) -> Result<(), String> {
    let (start, cluster) = (Instant::now(), Cluster::start()?);
    let folder = cluster.nodes.folder();
    let groups = Vec::from_iter((1..=count).map(GroupId::new));
    let (mut client, mut connections) = cluster.nodes.cluster_client(OPERATOR)?;
    let mut operator = Operator::new(&mut client, &mut connections, PATIENCE.into());
    operator.directory().map_err(words)?;
    say(
        start,
        &format!(
            "{ALL} processes run, with their disks in {}; node {LIAR} will lie in all groups",
            folder.display()
        ),
    );

    let (empty, began) = (cluster.memory(), Instant::now());
    operator.create(GroupId::new(1), GroupId::new(count)).map_err(words)?;
    operator.await_all().map_err(words)?;
    let created = began.elapsed();
    say(start, &format!("{count} groups are created, each with {ALL} replicas"));
    let (share, memory) = (
        idle_share(&cluster),
        cluster.memory().zip(empty).map(|(now, before)| now.saturating_sub(before) / count),
    );
    say(start, "the processes were idle for a while");

    let (mut holders, began) = (Holders::new(&cluster, &groups)?, Instant::now());
    holders.grant()?;
    say(start, "ann holds a lease in each group");
    holders.migrate()?;
    let rate = holders.commands as f64 / began.elapsed().as_secs_f64();
    say(start, "each lease has migrated to bob, and ann is refused");

    let directory = operator.directory().map_err(words)?;
    let liar = directory
        .nodes
        .iter()
        .find(|it| it.1.id.number() == LIAR)
        .map(|it| *it.0)
        .ok_or("the directory lacks the liar")?;
    // A vote that comes after the decision is not looked at, so the liar may need another command to give itself away.
    let (mut unproved, began) = (groups.clone(), Instant::now());
    while !unproved.is_empty() && began.elapsed() < PROOFS {
        let said = operator.standings(
            &directory,
            unproved.iter().copied(),
            Members::first(ALL as usize).without(liar),
        );
        unproved.retain(|group| {
            let seat =
                directory.groups.get(group).and_then(|it| it.slot_of(liar)).map(Members::only);
            !said.get(group).is_some_and(|it| it.values().any(|it| Some(it.accused) == seat))
        });
        unproved.chunks(4).try_for_each(|it| holders.check_in(it))?;
    }
    let proved = groups.len() - unproved.len();
    cluster.check_evidence()?;
    cluster.kill_liar()?;
    say(start, &format!("node {LIAR} is proved to lie in {proved} groups, and is killed"));
    holders.migrate()?;
    say(start, "each lease has migrated back to ann, and bob is refused");
    let rates = flood::measure(&cluster, &mut holders, count)?;
    say(
        start,
        &format!("group {count} was flooded with normal commands, while group 1 had one client"),
    );

    let mut counters = Counters::new(&cluster, &groups)?;
    cluster.split();
    say(start, &format!("the network is split into {SIDES:?}, so no side has a quorum"));
    let changes = counters.add_without_quorum()?;
    cluster.heal();
    say(
        start,
        &format!(
            "both sides have taken changes in each group, {changes} in all; the network heals"
        ),
    );
    let healed = Instant::now();
    counters.await_merge()?;
    let merged = healed.elapsed();
    say(start, "each group has merged the changes of both sides");
    holders.check()?;
    say(start, "each lease still has its one holder");
    cluster.nodes.end_well();

    let unknown = || "unknown".to_owned();
    let rows = [
        ("groups", count.to_string()),
        ("time to create them", format!("{:.1} s", created.as_secs_f64())),
        (
            "idle process, share of a core",
            share.map_or_else(unknown, |it| format!("{:.1} %", 100.0 * it)),
        ),
        (
            "memory of an idle group",
            memory.map_or_else(unknown, |it| format!("{} KiB", it / 1_024)),
        ),
        ("critical commands", holders.commands.to_string()),
        ("a second, each in an epoch of its own", format!("{rate:.0}")),
        ("normal commands a second in one group", format!("{:.0}", rates.flood)),
        ("one client's normal commands a second", format!("{:.0}", rates.alone[0])),
        ("the same beside that flood", format!("{:.0}", rates.beside[0])),
        ("one client's critical commands a second", format!("{:.1}", rates.alone[1])),
        ("the same beside that flood", format!("{:.1}", rates.beside[1])),
        ("groups in which the lie is proved", proved.to_string()),
        ("changes without a quorum", changes.to_string()),
        ("from the healing until all are merged", format!("{:.1} s", merged.as_secs_f64())),
        ("time", format!("{:.1} s", start.elapsed().as_secs_f64())),
    ];
    for (name, value) in rows {
        report!("{name:<40} {value:>10}");
    }
    if proved == 0 { Err("the lie is proved in no group".to_owned()) } else { Ok(()) }
}

/// The largest share of a core that a correct process uses while no client sends anything.
fn idle_share(cluster: &Cluster) -> Option<f64> {
    thread::sleep(Duration::from_secs(2));
    let before = cluster.busy()?;
    thread::sleep(IDLE);
    let busiest = cluster
        .busy()?
        .into_iter()
        .zip(before)
        .map(|(after, before)| after.saturating_sub(before))
        .max()?;
    Some(busiest.as_secs_f64() / IDLE.as_secs_f64())
}
