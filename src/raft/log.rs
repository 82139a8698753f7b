//! Raft's log without payloads: the term of each entry, and the configurations.
//!
//! Consecutive entries of the same term form a *run*. The log is its start, a short list of runs, and a
//! shorter list of the entries that change the configuration. So appending a thousand entries costs as much
//! as appending one. The log start is the last entry that a snapshot covers. About the entries before it, the
//! log only knows that they are committed. It also keeps the configuration at the log start.
//!
//! **Invariants:** runs are contiguous and not empty. Terms rise from run to run, and none is below the log
//! start's. Configurations have rising indices within the log, except the first, which is at or before the
//! log start. The last entry and the newest configuration are also kept in fields of their own, because
//! nearly every step needs them.

use super::Configuration;
use crate::bounded::List;
use crate::id::{EntryId, Index, Term};
use crate::limits;

/// Consecutive entries of the same term.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Run {
    /// The term of these entries.
    pub term: Term,
    /// The index of the first entry.
    pub first: Index,
    /// The index of the last entry.
    pub last: Index,
}

/// A configuration and its entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Configured {
    /// The index of the entry. For the configuration at the log start, that index or a lower one.
    pub at: Index,
    /// The configuration from this entry on.
    pub configuration: Configuration,
}

/// The log: the term of each entry, and the configurations.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Log {
    start: EntryId,
    /// The last entry, or the log start if the log is empty.
    last: EntryId,
    runs: List<Run, { limits::MOST.runs }>,
    /// The configuration at the log start.
    at_start: Configured,
    /// The configurations after the log start.
    configured: List<Configured, { limits::MOST.configurations }>,
    /// The newest configuration.
    newest: Configured,
}

impl Log {
    pub(super) const fn new(start: EntryId, configuration: Configuration) -> Self {
        let at_start = Configured { at: start.index, configuration };
        Self {
            start,
            last: start,
            runs: List::new(),
            at_start,
            newest: at_start,
            configured: List::new(),
        }
    }

    /// The configuration in use: the newest in the log, committed or not (dissertation 4.1).
    #[must_use]
    pub const fn configured(&self) -> &Configured {
        &self.newest
    }

    /// All configurations, beginning with that at the log start.
    #[must_use]
    pub fn configurations(&self) -> impl DoubleEndedIterator<Item = &Configured> + Clone {
        core::iter::once(&self.at_start).chain(self.configured.iter())
    }

    /// The configuration at an index. Before the log start, that at the log start.
    #[must_use]
    pub fn configuration_at(&self, index: Index) -> &Configuration {
        let before = self.configured.iter().rev().find(|it| it.at <= index);
        &before.unwrap_or(&self.at_start).configuration
    }

    /// The first configuration change at or after `first`.
    #[must_use]
    #[inline]
    pub fn next_change(&self, first: Index) -> Option<&Configured> {
        self.configured.iter().find(|it| it.at >= first)
    }

    /// The number of configuration changes after the log start.
    pub(crate) fn change_count(&self) -> usize {
        self.configured.len()
    }

    /// The number of configuration changes after the log start and up to `last`.
    pub(super) fn changes_up_to(&self, last: Index) -> usize {
        self.configured.iter().filter(|it| it.at <= last).count()
    }

    /// Makes the last entry a configuration change. The caller has ensured that there is room.
    pub(super) fn configure(&mut self, configuration: Configuration) {
        let configured = Configured { at: self.last.index, configuration };
        if self.configured.push(configured).is_ok() {
            self.newest = configured;
        }
    }

    /// Replaces all configurations, in a group where PBFT decides them.
    pub(super) fn set_configuration(&mut self, configuration: Configuration) {
        self.at_start = Configured { at: self.start.index, configuration };
        (self.newest, self.configured) = (self.at_start, List::new());
    }

    /// The log start: the last entry that a snapshot covers, or zero. The log holds the entries after it.
    #[must_use]
    pub const fn start(&self) -> EntryId {
        self.start
    }

    /// The former name of [`start`](Self::start).
    #[deprecated(note = "renamed to `start`")]
    #[must_use]
    pub const fn floor(&self) -> EntryId {
        self.start()
    }

    /// The last entry.
    #[must_use]
    pub const fn last(&self) -> EntryId {
        self.last
    }

    /// The runs, in ascending order.
    #[must_use]
    pub fn runs(&self) -> &[Run] {
        &self.runs
    }

    /// The run that contains the entry at `index`.
    #[must_use]
    #[inline]
    pub fn run_at(&self, index: Index) -> Option<Run> {
        // Nearly every call is about the newest run.
        let newest = self.runs.last().filter(|run| run.first <= index);
        let run = newest.or_else(|| self.runs.get(self.runs_up_to(index).checked_sub(1)?));
        run.copied().filter(|run| index <= run.last)
    }

    /// The number of runs that begin at or before `index`.
    #[inline(never)]
    fn runs_up_to(&self, index: Index) -> usize {
        // After an election, calls are about the last two runs.
        match &*self.runs {
            [.., newest] if newest.first <= index => self.runs.len(),
            [.., before, _] if before.first <= index => self.runs.len().saturating_sub(1),
            runs => runs.partition_point(|run| run.first <= index),
        }
    }

    /// The term at `index`. None before the log start, where it is unknown, and after the last entry.
    #[must_use]
    #[inline]
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.last.index {
            return Some(self.last.term);
        }
        if index == self.start.index {
            return Some(self.start.term);
        }
        self.run_at(index).map(|run| run.term)
    }

    /// Whether the log contains this entry, or starts with it.
    #[must_use]
    pub fn contains(&self, entry: EntryId) -> bool {
        self.term_at(entry.index) == Some(entry.term)
    }

    /// The number of runs after the entry at `last` is followed by an entry of `term`.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn runs_with(&self, last: Index, term: Term) -> usize {
        // Nearly every call is about the end of the log.
        if EntryId::new(term, last) == self.last {
            return self.runs.len().max(1);
        }
        let kept = self.runs_up_to(last);
        let newest = kept.checked_sub(1).and_then(|newest| self.runs.get(newest));
        let begins_one = newest.is_none_or(|run| run.term != term);
        kept.saturating_add(usize::from(begins_one))
    }

    /// Appends `count` entries of `term`. The caller has ensured that there is room.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn append(&mut self, term: Term, count: u64) {
        let last = self.last.index.plus(count);
        match self.runs.last_mut().filter(|run| run.term == term) {
            Some(run) => (run.last, self.last.index) = (last, last),
            None => self.begin_run(term, last),
        }
    }

    #[inline(never)]
    fn begin_run(&mut self, term: Term, last: Index) {
        if self.runs.push(Run { term, first: self.last.index.next(), last }).is_ok() {
            self.last = EntryId::new(term, last);
        }
    }

    /// Truncates the log: drops every entry from `from` on.
    pub(super) fn truncate_from(&mut self, from: Index) {
        while self.runs.last().is_some_and(|run| run.first >= from) {
            self.runs.pop();
        }
        self.last = match self.runs.last_mut() {
            Some(run) => {
                run.last = run.last.min(from.previous());
                EntryId::new(run.term, run.last)
            }
            None => self.start,
        };
        self.configured.truncate(self.changes_up_to(from.previous()));
        self.newest = *self.configured.last().unwrap_or(&self.at_start);
    }

    /// Compacts the log: drops every entry up to `boundary`, which the log contains.
    pub(super) fn compact(&mut self, boundary: EntryId) {
        let gone = self.runs.iter().filter(|run| run.last <= boundary.index).count();
        self.runs.drop_front(gone);
        if let Some(run) = self.runs.first_mut() {
            run.first = boundary.index.next();
        }
        let configuration = *self.configuration_at(boundary.index);
        self.configured.drop_front(self.changes_up_to(boundary.index));
        self.at_start = Configured { at: boundary.index, configuration };
        self.newest = *self.configured.last().unwrap_or(&self.at_start);
        self.start = boundary;
    }

    /// Drops everything and starts after `boundary`: a snapshot replaces this log.
    pub(super) fn reset(&mut self, boundary: EntryId, configuration: Configuration) {
        *self = Self::new(boundary, configuration);
    }

    /// The first index from `first` to `last` at which this log has no entry of `term`.
    pub(super) fn first_mismatch(&self, first: Index, last: Index, term: Term) -> Option<Index> {
        let agreed_up_to = match self.run_at(first) {
            Some(run) if run.term == term => run.last,
            _ => first.previous(),
        };
        (agreed_up_to < last).then(|| agreed_up_to.next())
    }

    /// The highest entry of this log that the log with `entry` could contain too: one with at most its index
    /// and at most its term. This skips every term that cannot match at once, where the dissertation (3.5)
    /// skips one term for each reply.
    pub(super) fn could_match(&self, entry: EntryId) -> EntryId {
        self.runs
            .iter()
            .rev()
            .find(|run| run.term <= entry.term && run.first <= entry.index)
            .map_or(self.start, |run| EntryId::new(run.term, run.last.min(entry.index)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Members;

    fn log(terms: &[u64]) -> Log {
        let mut log = Log::new(EntryId::ZERO, Configuration::default());
        terms.iter().for_each(|&term| log.append(Term::new(term), 1));
        log
    }

    fn entry(term: u64, index: u64) -> EntryId {
        EntryId::new(Term::new(term), Index::new(index))
    }

    #[test]
    fn a_thousand_entries_of_a_term_are_one_run() {
        let mut log = log(&[1]);
        log.append(Term::new(1), 999);
        assert_eq!(log.runs().len(), 1);
        assert_eq!(log.last(), entry(1, 1_000));
    }

    #[test]
    fn truncation_and_compaction_keep_the_terms_of_the_remaining_entries() {
        let mut log = log(&[1, 1, 2, 2, 4]);
        log.compact(entry(1, 2));
        assert_eq!(log.term_at(Index::new(1)), None);
        assert_eq!(log.term_at(Index::new(2)), Some(Term::new(1)));
        log.truncate_from(Index::new(4));
        assert_eq!(log.last(), entry(2, 3));
        log.compact(entry(2, 3));
        assert_eq!((log.last(), log.runs().len()), (entry(2, 3), 0));
    }

    #[test]
    fn the_hint_skips_every_term_that_cannot_match() {
        let log = log(&[1, 1, 4, 4, 4, 6]);
        assert_eq!(log.could_match(entry(3, 6)), entry(1, 2));
        assert_eq!(log.could_match(entry(5, 4)), entry(4, 4));
        assert_eq!(log.could_match(entry(0, 6)), EntryId::ZERO);
    }

    #[test]
    fn a_truncated_configuration_is_undone_and_a_compacted_one_is_kept() {
        let mut log = log(&[1, 1]);
        let of = |count| Configuration::of(Members::first(count));
        for count in 1..=3 {
            log.append(Term::new(1), 1);
            log.configure(of(count));
            log.append(Term::new(1), 1);
        }
        assert_eq!(log.configured(), &Configured { at: Index::new(7), configuration: of(3) });
        assert_eq!(log.next_change(Index::new(4)).map(|it| it.at), Some(Index::new(5)));
        log.truncate_from(Index::new(7));
        assert_eq!(log.configured(), &Configured { at: Index::new(5), configuration: of(2) });
        log.compact(entry(1, 4));
        assert_eq!(log.configurations().count(), 2);
        assert_eq!(log.configuration_at(Index::new(4)), &of(1));
        log.truncate_from(Index::new(5));
        assert_eq!(log.configured(), &Configured { at: Index::new(4), configuration: of(1) });
        log.reset(entry(2, 9), of(5));
        assert_eq!((log.last(), log.configured().configuration), (entry(2, 9), of(5)));
    }

    #[test]
    fn the_first_mismatch_is_a_different_term_or_the_end_of_the_log() {
        let log = log(&[1, 1, 2]);
        let at = |first, last, term| {
            log.first_mismatch(Index::new(first), Index::new(last), Term::new(term))
        };
        assert_eq!(at(1, 2, 1), None);
        assert_eq!(at(1, 3, 1), Some(Index::new(3)));
        assert_eq!(at(3, 5, 2), Some(Index::new(4)));
        assert_eq!(at(3, 5, 3), Some(Index::new(3)));
    }
}
