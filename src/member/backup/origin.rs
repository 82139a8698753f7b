//! What a founder remembers of the backup with which its group began.
#![allow(clippy::trivially_copy_pass_by_ref, reason = "with an allocator an origin is large")]

use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::group::Checkpoint;
use crate::id::Index;
use crate::rules::RulesNumber;

/// It follows the head of each image. So a program that cannot restore a group refuses the files. A board is such a program.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(in crate::member) struct Origin {
    #[cfg(feature = "alloc")]
    pub(super) restored: Option<Restored>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Restored {
    /// The checksum of the backup, and the floor.
    pub(super) checksum: u64,
    pub(super) floor: u64,
    /// The digest of the first snapshot. It is never zero.
    pub(super) mark: u64,
    /// That snapshot as a certified state, and its rules.
    pub(super) first: Checkpoint,
    pub(super) rules: RulesNumber,
}

crate::impl_codec!(struct Restored { checksum, floor, mark, first, rules });

impl Origin {
    #[cfg(feature = "alloc")]
    const fn restored(&self) -> Option<&Restored> {
        self.restored.as_ref()
    }

    #[cfg(not(feature = "alloc"))]
    #[expect(clippy::unused_self, reason = "the other backend uses it")]
    const fn restored(&self) -> Option<&Restored> {
        None
    }

    /// What founders compare. It is zero without a backup.
    #[inline]
    pub(in crate::member) fn mark(&self) -> u64 {
        self.restored().map_or(0, |it| it.mark)
    }

    /// The index after which the log began. It takes the place of the entry that has assigned a founder's slot.
    #[inline]
    pub(in crate::member) fn index(&self) -> Index {
        self.restored().map_or(Index::ZERO, |it| it.first.at.entry.index)
    }

    /// The certified state and the rules with which the charter of a hybrid group began.
    #[inline]
    pub(in crate::member) fn first_state(&self) -> Option<(Checkpoint, RulesNumber)> {
        self.restored().map(|it| (it.first, it.rules))
    }
}

/// Without a backup it has no bytes, so it must end its record.
impl Codec for Origin {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.restored().map_or(Ok(()), |it| it.encode(sink))
    }

    #[cfg(feature = "alloc")]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let restored = (!bytes.is_empty()).then(|| Restored::decode(bytes)).transpose()?;
        Ok(Self { restored })
    }

    #[cfg(not(feature = "alloc"))]
    fn decode(_: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(Self {})
    }
}
