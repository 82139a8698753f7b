//! What the oracles of a simulator read in the frames between members with Raft alone.

use super::messages::{Content, Envelope, LINKED};
use crate::codec::Codec;
use crate::id::NodeId;
use crate::limits::RAFT_MESSAGE;
use crate::member::frames::{Fragments, Head};
use alloc::vec::Vec;

/// Reads the frames that arrive at one member.
#[derive(Default)]
pub struct Tap(Fragments<RAFT_MESSAGE>);

impl Tap {
    /// The encoding of the [message about changes](crate::reconcile::Message) that this frame holds or completes.
    pub fn read(&mut self, from: NodeId, mut frame: &[u8]) -> Option<Vec<u8>> {
        match Head::decode(&mut frame).ok()?.fragment {
            Some(fragment) => changes_in(&self.0.take(from, fragment, frame)?),
            None => changes_in(frame),
        }
    }
}

fn changes_in(mut message: &[u8]) -> Option<Vec<u8>> {
    let decoded = <(u8, Envelope, Content)>::decode(&mut message).ok()?;
    matches!(decoded, (LINKED, _, Content::Merging)).then(|| message.to_vec())
}
