//! The guarantees of a group that takes changes without a quorum.
//!
//! | name | guarantee |
//! |---|---|
//! | P1 | no answered change is lost, unless all disks that had it were; a request takes effect at most once for each time that a different process, or the log, accepted it |
//! | P2 | replicas that have applied the same entries have equal states |
//! | P3 | an element that was removed with the knowledge of its only insertion does not come back |
//! | P4 | a member never goes back to an older state, and without a quorum it shows all changes that it has answered without one |
//! | P5 | after the faults, all changes are merged, with bounded time and traffic, and then no more messages are sent |
//! | P6 | a member takes changes only without a quorum, for a limited time and up to a limited size, and no command that needs a quorum |

use super::member::{Member, Process, config};
use crate::choices::Choices;
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Verdict, ensure};
use quorate::crdt::VersionVector;
use quorate::data::{Command, Data, Text};
use quorate::group::Mergeable;
use quorate::id::Index;
use quorate::lease::Name;
use quorate::{Refused, StateMachine};
use std::collections::{BTreeMap, BTreeSet};

/// How many messages about changes, and how many bytes, it may take to merge them, for each pair of members.
const TRAFFIC_LIMIT: (u64, u64) = (2_000, 1_000_000);

/// Who accepted a request: the log, whose sessions let it take effect once, or a process without a quorum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Attempt {
    Log,
    Alone { at: usize, boot: u64 },
}

/// What a request changes.
#[derive(Clone, Debug)]
enum Aim {
    /// One digit of a counter to the base 8. So the counter shows how often each of its requests took effect.
    Digit(Name, u32),
    Element(Name, Text),
    /// Removes the element of this request.
    Removal(usize),
    Other,
}

/// Who answered a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Answer {
    /// The log has it.
    Committed,
    /// A member without a quorum.
    Alone { at: usize },
    /// A member without a quorum that has lost its disk since.
    Gone,
}

#[derive(Debug)]
struct Request {
    command: Command,
    aim: Aim,
    attempts: BTreeSet<Attempt>,
    answer: Option<Answer>,
    /// All disks that had it may be lost.
    is_lost: bool,
    /// Whether each member that accepted this removal had the element.
    is_informed: bool,
}

/// What a member has shown, and what it has taken without a quorum.
#[derive(Default, Debug)]
struct Watched {
    shown: VersionVector,
    no_quorum_since: Option<u64>,
    taken: usize,
}

#[derive(Default, Debug)]
pub(super) struct Oracle {
    requests: Vec<Request>,
    /// The hash of the state at each index of the log.
    states: BTreeMap<Index, u64>,
    watched: BTreeMap<usize, Watched>,
    /// How many messages about changes were sent, and their bytes.
    pub(super) traffic: (u64, u64),
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a short name")
}

fn text(text: &str) -> Text {
    Text::new(text).expect("a short text")
}

/// What the member shows its clients.
pub(super) fn shown(process: &Process) -> &Data {
    process.degraded.state().unwrap_or(process.replica.state())
}

impl Oracle {
    /// The next request of a client.
    pub(super) fn invent(&mut self, rng: &mut Choices) -> usize {
        let nth = self.requests.len();
        let some = |what, of: usize| name(&format!("{what}{of}"));
        let inserted = |it: &usize| matches!(self.requests[*it].aim, Aim::Element(..));
        let other = Some(rng.below(nth as u64) as usize).filter(|_| nth > 0).filter(inserted);
        let (command, aim) = match (rng.below(10), other) {
            (0..4, _) => {
                let digits = self.requests.iter().filter(|it| matches!(it.aim, Aim::Digit(..)));
                let digits = digits.count();
                let (name, digit) = (some("counter", digits / 20), digits as u32 % 20);
                (Command::Add { name, amount: 8_i64.pow(digit) }, Aim::Digit(name, digit))
            }
            (4..7, Some(of)) => {
                let Aim::Element(name, element) = self.requests[of].aim.clone() else {
                    unreachable!("it is an insertion")
                };
                (Command::Remove { name, element }, Aim::Removal(of))
            }
            (4..8, _) => {
                let (name, element) = (some("set", nth % 8), text(&format!("{nth}")));
                (Command::Insert { name, element: element.clone() }, Aim::Element(name, element))
            }
            (8, _) if rng.below(2) == 0 => {
                // Several clients insert the same elements.
                let (name, element) = (some("text", nth % 3), text(&format!("{}", nth % 4)));
                (Command::Insert { name, element }, Aim::Other)
            }
            (8, _) => {
                let (name, text) = (some("text", nth % 3), text(&format!("written by {nth}")));
                (Command::Write { name, text }, Aim::Other)
            }
            _ => (Command::Delete { name: some("text", nth % 3) }, Aim::Other),
        };
        let (attempts, answer) = (BTreeSet::new(), None);
        let request = Request { command, aim, attempts, answer, is_lost: false, is_informed: true };
        self.requests.push(request);
        nth
    }

    pub(super) fn command(&self, request: usize) -> &Command {
        &self.requests[request].command
    }

    /// Whether the state has the element that this request removes.
    pub(super) fn sees(&self, request: usize, state: &Data) -> bool {
        match self.requests[request].aim {
            Aim::Removal(of) => self.times(of, state) > 0,
            _ => true,
        }
    }

    /// How often a request took effect in this state.
    fn times(&self, request: usize, state: &Data) -> usize {
        match &self.requests[request].aim {
            Aim::Digit(name, digit) => (state.count(*name) >> (3 * digit) & 7) as usize,
            Aim::Element(name, element) => {
                state.elements(*name).filter(|it| *it == element).count()
            }
            Aim::Removal(_) | Aim::Other => 1,
        }
    }

    /// How often a request must at least have taken effect, and at most.
    fn bounds(&self, nth: usize) -> (usize, usize) {
        let Request { aim, attempts, answer, is_lost, .. } = &self.requests[nth];
        let least = usize::from(answer.is_some() && !is_lost);
        let removes = |it: &&Request| matches!(it.aim, Aim::Removal(of) if of == nth);
        let mut removals =
            self.requests.iter().filter(removes).filter(|it| !it.attempts.is_empty());
        match aim {
            Aim::Digit(..) => (least, attempts.len()),
            Aim::Element(..) if removals.clone().next().is_none() => (least, attempts.len().min(1)),
            Aim::Element(..) => {
                let is_final = |it: &Request| it.answer.is_some() && !it.is_lost && it.is_informed;
                let is_removed = attempts.len() == 1 && removals.any(is_final);
                (0, usize::from(!is_removed))
            }
            Aim::Removal(_) | Aim::Other => (0, 1),
        }
    }

    /// A member is about to accept a request. Returns whether it has accepted it before.
    pub(super) fn tried(&mut self, request: usize, attempt: Attempt, sees: bool) -> bool {
        let request = &mut self.requests[request];
        let is_known = !request.attempts.insert(attempt);
        request.is_informed &= is_known || sees;
        is_known
    }

    pub(super) fn refused(&mut self, request: usize, attempt: Attempt) {
        self.requests[request].attempts.remove(&attempt);
    }

    pub(super) fn answered(&mut self, request: usize, answer: Answer) {
        self.requests[request].answer = Some(answer);
    }

    /// A member has applied the log up to this index.
    pub(super) fn applied(&mut self, at: usize, index: Index, state: &Data) -> Verdict {
        let mut bytes = Vec::new();
        state.snapshot(&mut bytes).expect("a vector takes any number of bytes");
        let hash = fold(0, &bytes);
        let known = *self.states.entry(index).or_insert(hash);
        ensure(known == hash, "P2", || format!("n{at} has another state at {index}"))
    }

    pub(super) fn started(&mut self, at: usize) {
        self.watched.insert(at, Watched::default());
    }

    /// A member has lost its disk. So are the changes that no other one has.
    pub(super) fn disk_lost(&mut self, at: usize, all: &[Member]) {
        let others = || all.iter().enumerate().filter(|it| it.0 != at).map(|it| it.1);
        let running = others().filter_map(|it| it.process.as_ref());
        let mut states: Vec<_> = running.map(|it| it.replica.state().clone()).collect();
        states.extend(others().filter_map(|it| it.disk.document()).map(|document| {
            let mut state = Data::default();
            *state.document_mut() = document;
            state
        }));
        for nth in 0..self.requests.len() {
            let request = &self.requests[nth];
            let has_value = matches!(request.aim, Aim::Digit(..) | Aim::Element(..));
            let is_kept = has_value && states.iter().any(|it| self.times(nth, it) > 0);
            let is_alone = matches!(request.answer, Some(Answer::Alone { .. } | Answer::Gone));
            self.requests[nth].is_lost |= is_alone && !is_kept;
            if self.requests[nth].answer == Some(Answer::Alone { at }) {
                self.requests[nth].answer = Some(Answer::Gone);
            }
        }
    }

    /// A member sends a message about changes.
    pub(super) fn sent(&mut self, bytes: usize) {
        self.traffic = (self.traffic.0 + 1, self.traffic.1 + bytes as u64);
    }

    /// A member has taken a step.
    pub(super) fn stepped(&mut self, at: usize, now: u64, process: &Process) -> Verdict {
        let watched = self.watched.entry(at).or_default();
        watched.no_quorum_since = match process.replica.raft().leader() {
            Some(_) => None,
            None => watched.no_quorum_since.or(Some(now)),
        };
        if process.degraded.state().is_none() {
            watched.taken = 0;
        }
        let seen = shown(process).document().seen();
        let goes_back = !seen.includes(&watched.shown);
        watched.shown = seen.clone();
        ensure(!goes_back, "P4", || format!("n{at} shows an older state than before"))
    }

    /// A member has accepted a change without a quorum.
    pub(super) fn accepts(&mut self, at: usize, now: u64, command: &Command) -> Verdict {
        let watched = self.watched.entry(at).or_default();
        let (config, since, taken) = (config(), watched.no_quorum_since, watched.taken);
        watched.taken += Data::weight(command) as usize;
        let begin = since.map(|it| it + config.after.as_micros());
        let is_time = begin.is_some_and(|it| (it..it + config.longest.as_micros()).contains(&now));
        ensure(is_time && taken < config.bytes, "P6", || {
            format!("n{at} takes a change at {now} after {taken} bytes; no quorum since {since:?}")
        })
    }

    /// A member was asked to apply a command alone that needs a quorum.
    pub(super) fn refuses(at: usize, result: Result<(), Refused>) -> Verdict {
        ensure(result.is_err(), "P6", || format!("n{at} takes a command that needs a quorum"))
    }

    /// So many members have merged all changes.
    pub(super) fn merged(&self, members: usize) -> Verdict {
        let ((messages, bytes), pairs) = (self.traffic, (members * members) as u64);
        let is_little = messages < pairs * TRAFFIC_LIMIT.0 && bytes < pairs * TRAFFIC_LIMIT.1;
        ensure(is_little, "P5", || format!("it took {messages} messages with {bytes} bytes"))
    }

    /// A client reads at a member without a quorum.
    pub(super) fn reads(&self, at: usize, process: &Process) -> Verdict {
        if !process.degraded.is_degraded() {
            return Ok(()); // It asks the leader.
        }
        for (nth, request) in self.requests.iter().enumerate() {
            if request.answer != Some(Answer::Alone { at }) {
                continue;
            }
            let holds = match request.aim {
                Aim::Removal(of) if request.is_informed => {
                    self.times(of, shown(process)) <= self.bounds(of).1
                }
                _ => self.times(nth, shown(process)) >= self.bounds(nth).0,
            };
            ensure(holds, "P4", || {
                format!("n{at} has answered request {nth}, and does not show it: {request:?}")
            })?;
        }
        Ok(())
    }

    /// The end of a run: everything is merged into this state.
    pub(super) fn finish(&self, state: &Data) -> Verdict {
        for nth in 0..self.requests.len() {
            let (times, (least, most)) = (self.times(nth, state), self.bounds(nth));
            let oracle = if times > most && most == 0 { "P3" } else { "P1" };
            ensure((least..=most).contains(&times), oracle, || {
                let request = &self.requests[nth];
                format!(
                    "request {nth} took effect {times} times, not {least} to {most}: {request:?}"
                )
            })?;
        }
        Ok(())
    }
}
