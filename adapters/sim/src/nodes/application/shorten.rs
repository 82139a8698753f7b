//! Leaves out steps of a failed run for as long as it shows the same mistake.

use super::failure::{Failure, Finding, Mistake, Totals};
use super::play::play;
use super::script::Schedule;
use super::subject::Subject;
use super::{LATER, repeated};
use crate::nodes::Kind;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The search ends after this time, with the shortest run so far.
const SEARCH: Duration = Duration::from_secs(20);

struct Search<'a> {
    subject: &'a Rc<Subject>,
    ends: Instant,
    script: Schedule,
    finding: Finding,
    told: Vec<String>,
}

/// The report of a run with this finding.
pub(super) fn shorten(
    subject: &Rc<Subject>,
    script: Schedule,
    (finding, told): (Finding, Vec<String>),
) -> Failure {
    let mut search = Search { subject, ends: Instant::now() + SEARCH, script, finding, told };
    search.run();
    let Search { script, finding: Finding { mistake, what, .. }, told: steps, .. } = search;
    Failure {
        application: subject.name,
        mistake,
        what,
        run: Some((script.seed, script.kind)),
        steps,
    }
}

impl Search<'_> {
    fn run(&mut self) {
        // Most mistakes need neither signatures nor a liar.
        let plain = Schedule { kind: Kind::Raft, liar: None, ..self.script.clone() };
        if self.script.kind != Kind::Raft && !self.attempt(plain) && self.script.liar.is_some() {
            self.attempt(Schedule { liar: None, ..self.script.clone() });
        }
        if let Some(last) = self.finding.step.map(|it| it as usize)
            && !self.keep(|it| it == last)
        {
            self.keep(|it| it <= last);
        }
        let mut length = self.script.steps.len().div_ceil(2);
        while length > 0 {
            let (mut from, before) = (0, self.script.steps.len());
            while from < self.script.steps.len() {
                if !self.keep(|it| !(from..from + length).contains(&it)) {
                    from += length;
                }
            }
            // Without one step, an earlier one may have become needless.
            let goes_on = length == 1 && self.script.steps.len() < before;
            length = if goes_on { 1 } else { length / 2 };
        }
    }

    /// Keeps only some steps, if the run still fails then.
    fn keep(&mut self, is_kept: impl Fn(usize) -> bool) -> bool {
        let steps = self.script.steps.iter().enumerate().filter(|it| is_kept(it.0));
        let steps = Vec::from_iter(steps.map(|it| *it.1));
        steps.len() < self.script.steps.len()
            && self.attempt(Schedule { steps, ..self.script.clone() })
    }

    fn attempt(&mut self, script: Schedule) -> bool {
        if Instant::now() >= self.ends {
            return false;
        }
        let mut played = play(self.subject, &script, Totals::default());
        if played.finding.is_none() && self.finding.mistake == Mistake::WallClock {
            std::thread::sleep(LATER);
            played.finding = repeated(self.subject, &mut played.samples);
        }
        let Some(finding) = played.finding.filter(|it| it.mistake == self.finding.mistake) else {
            return false;
        };
        (self.script, self.finding, self.told) = (script, finding, played.told);
        true
    }
}
