//! How the leader of a group takes it to its [placement](super::map::placement), and tells the directory when it has arrived.
//!
//! A new member first learns. When it keeps up, it takes the place of a leaving one in one joint step. So the group never depends on
//! fewer members.

use super::Io;
use super::driver::Driver;
use super::map::change::Change as Wish;
use super::map::placement::{Arrival, Course};
use crate::service::Service;
use quorate::id::{GroupId, Members, Slot};
use quorate::node::Input;
use quorate::quorum::Vote;
use quorate::raft::{Change, Configuration, Raft};
use quorate::replica;
use quorate::time::Span;

/// The members of a group by what the placement and the failure detector say of them.
struct Aim {
    /// Those that stay or join. Some may be lost.
    wanted: Members,
    existing: Members,
    running: Members,
    /// Whether this leader has appended a configuration in the present epoch.
    has_proposed: bool,
}

enum Step {
    Change(Configuration),
    Transfer(Slot),
    Wait,
    Arrived,
}

impl<S: Service> Driver<S> {
    /// Takes the next step of a group that this node leads. Returns whether it must be called again.
    pub(super) fn move_group(&mut self, group: GroupId, io: &mut impl Io) -> bool {
        let (Some((placement, nodes)), Some(replica)) =
            (self.placement(group), self.node.group(group))
        else {
            return false;
        };
        if !placement.is_moving {
            return false;
        }
        let (raft, epoch, existing) = (replica.raft(), placement.epoch, placement.existing(nodes));
        let (proposal, last) = (Some((epoch, raft.term())), raft.log().last());
        let aim = Aim {
            wanted: placement
                .members
                .iter()
                .filter(|it| it.course != Course::Leaves)
                .map(|it| it.slot)
                .collect(),
            running: existing.clone().filter(|it| self.runs(it.node)).map(|it| it.slot).collect(),
            existing: existing.map(|it| it.slot).collect(),
            has_proposed: self.groups.get(&group).is_some_and(|it| it.proposal == proposal),
        };
        let input = match aim.next_step(raft) {
            Step::Wait => return true,
            Step::Transfer(to) => replica::Input::Transfer(to),
            Step::Change(next) => replica::Input::Reconfigure(next),
            Step::Arrived => {
                let waited = self
                    .groups
                    .get(&group)
                    .map_or(Span::ZERO, |it| self.now.mono.since(it.proposed_at));
                let has_waited =
                    waited >= self.settings.election_timeout || aim.running != aim.existing;
                let arrival = aim.arrival(raft, epoch, has_waited);
                arrival.into_iter().for_each(|it| self.view.wish(Wish::Arrive(group, it)));
                return true;
            }
        };
        self.step(Input::Group { group, input }, io);
        let is_appended =
            self.node.group(group).is_some_and(|it| it.raft().log().configured().at > last.index);
        if let Some(it) = self.groups.get_mut(&group).filter(|_| is_appended) {
            (it.proposal, it.proposed_at) = (proposal, self.now.mono);
        }
        true
    }
}

impl Aim {
    fn next_step(&self, raft: &Raft) -> Step {
        let (now, me) = (raft.configuration(), raft.config().me);
        let change = |it: Result<Configuration, _>| it.map_or(Step::Wait, Step::Change);
        if now.is_joint() || raft.log().configured().at > raft.commit() {
            return Step::Wait;
        }
        let gone =
            now.learners().minus(self.wanted.shared(self.existing)).iter().map(Change::Remove);
        let new =
            self.wanted.shared(self.running).minus(now.members()).iter().map(Change::AddLearner);
        let changes = Vec::from_iter(gone.chain(new));
        if !changes.is_empty() {
            return change(now.simple(&changes));
        }
        let (leaving, current) = (now.voters().minus(self.wanted), self.current(raft));
        // A leader that removes itself leaves its group without one for an election timeout.
        if let Some(to) = current
            .shared(now.voters())
            .shared(self.wanted)
            .iter()
            .next()
            .filter(|_| leaving.contains(me))
        {
            return Step::Transfer(to);
        }
        // The group misses a voter least that does not keep up.
        let others = leaving.without(me);
        let old = [others.minus(current), others, leaving].iter().find_map(|it| it.iter().next());
        let missing = self.wanted.minus(now.voters());
        // An entry of this epoch shows which members can store now. It also keeps a leader of an earlier epoch from undoing the move.
        if !self.has_proposed {
            return Step::Change(*now);
        }
        let storing =
            if raft.durable() >= raft.log().configured().at { current.with(me) } else { current };
        match (missing.shared(current).iter().next(), old) {
            (Some(new), Some(old)) => {
                change(now.enter_joint(true, &[Change::Remove(old), Change::AddVoter(new)]))
            }
            (Some(new), None) => change(now.simple(&[Change::AddVoter(new)])),
            (None, Some(old)) if missing.is_empty() => {
                let has_quorum =
                    |it: &Configuration| it.vote(|slot| Some(storing.contains(slot))) == Vote::Won;
                now.simple(&[Change::Remove(old)])
                    .ok()
                    .filter(has_quorum)
                    .map_or(Step::Wait, Step::Change)
            }
            (None, None) if missing.shared(self.existing).is_empty() => Step::Arrived,
            (None, _) => Step::Wait,
        }
    }

    /// The other members that run, have the present configuration, and lack few entries.
    fn current(&self, raft: &Raft) -> Members {
        let lag = raft.config().promotion_lag.map_or(0, u64::from);
        let has_enough =
            |matched| matched >= raft.log().configured().at && raft.commit().above(matched) <= lag;
        self.running
            .shared(raft.peers().filter(|it| has_enough(it.1.matched)).map(|it| it.0).collect())
    }

    /// What to tell the directory. The leader waits a moment for all members, because only then are slots set free.
    fn arrival(&self, raft: &Raft, epoch: u64, has_waited: bool) -> Option<Arrival> {
        let (at, me) = (raft.log().configured().at, raft.config().me);
        let knowing: Members =
            raft.peers().filter(|it| it.1.matched >= at).map(|it| it.0).collect();
        let knowing = if raft.durable() >= at { knowing.with(me) } else { knowing };
        // A replica that is lost campaigns no more.
        let all_know =
            raft.configuration().members().shared(self.existing).minus(knowing).is_empty();
        (all_know || has_waited).then_some(Arrival { epoch, at, all_know })
    }
}
