//! Groups of a hybrid cluster lose two replicas at once. The operator restores or recovers them, while the directory keeps its quorum.

use super::CROWN;
use crate::nodes::coverage::ServerMark;
use crate::nodes::deployment::Deployment;
use crate::nodes::files::GROUP;
use crate::nodes::lines::Who;
use crate::nodes::signers::SIGNED;
use crate::nodes::state;
use crate::nodes::tenants::Tenancy;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::SECOND;
use quorate::id::{GroupId, NodeId};
use quorate_host::__private::among_liars::{Source, certify, restore};
use quorate_host::client::backup::Download;
use quorate_host::config::hybrid_cluster::Config;
use quorate_host::storage::backup::Backup;
use quorate_host::wire::protocol::Reply;
use std::cell::Cell;

/// The backup of each replica, with its node's address.
type Backups = Vec<(String, Backup)>;

impl Deployment {
    /// It needs five nodes. With two more, the directory tolerates the loss of two.
    pub(super) fn lose_signed_groups(&mut self) -> Verdict {
        for _ in 0..2 {
            let at = self.provide_honest_node()?;
            self.insist("adding a spare node", &|it| it.add(at))?;
        }
        self.keep_crown()?;
        // The backups have all that the usual clients have done, so that their histories go on.
        self.settings.nodes += 2;
        self.require_progress()?;
        self.settings.nodes -= 2;
        self.console.is_quiet = true;
        self.wait(self.world.now + self.settings.patience(), &|it| {
            it.callers.all.iter().all(|it| it.process.is_idle())
                && (0..SIGNED as usize).all(|nth| it.signers.is_idle(nth))
        })?;
        self.sleep(self.settings.longest_lease())?;
        let mut dead = self.places_with(GROUP);
        while dead.len() > 2 {
            dead.swap_remove(self.world.rng.below(dead.len() as u64) as usize);
        }
        let file = self.newest_file().expect("it is a hybrid cluster");
        let mut lost = Vec::new();
        for group in self.settings.groups() {
            if dead.iter().all(|it| self.places_with(group).contains(it)) {
                lost.push((group, self.certified_backups(&file, group)?));
            }
        }
        // No backup has this grant, and the next token must be higher all the same.
        let late = Tenancy { scope: "late", ..CROWN };
        self.hold(late, SECOND)?;
        let stopped = Vec::from_iter(dead.iter().map(|at| NodeId::new(self.nodes[*at].id)));
        dead.into_iter().for_each(|at| self.give_back(at));
        self.sleep(SECOND)?;
        // The file of a dead node may list no node that runs.
        let file = self.newest_file().expect("it is a hybrid cluster");
        for (group, backups) in lost {
            self.restore_signed(&file, (group, &stopped), &backups)?;
        }
        self.hold(late.rival(), self.settings.longest_lease())?;
        self.console.is_quiet = false;
        for id in stopped.into_iter().map(NodeId::number) {
            self.insist(&format!("removing node {id}"), &|it| it.remove(id))?;
            self.life().present.retain(|it| it.0 != id);
        }
        self.keep_crown()
    }

    fn places_with(&self, group: GroupId) -> Vec<usize> {
        self.members().into_iter().filter(|at| self.nodes[*at].raft_in(group).is_some()).collect()
    }

    fn certified_backups(&mut self, file: &Config, group: GroupId) -> Result<Backups, Violation> {
        let (epoch, mut all) = (Cell::new(0), Vec::new());
        self.insist("certifying a state", &|it| {
            it.operate_cluster(file, &|it| certify(it, group).map(|it| epoch.set(it)))
        })?;
        let until = self.world.now + self.settings.patience();
        for at in self.places_with(group) {
            let backup = loop {
                if let Some(it) = self
                    .download_certified(at, group)?
                    .filter(|it| it.last.term.epoch() >= epoch.get())
                {
                    break it;
                }
                ensure(self.world.now < until, "N6", || format!("group {group} gives no backup"))?;
                self.sleep(self.settings.pace())?;
            };
            all.push((self.settings.written(self.nodes[at].address), backup));
        }
        Ok(all)
    }

    fn download_certified(
        &mut self,
        at: usize,
        group: GroupId,
    ) -> Result<Option<Backup>, Violation> {
        let mut download = Download::certified();
        self.hang_up_all(Who::Console);
        self.console.inbox.clear();
        loop {
            self.ask_with(Who::Console, at, group, download.request(group).expect("it is short"));
            self.wait(self.world.now + 10 * SECOND, &|it| !it.console.inbox.is_empty())?;
            let Some(heard) = self.console.inbox.pop_front() else { return Ok(None) };
            match download.hear(heard.value::<Reply<_, _>>()?.body) {
                Ok(None) => {}
                done => return Ok(done.ok().flatten()),
            }
        }
    }

    fn restore_signed(
        &mut self,
        file: &Config,
        lost: (GroupId, &[NodeId]),
        backups: &Backups,
    ) -> Verdict {
        let recovers = self.world.rng.below(2) == 0;
        self.insist(&format!("restoring group {}", lost.0), &|it| {
            it.operate_cluster(file, &|it| {
                let mut fetch =
                    |at: &str| backups.iter().find(|it| it.0 == at).map(|it| it.1.clone());
                let source = if recovers {
                    Source::Survivors(&mut fetch)
                } else {
                    Source::Backup(&backups[0].1, None)
                };
                match restore(it, lost, (source, &mut |_| None), state::empty) {
                    // An earlier attempt was killed after its last step.
                    Err(why) if recovers && why.to_string().contains("has a quorum") => Ok(()),
                    other => other.map(drop),
                }
            })
        })?;
        self.marks.note(if recovers {
            ServerMark::GroupRecovered
        } else {
            ServerMark::GroupRestored
        });
        Ok(())
    }
}
