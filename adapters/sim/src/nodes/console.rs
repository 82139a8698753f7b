//! The operator's terminal. Its commands block as those of the program do, while nodes, clients and faults go on.

use super::deployment::Deployment;
use super::lines::{Heard, Who};
use super::platform::keys_of;
use super::signers::{CLIENT_KEYS, CLOCKS, Signed};
use super::state::{AnyCommand, AnyResponse, Reply, Request, State};
use crate::swarm::oracle::{Violation, ensure};
use crate::world::SECOND;
use quorate::id::{ClientId, GroupId};
use quorate::replica;
use quorate::time::{Instant, Now, Span};
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::hybrid_cluster::{Client, Transport};
use quorate_host::client::session::Failure;
use quorate_host::config::hybrid_cluster::Config;
use quorate_host::wire::degraded;
use quorate_host::wire::protocol::{Ask, ReplyBody};
use std::collections::VecDeque;

type ClusterCommand<'a> =
    dyn Fn(&mut Operator<'_, State, Terminal<'_>>) -> Result<(), Failure> + 'a;

/// How a command has ended, unless a guarantee was violated meanwhile.
pub(super) type Ended = Result<Result<(), Failure>, Violation>;

pub(super) struct Console {
    /// The frames that the running command has not read yet.
    pub(super) inbox: VecDeque<Heard>,
    /// Whether a connection of the command has ended.
    pub(super) has_lost_line: bool,
    /// The answer to the operator's last request to a council.
    pub(super) signed: Signed,
    /// When the running command is killed.
    pub(super) interrupt_at: u64,
    /// Whether the clients begin no requests.
    pub(super) is_quiet: bool,
    /// When the clients act next.
    act_at: u64,
}

impl Default for Console {
    fn default() -> Self {
        let (inbox, has_lost_line, is_quiet) = Default::default();
        Self { inbox, has_lost_line, signed: None, interrupt_at: u64::MAX, is_quiet, act_at: 0 }
    }
}

/// The connections of a command to a hybrid cluster.
pub(super) struct Terminal<'a> {
    deployment: &'a mut Deployment,
    violation: Option<Violation>,
    /// The time of a command that was killed. It runs into its timeouts, and no frame of it is sent.
    afterlife: Option<Instant>,
}

impl Transport<State> for Terminal<'_> {
    fn now(&self) -> Now {
        let now = CLOCKS.show(self.deployment.world.now);
        Now { mono: self.afterlife.unwrap_or(now.mono), ..now }
    }

    fn exchange(&mut self, client: &mut Client<State>, until: Instant) {
        let (now, it) = (self.now().mono, &mut *self.deployment);
        if self.violation.is_some() || it.world.now >= it.console.interrupt_at {
            self.afterlife = Some(until.max(now.after(Span::millis(1))));
            return;
        }
        it.send_frames(Who::Clerk, client);
        let until = CLOCKS.when(until, it.world.now).unwrap_or(u64::MAX).max(it.world.now + 1);
        let waited =
            it.wait(until.min(it.console.interrupt_at), &|it| !it.console.inbox.is_empty());
        let heard = std::mem::take(&mut it.console.inbox);
        let passed =
            waited.and_then(|_| heard.iter().try_for_each(|heard| it.pass_on(heard, client)));
        self.violation = passed.err();
    }
}

impl Deployment {
    /// Lets nodes and clients go on until the condition holds, but not beyond that time. Returns whether it holds.
    pub(super) fn wait(
        &mut self,
        until: u64,
        is_done: &dyn Fn(&Self) -> bool,
    ) -> Result<bool, Violation> {
        while !is_done(self) && self.world.now < until {
            if self.world.now >= self.console.act_at {
                self.console.act_at =
                    self.world.now + 1 + self.world.rng.below(self.settings.pace());
                self.live()?;
            } else {
                self.run_until(until.min(self.console.act_at), is_done)?;
            }
        }
        Ok(is_done(self))
    }

    /// Lets nodes and clients go on for this long.
    pub(super) fn sleep(&mut self, span: u64) -> Result<(), Violation> {
        self.wait(self.world.now + span, &|_| false).map(drop)
    }

    /// Sends requests to a node, and waits for the reply to the last one: a second in a local network.
    pub(super) fn call(
        &mut self,
        (at, group): (usize, GroupId),
        requests: &[Request],
    ) -> Result<Option<Reply>, Violation> {
        self.hang_up_all(Who::Console);
        (self.console.inbox, self.console.has_lost_line) = Default::default();
        requests.iter().for_each(|it| self.ask(Who::Console, at, group, it));
        let until = self.world.now + SECOND * self.settings.stretch;
        while self.wait(until, &|it| it.console.has_lost_line || !it.console.inbox.is_empty())? {
            let Some(heard) = self.console.inbox.pop_front() else { break };
            let reply: Reply = heard.value()?;
            if requests.last().is_some_and(|it| it.number as u32 == reply.number as u32) {
                return Ok(Some(reply));
            }
        }
        Ok(None)
    }

    /// The requests of a new session with one command. With `is_alone`, a node without a quorum may take it.
    pub(super) fn session_with(&mut self, command: &AnyCommand, is_alone: bool) -> [Request; 2] {
        let (client, command) = (ClientId::new(self.world.rng.draw() >> 2), command.clone());
        let both = [
            replica::Request::Open { client },
            replica::Request::Command { client, sequence: 1, command },
        ];
        let mut numbers =
            (1..).map(|it| if is_alone { degraded::accepting(it) } else { it.into() });
        both.map(|it| Request { number: numbers.next().unwrap_or(0), ask: Ask::Submit(it) })
    }

    /// Sends requests to one node after the other, until one of them does more than name the leader.
    pub(super) fn call_each(
        &mut self,
        group: GroupId,
        requests: &[Request],
    ) -> Result<Option<Reply>, Violation> {
        let is_final = |it: &Reply| {
            matches!(it.body, ReplyBody::Done(_) | ReplyBody::Answer(_) | ReplyBody::Rejected(_))
        };
        for at in self.first_members() {
            if let Some(reply) = self.call((at, group), requests)?.filter(is_final) {
                return Ok(Some(reply));
            }
        }
        Ok(None)
    }

    /// Repeats [that](Self::call_each) until the group answers.
    pub(super) fn call_group(
        &mut self,
        group: GroupId,
        requests: &[Request],
    ) -> Result<Reply, Violation> {
        let until = self.world.now + self.settings.patience();
        loop {
            if let Some(reply) = self.call_each(group, requests)? {
                return Ok(reply);
            }
            ensure(self.world.now < until, "N6", || format!("group {group} answers no request"))?;
            self.sleep(self.settings.pace())?;
        }
    }

    /// The response to a normal command, or why the group refuses it.
    pub(super) fn submit(
        &mut self,
        group: GroupId,
        command: &AnyCommand,
    ) -> Result<Result<AnyResponse, String>, Violation> {
        let requests = self.session_with(command, false);
        Ok(match self.call_group(group, &requests)?.body {
            ReplyBody::Done(response) => Ok(response),
            other => Err(format!("{other:?}")),
        })
    }

    /// Asks the node at this address one of the [questions](quorate_host::wire::diagnostics) that have a number.
    pub(super) fn question(
        &mut self,
        address: &str,
        number: u64,
    ) -> Result<Option<String>, Violation> {
        let Some(at) = self.place_of(address) else { return Ok(None) };
        let reply = self.call((at, self.own_group()), &[Request { number, ask: Ask::Status }])?;
        Ok(reply.and_then(|it| if let ReplyBody::Busy(text) = it.body { Some(text) } else { None }))
    }

    /// Runs a command of `quorate cluster` or `quorate group` with this file of a hybrid cluster.
    pub(super) fn operate_cluster(&mut self, file: &Config, command: &ClusterCommand<'_>) -> Ended {
        let client = Client::of_operator(file, None, keys_of(CLIENT_KEYS), self.world.rng.draw());
        let (mut client, within) =
            (client.expect("the file has the key"), self.settings.command_within());
        self.console.inbox.clear();
        let mut terminal = Terminal { deployment: self, violation: None, afterlife: None };
        let outcome = command(&mut Operator::new(&mut client, &mut terminal, Span::micros(within)));
        let violation = terminal.violation;
        self.hang_up_all(Who::Clerk);
        violation.map_or(Ok(outcome), Err)
    }
}
