//! Why a member of a hybrid group cannot start.

use super::listing;
use crate::disk::snapshot;
use crate::signing::words::{REPLACE, with_own_advice};
use crate::storage::small_value::HOLDERS;
use crate::storage::store::OpenError;
use quorate::id::{ClientId, Members, NodeId};
use quorate::lease::Name;
use std::fmt;
use std::path::PathBuf;

/// Why a member cannot start.
#[derive(Debug)]
#[non_exhaustive]
pub enum StartError {
    /// The node's log or data folder cannot be used.
    Node(OpenError),
    /// The council's keys, log or data folder cannot be used.
    Council(crate::storage::council::OpenError),
    /// The configuration does not suit such a group.
    Group(quorate::group::ConfigError),
    /// The folder that says who the members are cannot be used.
    Generation(snapshot::Error),
    /// That folder was written by another program or version.
    Record,
    /// These members are not in the configuration file.
    Members(Members),
    /// The members have changed, and this node is not one of them.
    NoMember,
    /// The certificate that the configuration file names cannot be used.
    Settings(crate::config::Error),
    /// This member is removed in the configuration file and has no key there, but the node has not learned of the removal.
    Removed(NodeId),
    /// The council's data show that the node has run, but this folder, which had the node's log, has no data.
    LostLog(PathBuf),
    /// The record of the clients' holders cannot be used.
    Holders(snapshot::Error),
    /// The record of how far the group's time is held back cannot be used.
    HeldBack(snapshot::Error),
    /// This client has spoken for this holder or for none, and the configuration file says otherwise.
    OtherHolder(ClientId, Option<Name>),
    /// This folder, which a restore has written, is incomplete or damaged.
    Restored(PathBuf),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(error) => f.write_str(&with_own_advice(error)),
            Self::Council(error @ crate::storage::council::OpenError::NotMine(_)) => {
                write!(f, "{error}; compare `key` of its [[member]] with the key in `council/key`. If its data were lost, {REPLACE}")
            }
            Self::Council(error) => error.fmt(f),
            Self::Settings(error) => error.fmt(f),
            Self::Group(error) => error.fmt(f),
            Self::Generation(error) => write!(f, "the list of members: {error}"),
            Self::Record => f.write_str("a record in the folder `council` is of another program or version"),
            Self::Members(_) => f.write_str(
                "the group has members that the file does not list; add each [[member]] that the files of the other nodes have, \
                 also those of removed nodes",
            ),
            Self::Removed(node) => write!(
                f,
                "node {node} has `removed = true` in the file, but this node has not learned of the removal yet; put `council` \
                 and `key` back into that [[member]] until it has logged that the members have changed"
            ),
            Self::LostLog(folder) => write!(
                f,
                "this node has run before, but its data in {} are missing, so it no longer knows what it promised to its group; \
                 put that folder back if it was moved. If its data were lost, {REPLACE}",
                folder.display()
            ),
            Self::Restored(folder) => write!(
                f,
                "{} is incomplete or damaged. If this node has never run, remove that folder and run `quorate restore` again. Otherwise \
                 {REPLACE}",
                folder.display()
            ),
            Self::Holders(error) => write!(f, "the record of the clients' holders: {error}"),
            Self::HeldBack(error) => write!(f, "the record of the group's time: {error}"),
            Self::OtherHolder(client, holder) => write!(
                f,
                "client {} has had {}, and the log must be applied as it was; put that back into its [[client]], and change or \
                 remove the client with `quorate council client`. If it has never sent a command, delete the folder \
                 `council/{}` instead",
                client.number(),
                listing::holder_words(*holder),
                HOLDERS
            ),
            Self::NoMember => f.write_str(
                "this node is no member of the group; add it with `quorate node add`, then start it with --join",
            ),
        }
    }
}

impl std::error::Error for StartError {}
