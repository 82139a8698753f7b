//! The allowance for the responses in a snapshot.
//!
//! A snapshot contains each client's last response, and no command removes one. So clients that get long responses and never return would
//! make a state too large for good. When the responses exceed their allowance or the room below a ceiling, snapshots leave the oldest out.
//! The sessions stay, so no command takes effect twice. A member that began from such a snapshot can only say that the command is
//! [superseded](super::Outcome::Superseded); the others still have the response in memory.
//!
//! All members leave the same responses out from the same entry on, because the members of a hybrid group must write equal snapshots.

use super::session::Session;
use crate::codec::{Codec, Count};
use crate::id::Index;
use core::hash::{Hash, Hasher};

/// How many bytes the responses have, and may have.
#[derive(Clone, Copy, Debug)]
pub(super) struct Allowance {
    used: u32,
    /// Zero stands for any number. Nothing is counted then.
    most: u32,
    /// The responses of sessions that were last used before this entry are left out.
    pub(super) since: Index,
}

impl Allowance {
    pub(super) const UNLIMITED: Self = Self { used: 0, most: 0, since: Index::ZERO };

    /// So many bytes for these responses.
    pub(super) fn new<'a, R: Codec + 'a>(most: usize, kept: impl Iterator<Item = &'a R>) -> Self {
        let mut it = Self { most: most.try_into().unwrap_or(u32::MAX), ..Self::UNLIMITED };
        kept.for_each(|response| it.add(response));
        it
    }

    pub(super) const fn used(self) -> usize {
        self.used as usize
    }

    pub(super) const fn most(self) -> usize {
        self.most as usize
    }

    #[inline]
    pub(super) fn add(&mut self, response: &impl Codec) {
        if self.most > 0 {
            self.used = self.used.saturating_add(bytes_of(response));
        }
    }

    /// The response of this session, unless snapshots leave it out.
    #[inline]
    fn covered<R>(self, session: &Session<R>) -> Option<&R> {
        session.response.as_ref().filter(|_| session.used >= self.since)
    }

    #[inline]
    pub(super) fn remove(&mut self, session: &Session<impl Codec>) {
        if self.most > 0 {
            self.used = self.used.saturating_sub(self.covered(session).map_or(0, bytes_of));
        }
    }

    /// Whether the responses have more bytes than they may, or than the `room` that the state leaves.
    #[inline]
    pub(super) const fn is_exceeded(self, room: usize) -> bool {
        self.used > self.most || self.used as usize > room
    }

    /// Whether so much is left out that the next search is far away.
    pub(super) const fn is_half_free(self, room: usize) -> bool {
        self.used <= self.most / 2 && !self.is_exceeded(room)
    }
}

fn bytes_of(response: &impl Codec) -> u32 {
    Count::of(response).try_into().unwrap_or(u32::MAX)
}

/// Comparisons and hashes ignore it, because recordings contain the hashes of replicas.
impl PartialEq for Allowance {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Allowance {}

impl Hash for Allowance {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
