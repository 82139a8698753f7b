//! The open connections of a node: how many there may be, and how each of them is closed.

pub use crate::group::raft::record::Peer;
pub use crate::observer::refusals::Reason;
pub use crate::storage::open_files::reserve_files;

use crate::clock::Clock;
use crate::logging::tell;
use crate::observer::refusals::Refusals;
use crate::sorted::SortedMap;
use crate::storage::open_files::files_for_connections;
use crate::wire::address_book::Book;
use crate::wire::frame;
use quorate::id::Slot;
use quorate::membership::roster::MemberId;
use std::fmt;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The most connections that are open at once.
pub const CONNECTIONS: usize = 1_024;
/// The most of them that are clients', so that members always find room.
pub const CLIENTS: usize = 896;

/// How to close a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// At once, without writing the replies that wait.
    AtOnce,
    /// Read nothing more, but write the replies that wait.
    Politely,
}

/// Closes a connection. Must not block, and must not call the [`ConnectionTable`].
pub type End = Box<dyn Fn(Ending) + Send>;

/// Connections by number, each with the function that closes it.
type Connections = SortedMap<u64, (Peer, End)>;

/// The most connections that clients leave to members: enough for each member of the largest group, and for some peers
/// that have not sent their hello.
const MEMBERS: usize = 40;

/// All open connections of a node.
pub struct ConnectionTable {
    /// `None` once the node has ended.
    connections: Mutex<Option<Connections>>,
    /// The most connections: fewer than [`CONNECTIONS`] if the process may open few files.
    most: usize,
    /// The most of them that are clients'.
    clients: usize,
    /// Whether the members connect to another port, where they prove who they are.
    is_beside_council: bool,
    refusals: Mutex<Refusals>,
    clock: Clock,
}

impl fmt::Debug for ConnectionTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionTable").finish_non_exhaustive()
    }
}

impl Default for ConnectionTable {
    fn default() -> Self {
        Self::with_files(files_for_connections())
    }
}

impl ConnectionTable {
    /// A table for a node with a second port, for a [council](crate::group::council). Each has half of the files. Members connect to
    /// that port and sign their hello, so this one accepts only clients.
    #[must_use]
    pub fn beside_council() -> Self {
        Self { is_beside_council: true, ..Self::with_files(files_for_connections() / 2) }
    }

    /// Whether a peer may say on this port that it is a member.
    pub(crate) const fn accepts_members(&self) -> bool {
        !self.is_beside_council
    }

    /// A table whose connections use no more than so many files.
    fn with_files(files: usize) -> Self {
        let most = files.clamp(1, CONNECTIONS);
        // An eighth is for members, or more if that is few.
        let members = (most / 8).max(MEMBERS.min(most / 2));
        let clients = most.saturating_sub(members);
        let connections = Mutex::new(Some(SortedMap::new()));
        Self {
            connections,
            most,
            clients,
            is_beside_council: false,
            refusals: Mutex::default(),
            clock: Clock::default(),
        }
    }

    fn connections(&self) -> MutexGuard<'_, Option<Connections>> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn refusals(&self) -> MutexGuard<'_, Refusals> {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the node has ended, so that it accepts no connections.
    pub fn is_closed(&self) -> bool {
        self.connections().is_none()
    }

    /// Counts a connection that was refused or closed for this reason.
    pub fn count(&self, why: Reason) {
        self.refusals().count(why);
    }

    /// Counts a connection that has ended with this error, unless its peer has just gone. Returns whether the log should have a
    /// line about it: once a second for each reason.
    pub fn count_error(&self, number: u64, error: &frame::Error) -> bool {
        let connections = self.connections();
        let peer = connections.as_ref().and_then(|connections| connections.get(&number));
        let is_stranger = peer.is_none_or(|(peer, _)| *peer == Peer::Stranger);
        drop(connections);
        self.refusals().count_error(self.clock.now().mono, error, is_stranger)
    }

    /// The open connections, how many there may be, and how many were refused or closed for each reason, by name.
    pub fn figures(&self) -> impl Iterator<Item = (String, u64)> {
        let open = self.connections().as_ref().map_or(0, SortedMap::len);
        self.refusals().figures(open, self.most).into_iter()
    }

    /// Whether there is room for another connection.
    pub fn has_room(&self) -> bool {
        self.connections().as_ref().is_some_and(|connections| connections.len() < self.most)
    }

    /// Whether there is room for another connection. If not, closes the one that has waited longest for its hello, so
    /// that a member finds room when it tries again.
    pub fn make_room(&self) -> bool {
        let connections = self.connections();
        let Some(connections) = connections.as_ref() else { return false };
        let has_room = connections.len() < self.most;
        let stranger = connections.values().find(|(peer, _)| *peer == Peer::Stranger);
        if !has_room {
            self.count(Reason::Full);
        }
        if let Some((_, end)) = stranger.filter(|_| !has_room) {
            end(Ending::AtOnce);
        }
        has_room
    }

    /// Registers a connection, if there is room. `begin` starts to serve it, and returns the function that
    /// closes it. The connection cannot be [identified](Self::identify) before it is registered.
    pub fn enter(&self, number: u64, begin: impl FnOnce() -> End) -> bool {
        let mut connections = self.connections();
        let Some(connections) =
            connections.as_mut().filter(|connections| connections.len() < self.most)
        else {
            return false;
        };
        connections.insert(number, (Peer::Stranger, begin()));
        true
    }

    /// Records the peer of a connection, and returns whether there is room for another peer of this kind. If
    /// the peer is a member with an older connection, closes that one: it belongs to an earlier incarnation,
    /// or the member's machine lost power or its network since.
    pub fn identify(&self, number: u64, peer: Peer) -> bool {
        let mut connections = self.connections();
        let Some(connections) = connections.as_mut() else { return false };
        let clients = connections.values().filter(|(other, _)| *other == Peer::Client);
        if peer == Peer::Client && clients.count() >= self.clients {
            self.count(Reason::Full);
            return false;
        }
        for (_, end) in connections.values().filter(|(other, _)| peer.replaces(*other)) {
            end(Ending::AtOnce);
        }
        if let Some((known, _)) = connections.get_mut(&number) {
            *known = peer;
        }
        true
    }

    /// The former name of [`identify`](Self::identify).
    #[deprecated(note = "renamed to `identify`")]
    pub fn introduce(&self, number: u64, peer: Peer) -> bool {
        self.identify(number, peer)
    }

    /// Closes the connections of members that have left, and of those whose slot now belongs to another.
    pub fn close_removed(&self, book: &Book) {
        self.close_members(|slot, id| !book.is_member(slot, id));
    }

    /// Closes the connections of the members for which `is_meant` says so.
    pub(crate) fn close_members(&self, is_meant: impl Fn(Slot, MemberId) -> bool) {
        for (peer, end) in self.connections().iter().flat_map(SortedMap::values) {
            if matches!(peer, Peer::Member(slot, id) if is_meant(*slot, *id)) {
                end(Ending::AtOnce);
            }
        }
    }

    /// The former name of [`close_removed`](Self::close_removed).
    #[deprecated(note = "renamed to `close_removed`")]
    pub fn keep(&self, book: &Book) {
        self.close_removed(book);
    }

    /// Removes a connection that has ended.
    pub fn leave(&self, number: u64) {
        self.connections().as_mut().and_then(|connections| connections.remove(&number));
    }

    /// Closes a connection at once.
    pub fn disconnect(&self, number: u64) {
        self.remove(number);
    }

    /// Closes the connection of a client that does not read its replies, and counts it unless the client has gone.
    pub(crate) fn disconnect_slow(&self, number: u64) {
        if self.remove(number) {
            self.count(Reason::Slow);
        }
    }

    /// Closes a connection at once. Returns whether it was still open.
    fn remove(&self, number: u64) -> bool {
        let removed =
            self.connections().as_mut().and_then(|connections| connections.remove(&number));
        removed.map(|(_, end)| end(Ending::AtOnce)).is_some()
    }

    /// The former name of [`disconnect`](Self::disconnect).
    #[deprecated(note = "renamed to `disconnect`")]
    pub fn turn_out(&self, number: u64) {
        self.disconnect(number);
    }

    /// Closes every connection, and accepts no more. Clients still receive the replies that wait.
    pub fn close(&self) {
        for (peer, end) in self.connections().take().into_iter().flat_map(SortedMap::into_values) {
            end(if peer == Peer::Client { Ending::Politely } else { Ending::AtOnce });
        }
    }
}

/// Says on standard error why connections cannot be accepted, once a minute at most.
#[derive(Debug, Default)]
pub struct AcceptLog(Option<Instant>);

impl AcceptLog {
    /// How long the log says nothing more.
    const SILENCE: Duration = Duration::from_secs(60);

    /// The accepted connection. `None` after an error: pause then, because the next attempt may fail too. The peer waits
    /// meanwhile.
    pub fn check<T>(&mut self, accepted: io::Result<T>) -> Option<T> {
        let error = match accepted {
            Ok(connection) => return Some(connection),
            Err(error) => error,
        };
        if self.0.is_none_or(|at| at.elapsed() >= Self::SILENCE) {
            self.0 = Some(Instant::now());
            tell(format_args!("connections wait, because this node cannot accept them: {error}"));
        }
        None
    }
}

/// Removes a connection from the table when it is dropped, however serving the connection ends.
#[derive(Debug)]
pub struct Visit {
    /// The table.
    pub door: Arc<ConnectionTable>,
    /// The connection's number.
    pub number: u64,
}

impl Drop for Visit {
    fn drop(&mut self) {
        self.door.leave(self.number);
    }
}

#[cfg(test)]
mod tests;
