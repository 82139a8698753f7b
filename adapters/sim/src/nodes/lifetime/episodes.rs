//! What happens beside the replacements: clocks are set, disks are lost, groups come and go, and the operator makes mistakes.

use super::DAY;
use crate::nodes::Kind;
use crate::nodes::coverage::{Mark, ServerMark};
use crate::nodes::deployment::Deployment;
use crate::nodes::files::GROUP;
use crate::nodes::node::Damage;
use crate::nodes::tenants::Tenancy;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::SECOND;
use quorate::data;
use quorate::id::{GroupId, NodeId};
use quorate_host::service::either::Extended::Second;
use quorate_host::service::rules::Policy;

/// How often a tenant asks for the lease of the other one after the clocks were set.
const CLAIMS: u64 = 3;
/// The members may not notice a shorter step, in microseconds.
const NOTICED: u64 = SECOND / 2;

impl Deployment {
    /// Lets something happen to a whole group, or nothing.
    pub(super) fn episode(&mut self) -> Verdict {
        let kind = self.settings.kind;
        if kind == Kind::Cluster && self.rules == Policy::Keep {
            // Below rules 6 a new node waits, and no command is refused.
            self.raise_rules()?;
            self.await_rules(GroupId::ZERO, 6)?;
        }
        match self.world.rng.below(24) {
            0..=3 => self.set_clocks()?,
            4 | 5 if !kind.is_signed() => self.lose_disk()?,
            6 if !self.has_liar() => self.abandon_newcomer(false)?,
            7 => self.remove_stranger()?,
            8 => self.change_groups()?,
            9 if kind == Kind::HybridCluster && self.settings.nodes == 5 && !self.has_liar() => {
                self.lose_signed_groups()?
            }
            9 if kind == Kind::Raft && self.settings.merges => self.restore_and_merge()?,
            10 | 11 if kind == Kind::Cluster => self.lose_groups()?,
            _ => return Ok(()),
        }
        self.await_whole()
    }

    /// All wall clocks are set forward while a lease is held, and perhaps while a node is down, or all are. Then nodes restart.
    fn set_clocks(&mut self) -> Verdict {
        // The guard time covers only one step that the members do not notice.
        let is_free = self.world.now >= self.life().unnoticed_until;
        let by = self.world.rng.scaled(if is_free { SECOND / 10 } else { NOTICED }, DAY);
        let election = self.settings.election;
        let (duration, group) =
            (self.world.rng.scaled(2 * SECOND, 4 * SECOND) + 30 * election, self.any_group());
        let of = Tenancy {
            tenant: 0,
            group,
            scope: ["mace", "orb", "ring", "seal"][self.world.rng.below(4) as usize],
        };
        self.hold(of, duration)?;
        let (until, down) = (self.world.now + duration, self.any_member());
        let told = 4 * election + SECOND / 4;
        if self.world.rng.below(4) == 0 {
            // Below rules 7, a member among liars trusts its wall clock after a reboot.
            let may_reboot = !self.settings.kind.is_signed() || self.rules == Policy::Raise;
            let among_liars = may_reboot && self.settings.kind.is_signed();
            for group in self.settings.groups().filter(|_| among_liars) {
                // A group of a cluster takes these rules with its first lease.
                self.hold(Tenancy { group, scope: "key", ..of }, self.settings.longest_lease())?;
                self.await_rules(group, 7)?;
            }
            let one_in = self.world.rng.pick([1, 2, u64::MAX]);
            for at in self.members() {
                let reboots = may_reboot && self.world.rng.below(one_in) == 0;
                self.stop(at, reboots);
            }
        } else if self.may_lose(down, 0) && self.world.rng.below(2) == 0 {
            self.stop(down, true);
            self.nodes[down].absent_until = self.world.now + 2 * told;
            self.sleep(told)?;
        }
        self.step_clocks(by);
        if by < NOTICED {
            self.life().unnoticed_until =
                self.world.now + self.settings.longest_lease().max(duration) + 2 * SECOND;
        }
        self.sleep(told)?;
        let pause = self.world.rng.pick([0, election, 3 * election]);
        for at in self.members() {
            if self.world.rng.below(3) > 0 {
                let loses_power = self.world.rng.below(2) == 0;
                self.stop(at, loses_power);
                self.sleep(pause)?;
            }
        }
        for left in (1..=CLAIMS).rev() {
            if self.hold(of.rival(), SECOND)? {
                break;
            }
            // The last one comes shortly before the end.
            self.sleep(
                until.saturating_sub(self.world.now + SECOND / 10) / left.saturating_sub(1).max(1),
            )?;
        }
        Ok(())
    }

    /// A node of a Raft group or a cluster loses its disk, and is replaced under its id.
    fn lose_disk(&mut self) -> Verdict {
        let at = self.any_member();
        if !self.may_lose(at, 0) {
            return Ok(());
        }
        self.replace_disk(at)
    }

    pub(super) fn replace_disk(&mut self, at: usize) -> Verdict {
        // A group may have no free slot just after a removal. The operator then removes the lost node first, as the refusal advises.
        let leaves_first = self.settings.slots.is_some() && self.world.rng.below(2) == 0;
        if self.settings.slots.is_some() && !leaves_first {
            self.sleep(10 * self.settings.election)?;
            // Nor has it a free slot before its rules have risen, and the lost node would hold them back.
            self.await_rules(self.own_group(), 7)?;
        }
        self.stop(at, true);
        self.counter.forget_changes_of(at);
        self.marks.hit(Mark::Emptied);
        let via = self.members().into_iter().find(|it| *it != at).map(|it| self.nodes[it].address);
        self.nodes[at].join = Vec::from_iter(via.map(|it| self.settings.written(it)));
        self.nodes[at].damage = Some(Damage::Emptied);
        let remove = |it: &mut Self| {
            let id = it.nodes[at].id;
            it.nodes[at].data = Default::default();
            it.insist(&format!("removing node {id}"), &|it| it.remove(id))?;
            it.nodes[at].damage = Some(Damage::New);
            Verdict::Ok(())
        };
        if leaves_first {
            remove(self)?;
        }
        self.replace(at);
        self.insist("replacing a lost disk", &|it| {
            if it.nodes[at].damage.is_some() && !it.is_operating() {
                it.replace(at);
            }
            let outcome = it.finish_task(&|it| it.nodes[at].damage.is_none())?;
            // An interrupted replacement may have taken the only spare slot.
            let lacks_slot =
                outcome.as_ref().is_err_and(|it| it.to_string().contains("no slot is free"));
            if lacks_slot
                && it.settings.slots.is_some()
                && it.nodes[at].damage == Some(Damage::Emptied)
            {
                it.stop(at, true);
                remove(it)?;
            }
            Ok(outcome)
        })?;
        self.await_whole()?;
        self.directory.replaced = None;
        Ok(())
    }

    /// The operator begins to add a node, perhaps with a wrong key, and then gives its machine back.
    pub(super) fn abandon_newcomer(&mut self, has_wrong_key: bool) -> Verdict {
        let at = self.provide_node()?;
        self.nodes[at].has_wrong_key = has_wrong_key;
        let id = self.nodes[at].id;
        self.expect_to_leave(at);
        // The command may succeed or not.
        drop(self.interrupt(&format!("adding node {id}"), &|it| it.add(at))?);
        self.give_back(at);
        self.calm()?;
        self.marks.note(ServerMark::Abandoned);
        // A request to add the node may still be ordered.
        self.sleep(10 * self.settings.election + 4 * self.settings.request)?;
        self.follow_members()?;
        self.keep_crown()?;
        if let Some(file) = self.newest_file().filter(|_| self.world.rng.below(2) == 0) {
            let outcome = self.operate_cluster(&file, &|it| it.cancel_moves().map(drop))?;
            self.world.log(|| format!("cancelling the moves: {outcome:?}"));
        }
        self.life().present.retain(|it| it.0 != id);
        self.insist(&format!("removing node {id}"), &|it| it.remove(id))
    }

    /// The operator names a node that runs instead of a dead one. The command may be refused, but it must not stop a group.
    pub(super) fn remove_wrong_node(&mut self) -> Result<u64, Violation> {
        // A node that has died a moment ago cannot be told from one that dies a moment later.
        self.sleep(6 * self.settings.election)?;
        let at = self.any_member();
        let id = self.nodes[at].id;
        self.expect_to_leave(at);
        self.console.interrupt_at =
            self.world.now + 10 * self.settings.election + 3 * self.settings.request;
        let outcome = self.remove_once(NodeId::new(id))?;
        self.calm()?;
        self.world.log(|| format!("removing node {id} by mistake: {outcome:?}"));
        self.marks.note(if outcome.is_ok() {
            ServerMark::WrongNodeLeft
        } else {
            ServerMark::WrongNodeStayed
        });
        self.follow_members()?;
        self.keep_crown().map(|()| id)
    }

    /// The operator names a node that has never existed.
    fn remove_stranger(&mut self) -> Verdict {
        let id = self.life().last_id + 1_000;
        let outcome = self.remove_once(NodeId::new(id))?;
        ensure(outcome.is_err(), "N10", || {
            format!("node {id} is removed, although it is no member")
        })
    }

    /// Creates a group without clients, or removes the last such one.
    fn change_groups(&mut self) -> Verdict {
        let Some(file) = self.newest_file() else {
            if self.settings.kind == Kind::Cluster {
                self.directory.churn();
                let until = self.world.now + self.settings.patience();
                self.wait(until, &|it| !it.directory.is_busy())?;
            }
            return Ok(());
        };
        self.life().last_group += 1;
        let group = GroupId::new(100 + self.life().last_group);
        self.insist("creating a group", &|it| {
            it.operate_cluster(&file, &|it| it.create(group, group).map(drop))
        })?;
        self.marks.note(ServerMark::DirectoryChanged);
        self.insist("removing a group", &|it| {
            it.operate_cluster(&file, &|it| it.remove(group, group).map(drop))
        })
    }

    /// While the rules are held back, no log may take a command that the older program cannot read.
    pub(super) fn send_too_new_command(&mut self) -> Verdict {
        if self.settings.kind == Kind::HybridCluster {
            return Ok(()); // Its groups begin with rules 6.
        }
        let response = self.submit(GROUP, &Second(data::Command::SetLimit { bytes: 1 << 20 }))?;
        self.marks.note(ServerMark::RulesHeld);
        ensure(response.is_err(), "N10", || {
            format!("a group with rules 1 takes a newer command: {response:?}")
        })
    }
}
