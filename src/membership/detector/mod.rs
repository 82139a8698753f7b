//! A failure detector: which of the nodes that this node works with are alive, as this node sees
//! it.
//!
//! Each node watches all nodes that it shares a group with. (Probing only a random sample, as SWIM
//! does, can miss the one node that matters when there are few, memberlist#350.) Any traffic from a
//! peer is a sign of life. Only peers that have been silent for a quarter of their timeout are
//! pinged. One detector serves all groups of a node, so it knows nodes and no slots.
//!
//! **The detector only advises.** Use a verdict only where a wrong one does little harm. For
//! example, a host gives [`raft::Input::Suspect`](crate::raft::Input::Suspect) to a member whose
//! group is quiesced; the protocol then still asks a quorum. The detector never changes a
//! configuration, and the host should not do so on a verdict alone (consul#5922).
//!
//! **State**: for each peer, when it was last heard and in which incarnation, whether it was pinged
//! since, how long its answers take, and the verdict; for this node, its local health.
//!
//! **Inputs** [`Input`]: ticks, signs of life, messages, and the set of peers to watch.
//!
//! **Outputs** [`Output`]: pings and pongs, verdicts, and the local health.
//!
//! **Rules**
//!
//! 1. The detector pings a peer after a quarter of its timeout without a sign of life. It pings
//!    again when an answer is overdue, after a sixteenth to an eighth of the timeout. It pings a
//!    peer that is down every quarter of the minimum timeout. It never pings a peer that sends
//!    traffic by itself.
//! 2. A peer is suspect after one timeout of silence, and down after another, if the host ticks on
//!    time. Only a tick makes a verdict worse, and only a sign of life of the peer itself makes it
//!    better.
//! 3. The detector learns the timeout of each peer from how long its answers take, between
//!    [`Config::timeout`] and [`Config::longest`]; see `peer.rs`.
//! 4. The detector accounts for its own slowness with the local health multiplier (Dadgar,
//!    Phillips, Currey, "Lifeguard", arXiv 1707.00788): timeouts are `1 + score` times as long. The
//!    score rises by one when a step is late, when more than half of the watched peers, and at
//!    least two, become silent at once, and when a peer begins to suspect this node. It falls by
//!    one after eight timeouts without any of these. In the paper, answered probes lower it, but
//!    here most peers are not probed.
//! 5. A pause of this node makes no peer suspect (restate#5156). If a step is late by more than a
//!    quarter of the (multiplied) timeout, it changes no verdict, and the detector pings silent
//!    peers again before it counts their silence. Each late step also raises the score, so the
//!    detector soon adapts to a host that always ticks late.
//! 6. A node that restarts has a new [`Incarnation`]. It is alive, and the silence of its old
//!    incarnation does not count. Messages of earlier incarnations are ignored
//!    (al8n/memberlist#197), and so are those of one that is implausibly far ahead
//!    (memberlist#358). The detector learns a peer's incarnation only from that peer.
//! 7. A ping to a suspected peer says so, and names the incarnation that is suspected (Lifeguard's
//!    buddy system). The peer's pong refutes the suspicion. There are no other messages about
//!    suspicions, so they cannot flood the network (foca#25).
//!
//! Ignored messages are reported as [`Event::Unheeded`]. Suspicions do not spread from node to
//! node, so they do not confirm each other. If a link fails in one direction, only the node that no
//! longer receives suspects the other.
//!
//! # What the host must do
//!
//! | duty | otherwise |
//! |---|---|
//! | Give [`Input::Peers`] whenever they change. | New peers get no verdict. |
//! | Start with a higher [`Config::incarnation`] each time, also after [`Output::Outlived`]. | Peers may ignore this node. |
//! | Authenticate each sender. | Anybody can make a dead node look alive. |
//! | Report other traffic as [`Input::Heard`]. | Busy peers are pinged needlessly. |
//! | Tick at the [deadline](crate::Machine::deadline), which each step can move. | Failures are noticed late, or never. |

mod config;
mod message;
#[cfg(feature = "alloc")]
mod owned;
mod peer;

pub use config::{Config, ConfigError};
pub use message::{Input, Message, Output, Verdict};
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;

use crate::bounded::List;
use crate::event::{Event, Ignored};
use crate::id::{Incarnation, NodeId};
use crate::limits::{Limit, PEERS};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::time::{Instant, Now, Span};
use peer::Peer;

/// The failure detector of one node.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Detector {
    config: Config,
    now: Instant,
    /// The watched peers, in order of their ids.
    peers: List<Peer, PEERS>,
    /// The number of the last ping.
    pings: u64,
    health: Health,
    /// Whether most of the watched peers are silent.
    misses_most: bool,
    /// The latest incarnation of this node that a peer knows, if it is later than this one.
    outlived_by: Incarnation,
    /// The local health and the later incarnation that were last reported.
    reported: (u8, Incarnation),
    /// The deadline.
    next_due: Option<Instant>,
}

/// The local health of this node (Lifeguard).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Health {
    score: u8,
    /// When the score last changed.
    since: Instant,
}

impl Detector {
    /// The worst score. Timeouts are then nine times as long, the paper's default.
    pub const WORST: u8 = 8;
    /// The score falls after so many timeouts, and a step is late after this fraction of one.
    const RECOVERS_AFTER: u64 = 8;
    const LATE_AFTER: u64 = 4;
    /// A ping and a verdict for each peer, a pong, the local health, and a later incarnation.
    pub(crate) const MOST_OUTPUTS: usize = PEERS.saturating_mul(2).saturating_add(3);

    /// Creates a detector that watches no peer yet.
    ///
    /// # Errors
    /// [`ConfigError`] if the configuration is invalid.
    pub fn new(config: Config) -> Result<Self, ConfigError> {
        config.check()?;
        Ok(Self::checked(config))
    }

    /// For a configuration that was checked.
    #[inline(always)]
    pub(crate) const fn checked(config: Config) -> Self {
        Self {
            config,
            now: Instant::ORIGIN,
            peers: List::new(),
            pings: 0,
            health: Health { score: 0, since: Instant::ORIGIN },
            misses_most: false,
            outlived_by: Incarnation::ZERO,
            reported: (0, Incarnation::ZERO),
            next_due: None,
        }
    }

    /// The verdict on a peer; `None` if it is not watched.
    #[must_use]
    pub fn verdict(&self, peer: NodeId) -> Option<Verdict> {
        self.peer(peer).map(Peer::verdict)
    }

    /// The latest incarnation heard of a peer; zero if the peer was never heard.
    #[must_use]
    pub fn incarnation(&self, peer: NodeId) -> Option<Incarnation> {
        self.peer(peer).map(|peer| peer.incarnation)
    }

    /// The present timeout of a peer: the silence after which it becomes suspect.
    #[must_use]
    pub fn timeout(&self, peer: NodeId) -> Option<Span> {
        self.peer(peer).map(|peer| peer.timeout(&self.config).times(self.factor()))
    }

    /// The score of the local health: 0 is good, and [`WORST`](Self::WORST) is the worst.
    #[must_use]
    pub const fn health(&self) -> u8 {
        self.health.score
    }

    fn peer(&self, node: NodeId) -> Option<&Peer> {
        self.position(node).ok().and_then(|at| self.peers.get(at))
    }

    fn position(&self, node: NodeId) -> Result<usize, usize> {
        self.peers.binary_search_by_key(&node, |peer| peer.node)
    }

    /// The factor for all timeouts (the local health multiplier).
    fn factor(&self) -> u64 {
        u64::from(self.health.score).saturating_add(1)
    }

    /// Checks whether this node was paused. If this step is late, the silence of the peers does not
    /// count.
    fn check_pause<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let late = self.next_due.map_or(Span::ZERO, |next_due| self.now.since(next_due));
        if late <= self.config.timeout.divided(Self::LATE_AFTER).times(self.factor()) {
            return;
        }
        out.event(Event::Overslept { late });
        self.worsen();
        for peer in self.peers.iter_mut() {
            peer.restart_timeout(self.now, &self.config);
        }
        self.update_deadline();
    }

    /// Handles a tick.
    fn on_tick<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        self.update_verdicts();
        self.send_pings(out);
        self.update_deadline();
    }

    /// Raises the score of the local health by one.
    fn worsen(&mut self) {
        let score = self.health.score.saturating_add(1).min(Self::WORST);
        self.health = Health { score, since: self.now };
    }

    /// When the score falls by one, if nothing raises it before.
    fn recovers_at(&self) -> Option<Instant> {
        let after = self.config.timeout.times(Self::RECOVERS_AFTER);
        (self.health.score > 0).then(|| self.health.since.after(after))
    }

    /// Updates the local health, and then the verdicts.
    fn update_verdicts(&mut self) {
        if self.recovers_at().is_some_and(|at| self.now >= at) {
            let score = self.health.score.saturating_sub(1);
            self.health = Health { score, since: self.now };
        }
        let watched = self.peers.iter().filter(|peer| peer.verdict() != Verdict::Down).count();
        let overdue = self.peers.iter().filter(|peer| peer.is_overdue(self.now, &self.config));
        let overdue = overdue.count();
        let missed_most = self.misses_most;
        self.misses_most = overdue > 1 && overdue.saturating_mul(2) > watched;
        if self.misses_most && !missed_most {
            self.worsen();
        }
        let factor = self.factor();
        for peer in self.peers.iter_mut() {
            peer.update_verdict(self.now, factor, &self.config);
        }
    }

    /// Checks whether a message of this incarnation of a peer counts.
    fn check_sender(&self, from: NodeId, incarnation: Incarnation) -> Result<usize, Ignored> {
        let at = self.position(from).map_err(|_| Ignored::Stranger)?;
        let known = self.peers.get(at).ok_or(Ignored::Stranger)?.incarnation;
        if incarnation < known {
            Err(Ignored::Stale)
        } else if !incarnation.may_follow(known) {
            Err(Ignored::Implausible)
        } else {
            Ok(at)
        }
    }

    /// Records a sign of life of a peer.
    fn on_sign_of_life(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
    ) -> Result<&mut Peer, Ignored> {
        let (at, factor) = (self.check_sender(from, incarnation)?, self.factor());
        let peer = self.peers.get_mut(at).ok_or(Ignored::Stranger)?;
        peer.on_sign_of_life(incarnation, self.now, &self.config);
        // Only a shorter timeout can make the next action for this peer due earlier.
        let due = peer.due(factor, &self.config);
        self.next_due = Some(self.next_due.map_or(due, |next_due| next_due.min(due)));
        Ok(peer)
    }

    /// Handles a sign of life other than a message of the detector.
    fn on_heard<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        out: &mut X,
    ) {
        if let Err(why) = self.on_sign_of_life(from, incarnation) {
            out.event(Event::Unheeded { from, why });
        }
    }

    /// Handles a message of another detector.
    fn on_message<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: NodeId,
        message: Message,
        out: &mut X,
    ) {
        let answer = match message {
            Message::Ping { incarnation, number, doubts } => {
                self.on_ping(from, incarnation, number, doubts).map(Some)
            }
            Message::Pong { incarnation, number } => {
                self.on_pong(from, incarnation, number).map(|()| None)
            }
        };
        match answer {
            Ok(Some(message)) => out.push(Output::Send { to: from, message }),
            Ok(None) => {}
            Err(why) => out.event(Event::Unheeded { from, why }),
        }
    }

    /// Handles a ping. Returns the pong.
    fn on_ping(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        number: u64,
        doubts: Option<Incarnation>,
    ) -> Result<Message, Ignored> {
        let me = self.config.incarnation;
        let is_suspected = doubts == Some(me);
        let peer = self.on_sign_of_life(from, incarnation)?;
        let was_suspected = core::mem::replace(&mut peer.suspects_me, is_suspected);
        if is_suspected && !was_suspected {
            self.worsen();
        }
        match doubts {
            Some(later) if later > me && !later.may_follow(me) => return Err(Ignored::Implausible),
            Some(later) if later > me => self.outlived_by = self.outlived_by.max(later),
            _ => {}
        }
        Ok(Message::Pong { incarnation: me, number })
    }

    /// Handles a pong.
    fn on_pong(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        number: u64,
    ) -> Result<(), Ignored> {
        let at = self.check_sender(from, incarnation)?;
        if !self.peers.get(at).is_some_and(|peer| peer.is_answer(number)) {
            return Err(Ignored::Stale);
        }
        let (now, config) = (self.now, self.config);
        self.on_sign_of_life(from, incarnation)?.on_answer(number, now, &config);
        Ok(())
    }

    /// The given nodes in order, without duplicates and without this node.
    fn distinct(&self, nodes: &[NodeId]) -> Result<List<NodeId, PEERS>, Refused> {
        let mut distinct = List::new();
        for node in nodes.iter().copied().filter(|node| *node != self.config.me) {
            if let Err(at) = distinct.binary_search(&node) {
                distinct.insert(at, node).map_err(|_| Limit::Peers)?;
            }
        }
        if distinct.len() > self.config.peers { Err(Limit::Peers.into()) } else { Ok(distinct) }
    }

    /// Replaces the set of watched peers.
    fn watch(&mut self, nodes: &[NodeId]) {
        let mut peers = List::new();
        for node in nodes {
            let known = self.peer(*node).cloned();
            // There is room, since `distinct` has checked the number.
            let _ = peers.push(known.unwrap_or_else(|| Peer::new(*node, self.now)));
        }
        self.peers = peers;
        self.update_deadline();
    }

    /// Computes the deadline. There is none at the end of time.
    fn update_deadline(&mut self) {
        let (factor, end) = (self.factor(), Instant::from_micros(u64::MAX));
        let dues = self.peers.iter().map(|peer| peer.due(factor, &self.config));
        self.next_due = dues.chain(self.recovers_at()).min().filter(|at| *at < end);
    }

    /// Pings all peers that are due for a ping.
    fn send_pings<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let (incarnation, number) = (self.config.incarnation, self.pings.saturating_add(1));
        for peer in self.peers.iter_mut() {
            if peer.ping(number, self.now, &self.config) {
                self.pings = number;
                let is_suspected = peer.verdict() != Verdict::Alive;
                let doubts = is_suspected.then_some(peer.incarnation);
                let message = Message::Ping { incarnation, number, doubts };
                out.push(Output::Send { to: peer.node, message });
            }
        }
    }

    /// Reports verdicts, local health and a later incarnation that have changed.
    fn settle<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        for peer in self.peers.iter_mut() {
            if let Some((incarnation, verdict)) = peer.take_report() {
                out.push(Output::Verdict { peer: peer.node, incarnation, verdict });
            }
        }
        let (score, by) = (self.health.score, self.outlived_by);
        let (reported, reported_by) = core::mem::replace(&mut self.reported, (score, by));
        if reported != score {
            out.push(Output::Health { score });
        }
        if reported_by != by {
            out.push(Output::Outlived { by });
        }
    }
}

impl Machine for Detector {
    type Input<'a> = Input<'a>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, Self::MOST_OUTPUTS)?;
        let distinct = match input {
            Input::Peers(nodes) => self.distinct(nodes)?,
            _ => List::new(),
        };
        self.now = self.now.max(now.mono);
        self.check_pause(out);
        match input {
            Input::Tick => self.on_tick(out),
            Input::Heard { from, incarnation } => self.on_heard(from, incarnation, out),
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::Peers(_) => self.watch(&distinct),
        }
        self.settle(out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.next_due
    }

    fn max_outputs(&self) -> usize {
        Self::MOST_OUTPUTS
    }
}
