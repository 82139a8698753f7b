//! What the groups of a node replicate: one of them the directory, and each other one a service.

use super::directory::{self, Directory};
use crate::service::Service;
use crate::wire::protocol::{Ask, Request};
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Index, Members};
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine, replica};
use serde::{Deserialize, Serialize, Serializer};

/// Something of the directory, or of a service.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum OneOf<D, S> {
    /// Of the directory.
    Directory(D),
    /// Of a service.
    Service(S),
}

/// A command of any group.
pub type CommandOf<S> = OneOf<directory::Command, <S as StateMachine>::Command>;
/// A response of any group.
pub type ResponseOf<S> = OneOf<directory::Response, <S as StateMachine>::Response>;
/// A query of any group.
pub type QueryOf<S> = OneOf<directory::Query, <S as Service>::Query>;
/// An answer of any group.
pub type AnswerOf<S> = OneOf<directory::Answer, <S as Service>::Answer>;
/// A client's request to any group.
pub type RequestOf<S> = Request<CommandOf<S>, QueryOf<S>>;

/// The state of a group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum State<S> {
    /// The directory.
    Directory(Directory),
    /// A service.
    Service(S),
}

impl<S: Service> State<S> {
    pub(super) const fn service(&self) -> Option<&S> {
        if let Self::Service(it) = self { Some(it) } else { None }
    }

    /// Answers a query. `None` if it is one of another kind of group.
    pub fn answer(&self, query: &QueryOf<S>) -> Option<AnswerOf<S>> {
        match (self, query) {
            (Self::Directory(state), OneOf::Directory(query)) => {
                Some(OneOf::Directory(state.answer(query)))
            }
            (Self::Service(state), OneOf::Service(query)) => {
                Some(OneOf::Service(state.answer(query)))
            }
            _ => None,
        }
    }
}

impl<S: Service> StateMachine for State<S> {
    type Command = CommandOf<S>;
    type Response = ResponseOf<S>;

    const MEASURES_TIME: bool = S::MEASURES_TIME;
    const IGNORES_TIME: bool = S::IGNORES_TIME && Directory::IGNORES_TIME;

    fn is_detached(&self) -> bool {
        self.service().is_some_and(S::is_detached)
    }

    fn apply(&mut self, at: Position, command: &Self::Command) -> Self::Response {
        match (self, command) {
            (Self::Directory(state), OneOf::Directory(command)) => {
                OneOf::Directory(state.apply(at, command))
            }
            (Self::Service(state), OneOf::Service(command)) => {
                OneOf::Service(state.apply(at, command))
            }
            // No node submits such a command.
            _ => OneOf::Directory(directory::Response::Invalid),
        }
    }

    fn apply_for(
        &mut self,
        client: ClientId,
        at: Position,
        command: &Self::Command,
    ) -> Self::Response {
        match (self, command) {
            (Self::Service(state), OneOf::Service(command)) => {
                OneOf::Service(state.apply_for(client, at, command))
            }
            (state, command) => state.apply(at, command),
        }
    }

    fn apply_request(
        &mut self,
        request: (ClientId, u64),
        at: Position,
        command: &Self::Command,
    ) -> Self::Response {
        match (self, command) {
            (Self::Service(state), OneOf::Service(command)) => {
                OneOf::Service(state.apply_request(request, at, command))
            }
            (state, command) => state.apply(at, command),
        }
    }

    fn weight(command: &Self::Command) -> u64 {
        match command {
            OneOf::Directory(command) => Directory::weight(command),
            OneOf::Service(command) => S::weight(command),
        }
    }

    fn leader_changed(&mut self, at: Position) {
        if let Self::Service(state) = self {
            state.leader_changed(at);
        }
    }

    fn group_begins(&mut self, after: Index) {
        if let Self::Service(state) = self {
            state.group_begins(after);
        }
    }

    fn due(&self) -> Option<(Stamp, Self::Command)> {
        match self {
            Self::Directory(_) => None,
            Self::Service(state) => state.due().map(|(at, command)| (at, OneOf::Service(command))),
        }
    }

    fn resize(&mut self, room: usize) -> bool {
        if let Self::Service(state) = self { state.resize(room) } else { false }
    }

    fn shrinks_state(command: &Self::Command) -> Option<bool> {
        if let OneOf::Service(it) = command { S::shrinks_state(it) } else { None }
    }

    fn council(&self) -> Option<Members> {
        self.service()?.council()
    }

    fn has_new_owner(&self, client: ClientId) -> bool {
        self.service().is_some_and(|it| it.has_new_owner(client))
    }

    fn entries_taken_by(command: &Self::Command) -> u64 {
        if let OneOf::Service(it) = command { S::entries_taken_by(it) } else { 1 }
    }

    fn newest_version() -> u32 {
        S::newest_version()
    }

    fn group_version(&self) -> u32 {
        self.service().map_or(1, S::group_version)
    }

    fn set_group_version(&mut self, version: u32) {
        if let Self::Service(state) = self {
            state.set_group_version(version);
        }
    }

    fn has_failed(&self) -> bool {
        self.service().is_some_and(S::has_failed)
    }

    fn command_version(command: &Self::Command) -> u32 {
        if let OneOf::Service(it) = command { S::command_version(it) } else { 1 }
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        match self {
            Self::Directory(state) => state.rules_number(),
            Self::Service(state) => state.rules_number(),
        }
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        match self {
            Self::Directory(state) => state.set_rules_number(rules),
            Self::Service(state) => state.set_rules_number(rules),
        }
    }

    /// That of a service. The directory has a command of its own.
    fn raise_rules(to: RulesNumber) -> Option<Self::Command> {
        S::raise_rules(to).map(OneOf::Service)
    }

    fn rules_raised_by(command: &Self::Command) -> Option<RulesNumber> {
        match command {
            OneOf::Directory(command) => Directory::rules_raised_by(command),
            OneOf::Service(command) => S::rules_raised_by(command),
        }
    }

    fn rules_needed_by(command: &Self::Command) -> RulesNumber {
        match command {
            OneOf::Directory(command) => Directory::rules_needed_by(command),
            OneOf::Service(command) => S::rules_needed_by(command),
        }
    }

    fn snapshot<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        match self {
            Self::Directory(state) => state.snapshot(sink),
            Self::Service(state) => state.snapshot(sink),
        }
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        match self {
            Self::Directory(state) => state.restore(bytes),
            Self::Service(state) => state.restore(bytes),
        }
    }
}

impl<D: Codec, S: Codec> Codec for OneOf<D, S> {
    fn encode<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        match self {
            Self::Directory(it) => {
                0_u8.encode(sink)?;
                it.encode(sink)
            }
            Self::Service(it) => {
                1_u8.encode(sink)?;
                it.encode(sink)
            }
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match u8::decode(bytes)? {
            0 => D::decode(bytes).map(Self::Directory),
            1 => S::decode(bytes).map(Self::Service),
            _ => Err(Malformed),
        }
    }
}

/// Encodes what is inside, as the clients of one group expect it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Inner<T>(pub(super) T);

impl<T> From<T> for Inner<T> {
    fn from(it: T) -> Self {
        Self(it)
    }
}

impl<D: Serialize, S: Serialize> Serialize for Inner<OneOf<D, S>> {
    fn serialize<T: Serializer>(&self, to: T) -> Result<T::Ok, T::Error> {
        match &self.0 {
            OneOf::Directory(it) => it.serialize(to),
            OneOf::Service(it) => it.serialize(to),
        }
    }
}

/// The request of a client of one group, as that of a client of any.
pub(super) fn request_of<C, Q, D, R>(
    Request { number, ask }: Request<C, Q>,
    command: impl FnOnce(C) -> D,
    query: impl FnOnce(Q) -> R,
) -> Request<D, R> {
    let ask = match ask {
        Ask::Submit(it) => Ask::Submit(submitted(it, command)),
        Ask::Query(it) => Ask::Query(query(it)),
        Ask::Status => Ask::Status,
        Ask::Members => Ask::Members,
        Ask::Join { life, address, replaces } => Ask::Join { life, address, replaces },
        Ask::Leave { node } => Ask::Leave { node },
    };
    Request { number, ask }
}

/// The same for what is submitted.
pub(super) fn submitted<C, D>(
    request: replica::Request<C>,
    convert: impl FnOnce(C) -> D,
) -> replica::Request<D> {
    match request {
        replica::Request::Open { client } => replica::Request::Open { client },
        replica::Request::Command { client, sequence, command } => {
            replica::Request::Command { client, sequence, command: convert(command) }
        }
    }
}

/// The request of a client of a service, as it was sent. `None` if it is one for the directory.
pub(super) fn of_service<S: Service>(
    Request { number, ask }: RequestOf<S>,
) -> Option<Request<S::Command, S::Query>> {
    let ask = match ask {
        Ask::Submit(replica::Request::Open { client }) => {
            Ask::Submit(replica::Request::Open { client })
        }
        Ask::Submit(replica::Request::Command {
            client,
            sequence,
            command: OneOf::Service(command),
        }) => Ask::Submit(replica::Request::Command { client, sequence, command }),
        Ask::Query(OneOf::Service(it)) => Ask::Query(it),
        Ask::Submit(_) | Ask::Query(_) => return None,
        Ask::Status => Ask::Status,
        Ask::Members => Ask::Members,
        Ask::Join { life, address, replaces } => Ask::Join { life, address, replaces },
        Ask::Leave { node } => Ask::Leave { node },
    };
    Some(Request { number, ask })
}
