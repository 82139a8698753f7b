//! The servers' form of the core's [agreement](quorate::__private::agreement): the bytes of its messages, and its figures.

use crate::signing::Signature;
use quorate::__private::agreement::{self, NO_CEILING, Numbers};
use quorate::id::{Members, Slot};
use quorate::time::Span;
use serde::{Deserialize, Serialize};

pub(crate) use agreement::{Group, Standing};

/// Decrees are signed if members may lie.
pub(crate) type Agreement = agreement::Agreement<Option<Signature>>;
pub(crate) type Message = agreement::Message<Option<Signature>>;

/// Begins every message. Version 0.1.0 ignores bytes that begin like this.
const MARK: &[u8] = b"rules number";

/// The length of a round among members with this timeout. An upgrade can last for days, and members ask in each round.
pub(crate) fn round(timeout: Span) -> Span {
    timeout.max(Span::millis(500))
}

/// Whether these bytes are meant as a [`Message`].
pub(crate) fn is_meant(bytes: &[u8]) -> bool {
    bytes.starts_with(MARK)
}

/// A message as it travels. A version above 1 follows these bytes, where programs without versions ignore it.
#[derive(Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "a signature has room for a path")]
enum Wire {
    Question { round: u64 },
    Answer { round: u64, knows: u8 },
    Decree { to: u8, signature: Option<Signature> },
}

pub(crate) fn encode(message: Message) -> Vec<u8> {
    let (wire, version) = match message {
        Message::Question { round } => (Wire::Question { round }, 1),
        Message::Answer { round, knows } => {
            (Wire::Answer { round, knows: knows.rules }, knows.version)
        }
        Message::Decree { to, proof } => {
            (Wire::Decree { to: to.rules, signature: proof }, to.version)
        }
    };
    // Cannot fail, because every field can be encoded.
    let mut bytes = postcard::to_extend(&wire, MARK.to_vec()).unwrap_or_default();
    if version > 1 {
        bytes.extend(version.to_le_bytes());
    }
    bytes
}

pub(crate) fn decode(bytes: &[u8]) -> Option<Message> {
    let (wire, rest) = postcard::take_from_bytes(bytes.strip_prefix(MARK)?).ok()?;
    let version = rest.first_chunk().map_or(1, |it| u32::from_le_bytes(*it).max(1));
    let numbers = |rules| Numbers { version, rules, state_limit: 0, ceiling: NO_CEILING };
    Some(match wire {
        Wire::Question { round } => Message::Question { round },
        Wire::Answer { round, knows } => Message::Answer { round, knows: numbers(knows) },
        Wire::Decree { to, signature } => Message::Decree { to: numbers(to), proof: signature },
    })
}

/// The figures for operators. `name` gives the number by which they know a member.
pub(crate) fn figures(it: Standing, name: &dyn Fn(Slot) -> u64) -> Vec<(String, u64)> {
    let numbers = [it.edition, it.known].map(|it| it.rules.number().into());
    [figures_of("rules", numbers, it.held_by.rules, name), version_figures(it, name)].concat()
}

/// Those about the version, unless everything has version 1.
pub(crate) fn version_figures(it: Standing, name: &dyn Fn(Slot) -> u64) -> Vec<(String, u64)> {
    let numbers = [it.edition, it.known].map(|it| it.version.into());
    if numbers == [1, 1] && it.held_by.version.is_empty() {
        return Vec::new();
    }
    figures_of("application_version", numbers, it.held_by.version, name)
}

fn figures_of(
    part: &str,
    [has, known]: [u64; 2],
    held_by: Members,
    name: &dyn Fn(Slot) -> u64,
) -> Vec<(String, u64)> {
    let held_by = held_by.iter().map(|it| (format!("{part}_held_by_{}", name(it)), 1));
    let own = [(part.to_owned(), has), (format!("{part}_known"), known)];
    own.into_iter().chain(held_by).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_keeps_its_rules_and_its_version() {
        for version in [1, 2, u32::MAX] {
            let numbers = Numbers { version, rules: u8::MAX, state_limit: 0, ceiling: NO_CEILING };
            for message in [
                Message::Question { round: 7 },
                Message::Answer { round: 7, knows: numbers },
                Message::Decree { to: numbers, proof: None },
            ] {
                assert_eq!(decode(&encode(message)), Some(message));
            }
        }
    }
}
