//! What a member tells the council: that it wishes the epoch to end, and what its log holds when it has left it.

use super::charter::NAMED;
use super::outbox::GroupOutbox;
use super::{Charter, Command, Decree, Group, HashFunction, Mode, Notes, Output, Report};
use crate::bounded::List;
use crate::hlc::Stamp;
use crate::id::{ClientId, Index};
use crate::machine::Outbox;
use crate::pace::Retry;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};

pub(super) const fn wish_number(epoch: u32) -> u64 {
    (epoch as u64).saturating_mul(2).saturating_add(1)
}

const fn report_number(epoch: u32) -> u64 {
    wish_number(epoch).saturating_add(1)
}

/// What a member knew when it read the time for a report.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Knowledge {
    at: Instant,
    /// How many commands at the front of the charter's queue.
    commands: u32,
    /// How many requests: the expected one, and then the further ones.
    requests: usize,
}

/// A decree is repeated after at most so many election timeouts.
const LONGEST_PAUSE: u64 = 4;

/// What a member has sent to the council. A decree is repeated until the next one replaces it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Decrees {
    /// The number of the last decree, and when it is sent again.
    last: u64,
    retry: Retry,
    /// The time of the group when this member left the epoch. Nothing lowers it within an epoch.
    left_at: Stamp,
    /// What it knew when it first read that time, and when it last did so with more knowledge. An opening may rest on any of its reports,
    /// so a repetition must not make the commands look younger: the clamp would take the time in between from the steady clock.
    readings: Option<[Knowledge; 2]>,
    /// Since when it has certainly known all commands of the last opening.
    known_since: Option<Instant>,
    /// How many critical commands the charter had accepted when this member last read that time.
    known: u32,
    /// The requests that have arrived after the expected one, and how many of them had by then.
    further: List<(ClientId, u64), NAMED>,
    named: usize,
}

impl Decrees {
    pub(super) const NONE: Self = Self {
        last: 0,
        retry: Retry::between(Span::ZERO, Span::ZERO),
        left_at: Stamp::ZERO,
        readings: None,
        known_since: None,
        known: 0,
        further: List::new(),
        named: 0,
    };

    /// Whether this decree is to be sent now. It is due again after `timeout`, and then ever later.
    fn take_due(&mut self, now: Instant, sequence: u64, timeout: Span) -> bool {
        if sequence != self.last {
            self.last = sequence;
            self.retry = Retry::between(timeout, timeout.times(LONGEST_PAUSE));
            self.retry.begin(now);
            return true;
        }
        self.retry.take_due(now)
    }

    /// Whether a report would now name more requests or commands than the last one. `queued` counts those of the charter.
    fn has_news(&self, queued: u32) -> bool {
        self.further.len() > self.named || queued > self.known
    }

    pub(super) fn repeat_at(&self) -> Instant {
        self.retry.due()
    }

    fn raise_time(&mut self, now: Instant, time: Stamp, known: u32, expects: bool) {
        self.left_at = self.left_at.max(time);
        self.known = known;
        self.named = self.further.len();
        let requests = self.named.saturating_add(expects.into());
        let present = Knowledge { at: now, commands: known, requests };
        let [_, last] = self.readings.get_or_insert([present; 2]);
        if present.commands > last.commands || present.requests > last.requests {
            *last = present;
        }
    }

    /// Counts the commands that the charter has accepted for known requests. This member has known them for as long as their requests.
    pub(super) fn recognize<C: Command, H: HashFunction>(
        &mut self,
        charter: &Charter<C, H>,
        expected: Option<(ClientId, u64)>,
    ) {
        for reading in self.readings.iter_mut().flatten() {
            let requests = expected.iter().chain(self.further.iter()).take(reading.requests);
            let commands = charter.commands_of(|request| requests.clone().any(|it| *it == request));
            reading.commands = reading.commands.max(commands);
        }
    }

    /// Notes another request. One that finds no room waits for a later opening.
    pub(super) fn expect_too(&mut self, request: (ClientId, u64)) {
        if !self.further.contains(&request) {
            let _ = self.further.push(request);
        }
    }

    /// For how long this member has known all commands of the last opening.
    pub(super) fn age_of_opening(&self, now: Instant) -> Span {
        self.known_since.map_or(Span::ZERO, |it| now.since(it))
    }

    /// The first reading at which this member knew so many commands of the queue. An opening takes the first ones. If it has counted a report
    /// of this member, the last reading suffices (C16).
    pub(super) fn knew_at(&self, commands: usize, is_counted: bool) -> Option<Instant> {
        let [first, last] = self.readings?;
        let sufficient = [first, last].into_iter().find(|it| it.commands as usize >= commands);
        sufficient.or(is_counted.then_some(last)).map(|it| it.at)
    }

    /// Forgets the report, because another epoch has begun. This member has known the commands of its opening since `known_since`.
    pub(super) fn begin_epoch(&mut self, known_since: Option<Instant>) {
        self.known_since = known_since;
        self.readings = None;
        (self.left_at, self.known) = (Stamp::ZERO, 0);
        (self.further, self.named) = (List::new(), 0);
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The decree of [`Output::Decree`].
    #[must_use]
    pub fn decree(&self, sequence: u64) -> Decree<S::Command> {
        let epoch = self.opening().epoch;
        let request = match self.epoch.expected() {
            _ if sequence == report_number(epoch) => None,
            Some(request) if self.mode() == Mode::Closed => Some(request),
            _ => return Decree::Wish { epoch },
        };
        let is_idle = request.is_none() && self.reports_idle();
        let (report, known) = (self.report(), self.decrees.known);
        if self.decided.rules() < RulesNumber::SEVENTH {
            return if is_idle { Decree::IdleReport(report) } else { Decree::Report(report) };
        }
        let ((leader, unfit), closing) = (self.leaders.nomination(), self.epoch.closing());
        let notes = Notes {
            request,
            is_idle,
            is_in_doubt: self.may_date_back(),
            known,
            leader,
            unfit,
            closing,
        };
        let places = self.epoch.newcomers();
        if places != 0 {
            return Decree::ReportWithNewcomers { report, notes, places };
        }
        if request.is_none() || self.decrees.named == 0 {
            return Decree::AnnotatedReport { report, notes };
        }
        let mut further = self.decrees.further.clone();
        further.truncate(self.decrees.named);
        Decree::ReportForRequests { report, notes, further }
    }

    /// What this member's log holds. It begins at the last entry that certainly is in the logs of others (C6).
    fn report(&self) -> Report {
        let (raft, end) = (self.replica.raft(), self.opening().end);
        let durable = raft.durable();
        let (first, has_gaps) =
            self.reported_from(raft.commit().min(durable).max(end.entry.index), durable);
        let is_shown = |it: &Index| !has_gaps || *it == durable || self.ends_proposal(*it);
        let shown = (first.number()..=durable.number()).map(Index::new).filter(is_shown);
        let points = List::first_of(self.certified.points::<S, H>(&self.replica, shown));
        let taken =
            self.snapshots.stored().filter(|it| self.opening().is_checkpoint && it.is_at(&end));
        Report {
            epoch: self.opening().epoch,
            points,
            time: self.decrees.left_at,
            state: taken.map(|it| it.state),
            is_log_long: self.needs_checkpoint(),
        }
    }

    /// The number of the decree that the council should execute next.
    pub(super) fn next_decree(&self) -> Option<u64> {
        let (raft, epoch) = (self.replica.raft(), self.opening().epoch);
        let (is_closing, has_wished) = (self.decided.is_closing(), self.decided.has_wished());
        match self.mode() {
            Mode::Closed if self.awaits_words() || self.must_report_with_state() => None,
            // The report leaves only when this member cannot return to the epoch, not even by a restart (C4).
            Mode::Closed if !self.decided.has_reported() && raft.has_durable_ballot() => {
                // A plain report counts for every command that is due, so it waits until the charter has fixed these (C16).
                let is_early = self.epoch.expected().is_some() || !is_closing;
                let wish = (is_early && !has_wished).then(|| wish_number(epoch));
                wish.or(is_closing.then(|| report_number(epoch)))
            }
            Mode::Open if !is_closing && !has_wished && self.wishes_to_close() => {
                Some(wish_number(epoch))
            }
            _ => None,
        }
    }

    pub(super) fn send_decree<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        let Some(sequence) = self.next_decree() else { return };
        if self.mode() == Mode::Closed && self.decrees.has_news(self.decided.queued()) {
            self.decrees.retry.end_back_off();
        }
        if self.decrees.take_due(now.mono, sequence, self.election_timeout()) {
            if self.mode() == Mode::Closed {
                let time = self.resuming_wall(now).map_or_else(|| self.report_time(now), Stamp::at);
                let expects = self.epoch.expected().is_some();
                self.decrees.raise_time(now.mono, time, self.decided.queued(), expects);
            }
            out.out.push(Output::Decree { sequence });
        }
    }
}
