//! The requests for which the machine has no room yet. They have no timers.
//!
//! If a member dropped them, the primary could drop one again and again that a backup has taken, and that backup would leave the view.
//! In a hybrid group, a dropped report would keep the epoch from ending.

use super::CheckedRequest;
use crate::bounded::Tree;
use crate::id::{ClientId, Slot};
use crate::limits::{IS_INLINE, MOST, REQUESTS};

/// No request overflows if the machine has room for all clients.
pub(super) const IS_NEEDED: bool = !IS_INLINE || MOST.sessions > REQUESTS;
const PLACES: usize = if IS_NEEDED { MOST.sessions } else { 0 };

/// Requests that a member has sent come first: they are its own, or its timer for them has expired once.
type Place = (bool, u64);

/// A request with its sender.
type Sent<C, Q> = (Slot, CheckedRequest<C, Q>);

/// The newest request of each client, for as many clients as a council can have.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Overflow<C, Q> {
    waiting: Tree<Place, Sent<C, Q>, PLACES>,
    places: Tree<ClientId, Place, PLACES>,
    last_ticket: u64,
}

impl<C, Q> Overflow<C, Q> {
    #[inline(always)]
    pub(super) const fn new() -> Self {
        Self { waiting: Tree::new(), places: Tree::new(), last_ticket: 0 }
    }

    /// A client that asks again keeps its place.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn push(&mut self, from: Slot, request: CheckedRequest<C, Q>, is_from_member: bool) {
        let (client, sequence) = (request.request.client, request.request.sequence);
        self.last_ticket = self.last_ticket.wrapping_add(1);
        let mut place = (!is_from_member, self.last_ticket);
        let mut kept = (from, request);
        if let Some((former, known)) = self.remove(client) {
            place = place.min(former);
            kept = if known.1.request.sequence >= sequence { known } else { kept };
        }
        if self.places.insert(client, place).is_ok() {
            let _ = self.waiting.insert(place, kept);
        }
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn pop(&mut self) -> Option<Sent<C, Q>> {
        let client = self.waiting.first()?.1.1.request.client;
        self.remove(client).map(|it| it.1)
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn remove(&mut self, client: ClientId) -> Option<(Place, Sent<C, Q>)> {
        let place = self.places.remove(&client)?;
        Some((place, self.waiting.remove(&place)?))
    }
}
