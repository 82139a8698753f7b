//! What a command costs five simulated nodes together. `costs.txt` holds the counts; the benchmark `servers` prints those of real processes.
//! The files of a simulated log have only 64 KiB, and each new one costs fsyncs too.

use crate::harness::files::Both;
use crate::harness::five::{FIVE, Five};
use crate::harness::peers::{acquire, open_and};
use crate::harness::{Computer, Elsewhere, GROUP, Of, World};
use crate::hybrid_cluster::rig::{self, ANN, Rig, WITHIN, Wires};
use quorate::lease::custody::Command;
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::Client;

/// A count may differ from the known one by so much, because a status or a new file of the log may fall into a load or not.
const TOLERANCE: f64 = 0.1;
const ROUNDS: usize = 4;
const FIGURES: [&str; 4] =
    ["signatures_made", "signatures_checked", "elections_started", "epochs_opened"];
/// The name of each load, the critical commands with which a round begins, and the normal ones in its first milliseconds.
const LOADS: [(&str, usize, usize); 4] =
    [("lone-critical", 1, 0), ("16-critical", 16, 0), ("normal", 0, 50), ("mixed", 1, 50)];

enum Nodes {
    /// Each critical command has a client of its own.
    Hybrid(Five),
    /// All have the same one.
    HybridCluster(World, Box<Client<Both>>, Wires),
    Cluster(World),
}

impl Nodes {
    const fn world(&mut self) -> &mut World {
        match self {
            Self::Hybrid(Five { world, .. })
            | Self::HybridCluster(world, ..)
            | Self::Cluster(world) => world,
        }
    }

    fn counts(&mut self) -> Vec<u64> {
        let figures = if matches!(self, Self::Cluster(_)) { &[][..] } else { &FIGURES };
        let world = self.world();
        let fsyncs = FIVE.map(|id| world[id].computer.state().syncs as u64).iter().sum();
        [fsyncs].into_iter().chain(figures.iter().map(|it| world.of_five(it))).collect()
    }

    /// Sends commands, and checks that all are answered.
    fn round(&mut self, critical: usize, normal: usize) {
        let world = self.world();
        let leads = |id: &u8| {
            world[*id].server.raft_in(GROUP).or(world[*id].server.raft()).unwrap().leads()
        };
        let writer = world.client(7_000 + u16::from(FIVE.into_iter().find(leads).unwrap()));
        match self {
            Self::Hybrid(group) => group.send_critical(0..critical),
            Self::HybridCluster(world, client, _) => (0..critical).for_each(|_| {
                let it = SignedRequest::critical::<Both>(rig::acquire(ANN, WITHIN)).unwrap();
                client.ask(world.now(), GROUP, (it.kind, it.asked), WITHIN);
            }),
            Self::Cluster(_) => {}
        }
        for millis in 0..500 {
            let session = self.world().millis();
            match self {
                _ if millis >= normal => {}
                Self::Cluster(_) => writer.put(&open_and(GROUP, session, acquire(2)).concat()),
                _ => writer.put(&open_and(GROUP, session, Command::Lease(acquire(2))).concat()),
            }
            if let Self::HybridCluster(world, client, wires) = self {
                client.tick(world.now());
                wires.pump(world, client);
            }
            self.world().pass(1);
        }
        let answered = match self {
            Self::Hybrid(group) => group.replies() / FIVE.len(),
            Self::HybridCluster(_, client, _) => {
                client.take_ended().into_values().flatten().count()
            }
            Self::Cluster(_) => 0,
        };
        assert_eq!((answered, writer.count()), (critical, 2 * normal));
    }

    fn check(mut self, kind: &str) {
        let (signs, mut changed) = (!matches!(self, Self::Cluster(_)), Vec::new());
        // Meanwhile the group of a cluster raises its rules.
        (0..6).for_each(|_| self.round(signs.into(), 0));
        for (load, critical, normal) in LOADS.into_iter().filter(|it| signs || it.1 == 0) {
            // Meanwhile a client learns that it may send batches.
            (0..2).for_each(|_| self.round(critical, normal));
            let before = self.counts();
            (0..ROUNDS).for_each(|_| self.round(critical, normal));
            let each = |(after, before): (u64, u64)| {
                (after - before) as f64 / (ROUNDS * (critical + normal)) as f64
            };
            let (counts, name) = (
                Vec::from_iter(self.counts().into_iter().zip(before).map(each)),
                format!("{kind:<15}{load:<14}"),
            );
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
    Nodes::Hybrid(Five::with_clients(16)).check("hybrid");
}

#[test]
fn of_a_hybrid_cluster() {
    let mut rig = Rig::empty(5, 5);
    rig.world.delay_ms = 1;
    FIVE.into_iter().for_each(|id| rig.start(id, Computer::new(id)));
    rig.operate(1, |it| it.create(GROUP, GROUP)).unwrap();
    rig.world.pass(4_000);
    let client = Box::new(rig.client(ANN, 1));
    Nodes::HybridCluster(rig.world, client, Wires::default()).check("hybrid-cluster");
}

#[test]
fn of_a_cluster() {
    let mut world = World::of(Of::Cluster(5), FIVE, Elsewhere::Refuses);
    world.delay_ms = 1;
    world.pass(4_000);
    world.create(1, 1);
    world.pass(2_000);
    Nodes::Cluster(world).check("cluster");
}
