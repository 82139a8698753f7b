//! Writes the files of states and entries, and removes them when they are no longer needed.

use super::{Asker, PATIENCE, Sender};
use crate::group::raft::database::{Done, LogOf, Orders};
use crate::logging::Level;
use crate::service::database::{Database, Error};
use crate::storage::database::spool::{Appender, Progress, Spool};
use crate::storage::database::{Head, export, write_entries};
use quorate::id::Index;
use quorate::time::{Instant, Span};
use std::sync::Arc;

/// No export begins while so many that are no longer needed have not ended. Each keeps a thread.
pub(super) const ABANDONED: usize = 2;
/// For how long no file is made after one has failed. A full disk must keep its room for the log.
const PAUSE: Span = Span::secs(30);

pub(super) struct File {
    /// The entry before the first one. `None` for a state.
    pub(super) after: Option<Index>,
    /// The last entry. For a state whose export has not begun, it is the least that it will have.
    pub(super) last: Index,
    pub(super) progress: Arc<Progress>,
    pub(super) stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    AwaitsView,
    Grows,
    Whole,
}

impl Sender {
    /// The bytes of all files.
    pub(in crate::group::raft::database) fn kept(&self) -> u64 {
        self.files.values().map(|it| it.progress.bytes() - it.progress.released()).sum()
    }

    /// The file with the entry after this one.
    fn next_after(&self, index: Index) -> Option<(u64, Index)> {
        let has_it = |it: &(&u64, &File)| {
            it.1.after.is_some_and(|after| (after..it.1.last).contains(&index))
        };
        self.files
            .iter()
            .filter(has_it)
            .map(|(number, it)| (*number, it.last))
            .max_by_key(|it| it.1)
    }

    /// The last entry up to which the files have all that follow this one.
    fn reach(&self, index: Index) -> Index {
        std::iter::successors(Some(index), |it| Some(self.next_after(*it)?.1))
            .last()
            .unwrap_or(index)
    }

    pub(super) fn add(
        &mut self,
        after: Option<Index>,
        last: Index,
        stage: Stage,
    ) -> (u64, Arc<Progress>) {
        let progress = Arc::<Progress>::default();
        self.number += 1;
        self.files
            .insert(self.number, File { after, last, progress: Arc::clone(&progress), stage });
        (self.number, progress)
    }

    fn write<D: Database>(
        &self,
        (file, progress): (u64, Arc<Progress>),
        orders: &mut Orders<D>,
        write: impl FnOnce(Appender<'_>) -> Result<(), Error> + Send + 'static,
    ) {
        let spool = Spool::clone(&self.spool);
        let work = move || write(Appender(&mut *spool()?, file, &progress));
        orders.run(move || Done::Spooled(file, work()));
    }

    /// Begins a file with these entries of the log.
    fn write_log<D: Database>(
        &mut self,
        log: &LogOf<'_, D>,
        (after, last): (Index, Index),
        orders: &mut Orders<D>,
    ) -> u64 {
        let (new, entries) =
            (self.add(Some(after), last, Stage::Grows), log.entries.copies(after.next(), last));
        self.write(new, orders, move |to| write_entries::<D>(&entries, to));
        self.number
    }

    /// Whether an export waits for a view of the state.
    pub(in crate::group::raft::database) fn wants_view(&self) -> bool {
        self.files.values().any(|it| it.stage == Stage::AwaitsView)
    }

    /// Begins the next export that waits, unless it needs a later view.
    pub(in crate::group::raft::database) fn export<D: Database>(
        &mut self,
        head: Head,
        view: Arc<D::View>,
        orders: &mut Orders<D>,
    ) {
        let waits = |it: &(&u64, &mut File)| {
            it.1.stage == Stage::AwaitsView && it.1.last <= head.last.index
        };
        let Some((&number, it)) = self.files.iter_mut().find(waits) else { return };
        (it.stage, it.last) = (Stage::Grows, head.last.index);
        let file = (number, Arc::clone(&it.progress));
        self.write(file, orders, move |to| export::<D>(&head, &view, to));
    }

    /// Takes the end of a job that has written a file.
    pub(in crate::group::raft::database) fn spooled<D: Database>(
        &mut self,
        now: Instant,
        file: u64,
        result: Result<(), Error>,
        orders: &mut Orders<D>,
    ) {
        let Some(it) = self.files.get_mut(&file) else {
            self.abandoned -= 1;
            return self.removed.push(file);
        };
        it.stage = Stage::Whole;
        if let Err(why) = result {
            self.fail(now, file, &why.to_string(), orders);
        }
    }

    pub(super) fn fail<D: Database>(
        &mut self,
        now: Instant,
        file: u64,
        why: &str,
        orders: &mut Orders<D>,
    ) {
        self.paused_until = now.after(PAUSE);
        self.remove(file);
        orders.log(
            Level::Warn,
            format!(
                "cannot give the state to another node or for a backup, and pauses for 30 s: {why}"
            ),
        );
    }

    pub(super) fn remove(&mut self, file: u64) {
        let Some(it) = self.files.remove(&file) else { return };
        it.progress.cancel();
        self.abandoned += usize::from(it.stage == Stage::Grows);
        self.removed.extend((it.stage == Stage::Whole).then_some(file));
        for (asker, it) in self.askers.iter_mut().filter(|it| it.1.file == Some(file)) {
            it.file = None;
            let pulls = std::mem::take(&mut it.pulls);
            if let Asker::Client(connection) = asker {
                self.failed.extend(pulls.into_iter().filter_map(|it| Some((*connection, it.nth?))));
            }
        }
    }

    /// The file for a state that ends at this entry, and whether it is a whole state.
    pub(super) fn file_after<D: Database>(
        &mut self,
        now: Instant,
        after: Index,
        log: &LogOf<'_, D>,
        orders: &mut Orders<D>,
    ) -> Option<(u64, bool)> {
        let (start, committed) = (log.start(), log.committed);
        let is_useful = |it: &(&u64, &File)| {
            it.1.after.is_none()
                && it.1.progress.released() == 0
                && it.1.last > after
                && self.reach(it.1.last) >= start
        };
        match self.next_after(after) {
            Some((file, _)) if self.reach(after) >= start => Some((file, false)),
            _ if after >= committed || now < self.paused_until => None,
            _ if after >= start => Some((self.write_log(log, (after, committed), orders), false)),
            _ => {
                let shared = self.files.iter().find(is_useful).map(|it| *it.0);
                let may_export = self.abandoned < ABANDONED;
                let new = || may_export.then(|| self.add(None, log.applied, Stage::AwaitsView).0);
                Some((shared.or_else(new)?, true))
            }
        }
    }

    /// The entry after which all are kept.
    fn needed<D: Database>(&self, log: &LogOf<'_, D>) -> Option<Index> {
        let raft = log.raft;
        let all = self
            .askers
            .values()
            .filter_map(|it| it.needs)
            .chain(raft.peers().map(|it| it.1.matched));
        all.filter(|it| self.reach(*it) >= raft.log().start().index).min()
    }

    /// The log is about to begin after this entry. Keeps the entries that another member needs.
    pub(in crate::group::raft::database) fn keep<D: Database>(
        &mut self,
        now: Instant,
        boundary: Index,
        log: &LogOf<'_, D>,
        orders: &mut Orders<D>,
    ) {
        let Some(needed) = self.needed(log).filter(|_| now >= self.paused_until) else {
            return;
        };
        // Several members may need several ranges, so the file begins at the first gap.
        let after = self.reach(needed);
        if after < boundary && boundary <= log.committed {
            // A follower that has crashed also lacks the entries that its database had not synced.
            let after = if after == needed { log.start() } else { after };
            self.write_log(log, (after, boundary), orders);
        }
    }

    /// Removes the files that no member or client needs, and the oldest entries beyond the limit.
    pub(super) fn trim<D: Database>(&mut self, now: Instant, log: &LogOf<'_, D>) {
        // A member repeats its requests, and a client waits for its outcome.
        self.askers.retain(|_, it| {
            let is_client = it.needs.is_none();
            (is_client && !it.pulls.is_empty())
                || now.since(it.heard) < PATIENCE[usize::from(is_client)]
        });
        let (needed, askers) = (self.needed(log), &self.askers);
        let is_used = |file: &u64| askers.values().any(|it| it.file == Some(*file));
        let (entries, states): (Vec<_>, Vec<_>) =
            self.files.iter().partition(|it| it.1.after.is_some());
        let limit = self
            .allowance
            .kept
            .max(2 * states.iter().map(|it| it.1.progress.bytes()).max().unwrap_or(0));
        let is_full = entries.iter().map(|it| it.1.progress.bytes()).sum::<u64>() > limit;
        let oldest = entries.iter().min_by_key(|it| it.1.last).filter(|_| is_full).map(|it| *it.0);
        let is_needed =
            |it: &File| it.after.is_some() && needed.is_some_and(|needed| needed < it.last);
        let useless =
            self.files.iter().filter(|it| !is_used(it.0) && !is_needed(it.1)).map(|it| *it.0);
        Vec::from_iter(useless.chain(oldest)).into_iter().for_each(|it| self.remove(it));
    }
}
