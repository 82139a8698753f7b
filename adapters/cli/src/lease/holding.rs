//! Obtains a lease with time left to use it, and waits for it if asked to.

use super::refusal;
use super::requests::Requests;
use crate::arguments::LeaseGroup;
use crate::names::Given;
use crate::output::tell;
use crate::verdict::Failure;
use quorate::lease::{Command, Response, Token, holder};
use quorate::time::Span;
use quorate_host::clock::uptime;
use quorate_host::service::lease::{Answer, Lease};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How often a client that waits asks whether the lease is free.
const POLL: Duration = Duration::from_millis(100);
/// The same where members sign.
const SIGNED_POLL: Duration = Duration::from_secs(1);
/// Where members sign, how long a client that waits believes hints before it sends an acquisition again. They may be lies.
const LONGEST_BELIEF: Duration = Duration::from_secs(30);
/// How often a lease is renewed because the last answer came too late, before the client gives up.
const LATE_ANSWERS: usize = 3;
/// The longest time for which a client that waits repeats one acquisition. No lease lasts longer.
const LONGEST_REQUEST: Duration = Duration::from_secs(24 * 3_600);
/// The same where members sign. If they have forgotten an answer, or were replaced, the request never gets one.
const LONGEST_SIGNED_REQUEST: Duration = Duration::from_secs(30);
/// How often a pause reads the clock. The system's timers stand still while the computer is suspended.
const TICK: Duration = Duration::from_millis(500);

/// A lease that the group has granted or renewed.
#[derive(Clone, Copy)]
pub(super) struct Held {
    pub(super) token: Token,
    pub(super) duration: Span,
    /// The [`uptime`] before the request was sent. The lease counts from there, because the holder does not know when the group
    /// granted it.
    pub(super) sent: Duration,
    pub(super) config: holder::Config,
}

/// Whether enough is left of a lease for the caller's purpose.
pub(super) type IsEnough<'a> = &'a dyn Fn(Held) -> bool;

impl Held {
    /// How long the lease may still be used on this computer.
    pub(super) fn left(self) -> Duration {
        (self.sent + Duration::from(self.config.usable(self.duration))).saturating_sub(uptime())
    }

    /// Whether a tenth of the lease is left.
    pub(super) fn is_worth_reporting(self) -> bool {
        self.left() >= Duration::from(self.duration) / 10
    }

    /// Renews a lease. The inner error is the table's refusal: then the lease is lost.
    pub(super) fn renew(
        client: &mut Requests,
        scope: &Given,
        token: Token,
        config: holder::Config,
    ) -> Result<Result<Self, Response>, Failure> {
        let sent = uptime();
        Ok(match client.send(Command::Renew { scope: scope.name, token })? {
            Response::Granted { duration, .. } => Ok(Self { token, duration, sent, config }),
            refused => Err(refused),
        })
    }

    /// The same lease with enough time left. Renews it if the answer came too late for that.
    pub(super) fn refreshed(
        mut self,
        client: &mut Requests,
        scope: &Given,
        is_enough: IsEnough<'_>,
    ) -> Result<Self, Failure> {
        for _ in 0..LATE_ANSWERS {
            if is_enough(self) {
                break;
            }
            let Ok(renewed) = Self::renew(client, scope, self.token, self.config)? else { break };
            self = renewed;
        }
        is_enough(self).then_some(self).ok_or_else(|| {
            Failure::Refused(format!(
                "the group answered too late for the lease of {scope} to be used; acquire it again, with a longer --for"
            ))
        })
    }
}

/// Lets one thread end another's wait for a lease, or its renewals.
#[derive(Default)]
pub(super) struct Stop {
    state: Mutex<Stopping>,
    changed: Condvar,
}

#[derive(Default)]
struct Stopping {
    is_asked: bool,
    may_hold: bool,
}

impl Stop {
    fn state(&self) -> MutexGuard<'_, Stopping> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks the other thread to stop. Returns whether it may hold the lease. If not, it acquires none any more.
    pub(super) fn ask(&self) -> bool {
        let mut state = self.state();
        state.is_asked = true;
        self.changed.notify_all();
        state.may_hold
    }

    /// Notes whether this thread may hold the lease from now on. Returns whether it may go on.
    fn note(&self, may_hold: bool) -> bool {
        let mut state = self.state();
        state.may_hold = may_hold;
        !state.is_asked
    }

    /// Waits until this [`uptime`]. Returns whether this thread may go on.
    pub(super) fn pause_until(&self, until: Duration) -> bool {
        let mut state = self.state();
        while !state.is_asked && uptime() < until {
            let woken = self.changed.wait_timeout(state, until.saturating_sub(uptime()).min(TICK));
            state = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
        !state.is_asked
    }
}

/// The lease that a user asks for.
pub(super) struct Acquisition {
    pub(super) scope: Given,
    pub(super) holder: Given,
    /// Whether no other process can have the holder's name.
    pub(super) is_unique: bool,
    pub(super) duration: Duration,
    pub(super) config: holder::Config,
    /// How long to wait for the lease. None for one attempt. Zero for one that can fail with [`Failure::Held`].
    pub(super) wait: Option<Duration>,
    pub(super) group: LeaseGroup,
}

/// Why an attempt has brought no lease.
enum Missed {
    /// The scope is not free.
    Taken(Failure),
    /// The group has answered too late, or not at all.
    Slow(Failure),
    /// Another attempt would fail too.
    ForGood(Failure),
}

impl From<Failure> for Missed {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoAnswer(_) => Self::Slow(failure),
            _ => Self::ForGood(failure),
        }
    }
}

impl Acquisition {
    /// Acquires the lease.
    pub(super) fn obtain(
        &self,
        client: &mut Requests,
        is_enough: IsEnough<'_>,
        stop: &Stop,
    ) -> Result<Held, Failure> {
        let until = uptime().saturating_add(self.wait.unwrap_or_default());
        let mut attempts = Attempts {
            wanted: self,
            client,
            is_enough,
            stop,
            until,
            is_taken: false,
            refused: None,
            asked_at: uptime(),
            unused: None,
        };
        let mut was_slow = false;
        loop {
            let (failure, is_slow) = match attempts.make() {
                Ok(held) => return Ok(held),
                Err(Missed::ForGood(failure)) => return Err(failure),
                Err(Missed::Taken(failure)) if self.wait == Some(Duration::ZERO) => {
                    return Err(Failure::Held(failure.to_string()));
                }
                Err(Missed::Taken(failure)) => (failure, false),
                Err(Missed::Slow(failure)) => (failure, true),
            };
            let poll = if self.group.council.is_some() { SIGNED_POLL } else { POLL };
            let goes_on = uptime() < until
                && stop.note(attempts.unused.is_some())
                && stop.pause_until(until.min(uptime() + poll));
            if !goes_on {
                return Err(failure);
            }
            if is_slow && !was_slow {
                tell(&format!("still waiting for {}: {failure}", self.scope));
            }
            (was_slow, attempts.is_taken) = (is_slow, !is_slow);
        }
    }
}

/// The attempts at one [`Acquisition`].
struct Attempts<'a> {
    wanted: &'a Acquisition,
    client: &'a mut Requests,
    is_enough: IsEnough<'a>,
    stop: &'a Stop,
    /// The [`uptime`] at which the wait ends.
    until: Duration,
    /// Whether the last attempt found the scope taken.
    is_taken: bool,
    /// The token of the lease because of which the last acquisition was refused.
    refused: Option<Token>,
    /// The [`uptime`] at which the last acquisition was answered.
    asked_at: Duration,
    /// A lease that was granted too late to be used, and is not released yet.
    unused: Option<Token>,
}

impl Attempts<'_> {
    fn make(&mut self) -> Result<Held, Missed> {
        let Acquisition { scope, holder: own, is_unique, config, wait, .. } = self.wanted;
        self.release_unused()?;
        if wait.is_some() {
            self.look()?;
        }
        if !self.stop.note(true) {
            return Err(Missed::ForGood(Failure::Refused(format!("{scope} is no longer wanted"))));
        }
        let sent = uptime();
        let response = self.acquire()?;
        self.asked_at = uptime();
        let held = match response {
            Response::Granted { token, duration, .. } => {
                Held { token, duration, sent, config: *config }
            }
            // The answer to an earlier attempt was lost. A name that is not unique proves nothing: another process may use that lease.
            Response::Held { holder, token, .. } if *is_unique && holder == own.name => {
                let renewed = Held::renew(self.client, scope, token, *config)?;
                renewed.map_err(|refused| {
                    Missed::Taken(refusal(scope, Some(token), &refused, &self.client.time))
                })?
            }
            taken @ (Response::Held { .. } | Response::Expired { .. }) => {
                if let Response::Held { token, .. } = taken {
                    self.refused = Some(token);
                }
                return Err(Missed::Taken(refusal(scope, None, &taken, &self.client.time)));
            }
            other => return Err(Missed::ForGood(refusal(scope, None, &other, &self.client.time))),
        };
        held.refreshed(self.client, scope, self.is_enough).map_err(|failure| {
            self.unused = Some(held.token);
            // If the release fails, the next attempt repeats it, or the lease runs out.
            let _ = self.release_unused();
            Missed::Slow(failure)
        })
    }

    fn release_unused(&mut self) -> Result<(), Failure> {
        if let Some(token) = self.unused {
            self.client.send(Command::Release { scope: self.wanted.scope.name, token })?;
            self.unused = None;
        }
        Ok(())
    }

    /// Reads the lease before an acquisition. So the user soon hears of a group that does not answer, and a client that waits
    /// writes nothing to the log.
    fn look(&mut self) -> Result<(), Missed> {
        let Acquisition { scope, holder, group, .. } = self.wanted;
        let is_signed = group.council.is_some();
        if is_signed && self.is_taken && uptime() >= self.asked_at + LONGEST_BELIEF {
            return Ok(());
        }
        let answer = self.client.glance(scope.name, self.is_taken)?;
        // A new lease with the holder's own name may have migrated to it, and then an acquisition claims it.
        let is_foreign = |it: &Lease| it.holder != holder.name || Some(it.token) == self.refused;
        // A Byzantine group notices that a lease has run out only when it orders a request.
        let is_current =
            |it: &Lease| !is_signed || !self.client.time.until(it.expires_at).is_zero();
        match answer {
            // The first acquisition is always sent, so that a wrong one is refused at once.
            Answer::Lease(Some(lease))
                if self.is_taken && is_foreign(&lease) && is_current(&lease) =>
            {
                let (holder, token, expires_at) = (lease.holder, lease.token, lease.expires_at);
                Err(Missed::Taken(refusal(
                    scope,
                    None,
                    &Response::Held { holder, token, expires_at },
                    &self.client.time,
                )))
            }
            _ => Ok(()),
        }
    }

    /// Sends an acquisition, and repeats that same request for as long as the client waits. The group applies it once, so the client
    /// learns of a grant whose first answer was lost.
    fn acquire(&mut self) -> Result<Response, Failure> {
        let Acquisition { scope, holder, duration, group, .. } = self.wanted;
        let command = Command::Acquire {
            scope: scope.name,
            holder: holder.name,
            duration: Span::from(*duration),
        };
        let longest = match (&group.council, self.wanted.is_unique) {
            (None, _) => LONGEST_REQUEST,
            (Some(_), false) => LONGEST_SIGNED_REQUEST,
            // The next attempt recognises the grant by the holder's name.
            (Some(_), true) => group.timeout,
        };
        let timeout = self.until.saturating_sub(uptime()).min(longest);
        self.client.make_within(timeout.max(group.timeout), |it| it.send(command))
    }
}
