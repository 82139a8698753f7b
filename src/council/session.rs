//! Client sessions: the last answer to each client. They make a request take effect only once,
//! however often it is ordered (deduplication).
//!
//! A faulty member can have an old request ordered again at any time, because the client's
//! signature stays valid. So a council forgets no client. When the table is full, requests of new
//! clients have no effect. The number of clients must be limited where their keys are issued.

use crate::bounded::Map;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{ClientId, Term};
use crate::limits;
use crate::rules::RAISER;
use crate::state_machine::Position;

/// One place for each client, and one for [`RAISER`].
pub(super) const PLACES: usize = limits::MOST.sessions.saturating_add(1);

/// The last answer to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Answer<R> {
    /// The sequence number of the request.
    pub sequence: u64,
    /// The log position at which it was executed.
    pub at: Position,
    /// The response; `None` for a [`Work::Read`](super::Work::Read).
    pub response: Option<R>,
}

/// The last answer to each client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Answers<R> {
    answers: Map<ClientId, Answer<R>, PLACES>,
}

impl<R: Codec> Answers<R> {
    pub(super) const fn new() -> Self {
        Self { answers: Map::new() }
    }

    pub(super) fn last(&self, client: ClientId) -> Option<&Answer<R>> {
        self.answers.get(&client)
    }

    /// Each client with the sequence number of its last executed request.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ClientId, u64)> {
        self.answers.iter().map(|(client, answer)| (*client, answer.sequence))
    }

    /// Whether a request must take effect: it is newer than all executed requests of the client,
    /// and there is room to remember the answer.
    pub(super) fn is_new(&self, client: ClientId, sequence: u64) -> bool {
        match self.last(client) {
            Some(last) => sequence > last.sequence,
            None if client == RAISER || self.last(RAISER).is_some() => self.answers.len() < PLACES,
            None => self.answers.len() < limits::MOST.sessions,
        }
    }

    pub(super) fn remember(&mut self, client: ClientId, answer: Answer<R>) {
        // The caller has checked with `is_new` that there is room.
        let _ = self.answers.insert(client, answer);
    }

    /// Only when the council ends, because no signature of its requests is valid in the next one.
    pub(super) fn forget(&mut self, is_meant: impl Fn(ClientId) -> bool) {
        while let Some(client) = self.first_where(&is_meant) {
            self.answers.remove(&client);
        }
    }

    fn first_where(&self, is_meant: impl Fn(ClientId) -> bool) -> Option<ClientId> {
        self.iter().map(|it| it.0).find(|it| is_meant(*it))
    }

    pub(super) fn encode<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        u32::try_from(self.answers.len()).map_err(|_| NoRoom)?.encode(sink)?;
        self.answers.iter().try_for_each(|(client, answer)| {
            client.encode(sink)?;
            answer.sequence.encode(sink)?;
            answer.at.entry.encode(sink)?;
            answer.at.stamp.encode(sink)?;
            answer.response.encode(sink)
        })
    }

    pub(super) fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let mut answers = Self::new();
        let mut previous = None;
        for _ in 0..u32::decode(bytes)? {
            let client = ClientId::decode(bytes)?;
            let sequence = u64::decode(bytes)?;
            let at = Position { entry: Codec::decode(bytes)?, stamp: Codec::decode(bytes)? };
            let response = Option::<R>::decode(bytes)?;
            if previous.is_some_and(|previous| previous >= client) {
                return Err(Malformed);
            }
            previous = Some(client);
            let answer = Answer { sequence, at, response };
            answers.answers.insert(client, answer).map_err(|_| Malformed)?;
        }
        Ok(answers)
    }
}

/// The term in the log positions of an epoch. Within one epoch, the index alone identifies an
/// entry.
pub(super) const fn term_of(epoch: u32) -> Term {
    Term::of_epoch(epoch)
}
