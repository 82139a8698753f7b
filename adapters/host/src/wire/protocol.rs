//! The messages on a connection: between members, and between a client and a member.
//!
//! The side that opened the connection sends a [`Hello`], and the other answers with a [`Welcome`]. The hello
//! of a member says which slot and incarnation it speaks for. Every later message on the connection is
//! attributed to that member.

use super::address_book::Page;
use super::{frame, short};
use quorate::StateMachine;
use quorate::id::{ClientId, EntryId, GroupId, Incarnation, Index, Members, NodeId, Slot};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::raft::{Message, Write};
use quorate::replica::{Entry, Header, Replica};
use serde::de::DeserializeOwned;
use serde::ser::{SerializeSeq, SerializeStruct, Serializer};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The first frame on a connection.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Hello {
    /// The hello of a member.
    Member {
        /// The node that connects, and its incarnation.
        from: MemberId,
        /// The log entry that assigned its slot; zero for a founder.
        since: Index,
        /// The address at which others reach it.
        address: Address,
        /// The node that it wants to reach.
        to: NodeId,
        /// The incarnation that it wants to reach, if it knows that.
        incarnation: Option<Incarnation>,
    },
    /// The hello of a client.
    Client,
}

/// The answer to a [`Hello`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Welcome {
    /// The peer is accepted.
    Here {
        /// The node that was reached.
        node: NodeId,
    },
    /// This is another node, or another incarnation, than the one that the member wanted to reach.
    NotThatNode {
        /// The node that was reached.
        life: MemberId,
    },
    /// The peer is not a member of the group, as far as this node knows.
    NotAMember,
    /// The peer was a member and has left the group.
    Departed,
    /// A later incarnation of the peer is a member.
    Outlived {
        /// That incarnation.
        by: Incarnation,
    },
    /// An earlier incarnation of the peer is a member. The peer must first replace it.
    OtherLife {
        /// That incarnation.
        known: Incarnation,
    },
    /// The node has no room for another connection.
    Full,
}

impl fmt::Display for Welcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Here { node } => write!(f, "node {node} accepts the peer"),
            Self::NotThatNode { life } => {
                write!(f, "the peer has reached {life}, and wanted another node")
            }
            Self::NotAMember => f.write_str("the peer is no member of the group"),
            Self::Departed => f.write_str("the peer has left the group"),
            Self::Outlived { by } => {
                write!(f, "a later incarnation of the peer ({by}) is a member")
            }
            Self::OtherLife { known } => {
                write!(
                    f,
                    "an earlier incarnation of the peer ({known}) is a member; replace it first"
                )
            }
            Self::Full => f.write_str("the node has no room for another connection"),
        }
    }
}

/// The functions that check a hello return a refusal as their error.
impl std::error::Error for Welcome {}

/// A message between members, with its payload.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound = "C: Serialize + DeserializeOwned")]
pub struct MemberMessage<C> {
    /// The message itself.
    pub header: Header,
    /// The entries that the message contains.
    pub entries: Vec<Entry<C>>,
    /// The part of a snapshot that the message contains.
    #[serde(with = "super::bytes")]
    pub chunk: Vec<u8>,
}

/// A message, or its two parts if it has more entries than a frame takes.
#[inline]
pub(crate) fn parts_of(header: Header) -> impl Iterator<Item = Header> {
    const MOST: u32 = frame::MOST_ENTRIES as u32;
    let (mut first, mut second) = (header, None);
    if let Message::Append { term, prev, entries, count, commit, round } = header.message
        && count > MOST
    {
        let part = |prev, count| Message::Append { term, prev, entries, count, commit, round };
        let between = EntryId::new(entries, prev.index.plus(MOST.into()));
        first.message = part(prev, MOST);
        second = Some(Header { message: part(between, count - MOST), ..header });
    }
    std::iter::once(first).chain(second)
}

impl<C> MemberMessage<C> {
    /// What stands for a message whose entries cannot be decoded: its header, and a chunk. `None` for any other malformed one.
    #[cold]
    pub(crate) fn unreadable(body: &[u8]) -> Option<Self> {
        let mut short = MemberMessage::<()>::empty();
        let header: Header = match body {
            // The header is read first.
            [short::MARK, rest @ ..] => (short::read(rest, &mut short), short.header).1,
            _ => postcard::from_bytes(body).ok()?,
        };
        Some(Self { header, entries: Vec::new(), chunk: vec![0] }).filter(Self::is_unreadable)
    }

    #[inline]
    pub(crate) const fn is_unreadable(&self) -> bool {
        !self.chunk.is_empty()
            && matches!(self.header.message, quorate::raft::Message::Append { count: 1.., .. })
    }
}

impl<C: DeserializeOwned> MemberMessage<C> {
    /// A message to [`read`](Self::read) into.
    #[must_use]
    pub const fn empty() -> Self {
        let message = quorate::raft::Message::Stale { term: quorate::id::Term::ZERO };
        let header = Header { message, early: false, bare: false };
        Self { header, entries: Vec::new(), chunk: Vec::new() }
    }

    /// Checks a complete frame, and decodes its message from the long form or the [short one](short).
    ///
    /// # Errors
    /// [`frame::Error`]; read no more from its source.
    pub fn of_frame(frame: &[u8], group: GroupId) -> Result<Self, frame::Error> {
        let mut message = Self::empty();
        message.read(frame::body_of(frame, frame::Kind::Member, group)?)?;
        Ok(message)
    }

    /// Decodes the body of a frame into this message, and reuses its buffers.
    ///
    /// # Errors
    /// [`frame::Error::Malformed`]. The content of this message is undefined then.
    #[inline(always)]
    pub fn read(&mut self, body: &[u8]) -> Result<(), frame::Error> {
        self.entries.clear();
        self.chunk.clear();
        let read = match body {
            [short::MARK, rest @ ..] => short::read(rest, self),
            _ => self.read_long(body),
        };
        if read.is_some() { Ok(()) } else { Err(frame::Error::Malformed) }
    }

    #[inline(never)]
    fn read_long(&mut self, body: &[u8]) -> Option<()> {
        let mut bytes = postcard::Deserializer::from_bytes(body);
        self.header = Header::deserialize(&mut bytes).ok()?;
        for _ in 0..usize::deserialize(&mut bytes).ok()? {
            self.entries.push(Entry::deserialize(&mut bytes).ok()?);
        }
        self.chunk.extend_from_slice(<&[u8]>::deserialize(&mut bytes).ok()?);
        bytes.finalize().ok()?.is_empty().then_some(())
    }
}

/// A message to be sent, with borrowed payload. Its encoding is that of a [`MemberMessage`].
#[derive(Clone, Debug)]
pub struct Outgoing<'a, E> {
    /// The message itself.
    pub header: Header,
    /// The entries that the message contains.
    pub entries: E,
    /// The part of a snapshot that the message contains.
    pub chunk: &'a [u8],
}

impl<E: Iterator<Item: Serialize> + Clone> Serialize for Outgoing<'_, E> {
    fn serialize<T: Serializer>(&self, to: T) -> Result<T::Ok, T::Error> {
        let mut message = to.serialize_struct("MemberMessage", 3)?;
        message.serialize_field("header", &self.header)?;
        message.serialize_field("entries", &Travelling(&self.entries))?;
        message.serialize_field("chunk", &Chunk(self.chunk))?;
        message.end()
    }
}

/// Encodes the entries of a message as a list.
struct Travelling<'a, E>(&'a E);

impl<E: Iterator<Item: Serialize> + Clone> Serialize for Travelling<'_, E> {
    fn serialize<T: Serializer>(&self, to: T) -> Result<T::Ok, T::Error> {
        let mut list = to.serialize_seq(Some(self.0.clone().count()))?;
        self.0.clone().try_for_each(|entry| list.serialize_element(&entry))?;
        list.end()
    }
}

/// Encodes a part of a snapshot as bytes.
struct Chunk<'a>(&'a [u8]);

impl Serialize for Chunk<'_> {
    fn serialize<T: Serializer>(&self, to: T) -> Result<T::Ok, T::Error> {
        to.serialize_bytes(self.0)
    }
}

/// A write with its entries. A log record is a list of these.
pub type LogWrite<C> = (Write, Vec<Entry<C>>);

/// A client's request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request<C, Q> {
    /// A number that the client chooses. The reply has the same.
    pub number: u64,
    /// The content of the request.
    pub ask: Ask<C, Q>,
}

impl<C: Serialize, Q: Serialize> Request<C, Q> {
    /// The frame of this request. It may have [`MOST_LONG_REQUEST`](frame::MOST_LONG_REQUEST) bytes with a command, and
    /// [`MOST_REQUEST`](frame::MOST_REQUEST) without one.
    ///
    /// # Errors
    /// As [`frame::encode`].
    pub fn encode(&self, group: GroupId) -> Result<Vec<u8>, frame::Error> {
        let is_command = matches!(self.ask, Ask::Submit(_));
        let most = if is_command { frame::MOST_LONG_REQUEST } else { frame::MOST_REQUEST };
        let mut bytes = Vec::with_capacity(frame::USUAL);
        frame::begin(&mut bytes);
        frame::append(self, &mut bytes)?;
        frame::finish_within((frame::Kind::Request, most), group, &mut bytes)?;
        Ok(bytes)
    }
}

/// The content of a client's request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Ask<C, Q> {
    /// Append a command, or open a session.
    Submit(quorate::replica::Request<C>),
    /// A linearizable read.
    Query(Q),
    /// Asks for the status of this node.
    Status,
    /// Asks for the members, as far as this node knows them.
    Members,
    /// Asks that a node joins the group.
    Join {
        /// The node and its incarnation.
        life: MemberId,
        /// The address at which others reach it.
        address: Address,
        /// The incarnation of the same node that it replaces.
        replaces: Option<Incarnation>,
    },
    /// Asks that a node leaves the group.
    Leave {
        /// The node.
        node: NodeId,
    },
}

/// The reply to a client's request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reply<R, A> {
    /// The number of the request.
    pub number: u64,
    /// The result of the request.
    pub body: ReplyBody<R, A>,
}

/// The result of a client's request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ReplyBody<R, A> {
    /// The session is open.
    Opened,
    /// The command was applied, exactly once.
    Done(R),
    /// A later command of the session was applied already, and the response to this one is forgotten.
    Superseded,
    /// The session does not exist: it was never opened, or was removed to make room for others.
    NoSession,
    /// The answer to a query.
    Answer(A),
    /// This node does not lead. The request had no effect.
    NotLeader {
        /// The leader and its address, if this node knows them.
        leader: Option<(NodeId, String)>,
    },
    /// This node cannot accept the request now. It had no effect. The text says why.
    Busy(String),
    /// The request is invalid. It had no effect. The text says why.
    Rejected(String),
    /// This node stopped leading before the outcome was known. The command may still be applied.
    Unknown,
    /// The status of this node.
    Status(Status),
    /// The members.
    Members(Vec<Member>),
    /// The node has joined the group.
    Seated {
        /// Its slot.
        slot: Slot,
        /// The log entry that assigned the slot.
        since: Index,
        /// The slots of the group's founders.
        founders: Members,
        /// How many voters the group should have.
        replication_factor: u32,
        /// The group's election timeout in milliseconds.
        heartbeat_timeout_ms: u64,
        /// The addresses of the members.
        page: Page,
    },
    /// The node is leaving, and still belongs to the group. Ask again.
    Leaving,
    /// The node no longer belongs to the group.
    Left,
}

/// A member, as one node knows it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Member {
    /// The node.
    pub node: u64,
    /// Its incarnation. `None` of a founder that has not connected yet.
    pub life: Option<u64>,
    /// Its slot.
    pub slot: u8,
    /// Its address.
    pub address: String,
    /// `leader`, `voter`, `learner`, or `none` if it does not belong to the group yet or any more.
    pub role: String,
    /// Whether it is to leave the group.
    pub leaves: bool,
}

/// The status of a node, in numbers that can be compared between nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Status {
    /// The node.
    pub node: u64,
    /// The group.
    pub group: u64,
    /// `leader`, `follower`, `candidate`, `canvasser` (a pre-candidate) or `stopped`. `none` on a node of a cluster that has no replica
    /// of the group.
    pub role: String,
    /// The term.
    pub term: u64,
    /// The node that leads in this term, if known.
    pub leader: Option<u64>,
    /// The index of the first entry in the log.
    pub first: u64,
    /// The index of the last entry.
    pub last: u64,
    /// The index up to which the log is durable on this node.
    pub durable: u64,
    /// The commit index, as far as this node knows it.
    pub commit: u64,
    /// The index up to which entries are applied.
    pub applied: u64,
    /// How many committed entries are not applied yet.
    pub lag: u64,
}

impl Status {
    /// The status of the node with this number. `number` gives the number of the node in a slot.
    pub(crate) fn of<S: StateMachine>(
        replica: &Replica<S>,
        node: u64,
        group: GroupId,
        number: impl Fn(Slot) -> Option<u64>,
    ) -> Self {
        let (raft, applied) = (replica.raft(), replica.applied().entry.index);
        Self {
            node,
            group: group.number(),
            role: raft.role().to_owned(),
            term: raft.term().number(),
            leader: raft.leader().and_then(number),
            first: raft.log().start().index.next().number(),
            last: raft.log().last().index.number(),
            durable: raft.durable().number(),
            commit: raft.commit().number(),
            applied: applied.number(),
            lag: raft.commit().above(applied),
        }
    }
}

/// The session of a request and its sequence number there. Opening a session has number zero.
#[must_use]
pub const fn session_of<C>(request: &quorate::replica::Request<C>) -> (ClientId, u64) {
    match request {
        quorate::replica::Request::Open { client } => (*client, 0),
        quorate::replica::Request::Command { client, sequence, .. } => (*client, *sequence),
    }
}

/// How a cluster refuses a request about a node that it does not have. Clients compare this text.
pub(crate) fn no_node(node: NodeId) -> String {
    format!("there is no node {node}; `quorate members --group 0` lists the nodes")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::hlc::Stamp;
    use quorate::id::{EntryId, Index, Term};
    use quorate::raft::Message;
    use quorate::replica::{Body, Request};

    fn entries() -> Vec<Entry<String>> {
        let client = ClientId::new(7);
        let command = Request::Command { client, sequence: 1, command: "five".to_owned() };
        let bodies = [
            Body::Barrier,
            Body::Request(Request::Open { client }),
            Body::Request(command),
            Body::Due("six".to_owned()),
        ];
        let stamped = |(n, body)| Entry { stamp: Stamp::at_millis(n), body };
        (1_000..).zip(bodies).map(stamped).collect()
    }

    #[test]
    fn an_outgoing_message_has_the_same_encoding_as_an_owned_one() {
        let (term, prev) = (Term::new(3), EntryId::new(Term::new(2), Index::new(9)));
        let append =
            Message::Append { term, prev, entries: term, count: 4, commit: prev.index, round: 1 };
        let chunk = Message::Chunk {
            term,
            boundary: prev,
            digest: 5,
            size: 300,
            offset: 0,
            length: 300,
            round: 2,
        };
        let bytes: Vec<u8> = (0..=255).cycle().take(300).collect();
        for (message, entries, chunk) in
            [(append, entries(), &[][..]), (chunk, Vec::new(), &bytes[..])]
        {
            let header = Header { message, early: true, bare: false };
            let out = Outgoing { header, entries: entries.iter(), chunk };
            let out = postcard::to_stdvec(&out).unwrap();
            let sent: MemberMessage<String> = postcard::from_bytes(&out).unwrap();
            assert_eq!((sent.header, &sent.entries, &sent.chunk[..]), (header, &entries, chunk));
            assert_eq!(postcard::to_stdvec(&sent).unwrap(), out);
            let mut again = MemberMessage { header, entries: entries.clone(), chunk: vec![1] };
            again.read(&out).unwrap();
            assert_eq!((again.header, again.entries, &again.chunk[..]), (header, entries, chunk));
            let mut cut =
                MemberMessage { header, entries: Vec::<Entry<String>>::new(), chunk: vec![] };
            let mut long = out.clone();
            long.push(0);
            assert!((0..out.len()).all(|length| cut.read(&out[..length]).is_err()));
            assert!(cut.read(&long).is_err());
        }
    }

    #[test]
    fn a_log_record_has_the_same_encoding_with_borrowed_and_owned_entries() {
        let (term, first, last) = (Term::new(3), Index::new(10), Index::new(13));
        let (write, entries) = (Write::Append { term, first, last }, entries());
        let written = [(write, entries.iter().collect::<Vec<_>>())];
        let written = postcard::to_stdvec(written.as_slice()).unwrap();
        let read: Vec<LogWrite<String>> = postcard::from_bytes(&written).unwrap();
        assert_eq!(read, [(write, entries)]);
    }
}
