//! What a node of a cluster does with a state that merges, without the bounds of such a state.

use super::alone::bytes_of;
use super::{Merger, Merging, Seen};
use crate::service::Service;
use crate::storage::divergence::{self, OpenError};
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Progress, VersionVector, Wanted};
use quorate::group::Mergeable;
use quorate::group::degraded::Config;
use quorate::reconcile;

/// What a group lacks of the changes in a copy of its state.
pub(crate) enum Missing {
    /// This part comes next.
    Part(Vec<u8>),
    Nothing,
    /// The group no longer tells whether it has so many values of this document.
    Retired(usize, Vec<u8>),
}

pub(crate) trait Merges<S: Service>: Send {
    /// The part of a replica that goes on without a quorum, with the records that it has written before.
    fn alone(
        &self,
        replica: Seen<'_, S>,
        config: Config,
        records: &[Vec<u8>],
        seed: u64,
    ) -> Result<Box<dyn Merging<S>>, OpenError>;
    /// Puts the document in these records into an empty state. `None` if they have none.
    fn copy_in(&self, records: &[Vec<u8>], empty: S) -> Result<Option<S>, OpenError>;
    /// What a group with this state asks for.
    fn wanted(&self, state: &S) -> Vec<u8>;
    /// `progress` says how far a document is that has rules below 3.
    fn missing(&self, copy: &S, wanted: &[u8], progress: &mut Option<Progress>) -> Option<Missing>;
    /// The command that merges a part.
    fn merge(&self, part: &[u8]) -> Option<S::Command>;
}

/// [`Merges`] for every state that does.
pub(crate) struct DocumentMerges;

impl<S: Service + Mergeable> Merges<S> for DocumentMerges {
    fn alone(
        &self,
        replica: Seen<'_, S>,
        config: Config,
        records: &[Vec<u8>],
        seed: u64,
    ) -> Result<Box<dyn Merging<S>>, OpenError> {
        Ok(Box::new(Merger::new(replica, config, divergence::in_records(records)?, seed)))
    }

    fn copy_in(&self, records: &[Vec<u8>], mut empty: S) -> Result<Option<S>, OpenError> {
        Ok(divergence::in_records(records)?.1.map(|document| {
            *empty.document_mut() = document;
            empty
        }))
    }

    fn wanted(&self, state: &S) -> Vec<u8> {
        bytes_of(&state.document().wanted())
    }

    fn missing(&self, copy: &S, wanted: &[u8], progress: &mut Option<Progress>) -> Option<Missing> {
        let (own, mut wanted) = (copy.document(), decode_all::<Wanted>(wanted).ok()?);
        if own
            .seen()
            .iter()
            .all(|(actor, upto)| actor == Actor::LOG || upto <= wanted.seen.of(actor))
        {
            let retired = own.retired_in(&wanted.seen, &VersionVector::new());
            return Some(
                retired.map_or(Missing::Nothing, |it| Missing::Retired(it, bytes_of(own))),
            );
        }
        wanted.all_after = progress.take();
        let part = own.missing(&wanted.except(Actor::LOG), reconcile::Config::new().bytes)?;
        *progress = part.next;
        Some(Missing::Part(bytes_of(&part.delta)))
    }

    fn merge(&self, part: &[u8]) -> Option<S::Command> {
        decode_all(part).ok().map(S::merge)
    }
}
