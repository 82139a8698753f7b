//! Backups, and new groups that begin with one or with what a node still has.

use super::Group;
use crate::client::Client;
use crate::client::ask::Asker;
use quorate::id::GroupId;
use quorate_host::__private::SignedRequestExt as _;
use quorate_host::__private::recovery::{Check, Error, Network, backup, begin};
use quorate_host::client::group::SignedRequest;
use quorate_host::client::session::Failure;
use quorate_host::group::cluster::directory::{Answer, DIRECTORY, Directory, Query};
use quorate_host::service::application::Application;
use quorate_host::start::{Recovered, Recovery};
use quorate_host::storage::backup::Backup;
use quorate_host::wire::introduction::Description;
use quorate_host::wire::protocol::{Member, Status};
use std::io::Write;
use std::path::Path;
use std::time::Duration;

/// How long a slow name server and a distant member have to show that the member still runs.
const LONGEST: Duration = Duration::from_secs(30);

impl<A: Application> Group<A> {
    /// Saves all that the group has acknowledged in a file, for [`restore`]. An existing file is replaced only by a whole backup. In a
    /// cluster, `to` is a folder, which gets all groups, one after the other. The timeout holds for each group, or each part of a database.
    ///
    /// With TLS the handle needs the role `administer`. Where members may lie, it must be [signed by](Self::signed_by) a client, and
    /// the folder of a cluster must be new.
    ///
    /// # Errors
    /// [`Failure`]. A group with PBFT alone refuses.
    pub fn backup(&self, to: impl AsRef<Path>) -> Result<(), Failure> {
        let contact = self.router.contact();
        let nodes = match contact.hybrid {
            Some(_) => self.members()?.into_iter().map(|it| it.address).collect(),
            None => contact.known.addresses_after(&contact.nodes),
        };
        let certify = |group| SignedRequest::certify(|it| self.sign_for(group, it));
        backup::<A>(
            (&self.router, &nodes),
            &Asker::new(contact.identity.clone()).patient(self.router.timeout()),
            &certify,
            to.as_ref(),
        )
        .map_err(Error::into_failure)
    }
}

/// Prepares the empty data folder of a node, so that it begins a new group with a [backup](Group::backup). Then start the node as usual.
///
/// Where members only crash, restore one node, and let the others join with empty folders. Where they may lie, every founder restores
/// the same backup with a new key: see [`Recovery::trusting`] and [`Recovery::at`].
///
/// # Errors
/// [`Failure::Refused`], also if the folder has data, or if another member runs. So a call that stays in a program erases nothing.
pub fn restore(node: Recovery, backup: impl AsRef<Path>) -> Result<Recovered, Failure> {
    begin(node, Some(backup.as_ref()), |it| Asker::new(it).patient(LONGEST))
        .map_err(Error::into_failure)
}

/// Lets a node that does not run begin a new group with what it has, after most members are lost for good. Its former data moves to a
/// subfolder. Then start it as usual, and let the others join with empty folders.
///
/// Commands that this node lacks are lost. Of a database only what it has made durable counts.
///
/// # Errors
/// [`Failure::Refused`], also if another member runs, if the subfolder of an earlier recovery is still there, or if members may lie.
pub fn recover(node: Recovery) -> Result<Recovered, Failure> {
    begin(node, None, |it| Asker::new(it).patient(LONGEST)).map_err(Error::into_failure)
}

/// The groups of a cluster, as ranges.
pub fn groups(client: &mut Client<Directory>) -> Result<Vec<(GroupId, GroupId)>, Failure> {
    let mut all: Vec<(GroupId, GroupId)> = Vec::new();
    loop {
        match client.query(Query::After(all.last().map_or(DIRECTORY, |it| it.1)))? {
            Answer::Groups(ranges) if !ranges.is_empty() => all.extend(ranges),
            _ => return Ok(all),
        }
    }
}

impl Network for Asker {
    fn accepts(&self, at: &str, within: Duration) -> bool {
        self.accepts(at, within)
    }

    fn description(&self, at: &str, group: GroupId, within: Duration) -> Option<Description> {
        self.description(at, group, within)
    }

    fn status(&self, at: &str, group: GroupId, within: Duration) -> Result<Status, Failure> {
        self.status(at, group, within)
    }

    fn answer(&self, at: &str, group: GroupId, within: Duration, number: u64) -> Option<String> {
        self.answer(at, group, within, number).ok()?
    }

    fn members(&self, of: (&[String], GroupId), within: Duration) -> Result<Vec<Member>, Failure> {
        self.members(of.0, of.1, within)
    }

    fn backup(&self, of: (&[String], GroupId), within: Duration) -> Result<Backup, Failure> {
        self.backup(of.0, of.1, within)
    }

    fn export(
        &self,
        of: (&str, GroupId),
        within: Duration,
        to: &mut dyn Write,
    ) -> Result<u64, Failure> {
        self.export(of.0, of.1, within, to)
    }

    fn certified_backup(
        &self,
        of: (&[String], GroupId),
        epoch: u32,
        within: Duration,
        check: Check<'_>,
    ) -> Result<Backup, Failure> {
        self.certified_backup(of, epoch, within, check)
    }

    fn groups(
        &self,
        nodes: &[String],
        within: Duration,
    ) -> Result<Vec<(GroupId, GroupId)>, Failure> {
        groups(&mut Client::new(nodes, DIRECTORY, within)?.with_identity(self.identity().cloned()))
    }
}
