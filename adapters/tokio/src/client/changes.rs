//! The changes of a group's leader, members and mode.

use crate::client::group::Group;
use quorate_host::__private::client;
use quorate_host::client::changes::Change;
use quorate_host::client::session::Failure;
use quorate_host::service::application::Application;

/// The changes that one node notices. The first ones say how things stand: the members, the leader, the mode and the term.
///
/// It asks the node every 50 ms while you wait. So it tells the newest state, and may leave out one that has already passed.
///
/// ```no_run
/// # use quorate_tokio::{Application, Change, Failure, Group};
/// # async fn watch<A: Application>(group: Group<A>) -> Result<(), Failure> {
/// let mut changes = group.changes();
/// loop {
///     if let Change::Leader(Some(node)) = changes.next().await? {
///         println!("node {node} leads");
///     }
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Changes(Result<client::Changes, Failure>);

impl<A: Application> Group<A> {
    /// The changes of the leader, the members and the mode, as this handle's node notices them. A handle without a node asks one member
    /// for as long as that answers. A node with many groups tells no mode.
    #[must_use]
    pub fn changes(&self) -> Changes {
        Changes(client::Changes::new(self.normal.port().clone(), &self.router))
    }
}

impl Changes {
    /// Waits for the next change, however long that takes. If the future is dropped, no change is lost.
    ///
    /// # Errors
    /// [`Failure`] if no node has answered for the timeout of the handle, as after the end of its node. You may call this again. A group
    /// with PBFT alone refuses.
    pub async fn next(&mut self) -> Result<Change, Failure> {
        self.asking()?.next().await
    }

    pub(super) fn asking(&mut self) -> Result<&mut client::Changes, Failure> {
        self.0.as_mut().map_err(|it| it.clone())
    }
}
