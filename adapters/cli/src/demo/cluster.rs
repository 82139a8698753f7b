//! `quorate demo --cluster`: 300 groups with three replicas each, on processes with TLS and real disks. While clients count in all
//! groups, two nodes join, one leaves, one is killed for good, and the network splits and heals.

mod counters;

use super::nodes::{Nodes, Plan};
use super::relay::Relays;
use super::{conclude, own_name, say, wait_within, words};
use crate::arguments::Kind;
use crate::output::report;
use counters::Counters;
use quorate_host::group::cluster::directory::DIRECTORY;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::diagnostics::FIGURES;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

const FOUNDERS: usize = 4;
const ALL: usize = 6;
const GROUPS: u64 = 300;
const REPLICAS: u64 = 3;
/// How long the demo waits for something before it fails.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long the network is split. That is less than a node may be silent.
const SPLIT: Duration = Duration::from_secs(3);
/// How often the nodes are asked for their shares, and how often these are shown.
const LOOK: Duration = Duration::from_millis(250);
const SHOW: Duration = Duration::from_secs(1);

/// Runs the demo; the last line of standard output is the verdict.
pub(crate) fn run() -> ExitCode {
    conclude(play())
}

/// Each node is reached through one relay. While that is cut, no other node and no client reaches the node, so no message of its own
/// is answered.
fn found() -> Result<Nodes, String> {
    let plan = Plan {
        founders: FOUNDERS,
        settings: format!("replication_factor = {REPLICAS}\nevict_after_ms = 8000\n"),
        has_tls: true,
        ..Plan::new(Kind::Cluster, ALL)
    };
    Nodes::start(&own_name("demo"), plan, Relays::open(ALL, |from, to| from == to).map_err(words)?)
}

fn play() -> Result<(), String> {
    let (start, nodes) = (Instant::now(), found()?);
    let folder = nodes.folder().display();
    say(start, &format!("{FOUNDERS} nodes run with TLS, with their disks in {folder}"));
    nodes.create(GROUPS, PATIENCE)?;
    say(start, &format!("{GROUPS} groups are created; for each node: replicas/leaders"));
    await_even(start, &nodes)?;
    let mut directory = nodes.directory(PATIENCE)?;
    let counters = Counters::start(&mut directory, GROUPS)?;

    say(start, "clients count in all groups; the nodes 5 and 6 join, and know one address each");
    (FOUNDERS..ALL).try_for_each(|node| nodes.spawn(node))?;
    await_even(start, &nodes)?;

    say(start, "node 1 is told to leave");
    thread::scope(|scope| {
        let leaving = scope.spawn(|| nodes.leave(0, PATIENCE));
        while !leaving.is_finished() {
            thread::sleep(SHOW);
            say(start, &line(&shares(&nodes)));
        }
        leaving
            .join()
            .map_err(|_| "a thread has failed".to_owned())?
            .map_err(|it| format!("node 1 has not left: {it}"))
    })?;
    wait_within(PATIENCE, || !nodes.runs(0), "node 1 has left, but still runs")?;
    if let Some(status) = nodes.ending(0).filter(|it| !it.success()) {
        return Err(format!("node 1 has ended with {status}"));
    }
    await_even(start, &nodes)?;

    say(start, "node 2 is killed for good; it is evicted after 8 s");
    nodes.kill(1)?;
    await_even(start, &nodes)?;

    say(start, "the network splits: nothing reaches node 6");
    nodes.isolate(5, true)?;
    let before = counters.answered();
    thread::sleep(SPLIT);
    say(
        start,
        &format!(
            "{} commands were answered meanwhile; the network heals",
            counters.answered() - before
        ),
    );
    nodes.isolate(5, false)?;
    let last = await_even(start, &nodes)?;

    let (answered, wrong) = counters.finish()?;
    for (id, Share { replicas, leaders, .. }) in last {
        report!("node {id}: {replicas} replicas, {leaders} leaders");
    }
    report!("{answered} commands were answered; {wrong} of {GROUPS} groups have a wrong counter");
    if wrong > 0 {
        return Err("a command was lost, or took effect twice".to_owned());
    }
    nodes.end_well();
    Ok(())
}

/// What a node has, and how many groups it knows to be moving.
#[derive(Clone, Copy, Default)]
struct Share {
    replicas: u64,
    leaders: u64,
    moving: u64,
}

/// Those of the running nodes, by their ids.
fn shares(nodes: &Nodes) -> SortedMap<usize, Share> {
    let ask = |address: &str| {
        let figures = nodes.asker().answer(address, DIRECTORY, SHOW, FIGURES).ok()??;
        let figure =
            |name| figures.lines().find_map(|it| it.strip_prefix(name)?.parse::<u64>().ok());
        let leaders = figure("groups_led ")?.saturating_sub(figure("leads_directory ")?);
        Some(Share { replicas: figure("replicas ")?, leaders, moving: figure("groups_moving ")? })
    };
    nodes.running().map(|node| (node + 1, ask(&nodes.address(node)).unwrap_or_default())).collect()
}

fn line(shares: &SortedMap<usize, Share>) -> String {
    let each: String = shares
        .iter()
        .map(|(id, it)| format!("  {id}: {:>3}/{:<3}", it.replicas, it.leaders))
        .collect();
    format!("{each}  moving: {}", shares.values().map(|it| it.moving).max().unwrap_or(0))
}

/// Shows the shares until each group has its replicas and a leader, and no two nodes differ by more than a tenth.
fn await_even(start: Instant, nodes: &Nodes) -> Result<SortedMap<usize, Share>, String> {
    let (began, mut shown) = (Instant::now(), Instant::now());
    loop {
        let all = shares(nodes);
        let is_even = |of: fn(&Share) -> u64, sum| {
            let (least, most) = all
                .values()
                .map(of)
                .fold((u64::MAX, 0), |(least, most), it| (least.min(it), most.max(it)));
            all.values().map(of).sum::<u64>() == sum && most - least <= least / 10
        };
        let is_over = is_even(|it| it.replicas, GROUPS * REPLICAS)
            && is_even(|it| it.leaders, GROUPS)
            && is_even(|it| it.moving, 0);
        if is_over || shown.elapsed() >= SHOW {
            shown = Instant::now();
            say(start, &line(&all));
        }
        match is_over {
            true => return Ok(all),
            false if began.elapsed() > PATIENCE => {
                return Err(format!("the nodes have unequal shares after {PATIENCE:?}"));
            }
            false => thread::sleep(LOOK),
        }
    }
}
