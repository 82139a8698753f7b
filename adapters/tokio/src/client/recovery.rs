//! Backups, and new groups that begin with one or with what a node still has. These calls go on if their futures are dropped.

use super::blocking::call;
use super::group::Group;
use quorate_host::client::session::Failure;
use quorate_host::service::application::Application;
use quorate_host::start::{Recovered, Recovery};
use quorate_std::__private::handle;
use std::path::Path;

impl<A: Application> Group<A> {
    /// Saves all that the group has acknowledged in a file, for [`restore`]. An existing file is replaced only by a whole backup. In a
    /// cluster, `to` is a folder, which gets all groups, one after the other. The timeout holds for each group, or each part of a database.
    ///
    /// With TLS the handle needs the role `administer`. Where members may lie, it must be [signed by](Self::signed_by) a client, and
    /// the folder of a cluster must be new.
    ///
    /// # Errors
    /// [`Failure`]. A group with PBFT alone refuses.
    pub async fn backup(&self, to: impl AsRef<Path>) -> Result<(), Failure> {
        let (router, to) = (self.router.clone(), to.as_ref().to_owned());
        call(move || handle::<A>(router)?.backup(to)).await
    }
}

/// Prepares the empty data folder of a node, so that it begins a new group with a [backup](Group::backup). Then start the node as usual.
///
/// Where members only crash, restore one node, and let the others join with empty folders. Where they may lie, every founder restores
/// the same backup with a new key: see [`Recovery::trusting`] and [`Recovery::at`].
///
/// # Errors
/// [`Failure::Refused`], also if the folder has data, or if another member runs. So a call that stays in a program erases nothing.
pub async fn restore(node: Recovery, backup: impl AsRef<Path>) -> Result<Recovered, Failure> {
    let backup = backup.as_ref().to_owned();
    call(move || quorate_std::restore(node, backup)).await
}

/// Lets a node that does not run begin a new group with what it has, after most members are lost for good. Its former data moves to a
/// subfolder. Then start it as usual, and let the others join with empty folders.
///
/// Commands that this node lacks are lost. Of a database only what it has made durable counts.
///
/// # Errors
/// [`Failure::Refused`], also if another member runs, if the subfolder of an earlier recovery is still there, or if members may lie.
pub async fn recover(node: Recovery) -> Result<Recovered, Failure> {
    call(move || quorate_std::recover(node)).await
}
