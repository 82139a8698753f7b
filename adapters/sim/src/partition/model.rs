//! What the manual says that the data is, without any of the code that merges.
//!
//! The model keeps every change for ever. A state contains some of them. A change counts there unless the state also contains
//! one that replaces it, and a change replaces only what its author has seen:
//!
//! | command | replaces |
//! |---|---|
//! | `Add` | nothing: the counter is the sum of the additions that count |
//! | `Write` | the texts of the name. Of several that count, the one with the latest date is the text |
//! | `Insert`, `Remove` | the insertions of the element |
//! | `Delete` | all additions, texts and insertions of the name |

use super::traced::Made;
use quorate::crdt::{Dot, VersionVector};
use quorate::data::{Command, Data, Text};
use quorate::lease::Name;
use quorate_host::sorted::SortedMap;

/// One change of a name.
#[derive(Debug)]
struct Change {
    dot: Dot,
    command: Command,
    /// Its date, in milliseconds: the timestamp of its entry, or what a member without a quorum has given it.
    written_at: u64,
    /// Whether it was made with rules that keep an old meaning of counters and texts.
    is_old: bool,
    replaced_by: Vec<Dot>,
}

impl Change {
    fn counts(&self, seen: &VersionVector) -> bool {
        seen.has(self.dot) && !self.replaced_by.iter().any(|it| seen.has(*it))
    }

    fn is_replaced_by(&self, later: &Command) -> bool {
        match (&self.command, later) {
            (Command::Remove { .. } | Command::Delete { .. }, _) => false,
            (_, Command::Delete { .. }) | (Command::Write { .. }, Command::Write { .. }) => true,
            (
                Command::Insert { element, .. },
                Command::Insert { element: other, .. } | Command::Remove { element: other, .. },
            ) => element == other,
            _ => false,
        }
    }
}

/// What a name has in some state.
#[derive(Default, Debug)]
pub(super) struct Reading<'a> {
    /// None if old rules decide it: with them, an addition can bring back what was deleted at the same time.
    pub(super) count: Option<i128>,
    /// The texts, each with the time at which it was written. No time if old rules decide which text counts.
    pub(super) texts: Vec<(&'a Text, Option<u64>)>,
    pub(super) elements: Vec<&'a Text>,
    /// Whether the state lacks a change with old rules. With them, half a merge can remove what that change replaces.
    is_open: bool,
}

impl Reading<'_> {
    /// Whether a client reads this.
    fn is_shown_by(&self, state: &Data, name: Name) -> bool {
        let mut texts: Vec<_> = state.texts(name).collect();
        texts.sort_unstable();
        let times = || self.texts.iter().map(|it| it.1);
        let latest = times().max().flatten().filter(|_| times().all(|it| it.is_some()));
        let mut may_count = self.texts.iter().filter(|it| latest.is_none() || it.1 == latest);
        self.count.is_none_or(|count| nearest(count) == state.count(name))
            && texts.into_iter().eq(self.texts.iter().map(|it| it.0))
            && state.text(name).map_or(self.texts.is_empty(), |it| may_count.any(|of| of.0 == it))
            && state.elements(name).eq(self.elements.iter().copied())
    }
}

/// All changes that were ever made, by name.
#[derive(Default, Debug)]
pub(super) struct Model(SortedMap<Name, Vec<Change>>);

/// What a counter with this sum shows. Additions on several sides can together leave its range.
pub(super) fn nearest(sum: i128) -> i64 {
    sum.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

/// Whether an addition takes a counter out of its range, or further out.
pub(super) fn overflows(sum: i128, amount: i64) -> bool {
    let after = sum + i128::from(amount);
    i64::try_from(after).is_err() && after.abs() > sum.abs()
}

/// The name that a command changes.
pub(super) const fn name_of(command: &Command) -> Option<Name> {
    match command {
        Command::Add { name, .. }
        | Command::Write { name, .. }
        | Command::Insert { name, .. }
        | Command::Remove { name, .. }
        | Command::Delete { name } => Some(*name),
        _ => None,
    }
}

impl Model {
    /// Records a change, which its author has made at this date.
    pub(super) fn add(&mut self, dot: Dot, made: &Made, written_at: u64) {
        let Some(name) = name_of(&made.command) else { return };
        let changes = self.0.entry(name).or_default();
        for earlier in changes.iter_mut() {
            if earlier.is_replaced_by(&made.command) && earlier.counts(&made.saw) {
                earlier.replaced_by.push(dot);
            }
        }
        let (command, is_old) = (made.command.clone(), made.is_old);
        changes.push(Change { dot, command, written_at, is_old, replaced_by: Vec::new() });
    }

    /// Takes back a change that a crash has undone.
    pub(super) fn undo(&mut self, dot: Dot) {
        for changes in self.0.values_mut() {
            changes.retain(|it| it.dot != dot);
            changes.iter_mut().for_each(|it| it.replaced_by.retain(|by| *by != dot));
        }
    }

    /// What a name has in a state that contains these changes.
    pub(super) fn read(&self, name: Name, seen: &VersionVector) -> Reading<'_> {
        let changes = self.0.get(&name).map_or(&[][..], |it| it);
        let (mut reading, mut sum) = (Reading::default(), 0_i128);
        let (mut has_old, mut has_deletion) = (false, false);
        for change in changes {
            has_old |= change.is_old;
            reading.is_open |= change.is_old && !seen.has(change.dot);
            match &change.command {
                Command::Delete { .. } => has_deletion = true,
                _ if !change.counts(seen) => {}
                Command::Add { amount, .. } => sum += i128::from(*amount),
                Command::Write { text, .. } => {
                    reading.texts.push((text, Some(change.written_at).filter(|_| !change.is_old)));
                }
                Command::Insert { element, .. } => reading.elements.push(element),
                _ => {}
            }
        }
        reading.count = (!(has_old && has_deletion || reading.is_open)).then_some(sum);
        reading.texts.sort_unstable();
        reading.elements.sort_unstable();
        reading.elements.dedup();
        reading
    }

    /// Describes the first name for which this state shows something else than the changes that it has seen.
    pub(super) fn difference(&self, state: &Data, seen: &VersionVector) -> Option<String> {
        let mut readings = self.0.keys().map(|name| (*name, self.read(*name, seen)));
        let (name, expected) =
            readings.find(|(name, it)| !it.is_open && !it.is_shown_by(state, *name))?;
        let (count, text) = (state.count(name), state.text(name));
        let texts: Vec<_> = state.texts(name).collect();
        let elements: Vec<_> = state.elements(name).collect();
        Some(format!(
            "{name} has {count}, {text:?} of {texts:?} and {elements:?}, not {expected:?}"
        ))
    }
}
