//! What a leader observes of its members.

use super::{Change, Configuration, Raft, Role};
use crate::id::{Index, Members, Slot};
use crate::quorum::Vote;
use crate::time::Span;

/// What a leader observes of the group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Sight {
    /// The leader.
    pub(crate) me: Slot,
    /// The present configuration.
    pub(crate) configuration: Configuration,
    /// Whether the configuration cannot be changed now.
    pub(crate) changing: bool,
    /// Learners that keep up well enough to become voters.
    pub(crate) fit: Members,
    /// Members heard within an election timeout.
    pub(crate) alive: Members,
    /// Members that have the present configuration on disk.
    pub(crate) informed: Members,
    /// Members that have all committed entries.
    pub(crate) current: Members,
    /// Members that have been silent for long enough to be evicted.
    pub(crate) silent: Members,
}

impl Sight {
    /// The configuration without the leader, if the remaining voters can elect another one: a quorum of them
    /// was heard within an election timeout, and no quorum consists of witnesses alone.
    pub(crate) fn without_leader(&self) -> Option<Configuration> {
        let after = self.configuration.simple(&[Change::Remove(self.me)]).ok()?;
        let have_quorum = |of: Members| after.vote(|slot| Some(of.contains(slot))) == Vote::Won;
        (have_quorum(self.alive) && !have_quorum(after.witnesses())).then_some(after)
    }
}

impl Raft {
    /// What the leader observes about the members, for the roster's plan. `silence` is how long a member must
    /// be silent before the roster may evict it. None unless this member is the leader.
    pub(crate) fn sight(&self, silence: Option<Span>) -> Option<Sight> {
        let Role::Leader(leading) = &self.role else { return None };
        let (me, configuration, at) =
            (self.config.me, *self.configuration(), self.log.configured().at);
        let members = |is: &dyn Fn(Slot) -> bool| -> Members {
            configuration.members().iter().filter(|slot| is(*slot)).collect()
        };
        let unheard = |slot: Slot| match leading.peers.get(slot.position()) {
            Some(peer) if slot != me => self.now.since(peer.heard),
            _ => Span::ZERO,
        };
        // A quiesced leader counts no silence. So after it wakes up, a member is alive only once it has replied.
        let has_replied = |slot: Slot| match leading.peers.get(slot.position()) {
            Some(peer) if slot != me => peer.round_heard > 0 || peer.acknowledged() > Index::ZERO,
            _ => true,
        };
        let holds = |slot| match slot {
            _ if slot == me => self.disk.durable(),
            _ if leading.quiesced => self.log.last().index,
            _ => leading.matched(slot),
        };
        let is_fit = |slot: &Slot| {
            let votes = configuration.simple(&[Change::AddVoter(*slot)]);
            votes.is_ok_and(|votes| self.lagging_slot(&votes).is_none())
        };
        Some(Sight {
            me,
            configuration,
            changing: self.is_transferring() || !self.may_change(),
            fit: configuration.learners().iter().filter(is_fit).collect(),
            alive: members(&|slot| {
                has_replied(slot) && unheard(slot) < self.config.election_timeout
            }),
            informed: members(&|slot| holds(slot) >= at),
            current: members(&|slot| holds(slot) >= self.commit),
            silent: members(&|slot| silence.is_some_and(|silence| unheard(slot) >= silence)),
        })
    }
}
