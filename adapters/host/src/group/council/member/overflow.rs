//! The requests for which the machine has no room yet. They have no timers.
//!
//! If a member dropped them, the primary could drop one again and again that a backup has taken, and that backup would leave the view.
//! In a hybrid group, a dropped report would keep the epoch from ending.

use crate::group::council::Understood;
use crate::service::Service;
use crate::sorted::SortedMap;
use quorate::id::{ClientId, Slot};
use quorate::limits::MOST;

/// Requests that a member has sent come first: they are its own, or its timer for them has expired once.
type Place = (bool, u64);

/// A request with its sender.
type Sent<S> = Box<(Slot, Understood<S>)>;

/// The newest request of each client, for as many clients as a council can have.
pub(super) struct Overflow<S: Service> {
    waiting: SortedMap<Place, Sent<S>>,
    places: SortedMap<ClientId, Place>,
    last_ticket: u64,
}

impl<S: Service> Overflow<S> {
    pub(super) const fn new() -> Self {
        Self { waiting: SortedMap::new(), places: SortedMap::new(), last_ticket: 0 }
    }

    /// A client that asks again keeps its place.
    pub(super) fn push(&mut self, from: Slot, request: Understood<S>, is_from_member: bool) {
        let (client, sequence) = (request.request.client, request.request.sequence);
        self.last_ticket += 1;
        let mut place = (!is_from_member, self.last_ticket);
        let mut kept = Box::new((from, request));
        if let Some((former, known)) = self.remove(client) {
            place = place.min(former);
            kept = if known.1.request.sequence >= sequence { known } else { kept };
        }
        if self.places.len() < MOST.sessions {
            self.places.insert(client, place);
            self.waiting.insert(place, kept);
        }
    }

    pub(super) fn pop(&mut self) -> Option<(Slot, Understood<S>)> {
        let (_, first) = self.waiting.pop_first()?;
        self.places.remove(&first.1.request.client);
        Some(*first)
    }

    pub(super) fn remove(&mut self, client: ClientId) -> Option<(Place, Sent<S>)> {
        let place = self.places.remove(&client)?;
        Some((place, self.waiting.remove(&place)?))
    }
}
