//! What the clients of a schedule send.

use super::super::{Sandbox, SandboxKeys};
use super::{Finding, Note, OPERATOR, Purpose, Schedule};
use crate::id::NodeId;
use crate::limits::MOST;
use crate::machine::Machine;
use crate::member::Mode;
use crate::member::client::{self, Request};
use crate::member::mode::CommandOf;

/// Makes a request of one kind of a command.
pub(super) type Class<M> = fn(CommandOf<M>) -> Request<CommandOf<M>>;

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    /// Normal, or in a hybrid group critical for every other choice.
    pub(super) fn any_class(choice: u8) -> Class<M> {
        if Self::is_hybrid() && choice & 4 == 0 { Request::Critical } else { Request::Normal }
    }

    /// Starts a client anew, also in the middle of a request. It may give up sooner than by default.
    pub(super) fn renew(&mut self, user: usize) {
        let millis = 500 << self.group.rng.below(4);
        let timeout = self.millis(millis).plus(self.conditions.client_link.latency.times(20));
        if let (Ok(new), Some(it)) = (self.group.new_user(user), self.group.users.get_mut(user)) {
            it.client = new.client.with_timeout(timeout);
        }
    }

    pub(super) fn is_idle(&self, user: usize) -> bool {
        let user = self.group.users.get(user);
        user.is_some_and(|it| it.client.deadline().is_none() && it.outcome.is_none())
    }

    /// Lets a client send a command, unless it waits for one.
    pub(super) fn command(
        &mut self,
        user: usize,
        purpose: Purpose,
        choice: u8,
        class: Class<M>,
    ) -> Result<(), Finding> {
        let command = self.is_idle(user).then(|| self.observer.command(purpose, choice));
        command.flatten().map_or(Ok(()), |it| self.ask(user, class(it)))
    }

    pub(super) fn ask(
        &mut self,
        user: usize,
        request: Request<CommandOf<M>>,
    ) -> Result<(), Finding> {
        if self.outdated.remove(&user) {
            self.renew(user);
        }
        let result = self.group.step_user(user, client::Input::Ask(&request));
        result.map_or(Ok(()), |()| self.note(NodeId::ZERO, &Note::Asked(user, request)))
    }

    /// A client sends a query of some kind. Sometimes all do so in turn, between commands.
    pub(super) fn query(&mut self, first: usize, choice: u8) -> Result<(), Finding> {
        let class: Class<M> = match choice % 4 {
            0 => Request::StaleQuery,
            1 | 2 if Self::is_hybrid() => Request::CertifiedQuery,
            _ => Request::Query,
        };
        self.command(first, Purpose::Query, choice, class)?;
        for nth in 0..choice.saturating_sub(192) / 4 {
            self.pass(self.millis(choice.saturating_sub(192).into()))?;
            let user = usize::from(nth) % OPERATOR;
            if user == first {
                self.command(user, Purpose::Any, choice, Self::any_class(nth))?;
            } else {
                self.command(user, Purpose::Query, choice, class)?;
            }
        }
        Ok(())
    }

    /// One client asks for the lease. Sometimes all do so in turn, again and again.
    pub(super) fn contend(&mut self, first: usize, choice: u8) -> Result<(), Finding> {
        let rounds = if choice < 224 { 1 } else { 8 };
        for user in (0..OPERATOR).cycle().skip(first).take(rounds) {
            self.command(user, Purpose::Lease { holder: user }, choice, Self::any_class(choice))?;
            self.pass(self.millis(choice.saturating_sub(223).into()).times(8))?;
        }
        Ok(())
    }

    pub(super) fn burst(&mut self, choice: u8) -> Result<(), Finding> {
        for nth in 0..choice / 2 {
            self.command(usize::from(nth) % OPERATOR, Purpose::Any, nth, Request::Normal)?;
            self.pass(self.millis(3))?;
        }
        Ok(())
    }

    /// New clients, each with a session of its own, send commands that make the snapshot longer. Sometimes the members that start from now
    /// on ask for a higher limit.
    pub(super) fn grow(&mut self, choice: u8) -> Result<(), Finding> {
        if choice < 8 {
            let higher = self.group.config.limits().snapshot.saturating_mul(2).min(MOST.snapshot);
            self.group.config = self.group.config.clone().with_state_limit(higher);
            self.note(NodeId::ZERO, &Note::Did("wishes for a higher limit"))?;
        }
        for nth in 0..choice / 8 {
            let user = usize::from(nth) % OPERATOR;
            if self.is_idle(user) {
                self.renew(user);
            }
            self.command(user, Purpose::Grow, choice, Request::Anyway)?;
            self.pass(self.millis(10))?;
        }
        Ok(())
    }

    /// Copies of earlier requests arrive, in their order.
    pub(super) fn repeat_requests(&mut self, choice: u8) {
        let Sandbox { requests: Some(requests), flights, now, .. } = &mut self.group else {
            return;
        };
        let first = requests.len().saturating_sub(usize::from(choice) << 1);
        let times = (0..64).map(|nth| (now.mono, nth));
        flights.extend(times.zip(requests.iter().skip(first).cloned()));
    }
}
