//! The oracle of queries: the guarantees M4 and M14.
//!
//! Each answer names a list. The history is linearizable if all these lists begin the final one, and none is shorter than one that was shown
//! before its query began. Each query then has its place after the last command of its list.

use super::ledger::{Head, Ledger, Response};
use quorate::__private::sandbox::{CLIENTS, Finding, Note};
use quorate::member::client::{Outcome, Refusal, Request};
use std::collections::BTreeMap;

/// What the answer to a query must show.
#[derive(Clone, Copy)]
enum Promise {
    /// At least so many commands.
    Linearizable(u64),
    AnyAge,
}

#[derive(Default)]
pub(super) struct Queries {
    pending: [Option<Promise>; CLIENTS],
    /// The lists that answers have named, by their lengths.
    lists: BTreeMap<u64, Head>,
}

impl Queries {
    /// `shown` counts the commands that answers and reads have shown.
    pub(super) fn note(
        &mut self,
        note: &Note<Ledger>,
        has_liars: bool,
        shown: &mut u64,
    ) -> Result<(), Finding> {
        match note {
            Note::Asked(user, request) => {
                self.pending[*user] = match request {
                    Request::Query(_) if !has_liars => Some(Promise::Linearizable(*shown)),
                    Request::StaleQuery(_) if !has_liars => Some(Promise::AnyAge),
                    Request::CertifiedQuery(_) => Some(Promise::AnyAge),
                    _ => None,
                };
                Ok(())
            }
            Note::Ended(user, outcome) => match (self.pending[*user].take(), outcome) {
                (None, _) | (_, Outcome::Refused(Refusal::Unavailable)) => Ok(()),
                (Some(promise), Outcome::Done(Response::List(list))) => {
                    self.answered(promise, *list, shown)
                }
                _ => Err(("M14", format!("a query of client {user} ends as {outcome:?}"))),
            },
            _ => Ok(()),
        }
    }

    fn answered(&mut self, promise: Promise, list: Head, shown: &mut u64) -> Result<(), Finding> {
        let length = list.length;
        if let Promise::Linearizable(least) = promise {
            if length < least {
                return Err((
                    "M4",
                    format!("a query shows {length} commands, after {least} were shown"),
                ));
            }
            *shown = length.max(*shown);
        }
        if *self.lists.entry(length).or_insert(list) != list {
            return Err(("M14", format!("two queries show different lists of {length} commands")));
        }
        Ok(())
    }

    /// Checks a state at the end of a run.
    pub(super) fn are_kept_by(&self, state: &Ledger) -> Result<(), Finding> {
        let heads = state.backwards().map(|it| it.head).chain([Head::default()]);
        let kept = BTreeMap::from_iter(heads.map(|it| (it.length, it)));
        match self.lists.values().find(|it| kept.get(&it.length) != Some(it)) {
            Some(lost) => {
                Err(("M14", format!("a query has shown {lost:?}, which the group lacks")))
            }
            None => Ok(()),
        }
    }
}
