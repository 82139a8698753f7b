//! The clients, commands and state machines of these tests.

use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::id::ClientId;
use quorate::lease::custody::{self, Custody};
use quorate::lease::{self, Name, Token};
use quorate::limits::SERVER;
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate::{Position, StateMachine};

pub(super) const ANN: ClientId = ClientId::new(1);
pub(super) const BOB: ClientId = ClientId::new(2);

pub(super) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(super) fn custody() -> Custody {
    let config = custody::Config::new(lease::Config::default());
    let config = config.with_holder(ANN, name("ann")).unwrap().with_holder(BOB, name("bob"));
    Custody::with_rules(config.unwrap(), SERVER, RulesNumber::NEWEST)
}

pub(super) fn acquire(scope: &str, holder: &str, secs: u64) -> custody::Command {
    let (scope, holder, duration) = (name(scope), name(holder), Span::secs(secs));
    custody::Command::Lease(lease::Command::Acquire { scope, holder, duration })
}

pub(super) fn token_of(response: Option<custody::Response>) -> Option<Token> {
    match response? {
        custody::Response::Lease(lease::Response::Granted { token, .. }) => Some(token),
        _ => None,
    }
}

pub(super) fn is_granted(response: Option<custody::Response>) -> bool {
    token_of(response).is_some()
}

/// A state of as many bytes as the last command said.
#[derive(Default, PartialEq)]
pub(super) struct Size(pub(super) u64);

impl StateMachine for Size {
    type Command = u64;
    type Response = u64;
    fn apply(&mut self, _: Position, size: &u64) -> u64 {
        self.0 = *size;
        self.0
    }
    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)?;
        sink.put(&vec![0; self.0 as usize])
    }
    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        self.0 = u64::decode(&mut bytes)?;
        Ok(())
    }
}
