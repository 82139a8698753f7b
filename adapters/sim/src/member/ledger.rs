//! The state of the simulated members: a list of numbers, one lease, and a document for changes that need no quorum. It fits a board.

use quorate::codec::{Codec, Malformed, NoRoom, Sink, digest, take};
use quorate::crdt::{Delta, Document};
use quorate::data::Text;
use quorate::hlc::Stamp;
use quorate::id::ClientId;
use quorate::lease::{self, Custody, Name, custody};
use quorate::limits::{Limits, MOST};
use quorate::time::Span;
use quorate::{Position, StateMachine, group::Mergeable, rules::RulesNumber};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The places of the document from this one on hold texts, and the lower ones counters.
const TEXTS: u64 = 1 << 63;

thread_local! {
    /// The release of the member or client that takes a step.
    static RELEASE: Cell<u32> = const { Cell::new(u32::MAX) };
}

pub(super) fn select_release(release: u32) {
    RELEASE.set(release);
}

/// So many bytes without a meaning.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Padding(pub(super) u32);

impl Padding {
    pub(super) const UNENCODABLE: Self = Self(u32::MAX);
    /// The release that has room even for that padding.
    pub(super) const ROOMY_RELEASE: u32 = 3;

    fn length(self) -> usize {
        if self == Self::UNENCODABLE { 0 } else { self.0 as usize }
    }
}

impl Codec for Padding {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        if *self == Self::UNENCODABLE && RELEASE.get() != Self::ROOMY_RELEASE {
            return Err(NoRoom);
        }
        self.0.encode(sink)?;
        sink.put(&vec![0; self.length()])
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let padding = Self(u32::decode(bytes)?);
        take(bytes, padding.length()).map(|_| padding)
    }
}

/// The number of a command that the first release cannot decode.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Novel(pub(super) u64);

impl Codec for Novel {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        if RELEASE.get() == 1 { Err(Malformed) } else { u64::decode(bytes).map(Self) }
    }
}

/// Each command of a run that has a number has one of its own.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a merge is inline")]
pub(super) enum Command {
    /// Appends the number to the list. The response is its place there.
    List(u64, Padding),
    /// The same. It is new in the second release.
    ListNovel(Novel),
    /// The same. It leaves a state of the first release unusable.
    ListRisky(u64),
    /// Adds 1 to the counter of this number. The response is 1 if the document has taken that.
    Count(u64),
    Write(u64, Text),
    Merge(Delta<u64, Text>),
    /// The response is 1 if the lease is granted.
    Acquire {
        holder: u8,
        millis: u32,
    },
    Expire,
    /// Gives the snapshot so many bytes beside the rest.
    Resize(u32),
    /// Changes nothing, and has a response of so many bytes.
    Recite(u32),
    /// Removes those bytes and all texts.
    Shrink,
    /// Claims to shrink the state, and changes nothing.
    Nibble,
    /// Changes nothing. As a query, its answer names the list.
    Show,
}

impl Command {
    /// The number that it appends to the list.
    pub(super) const fn listed_number(&self) -> Option<u64> {
        match *self {
            Self::List(it, _) | Self::ListNovel(Novel(it)) | Self::ListRisky(it) => Some(it),
            _ => None,
        }
    }
}

quorate::impl_codec!(enum Command {
    0 => List(number, padding), 1 => Count(number), 2 => Merge(part), 3 => Write(number, text),
    4 => Acquire { holder, millis }, 5 => Expire, 6 => Resize(bytes), 7 => Recite(bytes), 8 => Shrink,
    9 => ListNovel(number), 10 => ListRisky(number), 11 => Nibble, 12 => Show,
});

/// A liar knows no type, and answers with the eight bytes of a zero. So those are a response.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Response {
    Number(u64),
    Long(Padding),
    List(Head),
}

/// Begins the encoding of [`Response::List`].
const LIST: u64 = u64::MAX - 1;

impl Codec for Response {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match *self {
            Self::Number(it) => it.encode(sink),
            Self::Long(it) => (u64::MAX, it).encode(sink),
            Self::List(it) => (LIST, it).encode(sink),
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match u64::decode(bytes)? {
            u64::MAX => Padding::decode(bytes).map(Self::Long),
            LIST => Head::decode(bytes).map(Self::List),
            number => Ok(Self::Number(number)),
        }
    }
}

/// Names a list.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Head {
    digest: u64,
    pub(super) length: u64,
}

quorate::impl_codec!(struct Head { digest, length });

/// The last command of a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Listed {
    pub(super) number: u64,
    /// Whether PBFT has ordered it.
    pub(super) is_critical: bool,
    pub(super) head: Head,
    pub(super) before: Head,
}

#[derive(Clone, Debug)]
pub(super) struct Ledger {
    pub(super) head: Head,
    pub(super) padding: Padding,
    pub(super) document: Document<u64, Text>,
    leases: Custody,
    has_failed: bool,
    /// The most bytes that a command may ask for. A liar changes commands at random.
    most_padding: u32,
    /// All lists that any clone has had, by their digests. A snapshot has only the head, so it does not grow.
    lists: Rc<RefCell<BTreeMap<u64, Listed>>>,
}

impl Ledger {
    pub(super) fn new(most_padding: u32) -> Self {
        let limits = Limits { leases: 1, lease_events: 1, ..MOST };
        Self {
            head: Head::default(),
            padding: Padding::default(),
            document: Document::with_rules(RulesNumber::NEWEST),
            leases: Custody::with_rules(custody::Config::default(), limits, RulesNumber::NEWEST),
            has_failed: false,
            most_padding,
            lists: Rc::default(),
        }
    }

    /// The list, from its last command to its first.
    pub(super) fn backwards(&self) -> impl Iterator<Item = Listed> {
        let last_of = |head: Head| self.lists.borrow().get(&head.digest).copied();
        std::iter::successors(last_of(self.head), move |it| last_of(it.before))
    }

    /// Returns the place of the number.
    pub(super) fn list(&mut self, number: u64, is_critical: bool) -> u64 {
        let before = self.head;
        let words = [before.digest, number, is_critical.into()].map(u64::to_le_bytes);
        self.head = Head { digest: digest(words.as_flattened()), length: before.length + 1 };
        let listed = Listed { number, is_critical, head: self.head, before };
        self.lists.borrow_mut().insert(self.head.digest, listed);
        before.length
    }

    fn change_lease(&mut self, client: ClientId, at: Position, command: lease::Command) -> bool {
        let response = self.leases.apply_for(client, at, &custody::Command::Lease(command));
        matches!(response, custody::Response::Lease(lease::Response::Granted { .. }))
    }
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a short name")
}

impl StateMachine for Ledger {
    type Command = Command;
    type Response = Response;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Command) -> Response {
        self.apply_for(ClientId::ZERO, at, command)
    }

    fn apply_for(&mut self, client: ClientId, at: Position, command: &Command) -> Response {
        let document = &mut self.document;
        let has_worked = match *command {
            Command::ListRisky(_) if RELEASE.get() == 1 => {
                self.has_failed = true;
                false
            }
            Command::List(number, _)
            | Command::ListNovel(Novel(number))
            | Command::ListRisky(number) => {
                return Response::Number(self.list(number, at.is_certified()));
            }
            Command::Count(number) => {
                let change = document.add(document.dot_at(at), &number, 1);
                change.and_then(|it| document.join(&it)).is_ok()
            }
            Command::Write(number, ref text) => {
                let change = document.write_at(at, &(TEXTS | number), text.clone());
                change.and_then(|it| document.join(&it)).is_ok()
            }
            Command::Merge(ref part) => document.join(part).is_ok(),
            Command::Acquire { holder, millis } => {
                let holder = name(&holder.to_string());
                let duration = Span::millis(millis.into());
                self.change_lease(
                    client,
                    at,
                    lease::Command::Acquire { scope: name("d"), holder, duration },
                )
            }
            Command::Expire => self.change_lease(client, at, lease::Command::Expire),
            Command::Resize(bytes) => {
                self.padding = Padding(bytes.min(self.most_padding));
                true
            }
            Command::Recite(bytes) => return Response::Long(Padding(bytes.min(self.most_padding))),
            Command::Nibble | Command::Show => true,
            Command::Shrink => {
                self.padding = Padding(0);
                document.remove_all(at, &TEXTS, |_| true).is_ok()
            }
        };
        Response::Number(has_worked.into())
    }

    fn answer_query(&self, query: &Command) -> Option<Response> {
        (*query == Command::Show).then_some(Response::List(self.head))
    }

    fn leader_changed(&mut self, at: Position) {
        self.leases.leader_changed(at);
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        self.leases.due().map(|(at, _)| (at, Command::Expire))
    }

    /// Members of the first release must find that out for every command.
    fn shrinks_state(command: &Command) -> Option<bool> {
        match command {
            Command::Shrink | Command::Nibble if RELEASE.get() == 2 => Some(true),
            Command::Write(..) if RELEASE.get() == 2 => Some(false),
            _ => None,
        }
    }

    fn newest_version() -> u32 {
        RELEASE.get().min(2)
    }

    fn command_version(command: &Command) -> u32 {
        if matches!(command, Command::ListNovel(_)) { 2 } else { 1 }
    }

    fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.head.encode(sink)?;
        self.padding.encode(sink)?;
        self.document.encode(sink)?;
        self.leases.snapshot(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let head = Head::decode(&mut bytes)?;
        let padding = Padding::decode(&mut bytes)?;
        let document = Document::decode(&mut bytes)?;
        self.leases.restore(bytes)?;
        self.head = head;
        self.padding = padding;
        self.document = document;
        self.has_failed = false;
        Ok(())
    }
}

impl Mergeable for Ledger {
    type Place = u64;
    type Data = Text;

    fn document(&self) -> &Document<u64, Text> {
        &self.document
    }
    fn document_mut(&mut self) -> &mut Document<u64, Text> {
        &mut self.document
    }
    fn may_diverge(command: &Command) -> bool {
        matches!(command, Command::Count(_) | Command::Write(..))
    }
    fn merge(part: Delta<u64, Text>) -> Command {
        Command::Merge(part)
    }
}
