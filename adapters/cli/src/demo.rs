//! `quorate demo`: a group of processes on this machine, with real sockets and disks. It grows from three
//! nodes to five, its leader is killed again and again, and it shrinks to three. Meanwhile clients hold
//! leases, and the demo checks that none was lost or held twice.

mod byzantine;
mod caller;
mod clients;
mod cluster;
mod hybrid;
mod ledger;
mod load;
mod many;
mod mission;
mod namespaces;
mod network;
mod nodes;
mod partition;
mod relay;
mod requests;
pub(crate) mod torture;
mod usage;
mod writers;

use crate::arguments::{Demo, Runtime};
use crate::output::report;
use caller::Caller;
use clients::{Clients, kept_leases};
use ledger::Ledger;
use nodes::{GROUP, Nodes, Plan};
use relay::Relays;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

/// How many nodes a Raft group has at most.
const COUNT: usize = 5;
/// How many nodes found the group.
const FOUNDERS: usize = 3;
/// How long the demo waits for a change in the group before it fails. An election takes far less.
const PATIENCE: Duration = Duration::from_secs(20);
/// How many requests the group must answer between two kills.
const ANSWERS_BETWEEN: u64 = 25;
/// Before every fifth kill the demo cuts the leader off, so that the others elect a new one while the old one
/// still runs.
const CUT_EVERY: u32 = 5;

/// Runs the demonstration that the options choose.
pub(crate) fn run(options: Demo) -> ExitCode {
    match options {
        Demo { cluster: true, .. } => cluster::run(),
        Demo { groups: Some(groups), hybrid: true, .. } => mission::run(groups),
        Demo { groups: Some(groups), .. } => many::run(groups),
        Demo { clients: Some(clients), .. } => requests::run(clients),
        Demo { kills, hybrid: true, .. } => hybrid::run(kills),
        Demo { kills, bft: true, .. } => byzantine::run(kills),
        Demo { partition: true, runtime, .. } => partition::run(runtime.runtime),
        Demo { kills, runtime, .. } => kill_leaders(kills, runtime.runtime),
    }
}

/// Runs the demo; the last line of standard output is the verdict.
fn kill_leaders(kills: u32, runtime: Runtime) -> ExitCode {
    conclude(play(kills, runtime))
}

/// Prints the verdict.
fn conclude(outcome: Result<(), String>) -> ExitCode {
    match outcome {
        Ok(()) => {
            report!("demo: ok");
            ExitCode::SUCCESS
        }
        Err(why) => {
            report!("demo: failed: {why}");
            ExitCode::FAILURE
        }
    }
}

fn say(since: Instant, line: &str) {
    eprintln!("{:>7.2} s  {line}", since.elapsed().as_secs_f64());
}

fn words(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// A name for a folder that no other running process uses.
fn own_name(demo: &str) -> String {
    format!("{demo}-{}", std::process::id())
}

fn play(kills: u32, runtime: Runtime) -> Result<(), String> {
    let start = Instant::now();
    let plan = Plan { founders: FOUNDERS, ..Plan::raft(COUNT, runtime) };
    let relays = Relays::open(COUNT, |_, _| true).map_err(words)?;
    let nodes = Nodes::start(&own_name("demo"), plan, relays)?;
    say(start, &format!("{FOUNDERS} nodes run, with their disks in {}", nodes.folder().display()));
    let (leader, term) = await_leader(&nodes, None)?;
    say(start, &format!("node {} leads term {term}", leader + 1));
    let clients = Clients::start(start, &nodes.addresses(), 0);
    grow(&nodes, &clients, start)?;
    let mut gaps = Vec::new();
    let mut highest_term = term;
    for kill in 1..=kills {
        let (gap, term) = kill_leader(&nodes, &clients, kill, start)?;
        gaps.push(gap);
        highest_term = highest_term.max(term);
    }
    shrink(&nodes, &clients, start)?;
    let ledger = clients.stop();
    say(start, "the clients stop; all nodes must reach the same state");
    await_agreement(&nodes)?;
    let listed = kept_leases(&mut Caller::normal(&nodes.addresses(), GROUP, clients::PATIENCE)?)?;
    report(&ledger, &mut gaps, highest_term, start);
    judge(&ledger, &listed)?;
    nodes.end_well();
    Ok(())
}

/// Lets nodes join while clients send requests.
fn grow(nodes: &Nodes, clients: &Clients, start: Instant) -> Result<(), String> {
    for node in FOUNDERS..COUNT {
        let (began, before) = (Instant::now(), clients.answered());
        nodes.spawn(node)?;
        wait_until(
            || nodes.voters().contains(&node),
            "a node that joined does not become a voter",
        )?;
        let (number, took) = (node + 1, began.elapsed().as_millis());
        let answers = clients.answered() - before;
        say(
            start,
            &format!(
                "node {number} joins and is a voter after {took} ms; {answers} answers meanwhile"
            ),
        );
    }
    wait_until(|| nodes.voters().len() == COUNT, "the group does not grow")
}

/// Removes the leader, and then the next one, while clients send requests.
fn shrink(nodes: &Nodes, clients: &Clients, start: Instant) -> Result<(), String> {
    for _ in FOUNDERS..COUNT {
        let (leader, _) = await_leader(nodes, None)?;
        let (began, before) = (Instant::now(), clients.answered());
        nodes.leave(leader, PATIENCE)?;
        wait_until(|| !nodes.runs(leader), "the process of a node that has left does not end")?;
        wait_until(|| clients.answered() > before, "clients get no more answers")?;
        let (number, took) = (leader + 1, began.elapsed().as_millis());
        say(
            start,
            &format!("node {number}, the leader, leaves; its process has ended after {took} ms"),
        );
    }
    let voters = nodes.voters().len();
    if voters == FOUNDERS { Ok(()) } else { Err(format!("{voters} nodes vote at the end")) }
}

/// Kills the leader, waits until a new leader has answered a client, and starts the killed node again.
fn kill_leader(
    nodes: &Nodes,
    clients: &Clients,
    kill: u32,
    start: Instant,
) -> Result<(Duration, u64), String> {
    let (old, term) = await_leader(nodes, None)?;
    let killed = Instant::now();
    let how = if kill.is_multiple_of(CUT_EVERY) {
        nodes.isolate(old, true)?;
        await_leader(nodes, Some(old))?;
        "cut off, outvoted, then killed"
    } else {
        "killed"
    };
    nodes.kill(old)?;
    let (new, new_term) = await_leader(nodes, Some(old))?;
    let before = clients.answered();
    wait_until(|| clients.answered() > before, "clients get no more answers")?;
    let gap = killed.elapsed();
    say(
        start,
        &format!(
            "kill {kill}: node {} led term {term} and is {how}; node {} leads term {new_term} \
             and has answered after {} ms",
            old + 1,
            new + 1,
            gap.as_millis()
        ),
    );
    nodes.isolate(old, false)?;
    nodes.spawn(old)?;
    let enough = before + ANSWERS_BETWEEN;
    wait_until(|| clients.answered() >= enough, "clients get too few answers")?;
    Ok((gap, new_term))
}

fn wait_until(holds: impl FnMut() -> bool, error: &str) -> Result<(), String> {
    wait_within(PATIENCE, holds, error)
}

fn wait_within(
    patience: Duration,
    mut holds: impl FnMut() -> bool,
    error: &str,
) -> Result<(), String> {
    let start = Instant::now();
    while !holds() {
        if start.elapsed() > patience {
            return Err(format!("{error} (waited {} s)", patience.as_secs()));
        }
        thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// Waits for a leader that is not `other_than`.
fn await_leader(nodes: &Nodes, other_than: Option<usize>) -> Result<(usize, u64), String> {
    let mut found = None;
    wait_until(
        || {
            found = nodes.leader(GROUP, other_than);
            found.is_some()
        },
        "no leader is elected",
    )?;
    found.ok_or_else(|| "no leader is elected".to_owned())
}

/// Waits until all running nodes have applied the same entries.
fn await_agreement(nodes: &Nodes) -> Result<(), String> {
    wait_until(
        || nodes.agree(GROUP, nodes.running().count()),
        "the nodes do not reach the same state",
    )
}

fn report(ledger: &Ledger, gaps: &mut [Duration], term: u64, start: Instant) {
    gaps.sort();
    let median = gaps.get(gaps.len() / 2).copied().unwrap_or_default();
    let longest = gaps.last().copied().unwrap_or_default();
    let silence = ledger.longest_silence();
    let rows: [(&str, String); 11] = [
        ("leaders killed", gaps.len().to_string()),
        ("last term", term.to_string()),
        ("kill to next answer, median", format!("{} ms", median.as_millis())),
        ("kill to next answer, longest", format!("{} ms", longest.as_millis())),
        ("longest time without an answer", format!("{} ms", silence.as_millis())),
        ("leases granted", (ledger.held.len() + ledger.kept.len()).to_string()),
        ("leases renewed", ledger.renewals.to_string()),
        ("leases released", ledger.releases.to_string()),
        ("attempts to steal, all refused", ledger.refused.to_string()),
        ("requests without an answer", ledger.unanswered.to_string()),
        ("time", format!("{:.1} s", start.elapsed().as_secs_f64())),
    ];
    for (name, value) in rows {
        report!("{name:<32} {value:>10}");
    }
}

/// Checks that what the clients observed agrees with the guarantees of leases.
fn judge(ledger: &Ledger, listed: &[(String, u64)]) -> Result<(), String> {
    let checks = [
        ("two holders at once", ledger.overlaps()),
        ("fencing tokens that did not increase", ledger.tokens_not_rising()),
        ("acknowledged leases that were lost", ledger.missing(listed)),
        ("acknowledged leases missing from a read", ledger.lost.clone()),
    ];
    for (what, found) in &checks {
        report!("{what:<44} {:>10}", found.len());
    }
    if ledger.held.is_empty() || ledger.kept.is_empty() || ledger.renewals == 0 {
        return Err(
            "no client ever held and renewed a lease, so the demo has checked nothing".to_owned()
        );
    }
    match checks.into_iter().find_map(|(what, mut found)| found.pop().map(|one| (what, one))) {
        Some((what, one)) => Err(format!("{what}: {one}")),
        None => Ok(()),
    }
}
