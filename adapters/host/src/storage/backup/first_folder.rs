//! What the data folder of the member holds with which a new group begins.

use super::{Basis, Error, Reached, first_position};
use crate::config::Config;
use crate::disk::folder::{Folder, Identity, Membership, StateLimits};
use crate::disk::log::Options;
use crate::disk::snapshot::Snapshots;
use crate::service::Service;
use crate::storage::files::keep;
use crate::storage::group_file;
use crate::storage::platform::Platform;
use crate::storage::store::{OpenError, address_of, bytes_of_page, open_log};
use crate::wire::address_book::{Entry, Page, written};
use crate::wire::protocol::LogWrite;
use crate::wire::state_limits::founder_for;
use quorate::id::{Incarnation, Index, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::raft::Write;
use quorate::replica::{Replica, base_of};
use std::path::Path;

/// The slot of that member.
const FIRST: Slot = Slot::new(0);

/// The content of such a folder, before it is written.
pub(super) struct FirstFolder {
    of: Identity,
    address: String,
    limits: StateLimits,
    membership: Membership,
    state: Vec<u8>,
    /// The position after which the log begins.
    pub(super) at: Index,
    /// The identity of the new group.
    pub(super) identity: u64,
}

impl FirstFolder {
    /// The folder with the state of this replica.
    pub(super) fn of<S: Service>(
        platform: &impl Platform,
        config: &Config,
        limits: StateLimits,
        mut replica: Replica<S>,
        prepare: impl FnOnce(&mut S) -> Result<(), Error>,
        basis: Basis,
    ) -> Result<Self, Error> {
        let at = first_position(basis, Reached::of(replica.applied()))?;
        let state = first_state(&mut replica, at, prepare)?;
        let timeout = replica.raft().config().election_timeout.as_millis();
        Ok(Self {
            of: Identity { group: config.group.id, node: config.node.id },
            address: written(address_of(&config.node)?),
            limits,
            membership: first_member(replica.roster_config().replication_factor, timeout),
            state,
            at,
            identity: platform.random(),
        })
    }

    /// Writes it to an empty folder. The node gets a higher incarnation than `former`.
    pub(super) fn write(
        &self,
        platform: &impl Platform,
        path: &Path,
        former: u64,
    ) -> Result<(), Error> {
        let node = NodeId::new(self.of.node);
        let mut folder = platform.data_folder(path, self.of)?;
        folder.raise_incarnation(former)?;
        folder.expect_limits(self.limits)?;
        write_state(platform, (&mut folder, path), &self.state)?;
        // A copy that is made before the first start must be noticed too.
        platform.accept_copy(path);
        let me = Entry {
            node,
            incarnation: Some(Incarnation::new(folder.incarnation())),
            since: Index::ZERO,
            address: self.address.clone(),
            leaves: false,
        };
        let members = [(FIRST, me)].into();
        let page = Page { as_of: Index::ZERO, belong: Members::first(1), members };
        folder.keep_members(&bytes_of_page(&page))?;
        let founders = [Some(node), founder_for(&self.limits.and(Limits::default()))];
        let founders = founders.into_iter().flatten().collect();
        group_file::begin(&platform.open(path)?, self.identity, founders)?;
        Ok(folder.set_membership(self.membership)?)
    }
}

/// The membership of the node with which a group begins.
pub(super) fn first_member(replication_factor: u32, heartbeat_timeout_ms: u64) -> Membership {
    let founders = Members::first(1).bits();
    Membership {
        slot: FIRST.number(),
        since: 0,
        founders,
        replication_factor,
        heartbeat_timeout_ms,
    }
}

/// The first snapshot of a group whose positions begin after `at`.
pub(super) fn first_state<S: Service>(
    replica: &mut Replica<S>,
    at: Index,
    prepare: impl FnOnce(&mut S) -> Result<(), Error>,
) -> Result<Vec<u8>, Error> {
    replica.begin_group(at, prepare)?;
    let mut state = Vec::new();
    replica.write_backup(&mut state).map_err(|_| Error::State)?;
    if state.len() > Limits::default().snapshot { Err(Error::State) } else { Ok(state) }
}

/// Saves the first snapshot of a group, and begins a log that continues after it.
pub(super) fn write_state<P: Platform>(
    platform: &P,
    (folder, path): (&mut Folder<P::Disk>, &Path),
    state: &[u8],
) -> Result<(), Error> {
    let base = base_of(state).map_err(|_| Error::State)?;
    let snapshots = Snapshots::open(platform.open(&path.join("snapshots"))?);
    keep(&snapshots.map_err(OpenError::Snapshot)?, &base.snapshot, state)
        .map_err(OpenError::Snapshot)?;
    let segment_bytes = platform.segment_bytes(Options::default().segment_bytes);
    let options = Options { salt: platform.random(), segment_bytes };
    let disk = platform.open(&path.join("log"))?;
    let (mut log, _) = open_log::<LogWrite<()>, _>(folder, disk, options)?;
    let term = base.snapshot.boundary.term;
    let writes: [LogWrite<()>; 1] = [(Write::Rebase { term, vote: None, base }, Vec::new())];
    let record = postcard::to_stdvec(writes.as_slice()).map_err(|_| Error::State)?;
    log.rebase(&record).and_then(|_| log.sync()).map_err(OpenError::Log)?;
    Ok(())
}
