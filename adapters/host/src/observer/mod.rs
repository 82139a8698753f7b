//! What happened on a node, for its operators.
//!
//! The driver passes every step of its replica, with the step's events, to one `Observer`. That passes them on to the
//! recording, the notices about clocks, the counters and the log. Nothing per command or heartbeat is logged.
//!
//! A node of either kind of cluster has a `ClusterObserver`, which sums up its groups.

mod clocks;
mod cluster;
mod durations;
pub(crate) mod events;
mod figures;
pub mod health;
mod leader;
pub mod recording;
pub(crate) mod refusals;
mod silence;
mod survey;

pub(crate) use clocks::Clocks;
pub(crate) use cluster::{ClusterObserver, Totals};
pub use durations::Durations;
pub use events::EventLog;
pub(crate) use events::rules_line;
pub(crate) use survey::Survey;

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::legacy::exports::observer::LinkLog;

use crate::logging::{Level, Line};
use crate::service::Service;
use crate::signing::words::{Names, REPLACE};
use crate::sorted::SortedMap;
use crate::wire::address_book::Book;
use leader::Leadership;
use quorate::event::{Event, SteppedDown};
use quorate::id::{Members, NodeId, Slot};
use quorate::membership::roster::MemberId;
use quorate::raft::Message;
use quorate::replica::{Input, Output, Replica};
use quorate::time::{Instant, Now, Span};
use quorate::{Outbox, Refused};
use recording::Recorder;
use silence::Silence;
use std::sync::Arc;

/// After what time a line about something that lasts is repeated, so that an hour of the log shows it.
pub(crate) const AGAIN: Span = Span::secs(600);

/// The most events of one step that are logged. All are counted.
const EVENTS: usize = 1_024;

/// Observes a node.
#[derive(Debug)]
pub(crate) struct Observer {
    me: NodeId,
    recorder: Option<Recorder>,
    clocks: Clocks,
    events: EventLog,
    leadership: Leadership,
    silence: Silence,
    /// How long the commands of clients have waited until they were applied.
    commits: Durations,
    /// How long the writes of the disk thread take, if the host shows it.
    syncs: Option<Arc<Durations>>,
    /// When a message from each member last arrived, by slot.
    heard: Vec<Instant>,
    /// Whether the group was quiesced at the last look, and when it last was. Its members say nothing meanwhile.
    is_quiesced: bool,
    quiet_until: Instant,
    /// The counters of the node, if it has many groups.
    pub(crate) totals: Option<Arc<Totals>>,
    /// The other members.
    members: SortedMap<Slot, MemberId>,
    /// Whether this node was asked to hand leadership over.
    hands_over: bool,
    /// The events of the present step.
    happened: Vec<Event>,
    /// The lines of the present turn.
    lines: Vec<Line>,
    /// The keys of the node's file that have no effect.
    unused: Vec<String>,
    differences: Vec<String>,
    /// The members of the council beside the replica, if there is one.
    council: Option<Names>,
}

impl Observer {
    pub(crate) fn new(book: &Book) -> Self {
        Self {
            me: book.me().node,
            recorder: None,
            clocks: Clocks::default(),
            events: EventLog::default(),
            leadership: Leadership::default(),
            silence: Silence::default(),
            commits: Durations::default(),
            syncs: None,
            heard: vec![Instant::ORIGIN; Members::MOST],
            is_quiesced: false,
            quiet_until: Instant::ORIGIN,
            totals: None,
            members: members_of(book),
            hands_over: false,
            happened: Vec::new(),
            lines: Vec::new(),
            unused: Vec::new(),
            differences: Vec::new(),
            council: None,
        }
    }

    /// Says that the node has a council with these members.
    pub(crate) fn set_council(&mut self, names: Names) {
        self.council = Some(names);
    }

    /// Takes the lines about the keys of the node's file that have no effect, and logs them.
    pub(crate) fn note_unused(&mut self, lines: &[String]) {
        lines.iter().for_each(|line| self.say(Some(Line::new(Level::Warn, line))));
        self.unused = lines.to_vec();
    }

    /// Takes the lines about where the node's file differs from the group's state, and logs the new ones.
    pub(crate) fn note_differences(&mut self, lines: Vec<String>) {
        let before = std::mem::take(&mut self.differences);
        for line in lines.iter().filter(|it| !before.contains(it)) {
            self.say(Some(Line::new(Level::Warn, line)));
        }
        self.differences = lines;
    }

    /// The lines of both kinds, if there are any.
    pub(crate) fn unused(&self) -> Option<String> {
        let all = [self.unused.as_slice(), &self.differences].concat();
        (!all.is_empty()).then(|| all.join("\n"))
    }

    /// Records every step from now on.
    pub(crate) fn record(&mut self, recorder: Option<Recorder>) {
        self.recorder = recorder;
    }

    /// When a message from a member last arrived.
    pub(crate) fn heard(&self, from: Slot) -> Instant {
        at(&self.heard, from)
    }

    /// For how long this node, which leads, has not heard a member.
    pub(crate) fn silent_for(&self, now: Now, from: Slot) -> Span {
        let quiet_until = if self.is_quiesced { now.mono } else { self.quiet_until };
        self.silence.lasts(now.mono, self.heard(from).max(quiet_until))
    }

    /// Notes that no member has taken the leadership that this node has offered.
    pub(crate) const fn keeps_leading(&mut self) {
        self.hands_over = false;
    }

    /// Notes that the replica takes an entry from before its restart as committed.
    pub(crate) fn recall_commit(&mut self, entry: quorate::id::EntryId) {
        if let Some(recorder) = &mut self.recorder {
            recorder.recall_commit(entry);
        }
    }

    /// Takes an input before its step.
    pub(crate) fn before<S: Service>(
        &mut self,
        now: Now,
        input: &Input<'_, S::Command>,
        book: &Book,
    ) {
        if let Some(recorder) = &mut self.recorder {
            recorder.before(now, input);
        }
        match input {
            Input::Message { from, .. } => {
                if let Some(heard) = self.heard.get_mut(from.position()) {
                    *heard = now.mono;
                }
                let line = self.silence.heard(now.mono, *from, |slot| name_of(book, slot));
                self.say(line);
            }
            Input::Transfer(_) => self.hands_over = true,
            _ => {}
        }
    }

    /// An outbox for one step, which also receives the events.
    pub(crate) fn beside<'a>(&'a mut self, outputs: &'a mut Vec<Output>) -> Observed<'a> {
        self.happened.clear();
        Observed { outputs, events: &mut self.events, happened: &mut self.happened }
    }

    /// Takes the result of a step that [`before`](Self::before) announced.
    pub(crate) fn after<S: Service>(
        &mut self,
        now: Now,
        stepped: Result<(), Refused>,
        outputs: &[Output],
        (replica, book): (&Replica<S>, &Book),
    ) {
        if let Some(recorder) = &mut self.recorder {
            recorder.after(stepped, outputs, replica);
        }
        self.observe(now, replica, book);
    }

    /// Takes the events of a step, and looks who leads after it.
    pub(crate) fn observe<S: Service>(&mut self, now: Now, replica: &Replica<S>, book: &Book) {
        let (happened, name) = (std::mem::take(&mut self.happened), |slot| name_of(book, slot));
        for event in happened {
            self.note(now, event, name);
        }
        let raft = replica.raft();
        if std::mem::replace(&mut self.is_quiesced, raft.is_quiesced()) {
            self.quiet_until = now.mono;
        }
        // The first term of an epoch has no leader: a member only stands for the sender of its entries.
        let leader =
            raft.leader().map(|slot| (slot, raft.term())).filter(|it| !it.1.is_certified());
        if self.leadership.present() != leader {
            let heard =
                self.leadership.present().map(|(slot, _)| self.heard(slot).max(self.quiet_until));
            let (me, timeout) = (raft.config().me, raft.config().election_timeout);
            let (is_new, line) =
                self.leadership.change(now.mono, leader, heard, (me, timeout), name);
            if is_new {
                let has_failed = std::mem::take(&mut self.leadership.was_silent);
                self.events.count("leader_changes");
                self.totals.iter().filter(|_| has_failed).for_each(|it| it.lose_leader(now.mono));
            }
            self.say(line);
        }
    }

    /// Takes a member's message, after the step. New entries tell the time: those of the leader's own term that it has not committed.
    pub(crate) fn received<S: Service>(
        &mut self,
        now: Now,
        message: &Message,
        replica: &Replica<S>,
    ) {
        if let Message::Append { term, prev, entries, count: 1.., commit, .. } = *message
            && entries == term
            && commit <= prev.index
        {
            self.clocks.look(now, replica.time(now), || replica.raft().log().last().term == term);
        }
    }

    /// Takes an event of the council beside the replica. Returns the lines for the log.
    pub(crate) fn council(&mut self, now: Now, event: Event) -> Vec<Line> {
        self.events.count_event(event);
        let names = self.council.clone().unwrap_or_default();
        self.note(now, event, |slot| format!("{} in the council", names.of(slot)));
        std::mem::take(&mut self.lines)
    }

    /// Takes a change of the address book.
    pub(crate) fn members(&mut self, book: &Book) {
        let now = members_of(book);
        let before = std::mem::replace(&mut self.members, now.clone());
        let has = |all: &SortedMap<Slot, MemberId>, id: &MemberId| all.values().any(|it| it == id);
        for id in now.values().filter(|id| !has(&before, id)) {
            let text = format!("node {} is a member of the group", id.node);
            self.say(Some(Line::new(Level::Info, text)));
        }
        for id in before.values().filter(|id| !now.values().any(|it| it.node == id.node)) {
            let text = format!("node {} is no member of the group any more", id.node);
            self.say(Some(Line::new(Level::Info, text)));
        }
    }

    /// How the node's wall clock differs from the group's time, if it does.
    pub(crate) fn trouble<S: Service>(&self, now: Now, replica: &Replica<S>) -> Option<String> {
        self.clocks.trouble(now, replica.time(now))
    }

    /// Ends a turn. Returns the lines for the log, and one about the wall clock.
    pub(crate) fn turn<S: Service>(
        &mut self,
        now: Now,
        replica: &Replica<S>,
        book: &Book,
    ) -> (Vec<Line>, Option<String>) {
        if let Some(recorder) = &mut self.recorder {
            recorder.flush();
        }
        let (raft, name) = (replica.raft(), |slot| name_of(book, slot));
        let timeout = raft.config().election_timeout;
        let heard = &self.heard;
        let others = || book.others().map(|(slot, _)| (slot, at(heard, slot)));
        let waits = self.leadership.wait(now.mono, timeout, others, name);
        // A node with many groups watches the other nodes once for all of them.
        let watches = raft.leads() && self.totals.is_none();
        let silent = self.silence.look(now.mono, (watches, timeout), others, name);
        self.silence.follow(now.mono, raft.leads());
        if waits.is_some() || !silent.is_empty() {
            waits.into_iter().chain(silent).for_each(|line| self.say(Some(line)));
        }
        let time = replica.time(now);
        // A follower asks for the time only while something is measured, or where members may lie.
        let asks =
            || self.council.is_some() || (S::MEASURES_TIME && replica.state().due().is_some());
        self.clocks.look(now, time, || raft.leads() || (raft.leader().is_some() && asks()));
        (std::mem::take(&mut self.lines), self.clocks.line(now, time))
    }

    fn note(&mut self, now: Now, event: Event, name: impl Fn(Slot) -> String) {
        self.totals.iter().for_each(|it| it.count(event));
        let line = match event {
            // The timers of a member that waits for its admission, or for its turn in a cluster, are late by design.
            Event::Overslept { .. }
                if self.totals.is_some() || self.leadership.present().is_none() =>
            {
                None
            }
            Event::SteppedDown { term, why: SteppedDown::HigherTerm }
                if std::mem::take(&mut self.hands_over) =>
            {
                let text = format!("this node has handed leadership over in term {term}");
                Some(Line::new(Level::Info, text).in_term(term))
            }
            Event::LogLost { by, .. } if self.council.is_some() => {
                let line = self.events.line(now.mono, event, &name);
                let text = format!(
                    "{} no longer has all log entries that it had acknowledged: it has lost its disk, or lies; {REPLACE}",
                    name(by)
                );
                line.map(|line| Line { text, ..line })
            }
            event => self.events.line(now.mono, event, name),
        };
        self.say(line);
    }

    fn say(&mut self, line: Option<Line>) {
        self.lines.extend(line.map(|line| line.by(self.me)));
    }
}

/// When a message from a member last arrived.
fn at(heard: &[Instant], from: Slot) -> Instant {
    heard.get(from.position()).copied().unwrap_or(Instant::ORIGIN)
}

/// The name of the node at a slot.
fn name_of(book: &Book, slot: Slot) -> String {
    book.entry(slot).map_or_else(
        || format!("the member at slot {slot}"),
        |entry| format!("node {}", entry.node),
    )
}

/// The other members, as far as the address book has them.
fn members_of(book: &Book) -> SortedMap<Slot, MemberId> {
    let id = |(slot, entry): (Slot, &crate::wire::address_book::Entry)| {
        let incarnation = entry.incarnation.unwrap_or_default();
        (slot, MemberId { node: entry.node, incarnation })
    };
    book.others().map(id).collect()
}

/// A span of time in a unit that suits its size.
pub(crate) fn readable(span: Span) -> String {
    match span.as_millis() {
        millis @ 0..10_000 => format!("{millis} ms"),
        millis => format!("{} s", millis / 1_000),
    }
}

/// Passes a machine's outputs on, and counts and keeps its events.
pub(crate) struct Observed<'a> {
    outputs: &'a mut Vec<Output>,
    events: &'a mut EventLog,
    happened: &'a mut Vec<Event>,
}

impl Outbox<Output> for Observed<'_> {
    fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }

    fn room(&self) -> usize {
        self.outputs.room()
    }

    fn push(&mut self, output: Output) {
        self.outputs.push(output);
    }

    fn event(&mut self, event: Event) {
        self.events.count_event(event);
        if self.happened.len() < EVENTS {
            self.happened.push(event);
        }
    }
}
