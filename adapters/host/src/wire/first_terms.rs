//! Which leaders wrote the first terms of a log.
//!
//! Raft takes two entries of one term and index for the same entry. A founder that loses its disk can vote twice in a term, and
//! then that is wrong. The timestamp of a term's first entry tells the two leaders apart.

use quorate::hlc::Stamp;
use quorate::id::{Index, Term};
use quorate::limits::SERVER;
use serde::{Deserialize, Serialize};

/// The most terms that are listed. The list must fit into the first frame of a connection.
const LISTED: usize = 8;

/// The first terms of a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct FirstTerms {
    /// The terms in rising order, each with the timestamp of its first entry. Unused places have term zero.
    listed: [(Term, Stamp); LISTED],
    /// The highest term of which the list says whether the log has it. `None` if the list is complete.
    known_up_to: Option<Term>,
    /// The last entry that the node has applied.
    pub(crate) applied: Index,
}

/// Whether Raft may compare two logs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Fit {
    /// Each term that both have is of one leader.
    Fits,
    /// The lists do not tell.
    Unknown,
    /// Two leaders have written one term.
    Conflicts,
}

impl FirstTerms {
    /// Lists the terms of a log that still has its first entry.
    pub(crate) fn list(&mut self, mut terms: impl Iterator<Item = (Term, Stamp)>) {
        self.listed = std::array::from_fn(|_| terms.next().unwrap_or_default());
        self.known_up_to = terms.next().map(|_| self.highest());
    }

    /// Keeps the list as it is, because a snapshot has replaced the first entry.
    pub(crate) fn close(&mut self) {
        self.known_up_to = Some(self.highest());
    }

    fn terms(&self) -> impl Iterator<Item = (Term, Stamp)> {
        self.listed.into_iter().filter(|it| it.0 > Term::ZERO)
    }

    fn highest(&self) -> Term {
        self.terms().last().map_or(Term::ZERO, |it| it.0)
    }

    /// Compares this log, which ends at `last`, with that of another node.
    pub(crate) fn fit(&self, last: Index, other: &Self) -> Fit {
        // No log is that long. So every leader of the other node's group replaces this log by a snapshot.
        if other.applied.above(last) > SERVER.entries as u64 {
            return Fit::Fits;
        }
        let compare = |(term, stamp)| match other.terms().find(|it| it.0 == term) {
            Some((_, theirs)) if theirs == stamp => Fit::Fits,
            Some(_) => Fit::Conflicts,
            None if other.known_up_to.is_some_and(|it| it < term) => Fit::Unknown,
            None => Fit::Fits,
        };
        let unlisted = if self.known_up_to.is_some() { Fit::Unknown } else { Fit::Fits };
        self.terms().map(compare).fold(unlisted, Fit::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log with these terms. The second number stands for the leader.
    fn log(terms: impl IntoIterator<Item = (u64, u64)>) -> FirstTerms {
        let mut it = FirstTerms::default();
        it.list(terms.into_iter().map(|(term, by)| (Term::new(term), Stamp::at_millis(by))));
        it
    }

    fn fit(mine: &FirstTerms, theirs: &FirstTerms) -> Fit {
        mine.fit(Index::new(20), theirs)
    }

    #[test]
    fn logs_fit_unless_two_leaders_have_written_one_term() {
        let mine = log([(1, 7), (3, 8)]);
        assert_eq!(fit(&mine, &log([(1, 7), (2, 9), (4, 9)])), Fit::Fits);
        assert_eq!(fit(&mine, &log([(2, 9)])), Fit::Fits);
        assert_eq!(fit(&mine, &log([(1, 7), (3, 9)])), Fit::Conflicts);
    }

    #[test]
    fn a_term_beyond_either_list_is_unknown() {
        let of = |count| log((1..=count).map(|term| (term, 7)));
        let most = LISTED as u64;
        assert_eq!(fit(&of(most), &of(most + 1)), Fit::Fits);
        assert_eq!(fit(&of(most + 1), &of(most)), Fit::Unknown);
        assert_eq!(fit(&log([(most + 1, 7)]), &of(most)), Fit::Fits);
        assert_eq!(fit(&log([(most + 1, 7)]), &of(most + 1)), Fit::Unknown);
    }

    #[test]
    fn a_node_that_starts_from_a_snapshot_tells_nothing_until_no_log_has_the_first_entries() {
        let (mine, mut theirs) = (log([(1, 7)]), FirstTerms::default());
        theirs.close();
        theirs.applied = Index::new(20 + SERVER.entries as u64);
        assert_eq!(fit(&mine, &theirs), Fit::Unknown);
        assert_eq!(fit(&log([]), &theirs), Fit::Fits);
        theirs.applied = theirs.applied.next();
        assert_eq!(fit(&mine, &theirs), Fit::Fits);
    }
}
