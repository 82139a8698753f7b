//! Commands under a key, sent by a client that has a session of its own and keeps its connections.

use super::{ATTEMPT, Asking, BACKOFF, Failure, SaidOf, WorkOf};
use crate::service::Service;
use quorate::client::{Client, Config};
use quorate::codec::digest;
use quorate::id::ClientId;
use quorate::time::Span;
use std::mem::replace;

/// The session of a key. Sessions with the highest numbers belong to critical commands.
pub(super) fn session_of(key: &[u8]) -> ClientId {
    ClientId::new(digest(key) >> 2)
}

/// A client's own session, while the client is in the session of a key.
#[doc(hidden)]
pub struct OwnSession<S: Service> {
    machine: Client<WorkOf<S>, SaidOf<S>>,
    known: usize,
}

/// The numbers of requests. Each session counts its attempts from 1, so each gets a range of its own on the connections.
/// Otherwise a late reply to one session could pass for the reply to another.
#[derive(Default)]
pub(super) struct Numbers {
    /// The range of the last key. The client's own session has range 0.
    last: u64,
    /// What the present session adds to the number of an attempt.
    base: u64,
}

impl Numbers {
    /// How many ranges keys take in turn. Numbers from 2^62 on have other meanings.
    const RANGES: u64 = 1 << 20;
    const RANGE: u64 = 1 << 40;

    /// The number of the request for an attempt.
    pub(super) const fn of(&self, attempt: u64) -> u64 {
        attempt.wrapping_add(self.base)
    }

    /// The attempt that a reply answers. For a reply to another session this is one that the machine has not made.
    pub(super) const fn attempt(&self, number: u64) -> u64 {
        number.wrapping_sub(self.base)
    }
}

impl<S: Service> Asking<S> {
    /// Sends the next command as a new client [with this key](Self::with_key) would, but on the connections of this client.
    /// Call [`leave_key`](Self::leave_key) when that command has ended.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    #[doc(hidden)]
    pub fn enter_key(&mut self, key: &[u8]) -> Result<OwnSession<S>, Failure> {
        let (attempt, give_up) = (Span::from(ATTEMPT.min(self.usual)), Span::from(self.usual));
        let config = Config {
            client: session_of(key),
            nodes: u8::try_from(self.known).unwrap_or(u8::MAX),
            seed: self.rng.draw(),
            attempt,
            give_up,
            backoff: Span::from(BACKOFF),
        };
        let machine = Client::new(config).map_err(|error| Failure::Refused(error.to_string()))?;
        let mut machine = machine.in_session(session_of(key));
        // The node that was asked last probably leads.
        machine.prepare(Some(self.asked.0), attempt, give_up);
        let last = self.numbers.last % Numbers::RANGES + 1;
        self.numbers = Numbers { last, base: last * Numbers::RANGE };
        Ok(OwnSession { machine: replace(&mut self.machine, machine), known: self.known })
    }

    /// Returns to the client's own session.
    #[doc(hidden)]
    pub fn leave_key(&mut self, own: OwnSession<S>) {
        (self.machine, self.known, self.numbers.base) = (own.machine, own.known, 0);
    }
}
