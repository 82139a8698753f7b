//! The long life of a group or a cluster: its nodes are replaced dozens of times, until no founder is left.
//!
//! Each *round* replaces a node, which may be dead. Faults happen during the first attempts of a command, and these attempts are
//! interrupted. Then the faults end, and the command must succeed. Some rounds begin with an [episode](episodes). One tenant holds a
//! lease throughout, and renews it in each round.

mod among_liars;
mod changes;
mod commands;
mod episodes;
mod lost_groups;
mod restore;

use super::Kind;
use super::console::Ended;
use super::coverage::ServerMark;
use super::deployment::{Deployment, self_name};
use super::faults::Fault;
use super::files::GROUP;
use super::node::Damage;
use super::tenants::Tenancy;
use crate::swarm::oracle::{Verdict, ensure};
use crate::world::SECOND;
use quorate::quorum;
use quorate_host::client::members::KnownMembers;
use quorate_host::service::rules::Policy;
use std::net::SocketAddr;

/// The lease that is held throughout.
const CROWN: Tenancy = Tenancy { tenant: 0, group: GROUP, scope: "crown" };
const DAY: u64 = 86_400 * SECOND;

/// The faults that leave data folders and files as they are.
const FAULTS: [Fault; 14] = [
    Fault::Kill,
    Fault::Kill,
    Fault::LosePower,
    Fault::LosePower,
    Fault::LosePowerAtStart,
    Fault::AskToStop,
    Fault::Freeze,
    Fault::CutOff,
    Fault::Reconnect,
    Fault::Reconnect,
    Fault::Reset,
    Fault::HangDisk,
    Fault::FillDisk,
    Fault::FailSync,
];

/// The state of such a run.
#[derive(Default)]
pub(super) struct Life {
    /// The ids and the addresses of the founders, those of the nodes that are not removed yet, and the highest id so far.
    founders: Vec<(u64, SocketAddr)>,
    present: Vec<(u64, SocketAddr)>,
    last_id: u64,
    /// While there are faults: one in so many moments has one.
    storm: Option<u64>,
    /// Until when a lease may last during which the wall clocks have made a step that is too short to be noticed.
    unnoticed_until: u64,
    /// After how many replacements the second tenant asks for the lease again.
    rival_asks_after: u64,
    /// The last group of a hybrid cluster that was created without clients.
    last_group: u64,
    /// The members of a hybrid group, as its operator knows them.
    known: Option<Box<KnownMembers>>,
}

impl Deployment {
    fn life(&mut self) -> &mut Life {
        self.life.get_or_insert_default()
    }

    /// Runs a whole life with so many replacements.
    pub(super) fn live_through(&mut self, replacements: u32) -> Verdict {
        self.begin_life()?;
        for round in 1..=replacements {
            self.world.log(|| format!("round {round} begins"));
            self.episode()?;
            // The last rounds replace the founders that are left.
            self.round(replacements - round < self.settings.nodes.into())?;
            self.await_whole()?;
            self.keep_crown()?;
        }
        self.require_progress()
    }

    fn begin_life(&mut self) -> Verdict {
        self.life();
        // Below rules 6, all nodes of a cluster have all groups.
        let may_hold =
            self.settings.kind != Kind::Cluster || self.settings.nodes == self.settings.replicas;
        // Below rules 7, a Raft group with few slots cannot replace all its founders.
        let holds_rules = may_hold && self.settings.slots.is_none() && self.world.rng.below(4) == 0;
        self.rules = if holds_rules { Policy::Keep } else { Policy::Raise };
        self.found_with_spares(2)?;
        if holds_rules {
            self.send_too_new_command()?;
        } else if self.settings.kind.is_signed() && self.world.rng.below(3) == 0 {
            // Only these rules protect a lease from a liar.
            self.await_rules(self.own_group(), 3)?;
            let at = self.any_member();
            self.make_liar(at);
            self.stop(at, false);
            self.start(at)?;
        }
        self.keep_crown()
    }

    /// Starts the founders, and keeps places for so many nodes that come later.
    fn found_with_spares(&mut self, spares: usize) -> Verdict {
        self.add_group(0, self.settings.nodes.into());
        let founders = Vec::from_iter(self.nodes.iter().map(|it| (it.id, it.address)));
        self.life().present.clone_from(&founders);
        (self.life().last_id, self.life().founders) = (founders.len() as u64, founders);
        for _ in 0..spares {
            let mut spare = self.new_node(0, &self.nodes[0].file.clone());
            spare.is_gone = true;
            self.nodes.push(spare);
        }
        self.add_clients(0, 0);
        self.calm()?;
        self.create_groups()?;
        self.await_whole()
    }

    /// A moment passes. The clients act, and a fault may happen.
    pub(super) fn live(&mut self) -> Verdict {
        if !self.console.is_quiet {
            self.act(false)?;
            self.count_at_random();
        }
        if self.turnover.is_some() {
            return Ok(());
        }
        let Some(one_in) = self.life.as_ref().and_then(|it| it.storm) else {
            let mut all = self.members();
            // The empty nodes of a lost group would found it again.
            all.retain(|at| self.nodes[*at].damage != Some(Damage::OfLostGroup));
            return all.into_iter().try_for_each(|at| self.start(at));
        };
        let at = self.any_member();
        self.disturb_by_families(at)?;
        if self.world.rng.below(one_in) > 0 {
            return self.repair(at);
        }
        let span = self.world.rng.scaled(1_000, 40 * self.settings.election + 10 * SECOND);
        if self.world.rng.below(50) == 0 {
            return self.outage(span);
        }
        let fault = self.world.rng.pick(FAULTS);
        self.fault_for(fault, at, span)
    }

    /// Ends the faults. A liar goes on.
    fn calm(&mut self) -> Verdict {
        (self.life().storm, self.console.interrupt_at) = (None, u64::MAX);
        self.mend_machines();
        self.correct_wall_clocks();
        self.members().into_iter().try_for_each(|at| self.start(at))
    }

    /// Runs a command once while there are faults, and kills it at any moment.
    fn interrupt(&mut self, what: &str, command: &dyn Fn(&mut Self) -> Ended) -> Ended {
        self.life().storm = Some(self.world.rng.scaled(2, 200));
        let longest = 10 * self.settings.election + 3 * self.settings.request + SECOND;
        self.console.interrupt_at =
            self.world.now + self.world.rng.scaled(self.settings.network, longest);
        let outcome = command(self)?;
        self.marks.note_times(ServerMark::Interrupted, outcome.is_err().into());
        self.world.log(|| format!("{what}, with faults: {outcome:?}"));
        Ok(outcome)
    }

    /// Runs a command until it succeeds. Once the faults have ended, it must.
    fn insist(&mut self, what: &str, command: &dyn Fn(&mut Self) -> Ended) -> Verdict {
        for _ in 0..self.world.rng.pick([0, 0, 0, 1, 1, 3]) {
            if self.interrupt(what, command)?.is_ok() {
                return self.calm();
            }
        }
        self.calm()?;
        let mut until = self.world.now + self.settings.patience();
        loop {
            let outcome = command(self)?;
            self.world.log(|| format!("{what}: {outcome:?}"));
            let Err(failure) = outcome else { return Ok(()) };
            if failure.to_string().contains("needs rules") && self.raise_rules()? {
                until = self.world.now + self.settings.patience();
            }
            ensure(self.world.now < until, "N6", || format!("{what} fails for good: {failure}"))?;
            self.sleep(self.settings.election)?;
        }
    }

    /// Replaces a node. That is the oldest one in most rounds.
    fn round(&mut self, takes_oldest: bool) -> Verdict {
        let oldest = self.members().into_iter().min_by_key(|at| self.nodes[*at].id);
        let any = self.any_member();
        let at = oldest.filter(|_| takes_oldest || self.world.rng.below(4) > 0).unwrap_or(any);
        let mut old = vec![self.nodes[at].id];
        if self.may_lose(at, 0) && self.world.rng.below(3) == 0 {
            self.give_back(at);
            let other = self.any_member();
            if self.may_lose(other, 1) && self.world.rng.below(2) == 0 {
                old.push(self.nodes[other].id);
                self.give_back(other);
            }
            self.marks.note_times(ServerMark::Died, old.len() as u64);
            if !self.has_liar() && self.world.rng.below(3) == 0 {
                old.push(self.remove_wrong_node()?);
            }
        }
        self.succeed(&old)
    }

    pub(super) fn has_liar(&self) -> bool {
        self.members().into_iter().any(|at| self.nodes[at].lies)
    }

    /// Whether each group tolerates the loss of this node, after that of so many others.
    pub(super) fn may_lose(&self, at: usize, lost: usize) -> bool {
        let replicas = usize::from(self.settings.replicas);
        let is_signed = self.settings.kind.is_signed();
        let tolerated = if is_signed { quorum::liars(replicas) } else { (replicas - 1) / 2 };
        lost + usize::from(self.has_liar() && !self.nodes[at].lies) < tolerated
    }

    /// Switches a machine off for good.
    fn give_back(&mut self, at: usize) {
        self.world.log(|| format!("{}, id {}, is switched off", self_name(at), self.nodes[at].id));
        self.expect_to_leave(at);
        self.switch_off(at);
    }

    fn expect_to_leave(&mut self, at: usize) {
        self.nodes[at].is_leaving = true;
        self.counter.forget_changes_of(at);
    }

    /// Waits until each group has all its replicas, as an operator does before the next change.
    fn await_whole(&mut self) -> Verdict {
        let until = self.world.now + self.settings.patience();
        while let Some(what) = self.incomplete() {
            ensure(self.world.now < until, "N6", || what)?;
            self.sleep(self.settings.pace())?;
        }
        Ok(())
    }

    /// The first tenant renews its lease, and the second one asks for it. A client that paused until all nodes that it knows had left
    /// would need a new file.
    fn keep_crown(&mut self) -> Verdict {
        let duration = DAY.min(20 * self.settings.patience());
        let successions = self.marks.count_of(ServerMark::Succeeded);
        if self.hold(CROWN, duration)? && successions >= self.life().rival_asks_after {
            self.life().rival_asks_after = successions + 2;
            self.hold(CROWN.rival(), SECOND)?;
        }
        Ok(())
    }
}

impl Kind {
    /// The kinds whose nodes can be replaced. Only these have a [lifetime](super::run_lifetime).
    pub const REPLACEABLE: &[Self] =
        &[Self::Raft, Self::Hybrid, Self::Cluster, Self::HybridCluster];
}
