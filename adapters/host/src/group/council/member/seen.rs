//! One signed message of each other member, kept across restarts: the proof for a member that [lost its disk](super::joining)
//! that it has taken part. Certificates have only the votes that came first, and a group may have none at all.
//!
//! Each message is in a file of its own, whose name is the member's slot. It is kept with its scope, so it stays a proof after a change
//! of the members. The member does not wait for these files, and goes on if one cannot be read or written: it gets another message
//! after the next start of either member.

use crate::signing::Signed;
use crate::sorted::SortedMap;
use quorate::id::{Digest, GroupId, Slot};
use quorate::pbft::{Message, Scope};
use serde::{Deserialize, Serialize};

/// A message, and the scope in which it was signed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Scoped {
    pub(super) signed: Signed<Message>,
    scope: (GroupId, Digest, u32, u32),
}

impl Scoped {
    pub(super) const fn new(signed: Signed<Message>, scope: &Scope) -> Self {
        Self { signed, scope: (scope.group, scope.configuration, scope.epoch, scope.attempt) }
    }

    pub(super) const fn scope(&self) -> Scope {
        let (group, configuration, epoch, attempt) = self.scope;
        Scope { group, configuration, epoch, attempt }
    }
}

/// The messages, by their senders. Their signatures are not checked: a member that sends a wrong one only loses its own protection.
pub(crate) type Seen = SortedMap<Slot, Scoped>;
