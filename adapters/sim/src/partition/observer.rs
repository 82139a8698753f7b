//! Lets the sandbox take one step at a time, and shows the oracle each datagram and what each step has done.

use super::coverage::{Limit, Mark};
use super::oracle::{Shown, Taker};
use super::site::{Last, Site};
use super::traced::Made;
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate::__private::sandbox::{Inside, Note, Route};
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Delta};
use quorate::data::{Command, Place, Text};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::member::{Bytes, Status};
use quorate::reconcile::Message;
use quorate::time::Span;

impl Site {
    /// Lets so many microseconds pass, with everything that becomes due.
    pub(super) fn run(&mut self, micros: u64) -> Verdict {
        let end = self.sandbox.now.mono.after(Span::micros(micros));
        while self.sandbox.now.mono < end {
            let now = self.now();
            for (host, seat) in self.sandbox.hosts.iter_mut().zip(&self.seats) {
                host.hangs = now < seat.hangs_until;
            }
            self.sandbox.next_moment(end);
            while let Some((route, bytes)) = self.arrived() {
                self.deliver(route, &bytes)?;
            }
            while self.sandbox.take_turn() {
                self.check_step()?;
            }
            while let Some(user) = self.sandbox.users.iter().position(|it| it.outcome.is_some()) {
                self.check_outcome(user)?;
            }
        }
        Ok(())
    }

    /// The datagram that the sandbox delivers in its next turn, if one has arrived.
    fn arrived(&self) -> Option<(Route, Bytes)> {
        let ((arrives, _), flight) = self.sandbox.flights.first_key_value()?;
        (*arrives < self.sandbox.now.mono).then(|| flight.clone())
    }

    fn deliver(&mut self, route: Route, bytes: &Bytes) -> Verdict {
        if !self.arrives_on_time(route, bytes) {
            self.sandbox.flights.pop_first();
            return Ok(());
        }
        self.hash = fold(self.hash, &(self.now(), &**bytes));
        match route {
            Route::Frame(from, to) => self.deliver_frame(from, to, bytes),
            Route::Request(user, to) => self.deliver_request(user, to, bytes),
            Route::Answer(_, user) => {
                self.sandbox.take_turn();
                self.check_outcome(user)
            }
        }
    }

    /// Lets a byte of a fuzzer lose, repeat or delay a datagram that is due.
    fn arrives_on_time(&mut self, route: Route, bytes: &Bytes) -> bool {
        let mut is_on_time = false;
        for delay in self.rng.copies(true) {
            is_on_time |= delay == 0;
            if delay > 0 {
                let arrives = self.sandbox.now.mono.after(Span::micros(delay));
                let key = (arrives, self.sandbox.rng.draw());
                self.sandbox.flights.insert(key, (route, bytes.clone()));
            }
        }
        is_on_time
    }

    fn deliver_frame(&mut self, from: usize, to: usize, frame: &[u8]) -> Verdict {
        let Some(bytes) = self.seats[to].tap.read(self.sandbox.node_at(from), frame) else {
            self.sandbox.take_turn();
            return self.check_step();
        };
        self.oracle.sent(bytes.len());
        let Ok(message) = decode_all::<Message<Place, Text>>(&bytes) else {
            let what = format!("n{to} cannot decode a message of n{from}");
            return Err(Violation { oracle: "P5", what });
        };
        self.log(|| format!("n{to} receives from n{from}: {message:?}"));
        self.sandbox.take_turn();
        self.check_step()?;
        let Message::Part(part) = message else { return Ok(()) };
        if self.repeats_changes(to, &part.delta) {
            self.oracle.marks.reach(Limit::Forgotten);
        }
        if self.seats[to].last.leads && !part.is_last {
            self.interrupt(to, from)?;
        }
        Ok(())
    }

    /// Whether a part goes back to the first change of the log, which its receiver has. Only those of a whole document do.
    fn repeats_changes(&self, to: usize, part: &Delta<Place, Text>) -> bool {
        self.member(to)
            .map(Shown::by)
            .is_some_and(|it| it.state.document().seen().of(Actor::LOG) > Stamp::ZERO)
            && part.events().iter().any(|it| (it.0, it.1) == (Actor::LOG, Stamp::ZERO))
    }

    fn deliver_request(&mut self, user: usize, to: usize, bytes: &[u8]) -> Verdict {
        let request = self.users.request_in(user, bytes);
        let taker = request.and_then(|it| self.oracle.taker_of(it));
        if taker.is_some() {
            self.oracle.marks.hit(Mark::Repeated);
        }
        if taker == Some(self.alone(to)) && self.member(to).is_some_and(|it| it.leader().is_some())
        {
            self.oracle.marks.reach(Limit::RepeatedWithQuorum);
        }
        let seat = &mut self.seats[to];
        let ahead = seat.ahead;
        let once = seat.ahead_once.take_if(|_| request.is_some() && seat.last.is_degraded);
        self.set_clock(to, once.unwrap_or(ahead));
        self.sandbox.take_turn();
        self.check_step()?;
        self.set_clock(to, ahead);
        Ok(())
    }

    /// The present process of a host, as one that takes changes without a quorum.
    pub(super) fn alone(&self, at: usize) -> Taker {
        Taker::Alone { at, boot: self.seats[at].boot }
    }

    /// Checks the step that a member has just taken, if one has.
    pub(super) fn check_step(&mut self) -> Verdict {
        let Some(notes) = &mut self.sandbox.notes else { return Ok(()) };
        let Some(&(at, _)) = notes.first() else { return Ok(()) };
        for (_, note) in std::mem::take(notes) {
            if let Note::Output(output) = &note {
                self.log(|| format!("n{at} reports {output:?}"));
            }
            self.watch.note(self.sandbox.node_at(at), &note).map_err(|(_, what)| {
                let oracle = if matches!(note, Note::Ticked { .. }) { "Q1" } else { "P2" };
                Violation { oracle, what }
            })?;
        }
        self.events += 1;
        self.read_journal(at)?;
        if self.member(at).is_some() {
            return self.check_member(at);
        }
        self.oracle.marks.hit(Mark::CrashBetween);
        self.cut_power(at)
    }

    /// Tells the oracle what a member has applied in its last step: entries of the log, or a request without a quorum.
    fn read_journal(&mut self, at: usize) -> Verdict {
        let journal = self.sandbox.state.take_journal();
        for applied in journal.applied {
            self.log(|| format!("n{at} applies {applied:?}"));
            let made = &applied.made;
            match applied.request {
                None => self.oracle.marks.hit(Mark::Merged),
                Some(request) if made.at.is_aside() => {
                    self.count_taken(at, made);
                    self.oracle.accepts(at, self.now(), &made.command, applied.bytes)?;
                    self.check_date(at, made)?;
                    self.oracle.made(request, self.alone(at), made, made.at.stamp.millis())?;
                }
                Some(request) => {
                    let is_raise =
                        made.is_old && matches!(made.command, Command::RaiseRules { .. });
                    if is_raise && self.sandbox.members().any(|it| it.unmerged().is_some()) {
                        self.oracle.marks.reach(Limit::Raised);
                    }
                    self.oracle.made(request, Taker::Log, made, made.at.stamp.millis())?;
                }
            }
        }
        if let Some(committed) = journal.committed {
            self.oracle.commits(committed);
        }
        Ok(())
    }

    /// A change without a quorum has the later of two times: its author's wall clock, and the group's time. The latter is at most
    /// `max_offset` ahead of the fastest wall clock that any member has had.
    fn check_date(&self, at: usize, made: &Made) -> Verdict {
        let wall = self.sandbox.hosts[at].clock.show(self.sandbox.now).wall;
        let least = wall.map_or(0, |it| it.as_millis());
        let lead = self.most_ahead.abs_diff(self.seats[at].ahead).div_ceil(1_000);
        let most = least + lead + quorate::hlc::Config::default().max_offset.as_millis();
        let date = made.at.stamp.millis();
        ensure(made.is_old || (least..=most).contains(&date), "P3", || {
            format!("n{at} dates a change at {date} ms, not at {least} to {most}")
        })
    }

    /// Counts the situations of a change without a quorum.
    fn count_taken(&mut self, at: usize, made: &Made) {
        if matches!(made.command, Command::Write { .. }) && self.seats[at].ahead.abs() > 1_000_000 {
            self.oracle.marks.reach(Limit::WrongClock);
        }
        if self.sandbox.hosts[at].hangs {
            self.oracle.marks.reach(Limit::DiskHangs);
        }
    }

    fn check_member(&mut self, at: usize) -> Verdict {
        let now = self.now();
        let Some(member) = &self.sandbox.hosts[at].member else { return Ok(()) };
        let inside = Inside::of(member);
        let last = Last {
            actor: inside.actor,
            applied: member.applied().entry.index,
            leads: inside.raft.leads(),
            is_degraded: member.is_degraded(),
        };
        let before = std::mem::replace(&mut self.seats[at].last, last);
        if last.applied != before.applied {
            self.oracle.applied(at, last.applied, &member.state().data)?;
        }
        // The time without a quorum counts from the first step in which the member has open files and a log.
        if let Some(actor) = last.actor.filter(|_| member.status() != Status::Starting) {
            self.oracle.stepped(at, actor, now, Shown::by(member))?;
        }
        if last.leads && !before.leads {
            self.oracle.marks.hit(Mark::Elected);
            self.log(|| format!("n{at} leads"));
        }
        if last.is_degraded != before.is_degraded {
            let mark = if last.is_degraded { Mark::Degraded } else { Mark::Recovered };
            self.oracle.marks.hit(mark);
            self.log(|| format!("n{at} is degraded: {}", last.is_degraded));
        }
        Ok(())
    }
}
