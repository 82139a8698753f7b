//! How the groups change their members. The leader of each group takes the steps: those [towards its placement](super::moves), or,
//! until the cluster has a map, those that give a replaced node its new slot.

use super::Io;
use super::driver::Driver;
use crate::service::Service;
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::node::Input;
use quorate::raft::{Change, Configuration, Raft};
use quorate::replica::{self, Replica};
use quorate::time::Span;

/// The pause between two steps of a group from one set of members to another.
const PAUSE: Span = Span::millis(50);

impl<S: Service> Driver<S> {
    /// Gives the nodes their slots after some were replaced.
    pub(super) fn replace(&mut self, replaced: &[NodeId], io: &mut impl Io) {
        self.settings.replace(replaced);
        for group in self.groups.keys() {
            // Refused only if this node was replaced itself. Then it ends.
            let _ = self.node.assign_slots(*group, self.settings.assignment());
        }
        self.changing.extend(self.groups.keys());
        io.replaced(replaced);
    }

    /// This node leads a group, whose members an earlier leader may have begun to change.
    pub(super) fn may_change(&mut self, group: GroupId) {
        if self.placement(group).map_or(!self.settings.replaced.is_empty(), |it| it.0.is_moving) {
            self.changing.insert(group);
        }
    }

    /// Lets the groups that this node leads take the next step towards their members. A step that is refused, because the new
    /// member lacks entries, is tried again.
    pub(super) fn change_members(&mut self, io: &mut impl Io) {
        if self.changing.is_empty() || self.now.mono < self.change_at {
            return;
        }
        self.change_at = self.now.mono.after(PAUSE);
        let wanted = Wanted {
            owners: self.settings.owners(),
            members: self.settings.slots().map(|it| it.0).collect(),
            running: self.settings.slots().filter(|it| self.runs(it.1)).map(|it| it.0).collect(),
        };
        for group in std::mem::take(&mut self.changing) {
            let Some(raft) = self.node.group(group).map(Replica::raft) else { continue };
            if !raft.leads() {
                // The next leader goes on. A quiesced group that a replaced node has led must wake up to get one: the
                // detector, which watches nodes and no slots, may hear the node again.
                if let Some(gone) =
                    raft.leader().filter(|it| self.node.node_in(group, *it).is_none())
                {
                    self.step(Input::Group { group, input: replica::Input::Suspect(gone) }, io);
                }
                continue;
            }
            if self.view.map().is_some() {
                if self.move_group(group, io) {
                    self.changing.insert(group);
                }
                continue;
            }
            if *raft.configuration() == Configuration::of(wanted.members) {
                continue;
            }
            self.changing.insert(group);
            if let Some(next) = wanted.next_step(raft) {
                let input = replica::Input::Reconfigure(next);
                self.step(Input::Group { group, input }, io);
            }
        }
    }
}

/// The voters that all groups should have.
struct Wanted {
    /// The node that has or had each slot.
    owners: Vec<NodeId>,
    members: Members,
    /// Those of the members whose nodes run.
    running: Members,
}

impl Wanted {
    /// The next configuration of a leader. A new member first learns. Then it takes the place of its own predecessor in one joint
    /// step. So the group never depends on fewer members, and no new member waits for another.
    fn next_step(&self, raft: &Raft) -> Option<Configuration> {
        let now = raft.configuration();
        // An earlier leader knew of more replacements than this node does yet.
        let is_ahead = now.members().iter().any(|it| it.position() >= self.owners.len());
        if now.is_joint() || is_ahead {
            return None;
        }
        let gone = now.learners().minus(self.members).iter().map(Change::Remove);
        let new = self.running.minus(now.members()).iter().map(Change::AddLearner);
        let changes = Vec::from_iter(gone.chain(new));
        if !changes.is_empty() {
            return now.simple(&changes).ok();
        }
        let learners = self.running.shared(now.learners());
        let (new, _) =
            raft.peers().filter(|it| learners.contains(it.0)).max_by_key(|it| it.1.matched)?;
        let owner = |slot: Slot| self.owners.get(slot.position());
        let old = now.voters().iter().filter(|it| owner(*it) == owner(new)).map(Change::Remove);
        now.enter_joint(true, &Vec::from_iter(old.chain([Change::AddVoter(new)]))).ok()
    }
}
