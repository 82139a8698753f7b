//! The state machine of the runs: [`Data`], which tells the oracle of each command that it applies.
//!
//! A member gives its state the newest rules, and rejects a command that raises them. This state ignores the first and hides the second,
//! so its data can begin with rules 1.

use super::oracle::Request;
use super::settings::Settings;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::crdt::{Delta, Document, Dot, VersionVector};
use quorate::data::{Command, Data, Place, Response, Text};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Term};
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use std::cell::RefCell;
use std::rc::Rc;

/// A command with the request that it belongs to. The merges of members have none.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Numbered {
    pub(super) request: Option<Request>,
    pub(super) command: Command,
}

quorate::impl_codec!(struct Numbered { request, command });

pub(super) fn bytes_of(value: &impl Codec) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.encode(&mut bytes).expect("a vector takes any number of bytes");
    bytes
}

/// A command that was applied.
#[derive(Clone, Debug)]
pub(super) struct Made {
    pub(super) at: Position,
    pub(super) command: Command,
    pub(super) response: Response,
    /// The changes that the state contained before.
    pub(super) saw: VersionVector,
    /// The change that it has made, if any.
    pub(super) dot: Option<Dot>,
    /// Whether the state had older rules than the newest.
    pub(super) is_old: bool,
}

impl Made {
    /// Applies a command as the member without a quorum does whose actor has this number.
    pub(super) fn alone(state: &mut Data, actor: u64, millis: u64, command: &Command) -> Self {
        // At a position of the last term, the index names the actor.
        let entry = EntryId::new(Term::new(u64::MAX), Index::new(actor));
        Self::by(state, Position { entry, stamp: Stamp::at_millis(millis) }, command)
    }

    fn by(state: &mut Data, at: Position, command: &Command) -> Self {
        let (saw, dot) = (state.document().seen().clone(), state.document().dot_at(at));
        let is_old = state.rules_number() < Some(RulesNumber::NEWEST);
        let response = state.apply(at, command);
        let dot = Some(dot).filter(|it| !saw.has(*it) && state.document().seen().has(*it));
        Self { at, command: command.clone(), response, saw, dot, is_old }
    }
}

/// A command that a member has applied.
#[derive(Debug)]
pub(super) struct Applied {
    pub(super) request: Option<Request>,
    /// The length of its encoding.
    pub(super) bytes: usize,
    pub(super) made: Made,
}

/// What the states of all members have applied, until the oracle takes it. Each entry of the log comes once.
#[derive(Default, Debug)]
pub(super) struct Journal {
    last: Index,
    pub(super) applied: Vec<Applied>,
    /// The changes that the log contains after the last of these entries.
    pub(super) committed: Option<VersionVector>,
}

#[derive(Clone, Debug)]
pub(super) struct Traced {
    pub(super) data: Data,
    settings: Settings,
    journal: Rc<RefCell<Journal>>,
}

impl Traced {
    /// The state with which the log begins.
    pub(super) fn new(data: Data, settings: Settings) -> Self {
        Self { data, settings, journal: Rc::default() }
    }

    /// Takes what this state and all its clones have applied.
    pub(super) fn take_journal(&self) -> Journal {
        self.journal.replace_with(|it| Journal { last: it.last, ..Journal::default() })
    }
}

impl StateMachine for Traced {
    type Command = Numbered;
    type Response = Response;

    fn apply(&mut self, at: Position, numbered: &Numbered) -> Response {
        let mut journal = self.journal.borrow_mut();
        if !at.is_aside() && at.entry.index <= journal.last {
            return self.data.apply(at, &numbered.command);
        }
        let made = Made::by(&mut self.data, at, &numbered.command);
        let response = made.response;
        journal.applied.push(Applied {
            request: numbered.request,
            bytes: bytes_of(numbered).len(),
            made,
        });
        if !at.is_aside() {
            journal.last = at.entry.index;
            journal.committed = Some(self.data.document().seen().clone());
        }
        response
    }

    fn weight(numbered: &Numbered) -> u64 {
        bytes_of(numbered).len() as u64
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.data.snapshot(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.data.restore(bytes)?;
        self.settings.set_history(self.data.document_mut());
        Ok(())
    }
}

impl Mergeable for Traced {
    type Place = Place;
    type Data = Text;

    fn document(&self) -> &Document<Place, Text> {
        self.data.document()
    }

    fn document_mut(&mut self) -> &mut Document<Place, Text> {
        self.data.document_mut()
    }

    fn may_diverge(numbered: &Numbered) -> bool {
        Data::may_diverge(&numbered.command)
    }

    fn merge(part: Delta<Place, Text>) -> Numbered {
        Numbered { request: None, command: Data::merge(part) }
    }
}
