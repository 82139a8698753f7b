//! What travels between nodes with many groups, and how the requests of clients are read.
//!
//! A node has one connection to each other node, and sends on it what all groups and the failure detector have to
//! say. A [`Batch`] is one frame with everything that the node sends to the other in one turn of its event loop, so
//! the heartbeats of a thousand groups are one frame. Clients use the frames of a single group.

use super::directory::{self, DIRECTORY};
use super::state::{CommandOf, OneOf, RequestOf, request_of};
use crate::group::raft::driver::BESIDE;
use crate::service::Service;
use crate::wire::frame::{self, Error, Kind};
use crate::wire::protocol::{MemberMessage, Outgoing, Request};
use quorate::__private::pace::Window;
use quorate::id::GroupId;
use quorate::membership::detector;
use quorate::replica::Entry;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::Read;

/// The group that frames between nodes name. No group has this number.
pub const NODES: GroupId = GroupId::new(u64::MAX);

/// A frame with more bytes than this is sent, and another one is begun. With the largest message, it is still shorter than
/// a frame may be.
const FULL: usize = 1 << 20;
/// About how many bytes an item has.
const USUAL_ITEM: usize = 32;

/// A message in a [`Batch`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound = "C: Serialize + DeserializeOwned")]
#[non_exhaustive]
pub enum Item<C> {
    /// A message of the failure detector.
    Detector(detector::Message),
    /// A message of a group.
    Group(GroupId, MemberMessage<C>),
    /// The number of the last durable record in the sender's log.
    Last(u64),
    /// A message of a group whose members have changed, with the epoch of its placement. Any other one has the epoch zero.
    InEpoch(GroupId, u64, MemberMessage<C>),
}

/// What a node sends to another one at once.
pub type Batch<S> = Vec<Item<CommandOf<S>>>;

/// The frames that are being made for one node.
#[derive(Debug, Default)]
pub(crate) struct Frames {
    frame: Vec<u8>,
    full: Vec<Vec<u8>>,
    /// The length of the last frame. The next one is usually as long.
    last: usize,
}

impl Frames {
    /// Appends an encoded item.
    pub(super) fn push(&mut self, item: &[u8]) {
        if self.frame.is_empty() {
            self.frame.reserve(self.last);
            frame::begin(&mut self.frame);
        }
        self.frame.extend_from_slice(item);
        if self.frame.len() > FULL {
            self.seal();
        }
    }

    /// Appends an item that may be a piece of a window. A frame is read only when it is whole. So several pieces in one frame would leave
    /// the link idle for a round trip.
    pub(super) fn push_piece(&mut self, item: &[u8]) {
        self.push(item);
        if item.len() >= Window::SHORT as usize {
            self.seal();
        }
    }

    fn seal(&mut self) {
        let mut frame = std::mem::take(&mut self.frame);
        // A frame that is too large counts as lost.
        if !frame.is_empty() && frame::finish(Kind::Member, NODES, &mut frame).is_ok() {
            self.last = frame.len().min(FULL);
            self.full.push(frame);
        }
    }

    /// Whether there is nothing to be sent.
    pub(super) fn is_empty(&self) -> bool {
        self.frame.is_empty() && self.full.is_empty()
    }

    /// The frames, ready to be sent.
    pub(super) fn take(&mut self) -> Vec<Vec<u8>> {
        self.seal();
        std::mem::take(&mut self.full)
    }
}

/// Encodes a message of a group as an [`Item`], into a buffer that is reused.
pub(super) fn encode_message<'a, C: Serialize + 'a>(
    (group, epoch): (GroupId, u64),
    message: &Outgoing<'_, impl Iterator<Item = &'a Entry<C>> + Clone>,
    item: &mut Vec<u8>,
) -> Result<(), Error> {
    item.clear();
    // The number of the variant, and its content.
    match epoch {
        0 => frame::append(&(1_u8, group), item)?,
        _ => frame::append(&(3_u8, group, epoch), item)?,
    }
    frame::append(message, item)
}

/// Encodes another item.
pub(super) fn encode_item(item: &Item<()>) -> Vec<u8> {
    postcard::to_stdvec(item).unwrap_or_default()
}

/// Encodes bytes that are for the node itself, as a message to a group that does not exist. A program that does not know them ignores
/// them, and no idle group wakes.
pub(super) fn encode_beside(chunk: Vec<u8>) -> Vec<u8> {
    encode_item(&Item::Group(NODES, MemberMessage { header: BESIDE, entries: Vec::new(), chunk }))
}

/// The same for a message that begins with a mark.
pub(super) fn encode_marked(topic: Topic, message: &impl Serialize) -> Vec<u8> {
    // Cannot fail, because every field can be encoded.
    encode_beside(postcard::to_extend(message, topic.mark().to_vec()).unwrap_or_default())
}

/// What a message between nodes is about that is for no replica. Its bytes begin with the mark.
#[derive(Clone, Copy)]
pub(super) enum Topic {
    Alone,
    Clock,
    Database,
    Ends,
    Map,
    Leftover,
    Gossip,
    Version,
    Trail,
}

impl Topic {
    pub(super) const fn mark(self) -> &'static [u8] {
        match self {
            Self::Alone => b"alone",
            Self::Clock => b"civil clock",
            Self::Database => b"database",
            Self::Ends => b"ends of logs",
            Self::Map => b"map",
            Self::Leftover => b"leftover",
            Self::Gossip => b"gossip",
            Self::Version => b"version",
            Self::Trail => b"trail",
        }
    }

    /// The topic of a message, and the rest of its bytes.
    pub(super) fn of(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let all = [
            Self::Alone,
            Self::Clock,
            Self::Database,
            Self::Ends,
            Self::Map,
            Self::Leftover,
            Self::Gossip,
            Self::Version,
            Self::Trail,
        ];
        all.into_iter().find_map(|it| Some((it, bytes.strip_prefix(it.mark())?)))
    }
}

/// Reads a batch, using a buffer that is reused.
///
/// # Errors
/// [`Error`]; close the stream.
pub fn read_batch<S: Service>(
    stream: &mut impl Read,
    buffer: &mut Vec<u8>,
) -> Result<Batch<S>, Error> {
    frame::read_whole(stream, buffer, Kind::Member, Some(NODES))?;
    batch_of::<S>(frame::body_of(buffer, Kind::Member, NODES)?)
}

/// The batch in the body of a frame.
pub(crate) fn batch_of<S: Service>(mut rest: &[u8]) -> Result<Batch<S>, Error> {
    let mut batch = Vec::with_capacity(rest.len().min(FULL) / USUAL_ITEM);
    while !rest.is_empty() {
        let Ok((item, after)) = postcard::take_from_bytes(rest) else {
            // An item has no length, so the following ones count as lost.
            batch.push(unreadable(rest).filter(|_| S::IS_APPLICATION.0).ok_or(Error::Malformed)?);
            break;
        };
        batch.push(item);
        rest = after;
    }
    Ok(batch)
}

/// As [`MemberMessage::unreadable`], for what [`encode_message`] has written.
fn unreadable<C>(bytes: &[u8]) -> Option<Item<C>> {
    let ((variant, group), rest): ((u8, _), _) = postcard::take_from_bytes(bytes).ok()?;
    let (epoch, rest) = match variant {
        1 => (0, rest),
        3 => postcard::take_from_bytes(rest).ok()?,
        _ => return None,
    };
    Some(Item::InEpoch(group, epoch, MemberMessage::unreadable(rest)?))
}

/// Reads the request of a client, and the group that it is for. A client may ask several groups on one connection.
///
/// # Errors
/// [`Error`]; close the stream.
pub fn read_request<S: Service>(
    stream: &mut impl Read,
    buffer: &mut Vec<u8>,
) -> Result<(GroupId, RequestOf<S>), Error> {
    let group = frame::read_whole(stream, buffer, Kind::Request, None)?;
    Ok((group, request_in::<S>(group, frame::body_of(buffer, Kind::Request, group)?)?))
}

/// The request in the body of a frame for this group.
pub(crate) fn request_in<S: Service>(group: GroupId, body: &[u8]) -> Result<RequestOf<S>, Error> {
    Ok(if group == DIRECTORY {
        let request: Request<directory::Command, directory::Query> = frame::decode(body)?;
        request_of(request, OneOf::Directory, OneOf::Directory)
    } else {
        let request: Request<S::Command, S::Query> = frame::decode(body)?;
        request_of(request, OneOf::Service, OneOf::Service)
    })
}

/// The first frame of a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum First {
    /// Another node connects.
    Node(super::known::Hello),
    /// Something else connects, and names this group: a client, or a member of a single group.
    Other(GroupId, crate::wire::introduction::FirstFrame),
}

/// Reads the first frame of a connection.
///
/// # Errors
/// [`Error`]; close the stream.
pub fn read_first(stream: &mut impl Read, buffer: &mut Vec<u8>) -> Result<First, Error> {
    let group = frame::read_whole(stream, buffer, Kind::Hello, None)?;
    first_in(group, frame::body_of(buffer, Kind::Hello, group)?)
}

/// The same, from the body of a frame for this group.
fn first_in(group: GroupId, body: &[u8]) -> Result<First, Error> {
    if group == NODES {
        return frame::decode(body).map(First::Node);
    }
    frame::decode(body).map(|first| First::Other(group, first))
}
