//! Frames: the format of messages on a stream.
//!
//! | offset | size | content |
//! |---|---|---|
//! | 0 | 4 | length of the body in bytes, little-endian |
//! | 4 | 1 | version of this format |
//! | 5 | 1 | kind of body |
//! | 6 | 2 | zero |
//! | 8 | 8 | group, little-endian |
//! | 16 | – | the body: the value in `postcard`'s format |
//! | end | 4 | CRC-32C of all bytes before it, little-endian |
//!
//! Length, version, group and kind are checked before the body is read, so an unknown peer cannot make the
//! reader wait for much or allocate much. Each kind has its own limit for the body: [`Kind::most`].

use crate::disk::checksum::crc32c;
use postcard::ser_flavors::Flavor;
use quorate::id::GroupId;
use quorate::limits;
use serde::{Serialize, de::DeserializeOwned};
use std::fmt;
use std::io::{self, Read};

/// The version of the format that this program uses.
pub const VERSION: u8 = 1;

/// The most bytes in a body of any kind.
pub const MOST: usize = 16 << 20;

/// The most bytes in a client's request, unless it has a [long command](MOST_LONG_REQUEST). A message to a member has room for such
/// requests, with up to a hundred bytes of overhead each, whatever the state machine says that they weigh.
pub const MOST_REQUEST: usize = 16_000;

/// The most bytes in a request with an unsigned command. Only a `Server` reads such a frame, and only a few at a time. The functions of
/// this module keep to [`Kind::most`]; `Request::encode` makes the frame.
pub const MOST_LONG_REQUEST: usize = limits::SERVER.batch_bytes as usize + 100;

/// The most bytes in a hello.
const MOST_HELLO: usize = 1_024;

/// The most entries in a message. A longer batch is sent in two messages, so that its long commands fit too: they may have twice the
/// bytes that they weigh.
pub(crate) const MOST_ENTRIES: usize = 896;

const _: () = assert!((MOST_REQUEST + 100) * MOST_ENTRIES + 2 * MOST_LONG_REQUEST <= MOST);
const _: () = assert!(limits::SERVER.batch <= 2 * MOST_ENTRIES);

/// The bytes before the body.
pub const HEAD: usize = 16;

/// The bytes after the body: the checksum.
const SUM: usize = 4;

/// Most frames have at most so many bytes, so their buffer is allocated once.
pub(crate) const USUAL: usize = 120;

/// The bytes of a value of ours that has signatures. A vector that began empty would be moved seven times on the way.
pub(crate) fn bytes_of<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(8 * USUAL);
    // Encoding into memory cannot fail.
    append(value, &mut bytes).map(|()| bytes).unwrap_or_default()
}

/// The kind of a body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// The first frame in each direction: a hello or the answer to it.
    Hello = 0,
    /// A message from a member to a member.
    Member = 1,
    /// A request from a client to a member.
    Request = 2,
    /// A reply from a member to a client.
    Reply = 3,
}

impl Kind {
    /// The most bytes in a body of this kind.
    #[must_use]
    pub const fn most(self) -> usize {
        match self {
            Self::Hello => MOST_HELLO,
            Self::Request => MOST_REQUEST,
            Self::Member | Self::Reply => MOST,
        }
    }

    const fn of(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Hello),
            1 => Some(Self::Member),
            2 => Some(Self::Request),
            3 => Some(Self::Reply),
            _ => None,
        }
    }
}

/// Why a frame was refused. The connection should be closed.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The other end closed the connection.
    Closed,
    /// The connection failed.
    Io(io::Error),
    /// The length is beyond [`Kind::most`]. The peer probably uses another protocol.
    Oversize {
        /// The length in the frame's header.
        length: usize,
    },
    /// The peer uses another version of the format.
    Version {
        /// Its version.
        theirs: u8,
    },
    /// The frame is for another group.
    Group {
        /// Its group.
        theirs: GroupId,
    },
    /// The checksum is wrong: the bytes were changed in transit, or are no frame.
    Checksum,
    /// The checksum is right, but the body cannot be decoded or is not expected here.
    Malformed,
    /// The value to be sent is too large.
    TooLarge {
        /// Its length.
        length: usize,
    },
    /// The peer's certificate does not allow what it wants. The text says why.
    Forbidden(String),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Closed => f.write_str("the connection was closed"),
            Self::Io(error) => error.fmt(f),
            Self::Oversize { length } => {
                write!(
                    f,
                    "a frame claims {length} bytes, too many for its kind: it is no quorate frame"
                )
            }
            Self::Version { theirs } => {
                write!(f, "the other end speaks version {theirs}, this program {VERSION}")
            }
            Self::Group { theirs } => write!(f, "the frame is for group {theirs}, not this one"),
            Self::Checksum => f.write_str("a frame's checksum is wrong: it is damaged"),
            Self::Malformed => f.write_str("a frame has an unexpected content"),
            Self::TooLarge { length } => write!(f, "a message of {length} bytes is too large"),
            Self::Forbidden(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => Self::Closed,
            _ => Self::Io(error),
        }
    }
}

/// Encodes a value as a frame.
///
/// # Errors
/// [`Error::TooLarge`], or [`Error::Malformed`] if the value cannot be encoded.
pub fn encode<T: Serialize>(kind: Kind, group: GroupId, value: &T) -> Result<Vec<u8>, Error> {
    let mut frame = Vec::with_capacity(USUAL);
    encode_into(kind, group, value, &mut frame)?;
    Ok(frame)
}

/// Encodes a value as a frame into a buffer that is reused. The former content of the buffer is replaced.
///
/// # Errors
/// As [`encode`]. The content of the buffer is undefined then.
pub fn encode_into<T: Serialize>(
    kind: Kind,
    group: GroupId,
    value: &T,
    frame: &mut Vec<u8>,
) -> Result<(), Error> {
    begin(frame);
    append(value, frame)?;
    finish(kind, group, frame)
}

/// Begins a frame whose body has several values.
#[inline]
pub(crate) fn begin(frame: &mut Vec<u8>) {
    frame.clear();
    frame.extend_from_slice(&[0; HEAD]);
}

/// Appends a value to the body of a frame.
#[inline]
pub(crate) fn append<T: Serialize>(value: &T, frame: &mut Vec<u8>) -> Result<(), Error> {
    postcard::serialize_with_flavor(value, Tail(frame)).map_err(|_| Error::Malformed)
}

/// Ends a frame: writes its header and its checksum.
#[inline(always)]
pub(crate) fn finish(kind: Kind, group: GroupId, frame: &mut Vec<u8>) -> Result<(), Error> {
    finish_within((kind, kind.most()), group, frame)
}

/// As [`finish`], with another limit for the body.
#[inline(always)]
pub(crate) fn finish_within(
    (kind, most): (Kind, usize),
    group: GroupId,
    frame: &mut Vec<u8>,
) -> Result<(), Error> {
    let length = frame.len().saturating_sub(HEAD);
    let Some(short) = u32::try_from(length).ok().filter(|_| length <= most) else {
        return Err(Error::TooLarge { length });
    };
    let mut head = [0; HEAD];
    head[..4].copy_from_slice(&short.to_le_bytes());
    (head[4], head[5]) = (VERSION, kind as u8);
    head[8..].copy_from_slice(&group.number().to_le_bytes());
    if let Some(front) = frame.first_chunk_mut::<HEAD>() {
        *front = head;
    }
    let sum = crc32c(frame);
    frame.extend_from_slice(&sum.to_le_bytes());
    Ok(())
}

/// Makes `postcard` append the body to the bytes in the buffer.
struct Tail<'a>(&'a mut Vec<u8>);

impl Flavor for Tail<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        match bytes {
            // Most numbers take one byte, for which a call to copy would cost more than the copy.
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

/// Checks a complete frame and returns its body.
///
/// # Errors
/// [`Error`]; read no more from its source.
#[inline(always)]
pub fn body_of(frame: &[u8], expected: Kind, group: GroupId) -> Result<&[u8], Error> {
    body_within(frame, (expected, expected.most()), group)
}

/// As [`body_of`], with another limit for the body.
#[inline(always)]
pub(crate) fn body_within(
    frame: &[u8],
    expected: (Kind, usize),
    group: GroupId,
) -> Result<&[u8], Error> {
    let Some(head) = frame.first_chunk() else { return Err(Error::Closed) };
    let whole = head_within(head, expected, group)?;
    if frame.len() != whole {
        return Err(Error::Closed);
    }
    let Some((covered, sum)) = frame.split_last_chunk::<SUM>() else { return Err(Error::Closed) };
    if crc32c(covered) != u32::from_le_bytes(*sum) {
        return Err(Error::Checksum);
    }
    Ok(covered.get(HEAD..).unwrap_or(&[]))
}

/// Checks a frame's header, and returns the length of the whole frame.
///
/// # Errors
/// [`Error`]; read no more from its source.
#[inline]
pub fn read_head(head: &[u8; HEAD], expected: Kind, group: GroupId) -> Result<usize, Error> {
    head_within(head, (expected, expected.most()), group)
}

/// As [`read_head`], with another limit for the body.
#[inline]
pub(crate) fn head_within(
    head: &[u8; HEAD],
    (expected, most): (Kind, usize),
    group: GroupId,
) -> Result<usize, Error> {
    let head = u128::from_le_bytes(*head);
    let (length, form) = (head as u32 as usize, ((head >> 32) as u32).to_le_bytes());
    let theirs = GroupId::new((head >> 64) as u64);
    if length <= most && form == [VERSION, expected as u8, 0, 0] && theirs == group {
        return Ok(length.saturating_add(HEAD + SUM));
    }
    Err(fault_of(length, form, (theirs != group).then_some(theirs)))
}

/// What is wrong with a header that was refused.
#[cold]
fn fault_of(length: usize, form: [u8; 4], other_group: Option<GroupId>) -> Error {
    match (form, other_group) {
        // A record of the TLS handshake, with a ClientHello.
        ([_, 1, 0, _], _) if matches!(length.to_le_bytes(), [0x16, 3, 1..=3, ..]) => {
            Error::Forbidden("it begins with TLS, and this node has no [tls]".to_owned())
        }
        _ if length > MOST => Error::Oversize { length },
        ([theirs, ..], _) if theirs != VERSION => Error::Version { theirs },
        (_, Some(theirs)) => Error::Group { theirs },
        ([_, kind, 0, 0], _) if Kind::of(kind).is_some_and(|kind| length > kind.most()) => {
            Error::Oversize { length }
        }
        _ => Error::Malformed,
    }
}

/// Checks a complete frame and decodes its value.
///
/// # Errors
/// [`Error`]; read no more from its source.
pub fn value_of<T: DeserializeOwned>(
    frame: &[u8],
    expected: Kind,
    group: GroupId,
) -> Result<T, Error> {
    decode(body_of(frame, expected, group)?)
}

/// Decodes the body of a frame.
#[inline]
pub(crate) fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    match postcard::take_from_bytes(body) {
        Ok((value, [])) => Ok(value),
        _ => Err(Error::Malformed),
    }
}

/// Reads a frame of the expected kind from a stream, using a buffer that is reused.
///
/// # Errors
/// [`Error`]; close the stream.
pub fn read<T: DeserializeOwned>(
    stream: &mut impl Read,
    buffer: &mut Vec<u8>,
    expected: Kind,
    group: GroupId,
) -> Result<T, Error> {
    read_whole(stream, buffer, expected, Some(group))?;
    value_of(buffer, expected, group)
}

/// The group that a header names.
pub(crate) const fn group_in(head: &[u8; HEAD]) -> GroupId {
    GroupId::new((u128::from_le_bytes(*head) >> 64) as u64)
}

/// Reads a frame of the expected kind into a buffer, and returns its group: the expected one, or any if there is none.
pub(crate) fn read_whole(
    stream: &mut impl Read,
    buffer: &mut Vec<u8>,
    expected: Kind,
    group: Option<GroupId>,
) -> Result<GroupId, Error> {
    let mut head = [0; HEAD];
    stream.read_exact(&mut head)?;
    let group = group.unwrap_or(group_in(&head));
    let rest = read_head(&head, expected, group)?.saturating_sub(HEAD);
    // The buffer grows as bytes arrive, and not by the length that the header claims.
    buffer.clear();
    buffer.extend_from_slice(&head);
    stream.take(u64::try_from(rest).unwrap_or(u64::MAX)).read_to_end(buffer)?;
    Ok(group)
}

/// Whole frames, one after the other, whose headers and checksums are checked.
#[cfg(feature = "node")]
pub(crate) struct Frames(pub(crate) Vec<u8>);

#[cfg(feature = "node")]
impl fmt::Debug for Frames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

#[cfg(feature = "node")]
impl Frames {
    /// The group and the body of each frame.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (GroupId, &[u8])> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let (head, after) = rest.split_first_chunk::<HEAD>()?;
            let (body, after) =
                after.split_at_checked(u128::from_le_bytes(*head) as u32 as usize)?;
            rest = after.get(SUM..)?;
            Some((group_in(head), body))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId::new(7);

    fn sample() -> Vec<u8> {
        encode(Kind::Request, GROUP, &("scope", 10_u64)).unwrap()
    }

    fn read_all(mut bytes: &[u8]) -> Result<(String, u64), Error> {
        read(&mut bytes, &mut Vec::new(), Kind::Request, GROUP)
    }

    #[test]
    fn the_bytes_of_a_frame_are_as_documented() {
        let frame = encode(Kind::Hello, GroupId::new(1), &3_u8).unwrap();
        assert_eq!(frame[..HEAD], [1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(frame[HEAD..frame.len() - SUM], [3]);
        assert_eq!(frame[frame.len() - SUM..], crc_fast::crc32_iscsi(&frame[..17]).to_le_bytes());
    }

    #[test]
    fn every_flipped_bit_and_every_truncation_is_detected() {
        let frame = sample();
        assert_eq!(read_all(&frame).unwrap(), ("scope".to_owned(), 10));
        for bit in 0..frame.len() * 8 {
            let mut flipped = frame.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(read_all(&flipped).is_err(), "bit {bit}");
        }
        for length in 0..frame.len() {
            assert!(matches!(read_all(&frame[..length]), Err(Error::Closed)), "cut at {length}");
        }
    }

    #[test]
    fn an_oversize_frame_is_refused_before_its_body_is_read() {
        let mut frame = sample();
        frame[..4].copy_from_slice(&u32::MAX.to_le_bytes());
        assert!(matches!(read_all(&frame), Err(Error::Oversize { .. })));
    }

    #[test]
    fn an_unidentified_peer_can_announce_only_a_short_frame() {
        let long = vec![0_u8; MOST_REQUEST];
        assert!(matches!(encode(Kind::Request, GROUP, &long), Err(Error::TooLarge { .. })));
        let member = encode(Kind::Member, GROUP, &long).unwrap();
        let mut hello = member.clone();
        hello[5] = Kind::Hello as u8;
        for (frame, is_oversize) in [(&hello, true), (&member, false)] {
            let head = &mut &frame[..HEAD];
            let refused = read::<Vec<u8>>(head, &mut Vec::new(), Kind::Hello, GROUP).unwrap_err();
            assert_eq!(matches!(refused, Error::Oversize { .. }), is_oversize, "{refused}");
            assert_eq!(matches!(refused, Error::Malformed), !is_oversize, "{refused}");
        }
    }

    #[test]
    fn another_group_or_version_is_reported_as_such_and_not_as_damage() {
        let other = encode(Kind::Request, GroupId::new(8), &1_u8).unwrap();
        assert!(matches!(read_all(&other), Err(Error::Group { theirs }) if theirs.number() == 8));
        let mut newer = sample();
        newer[4] = 9;
        assert!(matches!(read_all(&newer), Err(Error::Version { theirs: 9 })));
    }
}
