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
//! Log positions of the new group begin at the wall clock, in microseconds since 1970. So they are higher than those
//! of the former group, and no fencing token is given twice, also if one backup is restored several times. (A group
//! would have to commit more than a million entries a second for years to overtake the clock.) [`begin_now`] moves
//! them to the time of the first start. With a *floor*, which is the highest token that any resource has seen, no date is used:
//! see [`restore_above`] and [`Survivor::tokens_above`].
//!
//! Begin the new group on one node only. Until most nodes of its configuration file are members, a node asks the others, and ends
//! for good if one of them runs in a group that goes first.
//!
//! | without a floor, the wall clock of the restore or recovery is | what happens |
//! |---|---|
//! | missing, before 1974 or after 2112 | [`Error::Clock`] asks for a floor |
//! | behind the positions of the state, or more than 10 minutes behind its last timestamp | the same |
//! | more than 10 minutes behind the clock at the first start | the node warns, because that clock may be ahead |
//! | ahead, and is corrected later | each node warns when it starts; give a floor to each restore until the time in the warning has passed |
//!
//! A node cannot notice any other error of that clock. Tokens can fall then if an older backup is restored again without a floor.
//!
//! What `quorate lease limit` and `quorate data limit` have set is part of the state, and the new group keeps it.
//!
//! `sessions` and `leases` come from the node's configuration file, so leave the file as it was. Nodes that join need the same values, or the
//! members refuse them. Boards cannot join.
//!
//! A backup has a checksum, and is not encrypted. It keeps the mode of the file that it replaces, and its owner and group as far as the user
//! may set them. If the group cannot be kept, the new one gets no more access than all users.
//!
//! A group without a quorum gives no backup. If its majority is lost for good, shut a remaining node down, open its database, and pass that to
//! `storage::backup::export_database`. That backup has what the node has applied.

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
    Begun, Error, Survivor, begun_alone, finish_interrupted, limits_of, restore, restore_above,
    restore_above_on, restore_on, restore_within,
};
pub(crate) use begin::{empty_replica, replica_of, restore_from};
pub(crate) use database::{Export, export_with_log};
pub use database::{export_database, restore_database};
pub use file::{Backup, Damaged};
pub use first_start::begin_now;
pub(crate) use positions::{Basis, Reached, first_position, is_from_clock};
