//! The plan: the next step of a leader towards the group that the roster describes.
//!
//! It depends only on replicated state and on what the leader observes, and has no state of its
//! own. So a new leader continues where the last one stopped. It makes one change at a time, and
//! waits while a configuration change is in progress.
//!
//! > **No member is removed that the group needs.** A removal must leave a quorum of the smaller
//! > group among the members heard within an election timeout. The eviction of a silent voter must
//! > also leave a quorum of the previous group, and at least [`Config::min_voters`] voters.
//! > (consul#5922 removed one dead server after the other until a minority was a quorum.)

use super::{Command, MemberId, Roster};
use crate::id::{Members, Slot};
use crate::quorum::Vote;
use crate::raft::{Change, Configuration, Sight};
use crate::time::Span;

/// The wanted size of the group, and when silent voters are evicted. All members should have the
/// same configuration, since the present leader uses its own.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// How many members should be voters. The others are learners and serve as spares.
    pub replication_factor: u32,
    /// After how long a silence a voter is evicted. `None`: never; an operator decides.
    pub evict_after: Option<Span>,
    /// An eviction must leave at least this many voters.
    pub min_voters: u32,
}

impl Default for Config {
    /// All members are voters, and none is evicted.
    fn default() -> Self {
        Self { replication_factor: u32::MAX, evict_after: None, min_voters: 3 }
    }
}

/// The next step of a leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    /// Change the configuration.
    Change(Configuration),
    /// Transfer leadership.
    Transfer(Slot),
    /// Change the roster.
    Propose(Command),
    /// A step is needed, but is not possible yet.
    Wait,
}

impl Roster {
    /// The next step towards the group that the roster describes; `None` if nothing is left to do.
    pub(crate) fn plan(&self, config: &Config, sight: &Sight) -> Option<Step> {
        let leaving = self.slots(|member| member.leaves);
        let staying = self.slots(|member| !member.leaves);
        let changes = [
            add_learner(staying, sight),
            self.fill(config, leaving, sight),
            remove_learner(leaving, sight),
        ];
        let is_complete = changes.iter().all(Option::is_none);
        let evicts = if is_complete { self.evict(config, staying, sight) } else { None };
        let steps = changes.into_iter().chain([evicts, self.vacate(leaving, sight)]);
        let mut steps = steps.flatten().map(|step| match step {
            Step::Change(_) | Step::Transfer(_) if sight.changing => Step::Wait,
            step => step,
        });
        // A step that must wait does not block the others: it may be waiting for one of them.
        let first = steps.next()?;
        Some(if first == Step::Wait {
            steps.find(|it| *it != first).unwrap_or(first)
        } else {
            first
        })
    }

    /// Promotes spares and removes leaving voters. Voters that are not in the roster count as
    /// voters that stay: they have not been added to it yet.
    fn fill(&self, config: &Config, leaving: Members, sight: &Sight) -> Option<Step> {
        let Sight { me, configuration, alive, .. } = *sight;
        let voters = configuration.voters();
        let (staying_voters, leaving_voters) = (voters.minus(leaving), voters.shared(leaving));
        let is_wanted = staying_voters.len() < config.replication_factor as usize;
        let staying = self.slots(|member| !member.leaves);
        let spares = configuration.learners().shared(staying);
        let spare = spare(staying, sight).filter(|_| is_wanted);
        // Remove silent voters first. Without them the remaining voters have a quorum sooner.
        let others = leaving_voters.without(me);
        let leaver = others.minus(alive).iter().chain(others.iter()).next();
        match (leaver, spare) {
            (Some(leaver), Some(spare)) => {
                let swap = [Change::Remove(leaver), Change::AddVoter(spare)];
                Some(change(configuration.enter_joint(true, &swap)))
            }
            (None, Some(spare)) => Some(change(configuration.simple(&[Change::AddVoter(spare)]))),
            // A spare will be able to replace the leaving voter.
            (_, None)
                if !leaving_voters.is_empty() && is_wanted && !spares.shared(alive).is_empty() =>
            {
                Some(Step::Wait)
            }
            // Any leaving voter that the group can spare, not only the first one.
            (Some(_), None) => {
                let without = |slot| configuration.simple(&[Change::Remove(slot)]).ok();
                let has_quorum = |after: &Configuration| {
                    after.vote(|slot| Some(alive.contains(slot))) == Vote::Won
                };
                let after = others.iter().filter_map(without).find(has_quorum);
                Some(after.map_or(Step::Wait, Step::Change))
            }
            (None, None) if leaving_voters.contains(me) => {
                let successors = staying_voters.minus(configuration.witnesses()).shared(alive);
                // Prefer a member with all committed entries. One that lags may never be able to
                // take over, and the transfer would be repeated for ever.
                let successors = [successors.shared(sight.current), successors];
                let successor = successors.iter().find_map(|successors| successors.iter().next());
                Some(successor.map_or(Step::Wait, Step::Transfer))
            }
            (None, None) => None,
        }
    }

    /// Vacates the slot of a removed member when all remaining members know of the removal.
    fn vacate(&self, leaving: Members, sight: &Sight) -> Option<Step> {
        let members = sight.configuration.members();
        let slot = leaving.minus(members).iter().next()?;
        let since = self.member(slot)?.since;
        let all_know = members.minus(sight.informed).is_empty();
        let is_done = all_know && !sight.changing;
        Some(if is_done { Step::Propose(Command::Vacate { slot, since }) } else { Step::Wait })
    }

    /// The only member that stays, if it may not know of a removal. It cannot be dismissed, so if it has lost its disk, no
    /// slot is vacated until its node replaces it.
    pub(crate) fn uninformed_last_member(&self, sight: &Sight) -> Option<(Slot, MemberId)> {
        let staying = self.slots(|member| !member.leaves);
        let slot = staying.minus(sight.informed).without(sight.me).iter().next()?;
        Some((slot, self.member(slot)?.life)).filter(|_| self.all_staying(sight).len() == 1)
    }

    /// If this member and exactly one other stay: its slot, and the other's.
    pub(crate) fn last_two(&self, life: MemberId, sight: &Sight) -> Option<(Slot, Slot)> {
        let (slot, _) = self.find(life).filter(|(_, member)| !member.leaves)?;
        let others = self.all_staying(sight).without(slot);
        Some((slot, others.iter().next()?)).filter(|_| others.len() == 1)
    }

    /// The members that stay, including founders that are not in the roster yet.
    fn all_staying(&self, sight: &Sight) -> Members {
        let unlisted = sight.configuration.members().minus(self.slots(|_| true));
        self.slots(|member| !member.leaves).and(unlisted)
    }

    /// Vacates a slot for the node that replaces the member at `replaced`, when all other members know of the removal. The
    /// replaced member need not know: only its own node gets that slot, and a node ignores its other incarnations.
    pub(crate) fn vacate_to_replace(
        &self,
        replaced: Slot,
        reserved: Members,
        sight: &Sight,
    ) -> Option<Command> {
        let sight = Sight { informed: sight.informed.with(replaced), ..*sight };
        match self.vacate(self.slots(|member| member.leaves).minus(reserved), &sight)? {
            Step::Propose(command) => Some(command),
            _ => None,
        }
    }

    /// Evicts a voter that has been silent for too long.
    fn evict(&self, config: &Config, staying: Members, sight: &Sight) -> Option<Step> {
        let Sight { configuration, alive, .. } = *sight;
        let voters = configuration.voters();
        let slot = voters.shared(staying).shared(sight.silent).iter().next()?;
        let after = match spare(staying, sight) {
            // The spare replaces the evicted voter in the same change.
            Some(spare) => {
                let swap = [Change::Remove(slot), Change::AddVoter(spare)];
                configuration.enter_joint(true, &swap).ok()?
            }
            None => configuration.simple(&[Change::Remove(slot)]).ok()?,
        };
        let has_quorum = |by: &Configuration| by.vote(|it| Some(alive.contains(it))) == Vote::Won;
        let is_safe = after.voters().len() >= config.min_voters as usize
            && has_quorum(&after)
            && has_quorum(&configuration);
        let life = self.member(slot)?.life;
        (is_safe && !sight.changing).then_some(Step::Propose(Command::Dismiss(life)))
    }
}

/// A learner that can become a voter at once.
fn spare(staying: Members, sight: &Sight) -> Option<Slot> {
    let Sight { configuration, fit, alive, informed, .. } = *sight;
    // `alive` and `fit` alone are not enough: a member that was never heard counts as alive at
    // first, and with a short log every learner counts as fit.
    let ready = configuration.learners().shared(staying).shared(fit).shared(alive).shared(informed);
    ready.iter().next()
}

/// Adds a member of the roster that is not in the configuration yet, as a learner.
fn add_learner(staying: Members, sight: &Sight) -> Option<Step> {
    let new = staying.minus(sight.configuration.members()).iter().next()?;
    Some(change(sight.configuration.simple(&[Change::AddLearner(new)])))
}

/// Removes a leaving learner.
fn remove_learner(leaving: Members, sight: &Sight) -> Option<Step> {
    let gone = leaving.shared(sight.configuration.learners()).iter().next()?;
    Some(change(sight.configuration.simple(&[Change::Remove(gone)])))
}

/// A configuration change, or `Wait` if the present configuration does not permit it.
fn change<E>(to: Result<Configuration, E>) -> Step {
    to.map_or(Step::Wait, Step::Change)
}
