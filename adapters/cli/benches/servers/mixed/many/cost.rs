//! What a load achieves, and what it costs the nodes and the client.

use super::name_of;
use super::threads::Threads;
use crate::Failed;
use crate::figures::Figures;
use crate::mixed::load::{Call, Offer, Outcomes};
use crate::mixed::nodes::Nodes;
use crate::mixed::{SECOND, warm};
use crate::processes::Busy;
use std::time::Duration;

pub(super) const HEADING: &str = "\
nodes           load                             |   a second   median      p99  failed | µs of:  nodes  busiest   client";

/// The slices of one load.
#[derive(Default)]
pub(super) struct Cost {
    figures: Figures,
    pub(super) answered: usize,
    failed: usize,
    busy: Busy,
}

impl Cost {
    pub(super) async fn add(&mut self, nodes: &Nodes, load: impl Future<Output = Outcomes>) {
        let before = nodes.processes.busy();
        let outcomes = load.await;
        self.busy.add(&before, &nodes.processes.busy());
        self.answered += outcomes.latencies.len();
        self.failed += outcomes.failed;
        self.figures.add(outcomes.latencies, outcomes.time);
        // Meanwhile the groups quiesce, and leave the processors to the next load.
        tokio::time::sleep(SECOND / 2).await;
    }

    pub(super) fn rate(&self) -> f64 {
        self.figures.rate()
    }

    fn micros(&self, time: Duration) -> f64 {
        time.as_secs_f64() * 1e6 / self.answered as f64
    }

    /// The microseconds of processor time that a command costs all nodes together.
    pub(super) fn of_nodes(&self) -> f64 {
        self.micros(self.busy.of_all())
    }

    pub(super) fn of_busiest(&self) -> f64 {
        self.micros(self.busy.of_busiest())
    }

    pub(super) fn of_client(&self) -> f64 {
        self.micros(self.busy.own)
    }

    pub(super) fn print(&self, nodes: &Nodes, load: &str) {
        println!(
            "{:<15} {load:<32} | {} {:>7} | {:>13.1} {:>8.1} {:>8.1}",
            name_of(nodes),
            self.figures,
            self.failed,
            self.of_nodes(),
            self.of_busiest(),
            self.of_client(),
        );
    }
}

/// Clients, each with one command under way.
pub(super) enum Clients {
    Tasks { call: Call, count: usize },
    Threads(Threads),
}

impl Clients {
    /// They have their connections and sessions.
    pub(super) async fn tasks(call: Call, count: usize) -> Result<Self, Failed> {
        Ok(Self::Tasks { call: warm(call, count).await?, count })
    }

    pub(super) async fn run(&self, length: Duration) -> Outcomes {
        match self {
            Self::Tasks { call, count } => call.run(Offer::Clients(*count), length).await,
            Self::Threads(threads) => threads.run(length),
        }
    }

    /// Returns how many commands were answered, unless none was.
    pub(super) async fn run_answered(&self, length: Duration) -> Result<usize, Failed> {
        match self.run(length).await.latencies.len() {
            0 => Err("the nodes answer no command".into()),
            answered => Ok(answered),
        }
    }
}

/// A row of the table.
pub(super) struct Load<'a> {
    pub(super) nodes: &'a Nodes,
    pub(super) name: String,
    pub(super) clients: Clients,
}

/// Measures the loads in turns, because the speed of a shared machine changes, and prints them.
pub(super) async fn in_turns<const N: usize>(
    loads: [Load<'_>; N],
    slices: u32,
    length: Duration,
) -> [Cost; N] {
    let mut costs = [(); N].map(|()| Cost::default());
    for _ in 0..slices {
        for (load, cost) in loads.iter().zip(&mut costs) {
            cost.add(load.nodes, load.clients.run(length)).await;
        }
    }
    for (load, cost) in loads.iter().zip(&costs) {
        cost.print(load.nodes, &load.name);
    }
    costs
}

/// Prints what follows from the rows above.
pub(super) fn conclude(what: &str, value: f64, aim: &str) {
    println!("  {what}: {value:.2} (aim: {aim})");
}
