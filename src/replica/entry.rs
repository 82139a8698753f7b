//! Log entries with their payloads. Raft itself never sees the payloads.

use crate::bounded::Ring;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::id::{ClientId, Index};
use crate::limits::{self, IS_INLINE};
use crate::membership::roster;
use core::hash::{Hash, Hasher};

/// A client's request.
///
/// ```
/// # use quorate::{id::ClientId, replica::{Input, Request}};
/// let client = ClientId::new(7);
/// let requests = [Request::Open { client }, Request::Command { client, sequence: 1, command: "add 5" }];
/// let input = Input::Submit { requests: &requests };
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Request<C> {
    /// Open a session, or keep the open one.
    Open {
        /// The client.
        client: ClientId,
    },
    /// Apply a command. Its session ensures that it takes effect once, even if the client sends it several
    /// times.
    Command {
        /// The client whose session the command belongs to.
        client: ClientId,
        /// The number of the command in the session. The first is above zero, and each is higher than the one
        /// before.
        sequence: u64,
        /// The command.
        command: C,
    },
}

crate::impl_codec!(enum Request<C> { 0 => Open { client }, 1 => Command { client, sequence, command } });

/// The content of an entry.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Body<C> {
    /// A no-op entry, with which a leader begins its term.
    Barrier,
    /// A configuration change. Raft stores the configuration.
    Change,
    /// A client's request.
    Request(Request<C>),
    /// A command that the leader proposed itself, because the state machine said that it was due.
    Due(C),
    /// A change of the roster.
    Roster(roster::Command),
}

/// A log entry. Its position in the log is its identity.
///
/// ```
/// # use quorate::{codec::{Codec, decode_all}, hlc::Stamp, replica::{Body, Entry}};
/// let (entry, mut bytes) = (Entry { stamp: Stamp::at_millis(1_000), body: Body::Due(5_u64) }, Vec::new());
/// entry.encode(&mut bytes)?;
/// assert_eq!(decode_all(&bytes), Ok(entry));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Entry<C> {
    /// The leader's clock when it appended the entry. It rises with every entry.
    pub stamp: Stamp,
    /// The content.
    pub body: Body<C>,
}

impl<C> Entry<C> {
    /// Roughly how many bytes the entry takes in a message. `command` gives the size of a command.
    #[inline]
    pub(super) fn weight(&self, command: impl Fn(&C) -> u64) -> u64 {
        let own = size_of::<Entry<()>>() as u64;
        match &self.body {
            Body::Barrier
            | Body::Change
            | Body::Roster(_)
            | Body::Request(Request::Open { .. }) => own,
            Body::Request(Request::Command { command: it, .. }) | Body::Due(it) => {
                own.saturating_add(command(it))
            }
        }
    }
}

impl<C: Codec> Entry<C> {
    #[cfg_attr(feature = "alloc", cold)]
    #[cfg_attr(not(feature = "alloc"), inline(always))]
    fn encode_any<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.stamp.encode(sink)?;
        match &self.body {
            Body::Barrier => 0_u8.encode(sink),
            Body::Change => 1_u8.encode(sink),
            Body::Request(Request::Open { client }) => {
                2_u8.encode(sink)?;
                client.encode(sink)
            }
            Body::Request(Request::Command { client, sequence, command }) => {
                3_u8.encode(sink)?;
                client.encode(sink)?;
                sequence.encode(sink)?;
                command.encode(sink)
            }
            Body::Due(command) => {
                4_u8.encode(sink)?;
                command.encode(sink)
            }
            Body::Roster(command) => {
                5_u8.encode(sink)?;
                command.encode(sink)
            }
        }
    }
}

impl<C: Codec> Codec for Entry<C> {
    #[cfg_attr(feature = "alloc", inline(always))]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match &self.body {
            // Nearly all entries are such, so their numbers are written at once.
            Body::Request(Request::Command { client, sequence, command }) if !IS_INLINE => {
                let mut head = [3; 25];
                head[..8].copy_from_slice(&self.stamp.number().to_le_bytes());
                head[9..17].copy_from_slice(&client.number().to_le_bytes());
                head[17..].copy_from_slice(&sequence.to_le_bytes());
                sink.put(&head)?;
                command.encode(sink)
            }
            _ => self.encode_any(sink),
        }
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let stamp = Stamp::decode(bytes)?;
        let body = match u8::decode(bytes)? {
            0 => Body::Barrier,
            1 => Body::Change,
            2 => Body::Request(Request::Open { client: ClientId::decode(bytes)? }),
            3 => Body::Request(Request::Command {
                client: ClientId::decode(bytes)?,
                sequence: u64::decode(bytes)?,
                command: C::decode(bytes)?,
            }),
            4 => Body::Due(C::decode(bytes)?),
            5 => Body::Roster(roster::Command::decode(bytes)?),
            _ => return Err(Malformed),
        };
        Ok(Self { stamp, body })
    }
}

/// An entry in the window, with the running total of sizes.
#[derive(Clone, Debug)]
struct SizedEntry<C> {
    entry: Entry<C>,
    /// The size of all entries up to this one since the member started. It is only a measurement, not part of
    /// the state, so comparisons and hashes ignore it.
    weight: u64,
}

impl<C: PartialEq> PartialEq for SizedEntry<C> {
    fn eq(&self, other: &Self) -> bool {
        self.entry == other.entry
    }
}

impl<C: Eq> Eq for SizedEntry<C> {}

impl<C: Hash> Hash for SizedEntry<C> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.entry.hash(hasher);
    }
}

/// What a snapshot has removed from a lengthened log. To free a million commands at once would take as long as several heartbeats.
/// Comparisons and hashes ignore it.
#[cfg(feature = "alloc")]
#[derive(Clone, Debug)]
struct Retired<C>(Option<alloc::boxed::Box<Ring<SizedEntry<C>, { limits::LOG_ENTRIES }>>>);

#[cfg(feature = "alloc")]
impl<C> Retired<C> {
    /// Frees more entries than a step appends.
    #[cold]
    fn free_some(&mut self) {
        self.0.take_if(|it| {
            it.drop_front(const { 4 * limits::MOST.batch });
            it.is_empty()
        });
    }
}

#[cfg(feature = "alloc")]
impl<C> PartialEq for Retired<C> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

#[cfg(feature = "alloc")]
impl<C> Eq for Retired<C> {}

#[cfg(feature = "alloc")]
impl<C> Hash for Retired<C> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// The entries after the log start: exactly those in Raft's log.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Window<C> {
    start: Index,
    entries: Ring<SizedEntry<C>, { limits::LOG_ENTRIES }>,
    #[cfg(feature = "alloc")]
    retired: Retired<C>,
}

impl<C> Window<C> {
    pub(super) const fn new(start: Index) -> Self {
        Self {
            start,
            entries: Ring::new(),
            #[cfg(feature = "alloc")]
            retired: Retired(None),
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn last(&self) -> Index {
        self.start.plus(self.entries.len() as u64)
    }

    fn position(&self, index: Index) -> Option<usize> {
        usize::try_from(index.number().checked_sub(self.start.next().number())?).ok()
    }

    #[inline]
    pub(super) fn get(&self, index: Index) -> Option<&Entry<C>> {
        Some(&self.entries.get(self.position(index)?)?.entry)
    }

    /// The size of all entries but the first.
    #[inline]
    pub(super) fn bytes(&self) -> u64 {
        let ends = self.entries.last().zip(self.entries.get(0));
        ends.map_or(0, |(last, first)| last.weight.saturating_sub(first.weight))
    }

    /// The size of the entries from `first` to `last`, as far as they are in the window.
    pub(super) fn weight(&self, first: Index, last: Index) -> u64 {
        let up_to = |index: Index| {
            self.position(index).and_then(|at| self.entries.get(at)).map(|sized| sized.weight)
        };
        let Some(end) = up_to(last.min(self.last())) else { return 0 };
        // The total before the first entry in the window is unknown, so that entry counts as zero.
        let begin = up_to(first.previous()).or_else(|| up_to(self.start.next()));
        end.saturating_sub(begin.unwrap_or(end))
    }

    #[inline]
    pub(super) fn range(
        &self,
        first: Index,
        last: Index,
    ) -> impl Iterator<Item = &Entry<C>> + Clone {
        let up_to = |index: Index| usize::try_from(index.above(self.start)).unwrap_or(usize::MAX);
        self.entries.range(up_to(first.previous()), up_to(last)).map(|sized| &sized.entry)
    }

    /// Appends the entries that follow the last one, and returns the last timestamp. `size` gives the size of a
    /// command. The entries always fit, because Raft has the same limit; those that did not would be missing.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn extend(
        &mut self,
        entries: impl Iterator<Item = Entry<C>>,
        size: impl Fn(&C) -> u64,
    ) -> Option<Stamp> {
        let mut weight = self.entries.last().map_or(0, |last| last.weight);
        let mut newest = None;
        for entry in entries {
            weight = weight.saturating_add(entry.weight(&size));
            newest = Some(entry.stamp);
            if self.entries.push(SizedEntry { entry, weight }).is_err() {
                break;
            }
        }
        newest
    }

    /// Truncates the window: drops every entry from `from` on.
    pub(super) fn truncate_from(&mut self, from: Index) {
        self.entries.truncate(self.position(from).unwrap_or(0));
    }

    /// Drops the entries that Raft's log does not have any more: those up to `start` and those after `last`.
    #[inline]
    pub(super) fn match_log(&mut self, start: Index, last: Index) {
        if last < self.last() || start > self.start {
            self.keep(start, last);
        }
    }

    #[cold]
    fn keep(&mut self, start: Index, last: Index) {
        if last < self.last() {
            self.truncate_from(last.next());
        }
        if start > self.start {
            let gone = usize::try_from(start.above(self.start)).unwrap_or(usize::MAX);
            self.start = start;
            #[cfg(feature = "alloc")]
            if gone > limits::MOST.entries {
                return self.retire(gone);
            }
            self.entries.drop_front(gone);
        }
    }

    /// Moves the entries that stay to a new ring. So the room of a lengthened log is given back too.
    #[cfg(feature = "alloc")]
    fn retire(&mut self, gone: usize) {
        let mut former = core::mem::take(&mut self.entries);
        former.move_from(gone, &mut self.entries);
        self.retired = Retired(Some(former.into()));
    }

    /// About how many bytes the entries take in memory. A command that is longer than its cell owns the rest.
    #[cfg(feature = "alloc")]
    pub(super) fn memory(&self) -> u64 {
        self.bytes().max(self.len().saturating_mul(size_of::<SizedEntry<C>>()) as u64)
    }

    /// Frees the room of entries that are gone. A replica at rest takes no step that would free the retired ones.
    #[cfg(feature = "alloc")]
    pub(super) fn shrink(&mut self) {
        self.entries.shrink();
        self.free_some();
    }

    /// Frees some of the retired entries. Call this in each step.
    #[cfg(feature = "alloc")]
    #[inline(always)]
    pub(super) fn free_some(&mut self) {
        if self.retired.0.is_some() {
            self.retired.free_some();
        }
    }
}
