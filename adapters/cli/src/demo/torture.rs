//! `quorate torture`: kills the processes of a group at random moments, thousands of times, while clients hold leases, write
//! and read. Then no two clients may have held a lease at once, no acknowledged lease may be lost, and the reads and writes
//! must be linearizable.
//!
//! Long runs are checked in pieces, so that the time and the memory for a check do not grow with the run.

use super::clients::{Clients, kept_leases, release_kept};
use super::namespaces::{self, Namespaces};
use super::network::Network;
use super::nodes::{COUNT, Nodes};
use super::registers::Registers;
use super::relay::Relays;
use super::{await_agreement, await_leader, judge, say, wait_until};
use crate::arguments::Runtime;
use crate::output::report;
use quorate::rng::Rng;
use std::fs;
use std::io;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How many times nodes are killed before everything is checked.
const PIECE: u32 = 100;

/// How many more requests must be answered after the last kill of a piece.
const ANSWERS: u64 = 50;

/// Where the nodes are.
#[derive(Clone, Copy)]
pub(crate) enum Place {
    /// On loopback.
    Loopback,
    /// In network namespaces, which the program has yet to make.
    Namespaces,
    /// In network namespaces, inside the network that the program has made for them.
    Entered,
}

/// Runs it; the last line of standard output is the verdict.
pub(crate) fn run(cycles: u32, seed: u64, runtime: Runtime, place: Place) -> ExitCode {
    let outcome = match place {
        Place::Loopback => play(Relays::open(), cycles, seed, runtime),
        Place::Entered => play(Namespaces::new(), cycles, seed, runtime),
        Place::Namespaces => match namespaces::enter() {
            Ok(code) => return code,
            Err(error) => {
                Err(format!("cannot run `unshare`, which is part of util-linux: {error}"))
            }
        },
    };
    match outcome {
        Ok(()) => {
            report!("torture: ok cycles={cycles} seed={seed}");
            ExitCode::SUCCESS
        }
        Err(why) => {
            report!("torture: failed: {why} seed={seed}");
            ExitCode::FAILURE
        }
    }
}

fn play<N: Network>(
    network: io::Result<N>,
    cycles: u32,
    seed: u64,
    runtime: Runtime,
) -> Result<(), String> {
    let folder =
        std::env::temp_dir().join(format!("quorate-torture-{}-{seed}", std::process::id()));
    // In its own network the process always has the same id, so an interrupted run may have left the folder.
    let _ = fs::remove_dir_all(&folder);
    let (start, mut rng) = (Instant::now(), Rng::new(seed));
    let network = network.map_err(|error| format!("cannot make the network: {error}"))?;
    let nodes = Nodes::start_on(network, &folder, COUNT, runtime)
        .map_err(|error| format!("cannot start nodes: {error}"))?;
    await_leader(&nodes, None)?;
    say(start, &format!("{COUNT} nodes run, with their disks in {}", folder.display()));
    let mut done = 0;
    while done < cycles {
        // The last piece is longer rather than very short.
        let left = cycles - done;
        let count = if left < 2 * PIECE { left } else { PIECE };
        let clients = Clients::start(start, &nodes.addresses(), 0);
        let registers = Registers::start(&nodes.addresses(), done, rng.draw());
        for _ in 0..count {
            strike(&nodes, &mut rng)?;
            let before = clients.answered();
            wait_until(|| clients.answered() > before, "clients get no more answers")?;
        }
        let enough = clients.answered() + ANSWERS;
        wait_until(|| clients.answered() >= enough, "clients get too few answers")?;
        let (ledger, mut history) = (clients.stop(), registers.stop(done));
        done += count;
        await_agreement(&nodes)?;
        history.read_all(&nodes.addresses())?;
        let listed = kept_leases(&nodes.addresses())?;
        judge(&ledger, &listed)?;
        // The folder of the nodes is removed at the end.
        let file = folder.with_extension("history.jsonl");
        let operations = history.check(&file)?;
        release_kept(&nodes.addresses(), &ledger.kept)?;
        let (leases, renewals) = (ledger.held.len() + ledger.kept.len(), ledger.renewals);
        say(
            start,
            &format!(
                "{done} kills; {leases} leases, {renewals} renewals and {operations} operations are sound"
            ),
        );
    }
    nodes.end_well();
    Ok(())
}

/// Kills one node or several, and starts them again a moment later. A majority of the nodes is back then.
fn strike(nodes: &Nodes<impl Network>, rng: &mut Rng) -> Result<(), String> {
    let draw = |rng: &mut Rng| usize::try_from(rng.below(COUNT as u64)).unwrap_or(0);
    let mut first = draw(rng);
    if rng.below(2) == 0
        && let Some((leader, _)) = nodes.leader(None)
    {
        first = leader;
    }
    let victims = match rng.below(20) {
        0 => (0..COUNT).collect(),
        1..=4 => vec![first, (first + 1 + draw(rng) % (COUNT - 1)) % COUNT],
        _ => vec![first],
    };
    // The network may fail before the process does: cut, or slower than a heartbeat.
    let (is_cut, is_slow) = (rng.below(5) == 0, rng.below(5) == 0);
    if is_cut {
        nodes.isolate(first, true)?;
    }
    if is_slow {
        nodes.delay(first, Duration::from_millis(10 + rng.below(190)))?;
    }
    if is_cut || is_slow {
        sleep(Duration::from_millis(rng.below(400)));
    }
    for node in &victims {
        nodes.kill(*node).map_err(|error| format!("cannot kill node {}: {error}", node + 1))?;
    }
    sleep(Duration::from_millis(rng.below(200)));
    if is_cut {
        nodes.isolate(first, false)?;
    }
    if is_slow {
        nodes.delay(first, Duration::ZERO)?;
    }
    for node in victims {
        nodes.spawn(node).map_err(|error| format!("cannot start node {}: {error}", node + 1))?;
    }
    Ok(())
}
