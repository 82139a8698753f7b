//! One seed.

use super::Report;
use super::ledger::{Command, Ledger, select_release};
use super::oracle::Oracle;
use super::workload::Workload;
use quorate::__private::sandbox::{
    Action, Conditions, Families, Family, Finding, MeteredKeys, Note, Observer, Purpose,
    SandboxKeys, Schedule, Setup,
};
use quorate::id::NodeId;
use quorate::limits::MOST;
use quorate::member::{Hybrid, Merging, Mode, Raft};
use quorate::time::{Instant, Span};
use quorate::{Position, quorum, rng::Rng};
use std::collections::BTreeMap;
use std::fmt::Write;

/// How many actions a run has.
const ACTIONS: usize = 400;
/// The most founders. A board has five seats.
const FOUNDERS: usize = if MOST.members < 8 { 4 } else { 7 };

/// Runs a seed as [`run`](super::run) does, with these switches for families of faults.
#[must_use]
pub fn run_with(switches: Families, seed: u64, liars: Option<usize>, with_log: bool) -> Report {
    let rng = &mut Rng::new(seed);
    let is_hybrid = liars.is_some() || seed % 8 >= if switches == Families::NONE { 2 } else { 4 };
    let mut conditions = Conditions::draw(switches.of_seed(seed), FOUNDERS as u64, rng);
    if conditions.families.has(Family::Changes) && rng.below(2) == 0 {
        // The timeout for a WAN. Not every wait of a founder follows from it.
        conditions.timeout = conditions.timeout.max(Span::secs(1));
    }
    let sizes = match (is_hybrid, conditions.families.has(Family::Changes)) {
        (true, _) => [4, 4, 5, 7],
        (false, true) => [1, 1, 2, 3],
        (false, false) if conditions.families == Families::NONE => [3, 3, 4, 5],
        (false, false) => [2, 3, 3, 5],
    };
    let founders = sizes[rng.below(4) as usize].min(FOUNDERS);
    let usual = if is_hybrid { quorum::liars(founders).min(rng.below(4) as usize) } else { 0 };
    let frame = [384, 512, 1_232][rng.below(3) as usize];
    let mut setup = Setup { conditions, select_release, ..Setup::new(rng.draw(), founders, frame) };
    let liars = liars.unwrap_or(usual);
    let mut run = Run {
        workload: Workload::draw(&mut setup, liars > 0, rng),
        setup,
        liars,
        report: Report { seed, story: with_log.then(String::new), ..Report::default() },
        oracle: Oracle::default(),
    };
    let actions = draw_actions(rng);
    let (mode, result) = match (is_hybrid, seed % 2 == 1) {
        (false, false) => ("Raft", run.play::<Raft<_>>(&actions)),
        (false, true) => ("Merging<Raft>", run.play::<Merging<Raft<_>>>(&actions)),
        (true, false) => ("Hybrid", run.play::<Hybrid<_, MeteredKeys>>(&actions)),
        (true, true) => ("Merging<Hybrid>", run.play::<Merging<Hybrid<_, MeteredKeys>>>(&actions)),
    };
    let describe = |(name, what)| (name, format!("{what}\n{mode}, {}", run.describe()));
    Report { violation: result.err().map(describe), ..run.report }
}

/// Each seed leaves some faults out, and some of the bytes of every action, so that the others have more effect.
fn draw_actions(rng: &mut Rng) -> Vec<u8> {
    let mut is_drawn = BTreeMap::new();
    let mut allowed = Vec::new();
    for byte in 0..=u8::MAX {
        let action = Action::of(byte);
        let has_action =
            *is_drawn.entry(action).or_insert_with(|| !action.is_usual_fault() || rng.below(4) > 0);
        if has_action && rng.below(4) > 0 {
            allowed.push(byte);
        }
    }
    let action = |_| [allowed[rng.below(allowed.len() as u64) as usize], rng.draw() as u8];
    (0..ACTIONS).flat_map(action).collect()
}

struct Run {
    setup: Setup,
    liars: usize,
    workload: Workload,
    report: Report,
    oracle: Oracle,
}

impl Run {
    fn play<M: Mode<State = Ledger, Keys: SandboxKeys>>(
        &mut self,
        actions: &[u8],
    ) -> Result<(), Finding> {
        let liars = self.liars;
        Schedule::<M>::new(self.setup, self.workload.first_state(), self)?
            .with_liars(liars)?
            .run(actions)
    }

    /// The group, and what each family of the run has drawn.
    fn describe(&self) -> String {
        let Setup { founders, snapshot, conditions, .. } = self.setup;
        let Conditions { link, client_link, processor, timeout, .. } = conditions;
        let Workload { growth, is_risky, padding, .. } = self.workload;
        let mut text =
            format!("{founders} founders, {} liars, a timeout of {timeout:?}", self.liars);
        for family in conditions.families.iter() {
            let drawn = match family {
                Family::Releases if is_risky => ": a command fails".to_owned(),
                Family::Releases => ": a command is new".to_owned(),
                Family::Limits => format!(": {growth:?} beyond {snapshot} bytes"),
                Family::SlowLinks => {
                    format!(": {link:?}, clients {:?} away, {padding} bytes", client_link.latency)
                }
                Family::SlowProcessors => format!(": {:?} for a check", processor.check),
                Family::HungDisks | Family::WallClocks | Family::Changes => String::new(),
            };
            _ = write!(text, "; {}{drawn}", family.name());
        }
        text
    }
}

impl Observer<Ledger> for Run {
    fn command(&mut self, purpose: Purpose, choice: u8) -> Option<Command> {
        Some(self.workload.command(purpose, choice))
    }

    fn note(&mut self, now: Instant, node: NodeId, note: &Note<Ledger>) -> Result<(), Finding> {
        let report = &mut self.report;
        report.span = now.as_micros();
        match (note, &mut report.story) {
            (Note::Stepped | Note::Ticked { .. }, _) => {
                report.events += 1;
                report.hash = Rng::new(report.hash ^ report.span << 8 ^ node.number()).draw();
            }
            (Note::Fragment, _) | (_, None) => {}
            (Note::Read(number, state), Some(story)) => {
                _ = writeln!(
                    story,
                    "{:>10} node {node}: Read({number}, {:?})",
                    report.span, state.head
                );
            }
            (_, Some(story)) => {
                _ = writeln!(
                    story,
                    "{:>10} node {node}: {:.160}",
                    report.span,
                    format!("{note:?}")
                );
            }
        }
        report.marks.count(note);
        self.oracle.note(now, node, note)
    }

    fn applied(&mut self, node: NodeId, _: Position, state: &Ledger) -> Result<(), Finding> {
        self.oracle.applied(node, state)
    }

    fn is_complete(&self, state: &Ledger) -> Result<(), Finding> {
        self.oracle.is_complete(state)
    }
}
