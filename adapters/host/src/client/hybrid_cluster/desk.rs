//! Lets many threads or tasks share one [`Client`]. A runtime runs it in a loop, and passes on their requests.

use super::{Client, Outcome, Ticket};
use crate::service::Service;
use crate::sorted::SortedMap;
use quorate::client::broadcast::Kind;
use quorate::codec::Codec;
use quorate::id::GroupId;
use quorate::time::{Now, Span};

type Tell = Box<dyn FnOnce(Outcome) + Send>;

/// A request, and who learns its outcome.
pub struct Errand {
    /// As for [`Client::ask`].
    pub request: (GroupId, Kind, Vec<u8>, Span),
    /// Is called once, unless the desk is dropped.
    pub tell: Tell,
}

/// A client, and those who wait for it.
pub struct Desk<S> {
    /// The runtime moves its bytes.
    pub client: Client<S>,
    waiting: SortedMap<Ticket, Tell>,
}

impl<S: Service<Command: Codec>> Desk<S> {
    /// A desk for this client, without requests.
    #[must_use]
    pub const fn new(client: Client<S>) -> Self {
        Self { client, waiting: SortedMap::new() }
    }

    /// Begins a request.
    pub fn take(
        &mut self,
        now: Now,
        Errand { request: (group, kind, asked, within), tell }: Errand,
    ) {
        self.waiting.insert(self.client.ask(now, group, (kind, asked), within), tell);
    }

    /// Handles the passing of time, and tells each outcome.
    pub fn settle(&mut self, now: Now) {
        self.client.tick(now);
        for (ticket, outcome) in self.client.take_ended() {
            if let Some(tell) = self.waiting.remove(&ticket) {
                tell(outcome);
            }
        }
    }
}
