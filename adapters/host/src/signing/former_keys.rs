//! The keys that a group had before one of its members was replaced.
//!
//! Certificates from before the replacement contain signatures of the former keys, and all signatures cover the
//! list of keys. Members still need these certificates for the positions of one window: to leave a view, to show
//! how a view began, and to prove a checkpoint.
//!
//! **A former key counts only inside a certificate, and only up to a position.** A thief of the lost disk can
//! therefore open no connection, send no vote, and sign nothing beyond that position.

use super::hash::signed_bytes;
use super::keys::PublicKey;
use super::roll::{Roll, RollError};
use ed25519_zebra::VerificationKey;
use quorate::id::{Index, Slot};
use quorate::pbft::{Scope, Statement};
use serde::{Deserialize, Serialize};

/// The keys of all members before a replacement.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FormerKeys {
    /// Each member with its key, in the order of the slots.
    pub(crate) members: Vec<(Slot, PublicKey)>,
    /// The last position for which the keys count.
    pub(crate) until: Index,
}

/// Former keys in the form in which signatures are checked.
#[derive(Clone, Debug)]
pub(super) struct Former {
    pub(super) keys: FormerKeys,
    roll: Roll,
    pub(super) scope: Scope,
}

impl Former {
    pub(super) fn new(keys: FormerKeys, now: &Scope) -> Result<Self, RollError> {
        let roll = Roll::new(&keys.members)?;
        let scope = Scope { configuration: roll.configuration(), ..*now };
        Ok(Self { keys, roll, scope })
    }

    /// The former key of a member, with the bytes that it has signed. `None` if it does not count for this
    /// statement.
    pub(super) fn member(
        &self,
        said: &Statement<'_>,
        from: Slot,
    ) -> Option<(VerificationKey, Vec<u8>)> {
        let index = match said {
            Statement::Vote(vote) => vote.index,
            Statement::Checkpoint(checkpoint) => checkpoint.index,
            // What follows from these has certificates of its own.
            Statement::ViewChange(_) | Statement::NewView { .. } => Index::ZERO,
            _ => return None,
        };
        let key = self.roll.member(from).filter(|_| index <= self.keys.until)?;
        Some((*key, signed_bytes(said, &self.scope, from)))
    }
}
