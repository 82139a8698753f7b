//! Chooses the position after which the log of a new group begins, and so its fencing tokens. Every restore and recovery asks
//! [`first_position`].

use super::Error;
use crate::logging::{Level, Line};
use crate::observer::readable;
use crate::service::Service;
pub(super) use quorate::__private::backup::HIGHEST_FLOOR as HIGHEST;
use quorate::__private::backup::{MARGIN, RESTORED as LOWEST, first_position_above};
use quorate::hlc::{self, Stamp};
use quorate::id::Index;
use quorate::replica::Replica;
use quorate::time::{Now, Span, Wall};
use std::path::Path;

/// No wall clock gives a position from here on, which is the year 2112. The rest is left for floors.
const LATEST: u64 = 1 << 52;
/// A wall clock that differs from a state by more is doubted.
pub(super) const LONG_AGO: Span = Span::secs(600);

/// What tells a new group how high the tokens of all former ones are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Basis {
    /// Only the wall clock. It has passed the tokens of an earlier restore of the same state, which took them from a wall clock too.
    Clock(Option<Wall>),
    /// The highest token that the operator knows.
    Floor(u64),
    /// A running directory, which knows where each former group began. The wall clock is not needed.
    Directory(Option<Wall>),
}

impl Basis {
    /// The operator's floor, if there is one.
    pub(crate) fn of(now: Now, floor: Option<u64>) -> Self {
        floor.map_or(Self::Clock(now.wall), Self::Floor)
    }
}

/// The highest position and timestamp that are known of the former groups.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reached {
    pub(crate) index: Index,
    pub(crate) stamp: Stamp,
}

impl Reached {
    pub(crate) fn of(applied: quorate::Position) -> Self {
        Self { index: applied.entry.index, stamp: applied.stamp }
    }

    pub(crate) fn in_backups<'a>(all: impl Iterator<Item = &'a super::Backup>) -> Self {
        let nothing = Self { index: Index::ZERO, stamp: Stamp::at_millis(0) };
        all.fold(nothing, |most, it| Self {
            index: most.index.max(it.last.index),
            stamp: most.stamp.max(it.at),
        })
    }

    /// The wall clock as a position, unless it is absurd or behind this state. One that is behind may be behind an earlier restore too.
    fn passed_by(self, wall: Option<Wall>) -> Option<Index> {
        let wall = wall?;
        let is_behind = wall.as_micros() <= self.index.number()
            || self.stamp.since(Stamp::at_millis(wall.as_millis())) > LONG_AGO;
        let is_date = (LOWEST..LATEST).contains(&wall.as_micros());
        (is_date && !is_behind).then(|| Index::new(wall.as_micros()))
    }

    fn above(self, floor: u64) -> Result<Index, Error> {
        first_position_above(floor, self.index).ok_or(Error::Floor)
    }
}

/// The position after which a new group begins. [`Error::Clock`] asks for a floor.
pub(crate) fn first_position(basis: Basis, reached: Reached) -> Result<Index, Error> {
    match basis {
        Basis::Clock(wall) => reached.passed_by(wall).ok_or(Error::Clock),
        Basis::Floor(floor) => reached.above(floor),
        Basis::Directory(wall) => reached.passed_by(wall).map_or_else(|| reached.above(0), Ok),
    }
}

/// Whether this is a position of a group that was restored or recovered.
pub(crate) const fn is_from_clock(index: Index) -> bool {
    index.number() >= LOWEST
}

/// Whether a floor has given this first position. A wall clock shows such a number for one microsecond in 19 hours.
pub(super) const fn is_from_floor(first: Index) -> bool {
    first.number().is_multiple_of(MARGIN)
}

/// Whether the replica is the only founder of its group, and has never taken part.
pub(super) fn is_new<S: Service>(replica: &Replica<S>) -> bool {
    let raft = replica.raft();
    raft.config().since == Index::ZERO
        && raft.vote().is_none()
        && raft.configuration().members().len() == 1
}

/// Warns at a start if the positions of a group that began anew do not fit the wall clock.
pub(crate) fn warn<S: Service>(replica: &Replica<S>, now: Now, data: &Path) {
    let folder = data.display();
    let last = replica.raft().log().last().index;
    let Some(wall) = now.wall.filter(|_| is_from_clock(last)) else { return };
    let ahead = Span::micros(last.number().saturating_sub(wall.as_micros()));
    let behind = Span::micros(wall.as_micros().saturating_sub(last.number()));
    let line = if ahead > hlc::Config::default().max_offset {
        let ahead = readable(ahead);
        format!(
            "the fencing tokens in {folder} are {ahead} ahead of the wall clock; if that clock is right, give --tokens-above to each \
             restore within that time, or tokens may fall"
        )
    } else if is_new(replica) && !is_from_floor(last) && behind > LONG_AGO {
        format!(
            "by this clock, {folder} was restored or recovered {} ago; if the clock was behind at that time, stop the node and run \
             `quorate recover`, or fencing tokens may fall",
            readable(behind)
        )
    } else {
        return;
    };
    Line::new(Level::Warn, line).log();
}

#[cfg(test)]
mod tests {
    use super::*;

    const TODAY: u64 = 1_790_000_000_000_000;
    const YEAR: u64 = 365 * 86_400_000_000;

    fn reached(index: u64, micros: u64) -> Reached {
        Reached { index: Index::new(index), stamp: Stamp::at_millis(micros / 1_000) }
    }

    fn position(basis: Basis, reached: Reached) -> Option<u64> {
        first_position(basis, reached).ok().map(Index::number)
    }

    #[test]
    fn a_wall_clock_that_has_passed_the_state_gives_the_position() {
        let wall = Some(Wall::from_micros(TODAY));
        for state in [reached(9, 0), reached(9, TODAY), reached(TODAY - 1, TODAY - YEAR)] {
            assert_eq!(position(Basis::Clock(wall), state), Some(TODAY));
            assert_eq!(position(Basis::Directory(wall), state), Some(TODAY));
        }
    }

    #[test]
    fn any_other_wall_clock_needs_a_floor_or_a_directory() {
        let cases = [
            (None, reached(9, TODAY)),
            (Some(5_000_000), reached(9, 0)),
            (Some(LATEST), reached(9, TODAY)),
            (Some(TODAY), reached(TODAY + YEAR, TODAY)),
            (Some(TODAY), reached(9, TODAY + YEAR)),
        ];
        for (micros, state) in cases {
            let wall = micros.map(Wall::from_micros);
            assert!(matches!(first_position(Basis::Clock(wall), state), Err(Error::Clock)));
            for basis in [Basis::Floor(0), Basis::Directory(wall)] {
                let at = first_position(basis, state).unwrap();
                assert!(at.number() >= state.index.number() + MARGIN, "{basis:?} {state:?}");
                assert!(is_from_clock(at) && is_from_floor(at));
            }
        }
    }

    #[test]
    fn a_floor_is_passed_unless_it_leaves_no_room() {
        let state = reached(9, TODAY);
        let at = position(Basis::Floor(HIGHEST), state).unwrap();
        assert!((HIGHEST + MARGIN..1 << 53).contains(&at));
        assert!(matches!(first_position(Basis::Floor(u64::MAX), state), Err(Error::Floor)));
    }
}
