//! Certified states as backups, and new groups that begin with one.

use super::{Charter, Command};
use crate::bounded::List;
use crate::codec::{Codec, Malformed};
use crate::group::opening::{Checkpoint, Opening};
use crate::group::point::{HashFunction, Point, digest_of};
use crate::hlc::Stamp;
use crate::id::{EntryId, Index};
use crate::replica::base_of;

impl<C: Command, H: HashFunction> Charter<C, H> {
    /// Whether this is the snapshot of one of the [certified states](Self::checkpoints).
    #[must_use]
    pub fn certifies(&self, snapshot: &[u8]) -> bool {
        let state = digest_of::<H>(snapshot);
        self.checkpoints.iter().any(|it| it.state == state)
    }

    /// The charter of a new group that counts its [generations](Self::generation) from this one, because a lost group has used the earlier ones.
    #[must_use]
    pub fn in_generation(self, generation: u32) -> Self {
        Self { generation, ..self }
    }

    /// The charter of a new group whose log begins after this snapshot. All founders need the same one, also after a restart. Each begins
    /// with an empty log, and asks for the snapshot with [`Output::State`](crate::group::Output::State).
    ///
    /// The snapshot must name the founders as its voters. It must have no sessions, because the new council counts critical commands anew.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are no snapshot, or one from before the first entry.
    pub fn beginning_at(self, snapshot: &[u8]) -> Result<Self, Malformed> {
        Ok(self.beginning_with(Checkpoint::first_of::<H>(snapshot)?))
    }

    /// The same for a host that has kept only the [checkpoint](Checkpoint::first_of) of the snapshot.
    pub(crate) fn beginning_with(self, first: Checkpoint) -> Self {
        let epoch = first.at.entry.term.epoch().saturating_add(1);
        let opening = Opening::new::<H>(epoch, first.at, first.at.stamp, List::new(), false);
        Self { opening, checkpoints: [first; 2], ..self }
    }
}

impl Checkpoint {
    /// The certified state of a new group whose log begins after this snapshot.
    pub(crate) fn first_of<H: HashFunction>(snapshot: &[u8]) -> Result<Self, Malformed> {
        let last = base_of(snapshot)?.snapshot.boundary;
        if last.index == Index::ZERO || last.term.epoch() == u32::MAX {
            return Err(Malformed);
        }
        let (entry, stamp) = <(EntryId, Stamp)>::decode(&mut &*snapshot)?;
        let state = digest_of::<H>(snapshot);
        Ok(Self { at: Point { entry, stamp, digest: state }, state })
    }
}
