//! Which of the connections that other members and clients have opened stay open.

use crate::signing::Speaker;
use crate::sorted::SortedMap;
use crate::storage::open_files::files_for_connections;
use std::fmt;

/// How many connections may be open that have not proved who connects, if the process may open enough files.
const UNKNOWN: usize = 128;
/// How many connections of clients may be open, if the process may open enough files.
const CLIENTS: usize = 256;
/// How many connections one client may have.
pub(super) const OF_ONE_CLIENT: usize = 8;

/// Closes a connection. It may be called again before the connection is [removed](Connections::remove).
pub type End = Box<dyn Fn() + Send>;

/// An open connection.
struct Connection {
    end: End,
    /// The peer. None before its proof, and once the connection is to be closed.
    who: Option<Speaker>,
}

impl Connection {
    /// Closes the connection. What serves it removes it afterwards.
    fn close(&mut self) {
        self.who = None;
        (self.end)();
    }
}

/// The open connections by number.
///
/// Each new connection must first prove with a signature who connects. If too many connections have not done so, the
/// oldest of them is closed, so they cannot keep members and clients out. Each member has one connection: a new one
/// replaces the old one, so a member that has restarted is served at once. A client has a few, because several programs
/// can use its key. So no peer takes the connections of others.
pub struct Connections {
    open: SortedMap<u64, Connection>,
    /// The most connections whose peer is not known.
    unknown: usize,
    /// The most connections of clients.
    clients: usize,
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.open.keys()).finish()
    }
}

impl Default for Connections {
    fn default() -> Self {
        Self::with_files(files_for_connections())
    }
}

impl Connections {
    /// No connections yet. They will use less than half of so many files, because the node may have another port.
    fn with_files(files: usize) -> Self {
        let (unknown, clients) = (UNKNOWN.min(files / 8).max(1), CLIENTS.min(files / 4).max(1));
        Self { open: SortedMap::new(), unknown, clients }
    }

    /// Whether a connection whose peer is not known yet can be added. If there are too many of these, closes the oldest;
    /// ask again when one is removed.
    pub fn has_room(&mut self) -> bool {
        let has_room = self.open.values().filter(|it| it.who.is_none()).count() < self.unknown;
        if !has_room {
            self.close_oldest(None);
        }
        has_room
    }

    /// Adds a connection whose peer is not known yet.
    pub fn enter(&mut self, number: u64, end: End) {
        self.open.insert(number, Connection { end, who: None });
    }

    /// Records who has proved to be at the other end. Closes the oldest connection of a peer that has too many.
    /// If there are too many of clients, closes the oldest one of the client that has the most.
    pub fn identify(&mut self, number: u64, who: Speaker) {
        let most = if matches!(who, Speaker::Member(_)) { 1 } else { OF_ONE_CLIENT };
        if self.open.values().filter(|it| it.who == Some(who)).count() >= most {
            self.close_oldest(Some(who));
        }
        if let Some(it) = self.open.get_mut(&number) {
            it.who = Some(who);
        }
        let mut counts = SortedMap::<Speaker, usize>::new();
        let clients = self.open.values().filter_map(|it| it.who);
        for client in clients.filter(|it| matches!(it, Speaker::Client(_))) {
            let count = counts.entry(client).or_default();
            *count = count.saturating_add(1);
        }
        if counts.values().sum::<usize>() > self.clients {
            self.close_oldest(counts.into_iter().max_by_key(|it| it.1).map(|it| it.0));
        }
    }

    fn close_oldest(&mut self, of: Option<Speaker>) {
        let oldest = self.open.values_mut().find(|it| it.who == of);
        oldest.into_iter().for_each(Connection::close);
    }

    /// Removes a connection that is not served any more.
    pub fn remove(&mut self, number: u64) {
        self.open.remove(&number);
    }

    /// Closes all connections. Returns whether there were none.
    pub fn close_all(&mut self) -> bool {
        self.open.values_mut().for_each(Connection::close);
        self.open.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::{ClientId, Slot};
    use std::sync::{Arc, Mutex};

    struct Served {
        connections: Connections,
        closed: Arc<Mutex<Vec<u64>>>,
    }

    impl Served {
        fn with_files(files: usize) -> Self {
            Self { connections: Connections::with_files(files), closed: Arc::default() }
        }

        fn enter(&mut self, number: u64) {
            let closed = Arc::clone(&self.closed);
            self.connections.enter(number, Box::new(move || closed.lock().unwrap().push(number)));
        }

        /// Removes the connections that were closed, and returns their numbers.
        fn take_closed(&mut self) -> Vec<u64> {
            let closed = std::mem::take(&mut *self.closed.lock().unwrap());
            closed.iter().for_each(|it| self.connections.remove(*it));
            closed
        }
    }

    #[test]
    fn a_new_connection_replaces_the_oldest_unknown_one_or_that_of_the_same_member() {
        let (mut served, who) =
            (Served::with_files(usize::MAX), |of| Speaker::Member(Slot::new(of)));
        for known in 0..2 {
            served.enter(known);
            served.connections.identify(known, who(known as u8));
        }
        let last = 2 + UNKNOWN as u64;
        for unknown in 2..last {
            assert!(served.connections.has_room());
            served.enter(unknown);
        }
        assert!(!served.connections.has_room());
        assert_eq!(served.take_closed(), [2]);
        assert!(served.connections.has_room());
        served.enter(last);
        served.connections.identify(last, who(1));
        assert_eq!(served.take_closed(), [1], "the member's old connection is closed");
        assert!(!served.connections.close_all());
        assert_eq!(served.take_closed().len(), UNKNOWN + 1);
        assert!(served.connections.close_all());
    }

    #[test]
    fn a_client_with_many_connections_loses_its_own_and_not_those_of_others() {
        let (mut served, who) =
            (Served::with_files(usize::MAX), |of| Speaker::Client(ClientId::new(of)));
        let connect = |served: &mut Served, number, of| {
            served.enter(number);
            served.connections.identify(number, who(of));
            served.take_closed()
        };
        let most = OF_ONE_CLIENT as u64;
        assert!((0..most).all(|number| connect(&mut served, number, 0).is_empty()));
        assert_eq!(connect(&mut served, most, 0), [0]);
        // Others have one each, until there are too many in all.
        let free = CLIENTS as u64 - most;
        assert!((1..=free).all(|of| connect(&mut served, most + of, of).is_empty()));
        assert_eq!(connect(&mut served, 1_000, 1_000), [1]);
    }

    #[test]
    fn connections_use_less_than_half_of_the_files() {
        let mut served = Served::with_files(192);
        let clients = (0..100).map(|number| {
            served.enter(number);
            served.connections.identify(number, Speaker::Client(ClientId::new(number)));
            served.take_closed();
            served.connections.open.len()
        });
        assert_eq!(clients.max(), Some(48));
        let mut served = Served::with_files(192);
        let unknown = (0..).take_while(|number| {
            let has_room = served.connections.has_room();
            served.connections.enter(*number, Box::new(|| ()));
            has_room
        });
        assert_eq!(unknown.count(), 24);
    }
}
