//! The [backup](crate::storage::backup) of one group. It is the same as that of a single group with this service.

use super::state::{OneOf, ResponseOf, State};
use crate::service::Service;
use crate::storage::backup::file::Backup;
use quorate::id::{GroupId, Members, NodeId};
use quorate::replica::Replica;

/// A backup of this replica of a group, on this node.
pub(crate) fn of<S: Service>(
    replica: &Replica<State<S>>,
    (group, node): (GroupId, NodeId),
) -> Option<Backup> {
    let inner = |it: &ResponseOf<S>| match it {
        OneOf::Service(response) => Some(response.clone()),
        OneOf::Directory(_) => None,
    };
    let (raft, mut state) = (replica.raft(), Vec::new());
    replica.write_backup_as(inner, (usize::MAX, Members::first(1)), &mut state).ok()?;
    let settings =
        (raft.configuration().voters().len() as u32, raft.config().election_timeout.as_millis());
    Backup::from_state(S::KIND.to_owned(), (group.number(), node.number()), settings, state)
}
