//! Queries that wait for a view of the state, and the jobs that answer them.

use super::{Done, Orders};
use crate::logging::Level;
use crate::service::application::Hosted;
use crate::service::database::{Database, Error, OnDisk};
use crate::service::queries;
use crate::sorted::SortedSet;
use crate::wire::protocol::ReplyBody;
use quorate::id::Index;
use quorate::time::{Instant, Span};
use std::sync::Arc;

/// How many queries wait. Further clients are asked to try again.
const WAITING: usize = 65_536;
/// How many jobs answer queries at a time.
const JOBS: usize = 4;
/// The least time between two lines about queries that have failed.
const QUIET: Span = Span::secs(10);

/// A connection, and the number of a request on it.
type From = (u64, u64);
/// The outer error says that the query has panicked, or that its client would misread the answer.
pub(super) type Answers<D> = Vec<(From, Result<Result<<D as Database>::Answer, Error>, String>)>;

pub(super) struct Reads<D: Database> {
    /// Each with the entry that its view must have.
    waiting: Vec<(Index, From, D::Query)>,
    running: usize,
    /// The clients whose queries the jobs have.
    asked: SortedSet<From>,
    /// The newest view, and its last entry.
    pub(super) view: Option<(Index, Arc<D::View>)>,
    quiet_until: Instant,
}

impl<D: Database> Reads<D> {
    pub(super) const fn new() -> Self {
        Self {
            waiting: Vec::new(),
            running: 0,
            asked: SortedSet::new(),
            view: None,
            quiet_until: Instant::ORIGIN,
        }
    }

    pub(super) fn add(
        &mut self,
        after: Index,
        from: From,
        query: D::Query,
        orders: &mut Orders<D>,
    ) {
        if self.waiting.len() < WAITING {
            self.waiting.push((after, from, query));
        } else {
            orders.reply(from, ReplyBody::Busy("too many reads wait; try again later".to_owned()));
        }
    }

    /// The clients that have no answer yet.
    pub(super) fn clients(&self) -> impl Iterator<Item = From> {
        self.waiting.iter().map(|it| it.1).chain(self.asked.iter().copied())
    }

    /// Whether a view with this entry would let a query begin that the present view does not.
    pub(super) fn want(&self, last: Index) -> bool {
        self.waiting
            .iter()
            .any(|it| it.0 <= last && self.view.as_ref().is_none_or(|view| view.0 < it.0))
    }

    /// Begins the queries that the view can answer. The state ends at `applied`.
    pub(super) fn advance(&mut self, applied: Index, orders: &mut Orders<D>) {
        let Some((last, view)) = self.view.as_ref().filter(|_| self.running < JOBS) else { return };
        let mut ready = Vec::from_iter(self.waiting.extract_if(.., |it| it.0 <= *last));
        while !ready.is_empty() {
            let (some, view) = (
                ready.split_off(ready.len() - ready.len().div_ceil(JOBS - self.running)),
                Arc::clone(view),
            );
            self.running += 1;
            self.asked.extend(some.iter().map(|it| it.1));
            orders.run(move || {
                Done::Answered(
                    some.into_iter().map(|it| (it.1, answer::<D>(&view, &it.2))).collect(),
                )
            });
        }
        // An old view keeps the database from reusing its space.
        self.view.take_if(|it| it.0 < applied);
    }

    pub(super) fn answered(&mut self, now: Instant, answers: Answers<D>, orders: &mut Orders<D>) {
        self.running -= 1;
        for (from, answer) in answers {
            self.asked.remove(&from);
            let Ok(answer) = answer.map_err(|why| orders.reply(from, ReplyBody::Rejected(why)))
            else {
                continue;
            };
            let answer =
                answer.map_err(|why| format!("its database has failed to answer a query: {why}"));
            if let Some(why) = answer.as_ref().err().filter(|_| now >= self.quiet_until) {
                self.quiet_until = now.after(QUIET);
                orders.log(Level::Warn, why.clone());
            }
            orders.reply(from, answer.map_or_else(ReplyBody::Busy, ReplyBody::Answer));
        }
    }
}

fn answer<D: Database>(
    view: &D::View,
    query: &D::Query,
) -> Result<Result<D::Answer, Error>, String> {
    let checked = || match D::answer(view, query) {
        Ok(answer) => queries::checked::<Hosted<OnDisk<D>>>(answer).map(Ok),
        Err(failure) => Ok(Err(failure)),
    };
    queries::answer(checked)?
}
