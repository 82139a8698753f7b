//! Fetches a [backup](crate::storage::backup) from a running node.

use super::session::Trouble;
use crate::storage::backup::file::Backup;
use crate::storage::backup::transfer::Part;
use crate::wire::diagnostics::{self, PARTS};
use crate::wire::frame;
use crate::wire::protocol::ReplyBody;
use quorate::id::GroupId;

/// The client's side: which requests to send, and the backup in the answers. All requests go over one connection.
#[derive(Debug, Default)]
pub struct Download {
    parts: u64,
    is_certified: bool,
    file: Vec<u8>,
}

impl Download {
    /// Fetches the newest certified state that a member of a hybrid group has. Check it with [`Trust`](crate::start::certified::Trust).
    #[must_use]
    pub fn certified() -> Self {
        Self { is_certified: true, ..Self::default() }
    }

    /// Whether it was made by [`certified`](Self::certified).
    #[must_use]
    pub const fn is_certified(&self) -> bool {
        self.is_certified
    }

    /// The frame of the next request.
    ///
    /// # Errors
    /// As [`frame::encode`].
    pub fn request(&self, group: GroupId) -> Result<Vec<u8>, frame::Error> {
        let number = match self.parts {
            0 if self.is_certified => diagnostics::CERTIFIED_BACKUP,
            parts => diagnostics::BACKUP.saturating_sub(parts),
        };
        diagnostics::request_under(number, group)
    }

    /// Takes an answer. Returns the backup once it is complete. `None` means that there is another request to send.
    ///
    /// # Errors
    /// [`Trouble`], if the node gives no backup. Begin again, with this node or another.
    pub fn hear(&mut self, answer: ReplyBody<(), Part>) -> Result<Option<Backup>, Trouble> {
        let part = match answer {
            ReplyBody::Answer(part) => part,
            ReplyBody::Busy(why) => return Err(Trouble::passing(why)),
            ReplyBody::Rejected(why) => return Err(Trouble::lasting(why)),
            ReplyBody::NotLeader { .. } | ReplyBody::Unknown => {
                return Err(Trouble::passing("knows no leader"));
            }
            ReplyBody::Status(_) => {
                return Err(Trouble::lasting(
                    "runs an older version, which gives no backup; update it",
                ));
            }
            _ => return Err(damaged()),
        };
        self.parts = self.parts.saturating_add(1);
        self.file.extend_from_slice(&part.bytes);
        if (self.file.len() as u64) < part.size && !part.bytes.is_empty() && self.parts < PARTS {
            return Ok(None);
        }
        Backup::from_bytes(&self.file).map(Some).map_err(|_| damaged())
    }
}

fn damaged() -> Trouble {
    Trouble::passing("has sent a part of a backup that does not fit the others")
}
