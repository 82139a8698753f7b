//! One turn of a member among many.

use super::{Allowance, AnyMember as _, ScheduledMember};
use crate::group::Stopped;
use crate::group::hybrid::GroupHolder as _;
use crate::group::raft::driver::Event;
use crate::logging::{Level, Line};
use crate::service::Service;
use quorate::__private::wiring::{late_followers, left_behind, missing_acknowledgements};
use quorate::codec::Codec;
use quorate::id::{ClientId, GroupId, Members};
use quorate::quorum;
use quorate::time::{Instant, Now, Span};
use std::mem::take;

/// A group takes more than its share of requests if more than so many events wait.
const POSTPONED: usize = 1_024;
/// The buffers for so many events of a turn are small. A group that quiesces keeps them until the next sweep, because it may wake soon.
const BURST: usize = 16;

impl<S: Service<Command: Codec>> ScheduledMember<S> {
    pub(super) fn take_turn(
        &mut self,
        now: Now,
        may: Allowance,
        silent: Members,
    ) -> Result<bool, Stopped> {
        let is_steady = self.served.member.steady.is_some()
            && !self.is_swept
            && self.held.is_empty()
            && silent == self.silent;
        let timeout = self.election_timeout(may, silent);
        let core = self.served.member.node.driver.core_mut().inner_mut();
        core.set_election_timeout(now.mono, timeout);
        let last = self.raft().log().last().index;
        let commit = self.raft().commit();
        if !is_steady {
            self.served.member.council.defer_signing();
            self.hold_wishes(now.mono, silent, may.timing.stretch);
        }
        self.served.member.node.driver.expected_version =
            if self.is_cut_off() { 1 } else { may.version };
        if !self.held.is_empty() && (may.work || self.is_busy()) {
            self.admit(now);
        }
        // A member that waits in line would otherwise restart its timer with the next message.
        let has_waited = may.campaign || self.served.member.node.defers_tick;
        if has_waited && self.served.group != GroupId::ZERO && self.wants_election(now.mono) {
            self.served.member.node.driver.core_mut().inner_mut().excuse_delay(now);
        }
        self.plan_timers(now.mono, may, is_steady);
        let has_burst = self.served.inbox.events.len() > BURST;
        let later = self.postpone(may.requests);
        let short = is_steady.then(|| self.served.member.steady_turn(now, &mut self.served.inbox));
        let goes_on =
            short.and_then(Result::transpose).unwrap_or_else(|| self.whole_turn(now, may, silent));
        self.served.inbox.events.extend(later);
        let goes_on = goes_on?;
        // A follower's leader may skip heartbeats even while this node saves no messages.
        if (may.thrift && is_steady) || !self.raft().leads() {
            let core = self.served.member.node.driver.core_mut().inner_mut();
            core.count_as_heartbeat(now.mono, last, &mut self.skipping);
        }
        self.missing =
            if may.thrift && is_steady { missing_acknowledgements(self.raft()) } else { 0 };
        self.has_changed = !is_steady || self.raft().commit() != commit;
        self.slack = self.slack_of(may, is_steady);
        self.watch(now, silent, may.doubt || self.is_swept || self.is_busy());
        self.has_swollen |= has_burst || self.is_busy();
        if self.has_swollen && self.raft().is_quiesced() {
            self.shrink();
        }
        if let Some(line) =
            self.served.conclude(now)?.filter(|_| self.served.group == GroupId::ZERO)
        {
            self.served.member.node.host.record.to_log.push(Line::new(Level::Warn, line));
        }
        Ok(goes_on)
    }

    fn election_timeout(&mut self, may: Allowance, silent: Members) -> Span {
        let term = self.raft().term();
        let Some(leader) = self.raft().leader() else { return may.timing.election_timeout };
        if silent.contains(leader) {
            self.doubted = term;
        }
        if self.doubted == term { may.timing.election_timeout } else { may.timing.beside_leader }
    }

    fn plan_timers(&mut self, now: Instant, may: Allowance, is_steady: bool) {
        let saves = may.thrift && is_steady && self.raft().leads();
        let slack = self.slack_of(may, is_steady);
        let waits = slack > Span::ZERO
            && self.served.member.deadline_of_log().is_none_or(|at| now < at.after(slack));
        self.served.member.node.defers_tick = waits || (!may.campaign && self.wants_election(now));
        self.served.member.node.driver.core_mut().inner_mut().defer_commits(saves);
        if self.is_swept && !self.served.member.node.defers_tick {
            self.served.inbox.events.push(Event::Tick);
        }
    }

    /// For how long the timers of a leader may wait: to save messages, or for the answers without which it cannot quiesce.
    fn slack_of(&self, may: Allowance, is_steady: bool) -> Span {
        let raft = self.raft();
        let heartbeat = raft.config().heartbeat;
        let pause = may.timing.longest_pause.minus(heartbeat).max(heartbeat);
        let saved = if may.thrift && is_steady && raft.leads() { pause } else { Span::ZERO };
        let awaited = may.timing.longest_round.minus(heartbeat);
        let awaits = || !late_followers(raft).minus(self.silent).is_empty();
        if awaited > saved && awaits() { awaited } else { saved }
    }

    /// Removes the requests beyond this share.
    fn postpone(&mut self, share: usize) -> Vec<Event<S>> {
        let (mut seen, events) = (0, &mut self.served.inbox.events);
        if events.len() <= share || events.len() > POSTPONED {
            return Vec::new();
        }
        events
            .extract_if(.., |it| matches!(it, Event::Request(..)) && (seen += 1, seen > share).1)
            .collect()
    }

    fn whole_turn(&mut self, now: Now, may: Allowance, silent: Members) -> Result<bool, Stopped> {
        self.silent = silent;
        self.served.member.council.defer_signing();
        self.hold_wishes(now.mono, silent, may.timing.stretch);
        let goes_on = self.served.turn(now)?;
        // A wish that another member has sent has been admitted there.
        let has_begun = || {
            self.is_busy()
                || !self.served.member.council.council().state().charter().wishes().is_empty()
        };
        if self.may_wish && self.served.member.holds_wish() && (may.work || has_begun()) {
            self.served.member.admit_wish(now, &mut self.served.effects);
        }
        // Below rules 7 no member reports before the command is ordered.
        let charter = self.served.member.council.council().state().charter();
        let gathers = may.gather
            && (self.rules().rules.number() >= 7
                || charter.is_closing()
                || !charter.clients().is_complete());
        let awaited = gathers.then(|| self.served.member.group().members()[0].minus(silent));
        self.served.member.propose_gathered(now, awaited, &mut self.served.effects);
        self.served.member.watch_turn(now.mono);
        self.served.member.note_steady();
        let opening = self.served.member.group().opening();
        self.has_critical_commands = opening.commands.iter().any(|it| it.client != ClientId::ZERO);
        Ok(goes_on)
    }

    /// Wakes a quiesced member that has a reason to doubt its leader, or a leader that may have no quorum (K6). At a sweep, a leader also
    /// tries again to reach the followers that it has left behind.
    fn watch(&mut self, now: Now, silent: Members, may_doubt: bool) {
        let has_left_behind =
            take(&mut self.is_swept) && !left_behind(self.raft()).minus(silent).is_empty();
        let (raft, [members, _]) = (self.raft(), self.served.member.group().members());
        let doubts = match raft.leads() {
            true => has_left_behind || silent.shared(members).len() > quorum::liars(members.len()),
            false => {
                (self.is_asked && may_doubt) || raft.leader().is_some_and(|it| silent.contains(it))
            }
        };
        self.is_asked &= !doubts && !may_doubt && raft.is_quiesced();
        if doubts {
            self.served.member.unquiesce(now);
        }
    }

    /// After a partition, an election costs a group far less than an epoch. The time for it grows with the election timeout.
    fn hold_wishes(&mut self, now: Instant, silent: Members, stretch: u64) {
        let ([members, _], timeout) = (
            self.served.member.group().members(),
            self.served.member.council.council().pbft().config().timeout,
        );
        let has_quorum = silent.shared(members).len() <= quorum::liars(members.len());
        self.wishes_from =
            has_quorum.then(|| self.wishes_from.unwrap_or(now.after(timeout.times(3))));
        self.served.member.is_cut_off = !has_quorum;
        let longer = timeout.times(3 * stretch.saturating_sub(1));
        self.may_wish = self.wishes_from.is_some_and(|at| now.before(longer) >= at);
    }
}
