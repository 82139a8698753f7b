//! Which payloads a member needs, and who has checked or claimed them.

use super::{Pbft, Phase, Prepared, Value};
use crate::id::{Digest, Index, Members};

impl Pbft {
    /// The position at which a payload is proposed, prepared or committed, if there is one.
    #[must_use]
    pub fn position_of(&self, digest: Digest) -> Option<Index> {
        let has_digest = |value: Option<Value>| value.is_some_and(|it| it.digest == digest);
        let all = self.window.iter_from(self.window.low());
        let mut matching = all.filter(|(_, it)| {
            let claimed = it.certificate.map(|claim| claim.1);
            has_digest(it.proposal) || has_digest(it.committed) || has_digest(claimed)
        });
        matching.next().map(|it| it.0)
    }

    /// Whether this member may still need a payload.
    #[must_use]
    pub fn works_on(&self, digest: Digest) -> bool {
        self.position_of(digest).is_some()
    }

    /// Whether at least one correct member has checked a payload: `f + 1` members have voted for
    /// it, or the protocol state proves as much. Then the host can accept it even if a client
    /// signature in it is not valid here, for example because the client's key has changed.
    #[must_use]
    pub fn is_vouched_for(&self, digest: Digest) -> bool {
        let has_digest = |value: Option<Value>| value.is_some_and(|it| it.digest == digest);
        let mut matching = self.window.iter_from(self.window.low());
        !self.claimants(digest).is_empty()
            || matching.any(|(index, it)| {
                let voters = it.votes.of(Phase::Prepare).len();
                let is_enough = index <= self.opened || voters >= self.config.weak_quorum();
                let claimed = it.certificate.map(|claim| claim.1);
                has_digest(it.committed)
                    || has_digest(claimed)
                    || (has_digest(it.proposal) && is_enough)
            })
    }

    /// The members that want the view that this member must begin, but whose certificates name a
    /// payload that is not available here. The host should fetch these payloads. A faulty member
    /// may name a payload that all others have discarded, and waiting for it would block every new
    /// view; so the primary leaves such view-change messages out.
    #[must_use]
    pub fn unsupplied(&self) -> Members {
        let leavers: Members = self.current_view_changes().map(|it| it.0).collect();
        if self.must_send_new_view() { leavers.minus(self.supplied) } else { Members::NONE }
    }

    /// The members whose certificates name a payload, among those that want the view that this
    /// member must begin.
    #[must_use]
    pub fn claimants(&self, digest: Digest) -> Members {
        let has_digest = |it: &Prepared| it.value.digest == digest;
        let claimants = self.current_view_changes().filter(|it| it.1.claims.iter().any(has_digest));
        if self.must_send_new_view() { claimants.map(|it| it.0).collect() } else { Members::NONE }
    }
}
