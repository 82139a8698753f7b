//! The holder's side of a lease: until when the lease may be used, and when to renew it.
//!
//! This machine does not talk to the group. It tells the host which requests to send, and the host
//! returns the answers. All times count from when a request was *sent*, on the holder's own
//! monotonic clock, since the answer may have taken long. That clock must also run while the
//! computer sleeps (on Linux, `CLOCK_BOOTTIME`).
//!
//! **State**: the lease that is held, if any, and the highest token whose lease has ended.
//!
//! **Invariants**
//!
//! 1. A lease is held at most until `sent + duration - drift - margin`, where `sent` is the time of
//!    the latest request that was granted. Each step first checks whether this time has passed.
//! 2. A lease that was lost is never held again, whatever answers still arrive.

use super::Token;
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::time::{Instant, Now, Span};

/// The configuration of a holder.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// The safety margin: how long before its expiry a lease counts as lost. Default 10 ms; at
    /// least what [`beside`](Config::beside) computes.
    pub margin: Span,
    /// The greatest clock drift: this holder's monotonic clock loses at most one part in so many
    /// against the group's time. Default 1000. With zero, no lease is ever held.
    pub drift_parts: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self { margin: Span::millis(10), drift_parts: 1_000 }
    }
}

impl Config {
    /// Stamps are rounded down to milliseconds.
    const ROUNDING: Span = Span::millis(1);

    /// Creates a configuration with the least safe margin for a table with this `guard`, in a group
    /// whose clocks have this `max_offset`. It is twice the offset plus a millisecond, minus the
    /// guard.
    #[must_use]
    pub const fn beside(guard: Span, max_offset: Span) -> Self {
        let needed = max_offset.times(2).plus(Self::ROUNDING);
        Self { margin: needed.minus(guard), drift_parts: 1_000 }
    }

    /// The same configuration for a clock that loses up to this many parts per million against the group's
    /// time. Above half a million, no lease is ever held.
    #[must_use]
    pub const fn with_drift(self, per_million: u32) -> Self {
        let drift_parts = match 1_000_000_u64.checked_div(per_million as u64) {
            Some(parts) => parts,
            None => u64::MAX,
        };
        Self { drift_parts, ..self }
    }

    /// How long a lease of this duration may be used, counted from when its request was sent.
    #[must_use]
    pub const fn usable(self, duration: Span) -> Span {
        let drift = duration.divided(self.drift_parts).plus(Span::micros(1));
        duration.minus(drift).minus(self.margin)
    }
}

/// The time at which a request was sent. Only a [`Holder`] creates it, and the host returns it with
/// the answer.
///
/// If the host retransmits a request unchanged, the first value still applies.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Request {
    sent: Instant,
}

/// An input from the host.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Input {
    /// The host wants the lease. Refused as [`Refused::Meaningless`] while a lease is held.
    Acquire,
    /// A request was answered by [`Response::Granted`](super::Response::Granted).
    Granted {
        /// The value from `AcquireNow` or `RenewNow`.
        request: Request,
        /// The token of the grant.
        token: Token,
        /// The duration in the table's answer, which may differ from the requested one.
        duration: Span,
    },
    /// A renewal was answered by [`Response::NotHeld`](super::Response::NotHeld) or
    /// [`Response::Expired`](super::Response::Expired).
    NotHeld {
        /// The token of the grant.
        token: Token,
    },
    /// The host has stopped using the lease and no longer wants it.
    Release,
    /// The [deadline](Machine::deadline) has passed.
    Tick,
}

/// What the host must do.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Output {
    /// Send an acquisition now. If it fails, try again when the answer says so.
    AcquireNow {
        /// Return this with the answer.
        request: Request,
    },
    /// The lease may be used while the clock shows less than `until`. Check the time before each
    /// use.
    Held {
        /// The token of the grant. Send it with each use of the resource, for its
        /// [`Fence`](super::Fence).
        token: Token,
        /// The first moment at which the lease may not be used. It moves on with each renewal.
        until: Instant,
    },
    /// Send a renewal now. This output is repeated until a renewal is granted or the lease is lost.
    RenewNow {
        /// The token of the grant.
        token: Token,
        /// Return this with the answer.
        request: Request,
    },
    /// The lease may not be used any more, or its grant arrived too late to be used at all. Send a
    /// release, so that others (and this holder) need not wait until it expires in the table.
    Lost {
        /// The token of the grant.
        token: Token,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Held {
    token: Token,
    until: Instant,
    renew_at: Instant,
    // The time from one renewal attempt to the next.
    retry_interval: Span,
}

/// The holder of one lease.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Holder {
    config: Config,
    now: Instant,
    held: Option<Held>,
    // The leases of all tokens up to this one have ended.
    ended: Token,
    // The lease last reported to the host.
    reported: Option<(Token, Instant)>,
}

impl Holder {
    /// A lease is renewed after a third of its duration, and then every twelfth until the renewal
    /// is granted or the lease is lost: at most eight times.
    const RENEWED_AFTER: u64 = 3;
    const RETRIED_AFTER: u64 = 12;
    const MOST_OUTPUTS: usize = 3;

    /// Creates a holder without a lease. Leases held before a restart are lost.
    #[must_use]
    pub const fn new(config: Config) -> Self {
        Self { config, now: Instant::ORIGIN, held: None, ended: Token::ZERO, reported: None }
    }

    /// The lease that may be used, and until when.
    #[must_use]
    pub fn held(&self) -> Option<(Token, Instant)> {
        self.held.map(|held| (held.token, held.until))
    }

    /// Ends the lease for good if `over` is true of it.
    fn end_if(&mut self, over: impl FnOnce(&Held) -> bool) {
        if let Some(held) = self.held.filter(over) {
            self.ended = held.token;
            self.held = None;
        }
    }

    /// Handles a grant. Returns an output if it arrived too late to be used.
    fn granted(&mut self, request: Request, token: Token, duration: Span) -> Option<Output> {
        if token <= self.ended {
            return None;
        }
        let sent = request.sent.min(self.now);
        let until = sent.after(self.config.usable(duration));
        let renew_at = sent.after(duration.divided(Self::RENEWED_AFTER));
        match &mut self.held {
            // A late answer to an older request has an earlier end, and changes nothing.
            Some(held) if held.token == token => {
                if until > held.until {
                    held.until = until;
                    held.renew_at = held.renew_at.max(renew_at);
                }
                None
            }
            _ if until <= self.now => {
                self.ended = token;
                self.held = None;
                Some(Output::Lost { token })
            }
            _ => {
                // A later grant of the scope proves that every earlier one has ended.
                self.ended = Token::new(token.index().previous());
                let retry_interval = duration.divided(Self::RETRIED_AFTER).plus(Span::micros(1));
                self.held = Some(Held { token, until, renew_at, retry_interval });
                None
            }
        }
    }

    /// Reports changes to the host: first a lost lease, then the answer, the held lease, and a
    /// renewal.
    fn settle<X: Outbox<Output> + ?Sized>(&mut self, answer: Option<Output>, out: &mut X) {
        let held = self.held();
        let lost =
            self.reported.filter(|(reported, _)| held.is_none_or(|(token, _)| token != *reported));
        let lost = lost.map(|(token, _)| Output::Lost { token });
        lost.into_iter().chain(answer).for_each(|output| out.push(output));
        if let Some((token, until)) = held.filter(|_| held != self.reported) {
            out.push(Output::Held { token, until });
        }
        self.reported = held;
        let request = Request { sent: self.now };
        if let Some(held) = self.held.as_mut().filter(|held| self.now >= held.renew_at) {
            held.renew_at = self.now.after(held.retry_interval);
            out.push(Output::RenewNow { token: held.token, request });
        }
    }
}

impl Machine for Holder {
    type Input<'a> = Input;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, Self::MOST_OUTPUTS)?;
        let now = self.now.max(now.mono);
        if input == Input::Acquire && self.held.is_some_and(|held| now < held.until) {
            return Err(Refused::Meaningless);
        }
        self.now = now;
        self.end_if(|held| now >= held.until);
        let mut answer = None;
        match input {
            Input::Acquire => answer = Some(Output::AcquireNow { request: Request { sent: now } }),
            Input::Granted { request, token, duration } => {
                answer = self.granted(request, token, duration);
            }
            Input::NotHeld { token } => self.end_if(|held| held.token == token),
            Input::Release => self.end_if(|_| true),
            Input::Tick => {}
        }
        self.settle(answer, out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.held.map(|held| held.renew_at.min(held.until))
    }

    fn max_outputs(&self) -> usize {
        Self::MOST_OUTPUTS
    }
}
