//! The client sessions of a state that the host owns.

use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::ClientId;
use crate::replica::{Body, Outcome, Request, session};
use crate::state_machine::Position;

/// Makes each command take effect once. It is the table that a [`Replica`](crate::replica::Replica) has, for responses of the type `R`.
///
/// The host stores each session that [`apply`](Self::apply) has changed in the same transaction as the state. Otherwise a crash between
/// both writes would repeat a command, or lose it. The sessions travel with each copy of the state.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Sessions<R> {
    table: session::Sessions<R>,
    most: usize,
}

impl<R: Codec> Sessions<R> {
    /// No sessions. `most` is [`Limits::sessions`](crate::limits::Limits::sessions), which must be the same for all members.
    #[must_use]
    pub const fn new(most: usize) -> Self {
        Self { table: session::Sessions::new(), most }
    }

    /// Takes the next entry, and calls `apply` if that has a command which has not taken effect. Returns the clients whose sessions have
    /// changed or were evicted.
    ///
    /// # Errors
    /// The error of `apply`. No session has changed then.
    pub fn apply<C, E>(
        &mut self,
        at: Position,
        body: &Body<C>,
        apply: impl FnOnce(&C) -> Result<R, E>,
    ) -> Result<[Option<ClientId>; 2], E> {
        Ok(match body {
            Body::Barrier | Body::Change | Body::Roster(_) => [None; 2],
            Body::Due(command) => apply(command).map(|_| [None; 2])?,
            Body::Request(Request::Open { client }) => {
                [Some(*client), self.table.open(*client, at.entry.index, self.most).map(|it| it.0)]
            }
            Body::Request(Request::Command { client, sequence, command }) => {
                let Some(session) = self.table.for_next_command(*client, *sequence, &mut 0) else {
                    return Ok([None; 2]);
                };
                session.answer(*sequence, apply(command)?, at.entry.index);
                [Some(*client), None]
            }
        })
    }

    /// The result of a request. Ask right after its entry. A request to open a session has the number zero.
    #[must_use]
    pub fn outcome(&self, client: ClientId, sequence: u64) -> Outcome<'_, R> {
        self.table.outcome(client, sequence)
    }

    /// The clients that have a session.
    pub fn clients(&self) -> impl Iterator<Item = ClientId> {
        self.table.clients()
    }

    /// Writes the session of a client. Returns `false` if it has none: the host removes it from its disk then.
    ///
    /// # Errors
    /// [`NoRoom`] if the sink is too small.
    pub fn encode<K: Sink + ?Sized>(&self, client: ClientId, sink: &mut K) -> Result<bool, NoRoom> {
        self.table.get(client).map_or(Ok(false), |it| it.encode(sink).map(|()| true))
    }

    /// Adds a session that [`encode`](Self::encode) has written.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are no session, or there are too many.
    pub fn restore(&mut self, client: ClientId, bytes: &[u8]) -> Result<(), Malformed> {
        self.table.insert(client, crate::codec::decode_all(bytes)?, self.most)
    }
}
