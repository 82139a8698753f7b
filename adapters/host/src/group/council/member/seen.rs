//! The file in which a member keeps [one message](quorate::__private::council::Witness) of another one. Its name is that member's slot.
//!
//! The member does not wait for these files, and goes on if one cannot be read or written: it gets another message after the next start
//! of either member.

use crate::signing::{Signature, Signed};
use quorate::__private::council::Scoped;
use quorate::id::{Digest, GroupId};
use quorate::pbft::{Message, Scope};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Seen(Signed<Message>, (GroupId, Digest, u32, u32));

impl Seen {
    pub(super) const fn new((signed, scope): Scoped<Signature>) -> Self {
        Self(signed, (scope.group, scope.configuration, scope.epoch, scope.attempt))
    }

    pub(super) const fn into_scoped(self) -> Scoped<Signature> {
        let (group, configuration, epoch, attempt) = self.1;
        (self.0, Scope { group, configuration, epoch, attempt })
    }
}
