//! The changes of a group's leader, members and mode.

use super::Group;
use crate::client::event_loop::EventLoop;
use quorate_host::__private::client;
use quorate_host::client::changes::Change;
use quorate_host::client::session::Failure;
use quorate_host::service::application::Application;

/// The changes that one node notices. The first ones say how things stand: the members, the leader, the mode and the term.
///
/// `next` waits for a change, however long that takes, and asks the node every 50 ms meanwhile. So it tells the newest state, and may
/// leave out one that has already passed.
///
/// An item is a [`Failure`] if no node has answered for the timeout of the handle, as after the end of its node. The iterator goes on
/// after that. It ends only in a group with PBFT alone, after one refusal.
///
/// ```no_run
/// # use quorate_std::{Application, Change, Failure, Group};
/// # fn watch<A: Application>(group: Group<A>) -> Result<(), Failure> {
/// for change in group.changes() {
///     if let Change::Leader(Some(node)) = change? {
///         println!("node {node} leads");
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Changes {
    /// The refusal is `None` once it was told.
    changes: Result<client::Changes, Option<Failure>>,
    event_loop: EventLoop,
}

impl<A: Application> Group<A> {
    /// The changes of the leader, the members and the mode, as this handle's node notices them. A handle without a node asks one member
    /// for as long as that answers. A node with many groups tells no mode.
    #[must_use]
    pub fn changes(&self) -> Changes {
        let event_loop = EventLoop::own(self.router.contact().identity.clone());
        let changes = client::Changes::new(event_loop.port(), &self.router).map_err(Some);
        Changes { changes, event_loop }
    }
}

impl Iterator for Changes {
    type Item = Result<Change, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        self.wait(client::Changes::next)
    }
}

impl Changes {
    pub(super) fn wait<T>(
        &mut self,
        next: impl AsyncFnOnce(&mut client::Changes) -> Result<T, Failure>,
    ) -> Option<Result<T, Failure>> {
        match &mut self.changes {
            Ok(changes) => Some(self.event_loop.wait(next(changes))),
            Err(refusal) => refusal.take().map(Err),
        }
    }
}
