//! What the messages of such a node say in place of those of a council or a Raft group.
//!
//! A council knows its members by their slots, and calls them `member 2`. The files of such a node have only ids.

use crate::disk::folder;
use quorate::id::Slot;
use std::fmt::Display;

/// What to do about a node that has lost its data.
pub(crate) const REPLACE: &str = "it needs a new id and a new key: empty its data folder, make the key with `quorate council key`, \
    list it and the members in its file, start it with --join, and put it in the place of the old one with \
    `quorate node replace OLD NEW`";

/// Why such a node refuses a request to join or to leave.
pub(crate) const NO_ROSTER: &str = "this group tolerates lying members, so only its operator changes them; use \
    `quorate node` with --config and --key";

/// The text of an error, with the advice for such a node in the place of that for a Raft group.
pub(crate) fn with_own_advice(error: &dyn Display) -> String {
    let advice = format!("the node no longer knows what it promised to its group; {REPLACE}");
    error.to_string().replace(folder::REPLACE, &advice)
}

/// The id of the node at each slot. Empty for a council alone, whose members keep their slots as names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names(pub(crate) Vec<u64>);

impl Names {
    pub(crate) fn of(&self, slot: Slot) -> String {
        let id = self.0.get(slot.position());
        id.map_or_else(|| format!("member {slot}"), |id| format!("node {id}"))
    }

    /// A line of a council, with nodes in the place of `member 2` and `members 2 and 3`.
    pub(crate) fn in_line(&self, line: &str) -> String {
        let words: Vec<_> = line.split(' ').collect();
        let (mut rest, mut named) = (words.as_slice(), Vec::new());
        while let [first, others @ ..] = rest {
            let found = match rest {
                ["member", one, after @ ..] => self.id(one).map(|id| (format!("node {id}"), after)),
                ["members", one, "and", other, after @ ..] => {
                    let ids = self.id(one).zip(self.id(other));
                    ids.map(|(one, other)| (format!("nodes {one} and {other}"), after))
                }
                _ => None,
            };
            let (word, after) = found.unwrap_or_else(|| ((*first).to_owned(), others));
            named.push(word);
            rest = after;
        }
        named.join(" ")
    }

    /// A word that is a slot, perhaps with punctuation after it, as an id.
    fn id(&self, word: &str) -> Option<String> {
        let slot = word.trim_end_matches([':', ';', ',']);
        let id = self.0.get(slot.parse::<usize>().ok()?)?;
        Some(format!("{id}{}", word.strip_prefix(slot)?))
    }
}
