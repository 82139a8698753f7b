//! Openings: how PBFT begins an epoch of the log.

use super::point::{HashFunction, Point};
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::id::{ClientId, Digest, Term};
use crate::limits::MOST;
use crate::replica::{Body, Entry, Request, session_of};

/// The most critical commands in one opening: each takes two entries, after the no-op entry.
pub const COMMANDS: usize = MOST.batch.saturating_sub(1) / 2;

/// The clients of a group's council with this number or a higher one are its members.
const FIRST_MEMBER: u64 = 1 << 32;

/// The bit that makes a member's number that of its offers.
const LISTER: u64 = 512;

/// The client of the council that may change the members and the clients.
pub const OPERATOR: ClientId = ClientId::new(FIRST_MEMBER | 256);

/// The member's number as a client of the council.
#[must_use]
pub const fn client_of(member: crate::id::Slot) -> ClientId {
    ClientId::new(FIRST_MEMBER | member.number() as u64)
}

/// The member that a client of the council is, or none for an ordinary client.
pub(super) fn member_of(client: ClientId) -> Option<crate::id::Slot> {
    let slot = client.number().checked_sub(FIRST_MEMBER)?;
    u8::try_from(slot).ok().map(crate::id::Slot::new)
}

/// The number under which a member sends an [`Offer`](super::Offer). The numbers of its other requests follow from the epoch, and leave
/// none free.
#[must_use]
pub const fn lister_of(member: crate::id::Slot) -> ClientId {
    ClientId::new(client_of(member).number() | LISTER)
}

/// The member that sends its offers under this number.
pub(super) fn member_listing_as(client: ClientId) -> Option<crate::id::Slot> {
    member_of(ClientId::new(client.number() ^ LISTER))
}

/// Whether a client of the council may send critical commands.
pub(super) fn is_client(client: ClientId) -> bool {
    member_of(client).is_none() && member_listing_as(client).is_none() && client != OPERATOR
}

/// Whether a client can be listed: its number is below those of the members.
pub(super) const fn is_listable(client: ClientId) -> bool {
    client.number() < FIRST_MEMBER
}

/// A critical command that PBFT has ordered.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub struct Critical<C> {
    /// The client that signed it.
    pub client: ClientId,
    /// Its number in the client's session: the position that PBFT gave it.
    pub sequence: u64,
    /// The command.
    pub command: C,
}

crate::impl_codec!(struct Critical<C> { client, sequence, command });

/// How an epoch begins: the log up to the base, then a no-op entry and critical commands.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub struct Opening<C> {
    /// The epoch.
    pub epoch: u32,
    /// The log that the epoch continues.
    pub base: Point,
    /// The last entry of the opening. The log up to this point is certified: it never changes.
    pub end: Point,
    /// The timestamp of the first entry.
    pub stamp: Stamp,
    /// The critical commands.
    pub commands: List<Critical<C>, COMMANDS>,
    /// Whether members take a snapshot of the state at the end.
    pub is_checkpoint: bool,
}

impl<C: Codec + Clone> Opening<C> {
    /// The beginning of the first epoch: an empty log.
    pub(super) const fn first() -> Self {
        Self {
            epoch: 0,
            base: Point::ORIGIN,
            end: Point::ORIGIN,
            stamp: Stamp::ZERO,
            commands: List::new(),
            is_checkpoint: false,
        }
    }

    pub(super) fn new<H: HashFunction>(
        epoch: u32,
        base: Point,
        stamp: Stamp,
        commands: List<Critical<C>, COMMANDS>,
        is_checkpoint: bool,
    ) -> Self {
        let stamp = stamp.max(base.stamp.plus(1));
        let mut opening = Self { epoch, base, end: base, stamp, commands, is_checkpoint };
        let term = opening.term();
        opening.end = opening.entries().fold(base, |at, entry| at.then::<H, C>(term, &entry));
        opening
    }

    /// The term of its entries. No leader has it.
    #[must_use]
    pub const fn term(&self) -> Term {
        Term::of_epoch(self.epoch)
    }

    /// The entries that follow the base. None for the first epoch.
    pub fn entries(&self) -> impl Iterator<Item = Entry<C>> + '_ {
        let requests = self.commands.iter().flat_map(|it| {
            let client = session_of(it.client);
            let (sequence, command) = (it.sequence, it.command.clone());
            [Request::Open { client }, Request::Command { client, sequence, command }]
        });
        let first = (self.epoch > 0).then_some(Body::Barrier);
        let bodies = first.into_iter().chain(requests.map(Body::Request));
        bodies.zip(0_u64..).map(|(body, nth)| Entry { stamp: self.stamp.plus(nth), body })
    }
}

impl<C: Codec> Codec for Opening<C> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.epoch.encode(sink)?;
        self.base.encode(sink)?;
        self.end.encode(sink)?;
        self.stamp.encode(sink)?;
        encode_list(&self.commands, sink)?;
        self.is_checkpoint.encode(sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(Self {
            epoch: u32::decode(bytes)?,
            base: Point::decode(bytes)?,
            end: Point::decode(bytes)?,
            stamp: Stamp::decode(bytes)?,
            commands: decode_list(bytes)?,
            is_checkpoint: bool::decode(bytes)?,
        })
    }
}

/// A state that members have certified: `f + 1` of them had the same.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub struct Checkpoint {
    /// The last entry of the log that the state contains.
    pub at: Point,
    /// The digest of the snapshot of the state. Null before the first entry.
    pub state: Digest,
}

impl Checkpoint {
    pub(super) const FIRST: Self = Self { at: Point::ORIGIN, state: Digest::NULL };
}

crate::impl_codec!(struct Checkpoint { at, state });

pub(super) fn encode_list<T: Codec, S: Sink + ?Sized, const N: usize>(
    list: &List<T, N>,
    sink: &mut S,
) -> Result<(), NoRoom> {
    u32::try_from(list.len()).map_err(|_| NoRoom)?.encode(sink)?;
    list.iter().try_for_each(|it| it.encode(sink))
}

pub(super) fn decode_list<T: Codec, const N: usize>(
    bytes: &mut &[u8],
) -> Result<List<T, N>, Malformed> {
    let mut list = List::new();
    for _ in 0..u32::decode(bytes)? {
        list.push(T::decode(bytes)?).map_err(|_| Malformed)?;
    }
    Ok(list)
}
