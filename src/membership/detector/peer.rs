//! The detector's state for one peer: its signs of life, its response times, and the verdict.
//!
//! **The timeout** adapts to the peer's response time, in the way in which RFC 6298 (section 2)
//! computes a retransmission timeout. The first ping in a silence is timed. An answer to a later
//! ping counts as its answer too, so lost messages count as slowness. With the mean `m` and the
//! mean deviation `d` of the response times, an answer may take `m + 4d`. The timeout is twice
//! that, because a quarter of it passes before the first ping. A peer that sends traffic by itself
//! is not pinged. For it, each timeout with traffic counts as an immediate answer, so that one slow
//! period does not raise its timeout for ever.

use super::{Config, Verdict};
use crate::id::{Incarnation, NodeId};
use crate::time::{Instant, Span};

/// A peer is pinged after this fraction of its timeout without a sign of life.
const PING_AFTER: u64 = 4;
/// It is pinged again when an answer is overdue, between these fractions of its timeout.
const PING_AGAIN_AFTER: (u64, u64) = (16, 8);

/// The verdict on a peer, and since when, where that matters.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum PeerState {
    Alive,
    Suspect { since: Instant },
    Down,
}

/// A watched peer.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Peer {
    pub(super) node: NodeId,
    /// Its latest incarnation that was heard.
    pub(super) incarnation: Incarnation,
    /// Whether its last ping said that it suspects this node.
    pub(super) suspects_me: bool,
    state: PeerState,
    /// The incarnation and verdict that were last reported to the host.
    reported: (Incarnation, Verdict),
    /// When it was last heard, or when its timeout was restarted after a pause of this node.
    last_heard: Instant,
    /// When it was last pinged since it was last heard.
    last_pinged: Option<Instant>,
    /// The ping whose answer is timed: its number, and when it was sent.
    timed: Option<(u64, Instant)>,
    /// The numbers of the last ping sent to it, and of the last one that it answered.
    sent: u64,
    answered: u64,
    /// Its response time: the mean, the mean deviation, and when they were last updated.
    mean: Span,
    deviation: Span,
    updated: Instant,
}

impl Peer {
    pub(super) const fn new(node: NodeId, now: Instant) -> Self {
        Self {
            node,
            incarnation: Incarnation::ZERO,
            suspects_me: false,
            state: PeerState::Alive,
            reported: (Incarnation::ZERO, Verdict::Alive),
            last_heard: now,
            last_pinged: None,
            timed: None,
            sent: 0,
            answered: 0,
            mean: Span::ZERO,
            deviation: Span::ZERO,
            updated: now,
        }
    }

    pub(super) const fn verdict(&self) -> Verdict {
        match self.state {
            PeerState::Alive => Verdict::Alive,
            PeerState::Suspect { .. } => Verdict::Suspect,
            PeerState::Down => Verdict::Down,
        }
    }

    /// Its timeout while the detector's local health is good.
    pub(super) fn timeout(&self, config: &Config) -> Span {
        self.response_limit().times(2).max(config.timeout).min(config.longest)
    }

    /// How long an answer may take.
    fn response_limit(&self) -> Span {
        self.mean.plus(self.deviation.times(4))
    }

    /// How long it may be silent before it is pinged.
    fn ping_after(&self, config: &Config) -> Span {
        self.timeout(config).divided(PING_AFTER)
    }

    /// Records a sign of life of its latest incarnation, or of a later one.
    pub(super) fn on_sign_of_life(
        &mut self,
        incarnation: Incarnation,
        now: Instant,
        config: &Config,
    ) {
        if self.incarnation != incarnation {
            (self.incarnation, self.suspects_me, self.timed) = (incarnation, false, None);
        }
        let timed = self.timed.map_or(self.updated, |(_, since)| since.max(self.updated));
        if self.last_pinged.is_none() && now.since(timed) >= self.timeout(config) {
            self.update_response_time(Span::ZERO, now, config);
        }
        (self.state, self.last_heard, self.last_pinged) = (PeerState::Alive, now, None);
    }

    /// Whether this answers a ping that was sent later than every answered one.
    pub(super) const fn is_answer(&self, number: u64) -> bool {
        self.answered < number && number <= self.sent
    }

    /// Handles an answer to a ping. The caller has recorded the sign of life before.
    pub(super) fn on_answer(&mut self, number: u64, now: Instant, config: &Config) {
        self.answered = number;
        if let Some((_, since)) = self.timed.take_if(|(timed, _)| *timed <= number) {
            self.update_response_time(now.since(since), now, config);
        }
    }

    /// Updates the mean and the deviation with a response time (RFC 6298, 2.3). A response time
    /// counts for at most the longest timeout, so that one outage does not raise the timeout for
    /// long.
    fn update_response_time(&mut self, took: Span, now: Instant, config: &Config) {
        let took = took.min(config.longest);
        let error = took.minus(self.mean).plus(self.mean.minus(took));
        self.deviation = self.deviation.minus(self.deviation.divided(4)).plus(error.divided(4));
        self.mean = self.mean.minus(self.mean.divided(8)).plus(took.divided(8));
        self.updated = now;
    }

    /// Restarts the timeout after a pause of this node, since signs of life may have been missed.
    /// The peer becomes due for a ping and has the rest of a timeout to answer; if it was suspect,
    /// a full timeout.
    pub(super) fn restart_timeout(&mut self, now: Instant, config: &Config) {
        self.last_heard = self.last_heard.max(now.before(self.ping_after(config)));
        (self.last_pinged, self.timed) = (None, None);
        if let PeerState::Suspect { since } = &mut self.state {
            *since = now;
        }
    }

    /// Whether it has been silent for a timeout and is not down yet.
    pub(super) fn is_overdue(&self, now: Instant, config: &Config) -> bool {
        self.state != PeerState::Down && now.since(self.last_heard) >= self.timeout(config)
    }

    /// When its verdict becomes worse if it stays silent. `factor` multiplies the timeout.
    fn worsens_at(&self, factor: u64, config: &Config) -> Option<Instant> {
        let timeout = self.timeout(config).times(factor);
        match self.state {
            PeerState::Alive => Some(self.last_heard.after(timeout)),
            PeerState::Suspect { since } => Some(since.after(timeout)),
            PeerState::Down => None,
        }
    }

    /// Makes its verdict worse if it is time. `factor` multiplies the timeout.
    pub(super) fn update_verdict(&mut self, now: Instant, factor: u64, config: &Config) {
        if self.worsens_at(factor, config).is_some_and(|at| now >= at) {
            self.state = match self.state {
                PeerState::Alive => PeerState::Suspect { since: now },
                PeerState::Suspect { .. } | PeerState::Down => PeerState::Down,
            };
        }
    }

    /// When it is to be pinged next: first after a quarter of a timeout of silence, then whenever
    /// an answer is overdue, so that a few lost messages do not make it suspect.
    ///
    /// A peer that is down is still pinged, every quarter of the minimum timeout. If only its
    /// messages to this node are lost, it must keep hearing this node. And when a partition heals,
    /// the nodes find each other again (weaviate#10698, antrea#4491).
    fn ping_at(&self, config: &Config) -> Instant {
        match (self.last_pinged, self.state) {
            (None, _) => self.last_heard.after(self.ping_after(config)),
            (Some(last), PeerState::Down) => last.after(config.timeout.divided(PING_AFTER)),
            (Some(last), _) => {
                let (soonest, latest) = PING_AGAIN_AFTER;
                let timeout = self.timeout(config);
                last.after(
                    self.response_limit()
                        .max(timeout.divided(soonest))
                        .min(timeout.divided(latest)),
                )
            }
        }
    }

    /// Records a ping with this number if one is due. Returns whether it is.
    pub(super) fn ping(&mut self, number: u64, now: Instant, config: &Config) -> bool {
        let is_due = now >= self.ping_at(config);
        if is_due {
            self.timed = self.timed.filter(|_| self.last_pinged.is_some()).or(Some((number, now)));
            (self.last_pinged, self.sent) = (Some(now), number);
        }
        is_due
    }

    /// When it next needs a ping or a worse verdict, if it stays silent.
    pub(super) fn due(&self, factor: u64, config: &Config) -> Instant {
        let ping_at = self.ping_at(config);
        self.worsens_at(factor, config).map_or(ping_at, |at| at.min(ping_at))
    }

    /// The incarnation and verdict to report to the host, if they have changed.
    pub(super) fn take_report(&mut self) -> Option<(Incarnation, Verdict)> {
        let now = (self.incarnation, self.verdict());
        (core::mem::replace(&mut self.reported, now) != now).then_some(now)
    }
}
