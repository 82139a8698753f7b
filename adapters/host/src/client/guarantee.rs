//! What a read promises about its answer.

use quorate::time::Span;
use std::time::Duration;

/// What a client demands of the answer to a query.
///
/// ```
/// # use quorate_host::client::guarantee::Guarantee;
/// /// For `Group::read`. An old number is good enough for a page that only shows it.
/// fn guarantee(is_for_a_sale: bool) -> Guarantee {
///     if is_for_a_sale { Guarantee::Linearizable } else { Guarantee::PossiblyStale }
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[non_exhaustive]
pub enum Guarantee {
    /// The answer shows every command that a quorum had acknowledged before the call. It needs a quorum.
    #[default]
    Linearizable,
    /// The same while the group has a quorum. A node without one answers from its own state, and says how old that is.
    PossiblyStale,
    /// `f + 1` members sign the answer, so no liar can change it. In a group with Raft and PBFT it shows the state at the beginning of
    /// the present epoch, and says how old that is. Members that lag answer from an earlier epoch, so the answer can lack a critical
    /// command that has just been acknowledged.
    Signed,
    /// As [`Linearizable`](Self::Linearizable), if the drift of the members' clocks is
    /// [bounded](crate::config::GroupSetup::read_lease_drift_ppm). The leader answers without asking the others, so the read takes one
    /// round trip. A leader that has no valid lease asks a quorum. A leader without `read_lease_drift_ppm` refuses the read, and so do
    /// nodes with many groups and groups that tolerate lying members.
    Lease,
}

/// The answer to a query.
///
/// ```
/// # use quorate_host::client::guarantee::Read;
/// fn show(stock: &Read<u32>) -> String {
///     match stock.age {
///         None => format!("{} in stock", stock.answer),
///         Some(age) => format!("{} in stock, up to {age:?} ago", stock.answer),
///     }
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Read<T> {
    /// The answer.
    pub answer: T,
    /// How old the state is from which it was made. `None` if the state was current.
    pub age: Option<Duration>,
}

impl<T> Read<T> {
    /// For runtimes.
    #[doc(hidden)]
    pub fn new(answer: T, age: Option<Span>) -> Self {
        Self { answer, age: age.map(Duration::from) }
    }
}
