//! Writes runs of `quorate sim run --machine raft` as traces, which the specification in
//! `tests/spec` must explain. `tests/spec/check` runs it.
//!
//! `trace_raft FIRST END EVENTS` runs the seeds from FIRST to END, without END. It prints the first
//! EVENTS events of each run as the TLA+ module `Recorded`. It fails if a run violates a guarantee,
//! or differs from the run without a trace. The module is complete even then.

mod member;
mod tla;
mod trace;
mod traced;

use quorate_sim::swarm::run::{Machine, Plan, run};
use std::process::ExitCode;

fn main() -> ExitCode {
    let numbers: Result<Vec<u64>, _> = std::env::args().skip(1).map(|word| word.parse()).collect();
    let Ok(&[first, end, events]) = numbers.as_deref() else {
        eprintln!("usage: trace_raft FIRST END EVENTS");
        return ExitCode::from(2);
    };
    let plan = Plan { machine: Machine::Raft, events, ..Plan::default() };
    let (mut runs, mut code) = (Vec::new(), ExitCode::SUCCESS);
    for seed in first..end {
        let (report, trace) = traced::run(seed, &plan);
        runs.push(trace.finish(seed, report.options.setup(seed).founders()));
        if let Some(violation) = report.violation {
            eprintln!("seed {seed}: {violation}");
            code = ExitCode::FAILURE;
        } else if report.hash != run(seed, &plan).hash {
            eprintln!("seed {seed}: the run differs from the run without a trace");
            code = ExitCode::FAILURE;
        }
    }
    println!("---- MODULE Recorded ----\nEXTENDS Values\nRuns == <<");
    println!("{}\n>>\n====", runs.join(",\n"));
    code
}
