//! What a service asks of its node and its group beside commands and queries.

use super::blocking::call;
use super::changes::Changes;
use super::group::Group;
use crate::node::Node;
use quorate::id::GroupId;
use quorate_host::__private::{Progress, RouterExt as _, Target, member_status};
use quorate_host::client::Metrics;
use quorate_host::client::group::response;
use quorate_host::client::session::Failure;
use quorate_host::service::Service;
use quorate_host::service::application::Application;
use quorate_std::__private::{handle, probe};

impl<S: Service> Node<S> {
    /// Whether to send this node clients: it and a quorum can store, and commands from this process reach the leader. In a cluster that
    /// is the leader of each group. This is the check of `/readyz`. It takes several seconds if a disk or a node hangs.
    ///
    /// # Errors
    /// [`Failure::Refused`] says why the node is not ready.
    pub async fn ready(&self) -> Result<(), Failure> {
        let probe = probe(Target::own(&self.contact, self.monitor()));
        call(move || probe.ready().map_err(Failure::Refused)).await
    }

    /// The status and the figures of this node.
    ///
    /// # Errors
    /// [`Failure`] if the node does not answer.
    pub async fn metrics(&self) -> Result<Metrics, Failure> {
        let probe = probe(Target::own(&self.contact, self.monitor()));
        call(move || probe.metrics()).await
    }
}

impl<A: Application> Group<A> {
    /// Sends a command under a key. After [`Failure::Unknown`], send it again under the same key, through any handle: the group applies
    /// it once, and all calls return the same response. A group remembers the keys of the last thousands of commands. A mergeable
    /// command needs a quorum too.
    ///
    /// # Errors
    /// [`Failure`]. A command that must be signed is refused.
    pub async fn propose_once(
        &self,
        key: &[u8],
        command: A::Command,
    ) -> Result<A::Response, Failure> {
        let command = self.router.keyed::<A>(command)?;
        response(self.normal.propose_once(key, command).await?)
    }

    /// Creates the groups of a cluster with the numbers from `first` to `last`, and returns how many are new. Those that exist stay as
    /// they are. Where nodes may lie, the handle must be [signed by](Self::signed_by) the operator.
    ///
    /// # Errors
    /// [`Failure`]. Nodes with a single group refuse.
    pub async fn create_groups(&self, first: GroupId, last: GroupId) -> Result<u32, Failure> {
        let router = self.router.clone();
        call(move || handle::<A>(router)?.create_groups(first, last)).await
    }

    /// How far the group's log is applied, on the node that [`changes`](Self::changes) asks. In a group with PBFT alone, only the
    /// handle of a node can tell.
    #[must_use]
    pub fn applied(&self) -> Applied {
        Applied { changes: self.changes(), progress: Progress::new(&self.router) }
    }
}

/// The index of the last entry that a node has applied: first the present one, and then each higher one. `apply` has it in its position.
///
/// It asks the node every 20 ms while you wait, and keeps only the newest index. So a slow reader costs no memory, and holds nothing up.
/// Failures are those of [`Changes`].
///
/// ```no_run
/// # use quorate_tokio::{Application, Failure, Group};
/// async fn follow<A: Application>(group: &Group<A>) -> Result<(), Failure> {
///     let mut applied = group.applied();
///     loop {
///         println!("applied up to {}", applied.next().await?);
///     }
/// }
/// ```
#[derive(Debug)]
pub struct Applied {
    changes: Changes,
    progress: Progress,
}

impl Applied {
    /// Waits for a higher index, however long that takes. The future may be dropped.
    ///
    /// # Errors
    /// As [`Changes::next`].
    pub async fn next(&mut self) -> Result<u64, Failure> {
        loop {
            let applied = if let Some(monitor) = self.progress.monitor.clone() {
                tokio::time::sleep(Progress::PAUSE).await;
                call(move || member_status(&monitor)).await?.summary().applied
            } else {
                self.changes.asking()?.applied().await?
            };
            if self.progress.rises_to(applied) {
                return Ok(applied);
            }
        }
    }
}
