//! Where a member encodes its frames and records.
//!
//! With an allocator everything is encoded once, into a buffer that is used again if the host [only borrows](crate::Outbox::perform) it.
//! A board encodes straight into each destination, so its flash has one copy of each encoder and its RAM no buffer.

use super::{Output, log};
use crate::bounded::{List, Scratch};
use crate::codec::{Codec, NoRoom, Sink};
use crate::limits::{FRAME, MOST, by_backend, inline};
use crate::{group, replica};

/// What an [`Encoding`] writes to.
#[cfg(feature = "alloc")]
pub(super) type Target<'a> = Buffer;
#[cfg(not(feature = "alloc"))]
pub(super) type Target<'a> = dyn Sink + 'a;

#[cfg(feature = "alloc")]
pub(super) struct Buffer(pub(super) alloc::vec::Vec<u8>);

#[cfg(feature = "alloc")]
impl Buffer {
    /// As with `dyn Sink`, the caller need not import the trait.
    #[inline(always)]
    pub(super) fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.0.put(bytes)
    }
}

#[cfg(feature = "alloc")]
impl Sink for Buffer {
    #[inline(always)]
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.0.put(bytes)
    }
}

/// Something that writes itself, in the same way each time.
pub(super) type Encoding<'a> = &'a dyn Fn(&mut Target<'_>) -> Result<(), NoRoom>;

/// The room of bytes that the host has only borrowed.
pub(super) type Spare = Scratch<u8, FRAME>;

/// A new buffer has room for so many bytes, which most frames and records do not exceed.
#[cfg(feature = "alloc")]
pub(super) const USUAL: usize = 256;

/// What a member keeps from step to step, only to save allocations.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Buffers {
    pub(super) frame: Spare,
    pub(super) new_entries: Scratch<u8, { by_backend(usize::MAX, 0) }>,
    pub(super) entries: Scratch<log::Entry, { MOST.batch }>,
    pub(super) of_replica: Scratch<replica::Output, { inline(5 * MOST.members + 20) }>,
    pub(super) of_group: Scratch<group::Output, { group::UNDRAINED }>,
}

impl Output {
    #[inline]
    pub(super) fn into_spare(self) -> Spare {
        let mut spare = Spare::default();
        if let Self::Send { mut bytes, .. }
        | Self::Answer { mut bytes, .. }
        | Self::Append { mut bytes, .. } = self
        {
            spare.keep(&mut bytes);
        }
        spare
    }
}

/// The bytes of an encoding, if they are at most `most`.
pub(super) fn bytes_of<const N: usize>(most: usize, it: Encoding<'_>) -> Option<List<u8, N>> {
    bytes_in(&mut Scratch::default(), most, it)
}

/// The same in this room.
#[inline(always)]
pub(super) fn bytes_in<const N: usize>(
    room: &mut Scratch<u8, N>,
    most: usize,
    it: Encoding<'_>,
) -> Option<List<u8, N>> {
    bytes_after(room, most, &(), it)
}

/// The same with a head before the encoding.
#[cfg(feature = "alloc")]
#[inline(always)]
pub(super) fn bytes_after<const N: usize>(
    room: &mut Scratch<u8, N>,
    most: usize,
    head: &impl Codec,
    it: Encoding<'_>,
) -> Option<List<u8, N>> {
    let mut buffer = Buffer(room.take().into_vec());
    buffer.0.reserve(USUAL);
    head.encode(&mut buffer).ok()?;
    it(&mut buffer).ok().filter(|()| buffer.0.len() <= most)?;
    List::from_vec(buffer.0)
}

#[cfg(not(feature = "alloc"))]
#[inline(always)]
pub(super) fn bytes_after<const N: usize>(
    _: &mut Scratch<u8, N>,
    most: usize,
    head: &impl Codec,
    it: Encoding<'_>,
) -> Option<List<u8, N>> {
    let mut bytes = List::new();
    head.encode::<dyn Sink>(&mut bytes).ok()?;
    (it(&mut bytes).is_ok() && bytes.len() <= most).then_some(bytes)
}

/// Writes an encoding to any sink.
#[cfg(feature = "alloc")]
pub(super) fn write(it: Encoding<'_>, sink: &mut dyn Sink) -> Result<(), NoRoom> {
    sink.put(&bytes_of::<{ usize::MAX }>(usize::MAX, it).ok_or(NoRoom)?)
}

#[cfg(not(feature = "alloc"))]
#[inline(always)]
pub(super) fn write(it: Encoding<'_>, sink: &mut dyn Sink) -> Result<(), NoRoom> {
    it(sink)
}

pub(super) fn length_of(it: Encoding<'_>) -> usize {
    let mut count = crate::codec::Count(0);
    let _ = write(it, &mut count);
    count.0
}
