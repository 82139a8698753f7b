//! What a seed chooses once for a run. The limits are small, so that short runs reach them.

use crate::choices::Choices;
use quorate::crdt::Document;
use quorate::data::{Data, Place, Text};
use quorate::group::Mergeable;
use quorate::group::degraded::Config;
use quorate::limits::ACTORS;
use quorate::rules::RulesNumber;
use quorate::time::Span;

#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    /// The rules with which the log begins.
    pub(super) rules: RulesNumber,
    /// How many removals a document remembers. None for the default.
    pub(super) history: Option<usize>,
    /// How many bytes it holds. None for the default.
    pub(super) room: Option<usize>,
    /// About how many bytes one part has.
    pub(super) part: usize,
    /// How many former members have changed the document before the run.
    pub(super) former: u64,
    /// How many names the clients use, besides those that all of them change often.
    pub(super) names: u64,
}

impl Settings {
    /// The newest rules, and documents with their default limits.
    pub(super) const PLAIN: Self = Self {
        rules: RulesNumber::NEWEST,
        history: None,
        room: None,
        part: 300,
        former: 0,
        names: 8,
    };

    pub(super) fn choose(rng: &mut Choices) -> Self {
        let mut settings = Self {
            history: rng.pick([Some(2), Some(8), Some(40), None]),
            part: rng.pick([150, 300, 1_000]),
            names: rng.pick([2, 8, 30]),
            ..Self::PLAIN
        };
        match rng.below(50) {
            0..10 => settings.rules = RulesNumber::FIRST,
            10..25 => settings.room = Some(rng.pick([1_000, 3_000])),
            // Actors retire once there are more than half of `ACTORS`. Long version vectors make such a run slow.
            25 => settings.former = ACTORS as u64 / 2 - 1 - rng.below(3),
            _ => {}
        }
        settings
    }

    pub(super) fn config(self) -> Config {
        let mut config = Config::new();
        (config.after, config.longest, config.bytes) = (Span::millis(500), Span::secs(4), 2_000);
        (config.exchange.interval, config.exchange.bytes) = (Span::millis(50), self.part);
        config
    }

    pub(super) fn first_state(self) -> Data {
        let mut state = Data::with_rules(self.rules);
        self.set_history(state.document_mut());
        if let Some(room) = self.room {
            state.document_mut().set_limit(room);
        }
        state
    }

    /// Gives a document the history of this run. Before rules 3 its encoding does not say how long that is.
    pub(super) fn set_history(self, document: &mut Document<Place, Text>) {
        if let Some(records) = self.history {
            document.set_history(records);
        }
    }
}
