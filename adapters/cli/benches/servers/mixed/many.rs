//! Hundreds of groups on one node: what a command costs in a Raft cluster and in a hybrid one, and beside PBFT alone and JetStream.
//!
//! `tests/speed.sh` builds these files with an earlier release too, so they use only what that has.

mod cost;
mod critical;
mod memory;
mod normal;
mod threads;

use super::nodes::{Kind, Nodes, Plan};
use super::{LAN, SECOND, secured};
use crate::{Failed, START};
use std::path::Path;

const RAFT: Plan = secured(Kind::Cluster, LAN, 0);
const HYBRID: Plan = secured(Kind::HybridCluster, LAN, 1);

/// What all rows of a run have in common.
#[derive(Clone, Copy)]
struct Run<'a> {
    program: &'a str,
    home: &'a Path,
    slices: u32,
}

impl Run<'_> {
    fn start(self, plan: Plan, groups: usize) -> Result<Nodes, Failed> {
        self.with_groups(Nodes::start(self.program, self.home, plan)?, groups)
    }

    /// A cluster begins with two groups.
    fn with_groups(self, nodes: Nodes, groups: usize) -> Result<Nodes, Failed> {
        if groups > 2 {
            nodes.create(self.program, groups)?;
        }
        Ok(nodes)
    }

    /// A Raft cluster and a hybrid one, whose groups are idle.
    async fn start_both(self, groups: usize) -> Result<[Nodes; 2], Failed> {
        let both = [self.start(RAFT, groups)?, self.start(HYBRID, groups)?];
        tokio::time::sleep(START).await;
        Ok(both)
    }

    /// Also prints the memory of an idle group.
    async fn start_weighed(self, plan: Plan, groups: usize) -> Result<Nodes, Failed> {
        let nodes = Nodes::start(self.program, self.home, plan)?;
        tokio::time::sleep(SECOND).await;
        let before = nodes.memory();
        let nodes = self.with_groups(nodes, groups)?;
        tokio::time::sleep(START).await;
        let each = (nodes.memory() - before) / (groups as f64 - 2.0);
        println!("an idle group of a {} takes {each:.1} KiB of a process", name_of(&nodes));
        Ok(nodes)
    }
}

fn name_of(nodes: &Nodes) -> &'static str {
    match nodes.plan.kind {
        Kind::Cluster => "Raft cluster",
        Kind::HybridCluster => "hybrid cluster",
        Kind::Raft => "Raft group",
        Kind::Hybrid => "hybrid group",
        Kind::Council => "PBFT alone",
    }
}

pub(super) async fn run(
    program: &str,
    home: &Path,
    slices: u32,
    (part, groups): (&str, usize),
) -> Result<(), Failed> {
    let run = Run { program, home, slices };
    println!("\n{part}:{groups} {program}\n{}", cost::HEADING);
    match part {
        "aims" => aims(run, groups).await,
        "new" => normal::new(run, &run.start_both(groups).await?, groups).await,
        "threads" => normal::on_threads(run, &run.start_both(groups).await?, groups).await,
        "lone" => normal::lone(run, &run.start_both(groups).await?).await,
        "aged" => normal::aged(run, &run.start_both(groups).await?).await,
        "jetstream" => normal::beside_jetstream(run, groups, &[1, 16]).await,
        "thousands" => normal::thousands(run, groups).await,
        "slow-disk" => normal::slow_disk(run, groups).await,
        "memory" => memory::Resting::after_load(run, groups).await?.print(),
        "normal" => normal::all_loads(run, groups).await,
        "critical" => critical::run(run, groups).await,
        _ => Err("no such rows; `--help` lists them".into()),
    }
}

/// Each row that has an aim.
async fn aims(run: Run<'_>, groups: usize) -> Result<(), Failed> {
    // Its minute passes during the next rows.
    let resting = memory::Resting::after_load(run, groups).await?;
    let both = run.start_both(groups).await?;
    normal::new(run, &both, groups).await?;
    normal::on_threads(run, &both, groups).await?;
    drop(both);
    let both = run.start_both(2).await?;
    normal::lone(run, &both).await?;
    normal::aged(run, &both).await?;
    drop(both);
    resting.print()?;
    normal::slow_disk(run, 3 * groups).await?;
    normal::thousands(run, 10 * groups).await?;
    normal::beside_jetstream(run, groups, &[16]).await
}
