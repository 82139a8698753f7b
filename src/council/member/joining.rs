//! What a member does while its log is empty: it asks the others whether it has taken part before.
//!
//! A member that lost its disk has forgotten its votes, and could contradict them. So a member with an empty log
//! sends and counts no vote until a quorum, itself included, has answered. Each answer contains the newest vote
//! that the other member has from this one, if any.
//!
//! - **A member that receives its own signature has lost its disk, and stops.** Only its key can make that
//!   signature, so no lying member can stop a new one.
//! - **A quorum is enough**, because it shares a correct member with each quorum that has counted a vote of the
//!   lost disk, unless more than `f` members lie or lost their disks.
//! - **A vote from before the replacement of another member counts too.** The answer names the scope in which it was signed.
//! - **The member of a hybrid node with a new disk stops at any message of its own**, also at one
//!   from before a change of the members. The node votes in Raft without signing, but only after this member has begun, and so has
//!   sent its status to all. The host stores that the disk is no longer new before the member signs anything.
//! - **An answer counts only if its member has begun with the same backup, or both with none.** Otherwise two halves could each sign reads
//!   of another state.

use crate::bounded::Map;
use crate::certificates::{Signed, Vault};
use crate::id::{Members, Slot};
use crate::limits::MOST;
use crate::pace::Retry;
use crate::pbft::{Config, Message, Scope};
use crate::time::Instant;

/// A message, and the scope in which it was signed. So it stays a proof after a change of the members.
pub type Scoped<P> = (Signed<Message, P>, Scope);

const fn is_vote<P>(signed: &Signed<Message, P>) -> bool {
    matches!(signed.what, Message::Vote(_) | Message::Checkpoint(_))
}

/// The timer of a node that asks the members of a council until they answer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Questions(Option<Retry>);

impl Questions {
    /// The first question is due at once.
    pub(crate) fn due(&self) -> Instant {
        self.0.as_ref().map_or(Instant::ORIGIN, Retry::due)
    }

    /// A question is sent.
    pub(crate) fn ask(&mut self, now: Instant, config: &Config) {
        match &mut self.0 {
            Some(retry) => retry.repeat(now),
            None => {
                self.0.insert(Retry::between(config.resend, config.timeout.divided(2))).begin(now);
            }
        }
    }
}

/// The state of a member that asks.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Joining {
    questions: Questions,
    /// Whether a message of any kind and of any council proves a loss.
    pub is_new: bool,
    /// When each other member was first heard, if it may be a program that ignores the question.
    heard: Map<Slot, Instant, { MOST.members }>,
    answered: Members,
    /// The members that have begun with another state.
    strangers: Members,
}

impl Joining {
    /// When to [ask](Self::ask) again.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.questions.due()
    }

    /// The members that the host must ask now.
    pub fn ask(&mut self, now: Instant, config: &Config) -> Members {
        self.questions.ask(now, config);
        config.members.without(config.me).minus(self.answered)
    }

    /// A member was heard that may ignore the question. It counts as having answered after one timeout.
    pub fn excuse(&mut self, from: Slot, now: Instant) {
        self.heard.or_insert(from, now);
    }

    /// Whether the disk would remember this message of the group, if this member's key has signed it.
    pub const fn would_remember<P>(
        &self,
        signed: &Signed<Message, P>,
        is_of_this_council: bool,
    ) -> bool {
        self.is_new || (is_vote(signed) && is_of_this_council)
    }

    /// Counts an answer that proves no loss.
    pub const fn count(&mut self, from: Slot, has_same_origin: bool) {
        let set = if has_same_origin { &mut self.answered } else { &mut self.strangers };
        *set = set.with(from);
    }

    /// Whether a correct member has begun with another state than this one.
    #[must_use]
    pub fn has_other_origin(&self, config: &Config) -> bool {
        self.strangers.len() >= config.weak_quorum()
    }

    /// Whether the member may take part.
    #[must_use]
    pub fn has_quorum(&self, now: Instant, config: &Config) -> bool {
        let silent = self
            .heard
            .iter()
            .filter(|it| now >= it.1.after(config.timeout))
            .map(|it| *it.0)
            .collect();
        self.answered.and(silent).with(config.me).shared(config.members).len() >= config.quorum()
    }
}

/// The proofs that the other members have taken part. Certificates have only the votes that came first, and a group may have none at all.
///
/// The signatures are not checked: a member that sends a wrong one only loses its own protection.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Witness<P> {
    /// The newest vote of each member since the start, also one that is of no use to the machine.
    votes: Map<Slot, Signed<Message, P>, { MOST.members }>,
    /// The message of each member that is on the disk.
    stored: Map<Slot, Scoped<P>, { MOST.members }>,
}

/// From the messages on the disk.
impl<P> FromIterator<Scoped<P>> for Witness<P> {
    fn from_iter<I: IntoIterator<Item = Scoped<P>>>(all: I) -> Self {
        let mut stored = Map::new();
        all.into_iter().for_each(|it| drop(stored.insert(it.0.from, it)));
        Self { votes: Map::new(), stored }
    }
}

impl<P: Clone> Witness<P> {
    /// Notes a message that its signer has sent. Returns what to store: the member's first vote since the start, or its status if there is
    /// nothing else of this council.
    pub fn note(&mut self, signed: &Signed<Message, P>, scope: &Scope) -> Option<&Scoped<P>> {
        let is_first_vote =
            is_vote(signed) && matches!(self.votes.insert(signed.from, signed.clone()), Ok(None));
        let is_known = self
            .stored
            .get(&signed.from)
            .is_some_and(|it| (it.1.group, it.1.epoch) == (scope.group, scope.epoch));
        if is_known && !is_first_vote {
            return None;
        }
        self.stored.insert(signed.from, (signed.clone(), *scope)).ok()?;
        self.stored.get(&signed.from)
    }

    /// Whether a vote or checkpoint of a member has arrived since the start.
    #[must_use]
    pub fn has_voted(&self, from: Slot) -> bool {
        self.votes.get(&from).is_some()
    }

    /// The answer to a member that asks: its newest vote in the present scope, or else its status; and its message on the disk.
    pub fn testify(
        &self,
        of: Slot,
        scope: &Scope,
        vault: &Vault<P>,
    ) -> (Option<Signed<Message, P>>, Option<Scoped<P>>) {
        let stored = self.stored.get(&of);
        let present = stored.filter(|it| it.1 == *scope).map(|it| &it.0);
        let vote = self.votes.get(&of).or(present.filter(|it| is_vote(it))).cloned();
        (vote.or_else(|| vault.signed_by(of)).or(present.cloned()), stored.cloned())
    }

    pub(crate) fn stored(&self) -> impl Iterator<Item = &Scoped<P>> {
        self.stored.values()
    }
}
