//! Whether a node is alive, and whether it is ready.
//!
//! A node is *alive* while its event loop takes turns: see [`Pulse`](crate::clock::Pulse). It is *ready* while it can store and its group takes
//! writes: see [`Readiness`]. A quiet node knows neither whether its disk works nor whether the others answer. So it finds
//! out when it is asked, and its first answer may be [`Readiness::Checking`].
//!
//! `/livez` asks no other node, and opens no connection to the node's own port. It also answers 200 while the node reads its log or
//! waits to join. The body of a 503 from `/readyz` says why:
//!
//! | the body says | what is wrong |
//! |---|---|
//! | `the disk has not finished a write` | a write has waited for the disk for 5 s |
//! | `the disk takes no write` | the data folder is full, read-only or damaged |
//! | `knows no leader` | the node is cut off, or the group has no quorum |
//! | `has committed none of the entries` | entries have waited for a quorum for 5 s, although there is a leader |
//! | `the council has ordered none` | critical commands have waited for 5 s |
//! | `left to apply` | the node has not applied more than 1,000 committed entries |
//! | `confirms no read` | the node does not reach the leader, or that got no answer from a quorum within 3 s |
//! | `is out of reach` | in a cluster: a node that leads groups answers the others, but not this one within 3 s |
//! | `a write needs` | too few voters can store; the body has the reason of one of them |
//!
//! A quiet node does not know whether its disk works. So for `/readyz` and `/metrics` it writes and syncs a file of 5 bytes in its data
//! folder, at most once a second. The answer waits for that write, for 5 s at most. The node also asks the other voters to do so, and waits
//! until a quorum has succeeded.
//!
//! A member of a PBFT group is ready if all of this holds:
//!
//! - Its disk takes a write within 5 s.
//! - A quorum answers its pings within 3 s. An idle member pings only when it is asked over HTTP, and the others answer only if their
//!   disks take a write.
//! - It knows the primary. A member that has left a view alone, for example while its disk hung, waits until the others reach its view.
//! - It has at most 1,000 committed positions left to execute.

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
