//! Compares the log positions of a group that began anew with the clock when its node starts. Each later group takes its
//! positions from a clock too, so positions that are ahead of the clock would be followed by lower fencing tokens.

use crate::logging::{Level, Line};
use crate::observer::readable;
use crate::service::Service;
use crate::storage::store::OpenError;
use quorate::hlc;
use quorate::id::Index;
use quorate::replica::Replica;
use quorate::time::{Now, Span};
use std::path::Path;

/// Counting does not reach this position, and each clock that is set has passed it: 1974, in microseconds.
const FROM_CLOCK: u64 = 1 << 47;
/// If more time seems to have passed between the beginning of a group and its first start, the log asks about the clock.
pub(super) const LONG_AGO: Span = Span::secs(600);

/// Whether this is a position of a group that was restored or recovered.
pub(crate) const fn is_from_clock(index: Index) -> bool {
    index.number() >= FROM_CLOCK
}

/// Whether the replica is the only founder of its group, and has never taken part.
pub(super) fn is_new<S: Service>(replica: &Replica<S>) -> bool {
    let raft = replica.raft();
    raft.config().since == Index::ZERO
        && raft.vote().is_none()
        && raft.configuration().members().len() == 1
}

/// Refuses the first start of a group whose positions are ahead of the clock. Once it may have given tokens, this only warns.
pub(crate) fn check<S: Service>(
    replica: &Replica<S>,
    now: Now,
    data: &Path,
) -> Result<(), OpenError> {
    let (raft, folder) = (replica.raft(), data.display());
    let last = raft.log().last().index;
    let Some(wall) = now.wall.filter(|_| is_from_clock(last)) else { return Ok(()) };
    let ahead = Span::micros(last.number().saturating_sub(wall.as_micros()));
    let behind = Span::micros(wall.as_micros().saturating_sub(last.number()));
    let is_new = is_new(replica);
    let line = if ahead > hlc::Config::default().max_offset {
        if is_new {
            return Err(OpenError::Positions { folder: data.to_owned(), ahead });
        }
        let ahead = readable(ahead);
        format!(
            "the fencing tokens in {folder} are {ahead} ahead of the clock; if the clock is right, restore no backup for {ahead}, \
             or tokens would fall"
        )
    } else if is_new && behind > LONG_AGO {
        format!(
            "by this clock, {folder} was restored or recovered {} ago; if the clock was behind at that time, stop the node and run \
             `quorate recover`, or fencing tokens may fall",
            readable(behind)
        )
    } else {
        return Ok(());
    };
    Line::new(Level::Warn, line).log();
    Ok(())
}
