//! Which leaders wrote the first terms of a log. The timestamp of a term's first entry tells two leaders of that term apart.

use crate::hlc::Stamp;
use crate::id::Term;

/// The most terms that are listed. The list must fit into the first frame of a connection.
const LISTED: usize = 8;

/// The first terms of a log, each with the timestamp of its first entry. Unused places have term zero.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct FirstTerms([(Term, Stamp); LISTED]);

crate::impl_codec!(struct FirstTerms(terms));

impl FirstTerms {
    pub(super) fn of(mut terms: impl Iterator<Item = (Term, Stamp)>) -> Self {
        Self(core::array::from_fn(|_| terms.next().unwrap_or_default()))
    }

    /// The term of the log's first entry, or zero if that is unknown.
    pub(super) const fn first(&self) -> Term {
        self.0[0].0
    }

    /// Whether the first entries of both logs are known, and one leader has written them.
    pub(super) fn begins_like(&self, other: &Self) -> bool {
        self.first() > Term::ZERO && self.0[0] == other.0[0]
    }

    /// For each term in both lists, whether one leader has written it.
    pub(super) fn agreement(&self, other: &Self) -> impl Iterator<Item = bool> {
        let own = self.0.iter().filter(|it| it.0 > Term::ZERO);
        own.filter_map(|(term, stamp)| Some(other.0.iter().find(|it| it.0 == *term)?.1 == *stamp))
    }
}
