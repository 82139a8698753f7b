//! The clients of critical commands, as the charter lists them.

use super::opening::{COMMANDS, decode_list, encode_list};
use super::point::HashFunction;
use crate::bounded::{List, Map};
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{ClientId, Digest, Slot};
use crate::lease::Name;
use crate::limits::MOST;

/// The most clients in one [`Offer`].
pub const OFFERED: usize = if COMMANDS < 32 { COMMANDS } else { 32 };

/// The most clients that are listed, beside client zero. A council remembers the last request of at most `MOST.sessions` clients, and
/// two numbers of each member, the operator and [`RAISER`](crate::rules::RAISER) must be among them. A board has too few
/// sessions for that many members, and gives its clients half.
const LISTED: usize = {
    let left = MOST.sessions.saturating_sub(MOST.members.saturating_mul(2)).saturating_sub(2);
    if left > MOST.sessions / 2 { left } else { MOST.sessions / 2 }
};

/// Clients that a member's file has and the charter lacks, in the order of their numbers.
pub type Offer<C> = List<Listing<C>, OFFERED>;

/// What a client is to be.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub struct Listing<C> {
    /// The client. Its number is below 2^32. Zero ends the first list of a group.
    pub client: ClientId,
    /// Its public key. None locks it out.
    pub key: Option<[u8; 32]>,
    /// The lease holder for which it speaks.
    pub holder: Option<Name>,
    /// The command that tells the replicas, if their state has holders. It becomes a critical command of client zero.
    pub command: Option<C>,
}

impl<C> Listing<C> {
    /// A listing with these fields.
    #[must_use]
    pub const fn new(
        client: ClientId,
        key: Option<[u8; 32]>,
        holder: Option<Name>,
        command: Option<C>,
    ) -> Self {
        Self { client, key, holder, command }
    }
}

impl<C: Codec> Codec for Listing<C> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.client, self.key.map(Digest::new), self.holder).encode(sink)?;
        self.command.encode(sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (client, key, holder): (_, Option<Digest>, _) = Codec::decode(bytes)?;
        Ok(Self::new(client, key.map(|it| *it.bytes()), holder, Codec::decode(bytes)?))
    }
}

/// A client that the charter lists.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Listed {
    /// Its public key. None if it is locked out.
    pub key: Option<[u8; 32]>,
    /// The lease holder for which it speaks.
    pub holder: Option<Name>,
    /// Whether the operator has listed it. Otherwise the members took it from their files.
    pub is_from_operator: bool,
}

/// The clients of a group with [rules](crate::rules) 3.
///
/// What a command does may depend on the holder of its client, so that must come from the log. A client gets there in two ways (C20):
///
/// - The operator sends [`Decree::List`](super::Decree::List). It adds the client, changes it or locks it out.
/// - Each member sends [`Decree::Offer`](super::Decree::Offer) with the clients that its file has and the charter lacks. A client
///   is listed once `f + 1` members have offered the same for it, so neither a liar nor one typing mistake decides. An offer changes no listed client.
///
/// The first offers of a group end with client zero. From then on the list is *complete*: a client that it lacks speaks for no
/// holder. So a host lets the requests of such a client wait until it is listed.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Clients {
    listed: Map<ClientId, Listed, { MOST.sessions }>,
    /// Each member's last offer since the last change: the digests of its listings.
    offers: Map<Slot, List<Digest, OFFERED>, { MOST.members }>,
    changes: u64,
    pub(super) complete_since: Option<u32>,
}

impl Clients {
    /// A listed client.
    #[must_use]
    pub fn get(&self, client: ClientId) -> Option<&Listed> {
        self.listed.get(&client)
    }

    /// All listed clients but zero, in the order of their numbers.
    pub fn iter(&self) -> impl Iterator<Item = (ClientId, &Listed)> {
        self.listed.iter().map(|(client, it)| (*client, it)).filter(|it| it.0 != ClientId::ZERO)
    }

    /// Whether the members have listed all clients that the group had.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.get(ClientId::ZERO).is_some()
    }

    /// The epoch whose opening has told the replicas the complete list. A state of this epoch or a later one depends on no file.
    #[must_use]
    pub const fn complete_since(&self) -> Option<u32> {
        self.complete_since
    }

    /// How often the list has changed.
    #[must_use]
    pub const fn changes(&self) -> u64 {
        self.changes
    }

    /// Whether this is the member's last offer.
    #[must_use]
    pub fn has_offered<H: HashFunction, C: Codec>(&self, member: Slot, offer: &Offer<C>) -> bool {
        self.offers.get(&member) == Some(&digests_of::<H, C>(offer))
    }

    /// Records an offer. Returns for each of its listings whether so many members have offered it. The end of the list counts only
    /// from members whose other clients are listed with it.
    pub(super) fn offer<H: HashFunction, C: Codec>(
        &mut self,
        by: Slot,
        offer: &Offer<C>,
        needed: usize,
    ) -> List<bool, OFFERED> {
        let digests = digests_of::<H, C>(offer);
        let _ = self.offers.insert(by, digests.clone());
        let with = |digest: Digest| {
            self.offers.iter().map(|it| it.1).filter(move |it| it.contains(&digest))
        };
        let is_agreed =
            |digest: &Digest| digests.contains(digest) && with(*digest).count() >= needed;
        let mut agreed = List::new();
        for (it, digest) in offer.iter().zip(digests.iter()) {
            let counts = |other: &&List<_, OFFERED>| {
                it.client != ClientId::ZERO || other.iter().all(is_agreed)
            };
            let _ = agreed.push(with(*digest).filter(counts).count() >= needed);
        }
        agreed
    }

    /// Forgets the offers, so that the members make them again.
    pub(super) fn forget_offers(&mut self) {
        self.offers.clear();
    }

    /// Lists a client. Returns whether there was room. There always is for client zero.
    pub(super) fn list<C>(&mut self, it: &Listing<C>, is_from_operator: bool) -> bool {
        let is_new = it.client != ClientId::ZERO && self.get(it.client).is_none();
        let others = self.listed.len().saturating_sub(self.is_complete().into());
        if is_new && others >= LISTED {
            return false;
        }
        let _ = self
            .listed
            .insert(it.client, Listed { key: it.key, holder: it.holder, is_from_operator });
        self.changes = self.changes.saturating_add(1);
        self.forget_offers();
        true
    }
}

fn digests_of<H: HashFunction, C: Codec>(offer: &Offer<C>) -> List<Digest, OFFERED> {
    let mut digests = List::new();
    for listing in offer.iter() {
        let mut hasher = H::Hasher::default();
        // A hash function takes any number of bytes, and the list has room for a whole offer.
        let _ = listing.encode(&mut hasher);
        let _ = digests.push(H::finish(hasher));
    }
    digests
}

impl Codec for Clients {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.changes, self.complete_since).encode(sink)?;
        u32::try_from(self.offers.len()).map_err(|_| NoRoom)?.encode(sink)?;
        self.offers
            .iter()
            .try_for_each(|(slot, it)| slot.encode(sink).and_then(|()| encode_list(it, sink)))?;
        u32::try_from(self.listed.len()).map_err(|_| NoRoom)?.encode(sink)?;
        self.listed.iter().try_for_each(|(client, it)| {
            client.encode(sink)?;
            (it.key.map(Digest::new), it.holder, it.is_from_operator).encode(sink)
        })
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (changes, complete_since) = Codec::decode(bytes)?;
        let mut all = Self { changes, complete_since, ..Self::default() };
        for _ in 0..u32::decode(bytes)? {
            all.offers.insert(Slot::decode(bytes)?, decode_list(bytes)?).map_err(|_| Malformed)?;
        }
        for _ in 0..u32::decode(bytes)? {
            let client = ClientId::decode(bytes)?;
            let (key, holder, is_from_operator): (Option<Digest>, _, _) = Codec::decode(bytes)?;
            let listed = Listed { key: key.map(|it| *it.bytes()), holder, is_from_operator };
            all.listed.insert(client, listed).map_err(|_| Malformed)?;
        }
        Ok(all)
    }
}
