//! The commands of a run, and the state that they begin with.

use super::ledger::{Command, Ledger, Novel, Padding};
use quorate::__private::sandbox::{Family, Purpose, Setup, scaled};
use quorate::data::Text;
use quorate::limits::{COMMAND, MOST, SNAPSHOT_RESERVE, TEXT};
use quorate::rng::Rng;

/// The bytes of a frame that a command cannot use, and the most that a command has beside its padding or its text.
const AROUND_COMMAND: usize = 320;
const AROUND_PADDING: usize = 13;
/// About the bytes of a counter in a document.
const COUNTER: usize = 80;

/// What outgrows the snapshot. A run has one, so that its failure names the cause.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Growth {
    State,
    Responses,
    Merges,
}

#[derive(Debug)]
pub(super) struct Workload {
    pub(super) growth: Growth,
    /// Whether the first release fails at a command, or cannot decode one.
    pub(super) is_risky: bool,
    /// The bytes of the first snapshot beside its structure.
    pub(super) padding: u32,
    /// The most bytes that the state machine lets a command ask for.
    most_padding: usize,
    setup: Setup,
    /// How many commands there were, and how many more may be counters. No command removes a counter, so all must fit the document.
    count: u64,
    counters: usize,
}

impl Workload {
    /// Also lowers the limit of the snapshot, in a run that is to reach it.
    pub(super) fn draw(setup: &mut Setup, has_liars: bool, rng: &mut Rng) -> Self {
        let families = setup.conditions.families;
        let mut most_padding = 0;
        if families.has(Family::Limits) {
            setup.snapshot = (4 << 10 << rng.below(4)).min(MOST.snapshot);
            most_padding = match rng.below(2) {
                // A liar forges commands that no correct leader would take. So `apply` must keep the state within the reserve.
                _ if has_liars && SNAPSHOT_RESERVE == 1 => setup.snapshot / 4,
                0 => setup.snapshot * 9 / 8,
                _ => setup.snapshot * 5,
            };
        }
        // A link carries it in 30 s at most.
        let most = setup.conditions.link.rate.map_or(1, |it| 30 * it).min(128 << 10);
        let most = most.min(setup.snapshot as u64 / 8);
        let mut it = Self {
            growth: [Growth::State, Growth::Responses, Growth::Merges][rng.below(3) as usize],
            is_risky: rng.below(3) == 0,
            padding: scaled(rng, most.div_ceil(64), most) as u32,
            most_padding,
            setup: *setup,
            count: 0,
            counters: 0,
        };
        it.counters = it.first_state().document.limit() / COUNTER;
        it
    }

    pub(super) fn first_state(&self) -> Ledger {
        let has_limits = self.setup.conditions.families.has(Family::Limits);
        let mut state = Ledger::new(self.most_padding as u32);
        state.padding = Padding(self.padding);
        if has_limits {
            state.document.set_limit(self.setup.snapshot / 4);
        }
        state
    }

    pub(super) fn command(&mut self, purpose: Purpose, choice: u8) -> Command {
        self.count += 1;
        let longest = (self.setup.frame - AROUND_COMMAND).min(COMMAND) - AROUND_PADDING;
        match purpose {
            Purpose::Mergeable if choice < 224 && self.counters > 0 => {
                self.counters -= 1;
                Command::Count(self.count)
            }
            Purpose::Any | Purpose::Mergeable => {
                let length = if choice % 8 == 7 { longest } else { 0 };
                Command::List(self.count, Padding(length as u32))
            }
            Purpose::Lease { holder } => {
                let timeouts = 4 << (choice % 4 * 2);
                let millis = self.setup.conditions.timeout.as_millis() * timeouts;
                Command::Acquire { holder: holder as u8, millis: millis as u32 }
            }
            Purpose::SecondRelease if self.is_risky => Command::ListRisky(self.count),
            Purpose::SecondRelease => Command::ListNovel(Novel(self.count)),
            Purpose::Grow => {
                let part_of = |bytes: usize| (bytes * usize::from(choice) / 255) as u32;
                match self.growth {
                    Growth::State => Command::Resize(part_of(self.most_padding)),
                    Growth::Responses => Command::Recite(part_of(self.setup.snapshot / 7)),
                    Growth::Merges => {
                        let text = Text::new(&"x".repeat(longest.min(TEXT)));
                        Command::Write(self.count, text.expect("it is short enough"))
                    }
                }
            }
            Purpose::Shrink => Command::Shrink,
            Purpose::Query => Command::Show,
        }
    }
}
