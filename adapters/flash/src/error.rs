//! The errors of the flash.

use core::fmt::{self, Debug, Display, Formatter};
use quorate::replica::RecoverError;

/// Why the flash was not opened, or did not store something. `E` is the error of the device.
///
/// After an error the flash accepts nothing more. What it has confirmed is still there.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Error<E> {
    /// The device failed.
    Device(E),
    /// The range does not consist of whole sectors of the device.
    Range {
        /// The first address.
        start: u32,
        /// The address after the last.
        end: u32,
        /// The size of a sector.
        sector: u32,
        /// The size of the device.
        capacity: u32,
    },
    /// The region is too small for the replica. Give it a larger one, or lower the replica's limits.
    TooSmall {
        /// How many bytes it must have.
        needed: u32,
        /// How many it has.
        given: u32,
    },
    /// The region has no log, and it is not erased. If it is the right one, and the replica has never started
    /// before, erase it.
    NotErased,
    /// Something was changed that had been confirmed. The replica must not start, because it may have forgotten a
    /// vote or an entry. Erase the region, and let the node join its group as a new member.
    Damaged {
        /// The address of the first record that is wrong.
        address: u32,
    },
    /// The replica does not accept what is stored.
    Replica(RecoverError),
    /// An entry is longer than a record may be.
    TooLong {
        /// The length of the record.
        length: u32,
        /// The longest that this flash accepts.
        longest: u32,
    },
    /// The flash was not resumed, or an earlier call failed. Open it again, and call `resume`.
    NotReady,
    /// A member's file has outgrown its half of the region. A restart shortens the file. Before that recurs, copy each half to the
    /// beginning of a half of a larger, erased region.
    Full {
        /// How many bytes the region has.
        given: u32,
    },
    /// The region has a replica's log, a later format, or files that were written with another range.
    OtherLayout {
        /// Where that begins.
        address: u32,
    },
    /// The bytes for [`Files::contents`](crate::Files::contents) are not the region's, or the buffer for a copy is too short.
    NotTheRegion {
        /// How many bytes are needed.
        length: u32,
    },
    /// A word does not keep what was written to it. Copy the region to other sectors, or replace the board.
    Worn {
        /// The address of its slot.
        address: u32,
    },
}

impl<E: Debug> Display for Error<E> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Device(error) => write!(f, "the flash failed: {error:?}"),
            Self::Range { start, end, sector, capacity } => write!(
                f,
                "the region from {start:#x} to {end:#x} does not consist of whole sectors of {sector} bytes, or \
                 is not within the {capacity} bytes of the device"
            ),
            Self::TooSmall { needed, given } => write!(
                f,
                "the region has {given} bytes and needs {needed}: give it more, or lower the limits of the replica"
            ),
            Self::NotErased => f.write_str(
                "the region has no log and is not erased: erase it if it is the right one and the member is new",
            ),
            Self::Damaged { address } => write!(
                f,
                "the log is damaged at {address:#x}: erase the region, and let the node join as a new member"
            ),
            Self::Replica(error) => Display::fmt(error, f),
            Self::TooLong { length, longest } => write!(
                f,
                "a record has {length} bytes and may have {longest}: open the flash for longer ones"
            ),
            Self::Full { given } => write!(
                f,
                "a file has filled its half of the region of {given} bytes: restart to shorten it, and copy each half \
                 to the beginning of a half of a larger, erased region"
            ),
            Self::OtherLayout { address } => write!(
                f,
                "the data at {address:#x} have another format or range: use the program and the range that wrote them"
            ),
            Self::NotTheRegion { length } => write!(
                f,
                "these are not the {length} bytes of the region: give its place in memory, or room for all of it"
            ),
            Self::Worn { address } => write!(
                f,
                "the flash is worn out at {address:#x}: copy the region to other sectors, or replace the board"
            ),
            Self::NotReady => f.write_str(
                "the flash was not resumed, or it failed before: open it again, and resume the replica",
            ),
        }
    }
}

impl<E: Debug> core::error::Error for Error<E> {}
