//! Fetches a [backup](crate::storage::backup) from a running node.

use super::session::Trouble;
use crate::storage::backup::file::Backup;
use crate::storage::backup::transfer::Part;
use crate::storage::database::blocks;
use crate::wire::diagnostics::{self, PARTS};
use crate::wire::frame;
use crate::wire::protocol::ReplyBody;
use quorate::id::GroupId;
use std::io;

/// The client's side: which requests to send, and the backup in the answers. All requests go over one connection.
#[derive(Debug, Default)]
pub struct Download {
    parts: u64,
    /// The number of the first request, unless it is that of a plain backup.
    first: Option<u64>,
    file: Vec<u8>,
}

impl Download {
    /// Fetches the newest certified state that a member of a hybrid group has. Check it with [`Trust`](crate::start::certified::Trust).
    #[must_use]
    pub fn certified() -> Self {
        Self { first: Some(diagnostics::CERTIFIED_BACKUP), ..Self::default() }
    }

    /// Fetches the present state of a hybrid group from a member that may lie. Never restore that.
    #[doc(hidden)]
    #[must_use]
    pub fn unsigned() -> Self {
        Self { first: Some(diagnostics::UNSIGNED_STATE), ..Self::default() }
    }

    /// Fetches the log of a hybrid replica with its node's signature, for the recovery of its group.
    #[doc(hidden)]
    #[must_use]
    pub fn signed_log() -> Self {
        Self { first: Some(diagnostics::SIGNED_LOG), ..Self::default() }
    }

    /// Whether it was made by [`certified`](Self::certified).
    #[must_use]
    pub const fn is_certified(&self) -> bool {
        matches!(self.first, Some(diagnostics::CERTIFIED_BACKUP))
    }

    /// The frame of the next request.
    ///
    /// # Errors
    /// As [`frame::encode`].
    pub fn request(&self, group: GroupId) -> Result<Vec<u8>, frame::Error> {
        let first = self.first.filter(|_| self.parts == 0);
        let number = first.unwrap_or(diagnostics::BACKUP.saturating_sub(self.parts));
        diagnostics::request_under(number, group)
    }

    /// Takes an answer. Returns the backup once it is complete. `None` means that there is another request to send.
    ///
    /// # Errors
    /// [`Trouble`], if the node gives no backup. Begin again, with this node or another.
    pub fn hear(&mut self, answer: ReplyBody<(), Part>) -> Result<Option<Backup>, Trouble> {
        let part = part_in(answer)?;
        self.parts = self.parts.saturating_add(1);
        self.file.extend_from_slice(&part.bytes);
        if (self.file.len() as u64) < part.size && !part.bytes.is_empty() && self.parts < PARTS {
            return Ok(None);
        }
        Backup::from_bytes(&self.file).map(Some).map_err(|_| damaged())
    }
}

fn part_in(answer: ReplyBody<(), Part>) -> Result<Part, Trouble> {
    match answer {
        ReplyBody::Answer(part) => Ok(part),
        ReplyBody::Busy(why) => Err(Trouble::passing(why)),
        ReplyBody::Rejected(why) => Err(Trouble::lasting(why)),
        ReplyBody::NotLeader { .. } | ReplyBody::Unknown => {
            Err(Trouble::passing("knows no leader"))
        }
        ReplyBody::Status(_) => {
            Err(Trouble::lasting("runs an older version, which gives no backup; update it"))
        }
        _ => Err(damaged()),
    }
}

fn damaged() -> Trouble {
    Trouble::passing("has sent a part of a backup that does not fit the others")
}

/// Copies the backup of a [`Database`](crate::service::database::Database) from one node, and checks it on the way. `ask` sends the frame of
/// a request, always on the same connection, and returns the answer. Returns the number of bytes.
///
/// # Errors
/// [`Trouble`]. `to` has no whole backup then.
pub fn copy_export(
    group: GroupId,
    ask: impl FnMut(&[u8]) -> Result<ReplyBody<(), Part>, Trouble>,
    to: &mut dyn io::Write,
) -> Result<u64, Trouble> {
    let mut parts =
        Parts { group, ask, to, count: 0, bytes: 0, part: io::Cursor::default(), trouble: None };
    let checked = blocks::Reader::new(&mut parts).finish();
    match (parts.trouble, checked) {
        (Some(trouble), _) => Err(trouble),
        (None, Err(why)) => Err(Trouble::passing(format!("has sent a damaged backup: {why}"))),
        (None, Ok(())) => Ok(parts.bytes),
    }
}

/// Asks for one part after the other, and writes each.
struct Parts<'a, F> {
    group: GroupId,
    ask: F,
    to: &'a mut dyn io::Write,
    count: u64,
    bytes: u64,
    part: io::Cursor<Vec<u8>>,
    trouble: Option<Trouble>,
}

impl<F: FnMut(&[u8]) -> Result<ReplyBody<(), Part>, Trouble>> Parts<'_, F> {
    fn fetch(&mut self) -> Result<(), Trouble> {
        let request = diagnostics::request_under(diagnostics::EXPORT - self.count, self.group);
        let Part { bytes, .. } = match (self.ask)(&request.map_err(|it| Trouble::lost(&it))?)? {
            ReplyBody::Status(_) => return Err(Trouble::lasting("has no database; use `backup`")),
            other => part_in(other)?,
        };
        self.to.write_all(&bytes).map_err(|it| {
            Trouble::lasting(format!("has sent a backup that cannot be written: {it}"))
        })?;
        (self.count, self.bytes, self.part) =
            (self.count + 1, self.bytes + bytes.len() as u64, io::Cursor::new(bytes));
        Ok(())
    }
}

impl<F: FnMut(&[u8]) -> Result<ReplyBody<(), Part>, Trouble>> io::Read for Parts<'_, F> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.part.position() == self.part.get_ref().len() as u64 {
            self.trouble = self.fetch().err();
        }
        self.part.read(into)
    }
}
