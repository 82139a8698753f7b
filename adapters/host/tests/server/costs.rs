//! What a command costs five simulated nodes together. `costs.txt` holds the counts; the benchmark `servers` prints those of real processes.
//! The files of a simulated log have only 64 KiB, and each new one costs fsyncs too.

use crate::hybrid_cluster::plan;
use crate::signers::{Signers, five_with};
use quorate::lease::custody::Command;
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::Client;
use quorate_kit::Kind::Cluster;
use quorate_kit::simulated::hybrid_cluster::WITHIN;
use quorate_kit::simulated::peers::{acquire, open_and};
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{ANN, Elsewhere, GROUP, Wires, World, hybrid_cluster};

/// A count may differ from the known one by so much, because a status or a new file of the log may fall into a load or not.
const TOLERANCE: f64 = 0.1;
const ROUNDS: usize = 4;
const FIGURES: [&str; 4] =
    ["signatures_made", "signatures_checked", "elections_started", "epochs_opened"];
/// The name of each load, the critical commands with which a round begins, and the normal ones in its first milliseconds.
const LOADS: [(&str, usize, usize); 4] =
    [("lone-critical", 1, 0), ("16-critical", 16, 0), ("normal", 0, 50), ("mixed", 1, 50)];

/// The clients that send the critical commands.
enum Clients {
    /// Each critical command has a client of its own.
    Hybrid(Signers),
    /// All have the same one.
    HybridCluster(Box<Client<Both>>, Wires),
    Cluster,
}

fn counts(world: &mut World) -> Vec<u64> {
    let figures = if world.plan.kind.signs() { &FIGURES[..] } else { &[] };
    let fsyncs = (1..=5).map(|id| world[id].computer.state().syncs as u64).sum();
    [fsyncs].into_iter().chain(figures.iter().map(|it| world.sum_of(it))).collect()
}

impl Clients {
    /// Sends commands, and checks that all are answered.
    fn round(&mut self, world: &mut World, critical: usize, normal: usize) {
        let writer = world.client(world.leader_in(GROUP).unwrap());
        match self {
            Self::Hybrid(group) => group.send_critical(0..critical),
            Self::HybridCluster(client, _) => (0..critical).for_each(|_| {
                let it =
                    SignedRequest::critical::<Both>(hybrid_cluster::acquire(ANN, WITHIN)).unwrap();
                client.ask(world.now(), GROUP, (it.kind, it.asked), WITHIN);
            }),
            Self::Cluster => {}
        }
        for millis in 0..500 {
            let session = world.millis();
            match self {
                _ if millis >= normal => {}
                Self::Cluster => writer.put(&open_and(GROUP, session, acquire(2)).concat()),
                _ => writer.put(&open_and(GROUP, session, Command::Lease(acquire(2))).concat()),
            }
            if let Self::HybridCluster(client, wires) = self {
                client.tick(world.now());
                wires.pump(world, client);
            }
            world.pass(1);
        }
        let answered = match self {
            Self::Hybrid(group) => group.replies() / 5,
            Self::HybridCluster(client, _) => client.take_ended().into_values().flatten().count(),
            Self::Cluster => 0,
        };
        assert_eq!((answered, writer.count()), (critical, 2 * normal));
    }

    fn check(mut self, world: &mut World, kind: &str) {
        let signs = world.plan.kind.signs();
        let mut changed = Vec::new();
        // Meanwhile the group of a cluster raises its rules.
        (0..6).for_each(|_| self.round(world, signs.into(), 0));
        for (load, critical, normal) in LOADS.into_iter().filter(|it| signs || it.1 == 0) {
            // Meanwhile a client learns that it may send batches.
            (0..2).for_each(|_| self.round(world, critical, normal));
            let before = counts(world);
            (0..ROUNDS).for_each(|_| self.round(world, critical, normal));
            let each = |(after, before): (u64, u64)| {
                (after - before) as f64 / (ROUNDS * (critical + normal)) as f64
            };
            let counts = Vec::from_iter(counts(world).into_iter().zip(before).map(each));
            let name = format!("{kind:<15}{load:<14}");
            let known = include_str!("costs.txt")
                .lines()
                .find_map(|it| it.strip_prefix(&name))
                .unwrap_or("");
            let known =
                Vec::from_iter(known.split_whitespace().map(|it| it.parse::<f64>().unwrap()));
            if known.len() != counts.len()
                || known
                    .iter()
                    .zip(&counts)
                    .any(|(known, it)| (known - it).abs() > TOLERANCE * known)
            {
                changed.push(counts.iter().fold(name, |line, it| format!("{line}{it:>11.3}")));
            }
        }
        assert!(
            changed.is_empty(),
            "if the change is meant, put these lines into costs.txt:\n{}",
            changed.join("\n")
        );
    }
}

#[test]
fn of_a_hybrid_group() {
    let (mut world, signers) = five_with(16);
    Clients::Hybrid(signers).check(&mut world, "hybrid");
}

#[test]
fn of_a_hybrid_cluster() {
    let mut world = World::new(plan(5, 5));
    world.delay_ms = 1;
    world.start_founders();
    world.operate(1, |it| it.create(GROUP, GROUP)).unwrap();
    world.pass(4_000);
    let client = Box::new(world.signing_client(ANN, 1));
    Clients::HybridCluster(client, Wires::default()).check(&mut world, "hybrid-cluster");
}

#[test]
fn of_a_cluster() {
    let mut world = World::of(Cluster.founders(5), 1..=5, Elsewhere::Refuses);
    world.delay_ms = 1;
    world.pass(4_000);
    world.create(1, 1);
    world.pass(2_000);
    Clients::Cluster.check(&mut world, "cluster");
}
