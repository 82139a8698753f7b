//! The replicated state: who holds the key of a museum's door, and how many visitors have come.

use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::crdt::{Delta, Document};
use quorate::lease::custody::{self, Custody};
use quorate::{Position, StateMachine, group::Mergeable, hlc::Stamp, id::ClientId};

#[derive(Clone)]
pub(crate) struct Museum {
    pub(crate) leases: Custody,
    /// A counter for each entrance.
    pub(crate) visitors: Document<u8, ()>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Command {
    Lease(custody::Command),
    Visit { entrance: u8 },
    Merge(Delta<u8, ()>),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Response {
    Lease(custody::Response),
    Counted,
    Full,
}

quorate::impl_codec!(enum Command { 0 => Lease(command), 1 => Visit { entrance }, 2 => Merge(part) });
quorate::impl_codec!(enum Response { 0 => Lease(response), 1 => Counted, 2 => Full });

impl StateMachine for Museum {
    type Command = Command;
    type Response = Response;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Command) -> Response {
        self.apply_for(ClientId::ZERO, at, command)
    }

    /// A migration depends on who has signed it.
    fn apply_for(&mut self, client: ClientId, at: Position, command: &Command) -> Response {
        let change = match command {
            Command::Lease(it) => return Response::Lease(self.leases.apply_for(client, at, it)),
            Command::Visit { entrance } => self.visitors.add(self.visitors.dot_at(at), entrance, 1),
            Command::Merge(part) => Ok(part.clone()),
        };
        change.and_then(|it| self.visitors.join(&it)).map_or(Response::Full, |_| Response::Counted)
    }

    fn leader_changed(&mut self, at: Position) {
        self.leases.leader_changed(at);
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        self.leases.due().map(|(at, expiry)| (at, Command::Lease(expiry)))
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.visitors.encode(sink)?;
        self.leases.snapshot(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let visitors = Document::decode(&mut bytes)?;
        self.leases.restore(bytes).map(|()| self.visitors = visitors)
    }
}

impl Mergeable for Museum {
    type Place = u8;
    type Data = ();

    fn document(&self) -> &Document<u8, ()> {
        &self.visitors
    }

    fn document_mut(&mut self) -> &mut Document<u8, ()> {
        &mut self.visitors
    }

    fn may_diverge(command: &Command) -> bool {
        matches!(command, Command::Visit { .. })
    }

    fn merge(part: Delta<u8, ()>) -> Command {
        Command::Merge(part)
    }
}
