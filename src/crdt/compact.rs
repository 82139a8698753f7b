//! The short encoding of many dots: each by its difference from the one before.

use super::{Actor, Dot};
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;

/// Begins an encoding that needs rules 3. Earlier ones begin with a count of actors, which is never so high.
pub(super) const NEW_FORM: u16 = u16::MAX;

/// Whether the bytes begin with [`NEW_FORM`]. If so, takes it.
pub(super) fn is_new_form(bytes: &mut &[u8]) -> bool {
    bytes.strip_prefix(&NEW_FORM.to_le_bytes()).map(|rest| *bytes = rest).is_some()
}

/// About how many bytes a dot takes.
pub(super) const DOT_BYTES: usize = 4;

/// The dot that was encoded or decoded last.
pub(super) struct Dots(Dot);

impl Dots {
    /// Writes the difference of the timestamps, whose lowest bit is its sign. A difference of minus zero announces another actor.
    pub(super) fn encode<S: Sink + ?Sized>(
        &mut self,
        dot: Dot,
        sink: &mut S,
    ) -> Result<(), NoRoom> {
        let last = core::mem::replace(&mut self.0, dot);
        if dot.actor != last.actor {
            encode_number(1, sink)?;
            encode_number(dot.actor.0.wrapping_add(1), sink)?;
        }
        // No dot has a timestamp of zero or above 2^63, so the difference has 63 bits.
        let difference = number_of(dot.stamp).abs_diff(number_of(last.stamp));
        encode_number(difference << 1 | u64::from(dot.stamp < last.stamp), sink)
    }

    pub(super) fn decode(&mut self, bytes: &mut &[u8]) -> Result<Dot, Malformed> {
        let Dot { mut actor, stamp } = self.0;
        let mut number = decode_number(bytes)?;
        if number == 1 {
            actor = Actor(decode_number(bytes)?.wrapping_sub(1));
            number = decode_number(bytes)?;
            if number == 1 || actor == self.0.actor {
                return Err(Malformed);
            }
        }
        let (last, difference) = (number_of(stamp), number >> 1);
        let next = if number & 1 == 0 {
            last.checked_add(difference)
        } else {
            last.checked_sub(difference)
        };
        let stamp = Stamp::ZERO.plus(next.ok_or(Malformed)?);
        self.0 = Dot { stamp, actor };
        if stamp > Stamp::ZERO && stamp <= Dot::LATEST { Ok(self.0) } else { Err(Malformed) }
    }

    const fn new() -> Self {
        Self(Dot { stamp: Stamp::ZERO.plus(1), actor: Actor::LOG })
    }

    /// Writes how many items there are, and each of them.
    pub(super) fn encode_all<I, S: Sink + ?Sized>(
        count: usize,
        mut items: impl Iterator<Item = I>,
        sink: &mut S,
        mut encode: impl FnMut(&mut Self, I, &mut S) -> Result<(), NoRoom>,
    ) -> Result<(), NoRoom> {
        encode_number(count as u64, sink)?;
        let mut dots = Self::new();
        items.try_for_each(|it| encode(&mut dots, it, sink))
    }

    pub(super) fn decode_all(
        bytes: &mut &[u8],
        mut decode: impl FnMut(&mut Self, &mut &[u8]) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        let mut dots = Self::new();
        (0..decode_number(bytes)?).try_for_each(|_| decode(&mut dots, bytes))
    }

    /// Writes which change removed which value.
    pub(super) fn encode_removals<S: Sink + ?Sized>(
        count: usize,
        removals: impl Iterator<Item = (Dot, Dot)>,
        sink: &mut S,
    ) -> Result<(), NoRoom> {
        let mut values = Self::new();
        Self::encode_all(count, removals, sink, |changes, (by, removed), sink| {
            changes.encode(by, sink)?;
            values.encode(removed, sink)
        })
    }

    pub(super) fn decode_removals(
        bytes: &mut &[u8],
        mut take: impl FnMut((Dot, Dot)) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        let mut values = Self::new();
        Self::decode_all(bytes, |changes, bytes| {
            take((changes.decode(bytes)?, values.decode(bytes)?))
        })
    }
}

const fn number_of(stamp: Stamp) -> u64 {
    stamp.millis() << 16 | stamp.counter() as u64
}

/// Seven bits in each byte, the lowest first (LEB128).
fn encode_number<S: Sink + ?Sized>(mut number: u64, sink: &mut S) -> Result<(), NoRoom> {
    while number > 0x7f {
        sink.put(&[(number & 0x7f) as u8 | 0x80])?;
        number >>= 7;
    }
    sink.put(&[(number & 0x7f) as u8])
}

/// Takes only the shortest encoding, so that each number has one.
fn decode_number(bytes: &mut &[u8]) -> Result<u64, Malformed> {
    let mut number = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = u8::decode(bytes)?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            let is_sound = (shift == 0 || byte > 0) && (shift < 63 || byte == 1);
            return if is_sound { Ok(number) } else { Err(Malformed) };
        }
    }
    Err(Malformed)
}
