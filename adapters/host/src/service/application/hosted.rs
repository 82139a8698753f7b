//! Makes a [`Service`] of an [`Application`].
//!
//! Changes without a quorum travel in a [`Document`] with one register. After each such change a node writes there all fields of its
//! state that merge. That replaces the values which it has seen, because it has merged them. Values that nodes write at the same time
//! stay side by side, and every state merges each value that arrives in its document.

#[cfg(test)]
mod tests;

use super::messages::{Command, Response};
use super::shape::Sightings;
use super::{Application, Class, forms, mergeable_part};
use crate::service::Service;
use crate::service::canonical::canonical;
use crate::service::fingerprint;
use crate::service::round_trip::{self, LastDue, Value};
use crate::service::sealed::Sealed;
use crate::service::vitals::{Panicked, StateHash, Vitals, guarded};
use postcard::ser_flavors::Size;
use quorate::codec::{Codec, Malformed, NoRoom, Sink, digest};
use quorate::crdt::{Delta, Document};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::Index;
use quorate::limits::{LARGEST_DOCUMENT, SERVER};
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use serde::Serialize;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// A node without a quorum takes no change once the fields of its state that [merge](Application::merge) have so many bytes. It writes
/// all of them for each change.
pub const MERGEABLE_BYTES: usize = 256 << 10;
/// The most bytes of those fields after the change.
const LONGEST: usize = 2 * MERGEABLE_BYTES;

const _: () = assert!(2 * LONGEST <= SERVER.batch_bytes as usize, "a command can merge a value");
const _: () = assert!(SERVER.members * LONGEST < LARGEST_DOCUMENT, "a document is never full");

/// The rules of the document, whatever those of the group are. No program with earlier ones has run an application.
const OF_DOCUMENT: RulesNumber = RulesNumber::new(3).expect("this program knows them");

/// The rules from which members know a due command in whatever order its hash collections are.
const SORTED_FROM: u8 = 8;

/// Precedes the version in a snapshot, from version 2 on. It stands in the place of the rules number, and is none.
const VERSIONED: u8 = 0;

/// An [`Application`] as a node runs it. [`Builder::application`](crate::server::Builder::application) makes one.
///
/// ```
/// # use quorate_host::{config::ServerConfig, server::Builder, service::application::{Application, Hosted}};
/// fn builder<A: Application>(config: ServerConfig) -> Builder<Hosted<A>> {
///     Builder::application(config)
/// }
/// ```
#[derive(Clone)]
pub struct Hosted<A> {
    state: A,
    /// Whether the group has both Raft and PBFT.
    is_hybrid: bool,
    rules: RulesNumber,
    vitals: Vitals,
    document: Document<(), Vec<u8>>,
    /// The digest of the document when its values were last merged, and the digest of each.
    merged: (u64, Vec<u64>),
    /// Whether serde has failed at the last snapshot, which may be that of a clone. It only chooses the words of a refusal.
    is_unreadable: Arc<AtomicBool>,
    /// Those words. The state is encoded only once for them.
    why_unreadable: Arc<OnceLock<String>>,
    /// `None` with PBFT alone, where a command that is due does not travel.
    last_due: Option<Arc<LastDue>>,
    /// All states of a node share them.
    sightings: Arc<Sightings>,
}

impl<A> fmt::Debug for Hosted<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hosted").finish_non_exhaustive()
    }
}

fn size_of(value: &impl Serialize) -> usize {
    postcard::serialize_with_flavor(value, Size::default()).unwrap_or(usize::MAX)
}

/// Applies a command by the rules of this version, or of the first one that has it: a lying leader can put it just before the raise.
#[inline]
fn apply_in<A: Application>(
    state: &mut A,
    version: u32,
    at: Position,
    command: &A::Command,
) -> A::Response {
    let version = version.max(A::version_needed_by(command));
    if version < A::version() {
        state.apply_former(version, at, command)
    } else {
        state.apply(at, command)
    }
}

/// Before the raise, the programs of the members have different states.
#[inline(never)]
fn hash_of<A: Application>(state: &A, version: u32, budget: usize) -> Option<StateHash> {
    (version >= A::version() && !A::IS_DETACHED).then(|| match state.digest() {
        Some(value) => StateHash { budget: None, value },
        None => StateHash { budget: Some(budget), value: fingerprint::of(state, budget) },
    })
}

impl<A: Application> Hosted<A> {
    /// The state with which a group begins.
    pub(crate) fn new(is_hybrid: bool) -> Self {
        let mut document = Document::with_rules(OF_DOCUMENT);
        document.set_limit(LARGEST_DOCUMENT);
        let (rules, merged) = (RulesNumber::FIRST, (document.digest(), Vec::new()));
        Self {
            state: A::default(),
            is_hybrid,
            rules,
            vitals: Vitals::NEW,
            document,
            merged,
            is_unreadable: Arc::default(),
            why_unreadable: Arc::default(),
            last_due: Some(Arc::default()),
            sightings: Arc::default(),
        }
    }

    /// Makes such states for a node that takes examples from their values.
    pub(crate) fn maker(
        sightings: &Arc<Sightings>,
    ) -> impl Fn(bool) -> Self + Clone + Send + Sync + use<A> {
        let sightings = Arc::clone(sightings);
        move |is_hybrid| Self { sightings: Arc::clone(&sightings), ..Self::new(is_hybrid) }
    }

    /// This state in a group with PBFT alone.
    pub(crate) fn in_council(self) -> Self {
        Self { last_due: None, ..self }
    }

    /// The state of the application.
    pub const fn state(&self) -> &A {
        &self.state
    }

    /// The [version](Application::version) that the group has.
    pub const fn version(&self) -> u32 {
        self.vitals.version
    }

    #[cold]
    fn why_unreadable(&self) -> &str {
        self.why_unreadable.get_or_init(|| {
            let why = forms::encode(&self.state, self.vitals.version).err();
            why.unwrap_or_else(|| {
                "serde cannot decode the state; correct the type that the log of the node names"
                    .to_owned()
            })
        })
    }

    /// Records that the state contains all values of the document.
    fn note_merged(&mut self) {
        let values = self.document.all(&()).map(|it| digest(it));
        self.merged = (self.document.digest(), values.collect());
    }

    /// Merges the values of the document that the state lacks, up to this version.
    fn merge_values(&mut self, newest: u32) {
        for value in self.document.all(&()).filter(|it| !self.merged.1.contains(&digest(it))) {
            // Only a forged value is no state, and every replica ignores it.
            let (version, bytes) = forms::split(value);
            if let Some((other, _)) = forms::read(bytes, version).filter(|_| version <= newest) {
                self.state.merge(&other);
            }
        }
        self.note_merged();
    }

    /// Applies a command without a quorum. A refusal changes nothing.
    fn apply_alone(&mut self, at: Position, command: &A::Command) -> Response<A> {
        if size_of(&mergeable_part(&self.state)) >= MERGEABLE_BYTES {
            return Response::TooLarge;
        }
        let mut state = self.state.clone();
        let Ok(response) = guarded(|| apply_in(&mut state, self.vitals.version, at, command))
        else {
            return Response::Panicked;
        };
        // The value replaces those of nodes that may have seen a raise, so it needs all their fields.
        let seen =
            self.document.all(&()).map(|it| forms::split(it).0).filter(|it| *it <= A::version());
        let Some(part) =
            forms::value(&mergeable_part(&state), seen.fold(self.vitals.version, u32::max))
        else {
            return Response::Unreadable;
        };
        let change = Some(part).filter(|it| it.len() <= LONGEST);
        let change = change.and_then(|it| self.document.write_at(at, &(), it).ok());
        if change.is_none_or(|it| self.document.join(&it).is_err()) {
            return Response::TooLarge;
        }
        self.state = state;
        self.sightings.note(&self.state);
        self.note_merged();
        Response::Own(response)
    }

    /// Applies a command without a quorum, unless its client may have meant another one.
    #[inline(never)]
    fn apply_aside(&mut self, at: Position, command: &Command<A>, own: &A::Command) -> Response<A> {
        if let Err(why) = command.check_arrived() {
            round_trip::report("a command is refused", &why);
            return Response::Unreadable;
        }
        self.apply_alone(at, own)
    }

    /// Whether a lying leader may have forged a critical command: PBFT has not ordered it, and the state has not asked for it.
    #[inline]
    fn may_be_forged(&self, at: Position, command: &A::Command) -> bool {
        self.is_hybrid
            && !at.is_certified()
            && A::class(command) == Class::Critical
            && !self.is_due(at, command)
    }

    #[inline(never)]
    fn is_due(&self, at: Position, command: &A::Command) -> bool {
        let Some((from, Command::Own(due))) = self.due() else { return false };
        let bytes = |it: &A::Command| {
            if self.rules.number() >= SORTED_FROM {
                postcard::to_stdvec(&canonical(it))
            } else {
                postcard::to_stdvec(it)
            }
        };
        at.stamp >= from && bytes(&due) == bytes(command)
    }

    /// Each entry takes this way. What is rare has functions of its own, so that the compiler inlines this one.
    #[inline]
    fn apply_unguarded(&mut self, at: Position, command: &Command<A>) -> Response<A> {
        let Some(own) = command.own() else {
            self.apply_of_library(at, command);
            return Response::Done;
        };
        if at.is_aside() {
            return self.apply_aside(at, command, own);
        }
        if self.may_be_forged(at, own) {
            return Response::NotCertified;
        }
        self.reach(at);
        let response = apply_in(&mut self.state, self.vitals.version, at, own);
        self.vitals.trail.add(&response);
        self.sightings.note_applied(own, &response);
        Response::Own(response)
    }

    /// Applies a command that is none of the application.
    #[inline(never)]
    fn apply_of_library(&mut self, at: Position, command: &Command<A>) {
        let version = self.vitals.version;
        match command {
            Command::Own(_) | Command::Received(..) => {}
            Command::Merge(part) => {
                self.reach(at);
                // The leader asks again for a part that the document does not take.
                let _ = self.document.join(part);
                // A liar can make a part that leaves the digest of the document as it is.
                self.merge_values(version);
            }
            Command::RaiseRules(to) => self.rules = self.rules.max(*to),
            Command::RaiseVersion(rules, to) => {
                self.reach(at);
                (self.rules, self.vitals.version) = (self.rules.max(*rules), version.max(*to));
                if *to > version
                    && let Some(stored) = forms::as_stored(&self.state, version, self.rules)
                {
                    self.state = stored;
                }
            }
        }
    }

    /// The state is about to change.
    #[inline]
    fn reach(&mut self, at: Position) {
        self.vitals
            .trail
            .reach(at.entry.index, |budget| hash_of(&self.state, self.vitals.version, budget));
    }
}

/// The state with which a group of one protocol begins.
impl<A: Application> Default for Hosted<A> {
    fn default() -> Self {
        Self::new(false)
    }
}

impl<A: Application> StateMachine for Hosted<A> {
    type Command = Command<A>;
    type Response = Response<A>;

    const IS_DETACHED: bool = A::IS_DETACHED;

    fn apply(&mut self, at: Position, command: &Command<A>) -> Response<A> {
        if self.has_failed() {
            return Response::Panicked;
        }
        let apply = || {
            let response = self.apply_unguarded(at, command);
            if !at.is_aside() {
                // Only here can a panic in it stop the replica.
                self.state.due();
            }
            response
        };
        guarded(apply).unwrap_or_else(|message| {
            self.vitals.panic = Some(Panicked(at.entry.index, message)).filter(|_| !at.is_aside());
            Response::Panicked
        })
    }

    fn has_failed(&self) -> bool {
        self.vitals.panic.is_some()
    }

    fn due(&self) -> Option<(Stamp, Command<A>)> {
        let (from, command) =
            (!self.has_failed()).then(|| guarded(|| self.state.due()).ok()?)??;
        (A::version_needed_by(&command) <= self.vitals.version
            && self.last_due.as_ref().is_none_or(|it| it.may_be_proposed(&command)))
        .then_some((from, Command::Own(command)))
    }

    fn shrinks_state(command: &Command<A>) -> Option<bool> {
        A::shrinks(command.own()?)
    }

    fn group_version(&self) -> u32 {
        self.vitals.version
    }

    fn command_version(command: &Command<A>) -> u32 {
        match command {
            Command::RaiseVersion(_, to) => *to,
            _ => command.own().map_or(1, A::version_needed_by),
        }
    }

    fn weight(command: &Command<A>) -> u64 {
        size_of(command).saturating_sub(Self::WRAPPING) as u64
    }

    fn group_begins(&mut self, _: Index) {
        self.document.group_begins();
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        (!A::IS_DETACHED).then_some(self.rules)
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.rules = rules;
    }

    fn raise_rules(to: RulesNumber) -> Option<Command<A>> {
        Some(Command::RaiseRules(to))
    }

    fn rules_raised_by(command: &Command<A>) -> Option<RulesNumber> {
        match command {
            Command::RaiseRules(to) | Command::RaiseVersion(to, _) => Some(*to),
            _ => None,
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        if self.has_failed() {
            return Err(NoRoom);
        }
        self.document.encode(sink)?;
        if self.vitals.version > 1 {
            (VERSIONED, self.vitals.version).encode(sink)?;
        }
        self.rules.encode(sink)?;
        self.sightings.note(&self.state);
        // The log is dropped for a snapshot, so one that cannot be restored would lose the state.
        let bytes = forms::write(&self.state, self.vitals.version);
        self.is_unreadable.store(bytes.is_none(), Ordering::Relaxed);
        sink.put(&bytes.ok_or(NoRoom)?)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let document = Codec::decode(&mut bytes)?;
        let version =
            if bytes.first() == Some(&VERSIONED) { <(u8, u32)>::decode(&mut bytes)?.1 } else { 1 };
        let rules = Codec::decode(&mut bytes)?;
        let Some((state, true)) = forms::read(bytes, version) else { return Err(Malformed) };
        (self.document, self.rules, self.state) = (document, rules, state);
        self.vitals = Vitals::loaded(version);
        self.sightings.note(&self.state);
        self.note_merged();
        Ok(())
    }
}

impl<A: Application> Mergeable for Hosted<A> {
    type Place = ();
    type Data = Vec<u8>;

    fn document(&self) -> &Document<(), Vec<u8>> {
        &self.document
    }

    fn document_mut(&mut self) -> &mut Document<(), Vec<u8>> {
        &mut self.document
    }

    fn document_changed(&mut self) {
        if self.merged.0 != self.document.digest() && !self.has_failed() {
            // Only the copy of a node without a quorum fails.
            self.vitals.panic =
                guarded(|| self.merge_values(u32::MAX)).err().map(|it| Panicked(Index::ZERO, it));
        }
    }

    fn may_diverge(command: &Command<A>) -> bool {
        command.own().is_some_and(|it| A::class(it) == Class::Mergeable)
    }

    fn merge(part: Delta<(), Vec<u8>>) -> Command<A> {
        Command::Merge(part)
    }
}

impl<A: Application> Service for Hosted<A> {
    type Query = A::Query;
    type Answer = A::Answer;

    const KIND: &'static str = A::KIND;
    const WRAPPING: usize = 1;
    const IS_APPLICATION: Sealed<bool> = Sealed(true);

    fn program_version(_: Sealed) -> u32 {
        A::version().max(1)
    }

    fn raise_version(rules: RulesNumber, to: u32, _: Sealed) -> Option<Command<A>> {
        Some(Command::RaiseVersion(rules, to))
    }

    fn vitals(&self, _: Sealed) -> Option<&Vitals> {
        (!A::IS_DETACHED).then_some(&self.vitals)
    }

    fn state_hash(&self, budget: usize, _: Sealed) -> Option<StateHash> {
        guarded(|| hash_of(&self.state, self.vitals.version, budget)).ok()?
    }

    fn answer(&self, query: &A::Query) -> A::Answer {
        self.state.answer(query)
    }

    fn frozen(&self) -> Option<Self> {
        Some(self.clone())
    }

    fn interface(_: Sealed) -> Option<std::rc::Rc<[u8]>> {
        Some(super::shape::Interface::of::<A>())
    }

    fn is_unreadable(&self, _: Sealed) -> bool {
        self.is_unreadable.load(Ordering::Relaxed)
    }

    #[inline]
    fn check_encoding(value: Value<'_, Self>, sealed: Sealed) -> Result<(), String> {
        match value {
            Value::Command(it) => it.own().map_or(Ok(()), |it| round_trip::encode(it).map(drop)),
            Value::Arrived(it) => it.check_arrived(),
            Value::Query(it) => round_trip::encode(it).map(drop),
            Value::Answer(it) => round_trip::encode(it).map(drop),
            Value::State(it) if it.is_unreadable(sealed) => Err(it.why_unreadable().to_owned()),
            Value::State(_) => Ok(()),
        }
    }

    fn duplicate(&self) -> Option<Self> {
        Some(Self::new(self.is_hybrid))
    }
}
