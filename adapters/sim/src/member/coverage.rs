//! Counts the situations that runs of whole members reach.

use super::ledger::{Command, Ledger};
use quorate::__private::sandbox::{Note, Setting};
use quorate::Event;
use quorate::member::client::{Outcome, Refusal, Request};
use quorate::member::{Output, Status};
use std::collections::BTreeMap;

/// How often each situation has occurred.
#[derive(Clone, Debug, Default)]
pub struct Marks(BTreeMap<&'static str, u64>);

impl Marks {
    pub(super) fn count(&mut self, note: &Note<Ledger>) {
        let what = match note {
            Note::Did(what) => what,
            Note::Lies => "liars",
            Note::Erased => "disks erased",
            Note::Lost => "nodes lost for good",
            Note::Release(2) => "upgrades",
            Note::ClockSet(Setting::Absent) => "wall clocks that are absent",
            Note::ClockSet(Setting::In1970) => "wall clocks in 1970",
            Note::ClockSet(Setting::Drifting(_)) => "wall clocks that drift",
            Note::ClockSet(Setting::Ahead(_)) => "wall clocks set",
            Note::Asked(
                _,
                Request::Normal(Command::Acquire { .. })
                | Request::Critical(Command::Acquire { .. }),
            ) => "requests for the lease",
            Note::Ended(_, Outcome::ResponseTooLong) => "responses that were too long",
            Note::Concluded(_, Outcome::Done(_), _) => "proposals done",
            Note::Concluded(_, Outcome::Unknown, _) => "proposals with an unknown outcome",
            Note::Concluded(..) => "proposals refused later",
            Note::Reported(Some(_), _) => "reports of applied commands",
            Note::Output(Output::Transferred(true)) => "transfers of leadership",
            Note::Output(Output::Transferred(false)) => "transfers that failed",
            Note::Fragment => "fragments",
            Note::Image => "images",
            Note::Read(..) => "reads",
            Note::Ended(_, Outcome::Done(_)) => "commands answered",
            Note::Ended(_, Outcome::Unmerged(_)) => "commands answered without a quorum",
            Note::Ended(_, Outcome::Changed) => "generations",
            Note::Ended(_, Outcome::Refused(Refusal::StateTooLarge)) => {
                "commands refused for their growth"
            }
            Note::Ended(_, Outcome::Refused(_)) => "requests refused",
            Note::Output(Output::Evidence { .. }) => "pieces of evidence",
            Note::Output(Output::Status(Status::Left)) => "members that left",
            Note::Output(Output::Event(event)) => match event {
                Event::ViewEntered { view } if view.number() > 0 => "view changes",
                Event::Installed { .. } => "states fetched",
                Event::Misled { .. } => "members misled",
                Event::EpochOpened { .. } => "epochs opened",
                Event::StateTooLarge { .. } => "states above their limit",
                Event::StateFits => "states that fit again",
                Event::SessionEvicted { .. } => "sessions evicted",
                _ => return,
            },
            _ => return,
        };
        *self.0.entry(what).or_default() += 1;
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        other.0.iter().for_each(|(what, count)| *self.0.entry(what).or_default() += count);
    }

    /// One line for each situation that has occurred.
    #[must_use]
    pub fn lines(&self) -> String {
        let lines: String =
            self.0.iter().map(|(what, count)| format!("\n  {count:>10}  {what}")).collect();
        format!("marks       {} hit{lines}", self.0.len())
    }
}
