//! What a member retransmits to another one, and when. A retransmitted message is identical to the first one.
//!
//! A status does not show whether a message is lost, or still waits in a queue. So a host may let its member *ask first*. The member then
//! sends a short probe, which waits in the same queues, and retransmits only what is still missing behind that:
//!
//! | the answer to the probe | the member retransmits |
//! |---|---|
//! | comes so soon that the first copies had arrived before the status left | at once |
//! | comes later | if the next status shows the same lack |
//! | does not come for [`MOST_PROBES`] probes | anyway |
//!
//! A [fast](Speed::Fast) way has no queue, so what is missing there is lost. The member retransmits without a wait, and sends the probe behind
//! the copies. Until a way has turned out to be slow, a status that lacks nothing gets a probe too. So the member knows the speed before a loss.
//!
//! Each peer has its own estimate of the round trip, of at most a timeout. It paces only what that peer is sent again.

use super::message::{Message, Phase, Status, Vote};
use super::status::Heard;
use super::{Config, Output, Pbft, ViewState};
use crate::event::Ignored;
use crate::id::{Members, Slot, View};
use crate::pace::Retry;
use crate::time::Instant;

/// The number of positions for which votes are retransmitted in answer to one status.
pub(super) const BURST: usize = 16;

/// After so many probes without an answer, a member retransmits anyway.
const MOST_PROBES: u8 = 3;

/// What the probes have shown of a way.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Speed {
    /// No probe was answered yet, or a fast way has left [`MOST_PROBES`] without an answer.
    Unknown,
    /// The answers reliably come within half of [`Config::resend`].
    Fast,
    /// They take longer, or their times vary much.
    Slow,
}

/// What this member knows of the way to another one.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Way {
    /// When the next probe or copy may be sent.
    pub(super) retry: Retry,
    speed: Speed,
    /// The probes without an answer.
    probes: u8,
    /// Whether a probe was answered since the last status.
    is_clear: bool,
    /// Whether the host is to send a probe.
    owes_probe: bool,
}

impl Way {
    pub(super) const fn new(config: &Config) -> Self {
        let retry = Retry::between(config.resend.divided(2), config.timeout);
        Self { retry, speed: Speed::Unknown, probes: 0, is_clear: false, owes_probe: false }
    }

    const fn probe(&mut self) {
        self.probes = self.probes.saturating_add(1);
        self.owes_probe = true;
    }
}

impl Pbft {
    /// The host sends the [probes](Self::take_probe) of this member from now on.
    pub(crate) const fn ask_first(&mut self) {
        self.asks_first = true;
    }

    /// Whether the host must send a probe to this member now.
    pub(crate) fn take_probe(&mut self, to: Slot) -> bool {
        self.way_to(to).is_some_and(|it| core::mem::take(&mut it.owes_probe))
    }

    /// A member has answered the probe that was sent at this time.
    pub(crate) fn on_echo(
        &mut self,
        now: Instant,
        from: Slot,
        sent_at: Instant,
        send: &mut dyn FnMut(Output),
    ) {
        let round_trip = now.since(sent_at);
        let quiet = sent_at.since(self.advanced_at);
        let least = self.config.resend.divided(2);
        let is_quick = round_trip <= quiet.max(least);
        let Some(way) = self.way_to(from).filter(|it| it.probes > 0) else { return };
        let has_copied = way.speed == Speed::Fast;
        way.retry.measure(round_trip);
        way.speed = if way.retry.wait() <= least { Speed::Fast } else { Speed::Slow };
        way.probes = 0;
        way.is_clear = !is_quick;
        self.pace.set_fast(now, self.has_fast_ways(), &self.config);
        if is_quick && !has_copied && self.stopped.is_none() {
            self.copy_for(from, send);
        }
    }

    /// Whether the probes have shown a fast way, and no slow one.
    pub(crate) fn has_fast_ways(&self) -> bool {
        let has = |speed| self.heard.iter().any(|it| it.way.speed == speed);
        has(Speed::Fast) && !has(Speed::Slow)
    }

    fn way_to(&mut self, member: Slot) -> Option<&mut Way> {
        self.heard.iter_mut().find(|it| it.from == member).map(|it| &mut it.way)
    }

    /// Sends a probe, or what the last status of a member lacks. `is_first` says that it has sent no status before.
    pub(super) fn answer_status(
        &mut self,
        from: Slot,
        is_first: bool,
        send: &mut dyn FnMut(Output),
    ) -> Result<(), Ignored> {
        let mut is_lacking = false;
        self.copy_for(from, &mut |_| is_lacking = true);
        let now = self.now;
        let most_probes = if self.asks_first { MOST_PROBES } else { 0 };
        let way = self.way_to(from).ok_or(Ignored::NoRoom)?;
        let is_clear = core::mem::take(&mut way.is_clear);
        if !is_lacking {
            if way.speed != Speed::Slow && way.probes < most_probes && way.retry.take_due(now) {
                way.retry.end_back_off();
                way.probe();
            }
            return Ok(());
        }
        if is_first || is_clear {
            way.retry.begin(now);
        } else if !way.retry.take_due(now) {
            return Err(Ignored::NoRoom);
        }
        let is_fast = way.speed == Speed::Fast;
        if is_fast || most_probes == 0 {
            // A fast way has no queue to spare. Without probes nothing measures the way, and only the statuses become rarer.
            way.retry.end_back_off();
        }
        let has_asked = is_clear || way.probes >= most_probes;
        if has_asked {
            way.probes = 0;
            if is_fast {
                way.speed = Speed::Unknown;
            }
        } else {
            way.probe();
        }
        self.pace.set_fast(now, self.has_fast_ways(), &self.config);
        if has_asked || is_fast {
            self.copy_for(from, send);
        }
        Ok(())
    }

    /// The messages that a member lacks by its last status.
    fn copy_for(&self, member: Slot, send: &mut dyn FnMut(Output)) {
        let Some(heard) = self.heard.iter().find(|it| it.from == member) else { return };
        if heard.needs_checkpoints {
            self.copy_checkpoints(heard, send);
        }
        let to = Members::only(member);
        let status = &heard.status;
        // If the primary has sent it another new-view message, the two are evidence against the
        // primary.
        let has_other_new_view = self.is_active() && status.changes != self.begun_by;
        let is_behind = status.view < self.view
            || (status.view == self.view && (!status.is_active || has_other_new_view));
        let is_written = self.disk.is_durable(self.view_write);
        match self.view_state {
            ViewState::Active if is_behind && is_written && self.view > View::ZERO => {
                send(Output::SendNewView { to });
            }
            ViewState::Changing
                if is_behind
                    && is_written
                    && !(status.view == self.view && status.changes.contains(self.config.me)) =>
            {
                send(Output::SendViewChange { to });
            }
            ViewState::Active if status.view == self.view && heard.needs_votes => {
                self.copy_votes(to, status, send);
            }
            _ => {}
        }
    }

    fn copy_checkpoints(&self, heard: &Heard, send: &mut dyn FnMut(Output)) {
        let to = Members::only(heard.from);
        if heard.status.stable < self.window.low() {
            send(Output::SendStable { to, stable: self.stable });
        }
        let mine = self.checkpoints.iter().find(|it| it.0 == self.config.me);
        if let Some((_, mine)) = mine.filter(|it| heard.status.stable < it.1.index) {
            send(Output::Send { to, message: Message::Checkpoint(*mine) });
        }
    }

    /// The votes that a member of the same view may lack.
    fn copy_votes(&self, to: Members, status: &Status, send: &mut dyn FnMut(Output)) {
        let first = status.committed.min(status.prepared).max(self.window.low());
        for (index, instance) in self.window.iter_from(first).take(BURST) {
            let Some(value) = instance.proposal.filter(|_| index <= self.announced.voted) else {
                break;
            };
            let vote = Vote { phase: Phase::Prepare, view: self.view, index, value };
            if index > status.prepared {
                send(Output::Send { to, message: Message::Vote(vote) });
            }
            if index > status.committed && index <= self.announced.prepared {
                let vote = Vote { phase: Phase::Commit, ..vote };
                send(Output::Send { to, message: Message::Vote(vote) });
            }
        }
    }
}
