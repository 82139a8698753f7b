//! `quorate demo --cluster`: 300 groups with three replicas each, on processes with TLS and real disks. While clients count in all
//! groups, two nodes join, one leaves, one is killed for good, and the network splits and heals.

mod counters;
mod processes;

use super::{conclude, say};
use crate::output::report;
use counters::Counters;
use processes::Processes;
use quorate::id::{GroupId, NodeId};
use quorate_host::group::cluster::directory::{Command, DIRECTORY, Directory, Response};
use quorate_host::wire::diagnostics::FIGURES;
use quorate_std::Client;
use quorate_std::ask::Asker;
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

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

fn play() -> Result<(), String> {
    let folder = std::env::temp_dir().join(format!("quorate-demo-{}", std::process::id()));
    let start = Instant::now();
    let mut processes =
        Processes::found(&folder).map_err(|error| format!("cannot start processes: {error}"))?;
    let asker = Asker::new(Some(processes.identity.clone()));
    let directory = Client::<Directory>::new(&processes.addresses(), DIRECTORY, PATIENCE);
    let mut directory =
        directory.map_err(|it| it.to_string())?.with_identity(asker.identity().cloned());
    say(start, &format!("4 nodes run with TLS, with their disks in {}", folder.display()));
    match directory.command(Command::Create { first: GroupId::new(1), last: GroupId::new(GROUPS) })
    {
        Ok(Response::Done { .. }) => {
            say(start, &format!("{GROUPS} groups are created; for each node: replicas/leaders"))
        }
        refused => return Err(format!("the groups were not created: {refused:?}")),
    }
    let watch = |processes: &Processes| await_even(start, &asker, processes);
    watch(&processes)?;
    let counters = Counters::start(&mut directory, GROUPS)?;

    say(start, "clients count in all groups; the nodes 5 and 6 join, and know one address each");
    [5, 6]
        .into_iter()
        .try_for_each(|id| processes.join(id, id - 4))
        .map_err(|it| format!("cannot start a process: {it}"))?;
    watch(&processes)?;

    say(start, "node 1 is told to leave");
    thread::scope(|scope| {
        let nodes = processes.addresses();
        let asker = &asker;
        let leaving = scope.spawn(move || asker.leave(&nodes, DIRECTORY, PATIENCE, NodeId::new(1)));
        while !leaving.is_finished() {
            thread::sleep(SHOW);
            say(start, &line(&shares(asker, &processes)));
        }
        leaving
            .join()
            .map_err(|_| "a thread has failed".to_owned())?
            .map_err(|it| format!("node 1 has not left: {it}"))
    })?;
    processes.await_end(1)?;
    watch(&processes)?;

    say(start, "node 2 is killed for good; it is evicted after 8 s");
    processes.kill(2);
    watch(&processes)?;

    say(start, "the network splits: nothing reaches node 6");
    processes.isolate(6, true);
    let before = counters.answered();
    thread::sleep(SPLIT);
    say(
        start,
        &format!(
            "{} commands were answered meanwhile; the network heals",
            counters.answered() - before
        ),
    );
    processes.isolate(6, false);
    let last = watch(&processes)?;

    let (answered, wrong) = counters.finish()?;
    for (id, Share { replicas, leaders, .. }) in last {
        report!("node {id}: {replicas} replicas, {leaders} leaders");
    }
    report!("{answered} commands were answered; {wrong} of {GROUPS} groups have a wrong counter");
    if wrong == 0 { Ok(()) } else { Err("a command was lost, or took effect twice".to_owned()) }
}

/// What a node has, and how many groups it knows to be moving.
#[derive(Clone, Copy, Default)]
struct Share {
    replicas: u64,
    leaders: u64,
    moving: u64,
}

fn shares(asker: &Asker, processes: &Processes) -> BTreeMap<u64, Share> {
    let ask = |address: &str| {
        let figures = asker.answer(address, DIRECTORY, SHOW, FIGURES).ok()??;
        let figure =
            |name| figures.lines().find_map(|it| it.strip_prefix(name)?.parse::<u64>().ok());
        let leaders = figure("groups_led ")?.saturating_sub(figure("leads_directory ")?);
        Some(Share { replicas: figure("replicas ")?, leaders, moving: figure("groups_moving ")? })
    };
    processes.running().map(|(id, address)| (id, ask(&address).unwrap_or_default())).collect()
}

fn line(shares: &BTreeMap<u64, Share>) -> String {
    let each: String = shares
        .iter()
        .map(|(id, it)| format!("  {id}: {:>3}/{:<3}", it.replicas, it.leaders))
        .collect();
    format!("{each}  moving: {}", shares.values().map(|it| it.moving).max().unwrap_or(0))
}

/// Shows the shares until each group has its replicas and a leader, and no two nodes differ by more than a tenth.
fn await_even(
    start: Instant,
    asker: &Asker,
    processes: &Processes,
) -> Result<BTreeMap<u64, Share>, String> {
    let (began, mut shown) = (Instant::now(), Instant::now());
    loop {
        let all = shares(asker, processes);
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
