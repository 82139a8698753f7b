//! Compares what clients were told with the states of correct members: the guarantees M1 to M5.

use super::ledger::{Command, Ledger};
use quorate::__private::sandbox::{CLIENTS, Finding, Note};
use quorate::id::NodeId;
use quorate::member::client::{Outcome, Request};

type Verdict = Result<(), Finding>;

fn ensure(holds: bool, name: &'static str, what: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err((name, what())) }
}

#[derive(Clone, Copy)]
struct Sent {
    number: u64,
    is_critical: bool,
    is_counter: bool,
    /// With the node that has answered.
    end: Option<(Outcome<u64>, NodeId)>,
}

#[derive(Default)]
pub(super) struct Oracle {
    has_liars: bool,
    sent: Vec<Sent>,
    /// The place in that of each client's last command.
    pending: [Option<usize>; CLIENTS],
    /// The longest list that a member has had. With liars it ends at a critical command.
    list: Vec<(u64, bool)>,
    /// How much of it answers and reads have shown; and that figure when each read began.
    shown: u64,
    reads: Vec<(u64, u64)>,
    /// The nodes whose unmerged changes may be lost with them.
    gone: Vec<NodeId>,
}

impl Oracle {
    pub(super) fn note(&mut self, node: NodeId, note: &Note<Ledger>) -> Verdict {
        match note {
            Note::Lies => self.has_liars = true,
            Note::Erased | Note::Dismissed => self.gone.push(node),
            Note::Asked(
                user,
                request @ (Request::Normal(it) | Request::Anyway(it) | Request::Critical(it)),
            ) => {
                let (&Command::List(number, _) | &Command::Count(number)) = it else {
                    return Ok(());
                };
                let (is_critical, is_counter) =
                    (matches!(request, Request::Critical(_)), matches!(it, Command::Count(_)));
                self.pending[*user] = (is_critical || !self.has_liars).then_some(self.sent.len());
                self.sent.extend(self.pending[*user].map(|_| Sent {
                    number,
                    is_critical,
                    is_counter,
                    end: None,
                }));
            }
            Note::Ended(user, outcome) => {
                let Some(sent) = self.pending[*user].take().map(|at| &mut self.sent[at]) else {
                    return Ok(());
                };
                sent.end = Some((*outcome, node));
                if let Outcome::Done(place) = outcome {
                    self.shown = self.shown.max(place + u64::from(!sent.is_counter));
                }
            }
            Note::Reading(number) => self.reads.push((*number, self.shown)),
            Note::Read(number, state) if !self.has_liars => {
                let least = self
                    .reads
                    .iter()
                    .position(|it| it.0 == *number)
                    .map(|at| self.reads.swap_remove(at).1);
                let length = state.list.len() as u64;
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

    pub(super) fn applied(&mut self, node: NodeId, state: &Ledger) -> Verdict {
        let is_promised = |it: &(u64, bool)| it.1 || !self.has_liars;
        let list = &state.list[..state.list.iter().rposition(is_promised).map_or(0, |it| it + 1)];
        let shared = list.len().min(self.list.len());
        ensure(list[..shared] == self.list[..shared], "M3", || {
            format!("node {node} has {list:?}, and a member had {:?}", self.list)
        })?;
        for new in &list[shared..] {
            if is_promised(new) {
                ensure(!self.list.contains(new), "M1", || {
                    format!("node {node} applies {new:?} twice")
                })?;
                let is_sent = self.sent.iter().rev().any(|it| (it.number, it.is_critical) == *new);
                ensure(is_sent, "M2", || {
                    format!("node {node} applies {new:?}, which no client has sent")
                })?;
            }
            self.list.push(*new);
        }
        Ok(())
    }

    /// Checks a state at the end of a run.
    pub(super) fn is_complete(&self, state: &Ledger) -> Verdict {
        for &Sent { number, is_critical, is_counter, end } in &self.sent {
            let place =
                state.list.iter().position(|it| *it == (number, is_critical)).map(|it| it as u64);
            let count =
                if is_counter { state.counters.count(&number) } else { place.is_some().into() };
            let (holds, name) = match end {
                _ if count > 1 => (false, "M1"),
                Some((Outcome::Refused(_), _)) => (count == 0, "M2"),
                Some((Outcome::Done(at), _)) => {
                    (count == 1 && (is_counter || place == Some(at)), "M3")
                }
                Some((Outcome::Unmerged(_), by)) => (count == 1 || self.gone.contains(&by), "M5"),
                Some((Outcome::Unknown, _)) | None => continue,
                Some(_) => (false, "M3"),
            };
            ensure(holds, name, || {
                format!(
                    "command {number} ended as {end:?}, and has taken effect {count} times, at {place:?}"
                )
            })?;
        }
        Ok(())
    }
}
