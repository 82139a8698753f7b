//! Two holders of the leases that can migrate. Among liars they send critical commands, so their leases are judged in every run.

use super::coverage::{Mark, ServerMark};
use super::deployment::Deployment;
use super::notes::{decided, signed};
use super::signers::{Purpose, Signed};
use super::state::{AnyResponse, Command, Response};
use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::SECOND;
use quorate::client::broadcast;
use quorate::id::GroupId;
use quorate::lease::{self, Name, Token, custody};
use quorate::time::Span;
use quorate_host::service::either::Extended::First;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::protocol::ReplyBody;

/// The name under which a tenant holds leases.
pub(super) fn holder(tenant: usize) -> Name {
    Name::new(["ann", "bob"][tenant]).expect("a short name")
}

/// A tenant and a lease.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Tenancy {
    pub(super) tenant: usize,
    pub(super) group: GroupId,
    pub(super) scope: &'static str,
}

impl Tenancy {
    /// The other tenant, with the same lease.
    pub(super) const fn rival(self) -> Self {
        Self { tenant: 1 - self.tenant, ..self }
    }

    fn name(self) -> Name {
        Name::new(self.scope).expect("a short name")
    }
}

/// A request for a lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    of: Tenancy,
    sent: u64,
    /// The token that it renews.
    renews: Option<Token>,
}

#[derive(Default)]
pub(super) struct Tenants {
    /// The last token of each tenancy, and until when the tenant counts on it.
    holds: SortedMap<Tenancy, (Token, u64)>,
    /// The tenancy whose request was answered last.
    answered: Option<Tenancy>,
}

impl Deployment {
    /// The token of a lease that this tenant counts on now.
    pub(super) fn token_of(&self, of: Tenancy) -> Option<Token> {
        self.tenants.holds.get(&of).filter(|it| self.world.now < it.1).map(|it| it.0)
    }

    /// A tenant renews its lease, or acquires it for this long.
    fn claim(&self, of: Tenancy, duration: u64) -> (Claim, Command) {
        let (scope, renews, duration) = (of.name(), self.token_of(of), Span::micros(duration));
        let command = match renews {
            Some(token) => lease::Command::Renew { scope, token },
            None => lease::Command::Acquire { scope, holder: holder(of.tenant), duration },
        };
        (
            Claim { of, sent: self.world.now, renews },
            Command::Custody(custody::Command::Lease(command)),
        )
    }

    fn send_claim(&mut self, (claim, command): (Claim, Command)) -> Verdict {
        let request = (broadcast::Kind::Command, signed(self.settings.kind, First(command)));
        self.ask_signed((claim.of.tenant, Purpose::Lease(claim)), claim.of.group, request).map(drop)
    }

    /// An idle tenant of a hybrid cluster asks for a short lease, or passes it to the other one.
    pub(super) fn contend(&mut self, tenant: usize) -> Verdict {
        let of = Tenancy { tenant, group: self.any_group(), scope: "baton" };
        let duration = self.world.rng.scaled(SECOND, 20 * SECOND);
        let (mut claim, mut command) = self.claim(of, duration);
        if let Some(token) = claim.renews.take_if(|_| self.world.rng.below(2) == 0) {
            // It stops using the lease before it signs the migration.
            self.tenants.holds.insert(of, (token, self.world.now));
            let (scope, to, duration) = (of.name(), holder(1 - tenant), Span::micros(duration));
            command =
                Command::Custody(custody::Command::MigrateHeld { scope, token, to, duration });
        }
        self.send_claim((claim, command))
    }

    /// A tenant renews or acquires a lease, and waits for the answer. Returns whether it holds the lease then.
    pub(super) fn hold(&mut self, of: Tenancy, duration: u64) -> Result<bool, Violation> {
        let until = self.world.now + self.settings.patience();
        self.tenants.answered = None;
        while self.tenants.answered != Some(of) {
            ensure(self.world.now < until, "N6", || format!("{of:?} receives no answer"))?;
            let (claim, command) = self.claim(of, duration);
            if !self.settings.kind.is_signed() {
                let response = self.submit(of.group, &First(command))?;
                self.claimed(claim, response.ok())?;
            } else if self.wait(until, &|it| it.signers.is_idle(of.tenant))? {
                self.send_claim((claim, command))?;
                self.wait(until, &|it| it.signers.is_idle(of.tenant))?;
            }
        }
        Ok(self.token_of(of).is_some())
    }

    /// A tenant asks for a lease once. The group need not answer, because the faults go on.
    pub(super) fn try_to_hold(&mut self, of: Tenancy, duration: u64) -> Verdict {
        let until = self.world.now + 20 * self.settings.election;
        let (claim, command) = self.claim(of, duration);
        if !self.settings.kind.is_signed() {
            let requests = self.session_with(&First(command), false);
            while self.world.now < until {
                let reply = self.call_each(of.group, &requests)?;
                if let Some(ReplyBody::Done(response)) = reply.map(|it| it.body) {
                    return self.claimed(claim, Some(response));
                }
                self.sleep(self.settings.election)?;
            }
        } else if self.wait(until, &|it| it.signers.is_idle(of.tenant))? {
            self.send_claim((claim, command))?;
            self.wait(until, &|it| it.signers.is_idle(of.tenant))?;
        }
        Ok(())
    }

    pub(super) fn claimed_signed(&mut self, claim: Claim, answer: Signed) -> Verdict {
        answer.map_or(Ok(()), |it| self.claimed(claim, decided(self.settings.kind, &it.answer)))
    }

    /// Checks a response against what both tenants count on.
    fn claimed(&mut self, claim: Claim, response: Option<AnyResponse>) -> Verdict {
        let (Claim { of, sent, renews }, now) = (claim, self.world.now);
        self.world.log(|| format!("{claim:?} is answered with {response:?}"));
        let Some(First(Response::Custody(response))) = response else {
            return Err(Violation { oracle: "N7", what: format!("{claim:?} gets {response:?}") });
        };
        self.tenants.answered = Some(of);
        let custody::Response::Lease(lease::Response::Granted { token, duration, .. }) = response
        else {
            // A migration that was ordered late ends a lease that its holder has claimed again.
            let is_kept = renews.is_some() && self.token_of(of) == renews && of.scope != "baton";
            return ensure(!is_kept, "N1", || format!("{of:?} has lost its lease: {response:?}"));
        };
        self.marks.hit(Mark::Granted);
        self.marks.note_times(ServerMark::Renewed, (renews == Some(token)).into());
        // The holder's monotonic clock may lose one part in a thousand.
        let until = sent + duration.as_micros() - duration.as_micros() / 1_000;
        if let Some(&(other, end)) = self.tenants.holds.get(&of.rival()).filter(|_| now < until) {
            ensure(end <= now && other < token, "N1", || {
                let left = end.saturating_sub(now) / 1_000;
                format!(
                    "two holders: {of:?} gets {token:?}, while the other has {other:?} for {left} ms"
                )
            })?;
        }
        self.tenants.holds.insert(of, (token, until));
        Ok(())
    }
}
