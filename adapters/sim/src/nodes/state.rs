//! The state of all simulated nodes: leases and registers, notes that only signed clients can add, leases that migrate, and data that merge.

use super::tenants::holder;
use crate::swarm::hash::fold;
use crate::swarm::workload::{self, Vault};
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Term};
use quorate::lease::{self, Custody, custody};
use quorate::limits::SERVER;
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate::{Position, StateMachine};
use quorate_host::service::Service;
use quorate_host::service::data::Beside;
use quorate_host::wire::protocol;
use serde::{Deserialize, Serialize};

pub(super) type State = Beside<Books>;
pub(super) type AnyCommand = <State as StateMachine>::Command;
pub(super) type AnyResponse = <State as StateMachine>::Response;
pub(super) type Request = protocol::Request<AnyCommand, <State as Service>::Query>;
pub(super) type Reply = protocol::Reply<AnyResponse, <State as Service>::Answer>;

pub(super) fn empty() -> State {
    let table = lease::Config { most: Span::secs(86_400), ..lease::Config::default() };
    let with =
        |it: custody::Config, nth| it.with_holder(ClientId::new(nth as u64 + 1), holder(nth));
    let config = (0..2).try_fold(custody::Config::new(table), with).expect("two clients fit");
    let custody = Custody::with_rules(config, SERVER, RulesNumber::FIRST);
    Beside::new(Books { vault: Vault::new(SERVER), notes: Notes::default(), custody })
}

#[derive(Clone, Debug)]
pub(super) struct Books {
    vault: Vault,
    notes: Notes,
    /// The leases of the [tenants](super::tenants).
    custody: Custody,
}

/// What the notes so far add up to.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(super) struct Notes {
    pub(super) count: u64,
    /// A hash of all notes, in their order.
    pub(super) chain: u64,
}

impl Notes {
    pub(super) fn and(self, note: u64) -> Self {
        Self { count: self.count + 1, chain: fold(self.chain, &note) }
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(super) enum Command {
    Vault(workload::Command),
    /// It counts only if PBFT has ordered it, so a lying leader cannot forge one.
    Note(u64),
    Custody(custody::Command),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(super) enum Response {
    Vault(workload::Response),
    Noted(Notes),
    Custody(custody::Response),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Query {
    Vault(workload::Query),
    Notes,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Found {
    Vault(workload::Found),
    Notes(Notes),
}

impl StateMachine for Books {
    type Command = Command;
    type Response = Response;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Command) -> Response {
        match command {
            Command::Vault(command) => Response::Vault(self.vault.apply(at, command)),
            Command::Note(note) => {
                if at.entry.term == Term::of_epoch(at.entry.term.epoch()) {
                    self.notes = self.notes.and(*note);
                }
                Response::Noted(self.notes)
            }
            Command::Custody(command) => Response::Custody(self.custody.apply(at, command)),
        }
    }

    fn apply_for(&mut self, client: ClientId, at: Position, command: &Command) -> Response {
        match command {
            Command::Custody(it) => Response::Custody(self.custody.apply_for(client, at, it)),
            _ => self.apply(at, command),
        }
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        self.custody.rules_number()
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.custody.set_rules_number(rules);
    }

    fn leader_changed(&mut self, at: Position) {
        self.vault.leader_changed(at);
        self.custody.leader_changed(at);
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        let vault = self.vault.due().map(|(stamp, it)| (stamp, Command::Vault(it)));
        let custody = self.custody.due().map(|(stamp, it)| (stamp, Command::Custody(it)));
        vault.into_iter().chain(custody).min_by_key(|it| it.0)
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        let mut custody = Vec::new();
        self.custody.snapshot(&mut custody)?;
        (self.notes.count, self.notes.chain, custody.len() as u32).encode(sink)?;
        sink.put(&custody)?;
        self.vault.snapshot(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let (count, chain, length): (_, _, u32) = Codec::decode(&mut bytes)?;
        let (first, rest) = bytes.split_at_checked(length as usize).ok_or(Malformed)?;
        let mut custody = self.custody.clone();
        custody.restore(first)?;
        self.vault.restore(rest)?;
        (self.notes, self.custody) = (Notes { count, chain }, custody);
        Ok(())
    }
}

impl Service for Books {
    type Query = Query;
    type Answer = Found;

    fn answer(&self, query: &Query) -> Found {
        match query {
            Query::Vault(query) => Found::Vault(self.vault.find(query)),
            Query::Notes => Found::Notes(self.notes),
        }
    }
}

/// Gives enums the encoding that they have in frames.
macro_rules! codec_by_serde {
    ($($name:ty),*) => {$(
        impl Codec for $name {
            fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
                sink.put(&postcard::to_stdvec(self).map_err(|_| NoRoom)?)
            }

            fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
                let (value, rest) = postcard::take_from_bytes(bytes).map_err(|_| Malformed)?;
                *bytes = rest;
                Ok(value)
            }
        }
    )*};
}

codec_by_serde!(Command, Response);
