//! Random requests for groups that keep a roster: founders are entered, nodes join and leave, nodes
//! lose their disks and return as new incarnations, and some requests are invalid. Most requests go
//! to a leader.

use super::action::{Act, Admission};
use super::options::Options;
use super::schedule::Schedule;
use crate::swarm::group::SimulatedGroup;
use crate::swarm::hosted::Hosted;
use crate::swarm::oracle::{Verdict, Violation, founder_at};
use quorate::id::{Incarnation, Members, NodeId, Slot};
use quorate::membership::Roster;
use quorate::membership::roster::{Command, Member, MemberId};

/// The number of the first node that is not a founder.
const NEWCOMERS: u64 = 100;

impl<H: Hosted> Schedule<H> {
    /// Makes a random request that concerns the roster.
    pub(crate) fn change_roster(&mut self) -> Verdict {
        let Some(asked) = self.whom_to_ask() else { return Ok(()) };
        let Some(roster) = roster_of(&self.world, asked) else { return Ok(()) };
        let members: Vec<(Slot, Member)> =
            roster.members().map(|(slot, member)| (slot, *member)).collect();
        let strangers: Vec<_> = self.world.owners.register.strangers(u64::MAX).iter().collect();
        if !strangers.is_empty() && (members.is_empty() || self.rng.below(4) > 0) {
            let founder = strangers[self.pick(strangers.len())];
            return self.enter_founder(asked, founder);
        }
        if members.is_empty() {
            return Ok(());
        }
        let (slot, member) = members[self.pick(members.len())];
        match self.rng.below(8) {
            0..2 => {
                let node = NodeId::new(NEWCOMERS + self.rng.below(1 << 20));
                if self.world.owners.register.latest().contains_key(&node) {
                    return Ok(()); // The draw repeats an earlier one, and a new node needs a new number.
                }
                self.request_admission(
                    asked,
                    MemberId { node, incarnation: Incarnation::new(1) },
                    None,
                )
            }
            2 => self.rejoin(asked),
            3 => self.request_removal(asked, member.life),
            4 => {
                let leader =
                    roster.member(Slot::new(asked as u8)).map_or(member.life, |it| it.life);
                self.request_removal(asked, leader)
            }
            5 => self.destroy_disk(slot, &member),
            6 => {
                self.destroy_disk(slot, &member)?;
                self.replace(asked, &member)
            }
            _ => {
                // A repeated or an outdated request.
                let incarnation =
                    member.life.incarnation.number().saturating_sub(self.rng.below(2));
                let life = MemberId { incarnation: Incarnation::new(incarnation), ..member.life };
                self.request_admission(asked, life, None)
            }
        }
    }

    /// Enters a founder in the roster, with the slot that it has.
    fn enter_founder(&mut self, asked: usize, founder: Slot) -> Verdict {
        let (life, place) = (founder_at(founder), self.rng.below(256) as u8);
        let admission = Admission { life, founder: Some(founder), replaces: None, place };
        self.act(Act::Admit(asked as u8, admission), None, asked as u8)
    }

    fn request_admission(
        &mut self,
        asked: usize,
        life: MemberId,
        replaces: Option<Incarnation>,
    ) -> Verdict {
        let place = self.rng.below(256) as u8;
        let admission = Admission { life, founder: None, replaces, place };
        self.act(Act::Admit(asked as u8, admission), None, asked as u8)
    }

    /// Asks an incarnation to leave, unless no other member with a disk would remain.
    fn request_removal(&mut self, asked: usize, life: MemberId) -> Verdict {
        let stays = |slot: &Slot| self.world.owner_of(slot.position()) != Some(life);
        if !self.world.staying().iter().any(|slot| stays(&slot)) {
            return Ok(());
        }
        self.act(Act::Dismiss(asked as u8, life), None, asked as u8)
    }

    /// A node that has left returns with an empty disk, as a new incarnation.
    fn rejoin(&mut self, asked: usize) -> Verdict {
        let lives: Vec<_> = self.world.owners.register.latest().into_values().collect();
        if lives.is_empty() {
            return Ok(());
        }
        let life = lives[self.pick(lives.len())];
        self.request_admission(asked, next_incarnation(life), None)
    }

    /// Destroys the disk of a node, if the group tolerates that.
    fn destroy_disk(&mut self, slot: Slot, member: &Member) -> Verdict {
        let (lane, place) = (slot.number(), slot.position());
        let has_disk = !self.world.members[place].is_lost;
        if has_disk && self.world.owner_of(place) == Some(member.life) && self.world.can_spare(lane)
        {
            self.act(Act::Lose(lane), None, lane)?;
        }
        Ok(())
    }

    /// A node that lost its disk returns as a new incarnation. In most cases, it names the
    /// incarnation that it replaces.
    fn replace(&mut self, asked: usize, member: &Member) -> Verdict {
        let place = self.world.members.iter().enumerate();
        let mut lost = place.filter(|(_, member)| member.is_lost).map(|(slot, _)| slot);
        if self.asleep[asked] > self.now
            || !lost.any(|slot| self.world.owner_of(slot) == Some(member.life))
        {
            return Ok(());
        }
        let replaces = (self.rng.below(4) > 0).then_some(member.life.incarnation);
        self.request_admission(asked, next_incarnation(member.life), replaces)
    }

    /// After the faults have ended, checks that every admitted node becomes a member and every
    /// leaving node is removed. Removes or replaces the nodes that lost their disks.
    ///
    /// The load must not be the reason that a member lags for ever, so it is reduced if the first wait
    /// was in vain.
    pub(crate) fn settle_roster(&mut self) -> Verdict {
        let mut until = self.now + BELONGS * self.options.timeout;
        let mut is_reduced = false;
        loop {
            let rest = self.world.alive();
            if let Some(leader) = super::settle::led_by(&self.world, rest) {
                self.handle_lost_members(leader)?;
            }
            let is_done = self.until(1, |group| {
                super::settle::led_by(group, group.alive())
                    .is_some_and(|leader| check_membership(group, leader).is_ok())
            })?;
            if is_done {
                return Ok(());
            }
            if self.now >= until {
                if is_reduced || !self.may_outrun_members() {
                    return self.roster_mismatch(rest);
                }
                let Options { load, .. } = self.options;
                self.options.load =
                    load.max(self.options.bearable_load()).max(self.options.steady_load());
                (until, is_reduced) = (self.now + BELONGS * self.options.timeout, true);
            }
        }
    }

    /// Whether the leader may accept entries faster than a member can receive them: there is a learner, or a
    /// member that needs a snapshot. Simulated clients wait for their answers. A machine without clients gets
    /// its commands at a fixed rate.
    fn may_outrun_members(&self) -> bool {
        let log_of =
            |slot: usize| self.world.members[slot].machine.as_ref().map(|it| it.raft().log());
        let leader = super::settle::led_by(&self.world, self.world.alive());
        let Some((leader, log)) = leader.and_then(|leader| Some((leader, log_of(leader)?))) else {
            return false;
        };
        let configuration = self.world.books.in_force(leader);
        let needs_snapshot = |slot: Slot| {
            log_of(slot.position()).is_some_and(|other| other.last().index < log.start().index)
        };
        self.world.processes.is_empty()
            && (!configuration.learners().is_empty()
                || configuration.members().iter().any(needs_snapshot))
    }

    fn roster_mismatch(&self, rest: Members) -> Verdict {
        let roles = super::settle::roles(&self.world, rest);
        let leader = super::settle::led_by(&self.world, rest);
        let why = leader.map_or(Err("there is no leader".to_owned()), |leader| {
            check_membership(&self.world, leader)
        });
        let roster = leader.and_then(|leader| roster_of(&self.world, leader));
        let members: Vec<_> = roster
            .iter()
            .flat_map(Roster::members)
            .map(|(slot, member)| (slot, member.life, member.leaves))
            .collect();
        Err(Violation {
            oracle: "V9",
            what: format!("after {BELONGS} timeouts {why:?}: {members:?}, {roles:?}"),
        })
    }

    /// Enters the founders in the roster, and removes a node that lost its disk. If no other member
    /// would remain, a new incarnation replaces that node instead.
    fn handle_lost_members(&mut self, leader: usize) -> Verdict {
        if let Some(founder) = self.world.owners.register.strangers(u64::MAX).iter().next() {
            return self.enter_founder(leader, founder);
        }
        let Some(roster) = roster_of(&self.world, leader) else { return Ok(()) };
        for (slot, member) in roster.members().filter(|(_, member)| !member.leaves) {
            if !self.world.members[slot.position()].is_lost {
                continue;
            }
            // Also if all others that stay are lost too. The last of them is then replaced.
            if roster.check(&Command::Dismiss(member.life)).is_ok() {
                return self.act(Act::Dismiss(leader as u8, member.life), None, leader as u8);
            }
            let replaces = Some(member.life.incarnation);
            return self.request_admission(leader, next_incarnation(member.life), replaces);
        }
        Ok(())
    }
}

/// The time limit for all these changes together, in election timeouts.
const BELONGS: u64 = 600;

/// The next incarnation of a node.
fn next_incarnation(life: MemberId) -> MemberId {
    MemberId { incarnation: Incarnation::new(life.incarnation.number() + 1), ..life }
}

fn roster_of<H: Hosted>(group: &SimulatedGroup<H>, slot: usize) -> Option<Roster> {
    group.members[slot].machine.as_ref().and_then(H::roster).cloned()
}

/// Whether the configuration matches the leader's roster. The error says what does not match.
fn check_membership<H: Hosted>(group: &SimulatedGroup<H>, leader: usize) -> Result<(), String> {
    let machine = group.members[leader].machine.as_ref();
    let roster = machine.and_then(H::roster).ok_or("there is no roster")?;
    let (Some(raft), Some(config)) = (machine.map(H::raft), group.setup.roster) else {
        return Ok(());
    };
    let configuration = *raft.configuration();
    let of = |is_so: fn(&Member) -> bool| -> Members {
        roster.members().filter(|(_, member)| is_so(member)).map(|(slot, _)| slot).collect()
    };
    let say = |is_so: bool, what: &str| if is_so { Ok(()) } else { Err(what.to_owned()) };
    say(group.owners.register.strangers(u64::MAX).is_empty(), "a founder is not in the roster")?;
    say(of(|member| member.leaves).is_empty(), "a leaving member still has its slot")?;
    say(
        configuration.members() == of(|_| true),
        "the members of the configuration are not those of the roster",
    )?;
    let lost = configuration.members().iter().any(|slot| group.members[slot.position()].is_lost);
    say(!lost, "a member without a disk is still in the configuration")?;
    let votes = configuration.voters().len();
    let wanted = (config.replication_factor as usize).min(configuration.members().len());
    // Voters are not demoted, so there may be more than wanted.
    say(!configuration.is_joint() && votes >= wanted, "there are too few voters")?;
    say(raft.log().configured().at <= raft.commit(), "a change is not committed")?;
    let at_end_of_log = machine.and_then(H::roster_of_log);
    say(at_end_of_log.as_ref() == Some(roster), "a change of the roster is not applied")
}
