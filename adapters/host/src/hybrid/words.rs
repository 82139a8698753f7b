//! What the messages of such a node say in place of those of a council or a Raft group.

/// What to do about a node that has lost its data.
pub(crate) const REPLACE: &str = "it needs a new id and a new key: empty its data folder, make the key with `quorate council key`, \
    list the new node in the files of all nodes, start it with --join, and put it in the place of the old one with \
    `quorate council members`";
