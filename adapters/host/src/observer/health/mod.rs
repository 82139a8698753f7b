//! Whether a node is alive, and whether it is ready.
//!
//! A node is *alive* while its event loop takes turns: see [`Pulse`](crate::clock::Pulse). It is *ready* while it can store and its group takes
//! writes: see [`Readiness`]. A quiet node knows neither whether its disk works nor whether the others answer. So it finds
//! out when it is asked, and its first answer may be [`Readiness::Checking`].

mod check;
mod probe;

pub(crate) use check::Health;
pub(crate) use probe::{DiskProbe, Probed, probe};

use quorate::time::Span;

/// For how long a write may wait, for the disk or for a quorum, before its node is not ready.
pub(crate) const STALL: Span = Span::secs(5);

/// What a node knows about whether it is ready.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Readiness {
    /// It knows of no obstacle.
    #[default]
    Ready,
    /// It finds out, and the text says what it waits for. Ask again within a second. It knows after five seconds at most.
    Checking(String),
    /// It is not ready, and the text says why.
    NotReady(String),
}

const READY: &str = "ready";
const CHECKING: &str = "checking: ";

impl Readiness {
    /// Reads the answer to the request `diagnostics::READY`.
    #[must_use]
    pub fn read(text: &str) -> Self {
        match text.strip_prefix(CHECKING) {
            Some(what) => Self::Checking(what.to_owned()),
            None if text == READY => Self::Ready,
            None => Self::NotReady(text.to_owned()),
        }
    }

    /// The answer that [`read`](Self::read) reads.
    pub(crate) fn into_answer(self) -> String {
        match self {
            Self::Ready => READY.to_owned(),
            Self::Checking(what) => format!("{CHECKING}{what}"),
            Self::NotReady(why) => why,
        }
    }

    /// The worse of the two. Of two equally bad ones, this one.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (&self, &other) {
            (Self::Ready, _) | (Self::Checking(_), Self::NotReady(_)) => other,
            _ => self,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_read_as_it_was_meant_and_the_worse_one_counts() {
        let all =
            [Readiness::Ready, Readiness::Checking("a".into()), Readiness::NotReady("b".into())];
        for (rank, one) in all.iter().enumerate() {
            assert_eq!(Readiness::read(&one.clone().into_answer()), *one);
            for (other_rank, other) in all.iter().enumerate() {
                assert_eq!(one.clone().and(other.clone()), all[rank.max(other_rank)]);
            }
        }
    }
}
