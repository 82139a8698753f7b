//! `quorate sim`: the commands of the simulator, one file each.

mod explore;
mod history;
mod planted;
mod replay;
mod run;
mod script;
mod seeds;
mod sense;
mod twins;

use crate::verdict::conclude;
use clap::Subcommand;
use std::process::ExitCode;

#[derive(Subcommand, Debug)]
pub(crate) enum Sim {
    /// Run groups with injected faults, one run for each seed, and check their guarantees after every event.
    Run(run::Run),
    /// Run failure detectors and gossip with injected faults, then check that they find exactly the dead
    /// nodes.
    Sense(sense::Sense),
    /// Run a PBFT group of four in which one member runs twice, under every schedule of partitions.
    Twins(twins::Twins),
    /// Test the simulator: build known bugs into a copy of the sources, and check that it finds them.
    Planted(planted::Planted),
    /// Check every reachable state of a small group (model checking).
    Explore(explore::Explore),
    /// Check whether a history of client operations is linearizable.
    CheckHistory(history::CheckHistory),
    /// Run the recorded inputs of a node again, and check that the outputs are the same.
    Replay(replay::Replay),
    /// Control a Raft group by a script of timeouts, messages and writes.
    Script(script::Script),
}

/// Runs a command of the simulator. The last line that it prints is the result.
pub(crate) fn run(command: Sim) -> ExitCode {
    match command {
        Sim::Run(run) => run.run(),
        Sim::Sense(sense) => sense.run(),
        Sim::Twins(twins) => twins.run(),
        Sim::Planted(planted) => planted.run(),
        Sim::Explore(explore) => explore.run(),
        Sim::CheckHistory(check) => check.run(),
        Sim::Replay(replay) => replay.run(),
        Sim::Script(script) => conclude(script.run()),
    }
}
