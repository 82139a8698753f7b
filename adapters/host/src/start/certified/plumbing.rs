//! What only our own crates call. It is in `__private`, so no release freezes it.

use super::Trust;
use quorate::id::GroupId;

/// A further method of [`Trust`].
pub trait TrustExt {
    /// Lets the restore of a cluster begin these groups empty, and load no backup of them. Every founder must name the same.
    #[must_use]
    fn accept_missing(self, groups: impl IntoIterator<Item = GroupId>) -> Self;
}

impl TrustExt for Trust {
    fn accept_missing(self, groups: impl IntoIterator<Item = GroupId>) -> Self {
        Self { missing: groups.into_iter().collect(), ..self }
    }
}
