//! Joining a group: a node with a new data folder asks the group for a membership and records it.

use super::admin::AdminRequest;
use super::session::Failure;
use crate::clock::random;
use crate::config::Config;
use crate::disk::folder::{self, Folder, Identity, Membership};
use crate::disk::log::{Log, Options};
use crate::disk::{Disk, RealDisk};
use crate::storage::group_file;
use crate::storage::store::{OpenError, address_of, bytes_of_page};
use crate::wire::protocol::{Ask, ReplyBody};
use quorate::id::{GroupId, Incarnation, NodeId, Slot};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use std::fmt;
use std::time::Duration;

/// Why a node did not join, in one line.
#[derive(Debug)]
#[non_exhaustive]
pub enum NotJoined {
    /// The data folder cannot be used, or others could not reach the node at its address.
    Open(OpenError),
    /// The group refused the node or did not answer.
    Failed(Failure),
}

impl fmt::Display for NotJoined {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open(error) => error.fmt(f),
            Self::Failed(failure) => failure.fmt(f),
        }
    }
}

impl std::error::Error for NotJoined {}

impl From<Failure> for NotJoined {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// Whether the log in a data folder holds neither a vote nor an entry.
fn is_log_empty<D: Disk>(folder: &mut Folder<D>, disk: D) -> Result<bool, OpenError> {
    folder.expect_log(&disk).map_err(OpenError::Folder)?;
    let options = Options { salt: random(), ..Options::default() };
    let (_, recovered) = Log::open(disk, options, |_| {}).map_err(OpenError::Log)?;
    Ok(recovered.batches == 0 && !recovered.base)
}

/// A node that is joining a group. Its data folder stays locked.
pub struct Joining<D: Disk = RealDisk> {
    folder: Folder<D>,
    id: MemberId,
    group: GroupId,
    address: Address,
    replaces: Option<Incarnation>,
}

impl Joining {
    /// Opens the node's data folder, or creates it. Returns `None` if the node has joined before. A founder
    /// whose log is empty has taken no part in a group, so it can still join one.
    ///
    /// # Errors
    /// [`NotJoined::Open`].
    pub fn open(config: &Config) -> Result<Option<Self>, NotJoined> {
        let identity = Identity { group: config.group.id, node: config.node.id };
        let folder = Folder::open(&config.node.data, identity).map_err(failed)?;
        Self::open_on(config, folder, |folder| folder.disk("log").map_err(folder::Error::from))
    }
}

fn failed(error: folder::Error) -> NotJoined {
    NotJoined::Open(OpenError::Folder(error))
}

impl<D: Disk> Joining<D> {
    /// Like [`open`](Joining::open), with an open data folder. `log` opens the subfolder with the log.
    ///
    /// # Errors
    /// [`NotJoined::Open`].
    pub fn open_on(
        config: &Config,
        mut folder: Folder<D>,
        log: impl FnOnce(&Folder<D>) -> Result<D, folder::Error>,
    ) -> Result<Option<Self>, NotJoined> {
        if let Some(membership) = folder.membership() {
            let log = log(&folder).map_err(failed)?;
            if membership.since > 0 || !is_log_empty(&mut folder, log).map_err(NotJoined::Open)? {
                return Ok(None);
            }
            // An incarnation that was refused never takes part again.
            if group_file::has_refusal(folder.root()).map_err(|error| failed(error.into()))? {
                folder.begin_incarnation_after(folder.incarnation()).map_err(failed)?;
            } else {
                folder.forget_membership().map_err(failed)?;
            }
        }
        let incarnation = Incarnation::new(folder.incarnation());
        let id = MemberId { node: NodeId::new(config.node.id), incarnation };
        let address = address_of(&config.node).map_err(NotJoined::Open)?;
        let group = GroupId::new(config.group.id);
        Ok(Some(Self { folder, id, group, address, replaces: None }))
    }

    /// The group.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.group
    }

    /// Makes the node replace an earlier incarnation of itself that lost its data.
    ///
    /// # Errors
    /// [`NotJoined::Open`].
    pub fn replace(&mut self, lost: Incarnation) -> Result<(), NotJoined> {
        self.folder.raise_incarnation(lost.number()).map_err(failed)?;
        self.id.incarnation = Incarnation::new(self.folder.incarnation());
        self.replaces = Some(lost);
        Ok(())
    }

    /// The request to join. A node that repeats it receives the same membership again.
    #[must_use]
    pub fn request(&self, nodes: &[String], within: Duration) -> AdminRequest {
        let (life, address, replaces) = (self.id, self.address, self.replaces);
        AdminRequest::new(nodes, Ask::Join { life, address, replaces }, within)
    }

    /// Who asks to join, and where the others reach it.
    pub(super) const fn applicant(&self) -> (MemberId, Address) {
        (self.id, self.address)
    }

    /// The former name of [`request`](Joining::request).
    #[deprecated(note = "renamed to `request`")]
    #[must_use]
    pub fn errand(&self, nodes: &[String], within: Duration) -> AdminRequest {
        self.request(nodes, within)
    }

    /// Records the membership that the group has assigned. Then the node can start.
    ///
    /// # Errors
    /// [`NotJoined`].
    pub fn settle(mut self, answer: ReplyBody<(), ()>) -> Result<Slot, NotJoined> {
        let ReplyBody::Seated {
            slot,
            since,
            founders,
            replication_factor,
            heartbeat_timeout_ms,
            page,
        } = answer
        else {
            return Err(Failure::nonsense().into());
        };
        group_file::clear_refusal(self.folder.root()).map_err(|error| failed(error.into()))?;
        // In this order: once the membership is recorded the node has joined, and it needs the addresses.
        self.folder.keep_members(&bytes_of_page(&page)).map_err(|error| failed(error.into()))?;
        let membership = Membership {
            slot: slot.number(),
            since: since.number(),
            founders: founders.bits(),
            replication_factor,
            heartbeat_timeout_ms,
        };
        self.folder.set_membership(membership).map_err(failed)?;
        Ok(slot)
    }
}
