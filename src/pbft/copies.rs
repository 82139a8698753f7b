//! What a member retransmits to another one, and when. A retransmitted message is identical to the first one.
//!
//! A status does not show whether a message is lost, or still waits in a queue. So a host may let its member *ask first*. The member then
//! sends a short probe, which waits in the same queues, and retransmits only what is still missing behind that:
//!
//! | the answer to the probe | the member retransmits |
//! |---|---|
//! | comes so soon that the first copies had arrived before the status left | at once |
//! | comes later | if the next status shows the same lack, and no vote that was sent after the probe |
//! | does not come for [`MOST_PROBES`] probes | anyway |
//!
//! A [fast](Speed::Fast) way has no queue, so what is missing there is lost. The member retransmits without a wait, and sends the probe behind
//! the copies. Until a way has turned out to be slow, a status that lacks nothing gets a probe too. So the member knows the speed before a loss.
//!
//! If a peer lacks more than one [`BURST`], a probe follows each burst, and its answer releases the next one. With one burst for each status, a peer
//! that returns to a busy group would not have the votes before the next checkpoint discards them. It would then fetch a second state.
//!
//! Each peer has its own estimate of the round trip, of at most a timeout. It paces what that peer is sent again. What it exceeds the shortest
//! round trip by is spent in queues. The queues on the ways to `f + 1` peers also pace the statuses: see `pace`.

use super::message::{Message, Phase, Status, Vote};
use super::pace::Brief;
use super::status::Heard;
use super::{Config, Output, Pbft, ViewState};
use crate::event::Ignored;
use crate::id::{Index, Members, Slot, View};
use crate::pace::Retry;
use crate::time::{Instant, Span};

/// The number of positions for which votes are retransmitted in answer to one status.
pub(super) const BURST: usize = 16;

/// After so many probes without an answer, a member retransmits anyway.
const MOST_PROBES: u8 = 3;

/// For so many timeouts a measured queue counts without another probe.
const QUEUE_LIFE: u64 = 4;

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
    /// The shortest round trip of a probe.
    shortest: Brief,
    /// The probes without an answer.
    probes: u8,
    /// Whether a probe was answered since the last status.
    is_clear: bool,
    /// The last position for which this member had sent a vote before the last probe. Its answer says nothing of later ones.
    probed: Index,
    /// Whether the host is to send a probe.
    owes_probe: bool,
    /// The position after which the next burst begins, if that waits for the answer to a probe.
    next_burst: Option<Index>,
}

impl Way {
    pub(super) const fn new(config: &Config) -> Self {
        let retry = Retry::between(config.resend.divided(2), config.timeout);
        Self {
            retry,
            speed: Speed::Unknown,
            shortest: Brief::MAX,
            probes: 0,
            is_clear: false,
            probed: Index::ZERO,
            owes_probe: false,
            next_burst: None,
        }
    }

    /// How long a probe and its answer usually wait behind other messages.
    const fn queue(&self) -> Span {
        self.retry.round_trip().minus(self.shortest.span())
    }

    const fn probe(&mut self) {
        self.probes = self.probes.saturating_add(1);
        self.owes_probe = true;
    }
}

fn is_vote_after(index: Index, output: &Output) -> bool {
    matches!(output, Output::Send { message: Message::Vote(it), .. } if it.index > index)
}

impl Pbft {
    /// The host sends the [probes](Self::take_probe) of this member from now on.
    pub(crate) const fn ask_first(&mut self) {
        self.asks_first = true;
    }

    /// Whether the host must send a probe to this member now.
    pub(crate) fn take_probe(&mut self, to: Slot) -> bool {
        let voted = self.announced.voted;
        let Some(way) = self.way_to(to).filter(|it| it.owes_probe) else { return false };
        way.owes_probe = false;
        way.probed = voted;
        true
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
        way.shortest = way.shortest.min(Brief::of(round_trip));
        way.speed = if way.retry.wait() <= least { Speed::Fast } else { Speed::Slow };
        way.probes = 0;
        let next_burst = way.next_burst.take();
        way.is_clear = !is_quick && next_burst.is_none();
        self.pace.set_fast(now, self.has_fast_ways(), &self.config);
        self.pace.set_queue(self.common_queue(), &self.config);
        match next_burst {
            _ if self.stopped.is_some() => {}
            Some(after) => self.send_burst(from, after, send),
            None if is_quick && !has_copied => self.send_copies(from, send),
            None => {}
        }
    }

    /// Whether the probes have shown a fast way, and no slow one.
    pub(crate) fn has_fast_ways(&self) -> bool {
        let has = |speed| self.heard.iter().any(|it| it.way.speed == speed);
        has(Speed::Fast) && !has(Speed::Slow)
    }

    /// Forgets what the probes have shown of slow ways that have long needed none. Otherwise a queue that has ended would set the pace until
    /// many more messages were lost.
    #[cold]
    pub(super) fn forget_old_queues(&mut self) {
        let since = self.now.before(self.config.timeout.times(QUEUE_LIFE));
        for Heard { way, .. } in self.heard.iter_mut() {
            if way.speed == Speed::Slow && way.retry.due() < since {
                way.retry = Way::new(&self.config).retry;
                way.speed = Speed::Unknown;
            }
        }
        self.pace.set_queue(self.common_queue(), &self.config);
    }

    /// The longest queue that the ways to `f + 1` members have. One of these is correct.
    fn common_queue(&self) -> Span {
        let all = || self.heard.iter().map(|it| it.way.queue());
        let enough = self.config.weak_quorum();
        let is_common = |it: &Span| all().filter(|other| other >= it).count() >= enough;
        all().filter(is_common).max().unwrap_or(Span::ZERO)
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
        let probed = self.way_to(from).ok_or(Ignored::NoRoom)?.probed;
        let mut is_lacking = false;
        let mut is_same_lack = false;
        let mut note = |it: Output| {
            is_lacking = true;
            is_same_lack |= !is_vote_after(probed, &it);
        };
        self.copy_for(from, &mut note);
        self.copy_votes(from, Index::ZERO, &mut note);
        let now = self.now;
        let most_probes = if self.asks_first { MOST_PROBES } else { 0 };
        let way = self.way_to(from).ok_or(Ignored::NoRoom)?;
        let is_clear = core::mem::take(&mut way.is_clear) && is_same_lack;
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
        if is_clear {
            self.send_copies(from, &mut |it| {
                if !is_vote_after(probed, &it) {
                    send(it);
                }
            });
        } else if has_asked || is_fast {
            self.send_copies(from, send);
        }
        Ok(())
    }

    fn send_copies(&mut self, member: Slot, send: &mut dyn FnMut(Output)) {
        self.copy_for(member, send);
        self.send_burst(member, Index::ZERO, send);
    }

    /// Sends a burst of the votes that a member lacks after a position, and plans the next burst.
    fn send_burst(&mut self, member: Slot, after: Index, send: &mut dyn FnMut(Output)) {
        let last = self.copy_votes(member, after, send);
        let Some(heard) = self.heard.iter_mut().find(|it| it.from == member) else { return };
        heard.way.next_burst = last.filter(|it| *it < heard.voted && self.asks_first);
        if heard.way.next_burst.is_some() && !heard.way.owes_probe {
            heard.way.probe();
        }
    }

    /// The messages but votes that a member lacks by its last status.
    fn copy_for(&self, member: Slot, send: &mut dyn FnMut(Output)) {
        let Some(heard) = self.heard.iter().find(|it| it.from == member) else { return };
        if heard.needs_checkpoints {
            self.copy_checkpoints(heard, send);
        }
        let to = Members::only(member);
        let status = &heard.status;
        let has_change = status.view == self.view && status.changes.contains(self.config.me);
        if self.owes_new_view(status) {
            send(Output::SendNewView { to });
        } else if self.view_state == ViewState::Changing && self.is_ahead_of(status) && !has_change
        {
            send(Output::SendViewChange { to });
        }
    }

    fn owes_new_view(&self, status: &Status) -> bool {
        self.is_active() && self.view > View::ZERO && self.is_ahead_of(status)
    }

    /// Whether this member's view is durable, and the sender of a status has not begun it in the same way.
    fn is_ahead_of(&self, status: &Status) -> bool {
        // If the primary has sent it another new-view message, the two are evidence against the
        // primary.
        let has_other_new_view = self.is_active() && status.changes != self.begun_by;
        let is_behind = status.view < self.view
            || (status.view == self.view && (!status.is_active || has_other_new_view));
        is_behind && self.disk.is_durable(self.view_write)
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

    /// One burst of the votes after a position that a member of the same view may lack. Returns the position at which a full burst ends.
    fn copy_votes(
        &self,
        member: Slot,
        after: Index,
        send: &mut dyn FnMut(Output),
    ) -> Option<Index> {
        let heard = self.heard.iter().find(|it| it.from == member && it.needs_votes)?;
        let status = &heard.status;
        if !self.is_active() || status.view != self.view || self.owes_new_view(status) {
            return None;
        }
        let to = Members::only(member);
        let first = status.committed.min(status.prepared).max(self.window.low()).max(after);
        for (index, instance) in self.window.iter_from(first).take(BURST) {
            let value = instance.proposal.filter(|_| index <= self.announced.voted)?;
            let vote = Vote { phase: Phase::Prepare, view: self.view, index, value };
            if index > status.prepared {
                send(Output::Send { to, message: Message::Vote(vote) });
            }
            if index > status.committed && index <= self.announced.prepared {
                let vote = Vote { phase: Phase::Commit, ..vote };
                send(Output::Send { to, message: Message::Vote(vote) });
            }
        }
        Some(first.plus(BURST as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::super::pace::Need;
    use super::*;
    use crate::bounded::List;

    const CONFIG: Config = Config::lan(Slot::new(0), Members::first(4), 1);

    /// The time between two urgent statuses, after probes to the three other members. The first one to each takes `first`.
    fn wait_after(first: Span, later: [Span; 3]) -> Span {
        let mut member = Pbft::checked(CONFIG);
        let status = Status {
            view: View::ZERO,
            is_active: true,
            changes: Members::NONE,
            stable: Index::ZERO,
            committed: Index::ZERO,
            prepared: Index::ZERO,
        };
        for (peer, later) in member.others().iter().zip(later) {
            member.on_status(peer, status, &mut List::<Output, 4>::new()).unwrap();
            for round_trip in core::iter::once(first).chain([later; 20]) {
                member.way_to(peer).unwrap().probe();
                member.on_echo(Instant::ORIGIN.after(round_trip), peer, Instant::ORIGIN, &mut drop);
            }
        }
        member.pace.sent(Instant::ORIGIN, Need::Urgent, &CONFIG);
        member.pace.due().unwrap().since(Instant::ORIGIN)
    }

    #[test]
    fn only_queues_on_the_ways_to_f_plus_1_members_make_statuses_rarer() {
        let near = Span::millis(1);
        let far = Span::millis(300);
        let stuck = Span::secs(100);
        assert_eq!(wait_after(far, [far; 3]), CONFIG.resend);
        assert_eq!(wait_after(near, [near, near, stuck]), CONFIG.resend);
        assert_eq!(wait_after(near, [near, stuck, stuck]), CONFIG.timeout);
    }
}
