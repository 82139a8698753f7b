//! The rows of normal commands.

use super::cost::{Clients, Cost, Load, conclude, in_turns};
use super::threads::Threads;
use super::{HYBRID, RAFT, Run};
use crate::mixed::nodes::{Nodes, Plan};
use crate::mixed::{HANDLE, SECOND, clients, jetstream};
use crate::ours::GROUP;
use crate::{Failed, START};
use quorate::id::GroupId;

/// How many commands are under way in each group of a busy cluster.
const EACH: usize = 16;
/// A group is aged after so many additions by so many sessions. It then has the most records of removals, and nearly the most sessions.
const AGE: usize = 100_000;
const SESSIONS: usize = 1_000;
/// The ratio of a single turn varies by a fifth on a shared machine.
const TURNS_OF_JETSTREAM: usize = 3;

/// So many tasks in each group add to a counter.
async fn tasks(nodes: &Nodes, groups: usize, each: usize) -> Result<Load<'_>, Failed> {
    let call = clients::normal_in_all(nodes, groups)?;
    let clients = Clients::tasks(call, groups * each).await?;
    Ok(Load { nodes, name: format!("{groups} x {each}, tokio"), clients })
}

/// So many threads do.
fn threads(nodes: &Nodes, groups: usize, each: usize) -> Result<Load<'_>, Failed> {
    let clients = Clients::Threads(Threads::start(nodes, groups, each)?);
    Ok(Load { nodes, name: format!("{groups} x {each}, threads"), clients })
}

fn compare_kinds([raft, hybrid]: [Cost; 2]) {
    let of_client = raft.of_client() / raft.of_nodes();
    conclude("the client's time, of the Raft cluster's", of_client, "at most 0.3");
    let of_hybrid = hybrid.of_nodes() / raft.of_nodes();
    conclude("cost in a hybrid cluster, of a Raft cluster", of_hybrid, "at most 1.4");
    conclude("µs at the busiest hybrid node", hybrid.of_busiest(), "at most 10");
}

pub(super) async fn new(
    run: Run<'_>,
    [raft, hybrid]: &[Nodes; 2],
    groups: usize,
) -> Result<(), Failed> {
    let loads = [tasks(raft, groups, EACH).await?, tasks(hybrid, groups, EACH).await?];
    // The logs grow in steps, so page faults take between nothing and a quarter of a slice.
    compare_kinds(in_turns(loads, 3 * run.slices, SECOND).await);
    Ok(())
}

pub(super) async fn on_threads(
    run: Run<'_>,
    [raft, hybrid]: &[Nodes; 2],
    groups: usize,
) -> Result<(), Failed> {
    let loads = [threads(raft, groups, EACH)?, threads(hybrid, groups, EACH)?];
    compare_kinds(in_turns(loads, run.slices, SECOND).await);
    Ok(())
}

/// The latency of one client.
pub(super) async fn lone(run: Run<'_>, both: &[Nodes; 2]) -> Result<(), Failed> {
    for nodes in both {
        in_turns([tasks(nodes, 1, 1).await?, threads(nodes, 1, 1)?], run.slices, SECOND / 2).await;
    }
    Ok(())
}

/// The measured commands leave nothing behind, or the new group would be aged within a second.
pub(super) async fn aged(run: Run<'_>, both: &[Nodes; 2]) -> Result<(), Failed> {
    let aged_group = GroupId::new(2);
    for nodes in both {
        let call = clients::normal(nodes, aged_group, SESSIONS.div_ceil(HANDLE))?;
        let aging = Clients::tasks(call, SESSIONS).await?;
        let mut additions = 0;
        while additions < AGE {
            additions += aging.run_answered(SECOND).await?;
        }
        let load = async |group, age| -> Result<Load<'_>, Failed> {
            let clients = Clients::tasks(clients::traceless(nodes, group)?, HANDLE).await?;
            Ok(Load { nodes, name: format!("1 x {HANDLE}, {age} group"), clients })
        };
        let loads = [load(GROUP, "new").await?, load(aged_group, "aged").await?];
        let [new, aged] = in_turns(loads, run.slices, SECOND).await;
        let ratio = aged.of_nodes() / new.of_nodes();
        conclude("cost in an aged group, of a new one", ratio, "at most 1.4");
    }
    Ok(())
}

/// One client in each of so many hybrid groups, and in each group of a cluster with a tenth of them.
pub(super) async fn thousands(run: Run<'_>, groups: usize) -> Result<(), Failed> {
    let tenth = groups.div_ceil(10);
    let large = run.start(HYBRID, groups)?;
    let small = run.start(HYBRID, tenth)?;
    tokio::time::sleep(START).await;
    let loads = [tasks(&small, tenth, 1).await?, tasks(&large, groups, 1).await?];
    for load in &loads {
        // In the first second, not every client has found its leader.
        load.clients.run(2 * SECOND).await;
    }
    let [few, many] = in_turns(loads, run.slices, 2 * SECOND).await;
    let what = format!("cost in {groups} groups, of {tenth}");
    conclude(&what, many.of_nodes() / few.of_nodes(), "at most 1.6");
    Ok(())
}

/// One client in each hybrid group, while each fsync takes its usual time, and 20 ms more.
pub(super) async fn slow_disk(run: Run<'_>, groups: usize) -> Result<(), Failed> {
    let nodes = Nodes::start_with_brake(run.program, run.home, HYBRID)?;
    let nodes = run.with_groups(nodes, groups)?;
    tokio::time::sleep(START).await;
    let load = tasks(&nodes, groups, 1).await?;
    load.clients.run(SECOND).await;
    let mut usual = Cost::default();
    let mut slow = Cost::default();
    for _ in 0..run.slices {
        for (cost, is_slow) in [(&mut usual, false), (&mut slow, true)] {
            nodes.brake(is_slow)?;
            cost.add(&nodes, load.clients.run(2 * SECOND)).await;
        }
    }
    usual.print(&nodes, &load.name);
    slow.print(&nodes, &format!("{}, slow fsync", load.name));
    let ratio = slow.rate() / usual.rate();
    conclude("rate with 20 ms more for an fsync, of the usual", ratio, "at least 0.8");
    Ok(())
}

/// Three nodes, with each of these numbers of commands under way in each group or stream.
///
/// Hundreds of idle streams take a tenth of a small machine, so only one side runs at a time. Ours runs before and after the other one,
/// because the speed of a shared machine changes.
pub(super) async fn beside_jetstream(
    run: Run<'_>,
    groups: usize,
    under_way: &[usize],
) -> Result<(), Failed> {
    for &each in under_way {
        let mut before = rate_of_three(run, groups, each).await?;
        let mut ours = 0.0;
        let mut theirs = 0.0;
        for _ in 0..TURNS_OF_JETSTREAM {
            theirs += rate_of_jetstream(run, groups, each)?;
            let after = rate_of_three(run, groups, each).await?;
            ours += f64::midpoint(before, after);
            before = after;
        }
        conclude("rate of three nodes, of JetStream's", ours / theirs, "at least 2.5");
    }
    Ok(())
}

async fn rate_of_three(run: Run<'_>, groups: usize, each: usize) -> Result<f64, Failed> {
    let nodes = run.start(Plan { count: 3, ..RAFT }, groups)?;
    tokio::time::sleep(START).await;
    let mut load = tasks(&nodes, groups, each).await?;
    load.name.push_str(", three nodes");
    let [cost] = in_turns([load], run.slices, 2 * SECOND).await;
    Ok(cost.rate())
}

fn rate_of_jetstream(run: Run<'_>, groups: usize, each: usize) -> Result<f64, Failed> {
    let peer = jetstream::Servers::start(run.home, groups)?;
    let slices = 2 * run.slices;
    let mut rate = 0.0;
    for _ in 0..slices {
        rate += peer.rate(each, 2)? / f64::from(slices);
    }
    let name = format!("{groups} x {each}, no TLS");
    println!("JetStream       {name:<32} | {rate:>10.0}");
    Ok(rate)
}

/// From one busy group to an overload, on the same clusters.
pub(super) async fn all_loads(run: Run<'_>, groups: usize) -> Result<(), Failed> {
    let raft = run.start_weighed(RAFT, groups).await?;
    let hybrid = run.start_weighed(HYBRID, groups).await?;
    // Thousands of groups overload a small machine in the third load. The fourth shows whether they recover.
    for (groups, each) in [(1, HANDLE), (groups, 1), (groups, EACH), (groups, 1)] {
        let loads = [tasks(&raft, groups, each).await?, tasks(&hybrid, groups, each).await?];
        for load in &loads {
            Cost::default().add(load.nodes, load.clients.run(SECOND)).await;
        }
        let [raft, hybrid] = in_turns(loads, run.slices, SECOND).await;
        let aim = if each == 1 { "at most 1.7" } else { "at most 1.4" };
        let ratio = hybrid.of_nodes() / raft.of_nodes();
        conclude("cost in a hybrid cluster, of a Raft cluster", ratio, aim);
    }
    Ok(())
}
