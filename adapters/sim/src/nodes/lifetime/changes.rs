//! The family `changes`: a group or a cluster begins small, grows and shrinks. Founders are erased, newcomers die or have a wrong key, and
//! the operator often begins a change as soon as the last command has ended.

use super::CROWN;
use crate::nodes::Kind;
use crate::nodes::deployment::{Deployment, self_name};
use crate::nodes::files::{File, GROUP};
use crate::nodes::node::Damage;
use crate::nodes::settings::MOST_VOTERS;
use crate::swarm::oracle::Verdict;
use crate::world::SECOND;
use quorate::id::NodeId;
use quorate_host::group::cluster::directory::Command;

/// How many things happen after the group has grown to three nodes.
const CHANGES: usize = 5;
/// How many nodes have each group of a cluster that is large enough.
const REPLICAS: u8 = 3;

impl Deployment {
    pub(in crate::nodes) fn change_members_often(&mut self) -> Verdict {
        let founders =
            if self.settings.kind.is_signed() { 4 } else { self.world.rng.pick([1, 1, 2, 3]) };
        self.settings.nodes = founders;
        self.settings.replicas = founders;
        self.found_with_spares(usize::from(MOST_VOTERS + 3 - founders))?;
        self.keep_crown()?;
        while self.settings.nodes < REPLICAS {
            self.grow()?;
        }
        for _ in 0..CHANGES {
            match self.world.rng.below(10) {
                0 | 1 => self.grow()?,
                2..=4 => self.shrink()?,
                _ => self.lose_machine()?,
            }
            if self.world.rng.below(2) == 0 {
                self.await_whole()?;
                self.keep_crown()?;
            }
        }
        self.keep_crown()?;
        self.hold(CROWN.rival(), SECOND)?;
        self.require_progress()
    }

    fn grow(&mut self) -> Verdict {
        if self.settings.nodes >= MOST_VOTERS {
            return Ok(());
        }
        let at = self.provide_node()?;
        self.insist(&format!("adding node {}", self.nodes[at].id), &|it| it.add(at))?;
        self.settings.nodes += 1;
        self.world.log(|| format!("the group has grown to {} nodes", self.settings.nodes));
        self.fit_replicas(self.settings.nodes)
    }

    fn shrink(&mut self) -> Verdict {
        let least = if self.settings.kind.is_signed() { 4 } else { 1 };
        if self.settings.nodes <= least {
            return self.grow();
        }
        self.fit_replicas(self.settings.nodes - 1)?;
        let at = self.any_member();
        let id = self.nodes[at].id;
        self.expect_to_leave(at);
        self.insist(&format!("removing node {id}"), &|it| it.remove(id))?;
        self.give_back(at);
        self.life().present.retain(|it| it.0 != id);
        self.settings.nodes -= 1;
        self.world.log(|| format!("the group has shrunk to {} nodes", self.settings.nodes));
        Ok(())
    }

    /// Gives each group as many replicas as suit so many nodes.
    fn fit_replicas(&mut self, nodes: u8) -> Verdict {
        match self.settings.kind {
            Kind::Cluster if self.settings.replicas != nodes.min(REPLICAS) => {
                return self.set_replicas(nodes.min(REPLICAS));
            }
            Kind::Cluster | Kind::HybridCluster => {}
            _ => self.settings.replicas = nodes,
        }
        Ok(())
    }

    /// A whole group loses a machine or a disk, unless that would be a
    /// [`LostQuorum`](quorate::__private::sandbox::Exception::LostQuorum).
    fn lose_machine(&mut self) -> Verdict {
        self.await_whole()?;
        let at = self.any_member();
        if !self.may_lose(at, 0) {
            return self.grow();
        }
        let kind = self.settings.kind;
        match self.world.rng.below(6) {
            0 => self.abandon_newcomer(false),
            1 => self.abandon_newcomer(kind.is_signed()),
            2..=4 if kind == Kind::HybridCluster && self.settings.nodes < MOST_VOTERS => {
                self.lose_successor(at)
            }
            2..=4 => self.erase_oldest(),
            _ => self.round(false),
        }
    }

    /// The oldest node, mostly a founder, starts with an empty disk and its unchanged file. All others run and reach it.
    fn erase_oldest(&mut self) -> Verdict {
        let oldest = self.members().into_iter().min_by_key(|at| self.nodes[*at].id);
        let at = oldest.expect("a group has members");
        let election = self.settings.election;
        self.stop(at, true);
        self.counter.forget_changes_of(at);
        let away = self.world.rng.scaled(5 * election, 200 * election);
        let node = &mut self.nodes[at];
        node.data = Default::default();
        node.damage = Some(Damage::Emptied);
        node.absent_until = self.world.now + away;
        let id = node.id;
        self.world.log(|| format!("{}, id {id}, is erased", self_name(at)));
        self.sleep(away + 10 * election)?;
        if self.settings.kind == Kind::Cluster {
            // A service creates its group at each start.
            let client = self.world.rng.draw() >> 2;
            let command = Command::Create { first: GROUP, last: GROUP };
            for _ in 0..3 {
                self.send_to_directory(at, (0, client), command);
                self.sleep(5 * election)?;
            }
        }
        self.try_to_hold(CROWN.rival(), SECOND)?;
        if !self.settings.kind.is_signed() {
            return self.replace_disk(at);
        }
        self.give_back(at);
        self.nodes[at].damage = None;
        self.succeed(&[id])
    }

    /// A node of a hybrid cluster dies, and so does its successor during `quorate node replace`. Only one place ever lacks its node.
    fn lose_successor(&mut self, dead: usize) -> Verdict {
        let old = NodeId::new(self.nodes[dead].id);
        self.give_back(dead);
        let at = self.provide_node()?;
        let new = NodeId::new(self.nodes[at].id);
        let File::HybridCluster(file) = self.nodes[at].file.clone() else { return Ok(()) };
        self.expect_to_leave(at);
        let election = self.settings.election;
        self.console.interrupt_at = self.world.now + self.world.rng.scaled(election, 50 * election);
        let outcome =
            self.operate_cluster(&file, &|it| it.replace_node(old, new, &mut drop).map(drop))?;
        self.world.log(|| format!("replacing node {old} by node {new}, which dies: {outcome:?}"));
        self.give_back(at);
        self.calm()?;
        self.succeed(&[old.number(), new.number()])?;
        self.settings.nodes += 1;
        Ok(())
    }
}
