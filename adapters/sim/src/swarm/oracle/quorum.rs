//! Whether a part of the group can still elect a leader.

use crate::swarm::group::SimulatedGroup;
use crate::swarm::hosted::Hosted;
use quorate::id::{Members, Slot};
use quorate::raft::{Configuration, Raft};

/// Whether these members contain a majority of each half of a configuration.
fn is_held_by(configuration: &Configuration, these: Members) -> bool {
    let is_most = |half: Members| 2 * half.shared(these).len() > half.len();
    let (voters, outgoing) = (configuration.voters(), configuration.outgoing());
    is_most(voters) && (outgoing.is_empty() || is_most(outgoing))
}

impl<H: Hosted> SimulatedGroup<H> {
    /// The members whose disks are not lost.
    pub fn alive(&self) -> Members {
        let slots = (0..self.members.len()).filter(|slot| !self.members[*slot].is_lost);
        slots.map(|slot| Slot::new(slot as u8)).collect()
    }

    /// Whether these members alone can elect a leader. One of them must be eligible by the newest
    /// configuration in its own log, and a majority of each half of that configuration must be
    /// among these members and have no newer log. If no member can be elected, no log can change
    /// any more, so the answer stays the same.
    pub fn recoverable(&self, these: Members) -> bool {
        self.can_elect(these, |_| true)
    }

    /// Whether none of these members can become leader because their logs contain too many runs,
    /// that is, sequences of entries of one term. A member whose log has the maximal number of
    /// runs, none of them known to be committed, has no room for a leader's no-op entry. That
    /// happens after as many leaders without a commit as
    /// [`Limits::runs`](quorate::limits::Limits::runs) permits. Such a member still votes, and gets
    /// room when it accepts the log of another leader.
    pub fn out_of_runs(&self, these: Members) -> bool {
        let is_out = |raft: &Raft| {
            let runs = raft.log().runs();
            runs.len() >= raft.config().limits.runs
                && runs.first().is_some_and(|run| run.last > raft.commit())
        };
        self.up(these).any(|(_, raft)| is_out(raft)) && !self.can_elect(these, |raft| !is_out(raft))
    }

    /// Whether a leader among these members cannot commit because the logs of its followers are
    /// full. That happens to followers that joined without the list of founders. Until they know a
    /// committed configuration, they cannot take a snapshot and compact their logs (see
    /// [`Config::voters`](quorate::raft::Config::voters)).
    pub fn uninformed(&self, these: Members) -> bool {
        let is_stuck = |raft: &Raft| {
            let (log, limits) = (raft.log(), raft.config().limits);
            let held = log.last().index.above(log.start().index) as usize;
            held + limits.runs >= limits.entries
                && log.configuration_at(raft.commit()).voters().is_empty()
        };
        let stuck: Members =
            self.up(these).filter(|(_, raft)| is_stuck(raft)).map(|(slot, _)| slot).collect();
        !stuck.is_empty() && !self.recoverable(these.minus(stuck))
    }

    /// Whether the group tolerates the loss of a member's disk, in addition to the disks that are
    /// lost already, by every configuration that a member uses.
    pub(crate) fn can_spare(&self, slot: u8) -> bool {
        let left = self.alive().without(Slot::new(slot));
        let mut in_force = left.iter().map(|slot| self.books.in_force(slot.position()));
        let is_held = |it: &Configuration| it.voters().is_empty() || is_held_by(it, left);
        let goes_on = self.setup.roster.is_none()
            || is_held(&self.books.agreed()) && !self.staying().without(Slot::new(slot)).is_empty();
        !left.is_empty() && goes_on && in_force.all(|it| is_held(&it))
    }

    /// The members that have a disk and are not leaving, including founders that are not in the
    /// roster yet.
    pub(crate) fn staying(&self) -> Members {
        let register = &self.owners.register;
        let staying = register.staying().and(register.strangers(u64::MAX)).shared(self.alive());
        staying.iter().filter(|slot| !self.is_leaving(slot.position())).collect()
    }

    /// Those of these members that are running.
    fn up(&self, these: Members) -> impl Iterator<Item = (Slot, &Raft)> {
        these.iter().filter_map(|slot| {
            let machine = self.members.get(slot.position())?.machine.as_ref()?;
            Some((slot, machine.raft()))
        })
    }

    fn can_elect(&self, these: Members, can_lead: impl Fn(&Raft) -> bool) -> bool {
        let newest = |raft: &Raft| (raft.log().last().term, raft.log().last().index);
        self.up(these).any(|(slot, raft)| {
            let configuration = raft.configuration();
            // A member that leaves may lead until it knows that its removal is committed.
            let is_leaving = raft.log().configured().at > raft.commit()
                && !configuration.electorate().contains(slot);
            let before = raft.log().configurations().rev().nth(1).filter(|_| is_leaving);
            let before = before.filter(|it| it.at >= raft.config().since);
            let by = before.map_or(configuration, |it| &it.configuration);
            let may = by.electorate().minus(by.witnesses());
            // A member can only reach the current owner of a slot if it knows about that owner.
            let reaches = |to: Slot| to == slot || self.owners.reaches(slot.number(), to.number());
            let voters = self
                .up(these)
                .filter(|(other, voter)| reaches(*other) && newest(voter) <= newest(raft));
            let voters = voters.map(|(slot, _)| slot).collect();
            may.contains(slot) && can_lead(raft) && is_held_by(configuration, voters)
        })
    }
}
