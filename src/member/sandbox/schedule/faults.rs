//! What happens to the computers and to the network.

use super::super::{Disk, Exception, Faults, Fuse, Sandbox, SandboxKeys, scaled};
use super::{Action, Finding, Note, OPERATOR, Schedule};
use crate::id::NodeId;
use crate::member::mode::MERGES;
use crate::member::{Member, Mode};
use crate::time::Span;

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    pub(super) fn fault(&mut self, action: Action, choice: u8, at: usize) -> Result<(), Finding> {
        let hits_leader = matches!(action, Action::HangDisk | Action::Restart) && choice < 128;
        let at = if hits_leader { self.leader_or(at) } else { at };
        let Sandbox { hosts, rng, faults, .. } = &mut self.group;
        let Some(host) = hosts.get_mut(at) else { return Ok(()) };
        let node = host.node;
        let what = match action {
            Action::Reconnect => {
                hosts.iter_mut().for_each(|it| it.sides = 1);
                "partitions healed"
            }
            Action::CutOff => {
                host.sides = 0;
                "members cut off"
            }
            Action::Partition => {
                // A host on two sides is a bridge.
                let sides = u64::from(choice % 3).saturating_add(2);
                for host in hosts {
                    host.sides = rng.below(sides).saturating_add(1).try_into().unwrap_or(1);
                }
                "partitions"
            }
            Action::Scatter => return self.scatter(),
            Action::DisturbNetwork => {
                let mut share = |most| rng.below(most) >> rng.below(4);
                *faults = Faults { lost: share(150), doubled: share(400), late: share(150) };
                "changes of the network's faults"
            }
            Action::SlowDisk => {
                host.sync_time = Span::millis(1 << (choice >> 5));
                "changes of a disk's speed"
            }
            Action::HangDisk => {
                host.hangs = !host.hangs;
                if host.hangs { "disks that hang" } else { "disks that work again" }
            }
            Action::KillInStep => {
                host.fuse = Some(Fuse::After(choice));
                return Ok(());
            }
            Action::KillInImage => {
                hosts.iter_mut().for_each(|it| it.fuse = Some(Fuse::Erasing(choice >> 6)));
                return Ok(());
            }
            Action::Restart => {
                self.lull()?;
                self.start(at)?;
                "kills"
            }
            Action::Outage => return self.outage(choice),
            Action::Upgrade => return self.upgrade(at),
            Action::SetClock => return self.set_clocks(at, choice),
            Action::Erase if self.may_erase(node) => return self.erase(at),
            _ => {
                self.lose_power(at);
                "power failures"
            }
        };
        self.note(node, &Note::Did(what))
    }

    /// The place of a host that believes that it leads.
    pub(super) fn leader_or(&self, other: usize) -> usize {
        let mut hosts = self.group.hosts.iter();
        let leader =
            hosts.position(|it| it.member.as_ref().and_then(Member::leader) == Some(it.node));
        leader.unwrap_or(other)
    }

    fn scatter(&mut self) -> Result<(), Finding> {
        if M::NUMBER & MERGES == 0 {
            return Ok(());
        }
        for host in &mut self.group.hosts {
            host.sides = 1 << self.group.rng.below(4);
        }
        self.pass(Span::secs(3).max(self.conditions.timeout.times(7)))?;
        (0..OPERATOR).for_each(|it| self.renew(it));
        Ok(())
    }

    /// Its monotonic clock begins anew.
    pub(super) fn lose_power(&mut self, at: usize) {
        self.group.crash(at);
        if let Some(host) = self.group.hosts.get_mut(at) {
            host.clock.boot(self.group.now.mono);
        }
    }

    /// Half of the outages take no time.
    fn outage(&mut self, choice: u8) -> Result<(), Finding> {
        (0..self.group.hosts.len()).for_each(|at| self.lose_power(at));
        self.note(NodeId::ZERO, &Note::Did("power failures of all"))?;
        if choice >= 128 {
            let millis = scaled(&mut self.group.rng, 100, 3 * 86_400_000);
            self.pass(Span::millis(millis))?;
        }
        self.start_all()
    }

    pub(super) fn upgrade(&mut self, at: usize) -> Result<(), Finding> {
        let Some(host) = self.group.hosts.get_mut(at).filter(|it| it.release == 1) else {
            return Ok(());
        };
        host.release = 2;
        self.note(self.group.node_at(at), &Note::Release(2))?;
        self.start(at)
    }

    /// A former member with empty files would join again, of which the operator knows nothing.
    fn may_erase(&self, node: NodeId) -> bool {
        self.operator.members.contains(&node) && self.exception_if_erased(node).is_none()
    }

    /// Why the group might not survive it if this node were lost for good now.
    pub(super) fn exception_if_lost(&self, node: NodeId) -> Option<Exception> {
        // With Raft alone, a member without the first entries cannot tell whether the group exists.
        let has_entries = |it| self.applied.get(it).is_some_and(|it| it.entry.index.number() > 16);
        let mut correct = self.operator.members.difference(&self.watch.faulty);
        if !self.keeps_quorum_without(node) {
            Some(Exception::LostQuorum)
        } else if Self::is_hybrid() || correct.all(has_entries) {
            None
        } else {
            Some(Exception::FoundsByItself)
        }
    }

    /// The same if it lost its files, and started again.
    pub(super) fn exception_if_erased(&self, node: NodeId) -> Option<Exception> {
        if let Some(exception) = self.exception_if_lost(node) {
            return Some(exception);
        }
        if self.group.config.founds_explicitly {
            return None;
        }
        let founders = &self.group.config.founders;
        let is_erased = |id: NodeId| id == node || self.watch.faulty.contains(&id);
        let erased = founders.iter().filter(|it| is_erased(it.id) && !self.gone.contains(&it.id));
        (erased.count() > founders.len() / 2).then_some(Exception::FoundsByItself)
    }

    pub(super) fn erase(&mut self, at: usize) -> Result<(), Finding> {
        self.note(self.group.node_at(at), &Note::Erased)?;
        if let Some(host) = self.group.hosts.get_mut(at) {
            host.disk = Disk::default();
        }
        self.start(at)
    }

    /// Switches a host off for good.
    pub(super) fn switch_off(&mut self, at: usize) -> Result<(), Finding> {
        self.lose_power(at);
        self.gone.insert(self.group.node_at(at));
        self.note(self.group.node_at(at), &Note::Lost)
    }

    pub(super) fn start(&mut self, at: usize) -> Result<(), Finding> {
        let node = self.group.node_at(at);
        if self.gone.contains(&node) {
            return Ok(());
        }
        // The notes about the former process come first.
        self.observe()?;
        let result = self.group.start(at);
        self.note(node, &Note::Started(result))
    }

    pub(super) fn start_all(&mut self) -> Result<(), Finding> {
        for at in 0..self.group.hosts.len() {
            if self.group.hosts.get(at).is_some_and(|it| it.member.is_none()) {
                self.start(at)?;
            }
        }
        Ok(())
    }
}
