//! The configuration of a PBFT member, and its checks.

use super::message::Checkpoint;
use crate::id::{Digest, Index, Members, Slot};
use crate::limits::{MOST, SLOTS};
use crate::quorum;
use crate::time::Span;
use core::fmt;

/// Whether the group must tolerate Byzantine faults: members that break the protocol in any way.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Tolerance {
    /// The group tolerates at least one faulty member. It needs four members or more.
    Liars,
    /// The group has fewer than four members and tolerates no faulty one: all members agree on the
    /// order only while every member keeps to the protocol.
    NoLiar,
}

/// The configuration of a PBFT member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// This member's slot.
    pub me: Slot,
    /// The members of the group. All members must use the same set.
    pub members: Members,
    /// What the group must tolerate. [`check`](Self::check) refuses a value that does not fit the
    /// number of members.
    pub tolerance: Tolerance,
    /// A number that differs in each run of this member. Receipts carry it, so that a receipt from
    /// before a restart confirms nothing.
    pub boot: u64,
    /// The checkpoint that the group starts from, the same for all members. The first position
    /// ordered is the one after it.
    pub floor: Checkpoint,
    /// The size of the window: how many positions above the stable checkpoint the group works on.
    /// It is the same for all members and at least two intervals. It must not shrink at a restart,
    /// or the writes of the last run would not fit.
    pub slots: u32,
    /// The number of positions from one checkpoint to the next, the same for all members.
    pub interval: u32,
    /// The timeout for a request: after it the member forwards the request to the primary, and
    /// after the same time again it leaves the view. It is also the timeout for a new view to
    /// begin. It doubles with every view without progress, up to 64 times. After a commit it
    /// falls to the shortest such value that no waiting request has outlasted.
    pub timeout: Span,
    /// How long a primary may lead, counted from its first committed proposal. Then the members
    /// change to the next view. This bounds the harm of a primary that is slow, but just not slow
    /// enough to be replaced. The turn ends earlier if a checkpoint becomes stable in its last
    /// quarter, because a view change costs least then. `None`: without limit.
    pub turn: Option<Span>,
    /// The shortest retransmission interval: how soon a member that makes no progress sends its status, so that others retransmit
    /// what it lacks. The interval grows with the measured round trips and queues, and with each repetition.
    pub resend: Span,
    /// How far the stamp of a proposal may be ahead of this member's clock. It may be behind by
    /// this and `timeout`; in a [`Council`](crate::council::Council) whose state measures time, it may be at most this before the
    /// member learned of its requests. If the state ignores time, it may have any age.
    /// A member without a civil clock relies on the others: `2f + 1` members
    /// should have one, or the group stops when `f` of those have failed. If the state measures
    /// time, such a member proposes nothing, so its turn as primary costs a view change.
    ///
    /// None of this holds in a council [with a steady clock](crate::council::Council::with_steady_clock). There a member's clock may be
    /// ahead of a new timestamp by twice this, and no member needs a wall clock.
    pub max_offset: Span,
}

impl Config {
    /// The configuration for a local network, with `boot` as the number of this run: 1 s for a
    /// request, 60 s for a primary, retransmission every 100 ms, and a checkpoint every 64
    /// positions (every 8 on a board).
    #[must_use]
    pub const fn lan(me: Slot, members: Members, boot: u64) -> Self {
        #[expect(clippy::cast_possible_truncation, reason = "at most 256")]
        let slots = SLOTS as u32;
        Self {
            me,
            members,
            tolerance: Tolerance::Liars,
            boot,
            floor: Checkpoint {
                index: Index::ZERO,
                state: Digest::NULL,
                stamp: crate::hlc::Stamp::ZERO,
            },
            slots,
            interval: if SLOTS < 256 { slots / 2 } else { 64 },
            timeout: Span::secs(1),
            turn: Some(Span::secs(60)),
            resend: Span::millis(100),
            max_offset: Span::millis(250),
        }
    }

    /// The size of a quorum.
    #[must_use]
    pub const fn quorum(&self) -> usize {
        quorum::byzantine(self.members.len())
    }

    /// The size of a weak quorum, `f + 1`: at least one of so many members is correct.
    #[must_use]
    pub const fn weak_quorum(&self) -> usize {
        quorum::liars(self.members.len()).saturating_add(1)
    }

    /// The most messages of other members that a member stores, whatever they send: from each
    /// member two votes at each position, a view-change message with its certificates, a
    /// checkpoint, and a status.
    #[must_use]
    pub const fn most_held(&self) -> usize {
        let of_each = (self.slots as usize).saturating_mul(3).saturating_add(3);
        self.members.len().saturating_mul(of_each)
    }

    /// Checks the configuration.
    ///
    /// # Errors
    /// [`ConfigError`] if it is invalid.
    pub fn check(&self) -> Result<(), ConfigError> {
        let is_known = |slot: Slot| slot.position() < MOST.members;
        let tolerates = quorum::liars(self.members.len()) > 0;
        if !self.members.contains(self.me) || !self.members.iter().all(is_known) {
            Err(ConfigError::NoSuchSlot)
        } else if tolerates != (self.tolerance == Tolerance::Liars) {
            Err(ConfigError::Tolerance)
        } else if self.slots as usize > SLOTS
            || self.interval == 0
            || self.interval > self.slots / 2
        {
            Err(ConfigError::Window)
        } else if self.resend == Span::ZERO || self.resend.times(2) > self.timeout {
            Err(ConfigError::Timeouts)
        } else if self.turn.is_some_and(|turn| turn < self.timeout.times(2)) {
            Err(ConfigError::Turn)
        } else {
            Ok(())
        }
    }
}

/// Why a [`Config`] is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ConfigError {
    /// `me` is not among the members, or a slot is higher than the limits permit.
    NoSuchSlot,
    /// `tolerance` does not fit the number of members: fewer than four tolerate no faulty member,
    /// and four or more do.
    Tolerance,
    /// The window is larger than [`SLOTS`], or holds fewer than two intervals.
    Window,
    /// `resend` is zero or more than half of `timeout`.
    Timeouts,
    /// `turn` is less than twice the `timeout`. On a slow network the group would do nothing but
    /// change views.
    Turn,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoSuchSlot => "this member is not in the group, or a slot is beyond the limits",
            Self::Tolerance => {
                "fewer than four members tolerate no faulty member; say `NoLiar`, or add members"
            }
            Self::Window => "the window must hold two intervals and be within the limits",
            Self::Timeouts => "the resend time must be above zero and at most half the timeout",
            Self::Turn => "a primary's turn must be at least twice the timeout, or without end",
        })
    }
}

impl core::error::Error for ConfigError {}

#[cfg(test)]
mod tests {
    use super::*;

    fn lan() -> Config {
        Config::lan(Slot::new(1), Members::first(4), 1)
    }

    #[test]
    fn the_default_window_fits_servers_and_boards() {
        let expected = if SLOTS < 256 { (16, 8) } else { (256, 64) };
        assert_eq!((lan().slots, lan().interval), expected);
        assert_eq!(lan().check(), Ok(()));
        let board = Config { slots: 16, interval: 8, ..lan() };
        assert_eq!(
            (board.quorum(), board.weak_quorum(), board.most_held()),
            (3, 2, 4 * (3 * 16 + 3))
        );
    }

    #[test]
    fn an_invalid_configuration_is_refused_with_its_reason() {
        let beyond = Slot::new(u8::try_from(MOST.members).expect("a slot"));
        // A server has room for every slot that there is.
        let is_beyond = MOST.members < Members::MOST;
        let beyond_all = if is_beyond { Err(ConfigError::NoSuchSlot) } else { Ok(()) };
        let few = Members::first(3);
        let most = u32::try_from(SLOTS).expect("a window");
        let (board, second) = (Config { slots: 16, interval: 8, ..lan() }, Span::secs(1));
        for (config, expected) in [
            (Config { me: Slot::new(4), ..lan() }, Err(ConfigError::NoSuchSlot)),
            (Config { members: Members::first(4).with(beyond), ..lan() }, beyond_all),
            (Config { members: few, ..lan() }, Err(ConfigError::Tolerance)),
            (Config { members: few, tolerance: Tolerance::NoLiar, ..lan() }, Ok(())),
            (Config { tolerance: Tolerance::NoLiar, ..lan() }, Err(ConfigError::Tolerance)),
            (Config { slots: most, interval: most / 2, ..lan() }, Ok(())),
            (Config { slots: most + 1, ..lan() }, Err(ConfigError::Window)),
            (Config { interval: 0, ..board.clone() }, Err(ConfigError::Window)),
            (Config { interval: 9, ..board }, Err(ConfigError::Window)),
            (Config { resend: Span::ZERO, ..lan() }, Err(ConfigError::Timeouts)),
            (Config { resend: Span::millis(500), timeout: second, ..lan() }, Ok(())),
            (Config { turn: None, ..lan() }, Ok(())),
            (Config { turn: Some(Span::secs(2)), timeout: second, ..lan() }, Ok(())),
            (
                Config { turn: Some(Span::millis(1_999)), timeout: second, ..lan() },
                Err(ConfigError::Turn),
            ),
            (
                Config { resend: Span::millis(501), timeout: second, ..lan() },
                Err(ConfigError::Timeouts),
            ),
        ] {
            assert_eq!(config.check(), expected, "{config:?}");
        }
    }
}
