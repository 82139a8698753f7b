//! What a service asks of its node and its group beside commands and queries.

use super::Group;
use super::changes::Changes;
use crate::client::Client;
use crate::client::ask::Asker;
use crate::node::Node;
use quorate::id::GroupId;
use quorate_host::__private::client::{self, Accepts, Steps};
use quorate_host::__private::{Probe, Progress, RouterExt as _, Target, changed_in, member_status};
use quorate_host::client::Metrics;
use quorate_host::client::group::response;
use quorate_host::client::session::{Failure, Work};
use quorate_host::group::cluster::directory::{Command, DIRECTORY, Directory};
use quorate_host::service::application::Application;
use std::sync::Arc;
use std::thread;

/// Looks at a node with the blocking client.
#[must_use]
pub fn probe(target: Target) -> Arc<Probe> {
    Probe::new(target, |known, address, group, each, frame, identity| {
        Asker::new(identity.cloned()).wait(async |it| {
            let asker = client::Asker { known: known.cloned(), ..it };
            asker.exchange(address, group, Steps::of(asker.now(), each.into()), frame).await
        })
    })
}

impl Node {
    /// Whether to send this node clients: it and a quorum can store, and commands from this process reach the leader. In a cluster that
    /// is the leader of each group. This is the check of `/readyz`. It takes several seconds if a disk or a node hangs.
    ///
    /// # Errors
    /// [`Failure::Refused`] says why the node is not ready.
    pub fn ready(&self) -> Result<(), Failure> {
        probe(Target::own(&self.contact, self.monitor())).ready().map_err(Failure::Refused)
    }

    /// The status and the figures of this node.
    ///
    /// # Errors
    /// [`Failure`] if the node does not answer.
    pub fn metrics(&self) -> Result<Metrics, Failure> {
        probe(Target::own(&self.contact, self.monitor())).metrics()
    }
}

impl<A: Application> Group<A> {
    /// Sends a command under a key. After [`Failure::Unknown`], send it again under the same key, through any handle: the group applies
    /// it once, and all calls return the same response. A group remembers the keys of the last thousands of commands. A mergeable
    /// command needs a quorum too.
    ///
    /// # Errors
    /// [`Failure`]. A command that must be signed is refused.
    pub fn propose_once(&self, key: &[u8], command: A::Command) -> Result<A::Response, Failure> {
        let command = self.router.keyed::<A>(command)?;
        response(self.ask(Work::Command(command), Accepts::Once(key.to_vec()))?.0.response()?)
    }

    /// Creates the groups of a cluster with the numbers from `first` to `last`, and returns how many are new. Those that exist stay as
    /// they are. Where nodes may lie, the handle must be [signed by](Self::signed_by) the operator.
    ///
    /// # Errors
    /// [`Failure`]. Nodes with a single group refuse.
    pub fn create_groups(&self, first: GroupId, last: GroupId) -> Result<u32, Failure> {
        let router = self.router.beside(first)?;
        let contact = router.contact();
        if contact.hybrid_cluster.is_some() {
            return self.operate(|it| it.create(first, last));
        }
        let directory = Client::<Directory>::new(&contact.nodes, DIRECTORY, router.timeout())?;
        changed_in(
            directory
                .with_identity(contact.identity.clone())
                .command(Command::Create { first, last })?,
        )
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
/// # use quorate_std::{Application, Failure, Group};
/// fn follow<A: Application>(group: &Group<A>) -> Result<(), Failure> {
///     group.applied().try_for_each(|index| index.map(|it| println!("applied up to {it}")))
/// }
/// ```
#[derive(Debug)]
pub struct Applied {
    changes: Changes,
    progress: Progress,
}

impl Iterator for Applied {
    type Item = Result<u64, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let said = if let Some(monitor) = &self.progress.monitor {
                thread::sleep(Progress::PAUSE);
                member_status(monitor).map(|it| it.summary().applied)
            } else {
                self.changes.wait(client::Changes::applied)?
            };
            if said.as_ref().map_or(true, |it| self.progress.rises_to(*it)) {
                return Some(said);
            }
        }
    }
}
