//! One stream of commands or two together, and what they cost the nodes and the client.

use super::load::{Call, Offer};
use super::nodes::{COUNT, Nodes};
use crate::figures::Figures;
use crate::processes::Busy;
use crate::{Failed, count};
use std::fmt;
use std::time::Duration;

pub(super) const HEADING: &str = "\
commands   offered         |   a second   median      p99  failed | each, µs: nodes  busiest   client   fsyncs   signed  checked | all: epochs elections  views left  resent";
const FIGURES: [&str; 6] = [
    "signatures_made",
    "signatures_checked",
    "epochs_opened",
    "elections_started",
    "views_left",
    "votes_resent",
];
const FSYNCS: &str = "syscalls:sys_enter_fsync,syscalls:sys_enter_fdatasync";

struct Stream {
    call: Call,
    offer: Offer,
    figures: Figures,
    failed: usize,
}

/// It is measured in slices, which take turns with those of other rows, because the speed of a shared machine changes.
pub(super) struct Row<'a> {
    nodes: &'a Nodes,
    streams: Vec<Stream>,
    answered: usize,
    busy: Busy,
    /// `None` without `perf`, and for a figure that the nodes do not have.
    fsyncs: Option<f64>,
    counts: [Option<f64>; FIGURES.len()],
}

impl<'a> Row<'a> {
    pub(super) fn new(nodes: &'a Nodes, streams: &[(&Call, Offer)]) -> Self {
        let stream = |&(call, offer): &(&Call, _)| Stream {
            call: call.clone(),
            offer,
            figures: Figures::default(),
            failed: 0,
        };
        let streams = streams.iter().map(stream).collect();
        Self {
            nodes,
            streams,
            answered: 0,
            busy: Busy::default(),
            fsyncs: Some(0.0),
            counts: [Some(0.0); FIGURES.len()],
        }
    }

    /// Adds a slice. Its warm-up counts only for the costs.
    pub(super) async fn measure(
        &mut self,
        warm_up: Duration,
        length: Duration,
    ) -> Result<(), Failed> {
        let nodes = self.nodes;
        let before = nodes.counts(FIGURES)?;
        let perf = count::attach(nodes.processes.ids(), FSYNCS);
        let busy = nodes.processes.busy();
        let run = async |stream: Option<&mut Stream>| {
            let Some(Stream { call, offer, figures, failed }) = stream else { return 0 };
            let (early, it) = (call.run(*offer, warm_up).await, call.run(*offer, length).await);
            let answered = early.latencies.len() + it.latencies.len();
            figures.add(it.latencies, it.time);
            *failed += it.failed;
            answered
        };
        let mut streams = self.streams.iter_mut();
        let answered = tokio::join!(run(streams.next()), run(streams.next()));
        self.answered += answered.0 + answered.1;
        self.busy.add(&busy, &nodes.processes.busy());
        self.fsyncs = self.fsyncs.zip(perf.and_then(count::total).ok()).map(|it| it.0 + it.1);
        for ((sum, after), before) in self.counts.iter_mut().zip(nodes.counts(FIGURES)?).zip(before)
        {
            *sum = sum
                .zip(after)
                .map(|(sum, after)| sum + after.saturating_sub(before.unwrap_or(0)) as f64);
        }
        Ok(())
    }
}

impl fmt::Display for Row<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = Vec::from_iter(self.streams.iter().map(|it| {
            let offered = match it.offer {
                Offer::Rate(rate) | Offer::Crowd(rate, _) => format!("{rate} a second"),
                Offer::Clients(count) => format!("{count} at a time"),
            };
            format!("{:<10} {offered:<15} | {} {:>7}", it.call.name, it.figures, it.failed)
        }));
        let show = |count: Option<f64>, of: usize, digits| {
            count.map_or_else(
                || "-".to_owned(),
                |it| format!("{:.*}", digits, it / of.max(1) as f64),
            )
        };
        let [signed, checked, epochs, elections, views, resent] = self.counts;
        let [fsyncs, signed, checked] =
            [self.fsyncs, signed, checked].map(|it| show(it, self.answered, 2));
        let [elections, views, resent] = [elections, views, resent].map(|it| show(it, 1, 0));
        let [nodes, busiest, client] = [self.busy.of_all(), self.busy.of_busiest(), self.busy.own]
            .map(|it| show(Some(it.as_micros() as f64), self.answered, 1));
        write!(
            f,
            "{} | {nodes:>15} {busiest:>8} {client:>8} {fsyncs:>8} {signed:>8} {checked:>8} | {:>11} {elections:>9} {views:>11} {resent:>7}",
            lines.join(" | together with\n"),
            show(epochs, COUNT, 0),
        )
    }
}
