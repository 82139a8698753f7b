//! The guarantees of a group that takes changes without a quorum.
//!
//! | name | guarantee |
//! |---|---|
//! | P1 | no answered change is lost, unless all disks that had it were; a request takes effect at most once, and as its client reports; a process that has applied it keeps its answer |
//! | P2 | replicas that have applied the same entries have equal states, and no member stops |
//! | P3 | every state, of the log or of a member's copy, shows what the [model](super::model) makes of the changes that it has seen |
//! | P4 | a member never goes back to an older state, and without a quorum it shows all changes that it has answered without one |
//! | P5 | after the faults, all changes are merged, with bounded time and traffic and while others go on writing; then no more messages are sent |
//! | P6 | a member takes changes only without a quorum, for a limited time and up to a limited size that no restart renews, and no command that needs a quorum |
//! | P7 | a change is refused only if it makes a full document larger, or a counter overflow; a refusal changes nothing |

use super::coverage::{Limit, Marks};
use super::model::{Model, name_of, nearest, overflows};
use super::settings::Settings;
use super::site::Member;
use super::traced::Made;
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Verdict, ensure};
use quorate::__private::sandbox::Inside;
use quorate::StateMachine;
use quorate::crdt::{Actor, Document, Dot, Error, VersionVector};
use quorate::data::{Command, Data, Place, Response, Text};
use quorate::group::Mergeable;
use quorate::id::Index;
use quorate::lease::Name;
use quorate::member::client::{Outcome, Refusal};
use quorate_host::sorted::{SortedMap, SortedSet};

/// How many messages about changes, and how many bytes, it may take to merge them, for each pair of members.
const TRAFFIC_LIMIT: (u64, u64) = (2_000, 1_000_000);

/// Who applies a request: the log, or a process without a quorum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Taker {
    Log,
    Alone { at: usize, boot: u64 },
}

/// The number of a request among those of all clients.
pub(super) type Request = u64;

/// What has become of a request.
#[derive(Clone, Copy, Debug)]
struct Effect {
    by: Taker,
    response: Response,
    dot: Option<Dot>,
}

/// What a member shows after a step.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shown<'a> {
    /// Its copy if it has one, or else the state of its log.
    pub(super) state: &'a Data,
    pub(super) has_copy: bool,
    pub(super) has_leader: bool,
    pub(super) is_degraded: bool,
}

impl<'a> Shown<'a> {
    pub(super) fn by(member: &'a Member) -> Self {
        Self {
            state: &member.unmerged().unwrap_or(member.state()).data,
            has_copy: member.unmerged().is_some(),
            has_leader: Inside::of(member).raft.leader().is_some(),
            is_degraded: member.is_degraded(),
        }
    }
}

/// What a member has shown, and what it has taken without a quorum.
#[derive(Default, Debug)]
struct Watched {
    shown: VersionVector,
    no_quorum_since: Option<u64>,
    taken: usize,
    /// What it had used with each of its changes that the log may lack. So many of them are from before its start.
    used: Vec<Used>,
    restored: usize,
    /// What it had used with the last command that it has applied.
    last: Option<Used>,
}

/// For how many microseconds a member has taken changes up to one of them, and how many bytes.
#[derive(Clone, Copy, Debug)]
struct Used {
    dot: Option<Dot>,
    time: u64,
    bytes: usize,
}

#[derive(Debug)]
pub(super) struct Oracle {
    settings: Settings,
    model: Model,
    applied: SortedMap<Request, Effect>,
    /// The requests of which a client has reported that they have no effect.
    void: SortedSet<Request>,
    /// The changes of each actor, in order.
    changes: SortedMap<Actor, Vec<Dot>>,
    /// The last change of each actor that must not be lost. A state that contains it contains the actor's earlier ones.
    promised: SortedMap<Actor, Dot>,
    /// The hash of the state at each index of the log.
    states: SortedMap<Index, u64>,
    /// The changes that the log contains.
    committed: VersionVector,
    /// The hashes of the documents that were compared with the model.
    compared: SortedSet<u64>,
    watched: SortedMap<usize, Watched>,
    /// How many messages about changes were sent, and their bytes.
    pub(super) traffic: (u64, u64),
    pub(super) marks: Marks,
}

fn summary(document: &Document<Place, Text>) -> u64 {
    fold(document.digest(), document.seen())
}

impl Oracle {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            settings,
            model: Model::default(),
            applied: SortedMap::new(),
            void: SortedSet::new(),
            changes: SortedMap::new(),
            promised: SortedMap::new(),
            states: SortedMap::new(),
            committed: VersionVector::new(),
            compared: SortedSet::new(),
            watched: SortedMap::new(),
            traffic: (0, 0),
            marks: Marks::default(),
        }
    }

    /// A request was applied, at this date in milliseconds.
    pub(super) fn made(&mut self, request: Request, by: Taker, made: &Made, time: u64) -> Verdict {
        let earlier =
            self.applied.insert(request, Effect { by, response: made.response, dot: made.dot });
        ensure(earlier.is_none(), "P1", || {
            format!("{by:?} applies request {request} after {earlier:?}")
        })?;
        ensure(!self.void.contains(&request), "P1", || {
            format!("{by:?} applies the refused request {request}")
        })?;
        let Some(name) = name_of(&made.command) else { return Ok(()) };
        if let Response::Refused(why) = made.response {
            return self.refused(name, made, why);
        }
        let Some(dot) = made.dot else {
            let what = || format!("{by:?} accepts {:?} and makes no change", made.command);
            return ensure(false, "P1", what);
        };
        self.changes.entry(dot.actor).or_default().push(dot);
        if let Taker::Alone { at, .. } = by {
            let watched = self.watched.entry(at).or_default();
            watched.used.extend(watched.last.take().map(|it| Used { dot: Some(dot), ..it }));
        }
        let before = self.model.read(name, &made.saw).count;
        self.model.add(dot, made, time);
        if by == Taker::Log {
            self.promised.insert(dot.actor, dot);
        }
        match (&made.command, before) {
            (Command::Add { amount, .. }, Some(before)) => {
                let sum = Response::Count(nearest(before + i128::from(*amount)));
                ensure(made.response == sum && !overflows(before, *amount), "P3", || {
                    format!("{before} and {amount} are {:?}", made.response)
                })
            }
            _ => Ok(()),
        }
    }

    fn refused(&mut self, name: Name, made: &Made, why: Error) -> Verdict {
        let had = self.model.read(name, &made.saw);
        let is_needed = match (&made.command, why) {
            (Command::Add { amount, .. }, Error::Overflow) => {
                had.count.is_some_and(|it| overflows(it, *amount))
            }
            _ if why != Error::Full || self.settings.room.is_none() => false,
            (Command::Write { text, .. }, _) => {
                had.texts.iter().all(|it| it.0.as_str().len() < text.as_str().len())
            }
            (Command::Insert { element, .. }, _) => !had.elements.contains(&element),
            (command, _) => matches!(command, Command::Add { .. }),
        };
        self.marks.reach(if why == Error::Full { Limit::DocumentFull } else { Limit::Overflow });
        ensure(is_needed && made.dot.is_none(), "P7", || format!("it is refused: {made:?}"))
    }

    /// Who has applied this request.
    pub(super) fn taker_of(&self, request: Request) -> Option<Taker> {
        self.applied.get(&request).map(|it| it.by)
    }

    /// A client reports the outcome of a request.
    pub(super) fn ended(&mut self, request: Request, outcome: Outcome<Response>) -> Verdict {
        let effect = self.applied.get(&request).copied();
        let is_true = match (outcome, effect) {
            (Outcome::Unknown, _) => return Ok(()),
            (Outcome::Refused(Refusal::Unavailable | Refusal::NoQuorum), None) => {
                self.void.insert(request);
                true
            }
            (Outcome::Done(response), Some(it)) => it.response == response && it.by == Taker::Log,
            (Outcome::Unmerged(response), Some(it)) => {
                it.response == response && it.by != Taker::Log
            }
            _ => false,
        };
        ensure(is_true, "P1", || {
            format!("request {request} ends with {outcome:?} after {effect:?}")
        })?;
        let Some(dot) = effect.and_then(|it| it.dot) else { return Ok(()) };
        // An answer may arrive after its member has crashed.
        ensure(self.changes[&dot.actor].contains(&dot), "P1", || {
            format!("a crash has undone the answered change {dot:?}")
        })?;
        let promised = self.promised.entry(dot.actor).or_insert(dot);
        *promised = dot.max(*promised);
        Ok(())
    }

    /// A request has ended before its timeout, and the process that has applied it without a quorum still runs.
    pub(super) fn remembers(at: usize, outcome: Outcome<Response>) -> Verdict {
        let has_answer = matches!(outcome, Outcome::Unmerged(_));
        ensure(has_answer, "P1", || format!("n{at} has no answer any more: {outcome:?}"))
    }

    /// A member has answered this request without a quorum, and has these changes on its disk.
    pub(super) fn has_stored(&self, request: Request, stored: Option<&VersionVector>) -> Verdict {
        let Some(dot) = self.applied.get(&request).and_then(|it| it.dot) else { return Ok(()) };
        let is_durable = stored.into_iter().chain([&self.committed]).any(|it| it.has(dot));
        ensure(is_durable, "P1", || format!("the answered change {dot:?} is on no disk yet"))
    }

    /// The log contains these changes now.
    pub(super) fn commits(&mut self, seen: VersionVector) {
        if seen.iter().count() < self.committed.iter().count() {
            self.marks.reach(Limit::Retired);
        }
        self.committed = seen;
    }

    /// A member has applied the log up to this index.
    pub(super) fn applied(&mut self, at: usize, index: Index, state: &Data) -> Verdict {
        let mut bytes = Vec::new();
        state.snapshot(&mut bytes).expect("a vector takes any number of bytes");
        let hash = fold(0, &bytes);
        let known = *self.states.entry(index).or_insert(hash);
        ensure(known == hash, "P2", || format!("n{at} has another state at {index}"))?;
        self.shows(at, state)
    }

    /// Whether an equal document was compared with the model.
    pub(super) fn has_compared(&self, document: &Document<Place, Text>) -> bool {
        self.compared.contains(&summary(document))
    }

    /// A client can read this state at a member.
    pub(super) fn shows(&mut self, at: usize, state: &Data) -> Verdict {
        let document = state.document();
        if !self.compared.insert(summary(document)) {
            return Ok(());
        }
        let difference = self.model.difference(state, document.seen());
        ensure(difference.is_none(), "P3", || {
            format!("at n{at}, {}", difference.unwrap_or_default())
        })
    }

    /// A member has started, with these changes in its copy.
    pub(super) fn started(&mut self, at: usize, copy: Option<&VersionVector>) {
        let mut used = self.watched.remove(&at).unwrap_or_default().used;
        used.retain(|it| copy.zip(it.dot).is_some_and(|(copy, dot)| copy.has(dot)));
        self.watched.insert(at, Watched { restored: used.len(), used, ..Watched::default() });
    }

    /// A member has crashed with this on its disk. That undoes its changes that are neither there nor in the log. Those that it has
    /// answered stay in the model, where they will be missed.
    pub(super) fn crashed(&mut self, me: Actor, stored: Option<&VersionVector>) {
        let is_kept = |dot: Dot| {
            stored.into_iter().chain([&self.committed]).any(|it| it.has(dot))
                || self.promised.get(&me).is_some_and(|it| *it >= dot)
        };
        let changes = self.changes.entry(me).or_default();
        while let Some(undone) = changes.pop_if(|it| !is_kept(*it)) {
            self.model.undo(undone);
        }
    }

    /// A disk is lost. So are the changes that neither the log has nor one of these other disks.
    pub(super) fn disk_lost(&mut self, others: &[VersionVector]) {
        let is_kept = |dot: &&Dot| others.iter().chain([&self.committed]).any(|it| it.has(**dot));
        self.promised.retain(|actor, promised| {
            let kept = self.changes[actor].iter().rfind(is_kept);
            kept.map(|kept| *promised = *kept.min(promised)).is_some()
        });
    }

    /// A message about changes travels.
    pub(super) fn sent(&mut self, bytes: usize) {
        self.traffic = (self.traffic.0 + 1, self.traffic.1 + bytes as u64);
    }

    /// A member, which changes documents as this actor, has taken a step.
    pub(super) fn stepped(&mut self, at: usize, me: Actor, now: u64, shown: Shown<'_>) -> Verdict {
        let watched = self.watched.entry(at).or_default();
        watched.no_quorum_since =
            watched.no_quorum_since.or(Some(now)).filter(|_| !shown.has_leader);
        if !shown.has_copy {
            watched.taken = 0;
        }
        let seen = shown.state.document().seen();
        if *seen != watched.shown {
            let goes_back = self.lacks(seen, &self.watched[&at].shown);
            ensure(!goes_back, "P4", || format!("n{at} shows an older state than before"))?;
            self.watched.entry(at).or_default().shown.clone_from(seen);
        }
        let answered = self.promised.get(&me).filter(|_| shown.is_degraded);
        ensure(answered.is_none_or(|it| seen.has(*it)), "P4", || {
            format!("n{at} has answered {answered:?}, and does not show it")
        })?;
        self.shows(at, shown.state)
    }

    /// Whether a state lacks one of these changes.
    pub(super) fn lacks(&self, seen: &VersionVector, wanted: &VersionVector) -> bool {
        self.changes.values().any(|changes| {
            let last = changes[..changes.partition_point(|it| wanted.has(*it))].last();
            last.is_some_and(|it| !seen.has(*it))
        })
    }

    /// A member has applied a command of so many bytes without a quorum.
    pub(super) fn accepts(
        &mut self,
        at: usize,
        now: u64,
        command: &Command,
        bytes: usize,
    ) -> Verdict {
        ensure(name_of(command).is_some(), "P6", || {
            format!("n{at} takes a command that needs a quorum")
        })?;
        let watched = self.watched.entry(at).or_default();
        let (config, since, taken) =
            (self.settings.config(), watched.no_quorum_since, watched.taken);
        watched.taken += bytes;
        let begin = since.map(|it| it + config.after.as_micros());
        let earlier = watched.used[..watched.restored].last().copied();
        let earlier = earlier.filter(|it| it.dot.is_some_and(|dot| !self.committed.has(dot)));
        let taken = taken + earlier.map_or(0, |it| it.bytes);
        let time = begin.and_then(|it| now.checked_sub(it));
        let time = time.map(|it| it + earlier.map_or(0, |it| it.time));
        watched.last = time.map(|time| Used { dot: None, time, bytes: taken + bytes });
        let is_time = time.is_some_and(|it| it < config.longest.as_micros());
        ensure(is_time && taken < config.bytes, "P6", || {
            format!(
                "n{at} takes a change at {now} after {taken} bytes; no quorum since {since:?}, and before its start {earlier:?}"
            )
        })
    }

    /// So many members have merged all changes.
    pub(super) fn merged(&self, members: usize) -> Verdict {
        let ((messages, bytes), pairs) = (self.traffic, (members * members) as u64);
        let is_little = messages < pairs * TRAFFIC_LIMIT.0 && bytes < pairs * TRAFFIC_LIMIT.1;
        ensure(is_little, "P5", || format!("it took {messages} messages with {bytes} bytes"))
    }

    /// The end of a run: everything is merged into this state.
    pub(super) fn finish(&mut self, at: usize, state: &Data) -> Verdict {
        let lost = self.promised.values().find(|it| !state.document().seen().has(**it));
        ensure(lost.is_none(), "P1", || format!("the answered change {lost:?} is lost"))?;
        self.compared.clear();
        self.shows(at, state)
    }
}
