//! Which request a member has executed under each number of a client.
//!
//! The replicated state has the number and the answer of the last request of each client, but not the request.
//! Two requests can have one number: a client's clock stood still, or two programs use its key. A member
//! therefore remembers the names of the last requests, and writes them to its log.

use crate::bounded::{List, Map, Ring};
use crate::council::session::PLACES;
use crate::id::{ClientId, Digest};
use crate::limits::by_backend;

/// How many requests of each client are remembered.
const RECENT: usize = by_backend(64, 4);

/// The last request of a client: its number and its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct LastRequest {
    client: ClientId,
    sequence: u64,
    name: Digest,
}

crate::impl_codec!(struct LastRequest { client, sequence, name });

pub(super) type Names = List<LastRequest, PLACES>;

/// What has happened to a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fate {
    /// The group may execute it.
    Open,
    /// It was the last request of its client that was executed.
    Last,
    /// It was not executed and never will be: another request had its number or a higher one.
    Void,
    /// It may have been executed before others, or this member does not know.
    Unknown,
}

/// The requests of one client.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct History {
    /// The number of the last request that was executed.
    last: u64,
    /// Its name, if that is known. The log has it, for all clients.
    name: Option<Digest>,
    /// All executed requests with a higher number than this one are in `recent`.
    since: u64,
    recent: Ring<(u64, Digest), RECENT>,
    /// Whether the last request is not in the log yet.
    is_unsaved: bool,
}

/// The executed requests of all clients.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Executed {
    clients: Map<ClientId, History, PLACES>,
}

impl Executed {
    /// Records a request of a payload that was executed, unless it had no effect: another one had its number or a
    /// higher one before. `newest` is the number of the client's last request in the state after that payload.
    pub(super) fn push(&mut self, client: ClientId, sequence: u64, name: Digest, newest: u64) {
        let Some(history) = self.clients.or_insert(client, History::default()) else { return };
        let is_named = history.recent.last().is_some_and(|it| it.0 >= sequence);
        // A state that was adopted together with this payload already counts the newest request.
        if is_named || !(sequence > history.last || sequence == newest) {
            return;
        }
        (history.last, history.name) = (sequence, Some(name));
        if history.recent.room() == 0
            && let Some((oldest, _)) = history.recent.pop_front()
        {
            history.since = oldest;
        }
        let _ = history.recent.push((sequence, name));
        history.is_unsaved = true;
    }

    /// Adopts the numbers of a state that was read from the disk or fetched. The names that are known stay.
    pub(super) fn follow(&mut self, state: impl Iterator<Item = (ClientId, u64)>) {
        let mut known = core::mem::take(&mut self.clients);
        for (client, last) in state {
            let history = known.get_mut(&client).map(core::mem::take).filter(|it| it.last == last);
            let _ = self.clients.insert(client, history.unwrap_or(History::unnamed(last)));
        }
    }

    /// Adopts the number of a client's last request. The backlog has no names, so nothing is [pushed](Self::push) for its requests.
    pub(super) fn follow_client(&mut self, client: ClientId, last: u64) {
        if self.last(client) != last {
            let _ = self.clients.insert(client, History::unnamed(last));
        }
    }

    /// Restores a record of the log. Only the newest one of a client counts.
    pub(super) fn restore(&mut self, it: LastRequest) {
        let LastRequest { client, sequence, name } = it;
        let mut recent = Ring::new();
        let _ = recent.push((sequence, name));
        let history = History {
            last: sequence,
            name: Some(name),
            since: sequence,
            recent,
            ..History::default()
        };
        let _ = self.clients.insert(client, history);
    }

    /// The name of the last request of a client.
    pub(super) fn name_of_last(&self, client: ClientId) -> Option<Digest> {
        self.clients.get(&client)?.name
    }

    /// The number of the last request of a client, or zero.
    pub(super) fn last(&self, client: ClientId) -> u64 {
        self.clients.get(&client).map_or(0, |it| it.last)
    }

    pub(super) fn fate(&self, client: ClientId, sequence: u64, name: Digest) -> Fate {
        let Some(history) = self.clients.get(&client) else { return Fate::Open };
        if sequence > history.last {
            return Fate::Open;
        }
        match history.recent.iter().find(|it| it.0 == sequence) {
            Some(it) if it.1 != name => Fate::Void,
            Some(_) if sequence == history.last => Fate::Last,
            None if sequence > history.since => Fate::Void,
            _ => Fate::Unknown,
        }
    }

    /// The last request of each client that was not returned before.
    pub(super) fn take_unsaved(&mut self) -> Names {
        let unsaved = self.clients.iter_mut().filter(|it| it.1.is_unsaved);
        List::first_of(unsaved.filter_map(|(client, it)| it.save(*client)))
    }

    /// The last request of each client.
    pub(super) fn all(&mut self) -> Names {
        List::first_of(self.clients.iter_mut().filter_map(|(client, it)| it.save(*client)))
    }
}

impl History {
    fn unnamed(last: u64) -> Self {
        Self { last, since: last, ..Self::default() }
    }

    fn save(&mut self, client: ClientId) -> Option<LastRequest> {
        self.is_unsaved = false;
        Some(LastRequest { client, sequence: self.last, name: self.name? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: ClientId = ClientId::new(7);

    fn name(of: u8) -> Digest {
        Digest::new([of; 32])
    }

    #[test]
    fn a_request_is_void_only_if_its_number_was_certainly_not_executed() {
        let mut executed = Executed::default();
        assert_eq!(executed.fate(CLIENT, 5, name(1)), Fate::Open);
        executed.push(CLIENT, 5, name(1), 5);
        executed.push(CLIENT, 9, name(2), 9);
        let fate = |executed: &Executed, sequence, of| executed.fate(CLIENT, sequence, name(of));
        assert_eq!(fate(&executed, 9, 2), Fate::Last);
        assert_eq!(fate(&executed, 9, 3), Fate::Void, "another request has its number");
        assert_eq!(fate(&executed, 7, 3), Fate::Void, "a later one has a higher number");
        assert_eq!(fate(&executed, 5, 1), Fate::Unknown, "it was executed");
        assert_eq!(fate(&executed, 10, 3), Fate::Open);
        for sequence in 10..10 + RECENT as u64 {
            executed.push(CLIENT, sequence, name(4), sequence);
        }
        assert_eq!(fate(&executed, 7, 3), Fate::Unknown, "it is forgotten what had these numbers");
        let last = 9 + RECENT as u64;
        let mut restarted = Executed::default();
        executed.all().iter().for_each(|it| restarted.restore(*it));
        restarted.follow([(CLIENT, last)].into_iter());
        assert_eq!(fate(&restarted, last, 4), Fate::Last);
        assert_eq!(fate(&restarted, last, 5), Fate::Void);
        assert_eq!(fate(&restarted, last - 1, 5), Fate::Unknown);
        restarted.follow([(CLIENT, last + 1)].into_iter());
        assert_eq!(fate(&restarted, last + 1, 4), Fate::Unknown, "the state has no names");
        restarted.push(CLIENT, last + 1, name(6), last + 1);
        assert_eq!(fate(&restarted, last + 1, 6), Fate::Last);
    }
    #[test]
    fn a_second_request_with_an_executed_number_does_not_take_its_name() {
        let mut restarted = Executed::default();
        restarted.follow([(CLIENT, 5)].into_iter());
        // A lying primary ordered this one after the restart, together with a new one.
        restarted.push(CLIENT, 5, name(2), 6);
        restarted.push(CLIENT, 6, name(3), 6);
        assert_eq!(restarted.fate(CLIENT, 5, name(1)), Fate::Unknown);
        assert_eq!(restarted.fate(CLIENT, 6, name(3)), Fate::Last);
    }
}
