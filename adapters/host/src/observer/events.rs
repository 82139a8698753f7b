//! Counts the events of machines, and says which of them belong in the log.

use crate::logging::{Level, Line};
use crate::sorted::SortedMap;
use quorate::event::{Event, Ignored, SteppedDown, ViewLeft};
use quorate::id::Slot;
use quorate::time::{Instant, Span};

/// How much time passes between two lines about the same thing.
const PAUSE: Span = Span::secs(60);

/// How many messages of one member may be ignored in that time for a reason that is normal, as after an election,
/// before that is logged. It is no warning, because a healthy group under load has many such messages.
const FEW: u64 = 20;

/// The names of all counters, which never change.
const NAMES: [&str; 43] = [
    "leader_changes",
    "pre_votes_started",
    "elections_started",
    "elections_won",
    "terms_adopted",
    "step_downs_higher_term",
    "step_downs_quorum_silent",
    "step_downs_disk_silent",
    "step_downs_asked",
    "step_downs_removed",
    "ignored_stranger",
    "ignored_wrong_epoch",
    "ignored_malformed",
    "ignored_stale",
    "ignored_promised",
    "ignored_no_room",
    "ignored_impossible",
    "ignored_stopped",
    "ignored_implausible",
    "ignored_no_group",
    "overslept",
    "truncations",
    "logs_lost",
    "snapshots_taken",
    "snapshots_installed",
    "timestamps_too_early",
    "sessions_evicted",
    "roster_changes",
    "stops",
    "views_left_request_overdue",
    "views_left_fruitless",
    "views_left_overtaken",
    "views_left_equivocation",
    "views_left_suspected",
    "views_left_turn_over",
    "views_entered",
    "equivocations",
    "epochs_left",
    "epochs_opened",
    "misled",
    "ignored_other",
    "step_downs_other",
    "other_events",
];

const RULES_RAISED: &str = "rules_raised";

/// The line that says that the state has a higher rules number.
pub(crate) fn rules_line(to: u8) -> Line {
    let text = format!(
        "the group has rules {to}; a program that does not know them refuses the data folder"
    );
    Line::new(Level::Info, text).because(RULES_RAISED)
}

/// The events of one node, or of one member of a council.
#[derive(Clone, Debug, Default)]
pub struct EventLog {
    /// The counters above zero, by their [names](NAMES).
    counters: SortedMap<&'static str, u64>,
    /// What may happen often: the member that it concerns, the name of its counter, and how often it has happened since
    /// it was last logged. There are as many as members and reasons.
    frequent: SortedMap<(Option<Slot>, &'static str), Frequent>,
}

/// Something that may happen often.
#[derive(Clone, Debug)]
struct Frequent {
    count: u64,
    since: Instant,
    silent_until: Instant,
}

impl EventLog {
    /// Counts an event. Returns the line for the log, if it has one. `name` is how the log calls the member at a slot.
    pub fn take(
        &mut self,
        now: Instant,
        event: Event,
        name: impl Fn(Slot) -> String,
    ) -> Option<Line> {
        self.count_event(event);
        self.line(now, event, name)
    }

    /// The counters, in a fixed order.
    pub fn figures(&self) -> impl Iterator<Item = (&'static str, u64)> {
        NAMES.into_iter().map(|name| (name, self.counters.get(name).copied().unwrap_or(0)))
    }

    pub(crate) fn count_event(&mut self, event: Event) {
        self.count(counter_of(event));
    }

    pub(super) fn count(&mut self, name: &'static str) {
        let counter = self.counters.entry(name).or_default();
        *counter = counter.saturating_add(1);
    }

    /// The line for an event that was counted.
    pub(super) fn line(
        &mut self,
        now: Instant,
        event: Event,
        name: impl Fn(Slot) -> String,
    ) -> Option<Line> {
        let counter = counter_of(event);
        let (level, text) = match event {
            Event::Ignored { from, why } => {
                let is_normal = matches!(
                    why,
                    Ignored::Stale | Ignored::Promised | Ignored::NoRoom | Ignored::WrongEpoch
                );
                let (few, level) = if is_normal { (FEW, Level::Info) } else { (1, Level::Warn) };
                let count = self.is_due(now, (Some(from), counter), few)?;
                let messages = if count == 1 { "a message" } else { "messages" };
                let times = if count == 1 { String::new() } else { format!("{count} ") };
                let why = why_ignored(why);
                (level, format!("ignored {times}{messages} of {}: {why}", name(from)))
            }
            // Eviction is how the session of a client that has gone ends, so a healthy group does it all the time.
            Event::SessionEvicted { .. } => {
                let count = self.is_due(now, (None, counter), 1)?;
                let text = format!("client sessions were evicted to make room for others: {count}");
                (Level::Info, text)
            }
            Event::Overslept { late } => {
                self.is_due(now, (None, counter), 1)?;
                (
                    Level::Warn,
                    format!(
                        "this process stood still for {} ms; its machine was busy or suspended",
                        late.as_millis()
                    ),
                )
            }
            Event::SteppedDown { term, why } => {
                let text =
                    format!("this node no longer leads in term {term}: {}", why_stepped_down(why));
                let level = if why == SteppedDown::Removed { Level::Info } else { Level::Warn };
                return Some(Line::new(level, text).in_term(term).because(counter));
            }
            Event::Truncated { from } => {
                let text =
                    format!("the log entries from {from} on were replaced by those of the leader");
                (Level::Info, text)
            }
            Event::LogLost { by, matched } => {
                self.is_due(now, (Some(by), counter), 1)?;
                let text = format!(
                    "{} no longer has all log entries up to {matched}, which it had acknowledged: it has lost its disk; \
                     run `quorate node replace` there",
                    name(by)
                );
                (Level::Warn, text)
            }
            Event::Installed { boundary } => {
                (Level::Info, format!("a snapshot up to entry {} was installed", boundary.index))
            }
            Event::ViewLeft { next, why } => {
                // At the end of a turn, the slower members only follow. After a fault, the first ones warn.
                let level = if matches!(why, ViewLeft::TurnOver | ViewLeft::Overtaken) {
                    Level::Info
                } else {
                    Level::Warn
                };
                let why = why_view_left(why);
                (level, format!("has left its view and waits for view {next}: {why}"))
            }
            // Each critical command begins an epoch, so that is only counted.
            Event::Misled { from } => {
                let text = format!(
                    "a leader has lied: the entries from {from} on were not committed, and answers that depended on them \
                     were wrong"
                );
                (Level::Warn, text)
            }
            Event::StateLarge { .. } => {
                self.is_due(now, (None, counter), 1)?;
                about_size(event)?
            }
            Event::StateTooLarge { .. } | Event::StateFits => about_size(event)?,
            Event::StatesDiffer { at } => {
                self.is_due(now, (None, counter), 1)?;
                let text = format!(
                    "the encoding of the state at entry {at} differs between members; unless enough of them have the same bytes, no \
                     snapshot is certified, and the group stops when its log is full. Let equal states encode to equal bytes: use \
                     `BTreeMap` and `BTreeSet`, or sort what `serialize_with` writes, and let `apply` depend only on the state and \
                     the command. Then restart the nodes with the corrected program"
                );
                (Level::Error, text)
            }
            Event::TooSlow { member } => {
                self.is_due(now, (Some(member), counter), 1)?;
                let text = format!(
                    "{} cannot catch up, and begins again with a newer state: its link or its disk is too slow \
                     for the load; give it a faster one, or send fewer commands until it has caught up",
                    name(member)
                );
                (Level::Warn, text)
            }
            Event::RulesRaised { to } => return Some(rules_line(to)),
            _ => return None,
        };
        Some(Line::new(level, text).because(counter))
    }

    /// Counts what may happen often. Returns how often it has happened since it was last logged, if it is to be logged
    /// now: at most once in a [`PAUSE`], and only if that is not less than `few`.
    fn is_due(
        &mut self,
        now: Instant,
        what: (Option<Slot>, &'static str),
        few: u64,
    ) -> Option<u64> {
        let new = Frequent { count: 0, since: now, silent_until: Instant::ORIGIN };
        let it = self.frequent.entry(what).or_insert(new);
        if it.count < few && now >= it.since.after(PAUSE) {
            (it.count, it.since) = (0, now);
        }
        it.count = it.count.saturating_add(1);
        if it.count < few || now < it.silent_until {
            return None;
        }
        (it.silent_until, it.since) = (now.after(PAUSE), now);
        Some(std::mem::take(&mut it.count))
    }
}

/// What the log says of an event about the size of the state.
pub(crate) fn about_size(event: Event) -> Option<(Level, String)> {
    Some(match event {
        Event::StateLarge { bytes, limit } => {
            let (bytes, limit) = (bytes >> 20, limit >> 20);
            (
                Level::Warn,
                format!(
                    "the state has {bytes} MiB of the {limit} MiB that it may have; remove something, or the group will refuse writes"
                ),
            )
        }
        Event::StateTooLarge { limit } => {
            let limit = limit >> 20;
            (
                Level::Warn,
                format!(
                    "the state is larger than its limit of {limit} MiB, or cannot be encoded; writes are refused until something is removed from it"
                ),
            )
        }
        Event::StateFits => (Level::Info, "the state is within its limit again".to_owned()),
        _ => return None,
    })
}

/// The counter of an event.
const fn counter_of(event: Event) -> &'static str {
    match event {
        Event::Ignored { why, .. } | Event::Unheeded { why, .. } | Event::Misrouted { why, .. } => {
            match why {
                Ignored::Stranger => "ignored_stranger",
                Ignored::WrongEpoch => "ignored_wrong_epoch",
                Ignored::Malformed => "ignored_malformed",
                Ignored::Stale => "ignored_stale",
                Ignored::Promised => "ignored_promised",
                Ignored::NoRoom => "ignored_no_room",
                Ignored::Impossible => "ignored_impossible",
                Ignored::Stopped => "ignored_stopped",
                Ignored::Implausible => "ignored_implausible",
                Ignored::NoGroup => "ignored_no_group",
                _ => "ignored_other",
            }
        }
        Event::SteppedDown { why, .. } => match why {
            SteppedDown::HigherTerm => "step_downs_higher_term",
            SteppedDown::QuorumSilent => "step_downs_quorum_silent",
            SteppedDown::DiskSilent => "step_downs_disk_silent",
            SteppedDown::Asked => "step_downs_asked",
            SteppedDown::Removed => "step_downs_removed",
            _ => "step_downs_other",
        },
        Event::ViewLeft { why, .. } => match why {
            ViewLeft::RequestOverdue => "views_left_request_overdue",
            ViewLeft::Fruitless => "views_left_fruitless",
            ViewLeft::Overtaken => "views_left_overtaken",
            ViewLeft::Equivocation => "views_left_equivocation",
            ViewLeft::Suspected => "views_left_suspected",
            ViewLeft::TurnOver => "views_left_turn_over",
            _ => "other_events",
        },
        Event::TermAdopted { .. } => "terms_adopted",
        Event::Canvassing { .. } => "pre_votes_started",
        Event::Campaigning { .. } => "elections_started",
        Event::Elected { .. } => "elections_won",
        Event::Overslept { .. } => "overslept",
        Event::Truncated { .. } => "truncations",
        Event::LogLost { .. } => "logs_lost",
        Event::Installed { .. } => "snapshots_installed",
        Event::Compacted { .. } => "snapshots_taken",
        Event::Stopped { .. } => "stops",
        Event::StampTooEarly { .. } => "timestamps_too_early",
        Event::SessionEvicted { .. } => "sessions_evicted",
        Event::RosterChanged { .. } => "roster_changes",
        Event::ViewEntered { .. } => "views_entered",
        Event::Equivocated { .. } => "equivocations",
        Event::EpochLeft { .. } => "epochs_left",
        Event::EpochOpened { .. } => "epochs_opened",
        Event::Misled { .. } => "misled",
        // The figures `state_bytes` and `state_too_large` show these.
        Event::StateLarge { .. } => "state_large",
        Event::StateTooLarge { .. } => "state_too_large",
        Event::StateFits => "state_fits",
        Event::StatesDiffer { .. } => "states_differ",
        Event::TooSlow { .. } => "members_too_slow",
        // Has no counter, because the figure `rules` shows the number itself.
        Event::RulesRaised { .. } => RULES_RAISED,
        _ => "other_events",
    }
}

const fn why_ignored(why: Ignored) -> &'static str {
    match why {
        Ignored::Stranger => "it is no member, or was sent by this node itself",
        Ignored::WrongEpoch => "the term belongs to another epoch",
        Ignored::Malformed => "the fields contradict each other",
        Ignored::Stale => "outdated",
        Ignored::Promised => "it asks for votes while this node hears from the leader",
        Ignored::NoRoom => "a limit leaves no room for the content",
        Ignored::Impossible => {
            "the content contradicts committed entries or the leader of the term"
        }
        Ignored::Stopped => "the replica has stopped",
        Ignored::Implausible => "the incarnation is not plausible",
        Ignored::NoGroup => "this node does not have the group",
        _ => "the reason is unknown",
    }
}

const fn why_stepped_down(why: SteppedDown) -> &'static str {
    match why {
        SteppedDown::HigherTerm => "another member has a higher term",
        SteppedDown::QuorumSilent => "a quorum has not answered for an election timeout",
        SteppedDown::DiskSilent => "its disk has not confirmed a write in time",
        SteppedDown::Asked => "a quorum refuses its timestamps, or it was asked to stop leading",
        SteppedDown::Removed => "it does not vote any more",
        _ => "the reason is unknown",
    }
}

const fn why_view_left(why: ViewLeft) -> &'static str {
    match why {
        ViewLeft::RequestOverdue => "a request was not executed in time",
        ViewLeft::Fruitless => "the view did not begin in time",
        ViewLeft::Overtaken => "other members ask for a later view",
        ViewLeft::Equivocation => "the primary has contradicted itself",
        ViewLeft::Suspected => "the primary is silent",
        ViewLeft::TurnOver => "the primary has led for its full turn",
        _ => "the reason is unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: u64) -> Instant {
        Instant::ORIGIN.after(Span::secs(second + 1))
    }

    /// Ignores a message, and returns the line.
    fn ignore(log: &mut EventLog, second: u64, from: u8, why: Ignored) -> Option<String> {
        let event = Event::Ignored { from: Slot::new(from), why };
        let line = log.take(at(second), event, |slot| format!("node {slot}"))?;
        assert_eq!(line.level, if why == Ignored::Stale { Level::Info } else { Level::Warn });
        Some(line.text)
    }

    fn figure(log: &EventLog, name: &str) -> u64 {
        log.figures().find(|it| it.0 == name).unwrap().1
    }

    #[test]
    fn ignored_messages_are_logged_once_a_minute_for_each_peer_and_reason() {
        let (mut log, why) = (EventLog::default(), Ignored::Malformed);
        let first = ignore(&mut log, 0, 1, why).unwrap();
        assert_eq!(first, "ignored a message of node 1: the fields contradict each other");
        assert_eq!(ignore(&mut log, 1, 1, why), None);
        assert!(ignore(&mut log, 1, 2, why).is_some(), "another peer");
        assert!(ignore(&mut log, 1, 1, Ignored::Impossible).is_some(), "another reason");
        assert_eq!(ignore(&mut log, 59, 1, why), None);
        let second = ignore(&mut log, 60, 1, why).unwrap();
        assert!(second.starts_with("ignored 3 messages of node 1: "), "{second}");
        assert_eq!(figure(&log, "ignored_malformed"), 5);
    }

    #[test]
    fn a_few_outdated_messages_are_normal_and_many_are_logged() {
        let mut log = EventLog::default();
        for second in 0..200 {
            assert_eq!(ignore(&mut log, second * 5, 1, Ignored::Stale), None, "12 a minute");
        }
        let lines = (0..100).filter_map(|_| ignore(&mut log, 2_000, 1, Ignored::Stale)).count();
        assert_eq!((lines, figure(&log, "ignored_stale")), (1, 300));
        let next = ignore(&mut log, 2_070, 1, Ignored::Stale).unwrap();
        assert!(next.starts_with("ignored 81 messages"), "{next}");
    }

    #[test]
    fn an_evicted_session_is_counted_and_is_no_warning() {
        let (mut log, client) = (EventLog::default(), quorate::id::ClientId::new(1));
        let line = log.take(at(0), Event::SessionEvicted { client }, |_| String::new());
        assert_eq!((line.unwrap().level, figure(&log, "sessions_evicted")), (Level::Info, 1));
    }

    #[test]
    fn states_that_differ_are_logged_once_a_minute() {
        let mut log = EventLog::default();
        let event = Event::StatesDiffer { at: quorate::id::Index::new(7) };
        let [first, second] = [0, 1].map(|it| log.take(at(it), event, |_| String::new()));
        assert!(first.unwrap().text.starts_with("the encoding of the state at entry 7 differs"));
        assert_eq!(second, None);
    }

    #[test]
    fn each_event_has_a_counter_with_a_name() {
        let term = quorate::id::Term::new(4);
        let events = [
            (Event::Campaigning { term }, "elections_started"),
            (
                Event::SteppedDown { term, why: SteppedDown::QuorumSilent },
                "step_downs_quorum_silent",
            ),
            (Event::EpochLeft { epoch: 1 }, "epochs_left"),
        ];
        let mut log = EventLog::default();
        for (event, name) in events {
            log.take(at(0), event, |_| String::new());
            assert_eq!(figure(&log, name), 1);
        }
        let is_plain = |it: char| it.is_ascii_lowercase() || it == '_';
        assert!(log.figures().all(|(name, _)| name.chars().all(is_plain)));
        assert_eq!(SortedMap::from_iter(log.figures()).len(), NAMES.len(), "the names differ");
    }
}
