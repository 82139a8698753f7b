//! Hybrid logical clock: timestamps that respect causality and stay close to wall-clock time.
//!
//! A [`Stamp`] is one number: 48 bits of milliseconds since the Unix epoch and 16 bits of counter (Kulkarni,
//! Demirbas et al., *Logical Physical Clocks*, OPODIS 2014, section 6.2). A new timestamp is `max(wall-clock
//! time, last timestamp + 1)`. A full counter carries into the milliseconds.
//!
//! A group takes its timestamps from a steady clock instead: see [`Replica::time`](crate::replica::Replica::time). What follows is about a
//! [`Clock`] that is used by itself.
//!
//! **State:** the last timestamp, a durable bound, and, on a node without a wall clock, the latest time that
//! it received from others.
//!
//! **Invariants:**
//!
//! 1. Every timestamp is above all timestamps made or observed before it.
//! 2. No timestamp is more than `max_offset` ahead of wall-clock time; making or observing such a one is an
//!    error. The comparison is with wall-clock time and not with the last timestamp, so a series of accepted
//!    timestamps cannot drift further and further ahead.
//! 3. No timestamp is above the durable bound, and after a restart the clock continues above that bound. So
//!    timestamps rise across restarts, even if the wall clock was set back in between.
//!
//! The clock never reads the time itself: the caller passes it to every call. A node without a wall clock
//! takes the time from timestamps that it receives, plus its own monotonic time since then. It makes no
//! timestamp before it has received one. It cannot check timestamps, so it accepts all of them.

use crate::time::{Instant, Now, Span, Wall};
use core::fmt;

/// The highest bit of a counter.
const MARK: u64 = 1 << 15;

/// A timestamp. The order of the numbers is the order of events.
///
/// Two nodes may make equal timestamps. Combine them with the node's number where they must be unique.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Stamp(u64);

/// In binary formats a timestamp is eight bytes, little-endian. Its upper bits are always set, so a
/// variable-length number would be longer and several times slower to encode.
#[cfg(feature = "serde")]
mod bytes {
    use super::Stamp;
    use core::fmt;
    use serde::de::{Deserialize, Deserializer, Error, Visitor};
    use serde::ser::{Serialize, Serializer};

    impl Serialize for Stamp {
        #[inline]
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            if to.is_human_readable() {
                to.serialize_u64(self.0)
            } else {
                to.serialize_bytes(&self.0.to_le_bytes())
            }
        }
    }

    impl<'de> Deserialize<'de> for Stamp {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            if from.is_human_readable() {
                u64::deserialize(from).map(Self)
            } else {
                from.deserialize_bytes(EightBytes)
            }
        }
    }

    struct EightBytes;

    impl Visitor<'_> for EightBytes {
        type Value = Stamp;
        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("eight bytes")
        }
        fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Stamp, E> {
            let number = bytes.try_into().map(u64::from_le_bytes);
            number.map(Stamp).map_err(|_| E::invalid_length(bytes.len(), &self))
        }
    }
}

impl Stamp {
    pub(crate) const fn number(self) -> u64 {
        self.0
    }

    /// Lower than every timestamp.
    pub const ZERO: Self = Self(0);
    /// Higher than every timestamp.
    pub const MAX: Self = Self(u64::MAX);

    /// The first timestamp of a millisecond since the Unix epoch; saturates in the year 10889.
    #[must_use]
    pub const fn at_millis(millis: u64) -> Self {
        if millis >> 48 == 0 { Self(millis << 16) } else { Self::MAX }
    }

    /// Milliseconds since the Unix epoch.
    #[must_use]
    pub const fn millis(self) -> u64 {
        self.0 >> 16
    }

    /// The counter within the millisecond.
    #[must_use]
    pub const fn counter(self) -> u16 {
        (self.0 & 0xffff) as u16
    }

    /// The timestamp that is `span` later, in whole milliseconds; saturates.
    #[must_use]
    pub const fn after(self, span: Span) -> Self {
        let ahead = span.as_millis();
        if ahead >> 48 == 0 { Self(self.0.saturating_add(ahead << 16)) } else { Self::MAX }
    }

    /// The time from `earlier` to this timestamp in whole milliseconds, or zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Span {
        Span::millis(self.0.saturating_sub(earlier.0) >> 16)
    }

    /// The timestamp `count` steps higher; saturates.
    #[must_use]
    pub const fn plus(self, count: u64) -> Self {
        Self(self.0.saturating_add(count))
    }

    /// The first timestamp of the millisecond of this time.
    #[inline]
    pub(crate) const fn at(time: Wall) -> Self {
        Self::at_millis(time.as_millis())
    }

    /// The beginning of its millisecond.
    #[inline]
    pub(crate) const fn time(self) -> Wall {
        Wall::from_micros(self.millis().saturating_mul(1_000))
    }

    const fn is_marked(self) -> bool {
        self.0 & MARK != 0
    }

    /// The first of `count` consecutive timestamps, from this one on, whose counters are in their upper half.
    #[inline]
    pub(crate) const fn first_marked(self, count: u64) -> Self {
        let first = if self.is_marked() { self } else { Self::at_millis(self.millis()).plus(MARK) };
        if first.plus(count.saturating_sub(1)).is_marked() {
            first
        } else {
            Self::at_millis(self.millis().saturating_add(1)).plus(MARK)
        }
    }

    /// The timestamp one step lower; saturates.
    pub(crate) const fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// The next timestamp, if there is one.
    #[must_use]
    pub const fn next(self) -> Option<Self> {
        match self.0.checked_add(1) {
            Some(next) => Some(Self(next)),
            None => None,
        }
    }
}

crate::impl_codec!(struct Stamp(number));

/// The configuration of a clock.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// How far a timestamp may be ahead of wall-clock time. All members of a group must use the same value.
    /// The default is 250 ms.
    pub max_offset: Span,
    /// How far ahead of the last timestamp the clock makes a bound durable. None if the host writes each
    /// timestamp to disk before it has an effect, as a log does. At most `max_offset`, because otherwise a
    /// restarted clock would have to wait until wall-clock time reaches the bound.
    pub reserve: Option<Span>,
}

impl Default for Config {
    fn default() -> Self {
        Self { max_offset: Span::millis(250), reserve: None }
    }
}

/// Why the clock refused to make or observe a timestamp. The clock is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub enum Error {
    /// This node has no wall clock and has not received a timestamp yet.
    NoTime,
    /// More timestamps were made than wall-clock time and `max_offset` allow: make fewer, or wait.
    Exhausted,
    /// Wall-clock time is more than `max_offset` behind the last timestamp. Either the clock was set back
    /// after that was made or reserved, or it is behind the timestamps that the group has committed. Correct
    /// the clock, or wait that long.
    SteppedBack {
        /// How far it is behind the last timestamp.
        by: Span,
    },
    /// A timestamp is more than `max_offset` ahead of wall-clock time: the other node's clock or this one is
    /// wrong.
    TooFarAhead {
        /// How far it is ahead of wall-clock time.
        by: Span,
    },
    /// The host must make a bound durable first: see [`Clock::reserve`].
    BoundNotDurable,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTime => f.write_str("no wall clock, and no timestamp received yet"),
            Self::Exhausted => {
                f.write_str("too many timestamps for the time that has passed; wait")
            }
            Self::SteppedBack { by } => {
                write!(
                    f,
                    "the clock is {} ms behind the last timestamp; correct it",
                    by.as_millis()
                )
            }
            Self::TooFarAhead { by } => {
                write!(
                    f,
                    "a timestamp is {} ms ahead of this clock; correct one of the clocks",
                    by.as_millis()
                )
            }
            Self::BoundNotDurable => f.write_str("the clock's bound is not durable yet"),
        }
    }
}

impl core::error::Error for Error {}

/// A hybrid logical clock.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Clock {
    /// How far a timestamp may be ahead of the first one of the current millisecond.
    ahead: u64,
    reserve: Option<Span>,
    last: Stamp,
    bound: Stamp,
    received: Option<(u64, Instant)>,
}

impl Clock {
    /// A clock that has never made a timestamp.
    #[must_use]
    pub const fn new(config: Config) -> Self {
        Self::recover(config, Stamp::ZERO)
    }

    /// A clock after a restart, which continues above `bound`: the last durable bound or, without a reserve,
    /// the highest timestamp on disk.
    #[must_use]
    pub const fn recover(config: Config, bound: Stamp) -> Self {
        let open = if config.reserve.is_some() { bound } else { Stamp::MAX };
        let ahead = Stamp::ZERO.after(config.max_offset).0 | 0xffff;
        Self { ahead, reserve: config.reserve, last: bound, bound: open, received: None }
    }

    /// The highest timestamp made or observed.
    #[must_use]
    pub const fn last(&self) -> Stamp {
        self.last
    }

    /// Makes a timestamp above all that were made or observed.
    ///
    /// # Errors
    /// Every [`Error`] except `TooFarAhead`. The clock is unchanged.
    pub fn stamp(&mut self, now: Now) -> Result<Stamp, Error> {
        self.stamps(now, 1)
    }

    /// Makes `count` consecutive timestamps, at least one, and returns the first. Each is the next one after
    /// the previous.
    ///
    /// # Errors
    /// As [`stamp`](Clock::stamp). Either all timestamps are made or none.
    #[inline]
    pub fn stamps(&mut self, now: Now, count: u64) -> Result<Stamp, Error> {
        let wall = self.wall_millis(now).ok_or(Error::NoTime)?;
        let first = self.last.next().ok_or(Error::Exhausted)?.max(Stamp::at_millis(wall));
        let last = Stamp(first.0.checked_add(count.saturating_sub(1)).ok_or(Error::Exhausted)?);
        let latest = self.latest_allowed(wall);
        if last > latest {
            // Too many timestamps for the time that has passed, unless the clock was already behind before
            // this call.
            let by = self.last.since(Stamp::at_millis(wall));
            let is_back = self.last > latest;
            return Err(if is_back { Error::SteppedBack { by } } else { Error::Exhausted });
        }
        if last > self.bound {
            return Err(Error::BoundNotDurable);
        }
        self.last = last;
        Ok(first)
    }

    /// Observes another node's timestamp: all later timestamps of this clock are above it.
    ///
    /// # Errors
    /// `TooFarAhead`; the clock is unchanged. An old timestamp is never an error.
    #[inline]
    pub fn observe(&mut self, now: Now, stamp: Stamp) -> Result<(), Error> {
        self.check(now, stamp)?;
        if now.wall.is_none() {
            self.take_time_from(now, stamp);
        }
        self.last = self.last.max(stamp);
        Ok(())
    }

    /// On a node without a wall clock: takes the time from the latest timestamp received.
    fn take_time_from(&mut self, now: Now, stamp: Stamp) {
        if self.wall_millis(now).is_none_or(|wall| wall < stamp.millis()) {
            self.received = Some((stamp.millis(), now.mono));
        }
    }

    /// Checks whether [`observe`](Clock::observe) would accept the timestamp.
    ///
    /// # Errors
    /// `TooFarAhead`.
    #[inline]
    pub fn check(&self, now: Now, stamp: Stamp) -> Result<(), Error> {
        // A node without a wall clock accepts every timestamp. The latest time that it received may be long
        // past (an old log that is replayed), so a timestamp far ahead of it may be right, and a refusal
        // would last forever.
        let Some(wall) = now.wall.map(Wall::as_millis) else { return Ok(()) };
        if stamp > self.latest_allowed(wall) {
            return Err(Error::TooFarAhead { by: stamp.since(Stamp::at_millis(wall)) });
        }
        Ok(())
    }

    /// Raises the clock to a committed timestamp, however far ahead that is.
    ///
    /// A committed timestamp is never refused. The clock's own next timestamp must still be within
    /// `max_offset`.
    pub fn raise(&mut self, stamp: Stamp) {
        self.last = self.last.max(stamp);
    }

    /// Goes on above this timestamp. Those above it must be in use nowhere.
    pub(crate) const fn set_last(&mut self, stamp: Stamp) {
        self.last = stamp;
    }

    /// Goes on from this timestamp, also without a wall clock. Those above it must be in use nowhere.
    #[inline]
    pub(crate) fn go_on_from(&mut self, now: Now, stamp: Stamp) {
        self.last = stamp;
        self.received = now.wall.is_none().then_some((stamp.millis(), now.mono));
    }

    /// The bound that the host should make durable now, if any. Call this after every timestamp, and when
    /// idle.
    #[must_use]
    pub fn reserve(&self, now: Now) -> Option<Stamp> {
        let reserve = self.reserve?;
        let wall = Stamp::at_millis(self.wall_millis(now)?);
        let base = wall.max(self.last);
        (base.after(reserve.divided(2)) > self.bound).then(|| base.after(reserve))
    }

    /// Records that `bound` is durable. A bound lower than an earlier one belongs to a delayed write and is
    /// ignored.
    pub fn durable(&mut self, bound: Stamp) {
        self.bound = self.bound.max(bound);
    }

    /// How far the last timestamp is ahead of wall-clock time: a measure of the clock skew between nodes.
    #[must_use]
    pub fn ahead_by(&self, now: Now) -> Option<Span> {
        Some(self.last.since(Stamp::at_millis(self.wall_millis(now)?)))
    }

    fn latest_allowed(&self, wall_millis: u64) -> Stamp {
        Stamp::at_millis(wall_millis).plus(self.ahead)
    }

    /// Wall-clock time, or this node's estimate if it has no wall clock.
    fn wall_millis(&self, now: Now) -> Option<u64> {
        match (now.wall, self.received) {
            (Some(wall), _) => Some(wall.as_millis()),
            (None, Some((millis, at))) => {
                Some(millis.saturating_add(now.mono.since(at).as_millis()))
            }
            (None, None) => None,
        }
    }
}
