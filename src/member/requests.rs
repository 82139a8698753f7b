//! The bytes between clients and members.
//!
//! A request is the group's fingerprint, an [`Attempt`], an [`Ask`], and then its command. An answer is the attempt, a [`Reply`], and then
//! its response.

use super::buffers::Encoding;
use super::ceiling::Effect;
use super::keys::hash;
use super::tickets::Ticket;
use super::{Config, Keys, PublicKey};
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{ClientId, Digest, Index, NodeId};
pub(super) use crate::limits::DECREE;
use crate::limits::MOST;
use crate::{group, impl_codec};

/// The most bytes of a critical command. The state of a council has all that wait, and must fit into a message.
pub(super) const CRITICAL: usize = 8 << 10;

/// Asks a query in the place of a ticket. A [`Guarantee`] follows, and then the query. A program with rules 7 gives a ticket.
pub(super) const WITH_QUERY: u8 = 4;

/// What the answer to a query promises.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Guarantee {
    Linearizable,
    PossiblyStale,
    Certified,
}

/// Asks for the [`MemberList`] beside a ticket. A program with rules 7 ignores it.
pub(super) const WITH_MEMBERS: &[u8] = &[1];

/// Asks for a part of an end in the place of a ticket. [`NeedEnd`] follows. A program with rules 7 gives a ticket, which the client ignores.
pub(super) const WITH_END: u8 = 2;

/// Asks whether the member has room for a critical command. A ticket says yes. A program with rules 7 always gives one.
pub(super) const WITH_ROOM: &[u8] = &[3];

/// A client asks a crowded group for room once in so many election timeouts.
pub(super) const BETWEEN_KNOCKS: u64 = 6;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Attempt {
    /// A random number of the client's start.
    pub(super) client: u64,
    /// It rises, from 1 or from [`Attempt::READS_PATHS`].
    pub(super) number: u64,
}

impl Attempt {
    /// That of a request which a member makes.
    pub(super) const NONE: Self = Self { client: 0, number: 0 };
    /// The numbers of a signing client begin here if it reads [paths](super::paths). A program with rules 7 only sends them back.
    pub(super) const READS_PATHS: u64 = 1 << 63;
}

#[derive(Clone, Copy)]
pub(super) enum Ask {
    /// [`WITH_MEMBERS`], [`WITH_END`], [`WITH_ROOM`] or [`WITH_QUERY`] may follow.
    Ticket,
    /// The session's first command follows, if a member has [asked](Reply::Busy) for it.
    Open(Ticket, ClientId),
    Command(Ticket, ClientId, u64),
    /// A change without a quorum.
    Unmerged(Ticket),
    /// A [`SignedDecree`] follows.
    Signed,
}

impl Ask {
    pub(super) const fn ticket(self) -> Option<Ticket> {
        match self {
            Self::Open(it, _) | Self::Command(it, ..) | Self::Unmerged(it) => Some(it),
            Self::Ticket | Self::Signed => None,
        }
    }
}

/// Most mean the same as in [`client::Reply`](crate::client::Reply).
#[derive(Clone, Copy)]
pub(super) enum Reply {
    /// [`MemberList`] may follow.
    Ticket {
        ticket: Ticket,
        is_degraded: bool,
    },
    Opened,
    /// A [`Verdict`] follows.
    Done,
    Superseded,
    NoSession,
    NotLeader(Option<NodeId>),
    /// If [`Unfit::Grows`] follows, the member opens a session only for a command that shrinks the state.
    Busy,
    /// An [`Unfit`] may follow.
    Rejected,
    Unknown,
    /// The client has another configuration.
    Foreign,
    /// A proof follows, and then the verdict that it signs.
    Signed,
    /// An [`EndPart`] follows, and then its bytes.
    End,
    /// Many other commands wait. This refuses a question. A command is kept, and gets its answer later. A program with rules 7 ignores it.
    Crowded,
    /// The member now has the room that the client has [asked for](WITH_ROOM).
    Room,
    /// A proof follows, then a [path](super::paths) to the root that it signs, and then the verdict.
    Shared,
}

/// Asks for the first end of a council after a generation, of those since the client's newest contact has been a member.
#[derive(Clone, Copy)]
pub(super) struct NeedEnd {
    pub(super) after: u32,
    pub(super) newest: NodeId,
    pub(super) offset: u32,
}

/// Where some bytes lie in the end that begins a generation.
pub(super) struct EndPart {
    pub(super) begins: u32,
    pub(super) offset: u32,
    /// That of the whole end.
    pub(super) length: u32,
}

/// The members of a group with Raft alone. So a client follows their replacements.
pub(super) struct MemberList {
    /// The last entry that the sender has applied.
    pub(super) as_of: Index,
    pub(super) nodes: List<NodeId, { MOST.members }>,
}

/// What has become of a request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Verdict<R> {
    /// The log has the command.
    Applied(Effect<R>),
    /// The command has taken effect, but its response does not fit into a frame.
    TooLong,
    /// What the charter has said, if it has not accepted a command.
    Said(group::Answer),
    /// The request will never be executed, because its number is used.
    Void,
    /// The number of the client's last executed request.
    Last(u64),
    /// The member does not help to order the request. Others may, until its number is used.
    Unfit(Unfit),
}

/// Why a member keeps a command out of the log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Unfit {
    Invalid,
    TooNew,
    /// The state is too large, and the command does not make it smaller.
    Grows,
    /// After this change of the members no quorum would run.
    WouldStop,
    /// The state does not answer this query.
    NoQuery,
}

/// The command of the operator.
pub(super) enum Change {
    Add(NodeId, PublicKey),
    Remove(NodeId),
    Replace { old: NodeId, new: NodeId, key: PublicKey },
}

/// A group may allow commands of only 48 bytes, and a replacement needs all of them. So it has no tag, and its length tells it from the others.
/// A change is always a whole command.
impl Codec for Change {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match *self {
            Self::Add(node, key) => (0_u8, node, key).encode(sink),
            Self::Remove(node) => (1_u8, node).encode(sink),
            Self::Replace { old, new, key } => (old, new, key).encode(sink),
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        if bytes.len() == size_of::<(NodeId, NodeId, PublicKey)>() {
            let (old, new, key) = Codec::decode(bytes)?;
            return Ok(Self::Replace { old, new, key });
        }
        match u8::decode(bytes)? {
            0 => Codec::decode(bytes).map(|(node, key)| Self::Add(node, key)),
            1 => NodeId::decode(bytes).map(Self::Remove),
            _ => Err(Malformed),
        }
    }
}

/// A request to the council. An empty one asks for the client's last number.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct SignedDecree<P> {
    pub(super) client: ClientId,
    pub(super) sequence: u64,
    /// It differs between the requests of a client, so no answer passes for that of an equal, earlier request.
    pub(super) salt: Attempt,
    pub(super) decree: List<u8, DECREE>,
    pub(super) proof: P,
}

impl_codec!(struct MemberList { as_of, nodes });
impl_codec!(struct NeedEnd { after, newest, offset });
impl_codec!(struct EndPart { begins, offset, length });
impl_codec!(struct Attempt { client, number });
impl_codec!(struct SignedDecree<P> { client, sequence, salt, decree, proof });
impl_codec!(enum Verdict<R> { 0 => Applied(response), 1 => TooLong, 2 => Said(answer), 3 => Void, 4 => Last(number), 5 => Unfit(why) });
impl_codec!(enum Unfit { 0 => Invalid, 1 => TooNew, 2 => Grows, 3 => WouldStop, 4 => NoQuery });
impl_codec!(enum Guarantee { 0 => Linearizable, 1 => PossiblyStale, 2 => Certified });
impl_codec!(enum Ask {
    0 => Ticket,
    1 => Open(ticket, session),
    2 => Command(ticket, session, sequence),
    3 => Unmerged(ticket),
    4 => Signed,
});
impl_codec!(enum Reply {
    0 => Ticket { ticket, is_degraded },
    1 => Opened,
    2 => Done,
    3 => Superseded,
    4 => NoSession,
    5 => NotLeader(leader),
    6 => Busy,
    7 => Rejected,
    8 => Unknown,
    9 => Foreign,
    10 => Signed,
    11 => End,
    12 => Crowded,
    13 => Room,
    14 => Shared,
});

/// What all signatures of a group are bound to.
pub(super) fn identity<K: Keys>(config: &Config) -> Digest {
    hash::<K>("group:", &|sink| config.encode_shared(sink))
}

/// What a member signs for its answer to the request with this name.
pub(super) fn name_of_answer<K: Keys>(request: Digest, verdict: Encoding<'_>) -> Digest {
    hash::<K>("answer:", encoding!(request; |sink| verdict(sink)))
}

/// The name of a certified query. With the attempt in it, no answer passes for that of an equal, earlier query.
pub(super) fn name_of_query<K: Keys>(identity: Digest, attempt: Attempt, query: &[u8]) -> Digest {
    hash::<K>("query:", encoding!(identity, attempt; |sink| sink.put(query)))
}

impl<P> SignedDecree<P> {
    /// What its client signs. That is the same in every council of the group, so a request outlasts a change of the members.
    pub(super) fn name<K: Keys>(&self, identity: Digest) -> Digest {
        hash::<K>(
            "request:",
            encoding!(identity, self.client, self.sequence, self.salt, self.decree),
        )
    }
}

impl SignedDecree<()> {
    pub(super) fn sign<K: Keys>(
        self,
        keys: &K,
        identity: Digest,
    ) -> (Digest, SignedDecree<K::Proof>) {
        let (name, Self { client, sequence, salt, decree, .. }) = (self.name::<K>(identity), self);
        (name, SignedDecree { client, sequence, salt, decree, proof: keys.sign(name.bytes()) })
    }
}

/// Where an answer goes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Caller {
    pub(super) address: u64,
    pub(super) attempt: Attempt,
}

impl Caller {
    /// A member whose host has proposed a command. It gets no reply, because it sees the outcome in its own log.
    pub(super) const PROPOSER: Self = Self { address: u64::MAX, attempt: Attempt::NONE };
}
