//! Several frames in one buffer.

use crate::limits::FRAME;
use std::io;

/// Frames for one peer, or from one. In its [bytes](Self::as_bytes) each frame follows its length, which is a little-endian `u32`.
///
/// ```
/// # use quorate_member::Frames;
/// let mut frames = Frames::default();
/// frames.push(b"one");
/// let mut received = frames.as_bytes().to_vec();
/// assert!(Frames::take_from(&mut received)?.iter().eq([b"one"]));
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Frames(Vec<u8>);

/// The length of the first frame, and the bytes from that frame on.
fn head(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    Some((u32::from_le_bytes(*length) as usize, rest))
}

impl Frames {
    /// Adds a frame. An empty one only shows that a connection lives.
    pub fn push(&mut self, frame: &[u8]) {
        let length = u32::try_from(frame.len()).unwrap_or(u32::MAX);
        self.0.extend_from_slice(&length.to_le_bytes());
        self.0.extend_from_slice(frame);
    }

    /// The frames that are not empty.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut left = self.as_bytes();
        let next = move || {
            let (length, rest) = head(left)?;
            left = rest;
            left.split_off(..length)
        };
        std::iter::from_fn(next).filter(|it| !it.is_empty())
    }

    /// What to write into a stream.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Takes the whole frames from the front of what a stream has brought. The beginning of the next one stays.
    ///
    /// # Errors
    /// If a frame is longer than [`FRAME`]. End the stream then.
    pub fn take_from(received: &mut Vec<u8>) -> io::Result<Self> {
        let mut left = &received[..];
        while let Some((length, rest)) = head(left) {
            if length > FRAME {
                let why = format!("a frame has {length} bytes, and the limit is {FRAME}");
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
            let Some(next) = rest.get(length..) else { break };
            left = next;
        }
        let whole = received.len() - left.len();
        if whole == 0 {
            return Ok(Self::default());
        }
        let rest = received.split_off(whole);
        Ok(Self(std::mem::replace(received, rest)))
    }
}
