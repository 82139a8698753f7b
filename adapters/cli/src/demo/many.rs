//! `quorate demo --groups`: many groups in three processes on this machine, with real sockets and disks. It measures
//! what they cost. The figures depend on the machine, so only a wrong counter or a group without a leader fails it.

use super::load::Load;
use super::nodes::{Nodes, Plan};
use super::relay::Relays;
use super::{conclude, own_name, say, usage, words};
use crate::arguments::Kind;
use crate::output::report;
use quorate_host::group::cluster::directory::DIRECTORY;
use quorate_host::sorted::SortedSet;
use quorate_host::wire::diagnostics;
use quorate_std::ask;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

/// How many processes there are.
const COUNT: usize = 3;
/// How long the demo waits for something before it fails.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long it lets the clients work, and how long it watches idle processes.
const LOAD: Duration = Duration::from_secs(10);
const IDLE: Duration = Duration::from_secs(10);

/// Runs the demo; the last line of standard output is the verdict.
pub(crate) fn run(groups: u32) -> ExitCode {
    conclude(play(u64::from(groups)))
}

fn play(groups: u64) -> Result<(), String> {
    let (start, network) = (Instant::now(), Relays::none(COUNT).map_err(words)?);
    let processes = Nodes::start(&own_name("demo"), Plan::new(Kind::Cluster, COUNT), network)?;
    let (nodes, folder) = (processes.addresses(), processes.folder());
    await_led(&nodes, 1, start)?;
    say(start, &format!("{COUNT} processes run, with their disks in {}", folder.display()));
    let empty = memory_of(&processes);

    let created = Instant::now();
    processes.create(groups, PATIENCE)?;
    await_led(&nodes, groups + 1, created)?;
    let elected = created.elapsed();
    say(start, &format!("{groups} groups are created and have leaders after {elected:.0?}"));

    thread::sleep(Duration::from_secs(2));
    let memory = memory_of(&processes);
    let before = time_of(&processes);
    thread::sleep(IDLE);
    let share = before.zip(time_of(&processes)).map(|(before, after)| {
        let busy = before.iter().zip(&after).map(|(before, after)| *after - *before);
        busy.max().unwrap_or_default().as_secs_f64() / IDLE.as_secs_f64()
    });
    say(start, "the processes were idle for a while");

    let mut load =
        Load::new((&nodes, None), 1..=groups).map_err(|error| format!("no client: {error}"))?;
    load.run(Duration::from_secs(1))?; // Opens the sessions.
    let (answered, took) = load.run(LOAD)?;
    let speed = answered as f64 / took.as_secs_f64();
    let latency = |part: usize| load.latencies.get(load.latencies.len() * part / 100).copied();
    let (median, slow) = (latency(50).unwrap_or_default(), latency(99).unwrap_or_default());
    say(start, &format!("{answered} commands are answered"));
    let busy = memory_of(&processes);

    let led = led_by(&nodes[0]).unwrap_or(0);
    let killed = Instant::now();
    processes.kill(0)?;
    await_led(&nodes[1..], groups + 1, killed)?;
    let takeover = killed.elapsed();
    say(
        start,
        &format!("a killed process led {led} groups; all have leaders after {takeover:.0?}"),
    );
    let wrong = load.wrong(&nodes[1..])?;

    (0..COUNT).try_for_each(|node| processes.kill(node))?;
    let restarted = Instant::now();
    (0..COUNT).try_for_each(|node| processes.spawn(node))?;
    await_led(&nodes, groups + 1, restarted)?;
    let restart = restarted.elapsed();
    say(
        start,
        &format!(
            "all processes were killed and started again; all groups have leaders after {restart:.0?}"
        ),
    );
    let wrong = SortedSet::from_iter(wrong.into_iter().chain(load.wrong(&nodes)?));
    if wrong.is_empty() {
        processes.end_well();
    }

    let a_group = |memory: Option<Vec<u64>>| {
        let (more, less) = memory.zip(empty.clone())?;
        let (more, less): (u64, u64) = (more.iter().sum(), less.iter().sum());
        Some(more.saturating_sub(less) as f64 / 1_024.0 / COUNT as f64 / groups as f64)
    };
    let unknown = || "unknown".to_owned();
    let kib = |memory| a_group(memory).map_or_else(unknown, |it| format!("{it:.0} KiB"));
    let rows = [
        ("groups", groups.to_string()),
        ("until all have leaders", format!("{} ms", elected.as_millis())),
        ("memory of an idle group, in each process", kib(memory)),
        ("the same after the load", kib(busy)),
        (
            "processor share of an idle process",
            share.map_or_else(unknown, |it| format!("{:.2} %", it * 100.0)),
        ),
        ("commands a second, over all groups", format!("{speed:.0}")),
        ("time of a command, median", format!("{} ms", median.as_millis())),
        ("time of a command, 99 of 100", format!("{} ms", slow.as_millis())),
        ("groups led by the killed process", led.to_string()),
        ("until all of them have leaders again", format!("{} ms", takeover.as_millis())),
        ("the same after a restart of all processes", format!("{} ms", restart.as_millis())),
        ("groups with a wrong counter", wrong.len().to_string()),
    ];
    for (name, value) in rows {
        report!("{name:<42} {value:>10}");
    }
    if wrong.is_empty() {
        Ok(())
    } else {
        Err("a command was lost, or took effect twice".to_owned())
    }
}

/// The processor time that each running process has used. `None` where the system does not tell.
fn time_of(nodes: &Nodes) -> Option<Vec<Duration>> {
    (0..COUNT).filter_map(|node| nodes.process(node)).map(usage::busy).collect()
}

/// The memory of each running process, in bytes. `None` where the system does not tell.
fn memory_of(nodes: &Nodes) -> Option<Vec<u64>> {
    (0..COUNT).filter_map(|node| nodes.process(node)).map(usage::memory).collect()
}

/// Waits until the nodes lead so many groups together.
fn await_led(nodes: &[String], groups: u64, since: Instant) -> Result<(), String> {
    loop {
        let led: u64 = nodes.iter().filter_map(|node| led_by(node)).sum();
        if led >= groups {
            return Ok(());
        }
        if since.elapsed() > PATIENCE {
            return Err(format!("only {led} of {groups} groups have leaders"));
        }
        // Each question makes a node look at all its groups.
        thread::sleep(Duration::from_micros(5 * groups.max(1_000)));
    }
}

/// How many groups a node leads that take commands.
fn led_by(node: &str) -> Option<u64> {
    let figures =
        ask::answer(node, DIRECTORY, Duration::from_secs(1), diagnostics::FIGURES).ok()??;
    let led = figures.lines().find_map(|line| line.strip_prefix("groups_led "))?;
    led.parse().ok()
}
