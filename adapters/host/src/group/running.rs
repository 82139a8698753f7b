//! The check before a change of members: no group may be left without a quorum that runs. Such a group could decide no further change.

use quorate::id::{GroupId, Members};
use quorate::quorum;

/// The most groups that a refusal names.
const NAMED: usize = 20;

/// A group as it would be after a change.
#[derive(Clone, Copy, Debug)]
pub struct Prospect {
    needed: usize,
    running: usize,
}

impl Prospect {
    /// A group with these members that tolerates only crashes.
    pub(crate) const fn among_crashes(members: Members, running: Members) -> Self {
        Self { needed: members.len() / 2 + 1, running: members.shared(running).len() }
    }

    /// A group with these members, some of which may lie.
    #[must_use]
    pub const fn among_liars(members: Members, running: Members) -> Self {
        Self { needed: quorum::correct(members.len()), running: members.shared(running).len() }
    }

    pub(crate) const fn has_quorum(self) -> bool {
        self.running >= self.needed
    }
}

/// Checks the groups that a change concerns.
///
/// # Errors
/// The beginning of a refusal, which names the groups that would stop.
pub fn check(groups: impl IntoIterator<Item = (GroupId, Prospect)>) -> Result<(), String> {
    let stopped = groups.into_iter().filter(|it| !it.1.has_quorum()).map(|it| it.0);
    named(stopped).map_or(Ok(()), |it| Err(format!("{it} would have no quorum that runs")))
}

/// How many groups these are, and the first of them. `None` if there are none.
pub fn named(groups: impl Iterator<Item = GroupId>) -> Option<String> {
    let all = Vec::from_iter(groups.map(|it| it.to_string()));
    match all.as_slice() {
        [] => None,
        [one] => Some(format!("group {one}")),
        all if all.len() <= NAMED => Some(format!("the groups {}", all.join(", "))),
        all => {
            Some(format!("{} groups, beginning with {}", all.len(), all.get(..NAMED)?.join(", ")))
        }
    }
}
