//! The commands of the clients.

use super::settings::Settings;
use super::traced::Made;
use crate::choices::Choices;
use quorate::crdt::{Actor, Wanted};
use quorate::data::{Command, Data, Text};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::lease::Name;
use quorate::rules::RulesNumber;

pub(super) fn name(text: &str) -> Name {
    Name::new(text).expect("a short name")
}

pub(super) fn text(text: &str) -> Text {
    Text::new(text).expect("a short text")
}

/// Any change. Half of them go to two names, so that the sides of a split contradict each other.
pub(super) fn change(rng: &mut Choices, settings: Settings) -> Command {
    // One choice makes the whole command, so that a fuzzer's bytes are enough for many.
    let rng = &mut Choices::new(rng.draw());
    let is_hot = rng.below(2) == 0;
    let name = match is_hot {
        true => name(&format!("hot{}", rng.below(2))),
        false => name(&format!("n{}", rng.below(settings.names))),
    };
    let element = text(&rng.below(4).to_string());
    match rng.below(if is_hot { 16 } else { 61 }) {
        15 => Command::Delete { name },
        kind => match kind % 15 {
            // Old rules let a counter saturate.
            0 if settings.rules == RulesNumber::NEWEST && rng.below(4) == 0 => {
                Command::Add { name, amount: rng.pick([i64::MAX / 3 * 2, i64::MIN / 3 * 2]) }
            }
            0..4 => Command::Add { name, amount: rng.below(1_000_000) as i64 - 100_000 },
            4..8 => {
                let width = rng.pick([1, 10, 40]);
                Command::Write { name, text: text(&format!("{:.<width$}", rng.below(100_000))) }
            }
            8..12 => Command::Insert { name, element },
            _ => Command::Remove { name, element },
        },
    }
}

/// The highest timestamp that a change can have.
pub(super) const HIGHEST: Stamp = Stamp::at_millis(1 << 47);
/// The highest one that a document takes unless it has seen one near it.
pub(super) const HIGHEST_TAKEN: Stamp = Stamp::at_millis(1 << 46).plus(1 << 32);

/// A merge command that no member has made: this actor adds nothing to a counter, with this timestamp.
pub(super) fn forged_merge(settings: Settings, actor: Actor, stamp: Stamp) -> Command {
    let (mut state, empty) = (settings.first_state(), settings.first_state());
    Made::alone(&mut state, 0, 1, &Command::Add { name: name("forged"), amount: 1 });
    let part = state.document().missing(&Wanted::default(), usize::MAX).expect("it has a value");
    let place = &part.delta.values().next().expect("the counter").1;
    let mut dot = empty.document().next(actor, stamp);
    dot.stamp = stamp;
    Data::merge(empty.document().add(dot, place, 0).expect("the document is empty"))
}
