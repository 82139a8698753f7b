//! Reads frames that must arrive in time, such as those of the handshake. The deadline is for the whole frame, so a sender
//! cannot extend it by sending one byte at a time.

use crate::client::stream::Stream;
use quorate::id::GroupId;
use quorate_host::wire::frame::{self, Kind};
use serde::de::DeserializeOwned;
use std::io::{self, Read};
use std::time::Instant;

/// A stream whose reads fail after a deadline.
struct UntilDeadline<'a> {
    stream: &'a Stream,
    until: Instant,
}

impl Read for UntilDeadline<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        self.stream.tcp().set_read_timeout(Some(left))?;
        self.stream.read(buffer)
    }
}

/// Reads one frame, which must arrive until then.
pub(super) fn read<T: DeserializeOwned>(
    stream: &Stream,
    kind: Kind,
    group: GroupId,
    until: Instant,
) -> Result<T, frame::Error> {
    let mut limited = UntilDeadline { stream, until };
    let value = frame::read(&mut limited, &mut Vec::new(), kind, group)?;
    stream.tcp().set_read_timeout(None)?;
    Ok(value)
}
