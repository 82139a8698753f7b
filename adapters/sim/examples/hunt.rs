//! Searches for a planted bug: runs simulated seeds until one fails, and prints the result like
//! `quorate sim run`. It is a program of its own so that it compiles quickly after each change of
//! the code.
//!
//! `hunt raft|replica|node|raft-node|group|partition|member|pbft|council|sense FIRST END` runs the seeds from FIRST to END, without END.
//! `raft-node` is `--machine node --kind raft`.
//! With a folder as a fourth argument, it writes the event log of the failing run there. Runs of
//! `raft` and `replica` are reduced to a short failing run first.

use quorate_sim::swarm::oracle::Violation;
use quorate_sim::swarm::run::{Machine, Plan, run, shrink};
use quorate_sim::{byzantine, detection, hybrid, member, nodes, partition};
use std::path::Path;
use std::process::ExitCode;

/// The simulator to run.
#[derive(Clone, Copy)]
enum Simulator {
    Swarm(Plan),
    Nodes(fn(u64, bool) -> nodes::Report),
    Hybrid,
    Partition,
    Member,
    Byzantine(fn(u64, Option<usize>, bool) -> byzantine::Report),
    Detection,
}

impl Simulator {
    /// The simulator for a machine, with the default options of `quorate sim run` and `quorate sim
    /// sense`.
    fn of(machine: &str) -> Option<Self> {
        let swarm = |machine| Self::Swarm(Plan { machine, ..Plan::default() });
        match machine {
            "raft" => Some(swarm(Machine::Raft)),
            "replica" => Some(swarm(Machine::Replica)),
            "node" => Some(Self::Nodes(nodes::run)),
            "raft-node" => {
                Some(Self::Nodes(|seed, story| nodes::run_kind(seed, nodes::Kind::Raft, story)))
            }
            "group" => Some(Self::Hybrid),
            "partition" => Some(Self::Partition),
            "member" => Some(Self::Member),
            "pbft" => Some(Self::Byzantine(byzantine::run)),
            "council" => Some(Self::Byzantine(byzantine::hosted::run)),
            "sense" => Some(Self::Detection),
            _ => None,
        }
    }

    /// Runs a seed. Returns the violated guarantee, if any.
    fn run(&self, seed: u64) -> Option<Violation> {
        let violation = |oracle, what| Violation { oracle, what };
        match self {
            Self::Swarm(plan) => run(seed, plan).violation,
            Self::Nodes(run) => run(seed, false).violation,
            Self::Hybrid => hybrid::run(seed, None, false).violation,
            Self::Partition => partition::run(seed, false).violation,
            Self::Member => {
                member::run(seed, None, false).violation.map(|it| violation(it.0, it.1))
            }
            Self::Byzantine(run) => {
                let broken = run(seed, None, false).broken?;
                Some(violation(broken.promise, broken.what))
            }
            Self::Detection => {
                let broken = detection::run(seed, detection::Network::Lan).err()?;
                Some(violation(broken.promise, broken.what))
            }
        }
    }

    /// The event log of a failing run.
    fn story(&self, seed: u64, violation: &Violation) -> String {
        match self {
            Self::Swarm(plan) => {
                let shrunk = shrink(seed, plan, violation);
                println!("sim: shrunk events={} actions={}", shrunk.events, shrunk.actions.len());
                shrunk.trace.to_string()
            }
            Self::Nodes(run) => run(seed, true).story.unwrap_or_default(),
            Self::Hybrid => hybrid::run(seed, None, true).story.unwrap_or_default(),
            Self::Partition => partition::run(seed, true).story.unwrap_or_default(),
            Self::Byzantine(run) => run(seed, None, true).story.unwrap_or_default(),
            Self::Member => member::run(seed, None, true).story.unwrap_or_default(),
            Self::Detection => violation.to_string(),
        }
    }
}

fn main() -> ExitCode {
    let words: Vec<_> = std::env::args().skip(1).collect();
    let words: Vec<_> = words.iter().map(String::as_str).collect();
    let (machine, first, end, folder) = match words[..] {
        [machine, first, end] => (machine, first, end, None),
        [machine, first, end, folder] => (machine, first, end, Some(Path::new(folder))),
        _ => return usage(),
    };
    let seeds = (first.parse::<u64>(), end.parse::<u64>());
    let (Some(simulator), (Ok(first), Ok(end))) = (Simulator::of(machine), seeds) else {
        return usage();
    };
    for seed in first..end {
        let Some(violation) = simulator.run(seed) else { continue };
        println!("seed {seed}: {violation}");
        if let Some(folder) = folder {
            let file = folder.join(format!("{seed}.txt"));
            let written = std::fs::create_dir_all(folder)
                .and_then(|()| std::fs::write(&file, simulator.story(seed, &violation)));
            if let Err(error) = written {
                eprintln!("{}: cannot be written: {error}", file.display());
            }
        }
        println!("sim: failed seed={seed} oracle={}", violation.oracle);
        return ExitCode::FAILURE;
    }
    println!("sim: ok seeds={}", end.saturating_sub(first));
    ExitCode::SUCCESS
}

fn usage() -> ExitCode {
    eprintln!(
        "usage: hunt raft|replica|node|raft-node|group|partition|member|pbft|council|sense FIRST END [FOLDER]"
    );
    ExitCode::from(2)
}
