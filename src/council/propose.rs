//! Requests that wait, and how the primary proposes them as a batch.

#[cfg(doc)]
use super::Config;
use super::request::Admitted;
use super::{Council, Output, Request, STAMPS};
use crate::hlc::{self, Clock, Stamp};
use crate::id::{ClientId, Digest};
use crate::limits::Limit;
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::pbft::{self, MOST_STAMPS, Value};
use crate::rules::RAISER;
use crate::state_machine::StateMachine;
use crate::time::Now;

impl<S: StateMachine> Council<S> {
    /// Drops the request of a client that waits, because its key is no longer valid. No other member would vote for it, and this
    /// member would leave one view after the other.
    ///
    /// # Errors
    /// As [`step`](Machine::step).
    pub fn drop_request<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        client: ClientId,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        let Some(digest) = self.pool.forget(client, u64::MAX) else { return Ok(()) };
        let now = self.stamping_time(now);
        self.step_pbft(now, pbft::Input::Executed(&[digest]), out)
    }

    /// Whether a request waits to be executed.
    #[must_use]
    pub fn is_waiting(&self, digest: Digest) -> bool {
        self.pbft.has_timer(digest)
    }

    /// How many requests wait to be executed.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.pool.len()
    }

    /// The requests that this member, as primary, should propose next as one batch, each with the
    /// digest of its bytes. Empty while as many positions are in progress as [`Config::depth`]
    /// allows.
    pub fn to_propose(&self) -> impl Iterator<Item = (Digest, &Request<S::Command>)> + Clone {
        let view = self.pbft.view();
        let under_way = self.pbft.proposed().above(self.pbft.committed());
        let has_room = self.pbft.may_propose() && under_way < u64::from(self.depth);
        let only_raise = has_room && self.is_raise_overdue();
        let may = if only_raise {
            self.pbft.proposed() == self.executed
        } else {
            has_room && self.has_stamp()
        };
        let all = self.pool.iter().take_while(move |_| may).filter(move |it| {
            it.proposed != Some(view) && (!only_raise || it.request.client == RAISER)
        });
        all.take(crate::limits::MOST.batch).map(|it| (it.digest, &it.request))
    }

    /// Whether a request of this client waits, and this member has not proposed it in the present view.
    #[must_use]
    pub(crate) fn is_to_propose(&self, client: ClientId) -> bool {
        self.pool.get(client).is_some_and(|it| it.proposed != Some(self.pbft.view()))
    }

    /// Stores a client's request until it is executed. If it was executed before, repeats the
    /// answer.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn request<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        digest: Digest,
        request: &Request<S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        let Request { client, sequence, .. } = *request;
        if let Some(last) = self.answers.last(client).filter(|last| last.sequence >= sequence) {
            // The host must repeat the answer to a read, since the state has changed since then.
            if last.sequence == sequence && last.response.is_some() && self.is_sound() {
                out.push(Output::Reply { client });
            }
            return Ok(());
        }
        match self.pool.admit(digest, request, (now.mono, self.executed)) {
            Admitted::Heir(older) => {
                self.pbft.pass_timer(older, digest);
                self.step_pbft(now, pbft::Input::Request(digest), out)
            }
            Admitted::New(replaced) => {
                let forgotten = replaced.as_slice();
                self.step_pbft(now, pbft::Input::Executed(forgotten), out)?;
                self.step_pbft(now, pbft::Input::Request(digest), out)
            }
            Admitted::Known => Ok(()),
            Admitted::Full => Err(Refused::Full(Limit::Watched)),
        }
    }

    pub(super) fn propose<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        digest: Digest,
        requests: &[Request<S::Command>],
        out: &mut X,
    ) -> Result<(), Refused> {
        if requests.is_empty() || digest == Digest::NULL {
            return Err(Refused::Meaningless);
        }
        if !self.pbft.may_propose() {
            // The protocol refuses it with the reason.
            let stamp = self.pbft.stamped().plus(1);
            return self.step_pbft(now, pbft::Input::Propose(Value { digest, stamp }), out);
        }
        let count = STAMPS.saturating_mul(requests.len() as u64);
        let stamp = if self.is_raise_overdue() && self.clockless_stamp(requests).is_some() {
            self.lowest_stamp()
        } else {
            self.stamp(now, count).map_err(Refused::Clock)?
        };
        if self.reach(now.mono).is_some_and(|it| !it.allows(self.pbft.proposed().next(), stamp)) {
            return Err(Refused::Clock(hlc::Error::Exhausted));
        }
        if !self.keep_payload(digest, requests) {
            return Err(Refused::Full(Limit::Slots));
        }
        self.clock.raise(stamp.plus(count.saturating_sub(1)));
        self.pool.proposed(requests, self.pbft.view());
        self.step_pbft(now, pbft::Input::Propose(Value { digest, stamp }), out)
    }

    /// The first of so many stamps for the next proposal.
    fn stamp(&self, now: Now, count: u64) -> Result<Stamp, hlc::Error> {
        if let Some(reach) = self.reach(now.mono).filter(|it| it.clock.is_some()) {
            let present = now.wall.map_or(Stamp::ZERO, Stamp::at);
            return Ok(present
                .min(reach.latest(self.pbft.proposed().next()))
                .max(self.lowest_stamp()));
        }
        if self.counts_stamps_up() {
            return Ok(self.lowest_stamp());
        }
        if S::MEASURES_TIME && now.wall.is_none() {
            // Backups rely on the primary's vote for a stamp, and this member could only estimate the time.
            return Err(hlc::Error::NoTime);
        }
        let mut clock = self.clock.clone();
        // The positions that the new-view message determines may not be executed here yet. Members
        // that have executed them reject a stamp that one of their commands already has, so leave
        // room for all of these stamps.
        let mut last = self.pbft.opened();
        let max_offset = self.pbft.config().max_offset;
        let is_ahead = |wall| S::IGNORES_TIME || clock.last().time().since(wall) > max_offset;
        if now.wall.is_some_and(is_ahead) {
            // The clock remembers stamps that were never committed, and the others' time may never reach them.
            clock = Clock::new(hlc::Config { max_offset, reserve: None });
            last = self.pbft.proposed();
        }
        let not_executed = MOST_STAMPS.saturating_mul(last.above(self.executed));
        clock.raise(self.pbft.stamped().max(self.at.stamp).plus(not_executed));
        clock.stamps(Now { wall: now.wall.map(|it| it.after(self.pbft.lead())), ..now }, count)
    }
}
