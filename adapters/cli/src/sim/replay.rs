//! `quorate sim replay`: runs the recorded inputs of a node again, and compares the outputs.

mod words;

use crate::output::{plain, show};
use crate::verdict::{Failure, Verdict, conclude};
use clap::Args;
use quorate::Machine as _;
use quorate::StateMachine;
use quorate::id::Slot;
use quorate::lease::Table;
use quorate_host::observer::recording::{End, Error, Head, Replay as Recording, Step};
use quorate_host::service::data::Beside;
use quorate_host::service::lease::table;
use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Args, Debug)]
pub(crate) struct Replay {
    /// The recording that `quorate serve --record` wrote.
    pub(crate) file: PathBuf,
    /// Print every step.
    #[arg(long)]
    transcript: bool,
    /// Stop after this step, and print the state of the node there [default: run all steps].
    #[arg(long, value_name = "STEP")]
    until: Option<u64>,
}

type Command = <Beside<Table> as StateMachine>::Command;
type Tape = Recording<Beside<Table>, BufReader<File>>;

impl Replay {
    pub(crate) fn run(self) -> ExitCode {
        match self.replay() {
            Ok(true) => ExitCode::SUCCESS,
            Ok(false) => ExitCode::FAILURE,
            Err(failure) => conclude(Err(failure)),
        }
    }

    /// Whether all outputs are the same. The last line that it prints says so.
    fn replay(&self) -> Result<bool, Failure> {
        let wrong = |error: &Error| {
            Failure::Usage(format!("{}: {error}", plain(&self.file.display().to_string())))
        };
        let file = File::open(&self.file).map_err(|error| wrong(&Error::Read(error)))?;
        let mut tape =
            Recording::open(BufReader::new(file), Beside::new(table())).map_err(|it| wrong(&it))?;
        introduce(&tape)?;
        let until = self.until.unwrap_or(u64::MAX);
        while tape.steps() < until {
            let Some(step) = tape.next().map_err(|error| wrong(&error))? else { break };
            let is_last = !step.is_same() || step.recorded.is_none();
            if self.transcript || is_last {
                tell(&step, &tape)?;
            }
            if !step.is_same() {
                describe(&tape)?;
                show("only the version that has recorded a node is certain to replay it alike")?;
                show(&differs(&step))?;
                return Ok(false);
            }
        }
        match tape.end() {
            End::Cut { at } => show(&format!("the recording breaks off in a record at byte {at}"))?,
            End::Full => show("the recording ends at its size limit; the node went on")?,
            End::Whole => {}
        }
        if self.until.is_some() {
            describe(&tape)?;
        }
        show(&format!("replay: ok steps={} hash={:016x}", tape.steps(), tape.sum().hash))?;
        Ok(true)
    }
}

/// Prints what the node was and how it began.
fn introduce(tape: &Tape) -> Verdict {
    let Head { program, kind, group, node, members, setup } = tape.head();
    let raft = &setup.raft;
    show(&format!(
        "node {node} of group {group} {members:?}, {}, recorded by quorate {}",
        plain(kind),
        plain(program)
    ))?;
    show(&format!(
        "boot {}, seed {:016x}, election timeout {} ms, heartbeat {} ms, clocks within {} ms",
        raft.boot,
        raft.seed,
        raft.election_timeout.as_millis(),
        raft.heartbeat.as_millis(),
        setup.clock.max_offset.as_millis()
    ))?;
    let (writes, entries) = tape.log();
    let snapshot = match tape.snapshot() {
        Some(snapshot) => format!("a snapshot of {}, {} bytes", snapshot.boundary, snapshot.size),
        None => "no snapshot".to_owned(),
    };
    show(&format!("on its disk: {snapshot}; {writes} writes with {entries} entries"))
}

/// Prints the state of the node after the steps so far.
fn describe(tape: &Tape) -> Verdict {
    let (replica, raft) = (tape.replica(), tape.replica().raft());
    let named =
        |slot: Option<Slot>| slot.map_or("none".to_owned(), |slot| words::member(slot, tape));
    show(&format!(
        "{} in term {}, voted for {}, led by {}",
        raft.role(),
        raft.term(),
        named(raft.vote()),
        named(raft.leader())
    ))?;
    show(&format!(
        "log after {} up to {}, durable {}, committed {}, applied {}",
        raft.log().start(),
        raft.log().last(),
        raft.durable(),
        raft.commit(),
        replica.applied().entry
    ))?;
    let deadline = replica.deadline().map(|at| format!("{} µs", at.as_micros()));
    show(&format!("next deadline: {}", deadline.as_deref().unwrap_or("none")))?;
    for (scope, lease) in replica.state().first().list("", None) {
        show(&format!(
            "lease {} of {}, token {}, until {} ms",
            plain(&scope.to_string()),
            plain(&lease.holder.to_string()),
            lease.token.index(),
            lease.expires_at.millis()
        ))?;
    }
    Ok(())
}

/// How the outputs of a step differ from the recorded ones.
fn differs(step: &Step<Command>) -> String {
    let (now, then) = (step.sum, step.recorded.unwrap_or_default());
    let what = match (now.outputs, then.outputs) {
        (now, then) if now == then => "the outputs or the state differ".to_owned(),
        (now, then) => format!("{now} outputs instead of {then}"),
    };
    format!(
        "replay: differs at step={} hash={:016x} recorded={:016x}: {what}",
        step.number, now.hash, then.hash
    )
}

/// Prints a step: the input, then each output on a line.
fn tell(step: &Step<Command>, tape: &Tape) -> Verdict {
    let micros = step.now.mono.as_micros();
    let at = format!("{}.{:03}", micros / 1_000, micros % 1_000);
    let refused = step.refused.map_or(String::new(), |why| format!(": refused, {why}"));
    let input = plain(&words::input(&step.given, tape));
    show(&format!("{:>6} {at:>12} {input}{refused}", step.number))?;
    for output in &step.outputs {
        show(&format!("{:>20}{}", "", plain(&words::output(output, tape))))?;
    }
    if step.recorded.is_none() {
        show("the recording has no result of this step: the node ended during it")?;
    }
    Ok(())
}
