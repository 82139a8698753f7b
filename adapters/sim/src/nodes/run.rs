//! The phases of one seed, and its report.

use super::coverage::Mark;
use super::deployment::Deployment;
use super::{Kind, Report};
use crate::swarm::oracle::{Verdict, Violation};
use crate::world::World;
use quorate::__private::sandbox::{Families, Family};

/// Runs a seed as [`run_kind`](super::run_kind) does, with these switches for families of faults.
#[must_use]
pub fn run_nodes_with(families: Families, seed: u64, kind: Kind, with_log: bool) -> Report {
    let mut deployment = Deployment::new(seed, kind, with_log);
    if families == Families::NONE && kind == Kind::Cluster && seed % 3 == 2 {
        deployment.settings = deployment.settings.of_turnover(&mut deployment.world.rng);
        return report_of(seed, deployment, &Deployment::turn_over);
    }
    deployment.draw_conditions(families.of_seed(seed));
    report(seed, deployment)
}

pub(super) fn report(seed: u64, deployment: Deployment) -> Report {
    report_of(seed, deployment, &phases)
}

pub(super) fn report_of(
    seed: u64,
    mut deployment: Deployment,
    run: &dyn Fn(&mut Deployment) -> Verdict,
) -> Report {
    let settings = deployment.settings;
    deployment.world.log(|| format!("{settings:?}"));
    if deployment.has_families() {
        deployment.world.log(|| settings.describe());
    }
    let mut violation = run(&mut deployment).err();
    match &mut violation {
        None => deployment.marks.hit(Mark::Healed),
        Some(Violation { what, .. }) => {
            deployment.log_nodes();
            deployment.log_links();
            if deployment.has_families() {
                *what = format!("{what}; {}", deployment.settings.describe());
            }
        }
    }
    let Deployment { world, skipped, marks, .. } = deployment;
    let World { now, events, hash, event_log: story, .. } = world;
    Report { seed, kind: settings.kind, events, hash, span: now - skipped, marks, violation, story }
}

fn phases(deployment: &mut Deployment) -> Verdict {
    if deployment.has(Family::Changes) {
        deployment.change_members_often()?;
    } else {
        deployment.set_up()?;
        deployment.inject_faults(1)?;
        deployment.require_progress()?;
    }
    deployment.meet_families()?;
    if deployment.settings.kind == Kind::Raft
        && deployment.databases.is_none()
        && deployment.life.is_none()
        && deployment.world.rng.below(3) == 0
    {
        deployment.restore()?;
        deployment.require_progress()?;
        deployment.inject_faults(4)?;
        deployment.require_progress()?;
    }
    deployment.contend_under_wrong_clocks()
}
