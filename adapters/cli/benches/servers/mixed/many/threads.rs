//! Blocking clients of `quorate-std`, each on a thread of its own.

use crate::Failed;
use crate::mixed::load::Outcomes;
use crate::mixed::nodes::Nodes;
use crate::mixed::{SECOND, clients};
use crate::ours::{GROUP, State};
use quorate::id::GroupId;
use quorate_std::Client;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

/// The threads end when this is dropped.
pub(super) struct Threads {
    /// Each is told until when to send.
    orders: Vec<Sender<Instant>>,
    outcomes: Receiver<Outcomes>,
}

impl Threads {
    /// So many in each group. They add to a counter, and have their connections and sessions.
    pub(super) fn start(nodes: &Nodes, groups: usize, each: usize) -> Result<Self, Failed> {
        let first = Client::<State>::new(&nodes.addresses, GROUP, clients::WITHIN)?;
        let mut first = first.with_identity(nodes.identity()?);
        let (report, outcomes) = mpsc::channel();
        let mut orders = Vec::new();
        for nth in 0..groups * each {
            let mut client = first.beside::<State>(GroupId::new((1 + nth % groups) as u64))?;
            let (order, ends) = mpsc::channel();
            let report = report.clone();
            thread::Builder::new().spawn(move || {
                for end in ends {
                    drop(report.send(add_until(&mut client, end)));
                }
            })?;
            orders.push(order);
        }
        let threads = Self { orders, outcomes };
        threads.run(SECOND);
        Ok(threads)
    }

    /// Sends commands for this time, and waits until all have ended. The rate counts that wait too.
    pub(super) fn run(&self, length: Duration) -> Outcomes {
        let begin = Instant::now();
        for order in &self.orders {
            order.send(begin + length).expect("no client panics");
        }
        let mut all = Outcomes::default();
        for outcomes in self.outcomes.iter().take(self.orders.len()) {
            all.latencies.extend(outcomes.latencies);
            all.failed += outcomes.failed;
        }
        Outcomes { time: begin.elapsed(), ..all }
    }
}

fn add_until(client: &mut Client<State>, end: Instant) -> Outcomes {
    let addition = clients::addition();
    let mut outcomes = Outcomes::default();
    loop {
        let sent = Instant::now();
        if client.command(addition.clone()).is_ok_and(|it| clients::is_done(&it)) {
            outcomes.latencies.push(sent.elapsed());
        } else {
            outcomes.failed += 1;
        }
        if Instant::now() >= end {
            return outcomes;
        }
    }
}
