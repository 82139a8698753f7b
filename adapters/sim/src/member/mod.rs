//! Random runs of whole [members](quorate::member) and their clients over bytes, in all four combinations of modes.
//!
//! | name | guarantee |
//! |---|---|
//! | M1 | no command takes effect twice |
//! | M2 | no command takes effect that was refused, or never sent |
//! | M3 | all members apply the same commands, and each answered one stays at the place that its answer names |
//! | M4 | a read shows all that was answered or read before it began |
//! | M5 | a change that was answered without a quorum is merged, unless its member is removed or erased |
//! | M6 | no correct member stops, leaves unasked, or cannot start from its files |
//! | M7 | no correct member is accused |
//! | M8 | after a few ticks, a member's deadline lies ahead |
//! | M9 | after the faults, changes end, commands are answered, members reach one state, and one with erased files stops |
//!
//! With liars, M1 to M3 are about critical commands, and M4 and M5 are not promised.

mod coverage;
mod ledger;
mod oracle;
#[cfg(test)]
mod tests;

pub use coverage::Marks;

use ledger::{Command, Ledger};
use oracle::Oracle;
use quorate::__private::sandbox::{
    Finding, Note, Observer, SandboxKeys, Schedule, Setup, TestKeys,
};
use quorate::id::NodeId;
use quorate::member::{Hybrid, Merging, Mode, Raft};
use quorate::{Position, quorum, rng::Rng, time::Instant};
use std::fmt::Write;

/// How many actions a run has.
const ACTIONS: usize = 400;

/// The result of a run.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// How many steps the members took.
    pub events: u64,
    /// A hash of their order and their times.
    pub hash: u64,
    /// How much time was simulated, in microseconds.
    pub span: u64,
    /// What happened.
    pub marks: Marks,
    /// The first guarantee that was violated: its name, and what happened.
    pub violation: Option<(&'static str, String)>,
    /// The event log, if it was requested.
    pub story: Option<String>,
}

/// Runs a seed. With a number of liars, every seed has a hybrid group. Otherwise three in four have one, and most of those have liars.
#[must_use]
pub fn run(seed: u64, liars: Option<usize>, with_log: bool) -> Report {
    let mut rng = Rng::new(seed);
    let is_hybrid = liars.is_some() || seed % 8 >= 2;
    let founders = if is_hybrid { [4, 4, 5, 7] } else { [3, 3, 4, 5] }[rng.below(4) as usize];
    let usual = if is_hybrid { quorum::liars(founders).min(rng.below(4) as usize) } else { 0 };
    let frame = [384, 512, 1_232][rng.below(3) as usize];
    let setup = Setup { seed: rng.draw(), founders, liars: liars.unwrap_or(usual), frame };
    // Each seed leaves some actions out, so that the others have more effect.
    let allowed: Vec<_> = (0..=u8::MAX).filter(|_| rng.below(3) > 0).collect();
    let actions: Vec<_> = (0..ACTIONS)
        .flat_map(|_| [allowed[rng.below(allowed.len() as u64) as usize], rng.draw() as u8])
        .collect();
    let report = Report { seed, story: with_log.then(String::new), ..Report::default() };
    let mut run = Run { setup, report, oracle: Oracle::default(), commands: 0 };
    let (mode, result) = match (is_hybrid, seed % 2 == 1) {
        (false, false) => ("Raft", run.play::<Raft<_>>(&actions)),
        (false, true) => ("Merging<Raft>", run.play::<Merging<Raft<_>>>(&actions)),
        (true, false) => ("Hybrid", run.play::<Hybrid<_, TestKeys>>(&actions)),
        (true, true) => ("Merging<Hybrid>", run.play::<Merging<Hybrid<_, TestKeys>>>(&actions)),
    };
    let describe = |(name, what)| {
        (name, format!("{what}\n{mode}, {founders} founders, {} liars", setup.liars))
    };
    Report { violation: result.err().map(describe), ..run.report }
}

struct Run {
    setup: Setup,
    report: Report,
    oracle: Oracle,
    commands: u64,
}

impl Run {
    fn play<M: Mode<State = Ledger, Keys: SandboxKeys>>(
        &mut self,
        actions: &[u8],
    ) -> Result<(), Finding> {
        Schedule::<M>::new(self.setup, Ledger::new(), self)?.run(actions)
    }
}

impl Observer<Ledger> for Run {
    fn command(&mut self, choice: u8, may_diverge: bool) -> Option<Command> {
        self.commands += 1;
        // Some are as long as a command can be.
        let length = if choice % 8 == 7 { self.setup.frame - 333 } else { 0 };
        Some(if may_diverge && choice < 224 {
            Command::Count(self.commands)
        } else {
            Command::List(self.commands, "x".repeat(length))
        })
    }

    fn note(&mut self, now: Instant, node: NodeId, note: &Note<Ledger>) -> Result<(), Finding> {
        let Report { events, hash, span, marks, story, .. } = &mut self.report;
        *span = now.as_micros();
        match (note, story) {
            (Note::Stepped | Note::Ticked { .. }, _) => {
                (*events, *hash) =
                    (*events + 1, Rng::new(*hash ^ *span << 8 ^ node.number()).draw())
            }
            (Note::Fragment, _) | (_, None) => {}
            (_, Some(story)) => {
                _ = writeln!(story, "{span:>10} node {node}: {:.160}", format!("{note:?}"))
            }
        }
        marks.count(note);
        self.oracle.note(node, note)
    }

    fn applied(&mut self, node: NodeId, _: Position, state: &Ledger) -> Result<(), Finding> {
        self.oracle.applied(node, state)
    }

    fn is_complete(&self, state: &Ledger) -> Result<(), Finding> {
        self.oracle.is_complete(state)
    }
}
