//! The memory that a hybrid group keeps after a load.

use super::cost::{Clients, conclude};
use super::{HYBRID, Run};
use crate::mixed::nodes::Nodes;
use crate::mixed::{SECOND, clients};
use crate::{Failed, START};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Each group gets so many additions, of which so many are under way.
const COMMANDS: usize = 20_000;
const EACH: usize = 16;
const REST: Duration = Duration::from_secs(60);

/// A cluster whose load has ended.
pub(super) struct Resting {
    groups: usize,
    answered: usize,
    /// Waits, and returns by how many KiB a process has grown since it had no load and two groups.
    growth: JoinHandle<f64>,
}

impl Resting {
    pub(super) async fn after_load(run: Run<'_>, groups: usize) -> Result<Self, Failed> {
        let nodes = Nodes::start(run.program, run.home, HYBRID)?;
        tokio::time::sleep(START).await;
        let before = nodes.memory();
        let nodes = run.with_groups(nodes, groups)?;
        let call = clients::normal_in_all(&nodes, groups)?;
        let clients = Clients::Tasks { call, count: groups * EACH };
        let mut answered = 0;
        while answered < groups * COMMANDS {
            answered += clients.run_answered(SECOND / 4).await?;
        }
        let growth = thread::spawn(move || {
            thread::sleep(REST);
            nodes.memory() - before
        });
        Ok(Self { groups, answered, growth })
    }

    /// Waits for the end of the rest.
    pub(super) fn print(self) -> Result<(), Failed> {
        let kib = self.growth.join().map_err(|_| "the memory cannot be read")?;
        let what = format!(
            "MB of each of {} hybrid groups in a process, a minute after {} commands",
            self.groups,
            self.answered / self.groups
        );
        conclude(&what, kib * 1_024.0 / 1e6 / self.groups as f64, "at most 1");
        Ok(())
    }
}
