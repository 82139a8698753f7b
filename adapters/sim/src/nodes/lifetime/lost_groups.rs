//! Some groups of a cluster lose their quorum, and the operator restores or recovers each. Then the lost nodes return, or are replaced.
//!
//! The backups and the surviving replicas have all that the usual clients were told, so their histories and leases are judged throughout.

use crate::nodes::console::Ended;
use crate::nodes::coverage::ServerMark;
use crate::nodes::deployment::Deployment;
use crate::nodes::lines::Who;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::SECOND;
use quorate::data::{self, Text};
use quorate::id::{GroupId, NodeId};
use quorate::lease::Name;
use quorate_host::__private::{Exchange, refound};
use quorate_host::client::backup::Download;
use quorate_host::client::session::Failure;
use quorate_host::group::cluster::directory::{Command, DIRECTORY};
use quorate_host::service::either::Extended::Second;
use quorate_host::storage::backup::Backup;
use quorate_host::wire::protocol::{Reply, ReplyBody};
use serde::de::DeserializeOwned;
use std::time::Duration;

impl Deployment {
    pub(super) fn lose_groups(&mut self) -> Verdict {
        self.await_rules(DIRECTORY, 7)?;
        // A minority of the nodes must be enough to stop a group.
        let usual = self.settings.replicas;
        let replicas = self.world.rng.pick([1, 2, 2, 3, 3]).min(self.settings.nodes.div_ceil(2));
        self.set_replicas(replicas)?;
        self.require_progress()?;
        self.console.is_quiet = true;
        let until = self.world.now + self.settings.patience();
        self.wait(until, &|it| it.callers.all.iter().all(|it| it.process.is_idle()))?;
        self.sleep(10 * self.settings.election)?;

        let (first, count) = (self.any_group(), usize::from(replicas.div_ceil(2)));
        let mut dead = self.holders_of(first);
        while dead.len() > count {
            dead.remove(self.world.rng.below(dead.len() as u64) as usize);
        }
        let mut lost = Vec::new();
        for group in self.all_groups().into_iter().filter(|it| *it != DIRECTORY) {
            if dead.iter().all(|at| self.holders_of(group).contains(at)) {
                let is_restored = replicas == 1 || self.world.rng.below(2) == 0;
                lost.push((group, is_restored.then(|| self.older_backup(group)).transpose()?));
            }
        }
        self.await_whole()?;
        let ends = Vec::from_iter(lost.iter().map(|it| self.log_ends(it.0).into_iter().max()));
        let ids = Vec::from_iter(dead.iter().map(|at| self.nodes[*at].id));
        dead.iter().for_each(|at| self.switch_off(*at));
        self.console.is_quiet = false;
        // Quiet clients still renew their leases. The operator waits until the renewals that a backup lacks have run out.
        let lacks_renewals = lost.iter().any(|it| it.1.is_some());
        let renewed = if lacks_renewals { self.settings.longest_lease() } else { 0 };
        self.sleep(renewed.max(4 * self.settings.election))?;

        for (group, backup) in &lost {
            let what = (*group, backup.as_ref());
            ensure(self.refound(what, &[])?.is_err(), "N10", || {
                format!("group {group} begins anew, although no node was declared stopped")
            })?;
            self.insist(&format!("beginning group {group} anew"), &|it| it.refound(what, &ids))?;
            self.marks.note(if backup.is_some() {
                ServerMark::GroupRestored
            } else {
                ServerMark::GroupRecovered
            });
        }
        if self.world.rng.below(2) == 0 {
            dead.iter().for_each(|at| self.nodes[*at].is_gone = false);
            self.marks.note_times(ServerMark::FormerReturned, count as u64);
        } else {
            dead.iter().for_each(|at| self.expect_to_leave(*at));
            self.succeed(&ids)?;
        }
        self.set_replicas(usual)?;
        lost.iter().zip(ends).try_for_each(|((group, _), former)| {
            ensure(self.log_ends(*group).into_iter().min() > former, "N9", || {
                format!("group {group} uses positions of the lost one again")
            })
        })
    }

    fn holders_of(&self, group: GroupId) -> Vec<usize> {
        self.members().into_iter().filter(|at| self.nodes[*at].raft_in(group).is_some()).collect()
    }

    fn log_ends(&self, group: GroupId) -> Vec<u64> {
        let all = self.nodes.iter().filter_map(|it| it.raft_in(group));
        all.map(|it| it.log().last().index.number()).collect()
    }

    /// `quorate group replicas`, until each group has so many, and none moves any more.
    pub(super) fn set_replicas(&mut self, count: u8) -> Verdict {
        let (client, command) = (self.world.rng.draw() >> 2, Command::SetReplicationFactor(count));
        let (until, mut before) = (self.world.now + self.settings.patience(), Vec::new());
        self.settings.replicas = count;
        loop {
            self.members()
                .into_iter()
                .for_each(|at| self.send_to_directory(at, (0, client), command));
            self.sleep(10 * self.settings.election + SECOND)?;
            let now = Vec::from_iter(self.all_groups().into_iter().map(|it| self.holders_of(it)));
            if now == before && self.incomplete().is_none() {
                return Ok(());
            }
            ensure(self.world.now < until, "N6", || {
                format!("the groups do not settle: {:?}", self.incomplete())
            })?;
            before = now;
        }
    }

    /// `quorate backup`, and then a change that the backup lacks.
    fn older_backup(&mut self, group: GroupId) -> Result<Backup, Violation> {
        let until = self.world.now + self.settings.patience();
        loop {
            let (at, mut download) = (self.any_member(), Download::default());
            let reply =
                self.call_with((at, group), download.request(group).expect("a short frame"))?;
            if let Some(Ok(Some(backup))) = reply.map(|it| download.hear(it)) {
                let (name, text) = (
                    Name::new("lost").expect("a short name"),
                    Text::new("lost").expect("a short text"),
                );
                return self
                    .submit(group, &Second(data::Command::Write { name, text }))
                    .map(|_| backup);
            }
            ensure(self.world.now < until, "N6", || format!("group {group} gives no backup"))?;
            self.sleep(self.settings.pace())?;
        }
    }

    /// As [`call`](Self::call), with one frame.
    fn call_with<A: DeserializeOwned>(
        &mut self,
        (at, group): (usize, GroupId),
        frame: Vec<u8>,
    ) -> Result<Option<ReplyBody<(), A>>, Violation> {
        self.hang_up_all(Who::Console);
        (self.console.inbox, self.console.has_lost_line) = Default::default();
        self.ask_with(Who::Console, at, group, frame);
        self.wait(self.world.now + 2 * SECOND, &|it| {
            it.console.has_lost_line || !it.console.inbox.is_empty()
        })?;
        self.console.inbox.pop_front().map(|it| Ok(it.value::<Reply<(), A>>()?.body)).transpose()
    }

    /// `quorate group restore` or `quorate group recover`.
    fn refound(&mut self, what: (GroupId, Option<&Backup>), stopped: &[u64]) -> Ended {
        let (via, random) = (self.any_member(), self.world.rng.draw());
        let nodes = [self.settings.written(self.nodes[via].address)];
        let stopped = Vec::from_iter(stopped.iter().copied().map(NodeId::new));
        let mut shell = Shell { until: self.end_of_command(), deployment: self, verdict: Ok(()) };
        let outcome = refound(&mut shell, (&nodes, random), what, &stopped);
        shell.verdict.map(|()| outcome.map(drop))
    }
}

/// The connections of such a command, until it is killed.
struct Shell<'a> {
    deployment: &'a mut Deployment,
    until: u64,
    verdict: Verdict,
}

impl Shell<'_> {
    fn run<T>(&mut self, work: impl FnOnce(&mut Deployment) -> Result<T, Violation>) -> Option<T> {
        let lives = self.verdict.is_ok() && self.deployment.world.now < self.until;
        lives.then(|| work(self.deployment))?.map_err(|it| self.verdict = Err(it)).ok()
    }
}

impl Exchange for Shell<'_> {
    fn ask(
        &mut self,
        address: &str,
        frame: Vec<u8>,
        _: bool,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        let place = self.deployment.place_of(address);
        let reply = place.and_then(|at| self.run(|it| it.call_with((at, DIRECTORY), frame))?);
        reply.ok_or(Failure::Unknown { within: Duration::ZERO })
    }

    fn pause(&mut self) -> Result<(), Duration> {
        self.run(|it| it.sleep(it.settings.pace() / 4)).ok_or(Duration::ZERO)
    }
}
