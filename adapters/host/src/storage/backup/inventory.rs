//! What belongs to the backups of a cluster beside the states of its groups.

use crate::wire::protocol::ReplyBody;
use crate::wire::report::Report;
use quorate::id::GroupId;
use serde::{Deserialize, Serialize};

/// Numbers of groups, as the first and the last of each range.
type Ranges = Vec<(u64, u64)>;

/// Which groups a cluster has. With it, a restore notices that a backup is missing, or is of a group that was removed.
///
/// ```
/// # use quorate_host::storage::backup::inventory::Inventory;
/// let yesterday = Inventory::new(7, 3, [(1, 3)]);
/// let today = Inventory::new(7, 3, [(1, 1), (3, 4)]).after(&yesterday);
/// assert!(today.was_removed(2) && today.groups().count() == 3);
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Inventory {
    /// The identity of the cluster. It is zero below rules 6.
    pub identity: u64,
    /// How many replicas each group has.
    pub replication_factor: u8,
    groups: Ranges,
    removed: Ranges,
}

impl Inventory {
    /// That of a cluster with these ranges of groups.
    pub fn new(
        identity: u64,
        replication_factor: u8,
        groups: impl IntoIterator<Item = (u64, u64)>,
    ) -> Self {
        Self { identity, replication_factor, groups: joined(groups), removed: Vec::new() }
    }

    /// The identity in a node's answer to [`IDENTITY`](crate::wire::diagnostics::IDENTITY).
    #[doc(hidden)]
    #[must_use]
    pub fn identity_in(answer: String) -> Option<u64> {
        Report::in_answer(&ReplyBody::<(), ()>::Busy(answer))?.identity
    }

    /// Adds the groups in a node's answer to [`REMOVED`](crate::wire::diagnostics::REMOVED).
    #[must_use]
    pub(crate) fn with_removed_in(self, answer: &str) -> Self {
        let ranges = answer.split(' ').filter_map(|it| it.split_once('-'));
        self.removing(ranges.filter_map(|(first, last)| first.parse().ok().zip(last.parse().ok())))
    }

    /// Adds what another node of the same cluster knows. A number is never used again, so a removal is the later news.
    #[must_use]
    pub fn and(self, other: &Self) -> Self {
        let groups = joined(self.groups.iter().chain(&other.groups).copied());
        let replication_factor = self.replication_factor.max(other.replication_factor);
        Self { groups, replication_factor, ..self }.removing(other.removed.iter().copied())
    }

    /// Adds an earlier inventory of the same cluster to a complete one: the groups that only the earlier one has were removed.
    #[must_use]
    pub fn after(self, earlier: &Self) -> Self {
        let gone = Vec::from_iter(
            earlier
                .groups()
                .map(GroupId::number)
                .filter(|it| !has(&self.groups, *it))
                .map(|it| (it, it)),
        );
        self.removing(gone.into_iter().chain(earlier.removed.iter().copied()))
    }

    pub(crate) fn removing(self, ranges: impl Iterator<Item = (u64, u64)>) -> Self {
        Self { removed: joined(self.removed.into_iter().chain(ranges)), ..self }
    }

    /// The groups, in order. Of a damaged file it gives at most twice as many as a cluster can have.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> {
        let all = self.groups.iter().flat_map(|it| it.0..=it.1).take(2 * quorate::limits::GROUPS);
        all.filter(|it| !self.was_removed(*it)).map(GroupId::new)
    }

    /// Whether the cluster has removed the group with this number.
    #[must_use]
    pub fn was_removed(&self, group: u64) -> bool {
        has(&self.removed, group)
    }

    pub(crate) fn removed(&self) -> &[(u64, u64)] {
        &self.removed
    }
}

fn has(ranges: &[(u64, u64)], number: u64) -> bool {
    ranges.get(ranges.partition_point(|it| it.1 < number)).is_some_and(|it| it.0 <= number)
}

/// Sorts ranges, and makes one of those that touch.
fn joined(ranges: impl IntoIterator<Item = (u64, u64)>) -> Ranges {
    let mut all = Vec::from_iter(ranges.into_iter().filter(|it| it.0 <= it.1));
    all.sort_unstable();
    all.dedup_by(|next, kept| {
        let touches = next.0 <= kept.1.saturating_add(1);
        kept.1 = if touches { kept.1.max(next.1) } else { kept.1 };
        touches
    });
    all
}
