//! The situations that should occur in some run of a PBFT group, and their counters.

use crate::world::{counters, coverage_lines, situations};
use quorate::Event;
use quorate::event::ViewLeft;
use quorate::pbft::{Evidence, Output};

situations! {
    /// A situation.
    pub enum Mark {
        Crash = "crashes of correct members",
        LostWrites = "crashes that lost writes",
        TornStep = "crashes in the middle of a step",
        Image = "logs replaced by an image",
        Part = "partitions",
        Cut = "links cut in one direction",
        Death = "liars that stopped for good",
        Committed = "values committed",
        Null = "null values executed",
        Again = "requests committed twice and executed once",
        Stable = "checkpoints that became stable",
        ViewEntered = "views entered by correct members",
        Relayed = "new-view messages relayed by other members",
        Overdue = "views left because a request was not executed in time",
        Fruitless = "views left because no new-view message arrived in time",
        Overtaken = "views left because other members had left them",
        Equivocation = "views left because the primary contradicted itself",
        TurnOver = "views left because the turn of the primary was over",
        TwoVotes = "accusations of contradicting votes",
        TwoStates = "accusations of contradicting checkpoints",
        TwoChanges = "accusations of contradicting view-change messages",
        TwoNewViews = "accusations of contradicting new-view messages",
        Fetch = "states fetched",
        Want = "payloads requested from other members",
        Forward = "requests forwarded",
        Overslept = "deadlines that a member noticed much too late",
        StampTooEarly = "proposals with a time stamp too far ahead of a member's clock",
        Pause = "pauses of members",
        Forged = "forged packets rejected",
        TwoBeginnings = "views that their primary began in two ways",
        Carried = "members that entered a view with values committed before",
        Lied = "packets that liars changed or invented",
        Healed = "runs in which everything was executed in the end",
    }
}

counters!(Mark);

impl Marks {
    /// Counts an event of a correct member.
    pub fn happened(&mut self, event: &Event) {
        self.hit(match event {
            Event::ViewLeft { why: ViewLeft::RequestOverdue, .. } => Mark::Overdue,
            Event::ViewLeft { why: ViewLeft::Fruitless, .. } => Mark::Fruitless,
            Event::ViewLeft { why: ViewLeft::Overtaken, .. } => Mark::Overtaken,
            Event::ViewLeft { why: ViewLeft::Equivocation, .. } => Mark::Equivocation,
            Event::ViewLeft { why: ViewLeft::TurnOver, .. } => Mark::TurnOver,
            Event::Overslept { .. } => Mark::Overslept,
            Event::StampTooEarly { .. } => Mark::StampTooEarly,
            _ => return,
        });
    }

    /// Counts an output of a correct member.
    pub fn told(&mut self, output: &Output) {
        self.hit(match output {
            Output::Committed { .. } => Mark::Committed,
            Output::Accuse(evidence) => return self.accused(evidence),
            Output::Stable(_) => Mark::Stable,
            Output::Entered { .. } => Mark::ViewEntered,
            Output::Fetch(_) => Mark::Fetch,
            Output::Want { .. } => Mark::Want,
            Output::Forward { .. } => Mark::Forward,
            _ => return,
        });
    }

    /// Counts an accusation by a correct member.
    pub fn accused(&mut self, evidence: &Evidence) {
        self.hit(match evidence {
            Evidence::Votes { .. } => Mark::TwoVotes,
            Evidence::Checkpoints { .. } => Mark::TwoStates,
            Evidence::ViewChanges { .. } => Mark::TwoChanges,
            Evidence::NewViews { .. } => Mark::TwoNewViews,
        });
    }

    /// One line for each situation, except those in `never`.
    pub fn lines(&self, never: &[Mark]) -> String {
        let never: Vec<_> = never.iter().map(|it| *it as usize).collect();
        coverage_lines(&[Mark::WORDS], &self.0, &never)
    }
}
