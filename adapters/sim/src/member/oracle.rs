//! The oracle of safety. It compares what clients were told with the states of correct members: the guarantees M1 to M5, M10, M12 and M13.

use super::ledger::{Command, Head, Ledger, Listed, Novel, Response};
use quorate::__private::sandbox::{CLIENTS, Exception, Finding, Note};
use quorate::StateMachine;
use quorate::id::NodeId;
use quorate::lease::holder;
use quorate::member::client::{Outcome, Refusal, Request};
use quorate::time::{Instant, Span};
use std::collections::BTreeMap;

type Verdict = Result<(), Finding>;

fn ensure(holds: bool, name: &'static str, what: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err((name, what())) }
}

/// A command with a number.
#[derive(Clone, Copy)]
struct Sent {
    is_critical: bool,
    is_counter: bool,
    /// How it has ended, and the node that has answered.
    outcome: Option<Outcome<Response>>,
    by: NodeId,
    /// Its place in the list.
    place: Option<u64>,
}

/// What a client waits for.
#[derive(Clone, Copy)]
enum Pending {
    Numbered(u64),
    /// It may use the lease until then, if that is granted.
    Lease(Instant),
}

#[derive(Default)]
pub(super) struct Oracle {
    has_liars: bool,
    sent: BTreeMap<u64, Sent>,
    pending: [Option<Pending>; CLIENTS],
    /// Until when each client holds the lease, as it counts.
    holds_until: [Instant; CLIENTS],
    /// The longest list that a member has had. With liars it ends at a critical command.
    list: Vec<Listed>,
    /// How much of it answers and reads have shown; and that figure when each read began.
    shown: u64,
    reads: BTreeMap<u64, u64>,
    /// The nodes whose unmerged changes may be lost with them.
    gone: Vec<NodeId>,
    liars: Vec<NodeId>,
    /// The command of each proposal under way, by its node and its number there.
    proposals: BTreeMap<(NodeId, u64), u64>,
    /// The place of each node's last proposal that is done.
    last_done: BTreeMap<NodeId, u64>,
    /// The list of each node, as its host knows it from the member's reports.
    reported: BTreeMap<NodeId, Head>,
}

impl Oracle {
    /// Why a command of this class is promised nothing.
    pub(super) fn exception(&self, is_critical: bool) -> Option<Exception> {
        (self.has_liars && !is_critical).then_some(Exception::ByzantineLeader)
    }

    pub(super) fn note(&mut self, now: Instant, node: NodeId, note: &Note<Ledger>) -> Verdict {
        match note {
            Note::Lies => {
                self.has_liars = true;
                self.liars.push(node);
            }
            Note::Started(_) => _ = self.reported.remove(&node),
            Note::Reported(commands, state) if !self.liars.contains(&node) => {
                return self.follow_report(node, commands.as_deref(), state);
            }
            Note::Proposed(result, command) => self.proposed(now, node, *result, command),
            Note::Concluded(number, outcome, state) => {
                return self.concluded(node, *number, *outcome, state);
            }
            Note::Erased | Note::Lost | Note::Dismissed => self.gone.push(node),
            Note::Asked(user, request) => self.pending[*user] = self.asked(now, request),
            Note::Ended(user, outcome) => return self.ended(now, *user, node, *outcome),
            Note::Reading(number) => _ = self.reads.insert(*number, self.shown),
            Note::Read(number, state) if self.exception(false).is_none() => {
                let least = self.reads.remove(number);
                let length = state.head.length;
                ensure(least.is_some_and(|it| it <= length), "M4", || {
                    format!("node {node} reads {length} commands, after {least:?} were shown")
                })?;
                self.shown = self.shown.max(length);
                self.applied(node, state)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn asked(&mut self, now: Instant, request: &Request<Command>) -> Option<Pending> {
        let (Request::Normal(command) | Request::Anyway(command) | Request::Critical(command)) =
            request
        else {
            return None;
        };
        let is_critical = matches!(request, Request::Critical(_));
        match *command {
            _ if self.exception(is_critical).is_some() => None,
            Command::List(number, _)
            | Command::ListNovel(Novel(number))
            | Command::ListRisky(number)
            | Command::Count(number) => {
                let is_counter = matches!(command, Command::Count(_));
                let sent =
                    Sent { is_critical, is_counter, outcome: None, by: NodeId::ZERO, place: None };
                self.sent.insert(number, sent);
                Some(Pending::Numbered(number))
            }
            Command::Acquire { millis, .. } => {
                let usable = holder::Config::default().usable(Span::millis(millis.into()));
                Some(Pending::Lease(now.after(usable)))
            }
            _ => None,
        }
    }

    fn ended(
        &mut self,
        now: Instant,
        user: usize,
        by: NodeId,
        outcome: Outcome<Response>,
    ) -> Verdict {
        match (self.pending[user].take(), outcome) {
            (Some(Pending::Numbered(number)), _) => self.end(number, by, outcome),
            (Some(Pending::Lease(until)), Outcome::Done(Response::Number(1))) if until > now => {
                self.holds_until[user] = until;
                for (other, theirs) in self.holds_until.iter().enumerate() {
                    ensure(other == user || *theirs <= now, "M10", || {
                        let left = theirs.since(now).as_millis();
                        format!(
                            "client {user} has the lease, and client {other} for {left} ms more"
                        )
                    })?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self, number: u64, by: NodeId, outcome: Outcome<Response>) {
        let sent = self.sent.get_mut(&number).expect("it was sent");
        sent.outcome = Some(outcome);
        sent.by = by;
        if let (Outcome::Done(Response::Number(place)), false) = (outcome, sent.is_counter) {
            self.shown = self.shown.max(place.saturating_add(1));
        }
    }

    fn proposed(
        &mut self,
        now: Instant,
        node: NodeId,
        result: Result<u64, Refusal>,
        command: &Command,
    ) {
        let Some(Pending::Numbered(sent)) = self.asked(now, &Request::Normal(command.clone()))
        else {
            // The number may be that of a proposal from before a restart.
            self.proposals.remove(&(node, result.unwrap_or(0)));
            return;
        };
        match result {
            Ok(number) => _ = self.proposals.insert((node, number), sent),
            Err(refusal) => self.end(sent, node, Outcome::Refused(refusal)),
        }
    }

    fn concluded(
        &mut self,
        node: NodeId,
        number: u64,
        outcome: Outcome<Response>,
        state: &Ledger,
    ) -> Verdict {
        let Some(sent) = self.proposals.remove(&(node, number)) else { return Ok(()) };
        self.end(sent, node, outcome);
        let Outcome::Done(Response::Number(place)) = outcome else { return Ok(()) };
        let former = self.last_done.insert(node, place);
        ensure(former < Some(place), "M12", || {
            format!("node {node} has a proposal at {place}, and an earlier one at {former:?}")
        })?;
        ensure(place < state.head.length, "M12", || {
            format!("node {node} says that {sent} is done, and its state lacks it")
        })
    }

    /// Checks that the reported commands lead from the last reported list to the present one. `None` stands for a restored state.
    fn follow_report(
        &mut self,
        node: NodeId,
        commands: Option<&[Command]>,
        state: &Ledger,
    ) -> Verdict {
        let former = self.reported.insert(node, state.head);
        let Some(commands) = commands else { return Ok(()) };
        let numbers = commands.iter().rev().filter_map(Command::listed_number);
        let new = state.backwards().take_while(|it| Some(it.head) != former);
        let reaches_former = former
            .is_some_and(|it| it.length + numbers.clone().count() as u64 == state.head.length);
        ensure(reaches_former && new.map(|it| it.number).eq(numbers), "M13", || {
            format!("node {node} reports {commands:?} between {former:?} and {:?}", state.head)
        })
    }

    pub(super) fn applied(&mut self, node: NodeId, state: &Ledger) -> Verdict {
        ensure(!state.has_failed(), "M3", || {
            format!("node {node} goes on with a state that has failed")
        })?;
        let known = |it: &Listed| self.list.get(it.before.length as usize);
        let promised = state.backwards().skip_while(|it| self.exception(it.is_critical).is_some());
        let new = Vec::from_iter(promised.take_while(|it| known(it) != Some(it)));
        for listed in new.into_iter().rev() {
            let Listed { number, is_critical, .. } = listed;
            let outcome = self.sent.get(&number).and_then(|it| it.outcome);
            let is_refused = matches!(outcome, Some(Outcome::Refused(_)));
            ensure(!is_refused || self.exception(is_critical).is_some(), "M2", || {
                format!("node {node} applies {number}, which has ended as {outcome:?}")
            })?;
            let place = listed.before.length;
            ensure(place == self.list.len() as u64, "M3", || {
                let other = self.list.get(place as usize).map(|it| it.number);
                format!("node {node} has command {number} at {place}, and a member had {other:?}")
            })?;
            self.list.push(listed);
            if self.exception(is_critical).is_some() {
                continue;
            }
            let sent = self.sent.get_mut(&number).filter(|it| it.is_critical == is_critical);
            let Some(sent) = sent else {
                return Err((
                    "M2",
                    format!("node {node} applies {number}, which no client has sent"),
                ));
            };
            let is_first = sent.place.replace(place).is_none();
            ensure(is_first, "M1", || format!("node {node} applies {number} twice"))?;
        }
        Ok(())
    }

    /// Why a change that this node has answered without a quorum need not be merged.
    fn exception_for(&self, node: NodeId) -> Option<Exception> {
        self.gone.contains(&node).then_some(Exception::OnlyCopyLost)
    }

    /// Checks a state at the end of a run. [`applied`](Self::applied) has seen it.
    pub(super) fn is_complete(&self, state: &Ledger) -> Verdict {
        for (number, sent) in &self.sent {
            let Sent { is_counter, outcome, by, .. } = *sent;
            let place = sent.place.filter(|it| *it < state.head.length);
            let count =
                if is_counter { state.document.count(number) } else { place.is_some().into() };
            let (holds, name) = match outcome {
                _ if count > 1 => (false, "M1"),
                Some(Outcome::Refused(_)) => (count == 0, "M2"),
                Some(Outcome::Done(Response::Number(took))) if is_counter => {
                    (count as u64 == took, "M3")
                }
                Some(Outcome::Done(Response::Number(at))) => (place == Some(at), "M3"),
                Some(Outcome::Unmerged(Response::Number(took))) => {
                    (count as u64 == took || self.exception_for(by).is_some(), "M5")
                }
                Some(Outcome::Unknown) | None => continue,
                Some(_) => (false, "M3"),
            };
            ensure(holds, name, || {
                format!(
                    "command {number} ended as {outcome:?} at node {by}, and has taken effect {count} times, at {place:?}"
                )
            })?;
        }
        Ok(())
    }
}
