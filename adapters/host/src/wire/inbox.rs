//! A buffer for the bytes of a stream that are not decoded yet. Reading may stop in the middle of a frame,
//! and the next read continues there.

use super::frame::{self, Error, Kind};
use super::protocol::MemberMessage;
use quorate::id::GroupId;
use serde::de::DeserializeOwned;

/// Bytes that were received and not yet decoded as frames.
#[derive(Debug, Default)]
pub struct Inbox {
    bytes: Vec<u8>,
    /// The offset of the first frame that was not taken.
    at: usize,
}

impl Inbox {
    /// Removes the first frame, if it has arrived completely. The header of an incomplete frame is checked,
    /// so the buffer never holds more than the longest frame of that kind and what arrived together with it.
    ///
    /// # Errors
    /// [`Error`]; read no more from this stream.
    pub fn take<T: DeserializeOwned>(
        &mut self,
        expected: Kind,
        group: GroupId,
    ) -> Result<Option<T>, Error> {
        self.take_by(expected, group, |whole| frame::value_of(whole, expected, group))
    }

    /// As [`take`](Self::take), for a member's message in either form.
    ///
    /// # Errors
    /// As [`take`](Self::take).
    pub fn take_message<C: DeserializeOwned>(
        &mut self,
        group: GroupId,
    ) -> Result<Option<MemberMessage<C>>, Error> {
        self.take_by(Kind::Member, group, |whole| MemberMessage::of_frame(whole, group))
    }

    fn take_by<T>(
        &mut self,
        expected: Kind,
        group: GroupId,
        decode: impl FnOnce(&[u8]) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        let here = self.bytes.get(self.at..).unwrap_or_default();
        let Some(head) = here.first_chunk() else { return Ok(None) };
        let length = frame::read_head(head, expected, group)?;
        let Some(whole) = here.get(..length) else { return Ok(None) };
        let value = decode(whole)?;
        self.at = self.at.saturating_add(length);
        Ok(Some(value))
    }

    /// The buffer to append received bytes to.
    pub fn room(&mut self) -> &mut Vec<u8> {
        self.bytes.drain(..self.at.min(self.bytes.len()));
        self.at = 0;
        &mut self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId::new(7);

    #[test]
    fn frames_that_arrive_in_pieces_are_decoded_in_order() {
        let frames: Vec<u8> =
            (1..=3_u64).flat_map(|n| frame::encode(Kind::Request, GROUP, &n).unwrap()).collect();
        for piece in 1..=frames.len() {
            let (mut inbox, mut taken) = (Inbox::default(), Vec::new());
            for bytes in frames.chunks(piece) {
                inbox.room().extend_from_slice(bytes);
                while let Some(n) = inbox.take::<u64>(Kind::Request, GROUP).unwrap() {
                    taken.push(n);
                }
            }
            assert_eq!(taken, [1, 2, 3], "pieces of {piece}");
            assert!(inbox.room().is_empty());
        }
    }
}
