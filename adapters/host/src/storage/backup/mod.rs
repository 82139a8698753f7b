//! Backups of a group, and new groups that begin from one.
//!
//! | when | call |
//! |---|---|
//! | a node runs | `quorate_std::ask::backup`, which gives a [`Backup`] |
//! | a group is lost as a whole | [`restore`], on a node with an empty data folder |
//! | a majority is lost for good, and a node with data is left | [`Survivor::open`], then [`Survivor::begin_group`] |
//!
//! Both ways begin a new group with a single member. Other nodes join it with empty data folders. The new
//! group has an identity of its own, and its member a new incarnation, so it refuses all members of the former group.
//!
//! Log positions of the new group begin at the present time, in microseconds since 1970. So they are higher than those
//! of the former group, and no fencing token is given twice, also if one backup is restored several times. (A group
//! would have to commit more than a million entries a second for years to overtake the clock.) A clock that is behind
//! the data is refused, and so is a first start with positions that are ahead of the clock. [`begin_now`] moves
//! them to the time of the first start.
//!
//! Begin the new group on one node only. Until most nodes of its configuration file are members, a node asks the others, and ends
//! for good if one of them runs in a group that goes first.

mod begin;
mod database;
pub(crate) mod file;
mod first_folder;
mod first_start;
pub mod inventory;
pub(crate) mod overlay;
pub(crate) mod positions;
pub(crate) mod replacing;
pub(crate) mod transfer;

pub use begin::{
    Begun, Error, Survivor, begun_alone, finish_interrupted, limits_of, restore, restore_on,
    restore_within,
};
pub(crate) use begin::{empty_replica, replica_of};
pub(crate) use database::{Export, export_with_log};
pub use database::{export_database, restore_database};
pub use file::{Backup, Damaged};
pub use first_start::begin_now;
pub(crate) use positions::is_from_clock;
