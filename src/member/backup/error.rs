//! Why there is no backup, or no restore.

use crate::codec::NoRoom;
use crate::replica::backup::HIGHEST_FLOOR;
use core::fmt;

/// Why a member writes no [backup](crate::member::Member::backup), or does not [start from one](crate::member::Start::from_backup).
///
/// ```
/// # use quorate::member::{BackupError, RecoverError};
/// fn may_try_an_older_backup(error: RecoverError) -> bool {
///     matches!(error, RecoverError::Backup(BackupError::Damaged))
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum BackupError {
    /// The member has applied no entry. A hybrid member has no certified state, or none whose signatures it has.
    Empty,
    /// The member's state has failed, or its log has a command that this program cannot read.
    Unusable,
    /// The sink has refused bytes, or the state has no encoding.
    NoRoom,
    /// The bytes are cut or changed, or they are no backup of a member.
    Damaged,
    /// The backup is whole, but this program cannot read its format or its state.
    Unreadable,
    /// The backup is not of the group with the former configuration.
    OtherGroup,
    /// One of the two groups is hybrid, and the other is not.
    OtherMode,
    /// Too few contacts of the former configuration have signed the state.
    Uncertified,
    /// The new group has the id of the former one.
    SameGroup,
    /// The floor, or a token in the backup, leaves no room for new tokens.
    Floor,
    /// The state fits no snapshot of this program.
    TooLarge,
    /// The node is no founder, or its configuration lacks the explicit founding.
    NotFounder,
    /// The files belong to a group that began with another backup, another floor, or without a backup.
    FilesInUse,
}

impl fmt::Display for BackupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Empty => "this member has no state for a backup, or no certified one; give it `Input::Backup` while its group runs, or use another member",
            Self::Unusable => "the state has failed, or this program cannot read the log; recover the member with a mended or newer program",
            Self::NoRoom => "the backup does not fit, or the state has no encoding; give a sink with more room",
            Self::Damaged => "the backup is cut or damaged, or no member has written it; use another copy",
            Self::Unreadable => "this program cannot read the backup; use the program that wrote it, or a newer one",
            Self::OtherGroup => "the backup is of another group; give the `Config` of the group that wrote it as the former one",
            Self::OtherMode => "a hybrid group restores only the backup of a hybrid group, and a Raft group only that of a Raft group; choose the former mode",
            Self::Uncertified => "too few contacts of the former `Config` have signed this state; give the members at the time of the backup with `Config::with_contacts`; if those are the contacts, the backup is forged",
            Self::SameGroup => "the new group has the id of the former one, so their members and clients could mix; give it a `GroupId` that no group has had",
            Self::Floor => return write!(f, "fencing tokens cannot begin above {HIGHEST_FLOOR}; give the highest token that a resource has really seen"),
            Self::TooLarge => "the state is larger than a snapshot of this program may be; shrink it in the former group, or use a program with higher limits",
            Self::NotFounder => "only a founder with `Config::with_explicit_founding` starts from a backup; start a node that joins without one",
            Self::FilesInUse => "the files belong to a group that did not begin with this backup and floor; start without the backup to go on in that group, or give this node empty files",
        })
    }
}

impl core::error::Error for BackupError {}

impl From<NoRoom> for BackupError {
    fn from(_: NoRoom) -> Self {
        Self::NoRoom
    }
}
