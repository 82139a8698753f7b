//! The charter as the state machine of a council, and what its clients are answered.

use crate::service::Service;
use crate::service::round_trip::Value;
use crate::service::sealed::{SEALED, Sealed};
use crate::signing::LogHash;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::council::Work;
use quorate::group::{Answer, Charter, Decree, Listing};
use quorate::id::{ClientId, Digest, Members};
use quorate::limits::Limits;
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::hash::{Hash, Hasher};

/// The kind of [`Rules`].
pub(crate) const CHARTER: &str = "charter";

/// The answer to a critical command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Decided<R> {
    /// The command has taken effect, with this response.
    Done(R),
    /// What the council said. [`Answer::Accepted`] never reaches a client: its answer follows when the command has
    /// taken effect.
    Said(Answer),
}

impl<R: Codec> Codec for Decided<R> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Self::Done(response) => {
                0_u8.encode(sink)?;
                response.encode(sink)
            }
            Self::Said(answer) => {
                1_u8.encode(sink)?;
                answer.encode(sink)
            }
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match u8::decode(bytes)? {
            0 => R::decode(bytes).map(Self::Done),
            1 => Answer::decode(bytes).map(Self::Said),
            _ => Err(Malformed),
        }
    }
}

/// Whether a request has critical commands.
pub(crate) fn is_critical<C>(work: &Work<Decree<C>>) -> bool {
    matches!(work, Work::Command(it) if !it.critical_commands().is_empty())
}

/// What the council knows of the group, for operators.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Epoch {
    /// The epoch's number.
    pub number: u32,
    /// Its first log entry after those of the epoch before.
    pub first: u64,
    /// How many critical commands stand at its beginning.
    pub commands: usize,
    /// How many critical commands wait for the next epoch.
    pub waiting: usize,
    /// The members that wish the epoch to end.
    pub wishes: Vec<u8>,
    /// The members that have left the epoch.
    pub left: Vec<u8>,
}

/// The charter of a group whose replicas run `S`.
pub struct Rules<S: StateMachine>(Charter<S::Command, LogHash>);

impl<S: Service<Command: Codec>> Rules<S> {
    /// The charter of a new group: see [`Charter::with_rules`]. It has rules 1.
    #[must_use]
    pub fn new(members: Members, limits: &Limits) -> Self {
        Self(Charter::with_rules(members, limits, RulesNumber::FIRST))
    }

    /// The same with another first number.
    pub(crate) fn beginning_with(members: Members, limits: &Limits, rules: RulesNumber) -> Self {
        Self(Charter::with_rules(members, limits, rules))
    }

    /// As [`Charter::beginning_at`].
    pub(crate) fn beginning_at(self, snapshot: &[u8]) -> Result<Self, Malformed> {
        self.0.beginning_at(snapshot).map(Self)
    }

    /// The charter.
    #[must_use]
    pub const fn charter(&self) -> &Charter<S::Command, LogHash> {
        &self.0
    }
}

impl<S: Service<Command: Codec>> Clone for Rules<S> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<S: Service<Command: Codec>> PartialEq for Rules<S> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<S: Service<Command: Codec>> Eq for Rules<S> {}

impl<S: Service<Command: Codec>> Hash for Rules<S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl<S: Service<Command: Codec>> fmt::Debug for Rules<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<S: Service<Command: Codec>> StateMachine for Rules<S> {
    type Command = Decree<S::Command>;
    type Response = Decided<S::Response>;

    const IGNORES_TIME: bool = Charter::<S::Command, LogHash>::IGNORES_TIME;

    fn apply(&mut self, at: Position, decree: &Self::Command) -> Self::Response {
        Decided::Said(self.0.apply(at, decree))
    }

    fn apply_for(
        &mut self,
        client: ClientId,
        at: Position,
        decree: &Self::Command,
    ) -> Self::Response {
        Decided::Said(self.0.apply_for(client, at, decree))
    }

    fn apply_request(
        &mut self,
        request: (ClientId, u64),
        at: Position,
        decree: &Self::Command,
    ) -> Self::Response {
        Decided::Said(self.0.apply_request(request, at, decree))
    }

    fn entries_taken_by(decree: &Self::Command) -> u64 {
        Charter::<_, LogHash>::entries_taken_by(decree)
    }

    fn council(&self) -> Option<Members> {
        self.0.council()
    }

    fn has_new_owner(&self, client: ClientId) -> bool {
        self.0.has_new_owner(client)
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        self.0.rules_number()
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.0.set_rules_number(rules);
    }

    /// Raises the numbers of the charter and of the replicas.
    fn raise_rules(to: RulesNumber) -> Option<Self::Command> {
        Some(Decree::RaiseRules { to, command: S::raise_rules(to) })
    }

    fn rules_raised_by(decree: &Self::Command) -> Option<RulesNumber> {
        match decree {
            Decree::Critical(command) | Decree::List(Listing { command: Some(command), .. }) => {
                S::rules_raised_by(command)
            }
            Decree::Batch(commands) | Decree::Named { commands, .. } => {
                commands.iter().find_map(S::rules_raised_by)
            }
            _ => Charter::<_, LogHash>::rules_raised_by(decree),
        }
    }

    fn rules_needed_by(decree: &Self::Command) -> RulesNumber {
        let of_commands = decree.critical_commands().iter().map(S::rules_needed_by);
        of_commands.fold(Charter::<_, LogHash>::rules_needed_by(decree), RulesNumber::max)
    }

    fn group_version(&self) -> u32 {
        self.0.group_version()
    }

    fn command_version(decree: &Self::Command) -> u32 {
        decree.critical_commands().iter().map(S::command_version).fold(1, u32::max)
    }

    fn snapshot<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        self.0.snapshot(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0.restore(bytes)
    }
}

impl<S: Service<Command: Codec>> Service for Rules<S> {
    type Query = ();
    type Answer = Epoch;

    const KIND: &'static str = CHARTER;

    fn program_version(_: Sealed) -> u32 {
        S::program_version(SEALED)
    }

    fn raise_version(to: RulesNumber, version: u32, _: Sealed) -> Option<Self::Command> {
        Some(Decree::RaiseVersion {
            to,
            version,
            command: S::raise_version(to, version, SEALED).or_else(|| S::raise_rules(to)),
        })
    }

    fn interface(_: Sealed) -> Option<std::rc::Rc<[u8]>> {
        S::interface(SEALED)
    }

    fn check_encoding(value: Value<'_, Self>, _: Sealed) -> Result<(), String> {
        let Value::Command(decree) = value else { return Ok(()) };
        decree.critical_commands().iter().try_for_each(|it| Value::<S>::Command(it).check())
    }

    fn as_ordered(decree: Self::Command, name: Digest, _: Sealed) -> Option<Self::Command> {
        decree.named(u64::from_le_bytes(*name.bytes().first_chunk()?))
    }

    fn answer(&self, (): &()) -> Epoch {
        let slots = |members: Members| members.iter().map(|it| it.number()).collect();
        let opening = self.0.opening();
        Epoch {
            number: opening.epoch,
            first: opening.base.entry.index.next().number(),
            commands: opening.commands.len(),
            waiting: self.0.queue().len(),
            wishes: slots(self.0.wishes()),
            left: slots(self.0.reported()),
        }
    }
}

impl<S: Service<Command: Codec>> quorate::__private::wiring::Governing<S::Command, LogHash>
    for Rules<S>
{
    fn charter(&self) -> &Charter<S::Command, LogHash> {
        &self.0
    }
}
